"""Simulates surges, bursts and retries behind a proxy that counts arrivals and has a queue.

The service needs 4 replicas, and 12 at three times its load. The bounds are the promises of
"Sudden load" in the autoscaling guide. The simulation is deterministic."""

import json
import os
import subprocess

import pytest

BUILD = os.path.abspath(os.environ.get("builddir", "."))
SIZE, NEED = 4, 12
SERVICE = {
    "workers": 4,
    "instances": SIZE,
    "call_duration": "250ms",
    "load": 42,
    "noise": 0,
    "startup": "5s",
    "timeout": "2s",
    "max_queue_time": "60s",
    "cancels": 1,
    "round_robin": 0,
    "arrivals": 1,
    "duration": "20m",
}
CONCURRENCY = {"concurrency": 4, "slo": {"p99_latency": "1s"}}
PER_REPLICA = {"metrics": [{"name": "request_rate", "per_replica": 11.2}]}
HISTOGRAM = {**CONCURRENCY, "histogram": 'traefik_service_request_duration_seconds{service="a"}'}
TARGETS = {"concurrency": CONCURRENCY, "per_replica": PER_REPLICA, "histogram": HISTOGRAM}
BEGIN_S = 603  # This is just after a tick.


def event(length_s=None, after_s=0, **keys):
    end = {"to": f"{BEGIN_S + after_s + length_s}s"} if length_s else {}
    return {"from": f"{BEGIN_S + after_s}s", **end, **keys}


class Run:
    """One simulation. Its methods take the seconds since BEGIN_S."""

    def __init__(self, folder, target, *events, rule="", seed=1, **keys):
        scenario = {**SERVICE, **keys, "events": events, "target": {"min": 1, "max": 99, **target}}
        if "histogram" in target:
            scenario["scrape_interval"] = "15s"
        (folder / "bundle").mkdir(exist_ok=True)
        (folder / "bundle" / "rule.rego").write_text("package rules.one\n\n" + rule)
        (folder / "s.yaml").write_text(json.dumps({"scenarios": {"service": scenario}}))
        command = [f"{BUILD}/regent", "policy", "simulate", "s.yaml", "--json", f"--seed={seed}"]
        output = subprocess.check_output(command + (["bundle"] if rule else []), cwd=folder)
        self.initial = scenario["instances"]
        self.decisions = json.loads(output)["policies"][0]["decisions"]
        for decision in self.decisions:
            print(decision["at_s"] - BEGIN_S, decision["after"], decision["reason"])

    def size_at(self, seconds):
        earlier = [d["after"] for d in self.decisions if d["at_s"] <= BEGIN_S + seconds]
        return earlier[-1] if earlier else self.initial

    def sizes(self, first_s, last_s):
        return {self.size_at(seconds) for seconds in range(first_s, last_s)}

    def surges(self):
        return [d["at_s"] - BEGIN_S for d in self.decisions if "in a surge" in d["reason"]]


@pytest.mark.parametrize("startup", ["5s", "30s"])
@pytest.mark.parametrize("tries", [1, 3])
@pytest.mark.parametrize("target", TARGETS)
def test_threefold_step_gets_its_replicas_at_once(tmp_path, target, tries, startup):
    run = Run(tmp_path, TARGETS[target], event(load=3), tries=tries, startup=startup)
    sizes = run.sizes(5, 590)
    assert 0.8 * NEED <= min(sizes) and max(sizes) <= 1.5 * NEED


@pytest.mark.parametrize("rate", [30, 300, 3000])
def test_nine_of_ten_steps_are_seen_under_a_load_that_varies(tmp_path, rate):
    workers = rate // 10
    keys = {"load": rate, "workers": workers, "noise": 0.15, "duration": "11m"}
    target = {"concurrency": workers}
    runs = [Run(tmp_path, target, event(load=3), seed=seed, **keys) for seed in range(1, 11)]
    assert sum(any(0 < at_s <= 10 for at_s in run.surges()) for run in runs) >= 9


