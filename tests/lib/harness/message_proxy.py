"""Proxy for an agent port without TLS that edits the messages in both directions."""
import socket
import struct
import threading

from harness import wire
from harness.agent_client import BINARY, frame
from harness.tcp_proxy import close_socket

ID_BYTES = 4  # nng puts them before a request or a response.


class MessageProxy:
    """Calls edit(fields) with the first message of each frame, and sends what it leaves."""

    def __init__(self, target, edit):
        self.target, self.edit = target, edit
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        close_socket(self.listener)

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
                server = socket.create_connection(("127.0.0.1", self.target))
            except OSError:
                return
            for ends in (client, server), (server, client):
                threading.Thread(target=self.pump, args=ends, daemon=True).start()

    def pump(self, source, sink):
        try:
            with source.makefile("rb") as stream:
                for line in stream:  # The HTTP upgrade.
                    sink.sendall(line)
                    if line == b"\r\n":
                        break
                while len(head := stream.read(2)) == 2:
                    sink.sendall(self.edit_frame(stream, *head))
        except OSError:
            pass
        close_socket(source)
        close_socket(sink)

    def edit_frame(self, stream, first, second):
        size, masked, opcode = second & 127, second >= 128, first & 15
        if size >= 126:
            size = int.from_bytes(stream.read(2 if size == 126 else 8), "big")
        mask = stream.read(4) if masked else bytes(4)
        payload = bytes(b ^ mask[i % 4] for i, b in enumerate(stream.read(size)))
        if opcode == BINARY and payload[ID_BYTES:] not in (b"OK", b"BUSY"):
            payload = self.edit_message(payload)
        return frame(payload, opcode, final=first >= 128, masked=masked)

    def edit_message(self, payload):
        if payload[ID_BYTES] != wire.FORMAT:  # A feed message is a bare map.
            fields = wire.Reader(payload).value()
            self.edit(fields)
            return wire.pack(fields)
        fields, body = wire.decode(payload[ID_BYTES:])
        self.edit(fields)
        head = wire.pack(fields)
        return payload[: ID_BYTES + 1] + struct.pack(">I", len(head)) + head + body
