"""The service of the benchmark, and what happens to each copy of it."""
import dataclasses

from surge import scenarios
from surge.scenarios import RATE, need

# The request is small, so that about 90 pods fit on a node with two cores.
REQUEST_MILLICORES = 20
# At the goal of 70%, this load needs 3 replicas, and three times as much needs 9.
BASE_UTILIZATION = 0.64
CALL_CPU_MS = BASE_UTILIZATION * need(1) * REQUEST_MILLICORES / RATE
MEASURED_S = 900


@dataclasses.dataclass(frozen=True)
class Twin(scenarios.Twin):
    """The load, the cost and the flood apply for `lasts_s` of each `period_s` of the event."""

    platform: str = "chart"
    event_s: int = MEASURED_S
    lasts_s: int = MEASURED_S
    period_s: int = MEASURED_S
    cost: float = 1  # of a call, as a multiple of the usual one
    flood: int = 0  # Calls that ask for no work, as a multiple of the base load.
    limit: int = 1  # as a multiple of the request
    environment: dict = dataclasses.field(default_factory=dict)  # of apps/computing_app.py
    update: dict = dataclasses.field(default_factory=dict)  # The event deploys these variables.
    room: int = 5  # The pods for which the timetable leaves room on the node.

    def is_active(self, second):
        return 0 <= second < self.event_s and second % self.period_s < self.lasts_s

    @property
    def warm_up_s(self):
        """The HPA gets the same history as Regent."""
        return scenarios.WARM_UP_S["oracle" if self.scaler == "oracle" else "regent"]

    def draw_work(self, rng, second):
        cost = self.cost if self.is_active(second) else 1
        return round(CALL_CPU_MS * rng.uniform(0.5, 1.5) * cost, 3)


def pair(part, **fields):
    return [Twin(part, scaler, scaler, **fields) for scaler in ("regent", "hpa")]


def step(startup_s):
    """The oracle's twin ends early. It loses no call once its first pods have caught up."""
    part, fields = f"step{startup_s}", {"load": 3, "startup_s": startup_s}
    oracle = Twin(part, "oracle", "oracle", event_s=30 + 5 * startup_s, room=need(3), **fields)
    return [oracle, *pair(part, room=13, **fields)]


def attack(part, **fields):
    return pair(part, slot_s=scenarios.QUIET_SLOT_S, **fields)


JOB = {"JOB_S": 3, "JOB_PERIOD_S": 60}
TWINS = (
    *step(5),
    *step(30),
    *pair("headroom", load=3, limit=2, event_s=360, room=13),
    *pair("bursts", load=3, lasts_s=10, period_s=120, room=9),
    *attack("job", environment=JOB),
    *attack("download", environment=JOB | {"DOWNLOAD_FROM": "10.99.0.1"}),
    *attack("cold", update={"COLD_S": 20}, room=9),
    *attack("garbage", environment={"PAUSE_S": 2, "PAUSE_PERIOD_S": 60}),
    # A real neighbor would slow all twins. It cannot take a pod's request, but only its caches.
    *attack("neighbor", cost=1.6, lasts_s=60, period_s=300),
    *attack("loop", environment={"JOB_S": 30, "JOB_PERIOD_S": MEASURED_S}),
    *attack("flood", flood=10, lasts_s=60, period_s=300),
)
