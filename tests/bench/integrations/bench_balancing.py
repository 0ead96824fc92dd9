"""Measures the failed calls behind each proxy configuration, beside plain round robin.

One of five replicas has a fault. The script runs the programs in $builddir, and prints the
arguments of `row` in contrib/bench.
"""
import argparse

from harness.balancers import CONFIGURATIONS, compare, start_agent
from harness.fleet import Fleet

# The workers of a replica, and the load as a share of the capacity of all replicas.
CONDITIONS = {"usual": (4, 0.6), "one_worker": (1, 0.6), "busy": (4, 0.9), "overload": (4, 1.5)}
DURATION_S = 45


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=CONFIGURATIONS, default=CONFIGURATIONS)
    parser.add_argument("--conditions", nargs="+", choices=CONDITIONS, default=list(CONDITIONS))
    parser.add_argument("--seed", type=int, default=1, help="the seed of the load")
    options = parser.parse_args()
    fleet = Fleet(1)
    try:
        fleet.start()
        agent = start_agent(fleet)
        for configuration in options.only:
            for condition in options.conditions:
                workers, load = CONDITIONS[condition]
                settings = {"workers": workers, "load": load, "seed": options.seed}
                failed = compare(configuration, fleet, agent, duration_s=DURATION_S, **settings)
                for fault, (generated, plain) in failed.items():
                    name = f"{configuration}.{condition}.{fault}"
                    print(f"{name} {generated:.1f} %\n{name}.plain {plain:.1f} %", flush=True)
    finally:
        fleet.close()


if __name__ == "__main__":
    main()
