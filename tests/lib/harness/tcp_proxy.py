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
    """Forwards TCP connections to a local port until a fault is injected. With `only`, faults
    spare the connections whose first bytes differ from it.
    """

    def __init__(self, target, only=b""):
        self.target, self.only = target, only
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
            threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        try:
            affected = not self.only or self.only == client.recv(
                len(self.only), socket.MSG_PEEK | socket.MSG_WAITALL
            )
            server = socket.create_connection(("127.0.0.1", self.target), 5)
        except OSError:
            client.close()
            return
        server.settimeout(None)
        with self.lock:
            if affected and not self.open:
                client.close()
                server.close()
                return
            if affected:
                self.sockets |= {client, server}
        threading.Thread(
            target=self.pump, args=(server, client, DOWNSTREAM, affected), daemon=True
        ).start()
        self.pump(client, server, UPSTREAM, affected)

    def pump(self, source, sink, direction, affected):
        try:
            while data := source.recv(1 << 16):
                if affected:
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

    def is_forwarding(self):
        """Returns True if data passes in both directions."""
        return self.open and all(event.is_set() for event in self.forwarding)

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
