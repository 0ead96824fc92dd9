"""Minimal client for a controller's agent port (nng over WebSocket, RFC 6455), to send what
regent-agent never sends.
"""
import ipaddress
import os
import socket
import ssl
import struct

from harness import wire
from harness.fleet import SLOW

CONTINUATION, TEXT, BINARY, CLOSE, PING, PONG = 0, 1, 2, 8, 9, 10
REQUEST_ID = struct.pack(">I", 0x80000001)


def source_address(index):
    """Returns the loopback address of the simulated agent number `index`."""
    return str(ipaddress.IPv4Address("127.1.0.1") + index)


def tls_context(pki, protocol=ssl.PROTOCOL_TLS_CLIENT):
    """Returns a context that presents the certificate in `pki` and accepts any peer."""
    tls = ssl.SSLContext(protocol)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.load_cert_chain(os.path.join(pki, "cert.pem"), os.path.join(pki, "key.pem"))
    return tls


def upgrade_request(path, **overrides):
    """Returns the HTTP request for `path`. An override of None omits that header."""
    protocol = "pub" if path.startswith("/feed") else "rep"
    headers = {
        "Host": "localhost",
        "Upgrade": "websocket",
        "Connection": "Upgrade",
        "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Protocol": protocol + ".sp.nanomsg.org",
        **{name.replace("_", "-"): value for name, value in overrides.items()},
    }
    lines = [f"{name}: {value}\r\n" for name, value in headers.items() if value is not None]
    return f"GET {path} HTTP/1.1\r\n{''.join(lines)}\r\n".encode("latin-1")


def frame(payload, opcode=BINARY, final=True, length=None, masked=True):
    """Returns a WebSocket frame that announces `length` bytes, by default the true number."""
    n, flag = len(payload) if length is None else length, 0x80 * masked
    size = (
        bytes([flag | n])
        if n < 126
        else struct.pack(">BH", flag | 126, n)
        if n < 1 << 16
        else struct.pack(">BQ", flag | 127, n)
    )
    # A mask of zeros leaves the payload as it is.
    return bytes([0x80 * final | opcode]) + size + bytes(4 * masked) + payload


class Stream:
    """A TCP or TLS connection on which a disconnect is a result. A timeout raises."""

    def __init__(self, sock):
        self.sock = sock

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.sock.close()

    def reset(self):
        """Closes the connection with a TCP RST."""
        if self.sock.fileno() >= 0:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()

    def send_raw(self, data):
        """Sends bytes. Returns False if the connection has ended."""
        try:
            self.sock.sendall(data)
        except TimeoutError:
            raise
        except OSError:
            return False
        return True

    def read(self, n):
        """Returns `n` bytes, or fewer if the connection ends."""
        data = b""
        try:
            while len(data) < n and (chunk := self.sock.recv(n - len(data))):
                data += chunk
        except TimeoutError:
            raise
        except OSError:
            pass
        return data

    def read_http_head(self):
        """Returns the head of an HTTP message, as far as it arrives."""
        head = b""
        while not head.endswith(b"\r\n\r\n") and (byte := self.read(1)):
            head += byte
        return head

    def receive(self):
        """Returns the next WebSocket message, or None if the connection ends."""
        message = b""
        while len(head := self.read(2)) == 2 and head[0] & 15 != CLOSE:
            n = head[1] & 127
            if n >= 126:
                n = int.from_bytes(self.read(2 if n == 126 else 8), "big")
            mask = self.read(4) if head[1] & 128 else b""
            payload = self.read(n)
            if len(payload) < n:
                break
            if mask:
                payload = bytes(byte ^ mask[i % 4] for i, byte in enumerate(payload))
            if head[0] & 15 < CLOSE:
                message += payload
                if head[0] & 128:
                    return message
        return None

    def wait_closed(self):
        """Discards input until the peer closes the connection."""
        while self.read(1 << 16):
            pass


class Client(Stream):
    """One connection to an agent port.

    `tls` is a certificate directory or an SSLContext. With a `path`, the client sends the
    upgrade request, and `status` is the HTTP status, or 0 if the connection ends first.
    `source` is the local address, and `receive_buffer` sets SO_RCVBUF.
    """

    def __init__(self, port, path=None, tls=None, source=None, receive_buffer=0, seconds=30):
        super().__init__(socket.socket())
        self.status = 0
        self.sock.settimeout(seconds * SLOW)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if receive_buffer:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
            # Small segments keep the controller's send buffer small, so that it fills soon.
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)
        if source:
            self.sock.bind((source, 0))
        try:
            self.sock.connect(("127.0.0.1", port))
            if tls:
                context = tls_context(tls) if isinstance(tls, str) else tls
                self.sock = context.wrap_socket(self.sock)
        except TimeoutError:
            raise
        except OSError:
            self.close()
        if path:
            self.upgrade(upgrade_request(path))

    def upgrade(self, request):
        """Sends an HTTP request and returns the status."""
        self.send_raw(request)
        self.status = int(self.read_http_head()[9:12] or 0)
        return self.status

    def send(self, message):
        """Sends a request without waiting for the response."""
        return self.send_raw(frame(REQUEST_ID + message))

    def exchange(self, message):
        """Sends a request and returns the response, or None if the connection ends."""
        self.send(message)
        response = self.receive()
        assert response is None or response[:4] == REQUEST_ID, response
        return response and response[4:]

    def request(self, kind, **fields):
        """Sends a request to /rpc, and returns the fields and the body of the response."""
        response = self.exchange(wire.message(kind, **fields))
        assert response, f"the connection ended (status {self.status})"
        return wire.decode(response)

    def publication(self, kind=None):
        """Returns the next message of a feed, or the next one of the type `kind`."""
        while True:
            message = self.receive()
            assert message, f"the feed ended (status {self.status})"
            fields = wire.Reader(message).value()
            if kind in (None, fields["t"]):
                return fields
