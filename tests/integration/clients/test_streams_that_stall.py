"""Proxies tell a body that stalls from a healthy stream, and from a slow client."""
import contextlib
import select

import pytest
from harness.callers import LONG_BODY, PROXIES, STAYS_OPEN, TIMEOUT_S, TRIP_FAILURES, callers
from harness.fleet import assert_always, wait_until


@callers(*PROXIES)
def test_stalled_bodies_trip_and_fail_the_probe(caller):
    caller.start(TIMEOUT_S)
    url = caller.service.url("download:byte,hold")
    stalled = [caller.open(url) for _ in range(TRIP_FAILURES)]
    wait_until(lambda: caller.state()["state"] != "closed", 20, "the breaker trips")

    def call_and_get_state():
        if (response := caller.open(url)).status == 200:
            stalled.append(response)
        return caller.state()["state"]

    wait_until(lambda: call_and_get_state() and len(stalled) > TRIP_FAILURES, 60, "a probe")
    assert_always(lambda: call_and_get_state() != "closed", 3 * TIMEOUT_S, "no probe passes")
    assert caller.wait_metrics(TRIP_FAILURES)["error_rate"] == 1


@callers(*PROXIES)
def test_stalled_body_is_one_failure_although_its_client_leaves(caller):
    caller.start(TIMEOUT_S)
    with caller.open(caller.service.url("download:byte,hold")) as response, response.sock:
        response.read(1)
        select.select([response.sock], [], [], TIMEOUT_S + 0.5)  # The client's own timeout.
    assert caller.wait_metrics(1)["error_rate"] == 1
    assert caller.get(200) == 200
    assert caller.wait_metrics(2)["error_rate"] == 0.5


@callers(*PROXIES)
def test_download_that_its_client_leaves_is_no_failure(caller):
    caller.start(TIMEOUT_S)
    url = caller.service.url(f"download:{LONG_BODY},{LONG_BODY}")
    with caller.open(url) as response, response.sock:
        response.read(LONG_BODY.count("byte"))
    caller.assert_healthy(1)


@callers("nginx")
@pytest.mark.parametrize("fault", ["hang", "download:byte,hold"])
def test_calls_trip_although_their_clients_leave_before_the_proxys_own_timeout(caller, fault):
    caller.start(TIMEOUT_S, STAYS_OPEN)
    for _ in range(TRIP_FAILURES):
        url = caller.service.url(fault)
        with contextlib.closing(caller.send(url)):
            wait_until(lambda u=url: caller.service.attempts(u), 30, "the call arrives")
    wait_until(lambda: caller.state()["state"] != "closed", 20, "the breaker trips")


def begin_upload(caller, response, size, body):
    """Sends a POST that announces `size` bytes, or chunks if that is None, and has only `body`."""
    framing = {"Transfer-Encoding": "chunked"} if size is None else {"Content-Length": str(size)}
    connection = caller.send(caller.service.url(response), framing, "POST")
    connection.send(body)
    return connection


@callers(*PROXIES)
@pytest.mark.parametrize("size", [2, 100000])
def test_clients_that_pause_their_uploads_cause_no_failures(caller, size):
    caller.start(TIMEOUT_S, STAYS_OPEN | {"slow_call_duration": f"{TIMEOUT_S}s"})
    n = 60  # The agent detects hung calls only after others have ended.
    assert [caller.get(200) for _ in range(n)] == [200] * n
    paused = [begin_upload(caller, 200, size, b"x" * (size - 1)) for _ in range(2 * TRIP_FAILURES)]
    assert_always(lambda: caller.state()["state"] == "closed", 3 * TIMEOUT_S, "it stays closed")
    if caller.kind != "haproxy" or size == 2:  # HAProxy 2.6 ends a long upload at the timeout.
        for connection in paused:
            connection.send(b"x")
            assert connection.getresponse().status == 200
        n += len(paused)
    caller.assert_healthy(n)


@callers(*PROXIES)
def test_clients_that_stop_reading_cause_no_failures(caller):
    limit = f"{2 * TIMEOUT_S:.0f}s"  # The proxy then gives up on the client.
    caller.changes = {"300s": limit}
    if caller.kind == "nginx":
        caller.changes = {"access_log off;": f"access_log off; send_timeout {limit};"}
    caller.start(TIMEOUT_S, STAYS_OPEN)
    unread = [caller.open(caller.service.url("download:flood")) for _ in range(TRIP_FAILURES)]
    assert_always(lambda: caller.state()["state"] == "closed", 3 * TIMEOUT_S, "it stays closed")
    caller.assert_healthy(len(unread))
