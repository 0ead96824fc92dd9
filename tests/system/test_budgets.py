"""Tests budgets that several teams share, with real controllers, an agent and its plugin."""
import concurrent.futures
import json
import re

import pytest
from harness.fleet import OK, REFUSED, run_regent, write
from harness.scripted_site import started_site

# Each test has a budget of its own, which the label `pool` names.
RULES = """package rules.pools

default priority := 0

priority := data.external.pools[input.labels.pool].priorities[input.namespace]

budget[input.labels.pool] := {
	"max": data.external.pools[input.labels.pool].max,
	"weight": object.get(input.spec, ["parameters", "weight"], 1),
	"priority": priority,
}
"""
POOLS = {
    "moving": {"max": 12, "priorities": {"web": 1}},
    "guarded": {"max": 12},
    "shrinking": {"max": 20},
    "raced": {"max": 12},
    "zero": {"max": 4},
    "single": {"max": 6},
    "sale": {"max": 7},
    "broken": {"max": 12, "priorities": {"rank": 1}},
    "updated": {"max": 8},
    "undone": {"max": 8},
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with started_site(tmp_path_factory.mktemp("budgets"), validity="1d") as site:
        write(f"{site.folder}/bundle", "pools.rego", RULES)
        put_pools(site, POOLS, "--create-region")
        site.fleet.regent_json("bundle", "push", f"{site.folder}/bundle", "--region", "eu")
        yield site


def put_pools(site, pools, *options, expect=OK):
    result = site.fleet.regent(
        "data", "put", "pools", "-", "--region", "eu", *options, stdin=json.dumps(pools)
    )
    assert result.code == expect, result
    return result


def start(site, name, pool, size, **spec):
    workload = site.add(name)
    workload.start(size, wanted=size, max=20, labels={"pool": pool}, **spec)
    return workload


def login(site, namespace):
    """Returns the flags of an author of one namespace."""
    scope = "--region", "eu", "--namespace", namespace
    site.fleet.regent_json("auth", "role", "grant", namespace, "author", *scope)
    server = f"127.0.0.1:{site.fleet.any().admin_port}"
    return "--server", server, "-t", "60s", "--pki-dir", site.fleet.issue(f"operator/{namespace}")


def test_replicas_move_to_the_higher_priority_within_the_budget(site):
    batch, web = start(site, "batch", "moving", 8), start(site, "web", "moving", 2)
    batch.wanted = 20
    batch.wait_decided(10)
    web.wanted = 7
    web.wait_decided(7)
    batch.wait_decided(5)
    batch.wait_problem("target_at_max", "is starved at 5 replicas by a budget")
    batch.wait_explained("moving (eu: pools.rego:7)")

    sizes = {batch.name: 8, web.name: 2}
    with open(f"{site.folder}/log", encoding="utf-8") as log:
        for row in (json.loads(line) for line in log if line.endswith("\n")):
            if row["event"] == "request" and row.get("resource") in sizes and "desired" in row:
                sizes[row["resource"]] = row["desired"]
                assert sum(sizes.values()) <= 12, sizes
    replayed = site.fleet.regent_json("policy", "replay", "--exact", "--region", "eu")
    assert replayed["decisions"] >= 3 and replayed["differing"] == 0, replayed


def test_replicas_that_do_not_become_ready_give_their_room_back(site):
    train = start(site, "train", "broken", 9)
    rank = start(site, "rank", "broken", 3, settings={"ready_timeout": "3s"})
    rank.resize(3, ready=3)
    rank.wanted = 10
    rank.wait_problem("workload_problem", "do not become ready")
    rank.wait_decided(3)
    train.wait_decided(9)
    assert min(train.writes()) < 9 and max(rank.writes()) > 3


def test_rolling_update_beyond_the_budget_is_reported(site):
    updated, waiting = start(site, "updated", "updated", 5), start(site, "waiting", "updated", 2)
    updated.resize(5, replicas=8)
    updated.wait_problem("rule_violated", "has 10 of 8 in use")
    waiting.wanted = 3
    waiting.wait_problem("target_at_max", f"{updated.key} holds room with 3 replicas beyond")
    updated.resize(5)
    waiting.wait_decided(3)


def test_team_takes_no_replicas_from_another_namespace(site):
    victim, own = start(site, "victim", "guarded", 7), start(site, "greedy", "guarded", 3)
    team = login(site, "greedy")
    spec = own.show()["spec"]

    def put(key=own.key, **edits):
        stdin = json.dumps(spec | edits)
        return run_regent("target", "put", key, "-", "--approve", "mine", *team, stdin=stdin)

    for result in (
        put(min=6),
        put(paused={"replicas": 6}),
        put(min=6, paused={"replicas": 2}),
        put(parameters={"weight": 2}),
        put("eu/greedy/group/second", min=3),
        run_regent("target", "override", own.key, "--replicas", "6", *team),
    ):
        assert result.code != OK and "other members leave" in result.err, result
        assert "victim" not in result.err

    # Admission cannot know what another autoscaler will do.
    assert put(mode="observe").code == OK
    own.resize(15)
    own.wait_problem("rule_violated", "has a maximum of 12, but its members keep 22")
    victim.wanted = 9
    victim.wait_problem("target_at_max", "is starved at 7")
    assert victim.writes() == []

    # The region's author can make room for it.
    victim.wanted = 7
    own.resize(3)
    own.put("--approve", "agreed", min=7, max=20, labels={"pool": "guarded"})
    own.wait_decided(7)
    victim.wait_decided(5)


def test_only_one_of_two_simultaneous_edits_gets_the_free_room(site):
    commands = [
        ("target", "override", start(site, name, "raced", 2).key, "--replicas", "10")
        + login(site, name)
        for name in ("first", "second")
    ]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda command: run_regent(*command), commands))
    assert [result.code for result in results].count(OK) == 1, results


