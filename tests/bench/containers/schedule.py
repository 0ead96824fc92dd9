"""The services of the testbed, and the phases through which each of them goes."""
import dataclasses

UTILIZATION = 0.7  # The need is the size at this share of the true limit.
BASE_NEED = 3.8  # The need at the base load, before it is rounded up.
WORKERS = 4  # The calls that a container can really serve at once.
TOMCAT_THREADS = 16
CALL_S = 0.38  # Twice this time still leaves room below the SLO.
SLO_S = 1.2  # The p99 by which the client judges. It is a bucket boundary of Traefik.
POD_CORES, POD_CALL_CPU_S = 0.015, 0.005
SETTLED = 1.3  # The multiple of the need up to which a size has settled.


@dataclasses.dataclass(frozen=True)
class Phase:
    """A period of one service, with its load and its event."""

    name: str
    minutes: float
    extra_minutes: int = 0  # The phase goes on for up to this time, until the size has settled.
    load: float = 1  # The call rate times the time of a call, as a multiple of the base load.
    ramp_s: int = 0  # The time of the change from the previous load.
    deploys: bool = False
    slowdown: int = 1  # The factor on the time of a call in the deployed version.
    saturated: bool = False  # The database serves only three quarters of the load.
    unscraped: float = 0  # The share of the replicas that Prometheus cannot scrape.
    drops_packets: bool = False  # Those scrapes time out, and do not fail at once.
    delay_s: int = 0  # The time that samples take to reach the Prometheus that Regent queries.

    @property
    def has_metric_fault(self):
        return self.unscraped > 0 or self.delay_s > 0


WARM_UP = Phase("warm-up", 1.5)  # It precedes `regent init`, which needs metrics.
# The step follows the slower release, so that it takes half as many calls, and less CPU time.
SERVER_PHASES = (
    Phase("oversized", 2, extra_minutes=18),
    Phase("steady", 2),
    Phase("deployment", 3, deploys=True),
    Phase("release", 10, load=2, deploys=True, slowdown=2),  # at the same rate
    Phase("fall", 6, load=2 / 5),
    Phase("rise", 3, ramp_s=120),
    Phase("step", 10, load=3),
)
DATABASE_PHASES = (Phase("steady", 2), Phase("saturated", 10, saturated=True), Phase("after", 4))
CPU_PHASES = (
    Phase("steady", 2),
    Phase("rise", 8, load=2, ramp_s=300),
    Phase("fall", 8, load=0.5),
    Phase("step", 10, load=1.5),
)


@dataclasses.dataclass(frozen=True)
class Service:
    """A service that Regent scales."""

    name: str
    server: str  # A key of compose.SERVERS, or "pod".
    phases: tuple = SERVER_PHASES
    concurrency: int = WORKERS  # The number that its target states.
    twin: str = ""  # The name of a copy that gets the same calls, and that Regent does not scale.
    limit: float = WORKERS / CALL_S  # The calls per second that one replica can serve.
    has_proxy_metrics: bool = True
    has_database: bool = False

    @property
    def names(self):
        return [self.name, self.twin] if self.twin else [self.name]

    @property
    def has_metric_fault(self):
        return any(phase.has_metric_fault for phase in self.phases)

    @property
    def base_rate(self):
        return BASE_NEED * UTILIZATION * self.limit


def with_metric_fault(name, **fault):
    """Returns a service at a constant load, whose fault outlasts the default stabilization."""
    phases = Phase("before", 4), Phase("fault", 8, **fault), Phase("after", 4)
    return Service(name, "gunicorn", phases, has_proxy_metrics=False)


SERVICES = (
    Service("fastapi", "fastapi"),
    Service("php", "php"),
    Service("gunicorn", "gunicorn", has_proxy_metrics=False),
    Service("tomcat", "tomcat", concurrency=TOMCAT_THREADS),
    Service("orders", "gunicorn", DATABASE_PHASES, twin="fixed", has_database=True),
    Service("cpu", "pod", CPU_PHASES, twin="hpa", limit=POD_CORES / POD_CALL_CPU_S),
    with_metric_fault("lost", unscraped=1),
    with_metric_fault("partial", unscraped=0.5),
    with_metric_fault("blocked", unscraped=0.5, drops_packets=True),
    with_metric_fault("late", delay_s=30),
    with_metric_fault("later", delay_s=60),
)
