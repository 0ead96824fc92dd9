#!/usr/bin/env python3
"""Generates large policies and their inputs for the rule index, join and compiler benchmarks.

    generate_rules.py FOLDER

    KIND-N.rego, KIND-N.ndjson        N rules; each input matches one
    multi_key.rego, multi_key.ndjson  rules that compare three input fields
    rows-N.ndjson                     input for joins and grouping
    modules/                          a large bundle
"""

import json
import pathlib
import random
import sys

INPUTS = 2048
SIZES = (10, 100, 1000, 10000)
ROWS = (1000, 10000)
MODULES, RULES = 1000, 20

rng = random.Random(16)

# The condition of rule `i`, for each kind of index.
KINDS = {
    "equality": 'input.path == "/{i:05}"',
    "prefix": 'startswith(input.path, "/{i:05}/")',
    "glob": 'glob.match("/{i:05}/*", ["/"], input.path)',
    "range": "input.n >= {low}\n\tinput.n < {high}",
}


def write_rules(folder, kind, size):
    rules = "".join(
        f"\ndecision := {i} if {{\n\t{KINDS[kind].format(i=i, low=10 * i, high=10 * i + 9)}\n}}\n"
        for i in range(size)
    )
    (folder / f"{kind}-{size}.rego").write_text(f"package rules\n{rules}")
    with (folder / f"{kind}-{size}.ndjson").open("w") as out:
        for _ in range(INPUTS):
            i = rng.randrange(size)
            path = f"/{i:05}" + ("" if kind == "equality" else f"/{rng.randrange(10**6):06}")
            print(json.dumps({"path": path, "n": i * 10 + rng.randrange(9)}), file=out)


def write_multi_key(folder):
    """Writes one rule for each combination of three input fields, in random order."""
    requests = [
        {"method": f"m{i % 10}", "resource": f"r{i // 10 % 40}", "role": f"o{i // 400}"}
        for i in range(SIZES[-1])
    ]
    rng.shuffle(requests)
    rules = "".join(
        f"\ndecision := {i} if {{\n"
        + "".join(f'\tinput.{key} == "{v}"\n' for key, v in request.items())
        + "}\n"
        for i, request in enumerate(requests)
    )
    (folder / "multi_key.rego").write_text(f"package rules\n{rules}")
    (folder / "multi_key.ndjson").write_text(
        "".join(json.dumps(request) + "\n" for request in rng.sample(requests, INPUTS))
    )


def write_rows(folder, size):
    orders = [{"customer": f"c{i}", "n": i} for i in range(size)]
    customers = [{"id": f"c{i}", "name": f"n{i}"} for i in range(size)]
    rng.shuffle(orders)
    rng.shuffle(customers)
    calls = [
        {"service": f"s{rng.randrange(size // 10)}", "ms": rng.randrange(1000)} for _ in range(size)
    ]
    rows = {"orders": orders, "customers": customers, "calls": calls}
    (folder / f"rows-{size}.ndjson").write_text(json.dumps(rows) + "\n")


def rule(module, i):
    if i % 2 == 0:
        return f"""
p{i} contains x if {{
	input.kind == "k{i}"
	some x in input.list
	x > {module}
	not data.limits[x][{i}]
}}
"""
    return f"""
p{i} := n if {{
	startswith(input.name, "m{module}-")
	n := count([x | some x in input.list; x.size >= {i}])
}} else := {i}
"""


def main():
    folder = pathlib.Path(sys.argv[1])
    for kind in KINDS:
        for size in SIZES:
            write_rules(folder, kind, size)
    for size in ROWS:
        write_rows(folder, size)
    write_multi_key(folder)
    (folder / "modules").mkdir(exist_ok=True)
    for m in range(MODULES):
        (folder / "modules" / f"m{m}.rego").write_text(
            f"package big.m{m}\n" + "".join(rule(m, i) for i in range(RULES))
        )


main()
