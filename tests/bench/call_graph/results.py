"""Computes the figures and the timeline of a trial, and the table and the rows of a run."""
import collections
import dataclasses
import math
import statistics

from shop import ENTRY, EVENT_S, RECOVERY_S, SERVICES

END_S = EVENT_S + RECOVERY_S
INSTANT_S = 1e-6
SLO_WINDOW_S, SLO_BAD_SHARE, SLO_BAD_CALLS = 10, 0.02, 2

# The title and the unit of each figure. Those without a title are not in the table.
FIGURES = {
    "failed": ("Failed calls", "calls"),
    "slo_met": ("SLO met after, s", "s"),
    "peak_over_need": ("Highest peak over need", "x"),
    "replica_hours": ("Replica-hours", "h"),
    "startup": ("Start-up, s", "s"),
    "late": ("Load late by, s", "s"),
    "calls": (None, "calls"),
    "cpu": (None, "s"),
}
WORST_OF_ROUNDS = "late", "replay_differs"


@dataclasses.dataclass
class Record:
    """The result of Pools.run(). Its times are seconds since the start of the event."""

    first: dict
    needs: dict
    orders: dict
    samples: dict
    calls: list
    late_s: float
    replays: bool | None
    cpu_s: float

    def size(self, name, at):
        """Returns the size that was ordered, which includes the replicas that are starting."""
        earlier = [size for time, size, _ in self.orders[name] if time <= at]
        return earlier[-1] if earlier else self.first[name]

    def peak(self, name):
        return max([self.size(name, 0)] + [size for at, size, _ in self.orders[name] if at > 0])

    def count_by_second(self, is_counted):
        counted = (at for at, ok, latency_s in self.calls if is_counted(ok, latency_s))
        return collections.Counter(map(math.floor, counted))

    def slo_met_s(self):
        """Returns the end of the last second with a failed or slow call, that ends a window with
        too many of them."""
        calls = self.count_by_second(lambda *_: True)
        bad = self.count_by_second(lambda ok, took_s: not ok or took_s > SERVICES[ENTRY].slo_s)
        for second in reversed(range(END_S)):
            window = range(second + 1 - SLO_WINDOW_S, second + 1)
            allowed = max(SLO_BAD_CALLS, SLO_BAD_SHARE * sum(calls[each] for each in window))
            if bad[second] and sum(bad[each] for each in window) > allowed:
                return second + 1
        return 0

    def startups_s(self):
        """Yields the time from each scale-out until the proxy has all of its replicas, unless it is
        undone before."""
        for name, orders in self.orders.items():
            for at, size, _ in orders:
                ends = [t for t, ready, *_ in self.samples[name] if t > at and ready >= size]
                if not ends or size < self.size(name, at - INSTANT_S):
                    continue
                if not any(at < time < ends[0] and later < size for time, later, _ in orders):
                    yield ends[0] - at

    def figures(self):
        sizes = (self.size(name, at + 0.5) for name in SERVICES for at in range(END_S))
        return {
            "failed": sum(at >= 0 and not ok for at, ok, _ in self.calls),
            "slo_met": self.slo_met_s(),
            "peak_over_need": max(self.peak(name) / self.needs[name] for name in SERVICES),
            "replica_hours": sum(sizes) / 3600,
            "startup": statistics.mean(list(self.startups_s()) or [0]),
            "late": self.late_s,
            "calls": sum(at >= 0 for at, _, _ in self.calls),
            "cpu": self.cpu_s,
            **({} if self.replays is None else {"replay_differs": int(not self.replays)}),
            **{f"peak.{name}": self.peak(name) for name in SERVICES},
            **{f"need.{name}": need for name, need in self.needs.items()},
        }

    def timeline(self):
        orders = sorted((at, name, *rest) for name in SERVICES for at, *rest in self.orders[name])
        lines = [
            f"{at:6.1f} s  {name:9} {self.size(name, at - INSTANT_S):2} -> {size:2} "
            f"(needs {self.needs[name]})  {reason}\n"
            for at, name, size, reason in orders
        ]
        failed = self.count_by_second(lambda ok, _: not ok)
        counts = (sum(failed[at + s] for s in range(10)) for at in range(0, END_S, 10))
        return "".join(lines) + f"Failed calls in each 10 s: {' '.join(map(str, counts))}\n"


def combine(rounds):
    """Returns the median of each figure, or the highest value of one that checks the trials."""
    return {
        name: (max if name in WORST_OF_ROUNDS else statistics.median)(each[name] for each in rounds)
        for name in rounds[0]
    }


def table(trials):
    """`trials` has the figures of each round, by event and controller."""
    titles = {name: title for name, (title, _) in FIGURES.items() if title}
    lines = [["Event", "Controller", *titles.values(), *(f"Peak of {name}" for name in SERVICES)]]
    lines.append(["--"] * len(lines[0]))
    for (event, controller), rounds in trials.items():
        figures = combine(rounds)
        cells = [f"{round(figures[name], 1 if name == 'startup' else 2):,g}" for name in titles]
        cells += [f"{figures[f'peak.{n}']:g} (needs {figures[f'need.{n}']:g})" for n in SERVICES]
        lines.append([event, controller, *cells])
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


# Of Regent's failed calls over a peer's. At the default rate, the slow leaf has too few for one.
BOUNDS = {("step", "oracle"): "<= 3", ("step", "hpa"): "<= 0.5"}


def rows(trials):
    """Yields the arguments of `row` in contrib/bench."""
    for (event, controller), rounds in trials.items():
        figures, prefix = combine(rounds), f"{event}.{controller}"
        for name, (_, unit) in FIGURES.items():
            yield f"{prefix}.{name} {round(figures[name], 2):g} {unit}"
        if "replay_differs" in figures:
            yield f"{prefix}.replay_differs {figures['replay_differs']} trials <= 0"
        for peer in ("oracle", "hpa", "regent-no-edges") if controller == "regent" else ():
            if (event, peer) in trials:
                ratio = figures["failed"] / max(combine(trials[event, peer])["failed"], 1)
                bound = BOUNDS.get((event, peer), "")
                yield f"{prefix}.failed_over_{peer} {ratio:.2f} x {bound}".rstrip()
