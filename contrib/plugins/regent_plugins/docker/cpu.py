"""Measures the CPU use and the traffic of services, from their containers' statistics.

Each ready container has a stream, on which Docker sends its statistics once per second. That costs
less than a request per second, which older engines would also answer only at their next reading.
Docker reports `total_usage` in nanoseconds under both cgroup v1 and v2.
"""
import collections
import json
import math
import threading
import time

from ..protocol import Busy, Failure
from .engine import explain, send, unix_time, with_client

WINDOW_S = 30  # It evens out garbage collection and short bursts.
SPAN_MIN_S = 2  # A shorter time has too few periods of the scheduler.
AGE_MAX_S = 15  # An older reading does not describe the present.
IDLE_S = 30  # Streams end if the agent has missed two of its slowest polls.
INSPECT_S = 5  # `docker update` can change a limit. A failed stream is retried as often.
# The agent needs the exact ready replicas only while some are nearly out of CPU. At other times,
# the list of each `cpu` request is enough, which normally comes every 5 s.
HOT_SHARE, HOT_LIST_S, CALM_LIST_S = 0.8, 0.5, 6
DEFAULT_PERIOD_US = 100_000

# `at` is monotonic, and `time_s` is Docker's. `received_bytes` is None without an own network.
Reading = collections.namedtuple("Reading", "at time_s used_s received_bytes limit")


def limit_cores(config):
    """Returns a container's limit. Without one, a core counts as 100%, as in `docker stats`."""
    if config.get("NanoCpus"):
        return config["NanoCpus"] / 1e9
    if (config.get("CpuQuota") or 0) > 0:
        return config["CpuQuota"] / (config.get("CpuPeriod") or DEFAULT_PERIOD_US)
    return 1


def parse_reading(stats, container):
    """Returns the Reading in the statistics of an inspected container."""
    config, networks = container["HostConfig"], stats.get("networks")
    used_ns = stats["cpu_stats"]["cpu_usage"]["total_usage"]
    if not used_ns:  # It has stopped, or the engine is rootless and has no cgroups.
        raise Failure(f"Docker has no CPU statistics of {container['Name'].lstrip('/')}")
    # In the network of another container, Docker reports the traffic of all that share it.
    has_network = networks and not config.get("NetworkMode", "").startswith("container:")
    return Reading(
        time.monotonic(),
        unix_time(stats["read"]),
        used_ns / 1e9,
        sum(each["rx_bytes"] for each in networks.values()) if has_network else None,
        limit_cores(config),
    )


def mean_cores(readings, span_min_s, since):
    """Returns the use from the monotonic time `since` on, but for at least `span_min_s`, or None."""
    new = readings[-1]
    older = [each for each in readings if new.time_s - each.time_s >= span_min_s]
    if not older:
        return None
    old = next((each for each in older if each.at >= since), older[-1])
    return (new.used_s - old.used_s) / (new.time_s - old.time_s)


class Stream:
    """A thread that keeps the recent readings of a container, until the monotonic time `until`."""

    def __init__(self, container_id, until):
        self.id, self.until, self.error = container_id, until, None
        self.readings = ()  # Oldest first. The tuple is replaced, so its readers need no lock.
        threading.Thread(target=self.run, daemon=True).start()

    def is_wanted(self):
        return time.monotonic() < self.until

    def recent(self):
        """Returns the readings, unless the newest is too old."""
        readings = self.readings
        return readings if readings and time.monotonic() - readings[-1].at <= AGE_MAX_S else ()

    def add(self, new):
        kept = self.readings[-WINDOW_S:]
        if kept and (new.used_s < kept[-1].used_s or new.time_s < kept[-1].time_s):
            kept = ()  # The container has restarted, or the clock was set back.
        self.readings, self.error = (*kept, new), None

    def read(self, api):
        inspected_at = -math.inf
        with send(api, "GET", f"containers/{self.id}/stats", stream=True) as response:
            for line in response.iter_lines(chunk_size=1 << 16):
                if not self.is_wanted():
                    return
                if time.monotonic() - inspected_at >= INSPECT_S:
                    container, inspected_at = api.inspect_container(self.id), time.monotonic()
                self.add(parse_reading(json.loads(line), container))
        raise Failure("Docker has ended the statistics of a container")

    def run(self):
        while self.is_wanted():
            try:
                with_client(self.read)
            except Exception as error:
                self.readings, self.error = (), error
                time.sleep(INSPECT_S)


