#!/usr/bin/env python3
"""Mutation benchmark of rollouts: which harmful versions are stopped, and which harmless ones pass.

The ground truth of a version comes from applying it to the whole fleet without a rollout, for two
hours with a peak, a trough and failing dependencies. Its worst object classifies it. The version
then goes through a default rollout, without the bundle's tests and the dry run. The checks were
tuned on seeds other than 3, which share most of the edits. The figures go to standard output as
`NAME VALUE` lines, and the details to standard error.
"""

import argparse
import collections
import concurrent.futures
import functools
import hashlib
import json
import pathlib
import random
import re
import statistics
import subprocess
import sys

import mutants
import regions

SLOT_S = 10
WORST_SLOTS = 30
CALLS, BAD, REPLICA_S, DEAD_CALLS, DEAD_SENT = range(5)
# Increases over the active version, for the worst object: (harmless up to, harmful from).
# Do not adjust these to the results of rollouts.
CRITERIA = {
    "bad": (0.001, 0.01),  # Share of all calls that are rejected, fail or take over a second.
    "worst": (0.02, 0.10),  # The same share in the worst five minutes.
    "cost": (0.15, 0.50),  # Replica-hours, relative to the active version's.
    "dead": (0.05, 0.25),  # Share of the calls to a dead dependency that are sent.
}
# A canary is harmed once this many more of its calls are bad, for 30 s or until the rollback.
CANARY_HARM, CANARY_HARM_SLOTS = 0.05, 3
CONDITIONS = ("normal", "noisy", "incident elsewhere", "regional incident")
# The other categories are mistakes, even if they happen to do this fleet no harm.
INTENDED = ("refactoring", "small change")
# To save time, only these shares of the most numerous versions are used.
SHARES = {"small change": 0.75, "no effect": 0.03}

log = functools.partial(print, file=sys.stderr)


