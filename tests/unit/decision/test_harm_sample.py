"""Runs default autoscaling on a fixed sample of the harm benchmark, and on services that it once
drove into an outage. Also runs the default circuit on a fixed sample of dependencies. The
simulation is deterministic."""

import json
import os
import re
import subprocess

import circuit_summary
import pytest
import summary

BUILD = os.path.abspath(os.environ.get("builddir", "."))
SAMPLE = 20
HIDDEN = {"server_metrics": 1, "hidden_queue": 1, "hidden_drops": 1}
SCRAPED = {**HIDDEN, "scrape_interval": "15s", "queued_scrapes": 1}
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
    "a third of the CPU in use": ({"instances": 24, "capacity": 25, "load": 200}, {}, 16),
    "step behind a circuit": (
        {"instances": 6, "capacity": 25, "load": 100, "timeout": "1s", "circuit": {}},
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


def simulate(folder, scenario):
    (folder / "s.yaml").write_text(json.dumps({"scenarios": {"service": scenario}}))
    output = subprocess.check_output(
        [f"{BUILD}/regent", "policy", "simulate", folder / "s.yaml", "--json"]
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


def test_sample_violates_no_property():
    verdicts = summary.run(f"{BUILD}/tests/bench/harm/bench_harm", 1, SAMPLE)
    assert len(verdicts) == SAMPLE
    assert not [(v["name"], v[name]) for v in verdicts for name in summary.PROPERTIES if v[name]]
    figures = summary.summarize(verdicts)
    assert figures["failed.regent"] < figures["failed.fixed"] / 5, figures


def test_sample_of_circuits_loses_no_calls():
    results = circuit_summary.run(f"{BUILD}/tests/bench/harm/bench_circuit_harm", 1, 16, ["regent"])
    figures = circuit_summary.summarize(results, ["regent"])
    assert figures["dependencies"] >= 8 and figures["holds.regent"] == 100, figures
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
    assert any("seem to wait" in d["reason"] for d in decisions) == bool(event), decisions


def test_first_overload_overshoots_briefly_and_reports_no_assumed_capacity(tmp_path):
    """The example in the guide to forecasting. A replica can serve 8 calls per second."""
    keys = {
        "workers": 1,
        "instances": 2,
        "call_duration": "125ms",
        "cpu": 0,
        "load": 8,
        "timeout": "15s",
        "max_queue_time": "15s",
        "startup": "2s",
        "target": {"min": 1, "max": 60, "slo": {"p99_latency": "500ms"}},
    }
    *trial, back = simulate_hours(tmp_path, 1, keys, {"from": "10s", "load": 3.5})["decisions"][:4]
    assert [d["after"] for d in (*trial, back)] == [3, 4, 9, 6]
    assert back["at_s"] - trial[-1]["at_s"] <= 180
    assert not any("per replica" in d["reason"] for d in trial), trial
    assert "per replica (a planning value" in back["reason"]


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
    assert result["good"] > 0.999


@pytest.mark.parametrize(
    "keys, term",
    [
        pytest.param(
            {
                "workers": 1,
                "instances": 20,
                "call_duration": "100s",
                "load": 0.05,
                "cpu": 0,
                "timeout": "1h",
            },
            r"at 0\.0\d+/s per replica",
            id="long calls",
        ),
        pytest.param(
            {
                "workers": 4,
                "instances": 4,
                "call_duration": "200ms",
                "load": 75,
                "cpu": 1,
                "scrape_interval": "15s",
            },
            r"80% CPU per replica \(the default\)",
            id="only CPU",
        ),
    ],
)
def test_reason_gives_the_load_per_replica(keys, term, tmp_path):
    decisions = simulate_hours(tmp_path, 1, keys)["decisions"]
    assert any(re.search(term, d["reason"]) for d in decisions), decisions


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
        pytest.param(
            {},
            [{"from": "150m", "no_metrics": 1}, {"from": "3h", "load": 3}],
            id="load returns without metrics",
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
