"""Tests the emergency stop with real controllers and agents: what it freezes and allows, what
it survives, and what follows its end.
"""
import json
import os
import re

import pytest
from harness.fixtures import running_fleet
from harness.fleet import (
    NOTFOUND,
    OK,
    REFUSED,
    SLOW,
    USAGE,
    assert_always,
    http_get,
    wait_until,
    write,
)

DELIVERY_S = 2 * SLOW
# Appends the request to a log, and then sets the size unless the file `broken` exists.
HOOK = '''tee -a "$0" | sed 's/.*"desired":\\([0-9]*\\).*/{"replicas":\\1}/' >"$1.new" &&
[ ! -e "$1.broken" ] && mv "$1.new" "$1"'''


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(3, "--scaling-interval", "1s") as fleet:
        yield fleet


def put(fleet, kind, key, **spec):
    fleet.regent_json(kind, "put", key, "-", stdin=json.dumps(spec))
    return key


def start_workload(fleet, region, *options):
    """Returns an agent whose one workload has 4 replicas, and that target's key."""
    base = os.path.join(fleet.home, region)
    write(fleet.home, region + ".observed", '{"replicas": 4}')
    key = put(
        fleet,
        "target",
        f"{region}/shop/deployment/web",
        min=2,
        max=20,
        actuator={"agent": region},
        settings={"progress_deadline": "1s"},
    )
    agent = fleet.agent(
        region,
        region,
        *options,
        hook=("/bin/sh", "-c", HOOK, base + ".hook-log", base + ".observed"),
    )
    wait_until(agent.hook_calls, 60, "the agent applies the observed size")
    return agent, key


def size(agent):
    with open(agent.observed_file, encoding="utf-8") as file:
        return json.load(file)["replicas"]


def show(fleet, key):
    return fleet.regent_json("target", "show", key)


def wait_delivered(agent, result):
    wait_until(
        lambda: agent.feed().get("revision", 0) >= result["revision"],
        DELIVERY_S,
        "the agent has the change",
    )


def assert_replays_exactly(fleet):
    assert fleet.leader().regent_json("policy", "replay", "--exact")["differing"] == 0


def test_sizes_freeze_and_continue_from_the_live_size(fleet):
    agent, key = start_workload(fleet, "e1")
    wait_delivered(agent, fleet.regent_json("target", "override", "--all", "--note", "incident 42"))
    calls = agent.hook_calls()
    agent.observe(9)
    put(
        fleet,
        "target",
        key,
        min=6,
        max=20,
        actuator={"agent": "e1"},
        settings={"progress_deadline": "1s"},
    )
    for command in ("status",), ("explain", "target", key):
        text = fleet.regent(*command).out
        assert "incident 42" in text and "regent target release --all" in text, text
    assert re.search("Held by: +Emergency stop", text), text
    assert "-> 6" not in text and "6 replicas" not in text, text
    wait_until(
        lambda: "Emergency stop of all targets" in fleet.regent("status", "--json").out,
        30,
        "the stop is among the problems, which the dashboard and notifications show",
    )
    assert "*/*/*/*" in fleet.regent("cluster", "audit", "list").out
    result = fleet.regent("target", "release", key)
    assert result.code == REFUSED and "regent target release --all" in result.err, result
    status, text = http_get(
        fleet.leader().http,
        "/apis/external.metrics.k8s.io/v1beta1/"
        "namespaces/shop/regent_desired_replicas?"
        "labelSelector=target%3Dweb,region%3De1",
    )
    assert status >= 400 and "emergency stop" in text, text

    leader = fleet.leader()
    for process in leader, agent:
        process.kill()
        process.start()
    wait_until(
        lambda: any(
            row.get("leases")
            for row in fleet.regent_json("cluster", "agent", "list")
            if row["agent"] == "e1"
        ),
        60,
        "the agent has its lease again",
    )
    fleet.wait_ticks("scale", 4)
    assert agent.hook_calls() == calls

    fleet.regent_json("target", "release", "--all")
    wait_until(lambda: agent.hook_calls() != calls, 30, "scaling continues")
    assert {call["desired"] for call in agent.hook_calls()[len(calls) :]} == {9}
    assert_replays_exactly(fleet)


