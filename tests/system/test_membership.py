"""Tests Raft membership changes on one cluster: leadership transfer, add, remove, recover."""
import shutil
import socket
import struct
import subprocess

import pytest
from harness.fleet import OK, STABLE_ELECTION, Agent, Controller, wait_until

KEY = "eu/a/deployment/precious"
SPEC = "min: 7\nmax: 9\n"


def status(c):
    """Returns (exit code, members by ID). The code is 0 only if all are up and consistent."""
    result = c.regent("cluster", "status", "--json")
    return result.code, {row["id"]: row for row in result.json()["members"]}


def is_cluster_healthy(c, *ids):
    code, rows = status(c)
    return (
        code == OK
        and sorted(rows) == sorted(ids)
        and not any("membership" in row for row in rows.values())
    )


def has_target(c):
    return c.regent("target", "show", KEY).code == OK


def new_member(fleet, member_id):
    """Initializes a joining member that knows only its own address."""
    c = Controller(fleet.home, member_id, [], STABLE_ELECTION)
    c.join([c])
    subprocess.run([c.argv[0], "join", *c.argv[1:]], check=True, capture_output=True, timeout=60)
    return c


def assert_agent_syncs(fleet, *controllers):
    """Asserts that an agent synchronizes when it knows only these controllers."""
    endpoints = [c.agent_address for c in controllers]
    fleet.agents["a"] = agent = Agent(fleet.home, "a", "eu", endpoints, ())
    agent.start()
    wait_until(
        lambda: agent.feed().get("fresh") and agent.feed().get("in_sync"), 30, agent.log_text
    )
    agent.stop()


def test_membership_changes_keep_cluster_available(make_fleet):
    fleet = make_fleet(3, *STABLE_ELECTION)
    one, two, three = fleet.controllers.values()
    fleet.regent_json("target", "put", KEY, "-", stdin=SPEC)

    # An operator transfers leadership.
    for c in (two, one):
        assert three.regent_json("cluster", "transfer-leader", str(c.id)) == {"member": c.id}
        assert fleet.leader() is c
    assert "not in the cluster" in one.regent("cluster", "transfer-leader", "9").err

    # A new member joins as a spare, catches up and becomes a voter.
    four = new_member(fleet, 4)
    address = f"127.0.0.1:{four.peer_port}"
    two.regent_json("cluster", "member", "add", "4", address, "--note", "more")
    two.regent_json("cluster", "member", "add", "4", address)  # Adding it again is idempotent.
    _, rows = status(one)
    assert rows[4]["membership"] == "spare", rows
    fleet.controllers[4] = four.start()
    wait_until(lambda: is_cluster_healthy(one, 1, 2, 3, 4), 60, "four members vote")
    assert has_target(four)
    assert_agent_syncs(fleet, one)
    assert_agent_syncs(fleet, four)  # It has the same cluster ID.

    # The leader removes itself: it transfers leadership and then exits.
    one.regent_json("cluster", "member", "remove", "1")
    wait_until(lambda: not one.is_running(), 30, "the removed member exits")
    one.wait_log("removed from the cluster")
    completed = subprocess.run(one.argv, capture_output=True, text=True, timeout=60)
    assert completed.returncode == 3 and "was removed" in completed.stderr, completed
    wait_until(lambda: is_cluster_healthy(two, 2, 3, 4), 30, "three members remain")

    # A removal that would lose the quorum is rejected.
    three.kill()
    wait_until(lambda: status(two)[1][3]["role"] == "unreachable", 30, "member 3 is unreachable")
    result = two.regent("cluster", "member", "remove", "4")
    assert result.code != OK and "only 1 of 2" in result.err, result
    events = [row.get("event") for row in two.regent_json("cluster", "audit", "list")]
    assert {"member", "member-added", "member-removed"} <= set(events), events

    # After the quorum is lost, the last member recovers and another one rejoins it.
    assert "needs no recovery" in two.regent("cluster", "recover").err
    four.kill()
    wait_until(
        lambda: two.regent("cluster", "recover").code == OK, 30, "cluster recover is accepted"
    )
    wait_until(lambda: two.status().get("role") == "leader", 30, "member 2 leads alone")
    two.regent_json("target", "put", KEY + "2", "-", stdin=SPEC)
    four.argv += ["--peers", f"2=127.0.0.1:{two.peer_port}"]
    four.start(wait=False)
    wait_until(
        lambda: four.is_running() and "votes again" in four.log_text(),
        60,
        "member 4 catches up without member 3",
    )
    two.regent_json("cluster", "member", "remove", "3")
    wait_until(lambda: is_cluster_healthy(two, 2, 4), 60, "two members vote")
    del fleet.controllers[1], fleet.controllers[3]


