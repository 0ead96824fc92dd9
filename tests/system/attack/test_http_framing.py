"""Tests that no HTTP server can be made to take a request's body for another request."""
import contextlib
import re
import socket

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, SLOW, Process, http_get, program, wait_until

HEAD = "GET /health HTTP/1.1\r\nHost: localhost\r\n"
NEXT = HEAD + "Connection: close\r\n\r\n"
LENGTH = f"Content-Length: {len(NEXT)}\r\n"
CHUNKED = "Transfer-Encoding: chunked\r\n"
NO_CHUNKS = "\r\n0\r\n\r\n"

AMBIGUOUS = {
    "two lengths": f"{HEAD}content-length: 0\r\n{LENGTH}\r\n",
    "list of lengths": f"{HEAD}Content-Length: 0, {len(NEXT)}\r\n\r\n",
    "signed length": f"{HEAD}Content-Length: +0\r\n\r\n",
    "empty length": f"{HEAD}Content-Length:\r\n\r\n",
    "length and chunks": HEAD + LENGTH + CHUNKED + NO_CHUNKS,
    "two codings": HEAD + CHUNKED + "Transfer-Encoding: identity\r\n" + NO_CHUNKS,
    "list of codings": HEAD + "Transfer-Encoding: gzip, chunked\r\n" + NO_CHUNKS,
    "chunks in HTTP/1.0": f"GET /health HTTP/1.0\r\nConnection: keep-alive\r\n{CHUNKED}{NO_CHUNKS}",
    "space before the colon": HEAD + LENGTH.replace(":", " :") + "\r\n",
    "tab before the colon": HEAD + LENGTH.replace(":", "\t:") + "\r\n",
    "indented first header": f"GET /health HTTP/1.1\r\n {LENGTH}Host: localhost\r\n\r\n",
    "header without a name": f"{HEAD}: a\r\n",
    "two hosts": f"{HEAD}Host: other\r\n\r\n",
    "signed chunk size": f"{HEAD}{CHUNKED}\r\n+0\r\n\r\n",
    "chunk size with a prefix": f"{HEAD}{CHUNKED}\r\n0x0\r\n\r\n",
    "overlong chunk": f"{HEAD}{CHUNKED}\r\n1\r\na0\r\n\r\n",
    "length as a trailer": f"{HEAD}{CHUNKED}\r\n0\r\n{LENGTH}\r\n",
    "request as a trailer": f"{HEAD}{CHUNKED}\r\n0\r\nGET /a:b HTTP/1.1\r\n\r\n",
    "bare CR": f"{HEAD}A: b\r{LENGTH}\r\n",
    "NUL in a length": f"{HEAD}Content-Length: 0\0{len(NEXT)}\r\n\r\n",
    "folded length": f"{HEAD}Content-Length: 0\r\n {len(NEXT)}\r\n\r\n",
    "folded coding": f"{HEAD}{CHUNKED} identity\r\n\r\n",
    "two equal lengths": HEAD + "Content-Length: 0\r\n" * 2 + "\r\n",
    "negative length": f"{HEAD}Content-Length: -0\r\n\r\n",
    "hexadecimal length": f"{HEAD}Content-Length: 0x0\r\n\r\n",
    "space in a length": f"{HEAD}Content-Length: 0 {len(NEXT)}\r\n\r\n",
    "chunks and length": HEAD + CHUNKED + LENGTH + NO_CHUNKS,
    "chunked twice": HEAD + CHUNKED * 2 + NO_CHUNKS,
    "identity coding": f"{HEAD}Transfer-Encoding: identity\r\n\r\n",
    "empty coding": f"{HEAD}Transfer-Encoding:\r\n\r\n",
    "quoted coding": f'{HEAD}Transfer-Encoding: "chunked"\r\n{NO_CHUNKS}',
    "vertical tab before a coding": f"{HEAD}Transfer-Encoding:\vchunked\r\n{NO_CHUNKS}",
    "NUL in a name": HEAD + LENGTH.replace(":", "\0:") + "\r\n",
    "non-ASCII name": HEAD + LENGTH.replace(":", "\xa0:") + "\r\n",
    "header without a colon": HEAD + LENGTH.replace(":", "") + "\r\n",
    "line of spaces": f"{HEAD} \r\n{LENGTH}\r\n",
    "line that starts with NUL": f"{HEAD}\0\r\n",
    "space in the target": HEAD.replace("/health", "/health?a b") + "\r\n",
    "NUL in the target": HEAD.replace("/health", "/health\0a") + "\r\n",
    "tab in the target": HEAD.replace("/health", "/health?a\tb") + "\r\n",
    "empty chunk size": f"{HEAD}{CHUNKED}\r\n\r\n\r\n",
    "indented chunk size": f"{HEAD}{CHUNKED}\r\n 0\r\n\r\n",
}
VALID = {
    "no body": HEAD + "\r\n",
    "request as the body": f"{HEAD}{LENGTH}\r\n{NEXT}",
    "chunks": f"{HEAD}Transfer-Encoding: Chunked\r\n\r\n1;a=b\r\nx\r\n0\r\nDigest: 1\r\n\r\n",
    "unusual headers": f"{HEAD}A:\r\nB:b\r\nC: \t ü \t\r\nx_y.z: 1\r\nCookie: a=b; c=d\r\n\r\n",
    "long headers": HEAD + f"A: {'a' * 1000}\r\n" * 24 + "\r\n",
    "leading empty line": f"\r\n{HEAD}\r\n",
    "encoded target": HEAD.replace("/health", "/health?a=%20&b") + "\r\n",
}


