"""Simulates rules that begin and end, and checks the sizes during and after them.

The service needs 12 replicas, and saturates 8. The simulation is deterministic."""

import json
import os
import subprocess

import pytest

BUILD = os.path.abspath(os.environ.get("builddir", "."))
SERVICE = {
    "workers": 8,
    "instances": 12,
    "call_duration": "200ms",
    "load": 320,
    "timeout": "5s",
    "cpu": 1,
}
HIDDEN_QUEUE = {"server_metrics": 1, "hidden_queue": 1, "hidden_drops": 1}
RETRY_STORM = {"max_queue_time": "60s", "tries": 3}
SLO = {"slo": {"p99_latency": "1s"}}
CPU = {"metrics": [{"resource": "cpu", "utilization": 70}]}
GOALS = {
    "concurrency": {"concurrency": 8, **SLO},
    "utilization": CPU,
    "forecast": {**CPU, **SLO},
    "per_replica": {"metrics": [{"name": "request_rate", "per_replica": 28}]},
    "value": {"metrics": [{"name": "cpu_avg", "value": 0.7}]},
    "emulate": {**CPU, "settings": {"emulate": "hpa"}},
}
BEGIN, RECOVERY = 10, 25  # minutes
POLICY = """package rules.timed

RULE if {
    input.labels.tier == "timed"
    minute := (time.parse_rfc3339_ns(input.time) - start_ns) / 60e9
    minute >= input.spec.parameters.begin
    minute < input.spec.parameters.end
}

start_ns := time.parse_rfc3339_ns("2023-11-14T22:14:00Z")
"""


class Run:
    """A simulation in which `rule` applies from the minute BEGIN to the minute `end`."""

    def __init__(self, folder, rule, end, target, **keys):
        selection = {"labels": {"tier": "timed"}, "parameters": {"begin": BEGIN, "end": end}}
        scenario = {
            **SERVICE,
            **keys,
            "duration": f"{end + RECOVERY}m",
            "target": {"min": 1, "max": 100, **selection, **target},
        }
        (folder / "bundle").mkdir(exist_ok=True)
        (folder / "bundle" / "timed.rego").write_text(POLICY.replace("RULE", rule))
        (folder / "s.yaml").write_text(json.dumps({"scenarios": {"service": scenario}}))
        output = subprocess.check_output(
            [f"{BUILD}/regent", "policy", "simulate", "s.yaml", "bundle", "--json"], cwd=folder
        )
        self.decisions = json.loads(output)["policies"][0]["decisions"]

    def size_at(self, minute):
        earlier = [d["after"] for d in self.decisions if d["at_s"] <= 60 * minute]
        return earlier[-1] if earlier else SERVICE["instances"]

    def sizes_from(self, minute):
        later = [d["after"] for d in self.decisions if d["at_s"] > 60 * minute]
        return [self.size_at(minute), *later]


@pytest.mark.parametrize("goal", GOALS)
def test_headroom_applies_once_to_each_kind_of_goal(tmp_path, goal):
    run = Run(tmp_path, 'headroom["a sale"] := 2', 30, GOALS[goal])
    assert 'headroom of the rule "a sale" (timed.rego:3)' in run.decisions[0]["reason"]
    assert all(23 <= run.size_at(minute) <= 26 for minute in (10.1, *range(13, 31)))
    assert max(run.sizes_from(0)) <= 30
    assert set(run.sizes_from(36)) <= {12, 13}


@pytest.mark.parametrize("rule", ['at_least["r"] := 40', 'needs["r"] := 40', 'at_most["r"] := 2'])
@pytest.mark.parametrize("goal", ["concurrency", "forecast"])
def test_target_returns_to_its_need_after_a_rule(tmp_path, goal, rule):
    run = Run(tmp_path, rule, 12, GOALS[goal])
    assert run.size_at(11) in (2, 40)
    assert set(run.sizes_from(18)) <= {12, 13}


def test_violations_under_a_ceiling_add_no_headroom(tmp_path):
    bursts = [{"from": f"{m}m", "to": f"{m + 1}m", "load": 3} for m in range(12, 70, 13)]

    def replica_minutes(rule):
        run = Run(tmp_path, rule, 70, GOALS["concurrency"], events=bursts)
        return sum(map(run.size_at, range(80, 95)))

    assert replica_minutes('at_most["r"] := 4') <= 1.05 * replica_minutes('at_most["r"] := 100')


@pytest.mark.parametrize("keys", [{}, HIDDEN_QUEUE, RETRY_STORM], ids=["plain", "hidden", "storm"])
def test_target_without_a_goal_returns_to_its_size_after_a_deep_cut(tmp_path, keys):
    run = Run(tmp_path, 'at_most["r"] := 2', 12, SLO, **keys)
    assert run.sizes_from(18) == [12]


def test_wait_under_a_hold_does_not_become_normal(tmp_path):
    run = Run(tmp_path, 'no_scale_out contains "r"', 70, SLO, events=[{"from": "11m", "load": 1.5}])
    assert run.size_at(70) == 12
    assert min(run.sizes_from(71)) >= 15


def test_step_that_failed_under_a_ceiling_does_not_pause_the_next(tmp_path):
    events = [{"from": "11m", "capacity": 0.3}]
    run = Run(tmp_path, 'at_most["r"] := 13', 17, SLO, events=events, cpu=0, **RETRY_STORM)
    assert (run.size_at(12), run.size_at(17)) == (13, 12)
    assert run.size_at(17.5) >= 24
