"""Plays one round of one twin, and computes its figures."""
import asyncio
import itertools
import json
import os
import statistics
import time

from compose import APP_PORT, PROJECT
from cpu_surge.scenarios import CALL_CPU_MS, MEASURED_S
from surge import trial
from surge.results import size_at, slo_met_s
from surge.scalers import EXPLAIN_S, oracle, sleep_until
from surge.scenarios import RATE, REPLICAS_MAX, WARM_UP_S, need

FLOOD_BATCH_S = 0.05
SURGE_REASON = "in a surge"


class Trial(trial.Trial):
    """The client sends each call on a new connection, to the ready pods in turn."""

    def __init__(self, testbed, twin, index):
        super().__init__(testbed, twin, index)
        self.key = f"default/{PROJECT}/deployment/{self.name}"
        if twin.scaler != "oracle":  # The HPA gets the same history as Regent.
            self.warm_up_s = WARM_UP_S["regent"]
        self.addresses, self.turns, self.scaler_path = [], itertools.count(), None
        self.pod_created, self.pod_ready, self.has_lacked_room = {}, {}, False
        self.surges = 0  # The scale-outs whose reason names a surge.

    def address(self):
        addresses = self.addresses or ["127.0.0.1"]  # Without a ready pod, calls are refused.
        return addresses[next(self.turns) % len(addresses)], APP_PORT

    def load_at(self, second):
        return self.twin.load if self.twin.is_active(second) else 1

    def work_ms(self, second, factor):
        return round(
            CALL_CPU_MS * factor * (self.twin.cost if self.twin.is_active(second) else 1), 3
        )

    def start(self):
        # Kubernetes takes about half a second more than the application to start a pod.
        startup = {"BEGIN": self.begin, "STARTUP_S": self.twin.startup_s - 0.5}
        self.environment = startup | self.twin.environment
        self.platform.create(self, need(1))
        cluster = self.platform.cluster
        if self.twin.scaler == "hpa":
            limits = {"minReplicas": need(1), "maxReplicas": REPLICAS_MAX}
            self.scaler_path = cluster.hpa(PROJECT, self.name, **limits)
        elif self.twin.scaler == "regent":
            self.scaler_path = cluster.create(
                {
                    "apiVersion": "regent.example/v1alpha1",
                    "kind": "ScalingTarget",
                    "metadata": {"namespace": PROJECT, "name": self.name},
                    "spec": {
                        "scaleTargetRef": {"name": self.name},
                        "min": need(1),
                        "max": REPLICAS_MAX,
                        "metrics": [{"resource": "cpu", "utilization": 70}],
                    },
                }
            )

    async def save_views(self):
        """Saves what the autoscaler sees: Regent's explanation, or the HPA's status."""
        await sleep_until(self.begin - EXPLAIN_S / 2)
        while self.scaler_path:
            if self.twin.scaler == "regent":
                view = json.loads(await self.testbed.regent("explain", "target", self.key, "-j"))
            else:
                view = (await asyncio.to_thread(self.platform.cluster.get, self.scaler_path))[
                    "status"
                ]
            with open(f"{self.folder}/views.jsonl", "a", encoding="utf-8") as log:
                print(json.dumps({"second": round(time.time() - self.begin, 1), **view}), file=log)
            await asyncio.sleep(EXPLAIN_S)

    async def play_event(self):
        await sleep_until(self.begin)
        if self.twin.scaler == "oracle":
            await oracle(self)
        if self.twin.update:
            self.environment |= self.twin.update
            await asyncio.to_thread(self.platform.deploy, self)
        for batch in range(round(self.twin.event_s / FLOOD_BATCH_S) if self.twin.flood else 0):
            if self.twin.is_active(second := batch * FLOOD_BATCH_S):
                await sleep_until(self.begin + second)
                for _ in range(round(self.twin.flood * RATE * FLOOD_BATCH_S)):
                    self.send(0, lambda _: None)

    async def play(self):
        self.end = self.begin + self.twin.event_s
        os.makedirs(self.folder)
        await asyncio.to_thread(self.start)
        async with asyncio.TaskGroup() as tasks:
            views = tasks.create_task(self.save_views())
            tasks.create_task(self.play_event())
            await self.send_load()
            views.cancel()
        assert not self.has_lacked_room, "the node had no room for a pod"

    def close(self):
        if self.scaler_path:
            self.platform.cluster.delete(self.scaler_path)
        self.platform.delete(self.name)

    def figures(self):
        """Yields (name, value, unit). Sizes are those of the Deployment's `spec`."""
        twin, begin = self.twin, self.begin
        calls = self.summary(begin, self.end)
        sizes = [size_at(self, begin + second + 0.5) for second in range(twin.event_s)]
        yield "calls", calls.ok + calls.failed, "calls"
        yield "failed", calls.failed, "calls"
        yield "first_size", (first := size_at(self, begin)), "replicas"
        yield "peak", max(sizes), "replicas"
        if twin.scaler != "oracle":
            yield "cost", sum(sizes) / 3600, "replica-hours"
            yield "last_size", sizes[-1], "replicas"
        if twin.scaler == "regent":
            yield "surges", self.surges, "decisions"
        if twin.load > 1 and twin.lasts_s == MEASURED_S:
            doubled = [each.time - begin for each in self.orders if each.replicas >= 2 * first]
            yield "doubled", min(doubled, default=twin.event_s), "s"
            yield "slo_met", slo_met_s(self), "s"
            yield "peak_over_need", max(sizes) / need(twin.load), "x"
            created = {pod: at for pod, at in self.pod_created.items() if at > begin}
            if startups := [
                at - created[pod] for pod, at in self.pod_ready.items() if pod in created
            ]:
                yield "startup", statistics.median(startups), "s"
