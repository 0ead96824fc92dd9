"""Autoscales stock servers on a real Docker Engine, and a CPU-bound pod beside the real HPA.

    client -> Traefik -> containers <- Docker plugin <- regent-agent <- regentd
       |         `-----------`-> Prometheus <------------------------------|
       `-> pods <- kubelet -> metrics-server -> HPA, and regent-agent <----'

All services run at once, each through its own phases (schedule.py). The script needs root, and
runs the programs in $builddir. It prints the arguments of `row` in contrib/bench, after SIGTERM
for the finished phases. These files in the output directory are kept up to date:

    rows.txt, table.md, SERVICE.svg   the results of the finished phases
    progress.log                      the load, the size and the client's view, every 15 s
    targets.json, status.txt          what was applied, and `regent status`
    decisions.txt, decisions/         `regent decisions`, as text and as JSON
    explain/                          `regent explain target --json`, every 15 s
    logs/, prometheus/                the daemons' logs, and Prometheus's database
"""
import asyncio
import tempfile
import time

import chart
import compose
import figures
import pods
from autoscaler import Autoscaler
from case import LINE_S, Case
from harness import namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import write
from harness.kubelet import KubeletCluster
from schedule import SERVICES, WARM_UP
from testbed import Testbed, argument_parser

CPU_WEIGHT = 32
OBSERVE_S = 3
STAGGER_S = 45  # Between the events of two services, so that few containers start at once.


class Run:
    """The platforms, Regent and the cases of one run."""

    def __init__(self, testbed, cases):
        self.testbed, self.output, self.cases = testbed, testbed.output, cases
        self.services = [case.service for case in cases]
        self.platforms, self.autoscaler, self.begin = [], None, time.time()

    def unfinished(self):
        return [case for case in self.cases if not case.is_finished]

    async def start(self):
        logs, cluster = self.testbed.logs, None
        engine = DockerEngine(logs).start()
        compose.start_traefik(logs)
        compose.start_prometheus(self.services, f"{self.output}/prometheus", logs)
        project = compose.ComposeProject(engine)
        self.platforms.append(project)
        if any(service.server == "pod" for service in self.services):
            cluster = KubeletCluster(tempfile.mkdtemp(prefix="cluster-"), logs).start()
            cluster.start_metrics_server()
            namespace = pods.Namespace(cluster)
            self.platforms.append(namespace)
        for case in self.cases:
            await case.start(namespace if case.service.server == "pod" else project)
            self.testbed.log(f"started {case.name}")
        self.autoscaler = Autoscaler(self.output, engine, project.file, cluster)
        self.observe()

    def observe(self):
        for platform in self.platforms:
            platform.observe()
        for case in self.cases:
            case.demands.append(case.demand())

    async def repeat(self, interval_s, function):
        """Calls a function in a thread at a fixed rate, until all cases have finished."""
        while self.unfinished():
            await asyncio.gather(asyncio.to_thread(function), asyncio.sleep(interval_s))

    def log_progress(self):
        for case in self.unfinished():
            for line in case.progress_lines():
                self.testbed.log(line)

    def write_results(self):
        """Writes the rows, the table and the charts, and returns the rows."""
        rows = ""
        for case in self.cases:
            if case.periods:
                scale_outs = self.autoscaler.scale_outs(case.service, case.scaled.sizes[0].replicas)
                rows += figures.rows(case, scale_outs, self.autoscaler.metrics_lost[case.name])
                write(self.output, f"{case.name}.svg", chart.draw(case))
        cores = namespaces.cpu_time_s() / (time.time() - self.begin)
        rows += figures.row("testbed.cpu", cores, "cores") + "\n"
        rows += figures.row("testbed.longest_stall", self.testbed.longest_stall_s, "s") + "\n"
        write(self.output, "rows.txt", rows)
        write(self.output, "table.md", figures.table(self.cases))
        return rows

    async def play(self):
        await asyncio.sleep(60 * WARM_UP.minutes)
        await asyncio.to_thread(self.autoscaler.apply, self.services, self.testbed.options.targets)
        await asyncio.gather(
            *(case.play(STAGGER_S * index) for index, case in enumerate(self.cases)),
            self.repeat(
                LINE_S, lambda: self.autoscaler.record(c.service for c in self.unfinished())
            ),
            self.repeat(60, self.write_results),
        )

    async def run(self):
        await self.start()
        work = [
            self.play(),
            self.repeat(OBSERVE_S, self.observe),
            self.repeat(LINE_S, self.log_progress),
            *(case.send_load(self.testbed.options.seed) for case in self.cases),
        ]
        await self.testbed.run(work, LINE_S)
        print(self.write_results(), end="", flush=True)


def main():
    parser = argument_parser(__doc__)
    for flag, names in (
        ("--services", [service.name for service in SERVICES]),
        ("--phases", sorted({phase.name for service in SERVICES for phase in service.phases})),
    ):
        text = f"run only some of: {', '.join(names)}"
        parser.add_argument(
            flag, nargs="+", choices=names, default=names, metavar="NAME", help=text
        )
    parser.add_argument("--targets", metavar="FILE", help="use this manifest, and not regent init")
    options = parser.parse_args()
    cases = [
        Case(service, phases)
        for service in SERVICES
        if service.name in options.services
        and (phases := [phase for phase in service.phases if phase.name in options.phases])
    ]
    if not cases:
        parser.error("none of the services has one of the phases")
    asyncio.run(Run(Testbed(options, CPU_WEIGHT), cases).run())


if __name__ == "__main__":
    main()
