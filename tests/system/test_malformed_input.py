"""Sends malformed input to every listener of a controller. Each must return an error or close
the connection, without changing the state or crashing.
"""
import json
import random
import re
import socket
import struct

import pytest
from harness import wire
from harness.agent_client import Client
from harness.fleet import OK, SLOW, free_port, http_get, wait_until

GIB = 1 << 30


@pytest.fixture(autouse=True)
def check_controller_survives(dev):
    """Asserts after each test that the process and its state are unchanged."""
    before = wait_until(dev.any().status, 20, "the daemon responds")
    pid = dev.any().process.pid
    yield
    assert dev.any().is_running() and dev.any().process.pid == pid
    after = wait_until(dev.any().status, 20, "the daemon responds")
    for name in ("revision", "hash", "term", "active"):
        assert after[name] == before[name], name


def admin(dev, **kwargs):
    return wire.Admin(dev.any().socket, seconds=20 * SLOW, **kwargs)


def frames():
    """Returns malformed data to send in place of the hello message, by description."""
    hello = wire.message("hello", protocol=1, program="test")
    return {
        "nothing but zeros": b"\0" * 64,
        "an empty frame": wire.frame(b""),
        "a frame of 1 GiB": struct.pack(">I", GIB) + b"x" * 100000,
        "a frame of 4 GiB": b"\xff" * 100000,
        "another format": wire.frame(b"\x02" + hello[1:]),
        "a map longer than the frame": wire.frame(b"\x01" + struct.pack(">I", GIB) + b"\x80"),
        "no map": wire.frame(b"\x01\0\0\0\x01\x05"),
        "half a map": wire.frame(hello[:9]),
        "an unknown type": wire.frame(wire.message("greeting")),
        "a type that is not a string": wire.frame(b"\x01\0\0\0\x04\x81\xa1t\x05"),
        "broken UTF-8": wire.frame(wire.message("hello", protocol=1, program=b"a\xff")),
        "another protocol": wire.frame(wire.message("hello", protocol=99, program="x")),
        "a missing field": wire.frame(wire.message("hello", protocol=1)),
        "a field of the wrong type": wire.frame(wire.message("hello", protocol="1", program="x")),
        "a request before the hello": wire.frame(wire.message("request", id=1, cmd="status")),
        "a message of another channel": wire.frame(
            wire.message("forward", cmd="status", principal="0@1", role="admin")
        ),
        "a map of four billion pairs": wire.frame(b"\x01\0\0\0\x05\xdf\xff\xff\xff\xff"),
        "a million nested lists": wire.frame(
            b"\x01" + struct.pack(">I", 1000000) + b"\x91" * 1000000
        ),
        "an HTTP request": b"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n" * 9,
    }


@pytest.mark.parametrize("case", list(frames()))
def test_admin_socket_closes_on_malformed_frame(dev, case):
    with admin(dev, hello=False) as session:
        session.send_raw(frames()[case])
        assert session.receive() is None


def test_truncated_frame_is_discarded_on_disconnect(dev):
    for raw in (b"\0", b"\0\0\0", b"\0\0\0\x10", b"\0\0\0\x10\x01\0\0"):
        with admin(dev, hello=False) as session:
            session.send_raw(raw)
    assert dev.regent("cluster", "status").code == OK


def test_admin_socket_survives_random_bytes(dev):
    for seed in range(60):
        noise = random.Random(seed)
        with admin(dev, hello=seed % 2 == 0) as session:
            raw = noise.randbytes(noise.randint(1, 3000))
            session.send_raw(raw if seed % 3 else wire.frame(raw))
            session.socket.shutdown(socket.SHUT_WR)
            while session.receive() is not None:
                pass


@pytest.mark.parametrize("cmd", ["", "bundle", "bundle fetch", "status ", "\0", "x" * 5000])
def test_unknown_command_returns_error(dev, cmd):
    with admin(dev) as session:
        response = session.request(cmd)
        assert response["code"] == "INVAL" and "unknown command" in response["text"]
        assert session.request("status")["code"] == "OK"


