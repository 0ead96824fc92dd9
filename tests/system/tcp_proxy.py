"""TCP proxy that injects network partitions and latency without privileges."""
import socket
import threading
import time

UPSTREAM, DOWNSTREAM = 0, 1  # Directions: toward the target, and from it.


def close_socket(sock):
    """Closes the socket and wakes any thread that is blocked on it."""
    try:
        sock.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
    sock.close()


class Proxy:
    """Forwards TCP connections to a local port until a fault is injected."""

    def __init__(self, target):
        self.target = target
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.open, self.delay_s = True, 0
        self.forwarding = threading.Event(), threading.Event()
        self.resume()
        self.lock, self.sockets = threading.Lock(), set()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            try:
                server = socket.create_connection(
                    ("127.0.0.1", self.target), 5)
            except OSError:
                client.close()
                continue
            server.settimeout(None)
            with self.lock:
                is_open = self.open
                if is_open:
                    self.sockets |= {client, server}
            if not is_open:
                client.close()
                server.close()
                continue
            for direction in ((client, server, UPSTREAM), (server, client, DOWNSTREAM)):
                threading.Thread(target=self.pump, args=direction,
                                 daemon=True).start()

    def pump(self, source, sink, direction):
        try:
            while data := source.recv(1 << 16):
                time.sleep(self.delay_s)
                self.forwarding[direction].wait()
                sink.sendall(data)
        except OSError:
            pass
        with self.lock:
            self.sockets -= {source, sink}
        close_socket(source)
        close_socket(sink)

    def blackhole(self, *directions):
        """Stops forwarding in the given directions (default: both) but keeps connections open."""
        for direction in directions or (UPSTREAM, DOWNSTREAM):
            self.forwarding[direction].clear()

    def resume(self):
        for event in self.forwarding:
            event.set()

    def cut(self):
        """Closes all connections, and every new one until heal()."""
        with self.lock:
            self.open, sockets = False, list(self.sockets)
        self.resume()
        for sock in sockets:
            close_socket(sock)

    def heal(self):
        self.open, self.delay_s = True, 0
        self.resume()

    def close(self):
        self.cut()
        close_socket(self.listener)
