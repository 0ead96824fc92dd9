"""Bundles that go out in steps, whoever leads; and one that comes back by itself."""
import json
import os

import pytest
from conftest import running
from fleet import OK, REFUSED, http_get, make_bundle, until

KEYS = [f"eu/shop/deployment/t{i}" for i in range(6)]
RULES = {"shadow_s": 4, "canary_s": 6, "canary": ["shop/deployment/t0"]}


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    folder = str(tmp_path_factory.mktemp("bundles"))
    with running(3, "--scaling-interval", "1000") as started:
        started.folder = folder
        for key in KEYS:
            started.ask_json("target", "put", key, "-",
                             stdin="min: 1\nmax: 20\nreplicas: 4\n")
        # The first one decides at once, and its rules are for the next one.
        assert push(started, 4, replay_s=0)["activation"]
        yield started


def push(fleet, replicas, **rules):
    bundle = make_bundle(fleet.folder, {
        "scaling/scaling.rego":
            f"package scaling\ndesired_replicas := {replicas}\n"},
        {"regent": {"release": {**RULES, **rules}}})
    test = os.path.join(bundle, "scaling", "scaling_test.rego")
    if os.path.exists(test):
        os.remove(test)
    return fleet.ask_json("bundle", "push", bundle, "--region", "eu")


def rollout(fleet):
    return fleet.ask_json("rollout", "status", "--region", "eu")[0]


def desired(fleet):
    return [fleet.ask_json("target", "show", key)["desired"] for key in KEYS]


def test_a_version_comes_to_decide_for_all_though_the_leader_was_killed(fleet):
    assert push(fleet, 5)["step"] == "shadow"
    assert desired(fleet) == [4] * 6
    until(lambda: "Version 2 of eu" in http_get(fleet.any().http, "/v1/regent/overview")[1],
          30, "the page names it")
    until(lambda: rollout(fleet)["step"] == "canary", 60, "it is a canary")
    until(lambda: desired(fleet)[0] == 5, 60, "it decides for one")
    leader = fleet.leader()
    leader.kill()
    until(lambda: fleet.find_leader() not in (None, leader), 30,
          "another one leads")
    until(lambda: rollout(fleet)["course"] == "done", 60, "it goes on")
    until(lambda: desired(fleet) == [5] * 6, 60, "it decides for all")
    # Both leaders wrote down when and where it decided otherwise.
    for found in (step["compared"] for step in rollout(fleet)["passed"]):
        assert sum(period[2] for period in found["periods"]) == found["ticks"], found
        assert sorted((row["key"], row["now"], row["then"]) for row in found["most"]) == \
            [(key, 4, 5) for key in KEYS], found
    leader.start()
    fleet.wait_equal()


def remembered_s(fleet):
    """How much of the past can be replayed where the next replay runs."""
    shown = fleet.leader().regent("replay", "1", "--region", "eu", "-o", "json")
    if shown.code != OK:
        return 0
    signals = json.loads(shown.out)["signals"]
    return (signals["to"] - signals["from"]) / 1e9


def test_a_version_that_would_do_quite_another_thing_comes_back(fleet):
    was = desired(fleet)[0]
    until(lambda: remembered_s(fleet) >= 30, 120, "there is a past")
    assert push(fleet, 20)["step"] == "replay"
    before = rollout(fleet)["active"]
    until(lambda: rollout(fleet)["course"] == "stopped", 60, "it stops")
    shown = fleet.any().regent("rollout", "status")
    assert "stopped at replay: the candidate proposes 120 replicas" in shown.out, shown
    assert f"{KEYS[0]}: current {was}, candidate 20" in shown.out, shown
    assert "stopped on its way" in fleet.any().regent("status").out
    answer = fleet.any().regent("rollout", "resume", "--region", "eu")
    assert answer.code == REFUSED and "--force" in answer.err, answer
    answer = fleet.any().regent("rollout", "resume", "--region", "eu",
                                "--force", "--note", "a sale")
    assert answer.code == OK, answer
    # It goes no further than that: what it does is still quite another thing.
    until(lambda: rollout(fleet)["course"] == "stopped", 60, "it stops again")
    shown = fleet.any().regent("rollout", "status")
    assert "stopped at shadow: the candidate proposes 120 replicas" in shown.out, shown
    assert "by root@1: a sale" in shown.out, shown
    assert desired(fleet) == [was] * 6
    assert rollout(fleet)["active"] == before
    assert "a sale" in fleet.any().regent("audit", "list").out
    # What a canary decided is made again by the version that it was.
    assert fleet.any().ask_json("replay", "--exact")["differ"] == 0
