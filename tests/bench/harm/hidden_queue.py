#!/usr/bin/env python3
"""Measures the search for a limit behind a hidden queue: the outages that it ends, and the false
limits that it leaves. Prints `NAME VALUE` lines."""
import argparse
import json
import statistics
import subprocess
import tempfile

import summary

OUTAGE = 0.5  # The share of failed calls in the last 30 minutes.
# Its limit lapses after an hour and then each day, and must be found again.
LONG_RUN = {
    **{"duration": "50h", "from": 0, "to": "50h", "instances": 10, "load": 110, "noise": 0.03},
    **{"workers": 4, "call_duration": "200ms", "round_robin": 1, "startup": "45s"},
    **{"timeout": "10s", "max_queue_time": "10s", "scrape_interval": "15s"},
    **{"server_metrics": 1, "hidden_queue": 1, "hidden_drops": 1},
    "target": {"min": 2, "max": 100, "concurrency": 16, "histogram": "request_seconds[60s]"},
}


def print_percent(name, values):
    print(f"{name} {100 * statistics.mean(values):.3g}", flush=True)


def failed_share(regent, scenario):
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        json.dump({"scenarios": {"service": scenario}}, file)
        file.flush()
        output = subprocess.check_output([regent, "policy", "simulate", file.name, "--json"])
    return 1 - json.loads(output)["policies"][0]["good"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="bench_harm")
    parser.add_argument("regent")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--services", type=int, default=150, help="of each population")
    options = parser.parse_args()

    def run(population, count):
        return summary.run([options.program, "--alone", "3", population], options.seed, count)

    # A quarter of the generated services hide their queue, and the others are skipped.
    results = run("hidden_queue", 4 * options.services)
    print("services", len(results))
    print_percent("outages", [result["failed_at_end"] >= OUTAGE for result in results])
    print_percent("failed", [result["failed"] for result in results])
    for noise in 5, 10:
        results = run(f"oversized_{noise}", options.services)
        print_percent(f"false_limits.noise_{noise}", [r["has_measured_limit"] for r in results])
    print_percent("failed_in_50_hours", [failed_share(options.regent, LONG_RUN)])


if __name__ == "__main__":
    main()
