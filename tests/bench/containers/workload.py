"""The record of a set of replicas: its size over time, and every call as the client saw it."""
import asyncio
import bisect
import collections
import functools
import math
import socket
import time

TIMEOUT_S = 5
TICK_S = 0.05  # Calls are sent at multiples of this time, because each wakeup costs CPU time.

# Times are seconds since the epoch. A call has the time of its start.
Call = collections.namedtuple("Call", "time ok latency_s")
Size = collections.namedtuple("Size", "time replicas ready")
Summary = collections.namedtuple("Summary", "ok failed failed_percent p99_s")


def between(records, begin, end):
    """Returns the part of a sorted list of calls or sizes that lies in an interval."""
    return records[bisect.bisect(records, (begin,)) : bisect.bisect(records, (end,))]


def is_ok(response):
    return response[9:12] == b"200"


class Connection:
    """A persistent HTTP/1.1 connection. asyncio's streams would cost much more CPU time.

    The testbed's successful responses have no body, and so arrive in one piece. After any other
    outcome, the connection is closed.
    """

    def __init__(self, workload):
        self.workload, self.loop = workload, asyncio.get_running_loop()
        self.on_response, self.timer = None, None  # of the call in flight
        self.sock = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.sock.connect_ex(workload.address())
        self.loop.add_reader(self.sock.fileno(), self.receive)

    def call(self, work_ms, on_response):
        self.on_response, self.timer = on_response, self.loop.call_later(
            TIMEOUT_S, self.finish, b""
        )
        self.send(
            f"GET /?ms={work_ms} HTTP/1.1\r\nHost: {self.workload.name}\r\n"
            f"X-Request-Start: {time.time()}\r\n\r\n".encode()
        )

    def send(self, request):
        self.loop.remove_writer(self.sock.fileno())
        try:
            self.sock.send(request)
        except BlockingIOError:  # The connection is not established yet.
            self.loop.add_writer(self.sock.fileno(), self.send, request)
        except OSError:
            self.finish(b"")

    def receive(self):
        try:
            response = self.sock.recv(4096)
        except OSError:
            response = b""
        if self.on_response is None:  # The server has closed an idle connection.
            self.workload.idle.remove(self)
            self.close()
        else:
            self.finish(response)

    def finish(self, response):
        self.on_response(response)
        self.timer.cancel()
        self.on_response = None
        is_clean = response.startswith(b"HTTP/1.1 200") and b"content-length: 0" in response.lower()
        if is_clean and self.workload.reuses_connections:
            self.workload.idle.append(self)
        else:
            self.close()

    def close(self):
        self.loop.remove_reader(self.sock.fileno())
        self.loop.remove_writer(self.sock.fileno())
        self.sock.close()


class Workload:
    """The base of a platform's workload, which adds address()."""

    def __init__(self, name):
        self.name, self.calls, self.sizes = name, [], []
        self.startups_s = []  # The time from the creation of each new replica until it was ready.
        self.idle, self.reuses_connections = [], True

    def send(self, work_ms, on_response):
        """Sends one request. `on_response` gets the response, which is empty if there is none."""
        (self.idle.pop() if self.idle else Connection(self)).call(work_ms, on_response)

    def record(self, begin, response):
        bisect.insort(self.calls, Call(begin, is_ok(response), time.time() - begin))

    def call(self, work_ms):
        """Starts a call, which is added to `calls` when it ends."""
        self.send(work_ms, functools.partial(self.record, time.time()))

    def summary(self, begin, end):
        """Summarizes the calls that started in an interval. The p99 includes the failed ones."""
        calls = between(self.calls, begin, end)
        if not calls:
            return Summary(0, 0, 0, 0)
        failed = sum(not call.ok for call in calls)
        p99_s = sorted(call.latency_s for call in calls)[math.ceil(0.99 * len(calls)) - 1]
        return Summary(len(calls) - failed, failed, 100 * failed / len(calls), p99_s)

    def replicas(self, begin, end):
        """Returns the replica counts of an interval, which are evenly spaced."""
        return [size.replicas for size in between(self.sizes, begin, end)]
