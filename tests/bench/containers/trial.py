"""Plays one round of one twin: its warm-up, its event and its clients.

The twin describes the load. It has `tries`, `after_s`, `tick_s`, `late_max_s`, rate_at(second) and
draw_work(rng, second), in seconds since the event. The platform has the replicas. It has
address(trial), and the coroutines autoscale(trial) and play_event(trial).
"""
import asyncio
import collections
import math
import random
import re
import time

from harness.open_loop import arrivals, sleep_until
from workload import TIMEOUT_S, Workload, is_ok

WARM_UP_MAX_S = 120
RETRY_PAUSE_S = 0.1, 0.2
REPLICA_HEADER = re.compile(rb"x-replica: (\S+)")

Order = collections.namedtuple("Order", "time replicas reason")


class Trial(Workload):
    """A call lasts from its first try to the end of its last one. Each try may take TIMEOUT_S.
    Trials with the same seed and the same rates get the same calls."""

    def __init__(self, name, folder, platform, twin, seed, warm_up_s, index=0):
        super().__init__(name)
        assert warm_up_s <= WARM_UP_MAX_S
        self.folder, self.platform, self.twin = folder, platform, twin
        self.seed, self.warm_up_s, self.index = seed, warm_up_s, index  # of the round
        self.begin, self.end, self.is_frozen = math.inf, math.inf, False  # It begins at the event.
        self.late_s = 0  # The longest delay of a call.
        self.database, self.environment = None, {}  # of the replicas
        self.orders, self.first_served = [], {}
        # By the second since the event: the status of each try that ended, and who served them.
        self.statuses = collections.defaultdict(collections.Counter)
        self.serving = collections.defaultdict(set)

    def address(self):
        return self.platform.address(self)

    def now(self):
        return time.time() - self.begin

    def note_order(self, replicas, reason, at=None):
        if replicas != self.orders[-1].replicas:
            self.orders.append(Order(at or time.time(), replicas, reason))

    async def scale(self, replicas, reason):
        self.note_order(replicas, reason)
        await asyncio.to_thread(self.platform.scale, self.name, replicas)

    def try_call(self, begin, work, tries):
        def on_response(response):
            now = time.time()
            second = math.floor(now - self.begin)
            self.statuses[second][response[9:12].decode() or "none"] += 1
            if replica := REPLICA_HEADER.search(response):
                self.first_served.setdefault(replica[1], now)
                self.serving[second].add(replica[1])
            if is_ok(response) or tries == 1:
                self.record(begin, response)
            else:
                asyncio.get_running_loop().call_later(
                    random.uniform(*RETRY_PAUSE_S), self.try_call, begin, work, tries - 1
                )

        self.send(work, on_response)

    async def send_load(self):
        """Sends the calls, and waits for the last of them."""
        rng, twin, started = random.Random(self.seed), self.twin, self.now()
        async for second in arrivals(
            rng, twin.rate_at, -WARM_UP_MAX_S, clock=self.now, tick_s=twin.tick_s
        ):
            if self.begin + second >= self.end:
                break
            while self.is_frozen:
                await asyncio.sleep(twin.tick_s)
            work = twin.draw_work(rng, second)
            if second >= started:  # A trial with a shorter warm-up skips the first calls.
                self.late_s = max(self.late_s, self.now() - second)
                assert self.late_s < twin.late_max_s, "the machine is too busy to send in time"
                self.try_call(time.time(), work, twin.tries)
        await asyncio.sleep(twin.tries * (TIMEOUT_S + max(RETRY_PAUSE_S)))

    async def play_event(self):
        await self.platform.play_event(self)
        self.end = time.time() + self.twin.after_s

    async def play(self):
        await sleep_until(self.begin - self.warm_up_s)
        async with asyncio.TaskGroup() as tasks:
            scaler = tasks.create_task(self.platform.autoscale(self))
            tasks.create_task(self.play_event())
            await self.send_load()
            scaler.cancel()
