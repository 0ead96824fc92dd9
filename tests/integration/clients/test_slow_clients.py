"""A client's pace is no failure and no latency of a circuit, but a silent service opens it."""
import itertools
import socket

import pytest
from harness import slow_clients
from harness.callers import AMPLE_BUDGET, PROXIES, STAYS_OPEN, TIMEOUT_S, TRIP_FAILURES, callers
from harness.client_drivers import policy_metrics
from harness.fleet import SLOW, wait_until
from harness.slow_clients import CHUNKED, HUGE, LONG, chunk, head, post

# Each row has a hung call, the proxies that know it to be the service's fault, and the proxies to
# which it looks like a slow client.
HUNG_CALLS = {
    "short": ([post(1, path="/hang"), b"x"], PROXIES, ()),
    "short-chunked": ([head("POST /hang", CHUNKED), chunk(1), chunk(0)], PROXIES, ()),
    "long": ([post(LONG, path="/hang"), bytes(LONG)], ("envoy", "nginx"), ("haproxy",)),
    "unread": ([post(HUGE, path="/deaf"), bytes(HUGE)], ("nginx",), ("envoy", "haproxy")),
    "stream": ([head("GET /hang", "Accept: text/event-stream")], ("envoy",), ("nginx",)),
}

# The steps after which a client of HTTP/2 takes no more responses.
BLOCKED_READERS = {
    "closed-window": [slow_clients.h2_preface(0)],
    "full-connection": [
        slow_clients.h2_preface(),
        slow_clients.h2_head("GET", "/huge"),
        slow_clients.SERVICE_PATIENCE_S,
    ],
}


def hung_calls(column):
    cases = [
        pytest.param(proxy, row[0], id=f"{proxy}-{name}")
        for name, row in HUNG_CALLS.items()
        for proxy in row[column]
    ]
    return pytest.mark.parametrize("caller,steps", cases, indirect=["caller"])


def start(caller, **spec):
    caller.service.RequestHandlerClass = slow_clients.Handler
    caller.start(TIMEOUT_S, STAYS_OPEN | {"slow_call_duration": f"{TIMEOUT_S}s"}, **spec)


def time_out(caller, steps):
    """Makes a run of calls, whose clients leave some time after the circuit's timeout."""
    slow_clients.run(caller.proxy.http, [steps] * TRIP_FAILURES, TIMEOUT_S + SLOW)


def metrics_of(caller):
    return policy_metrics(caller.fleet, "circuit", caller.key)


def earn_hang_detection(caller):
    """No call counts as hung until the agent has seen that the caller reports its calls."""
    calls = 40  # This is twice SAMPLES_MIN in inflight.c.
    assert all(caller.get(200) == 200 for _ in range(calls))
    wait_until(lambda: metrics_of(caller).get("samples") == calls, 60, lambda: metrics_of(caller))


def assert_no_bad_call(caller):
    """Like assert_healthy(), for clients of which an unknown number get a response."""
    metrics = slow_clients.assert_no_failure(
        lambda status: caller.get(status) == status,
        lambda: metrics_of(caller),
    )
    assert metrics["slow_rate"] == 0, metrics
    assert caller.state()["state"] == "closed"


@pytest.mark.parametrize(
    "caller,kind",
    [
        pytest.param(*case, marks=[pytest.mark.main_path] if case == ("haproxy", "senders") else [])
        for case in itertools.product(PROXIES, ["senders", "readers", "quitters"])
    ],
    indirect=["caller"],
)
def test_clients_cause_no_failed_or_slow_calls(caller, kind):
    if caller.kind != "nginx":  # The proxy then gives up on the clients before they leave.
        caller.changes = {"300s": f"{slow_clients.PAUSE_S + SLOW:.0f}s"}
    start(caller)
    slow_clients.run(caller.proxy.http, getattr(slow_clients, kind)().values())
    assert_no_bad_call(caller)


@callers("envoy")
@pytest.mark.parametrize("blocked", BLOCKED_READERS)
def test_responses_that_wait_for_their_reader_are_no_hung_calls(caller, blocked):
    start(caller)
    earn_hang_detection(caller)
    requests = [slow_clients.h2_head("GET", "/long", stream) for stream in range(3, 43, 2)]
    slow_clients.run(caller.proxy.http, [[*BLOCKED_READERS[blocked], *requests]])
    assert_no_bad_call(caller)