class Service:
    """The streams of a service's ready containers. All methods are thread-safe."""

    def __init__(self):
        self.streams, self.n_remote, self.lock = {}, 0, threading.Lock()
        self.listed_at = self.changed_at = -math.inf
        self.asked_at = time.monotonic()
        self.listing = None  # The future of the last list for `cpu_counters`.

    def set_ready(self, local, n_remote):
        """Takes the IDs of the ready containers on this engine, and the number on others."""
        with self.lock:
            now, streams = time.monotonic(), {}
            for each in local:
                old = self.streams.get(each)
                streams[each] = old if old and old.is_wanted() else Stream(each, now + IDLE_S)
                streams[each].until = now + IDLE_S
            for each in self.streams.keys() - streams.keys():
                self.streams[each].until = now
            if streams != self.streams:
                self.changed_at = now
            self.streams, self.n_remote, self.listed_at = streams, n_remote, now

    def snapshot(self):
        """Returns the streams, and the number of ready replicas."""
        with self.lock:
            return list(self.streams.values()), len(self.streams) + self.n_remote

    def list_overdue_s(self):
        """Returns the time since `cpu_counters` has needed a new list. It is negative before."""
        is_hot = any(
            (mean_cores(readings[-2:], HOT_LIST_S, 0) or 0) >= HOT_SHARE * readings[-1].limit
            for stream in self.snapshot()[0]
            if (readings := stream.recent())
        )
        return time.monotonic() - self.listed_at - (HOT_LIST_S if is_hot else CALM_LIST_S)

    def cpu(self):
        """Returns a result of `cpu`."""
        streams, n_ready = self.snapshot()
        if not n_ready:
            raise Failure("no container is ready")
        if not streams:
            raise Failure("all tasks run on other nodes, whose CPU Docker does not report")
        if all(errors := [each.error for each in streams]):
            raise explain(errors[0])
        # Other replicas have shared the load differently, so the window starts when they change.
        since = max(self.changed_at, time.monotonic() - WINDOW_S)
        measured = [
            (cores, readings[-1].limit)
            for stream in streams
            if (readings := stream.recent())
            and (cores := mean_cores(readings, SPAN_MIN_S, since)) is not None
        ]
        if not measured:
            raise Busy("the first measurement of the CPU is in progress")
        return {
            "usage": sum(cores for cores, _ in measured),
            "limit": sum(limit for _, limit in measured),
            "measured": len(measured),
            "missing": n_ready - len(measured),
        }

    def cpu_counters(self):
        """Returns a result of `cpu_counters`."""
        streams, n_ready = self.snapshot()
        members = "time_s", "used_s", "received_bytes", "limit"
        replicas = [
            {"id": stream.id[:12], **{name: getattr(readings[-1], name) for name in members}}
            for stream in streams
            if (readings := stream.recent()) and readings[-1].received_bytes is not None
        ]
        return {"ready": n_ready, "replicas": replicas}


class Services:
    """The Service of each resource that the agent has recently asked for."""

    def __init__(self):
        self.by_resource, self.lock = {}, threading.Lock()

    def get(self, resources):
        """Returns a dictionary of the resources' services, and forgets the idle ones."""
        with self.lock:
            now = time.monotonic()
            for each in resources:
                self.by_resource.setdefault(each, Service()).asked_at = now
            self.by_resource = {
                name: each
                for name, each in self.by_resource.items()
                if now - each.asked_at < IDLE_S
            }
            return {each: self.by_resource[each] for each in resources}
