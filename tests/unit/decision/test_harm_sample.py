"""Runs default autoscaling on a fixed sample of the harm benchmark, and on services that it once
drove into an outage. Also runs the default circuit on a fixed sample of dependencies. The
simulation is deterministic."""

import json
import os
import random
import re
import subprocess

import ablation
import circuit_summary
import graph_generator
import graphs
import pytest
import summary

BUILD = os.path.abspath(os.environ.get("builddir", "."))
SAMPLE = 20
HIDDEN = {"server_metrics": 1, "hidden_queue": 1, "hidden_drops": 1}
SCRAPED = {**HIDDEN, "scrape_interval": "15s", "queued_scrapes": 1}
BY_CPU = {
    "min": 1,
    "max": 100,
    "metrics": [{"resource": "cpu", "utilization": 70, "forecast": True}],
}
EVENT_MINUTE, MINUTES = 15, 60

# Each service has its keys, its event, and the most replicas that it may end with.
SERVICES = {
    "waits on I/O": (
        {"workers": 4, "instances": 8, "call_duration": "200ms", "load": 100, "cpu": 0.15},
        {},
        12,
    ),
    "model server with idle CPU": (
        {
            "workers": 16,
            "instances": 14,
            "call_duration": "8s",
            "load": 19,
            "cpu": 0.05,
            "timeout": "60s",
            "startup": "7m",
        },
        {},
        20,
    ),
    "jobs of five minutes": (
        {
            "workers": 1,
            "instances": 9,
            "call_duration": "5m",
            "load": 0.02,
            "timeout": "1h",
            "max_queue_time": "1h",
        },
        {},
        14,
    ),
    "slower release": (
        {"workers": 4, "instances": 8, "call_duration": "200ms", "load": 100},
        {"capacity": 1 / 3},
        30,
    ),
    "slower release behind a backlog": (
        {"workers": 4, "instances": 8, "call_duration": "200ms", "load": 100, **HIDDEN},
        {"capacity": 1 / 3},
        30,
    ),
    "step behind a backlog": (
        {"workers": 2, "instances": 2, "call_duration": "200ms", "load": 8, **HIDDEN},
        {"load": 5.6},
        10,
    ),
    "step that stalls the scrapes": (
        {"workers": 2, "instances": 2, "call_duration": "200ms", "load": 8, **SCRAPED},
        {"load": 5.6},
        15,
    ),
    "a third of the CPU in use": (
        {"instances": 24, "capacity": 25, "load": 200, "target": BY_CPU},
        {},
        16,
    ),
    "step behind a circuit": (
        {
            "instances": 6,
            "capacity": 25,
            "load": 100,
            "timeout": "1s",
            "circuit": {},
            "target": BY_CPU,
        },
        {"load": 5},
        40,
    ),
    "slow calls within the SLO": (
        {
            "workers": 16,
            "instances": 8,
            "call_duration": "8s",
            "load": 6.4,
            "cpu": 0,
            "timeout": "2m",
            "startup": "2m",
            "target": {"min": 1, "max": 100, "slo": {"p99_latency": "35s"}},
        },
        {},
        14,
    ),
    "SLO that no size meets": (
        {
            "workers": 4,
            "instances": 8,
            "call_duration": "200ms",
            "load": 100,
            "cpu": 0.15,
            "target": {"min": 1, "max": 100, "slo": {"p99_latency": "200ms"}},
        },
        {},
        16,
    ),
}
SMALL = {
    "workers": 2,
    "instances": 2,
    "call_duration": "300ms",
    "load": 6,
    "timeout": "10s",
    **HIDDEN,
}


def simulate(folder, scenario, *flags):
    """Gives the target its true concurrency, unless it has a goal or a concurrency of its own."""
    target = scenario["target"]
    if "metrics" not in target:
        target = {"concurrency": scenario["workers"], **target}
    scenario = {**scenario, "target": {k: v for k, v in target.items() if v is not None}}
    (folder / "s.yaml").write_text(json.dumps({"scenarios": {"service": scenario}}))
    output = subprocess.check_output(
        [f"{BUILD}/regent", "policy", "simulate", folder / "s.yaml", "--json", *flags]
    )
    return json.loads(output)["policies"][0]


