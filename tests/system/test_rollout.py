"""Tests staged bundle rollouts (backtest, shadow, canary) across a leader change, and the
automatic stop of a divergent candidate.
"""
import json
import os
import pwd
import re

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, REFUSED, STABLE_ELECTION, http_get, make_bundle, wait_until

KEYS = [f"eu/shop/deployment/t{i}" for i in range(6)]
RULES = {"shadow": "4s", "canary": "6s", "canary_objects": ["shop/deployment/t0"]}


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    folder = str(tmp_path_factory.mktemp("bundles"))
    with running_fleet(3, *STABLE_ELECTION, "--scaling-interval", "1s") as started:
        started.folder = folder
        for key in KEYS:
            started.regent_json("target", "put", key, "-", stdin="min: 1\nmax: 20\nreplicas: 4\n")
        # The first version is activated immediately. Its rollout rules apply to the
        # next.
        assert push(started, 4, replay=0)["activation"]
        yield started


def push(fleet, replicas, **rules):
    bundle = make_bundle(
        fleet.folder,
        {"scaling/scaling.rego": f"package scaling\ndesired_replicas := {replicas}\n"},
        {"regent": {"rollout": {**RULES, **rules}}},
    )
    return fleet.regent_json("bundle", "push", bundle, "--region", "eu")


def rollout(fleet):
    return fleet.regent_json("rollout", "status", "--region", "eu")[0]


def desired(fleet):
    return [fleet.regent_json("target", "show", key)["desired"] for key in KEYS]


def test_rollout_completes_despite_leader_kill(fleet):
    agent = fleet.agent("n1", "eu", hook=())

    def report(target):
        return agent.outcomes({"target": target, "ok": True, "duration_ms": 20, "count": 20})

    # Each step waits for traffic, which the test sends only when it is ready.
    assert push(fleet, 5)["step"] == "shadow"
    assert desired(fleet) == [4] * 6
    wait_until(
        lambda: "rollout status --region eu"
        in http_get(fleet.any().http, "/v1/regent/overview")[1],
        30,
        "the dashboard shows the rollout",
    )
    wait_until(
        lambda: report("t1") and rollout(fleet)["step"] == "canary", 60, "the canary step starts"
    )
    wait_until(lambda: desired(fleet) == [5] + [4] * 5, 60, "the canary target is scaled")
    leader = fleet.leader()
    leader.kill()
    wait_until(
        lambda: fleet.find_leader() not in (None, leader), 30, "another member becomes leader"
    )
    wait_until(
        lambda: report("t0") and rollout(fleet)["phase"] == "done", 60, "the rollout completes"
    )
    wait_until(lambda: desired(fleet) == [5] * 6, 60, "all targets are scaled")
    # Both leaders recorded when and for which targets the candidate diverged.
    for comparison in (step["comparison"] for step in rollout(fleet)["completed_steps"]):
        assert sum(period[2] for period in comparison["periods"]) == comparison["ticks"], comparison
        assert sorted(
            (row["key"], row["current"], row["candidate"]) for row in comparison["divergences"]
        ) == [(key, 4, 5) for key in KEYS], comparison
    leader.start()
    fleet.wait_converged()


def history_length_s(fleet):
    """Returns the seconds of metric history that the leader can use for a backtest."""
    result = fleet.leader().regent("policy", "replay", "1", "--region", "eu", "--json")
    if result.code != OK:
        return 0
    signals = json.loads(result.out)["signals"]
    return (signals["to"] - signals["from"]) / 1e9


def test_divergent_candidate_stops_rollout(fleet):
    initial = desired(fleet)[0]
    wait_until(lambda: history_length_s(fleet) >= 30, 120, "30 s of history exist")
    assert push(fleet, 20)["step"] == "replay"
    before = rollout(fleet)["active"]
    wait_until(lambda: rollout(fleet)["phase"] == "stopped", 60, "the rollout stops")
    result = fleet.any().regent("rollout", "status")
    assert re.search(r"Replay   FAILED   t\d: \d -> 20 replicas", result.out), result
    assert "in eu has stopped" in fleet.any().regent("status").out
    response = fleet.any().regent("rollout", "resume", "--region", "eu")
    assert response.code == REFUSED and "--force" in response.err, response
    response = fleet.any().regent(
        "rollout", "resume", "--region", "eu", "--force", "--note", "a sale"
    )
    assert response.code == OK, response
    # The candidate still diverges, so the next step stops it too.
    wait_until(lambda: rollout(fleet)["phase"] == "stopped", 60, "the rollout stops again")
    result = fleet.any().regent("rollout", "status")
    assert re.search(r"Shadow   FAILED   t\d: \d -> 20 replicas", result.out), result
    assert f"by {pwd.getpwuid(os.geteuid()).pw_name}@1: a sale" in result.out, result
    assert desired(fleet) == [initial] * 6
    assert rollout(fleet)["active"] == before
    assert "a sale" in fleet.any().regent("cluster", "audit", "list").out
    # Exact replay evaluates canary decisions with the canary version.
    assert fleet.any().regent_json("policy", "replay", "--exact")["differing"] == 0
