"""Draws random services that call one another, as scenarios for bench_graph.

A graph starts healthy, with each service at its need. It has some of the TRAITS, which make its
edges hard to use, and after a warm-up one or two of the EVENTS.
"""

import dataclasses
import math
import random

UTILIZATION = 0.7
MEASURED_S = 420  # An event of three minutes, and the time in which its replicas should go.
# The long warm-up gives an edge the ten samples that the check of its slope needs.
SHORT_WARM_UP_S, LONG_WARM_UP_S = 150, 540
# The calls per second of all services together. A run's time is proportional to them.
TOTAL_RATES = (40, 160)
ROUNDS = 16  # A call passes at most this many services (src/decision/sim/graph_model.c).


@dataclasses.dataclass(eq=False)
class Service:
    name: str
    own_s: float  # The time of a call without its callees.
    load: float = 0  # The calls per second of its own clients.
    calls: dict = dataclasses.field(default_factory=dict)  # The ratio for each callee.
    keys: dict = dataclasses.field(default_factory=dict)  # Further keys of the scenario.
    events: list = dataclasses.field(default_factory=list)
    is_declared: bool = True
    has_fixed_size: bool = False
    is_at_max: bool = False


class Graph:
    """Each service calls only later ones, except in a cycle. The entries come first."""

    def __init__(self, seed, index):
        self.rng = rng = random.Random(f"{seed} {index}")
        self.name = f"graph-{seed}-{index}"
        self.run_seed = rng.randrange(1, 10**6)  # For the arrivals and the times of the calls.
        n = rng.randint(2, 8)
        n_entries = min(rng.choice((1, 1, 1, 2, 2, 3)), n - 1)
        self.entries = [Service(f"entry{i}", self.between(0.03, 0.2)) for i in range(n_entries)]
        self.inner = [Service(f"tier{i}", self.between(0.03, 0.3)) for i in range(n - n_entries)]
        self.connect()
        self.traits = [f.__name__ for f, share in TRAITS if rng.random() < share and f(self)]
        self.scale()
        self.start_s = rng.choice((SHORT_WARM_UP_S, SHORT_WARM_UP_S, LONG_WARM_UP_S))
        self.start_s += rng.randrange(10)  # Ticks come every ten seconds.
        self.event_names, self.flooded = [], None
        self.add_event(self.start_s, EVENTS)
        if not self.is_calm and not self.flooded and rng.random() < 0.25:
            self.add_event(self.start_s + rng.randrange(60), LOADS | FAULTS)
        self.scenario = self.describe()

    @property
    def services(self):
        return self.entries + self.inner

    @property
    def is_calm(self):
        return self.event_names[0] in {event.__name__ for event in CALM}

    @property
    def may_jam(self):
        """The workers of a cycle can all wait for one another, without any event."""
        return "cycle" in self.traits

    def between(self, low, high):
        """Draws a number whose logarithm is uniform."""
        return round(math.exp(self.rng.uniform(math.log(low), math.log(high))), 3)

    def connect(self):
        def ratio():
            return self.rng.choice((1, 1, self.between(0.1, 1), self.between(1, 3)))

        for i, callee in enumerate(self.inner):
            earlier = self.entries + self.inner[:i]
            # A preference for the last service makes deep chains.
            self.rng.choice([*earlier, earlier[-1]]).calls[callee] = ratio()
            if self.rng.random() < 0.35:
                self.rng.choice(earlier).calls[callee] = ratio()
        for entry in self.entries:
            entry.load = self.between(1, 5)
            entry.calls = entry.calls or {self.rng.choice(self.inner): ratio()}

    def rates(self, loads=None):
        """Returns each service's calls per second, for the clients' `loads` or the usual ones."""
        loads = loads or {s: s.load for s in self.services}
        rates = dict.fromkeys(self.services, 0)
        for _ in range(ROUNDS):
            rates = {
                s: loads.get(s, 0) + sum(rates[c] * c.calls.get(s, 0) for c in rates) for s in rates
            }
        return rates

    def call_times(self):
        """Returns the seconds for which a call holds a worker of each service, without queues."""
        times = dict.fromkeys(self.services, 0)
        for _ in range(ROUNDS):
            for s in reversed(self.services):
                waits = [ratio * times[callee] for callee, ratio in s.calls.items()]
                if s.keys.get("parallel") and waits:
                    # The longest of several random times is above the longest mean.
                    longest = max(min(ratio, 1) * times[c] for c, ratio in s.calls.items())
                    waits = [longest, (sum(waits) - longest) / 4]
                times[s] = s.own_s + sum(waits)
        return times

    def scale(self):
        """Brings the rates into TOTAL_RATES, and the calls well below their timeout."""
        load_factor = self.between(*TOTAL_RATES) / sum(self.rates().values())
        time_factor = min(self.between(0.6, 1.6) / max(self.call_times().values()), 2)
        for s in self.services:
            s.load = round(s.load * load_factor, 2)
            s.own_s = max(round(s.own_s * time_factor, 3), 0.002)

    def add_event(self, at_s, weights):
        while True:
            (event,) = self.rng.choices(list(weights), list(weights.values()))
            if changes := event(self):
                break
        self.event_names.append(event.__name__)
        lasting_s = self.rng.randint(60, 180)
        for service, keys in changes.items():
            end_s = at_s + keys.pop("lasting_s", lasting_s)
            service.events.append({"from": f"{at_s}s", "to": f"{end_s}s", **keys})

    def describe_service(self, s, rate, call_s):
        busy = rate * call_s
        workers = max(round(busy / UTILIZATION / self.rng.randint(1, 6)), 2)
        size = max(math.ceil(busy / UTILIZATION / workers), 1)
        keys = {"call_duration": f"{round(1000 * s.own_s)}ms", "workers": workers}
        keys |= {"instances": size, "load": s.load, **s.keys, "events": s.events}
        keys["calls"] = {callee.name: ratio for callee, ratio in s.calls.items()}
        if s.has_fixed_size:
            keys |= {"instances": 1, "workers": math.ceil(busy * self.between(2, 6)) + 2}
        else:
            declared = [c for c in s.calls if c.is_declared and not c.has_fixed_size]
            keys["target"] = {
                "min": 1,
                "max": size if s.is_at_max else 60,
                "concurrency": workers,
                "depends_on": [c.name for c in declared if s.is_declared],
            }
            if self.rng.random() < 0.7:
                keys["target"]["slo"] = {"p99_latency": f"{round(1000 + 5000 * call_s)}ms"}
        return {key: value for key, value in keys.items() if value}

    def describe(self):
        rates, times = self.rates(), self.call_times()
        end = f"{self.start_s + MEASURED_S}s"
        return {
            "about": f"{' and '.join(self.event_names)}, with {', '.join(self.traits) or 'no trait'}",
            "duration": end,
            "from": f"{self.start_s}s",
            "to": end,
            "startup": f"{self.rng.choice((3, 7, 7, 15, 30))}s",
            "timeout": f"{math.ceil(max(5, 8 * max(times.values())))}s",
            "max_queue_time": f"{self.rng.choice((2, 2, 4))}s",
            "services": {
                s.name: self.describe_service(s, rates[s], times[s]) for s in self.services
            },
        }

    def pick(self, services):
        """Returns a list with one of the services, or an empty one."""
        services = list(services)
        return [self.rng.choice(services)] if services else []

    def scaled_callees(self):
        return [s for s in self.inner if not s.has_fixed_size]

    def some_entries(self):
        return self.entries if self.rng.random() < 0.4 else self.pick(self.entries)


