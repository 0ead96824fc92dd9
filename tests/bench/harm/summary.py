#!/usr/bin/env python3
"""Runs bench_harm on all cores, and prints `NAME VALUE` lines. Each violation is written as a
scenario file for `regent policy simulate`, and listed on standard error."""
import argparse
import collections
import concurrent.futures
import json
import os
import re
import subprocess
import sys

PROPERTIES = ("harm", "recovery", "trap")
COSTS = ("overshoot", "leftover", "outage")
BATCH = 20
LOSS = 0.005  # A service has a loss if this share of its calls fails beyond the baseline.
# Multiples of the extreme sizes without faults of the scrapes: the default tolerance, and the
# manual's threshold of a surge.
SHRUNK, SURGED = 0.9, 1.5
UNITS_S = {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600}
BIN_S = 10
DELAY_S = 300  # A late metric may cause a peak this long after its event.
EVENT_KINDS = {
    "instance": "broken_replica",
    "cheap_requests": "cheap_flood",
    "refused_requests": "refused_flood",
    "abandoned_requests": "abandoned_flood",
    "background_traffic": "job_with_download",
    "pulse": "job_or_collector",
    "background_cpu": "busy_loop",
}
CPU_SOURCES = {
    "pod_metrics_interval": "cpu_pods",
    "instance_agents": "cpu_agents",
    "cpu_query_delay": "cpu_late",
}


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return list(pool.map(function, items))


def run(command, seed, count, *arguments):
    """Returns the verdict on each service. `command` has the words before the seed."""

    def batch(first):
        selection = [str(seed), str(first), str(min(BATCH, count - first))]
        return subprocess.check_output([*command, *selection, *arguments], text=True)

    texts = in_parallel(batch, range(0, count, BATCH))
    return [json.loads(line) for text in texts for line in text.splitlines()]


def sizes_by_minute(decisions, initial, minutes):
    """Returns the largest size in each minute, from the decisions of `regent policy simulate`."""
    sizes = [initial] * minutes
    for decision in decisions:
        if decision["object"] == "target":
            minute, size = decision["at_s"] // 60, decision["after"]
            sizes[minute:] = [max(sizes[minute], size)] + [size] * (minutes - minute - 1)
    return sizes


def quantile(values, share):
    return sorted(values)[min(int(share * len(values)), len(values) - 1)] if values else 0


def seconds(duration):
    number, unit = re.fullmatch(r"(\d+)(\w+)", duration).groups()
    return int(number) * UNITS_S[unit]


def initial_utilization(verdict):
    service = verdict["scenario"]
    call_s = seconds(service["call_duration"])
    return service["load"] * call_s / service["workers"] / service["instances"]


def event_kind(event, service):
    """Names an event of generator.c or dimensions.c."""
    if "surge" in event:
        return "cold_update" if "warm_up" in service else "warm_update"
    for key, kind in EVENT_KINDS.items():
        if key in event:
            return kind
    if "call_duration" in event:
        is_cheap = seconds(event["call_duration"]) < seconds(service["call_duration"])
        return "cheap_calls" if is_cheap else "expensive_calls"
    if "load" in event and "to" in event:
        if "ramp" in event:
            return "steep_ramp"
        return "step" if seconds(event["to"]) - seconds(event["from"]) > 60 else "burst"
    return "other"


def goal_kind(service):
    if "labels" in service["target"]:
        return "step_rule"
    return next((kind for key, kind in CPU_SOURCES.items() if key in service), "concurrency")


