"""Measures what a sudden load costs, with uWSGI behind HAProxy on a real Docker Engine and kubelet.

    clients -> HAProxy -> containers or pods <- regent-agent <- regentd
                  `-----------------------------^

A trial is one round of one twin in surge/scenarios.py. The trials overlap, but their events come
one after another, so that few containers start at once. The script needs root, and runs the
programs in $builddir. It prints the arguments of `row` in contrib/bench, after SIGTERM for the
finished trials. These files in the output directory are kept up to date:

    rows.txt, rounds.txt     the medians, and the values of each round
    surge.svg                the README's chart of the part `kubelet`
    progress.log             the timetable, the use of the CPU, and the clients' longest delay
    TRIAL/series.tsv         the calls and the size in each second since the event
    TRIAL/orders.tsv         each change of the size, with its reason
    TRIAL/*.jsonl            `regent decisions`, and `regent explain` every 10 s
    logs/                    the daemons' logs
"""
import argparse
import asyncio
import concurrent.futures
import contextlib
import dataclasses
import gc
import json
import os
import pathlib
import resource
import selectors
import signal
import sys
import time
import traceback

from autoscaler import AGENT_FLAGS, REGION, read_targets
from compose import PROJECT
from figures import row
from harness import namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import OK, Fleet, run_regent, wait_until, write
from harness.kubelet import PODS_CPU_WEIGHT
from schedule import WORKERS
from surge import proxy, results, scenarios
from surge.platforms import PLATFORMS, project_arguments
from surge.scalers import read_decisions, sleep_until
from surge.trial import Trial

CPU_WEIGHT = 64  # Other work on the machine must not look like overload.
SETUP_S = 10  # The least time for the first replicas of a trial to start.
STARTS_S = 10  # For this time after an event, no other trial is set up.
# These settings of the private network namespace save CPU time. In particular, Docker reads all
# tracked connections whenever a container ends.
NETWORK_SETTINGS = {
    "bridge/bridge-nf-call-iptables": b"0",
    "ipv6/conf/default/disable_ipv6": b"1",
    "netfilter/nf_conntrack_tcp_timeout_close": b"1",
    "netfilter/nf_conntrack_tcp_timeout_time_wait": b"1",
}
LINE_S, SAVE_S, BATCH_S = 10, 120, 0.015


class BatchingSelector(selectors.EpollSelector):
    """Lets events gather for BATCH_S, because each wakeup costs CPU time."""

    def select(self, timeout=None):
        if timeout != 0:
            time.sleep(BATCH_S)
        return super().select(0)