@pytest.mark.parametrize(
    "cmd, args",
    [
        ("target put", {}),
        ("target put", {"key": 5, "spec": {}}),
        ("target put", {"key": "g/a/b/c", "spec": [1]}),
        ("target put", {"key": "g/a/b/c", "spec": {"min": 1, "max": 2}, "x": 1}),
        ("target put", {"key": "g/a/b/c", "spec": {"min": 1, "max": 2, "if_revision": "no"}}),
        ("target put", {"key": "g/a/b/" + "c" * 100000, "spec": {"min": 1, "max": 2}}),
        (
            "target put",
            {"key": "g/a/b/c", "spec": {"min": 1, "max": 2, "labels": {"l": "x" * 100000}}},
        ),
        ("target show", {"key": None}),
        ("circuit override", {"key": "g/a/circuit/c", "state": ["open"]}),
        ("bundle push", {"region": "g"}),
        ("bundle push", {"region": "../g"}),
        ("bundle activate", {"region": "g", "version": -1}),
        ("bundle rollback", {"region": ["g"]}),
        ("agent register", {"agent": "a"}),
        ("agent register", {"agent": "a", "region": "g", "labels": [1]}),
        ("explain", {"key": "nonsense"}),
        ("member status", {"extra": {"deep": [[[[1]]]]}}),
        ("decisions", {"limit": "many"}),
        ("decisions", {"target": {}}),
        ("bundle show", {}),
    ],
)
def test_invalid_arguments_return_error(dev, cmd, args):
    with admin(dev) as session:
        response = session.request(cmd, **args)
        assert response is not None, "the connection was closed"
        if cmd not in ("member status", "decisions"):
            assert response["code"] != "OK" and response["text"], response
        assert session.request("status")["code"] == "OK"


def test_request_with_invalid_utf8_changes_nothing(dev):
    with admin(dev) as session:
        session.send(
            "request",
            id=1,
            cmd="target put",
            args={"key": b"g/a/b/\xff\xfe", "spec": {"min": 1, "max": 2}},
        )
        response = session.receive()
        assert response is None or response["code"] != "OK"


def test_unread_responses_do_not_block_controller(dev):
    session = admin(dev)
    for number in range(20000):
        try:
            session.socket.settimeout(1)
            session.socket.sendall(wire.frame(wire.message("request", id=number, cmd="status")))
        except OSError:
            break
    session.socket.close()
    assert dev.regent("cluster", "status").code == OK


def test_session_slots_are_freed_after_overload(dev):
    sessions = []
    for _ in range(100):
        try:
            sessions.append(wire.Admin(dev.any().socket, hello=False, seconds=20))
        except OSError:
            break
    for session in sessions:
        session.socket.close()
    wait_until(
        lambda: dev.regent("cluster", "status", "--timeout", "2s").code == OK,
        20,
        "the controller accepts a session again",
    )


# -- TCP ----------------------------------------------------------------------


