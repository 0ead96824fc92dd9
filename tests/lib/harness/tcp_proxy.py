"""TCP proxy that injects network partitions, latency and narrow links without privileges."""
import queue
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


class Link:
    """One direction of a network path. Its connections share the bandwidth fairly."""

    PACKET_BYTES = 4096
    CREDIT_S = 0.2  # A late thread makes up this much, so a busy machine does not narrow the link.

    def __init__(self):
        self.latency_s, self.bytes_per_s = 0, 0  # 0 is unlimited.
        self.sent_bytes, self.idle_at, self.lock = 0, 0, threading.Lock()

    def transmit(self, size):
        """Waits until `size` bytes have been sent, and returns the time of their arrival."""
        with self.lock:
            rate, now = self.bytes_per_s, time.monotonic()
            self.sent_bytes += size
            self.idle_at = max(self.idle_at, now - self.CREDIT_S) + size / rate if rate else now
            sent_at = self.idle_at
        sleep_until(sent_at)
        return time.monotonic() + self.latency_s


def sleep_until(moment):
    if (left_s := moment - time.monotonic()) > 0:
        time.sleep(left_s)


class DelayLine:
    """Writes each packet to a socket at the time of its arrival, in order."""

    def __init__(self, sink):
        self.packets = queue.SimpleQueue()
        self.thread = threading.Thread(target=self.deliver, args=(sink,), daemon=True)
        self.thread.start()

    def deliver(self, sink):
        try:
            for arrival, data in iter(self.packets.get, None):
                sleep_until(arrival)
                sink.sendall(data)
        except OSError:
            close_socket(sink)

    def drain(self):
        self.packets.put(None)
        self.thread.join()


class Proxy:
    """Forwards TCP connections to a local port until a fault is injected. With `only`, faults
    spare the connections whose first bytes differ from it.

    `links` has a Link for each direction, which several proxies may share. Its latency does not
    limit the throughput, whereas `delay_s` is a pause after each read, as by a slow receiver.
    """

    def __init__(self, target, only=b"", links=None):
        self.target, self.only = target, only
        self.links = links or (Link(), Link())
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
        link, in_flight = self.links[direction] if affected else Link(), None
        try:
            while data := source.recv(link.PACKET_BYTES if link.bytes_per_s else 1 << 16):
                if affected:
                    time.sleep(self.delay_s)
                    self.forwarding[direction].wait()
                arrival = link.transmit(len(data))
                if link.latency_s and not in_flight:
                    in_flight = DelayLine(sink)
                if in_flight:
                    in_flight.packets.put((arrival, data))
                else:
                    sink.sendall(data)
        except OSError:
            pass
        if in_flight:
            in_flight.drain()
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
        """Ends all faults, but leaves the links as they are."""
        self.open, self.delay_s = True, 0
        self.resume()

    def close(self):
        self.cut()
        close_socket(self.listener)
