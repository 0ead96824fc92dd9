"""Raw client for the SP protocols (nng) on a controller's agent ports, for attack tests."""
import re
import socket
import struct

import wire
from fleet import SLOW

SUB, REQ, PUSH = 0x21, 0x30, 0x50


class SpClient:
    """One SP connection. `receive_buffer` sets SO_RCVBUF in bytes; 0 keeps the default."""

    def __init__(self, port, protocol, seconds=10, receive_buffer=0):
        self.sock = socket.socket()
        if receive_buffer:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        self.sock.settimeout(seconds * SLOW)
        self.request_id = 0x80000000
        self.closed = False
        self.send_raw(None, lambda: self.sock.connect(("127.0.0.1", port)))
        self.send_raw(b"\0SP\0" + struct.pack(">HH", protocol, 0))

    def send_raw(self, data, action=None):
        """Sends `data` or calls `action`. Returns False once the connection has failed."""
        try:
            if not self.closed:
                action() if action else self.sock.sendall(data)
        except OSError:
            self.close()
        return not self.closed

    def send_message(self, message):
        return self.send_raw(struct.pack(">Q", len(message)) + message)

    def send_request(self, kind, **fields):
        self.request_id += 1
        return self.send_message(struct.pack(">I", self.request_id)
                                 + wire.message(kind, **fields))

    def close(self):
        self.closed = True
        self.sock.close()


def resident_mib(process):
    """Returns the resident memory of a process in MiB."""
    with open(f"/proc/{process.pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmRSS:\s+(\d+)", file.read())[1]) // 1024
