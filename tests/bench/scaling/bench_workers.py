"""Autoscales RQ and Celery through bursts of one-minute jobs and back to zero. Prints the
arguments of `row` in contrib/bench, and a timeline on standard error.

Regent has its default settings, and the target and the pool that `regent init` proposes, with
`min: 0` for Celery too. The stock exporters are scraped every 15 s.

KEDA is a model of its defaults, on the same arrivals. It polls the list every 30 s, starts one
replica if the list is not empty, and stops all of them 300 s after it last was. In between, the
HPA runs every 15 s with a target of 5 waiting jobs per replica, a tolerance of 10%, a scale-in
stabilization of 300 s, and scale-outs of 100% or 4 replicas. The result is the mean over the
phases of both timers. The model favors KEDA: it reads the list without delay, workers start at
once, scale-in takes idle workers first, and no job is killed. Celery's workers reserve one job
besides the running one, as those of the proposed pool do.
"""
import collections
import concurrent.futures
import json
import math
import os
import pathlib
import statistics
import sys
import threading
import time
import urllib.parse

from harness import hpa_formula
from harness.fleet import Fleet, free_port, http_get, wait_until
from harness.queue_helpers import Broker, job_names, kill_replicas, read_events

JOB_S = 60
# Seconds and jobs. The second burst meets busy workers, and the third comes after a pause.
BURSTS = (0, 12), (100, 6), (420, 8)
END_S = 1200  # By then every target is at zero, or never will be.
SAMPLE_S = 0.2
STARTING = threading.Lock()  # The allocation of ports is not thread-safe.


def keda(poll_phase, hpa_phase, maximum, slots):
    """Returns the worker-seconds and the waiting time of each job. A worker holds `slots` jobs,
    of which it runs one. A job is its time of arrival."""
    queue, workers, draining = collections.deque(), [], []
    behavior = hpa_formula.Behavior(1, maximum)
    waits, seconds, active_at = [], 0, -math.inf
    for now in range(END_S * 2):
        queue += [now] * dict(BURSTS).get(now, 0)
        size = len(workers)
        if now % 30 == poll_phase:
            active_at = now if queue else active_at
            size = 0 if now - active_at > 300 else max(size, 1)
        if now % hpa_formula.PERIOD_S == hpa_phase and size:
            size = behavior.decide(now, size, hpa_formula.propose(size, len(queue) / 5))
        workers += [{"reserved": [], "until": 0} for _ in range(size - len(workers))]
        workers.sort(key=lambda worker: -worker["until"])
        for worker in workers[size:]:
            queue.extendleft(worker["reserved"])
            draining.append(worker["until"])
        del workers[size:]
        for worker in reversed(workers):
            if worker["until"] <= now and (source := worker["reserved"] or queue):
                waits.append(now - source[0])
                del source[0]
                worker["until"] = now + JOB_S
        for worker in workers:
            if queue and len(worker["reserved"]) + 1 < slots:
                worker["reserved"].append(queue.popleft())
        seconds += size + sum(until > now for until in draining)
    assert not workers and not queue
    return seconds, waits