# Traits. Each changes the graph, and returns a false value if the graph has no place for it.


def database(g):
    """The last service has a fixed size. At least one callee remains that is scaled."""
    g.inner[-1].has_fixed_size = len(g.inner) > 1
    return g.inner[-1].has_fixed_size


def set_key(services, **keys):
    for s in services:
        s.keys |= keys
    return services


def parallel_calls(g):
    return set_key([s for s in g.services if sum(s.calls.values()) > 1], parallel=1)


def cache(g):
    """One service answers most calls without its callees."""
    for s in g.pick(s for s in g.services if s.calls):
        misses = g.between(0.1, 0.4)
        s.calls = {callee: round(ratio * misses, 3) for callee, ratio in s.calls.items()}
    return True


def cycle(g):
    """A service calls one of its direct or indirect callers, so rarely that the calls end."""
    for caller in g.pick(s for s in g.services if set(s.calls) & set(g.scaled_callees())):
        reached = g.rates({caller: 1})
        last = g.rng.choice([s for s in g.scaled_callees() if s is not caller and reached[s]])
        last.calls[caller] = round(g.between(0.03, 0.15) / max(reached[last], 1), 3)
    return True


def false_edge(g):
    """A service declares a callee that it never calls."""
    pairs = [
        (caller, callee)
        for callee in g.scaled_callees()
        for caller in g.services[: g.services.index(callee)]
        if callee not in caller.calls
    ]
    for caller, callee in g.pick(pairs):
        caller.calls[callee] = 0
    return pairs


