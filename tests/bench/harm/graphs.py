#!/usr/bin/env python3
"""Searches random call graphs for one that its declared edges harm.

    graphs.py BUILD DIRECTORY --seed 1              prints `NAME VALUE` lines
    graphs.py BUILD DIRECTORY --seed 1 --table      prints a table by event and trait instead
    graphs.py BUILD DIRECTORY --seed 1 --only 17    prints one graph, with its decisions

Each graph of graph_generator.py gets the same calls under Regent with and without its edges, at a
fixed size, and under the HPA's formula. Each violation of a property is listed on standard error,
and written to DIRECTORY as a scenario file for `regent policy simulate`."""
import argparse
import json
import os
import statistics
import sys

import graph_generator
import shop
import summary

CONTROLLERS = ("edges", "no_edges", "fixed", "hpa")
# Two runs differ by chance once one decision does. A difference is clear beyond these multiples.
MORE_FAILED, MORE_HOURS, HIGHER_PEAK = 1.25, 1.25, 1.5
FEWER_FAILED = 0.9  # This pays for more replicas.
SPARE_REPLICAS = 2  # A peak of a few replicas differs by this many by chance.


def play(build, graph, controller, without=()):
    scenario = shop.without_edges(graph.scenario) if controller == "no_edges" else graph.scenario
    program = "regent" if controller.endswith("edges") else controller
    return shop.run(build, scenario, program, graph.run_seed, without)


def failed_share(run):
    return run["failed"] / max(run["calls"], 1)


def fails_more(run, other, factor):
    share, other_share = failed_share(run), failed_share(other)
    return share > max(factor * other_share, other_share + summary.LOSS)


# Properties. Each describes its violation, or returns "" if it holds, or None if it does not apply.


def loss(_, edges, no_edges):
    """Edges let no more calls fail."""
    if not fails_more(edges, no_edges, MORE_FAILED):
        return ""
    return f"{edges['failed']} of {edges['calls']} calls fail instead of {no_edges['failed']}"


def waste(_, edges, no_edges):
    """Edges cost no more replicas, unless fewer calls fail."""
    if fails_more(no_edges, edges, 1 / FEWER_FAILED):
        return ""
    for name, service in edges["services"].items():
        usual = no_edges["services"][name]["peak"]
        if service["peak"] > HIGHER_PEAK * max(usual, service["need"]) + SPARE_REPLICAS:
            return f"{name} reaches {service['peak']} replicas instead of {usual}"
    if edges["replica_hours"] > MORE_HOURS * no_edges["replica_hours"]:
        return f"{edges['replica_hours']} replica-hours instead of {no_edges['replica_hours']}"
    return ""


def calm_change(graph, edges, no_edges):
    """Edges change no decision before the first event, and none at all in a calm graph."""
    if graph.may_jam:
        return None
    end_s = float("inf") if graph.is_calm else graph.start_s
    changes = [
        {(d["at_s"], d["object"], d["after"]) for d in run["decisions"] if d["at_s"] < end_s}
        for run in (edges, no_edges)
    ]
    if changes[0] == changes[1]:
        return ""
    at_s, name, _ = min(changes[0] ^ changes[1])
    return f"the size of {name} differs at {at_s} s"


def passed_flood(graph, edges, no_edges):
    """Calls that an entry answers by itself buy at most one more replica for all other services."""
    if not graph.flooded or graph.may_jam:
        return None
    peak, usual = (
        sum(s["peak"] for name, s in run["services"].items() if name != graph.flooded.name)
        for run in (edges, no_edges)
    )
    return (
        f"the other services reach {peak} replicas instead of {usual}" if peak > usual + 1 else ""
    )


PROPERTIES = (loss, waste, calm_change, passed_flood)


def judge(build, seed, index):
    """Returns the graph, its run under each controller, and the result of each property."""
    graph = graph_generator.Graph(seed, index)
    verdict = {name: play(build, graph, name) for name in CONTROLLERS}
    for check in PROPERTIES:
        verdict[check.__name__] = check(graph, verdict["edges"], verdict["no_edges"])
    return {"graph": graph, **verdict}


