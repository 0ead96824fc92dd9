"""Runs one cluster for hours under load and faults, and plots the memory of each daemon.

    builddir=build/gcc tests/lib/py tests/chaos/soak.py DIR [MINUTES]

The run is that of end_to_end.py, with more targets, a steady stream of writes, and only the
faults that leave every process running, because a restart would hide a leak. One agent is
restarted regularly, for the sake of the state that controllers keep for each agent process.

DIR gets the samples (memory.tsv), their chart (memory.svg) and the logs. The standard output has
each daemon's largest heap in each quarter of the run. The run fails if a daemon has restarted by
itself. With 0 MINUTES, the script only reports on the samples that DIR already has.
"""
import collections
import contextlib
import csv
import json
import math
import os
import re
import sys
import time

from cluster_run import Violation
from end_to_end import AGENTS, ALL_FAULTS, EndToEndRun
from faults import Fault
from harness import wire
from harness.fleet import http_get, write
from workloads import JOBS_PER_REPLICA, target_key

SAMPLE_INTERVAL_S = 10
N_WAVES = 30  # Further targets, whose load is a wave with a period of its own.
# With the decisions, this fills the default of `snapshot-entries` in about half an hour, so that
# a run of two hours shows several cycles of the Raft log.
WRITES_PER_S = 4
PANEL_WIDTH, PANEL_HEIGHT, MARGIN = 260, 130, 45  # Of the chart, in pixels.
COLORS = {"heap": "#0969da", "database": "#d1600a", "code": "#8c959f"}
RESTARTED_AGENT = AGENTS[-1]
# Parts of the descriptions of the faults that end no process.
KEPT_FAULTS = (
    "frozen|connections|traffic is dropped|partitioned|latency|transferred|is slow|cut off|"
    "dependency|receiver|links are|quota|pauses|a target is moved$|restored$|rotated|rolled back"
)
OMITTED_FAULTS = "stale disk"

Sample = collections.namedtuple("Sample", "minute daemon heap database code")  # Sizes in MiB.


def agent_restarts(run):
    agent = run.fleet.agents[RESTARTED_AGENT]
    agent.kill()
    yield
    agent.start()


def select_faults():
    kept = [
        fault
        for fault in ALL_FAULTS
        if re.search(KEPT_FAULTS, fault.description) and OMITTED_FAULTS not in fault.description
    ]
    return [*kept, Fault(agent_restarts, f"{RESTARTED_AGENT} is restarted", exclusive=True)]


def resident_mib(pid):
    """Returns a process's anonymous memory, its mapped database pages, and other mapped files."""
    kib, path = collections.Counter(), ""
    with open(f"/proc/{pid}/smaps", encoding="utf-8") as smaps:
        for line in smaps:
            first, second, *rest = line.split()
            if not first.endswith(":"):
                path = " ".join(rest[3:])
            elif first == "Rss:":
                resident = int(second)
            elif first == "Anonymous:":
                kib["heap"] += int(second)
                kib["database" if ".mdb" in path else "code"] += resident - int(second)
    return [round(kib[part] / 1024, 2) for part in ("heap", "database", "code")]


class SoakRun(EndToEndRun):
    """Measures memory only. The invariants are left to the shorter runs of chaos.py."""

    options = ("--scaling-interval", "1s")

    def __init__(self, folder):
        super().__init__(1, lambda line: print(line, file=sys.stderr, flush=True))
        self.monitor.check = lambda: None
        self.n_writes = 0
        self.table = open(os.path.join(folder, "memory.tsv"), "w", encoding="utf-8")
        print(*Sample._fields, sep="\t", file=self.table)

    def settle(self):
        self.pause(10)

    def settle_steady_target(self):
        """Omits invariant 6."""

    def add_load(self):
        spec = {
            "min": 1,
            "max": 50,
            "mode": "observe",
            "metrics": [{"name": "queue", "per_replica": JOBS_PER_REPLICA, "aggregate": "max"}],
        }
        names = [f"wave-{number}" for number in range(N_WAVES)] + ["filler"]
        targets = {target_key(name): spec for name in names}
        self.command("apply", "-f", "-", stdin=json.dumps({"targets": targets}))
        self.repeat(self.report_waves, 2)
        self.repeat(self.edit_filler, 1)
        self.repeat(self.browse, 5)
        self.repeat(self.sample_memory, SAMPLE_INTERVAL_S)

    def report_waves(self):
        for number in range(N_WAVES):
            phase = time.monotonic() * math.tau / (600 + 20 * number)
            queue = round(JOBS_PER_REPLICA * (25 + 20 * math.sin(phase)))
            signal = {"target": f"wave-{number}", "gauges": {"queue": queue}}
            self.applications[number % len(AGENTS)].post("/v1/signals", signal)

    def edit_filler(self):
        member = self.controllers()[int(time.monotonic()) % len(self.controllers())]
        with contextlib.suppress(OSError), wire.Admin(member.socket, seconds=3) as session:
            for _ in range(WRITES_PER_S):
                self.n_writes += 1
                spec = {"min": 1, "max": 50 + self.n_writes % 100, "mode": "observe"}
                session.request("target put", timeout_ms=2000, key=target_key("filler"), spec=spec)

    def browse(self):
        """Makes the requests of Prometheus and of an open dashboard."""
        for daemon in self.fleet.processes():
            http_get(daemon.http, "/metrics", seconds=1)
        for member in self.controllers():
            http_get(member.http, "/v1/regent/overview", seconds=1)

    def sample_memory(self):
        minute = round((time.monotonic() - self.started) / 60, 2)
        for daemon in self.fleet.processes():
            if process := daemon.process:
                with contextlib.suppress(OSError):
                    sample = Sample(minute, daemon.name, *resident_mib(process.pid))
                    print(*sample, sep="\t", file=self.table, flush=True)

    def execute(self, seconds, faults):
        self.set_up()
        self.add_load()
        for batch in self.schedule(faults, seconds):
            self.inject(batch)
        for member in self.controllers():
            if member.log_text().count("regentd started") > 1:
                raise Violation(f"{member.name} has restarted by itself")


