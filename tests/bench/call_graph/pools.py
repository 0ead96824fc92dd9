"""The platform of one trial: a shop under one controller, in namespaces of its own."""
import asyncio
import bisect
import csv
import json
import os
import pathlib
import random
import socket
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "containers"))

from harness import hpa_formula, namespaces, peers
from harness.fleet import OK, Fleet, Process, run_regent, wait_until, write
from harness.hpa_formula import PERIOD_S
from shop import CALM, ENTRY, EVENT_S, EVENTS, RECOVERY_S, SERVICES, UTILIZATION, Load, need
from trial import Trial

STARTUP_S = 7
OBSERVE_S = 5  # The agent's default, which the harness changes.
REPLICAS_MAX = 60
SAMPLE_S = 0.25  # of the proxies' counts
REPORTS_AT_S = 6, 20, 60  # Regent's reports are saved at these seconds of the event.


def key(name):
    return f"local/shop/pool/{name}"


class Pools:
    """Its times are seconds since the start of the event."""

    def __init__(self, folder, event, controller, rate, seed):
        self.folder, self.controller, self.rate, self.seed = folder, controller, rate, seed
        self.event, self.begin = EVENTS[event], None
        self.fleet, self.agent_start = Fleet(1).start(), None
        self.first = {name: need(name, rate, CALM) for name in SERVICES}
        self.orders = {name: [] for name in SERVICES}  # (time, replicas, reason)
        self.samples = {name: [] for name in SERVICES}  # (time, ready, busy workers, queued calls)

    def address(self, _trial):
        return "127.0.0.1", SERVICES[ENTRY].port

    def now(self):
        return time.time() - self.begin

    async def sleep_until(self, at):
        await asyncio.sleep(at - self.now())

    def regent(self, *args, **keywords):
        result = self.fleet.any().regent(*args, **keywords)
        assert result.code == OK, result
        return result

    # -- The servers

    def stats_socket(self, name):
        return f"{self.fleet.home}/{name}.sock"

    def pool(self, name):
        service = SERVICES[name]
        return {
            "target": name,
            "port": 2000 + 300 * list(SERVICES).index(name),  # A pool uses up to 256 ports.
            "haproxy": self.stats_socket(name),
            "command": [
                *(*peers.python_command("gunicorn"), str(HERE / "replica.py"), str(STARTUP_S)),
                *("--no-control-socket", "--bind=127.0.0.1:{port}", f"--threads={service.workers}"),
                "--keep-alive=600",  # A call can fail if gunicorn closes HAProxy's connection.
            ],
        }

    def start_servers(self):
        proxies = {n: Process(n, [], self.folder / f"haproxy-{n}.log") for n in SERVICES}
        rule = {"match": "haproxy_backend_sessions_total", "signal": "arrivals"}
        scrapes = [
            {
                "url": f"http://127.0.0.1:{proxy.http}/metrics?scope=backend",
                "interval": "1s",
                "rules": [rule | {"tags": {"proxy": name}, "target": name}],
            }
            for name, proxy in proxies.items()
        ]
        config = {"pools": list(map(self.pool, SERVICES)), "sources": {"scrape": scrapes}}
        flags = "--config", write(self.fleet.home, "agent.yaml", json.dumps(config))
        flags += "--observe-interval", f"{OBSERVE_S}s"
        agent = self.fleet.agent("node-1", "local", *flags, hook=())
        self.agent_start = time.time()
        for name, proxy in proxies.items():
            generated = run_regent(
                *("integrate", "haproxy", "--target", name, "--replicas", self.stats_socket(name)),
                *("--listen", f"127.0.0.1:{SERVICES[name].port}"),
                *("--upstream", f"127.0.0.1:{self.pool(name)['port']}"),
                *("--metrics", f"127.0.0.1:{proxy.http}", "--agent", f"127.0.0.1:{agent.http}"),
            )
            assert generated.code == OK, generated
            config = "global\n    nbthread 1\n" + generated.out  # More threads only cost CPU time.
            path = write(self.fleet.home, f"{name}.cfg", config)
            proxy.argv = ["haproxy", "-db", "-n", "2000", "-f", path]
            proxy.start()

    def target(self, name):
        service = SERVICES[name]
        callees = service.callees if self.controller == "regent" else ()
        return {
            "min": self.first[name],
            "max": REPLICAS_MAX,
            "concurrency": service.workers,
            "slo": {"p99_latency": f"{1000 * service.slo_s:g}ms"},
            "actuator": {"agent": "node-1"},
            "depends_on": list(map(key, callees)),
        }

    def read_proxy(self, name):
        """Returns the ready replicas, the busy workers and the queued calls."""
        with socket.socket(socket.AF_UNIX) as sock:
            sock.connect(self.stats_socket(name))
            sock.sendall(f"show stat {name} 2 -1\n".encode())
            row = next(csv.DictReader(sock.makefile()))
        return int(row["act"]), int(row["scur"]) - int(row["qcur"]), int(row["qcur"])

    def is_ready(self, name):
        explained = self.regent("explain", "target", key(name), "--json").json()
        given = (explained.get("now") or {}).get("input", {})
        return given.get("ready_replicas") == self.first[name] == self.read_proxy(name)[0]

    def prepare(self):
        self.start_servers()
        manifest = {"targets": {key(name): self.target(name) for name in SERVICES}}
        self.regent("apply", "-f", write(self.folder, "targets.json", json.dumps(manifest)))
        for name in SERVICES:
            if not self.is_regent():
                self.override(name, self.first[name])
        for name in SERVICES:
            wait_until(lambda: time.sleep(1) or self.is_ready(name), 120, f"{name} is ready")

    # -- The controllers

    def is_regent(self):
        return self.controller.startswith("regent")

    def override(self, name, replicas):
        self.regent("target", "override", key(name), f"--replicas={replicas}", "--for=1h")

    def size(self, name):
        return self.orders[name][-1][1] if self.orders[name] else self.first[name]

    async def order(self, name, replicas, reason):
        if replicas != self.size(name):
            self.orders[name].append((self.now(), replicas, reason))
            await asyncio.to_thread(self.override, name, replicas)

    async def oracle(self, name):
        await self.sleep_until(0)
        await self.order(name, need(name, self.rate, self.event), "the event begins")
        await self.sleep_until(EVENT_S)
        await self.order(name, self.first[name], "the event ends")

    async def hpa(self, name):
        """A sample is the mean over one period, and the next sync reads it up to a period later."""
        rng, samples = random.Random(f"{self.seed} {name}"), self.samples[name]
        phase_s, age_s = rng.uniform(0, PERIOD_S), rng.uniform(0, PERIOD_S)
        behavior = hpa_formula.Behavior(self.first[name], REPLICAS_MAX)
        for at in range(-2 * PERIOD_S, EVENT_S + RECOVERY_S, PERIOD_S):
            end = at + phase_s
            await self.sleep_until(end + age_s)
            period = samples[bisect.bisect(samples, (end - PERIOD_S,)) :]
            counts = [busy for at, _, busy, _ in period if at < end]
            busy, size = sum(counts) / len(counts), self.size(name)
            proposal = hpa_formula.propose(size, busy / UTILIZATION / SERVICES[name].workers)
            replicas = behavior.decide(at, size, proposal)
            await self.order(name, replicas, f"{busy:.1f} workers are busy")

    def save_reports(self, at):
        commands = [("status",), ("doctor",), *(("explain", "target", key(n)) for n in SERVICES)]
        with open(self.folder / f"reports-{at}s.txt", "w", encoding="utf-8") as file:
            for command in commands:
                result = self.fleet.any().regent(*command)  # A problem makes the command fail.
                print("$ regent", *command, f"\n{result.out}{result.err}", file=file)

    async def watch_regent(self):
        for at in REPORTS_AT_S:
            await self.sleep_until(at)
            await asyncio.to_thread(self.save_reports, at)

    def read_decisions(self):
        for name in SERVICES:
            listed = self.regent("decisions", "--target", key(name), "--limit=10000", "--json")
            write(self.folder, f"decisions-{name}.jsonl", listed.out)
            self.orders[name] = sorted(
                (at, each["desired"], each["reason"])
                for each in listed.lines()
                if each["desired"] != each["before"]
                and (at := each["time"] / 1e9 - self.begin) < EVENT_S + RECOVERY_S
                and each["before"]
            )

    def replays_exactly(self):
        result = self.fleet.any().regent("policy", "replay", "--exact", "--region=local")
        write(self.folder, "replay.txt", result.out + result.err)
        return result.code == OK

    # -- The run

    async def sample_proxies(self):
        while True:
            counts = await asyncio.to_thread(lambda: list(map(self.read_proxy, SERVICES)))
            for samples, each in zip(self.samples.values(), counts):
                samples.append((self.now(), *each))
            await asyncio.sleep(SAMPLE_S)

    async def autoscale(self, _trial):
        if self.is_regent():
            work = [self.watch_regent()]
        else:
            work = map(getattr(self, self.controller), SERVICES)
        await asyncio.gather(self.sample_proxies(), *work)

    async def play_event(self, _trial):
        await self.sleep_until(EVENT_S)

    def run(self, warm_up_s):
        """Plays the trial, and returns its record."""
        self.prepare()
        # A replica that listens gets calls only after the agent's next observation. The event has
        # the same phase to those under every controller, and three seeds in a row spread it evenly.
        self.begin = time.time() + warm_up_s
        self.begin += (self.agent_start + self.seed * OBSERVE_S / 3 - self.begin) % OBSERVE_S
        os.nice(-15)  # The load must be on time. The servers have started, and do not inherit this.
        load, lead_s = Load(self.event, self.rate), self.begin - time.time()
        trial = Trial(ENTRY, self.folder, self, load, self.seed, lead_s)
        trial.begin = self.begin
        asyncio.run(trial.play())
        if self.is_regent():
            self.read_decisions()
        for process in self.fleet.processes():
            write(self.folder, f"{process.name.split()[0]}.log", process.log_text())
        self.fleet.assert_no_crash()
        return {
            "first": self.first,
            "needs": {name: need(name, self.rate, self.event) for name in SERVICES},
            "orders": self.orders,
            "samples": self.samples,
            "calls": [(at - self.begin, ok, latency_s) for at, ok, latency_s in trial.calls],
            "late_s": trial.late_s,
            "replays": self.replays_exactly() if self.is_regent() else None,
            "cpu_s": namespaces.cpu_time_s(),
        }
