#!/usr/bin/env python3
"""Runs bench_circuit_harm on all cores, and prints `NAME VALUE` lines. Each dependency whose
callers Regent harms is listed on standard error, with its scenario and its traits.
`bench_circuit_harm SEED INDEX 0 regent` prints the seconds of one."""
import argparse
import json
import math
import statistics
import sys

import summary

BREAKERS = ("regent", "client", "gobreaker", "vegas")
CALLS_MIN = 1000  # With fewer calls, chance alone makes a difference of MAX_LOSS.
MAX_LOSS = 3  # percentage points of successful calls


def run(program, seed, count, breakers=BREAKERS):
    """Returns the results of each dependency, without a breaker and with each of `breakers`."""
    return summary.run([program], seed, count, "none", *breakers)


def loss(result, breaker):
    return result["none"]["good"] - result[breaker]["good"]


def is_large(result):
    return result["none"]["calls"] >= CALLS_MIN


def process_loss(result):
    """Returns the most points of its calls that one process loses through the agent and the fleet.
    Three standard deviations of the difference are put down to chance."""
    losses = [0]
    for none, alone, regent in zip(*(result[n]["processes"] for n in ("none", "client", "regent"))):
        lost = alone["ok"] - regent["ok"] - 3 * math.sqrt(alone["failed"] + regent["failed"])
        losses.append(100 * lost / max(none["ok"] + none["failed"], alone["ok"], 1))
    return max(losses)


def compare_with_client(results):
    """Returns figures that compare each process with the same client without an agent."""
    losses = [process_loss(result) for result in results if is_large(result)]
    # In these, the first process has a fault of its own.
    pairs = [
        (result["regent"]["processes"], result["client"]["processes"])
        for result in results
        if result["scenario"]["about"] == "process"
    ]
    return {
        "each_process.holds": 100 * statistics.fmean(each <= MAX_LOSS for each in losses),
        "each_process.worst_loss": max(losses),
        "healthy_process.rejected": sum(
            process["rejected"]
            for regent, _ in pairs
            for process in regent[1:]
            if not process["failed"]
        ),
        "faulty_process.over_client": max(
            (regent[0]["failed"] / max(alone[0]["failed"], 1) for regent, alone in pairs), default=0
        ),
    }


def summarize(results, breakers):
    large = list(filter(is_large, results))
    groups = {"all": large, "small": [r for r in results if not is_large(r)]}
    for result in large:
        groups.setdefault(result["scenario"]["about"], []).append(result)
    figures = {"dependencies": len(large)}
    for name in breakers:
        figures[f"holds.{name}"] = 100 * statistics.fmean(loss(r, name) <= MAX_LOSS for r in large)
        figures[f"worst_loss.{name}"] = max(loss(r, name) for r in large)
    for group, members in groups.items():
        for name in ("none", *breakers) if members else ():
            figures[f"good.{group}.{name}"] = statistics.fmean(r[name]["good"] for r in members)
    if {"regent", "client"} <= set(breakers):
        figures |= compare_with_client(results)
    return figures


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--dependencies", type=int, default=2000)
    parser.add_argument("--breakers", nargs="+", default=BREAKERS)
    options = parser.parse_args()
    results = run(options.program, options.seed, options.dependencies, options.breakers)
    for index, result in enumerate(results):
        if "regent" in result and is_large(result) and loss(result, "regent") > MAX_LOSS:
            print(
                f"dependency {index} loses {loss(result, 'regent'):.1f} points: "
                f"{json.dumps(result['scenario'])} {json.dumps(result['traits'])}",
                file=sys.stderr,
            )
    for name, value in summarize(results, options.breakers).items():
        print(f"{name} {value:.4g}")


if __name__ == "__main__":
    main()