def simulate_hours(folder, hours, keys, *events):
    return simulate(
        folder,
        {
            "timeout": "5s",
            "duration": f"{hours}h",
            "to": f"{hours}h",
            "target": {"min": 1, "max": 60},
            "events": events,
            **keys,
        },
    )


def test_sample_recovers_and_rarely_loses_calls():
    """A service that has shrunk has less slack, so the manual admits a few percent with a loss.

    About 2% of all services also recover late, so a third of all samples of this size have one.
    """
    verdicts = summary.run([f"{BUILD}/tests/bench/harm/bench_harm", "stated"], 1, SAMPLE)
    assert len(verdicts) == SAMPLE
    assert not [(v["name"], v["trap"]) for v in verdicts if v["trap"]]
    late = [(v["name"], v["recovery"]) for v in verdicts if v["recovery"]]
    assert len(late) <= 1, late
    figures = summary.summarize(verdicts)
    assert figures["loss"] <= 100 / SAMPLE, figures
    assert figures["failed.regent"] < figures["failed.fixed"] / 5, figures


def test_sample_of_production_is_served_better_than_at_a_fixed_size():
    verdicts = summary.run([f"{BUILD}/tests/bench/harm/bench_harm", "production"], 1, 4)
    figures = summary.summarize(verdicts)
    assert figures["outage"] == 0 and figures["failed.regent"] < figures["failed.fixed"], figures


@pytest.mark.parametrize("population", ["overstated_hidden", "arrivals"])
def test_each_reason_has_one_cause_and_at_most_one_bound(population):
    """Without a bound, the reason must name the new size, and no symptom if the size falls."""
    command = [f"{BUILD}/tests/bench/harm/bench_harm", population, "1", "5", "0"]
    output = subprocess.check_output(command, text=True)
    changes = re.findall(r"(?m)^ *\d+ s: (\d+) -> (\d+): (.*)", output)
    assert changes
    for before, after, reason in changes:
        cause, *bounds = reason.split(", but ")
        sizes = re.findall(r"(\d+) replicas?\b", cause)
        assert len(bounds) <= 1 and len(sizes) <= 1 and not re.search("[;=_]", reason), reason
        assert bounds or "is undone" in cause or sizes == [after], reason
        if int(after) < int(before):
            assert cause.startswith("the load needs") or "did not help" in cause, reason


def test_ablation_repeats_a_service_only_without_a_rule_that_acts():
    """This service starts far too large, and has no ceiling."""
    case = ("--alone", 3, "stated", 701, 19, 1)
    sample = ablation.Services(f"{BUILD}/tests/bench/harm/bench_harm", [case], 1)
    assert sample.compare(["formula"])["replica_hours"] > 50
    assert sample.compare(["ceiling_release"]) == {"acts": 0, "repeated": 0}


def test_sample_of_graphs_loses_fewer_calls_with_its_edges():
    figures = graphs.summarize(graphs.search(BUILD, 1, 12))
    assert figures["failed.edges"] < figures["failed.no_edges"] < figures["failed.fixed"], figures
    assert figures["loss"] == 0 and figures["replica_hours"] < 1.15, figures


def test_violation_of_a_graph_is_written_as_a_scenario_that_repeats_it(tmp_path):
    """The edges of this graph help, so it violates a property once its two runs are swapped."""
    graph = graph_generator.Graph(1, 17)
    edges, no_edges = (graphs.play(BUILD, graph, name) for name in ("edges", "no_edges"))
    graphs.write_violations({"graph": graph, "loss": graphs.loss(graph, no_edges, edges)}, tmp_path)
    command = (tmp_path / "loss-graph-1-17.yaml").read_text().splitlines()[1].split()[2:]
    output = subprocess.check_output([f"{BUILD}/regent", *command, "--json"], text=True)
    decisions = [json.loads(line)["policies"][0]["decisions"] for line in output.splitlines()]
    assert decisions == [edges["decisions"], no_edges["decisions"]]


def test_sample_of_circuits_gains_calls():
    breakers = ["regent", "client"]
    results = circuit_summary.run(f"{BUILD}/tests/bench/harm/bench_circuit_harm", 1, 24, breakers)
    figures = circuit_summary.summarize(results, breakers)
    assert figures["dependencies"] >= 8 and figures["each_process.holds"] >= 85, figures
    assert figures["healthy_process.rejected"] == 0, figures
    assert figures["good.all.regent"] > figures["good.all.none"], figures


