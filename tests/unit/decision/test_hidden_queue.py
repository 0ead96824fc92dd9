"""Runs default autoscaling on a service whose metrics omit its queue, and whose spec lets Regent
scale it in too far (src/decision/capacity/saturation.h). The simulation is deterministic."""

import pytest
from test_harm_sample import AT_PROXY, AT_SERVER, HIDDEN, WEB, simulate

# The load keeps 5.5 replicas busy, and needs 8 at the true limit.
SERVICE = {**WEB, **HIDDEN, "load": 110, "instances": 7, "timeout": "10s", "max_queue_time": "10s"}
OVERSTATED = {**AT_SERVER, "concurrency": 16}
CPU_GOAL = {"metrics": [{"resource": "cpu", "utilization": 70}]}
MINUTES = 20


def run(folder, target, *events, **keys):
    """Returns the share of good calls in the last five minutes, and the decisions."""
    period = {"duration": f"{MINUTES}m", "from": f"{MINUTES - 5}m", "to": f"{MINUTES}m"}
    result = simulate(folder, SERVICE | period | keys | {"target": target, "events": events})
    return result["good"], result["decisions"]


def has_measured_limit(decision):
    return "a measured limit" in decision["reason"]


def assert_true_limit_is_found(good, decisions):
    assert good > 0.99 and 7 <= decisions[-1]["after"] <= 9, (good, decisions)
    assert has_measured_limit(decisions[-1]), decisions


@pytest.mark.parametrize(
    ("target", "keys"),
    [
        (OVERSTATED, {}),
        (OVERSTATED, {"instances": 4}),
        ({"min": 2, "max": 100, "concurrency": 16}, {"scrape_interval": 0}),
        (AT_SERVER | CPU_GOAL | {"slo": {"p99_latency": "1s"}}, {"cpu": 0.15}),
    ],
    ids=["histogram", "saturated from the start", "agents", "CPU goal with an SLO"],
)
def test_saturated_replicas_reveal_their_limit(target, keys, tmp_path):
    assert_true_limit_is_found(*run(tmp_path, target, **keys))


def test_new_leader_continues_the_search(tmp_path):
    """The step to `min` is the only one that saturates, so nothing can be measured a second time."""
    target = OVERSTATED | {"min": 5}
    _, decisions = run(tmp_path, target)
    step_s = next(d["at_s"] for d in decisions if d["after"] == 5)
    limit_s = next(d["at_s"] for d in decisions if has_measured_limit(d))
    # During the step, the flat load, the start of the replicas, the check, and afterward.
    for at_s in step_s + 5, step_s + 30, limit_s - 30, limit_s + 5, limit_s + 90, limit_s + 300:
        election = {"leaderless": 1, "from": f"{at_s}s", "to": f"{at_s + 10}s"}
        assert_true_limit_is_found(*run(tmp_path, target, election))


@pytest.mark.parametrize("election_after_s", [None, 30])
def test_load_that_falls_at_a_step_leaves_no_limit(election_after_s, tmp_path):
    """The load falls by as much as the first step, and has no noise. It then needs 7 replicas."""
    keys, target = {"instances": 10, "load": 1100, "workers": 50, "noise": 0}, AT_SERVER
    step_s = run(tmp_path, target, **keys)[1][0]["at_s"]
    events = [{"from": f"{step_s}s", "load": 0.9}]
    assumed = next(filter(has_measured_limit, run(tmp_path, target, *events, **keys)[1]))
    if election_after_s is not None:
        at_s = assumed["at_s"] + election_after_s
        events.append({"leaderless": 1, "from": f"{at_s}s", "to": f"{at_s + 10}s"})
    good, decisions = run(tmp_path, target, *events, **keys)
    assert good > 0.99 and decisions[-1]["after"] <= 7, decisions
    assert not has_measured_limit(decisions[-1]), decisions


def test_dip_of_the_load_during_a_step_costs_replicas_for_an_hour(tmp_path):
    """The dip ends with the scale-out, and so confirms a false limit. The load needs 4 replicas."""
    keys = {"instances": 20, "load": 400, "workers": 16, "call_duration": "100ms", "noise": 0}
    keys |= {"duration": "2h", "from": "0s", "to": "2h"}
    step_s = run(tmp_path, OVERSTATED, **keys)[1][1]["at_s"]
    dip = {"from": f"{step_s}s", "to": f"{step_s + 170}s", "load": 0.88}
    _, decisions = run(tmp_path, OVERSTATED, dip, **keys)
    limit_s = next(d["at_s"] for d in decisions if has_measured_limit(d))
    assert all(d["after"] >= 20 for d in decisions if 0 <= d["at_s"] - limit_s < 3600), decisions
    assert decisions[-1]["after"] <= 5, decisions


def test_metrics_of_a_proxy_assume_no_limit(tmp_path):
    """This is the load of the test above. A proxy would have seen the calls wait."""
    keys = {"instances": 10, "load": 1100, "workers": 50, "noise": 0, "server_metrics": 0}
    step_s = run(tmp_path, AT_PROXY, **keys)[1][0]["at_s"]
    _, decisions = run(tmp_path, AT_PROXY, {"from": f"{step_s}s", "load": 0.9}, **keys)
    assert all(d["after"] < d["before"] for d in decisions), decisions


def test_plain_goal_follows_its_metric_like_the_hpa(tmp_path):
    _, decisions = run(tmp_path, AT_SERVER | CPU_GOAL, cpu=0.15)
    assert [d["after"] for d in decisions] == [AT_SERVER["min"]], decisions
