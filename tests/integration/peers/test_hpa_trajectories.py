"""Imports random HPAs and ScaledObjects, and compares every size of a closed-loop run with that of
the real HPA controller. Both run on a simulated clock, so a seed always gives the same result.

The controller takes minutes to build (contrib/peers hpa), so hpa_trajectories.txt records its
first runs. RECORD=1 rewrites that file. FIRST_SEED and SEEDS select the other runs.
"""
import collections
import contextlib
import itertools
import json
import os
import pathlib
import re
import subprocess

import yaml
from harness.fleet import program, run_regent
from harness.peers import peer
from hpa_workloads import KINDS, SYNCS, Workload

RECORDING = pathlib.Path(__file__).with_name("hpa_trajectories.txt")
RECORDED_SEEDS = range(180)
FIRST_SEED = int(os.environ.get("FIRST_SEED", len(RECORDED_SEEDS)))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("SEEDS", 1000)))


@contextlib.contextmanager
def scaler(path):
    """Yields a function that returns a program's size for a state, and its explanation."""
    with subprocess.Popen(
        [path], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as child:

        def decide(state):
            print(json.dumps(state), file=child.stdin, flush=True)
            size, _, trace = child.stdout.readline().partition("\t")
            return int(size), trace

        yield decide


def closed_loop(workload, decide, first, convert=lambda state: state):
    """Yields each size with its explanation. `first` is added to the first state."""
    for sync in range(SYNCS):
        size, trace = decide({**convert(workload.measure()), **({} if sync else first)})
        yield size, trace
        workload.advance(size)


def hpa_trajectories(seeds):
    with scaler(peer("hpa")) as decide:
        return {
            seed: [
                size
                for size, _ in closed_loop(Workload(seed), decide, {"hpa": Workload(seed).hpa()})
            ]
            for seed in seeds
        }


def find_difference(workload, imported, decide, expected):
    ((key, spec),) = yaml.safe_load(imported)["targets"].items()
    row = {"key": key, "spec": {**spec, "mode": "enforce"}, "desired": workload.replicas}
    for sync, (size, trace) in enumerate(
        closed_loop(workload, decide, {"row": row}, lambda state: workload.report(key, state))
    ):
        if size != expected[sync]:
            return f"{workload.name}: expected {expected[:sync + 1]}, but ended with {trace}{spec}"
    return None


def assert_regent_follows(trajectories):
    """A run may differ only if the import has a note about the original's `behavior`."""
    differences, compared = [], collections.Counter()
    with scaler(program("tests/integration/peers/target_driver")) as decide:
        for seed, expected in trajectories.items():
            workload = Workload(seed)
            result = run_regent(
                "import", "-f", "-", "-o", "targets", stdin=json.dumps(workload.original())
            )
            assert result.code == 0, result
            if not re.search(r"spec\.\S*behavior", result.err):
                differences.append(find_difference(workload, result.out, decide, expected))
                compared[KINDS[seed % len(KINDS)]] += len(set(expected)) > 2
    assert not any(differences), "\n".join(filter(None, differences))
    # Notes must not excuse most runs, and the runs must scale.
    assert all(compared[kind] >= 0.4 * len(trajectories) // len(KINDS) for kind in KINDS), compared


def read_recording():
    """A line has the sizes of one seed, as SIZExSYNCS."""
    return {
        seed: [
            int(size) for size, syncs in re.findall(r"(\d+)x(\d+)", line) for _ in range(int(syncs))
        ]
        for seed, line in zip(RECORDED_SEEDS, RECORDING.read_text().splitlines(), strict=True)
    }


def test_recording_is_that_of_the_real_controller():
    trajectories = hpa_trajectories(RECORDED_SEEDS)
    if os.environ.get("RECORD"):
        RECORDING.write_text(
            "".join(
                " ".join(f"{size}x{len(list(run))}" for size, run in itertools.groupby(sizes))
                + "\n"
                for sizes in trajectories.values()
            )
        )
    assert read_recording() == trajectories


def test_imported_targets_follow_the_recorded_trajectories():
    assert_regent_follows(read_recording())


def test_imported_targets_follow_the_real_controller():
    assert_regent_follows(hpa_trajectories(SEEDS))