@pytest.mark.parametrize("name", SERVICES)
def test_service_is_served_at_a_bounded_cost(name, tmp_path):
    keys, event, most = SERVICES[name]
    target = {"min": 1, "max": 100}
    if "scrape_interval" in keys:
        target["histogram"] = "http_request_duration_seconds[60s]"
    # An overload may last 5 minutes plus two start-up times.
    scenario = {
        "timeout": "5s",
        "max_queue_time": "30s",
        "duration": f"{MINUTES}m",
        "to": f"{MINUTES}m",
        "from": f"{EVENT_MINUTE + 6}m" if event else 0,
        "target": target,
        **keys,
        "events": [{"from": f"{EVENT_MINUTE}m", **event}],
    }
    result = simulate(tmp_path, scenario)
    sizes = [keys["instances"]] + [
        decision["after"] for decision in result["decisions"] if decision["object"] == "target"
    ]
    assert result["good"] >= 0.995 and sizes[-1] <= most, (result["good"], sizes)


@pytest.mark.parametrize("name", ["step behind a backlog", "waits on I/O"])
def test_only_an_overload_is_reported_as_one(name, tmp_path):
    keys, event, _ = SERVICES[name]
    decisions = simulate_hours(tmp_path, 1, keys, {"from": "15m", **event})["decisions"]
    assert any("at their limit" in d["reason"] for d in decisions) == bool(event), decisions


WEB = {
    "workers": 4,
    "instances": 10,
    "call_duration": "200ms",
    "load": 130,
    "round_robin": 1,
    "startup": "45s",
    "scrape_interval": "15s",
}
AT_PROXY = {"min": 2, "max": 100, "histogram": "traefik_service_request_duration_seconds"}
AT_SERVER = {"min": 2, "max": 100, "histogram": "http_request_duration_seconds"}
CONTAINERS = {"discovery_delay": "30s", "removal_delay": "2s", "bucket_factor": 4}


def simulate_sizes(folder, hours, keys, *events):
    decisions = simulate_hours(folder, hours, keys, *events)["decisions"]
    return summary.sizes_by_minute(decisions, keys["instances"], 60 * hours)


@pytest.mark.parametrize(
    "keys, target", [({}, AT_PROXY), (SCRAPED, AT_SERVER)], ids=["proxy", "server"]
)
def test_oversized_service_shrinks_without_a_scale_out(keys, target, tmp_path):
    """The load needs 130 x 0.2 / 2.8 = 9.3 replicas, and after the fall 1.9."""
    service = {
        **WEB,
        **CONTAINERS,
        **keys,
        "round_robin": 0,
        "instances": 30,
        "target": {**target, "slo": {"p99_latency": "500ms"}},
    }
    sizes = simulate_sizes(tmp_path, 1, service, {"from": "40m", "load": 0.2})
    assert sizes == sorted(sizes, reverse=True) and sizes[20] <= 13 and sizes[-1] <= 3, sizes


def test_calls_lost_at_a_removal_cause_no_scale_out(tmp_path):
    """An agent reports them as failed calls that took the whole timeout."""
    target = {"min": 1, "max": 60, "slo": {"p99_latency": "1s"}}
    service = {
        **WEB,
        "scrape_interval": 0,
        "round_robin": 0,
        "removal_delay": "2s",
        "call_duration": "50ms",
        "load": 520,
        "instances": 30,
        "target": target,
    }
    # The lower load needs 2.3 replicas, so noise does not change the rounded size.
    sizes = simulate_sizes(tmp_path, 1, service, {"from": "30m", "load": 0.25})
    assert sizes == sorted(sizes, reverse=True) and sizes[-1] <= 3, sizes


SLO = {"slo": {"p99_latency": "1s"}}
SOURCES = {
    "proxy": ({}, AT_PROXY),
    "server": (SCRAPED, AT_SERVER),
    "agent": ({"scrape_interval": 0}, {"min": 2, "max": 100}),
}


def web_service(source, statement, **keys):
    source_keys, target = SOURCES[source]
    return {**WEB, **source_keys, "startup": "5s", **keys, "target": {**target, **SLO, **statement}}


def rate_goal(per_replica):
    return {"metrics": [{"name": "request_rate", "per_replica": per_replica}]}


