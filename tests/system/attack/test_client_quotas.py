"""Tests per-client quotas: one user or one address cannot use up a controller's streams,
sessions or connections.
"""
import contextlib
import http.client
import os
import signal
import socket
import ssl

import pytest
from harness import wire
from harness.fleet import OK, SLOW, free_port, wait_until

STREAMS, SESSIONS = 16, 64  # HTTP_STREAMS_MAX, ADMIN_SESSIONS_MAX
CONNECTIONS = 256  # HTTP_CONNECTIONS_MAX, GRPC_CONNECTIONS_MAX


def connect(port, host=1):
    return socket.create_connection(("127.0.0.1", port), 20 * SLOW, (f"127.0.0.{host}", 0))


def tls_on(sock, pki):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.load_cert_chain(os.path.join(pki, "cert.pem"), os.path.join(pki, "key.pem"))
    return tls.wrap_socket(sock)


def tls_to(port, pki):
    return tls_on(connect(port), pki)


class Session(wire.Admin):
    """A remote admin session that follows the decision stream."""

    def __init__(self, port, pki):
        self.socket, self.number = tls_to(port, pki), 0
        self.send("hello", protocol=wire.PROTOCOL, program="test")
        assert self.receive()["t"] == "welcome"
        self.send("request", id=1, cmd="decisions", args={"follow": True}, timeout_ms=5000)
        assert self.receive()["code"] == "OK"

    def is_open(self):
        """Returns True if the controller still responds on this session."""
        self.send("cancel", id=1)
        response = self.receive()
        while response and response.get("more"):
            response = self.receive()
        return response is not None


@pytest.fixture
def fleet(make_fleet):
    http_port, grpc = free_port(), free_port()
    fleet = make_fleet(
        1,
        "--http-address",
        f"0.0.0.0:{http_port}",
        "--grpc-address",
        f"0.0.0.0:{grpc}",
        validity="1d",
    )
    fleet.http_port, fleet.grpc = http_port, grpc
    for user in ("ann", "bob"):
        assert fleet.regent("auth", "role", "grant", user, "viewer").code == OK
    return fleet


def open_event_stream(fleet, user):
    """Opens the dashboard's event stream. Returns its socket, or None if it is rejected."""
    sock = tls_to(fleet.http_port, fleet.issue(f"operator/{user}"))
    sock.sendall(b"GET /v1/regent/events HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
    response = http.client.HTTPResponse(sock)
    response.begin()
    return sock if response.status == 200 else None


def test_one_user_cannot_use_all_event_streams(fleet):
    streams = [open_event_stream(fleet, "bob") for _ in range(STREAMS)]
    assert len([s for s in streams if s]) == STREAMS // 2
    assert open_event_stream(fleet, "ann")
    wait_until(
        lambda: "quota exceeded" in fleet.any().log_text(),
        10,
        "the controller logs the exceeded quota",
    )
    streams.clear()


def test_idle_connections_are_evicted_for_same_address(fleet):
    """Many clients can share one address, for example behind NAT."""
    ann = fleet.issue("operator/ann")
    for port in (fleet.http_port, fleet.grpc):
        idle = [connect(port) for _ in range(CONNECTIONS + 50)]
        tls_to(port, ann).close()
        for sock in idle:
            sock.close()


def test_idle_connections_are_evicted_during_burst(fleet):
    """Eviction must keep up with a burst of new connections."""
    ann, member = fleet.issue("operator/ann"), fleet.any()
    for port in (fleet.http_port, fleet.grpc):
        idle = [connect(port) for _ in range(CONNECTIONS // 2)]
        tls_to(port, ann).close()  # All idle connections have been accepted.
        member.send(signal.SIGSTOP)
        try:
            idle += [connect(port) for _ in range(100)]
            last = connect(port)
        finally:
            member.send(signal.SIGCONT)
        tls_on(last, ann).close()
        for sock in idle:
            sock.close()


def test_flood_of_a_full_listener_spares_the_handshakes_of_other_hosts(fleet):
    def shake_hands(sock):
        return stack.enter_context(tls.wrap_socket(stack.enter_context(sock)))

    def survives_flood(port):
        with contextlib.suppress(OSError):  # A stall can exceed the time for a handshake.
            victim = stack.enter_context(connect(port))
            for _ in range(10):
                stack.enter_context(connect(port, 9))
            shake_hands(connect(port, 9))  # The others have been accepted.
            return shake_hands(victim)
        return None

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    for port, count, request in (
        (fleet.http_port, CONNECTIONS * 3 // 4, b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n"),
        (fleet.grpc, CONNECTIONS, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4" + bytes(5)),
    ):
        with contextlib.ExitStack() as stack:
            for i in range(count):
                shake_hands(connect(port, 2 + i % 4)).sendall(request)
            wait_until(lambda port=port: survives_flood(port), 20, "a handshake during the flood")


def test_one_user_cannot_evict_sessions_of_others(fleet):
    port = fleet.any().admin_port
    ann = Session(port, fleet.issue("operator/ann"))
    bob = [Session(port, fleet.issue("operator/bob")) for _ in range(SESSIONS + 5)]
    assert ann.is_open()
    fleet.any().wait_log("admin session limit reached")
    for session in [ann, *bob]:
        session.socket.close()


def test_user_above_the_share_is_evicted_first(fleet):
    port, ann, bob = fleet.any().admin_port, *map(fleet.issue, ("operator/ann", "operator/bob"))
    sessions = [Session(port, pki) for pki in [ann, *[bob] * (SESSIONS - 1), ann]]
    assert sessions[0].is_open()
    # Pending requests are limited across the sessions of a user.
    codes = [session.request("decisions", follow=True)["code"] for session in sessions[3:-1] * 4]
    assert (codes[0], codes[-1]) == ("OK", "BUSY")
    assert sessions[-1].request("status")["code"] == "OK"
    for session in sessions:
        session.socket.close()
