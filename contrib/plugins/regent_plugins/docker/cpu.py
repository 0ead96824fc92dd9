"""Measures the CPU use of services, from the growth of their containers' counters.

It reads only `total_usage`, which Docker reports in nanoseconds under both cgroup v1 and v2.
"""
import collections
import threading
import time

from ..protocol import Busy, Failure
from .engine import explain, send, unix_time

WINDOW_S = 30  # It evens out garbage collection and short bursts.
SPAN_MIN_S = 2  # A shorter time has too few periods of the scheduler.
SPAN_MAX_S = 60  # An older counter does not describe the present.
DEFAULT_PERIOD_US = 100_000

Reading = collections.namedtuple("Reading", "started time_s used_s limit")
Round = collections.namedtuple("Round", "at readings")


def limit_cores(config):
    """Returns a container's limit. Without one, a core counts as 100%, as in `docker stats`."""
    if config.get("NanoCpus"):
        return config["NanoCpus"] / 1e9
    if (config.get("CpuQuota") or 0) > 0:
        return config["CpuQuota"] / (config.get("CpuPeriod") or DEFAULT_PERIOD_US)
    return 1


def read_container(api, container_id):
    # Without one-shot, Docker waits for a second sample.
    options = {"stream": "false", "one-shot": "true"}
    stats = send(api, "GET", f"containers/{container_id}/stats", params=options).json()
    container = api.inspect_container(container_id)
    used_ns = stats["cpu_stats"]["cpu_usage"]["total_usage"]
    if not used_ns:  # It has stopped, or the engine is rootless and has no cgroups.
        raise Failure(f"Docker has no CPU statistics of {container['Name'].lstrip('/')}")
    return Reading(
        container["State"]["StartedAt"],
        unix_time(stats["read"]),
        used_ns / 1e9,
        limit_cores(container["HostConfig"]),
    )


def find_baseline(rounds, now):
    """Returns the earlier readings with which to compare the round `now`.

    Other replicas have shared the load differently, so the window starts anew when they change.
    """
    baseline = {}
    for each in reversed(rounds):
        is_comparable = each.readings.keys() == now.readings.keys()
        if baseline and (not is_comparable or now.at - each.at > WINDOW_S):
            break
        if now.at - each.at >= SPAN_MIN_S:
            baseline = each.readings
    return baseline


class CpuMeter:
    def __init__(self):
        self.rounds, self.lock = {}, threading.Lock()  # By resource, oldest first.

    def record(self, resource, now):
        """Adds a round, and returns the recent ones of its resource."""
        with self.lock:
            self.rounds.setdefault(resource, []).append(now)
            self.rounds = {
                name: recent
                for name, rounds in self.rounds.items()
                if (recent := [each for each in rounds if now.at - each.at <= SPAN_MAX_S])
            }
            return list(self.rounds[resource])

    def measure(self, resource, results, n_remote):
        """Returns a result of `cpu`. `results` has a Reading or an exception for each ID."""
        readings = {
            (container_id, each.started): each  # A restart resets the counter.
            for container_id, each in results.items()
            if isinstance(each, Reading)
        }
        if results and not readings:
            raise explain(next(iter(results.values())))
        if n_remote and not readings:
            raise Failure("all tasks run on other nodes, whose CPU Docker does not report")
        if not readings:
            raise Failure("no container is ready")
        now = Round(time.monotonic(), readings)
        pairs = [
            (old, new)
            for key, old in find_baseline(self.record(resource, now), now).items()
            if (new := readings.get(key)) and new.time_s > old.time_s and new.used_s >= old.used_s
        ]
        if not pairs:
            raise Busy("the first measurement of the CPU is in progress")
        return {
            "usage": sum((b.used_s - a.used_s) / (b.time_s - a.time_s) for a, b in pairs),
            "limit": sum(new.limit for _, new in pairs),
            "measured": len(pairs),
            "missing": len(results) + n_remote - len(pairs),
        }
