"""Minimal client for the admin and peer protocols, to send frames that `regent` never sends."""
import json
import os
import re
import socket
import struct

from harness import SOURCE

FORMAT, PROTOCOL = 1, 1


def peer_protocol():
    """Returns the peer protocol version from include/regent/version.h."""
    path = os.path.join(SOURCE, "include", "regent", "version.h")
    with open(path, encoding="utf-8") as file:
        return int(re.search(r"REGENT_PROTOCOL_PEER (\d+)", file.read()).group(1))


def peer_frame(kind, payload, version=None):
    """Returns a frame of the peer protocol, without TLS."""
    return frame(bytes([version or peer_protocol(), kind, 0, 0]) + payload)


def pack(value):
    """Encodes a value as MessagePack, in the shortest form and with sorted map keys."""
    if value is None:
        return b"\xc0"
    if isinstance(value, bool):
        return b"\xc3" if value else b"\xc2"
    if isinstance(value, int):
        return _pack_int(value)
    if isinstance(value, float):
        return b"\xcb" + struct.pack(">d", value)
    if isinstance(value, str):
        return _pack_text(value.encode())
    if isinstance(value, bytes):  # Encoded as a string, even if it is invalid UTF-8.
        return _pack_text(value)
    if isinstance(value, list):
        return _pack_head(len(value), 0x90, 15, b"\xdc", b"\xdd") + b"".join(
            pack(item) for item in value
        )
    assert isinstance(value, dict)
    return _pack_head(len(value), 0x80, 15, b"\xde", b"\xdf") + b"".join(
        pack(key) + pack(value[key]) for key in sorted(value)
    )


def _pack_head(n, fix, fix_max, short, long):
    if n <= fix_max:
        return bytes([fix | n])
    return short + struct.pack(">H", n) if n < 1 << 16 else long + struct.pack(">I", n)


def _pack_text(raw):
    if 31 < len(raw) < 256:
        return b"\xd9" + bytes([len(raw)]) + raw
    return _pack_head(len(raw), 0xA0, 31, b"\xda", b"\xdb") + raw


def _pack_int(n):
    if 0 <= n < 128:
        return bytes([n])
    if n < 0:
        return b"\xd3" + struct.pack(">q", n)
    for head, form, limit in (
        (b"\xcc", ">B", 8),
        (b"\xcd", ">H", 16),
        (b"\xce", ">I", 32),
        (b"\xcf", ">Q", 64),
    ):
        if n < 1 << limit:
            return head + struct.pack(form, n)
    raise ValueError(n)


class Reader:
    """Decodes the subset of MessagePack that a controller sends."""

    def __init__(self, raw):
        self.raw, self.offset = raw, 0

    def read_bytes(self, n):
        assert self.offset + n <= len(self.raw)
        self.offset += n
        return self.raw[self.offset - n : self.offset]

    def number(self, form):
        return struct.unpack(form, self.read_bytes(struct.calcsize(form)))[0]

    def items(self, n):
        return [self.value() for _ in range(n)]

    def pairs(self, n):
        return {self.value(): self.value() for _ in range(n)}

    def value(self):
        head = self.read_bytes(1)[0]
        if head < 0x80:
            return head
        if head < 0x90:
            return self.pairs(head & 15)
        if head < 0xA0:
            return self.items(head & 15)
        if head < 0xC0:
            return self.read_bytes(head & 31).decode()
        if head >= 0xE0:
            return head - 256
        numbers = {
            0xCB: ">d",
            0xCC: ">B",
            0xCD: ">H",
            0xCE: ">I",
            0xCF: ">Q",
            0xD0: ">b",
            0xD1: ">h",
            0xD2: ">i",
            0xD3: ">q",
        }
        if head in numbers:
            return self.number(numbers[head])
        simple = {0xC0: None, 0xC2: False, 0xC3: True}
        if head in simple:
            return simple[head]
        texts = {0xD9: ">B", 0xDA: ">H", 0xDB: ">I"}
        if head in texts:
            return self.read_bytes(self.number(texts[head])).decode()
        if head == 0xC7 or 0xD4 <= head <= 0xD8:  # An extension type: a number as text.
            size = self.number(">B") if head == 0xC7 else 1 << (head - 0xD4)
            self.number(">b")
            return json.loads(self.read_bytes(size))
        lists = {
            0xDC: (">H", self.items),
            0xDD: (">I", self.items),
            0xDE: (">H", self.pairs),
            0xDF: (">I", self.pairs),
        }
        form, read = lists[head]
        return read(self.number(form))


def message(kind, body=b"", form=FORMAT, **fields):
    """Encodes one message: format byte, header length, header map and body."""
    head = pack({"t": kind, **fields})
    return bytes([form]) + struct.pack(">I", len(head)) + head + body


def decode(raw):
    """Returns the fields and the body of a message."""
    assert raw[0] == FORMAT
    end = 5 + struct.unpack(">I", raw[1:5])[0]
    return Reader(raw[5:end]).value(), raw[end:]


def frame(raw):
    return struct.pack(">I", len(raw)) + raw


class Admin:
    """A session on a controller's admin socket."""

    def __init__(self, path, hello=True, seconds=30):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(seconds)
        self.socket.connect(path)
        self.number, self.name = 0, os.urandom(8).hex()
        if hello:
            self.send("hello", protocol=PROTOCOL, program="test")
            welcome = self.receive()
            if welcome is None or welcome["t"] != "welcome":
                raise ConnectionError(f"the controller sent {welcome} instead of a welcome message")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def send_raw(self, data):
        """Sends bytes, and ignores a connection that the controller has closed."""
        try:
            self.socket.sendall(data)
        except (BrokenPipeError, ConnectionResetError):
            pass

    def send(self, kind, body=b"", **fields):
        self.send_raw(frame(message(kind, body, **fields)))

    def read(self, n):
        raw = b""
        while len(raw) < n:
            try:
                chunk = self.socket.recv(n - len(raw))
            except ConnectionResetError:
                chunk = b""
            if not chunk:
                return None
            raw += chunk
        return raw

    def receive(self):
        """Returns the fields of the next message, or None if the connection is closed."""
        head = self.read(4)
        if head is None:
            return None
        return decode(self.read(struct.unpack(">I", head)[0]))[0]

    def request(self, cmd, body=b"", client=None, seq=None, timeout_ms=10000, **args):
        self.number += 1
        fields = {"id": self.number, "cmd": cmd, "args": args, "timeout_ms": timeout_ms}
        if client is not None:
            fields.update(client=client, seq=seq)
        self.send("request", body, **fields)
        return self.receive()

    def send_write(self, cmd, **args):
        """Sends a write with a client sequence number, as `regent` does, so that a retry after
        a leader change is applied only once. A put creates its region.
        """
        self.number += 1
        if cmd in ("target put", "circuit put"):
            args["create_region"] = True
        self.send(
            "request",
            id=self.number,
            cmd=cmd,
            args=args,
            timeout_ms=int(self.socket.gettimeout() * 800),
            client=self.name,
            seq=self.number,
        )

    def write(self, cmd, **args):
        self.send_write(cmd, **args)
        response = self.receive()
        assert response and response["code"] == "OK", response
        return response["result"]