@pytest.mark.parametrize("second, seconds", [(800, 10), (870, 4), (940, 30)])
@pytest.mark.parametrize("statement", [{}, rate_goal(14)], ids=["concurrency", "goal"])
@pytest.mark.parametrize("source", SOURCES)
def test_burst_does_not_restore_the_last_peak(source, statement, second, seconds, tmp_path):
    """The burst needs 11 replicas, and may get 1.5 times that."""
    service = web_service(source, statement, instances=40, load=500, duration="20m", to="20m")
    burst = {"from": f"{second}s", "to": f"{second + seconds}s", "load": 3}
    sizes = simulate_sizes(tmp_path, 1, service, {"from": "10m", "load": 0.1}, burst)
    assert max(sizes[13:]) <= 16, sizes


@pytest.mark.parametrize("instances, load, startup", [(4, 45, "5s"), (10, 130, "45s")])
@pytest.mark.parametrize(
    "statement", [{"concurrency": 8}, {"concurrency": 40}, rate_goal(30)], ids=["2x", "10x", "goal"]
)
def test_overstated_limit_causes_only_one_outage(statement, instances, load, startup, tmp_path):
    """The first descent has failed and recovered after 13 minutes."""
    service = web_service("server", statement, instances=instances, load=load, startup=startup)
    result = simulate_hours(tmp_path, 1, {**service, "max_queue_time": "10s", "from": "15m"})
    assert result["good"] > 0.999, result["decisions"]


@pytest.mark.parametrize("event", [{"load": 4}, {"hangs": 1}], ids=str)
@pytest.mark.parametrize("source", SOURCES)
def test_short_overload_during_a_descent_measures_no_limit(source, event, tmp_path):
    """The load needs 10 replicas, and the tolerance and the rounding allow 12."""
    service = web_service(source, {}, instances=30)
    sizes = simulate_sizes(tmp_path, 1, service, {"from": "300s", "to": "305s", **event})
    assert sizes[-1] <= 12, sizes


def test_random_spikes_stay_within_the_budget(tmp_path):
    """The load triples in one minute of 30. The last two of four days are scored."""
    rng = random.Random(1)
    rows = [f"{minute},{300 if rng.random() < 1 / 30 else 100}\n" for minute in range(4 * 1440)]
    (tmp_path / "load.csv").write_text("minute,load\n" + "".join(rows))
    options = ["--trace", tmp_path / "load.csv", "--startup", "120s", "--slo-budget", "1%"]
    output = subprocess.check_output([f"{BUILD}/regent", "policy", "simulate", *options, "--json"])
    assert json.loads(output)["scalers"]["regent"]["violating_percent"] <= 1


def test_size_is_kept_without_a_statement(tmp_path):
    service = {**WEB, "instances": 30, "target": {**AT_PROXY, "concurrency": None}}
    assert set(simulate_sizes(tmp_path, 1, service, {"from": "20m", "load": 2})) == {30}


@pytest.mark.parametrize("concurrency", [None, 4])
def test_recurring_faults_do_not_compound(concurrency, tmp_path):
    """A fault gets steps of 25%, which are removed before the next fault."""
    faults = [{"from": f"{m}m", "to": f"{m + 3}m", "fails": 0.05} for m in range(15, 165, 15)]
    service = {**WEB, "round_robin": 0, "target": {**AT_PROXY, "concurrency": concurrency}}
    sizes = simulate_sizes(tmp_path, 3, service, *faults)
    assert 10 < max(sizes) < 20 and sizes[-1] == 10, sizes


def test_saturated_database_gets_only_bounded_steps(tmp_path):
    """The manual allows five times the size. The step is 10 x 130 / 100 / 0.7 = 19, and noise."""
    service = {**WEB, "timeout": "1s", "max_queue_time": "1s", "cancels": 1, "target": AT_PROXY}
    sizes = simulate_sizes(tmp_path, 1, service, {"from": "20m", "bottleneck": 100})
    assert sizes[19] < max(sizes) <= 2.5 * sizes[19], sizes


def test_long_outage_of_a_dependency_gets_at_most_four_times_the_size(tmp_path):
    service = {**WEB, "round_robin": 0, "target": AT_PROXY}
    sizes = simulate_sizes(tmp_path, 1, service, {"from": "10m", "fails": 1})
    assert max(sizes) <= 4 * sizes[9], sizes