def test_step_after_a_quiet_minute_gets_its_replicas_at_once(tmp_path):
    quiet = {"from": f"{BEGIN_S - 70}s", "to": f"{BEGIN_S}s", "load": 0}
    run = Run(tmp_path, {**CONCURRENCY, "min": SIZE}, quiet, event(load=3), duration="11m")
    assert run.size_at(6) >= 0.8 * NEED


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_step_of_a_small_service_without_a_queue_gets_its_replicas(tmp_path, seed):
    """Two seconds of 24 calls are within chance of what two replicas serve, but calls pile up."""
    keys = {"load": 8, "instances": 2, "call_duration": "500ms", "timeout": "8s", "duration": "11m"}
    target = {"concurrency": 4, "min": 2}
    run = Run(tmp_path, target, event(load=3), seed=seed, cancels=0, round_robin=1, **keys)
    assert run.size_at(0) == 2 and run.size_at(10) >= 4


def test_step_soon_after_a_scale_in_gets_its_replicas_at_once(tmp_path):
    peak = {"from": "0s", "to": "400s", "load": 3}
    run = Run(tmp_path, CONCURRENCY, peak, event(load=3), instances=NEED)
    assert run.size_at(0) <= SIZE + 1 and run.size_at(5) >= 0.8 * NEED


def test_short_stabilization_does_not_undo_a_surge(tmp_path):
    target = {**PER_REPLICA, "settings": {"scale_down": {"stabilization": 0}}}
    assert min(Run(tmp_path, target, event(load=3)).sizes(5, 300)) >= 0.8 * NEED


def test_rule_on_a_query_limits_a_surge(tmp_path):
    rule = 'at_most["the database"] := 7 if input.metrics.request_rate > 0'
    assert Run(tmp_path, HISTOGRAM, event(load=3), rule=rule).sizes(5, 300) == {7}


@pytest.mark.parametrize("length_s", [3, 10, 25])
@pytest.mark.parametrize("target", ["concurrency", "per_replica"])
def test_replicas_of_a_burst_go_back_soon(tmp_path, target, length_s):
    run = Run(tmp_path, TARGETS[target], event(length_s, load=3))
    # A goal follows the mean of a minute, which still has the burst.
    in_mean = 0 if target == "concurrency" else (NEED - SIZE) * length_s / 60
    assert run.size_at(5) >= 0.8 * NEED
    assert max(run.sizes(length_s + 30, 500)) <= SIZE + 1 + in_mean
    assert run.size_at(length_s + 75) <= SIZE + 1


def test_surge_that_a_circuit_throttles_has_not_ended(tmp_path):
    """The proxy then sees only the calls that the old replicas can serve."""
    run = Run(tmp_path, CONCURRENCY, event(load=3), event(after_s=6, load=0.5))
    assert min(run.sizes(5, 110)) >= 0.8 * NEED


@pytest.mark.parametrize("target", ["concurrency", "per_replica"])
def test_tick_orders_the_rest_of_a_tenfold_step(tmp_path, target):
    run = Run(tmp_path, TARGETS[target], event(load=10), startup="60s")
    # A surge triples the size, and the step for its waiting calls may reach five times.
    assert run.size_at(5) == (5 if target == "concurrency" else 3) * SIZE
    assert run.size_at(20) >= 0.8 * 37.5


def test_step_just_after_a_burst_gets_its_replicas_at_once(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(6, load=3), event(after_s=33, load=3))
    assert run.size_at(33) <= SIZE + 1 and min(run.sizes(38, 300)) >= 0.8 * NEED


def test_burst_that_leaves_slower_calls_keeps_their_replicas(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(5, load=3), event(after_s=5, capacity=0.4))
    assert min(run.sizes(5, 300)) >= 0.9 * 2.5 * 3.75


def test_gap_in_the_metrics_does_not_end_a_surge(tmp_path):
    run = Run(tmp_path, PER_REPLICA, event(load=3), event(15, after_s=8, no_metrics=1))
    assert min(run.sizes(5, 300)) >= 0.8 * NEED