def test_resize_to_a_new_minimum_is_reported_after_the_stop(fleet):
    agent, key = start_workload(fleet, "minimum")
    wait_delivered(agent, fleet.regent_json("target", "override", "--region", "minimum"))
    put(fleet, "target", key, min=6, max=20, actuator={"agent": "minimum"})
    wait_until(lambda: "emergency stop" in show(fleet, key).get("reason", ""), 30, "a decision")
    assert "-> 6" not in fleet.regent("explain", "target", key).out
    fleet.regent_json("target", "release", "--region", "minimum")
    wait_until(
        lambda: "4 -> 6  Regent found 4 running" in fleet.regent("decisions", "--target", key).out,
        30,
        "the resize is listed",
    )


@pytest.mark.parametrize("fields", [["replicas"], ["replicas", "requested"]])
def test_manual_size_during_an_override_is_kept_and_explained(fleet, fields):
    agent, key = start_workload(fleet, fields[-1])
    write(fleet.home, f"{fields[-1]}.observed", json.dumps(dict.fromkeys(fields, 4)))
    wait_delivered(agent, fleet.regent_json("target", "override", key))
    write(fleet.home, f"{fields[-1]}.observed", json.dumps(dict.fromkeys(fields, 9)))
    text = wait_until(
        lambda: "leaves the running size" in (text := fleet.regent("explain", "target", key).out)
        and text,
        30,
        "the size is left alone",
    )
    assert f"{key}: 9 replicas (9 running" in text and "no size" not in text, text
    assert not re.search(r" 4(:| replicas)", text.partition("Last change")[0]), text


def test_stop_between_two_ticks_keeps_a_smaller_size(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "5s")
    agent, key = start_workload(fleet, "e2")
    fleet.wait_ticks("scale", 1)
    wait_delivered(agent, fleet.regent_json("target", "override", "--region", "e2"))
    agent.observe(3)
    fleet.regent_json("target", "release", "--region", "e2")
    wait_until(lambda: show(fleet, key)["desired"] == 3, 30, "the live size is adopted")
    assert size(agent) == 3


def test_own_override_returns_unless_it_has_expired(fleet):
    agent, key = start_workload(fleet, "e3")
    scope = "--region", "e3", "--namespace", "shop"
    broken = write(fleet.home, "e3.observed.broken", "")
    fleet.regent_json("target", "override", key, "--replicas", "7")
    wait_until(lambda: agent.hook_calls()[-1]["desired"] == 7, 30, "a scale run fails")
    wait_delivered(agent, fleet.regent_json("target", "override", *scope))
    fleet.wait_ticks("scale", 1)
    os.remove(broken)
    assert_always(lambda: size(agent) == 4, 3, "the run is not retried")
    fleet.regent_json("target", "release", *scope)
    wait_until(lambda: size(agent) == 7, 30, "the override applies")

    wait_delivered(agent, fleet.regent_json("target", "override", *scope))
    agent.observe(12)
    fleet.regent_json("target", "override", *scope, "--for", "3s", "--force")
    wait_until(lambda: size(agent) == 7, 60, "the override returns when the stop expires")
    assert "stop" not in show(fleet, key)

    fleet.regent_json("target", "override", *scope)
    assert (
        "takes precedence"
        in fleet.regent("target", "override", key, "--replicas", "3", "--for", "1s").out
    )
    wait_until(lambda: "override" not in show(fleet, key), 30, "the override expires")
    fleet.regent_json("target", "release", *scope)
    wait_until(lambda: show(fleet, key)["desired"] == 7, 30, "the live size is adopted")
    assert 3 not in [call["desired"] for call in agent.hook_calls()]
    assert_replays_exactly(fleet)


@pytest.mark.parametrize("override", [(), ("--replicas", "4", "--for", "3s")])
def test_pause_or_expired_count_leaves_a_manual_size(make_fleet, override):
    fleet = make_fleet(0, "--scaling-interval", "8s")
    agent, key = start_workload(fleet, "e7")
    fleet.wait_ticks("scale", 1)
    fleet.regent_json("target", "override", key, *override)
    wait_delivered(agent, fleet.regent_json("target", "override", "--all"))
    fleet.wait_ticks("circuit", 1)  # A run that the override started has ended.
    calls = len(agent.hook_calls())
    agent.observe(12)
    fleet.regent_json("target", "override", "--all", "--for", "2s", "--force")
    wait_until(lambda: "stop" not in show(fleet, key), 30, "the stop expires")
    fleet.wait_ticks("scale", 1)
    assert {call["desired"] for call in agent.hook_calls()[calls:]} <= {12}


