"""Tests a rolling upgrade and downgrade. Until all members are upgraded, this version must be
able to read what the next one writes. regentd-next simulates the next version.

If OTHER_REGENTD names a regentd that was built with the other libraft, a mixed cluster is
tested too.
"""
import glob
import os
import shutil

import pytest
from harness import wire
from harness.fleet import FAST_ELECTION, OK, REFUSED, SLOW, make_bundle, program, wait_until

NEXT = os.path.join("tests", "system", "regentd-next")
OTHER = os.environ.get("OTHER_REGENTD")
SPEC = "min: 1\nmax: 9\n"
PULL = ("bundle", "source", "set", "http://127.0.0.1:9/eu.tar.gz", "--region", "eu")


@pytest.fixture
def fleet(make_fleet, tmp_path):
    fleet = make_fleet(3, "--pull-allowlist", "127.0.0.0/8", *FAST_ELECTION)
    fleet.regent_json("bundle", "push", make_bundle(str(tmp_path)), "--region", "eu")
    return fleet


def install(fleet, name, *members):
    for c in members:
        c.stop()
        c.argv[0] = program(name)
        c.start()
        fleet.leader()
        wait_until(lambda c=c: c.status().get("leader"), 20, f"{c.name} follows")


def lead(fleet, c):
    fleet.regent("cluster", "transfer-leader", str(c.id))
    wait_until(lambda: fleet.leader() is c, 20, f"{c.name} leads")


def work(fleet, name):
    """Runs ordinary writes and waits until all members converge."""
    key = f"eu/shop/deployment/{name}"
    assert fleet.regent("target", "put", key, "-", stdin=SPEC).code == OK
    assert fleet.regent("target", "override", key, "--replicas", "3", "--note", name).code == OK
    wait_until(
        lambda: fleet.regent_json("target", "show", key).get("desired") == 3,
        30,
        "the override is applied",
    )
    fleet.wait_converged()


def test_members_are_upgraded_and_go_back_one_after_the_other(fleet):
    one, two, three = fleet.controllers.values()
    install(fleet, NEXT, one)
    assert one.status()["format"] == two.status()["format"] + 1
    lead(fleet, one)
    work(fleet, "led-by-the-next")
    # A member that lost its disk resynchronizes from the next version.
    two.stop()
    shutil.rmtree(two.folder)
    two.init()
    two.start()
    fleet.wait_converged()
    result = fleet.regent(*PULL)
    assert result.code == REFUSED and "runs an older version" in result.err
    install(fleet, NEXT, two, three)
    work(fleet, "all-are-next")
    install(fleet, "regentd", one, two, three)
    work(fleet, "all-are-back")


def test_old_member_exits_on_an_entry_of_a_newer_format(fleet):
    one, *others = fleet.controllers.values()
    install(fleet, NEXT, *others)
    for member in one, *others:  # A restart makes the others forget the old member's format.
        member.stop()
    for member in others:
        member.start()
    assert fleet.leader().regent(*PULL).code == OK
    one.start(wait=False)
    wait_until(lambda: not one.is_running(), 20, "the old member exits")
    one.wait_log("a newer version wrote it")
    one.argv[0] = program(NEXT)
    one.start()
    fleet.wait_converged()
    wait_until(lambda: one.regent(*PULL).code == OK, 20, "the new format is accepted")


def send_snapshot(fleet, leader, follower):
    """Makes the follower miss so many entries that it installs the leader's snapshot."""

    def snapshots():
        return set(glob.glob(leader.folder + "/raft/snapshot-*.meta"))

    lead(fleet, leader)
    installed, before = follower.log_text().count("installed snapshot"), snapshots()
    follower.stop(10)
    with wire.Admin(leader.socket, seconds=30 * SLOW) as session:
        for number in range(400):
            session.write(
                "target put", key="eu/shop/deployment/filler", spec={"min": 1, "max": 1 + number}
            )
    wait_until(lambda: snapshots() - before, 20, "the leader takes a snapshot")
    follower.start()
    fleet.wait_converged()
    assert follower.log_text().count("installed snapshot") > installed


def test_members_change_libraft_one_after_the_other(make_fleet):
    fleet = make_fleet(3, "--snapshot-entries", "128")
    one, two, three = fleet.controllers.values()
    install(fleet, OTHER, one)
    send_snapshot(fleet, two, one)
    send_snapshot(fleet, one, two)
    for step, (name, c) in enumerate(
        [(OTHER, two), (OTHER, three), ("regentd", one), ("regentd", two), ("regentd", three)]
    ):
        install(fleet, name, c)
        lead(fleet, c)
        fleet.regent_json("data", "put", "step", "-", stdin=str(step))
        fleet.wait_converged()


test_members_change_libraft_one_after_the_other.__test__ = bool(OTHER)