def test_stated_stabilization_keeps_the_replicas_of_a_burst(tmp_path):
    target = {**CONCURRENCY, "settings": {"scale_down": {"stabilization": "2m"}}}
    assert min(Run(tmp_path, target, event(3, load=3)).sizes(5, 110)) >= 0.8 * NEED


def test_burst_that_returns_keeps_its_replicas(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(5, load=3), event(5, after_s=80, load=3))
    assert min(run.sizes(85, 190)) >= 0.8 * NEED


@pytest.mark.parametrize("share", [0.5, 1])
@pytest.mark.parametrize("target", TARGETS)
def test_retries_of_a_failing_dependency_add_no_replicas(tmp_path, target, share):
    # The failures are fast, so the replicas have room for all three tries.
    run = Run(tmp_path, TARGETS[target], event(60, fails=share, capacity=4), tries=3)
    assert run.sizes(0, 500) <= {SIZE, SIZE + 1}


def test_fast_failures_add_no_replicas_without_a_queue(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(60, fails=1, capacity=4), tries=3, cancels=0)
    assert run.sizes(0, 60) == {SIZE}
    # At the recovery, the last retries wait inside the replicas, and so count as load.
    assert max(run.sizes(60, 500)) <= 2 * SIZE


def test_backlog_that_has_drained_inside_the_replicas_gets_no_step(tmp_path):
    """The proxy has no queue, and the slow calls stay in the metrics after the last has ended."""
    keys = {"round_robin": 1, "cancels": 0, "timeout": "5s", "max_queue_time": "15s"}
    run = Run(tmp_path, CONCURRENCY, event(load=3), startup="15s", seed=3, **keys)
    assert max(run.sizes(0, 300)) <= 1.5 * NEED


def test_saturated_database_gets_one_bounded_step(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(bottleneck=25), tries=3)
    assert max(run.sizes(0, 590)) <= 5 * SIZE and run.size_at(180) <= SIZE + 1


def test_lasting_failures_beside_an_empty_queue_get_a_step(tmp_path):
    """Replicas that refuse their excess look like this."""
    run = Run(tmp_path, CONCURRENCY, event(fails=0.2))
    assert run.sizes(0, 170) == {SIZE} and max(run.sizes(170, 240)) > SIZE


def test_slower_release_is_served_although_its_calls_fail(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(capacity=1 / 3), tries=3)
    assert min(run.sizes(120, 590)) >= 0.8 * NEED


def test_retries_count_where_replicas_serve_abandoned_calls(tmp_path):
    keys = {"cancels": 0, "tries": 3, "startup": "90s", "max_queue_time": "20s"}
    run = Run(tmp_path, CONCURRENCY, event(load=3), **keys)
    # Three tries of every call fill 3 x 70% of the needed replicas.
    assert run.size_at(40) >= 3 * 0.7 * NEED


def test_timeouts_below_the_slo_are_no_fast_failures(tmp_path):
    target = {**HISTOGRAM, "slo": {"p99_latency": "3s"}}
    run = Run(tmp_path, target, event(capacity=0.5), cancels=0, max_queue_time="3s", tries=3)
    assert run.size_at(200) >= 2 * SIZE


def test_time_in_the_queue_is_no_work(tmp_path):
    keys = {"workers": 1, "instances": 3, "load": 5.5}
    # 5.5 calls/s x 0.25 s / 70% = 1.96 replicas. The wait would add half of that.
    assert Run(tmp_path, {"concurrency": 1}, **keys).sizes(0, 590) == {2}


# The keys that select each source of the calls, and its target.
SOURCES = {
    "haproxy": ({}, CONCURRENCY),
    "envoy": ({"cancels": 0}, CONCURRENCY),
    "haproxy_and_prometheus": ({}, HISTOGRAM),
    "envoy_and_prometheus": ({"cancels": 0}, HISTOGRAM),
    "ended_calls": ({"arrivals": 0}, CONCURRENCY),
}
COUNTERS = [source for source in SOURCES if source != "ended_calls"]
LONG_CALLS = {"instances": 40, "call_duration": "5s", "load": 21, "timeout": "30s"}


