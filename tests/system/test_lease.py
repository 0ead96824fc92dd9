"""Leases: one of several agents sets a target; another takes over from one that
died, and no revision is ever done twice or after a newer one."""
import json
import os
import signal
import time

import pytest
from conftest import running
from fleet import OK, QUICK, until

# Short, so that a successor need not wait long for a hook that hangs; long
# enough that none is killed, and then begun again, on a busy machine.
QUICKLY = (*QUICK, "--scaling-interval", "1000")
HOOK = ("--hook-timeout", "3000")
KEY = "{}/shop/deployment/web"


@pytest.fixture
def fleet():
    with running(3, *QUICKLY) as it:
        yield it


def scaler(fleet, region, ident, log, takes=0.1, **how):
    script = ('read line; echo "begin $0 $line" >>"$1"; sleep "$2"; '
              'echo "end $0 $line" >>"$1"')
    return fleet.agent(ident, region, "--labels", "role=scaler", *HOOK,
                       hook=("/bin/sh", "-c", script, ident, log, str(takes)),
                       **how)


def pool(fleet, region, count, takes=0.1):
    """Agents whose hooks all write one line to one log, in order."""
    log = os.path.join(fleet.home, region + ".log-of-all")
    agents = [scaler(fleet, region, f"{region}-{n}", log, takes)
              for n in range(1, count + 1)]
    return agents, log


def put(fleet, region, size):
    spec = {"min": 0, "max": 10000, "replicas": size,
            "actuator": {"labels": {"role": "scaler"}}}
    fleet.ask_json("target", "put", KEY.format(region), "-",
                   stdin=json.dumps(spec))


def resize(fleet, region, size):
    return fleet.ask_json("target", "set", KEY.format(region), str(size))


def row(fleet, region):
    """The target, {} where a controller that just began does not answer."""
    answer = fleet.regent("target", "show", KEY.format(region), "--json")
    return answer.json() if answer.code == OK else {}


def holder(fleet, region):
    return row(fleet, region).get("lease", {}).get("agent")


def runs(log, word):
    """(agent, revision, desired), in the order in which they were written."""
    if not os.path.exists(log):
        return []
    with open(log, encoding="utf-8") as file:
        lines = [line.split(" ", 2) for line in file if line[-1] == "\n"]
    said = [(agent, json.loads(text)) for what, agent, text in lines
            if what == word]
    return [(agent, d["revision"], d["desired"]) for agent, d in said]


def is_done(fleet, region, size):
    found = row(fleet, region)
    return found.get("done", {}).get("desired") == size and \
        found["done"]["revision"] == found["revision"]


def each_once_and_in_order(log):
    revisions = [revision for _, revision, _ in runs(log, "begin")]
    assert revisions == sorted(set(revisions)), runs(log, "begin")


def test_one_of_several_agents_sets_the_target(fleet):
    agents, log = pool(fleet, "l1", 3)
    fleet.agent("l1-x", "l1", "--labels", "role=other")
    put(fleet, "l1", 3)
    until(lambda: is_done(fleet, "l1", 3), 40, "it is set, and known to be")
    resize(fleet, "l1", 5)
    until(lambda: is_done(fleet, "l1", 5), 40, "the next size, too")
    assert [d for _, _, d in runs(log, "end")] == [3, 5]
    assert {a for a, _, _ in runs(log, "end")} == {holder(fleet, "l1")}
    token = row(fleet, "l1")["lease"]["token"]
    # Nobody took it from one that is there.
    time.sleep(2)
    assert row(fleet, "l1")["lease"]["token"] == token
    lists = fleet.ask_json("agent", "list")
    found = {a["agent"]: a for a in lists}
    assert found[agents[0].id]["labels"] == {"role": "scaler"}
    until(lambda: {a["agent"]: a for a in fleet.ask_json("agent", "list")}
          [holder(fleet, "l1")].get("leases") == 1, 20, "it is listed")
    text = fleet.regent("explain", "target", KEY.format("l1")).out
    assert f"lease: held by {holder(fleet, 'l1')}, token {token}" in text, text