@pytest.fixture(scope="module")
def ports(tmp_path_factory):
    opa = Process("OPA server", [], str(tmp_path_factory.mktemp("opa") / "log"))
    opa.argv = [program("regent"), "run", "--server", "--addr", f"127.0.0.1:{opa.http}"]
    with running_fleet(0, *FAST_ELECTION) as fleet, contextlib.ExitStack() as stack:
        stack.callback(opa.start().kill)
        found = {
            "controller": fleet.any().http,
            "agent": fleet.agent("n1", "eu").http,
            "opa": opa.http,
        }
        for name, port in found.items():
            wait_until(lambda: http_get(port, "/health")[0] == 200, 30, f"the {name} is healthy")
        yield found


def statuses(port, request, split_at=0):
    """Sends a request and NEXT, and returns the status of each response until the server closes."""
    received = b""
    with socket.create_connection(("127.0.0.1", port), 10 * SLOW) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection.sendall(request[:split_at].encode())
        http_get(port, "/health")  # The server has one thread, so it has now read that part.
        connection.sendall((request[split_at:] + NEXT).encode())
        with contextlib.suppress(ConnectionResetError):
            while more := connection.recv(65536):
                received += more
    return [int(status) for status in re.findall(rb"HTTP/1\.[01] (\d{3})", received)]


@pytest.mark.parametrize("form", AMBIGUOUS)
def test_ambiguous_request_is_refused_and_ends_the_connection(ports, form):
    for server, port in ports.items():
        # libmicrohttpd 0.9 sends some of its own errors twice.
        assert set(statuses(port, AMBIGUOUS[form])) == {400}, server


@pytest.mark.parametrize(
    "framing",
    [f"Content-Length: {2**64 - 1}", f"Content-Length: {2**64}", f"{CHUNKED}\r\n{2**64:x}"],
)
def test_length_that_overflows_is_refused_and_ends_the_connection(ports, framing):
    for server, port in ports.items():
        assert set(statuses(port, f"{HEAD}{framing}\r\n\r\n")) in ({400}, {413}), server


@pytest.mark.parametrize("form", VALID)
def test_valid_request_keeps_the_connection(ports, form):
    for server, port in ports.items():
        assert statuses(port, VALID[form]) == [200, 200], server


def test_valid_requests_may_be_split_anywhere(ports):
    requests = f"{HEAD}{CHUNKED}{NO_CHUNKS}{VALID['unusual headers']}{VALID['chunks']}"
    for at in range(len(requests)):
        assert statuses(ports["agent"], requests, at) == [200] * 4, requests[:at]
