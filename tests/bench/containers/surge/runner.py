"""Plays overlapping trials by a timetable, and keeps their results."""
import argparse
import asyncio
import concurrent.futures
import contextlib
import dataclasses
import gc
import os
import resource
import selectors
import signal
import sys
import time
import traceback

from figures import row
from harness import namespaces
from harness.fleet import write
from surge import results
from surge.scalers import sleep_until

CPU_WEIGHT = 256  # The highest. Other work on the machine must not look like overload.
SETUP_S = 10  # The least time for the first replicas of a trial to start.
STARTS_S = 10  # For this time after an event, no other trial is set up.
LINE_S, SAVE_S, BATCH_S = 10, 120, 0.015


class BatchingSelector(selectors.EpollSelector):
    """Lets events gather for BATCH_S, because each wakeup costs CPU time."""

    def select(self, timeout=None):
        if timeout != 0:
            time.sleep(BATCH_S)
        return super().select(0)


def raise_priority(nice=-10):
    """Keeps starts of containers from delaying this process, and those that it starts later."""
    for thread in os.listdir("/proc/self/task"):
        os.setpriority(os.PRIO_PROCESS, int(thread), nice)


class Runner:
    """The base of a testbed, which adds `trials` and read_decisions()."""

    def __init__(self, options, finished):
        self.options, self.output, self.results = options, options.output, finished
        self.trials, self.failed, self.longest_stall_s = [], [], 0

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
                await self.read_decisions(trial)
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
                layout = self.results.step_chart
                svg = results.draw_step_chart(layout, self.results.charted_trials)
                write(self.output, layout.file, svg)
            self.log(f"{trial.name} has finished")
        except Exception:
            self.failed.append(trial.name)
            self.log(f"{trial.name} has failed: {traceback.format_exc()}")
        await asyncio.to_thread(trial.close)

    def earliest_begin(self, _trial, at):
        """Returns the first time from `at` on at which the platform has room for a trial."""
        return at

    async def run(self):
        at = time.time() + SETUP_S + max(trial.warm_up_s for trial in self.trials)
        for trial in self.trials:
            trial.begin = self.earliest_begin(trial, at)
            at = trial.begin + trial.twin.slot_s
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


def select_twins(options, twins):
    return [
        dataclasses.replace(
            twin, event_s=min(twin.event_s, options.limit), after_s=min(twin.after_s, options.limit)
        )
        for twin in twins
        if twin.part in options.parts or f"{twin.part}.{twin.name}" in options.parts
    ]


def main(description, testbed_class, twins, separate_parts=()):
    """Runs a benchmark's command line. The `separate_parts` run only if they are named."""
    parts = list(dict.fromkeys(twin.part for twin in twins))
    default_parts = [part for part in parts if part not in separate_parts]
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("output", type=os.path.abspath, help="a new directory for the results")
    parser.add_argument(
        "--parts",
        nargs="+",
        choices=parts + [f"{twin.part}.{twin.name}" for twin in twins],
        default=default_parts,
        metavar="PART[.TWIN]",
        help=f"some of: {', '.join(parts)} (default: {', '.join(default_parts)})",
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
    testbed = testbed_class(options, select_twins(options, twins))
    with asyncio.Runner(
        loop_factory=lambda: asyncio.SelectorEventLoop(BatchingSelector())
    ) as runner:
        runner.run(testbed.run())
    if testbed.failed:
        sys.exit(f"cannot measure {', '.join(testbed.failed)}: see {options.output}/progress.log")
