"""The driver of contrib/check: schedules the stages and reports the results."""
import argparse
import collections
import os
import re
import signal
import sys
import threading
import time

import commands
import runner
import size
import stages
from results import SkipList, failure, read_log

# The log lines that explain a failure. The summary repeats them.
CAUSE = re.compile(
    runner.CRASH.pattern + r"|^E  |^(FAIL|FAILED|ERROR) " r"|^\[ +(ERROR|LINE) |error:|undefined"
)

# Often enough for a terminal; a log of an hour gets 240 such lines.
PROGRESS_INTERVAL_S = 15

# The number of commands that the summary lists. BUILD/times.tsv has all of them.
MOST_EXPENSIVE = 20


class Run:
    """One run of a list of stages, with a thread for each of their lanes."""

    def __init__(self, selected, tier):
        self.selected, self.tier = selected, tier
        self.results = {stage.name: [] for stage in selected}
        self.finished = {stage.name: threading.Event() for stage in selected}
        self.start, self.seconds = time.monotonic(), {}
        self.skip_list = SkipList(tier) if tier else None

    def run_stage(self, stage):
        results = self.results[stage.name]
        start = time.monotonic()
        if stage.needs and any(r.failed for r in self.results[stage.needs]):
            results.append(failure("stage", f"not run: {stage.needs} failed"))
        else:
            print_line(f"== {stage.name}: {stage.function.__doc__}")
            try:
                for result in stage.function(self.tier):
                    results.append(result)
                    self.reject_unlisted_skips(stage, result)
                    if result.ends_stage:
                        break
            except Exception as error:  # pylint: disable=broad-except
                results.append(failure("stage", f"aborted: {error}"))
        self.seconds[stage.name] = time.monotonic() - start
        report = [
            f"-- {result.log}\n" + "\n".join(read_log(result.log).splitlines()[-40:])
            for result in results
            if result.failed and result.log
        ]
        report.append(f"== {stage.name}: {outcome(results)} " f"({self.seconds[stage.name]:.0f} s)")
        print_line("\n".join(report))
        self.finished[stage.name].set()

    def reject_unlisted_skips(self, stage, result):
        """In a tier, turns each skip that is not on the list into a failure."""
        for reason, count in collections.Counter(result.skips).items():
            if self.skip_list and not self.skip_list.allows(stage.name, result.name, reason):
                result.skips = [skip for skip in result.skips if skip != reason]
                rejection = failure(result.name, f"skip is not in allowed-skips: {reason}")
                rejection.failed = count
                self.results[stage.name].append(rejection)

    def run_lane(self, lane):
        # Without a tier, the user has named the stage and waits for it.
        if lane == stages.BACKGROUND and self.tier:
            # On Linux the priority is per thread, and child processes inherit it.
            os.nice(19)
        for stage in self.selected:
            if stage.lane != lane:
                continue
            for name in (stage.needs, *stage.after, "peers" if stage.uses_peers else ""):
                if name in self.finished:
                    self.finished[name].wait()
            if not commands.interrupted.is_set():
                self.run_stage(stage)

    def print_progress(self, stop):
        start = time.monotonic()
        while not stop.wait(PROGRESS_INTERVAL_S):
            minutes, seconds = divmod(int(time.monotonic() - start), 60)
            work = [f"{name}: {text()}" for name, text in commands.in_progress.copy().items()]
            print_line(f"   {minutes:02}:{seconds:02}  {'; '.join(work)}")

    def run(self):
        stop = threading.Event()
        progress = threading.Thread(target=self.print_progress, args=[stop], daemon=True)
        progress.start()
        try:
            for lane in {stage.lane for stage in self.selected}:
                threading.Thread(target=self.run_lane, args=[lane], daemon=True).start()
            for event in self.finished.values():
                # A signal that reaches another thread does not end an unlimited wait.
                while not event.wait(1):
                    pass
        except KeyboardInterrupt:
            unfinished = [name for name, event in self.finished.items() if not event.is_set()]
            commands.interrupted.set()
            # The lanes keep the old lists, so the commands that end now are not counted.
            self.results = {name: list(results) for name, results in self.results.items()}
            commands.terminate_descendants(os.getpid())
            for name in unfinished:
                self.results[name].append(failure("stage", "interrupted"))
        stop.set()
        progress.join()

    def print_times(self, rows):
        """Prints the time of each stage and of the most expensive commands, and saves all."""
        timed = [(stage, result) for stage, result in rows if result.wall_s]
        timed.sort(key=lambda row: row[1].cpu_s, reverse=True)
        os.makedirs(commands.BUILD, exist_ok=True)
        with open(f"{commands.BUILD}/times.tsv", "w", encoding="utf-8") as file:
            file.write("wall_s\tcpu_s\tstage\tname\n")
            for stage, result in timed:
                file.write(f"{result.wall_s:.1f}\t{result.cpu_s:.1f}\t{stage}\t{result.name}\n")
        print("\n== time in seconds\n  wall    CPU  stage")
        for stage, wall_s in list(self.seconds.items()):
            cpu_s = sum(result.cpu_s for result in self.results[stage])
            print(f"{wall_s:6.0f} {cpu_s:6.0f}  {stage}")
        cpu_s = sum(result.cpu_s for _, result in rows)
        print(f"{time.monotonic() - self.start:6.0f} {cpu_s:6.0f}  total")
        print(f"\n  wall    CPU  most expensive commands ({file.name} has all)")
        for stage, result in timed[:MOST_EXPENSIVE]:
            print(f"{result.wall_s:6.0f} {result.cpu_s:6.0f}  {stage} {result.name}")

    def print_summary(self):
        """Prints every skip and failure, then the totals. Returns the exit status."""
        rows = [(stage, result) for stage, results in self.results.items() for result in results]
        # --changed has a minute, and the sizes take several seconds to count.
        if "changed" not in self.results:
            build = "quick" if "build-quick" in self.results else "gcc"
            print("\n== size\n" + size.report(commands.TOP, f"{commands.BUILD}/{build}"))
        self.print_times(rows)
        print("\n== summary")
        for stage, result in rows:
            for reason, count in collections.Counter(result.skips).items():
                print(f"SKIPPED {stage} {result.name} ({count}): {reason}")
        for stage, result in rows:
            if result.failed:
                print_failure(stage, result)
        results = [result for _, result in rows]
        print(f"\n{totals(results)}")
        return int(any(result.failed for result in results))


