"""What proxies add to test_streams.py: WebSockets, downloads, and their limits on silence."""
import http.client
import select
import socket
import subprocess

import pytest
from harness import peers
from harness.callers import (
    ENVOY_EXAMPLES,
    HANDSHAKE,
    LONG_BODY,
    PROXIES,
    STAYS_OPEN,
    TIMEOUT_S,
    TRIP_FAILURES,
    callers,
    each_configuration,
)
from harness.client_drivers import in_background
from harness.fleet import SLOW, Process, assert_always, free_port, wait_until


def assert_echoes(response):
    response.sock.sendall(b"x")
    assert (response.status, response.sock.recv(1)) == (101, b"x")


@each_configuration
def test_download_outlasts_the_timeout_and_is_one_fast_success(caller):
    caller.assert_long_body_is_healthy("download")


@callers(*(pytest.param(kind, marks=pytest.mark.main_path) for kind in PROXIES), *ENVOY_EXAMPLES)
def test_quiet_websocket_and_subscription_outlast_the_timeout(caller):
    caller.start(TIMEOUT_S, {"slow_call_duration": f"{TIMEOUT_S}s"})
    websocket = caller.open_socket()
    accept = {"Accept": "application/json, text/event-stream"}  # As MCP clients send it.
    events = caller.open(caller.service.url("events:byte,hold,byte"), accept)
    with websocket, websocket.sock, events, events.sock:
        assert_echoes(websocket)
        assert events.read(1) == b"\n"  # The proxy does not hold it back.
        assert_always(
            lambda: not select.select([websocket.sock, events.sock], [], [], 0)[0],
            2 * TIMEOUT_S,
            "both stay open",
        )
        assert_echoes(websocket)
        caller.service.release.set()
        assert events.read() == b"\n"
    caller.assert_healthy(2)


@callers(*PROXIES)
def test_running_streams_are_not_taken_for_hung_calls(caller):
    caller.start(settings={"slow_call_duration": f"{TIMEOUT_S}s"})
    url, streams = caller.service.url(f"events:{LONG_BODY},{LONG_BODY}"), []
    assert [caller.get(200) for _ in range(60)] == [200] * 60
    for _ in range(10):
        streams.append(caller.open(url))
        streams[-1].read(2)  # Each begins one event after the previous one.
    assert all(stream.read() for stream in streams)
    caller.assert_healthy(70)


@each_configuration
def test_endless_silence_ends_a_response_and_fails_it_unless_it_is_a_stream(caller):
    caller.changes = {"300s": f"{TIMEOUT_S:.0f}s"}
    caller.start(TIMEOUT_S)
    assert caller.get("events:byte,hold") == "failed"
    caller.assert_healthy(1)
    assert caller.get("download:byte,hold") == "failed"
    assert caller.wait_metrics(3)["error_rate"] == pytest.approx(1 / 3, abs=0.01)


@callers("envoy", "haproxy", *ENVOY_EXAMPLES)
def test_timeout_ends_a_hung_handshake(caller):
    caller.start(0.3)
    assert caller.open_socket("hang").status == 504
    assert caller.wait_metrics(1)["error_rate"] == 1


@callers(*PROXIES)
def test_websocket_passes_the_probe(caller):
    caller.start()
    caller.trip(502)
    websocket = wait_until(
        lambda: (response := caller.open_socket()).status == 101 and response, 60, "a probe"
    )
    wait_until(lambda: caller.state()["state"] == "closed", 60, caller.state)
    assert_echoes(websocket)


@callers("envoy", "haproxy", "envoy-runtime")
def test_running_streams_take_no_place_in_the_concurrency_limit(caller):
    caller.start(max_concurrency=1)
    endless, running = ",".join(["byte,pause"] * 300), []
    for response in ("socket", "events:byte,hold", f"download:{endless}"):
        url, headers = caller.service.url(response), HANDSHAKE if response == "socket" else {}
        running.append(
            wait_until(
                lambda u=url, h=headers: (r := caller.open(u, h)).status != 503 and r,
                30,
                "the next stream is admitted",
            )
        )
    hung = caller.service.url("hang")
    with in_background(caller.service, wait_until, lambda: caller.call(hung) == 200, 60, "a call"):
        wait_until(lambda: caller.service.attempts(hung), 30, "a call is admitted")
        assert caller.get(200) in ("rejected", 503)


@callers(*PROXIES)
def test_streams_that_a_deployment_breaks_or_that_clients_leave_do_not_trip(caller):
    caller.start(settings=STAYS_OPEN)
    n, url = 2 * TRIP_FAILURES, caller.service.url(f"events:{LONG_BODY},cut")
    for _ in range(n):
        caller.open(url).sock.shutdown(socket.SHUT_RDWR)
    for stream in [caller.open(url) for _ in range(n)]:
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            stream.read()
    metrics = caller.wait_metrics(2 * n if caller.kind == "nginx" else 3 * n)
    assert round(metrics["error_rate"] * metrics["samples"]) == n
    assert caller.get(200) == 200


# /N/STATUS sends N empty gRPC messages, 0.4 s apart, and then that status.
GRPC_SERVER = """
require("http2").createServer(async (request, response) => {
  const [, n, status] = request.url.split("/");
  response.writeHead(200, { "content-type": "application/grpc" });
  for (let i = 0; i < n; i++) {
    response.write(Buffer.alloc(5));
    await require("timers/promises").setTimeout(400);
  }
  response.addTrailers({ "grpc-status": status });
  response.end();
}).listen(process.argv[1], "127.0.0.1", () => console.error("ready"));
"""


@callers("envoy")
def test_grpc_follows_the_same_rules(caller):
    def call(n_messages, status):
        """Returns true if the service has answered in full."""
        url = f"http://127.0.0.1:{caller.proxy.http}/{n_messages}/{status}"
        options = ["-si", "--noproxy", "*", "--http2-prior-knowledge", "-d", ""]
        out = subprocess.check_output([peers.installed("curl"), *options, url])
        return bytes(5 * n_messages) in out and b"grpc-status: %d" % status in out

    port, log = str(free_port()), f"{caller.fleet.home}/grpc.log"
    server = Process("grpc", [peers.installed("node"), "-e", GRPC_SERVER, port], log).start()
    caller.stack.callback(server.kill)
    wait_until(lambda: "ready" in server.log_text(), 60, server.log_text)
    caller.changes = {
        f"port_value: {caller.service.server_port}": f"port_value: {port}",
        "circuit_breakers:": "http2_protocol_options: {}\n    circuit_breakers:",
    }
    caller.start(TIMEOUT_S, STAYS_OPEN)
    ok, internal, unavailable = 0, 13, 14
    assert call(int(10 * SLOW), ok)
    assert all(call(0, internal) for _ in range(9))
    metrics = caller.wait_metrics(10)
    assert metrics["error_rate"] == 0.9 and metrics["p99_latency_ms"] < 1000 * TIMEOUT_S
    assert call(0, ok)
    wait_until(lambda: not call(0, unavailable), 60, "the breaker trips")
