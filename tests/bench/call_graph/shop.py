"""The five services of bench_call_graph.py, in the shape of Online Boutique, and their true need."""
import collections
import json
import math

UTILIZATION = 0.7  # The goal of Regent, of the oracle and of the HPA.
EVENT_S, RECOVERY_S = 120, 20
SIGMA = 0.5  # of the lognormal times

# A service works for `own_s`, and then calls each callee with its probability, one after the other.
Service = collections.namedtuple("Service", "port workers own_s slo_s callees")
SERVICES = {
    "frontend": Service(
        8000, 8, 0.1, 3, {"catalog": 1, "cart": 0.5, "recommend": 0.6, "checkout": 0.15}
    ),
    "checkout": Service(8001, 4, 0.2, 2.5, {"cart": 1, "catalog": 1}),
    "recommend": Service(8002, 4, 0.15, 2, {"catalog": 1}),
    "cart": Service(8003, 4, 0.15, 1, {}),  # A third of its time stands for a database's query.
    "catalog": Service(8004, 4, 0.1, 1.5, {}),
}
ENTRY = "frontend"

# The factor on the visitors' calls, and the factors on the services' own times.
State = collections.namedtuple("State", "load slowdowns")
CALM = State(1, {})
EVENTS = {"step": State(3, {}), "leaf": State(1, {"catalog": 4})}


def own_s(name, state):
    return SERVICES[name].own_s * state.slowdowns.get(name, 1)


def call_s(name, state):
    """Returns the mean time of a call that waits in no queue."""
    callees = SERVICES[name].callees.items()
    return own_s(name, state) + sum(share * call_s(callee, state) for callee, share in callees)


def calls_per_visit(name):
    callers = [(caller, s.callees[name]) for caller, s in SERVICES.items() if name in s.callees]
    return (name == ENTRY) + sum(share * calls_per_visit(caller) for caller, share in callers)


def need(name, rate, state):
    busy = rate * state.load * calls_per_visit(name) * call_s(name, state)
    return math.ceil(busy / UTILIZATION / SERVICES[name].workers)


def draw_plan(rng, name, state):
    """Returns the work of one call, in the format of replica.py."""
    own_ms = 1000 * own_s(name, state) * rng.lognormvariate(-(SIGMA**2) / 2, SIGMA)
    return [round(own_ms)] + [
        [SERVICES[callee].port, draw_plan(rng, callee, state)]
        for callee, share in SERVICES[name].callees.items()
        if rng.random() < share
    ]


class Load:
    """The visitors of one event, as the twin of a Trial. Late calls make the script repeat it."""

    tries, after_s, tick_s, late_max_s = 1, RECOVERY_S, 0, math.inf

    def __init__(self, event, rate):
        self.event, self.rate = event, rate

    def state(self, second):
        return self.event if 0 <= second < EVENT_S else CALM

    def rate_at(self, second):
        return self.rate * self.state(second).load

    def draw_work(self, rng, second):
        return json.dumps(draw_plan(rng, ENTRY, self.state(second)), separators=",:")
