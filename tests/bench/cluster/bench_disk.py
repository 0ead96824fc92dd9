"""Measures what a controller writes and keeps with 70 busy objects. Prints `NAME VALUE`
lines in MiB per day, each for the member with the highest value.

    bench_disk.py [MINUTES [REGENTD]]

Three controllers with default settings and the built-in policies serve two agents. The load
of 50 targets swings by half every 5 to 20 minutes, with noise, and their latency follows
their utilization. Each of 20 circuits has an outage of 30 s every 20 minutes.

TMPDIR must be on a disk, because the kernel does not count writes to tmpfs. `writes` is from
/proc/PID/io. If DEVICE_DIR is on an otherwise idle block device, member 1 keeps its data
there, and `writes.device` is that device's counter, which includes the file system's journal.
"""
import glob
import json
import math
import os
import shutil
import sys
import tempfile
import time

from harness.fleet import Fleet, save_requests, wait_until
from soak_test import AGENTS, DAY, HOUR, Applications, Clock, circuit, target

TARGETS = [f"service-{i}" for i in range(50)]
CIRCUITS = [f"backend-{i}" for i in range(20)]
WARMUP_S, OUTAGE_S, OUTAGE_INTERVAL_S = 90, 30, 1200
REPLICA_RATE = 50  # calls per second that saturate one replica
SAMPLES = 8  # distinct latencies per object, agent and second
DEVICE_DIR = os.environ.get("DEVICE_DIR")


class BusyApplications(Applications):
    def __init__(self, agent, replicas):
        super().__init__(agent)
        self.replicas = replicas

    def calls(self, rate, median_ms, errors, **fields):
        for _ in range(SAMPLES):
            yield {
                **fields,
                "ok": self.random.random() >= errors,
                "duration_ms": median_ms * self.random.lognormvariate(0, 0.5),
                "count": math.ceil(rate * self.random.uniform(0.5, 1.5) / SAMPLES / len(AGENTS)),
            }

    def target_outcomes(self, now, seconds):
        for i, name in enumerate(TARGETS):
            rate = (100 + 10 * i) * (1 + 0.5 * math.sin(i + now * math.tau / (300 + 18 * i)))
            utilization = min(rate / REPLICA_RATE / self.replicas[name], 0.95)
            yield from self.calls(rate * seconds, 30 / (1 - utilization), 0.002, target=name)

    def circuit_outcomes(self, now):
        for i, name in enumerate(CIRCUITS):
            down = (now + i * OUTAGE_INTERVAL_S / len(CIRCUITS)) % OUTAGE_INTERVAL_S < OUTAGE_S
            status = self.request(f"/v1/circuits/{name}")
            if status.get("allow"):
                yield from self.calls(
                    100 if status["state"] == "closed" else 1,
                    30,
                    1 if down else 0.005,
                    circuit=name,
                    generation=status["generation"],
                )

    def observe(self):
        for path in glob.glob(f"{self.agent.hook_log}/*.json"):
            with open(path, encoding="utf-8") as file:
                self.replicas[os.path.basename(path)[: -len(".json")]] = json.load(file)["desired"]
        for name, replicas in self.replicas.items():
            self.request("/v1/signals", {"target": name, "replicas": replicas})


def start(fleet, regentd):
    for member in fleet.controllers.values():
        at = member.argv.index("--db-max-size")
        del member.argv[at : at + 2]
        member.argv[0] = regentd or member.argv[0]
    fleet.start().regent_json(
        "apply",
        "-f",
        "-",
        stdin=json.dumps(
            {
                "targets": {
                    target(name): {
                        "min": 2,
                        "max": 60,
                        "replicas": 10,
                        "slo": {"p99_latency": "500ms"},
                        "actuator": {"agent": AGENTS[0]},
                    }
                    for name in TARGETS
                },
                "circuits": {circuit(name): {"service": name} for name in CIRCUITS},
            }
        ),
    )
    replicas = dict.fromkeys(TARGETS, 10)
    return [
        BusyApplications(
            fleet.agent(name, "eu", *save_requests(f"{fleet.home}/{name}.hook-log"), hook=()),
            replicas,
        )
        for name in AGENTS
    ]


def serve(applications, first_s, seconds):
    began = time.monotonic()
    for second in range(seconds):
        for each in applications:
            each.report(first_s + second, 1)
        if second % 10 == 0:
            applications[0].observe()
        time.sleep(max(0, began + second + 1 - time.monotonic()))


def size(member, pattern):
    return sum(map(os.path.getsize, glob.glob(f"{member.folder}/{pattern}")))


def device_counters():
    if not DEVICE_DIR:
        return {}
    device = os.stat(DEVICE_DIR).st_dev
    with open(
        f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat", encoding="ascii"
    ) as file:
        return {"writes.device": int(file.read().split()[6]) * 512}


def counters(member):
    with open(f"/proc/{member.process.pid}/io", encoding="ascii") as file:
        io = {name: int(value) for name, value in (line.split(":") for line in file)}
    return {
        "writes": io["write_bytes"] - io["cancelled_write_bytes"],
        **device_counters(),
        "history": size(member, "history/[0-9]*"),
        "rollups": size(member, "history/rollups/[0-9]*"),
        "metrics.10s": size(member, "slots/10-*"),
        "metrics.60s": size(member, "slots/60-*"),
    }


def compacted_bytes(fleet):
    """Restarts the controllers seven hours later, so that they compact all history so far."""
    members, later = fleet.controllers.values(), Clock(1, time.time() + 7 * HOUR)
    for process in fleet.processes():
        process.kill()
        process.env = later.env()
    segments = glob.glob(f"{fleet.home}/*/history/*[0-9]")
    fleet.start()
    wait_until(lambda: not any(map(os.path.exists, segments)), 180, "compaction")
    return max(size(member, "history/*.pack") for member in members)


def main(minutes=50, regentd=None):
    fleet, seconds = Fleet(3), int(float(minutes) * 60)
    elsewhere, first = tempfile.mkdtemp(dir=DEVICE_DIR), fleet.controllers[1].folder
    try:
        os.symlink(shutil.move(first, elsewhere), first)
        applications = start(fleet, regentd)
        serve(applications, 0, WARMUP_S)
        before = [counters(member) for member in fleet.controllers.values()]
        serve(applications, WARMUP_S, seconds)
        after = [counters(member) for member in fleet.controllers.values()]
        for name in before[0]:
            grown = max(b[name] - a[name] for a, b in zip(before, after))
            print(f"{name} {grown / seconds * DAY / 2**20:.1f}", flush=True)
        rate = compacted_bytes(fleet) / (WARMUP_S + seconds)
        print(f"history.compacted {rate * DAY / 2**20:.1f}")
    finally:
        fleet.close()
        shutil.rmtree(elsewhere)


if __name__ == "__main__":
    main(*sys.argv[1:])