def print_line(text):
    """Prints with a single write, which keeps the line apart from those of other threads."""
    print(text + "\n", end="")


def totals(results):
    return (
        f"{sum(result.passed for result in results)} passed, "
        f"{sum(result.failed for result in results)} failed, "
        f"{sum(len(result.skips) for result in results)} skipped"
    )


def outcome(results):
    has_tests = any(result.passed or result.failed or result.skips for result in results)
    return totals(results) if has_tests else "done"


def print_failure(stage, result):
    label = "FLAKY" if result.flaky else "FAILED"
    error = "passed on retry" if result.flaky else result.error
    for case in [f"::{case}" for case in result.failed_cases] or [""]:
        print(f"{label} {stage} {result.name}{case}" + f": {error}" * bool(error))
    if result.log:
        causes = filter(CAUSE.search, read_log(result.log).splitlines())
        for line in list(causes)[:8]:
            print(f"    {line[:300]}")
        print(f"    log: {result.log}")


def with_prerequisites(names):
    """Returns the named stages and those that they need, in execution order."""
    names = set(names)
    for stage in reversed(stages.STAGES):
        if stage.name in names:
            names.update([stage.needs], ["peers"] * stage.uses_peers)
    return [stage for stage in stages.STAGES if stage.name in names]


def main():
    parser = argparse.ArgumentParser(prog="contrib/check", add_help=False)
    mode = parser.add_mutually_exclusive_group()
    for tier in ("ci", "full", "long"):
        mode.add_argument(f"--{tier}", dest="tier", action="store_const", const=tier, default="")
    for flag in ("--changed", "--coverage", "--list"):
        mode.add_argument(flag, action="store_true")
    parser.add_argument("stages", nargs="*", metavar="STAGE")
    args = parser.parse_args()
    if args.list:
        for stage in stages.STAGES:
            print(f"{stage.name:18}{stage.function.__doc__}")
        return 0
    for name in set(args.stages) - {stage.name for stage in stages.STAGES}:
        parser.error(f"unknown stage {name}: see contrib/check --list")
    # These two options are also the names of their stages.
    names = args.stages + [name for name in ("changed", "coverage") if getattr(args, name)]

    # The flags and jobserver of a calling make must not reach the builds.
    for variable in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL"):
        os.environ.pop(variable, None)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    run = Run(with_prerequisites(names or stages.TIER_STAGES[args.tier]), args.tier)
    run.run()
    status = run.print_summary()
    # After an interrupt, the lanes must not print below the totals.
    sys.stdout.flush()
    os._exit(status)  # pylint: disable=protected-access


if __name__ == "__main__":
    sys.exit(main())
