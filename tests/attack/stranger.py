"""Somebody who reaches a port of a controller, and speaks nng by hand."""
import re
import socket
import struct

import wire
from fleet import SLOW

SUB, REQ, PUSH = 0x21, 0x30, 0x50


class Stranger:
    """`room`: bytes that its system takes before it reads."""

    def __init__(self, port, protocol, seconds=10, room=0):
        self.sock = socket.socket()
        if room:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, room)
        self.sock.settimeout(seconds * SLOW)
        self.asked = 0x80000000
        self.closed = False
        self.raw(None, lambda: self.sock.connect(("127.0.0.1", port)))
        self.raw(b"\0SP\0" + struct.pack(">HH", protocol, 0))

    def raw(self, data, do=None):
        """False once it was turned away."""
        try:
            if not self.closed:
                do() if do else self.sock.sendall(data)
        except OSError:
            self.close()
        return not self.closed

    def say(self, message):
        return self.raw(struct.pack(">Q", len(message)) + message)

    def question(self, kind, **fields):
        self.asked += 1
        return self.say(struct.pack(">I", self.asked)
                        + wire.message(kind, **fields))

    def close(self):
        self.closed = True
        self.sock.close()


def memory(process):
    """MiB that are resident."""
    with open(f"/proc/{process.pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmRSS:\s+(\d+)", file.read())[1]) // 1024
