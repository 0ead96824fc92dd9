"""Plays the phases of one service: open-loop Poisson load, deployments and a slow database."""
import asyncio
import collections
import math
import random
import time

from harness.open_loop import arrivals
from schedule import BASE_NEED, CALL_S, SETTLED, WARM_UP
from workload import TICK_S, TIMEOUT_S

LINE_S = 15  # The interval of the progress log and of the charts.
SETTLED_S = 60  # A size has settled once it was small enough for this time.

# A finished phase. `deployed` is the end of its deployment, or else its beginning.
Period = collections.namedtuple("Period", "phase begin deployed end need")
Demand = collections.namedtuple("Demand", "time phase rate need")


def need(load):
    """Returns the size that serves a multiple of the base load at the planned utilization."""
    return math.ceil(BASE_NEED * load)


class Case:
    """A service, its twin if it has one, and their progress through the selected phases."""

    def __init__(self, service, phases):
        self.service, self.name, self.phases = service, service.name, phases
        self.workloads, self.periods, self.demands = [], [], []
        self.phase, self.phase_begin, self.previous_load = WARM_UP, 0, 1
        self.slowdown = 1  # of the deployed version

    @property
    def scaled(self):
        return self.workloads[0]

    @property
    def is_finished(self):
        return len(self.periods) == len(self.phases)

    async def start(self, platform):
        replicas = need(1) * (3 if self.phases[0].name == "oversized" else 1)
        for name in self.service.names:
            self.workloads.append(await platform.add(self.service, name, replicas))

    def demand(self):
        """Returns the current load, and the size that it needs."""
        now, phase, load = time.time(), self.phase, self.phase.load
        if (remaining_s := self.phase_begin + phase.ramp_s - now) > 0:
            load += (self.previous_load - load) * remaining_s / phase.ramp_s
        return Demand(now, phase.name, load * self.service.base_rate / self.slowdown, need(load))

    async def send_load(self, seed):
        """Sends every call to each workload, until the last phase ends."""
        rng = random.Random(f"{seed} {self.name}")
        async for _ in arrivals(rng, lambda _: self.demand().rate, time.time(), tick_s=TICK_S):
            if self.is_finished:
                break
            work_ms = round(1000 * CALL_S * rng.uniform(0.9, 1.1))
            for workload in self.workloads:
                workload.call(work_ms)
        await asyncio.sleep(TIMEOUT_S)  # The last calls end.

    def has_settled(self):
        now, most = time.time(), math.ceil(SETTLED * self.demand().need)
        return max(self.scaled.replicas(now - SETTLED_S, now), default=math.inf) <= most

    async def play_phase(self, phase, delay_s):
        begin = time.time()
        self.previous_load, self.phase, self.phase_begin = self.phase.load, phase, begin
        if self.service.has_database:
            for workload in self.workloads:
                workload.database.is_saturated = phase.saturated
        if self.service.has_metric_fault:
            self.scaled.set_metric_fault(phase)
        if phase.deploys:
            self.slowdown = phase.slowdown
            await asyncio.to_thread(self.scaled.deploy, phase.name, phase.slowdown)
        deployed, end = time.time(), begin + 60 * phase.minutes + delay_s
        await asyncio.sleep(end - deployed)
        while time.time() < end + 60 * phase.extra_minutes and not self.has_settled():
            await asyncio.sleep(1)
        self.periods.append(Period(phase, begin, deployed, time.time(), self.demand().need))

    async def play(self, delay_s):
        """Plays all phases. The phase `steady` lasts `delay_s` longer."""
        for phase in self.phases:
            await self.play_phase(phase, delay_s if phase.name == "steady" else 0)

    def progress_lines(self):
        """Describes each workload, with the latest calls that have all ended."""
        demand = self.demand()
        end = demand.time - TIMEOUT_S
        for workload in self.workloads:
            size, calls = workload.sizes[-1], workload.summary(end - LINE_S, end)
            yield (
                f"{workload.name:8} {demand.phase:10} load={demand.rate:<3.0f} "
                f"need={demand.need:<2} replicas={size.replicas:<2} ready={size.ready:<2} "
                f"ok={calls.ok:<4} failed={calls.failed:<4} p99={calls.p99_s:.2f}"
            )