def search(build, seed, count):
    return summary.in_parallel(lambda index: judge(build, seed, index), range(count))


# Reports


def total_peak(run):
    return sum(service["peak"] for service in run["services"].values())


def summarize(verdicts):
    """Returns percentages, except for the count and for the multiples of the run without edges."""
    figures = {"graphs": len(verdicts)}
    for name in CONTROLLERS:
        figures[f"failed.{name}"] = 100 * statistics.fmean(failed_share(v[name]) for v in verdicts)
    for name, cost in ("replica_hours", lambda run: run["replica_hours"]), ("peak", total_peak):
        ratios = [cost(v["edges"]) / cost(v["no_edges"]) for v in verdicts]
        figures[name] = statistics.geometric_mean(ratios)
    shares = {"gain": [fails_more(v["no_edges"], v["edges"], MORE_FAILED) for v in verdicts]}
    for name in (check.__name__ for check in PROPERTIES):
        shares[name] = [bool(v[name]) for v in verdicts if v[name] is not None]
    for name in "fixed", "hpa":
        shares[f"loss_against_{name}"] = [
            fails_more(v["edges"], v[name], MORE_FAILED) for v in verdicts
        ]
    return figures | {name: 100 * statistics.fmean(each or [0]) for name, each in shares.items()}


def print_table(verdicts):
    groups = {"all": verdicts}
    for kind in *graph_generator.EVENTS, *dict(graph_generator.TRAITS):
        name = kind.__name__
        groups[name] = [v for v in verdicts if name in v["graph"].event_names + v["graph"].traits]
    headings = list(summarize(verdicts))
    print(" " * 16, *(f"{heading:>6}" for heading in headings))
    for name, group in groups.items():
        if group:
            cells = (f"{round(n, 2):{max(len(key), 6)}g}" for key, n in summarize(group).items())
            print(f"{name:16}", *cells)


def print_graph(verdict):
    scenario = dict(verdict["graph"].scenario)
    for name, service in scenario.pop("services").items():
        print(f"{name}: {json.dumps(service)}")
    print(json.dumps(scenario))
    for name in CONTROLLERS:
        run = verdict[name]
        peaks = ", ".join(f"{key} {s['peak']}/{s['need']}" for key, s in run["services"].items())
        print(f"\n{name}: {run['failed']} of {run['calls']} calls fail, ", end="")
        print(f"{run['replica_hours']} replica-hours, peak/need: {peaks}")
        for d in run["decisions"]:
            print(f"{d['at_s']:5} s: {d['object']} {d['before']} -> {d['after']}: {d['reason']}")


def write_violations(verdict, directory):
    graph = verdict["graph"]
    scenarios = {"edges": graph.scenario, "no-edges": shop.without_edges(graph.scenario)}
    for name in filter(verdict.get, (check.__name__ for check in PROPERTIES)):
        path = f"{directory}/{name}-{graph.name}.yaml"
        with open(path, "w", encoding="utf-8") as file:
            print(f"# With edges, {verdict[name]}.", file=file)
            print(f"# regent policy simulate {path} --seed {graph.run_seed}", file=file)
            print(json.dumps({"scenarios": scenarios}, indent=2), file=file)
        print(f"{path}: {verdict[name]} ({graph.scenario['about']})", file=sys.stderr)


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("build", help="the folder of the build")
    parser.add_argument("directory", help="for the scenario files")
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--graphs", type=int, default=600)
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--only", type=int, metavar="INDEX")
    options = parser.parse_args()
    os.makedirs(options.directory, exist_ok=True)
    if options.only is None:
        verdicts = search(options.build, options.seed, options.graphs)
    else:
        verdicts = [judge(options.build, options.seed, options.only)]
    for verdict in verdicts:
        write_violations(verdict, options.directory)
    if options.only is not None:
        print_graph(verdicts[0])
    elif options.table:
        print_table(verdicts)
    else:
        for name, value in summarize(verdicts).items():
            print(f"{name} {value:.4g}")


if __name__ == "__main__":
    main()
