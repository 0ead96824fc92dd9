"""Measures a surge of CPU on a real kubelet, beside the real HPA and metrics-server.

    clients -> pods of uWSGI <- the HPA, an oracle, or the Helm chart with nodeAgents.cpuCounters

Both autoscalers have a goal of 70% CPU and nothing else. A trial is one round of one twin in
cpu_surge/scenarios.py. As many trials overlap as the node has room for. The script needs root, and
runs the programs in $builddir. It prints the arguments of `row` in contrib/bench, after SIGTERM for
the finished trials. These files in the output directory are kept up to date:

    rows.txt, rounds.txt     the medians, and the values of each round
    cpu-surge.svg            the manual's chart of the part `step5`
    progress.log             the timetable, the use of the CPU, and the clients' longest delay
    TRIAL/series.tsv         the calls and the size in each second since the event
    TRIAL/orders.tsv         each change of the size
    TRIAL/decisions.jsonl    `regent decisions`
    TRIAL/views.jsonl        `regent explain` or the HPA's status, every 10 s
    logs/                    the logs of Kubernetes and of the chart's pods
"""
import asyncio

from cpu_surge.chart import Chart
from cpu_surge.figures import figures
from cpu_surge.scenarios import TWINS
from harness.kubernetes_nodes import GATEWAY
from surge.results import Results, StepChart
from surge.timetable import Timetable, main
from testbed import raise_priority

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
DOWNLOAD_PORT, DOWNLOAD_CHUNK = 9000, bytes(10_000)


class Download(asyncio.Protocol):
    """Answers each request of a pod's job with a chunk."""

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, _):
        self.transport.write(DOWNLOAD_CHUNK)


async def set_up(testbed, twins):
    raise_priority()  # Kubernetes inherits this, and the clients then get more.
    chart = Chart(testbed)
    raise_priority(-15)
    await asyncio.get_running_loop().create_server(Download, GATEWAY, DOWNLOAD_PORT)
    rounds = [
        (twin, index)
        for part in dict.fromkeys(twin.part for twin in twins)
        for index in range(testbed.options.rounds)
        for twin in twins
        if twin.part == part
    ]
    return Timetable(testbed, {"chart": chart}, rounds, Results(figures, BOUNDS, STEP_CHART))


if __name__ == "__main__":
    main(__doc__, set_up, TWINS)
