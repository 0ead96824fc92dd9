"""Stops a process at one chosen disk call, through the mode "trap" of disk_faults.c."""
import collections
import os
import re
import socket
import threading
from typing import NamedTuple

from harness.tcp_proxy import close_socket


class Call(NamedTuple):
    """The nth call of its kind on its file. Threads that use other files cannot change `n`."""

    kind: str  # write, dsync-write, sync, allocate or rename
    path: str  # Relative to the data directory, with N in place of any number.
    n: int = 1

    def __str__(self):
        return f"{self.kind} {self.path} #{self.n}"


class Trap:
    """Records the disk calls of a process, and holds the call `target` until release().

    Recording begins with the first call whose path matches `first`. `control` is the process's
    CHAOS_DISK, whose mode the caller sets.
    """

    def __init__(self, control, data_dir, target=None, first=""):
        self.data_dir, self.target, self.first = data_dir, target, first
        self.calls, self.counts = [], collections.Counter()
        self.held, self.is_hit = None, False
        self.address = control + ".sock"
        self.listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.listener.bind(self.address)
        self.listener.listen()
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            text = connection.recv(8192).decode()  # It is empty if the process was killed.
            if text and self.record(*text.split(" ", 1)):
                self.held, self.is_hit = connection, True
            else:
                connection.close()

    def record(self, kind, path):
        """Returns True if this call is the target."""
        path = re.sub(r"\d+", "N", os.path.relpath(path, self.data_dir))
        if not self.calls and not re.match(self.first, path):
            return False
        self.counts[kind, path] += 1
        self.calls.append(Call(kind, path, self.counts[kind, path]))
        return self.calls[-1] == self.target

    def release(self, fail=False):
        """Lets the held call continue, or fail with EIO."""
        if self.held is not None:
            with self.held:
                if fail:
                    self.held.send(b"!")
        self.held = None

    def close(self):
        """Lets all calls pass. `calls` and `is_hit` no longer change."""
        if self.thread.is_alive():
            os.unlink(self.address)
            close_socket(self.listener)
            self.thread.join()
        self.release()