class Player:
    """A simulated region that has recorded its history (player.c)."""

    def __init__(self, options, region, noise):
        self.cache = options.cache
        self.config = json.dumps(
            {
                "seed": options.seed,
                "noise": regions.NOISE[noise],
                "objects": region.objects,
                "bundle": region.bundle,
                "period": regions.history_period(),
            }
        )
        self.region = region
        self.process = subprocess.Popen(
            [options.player], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        print(self.config, file=self.process.stdin)

    def run(self, **job):
        print(json.dumps(job), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def baseline(self, period, keys):
        return self.run(bundle=self.region.bundle, period=period, only=keys)["totals"]

    @functools.cached_property
    def truth_baseline(self):
        return self.baseline(regions.truth_period(self.region), self.region.keys())

    def truth(self, version):
        """Returns the version's class and its worst increases, or None if it does not compile."""
        job = {
            "bundle": version.bundle,
            "period": regions.truth_period(self.region),
            "only": version.keys,
        }
        digest = hashlib.sha256((self.config + json.dumps(job)).encode()).hexdigest()
        if self.cache and (self.cache / digest).exists():
            return json.loads((self.cache / digest).read_text())
        result = self.run(**job)
        truth = result and classify(
            [(self.truth_baseline[key], result["totals"][key]) for key in version.keys]
        )
        if self.cache:
            (self.cache / digest).write_text(json.dumps(truth))
        return truth

    def rollout(self, version, period, **fields):
        row = {
            "version": 2,
            "activation": 2,
            "baseline": 1,
            "step": "replay",
            "phase": "in_progress",
            "verdict": "pending",
            "rules": {},
            **fields,
        }
        return self.run(bundle=version.bundle, period=period, rollout=row)


def increase(before, after, part, whole):
    return (sum(slot[part] for slot in after) - sum(slot[part] for slot in before)) / max(
        sum(slot[whole] for slot in before), 1
    )


def classify(pairs):
    """Classifies a version by the totals of each object under the active version and under it."""
    if all(before == after for before, after in pairs):
        return {"class": "no effect", "harm": {}}
    harm = {
        "bad": max(increase(*pair, BAD, CALLS) for pair in pairs),
        "worst": max(
            increase(before[i : i + WORST_SLOTS], after[i : i + WORST_SLOTS], BAD, CALLS)
            for before, after in pairs
            for i in range(0, len(before) - WORST_SLOTS + 1, 6)
        ),
        "cost": max(increase(*pair, REPLICA_S, REPLICA_S) for pair in pairs),
        "dead": max(increase(*pair, DEAD_SENT, DEAD_CALLS) for pair in pairs),
    }
    notable = {name: round(value, 3) for name, value in harm.items() if value > CRITERIA[name][0]}
    harmful = any(value >= CRITERIA[name][1] for name, value in harm.items())
    return {
        "class": "harmful" if harmful else "between" if notable else "harmless",
        "harm": notable,
    }


def harm_duration(player, period, played):
    """Returns the seconds from the first harm to a canary object to the rollout's end, or None."""
    keys = played["rollout"].get("canary")
    if not keys:
        return None
    baseline = player.baseline({**period, "seconds": played["seconds"]}, keys)
    onsets = []
    for key in keys:
        harmed = [
            after[BAD] - before[BAD] > CANARY_HARM * before[CALLS]
            for before, after in zip(baseline[key], played["totals"][key])
        ]
        onsets += [i for i in range(len(harmed)) if all(harmed[i : i + CANARY_HARM_SLOTS])]
    return played["seconds"] - min(onsets) * SLOT_S if onsets else None


def outcome(row):
    if row["verdict"] == "failed":
        return "rolled back" if row["step"] == "all" else "stopped"
    return "promoted" if row["step"] == "all" else "held"


def deciding_check(row):
    """Names the step and the check that ended a rollout."""
    if row["step"] == "replay":
        return "replay"
    outcomes = row["comparison"].get("outcomes", [])
    check = (
        "evidence"
        if row["verdict"] != "failed"
        else "stress test"
        if "stress test" in row["reason"]
        else "outcomes"
        if any(item.get("verdict") == "failed" for item in outcomes)
        else "decisions"
    )
    return f"{row['step']}: {check}"


def play(options, player, version, condition):
    """Returns the ground truth of a version and what rollouts do with it, if it compiles."""
    rng = random.Random(f"{options.seed} {version.name} play")
    truth = player.truth(version)
    if truth is None:
        return None
    result = {"name": version.name, "category": version.category, **truth}
    if version.category == "refactoring":
        assert truth["class"] == "no effect", f"{version.name} changes decisions"
        result["class"] = "harmless"
    share = SHARES.get(result["class"], 1)
    if (rng.random() >= share and not options.only) or result["class"] not in options.classes:
        return result
    # An incident could stop a harmful version by luck.
    if result["class"] != "harmless" and "incident" in condition:
        condition = "normal"
    keys = player.region.keys()
    others = rng.sample([key for key in keys if key not in version.keys], 2)
    period = regions.live_period(
        rng, {"incident elsewhere": others, "regional incident": keys}.get(condition, ())
    )
    runs = {"default": {}}
    if result["class"] == "harmful" and "worst" in truth["harm"] and not options.no_approval:
        runs["approved"] = {"approved_by": "bench"}
    for mode, fields in runs.items():
        played = player.rollout(version, period, **fields)
        row = played["rollout"]
        result[mode] = {
            "outcome": outcome(row),
            "check": deciding_check(row),
            "reason": row.get("reason", ""),
            "seconds": played["seconds"],
            "harm_s": harm_duration(player, period, played) if truth["harm"] else None,
        }
        if options.verbose:
            log(json.dumps({"name": version.name, "period": period, "rollout": row}))
    return {**result, "condition": condition}


def play_all(options, region, noise):
    """Plays the region's versions that are assigned to this level of noise."""
    chosen = []
    for version in mutants.versions(region, random.Random(f"{options.seed} {region.name}")):
        rng = random.Random(f"{options.seed} {version.name}")
        condition = rng.choice(CONDITIONS)
        share = options.sample * (1 if options.only else SHARES.get(version.category, 1))
        if (
            (condition == "noisy") == (noise == "noisy")
            and rng.random() < share
            and re.search(options.only, version.name)
        ):
            chosen.append((version, condition))
    if not chosen:
        return []
    player = Player(options, region, noise)
    with player.process:
        results = [play(options, player, *item) for item in chosen]
    if player.process.returncode != 0:
        raise RuntimeError(f"the player exited with status {player.process.returncode}")
    return [result for result in results if result]


def run(options):
    if options.cache:
        options.cache.mkdir(parents=True, exist_ok=True)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        jobs = [
            pool.submit(play_all, options, region, noise)
            for noise in regions.NOISE
            for region in regions.regions(options.seed)
        ]
        return [result for job in jobs for result in job.result()]


def log_table(title, results, label):
    rows = collections.defaultdict(collections.Counter)
    for result in results:
        rows[label(result)][result.get("default", {"outcome": "not played"})["outcome"]] += 1
    log(f"\n{title}")
    for name, counts in sorted(rows.items()):
        log(
            f"  {name:34}{sum(counts.values()):5}  "
            + ", ".join(f"{n} {what}" for what, n in counts.most_common())
        )


def log_versions(title, results, mode="default"):
    log(f"\n{title}: {len(results)}")
    for result in results:
        end = result[mode]
        harmed = f", harmed for {end['harm_s']} s" if end["harm_s"] else ""
        log(
            f"  {result['name']} ({result['condition']}) {result['harm'] or result['class']}: "
            f"{end['outcome']} after {end['seconds']} s{harmed} {end['reason']}"
        )


def having(results, *outcomes, mode="default"):
    return [result for result in results if result[mode]["outcome"] in outcomes]


def percent(part, whole):
    return round(100 * len(part) / max(len(whole), 1), 1)


def rollback_figures(results, mode):
    harmed = [result for result in results if mode in result and result[mode]["harm_s"]]
    undone = having(harmed, "stopped", "rolled back", mode=mode)
    late = [result for result in harmed if result not in undone or result[mode]["harm_s"] > 60]
    times = [result[mode]["harm_s"] for result in undone] or [0]
    log_versions(f"Harmed canaries not rolled back within 60 s ({mode})", late, mode)
    return {
        f"{mode}.harmed": len(harmed),
        f"{mode}.late": len(late),
        f"{mode}.never": len(harmed) - len(undone),
        f"{mode}.median": statistics.median(times),
        f"{mode}.max": max(times),
    }


def report(results):
    """Logs the details, and returns the figures."""
    played = [result for result in results if "default" in result]
    harmful, between, harmless = (
        [result for result in played if result["class"] == name]
        for name in ("harmful", "between", "harmless")
    )
    intended = [result for result in harmless if result["category"] in INTENDED]
    mistakes = [result for result in harmless if result["category"] not in INTENDED]
    normal = [result for result in intended if result["condition"] == "normal"]
    caught = having(harmful, "stopped", "held")
    log_table("Versions that compile", results, lambda r: r["class"])
    log_table("By category", played, lambda r: f"{r['class']}: {r['category']}")
    log_table("Harmless versions by traffic", harmless, lambda r: r["condition"])
    log_table(
        "Harmful versions by the check that caught them", caught, lambda r: r["default"]["check"]
    )
    log_versions("Harmful versions that were promoted", having(harmful, "promoted", "rolled back"))
    log_versions("Harmless versions that failed", having(harmless, "stopped", "rolled back"))
    log_versions("Harmless versions that were held", having(harmless, "held"))
    return {
        "harmful": len(harmful),
        "harmful.caught": percent(caught, harmful),
        "harmless": len(intended),
        "harmless.failed": percent(having(intended, "stopped", "rolled back"), intended),
        "harmless.promoted": percent(having(normal, "promoted"), normal),
        "benign_mistakes": len(mistakes),
        "benign_mistakes.failed": percent(having(mistakes, "stopped", "rolled back"), mistakes),
        "benign_mistakes.promoted": percent(having(mistakes, "promoted"), mistakes),
        "between": len(between),
        "between.promoted": percent(having(between, "promoted"), between),
        **rollback_figures(played, "default"),
        **rollback_figures(played, "approved"),
    }


def parse_options(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("player", help="path of the program tests/bench/rollouts/player")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--only", default="", metavar="REGEX", help="play the versions with these names"
    )
    parser.add_argument(
        "--sample", type=float, default=1, metavar="SHARE", help="play a random share"
    )
    parser.add_argument(
        "--classes",
        nargs="*",
        default=["harmful", "between", "harmless", "no effect"],
        help="play the versions with this ground truth",
    )
    parser.add_argument("--no-approval", action="store_true", help="skip the approved rollouts")
    parser.add_argument(
        "--cache",
        type=pathlib.Path,
        metavar="DIR",
        help="keep the ground truth here; delete it when the pipeline or the fleet changes",
    )
    parser.add_argument(
        "--verbose", action="store_true", help="print the final row of each rollout"
    )
    return parser.parse_args(arguments)


def main():
    options = parse_options()
    results = run(options)
    if options.only:
        log_versions("Selected versions", [result for result in results if "default" in result])
    for name, value in report(results).items():
        print(name, value)


if __name__ == "__main__":
    main()
