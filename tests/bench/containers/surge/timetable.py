"""Plays overlapping trials by a timetable, and keeps their results."""
import asyncio
import dataclasses
import selectors
import sys
import time
import traceback

from figures import row
from harness.fleet import write
from harness.open_loop import sleep_until
from surge import results
from surge.scenarios import need
from testbed import Testbed, argument_parser
from trial import Order, Trial

CPU_WEIGHT = 256  # The highest.
SETUP_S = 10  # The least time for the first replicas of a trial to start.
STARTS_S = 10  # For this time after an event, no other trial is set up.
LINE_S, SAVE_S, BATCH_S = 10, 120, 0.015


class BatchingSelector(selectors.EpollSelector):
    """Lets events gather for BATCH_S, because each wakeup costs CPU time."""

    def select(self, timeout=None):
        if timeout != 0:
            time.sleep(BATCH_S)
        return super().select(0)


class Timetable:
    """`rounds` has a twin and the index of its round for each trial, in the order of the events."""

    def __init__(self, testbed, platforms, rounds, finished):
        self.testbed, self.output, self.log = testbed, testbed.output, testbed.log
        self.results, self.trials, self.failed = finished, [], []
        for twin, index in rounds:
            name = f"{twin.part}-{twin.name}-{index + 1}".replace("_", "-")
            seed = f"{testbed.options.seed} {twin.part} {index}"
            warm_up_s = min(twin.warm_up_s, testbed.options.limit)
            folder, platform = f"{self.output}/{name}", platforms[twin.platform]
            self.trials.append(Trial(name, folder, platform, twin, seed, warm_up_s, index))
            self.trials[-1].orders.append(Order(0, need(1), "the first size"))
            platform.add(self.trials[-1])

    def rows(self):
        stall = row("testbed.longest_stall", self.testbed.longest_stall_s, "s")
        return "\n".join([*self.results.rows(), stall, ""])

    async def save(self, trial):
        if trial.calls:
            if trial.twin.scaler == "regent":
                await trial.platform.read_decisions(trial)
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
            await trial.platform.start(trial)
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
        await asyncio.to_thread(trial.platform.close, trial)

    async def run(self):
        at = time.time() + SETUP_S + max(trial.warm_up_s for trial in self.trials)
        for trial in self.trials:
            trial.begin = trial.platform.earliest_begin(trial, at)
            at = trial.begin + trial.twin.slot_s
            times = trial.begin, trial.begin + trial.twin.duration_s
            begin, end = (time.strftime("%T", time.localtime(each)) for each in times)
            self.log(f"{trial.name} is measured from {begin} to {end}")
        await self.testbed.run(list(map(self.play, self.trials)), LINE_S)
        print(self.rows(), end="", flush=True)
        return self.failed


def select_twins(options, twins):
    return [
        dataclasses.replace(
            twin, event_s=min(twin.event_s, options.limit), after_s=min(twin.after_s, options.limit)
        )
        for twin in twins
        if twin.part in options.parts or f"{twin.part}.{twin.name}" in options.parts
    ]


def main(description, set_up, twins, separate_parts=()):
    """Runs a benchmark's command line. The coroutine set_up(testbed, twins) returns its Timetable.
    The `separate_parts` run only if they are named."""
    parts = list(dict.fromkeys(twin.part for twin in twins))
    default_parts = [part for part in parts if part not in separate_parts]
    parser = argument_parser(description)
    parser.add_argument(
        "--parts",
        nargs="+",
        choices=parts + [f"{twin.part}.{twin.name}" for twin in twins],
        default=default_parts,
        metavar="PART[.TWIN]",
        help=f"some of: {', '.join(parts)} (default: {', '.join(default_parts)})",
    )
    parser.add_argument("--rounds", type=int, default=3, help="the trials of each twin")
    parser.add_argument(
        "--limit",
        type=int,
        default=sys.maxsize,
        metavar="SECONDS",
        help="shorten each warm-up, event and recovery to this time, for a quick look",
    )
    options = parser.parse_args()
    testbed = Testbed(options, CPU_WEIGHT)
    with asyncio.Runner(
        loop_factory=lambda: asyncio.SelectorEventLoop(BatchingSelector())
    ) as runner:
        timetable = runner.run(set_up(testbed, select_twins(options, twins)))
        failed = runner.run(timetable.run())
    if failed:
        sys.exit(f"cannot measure {', '.join(failed)}: see {options.output}/progress.log")
