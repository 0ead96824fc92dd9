"""Compares Regent's circuit breaker with its own client without an agent, gobreaker, opossum, a
Vegas limiter and no breaker, on real processes.

    caller (go/caller, node/caller.js) -> dependency (go/dependency)
       `-> regent-agents, each for one or more clients -> regentd

All rounds and contenders of a scenario run at once, and so do as many scenarios as two cores allow.
Each contender has its own caller and dependency, and each run its own region of one controller.
Regent has its default settings and the library's policy. The libraries have their defaults, except
for a reset timeout of 5 s.

The load is open-loop, unless a scenario has `workers`. Each caller prints `ready`, reads the run's
plan as JSON, and prints `PLANNED START END ok|failed|rejected LAST_TRY CLIENT` per call, in seconds
since the start of the fault. A client stands for one process: it has its own connections, breaker
and watch.

Prints the arguments of `row` in contrib/bench, `NAME VALUE UNIT [OPERATOR FLOOR [GOAL]]`, with the
median of the rounds, and the worst round as NAME.worst. Ratios compare the contenders of one run.

Example: tests/lib/py tests/bench/circuits/bench_breakers.py --build build/dev \\
             --scenario hang --duration 30 --timeline
"""
import argparse
import collections
import contextlib
import json
import math
import os
import random
import signal
import statistics
import subprocess
import sys
import time
import typing

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import fleet as fleet_module
from harness import peers
from harness.fleet import SOURCE, Fleet, make_bundle, wait_until

LIBRARIES = ("gobreaker", "opossum")
CONTENDERS = ("regent", "client", *LIBRARIES, "vegas", "none")
RESET_S = 5
PAUSE_S = 0.1  # between the tries of a call
AFTER_S = 30  # of load after a repair, and so the most that last_rejection can show
CLIENTS_AT_ONCE = 60  # Per contender. Three times as many made calls start seconds late.
MAX_LAG_MS = 100  # If calls start later than this, the machine is too busy for valid results.


class Scenario(typing.NamedTuple):
    fault: str  # of go/dependency
    seconds: float
    measures: tuple
    clients: int = 1
    agents: int = 1
    warm_rate: float = 10  # requests/s per client, outside the fault
    rate: float = 10  # the same, during the fault
    timeout_s: float = 1
    tries: int = 1
    is_repaired: bool = False
    instances: int = 1
    faulty_client: int = -1  # Only this client's calls have the fault.
    workers: int = 0  # They make the calls of the fault as fast as they can, each one at a time.
    capacity: float = 50  # requests/s, if the fault is "queue"