class Run:
    def __init__(self, kind):
        self.kind, self.enqueued, self.reactions = kind, {}, []
        self.seconds, self.seen, self.metric_at = 0, set(), None

    def count_workers(self, agent):
        """Counts the main processes, including those that finish a job before they stop."""
        for path in pathlib.Path(agent.folder).glob("pools/*/state.json"):
            self.seen |= {
                replica["main"][1]
                for replica in json.loads(path.read_text())["replicas"].values()
                if "main" in replica
            }
        self.seen = {pid for pid in self.seen if os.path.exists(f"/proc/{pid}/fd/1")}
        return len(self.seen)

    def time_reaction(self, workers, prometheus, query):
        """Measures from the first moment at which Prometheus returns waiting jobs."""
        if workers and self.metric_at is not None:
            self.reactions.append(time.time() - self.metric_at)
            self.metric_at = None
        elif not workers and self.metric_at is None:
            asked = time.time()
            _, body = http_get(
                prometheus.http, "/api/v1/query?query=" + urllib.parse.quote(f"{query} > 0")
            )
            if '"value"' in body:
                self.metric_at = asked

    def play(self, broker, agent, prometheus, query):
        start = last = time.time()
        bursts, shown = list(BURSTS), None
        while last - start < END_S:
            if bursts and last - start >= bursts[0][0]:
                at, count = bursts.pop(0)
                names = [f"{at}-{i}" for i in range(count)]
                broker.enqueue(names, JOB_S)
                self.enqueued |= dict.fromkeys(names, time.time())
            workers, now = self.count_workers(agent), time.time()
            self.seconds, last = self.seconds + workers * (now - last), now
            self.time_reaction(workers, prometheus, query)
            state = workers, *(len(job_names(broker.folder, e)) for e in ("started", "finished"))
            if state != shown:
                print(
                    f"{self.kind} {now - start:4.0f} s: %d workers, %d jobs started, %d finished"
                    % (shown := state),
                    file=sys.stderr,
                )
            if not bursts and not workers and state[2] >= len(self.enqueued):
                break
            time.sleep(SAMPLE_S)
        return workers

    def rows(self):
        with STARTING:
            port = free_port()
            fleet = Fleet(0, "--prometheus-url", f"http://127.0.0.1:{port}")
        try:
            with Broker(self.kind, fleet.home) as broker:
                with STARTING:
                    prometheus = broker.export("15s", port)
                    key, spec, pool = broker.propose(prometheus)
                    agent = fleet.start().agent(
                        "node-1",
                        "local",
                        "--pools",
                        json.dumps([pool]),
                        "--observe-interval",
                        "5s",
                        hook=(),
                        env=broker.env,
                    )  # The default, which the fixture changes.
                fleet.regent_json(
                    "target",
                    "put",
                    key,
                    "-",
                    stdin=json.dumps(spec | {"mode": "enforce", "min": 0}),
                )
                wait_until(
                    lambda: "waiting is 0" in fleet.regent("explain", "target", key).out,
                    90,
                    "a decision",
                )
                fleet.wait_ticks("scale", 2)
                left = self.play(broker, agent, prometheus, spec["metrics"][0]["query"])
                print(fleet.regent("decisions").out, file=sys.stderr)
                return self.compare(broker, spec["max"], left)
        finally:
            for process in fleet.processes():
                process.kill()
            kill_replicas(fleet.home)
            fleet.close()

    def compare(self, broker, maximum, left):
        started = read_events(broker.folder, "started")
        finished = job_names(broker.folder, "finished")
        waits = [at - self.enqueued[name] for name, at in started]
        models = [
            keda(poll, hpa, maximum, 2 if self.kind == "celery" else 1)
            for poll in range(0, 30, 3)
            for hpa in range(0, 15, 3)
        ]
        keda_s = statistics.mean(seconds for seconds, _ in models)
        return [
            f"{self.kind}.{row}"
            for row in (
                f"killed {len(started) - len(finished)} jobs <= 0",
                f"lost {len(self.enqueued.keys() - set(finished))} jobs <= 0",
                f"left {left} workers <= 0",
                f"starts_from_zero {len(self.reactions)} starts >= 2",
                f"first_worker.max {max(self.reactions):.1f} s <= 5",
                f"worker_hours {self.seconds / 3600:.3f} h",
                f"worker_hours.keda {keda_s / 3600:.3f} h",
                f"worker_hours.ratio {self.seconds / keda_s:.2f} x <= 1.3 1.2",
                f"wait.mean {statistics.mean(waits):.0f} s",
                f"wait.mean.keda {statistics.mean(statistics.mean(w) for _, w in models):.0f} s",
                f"wait.max {max(waits):.0f} s",
                f"wait.max.keda {statistics.mean(max(w) for _, w in models):.0f} s",
            )
        ]


if __name__ == "__main__":
    with concurrent.futures.ThreadPoolExecutor() as threads:
        for rows in threads.map(lambda kind: Run(kind).rows(), ("rq", "celery")):
            print(*rows, sep="\n")
