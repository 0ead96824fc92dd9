"""Computes the benchmark's rows and its table from the finished phases."""
import math
import statistics

from case import LINE_S
from schedule import SETTLED, SLO_S, WORKERS
from workload import between

SHRINK_S = 1200  # An oversized service must have settled after this time.
RECOVERY_S = 240  # The SLO must be met again after this time plus two start-up times.
LATER_S = 600  # The size is judged again this long after its peak.
REPORTED_S = 120  # A gap in the metrics must be in `regent status` after this time.
TABLE_HEADER = (
    "| Service | Phase | Minutes | Need | First size | Peak | Last size | Replica-hours "
    "| Calls | Failed | p99 | SLO missed |\n" + "|---" * 12 + "|\n"
)


def row(name, value, unit, goal=None, floor=None):
    """Returns the arguments of `row` in contrib/bench. Less is better in every row."""
    bounds = "" if goal is None else f" <= {goal if floor is None else floor:g} {goal:g}"
    return f"{name} {round(value, 2):g} {unit}{bounds}"


def meets_slo(workload, begin, end):
    """Returns whether 99% of the calls of an interval succeeded in time."""
    calls = between(workload.calls, begin, end)
    return sum(not call.ok or call.latency_s > SLO_S for call in calls) <= 0.01 * len(calls)


def missed_s(workload, period):
    starts = range(int(period.begin), int(period.end) - LINE_S + 1, LINE_S)
    return sum(LINE_S for at in starts if not meets_slo(workload, at, at + LINE_S))


def recovery_s(workload, period):
    """Returns the time until the SLO holds in two consecutive minutes, or the whole period."""
    for at in range(math.ceil(period.deployed), int(period.end) - 120, 5):
        if meets_slo(workload, at, at + 60) and meets_slo(workload, at + 60, at + 120):
            return round(at - period.begin)
    return round(period.end - period.begin)


def replica_hours(workload, begin, end):
    return statistics.mean(workload.replicas(begin, end)) * (end - begin) / 3600


def oversized_rows(workload, period):
    most = math.ceil(SETTLED * period.need)
    sizes = between(workload.sizes, period.begin, min(period.end, period.begin + SHRINK_S))
    settled = max((size.time for size in sizes if size.replicas > most), default=period.begin)
    yield row("oversized.size", sizes[-1].replicas, "replicas", goal=most)
    yield row("oversized.duration", round(settled - period.begin), "s")


def overload_rows(workload, period):
    name, sizes = period.phase.name, between(workload.sizes, period.begin, period.end)
    peak = max(sizes, key=lambda size: size.replicas)
    later = between(sizes, peak.time, peak.time + LATER_S)[-1]  # The phase may end earlier.
    allowed_s = round(RECOVERY_S + 2 * statistics.median(workload.startups_s or [0]))
    yield row(f"{name}.recovery", recovery_s(workload, period), "s", goal=allowed_s)
    yield row(f"{name}.peak", peak.replicas / period.need, "x_need", goal=3)
    yield row(f"{name}.later", later.replicas / period.need, "x_need", goal=1.5)


def server_rows(case, scale_outs):
    needless = []
    for period in case.periods:
        name = period.phase.name
        if name == "oversized":
            yield from oversized_rows(case.scaled, period)
        if name in ("step", "release"):
            yield from overload_rows(case.scaled, period)
        if name in ("oversized", "steady", "deployment", "fall"):
            needless.append(sum(period.begin <= at < period.end for at in scale_outs))
            yield row(f"{name}.scale_outs", needless[-1], "decisions")
        if name == "deployment":  # Keeping the surplus containers needs no scale-out.
            before = case.scaled.replicas(0, period.begin)[-1]
            after = case.scaled.replicas(0, period.end)[-1]
            yield row("deployment.growth", after - before, "replicas", goal=0)
    if needless:
        corrections = 1 if case.service.concurrency > WORKERS else 0
        # After the fall, a forecast that is half an hour old can expect the earlier load again.
        yield row(
            "needless_scale_outs",
            sum(needless),
            "decisions",
            goal=corrections,
            floor=corrections + 1,
        )


def twin_rows(case, periods, harm_goal, cost_goal, harm_floor=None):
    """Compares a service with its twin over consecutive periods."""
    if not periods:
        return
    begin, end, twin = periods[0].begin, periods[-1].end, case.service.twin
    failed, twin_failed = (each.summary(begin, end).failed_percent for each in case.workloads)
    cost, twin_cost = (replica_hours(each, begin, end) for each in case.workloads)
    yield row("failed", failed, "%")
    yield row(f"failed_{twin}", twin_failed, "%")
    yield row("harm", failed - twin_failed, "points", goal=harm_goal, floor=harm_floor)
    yield row("cost", cost / twin_cost, f"x_{twin}", goal=cost_goal)


def metric_fault_rows(case, metrics_lost):
    """Judges a service from the onset of its fault to the end of the recovery."""
    for period in case.periods:
        if not period.phase.has_metric_fault:
            continue
        begin, end = period.begin, case.periods[-1].end
        sizes = case.scaled.replicas(begin, end)
        reported = min((at for at in metrics_lost if at > begin), default=period.end)
        # Random arrivals move a healthy service between its need and one replica more.
        yield row("below_need", max(period.need - min(sizes), 0), "replicas", goal=0)
        yield row("above_need", max(sizes) - period.need, "replicas", goal=1)
        yield row("failed", case.scaled.summary(begin, end).failed_percent, "%", goal=0.5)
        yield row("reported", round(reported - begin), "s", goal=REPORTED_S)


def rows(case, scale_outs, metrics_lost):
    """Returns the rows of a case.

    `scale_outs` has the times at which Regent raised its size, and `metrics_lost` those at which
    `regent status` reported its metrics.
    """
    if case.service.has_metric_fault:
        lines = metric_fault_rows(case, metrics_lost)
    elif case.service.has_database:
        saturated = [period for period in case.periods if period.phase.saturated]
        lines = twin_rows(case, saturated, harm_goal=5, cost_goal=2)
    elif case.service.twin:
        # Regent can act one metrics period after the HPA, which costs 1.2 points at the step.
        lines = twin_rows(case, case.periods, harm_goal=0.5, cost_goal=1.15, harm_floor=1.5)
    else:
        lines = server_rows(case, scale_outs)
    return "".join(f"{case.name}.{line}\n" for line in lines)


def table_line(workload, period):
    begin, end = period.begin, period.end
    sizes, calls = workload.replicas(begin, end), workload.summary(begin, end)
    return (
        f"| {workload.name} | {period.phase.name} | {(end - begin) / 60:.1f} | {period.need} "
        f"| {sizes[0]} | {max(sizes)} | {sizes[-1]} | {replica_hours(workload, begin, end):.2f} "
        f"| {calls.ok + calls.failed} | {calls.failed_percent:.2f}% | {calls.p99_s:.2f} s "
        f"| {missed_s(workload, period)} s |\n"
    )


def table(cases):
    """Returns a Markdown table with one line for each workload and phase."""
    return TABLE_HEADER + "".join(
        table_line(workload, period)
        for case in cases
        for period in case.periods
        for workload in case.workloads
    )