DOWN = Scenario(
    "down", 120, ("reached", "last_rejection"), clients=20, warm_rate=2, rate=2, is_repaired=True
)
OVERLOAD = Scenario(
    "queue",
    60,
    ("goodput", "median_latency", "last_loss"),
    warm_rate=25,
    rate=150,
    tries=3,
    is_repaired=True,
)
NEIGHBOR = Scenario("down", 60, ("rejected", "faulty_calls"), clients=2, faulty_client=0)
BLIP = Scenario("down", 0.8, ("last_rejection",), clients=8, is_repaired=True)
JOB = Scenario("queue", 60, ("rejected",), rate=50, workers=600)
SCENARIOS = {
    "hang": Scenario("hang", 120, ("latency", "reached", "last_rejection"), is_repaired=True),
    "down": DOWN._replace(agents=20),
    "down_shared": DOWN._replace(agents=5),
    "errors": Scenario("errors", 600, ("served",)),
    "slow": Scenario("slow", 120, ("served",), timeout_s=10),
    "instance": Scenario("down", 120, ("served",), warm_rate=50, rate=50, instances=5),
    "overload": OVERLOAD,
    "overload_shared": OVERLOAD._replace(
        clients=20, agents=5, capacity=100, warm_rate=2.5, rate=15, tries=1
    ),
    "failing_process": NEIGHBOR,
    "hanging_process": NEIGHBOR._replace(fault="hang"),
    "blip": BLIP,
    "blip_fleet": BLIP._replace(agents=4),
    # The job's calls wait for 12 s.
    "job": JOB._replace(timeout_s=60),
    "job_near_timeout": JOB._replace(timeout_s=15),
    "endpoint": Scenario(
        "endpoint", 80, ("served", "last_rejection"), warm_rate=30, rate=30, is_repaired=True
    ),
}
# The unit of each measure, and the direction in which it is better.
MEASURES = {
    "latency": ("ms", "<="),
    "reached": ("calls", "<="),
    "last_rejection": ("s", "<="),
    "rejected": ("calls", "<="),
    "faulty_calls": ("calls", "<="),
    "served": ("%", ">="),
    "goodput": ("capacity", ">="),
    "median_latency": ("ms", "<="),
    "last_loss": ("s", "<="),
}
BASELINES = {"over_best_library": LIBRARIES} | {f"over_{name}": (name,) for name in CONTENDERS}
FLOORS = {
    "hang.latency.over_best_library": 1.25,
    "hang.reached.over_best_library": 1.25,
    "hang.last_rejection.regent": 6,
    "down.reached.over_best_library": 0.5,
    "down.last_rejection.regent": 6,
    "errors.served.over_none": 0.97,
    "slow.served.regent": 95,
    "instance.served.regent": 99,
    "overload.goodput.regent": 0.9,
    "overload.median_latency.over_vegas": 1,
    "overload.last_loss.regent": 3,
    "overload.goodput.over_best_library": 1.5,
    "overload_shared.goodput.regent": 0.9,
    "down_shared.reached.over_gobreaker": 0.5,
    "failing_process.rejected.regent": 0,
    "failing_process.faulty_calls.over_client": 1.5,
    "hanging_process.rejected.regent": 0,
    "hanging_process.faulty_calls.over_client": 1.5,
    "blip.last_rejection.regent": 1.5,
    "blip_fleet.last_rejection.regent": 1.5,
    "job.rejected.regent": 0,
    "job_near_timeout.rejected.regent": 0,
    "endpoint.served.over_client": 0.97,
    "endpoint.last_rejection.regent": 3,
}

Call = collections.namedtuple("Call", "planned start end result last_try client")


def print_row(name, values, unit, operator, floor=None, goal=None):
    """Prints the median and the worst of `values`. `operator` points to the better side."""
    bounds = [bound for bound in (floor, goal) if bound is not None]
    print(
        f"{name} {statistics.median(values):.5g} {unit}", *([operator, *bounds] if bounds else [])
    )
    if len(values) > 1:
        print(f"{name}.worst {(max if operator == '<=' else min)(values):.5g} {unit}")


def read_lines(path):
    with open(path, encoding="utf-8") as file:
        return file.read().splitlines()


def spawn(stack, argv, output):
    """Starts a process that ends with `stack`. Returns it and the first line of its output."""
    with open(output, "wb") as file:
        process = stack.enter_context(
            subprocess.Popen(
                argv,
                stdin=subprocess.PIPE,
                stdout=file,
                text=True,
                env=os.environ | {"GOMAXPROCS": "1"},
            )
        )
    stack.callback(process.kill)
    return process, wait_until(lambda: read_lines(output), 60, f"{argv} starts")[0]