def load(fleet, region, sizes):
    """Sizes one after the other, from whoever answers."""
    for size in sizes:
        def asked(size=size):
            return fleet.any().regent(
                "target", "set", KEY.format(region), str(size),
                timeout="10s").code == OK
        until(asked, 40, "the size is asked for")


def test_another_takes_over_from_a_holder_that_was_killed(fleet):
    agents, log = pool(fleet, "l2", 3)
    put(fleet, "l2", 1)
    until(lambda: is_done(fleet, "l2", 1), 40, "it is set")
    before = row(fleet, "l2")["lease"]
    load(fleet, "l2", range(2, 12))
    victim = next(a for a in agents if a.id == before["agent"])
    victim.kill()
    # The leader goes at the same time.
    fleet.leader().kill()
    load(fleet, "l2", range(12, 22))
    until(lambda: holder(fleet, "l2") not in (None, victim.id), 60,
          "another holds the lease")
    until(lambda: is_done(fleet, "l2", 21), 40, "and sets the target")
    assert row(fleet, "l2")["lease"]["token"] > before["token"]
    # One that comes back late does nothing.
    mine = len([a for a, _, _ in runs(log, "begin") if a == victim.id])
    victim.start()
    until(lambda: victim.feed().get("in_sync"), 30, "it is back")
    load(fleet, "l2", range(30, 33))
    until(lambda: is_done(fleet, "l2", 32), 40, "the holder goes on")
    assert len([a for a, _, _ in runs(log, "begin")
                if a == victim.id]) == mine
    each_once_and_in_order(log)


def test_a_holder_that_is_back_in_time_keeps_its_lease(fleet):
    agents, log = pool(fleet, "l5", 2)
    put(fleet, "l5", 1)
    until(lambda: is_done(fleet, "l5", 1), 40, "it is set")
    before = row(fleet, "l5")["lease"]
    victim = next(a for a in agents if a.id == before["agent"])
    load(fleet, "l5", range(2, 8))
    victim.kill()
    victim.start()
    load(fleet, "l5", range(8, 14))
    until(lambda: is_done(fleet, "l5", 13), 60, "the last one is done")
    assert row(fleet, "l5")["lease"]["token"] == before["token"]
    # What it was killed in it may do again, and only that.
    revisions = [revision for _, revision, _ in runs(log, "begin")]
    assert revisions == sorted(revisions), revisions
    assert len(revisions) - len(set(revisions)) <= 1, revisions


def test_leaders_that_die_repeat_nothing(fleet):
    _, log = pool(fleet, "l3", 2)
    put(fleet, "l3", 1)
    until(lambda: is_done(fleet, "l3", 1), 40, "it is set")
    for turn in range(3):
        leader = fleet.leader()
        load(fleet, "l3", range(10 * turn + 2, 10 * turn + 6))
        leader.kill()
        load(fleet, "l3", range(10 * turn + 6, 10 * turn + 10))
        leader.start()
        fleet.leader()
    until(lambda: is_done(fleet, "l3", 29), 60, "the last one is done")
    each_once_and_in_order(log)


def test_a_holder_that_stood_still_does_nothing_when_it_goes_on(fleet):
    # Its hook is slow, and under way when it is stopped.
    agents, log = pool(fleet, "l6", 2, takes=0.6)
    put(fleet, "l6", 1)
    until(lambda: is_done(fleet, "l6", 1), 40, "it is set")
    before = row(fleet, "l6")["lease"]
    still = next(a for a in agents if a.id == before["agent"])
    other = next(a for a in agents if a.id != before["agent"])
    resize(fleet, "l6", 2)
    until(lambda: runs(log, "begin")[-1][2] == 2, 40, "its hook runs")
    still.send(signal.SIGSTOP)
    try:
        load(fleet, "l6", range(3, 8))
        until(lambda: holder(fleet, "l6") == other.id, 60, "the other has it")
        until(lambda: is_done(fleet, "l6", 7), 60, "and sets the target")
        mine = [r for a, r, _ in runs(log, "begin") if a == still.id]
        fleet.leader().kill()
    finally:
        still.send(signal.SIGCONT)
    load(fleet, "l6", range(8, 12))
    until(lambda: is_done(fleet, "l6", 11), 60, "the holder goes on")
    until(lambda: still.feed().get("in_sync"), 30, "it is back")
    assert [r for a, r, _ in runs(log, "begin") if a == still.id] == mine
    each_once_and_in_order(log)


