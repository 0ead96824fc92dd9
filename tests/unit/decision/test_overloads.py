"""Simulates overloads, and faults that look like them, and checks the steps, their verdicts and
the limits that they teach. The bounds are the promises of "Each step must help" in the guide
"Scaling to an SLO". The simulation is deterministic."""

import pytest
from test_harm_sample import AT_PROXY, AT_SERVER, HIDDEN, SCRAPED, simulate

TARGET = {"min": 2, "max": 200}
SOURCES = {
    "queue": ({"arrivals": 1, "cancels": 1}, TARGET),
    "no queue": ({"arrivals": 1, "round_robin": 1}, TARGET),
    "agent": ({}, TARGET),
    "proxy's histogram": ({"scrape_interval": "15s"}, AT_PROXY | TARGET),
    "own histogram": ({"scrape_interval": "15s", **HIDDEN}, AT_SERVER | TARGET),
}
# The load needs 7.5 replicas. The workers go on with calls whose clients have left.
SERVICE = {
    "workers": 4,
    "call_duration": "250ms",
    "load": 84,
    "instances": 8,
    "startup": "10s",
    "timeout": "3s",
    "max_queue_time": "10s",
    "duration": "30m",
    "to": "30m",
}
BEGIN_S = 603


def event(length_s=None, begin_s=BEGIN_S, **keys):
    return {"from": f"{begin_s}s", **({"to": f"{begin_s + length_s}s"} if length_s else {}), **keys}


def run(folder, source, *events, target=None, seed=None, **keys):
    source_keys, spec = SOURCES[source]
    scenario = SERVICE | source_keys | keys | {"target": spec | (target or {}), "events": events}
    result = simulate(folder, scenario, *([f"--seed={seed}"] if seed else []))
    for decision in result["decisions"]:
        print(decision["at_s"], decision["after"], decision["reason"])
    return result


def find(result, words):
    return [d for d in result["decisions"] if words in d["reason"]]


def peak(result):
    return max(d["after"] for d in result["decisions"])


@pytest.mark.parametrize("change", [{"load": 3}, {"capacity": 1 / 3}], ids=str)
@pytest.mark.parametrize("source", SOURCES)
def test_cold_replicas_are_not_undone(tmp_path, source, change):
    cold = {"warm_up": "140s", "cold_capacity": 0.3, "tries": 2, "from": "17m"}
    result = run(tmp_path, source, event(**change), **cold)
    assert result["good"] >= 0.98 and not find(result, "did not help")


def test_cold_replicas_behind_a_hidden_queue_get_at_most_three_times_the_need(tmp_path):
    """The new load needs 9 replicas, which look full while they warm up."""
    keys = {"workers": 16, "call_duration": "50ms", "instances": 3, "load": 650, "startup": "5s"}
    keys |= {"warm_up": "140s", "cold_capacity": 0.2, "tries": 2, "timeout": "5s", "round_robin": 1}
    result = run(tmp_path, "agent", event(begin_s=600, load=3), **keys, **HIDDEN, noise=0.03)
    assert peak(result) <= 3 * 9 and not find(result, "did not help")


@pytest.mark.parametrize("source", ["agent", "proxy's histogram", "own histogram"])
def test_service_that_was_never_healthy_follows_its_load_during_the_pause(tmp_path, source):
    """The database is saturated from the start. It recovers when the load triples."""
    events = event(480, begin_s=0, bottleneck=60), event(begin_s=480, load=3)
    result = run(tmp_path, source, *events, duration="12m", to="12m", **{"from": "10m"})
    assert find(result, "did not help") and result["good"] >= 0.98


def test_calls_that_only_a_step_reveals_are_no_rise_of_the_load(tmp_path):
    """Calls hang from the start, and the service counts only those that get a worker."""
    result = run(tmp_path, "own histogram", event(begin_s=0, hangs=1))
    sizes = [d["after"] for d in find(result, "so it is undone")]
    assert len(sizes) == 2 and max(sizes) <= 1.5 * SERVICE["instances"]


def test_step_is_undone_while_the_scrapes_time_out(tmp_path):
    """A saturated database stalls the scrapes at every size, so no other metric arrives."""
    keys = {"queued_scrapes": 1, "round_robin": 1, "max_queue_time": "60s"}
    result = run(tmp_path, "own histogram", event(1200, begin_s=300, bottleneck=20), **keys)
    assert find(result, "so it is undone")[0]["at_s"] < 1500


@pytest.mark.parametrize("source", SOURCES)
def test_fourfold_load_with_retries_keeps_its_step(tmp_path, source):
    """No call succeeds until the size covers all three tries."""
    keys = {"tries": 3, "timeout": "5s", "max_queue_time": "30s", "startup": "20s", "from": "20m"}
    keys |= SCRAPED if source == "own histogram" else {}
    result = run(tmp_path, source, event(load=4), **keys)
    assert result["good"] >= 0.98 and not find(result, "did not help")


@pytest.mark.parametrize("source", ["queue", "no queue"])
def test_slower_release_gets_its_size_within_seconds(tmp_path, source):
    """Calls that take three times as long need 22.5 replicas."""
    result = run(tmp_path, source, event(capacity=1 / 3), timeout="30s")
    first = [d["after"] for d in result["decisions"] if 0 < d["at_s"] - BEGIN_S <= 6]
    assert max(first) >= 0.8 * 22.5 and peak(result) <= 3 * 22.5


