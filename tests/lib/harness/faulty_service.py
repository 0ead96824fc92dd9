"""A service of five replicas with injectable faults, its DNS name, and open-loop clients.

The replicas behave like a pre-fork server: a free worker accepts one connection, and all other
connections, including those of health checks, wait in the kernel's backlog. Everything runs on
one event loop in a background thread.
"""
import asyncio
import collections
import contextlib
import functools
import random
import socket
import struct
import threading
import time
import warnings

from harness.fleet import free_port

REPLICAS, BACKLOG = 5, 128
CALL_S, CLIENT_TIMEOUT_S = 0.5, 5
COLD_S, COLD_FACTOR = 10, 8  # A cold replica's calls take this many times as long.
CATCH_UP_MAX_S = 0.05  # After a stall of the machine, the clients do not send a burst.
STALLED_SHARE_MAX = 0.02  # Longer stalls lower the load noticeably.


@functools.cache
def event_loop():
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


def run(coroutine):
    """Runs a coroutine on the loop of the replicas, and returns its result."""
    return asyncio.run_coroutine_threadsafe(coroutine, event_loop()).result()


class Replica:
    """Serves /call/SECONDS/ANSWER, where an answer is a status, `reset` or `hang`.

    `fault` replaces the answer to every call, and `pages` maps other paths to their answer.
    """

    def __init__(self, service, address):
        self.service, self.address = service, address
        self.fault, self.cold_until = None, 0
        self.is_draining, self.is_listed = False, True
        self.pages = collections.defaultdict(lambda: "404")
        self.requests, self.tasks = collections.Counter(), set()

    def spawn(self, coroutine):
        self.tasks.add(task := asyncio.create_task(coroutine))
        task.add_done_callback(self.tasks.discard)

    async def start(self):
        listener = socket.create_server(self.address, backlog=BACKLOG)
        listener.setblocking(False)
        self.spawn(self.accept(listener))

    def make_cold(self):
        self.cold_until = time.monotonic() + COLD_S

    async def stop(self):
        for task in self.tasks:
            task.cancel()
        await asyncio.gather(*self.tasks, return_exceptions=True)

    async def accept(self, listener):
        workers = asyncio.Semaphore(self.service.workers)
        with listener:
            while await workers.acquire():
                connection, _ = await event_loop().sock_accept(listener)
                self.spawn(self.serve(connection, workers))

    async def serve(self, connection, workers):
        with connection, contextlib.suppress(OSError):
            if head := (await event_loop().sock_recv(connection, 65536)).decode():
                await self.respond(connection, head)
        workers.release()

    async def respond(self, connection, head):
        path, headers = head.split()[1], "Content-Length: 0\r\nConnection: close\r\n"
        if path.startswith("/call/"):
            seconds, answer = path.split("/")[2:]
            self.requests["/call"] += 1
            self.service.last_head, answer = head, self.fault or answer
            if not self.fault:
                factor = COLD_FACTOR if time.monotonic() < self.cold_until else 1
                await asyncio.sleep(factor * float(seconds))
        else:
            self.requests[path] += 1
            answer = self.pages[path]
            if path == "/regent-drain" and self.is_draining:
                headers += "X-Regent-Draining: 1\r\n"
        if answer == "hang":
            await asyncio.Future()
        elif answer == "reset":
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        else:
            connection.send(f"HTTP/1.1 {answer} X\r\n{headers}\r\n".encode())


class NameServer(asyncio.DatagramProtocol):
    """Resolves every name to the addresses of a service's replicas."""

    def __init__(self, service):
        self.service, self.transport = service, None

    def connection_made(self, transport):
        self.transport = transport

    def datagram_received(self, data, addr):
        question = data[12 : data.index(b"\0", 12) + 5]
        records = [
            struct.pack(">HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(host)
            for host, _ in self.service.addresses()
            if question.endswith(b"\0\1\0\1")  # Type A, class IN.
        ]
        header = data[:2] + struct.pack(">5H", 0x8580, 1, len(records), 0, 0)
        self.transport.sendto(header + question + b"".join(records), addr)


class Service:
    """The replicas of a pool differ in their ports, and the others in their IP addresses."""

    def __init__(self, workers, is_pool):
        port, self.workers, self.dns_port = free_port(), workers, free_port()
        self.replicas = [
            Replica(self, ("127.0.0.1", free_port()) if is_pool else (f"127.0.1.{i + 1}", port))
            for i in range(REPLICAS)
        ]
        self.name_server, self.last_head = None, ""  # The head is that of the latest call.

    def addresses(self):
        return [replica.address for replica in self.replicas if replica.is_listed]

    def counts(self, path="/call"):
        """Returns the number of requests that each replica has accepted."""
        return [replica.requests[path] for replica in self.replicas]

    async def start(self):
        self.name_server, _ = await event_loop().create_datagram_endpoint(
            lambda: NameServer(self), local_addr=("127.0.0.1", self.dns_port)
        )
        for replica in self.replicas:
            await replica.start()

    async def stop(self):
        self.name_server.close()
        for replica in self.replicas:
            await replica.stop()


async def call(port, seconds=0, answer="200", headers=()):
    """Returns whether a call through the proxy on this port succeeds in time."""
    loop, head = event_loop(), f"GET /call/{seconds:.3f}/{answer} HTTP/1.1"
    lines = [head, "Host: shop", "Connection: close", *headers, "", ""]
    with socket.socket() as connection, contextlib.suppress(OSError):
        connection.setblocking(False)
        async with asyncio.timeout(CLIENT_TIMEOUT_S):
            await loop.sock_connect(connection, ("127.0.0.1", port))
            await loop.sock_sendall(connection, "\r\n".join(lines).encode())
            return (await loop.sock_recv(connection, 4096)).startswith(b"HTTP/1.1 200")
    return False


async def send_load(ports, rate, duration_s, seed):
    """Sends the same Poisson calls to each port, and returns the percentages that fail."""
    rng, calls = random.Random(seed), {port: [] for port in ports}
    begin, stalled_s = time.monotonic(), 0
    for at in sorted(rng.uniform(0, duration_s) for _ in range(round(rate * duration_s))):
        stalled_s = max(stalled_s, time.monotonic() - begin - at - CATCH_UP_MAX_S)
        await asyncio.sleep(begin + at + stalled_s - time.monotonic())
        seconds = CALL_S * rng.uniform(0.5, 1.5)
        for port in ports:
            calls[port].append(asyncio.create_task(call(port, seconds)))
    if stalled_s > STALLED_SHARE_MAX * duration_s:
        warnings.warn(f"a busy machine stretched {duration_s} s of load by {stalled_s:.1f} s")
    results = [await asyncio.gather(*calls[port]) for port in ports]
    return [100 * each.count(False) / len(each) for each in results]