def test_agent_that_misses_the_stop_changes_no_size(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    write(fleet.home, "e8.observed", '{"replicas": 4}')
    put(
        fleet,
        "target",
        "e8/shop/deployment/web",
        min=2,
        max=20,
        actuator={"agent": "e8"},
        settings={"progress_deadline": "1s"},
    )
    agent = fleet.agent("e8", "e8", proxied="/feed")
    wait_until(agent.hook_calls, 60, "the agent applies the observed size")
    for proxy in agent.proxies.values():
        proxy.blackhole()
    fleet.regent_json("target", "override", "--all")
    wait_until(
        lambda: "receives no updates" in fleet.regent("status").out, 60, "status names the agent"
    )
    calls = agent.hook_calls()
    agent.observe(12)
    assert_always(lambda: agent.hook_calls() == calls, 4, "the manual size is not drift")


def test_all_calls_pass_and_forced_circuit_returns(fleet):
    forced = put(fleet, "circuit", "e4/shop/circuit/pay", service="pay", max_concurrency=1)
    tripped = put(
        fleet,
        "circuit",
        "e4/shop/circuit/search",
        service="search",
        strategy="threshold",
        settings={"open_duration": "10m"},
    )
    agent = fleet.agent("e4", "e4", hook=())
    fleet.regent_json("circuit", "override", forced, "open")

    def fail(name):
        agent.outcomes({"circuit": name, "ok": False, "duration_ms": 5, "count": 50})
        return agent.circuit(name)

    wait_until(
        lambda: fail("search")
        and fleet.regent_json("circuit", "show", tripped)["state"] == "open"
        and agent.circuit("pay").get("allow") is False,
        60,
        "both reject calls",
    )

    wait_delivered(agent, fleet.regent_json("circuit", "override", "--all", "closed"))
    put(fleet, "circuit", "e4/new/circuit/later", service="later")
    wait_until(lambda: agent.circuit("later"), 30, "the agent has the new circuit")
    assert_always(
        lambda: all(fail(name)["allow"] for name in ("pay", "search", "later")),
        4,
        "failing calls are allowed",
    )
    assert agent.circuit("pay")["settings"]["max_concurrency"] == 1000000
    assert fleet.regent_json("circuit", "show", tripped)["computed_state"] == "closed"
    newcomer = fleet.agent("e4-b", "e4", hook=())
    wait_until(lambda: newcomer.circuit("pay"), 30, "a new agent has the state")
    assert newcomer.circuit("pay")["allow"]

    wait_delivered(agent, fleet.regent_json("circuit", "release", "--all"))
    answer = agent.circuit("pay")
    assert not answer["allow"] and answer["settings"]["max_concurrency"] == 1
    wait_until(lambda: not fail("search")["allow"], 60, "the breaker works again")
    assert_replays_exactly(fleet)


def test_restore_keeps_stops_and_adds_those_of_the_backup(fleet, tmp_path):
    put(fleet, "target", "e5/shop/deployment/web", min=1, max=2)
    put(fleet, "circuit", "e5/shop/circuit/pay", service="pay")
    fleet.regent_json("target", "override", "--region", "e5")
    assert fleet.regent("cluster", "backup", str(tmp_path / "backup")).code == OK
    fleet.regent_json("target", "release", "--region", "e5")
    fleet.regent_json("circuit", "override", "--region", "e5", "closed")
    assert fleet.regent("cluster", "restore", str(tmp_path / "backup"), "--yes").code == OK
    stops = fleet.regent("status", "--json").json()["stops"]
    assert {stop["key"] for stop in stops} == {"e5/*/*/*", "e5/*/circuit/*"}


def test_mistaken_scope_is_reported(fleet):
    key = put(fleet, "target", "e6/shop/deployment/web", min=1, max=2)
    for args in (), (key, "--region", "e6"), ("--all", "--namespace", "shop"):
        assert fleet.regent("target", "override", *args).code == USAGE
    assert fleet.regent("target", "override", "--region", "typo").code == NOTFOUND
    assert fleet.regent("circuit", "override", "--all", "open").code == REFUSED
    for command in ("target", "override"), ("circuit", "override", "closed"):
        assert fleet.regent(*command, "--namespace", "typo").code == NOTFOUND
    assert "--namespace shop?" in fleet.regent("target", "override", "--namespace", "shpo").err
    assert fleet.regent("target", "override", key, "--for", "1h", "--until", "18:00").code == USAGE
    out = fleet.regent("target", "override", "--region", "e6", "--for", "1h").out
    assert re.search(r"until \d.* 1 target,.*regent target release --region e6", out, re.S), out
    assert "1 target again" in fleet.regent("target", "release", "--region", "e6").out
