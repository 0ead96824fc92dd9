"""Scales five real services that call one another, through a sudden load and a slow leaf.

    load -> HAProxy -> gunicorn -> HAProxy -> gunicorn ... <- pools of regent-agent <- regentd

shop.py has the services and the events. A trial plays one event under one controller, on a shop of
its own, in namespaces of its own. All trials of an event and a round get the same calls.

    regent           Regent with its default settings, and each service's callees in `depends_on`
    regent-no-edges  the same without `depends_on`
    hpa              the HPA's formula on busy workers, applied by overrides
    oracle           overrides that order each true need at the moment of the event

Standard output has a table of the medians. DIR gets that table, the rows for contrib/bench, and a
folder for each trial. There, timeline.txt has each change of a size with its reason. A round takes
13 minutes on two idle cores. The script needs root, and runs the programs in $builddir.

At the default rate, the pools are so small that about 2% of the calls are slow under the slow leaf,
even with the oracle. To see when the SLO is met there, use --events leaf --rate 40 --jobs 2.
"""
import argparse
import concurrent.futures
import json
import pathlib
import shutil
import subprocess
import sys
import time

import results
from harness import namespaces
from harness.fleet import write
from pools import OBSERVE_S, STARTUP_S, Pools
from shop import EVENTS

# The load runs for this long before the event. The HPA needs three of its periods. In this order,
# no two trials of the step begin their event together.
WARM_UP_S = {"regent": 100, "oracle": 10, "regent-no-edges": 100, "hpa": 45}
# The trials that run at once. At 20 calls/s, a shop uses a third of a core, and at three times
# that load, two thirds. Half of the former goes to the pools' hook.
JOBS = {"step": 2, "leaf": 4}
CPU_WEIGHT = 10  # Like `nice -n -10`, so that a busy machine does not delay the calls.
# A trial on a busy machine is repeated. Late calls would be a surge of their own. A lack of CPU time
# shows sooner in the mean start-up, which otherwise ends with the agent's next observation.
LATE_MAX_S, STARTUP_MAX_S = 0.5, STARTUP_S + OBSERVE_S + 2
TRIES = 3


def play_trial(options):
    namespaces.enter(CPU_WEIGHT)  # Every process ends with the script.
    (event,), (controller,) = options.events, options.controllers
    pools = Pools(options.folder, event, controller, options.rate, options.seed)
    write(options.folder, "record.json", json.dumps(pools.run(WARM_UP_S[controller])))


def run_trial(options, event, controller, seed):
    """Plays a trial in another process, and returns its figures."""
    folder = options.folder / f"{event}.{controller}.{seed}"
    flags = f"--events={event}", f"--controllers={controller}", f"--seed={seed}"
    for _ in range(TRIES):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        argv = sys.executable, __file__, folder, "--trial", f"--rate={options.rate}", *flags
        subprocess.run(argv, check=True)
        record = results.Record(**json.loads((folder / "record.json").read_text()))
        figures = record.figures()
        if figures["late"] <= LATE_MAX_S and figures["startup"] <= STARTUP_MAX_S:
            write(folder, "timeline.txt", record.timeline())
            print(f"{folder.name}\n{record.timeline()}", file=sys.stderr, flush=True)
            return figures
        why = "the load was {late:.1f} s late, and replicas started in {startup:.0f} s"
        print(f"{folder.name} is rejected: {why.format(**figures)}", file=sys.stderr)
    sys.exit("the machine is too busy")


def run_round(options, event, seed):
    """Returns the figures of each controller."""
    begin = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(options.jobs or JOBS[event]) as threads:
        trials = list(
            threads.map(lambda each: run_trial(options, event, each, seed), options.controllers)
        )
    took_s, cpu_s = time.monotonic() - begin, sum(figures["cpu"] for figures in trials)
    print(f"{event}.{seed} took {took_s:.0f} s, and {cpu_s:.0f} s of CPU time", file=sys.stderr)
    return dict(zip(options.controllers, trials))


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument("folder", type=pathlib.Path, metavar="DIR", help="for the results")
    parser.add_argument("--events", nargs="+", choices=EVENTS, default=list(EVENTS))
    parser.add_argument("--controllers", nargs="+", choices=WARM_UP_S, default=list(WARM_UP_S))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seed", type=int, default=1, help="of the first round")
    parser.add_argument("--rate", type=int, default=20, help="calls/s before the event")
    parser.add_argument("--jobs", type=int, help="trials at once; the default suits 20 calls/s")
    parser.add_argument("--trial", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.trial:
        play_trial(options)
        return
    trials = {(event, each): [] for event in options.events for each in options.controllers}
    for seed in range(options.seed, options.seed + options.rounds):
        for event in options.events:
            for controller, figures in run_round(options, event, seed).items():
                trials[event, controller].append(figures)
    write(options.folder, "rows", "".join(f"{row}\n" for row in results.rows(trials)))
    write(options.folder, "table.md", results.table(trials))
    print(results.table(trials), end="")


if __name__ == "__main__":
    main()
