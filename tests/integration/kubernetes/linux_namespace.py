"""Unprivileged Linux namespaces for pod_runner.py.

A holder process, which is this file, keeps each set of namespaces alive until its owner
exits. It also creates sockets for the owner: a socket stays in the network namespace in
which it was created, so the owner can listen and connect there without entering it.
"""
import array  # noqa: F401; send_fds() imports it, which fails after pivot_root.
import contextlib
import os
import socket
import subprocess
import sys
import threading

TOOLS_ENV = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}


def is_supported():
    script = (
        "ip link add name br type bridge && ip link add type veth && mount --bind /usr /usr"
        " && unshare --map-user=1 true"
    )
    return (
        subprocess.run(
            f"unshare -rnm sh -c '{script}'",
            shell=True,
            env=TOOLS_ENV,
            capture_output=True,
            check=False,
        ).returncode
        == 0
    )


class Namespace:
    """A network and a mount namespace, in a new user namespace or in that of `parent`."""

    def __init__(self, parent=None):
        self.lock = threading.Lock()
        self.channel, other = socket.socketpair()
        unshare = [*parent.enter, "unshare"] if parent else ["unshare", "--map-root-user"]
        with other:
            self.holder = subprocess.Popen(
                [*unshare, "--net", "--mount", sys.executable, "-S", os.path.abspath(__file__)],
                stdin=other,
                start_new_session=True,
            )
        self.enter = [
            "nsenter",
            f"--target={self.holder.pid}",
            "--user",
            "--net",
            "--mount",
            "--preserve-credentials",
        ]
        self.socket().close()  # Waits for the holder.

    def run(self, *commands):
        subprocess.run([*self.enter, "sh", "-ec", "\n".join(commands)], env=TOOLS_ENV, check=True)

    def socket(self):
        with self.lock:
            self.channel.send(b".")
            return socket.socket(fileno=socket.recv_fds(self.channel, 1, 1)[1][0])

    def connect(self, address, timeout=None):
        with self.socket() as sock:
            sock.settimeout(timeout)
            sock.connect(address)
            return sock.dup()

    def close(self):
        with self.lock:
            self.channel.close()
        self.holder.wait()


def spawn(function, *args):
    thread = threading.Thread(target=function, args=args, daemon=True)
    thread.start()
    return thread


class Forwarder:
    """Listens on `address` with `sock`, and relays each connection to the one from connect()."""

    def __init__(self, sock, address, connect):
        self.sock, self.connect = sock, connect
        sock.bind(address)
        sock.listen(128)
        spawn(self.accept)

    def accept(self):
        with contextlib.suppress(OSError), self.sock:
            while True:
                spawn(self.relay, self.sock.accept()[0])

    def relay(self, client):
        with contextlib.suppress(OSError), client, self.connect() as server:
            upload = spawn(self.copy, client, server)
            self.copy(server, client)
            upload.join()

    @staticmethod
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.sock.shutdown(socket.SHUT_RDWR)


def hold():
    channel = socket.socket(fileno=0)
    while channel.recv(1):
        with socket.socket() as sock:
            socket.send_fds(channel, [b"."], [sock.fileno()])


if __name__ == "__main__":
    hold()