class Testbed:
    """The platforms, Regent with default settings, and the trials."""

    def __init__(self, options, twins):
        self.options, self.output = options, options.output
        self.results, self.failed, self.longest_stall_s = results.Results(), [], 0
        for setting, value in NETWORK_SETTINGS.items():
            with contextlib.suppress(FileNotFoundError):
                pathlib.Path("/proc/sys/net", setting).write_bytes(value)
        engine = DockerEngine(f"{self.output}/logs").start("--iptables=false", "--log-driver=none")
        self.platforms = {
            name: PLATFORMS[name](engine) for name in sorted({twin.platform for twin in twins})
        }
        # Starts of containers must not delay the clients, proxies, running replicas or Regent.
        for thread in os.listdir("/proc/self/task"):
            os.setpriority(os.PRIO_PROCESS, int(thread), -10)
        next(namespaces.CGROUPS.glob("*/docker/cpu.shares")).write_text(str(1024 * PODS_CPU_WEIGHT))
        self.trials = [Trial(self, twin, i) for i in range(options.rounds) for twin in twins]
        self.fleet = Fleet(1, "--db-max-size", "1GiB")
        self.fleet.controllers[1].log = f"{self.output}/logs/regentd.log"
        self.fleet.start()
        plugin = engine.plugin_program()
        for name in {trial.agent for trial in self.trials}:
            self.start_agent(name, plugin)
        assert run_regent("init", project := f"{self.output}/{PROJECT}").code == OK
        (self.proposed,) = read_targets(f"{project}/targets.yaml").values()

    def start_agent(self, name, plugin):
        flags = ["--config", f"{self.output}/{name}.yaml", *AGENT_FLAGS]
        for platform in self.platforms.values():
            flags += platform.agent_flags()
        agent = self.fleet.agent(name, REGION, *flags, hook=(), start=False)
        trials = [
            each for each in self.trials if (each.agent, each.twin.scaler) == (name, "regent")
        ]
        command = [plugin, *project_arguments(trials)]
        config = {
            "plugins": [{"name": "docker", "command": command, "namespaces": [PROJECT]}],
            "sources": {"scrape": [each for trial in trials for each in proxy.scrapes(trial)]},
        }
        write(self.output, f"{name}.yaml", json.dumps(config, indent=2))
        agent.log = f"{self.output}/logs/{name}.log"
        wait_until(agent.start().feed, 30, agent.log_text)

    def target(self, trial):
        """Returns the target of `regent init`, with the changes that the tutorial asks for."""
        return self.proposed | {
            "mode": "enforce",
            "max": scenarios.REPLICAS_MAX,
            "concurrency": WORKERS,
            "slo": {"p99_latency": f"{scenarios.SLO_S}s"},
            "actuator": {"agent": trial.agent, **trial.platform.actuator(trial.name)},
        }

    async def regent(self, *args):
        result = await asyncio.to_thread(self.fleet.controllers[1].regent, *args)
        assert result.code == OK, result
        return result.out

    def log(self, line):
        with open(f"{self.output}/progress.log", "a", encoding="utf-8") as file:
            print(time.strftime("%T"), line, file=file)

    async def log_load(self):
        """Logs the use of the CPU and the clients' stalls, which show a busy machine."""
        while True:
            begin, cpu_s, stall_s = time.monotonic(), namespaces.cpu_time_s(), 0
            while (before := time.monotonic()) < begin + LINE_S:
                await asyncio.sleep(0.1)
                stall_s = max(stall_s, time.monotonic() - before - 0.1)
            self.longest_stall_s = max(self.longest_stall_s, stall_s)
            self.log(f"cores={(namespaces.cpu_time_s() - cpu_s) / LINE_S:.2f} stall={stall_s:.2f}")
            gc.freeze()  # A collection that visits all recorded calls would stall the clients.

    def rows(self):
        stall = row("testbed.longest_stall", self.longest_stall_s, "s")
        return "\n".join([*self.results.rows(), stall, ""])

    async def save(self, trial):
        if trial.calls:
            if trial.twin.scaler == "regent":
                await read_decisions(trial)
            write(trial.folder, "series.tsv", results.series(trial))
            write(trial.folder, "orders.tsv", results.orders(trial))

    def setup_time(self, trial):
        at = trial.begin - trial.warm_up_s - SETUP_S
        for other in reversed(self.trials):
            if other.twin.load > 1 and other.begin - 2 < at < other.begin + STARTS_S:
                at = other.begin - 2
        return at

    async def play(self, trial):
        """Plays a trial. If it cannot be measured, the others still go on."""
        await sleep_until(self.setup_time(trial))
        try:
            playing = asyncio.create_task(trial.play())
            while not playing.done():
                await asyncio.wait([playing], timeout=SAVE_S)
                await self.save(trial)
            await playing
            self.results.add(trial)
            write(self.output, "rows.txt", self.rows())
            write(self.output, "rounds.txt", self.results.rounds())
            if trial in self.results.charted_trials:
                write(self.output, "surge.svg", results.step_chart(self.results.charted_trials))
            self.log(f"{trial.name} has finished")
        except Exception:
            self.failed.append(trial.name)
            self.log(f"{trial.name} has failed: {traceback.format_exc()}")
        await asyncio.to_thread(trial.close)

    async def run(self):
        at = time.time() + SETUP_S + max(trial.warm_up_s for trial in self.trials)
        for trial in self.trials:
            trial.begin, at = at, at + trial.twin.slot_s
            times = trial.begin, trial.begin + trial.twin.duration_s
            begin, end = (time.strftime("%T", time.localtime(each)) for each in times)
            self.log(f"{trial.name} is measured from {begin} to {end}")
        loop = asyncio.get_running_loop()
        loop.set_default_executor(concurrent.futures.ThreadPoolExecutor(4 + len(self.trials)))
        logger = asyncio.create_task(self.log_load())
        trials = asyncio.gather(*map(self.play, self.trials))
        loop.add_signal_handler(signal.SIGTERM, trials.cancel)
        with contextlib.suppress(asyncio.CancelledError):
            await trials
        logger.cancel()
        print(self.rows(), end="", flush=True)


def select_twins(options):
    return [
        dataclasses.replace(
            twin, event_s=min(twin.event_s, options.limit), after_s=min(twin.after_s, options.limit)
        )
        for twin in scenarios.TWINS
        if twin.part in options.parts or f"{twin.part}.{twin.name}" in options.parts
    ]


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("output", type=os.path.abspath, help="a new directory for the results")
    parser.add_argument(
        "--parts",
        nargs="+",
        choices=scenarios.PARTS + [f"{twin.part}.{twin.name}" for twin in scenarios.TWINS],
        default=[part for part in scenarios.PARTS if part not in scenarios.SEPARATE_PARTS],
        metavar="PART[.TWIN]",
        help=f"some of: {', '.join(scenarios.PARTS)} (default: all but the last two)",
    )
    parser.add_argument("--rounds", type=int, default=3, help="the trials of each twin")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the load")
    parser.add_argument(
        "--limit",
        type=int,
        default=sys.maxsize,
        metavar="SECONDS",
        help="shorten each warm-up, event and recovery to this time, for a quick look",
    )
    options = parser.parse_args()
    if os.path.exists(options.output):
        parser.error(f"{options.output} exists already")
    namespaces.enter(CPU_WEIGHT)
    os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
    os.makedirs(f"{options.output}/logs")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    testbed = Testbed(options, select_twins(options))
    with asyncio.Runner(
        loop_factory=lambda: asyncio.SelectorEventLoop(BatchingSelector())
    ) as runner:
        runner.run(testbed.run())
    if testbed.failed:
        sys.exit(f"cannot measure {', '.join(testbed.failed)}: see {options.output}/progress.log")


if __name__ == "__main__":
    main()