def test_long_rolling_update_does_not_block_the_second_step(tmp_path):
    """The release needs 26 replicas at their limit. Kubernetes replaces one at a time."""
    service = {**WEB, "startup": "2m", "cpu": 1, "pod_metrics_interval": "15s", "target": AT_PROXY}
    release = {"from": "10m", "to": "50m", "surge": 0.05}, {"from": "10m", "capacity": 0.25}
    sizes = simulate_sizes(tmp_path, 1, service, *release)
    assert sizes[22] >= 26, sizes


BUSY = {
    **WEB,
    "workers": 8,
    "load": 270,
    "noise": 0.03,
    "timeout": "10s",
    "target": {**AT_PROXY, "slo": {"p99_latency": "2s"}},
}
FAULTS = {
    "database that is 2% short": ({}, [{"from": "15m", "to": "70m", "bottleneck": 265}]),
    "errors that come and go": (
        {},
        [{"from": f"{m}m", "to": f"{m + 2}m", "fails": 0.3} for m in range(10, 42, 4)],
    ),
    "errors and a slow start": ({"startup": "16m"}, [{"from": "15m", "to": "80m", "fails": 0.3}]),
    "errors during a descent": ({"instances": 30}, [{"from": "5m", "to": "450s", "fails": 0.3}]),
}


@pytest.mark.parametrize("name", FAULTS)
def test_fault_of_a_dependency_leaves_no_replicas_behind(name, tmp_path):
    """The load needs 10 replicas. The README allows three times that for a step, and the
    tolerance and the rounding allow 12 at rest."""
    keys, events = FAULTS[name]
    sizes = simulate_sizes(tmp_path, 2, {**BUSY, **keys}, *events)
    assert max(sizes) <= 30 and sizes[-1] <= 12, sizes


@pytest.mark.parametrize("share", [0.012, 0.02, 0.03])
def test_errors_near_the_threshold_do_not_lower_the_limit(share, tmp_path):
    """The load needs 3 replicas, and the periodic step adds one."""
    service = {**WEB, **HIDDEN, "scrape_interval": 0, "load": 38, "instances": 3}
    sizes = simulate_sizes(tmp_path, 12, service, {"from": "10m", "fails": share})
    assert sum(sizes) / len(sizes) <= 4, sizes[::30]


def test_fault_in_the_first_minutes_measures_no_limit(tmp_path):
    sizes = simulate_sizes(tmp_path, 1, BUSY, {"to": "5m", "blocked_time": "1s"})
    assert sizes[-1] <= 12, sizes


def test_trained_forecast_does_not_keep_an_idle_target_from_zero(tmp_path):
    target = {**BUSY["target"], "min": 0, "settings": {"scale_to_zero": True}}
    sizes = simulate_sizes(tmp_path, 4, {**BUSY, "target": target}, {"from": "2h", "load": 0})
    assert set(sizes[130:]) == {0}, sizes


def test_stated_rate_does_not_outlive_a_slower_release(tmp_path):
    goal = {"name": "request_rate", "per_replica": 14, "forecast": True}
    service = {**WEB, **HIDDEN, "from": "40m", "target": {**AT_SERVER, "metrics": [goal]}}
    assert simulate_hours(tmp_path, 2, service, {"from": "30m", "capacity": 0.5})["good"] > 0.99


@pytest.mark.parametrize("fault", [{"added_latency": "100ms"}, {"fails": 0.05}], ids=str)
def test_incurable_symptom_does_not_pin_the_target_at_its_max(fault, tmp_path):
    """The last load needs at most 3 replicas, and a step adds one."""
    target = {"min": 1, "max": 10, "slo": {"p99_latency": "350ms"}}
    service = {**WEB, **HIDDEN, "scrape_interval": 0, "target": target}
    sizes = simulate_sizes(
        tmp_path, 2, service, {"from": "10m", **fault}, {"from": "40m", "load": 0.2}
    )
    assert sizes[-1] <= 4, sizes


def test_late_average_does_not_multiply_replicas_that_it_has_not_measured(tmp_path):
    """The new load needs 8 replicas at 70%, and the range still covers the smaller sizes."""
    keys = {
        "workers": 8,
        "instances": 3,
        "call_duration": "50ms",
        "cpu": 0,
        "load": 266,
        "timeout": "30s",
        "max_queue_time": "15s",
        "startup": "2s",
        "scrape_interval": "15s",
        "target": {
            "min": 1,
            "max": 100,
            "histogram": "traefik_service_request_duration_seconds[60s]",
        },
    }
    result = simulate_hours(tmp_path, 1, keys, {"from": "15m", "load": 3.4})
    assert max(d["after"] for d in result["decisions"]) <= 26, result["decisions"]
    assert result["good"] > 0.998