def attribute(verdicts):
    """Returns the cost figures for each goal, and for each kind of passing event. An overshoot
    belongs to the events that began before its peak, and ended at most DELAY_S earlier."""
    groups = collections.defaultdict(list)
    for verdict in verdicts:
        service = verdict["scenario"]
        groups[f"goal.{goal_kind(service)}"].append((verdict["overshoot"], verdict["leftover"]))
        spans = collections.defaultdict(list)
        for event in service["events"]:
            if "to" in event:
                spans[event_kind(event, service)].append(
                    (seconds(event["from"]), seconds(event["to"]))
                )
        for kind, times in spans.items():
            # The peak's time is the start of its bin.
            has_peak = any(a - BIN_S < verdict["peak_at_s"] <= b + DELAY_S for a, b in times)
            has_fault = any(0 <= a - verdict["fault_at_s"] <= DELAY_S for a, _ in times)
            groups[f"event.{kind}"].append(
                (verdict["overshoot"] and has_peak, verdict["leftover"] and has_fault)
            )
    figures = {}
    for name, rows in sorted(groups.items()):
        figures[f"{name}.services"] = len(rows)
        for i, cost in enumerate(("overshoot", "leftover")):
            figures[f"{name}.{cost}"] = 100 * sum(bool(row[i]) for row in rows) / len(rows)
    return figures


def summarize(verdicts):
    def percent(holds):
        return 100 * sum(bool(holds(verdict)) for verdict in verdicts) / len(verdicts)

    def costs(key, low=0, high=float("inf")):
        return [v[key] for v in verdicts if v["served"] and low <= initial_utilization(v) < high]

    figures = {"services": len(verdicts)}
    figures["loss"] = percent(lambda verdict: verdict["excess"] > LOSS)
    figures["loss_against_fixed"] = percent(lambda v: v["failed"][0] - v["failed"][1] > LOSS)
    figures["shrunk"] = percent(lambda verdict: verdict["smallest"] < SHRUNK)
    figures["surged"] = percent(lambda verdict: verdict["largest"] > SURGED)
    for name in PROPERTIES:
        figures[f"{name}.holds"] = percent(lambda verdict, name=name: not verdict[name])
    figures["overshoot"] = percent(lambda verdict: verdict["overshoot"])
    figures["outage"] = percent(lambda verdict: verdict["outage"])
    judged = [verdict for verdict in verdicts if verdict["after_fault"]]
    figures["leftover"] = 100 * sum(bool(v["leftover"]) for v in judged) / max(len(judged), 1)
    figures["leftover.services"] = len(judged)
    figures["replica_hours"] = sum(verdict["replica_hours"] for verdict in verdicts)
    for name, values in (
        ("peak", [verdict["peak"] for verdict in verdicts if verdict["peak"]]),
        ("cost", costs("cost")),
        ("fixed_cost", costs("fixed_cost")),
        ("cost.too_small", costs("cost", low=1)),
        ("cost.right", costs("cost", 0.4, 1)),
        ("cost.too_large", costs("cost", high=0.4)),
    ):
        figures[f"{name}.median"] = quantile(values, 0.5)
        figures[f"{name}.p90"] = quantile(values, 0.9)
        figures[f"{name}.p99"] = quantile(values, 0.99)
    for i, name in enumerate(("regent", "fixed", "hpa")):
        figures[f"failed.{name}"] = 100 * sum(v["failed"][i] for v in verdicts) / len(verdicts)
    figures["excluded.from_cost"] = percent(lambda verdict: not verdict["served"])
    for rule in "rise", "pause", "slow_dependency":
        figures[f"rule.{rule}"] = percent(lambda verdict, rule=rule: verdict[rule])
    return figures | attribute(verdicts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("population", help="see bench_harm.c")
    parser.add_argument("directory", help="for the scenario files")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--services", type=int, default=2000)
    options = parser.parse_args()
    os.makedirs(options.directory, exist_ok=True)
    verdicts = run(
        [options.program, options.population], options.seed, options.services, options.directory
    )
    for verdict in verdicts:
        for name in filter(verdict.get, PROPERTIES + COSTS):
            print(
                f"{options.directory}/{name}-{verdict['name']}.yaml: {verdict[name]}",
                file=sys.stderr,
            )
    for name, value in summarize(verdicts).items():
        print(f"{name} {value:.4g}")


if __name__ == "__main__":
    main()