def test_step_between_ticks_comes_in_one_piece(tmp_path):
    """A surge alone would at most triple the size."""
    result = run(tmp_path, "queue", event(capacity=0.25))
    assert result["decisions"][0]["after"] > 3 * SERVICE["instances"]


def test_small_service_whose_calls_wait_gets_a_step(tmp_path):
    """Two replicas serve 5.7 of 8 calls/s, which is within chance in any two seconds."""
    keys = {"workers": 1, "call_duration": "350ms", "load": 3, "instances": 2, "timeout": "30s"}
    result = run(tmp_path, "queue", event(load=2.7), **keys, max_queue_time="60s")
    assert any(d["at_s"] - BEGIN_S <= 30 and d["after"] >= 4 for d in result["decisions"])
    assert result["good"] == 1


@pytest.mark.parametrize("source", SOURCES)
def test_replicas_against_a_hung_dependency_go_after_the_verdict(tmp_path, source):
    """The steps reach at most twelve times the size that the formula gives."""
    result = run(tmp_path, source, event(hangs=1))
    undo = find(result, "did not help")[0]
    assert undo["at_s"] - BEGIN_S <= 600 and undo["after"] <= 10
    assert peak(result) <= 12 * 10


@pytest.mark.parametrize("begin_s", [183, 247, 311])
@pytest.mark.parametrize("fault", [{"hangs": 1}, {"load": 3}], ids=str)
@pytest.mark.parametrize("source", SOURCES)
def test_fault_during_a_descent_measures_no_limit(tmp_path, source, fault, begin_s):
    result = run(tmp_path, source, event(60, begin_s, **fault), instances=16)
    assert not find(result, "measured limit") and result["decisions"][-1]["after"] <= 9


SMALL = {"instances": 3, "workers": 2, "load": 10, "call_duration": "0.4s", "startup": "2s"}


@pytest.mark.parametrize("seed", [8, 9, 12])
@pytest.mark.parametrize("source", ["queue", "no queue"])
def test_slower_release_that_is_rolled_back_measures_no_limit(tmp_path, source, seed):
    """The target is so young that its usual load looks like a rise."""
    keys = SMALL | HIDDEN | {"scrape_interval": "15s", "timeout": "5s", "seed": seed}
    target = AT_SERVER | {"concurrency": 2, "slo": {"p99_latency": "1s"}}
    result = run(tmp_path, source, event(240, 90, capacity=1 / 3), target=target, **keys)
    assert not find(result, "measured limit")


@pytest.mark.parametrize("begin_s", range(260, 460, 30))
def test_surge_after_the_last_scale_in_measures_no_limit(tmp_path, begin_s):
    keys = {"load": 12, "call_duration": "350ms", "instances": 4, "startup": "20s"}
    keys |= {"timeout": "1s", "max_queue_time": "3s"}
    target = AT_SERVER | {"max": 10, "slo": {"p99_latency": "2500ms"}}
    surge = event(60, begin_s, load=3)
    result = run(tmp_path, "proxy's histogram", surge, target=target, **keys)
    assert result["decisions"][-1]["after"] == 2


def test_scale_in_that_a_queue_refutes_within_seconds_is_not_repeated(tmp_path):
    """The stated limit is four times the true one."""
    keys = {"workers": 1, "call_duration": "7ms", "load": 545, "startup": "2m", "from": "15m"}
    result = run(tmp_path, "queue", target={"concurrency": 4}, **keys)
    assert result["good"] > 0.999 and result["decisions"][-1]["at_s"] < 15 * 60


def test_replicas_that_catch_up_after_a_slower_release_are_no_burst(tmp_path):
    """The goal is twice too high afterward, so only a measured limit keeps the size."""
    goal = {"metrics": [{"name": "request_rate", "per_replica": 14, "forecast": True}]}
    keys = {"load": 130, "call_duration": "200ms", "instances": 10, "startup": "45s"}
    keys |= {"round_robin": 1, "timeout": "10s", "from": "15m"}
    result = run(tmp_path, "own histogram", event(begin_s=600, capacity=0.5), target=goal, **keys)
    assert result["good"] > 0.999 and "measured limit" in result["decisions"][-1]["reason"]


BURST_MODELS = {
    "workers": {"workers": 4, "call_duration": "200ms"},
    "queue": {"workers": 4, "call_duration": "200ms", "arrivals": 1, "cancels": 1},
    "capacity": {"capacity": 20, "agents": 1},
}


@pytest.mark.parametrize(
    "model, length_s", [("workers", 120), ("workers", 240), ("queue", 240), ("capacity", 120)]
)
def test_hourly_burst_is_learned_without_a_statement(tmp_path, model, length_s):
    """Replicas take three minutes to start. Running for the peak would take 60 replica-hours."""
    bursts = [event(length_s, 3600 * hour + 600, load=3, ramp="20s") for hour in range(5)]
    scenario = {"load": 54, "instances": 4, "startup": "3m", "duration": "5h", "events": bursts}
    target = {"min": 2, "max": 40, "metrics": None}
    period = {"from": "4h", "to": "5h"}
    result = simulate(tmp_path, scenario | period | BURST_MODELS[model] | {"target": target})
    assert result["good"] >= 0.99 and result["replica_hours"] <= 40, result
