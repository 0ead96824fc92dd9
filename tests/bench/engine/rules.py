#!/usr/bin/env python3
"""Policies of many rules, and what they are asked.

	rules.py FOLDER		writes there KIND-N.rego and KIND-N.ndjson, rules of
				which each input meets one, and crowd.rego, whose rules ask
				about three documents; rows-N.ndjson, for joins
				and groups; and modules/, a large bundle"""

import json
import pathlib
import random
import sys

INPUTS = 2048
SIZES = (10, 100, 1000, 10000)
ROWS = (1000, 10000)
MODULES, RULES = 1000, 20

draw = random.Random(16)

# What the condition of rule %d is, and a path and a number that meet it.
KINDS = {
    "equality": 'input.path == "/{i:05}"',
    "prefix": 'startswith(input.path, "/{i:05}/")',
    "glob": 'glob.match("/{i:05}/*", ["/"], input.path)',
    "range": "input.n >= {low}\n\tinput.n < {high}",
}


def write_rules(folder, kind, size):
    rules = "".join(f"\ndecision := {i} if {{\n\t{KINDS[kind].format(i=i, low=10 * i, high=10 * i + 9)}\n}}\n"
                    for i in range(size))
    (folder / f"{kind}-{size}.rego").write_text(f"package rules\n{rules}")
    with (folder / f"{kind}-{size}.ndjson").open("w") as out:
        for _ in range(INPUTS):
            i = draw.randrange(size)
            path = f"/{i:05}" + ("" if kind == "equality" else f"/{draw.randrange(10**6):06}")
            print(json.dumps({"path": path, "n": i * 10 + draw.randrange(9)}), file=out)


def write_crowd(folder):
    """A rule for each combination of three documents, in no order."""
    ask = [{"method": f"m{i % 10}", "resource": f"r{i // 10 % 40}", "role": f"o{i // 400}"}
           for i in range(SIZES[-1])]
    draw.shuffle(ask)
    rules = "".join(f"\ndecision := {i} if {{\n" + "".join(
        f'\tinput.{key} == "{v}"\n' for key, v in one.items()) + "}\n" for i, one in enumerate(ask))
    (folder / "crowd.rego").write_text(f"package rules\n{rules}")
    (folder / "crowd.ndjson").write_text("".join(
        json.dumps(one) + "\n" for one in draw.sample(ask, INPUTS)))


def write_rows(folder, size):
    orders = [{"customer": f"c{i}", "n": i} for i in range(size)]
    customers = [{"id": f"c{i}", "name": f"n{i}"} for i in range(size)]
    draw.shuffle(orders)
    draw.shuffle(customers)
    calls = [{"service": f"s{draw.randrange(size // 10)}", "ms": draw.randrange(1000)}
             for _ in range(size)]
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
    write_crowd(folder)
    (folder / "modules").mkdir(exist_ok=True)
    for m in range(MODULES):
        (folder / "modules" / f"m{m}.rego").write_text(
            f"package big.m{m}\n" + "".join(rule(m, i) for i in range(RULES)))


main()
