#!/usr/bin/env python3
"""Runs services of the harm benchmark for a simulated week, to find measured limits that ratchet
downward. Prints `NAME VALUE` lines, and lists the suspects on standard error.

Each day has the same cycle of load and the same short fault of a dependency, so the last day
should cost no more than the second, by which an oversized service has shrunk."""
import argparse
import concurrent.futures
import json
import os
import statistics
import subprocess
import sys
import tempfile

import summary

DAYS, DAY_MINUTES = 7, 1440
RATCHET = 1.2  # Twice the tolerance within which a size may rest.


def daily_events(day):
    hour = 24 * day
    return [
        {"from": f"{hour + 4}h", "load": 0.4, "ramp": "8h"},
        {"from": f"{hour + 14}h", "load": 2.5, "ramp": "8h"},
        {"from": f"{hour + 8}h", "to": f"{hour + 8}h3m", "fails": 0.3},
    ]


def growth(regent, scenario):
    """Returns the replica-hours of the last day over those of the second."""
    week = {
        **scenario,
        "duration": f"{24 * DAYS}h",
        "to": f"{24 * DAYS}h",
        "events": [event for day in range(DAYS) for event in daily_events(day)],
    }
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"scenarios": {"week": week}}, file)
        file.flush()
        output = subprocess.check_output([regent, "policy", "simulate", file.name, "--json"])
    decisions = json.loads(output)["policies"][0]["decisions"]
    sizes = summary.sizes_by_minute(decisions, scenario["instances"], DAYS * DAY_MINUTES)
    return sum(sizes[-DAY_MINUTES:]) / sum(sizes[DAY_MINUTES : 2 * DAY_MINUTES])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="bench_harm")
    parser.add_argument("regent")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--services", type=int, default=50)
    options = parser.parse_args()
    services = summary.run([options.program, "containers"], options.seed, options.services)
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        ratios = list(pool.map(lambda each: growth(options.regent, each["scenario"]), services))
    for service, ratio in zip(services, ratios):
        if ratio > RATCHET:
            print(f"{service['name']}: the last day costs {ratio:.2f} times", file=sys.stderr)
    print("growth.median", round(statistics.median(ratios), 3))
    print("growth.max", round(max(ratios), 3))
    print("ratchets", sum(ratio > RATCHET for ratio in ratios))


if __name__ == "__main__":
    main()
