"""Clients that are slow or hostile in every way that a proxy lets them, and a healthy service.

A client is a list of steps: bytes to send, seconds to wait, or a function of its socket. It then
keeps its connection open until all clients of the run are done.
"""
import concurrent.futures
import contextlib
import http.server
import socket
import struct
import time

from harness.callers import TIMEOUT_S
from harness.fleet import wait_until

PAUSE_S = 1.5 * TIMEOUT_S  # It outlasts a circuit's timeout.
SHORT_PAUSE_S = PAUSE_S / 3  # It does not.
SERVICE_PATIENCE_S = 0.3 * TIMEOUT_S
LONG = 40_000  # These bytes exceed HAProxy's buffer.
HUGE = 32 << 20  # These exceed Envoy's too, and those of the sockets.
CHUNKED = "Transfer-Encoding: chunked"


class Handler(http.server.BaseHTTPRequestHandler):
    """Reads the whole request, and responds as the last segment of the path says:

    200, 500      at once
    early         at once, without reading the request's body
    late          after a moment, in which the client can leave
    short, long   with a chunked body of a few or of LONG bytes
    huge          with a chunked body of HUGE bytes
    sized         with LONG bytes and a Content-Length
    kb-N          with N kilobytes, which follow their headers after a moment
    hang, deaf    never; `deaf` does not read the request's body either
    impatient-X   like `huge` to a GET, and else like 200. If the client pauses, the service gives
                  up with status X, or for 0 by closing the connection.
    """

    def do_POST(self):
        name, _, status = self.path.rpartition("/")[2].partition("-")
        if name == "impatient":
            self.connection.settimeout(SERVICE_PATIENCE_S)
            name = "huge" if self.command == "GET" else "200"
        with contextlib.suppress(OSError, ValueError):
            try:
                if name not in ("deaf", "early"):
                    self.read_body()
            except TimeoutError:
                if int(status):
                    self.respond(int(status), 0)
                return
            if name in ("hang", "deaf"):
                self.server.release.wait()
            time.sleep(0.1 if name == "late" else 0)
            if name == "sized":
                self.respond_with_length(LONG, pause_s=0)
                return
            if name == "kb":
                self.respond_with_length(1000 * int(status), pause_s=0.02)
                return
            size = {"short": 2, "long": LONG, "huge": HUGE}.get(name, 0)
            self.respond(500 if name == "500" else 200, size)

    do_GET = do_PUT = do_CONNECT = do_POST

    def read_body(self):
        if "Transfer-Encoding" in self.headers:
            while size := int(self.rfile.readline(), 16):
                self.rfile.read(size + 2)
            self.rfile.readline()
            return
        left = int(self.headers.get("Content-Length", "0").partition(",")[0])
        while left > 0 and (data := self.rfile.read1(min(left, 1 << 16))):
            left -= len(data)

    def respond(self, status, size):
        self.wfile.write(
            f"HTTP/1.1 {status} X\r\nConnection: close\r\n{CHUNKED}\r\n\r\n".encode("ascii")
        )
        for _ in range(size // LONG):
            self.wfile.write(chunk(LONG))
        self.wfile.write((chunk(size) if 0 < size < LONG else b"") + chunk(0))

    def respond_with_length(self, size, pause_s):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n" % size)
        time.sleep(pause_s)
        self.wfile.write(bytes(size))

    def log_message(self, *args):
        pass


def chunk(size):
    return b"%x\r\n%s\r\n" % (size, bytes(size))


def head(line, *headers):
    return "\r\n".join([f"{line} HTTP/1.1", "Host: shop", *headers, "", ""]).encode("ascii")


def post(length, *headers, path="/200"):
    return head(f"POST {path}", f"Content-Length: {length}", *headers)


# HTTP/2 (RFC 9113), which HAProxy and Envoy accept on the same port.
DATA, HEADERS, RST_STREAM, SETTINGS, WINDOW_UPDATE = 0, 1, 3, 4, 8
END_STREAM, END_HEADERS = 1, 4
WINDOW_MAX = 2**31 - 1


def frame(kind, payload, flags=0, stream=1):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def h2_preface(window=WINDOW_MAX):
    settings = frame(SETTINGS, struct.pack(">HI", 4, window), stream=0)
    update = frame(WINDOW_UPDATE, struct.pack(">I", WINDOW_MAX - 65535), stream=0)
    return b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + update


def h2_head(method, path, stream=1):
    fields = {":method": method, ":scheme": "http", ":path": path, ":authority": "shop"}
    block = "".join(f"\0{len(name):c}{name}{len(text):c}{text}" for name, text in fields.items())
    flags = END_HEADERS | (END_STREAM if method == "GET" else 0)
    return frame(HEADERS, block.encode("ascii"), flags, stream)


def trickle(data):
    """Returns steps that take PAUSE_S, but never pause for a circuit's timeout."""
    return [SHORT_PAUSE_S, data] * 3


def read_all(sock):
    sock.settimeout(SHORT_PAUSE_S)
    while sock.recv(1 << 20):
        pass


def reset(sock):
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


def half_close(sock):
    sock.shutdown(socket.SHUT_WR)


def senders():
    """Returns the clients that send their requests slowly, or never in full."""
    # HAProxy's arithmetic has 32 or 64 bits.
    lengths = [
        2 * LONG,
        2**32,
        2**32 + 5,
        2**63,
        2**64 + 5,
        -1,
        "+99999",
        f"{2 * LONG:020}",
    ]
    clients = {
        f"length {length} after {size} bytes": [post(length), bytes(size)]
        for length in lengths
        for size in (0, LONG)
    }
    for size in 1, LONG:
        begun, paused = bytes(size), [post(size + 1), bytes(size)]
        chunks = [head("POST /200", CHUNKED), chunk(size)]
        frames = [h2_preface(), h2_head("POST", "/200")]
        frames += [frame(DATA, bytes(min(size, 10_000)))] * 4
        variants = {
            "repeated length": [post(size + 1, f"Content-Length: {size + 1}"), begun],
            "expectation": [post(size + 1, "Expect: 100-continue"), begun],
            "stream as the body": [post(size + 1, "Content-Type: application/x-ndjson"), begun],
            "stream as the response": [post(size + 1, "Accept: text/event-stream"), begun],
            "upgrade": [post(size + 1, "Connection: upgrade", "Upgrade: websocket"), begun],
            "paused chunks": chunks,
            "paused frames": frames,
            "slow length": [post(size + 3), begun, *trickle(b"x"), read_all],
            "slow chunks": [*chunks, *trickle(chunk(1)), chunk(0), read_all],
            "slow frames": [*frames, *trickle(frame(DATA, b"x")), frame(DATA, b"", END_STREAM)],
            "invalid chunk": [*chunks, SHORT_PAUSE_S, b"?\r\n"],
            "reset": [*paused, SHORT_PAUSE_S, reset],
            "half-close": [*paused, SHORT_PAUSE_S, half_close],
        }
        for status in 0, 400, 408, 500:
            variants[f"service gives up with {status}"] = [
                head(f"PUT /impatient-{status}", f"Content-Length: {size + 1}"),
                begun,
            ]
        clients |= {f"{name} after {size} bytes": steps for name, steps in variants.items()}
    request = head("GET /200")
    return clients | {
        "slow headers": [request[:9], PAUSE_S, request[9:], read_all],
        "paused headers": [request[:9]],
        "long headers": [post(LONG, "Padding: " + "x" * 7000, "More: " + "x" * 7000), bytes(2000)],
        # Each frame takes 9 bytes of HAProxy's buffer.
        "tiny frames": [h2_preface(), h2_head("POST", "/200"), *[frame(DATA, b"x"), 0.001] * 2000],
        "tunnel": [b"CONNECT shop:80 HTTP/1.1\r\nHost: shop:80\r\nContent-Length: 9\r\n\r\n"],
        "unknown encoding": [head("POST /200", "Transfer-Encoding: other")],
        "unknown version": [request.replace(b"1.1", b"3.0")],
    }


def readers():
    """Returns the clients that read their responses slowly, or never."""
    huge = head("GET /huge")
    behind_huge = [h2_preface(), h2_head("GET", "/huge"), SERVICE_PATIENCE_S]
    return {
        "slow reader": [huge, PAUSE_S, read_all],
        "no reader": [huge],
        "reset during the body": [huge, SHORT_PAUSE_S, reset],
        "half-close during the body": [huge, SHORT_PAUSE_S, half_close, read_all],
        "service gives up": [head("GET /impatient-0"), PAUSE_S, read_all],
        "pipeline": [head("GET /long") * 150],
        "full connection": [*behind_huge, h2_head("GET", "/long", 3), h2_head("GET", "/short", 5)],
        **{
            f"closed window for a {size} body": [h2_preface(0), h2_head("GET", f"/{size}")]
            for size in ("short", "long", "sized", "huge")
        },
    }


def quitters():
    """Returns the clients that leave before the response, or ask the proxy to give up."""
    clients = {
        header: [head("GET /late", f"{header}: {value}"), read_all]
        for header, value in {
            "x-envoy-upstream-rq-timeout-ms": 1,
            "x-envoy-upstream-rq-per-try-timeout-ms": 1,
            "x-envoy-upstream-stream-duration-ms": 1,
            "x-envoy-expected-rq-timeout-ms": 1,
            "grpc-timeout": "1m\r\nContent-Type: application/grpc",
        }.items()
    }
    for wait_s in 0, 0.05:
        cancel = frame(RST_STREAM, struct.pack(">I", 8))
        clients[f"cancel after {wait_s} s"] = [
            h2_preface(),
            h2_head("GET", "/late"),
            wait_s,
            cancel,
        ]
        for accept in "*/*", "text/event-stream":
            for leave in reset, half_close, socket.socket.close:
                steps = [head("GET /late", f"Accept: {accept}"), wait_s, leave]
                clients[f"{leave.__name__} after {wait_s} s for {accept}"] = steps
    return clients


def run(port, clients, seconds=PAUSE_S + TIMEOUT_S):
    """Runs the clients at once, and closes their connections after that many seconds."""

    def follow(steps):
        with socket.socket() as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.settimeout(seconds)
            sock.connect(("127.0.0.1", port))
            with contextlib.suppress(OSError):  # The proxy may refuse the request.
                for step in steps:
                    if isinstance(step, bytes):
                        sock.sendall(step)
                    elif callable(step):
                        step(sock)
                    else:
                        time.sleep(step)
            time.sleep(max(until - time.monotonic(), 0))

    until, clients = time.monotonic() + seconds, list(clients)
    with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(follow, clients))


def assert_no_failure(call, get_metrics):
    """Asserts that the policy sees no failure but one that this function makes, and returns the
    metrics. `call(status)` must return true if it gets that status."""
    assert not get_metrics().get("error_rate"), get_metrics()
    assert call(500)  # The reports of clients that have only just left arrive before this one.
    metrics = wait_until(lambda: (m := get_metrics()).get("error_rate") and m, 60, get_metrics)
    assert round(metrics["error_rate"] * metrics["samples"]) == 1, metrics
    return metrics
