"""Computes the figures and the series of a trial, and the rows and the chart of a run."""
import collections
import itertools
import math
import statistics

import chart
from figures import row
from surge.scenarios import RATE, SLO_S, need
from workload import between

SLO_WINDOW_S = 10
AFTERWARD_S = 30  # No call may fail once an overload has been over for this time.
RULE_REASON = "calls/s arrive"
STEP_PARTS = "step5", "step30", "kubelet", "ingress", "replaced_proxy"

# The highest acceptable values. Each other row is only information.
STEP_BOUNDS = {
    "regent.ordered": 8,
    "regent.slo_after_startup": 20,
    "tries.slo_after_startup": 20,
    "regent.peak_over_need": 1.5,
    "tries.peak_over_need": 1.5,
    "regent.cost_over_hpa": 1.05,
    "circuit.failed_over_regent": 1.5,
}
DATABASE_BOUNDS = {"regent.failed_over_fixed": 1.25, "regent.failed_afterward": 0}
BOUNDS = {
    "step5": STEP_BOUNDS | {"regent.failed_over_hpa": 0.1},
    "step30": STEP_BOUNDS | {"regent.failed_over_oracle": 1.5},
    "outage": {"regent.peak_over_first": 2},
    "database": DATABASE_BOUNDS,
    "database_step": DATABASE_BOUNDS,
    "stall": {"regent.rule_scale_outs": 0, "with_proxy.rule_scale_outs": 0},
    "steady": {"regent.rule_scale_outs": 0},
    "removals": {"plugin.failed": 0},
}
# The twins with which a twin's failed calls and cost are compared, if its part has them.
PEERS = {"regent": ("hpa", "hpa_queue", "oracle", "fixed"), "circuit": ("regent",)}

# A chart shows the twins of one part that have `labels`, in the `seconds` since the step.
StepChart = collections.namedtuple("StepChart", "file heading part labels seconds")
CHART = StepChart(
    file="surge.svg",
    heading="The load triples on real pods: Regent and the Kubernetes HPA",
    part="kubelet",
    labels={"regent": "Regent", "hpa_queue": "HPA, same queue", "hpa": "HPA, no queue"},
    seconds=range(-20, 140, 2),
)


def size_at(trial, at):
    return between(trial.orders, 0, at)[-1].replicas


def is_bad(call):
    return not call.ok or call.latency_s > SLO_S


def slo_met_s(trial):
    """Returns the start of the step's last bad call that ends a window with over 1% of them."""
    calls = between(trial.calls, trial.begin, trial.begin + trial.twin.event_s)
    for call in filter(is_bad, reversed(calls)):
        window = between(calls, call.time - SLO_WINDOW_S, call.time)
        if sum(map(is_bad, window)) > 0.01 * len(window):
            return call.time - trial.begin
    return 0


def step_figures(trial, scale_outs, peak):
    twin, begin, needed = trial.twin, trial.begin, need(trial.twin.load)
    enough = [order.time - begin for order in scale_outs if order.replicas >= 0.8 * needed]
    yield "ordered", min(enough, default=twin.event_s), "s"
    yield "slo_met", (met_s := slo_met_s(trial)), "s"
    startup_s = twin.startup_s
    if scale_outs:
        # A replica that an earlier order has started must not shorten the start-up.
        before = between(trial.orders, 0, scale_outs[0].time)
        old = need(1) + sum(max(b.replicas - a.replicas, 0) for a, b in itertools.pairwise(before))
        if new := sorted(trial.first_served.values())[old:]:
            yield "startup", (startup_s := new[0] - scale_outs[0].time), "s"
    yield "slo_after_startup", met_s - startup_s, "s"
    yield "peak_over_need", peak / needed, "x"
    if twin.after_s:
        sizes = [size_at(trial, begin + second + 0.5) for second in range(twin.duration_s)]
        yield "cost", sum(sizes) / 3600, "replica-hours"
        yield "last_size", sizes[-1], "replicas"