def read_samples(folder):
    """Returns the samples of each daemon."""
    by_daemon = collections.defaultdict(list)
    with open(os.path.join(folder, "memory.tsv"), encoding="utf-8") as file:
        for minute, daemon, *sizes in list(csv.reader(file, delimiter="\t"))[1:]:
            by_daemon[daemon].append(Sample(float(minute), daemon, *map(float, sizes)))
    return by_daemon


def draw_panel(samples, left, top, top_mib):
    """Yields the SVG elements of one daemon."""
    minutes, bottom = samples[-1].minute, top + PANEL_HEIGHT
    yield f'<text x="{left}" y="{top - 8}" font-weight="bold">{samples[0].daemon}</text>'
    for share in 0, 0.5, 1:
        y, x = bottom - share * PANEL_HEIGHT, left + share * PANEL_WIDTH
        yield f'<path d="M{left} {y}h{PANEL_WIDTH}" stroke="#d0d7de"/>'
        yield f'<text x="{left - 5}" y="{y + 4}" text-anchor="end">{share * top_mib:g}</text>'
        yield f'<text x="{x}" y="{bottom + 15}" text-anchor="middle">{share * minutes:.0f}</text>'
    for part, color in reversed(COLORS.items()):
        points = " ".join(
            f"{left + PANEL_WIDTH * sample.minute / minutes:.0f},"
            f"{bottom - PANEL_HEIGHT * getattr(sample, part) / top_mib:.0f}"
            for sample in samples[::3]
        )
        yield f'<polyline points="{points}" fill="none" stroke="{color}" stroke-width="1.5"/>'


def draw(by_daemon):
    """Returns a chart with the controllers in its first row, and the agents in its second."""
    width, row_height = 3 * (PANEL_WIDTH + MARGIN) + 20, PANEL_HEIGHT + MARGIN + 10
    largest = max(max(sample[2:]) for samples in by_daemon.values() for sample in samples)
    legend = "".join(f'<tspan dx="14" fill="{c}">{part}</tspan>' for part, c in COLORS.items())
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{2 * row_height + 35}" '
        'font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="{MARGIN}" y="20">Resident memory in MiB, by minute:{legend}</text>',
    ]
    for index, samples in enumerate(by_daemon.values()):
        left = MARGIN + index % 3 * (PANEL_WIDTH + MARGIN)
        top = 55 + index // 3 * row_height
        parts += draw_panel(samples, left, top, 10 * math.ceil(largest / 10))
    return "\n".join([*parts, "</svg>\n"])


def report(folder):
    by_daemon = read_samples(folder)
    write(folder, "memory.svg", draw(by_daemon))
    for daemon, samples in by_daemon.items():
        size = math.ceil(len(samples) / 4)
        quarters = [samples[at : at + size] for at in range(0, len(samples), size)]
        peaks = [f"{max(sample.heap for sample in quarter):.1f}" for quarter in quarters]
        print(f"{daemon}: {', '.join(peaks)} MiB")


def soak(folder, minutes):
    os.makedirs(folder, exist_ok=True)
    run = SoakRun(folder)
    try:
        run.execute(60 * minutes, select_faults())
    finally:
        run.stopping.set()
        run.save(folder)
        run.close()
    print(f"faults: {sum(run.counts.values())}")


def main(folder, minutes="120"):
    if float(minutes):
        soak(folder, float(minutes))
    report(folder)


if __name__ == "__main__":
    main(*sys.argv[1:])