def empty_members(fleet, *ids):
    """Initializes new members with `regentd rejoin`, as the Helm chart does."""
    members = [Controller(fleet.home, member_id, [], STABLE_ELECTION) for member_id in ids]
    fleet.controllers |= {c.id: c for c in members}
    for c in members:
        c.join(fleet.controllers.values())
        subprocess.run([c.argv[0], "rejoin", *c.argv[1:]], check=True, capture_output=True)
    return members


@pytest.mark.main_path
@pytest.mark.parametrize("size", [3, 5])
def test_cluster_grows_by_a_majority_of_empty_members(make_fleet, size):
    fleet, ids = make_fleet(1, *STABLE_ELECTION), range(1, size + 1)
    one = fleet.any()
    fleet.regent_json("target", "put", KEY, "-", stdin=SPEC)
    members = empty_members(fleet, *ids[1:])
    for c in members:
        one.regent_json("cluster", "member", "add", str(c.id), f"127.0.0.1:{c.peer_port}")
    for c in members:
        c.start(wait=False)
    wait_until(lambda: is_cluster_healthy(one, *ids), 60, "all members vote")
    assert all(map(has_target, members))


def test_new_members_that_wait_for_a_silent_one_advise_no_recovery(make_fleet):
    fleet = make_fleet(1, *STABLE_ELECTION)
    one = fleet.any()
    members = empty_members(fleet, 2, 3, 4, 5)
    for c in members:
        one.regent_json("cluster", "member", "add", str(c.id), f"127.0.0.1:{c.peer_port}")
    *early, late = members
    for c in early:
        c.start(wait=False)
    for c in early:
        c.wait_log("waits for the other members to start")
    one.regent_json("target", "put", KEY, "-", stdin=SPEC)
    late.start(wait=False)
    wait_until(lambda: is_cluster_healthy(one, 1, 2, 3, 4, 5), 60, "all members vote")
    assert all(map(has_target, members))
    assert not any("cluster recover" in c.log_text() for c in members)


def await_hello(sender, stopped):
    """Listens in place of a stopped member, until `sender` has dialed it."""
    with socket.create_server(("127.0.0.1", stopped.peer_port)) as listener:
        listener.settimeout(30)

        def is_from_sender():
            with listener.accept()[0] as connection:
                return struct.pack(">QQ", sender.id, stopped.id) in connection.recv(4096)

        wait_until(is_from_sender, 30, f"member {sender.id} dials member {stopped.id}")


def test_member_with_old_peers_asks_the_later_members(make_fleet):
    """Members 4 and 5 could have elected a leader with the lost disk, behind a partition."""
    fleet = make_fleet(3, *STABLE_ELECTION)
    one, two, _ = fleet.controllers.values()
    later = empty_members(fleet, 4, 5)
    for c in later:
        one.regent_json("cluster", "member", "add", str(c.id), f"127.0.0.1:{c.peer_port}")
        c.start(wait=False)
    wait_until(lambda: is_cluster_healthy(one, 1, 2, 3, 4, 5), 60, "all members vote")
    for c in two, *later:
        c.kill()
    shutil.rmtree(two.folder)
    subprocess.run([two.argv[0], "rejoin", *two.argv[1:]], check=True, capture_output=True)
    two.start(wait=False)
    for c in later:
        await_hello(two, c)
    later[0].start()
    wait_until(lambda: one.regent("target", "put", KEY, "-", stdin=SPEC).code == OK, 60, "a write")
    later[1].start()
    wait_until(lambda: is_cluster_healthy(one, 1, 2, 3, 4, 5), 60, "all members vote again")
    assert has_target(two)


@pytest.mark.main_path
def test_new_agent_takes_no_cluster_from_an_empty_member(make_fleet):
    fleet = make_fleet(1, *STABLE_ELECTION)
    one = fleet.any()
    (two,) = empty_members(fleet, 2)
    two.start()
    fleet.agents["a"] = agent = Agent(fleet.home, "a", "eu", [two.agent_address], ()).start()
    wait_until(
        lambda: "cannot register yet" in agent.log_text() or agent.feed().get("in_sync"),
        30,
        agent.log_text,
    )
    agent.stop()
    assert_agent_syncs(fleet, one)