def figures(trial):
    """Yields (name, value, unit). Sizes are the ordered ones, and times count from the event."""
    twin, begin, end = trial.twin, trial.begin, trial.end
    over, first = begin + twin.event_s, size_at(trial, begin)
    changes = [(a, b) for a, b in itertools.pairwise(trial.orders) if begin <= b.time < end]
    scale_outs = [new for old, new in changes if new.replicas > old.replicas]
    peak = max([first, *(order.replicas for order in scale_outs)])
    is_step = twin.part in STEP_PARTS
    calls = trial.summary(begin, over if is_step else end)
    yield "calls", calls.ok + calls.failed, "calls"
    yield "failed", calls.failed, "calls"
    yield "first_size", first, "replicas"
    yield "peak", peak, "replicas"
    if is_step:
        yield from step_figures(trial, scale_outs, peak)
    elif twin.scaler == "regent":
        yield "peak_over_first", peak / first, "x"
        yield "scale_outs", len(scale_outs), "decisions"
        yield "rule_scale_outs", sum(RULE_REASON in each.reason for each in scale_outs), "decisions"
    if twin.after_s > AFTERWARD_S:
        yield "failed_afterward", trial.summary(over + AFTERWARD_S, end).failed, "calls"
    if twin.part == "burst":
        # Random arrivals move a healthy service between its need and one replica more.
        most = max(first, need(1) + 1)
        larger = [s + 1 for s in range(twin.after_s) if size_at(trial, over + s) > most]
        yield "back_after", max(larger, default=0), "s"
    if twin.part == "removals":
        yield "removed", sum(max(a.replicas - b.replicas, 0) for a, b in changes), "containers"


def series(trial):
    """Returns a table of the seconds. Calls count when they begin, and tries when they end."""
    lines = ["second\tcalls\tfailed\tslow\tp99_s\tordered\tserving\ttries"]
    for second in range(min(trial.statuses), math.floor(trial.calls[-1].time - trial.begin) + 1):
        at = trial.begin + second
        calls, summary = between(trial.calls, at, at + 1), trial.summary(at, at + 1)
        tries = ",".join(f"{status}:{n}" for status, n in sorted(trial.statuses[second].items()))
        lines.append(
            f"{second}\t{len(calls)}\t{summary.failed}\t{sum(map(is_bad, calls)) - summary.failed}"
            f"\t{summary.p99_s:.2f}\t{size_at(trial, at + 1)}\t{len(trial.serving[second])}\t{tries}"
        )
    return "\n".join(lines) + "\n"


def orders(trial):
    return "second\treplicas\treason\n" + "".join(
        f"{each.time - trial.begin:.1f}\t{each.replicas}\t{each.reason}\n"
        for each in trial.orders[1:]
    )


def draw_step_chart(layout, trials):
    """Returns a StepChart as SVG. For each twin, it shows the round with the median of failures."""

    def failed(trial):
        return trial.summary(trial.begin, trial.end).failed

    sizes, failures, seconds = [], [], layout.seconds
    for (name, label), color in zip(layout.labels.items(), chart.COLORS):
        rounds = sorted((each for each in trials if each.twin.name == name), key=failed)
        if not rounds:
            continue
        trial = rounds[len(rounds) // 2]
        times = [(second, trial.begin + second) for second in seconds]
        shares = [(s, trial.summary(at, at + seconds.step).failed_percent) for s, at in times]
        sizes.append(chart.Line(label, color, [(s, size_at(trial, at)) for s, at in times]))
        failures.append(chart.Line(f"{label}: {failed(trial):,} calls", color, shares))
    load = trials[0].twin.load
    sizes.append(chart.Line("need", chart.REFERENCE, [(seconds.start, need(1)), (0, need(load))]))
    return chart.draw_chart(
        layout.heading,
        {"Ordered replicas": sizes, "Failed calls (%)": failures},
        [(f"{RATE} calls/s", seconds.start, 0), (f"{load * RATE} calls/s", 0, seconds.stop)],
        {second: f"{second} s" for second in range(0, seconds.stop, 30)},
    )


class Results:
    """The figures of the finished trials."""

    def __init__(self, figures_of=figures, bounds=BOUNDS, step_chart=CHART):
        self.figures_of, self.bounds, self.step_chart = figures_of, bounds, step_chart
        self.values, self.units = collections.defaultdict(list), {}
        self.charted_trials = []

    def add(self, trial):
        if trial.twin.part == self.step_chart.part and trial.twin.name in self.step_chart.labels:
            self.charted_trials.append(trial)
        for name, value, unit in self.figures_of(trial):
            self.values[trial.twin.part, trial.twin.name, name].append(value)
            self.units[name] = unit

    def rounds(self):
        return "".join(
            f"{'.'.join(key)} {' '.join(f'{round(value, 2):g}' for value in values)}\n"
            for key, values in sorted(self.values.items())
        )

    def rows(self):
        """Yields the medians and their ratios. What must never happen is summed over the rounds."""
        for (part, twin, name), values in sorted(self.values.items()):
            bounds, label = self.bounds.get(part, {}), f"{twin}.{name}"
            value = sum(values) if bounds.get(label) == 0 else statistics.median(values)
            yield row(f"{part}.{label}", value, self.units[name], bounds.get(label))
            for peer in PEERS.get(twin, ()) if name in ("failed", "cost") else ():
                if base := statistics.median(self.values.get((part, peer, name), [0])):
                    ratio = f"{label}_over_{peer}"
                    yield row(f"{part}.{ratio}", value / base, "x", bounds.get(ratio))