def test_dry_run_divides_a_smaller_budget(site):
    members = [start(site, name, "shrinking", 10) for name in ("left", "right")]
    result = put_pools(site, POOLS | {"shrinking": {"max": 10}}, expect=REFUSED)
    assert f"{members[0].key}: 10 -> 5 replicas" in result.err, result
    put_pools(site, POOLS | {"shrinking": {"max": 16}})
    for member in members:
        member.wait_decided(8)


def test_dry_run_of_a_floor_shows_the_size_that_the_budget_allows(site, tmp_path):
    member = start(site, "sale", "sale", 3)
    member.wanted = 4
    member.wait_decided(4)
    write(str(tmp_path), "sale.rego", 'package rules.sale\n\nat_least["the sale"] := 15\n')
    push = "bundle", "push", str(tmp_path), "--region", "eu", "--namespace", "sale"
    table = site.fleet.regent(*push, "--dry-run").err
    assert re.search(rf"{member.key} +4 +7\b", table), table
    site.fleet.regent_json(*push, "--yes")
    member.wait_decided(7)


def test_member_that_is_starved_at_zero_is_reported(site):
    start(site, "holder", "zero", 4)
    idle = site.add("idle")
    idle.start(0, wanted=0, min=0, labels={"pool": "zero"}, settings={"scale_to_zero": True})
    idle.wanted = 3
    idle.wait_problem("target_at_max", "is starved at 0 replicas by a budget")
    assert idle.writes() == []


def test_problem_stays_the_same_when_the_budget_replaces_another_limit(site):
    member = site.add("single")
    member.start(4, wanted=10, max=4, labels={"pool": "single"})
    capped = member.wait_problem("target_at_max", "is capped at its max")
    member.put(max=20, labels={"pool": "single"})
    assert member.wait_problem("target_at_max", "is starved at 6")["id"] == capped["id"]


def test_rollback_takes_back_the_replicas_that_a_priority_has_moved(site, tmp_path):
    loser, winner = start(site, "loser", "undone", 4), start(site, "winner", "undone", 4)
    loser.wanted = winner.wanted = 7
    winner.wait_explained("undone (eu: pools.rego:7)")
    write(str(tmp_path), "pools.rego", RULES + '\npriority := 1 if input.namespace == "winner"\n')
    site.fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu", "--approve", "test")
    loser.wait_decided(2)
    winner.wait_decided(6)
    site.fleet.regent_json("bundle", "rollback", "--region", "eu")
    loser.wait_decided(4)
    winner.wait_decided(4)
