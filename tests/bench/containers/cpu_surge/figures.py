"""Computes the figures of a trial."""
import statistics

from cpu_surge.scenarios import MEASURED_S
from surge.results import size_at, slo_met_s
from surge.scenarios import need


def figures(trial):
    """Yields (name, value, unit). Sizes are those of the Deployment's `spec`."""
    twin, begin, pods = trial.twin, trial.begin, trial.platform.pods[trial.name]
    calls = trial.summary(begin, trial.end)
    sizes = [size_at(trial, begin + second + 0.5) for second in range(twin.event_s)]
    yield "calls", calls.ok + calls.failed, "calls"
    yield "failed", calls.failed, "calls"
    yield "first_size", (first := size_at(trial, begin)), "replicas"
    yield "peak", max(sizes), "replicas"
    if twin.scaler != "oracle":
        yield "cost", sum(sizes) / 3600, "replica-hours"
        yield "last_size", sizes[-1], "replicas"
    if twin.scaler == "regent":
        yield "surges", pods.surges, "decisions"
    if twin.load > 1 and twin.lasts_s == MEASURED_S:
        doubled = [each.time - begin for each in trial.orders if each.replicas >= 2 * first]
        yield "doubled", min(doubled, default=twin.event_s), "s"
        yield "slo_met", slo_met_s(trial), "s"
        yield "peak_over_need", max(sizes) / need(twin.load), "x"
        created = {pod: at for pod, at in pods.created.items() if at > begin}
        if startups := [at - created[pod] for pod, at in pods.ready.items() if pod in created]:
            yield "startup", statistics.median(startups), "s"
