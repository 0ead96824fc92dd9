"""A minimal HTTPS and gRPC client with a bearer token or a certificate, for a daemon's
listeners on 127.0.0.1.
"""
import http.client
import re
import socket
import ssl
import struct

from harness.fleet import SLOW

DATA, HEADERS, SETTINGS, END_STREAM, END_HEADERS = 0, 1, 4, 1, 4
# "grpc-status" in HPACK's Huffman code, and a short value, which that code does not shorten.
GRPC_STATUS = re.compile(rb"\x9a\xca\xc8\xb2\x12\x34\xda\x8f[\x01\x02](\d\d?)")


def varint(n):
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def field(number, *values):
    """Encodes a protobuf field: an integer, a double, or the concatenation of texts and bytes."""
    if values and isinstance(values[0], int):
        return varint(number << 3) + varint(values[0])
    if values and isinstance(values[0], float):
        return varint(number << 3 | 1) + struct.pack("<d", values[0])
    raw = b"".join(v.encode() if isinstance(v, str) else v for v in values)
    return varint(number << 3 | 2) + varint(len(raw)) + raw


def _frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def _hpack_string(text):
    return (
        bytes([len(text)]) if len(text) < 127 else b"\x7f" + varint(len(text) - 127)
    ) + text.encode()


class GrpcCall:
    """One call on its own connection. `status` is None until the call has ended."""

    def __init__(self, sock):
        self.file, self.status = sock.makefile("rb"), None
        sock.close()  # The file keeps the connection open.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()

    def receive(self):
        """Returns the next bytes of the response, or b"" at its end."""
        while self.status is None:
            head = self.file.read(9)
            payload = self.file.read(int.from_bytes(head[:3], "big"))
            if head[3] == DATA and payload:
                return payload
            if head[3] == HEADERS and head[4] & END_STREAM:
                self.status = int(GRPC_STATUS.search(payload)[1])
        return b""


class TlsClient:
    def __init__(self, port, grpc_port, token=None, pki=None):
        self.port, self.grpc_port = port, grpc_port
        self.headers = {"authorization": f"Bearer {token}"} if token else {}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        if pki:
            self.tls.load_cert_chain(f"{pki}/cert.pem", f"{pki}/key.pem")
        self.connection = http.client.HTTPSConnection(
            "127.0.0.1", port, timeout=60 * SLOW, context=self.tls
        )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def open(self, method, path, body=None, headers=None):
        self.connection.request(method, path, body, {**self.headers, **(headers or {})})
        return self.connection.getresponse()

    def http(self, *request):
        """Returns the status, and Regent's headers with the body or a stream's first line."""
        response = self.open(*request)
        text = response.readline() if response.chunked else response.read()
        if response.chunked:
            response.close()
            self.connection.close()
        return (
            response.status,
            text
            + str([pair for pair in response.getheaders() if pair[0].startswith("x-")]).encode(),
        )

    def open_grpc(self, path, message, half_close=False, streams=1, source="127.0.0.1"):
        """Starts `streams` equal calls on a new connection from the address `source`."""
        sock = self.tls.wrap_socket(
            socket.create_connection(("127.0.0.1", self.grpc_port), 60 * SLOW, (source, 0))
        )
        headers = {
            ":method": "POST",
            ":scheme": "https",
            ":authority": "agent",
            ":path": path,
            "content-type": "application/grpc",
            **self.headers,
        }
        head = b"".join(
            b"\0" + _hpack_string(name) + _hpack_string(text) for name, text in headers.items()
        )
        body = struct.pack(">BI", 0, len(message)) + message
        sock.sendall(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
            + _frame(SETTINGS, 0, 0)
            + b"".join(
                _frame(HEADERS, END_HEADERS, stream, head)
                + _frame(DATA, END_STREAM * half_close, stream, body)
                for stream in range(1, 2 * streams, 2)
            )
        )
        return GrpcCall(sock)

    def grpc(self, path, message):
        """Sends one message, and returns the status and all bytes of the response."""
        with self.open_grpc(path, message, half_close=True) as call:
            raw = b"".join(iter(call.receive, b""))
            return call.status, raw
