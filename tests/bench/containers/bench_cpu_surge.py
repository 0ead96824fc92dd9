"""Measures a surge of CPU on a real kubelet, beside the real HPA and metrics-server.

    clients -> pods of uWSGI <- the HPA, an oracle, or the Helm chart with nodeAgents.cpuCounters

Both autoscalers have a goal of 70% CPU and nothing else. A trial is one round of one twin in
cpu_surge/scenarios.py. As many trials overlap as the node has room for. The script needs root, and
runs the programs in $builddir. It prints the arguments of `row` in contrib/bench, after SIGTERM for
the finished trials. These files in the output directory are kept up to date:

    rows.txt, rounds.txt     the medians, and the values of each round
    cpu-surge.svg            the README's chart of the part `step5`
    progress.log             the timetable, the use of the CPU, and the clients' longest delay
    TRIAL/series.tsv         the calls and the size in each second since the event
    TRIAL/orders.tsv         each change of the size
    TRIAL/decisions.jsonl    `regent decisions`
    TRIAL/views.jsonl        `regent explain` or the HPA's status, every 10 s
    logs/                    the logs of Kubernetes and of the chart's pods
"""
import asyncio
import contextlib
import json

from cpu_surge.chart import Chart
from cpu_surge.scenarios import TWINS
from cpu_surge.trial import SURGE_REASON, Trial
from harness.fleet import OK, run_regent, write
from harness.kubernetes_nodes import GATEWAY
from surge.results import Results, StepChart
from surge.runner import Runner, main, raise_priority

# The highest acceptable values. Each other row is only information.
STEP_BOUNDS = {"regent.doubled": 10, "regent.peak_over_need": 1.7, "regent.cost_over_hpa": 1.15}
BOUNDS = {
    "step5": STEP_BOUNDS | {"regent.failed_over_hpa": 0.25},
    "step30": STEP_BOUNDS | {"regent.failed_over_oracle": 1.5},
    **{twin.part: {"regent.cost_over_hpa": 1.1} for twin in TWINS if twin.load == 1},
}
STEP_CHART = StepChart(
    file="cpu-surge.svg",
    heading="The load on CPU-bound pods triples: Regent and the Kubernetes HPA",
    part="step5",
    labels={"regent": "Regent", "hpa": "HPA"},
    seconds=range(-20, 240, 2),
)
CLOSE_S = 30  # The pods of a trial are gone this long after its end.
WARMING_PODS = 9  # This room is kept for the trials whose event has not begun.
DOWNLOAD_PORT, DOWNLOAD_CHUNK = 9000, bytes(10_000)


class Download(asyncio.Protocol):
    """Answers each request of a pod's job with a chunk."""

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, _):
        self.transport.write(DOWNLOAD_CHUNK)


class Testbed(Runner):
    """The node with the chart, and the trials."""

    def __init__(self, options, twins):
        super().__init__(options, Results(Trial.figures, BOUNDS, STEP_CHART))
        raise_priority()  # Kubernetes inherits this, and the clients then get more.
        self.chart = Chart(f"{self.output}/logs")
        self.platforms = {"chart": self.chart}
        raise_priority(-15)
        parts = dict.fromkeys(twin.part for twin in twins)
        self.trials = [
            Trial(self, twin, index)
            for part in parts
            for index in range(options.rounds)
            for twin in twins
            if twin.part == part
        ]

    def earliest_begin(self, trial, at):
        def needed_room(begin):
            others = [each for each in self.trials if each.begin < begin < free_at(each)]
            return trial.twin.room + sum(each.twin.room for each in others)

        def free_at(other):
            return other.begin + other.twin.event_s + CLOSE_S

        while needed_room(at) > self.chart.pods_max - WARMING_PODS:
            at += trial.twin.slot_s
        return at

    async def regent(self, *args):
        result = await asyncio.to_thread(run_regent, *args, "--socket", self.chart.admin_socket)
        assert result.code == OK, result
        return result.out

    async def read_decisions(self, trial):
        text = await self.regent("decisions", "--target", trial.key, "--limit=10000", "--json")
        write(trial.folder, "decisions.jsonl", text)
        trial.surges = sum(
            SURGE_REASON in each["reason"] and each["desired"] > each["before"]
            for each in map(json.loads, text.splitlines())
        )
        self.chart.cluster.save_pod_logs("regent")

    async def run(self):
        server = await asyncio.get_running_loop().create_server(Download, GATEWAY, DOWNLOAD_PORT)
        with contextlib.closing(server):  # `async with` would wait for the pods' connections.
            await super().run()


if __name__ == "__main__":
    main(__doc__, Testbed, TWINS)
