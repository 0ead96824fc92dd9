"""Evaluates PromQL queries with promtool across a rolling update, at a constant load.

Each series that a query selects is exported by pods that are replaced one after another. They
share the load of a counter, or of a gauge in PER_REPLICA. Any other gauge describes a queue, so
each pod of its exporter reports all of it, and the old one overlaps with the new.
"""
import json
import re
import subprocess

PER_REPLICA = re.compile("vllm:.*")
COUNTER = re.compile(r"\b(?:i?rate|increase)\(([\w:]+)")
STRING = r'"(?:[^"\\]|\\.)*"'
SELECTOR = re.compile(rf"\b([a-z]+[_:][\w:]+)\b(?!\s*\()(?:\{{((?:{STRING}|[^}}])*)\}})?")
GROUPING = re.compile(r"\b(by|without|on|ignoring)\s*\([^)]*\)")

REPLICAS, LOAD = 8, 88
STEP_S, SCRAPE_S = 5, 15
START_S, REPLACE_S, OVERLAP_S, END_S = 420, 30, 20, 780
# Pods are scraped at different times, so the load that moves can be seen twice or not at all.
TOLERANCE = 1 / REPLICAS + 1e-6
# The model-server guide lets a pod that left no staleness marker count for 30 s, or REPLACE_S.
UNMARKED_EXCESS = 1 / REPLICAS


def lifetimes(replicas):
    """Returns when each pod starts and stops."""
    starts = [START_S + i * REPLACE_S for i in range(replicas)]
    return [(0, at + OVERLAP_S) for at in starts] + [(at, END_S + 1) for at in starts]


def metric_kind(name, query):
    if name.endswith("_offset"):
        return "queue position"
    if name in COUNTER.findall(query):
        return "replica counter"
    return "replica gauge" if PER_REPLICA.fullmatch(name) else "queue length"


def samples(kind, pods, index, has_markers):
    """Returns one pod's values in promtool's notation."""
    (start, stop), values, total = pods[index], [], 0
    for now in range(0, END_S + 1, STEP_S):
        share = LOAD / sum(first <= now < last for first, last in pods)
        total += share * STEP_S * (start <= now)
        if now < start or (now + index * STEP_S) % SCRAPE_S:
            values.append("_")
        elif now >= stop:
            values.append("stale" if has_markers and now < stop + SCRAPE_S else "_")
        elif kind.startswith("replica"):
            values.append(total if kind == "replica counter" else share)
        else:
            values.append(LOAD * now if kind == "queue position" else LOAD)
    return " ".join(map(str, values))


def input_series(query, has_markers):
    """Returns series that match the query. A regular expression must match its first part."""
    found = {}
    for name, matchers in SELECTOR.findall(GROUPING.sub("", query)):
        labels = [
            f"{label}={value.split('|')[0].removesuffix(chr(34))}\""
            for label, value in re.findall(rf"(\w+)=~?({STRING})", matchers)
        ]
        kind = metric_kind(name, query)
        pods = lifetimes(REPLICAS if kind.startswith("replica") else 1)
        for index in range(len(pods)):
            series = "%s{%s}" % (name, ",".join([*labels, f'instance="{index}"']))
            found[series] = samples(kind, pods, index, has_markers)
    return [{"series": series, "values": values} for series, values in found.items()]


def promtool_test(query, has_markers):
    """Its failure shows the ratio of the query's result to the one before the update."""
    span_s = END_S - START_S
    during = f"({query})[{span_s}s:{STEP_S}s]"
    before = f"scalar(last_over_time(({query})[{SCRAPE_S}s:{STEP_S}s] offset {span_s + STEP_S}s))"
    highest = 1 + TOLERANCE + (0 if has_markers else UNMARKED_EXCESS)
    faults = [
        f"max_over_time({during}) / {before} > {highest}",
        f"min_over_time({during}) / {before} < {1 - TOLERANCE}",
        f"count_over_time({during}) < {span_s // STEP_S}",
        f"absent(vector({before}) > 0)",
    ]
    return {
        "name": f"{'with' if has_markers else 'without'} staleness markers",
        "interval": f"{STEP_S}s",
        "input_series": input_series(query, has_markers),
        "promql_expr_test": [
            {"expr": fault, "eval_time": f"{END_S}s", "exp_samples": []} for fault in faults
        ],
    }


def assert_steady_in_rolling_update(queries, folder):
    """Fails if a result moves by more than a replica's share, or two without staleness markers."""
    assert queries
    tests = [promtool_test(query, markers) for query in set(queries) for markers in (True, False)]
    path = folder / "rolling-update.json"
    path.write_text(json.dumps({"tests": tests}))
    result = subprocess.run(
        ["promtool", "test", "rules", path], capture_output=True, text=True, timeout=300
    )
    assert result.returncode == 0, result.stdout + result.stderr