def exchange(port, raw, close=False):
    """Sends `raw` and returns everything received until the peer closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=20) as sock:
        sock.settimeout(20 * SLOW)
        received = b""
        try:
            sock.sendall(raw)
            if close:
                sock.shutdown(socket.SHUT_WR)
            while len(received) < 1 << 20:
                chunk = sock.recv(65536)
                if not chunk:
                    break
                received += chunk
        except TimeoutError:
            raise
        except OSError:
            pass
        return received


PEER_FRAMES = {
    "a frame of 1 GiB": struct.pack(">I", GIB) + b"x" * 1000,
    "another version": wire.peer_frame(1, b"\0" * 80, version=9),
    "an unknown kind": wire.peer_frame(77, b""),
    "an empty frame": wire.frame(b""),
    "a truncated handshake": wire.peer_frame(1, b"\0" * 10),
    "a handshake of an unknown member": wire.peer_frame(1, b"\xff" * 80),
    "Raft before the handshake": wire.peer_frame(6, b"\1" * 200),
    "a request before the handshake": wire.peer_frame(
        8, b"\0" * 8 + wire.message("forward", cmd="status", principal="0@9", role="admin")
    ),
    "a snapshot before the handshake": wire.peer_frame(7, b"\0" * 300),
    "an HTTP request": b"GET / HTTP/1.1\r\n\r\n" * 20,
}


@pytest.mark.parametrize("case", list(PEER_FRAMES))
def test_peer_port_closes_on_malformed_frame(dev, case):
    exchange(dev.any().peer_port, PEER_FRAMES[case])


def test_peer_port_survives_random_bytes(dev):
    for seed in range(40):
        noise = random.Random(seed)
        raw = noise.randbytes(noise.randint(1, 2000))
        if seed % 2:
            raw = wire.peer_frame(noise.randint(0, 10), raw)
        exchange(dev.any().peer_port, raw, close=True)


def bad_messages():
    report = {"agent": "a", "region": "g", "epoch": 1, "seq": 1, "time": 1}
    return [
        b"",
        b"\x01",
        b"\xff" * 500,
        wire.message("nonsense"),
        wire.message("report"),
        wire.message("report", form=9, **report),
        wire.message("report", buckets=[1, 2, 3], **report),
        wire.message("report", buckets=[{"second": "x"}], **report),
        wire.message("report", buckets=[{}] * 2000, **report),
        wire.message("report", buckets=[], observed=[7, {}, {"key": 4}], **report),
        wire.message("report", buckets=[], **{**report, "agent": b"\xff"}),
        wire.message("hello", protocol=1, program="x"),
        wire.message(
            "catch_up", agent="a", region="\0" * 900, timeline=0, revision=0, part=1 << 60
        ),
        wire.message("fetch", agent="a", sha256="x", offset=1 << 63),
        wire.message("fetch", agent="a", sha256="0" * 64, offset=0),
        wire.message(
            "ack",
            agent="a" * 3000,
            region="g",
            timeline=0,
            revision=(1 << 64) - 1,
            rejected_revision=3,
            reason="no" * 4000,
        ),
        wire.message("bye", agent="", epoch=0),
    ]


def test_malformed_reports_are_acknowledged(dev):
    noise = [random.Random(seed).randbytes(100) for seed in range(50)]
    with Client(dev.any().agent_port, "/report") as client:
        for message in bad_messages() + noise:
            assert client.exchange(message) in (b"OK", b"BUSY")


def test_malformed_requests_get_a_response(dev):
    with Client(dev.any().agent_port, "/rpc") as client:
        for message in bad_messages():
            assert "code" in wire.decode(client.exchange(message))[0]


HTTP_REQUESTS = [
    b"",
    b"\r\n\r\n",
    b"GET\r\n\r\n",
    b"\xff\xfe\xfd\r\n\r\n",
    b"GET /" + b"a" * 100000 + b" HTTP/1.1\r\nHost: a\r\n\r\n",
    b"GET / HTTP/1.1\r\n" + b"A: b\r\n" * 20000 + b"\r\n",
    b"POST /metrics HTTP/1.1\r\nHost: a\r\nContent-Length: 1073741824\r\n\r\n" + b"x" * 2000,
    b"POST /x HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n",
    b"POST /x HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
    b"ffffffffffffffff\r\nx\r\n",
    b"GET /..%2f..%2fetc/passwd HTTP/1.1\r\nHost: a\r\n\r\n",
    b"GET /%ff%00 HTTP/1.1\r\nHost: a\r\n\r\n",
    b"GET /health%00x HTTP/1.1\r\nHost: localhost\r\n\r\n",
    b"GET /health?live=%00 HTTP/1.1\r\nHost: localhost\r\n\r\n",
    b"BREW /health HTTP/1.1\r\nHost: a\r\n\r\n",
]


def http_exchange(port, raw):
    """Sends `raw` and reads until the response is complete or the server stops sending."""
    received = b""
    with socket.create_connection(("127.0.0.1", port)) as sock:
        sock.settimeout(1)
        try:
            sock.sendall(raw)
            while chunk := sock.recv(65536):
                received += chunk
                head, end, body = received.partition(b"\r\n\r\n")
                size = re.search(rb"(?i)content-length: (\d+)", head)
                if end and size and len(body) >= int(size.group(1)):
                    break
        except OSError:  # The server waits for more input, or has closed.
            pass
    return received


@pytest.mark.parametrize("raw", HTTP_REQUESTS)
def test_http_port_survives_malformed_requests(dev, raw):
    received = http_exchange(dev.any().http, raw)
    assert not received or received.startswith(b"HTTP/1."), received[:80]
    assert b" 200 " not in received.split(b"\r\n")[0]
    if b"application/json" in received:
        assert json.loads(received.split(b"\r\n\r\n", 1)[1].decode())["error"]
    assert http_get(dev.any().http, "/health")[0] == 200


@pytest.mark.parametrize("raw", [*HTTP_REQUESTS, b"\0SP\0\0\x30\0\0" + b"\xff" * 1000])
def test_agent_port_survives_malformed_requests(dev, raw):
    received = exchange(dev.any().agent_port, raw, close=True)
    assert not received or received.startswith(b"HTTP/1.1 4"), received[:80]


def test_free_port_can_be_bound():
    """Checks the test harness itself."""
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", free_port()))
