#!/usr/bin/env python3
"""Prints the figures of the modeled shop (shop.py) as a Markdown table.

    shop_table.py BUILD FIRST_SEED

Each figure is the median of six seeds. Their events begin at different times between two ticks.
"""

import statistics
import sys

import shop

SEEDS = 6
EVENTS = {
    "The load triples": shop.step,
    "The catalog is four times as slow": shop.slower_leaf,
    "The database serves 62% of its calls": shop.slow_database,
    "The same, with three tries at every level": lambda **keys: shop.slow_database(tries=3, **keys),
}
CONTROLLERS = {
    "Regent": ("regent", lambda scenario: scenario),
    "Regent without edges": ("regent", shop.without_edges),
    "The HPA's formula": ("hpa", lambda scenario: scenario),
    "Oracle": ("oracle", lambda scenario: scenario),
}
COLUMNS = {
    "Failed calls": ("{:,.0f}", lambda run: run["failed"]),
    "SLO met after, s": ("{:.0f}", lambda run: run["slo_met_s"]),
    "Frontend's peak": ("{:.0f}", lambda run: run["services"]["frontend"]["peak"]),
    "Highest peak over need": (
        "{:.1f}",
        lambda run: max(s["peak"] / s["need"] for s in run["services"].values()),
    ),
    "Replica-hours": ("{:.2f}", lambda run: run["replica_hours"]),
}


def main(build, first_seed):
    print("| Event | Controller |", " | ".join(COLUMNS), "|")
    print("| -- | -- |" + " -: |" * len(COLUMNS))
    for event, make in EVENTS.items():
        for name, (controller, change) in CONTROLLERS.items():
            runs = [
                shop.run(build, change(make(**{"from": f"{150 + 3 * i % 10}s"})), controller, seed)
                for i, seed in enumerate(range(int(first_seed), int(first_seed) + SEEDS))
            ]
            cells = [form.format(statistics.median(map(of, runs))) for form, of in COLUMNS.values()]
            print("|", " | ".join([event, name, *cells]), "|", flush=True)
            event = ""


if __name__ == "__main__":
    main(*sys.argv[1:])
