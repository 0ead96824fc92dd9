"""The production side of the chaos test: workloads that hooks scale, and their applications."""
import json
import os
import time
from typing import NamedTuple

from harness.fleet import SLOW, http_get

HOOK = os.path.join(os.path.dirname(os.path.abspath(__file__)), "scale_hook")
OPERATOR = "operator"  # The author of a change by hand in a workload's log.

BOUNDS = {"web": (4, 41), "api": (5, 43), "batch": (30, 77)}  # The min and max of each workload.
JOBS_PER_REPLICA = 10  # Each workload follows a queue.
# A target without a workload, whose metric rises by one every CLOCK_STEP_S. A decision
# about it is therefore always due.
CLOCK, CLOCK_STEP_S = "clock", 4
FORCED, AUTOMATIC = "pay", "search"  # The operator controls one circuit, and calls the other.
CALLS_PER_S = 5
# A workload whose load never changes. The default policy gives it
# 3 nodes x 200 calls/s x 23 ms / (70% of a concurrency of 1) = 19.7 replicas.
STEADY, STEADY_SIZE, STEADY_CALLS_PER_S, STEADY_CALL_MS = "steady", 20, 200, 23
FLUSH_INTERVAL_S = 0.25  # As in the client libraries.


def now():
    """Returns the time in seconds, on the clock that the hook reads from /proc/uptime."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def target_key(name):
    return f"eu/shop/deployment/{name}"


def circuit_key(name):
    return f"eu/shop/circuit/{name}"


class HookRun(NamedTuple):
    """One run of the scale command."""

    target: str
    agent: str
    begin: float
    previous: int  # The workload's size when the run began.
    desired: int
    token: tuple = (0, 0)  # The timeline and the fencing token.
    end: float = None  # None until the run has changed the size.


class Workload:
    """A workload that every agent can scale. See scale_hook for its log."""

    def __init__(self, folder, name, size=None):
        self.name, self.path = name, os.path.join(folder, name + ".log")
        self.scale_by_hand(size or BOUNDS[name][0])

    def scale_by_hand(self, size):
        with open(self.path, "a", encoding="utf-8") as log:
            log.write(f"{now():.2f} {OPERATOR} end {size}\n")

    def read(self):
        """Returns the current size and the hook runs, oldest first."""
        size, runs, latest = None, [], {}
        with open(self.path, encoding="utf-8") as log:
            lines = [line.split(None, 4) for line in log if line[-1] == "\n"]
        for at, who, event, count, *request in lines:
            if event == "begin":
                fields, latest[who] = json.loads(request[0]), len(runs)
                runs.append(
                    HookRun(
                        self.name,
                        who,
                        float(at),
                        size,
                        int(count),
                        (fields["timeline"], fields["token"]),
                    )
                )
                continue
            size = int(count)
            if who != OPERATOR:
                runs[latest[who]] = runs[latest[who]]._replace(end=float(at))
        return size, runs


class Application:
    """The application on one agent's node. It reports its load, and calls through circuits."""

    def __init__(self, run, agent):
        self.run, self.agent = run, agent
        self.answers = {}  # The last answer for each circuit, or {} if there was none.
        self.answered_by = None  # The process that last answered, and thus has started.
        self.steady_calls = int(now() * STEADY_CALLS_PER_S)  # Those that have been reported.

    def check_circuit(self, name):
        process, begin = self.agent.process, now()
        status, text = http_get(self.agent.http, "/v1/circuits/" + name)
        if process is self.answered_by:
            self.run.monitor.record_check(self.agent.id, begin, now())
        if status:
            self.answered_by = process
        self.answers[name] = json.loads(text) if status in (200, 503) else {}
        return self.answers[name]

    def post(self, path, body):
        http_get(self.agent.http, path, "POST", json.dumps(body), seconds=2 / SLOW)

    def report_steady_calls(self):
        """Reports the calls since the last report, so they pile up while the agent is slow."""
        count = int(now() * STEADY_CALLS_PER_S) - self.steady_calls
        self.steady_calls += count
        outcome = {"target": STEADY, "ok": True, "duration_ms": STEADY_CALL_MS, "count": count}
        self.post("/v1/outcomes", {"outcomes": [outcome]})

    def step(self):
        """Does the work of one second."""
        self.check_circuit(FORCED)
        answer = self.check_circuit(AUTOMATIC)
        outcomes = [
            {"target": name, "ok": True, "duration_ms": 20, "count": CALLS_PER_S} for name in BOUNDS
        ]
        if answer.get("allow"):
            outcomes.append(
                {
                    "circuit": AUTOMATIC,
                    "ok": self.run.dependency_is_up,
                    "duration_ms": 20,
                    "generation": answer.get("generation", 0),
                    "count": CALLS_PER_S if answer.get("state") == "closed" else 1,
                }
            )
        self.post("/v1/outcomes", {"outcomes": outcomes})
        gauges = {name: replicas * JOBS_PER_REPLICA for name, replicas in self.run.load.items()}
        gauges[CLOCK] = 1 + (time.monotonic() - self.run.started) // CLOCK_STEP_S
        for name, value in gauges.items():
            self.post("/v1/signals", {"target": name, "gauges": {"queue": value}})