def flood(length_s=None, after_s=0):
    return event(length_s, after_s, cheap_requests=400, call_duration="1ms")


@pytest.mark.parametrize("pulses", [0, 6])
@pytest.mark.parametrize("source", SOURCES)
def test_flood_is_no_surge(tmp_path, source, pulses):
    keys, target = SOURCES[source]
    events = [flood(4, after_s=67 * i) for i in range(pulses)] or [flood()]
    assert not Run(tmp_path, target, *events, **keys).surges()


@pytest.mark.parametrize("source", ["haproxy", "envoy"])
def test_flood_that_waits_behind_long_calls_is_no_surge(tmp_path, source):
    """The workers are full for a few seconds, so the flood piles up as a surge would."""
    keys, target = SOURCES[source]
    events = event(6, load=1.7), flood(after_s=4)
    size = {"min": 4, "max": 99}
    service = {**LONG_CALLS, "instances": 4, "load": 2.4}
    assert not Run(tmp_path, {**target, **size}, *events, **keys, **service).surges()


def test_flood_does_not_restore_the_replicas_of_a_burst(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(5, load=3), flood(after_s=45))
    assert run.size_at(5) >= 0.8 * NEED and max(run.sizes(40, 590)) <= SIZE + 1


def test_flood_keeps_the_replicas_of_a_burst_only_for_the_stabilization(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(5, load=3), flood(after_s=5))
    assert max(run.sizes(0, 590)) <= 1.25 * NEED and run.size_at(590) <= SIZE + 1


def test_step_during_a_lasting_flood_gets_its_replicas_at_once(tmp_path):
    run = Run(tmp_path, CONCURRENCY, flood(after_s=-200), event(load=3))
    assert run.size_at(0) <= SIZE + 1 and min(run.sizes(6, 590)) >= 0.8 * NEED


def test_goal_for_the_rate_counts_a_flood(tmp_path):
    assert Run(tmp_path, PER_REPLICA, flood()).size_at(5) == 3 * SIZE


def test_step_that_begins_with_a_flood_gets_only_its_own_replicas(tmp_path):
    run = Run(tmp_path, CONCURRENCY, event(load=2.5), flood())
    assert 0.8 * 2.5 * 3.75 <= run.size_at(6) <= 1.25 * 2.5 * 3.75


@pytest.mark.parametrize("source", COUNTERS)
def test_step_of_long_calls_is_seen_before_they_end(tmp_path, source):
    keys, target = SOURCES[source]
    run = Run(tmp_path, target, event(load=3), **keys, **LONG_CALLS)
    assert run.size_at(5) >= 2 * run.size_at(0)


@pytest.mark.parametrize("source", COUNTERS)
def test_step_of_mostly_short_calls_is_seen_once_the_long_ones_fill_the_workers(tmp_path, source):
    """Nine of ten calls take 50 ms, and the others 20 s. The short ones end first."""
    mix = {"from": "0s", "load": 10, "call_duration": "50ms"}
    keys, target = SOURCES[source]
    service = {"instances": 30, "call_duration": "20s", "load": 4, "timeout": "60s"}
    target = {**target, "slo": {"p99_latency": "60s"}}
    run = Run(tmp_path, target, mix, event(load=3), **keys, **service)
    assert run.size_at(10) >= 2 * run.size_at(0)


@pytest.mark.parametrize("rate", [0.5, 3, 22, 500])
def test_steady_poisson_load_is_no_surge(tmp_path, rate):
    call_ms = round(1000 * 0.75 * 4 * SIZE / rate)  # The replicas are 75% busy.
    keys = {"load": rate, "call_duration": f"{call_ms}ms", "timeout": "60s", "duration": "6h"}
    run = Run(tmp_path, {"concurrency": 4}, **keys)
    assert not run.surges()
