#!/usr/bin/env python3
"""Runs bench_circuit_harm on all cores, and prints `NAME VALUE` lines. Each dependency whose
callers Regent harms is listed on standard error, with its scenario for `regent policy simulate`."""
import argparse
import json
import statistics
import sys

import summary

BREAKERS = ("regent", "gobreaker", "vegas")
CALLS_MIN = 1000  # With fewer calls, chance alone makes a difference of MAX_LOSS.
MAX_LOSS = 3  # percentage points of successful calls


def run(program, seed, count, breakers=BREAKERS):
    """Returns the results of each dependency, without a breaker and with each of `breakers`."""
    return summary.run([program], seed, count, "none", *breakers)


def loss(result, breaker):
    return result["none"]["good"] - result[breaker]["good"]


def is_large(result):
    return result["none"]["calls"] >= CALLS_MIN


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
                f"{json.dumps(result['scenario'])}",
                file=sys.stderr,
            )
    for name, value in summarize(results, options.breakers).items():
        print(f"{name} {value:.4g}")


if __name__ == "__main__":
    main()