# This is the example of the guide "Scaling to an SLO". Its load needs 4.3 replicas.
CHECKOUT = {
    "workers": 4,
    "instances": 5,
    "call_duration": "200ms",
    "load": 60,
    "startup": "10s",
    "duration": "12m",
    "to": "12m",
    "target": {**AT_PROXY, "min": 5},
    "scrape_interval": "15s",
}
REPORTED = {"scrape_interval": 0, "target": {"min": 5, "max": 100}}


@pytest.mark.parametrize("second", range(300, 315, 4))
def test_doubled_load_does_not_double_the_size_twice(second, tmp_path):
    """The first step leads to 10 replicas, which are enough, although the range has the wait."""
    result = simulate_hours(tmp_path, 1, CHECKOUT, {"from": f"{second}s", "load": 2})
    assert max(d["after"] for d in result["decisions"]) == 10, result["decisions"]


@pytest.mark.parametrize("second", range(300, 315, 4))
@pytest.mark.parametrize("keys", [{}, REPORTED], ids=["scraped", "reported"])
def test_load_that_starts_at_once_is_not_taken_for_a_ramp(keys, second, tmp_path):
    idle = {"from": "0s", "to": f"{second}s", "load": 0.01}
    assert simulate_hours(tmp_path, 1, {**CHECKOUT, **keys}, idle)["decisions"] == []


@pytest.mark.parametrize("second", range(300, 315, 4))
@pytest.mark.parametrize("seconds", [20, 60])
def test_burst_within_the_range_measures_no_limit(seconds, second, tmp_path):
    """The burst is far above the plan, which the average shows only after the scale-out."""
    service = {**CHECKOUT, "instances": 3, "load": 34, "target": AT_PROXY}
    burst = {"from": f"{second}s", "to": f"{second + seconds}s", "load": 2.5}
    calm = {"from": burst["to"], "load": 0.5}
    decisions = simulate_hours(tmp_path, 1, service, burst, calm)["decisions"]
    assert decisions[-1]["after"] == 2 and "of concurrency 4" in decisions[-1]["reason"], decisions


@pytest.mark.parametrize("second", range(425, 450, 10))
def test_single_stall_soon_after_an_overload_adds_no_replica(second, tmp_path):
    service = {**CHECKOUT, "target": {**CHECKOUT["target"], "slo": {"p99_latency": "1s"}}}
    stall = {"from": f"{second}s", "to": f"{second + 5}s", "added_latency": "1s"}
    result = simulate_hours(tmp_path, 1, service, {"from": "5m", "load": 1.8}, stall)
    assert max(d["after"] for d in result["decisions"]) == 10, result["decisions"]


@pytest.mark.parametrize("event", [{"fails": 0.01}, {"fails": 0.05}, {"bottleneck": 5.4}], ids=str)
def test_lasting_fault_does_not_lead_to_the_max(event, tmp_path):
    result = simulate_hours(tmp_path, 4, SMALL, {"from": "30m", **event})
    assert result["replica_hours"] < 4 * (5 if "fails" in event else 15), result["replica_hours"]


@pytest.mark.parametrize(
    "keys, events",
    [
        pytest.param(
            HIDDEN,
            [
                {"from": "0s", "to": "30m", "added_latency": "400ms"},
                {"from": "3h", "capacity": 0.4},
            ],
            id="earlier latency",
        ),
        pytest.param(
            {"scrape_interval": "15s", "cpu": 0.95},
            [{"from": "3h", "blocked_time": "600ms"}],
            id="blocked workers with only CPU",
        ),
    ],
)
def test_scale_in_does_not_hide_a_later_overload(keys, events, tmp_path):
    service = {
        "workers": 4,
        "instances": 8,
        "call_duration": "200ms",
        "load": 100,
        "from": "190m",
        **keys,
    }
    fall = {"from": "1h", "load": 0.3, "ramp": "1h"}
    assert simulate_hours(tmp_path, 4, service, fall, *events)["good"] > 0.995
