#!/usr/bin/env python3
"""Generates the table in policies/README.md that compares the library's policies across the
bundled scenarios.

	builddir=build/mine tests/system/cli/policy_table.py [--write]

--write updates the README. test_simulate.py checks that it is current.
"""
import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
README = os.path.join(TOP, "policies", "README.md")
SCENARIOS = os.path.join(TOP, "policies", "scenarios", "troubles.yaml")
REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
TABLE = re.compile(r"^\| scenario \|.*?\n\n", re.M | re.S)

TRACKED = {"tracked": {"*": {"request_rate": 17.5, "cpu": 0.7, "latency_ms": 800}}}
ALL_DAY = {"time_zone": "UTC", "from": 0, "to": 24}
# One column per bundle: scaling package, circuit package and data.
BUNDLES = {
    "scaling": ("scaling", "circuit_breaker", {}),
    "tracking": ("tracking", "circuit_breaker", TRACKED),
    "latency_slo": (
        "latency_slo",
        "circuit_breaker",
        {
            "slo": {"*": {"objective": 0.99}},
            "regent": {"targets": {"*": {"window": "1h", "short_window": "1m"}}},
        },
    ),
    "business_hours": (
        "business_hours",
        "circuit_breaker",
        {**TRACKED, "thresholds": {"business_hours": ALL_DAY}},
    ),
    "recovery": (
        "tracking",
        "recovery",
        {**TRACKED, "regent": {"circuits": {"*": {"ramp_step_duration": "10s"}}}},
    ),
}


def simulate(bundle, scenarios=SCENARIOS):
    """Simulates a file of scenarios with a value of BUNDLES. Returns {scenario: figures}."""
    scaling, circuit, data = bundle
    with tempfile.TemporaryDirectory() as folder:
        for part in {"lib", "tracking", "circuit_breaker", scaling, circuit}:
            shutil.copytree(os.path.join(TOP, "policies", part), os.path.join(folder, part))
        for file, value in (
            ("data.json", data),
            (
                ".manifest",
                {"roots": [""], "metadata": {"regent": {"scaling": scaling, "circuit": circuit}}},
            ),
        ):
            with open(os.path.join(folder, file), "w", encoding="utf-8") as out:
                json.dump(value, out)
        done = subprocess.run(
            [REGENT, "policy", "simulate", scenarios, folder, "--json"],
            capture_output=True,
            text=True,
            check=False,
        )
    if done.returncode != 0:
        sys.exit(done.stderr)
    return {
        line["scenario"]: line["policies"][0] for line in map(json.loads, done.stdout.splitlines())
    }


def table():
    """Returns the Markdown table of success rates and replica-hours per scenario."""
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        columns = list(pool.map(simulate, BUNDLES.values()))
    lines = [["scenario", *(f"`{name}`" for name in BUNDLES)], ["--"] * (len(BUNDLES) + 1)]
    for scenario in columns[0]:
        cells = (column[scenario] for column in columns)
        lines.append(
            [
                scenario,
                *(f"{100 * cell['good']:.0f}%, {cell['replica_hours']:.1f}" for cell in cells),
            ]
        )
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def written():
    """Returns the text of the README."""
    with open(README, encoding="utf-8") as file:
        return file.read()


if __name__ == "__main__":
    generated = table()
    print(generated, end="")
    if "--write" in sys.argv:
        text = TABLE.sub(lambda _: generated + "\n", written())
        with open(README, "w", encoding="utf-8") as readme:
            readme.write(text)
