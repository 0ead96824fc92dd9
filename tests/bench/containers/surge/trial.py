"""Plays one round of one twin: its replicas, its proxy, its clients and its event."""
import asyncio
import collections
import math
import pathlib
import random
import re
import time

from autoscaler import REGION
from case import TICK_S
from compose import PROJECT, Database
from harness.fleet import Process, free_port, http_get, wait_until, write
from surge import proxy
from surge.faults import FAULTS
from surge.scalers import SCALERS, sleep_until
from surge.scenarios import CALL_S, RATE, WARM_UP_S, need
from workload import TIMEOUT_S, Workload, is_ok

LATE_MAX_S = 3  # Later calls would be a surge of their own, so the trial ends.
RETRY_PAUSE_S = 0.1, 0.2
REPLICA_HEADER = re.compile(rb"x-replica: (\S+)")

Order = collections.namedtuple("Order", "time replicas reason")


class Trial(Workload):
    """A call lasts from its first try to the end of its last one. Each try may take TIMEOUT_S."""

    def __init__(self, testbed, twin, index):
        super().__init__(f"{twin.part}-{twin.name}-{index + 1}".replace("_", "-"))
        self.testbed, self.twin, self.platform = testbed, twin, testbed.platforms[twin.platform]
        self.folder = f"{testbed.output}/{self.name}"
        self.key = f"{REGION}/{PROJECT}/{self.platform.KIND}/{self.name}"
        self.circuit = f"to-{self.name}"
        self.circuit_key = f"{REGION}/{PROJECT}/circuit/{self.circuit}"
        self.agent = f"node-{index + 1}"  # One agent may not scrape the proxies of all rounds.
        self.seed = f"{testbed.options.seed} {twin.part} {index}"
        self.warm_up_s = min(WARM_UP_S[twin.scaler], testbed.options.limit)
        self.phase = (index + 0.5) / testbed.options.rounds  # of the HPA's scrapes at the event
        self.port, self.metrics_port = free_port(), free_port()
        self.proxy, self.database, self.environment = None, None, {}
        self.begin, self.end, self.is_frozen = math.inf, math.inf, False  # It begins at the event.
        self.orders, self.first_served = [Order(0, need(1), "the first size")], {}
        # By the second since the event: the status of each try that ended, and who served them.
        self.statuses = collections.defaultdict(collections.Counter)
        self.serving = collections.defaultdict(set)

    def address(self):
        return "127.0.0.1", self.port

    def note_order(self, replicas, reason, at=None):
        if replicas != self.orders[-1].replicas:
            self.orders.append(Order(at or time.time(), replicas, reason))

    async def scale(self, replicas, reason):
        self.note_order(replicas, reason)
        await asyncio.to_thread(self.platform.scale, self.name, replicas)

    def try_call(self, begin, work_ms, tries):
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
                    random.uniform(*RETRY_PAUSE_S), self.try_call, begin, work_ms, tries - 1
                )

        self.send(work_ms, on_response)

    def load_at(self, second):
        """Returns the multiple of the base load at that time since the event."""
        return self.twin.load if 0 <= second < self.twin.event_s else 1

    def work_ms(self, _second, factor):
        return round(1000 * CALL_S * factor)

    async def send_load(self):
        """Sends open-loop Poisson calls, and waits for the last of them."""
        rng, twin, started = random.Random(self.seed), self.twin, time.time()
        second = -max(WARM_UP_S.values())  # Twins with a shorter warm-up skip the first calls.
        while (at := self.begin + second) < self.end:
            while at > time.time() or self.is_frozen:
                await asyncio.sleep(TICK_S - time.monotonic() % TICK_S)
            work_ms = self.work_ms(second, rng.uniform(0.5, 1.5))
            if at >= started:
                late_s = time.time() - at - (twin.event_s if "stall" in twin.fault else 0)
                assert late_s < LATE_MAX_S, "the machine is too busy to send the calls in time"
                self.try_call(time.time(), work_ms, twin.tries)
            second += rng.expovariate(RATE * self.load_at(second))
        await asyncio.sleep(twin.tries * (TIMEOUT_S + max(RETRY_PAUSE_S)))

    def start(self):
        write(self.folder, "delay", "0")
        self.platform.create(self, need(1))
        config = proxy.configuration(self) + "\nglobal\n    nbthread 1\n"  # It saves CPU time.
        argv = ["haproxy", "-db", "-n", "4000", "-f", write(self.folder, "haproxy.cfg", config)]
        self.proxy = Process("haproxy", argv, f"{self.folder}/haproxy.log").start()
        # Each unused server of the configuration would otherwise wake the proxy once a second.
        pathlib.Path(f"/proc/{self.proxy.process.pid}/timerslack_ns").write_bytes(b"30000000")
        wait_until(lambda: http_get(self.port, "/")[0] == 200, 60, self.proxy.log_text)

    async def play_event(self):
        await sleep_until(self.begin - self.warm_up_s / 2)
        write(self.folder, "delay", str(1000 * self.twin.startup_s - self.platform.OVERHEAD_MS))
        await sleep_until(self.begin)
        fault = FAULTS.get(self.twin.fault)
        await (fault(self) if fault else asyncio.sleep(self.twin.event_s))
        self.end = time.time() + self.twin.after_s

    async def autoscale(self):
        await SCALERS[self.twin.scaler](self)

    async def play(self):
        twin = self.twin
        if twin.fault in ("outage", "saturation"):
            self.database = Database(round(twin.database_share * twin.load * RATE * CALL_S))
            self.environment = await self.database.start()
        await asyncio.to_thread(self.start)
        await sleep_until(self.begin - self.warm_up_s)
        async with asyncio.TaskGroup() as tasks:
            scaler = tasks.create_task(self.autoscale())
            tasks.create_task(self.play_event())
            await self.send_load()
            scaler.cancel()

    def close(self):
        if self.twin.scaler == "regent":
            self.testbed.fleet.regent("target", "delete", self.key)
        if self.proxy:
            self.proxy.kill()
        self.platform.delete(self.name)
