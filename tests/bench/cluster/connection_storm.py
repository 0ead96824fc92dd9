"""Light clients that connect to an agent port at once, and retry with the agents' backoff."""
import heapq
import random
import selectors
import socket
import time

from harness.agent_client import source_address, upgrade_request
from minimal_tls import CLIENT_HELLO, Identity, Session

BACKOFF_MIN_S, BACKOFF_FACTOR, BACKOFF_MAX_S = 0.1, 3, 4  # as in src/net/sp/client.c
ATTEMPT_S = 10  # An agent waits this long for a connection, and again for the upgrade.
DIALS_PER_ROUND = 64  # Real agents do not wait for each other's dials before they respond.
REQUEST = upgrade_request("/report")


class LightClient:
    """The state of one simulated agent. `tls` is that of its current attempt."""

    def __init__(self, identity, source):
        self.identity, self.source, self.backoff_s = identity, source, BACKOFF_MIN_S
        self.sock, self.tls, self.deadline = None, None, 0


class ConnectionStorm:
    """Opens one connection to /report for each certificate directory in `folders`, each from
    its own address. The clients send nothing after the upgrade.

    `admitted` counts the clients that got in, `attempts` their TCP connections, and
    `handshakes` those on which the server responded to the ClientHello.
    """

    def __init__(self, port, folders):
        self.port, self.selector = port, selectors.DefaultSelector()
        identities = {folder: Identity(folder) for folder in set(folders)}
        self.clients = [
            LightClient(identities[f], source_address(i)) for i, f in enumerate(folders)
        ]
        self.admitted = self.attempts = self.handshakes = 0
        self.dials = [(0, i, client) for i, client in enumerate(self.clients)]  # a heap, by time

    def run(self, seconds):
        """Runs until all clients are in, or for `seconds`. Returns the seconds that it took."""
        started = checked = time.monotonic()
        while self.admitted < len(self.clients) and (now := time.monotonic()) < started + seconds:
            for _ in range(DIALS_PER_ROUND):
                if self.dials and self.dials[0][0] <= now:
                    self.dial(heapq.heappop(self.dials)[2])
            for key, _ in self.selector.select(0.001):
                self.advance(key.data, key.events)
            if now > checked + 1:
                checked = now
                for key in [k for k in self.selector.get_map().values() if k.data.deadline < now]:
                    self.retry(key.data)
        return time.monotonic() - started

    def close(self):
        self.selector.close()
        for client in self.clients:
            if client.sock:
                client.sock.close()

    def dial(self, client):
        client.sock, client.deadline = socket.socket(), time.monotonic() + ATTEMPT_S
        client.sock.setblocking(False)
        client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        client.sock.bind((client.source, 0))
        client.sock.connect_ex(("127.0.0.1", self.port))
        client.tls = Session(client.identity, REQUEST)
        self.attempts += 1
        self.selector.register(client.sock, selectors.EVENT_WRITE, client)
        self.advance(client, selectors.EVENT_WRITE)  # Loopback usually connects at once.

    def advance(self, client, events):
        try:
            if events == selectors.EVENT_WRITE:
                client.sock.send(CLIENT_HELLO)
                client.deadline = time.monotonic() + ATTEMPT_S
                self.selector.modify(client.sock, selectors.EVENT_READ, client)
                return
            if not (data := client.sock.recv(1 << 16)):
                raise ConnectionResetError
            self.handshakes += not client.tls.received
            client.sock.send(client.tls.receive(data))
            if client.tls.response.startswith(b"HTTP/1.1 101 "):
                self.selector.unregister(client.sock)
                self.admitted += 1
        except BlockingIOError:
            pass
        except OSError:
            self.retry(client)

    def retry(self, client):
        self.selector.unregister(client.sock)
        client.sock.close()
        due = time.monotonic() + random.uniform(client.backoff_s / 2, client.backoff_s)
        heapq.heappush(self.dials, (due, id(client), client))
        client.backoff_s = min(BACKOFF_FACTOR * client.backoff_s, BACKOFF_MAX_S)