@callers("envoy")
def test_slow_headers_do_not_make_unread_responses_hang(caller):
    start(caller)
    earn_hang_detection(caller)
    requests = [slow_clients.h2_head("GET", "/long", stream) for stream in range(1, 41, 2)]
    blocked = [*BLOCKED_READERS["closed-window"], *requests]
    # Envoy logs a request at each full second of its age. These wait for the service at one of
    # those moments, and are as old as the unread responses.
    request = head("GET /late")
    slow = [[request[:9], age_s - 0.05, request[9:]] for age_s in (1, 2, 3, 4)]
    slow_clients.run(caller.proxy.http, [blocked, *slow], 6)
    assert_no_bad_call(caller)


@callers("envoy")
def test_body_behind_an_unread_response_of_http1_has_not_stalled(caller):
    start(caller)
    # The response before the blocked one must fill Envoy's buffer, and yet be complete. The sizes
    # that do so depend on the buffers of the sockets.
    pipelines = [[head(f"GET /kb-{size}") * 8] for size in range(1000, 1500, 20)]
    slow_clients.run(caller.proxy.http, pipelines, 3 * TIMEOUT_S + 1)
    assert_no_bad_call(caller)


@callers("envoy")
@pytest.mark.parametrize(
    "steps",
    [[head("GET /hang")], [slow_clients.h2_preface(), slow_clients.h2_head("GET", "/hang")]],
    ids=["http1", "http2"],
)
def test_hung_calls_count_as_slow_before_their_timeout(caller, steps):
    caller.service.RequestHandlerClass = slow_clients.Handler
    caller.start(600, {"slow_call_duration": f"{TIMEOUT_S}s"})
    earn_hang_detection(caller)

    def wait_until_slow(_):
        wait_until(lambda: metrics_of(caller)["slow_rate"] > 0, 60, lambda: metrics_of(caller))

    slow_clients.run(caller.proxy.http, [[*steps, wait_until_slow]], 1)


@callers("envoy")
def test_retries_of_a_paused_upload_are_no_failures(caller):
    start(caller, retries=1, retry_budget=AMPLE_BUDGET)
    steps = [head("PUT /impatient-0", "Content-Length: 1"), 1.5 * slow_clients.SERVICE_PATIENCE_S]
    time_out(caller, [*steps, b"x"])
    assert_no_bad_call(caller)


@callers("haproxy")
def test_slow_clients_of_short_calls_take_no_place_in_the_concurrency_limit(caller):
    start(caller, max_concurrency=1)
    statuses = []

    def call(_):
        statuses.append(caller.get(200))

    slow_clients.run(caller.proxy.http, [[post(2), b"x", slow_clients.SHORT_PAUSE_S, call]], 1)
    unread = [slow_clients.h2_preface(0), slow_clients.h2_head("GET", "/sized")]
    slow_clients.run(caller.proxy.http, [[*unread, slow_clients.SHORT_PAUSE_S, call]], 1)
    assert statuses == [200, 200]


@callers("haproxy")
def test_service_can_respond_before_a_chunked_request_ends(caller):
    start(caller)
    with socket.create_connection(("127.0.0.1", caller.proxy.http), 10 * SLOW) as sock:
        sock.sendall(head("POST /early", CHUNKED) + chunk(1))
        assert sock.recv(4096).startswith(b"HTTP/1.1 200")


@hung_calls(1)
def test_hung_calls_trip_at_once(caller, steps):
    start(caller)
    patient = [lambda sock: sock.settimeout(60 * SLOW), *steps, lambda sock: sock.recv(1)]
    time_out(caller, patient)
    wait_until(lambda: caller.state()["state"] != "closed", 20, "the breaker trips")


@hung_calls(2)
def test_hung_calls_that_look_like_slow_clients_trip_once_nothing_is_answered(caller, steps):
    start(caller)
    time_out(caller, steps)
    assert_no_bad_call(caller)
    wait_until(
        lambda: time_out(caller, steps) or caller.state()["state"] != "closed",
        60,
        "the breaker trips",
    )