class Run:
    """One round of one scenario, for all contenders."""

    def __init__(self, fleet, options, name, index):
        self.fleet, self.options, self.name, self.scenario = fleet, options, name, SCENARIOS[name]
        self.region = f"{name.replace('_', '-')}-{index + 1}"
        self.key = f"{self.region}/shop/circuit/payments"
        self.random = random.Random(f"{options.seed} {self.region}")
        self.seconds = min(options.duration, self.scenario.seconds)
        if self.scenario.is_repaired and self.seconds > RESET_S:
            # The rounds spread the repair over one cycle of waiting and probing.
            self.seconds += (
                (index + self.random.random())
                / options.rounds
                * (RESET_S + self.scenario.timeout_s)
            )
        self.end = self.seconds + AFTER_S * self.scenario.is_repaired
        self.plan = self.plan_calls()
        if self.scenario.workers:
            self.plan = [call | {"at": min(call["at"], 0)} for call in self.plan]
        self.start, self.agents, self.callers, self.calls, self.arrivals = None, [], {}, {}, {}

    def plan_calls(self):
        """Returns one call at a random time in each interval of 1 / rate, for each client."""
        phases = (
            (-self.options.warm_up, 0, self.scenario.warm_rate),
            (0, self.seconds, self.scenario.rate),
            (self.seconds, self.end, self.scenario.warm_rate),
        )
        return sorted(
            (
                {
                    "at": round(start + (i + self.random.random()) / rate, 4),
                    "client": client,
                    "draw": round(self.random.random(), 4),
                }
                for start, end, rate in phases
                for client in range(self.scenario.clients)
                for i in range(int((end - start) * rate))
            ),
            key=lambda call: call["at"],
        )

    def start_agents(self, bundle):
        self.fleet.regent_json("bundle", "push", bundle, "--region", self.region)
        self.fleet.regent_json("circuit", "put", self.key, "-", stdin=self.options.spec)
        # The test fixture changes the default of --observe-interval.
        self.agents = [
            self.fleet.agent(f"{self.region}-{i}", self.region, "--observe-interval", "5s", hook=())
            for i in range(self.scenario.agents)
        ]
        for agent in self.agents:
            wait_until(lambda a=agent: a.peek("payments"), 60, f"{agent.name} has the circuit")

    def path(self, contender, suffix):
        return os.path.join(self.fleet.home, f"{self.region}.{contender}.{suffix}")

    def start_callers(self, stack, commands):
        for contender in self.options.contenders:
            if contender == "opossum" and (self.scenario.instances > 1 or self.scenario.workers):
                continue  # Its caller cannot choose an instance, and has no workers.
            self.callers[contender], _ = spawn(
                stack, commands[contender], self.path(contender, "calls")
            )

    def start_load(self, stack, commands, longest):
        self.start = time.time() + self.options.warm_up + self.random.uniform(3, 8)
        if self.scenario.fault == "queue":
            # It needs the most CPU time, so it overlaps as few other scenarios as possible.
            self.start += longest - self.end
        for contender, caller in self.callers.items():
            # Only the first instance has the fault.
            ports = [
                spawn(
                    stack,
                    [
                        *commands["dependency"],
                        f"-fault={self.scenario.fault * (i == 0)}",
                        f"-client={self.scenario.faulty_client}",
                        f"-start={self.start}",
                        f"-duration={self.seconds}",
                        f"-capacity={self.scenario.capacity}",
                    ],
                    self.path(contender, f"arrivals{i or ''}"),
                )[1]
                for i in range(self.scenario.instances)
            ]
            caller.stdin.write(
                json.dumps(
                    {
                        "contender": contender,
                        "start": self.start,
                        "urls": [f"http://127.0.0.1:{port}/" for port in ports],
                        "agents": [f"http://127.0.0.1:{agent.http}" for agent in self.agents]
                        * (self.scenario.clients // self.scenario.agents),
                        "workers": self.scenario.workers,
                        "clients": self.scenario.clients,
                        "timeout": self.scenario.timeout_s,
                        "tries": self.scenario.tries,
                        "pause": PAUSE_S,
                        "reset": RESET_S,
                        "calls": self.plan,
                    }
                )
            )
            caller.stdin.close()

    def finish(self):
        for contender, caller in self.callers.items():
            status = caller.wait(max(self.start + self.end - time.time(), 0) + 60)
            rows = [line.split() for line in read_lines(self.path(contender, "calls"))[1:]]
            assert status == 0 and len(rows) == len(self.plan), f"{self.region}: {contender} failed"
            self.calls[contender] = [
                Call(*map(float, row[:3]), row[3], float(row[4]), int(row[5])) for row in rows
            ]
            self.arrivals[contender] = [
                float(line) for line in read_lines(self.path(contender, "arrivals"))[1:]
            ]
        for agent in self.agents:
            assert agent.is_running(), agent.log_text()
            agent.kill()

    def measure(self, contender):
        """Returns the MEASURES. All but the last rejection and loss cover the time of the fault."""
        calls = [call for call in self.calls[contender] if 0 <= call.planned < self.seconds]
        served = [call for call in calls if call.result == "ok"]
        faulty = self.scenario.faulty_client
        rejected = collections.Counter(
            call.client for call in calls if call.result == "rejected" and call.client != faulty
        )
        return {
            "rejected": max(rejected.values(), default=0),  # of the healthy client that fares worst
            "faulty_calls": sum(c.client == faulty and c.result != "rejected" for c in calls),
            "latency": 1000 * statistics.fmean(call.end - call.start for call in calls),
            "reached": sum(0 <= at < self.seconds for at in self.arrivals[contender]),
            "last_rejection": max(
                [0]
                + [
                    call.end - self.seconds
                    for call in self.calls[contender]
                    if call.result == "rejected"
                ]
            ),
            "last_loss": max(
                [0]
                + [call.end - self.seconds for call in self.calls[contender] if call.result != "ok"]
            ),
            "median_latency": 1000
            * statistics.median([call.end - call.last_try for call in served] or [math.inf]),
            "served": 100 * len(served) / len(calls),
            "goodput": sum(call.end < self.seconds for call in served)
            / self.seconds
            / self.scenario.capacity,
        }

    def lag_ms(self):
        """Returns the 99th percentile of how late calls started, which shows a busy machine."""
        return (
            1000
            * statistics.quantiles(
                (
                    call.start - call.planned
                    for calls in self.calls.values()
                    for call in calls
                    if call.planned < 0 or not self.scenario.workers
                ),
                n=100,
            )[-1]
        )

    def decisions(self):
        """Returns the controller's decisions as (time, text)."""
        result = self.fleet.regent(
            "decisions", "--region", self.region, "--limit", "1000", "--json"
        )
        assert result.code == fleet_module.OK, result
        return [
            (row["time"] / 1e9 - self.start, "controller: " + row.get("reason", ""))
            for row in result.lines()
        ]

    def print_timeline(self, step):
        counts = collections.Counter()
        for contender, calls in self.calls.items():
            counts.update((call.start // step, contender, call.result) for call in calls)
            counts.update((at // step, contender, "reached") for at in self.arrivals[contender])
        columns = ("ok", "failed", "rejected", "reached")
        lines = [
            (
                i * step,
                " |".join(
                    "".join(f"{counts[i, contender, column]:5}" for column in columns)
                    for contender in self.calls
                ),
            )
            for i in range(-1, math.ceil(self.end / step))
        ]
        lines += [(self.seconds, "the fault ends"), *(self.decisions() if self.agents else ())]
        print(
            f"\n{self.region}: {', '.join(columns)} per {step:g} s from "
            f"{time.strftime('%T', time.gmtime(self.start))} UTC",
            " " * 8 + " |".join(f"{contender:>20}" for contender in self.calls),
            *(f"{at:7.1f} {text}" for at, text in sorted(lines)),
            *(agent.log_text() for agent in self.agents[:1]),
            sep="\n",
            file=sys.stderr,
        )


def print_results(name, runs):
    results = [{contender: run.measure(contender) for contender in run.calls} for run in runs]
    for measure in SCENARIOS[name].measures:
        unit, operator = MEASURES[measure]
        for contender in results[0]:
            row = f"{name}.{measure}.{contender}"
            print_row(
                row, [r[contender][measure] for r in results], unit, operator, FLOORS.get(row)
            )
        for baseline, members in BASELINES.items():
            row, others = f"{name}.{measure}.{baseline}", results[0].keys() & members
            if row in FLOORS and others and "regent" in results[0]:
                best = min if operator == "<=" else max
                print_row(
                    row,
                    [
                        r["regent"][measure] / max(best(r[o][measure] for o in others), 1e-9)
                        for r in results
                    ],
                    "x",
                    operator,
                    FLOORS[row],
                )
    print_row(f"{name}.load_lag_p99", [run.lag_ms() for run in runs], "ms", "<=", MAX_LAG_MS)


def prepare_commands(options):
    """Builds or installs the callers and the dependency, and returns their command lines."""
    for name in ("caller", "dependency") if options.compile else ():
        subprocess.run(
            ["go", "build", "-o", fleet_module.program(f"peer_{name}"), f"./{name}"],
            cwd=os.path.join(SOURCE, "tests", "bench", "go"),
            check=True,
        )
    commands = dict.fromkeys(CONTENDERS, [fleet_module.program("peer_caller")])
    if "opossum" in options.contenders:
        subprocess.run([os.path.join(SOURCE, "contrib", "peers"), "node_client"], check=True)
        commands["opossum"] = [
            "env",
            f"NODE_PATH={peers.peer('node-client')}/node_modules",
            "node",
            "--single-threaded",
            os.path.join(HERE, "node", "caller.js"),
        ]
    return commands | {"dependency": [fleet_module.program("peer_dependency")]}


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--scenario", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    add("--contenders", nargs="+", choices=CONTENDERS, default=CONTENDERS)
    add("--duration", type=float, default=math.inf, help="the most seconds that a fault lasts")
    add("--warm-up", type=float, default=35, help="seconds of healthy load (default: 35)")
    add("--rounds", type=int, default=1, help="concurrent runs of each scenario (default: 1)")
    add("--build", default=fleet_module.BUILD, help="the build directory (default: $builddir or .)")
    add(
        "--timeline",
        type=float,
        nargs="?",
        const=5,
        metavar="STEP",
        help="print calls per STEP seconds (default: 5) and decisions on standard error",
    )
    add("--seed", default=random.randrange(10**6), help="repeat the plans of an earlier run")
    add("--spec", default="service: payments", help="the circuit's spec, as YAML")
    add("--bundle", help="a bundle to use instead of tests/lib/data/bundle")
    add(
        "--no-compile",
        dest="compile",
        action="store_false",
        help="use the existing peer_caller and peer_dependency of the build directory",
    )
    return parser.parse_args()


def run_scenarios(names, options, commands):
    with contextlib.closing(Fleet(1)) as fleet, contextlib.ExitStack() as stack:
        runs = [
            Run(fleet, options, name, index) for name in names for index in range(options.rounds)
        ]
        if "regent" in options.contenders:
            fleet.start()
            bundle = options.bundle or make_bundle(os.path.join(fleet.home, "bundle"))
            for run in runs:
                run.start_agents(bundle)
        for run in runs:
            run.start_callers(stack, commands)
        for run in runs:
            run.start_load(stack, commands, max(other.end for other in runs))
        for run in sorted(runs, key=lambda run: run.start + run.end):
            run.finish()
            if options.timeline:
                run.print_timeline(options.timeline)
        assert "regent" not in options.contenders or fleet.find_leader(), fleet.logs()
        for name in names:
            print_results(name, [run for run in runs if run.name == name])


def main():
    options = parse_options()
    fleet_module.BUILD = os.path.abspath(options.build)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    commands = prepare_commands(options)
    print(f"seed {options.seed}", file=sys.stderr)
    batch = []
    for name in sorted(options.scenario, key=lambda name: SCENARIOS[name].clients):
        clients = options.rounds * sum(SCENARIOS[each].clients for each in (*batch, name))
        if batch and clients > CLIENTS_AT_ONCE:
            run_scenarios(batch, options, commands)
            batch = []
        batch.append(name)
    run_scenarios(batch, options, commands)


if __name__ == "__main__":
    main()