def test_slow_hooks_are_not_begun_again_by_new_leaders(fleet):
    _, log = pool(fleet, "l7", 3, takes=0.7)
    put(fleet, "l7", 1)
    until(lambda: is_done(fleet, "l7", 1), 40, "it is set")
    for turn in range(3):
        resize(fleet, "l7", 10 * turn + 2)
        until(lambda t=turn: runs(log, "begin")[-1][2] == 10 * t + 2, 40,
              "the hook runs")
        leader = fleet.leader()
        leader.kill()
        load(fleet, "l7", [10 * turn + 3])
        leader.start()
        fleet.leader()
        until(lambda t=turn: is_done(fleet, "l7", 10 * t + 3), 60,
              "the next size is done")
    each_once_and_in_order(log)
    # One after the other, whoever ran them.
    assert [r for _, r, _ in runs(log, "begin")] == \
        [r for _, r, _ in runs(log, "end")]


def test_a_holder_that_is_cut_off_stops_by_itself(fleet):
    agents, log = pool(fleet, "l4", 1)
    agents[0].kill()  # so that the other one gets it
    cut = scaler(fleet, "l4", "l4-cut", log, cuts=True)
    put(fleet, "l4", 1)
    until(lambda: holder(fleet, "l4") == cut.id, 60, "it holds the lease")
    until(lambda: is_done(fleet, "l4", 1), 40, "it is set")
    # What is decided still reaches it; the leader's answers do not.
    for three in cut.proxies.values():
        three[1].silence()
    agents[0].start()
    until(lambda: cut.metric("regent_agent_leases") == 0, 30, "it gave up")
    resize(fleet, "l4", 7)
    until(lambda: holder(fleet, "l4") == agents[0].id, 60, "the other has it")
    until(lambda: is_done(fleet, "l4", 7), 40, "and sets the target")
    assert [a for a, _, d in runs(log, "begin") if d == 7] == [agents[0].id]
    for three in cut.proxies.values():
        three[1].heal()
    resize(fleet, "l4", 8)
    until(lambda: is_done(fleet, "l4", 8), 40, "the new holder goes on")
    assert [a for a, _, d in runs(log, "begin") if d == 8] == [agents[0].id]
    each_once_and_in_order(log)


def shared(fleet, region, ident, log, size):
    """A scaler whose pool is a file that all of them set and see."""
    script = ('read line; echo "begin $0 $line" >>"$1"; echo "$line" | sed '
              '\'s/.*"desired":\\([0-9]*\\).*/{"replicas":\\1}/\' >"$2"')
    os.symlink(size, os.path.join(fleet.home, ident + ".seen"))
    return fleet.agent(ident, region, "--labels", "role=scaler", *HOOK,
                       hook=("/bin/sh", "-c", script, ident, log, size))


def test_a_successor_puts_back_what_was_changed_meanwhile(fleet):
    log = os.path.join(fleet.home, "l8.log-of-all")
    size = os.path.join(fleet.home, "l8.pool")
    agents = [shared(fleet, "l8", f"l8-{n}", log, size) for n in (1, 2)]
    put(fleet, "l8", 6)
    until(lambda: is_done(fleet, "l8", 6), 40, "it is set")
    first = next(a for a in agents if a.id == holder(fleet, "l8"))
    first.kill()
    with open(size, "w", encoding="utf-8") as file:
        file.write('{"replicas":2}')

    def there():
        with open(size, encoding="utf-8") as file:
            return file.read().strip()
    until(lambda: there() == '{"replicas":6}', 90, "it is six again")
    assert runs(log, "begin")[-1][0] != first.id
    each_once_and_in_order(log)
