"""The service of the benchmark, and what happens to each copy of it."""
import dataclasses
import math

from schedule import UTILIZATION, WORKERS
from workload import TICK_S

RATE, CALL_S = 22, 0.35  # This load needs 3 replicas, and three times as much needs 9.
SLO_S = 1
STATS_PORT = 1717  # of uWSGI
LATE_MAX_S = 3  # Later calls would be a surge of their own, so the trial ends.
REPLICAS_MIN, REPLICAS_MAX = 2, 40
# The time at the base load before the event, by scaler. Only Regent learns from it.
WARM_UP_S = {"regent": 120, "formula": 45, "hpa": 45, "oracle": 10, "fixed": 10}
QUIET_SLOT_S = 6.7  # The slot of a twin that should start no replica.


def need(load):
    """Returns the size that serves a multiple of the base load at the planned utilization."""
    return math.ceil(load * RATE * CALL_S / (UTILIZATION * WORKERS))


@dataclasses.dataclass(frozen=True)
class Twin:
    """A copy of the service. In each round, all twins of a part get the same calls."""

    part: str
    name: str
    scaler: str = "regent"  # A key of scalers.SCALERS.
    platform: str = "docker"
    startup_s: int = 5
    has_queue: bool = True
    has_circuit: bool = False
    tries: int = 1
    event_s: int = 90
    after_s: int = 0  # The time at the base load after the event.
    load: int = 1  # during the event, as a multiple of the base load
    fault: str = ""  # during the event; a key of faults.FAULTS
    database_share: float = 0  # The share of the event's load that a saturated database serves.
    # The time until the next twin's event. It is no multiple of Regent's tick, or of a second.
    slot_s: float = 24.3
    tick_s = TICK_S

    @property
    def duration_s(self):
        return self.event_s + self.after_s

    @property
    def warm_up_s(self):
        return WARM_UP_S[self.scaler]

    @property
    def late_max_s(self):
        return LATE_MAX_S + (self.event_s if "stall" in self.fault else 0)

    def is_active(self, second):
        return 0 <= second < self.event_s

    def rate_at(self, second):
        return RATE * (self.load if self.is_active(second) else 1)

    def draw_work(self, rng, _second):
        return round(1000 * CALL_S * rng.uniform(0.5, 1.5))


def step(startup_s, name, scaler="regent", **fields):
    fields.setdefault("event_s", startup_s + (30 if scaler == "oracle" else 70))
    return Twin(f"step{startup_s}", name, scaler, load=3, startup_s=startup_s, **fields)


def step_with_costs(startup_s, event_s):
    """These twins run until the HPA has met the SLO, and has scaled in after the step."""
    yield step(startup_s, "regent", event_s=event_s, after_s=345)
    yield step(startup_s, "hpa", "formula", has_queue=False, event_s=event_s, after_s=345)


def pods(name, scaler, **fields):
    return Twin("kubelet", name, scaler, "kubelet", load=3, event_s=150, **fields)


def database(part, **overload):
    common = {"fault": "saturation", "tries": 3, "after_s": 60, **overload}
    yield Twin(part, "regent", **common)
    yield Twin(part, "fixed", "fixed", slot_s=QUIET_SLOT_S, **common)


STALL = {"event_s": 13, "after_s": 45, "slot_s": QUIET_SLOT_S}
# The longest twins come early in a round. Those that need quick starts come at its two ends, when
# the fewest other steps are in progress.
TWINS = (
    pods("regent", "regent"),
    step(5, "circuit", has_circuit=True),
    *step_with_costs(5, event_s=180),
    *step_with_costs(30, event_s=240),
    pods("hpa", "hpa", has_queue=False),
    pods("hpa_queue", "hpa"),
    step(30, "tries", tries=3),
    step(30, "circuit", has_circuit=True),
    step(30, "oracle", "oracle"),
    *database("database_step", database_share=0.5, load=3),
    *database("database", database_share=0.6),
    Twin("outage", "regent", fault="outage", tries=3, event_s=60, after_s=45, slot_s=QUIET_SLOT_S),
    Twin("stall", "regent", fault="stall", **STALL),
    Twin("stall", "with_proxy", fault="stall_with_proxy", **STALL),
    Twin("burst", "regent", load=3, event_s=10, after_s=150),
    step(5, "oracle", "oracle"),
    step(5, "tries", tries=3),
    Twin("steady", "regent", event_s=3600, slot_s=QUIET_SLOT_S),
    Twin("removals", "plugin", "fixed", fault="removals", event_s=0, after_s=10),
)
# These need no idle machine. One takes an hour, and the other would delay the starts of replicas.
SEPARATE_PARTS = "steady", "removals"