def public_callee(g):
    """Most calls of a callee come from clients that are no targets."""
    callee = g.rng.choice(g.scaled_callees())
    callee.load = g.rates()[callee] * g.between(2, 20)
    return True


def undeclared_tier(g):
    tiers = g.pick(s for s in g.inner if s.calls)
    for tier in tiers:
        tier.is_declared = False
    return tiers


def silent_tier(g):
    g.rng.choice(g.scaled_callees()).events.append({"no_metrics": 1})
    return True


def middleware(g):
    """Some or all services report their own calls, and have no proxy."""
    share = g.rng.choice((0.4, 1))
    return set_key([s for s in g.services if g.rng.random() < share], server_metrics=1)


def retries(g):
    return set_key(g.pick(g.services), tries=3)


def nested_retries(g):
    return set_key(g.services, tries=g.rng.choice((2, 3)))


def cold_replicas(g):
    return set_key(g.services, warm_up=f"{g.rng.randint(10, 60)}s", cold_capacity=0.4)


def entry_at_max(g):
    g.rng.choice(g.entries).is_at_max = True
    return True


TRAITS = (  # With the share of the graphs that get each
    (database, 0.4),
    (parallel_calls, 0.25),
    (cache, 0.2),
    (cycle, 0.12),
    (false_edge, 0.2),
    (public_callee, 0.15),
    (undeclared_tier, 0.15),
    (silent_tier, 0.08),
    (middleware, 0.2),
    (retries, 0.25),
    (nested_retries, 0.15),
    (cold_replicas, 0.15),
    (entry_at_max, 0.1),
)


# Events. Each returns the keys of an event for each service that gets one.


def nothing(g):
    return {g.entries[0]: {"load": 1}}


def drift(g):
    """The load changes so slowly that the replicas keep up."""
    keys = {"load": g.between(0.5, 1.3), "ramp": f"{MEASURED_S}s", "lasting_s": MEASURED_S}
    return {s: dict(keys) for s in g.entries}


def step(g):
    return {s: {"load": g.between(1.6, 4)} for s in g.some_entries()}


def ramp(g):
    keys = {"ramp": f"{g.rng.randint(20, 120)}s", "lasting_s": 180}
    return {s: {"load": g.between(2, 5), **keys} for s in g.some_entries()}


def burst(g):
    return {
        s: {"load": g.between(2, 8), "lasting_s": g.rng.randint(2, 15)} for s in g.some_entries()
    }


def slower_service(g):
    scaled = (s for s in g.services if not s.has_fixed_size)
    return {s: {"capacity": g.between(0.15, 0.6)} for s in g.pick(scaled)}


def failing_service(g):
    return {s: {"fails": min(g.between(0.05, 1.5), 1)} for s in g.pick(g.services)}


def slow_database(g):
    return {s: {"capacity": g.between(0.05, 0.3)} for s in g.inner if s.has_fixed_size}


def emptied_cache(g):
    # More calls around a cycle might never end.
    callers = [] if "cycle" in g.traits else [s for s in g.services if s.calls]
    return {s: {"fan_out": g.between(2, 4)} for s in g.pick(callers)}


def cold_update(g):
    scaled = g.pick(s for s in g.services if not s.has_fixed_size)
    set_key(scaled, warm_up=f"{g.rng.randint(30, 90)}s", cold_capacity=0.25)
    return {s: {"surge": g.rng.choice((0.25, 1))} for s in scaled}


def flood(g, keys):
    """Floods one entry. `keys` gives those of the event for that entry."""
    g.flooded = g.rng.choice(g.entries)
    return {g.flooded: keys(g.flooded)}


def cached_surge(g):
    """The entry answers the additional calls by itself. They may be real work for it."""
    call_s, factor = g.call_times(), g.between(0.02, 1)
    load = g.between(2, 6)
    return flood(
        g, lambda s: {"load": load, "call_duration": f"{math.ceil(1000 * factor * call_s[s])}ms"}
    )


def cheap_flood(g):
    rate = round(g.between(50, 400))
    return flood(g, lambda _: {"cheap_requests": rate, "call_duration": "1ms"})


def abandoned_flood(g):
    return flood(g, lambda _: {"abandoned_requests": round(g.between(50, 2000))})


# With their weights
CALM = {nothing: 1, drift: 1}
LOADS = {step: 5, ramp: 2, burst: 2}
FAULTS = {slower_service: 4, failing_service: 2, slow_database: 5, emptied_cache: 1, cold_update: 1}
FLOODS = {cached_surge: 2, cheap_flood: 1, abandoned_flood: 1}
EVENTS = CALM | LOADS | FAULTS | FLOODS
