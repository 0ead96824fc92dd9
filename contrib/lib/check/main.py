"""The driver of contrib/check: schedules the stages and reports the results."""
import argparse
import collections
import os
import re
import signal
import sys
import threading
import time

import size
import stages
from results import SkipList, failure, read_log

# The log lines that explain a failure. The summary repeats them.
CAUSE = re.compile(
    stages.CRASH.pattern + r"|^E  |^(FAIL|FAILED|ERROR) " r"|^\[ +(ERROR|LINE) |error:|undefined"
)

# Often enough for a terminal; a log of an hour gets 240 such lines.
PROGRESS_INTERVAL_S = 15


class Run:
    """One run of a list of stages, in a foreground and a background lane."""

    def __init__(self, selected, options):
        self.selected, self.options = selected, options
        self.results = {stage.name: [] for stage in selected}
        self.finished = {stage.name: threading.Event() for stage in selected}
        self.seconds = {}
        self.skip_list = SkipList() if options.ci else None

    def run_stage(self, stage):
        results = self.results[stage.name]
        if stage.needs:
            self.finished[stage.needs].wait()
        start = time.monotonic()
        if stage.needs and any(r.failed for r in self.results[stage.needs]):
            results.append(failure("stage", f"not run: {stage.needs} failed"))
        else:
            print(f"== {stage.name}: {stage.function.__doc__}")
            try:
                for result in stage.function(self.options):
                    results.append(result)
                    self.reject_unlisted_skips(stage, result)
            except Exception as error:  # pylint: disable=broad-except
                results.append(failure("stage", f"aborted: {error}"))
        self.seconds[stage.name] = time.monotonic() - start
        report = [
            f"-- {result.log}\n" + "\n".join(read_log(result.log).splitlines()[-40:])
            for result in results
            if result.failed and result.log
        ]
        report.append(f"== {stage.name}: {outcome(results)} " f"({self.seconds[stage.name]:.0f} s)")
        print("\n".join(report))
        self.finished[stage.name].set()

    def reject_unlisted_skips(self, stage, result):
        """Under --ci, turns each skip that is not on the list into a failure."""
        for reason, count in collections.Counter(result.skips).items():
            if self.skip_list and not self.skip_list.allows(stage.name, result.name, reason):
                result.skips = [skip for skip in result.skips if skip != reason]
                rejection = failure(result.name, f"skip is not in allowed-skips: {reason}")
                rejection.failed = count
                self.results[stage.name].append(rejection)

    def run_background_lane(self):
        # On Linux the priority is per thread, and child processes inherit it.
        os.nice(19)
        # The tests can start sooner if the first build has all CPUs to itself.
        if "build" in self.finished:
            self.finished["build"].wait()
        for stage in self.selected:
            if stage.background:
                self.run_stage(stage)

    def print_progress(self, stop):
        start = time.monotonic()
        while not stop.wait(PROGRESS_INTERVAL_S):
            minutes, seconds = divmod(int(time.monotonic() - start), 60)
            commands = [stages.progress(*item) for item in stages.running.copy().items()]
            # A single write keeps the line apart from those of other threads.
            print(f"   {minutes:02}:{seconds:02}  {'; '.join(commands)}\n", end="")

    def run(self):
        stop = threading.Event()
        progress = threading.Thread(target=self.print_progress, args=[stop], daemon=True)
        progress.start()
        background = threading.Thread(target=self.run_background_lane, daemon=True)
        background.start()
        try:
            for stage in self.selected:
                if not stage.background:
                    self.run_stage(stage)
            background.join()
        except KeyboardInterrupt:
            unfinished = [name for name, event in self.finished.items() if not event.is_set()]
            stages.interrupted.set()
            stages.terminate_descendants(os.getpid())
            for name in unfinished:
                self.results[name].append(failure("stage", "interrupted"))
        stop.set()
        progress.join()

    def print_summary(self):
        """Prints every skip and failure, then the totals. Returns the exit status."""
        rows = [(stage, result) for stage, results in self.results.items() for result in results]
        build = "quick" if "build-quick" in self.results else "gcc"
        print("\n== size\n" + size.report(stages.TOP, f"{stages.BUILD}/{build}"))
        print("\n== summary")
        for stage, seconds in list(self.seconds.items()):
            print(f"{seconds:6.0f} s  {stage}")
        for stage, result in rows:
            for reason, count in collections.Counter(result.skips).items():
                print(f"SKIPPED {stage} {result.name} ({count}): {reason}")
        for stage, result in rows:
            if result.failed:
                print_failure(stage, result)
        results = [result for _, result in rows]
        print(f"\n{totals(results)}")
        return int(any(result.failed for result in results))


def totals(results):
    return (
        f"{sum(result.passed for result in results)} passed, "
        f"{sum(result.failed for result in results)} failed, "
        f"{sum(len(result.skips) for result in results)} skipped"
    )


def outcome(results):
    return totals(results) if results else "done"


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
    for flag in ("--ci", "--long", "--coverage", "--list"):
        mode.add_argument(flag, action="store_true")
    parser.add_argument("stages", nargs="*", metavar="STAGE")
    args = parser.parse_args()
    if args.list:
        for stage in stages.STAGES:
            print(f"{stage.name:18}{stage.function.__doc__}")
        return 0
    for name in set(args.stages) - {stage.name for stage in stages.STAGES}:
        parser.error(f"unknown stage {name}: see contrib/check --list")
    names = args.stages + ["coverage"] * args.coverage or (
        stages.LONG_STAGES if args.long else stages.CI_STAGES if args.ci else stages.DEFAULT_STAGES
    )

    # The flags and jobserver of a calling make must not reach the builds.
    for variable in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL"):
        os.environ.pop(variable, None)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    run = Run(with_prerequisites(names), stages.Options(ci=args.ci or args.long, long=args.long))
    run.run()
    status = run.print_summary()
    # After an interrupt, the background lane must not print below the totals.
    sys.stdout.flush()
    os._exit(status)  # pylint: disable=protected-access


if __name__ == "__main__":
    sys.exit(main())
