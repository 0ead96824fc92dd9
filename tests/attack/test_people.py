"""Who has a role keeps nobody else out, nor does a machine."""
import http.client
import os
import signal
import socket
import ssl

import pytest
import wire
from fleet import OK, SLOW, free_port, until

STREAMS, SESSIONS = 16, 64  # HTTP_STREAMS_MAX, ADMIN_SESSIONS_MAX
CONNECTIONS = 256  # HTTP_CONNECTIONS_MAX, GRPC_CONNECTIONS_MAX


def connect(port):
    return socket.create_connection(("127.0.0.1", port), 20 * SLOW)


def tls_on(sock, pki):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.load_cert_chain(os.path.join(pki, "cert.pem"),
                        os.path.join(pki, "key.pem"))
    return tls.wrap_socket(sock)


def tls_to(port, pki):
    return tls_on(connect(port), pki)


class Session(wire.Admin):
    """An operator's, from another machine, who follows what is decided."""

    def __init__(self, port, pki):
        self.socket, self.number = tls_to(port, pki), 0
        self.send("hello", protocol=wire.PROTOCOL, program="test")
        assert self.receive()["t"] == "welcome"
        self.send("request", id=1, cmd="decisions", args={"follow": True},
                  timeout_ms=5000)
        assert self.receive()["code"] == "OK"

    def is_open(self):
        """Does it answer still?"""
        self.send("cancel", id=1)
        answer = self.receive()
        while answer and answer.get("more"):
            answer = self.receive()
        return answer is not None


@pytest.fixture
def fleet(make_fleet):
    page, grpc = free_port(), free_port()
    fleet = make_fleet(1, "--http-address", f"0.0.0.0:{page}",
                       "--grpc-address", f"0.0.0.0:{grpc}", valid="1d")
    fleet.page, fleet.grpc = page, grpc
    for who in ("ann", "bob"):
        assert fleet.regent("role", "grant", who, "viewer").code == OK
    return fleet


def follow(fleet, who):
    """The page's events, or None where there is no place."""
    sock = tls_to(fleet.page, fleet.issue(f"operator/{who}"))
    sock.sendall(b"GET /v1/regent/events HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
    answer = http.client.HTTPResponse(sock)
    answer.begin()
    return sock if answer.status == 200 else None


def test_one_person_does_not_take_all_event_streams(fleet):
    taken = [follow(fleet, "bob") for _ in range(STREAMS)]
    assert len([s for s in taken if s]) == STREAMS // 2
    assert follow(fleet, "ann")
    until(lambda: "quota exceeded" in fleet.any().text(), 10,
          "the log says who wanted more")
    taken.clear()


def test_who_is_silent_makes_room_for_others_of_his_machine(fleet):
    """As where many stand behind one address."""
    ann = fleet.issue("operator/ann")
    for port in (fleet.page, fleet.grpc):
        silent = [connect(port) for _ in range(CONNECTIONS + 50)]
        tls_to(port, ann).close()
        for sock in silent:
            sock.close()


def test_so_he_does_for_one_who_came_in_the_same_instant(fleet):
    """Those who have to go must be gone as fast as others come."""
    ann, member = fleet.issue("operator/ann"), fleet.any()
    for port in (fleet.page, fleet.grpc):
        silent = [connect(port) for _ in range(CONNECTIONS // 2)]
        tls_to(port, ann).close()  # they were all seen
        member.send(signal.SIGSTOP)
        try:
            silent += [connect(port) for _ in range(100)]
            last = connect(port)
        finally:
            member.send(signal.SIGCONT)
        tls_on(last, ann).close()
        for sock in silent:
            sock.close()


def test_one_person_does_not_end_the_sessions_of_others(fleet):
    port = fleet.any().operators
    ann = Session(port, fleet.issue("operator/ann"))
    bob = [Session(port, fleet.issue("operator/bob"))
           for _ in range(SESSIONS + 5)]
    assert ann.is_open()
    assert "admin session limit reached" in fleet.any().text()
    for session in [ann, *bob]:
        session.socket.close()
