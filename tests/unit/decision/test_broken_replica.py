"""Simulates a service with a broken replica, and one that always fails some calls."""

import json
import os
import pathlib
import subprocess

import pytest

BUILD = os.path.abspath(os.environ.get("builddir", "."))
STARTUP_S, BROKEN_S = 20, 125
SERVICE = {
    "workers": 4,
    "instances": 4,
    "call_duration": "200ms",
    "load": 50,
    "cancels": 1,
    "startup": f"{STARTUP_S}s",
    "duration": "12m",
    "events": [{"from": f"{BROKEN_S}s", "instance": 2, "fails": 1}],
}
TARGET = {"min": 4, "max": 60, "concurrency": 4}


def simulate(folder: pathlib.Path, target: dict = TARGET, **keys: object) -> list[dict]:
    """Returns the changes of the size."""
    scenario = {**SERVICE, "target": target, **keys}
    (folder / "s.yaml").write_text(json.dumps({"scenarios": {"service": scenario}}))
    command = [f"{BUILD}/regent", "policy", "simulate", folder / "s.yaml", "--json"]
    result = json.loads(subprocess.check_output(command))
    return (result[0] if isinstance(result, list) else result)["policies"][0]["decisions"]


@pytest.mark.parametrize(
    "keys, target, delay_s",
    [
        ({"arrivals": 1}, TARGET, 60),
        ({"round_robin": 1, "tries": 3}, TARGET, 60),
        ({"scrape_interval": "15s", "server_metrics": 1}, TARGET | {"histogram": "calls"}, 100),
    ],
)
def test_broken_replica_is_replaced_without_a_step(
    tmp_path: pathlib.Path, keys: dict, target: dict, delay_s: int
) -> None:
    """The delays are those of "If a replica is broken" in the manual."""
    changes = simulate(tmp_path, target, **keys)
    removals = [
        each for each in changes if "i-2 fails" in each["reason"] and "removed" in each["reason"]
    ]
    assert len(removals) == 1, changes
    assert removals[0]["at_s"] <= BROKEN_S + STARTUP_S + delay_s, changes
    assert max(each["after"] for each in changes) <= 6, changes


@pytest.mark.parametrize(
    "keys, target",
    [
        ({"arrivals": 1}, TARGET),
        ({"round_robin": 1, "tries": 3}, TARGET),
        ({"scrape_interval": "15s", "server_metrics": 1}, TARGET | {"histogram": "calls"}),
    ],
)
def test_two_broken_replicas_are_replaced_in_turn_without_a_step(
    tmp_path: pathlib.Path, keys: dict, target: dict
) -> None:
    events = [{"from": f"{BROKEN_S}s", "instance": each, "fails": 1} for each in (2, 3)]
    changes = simulate(tmp_path, target, events=events, load=30, **keys)
    removals = [each for each in changes if "is removed now" in each["reason"]]
    assert len(removals) == 2, changes
    assert removals[1]["at_s"] <= BROKEN_S + 2 * (STARTUP_S + 100), changes
    assert max(each["after"] for each in changes) <= 6, changes


@pytest.mark.parametrize("broken_s", range(300, 315, 4))
def test_step_waits_until_a_mean_over_a_minute_shows_the_broken_replica(
    tmp_path: pathlib.Path, broken_s: int
) -> None:
    """The retries make the replicas look full, which would get a step at once."""
    keys = {"scrape_interval": "15s", "server_metrics": 1, "hidden_queue": 1, "tries": 3}
    keys["events"] = [{"from": f"{broken_s}s", "instance": 2, "fails": 1}]
    target = TARGET | {"histogram": "calls", "slo": {"p99_latency": "1500ms"}}
    changes = simulate(tmp_path, target, **keys)
    assert [each for each in changes if "is removed now" in each["reason"]], changes
    assert not [each for each in changes if "next step" in each["reason"]], changes


def test_steps_stay_if_the_metrics_name_no_replica(tmp_path: pathlib.Path) -> None:
    assert max(each["after"] for each in simulate(tmp_path, anonymous_instances=1)) >= 8


def test_steady_errors_get_a_step_only_every_two_hours(tmp_path: pathlib.Path) -> None:
    events = [{"fails": 0.02}, {"from": "55m", "load": 2}]
    changes = simulate(tmp_path, duration="1h", events=events)
    assert not [each for each in changes if 1200 < each["at_s"] < 3300 and "step" in each["reason"]]
    assert changes[-1]["after"] >= 8, changes


def test_failures_that_return_after_a_calm_time_get_a_step_again(tmp_path: pathlib.Path) -> None:
    events = [{"from": "2m", "to": "15m", "fails": 0.2}, {"from": "35m", "fails": 0.1}]
    changes = simulate(tmp_path, duration="42m", events=events)
    assert [each for each in changes if each["at_s"] > 2100 and "next step" in each["reason"]]


def test_replica_with_the_backlog_of_an_overload_is_not_replaced(tmp_path: pathlib.Path) -> None:
    keys = {"workers": 13, "instances": 1, "call_duration": "286ms", "load": 77.5, "cancels": 0}
    keys |= {"round_robin": 1, "keeps_backlog": 1, "arrivals": 1, "server_metrics": 1}
    keys |= {"timeout": "7533ms", "max_queue_time": "18500ms", "startup": "26s", "events": []}
    keys |= {"network_latency": "100ms", "warm_up": "163s", "cold_capacity": 0.33}
    changes = simulate(tmp_path, {"min": 1, "max": 7, "concurrency": 13}, **keys)
    assert changes and not [each for each in changes if "starts to replace" in each["reason"]]
