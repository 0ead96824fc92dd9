"""Tests a three-member Raft cluster: followers forward writes to the leader, and acknowledged
writes survive crashes.
"""
import glob
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time

import pytest
from harness import wire
from harness.fleet import (
    BUSY,
    FAST_ELECTION,
    NOLEADER,
    NOTFOUND,
    OK,
    SLOW,
    UNKNOWN,
    UNREACHABLE,
    http_get,
    make_bundle,
    scaled_count,
    wait_until,
)

SPEC = "min: 1\nmax: 9\n"


def target_key(region, number):
    return f"{region}/load/deployment/k{number}"


# -- Leader forwarding --------------------------------------------------------


def test_forwarded_write_records_receiving_member(cluster):
    for c in cluster.followers():
        put = c.regent_json("target", "put", target_key("f1", c.id), "-", stdin=SPEC)
        row = cluster.leader().regent_json("target", "show", put["key"])
        assert row["changed"]["user"].endswith(f"@{c.id}")


def test_follower_reads_its_own_writes(cluster):
    follower = cluster.followers()[0]
    with wire.Admin(follower.socket, seconds=30 * SLOW) as session:
        for number in range(scaled_count(40)):
            spec = {"min": 1, "max": 1 + number}
            put = session.write("target put", key=target_key("f2", 1), spec=spec)
            row = session.request("target show", key=target_key("f2", 1))["result"]
            assert row["spec"] == spec, "stale read"
            # A later decision may have advanced the row's own revision.
            assert row["changed"]["revision"] == put["revision"]


def test_follower_forwards_bundle_push_and_rejection(cluster, tmp_path):
    follower = cluster.followers()[-1]
    folder = make_bundle(str(tmp_path))
    result = follower.regent("bundle", "push", folder, "--region", "f3")
    assert result.code == OK, result
    output = follower.regent_json("bundle", "show", "--region", "f3")
    assert output["version"] == 1
    make_bundle(folder, files={"lib/bad.rego": "package lib\n\nx := )\n"})
    result = follower.regent("bundle", "push", folder, "--region", "f3")
    assert result.code != OK and "lib/bad.rego:3" in result.err, result
    assert follower.regent_json("bundle", "show", "--region", "f3") == output


def test_retried_command_is_applied_once(cluster):
    """Every member responds to a retry with the result of the first attempt."""
    first, second = cluster.followers()
    key = "f4/shop/circuit/pay"
    cluster.regent_json("circuit", "put", key, "-", stdin="service: pay\n")
    responses = []
    for c in (first, second, cluster.leader(), first):
        with wire.Admin(c.socket) as session:
            responses.append(
                session.request(
                    "circuit override", client="test-f4", seq=7, key=key, state="open", note="once"
                )
            )
    assert all(a["code"] == "OK" for a in responses), responses
    assert len({a["result"]["revision"] for a in responses}) == 1, responses
    changed = cluster.leader().regent_json("circuit", "show", key)["changed"]
    assert changed["revision"] == responses[0]["result"]["revision"]


def write_concurrently(sessions, key, base):
    """Sends a conditional write on every session before reading any response. Returns the
    results of the writes that succeeded.
    """
    for number, session in enumerate(sessions):
        session.send_write(
            "target put", key=key, if_revision=base, spec={"min": 1, "max": 20 + number}
        )
    responses = [session.receive() for session in sessions]
    assert {a["code"] for a in responses} <= {"OK", "CONFLICT"}, responses
    return [a["result"] for a in responses if a["code"] == "OK"]


def test_concurrent_conditional_writes_have_one_winner(cluster):
    key = target_key("f5", 1)
    cluster.regent_json("target", "put", key, "-", stdin=SPEC)
    sessions = [wire.Admin(c.socket, seconds=60 * SLOW) for c in cluster.controllers.values()]

    def row():
        return cluster.leader().regent_json("target", "show", key)

    while True:
        base = row()["revision"]
        winners = write_concurrently(sessions, key, base)
        if winners:
            break
        # A decision changed the revision in between, so every write conflicted.
        assert row()["revision"] != base
    assert len(winners) == 1, winners
    assert row()["changed"]["revision"] == winners[0]["revision"]
    for session in sessions:
        session.socket.close()


def test_pipelined_writes_get_distinct_revisions(cluster):
    """With a shared revision, the first writer could overwrite the second one's change with
    --if-revision.
    """
    key, count = target_key("f6", 1), 40
    with wire.Admin(cluster.leader().socket, seconds=60 * SLOW) as session:
        for number in range(count):
            session.send_write("target put", key=key, spec={"min": 1, "max": 1 + number})
        responses = [session.receive() for _ in range(count)]
    revisions = {response["result"]["revision"] for response in responses}
    assert len(revisions) == count, sorted(revisions)


def test_members_agree_on_leader_and_term(cluster):
    cluster.wait_converged()

    def has_one_leader():
        rows = cluster.members()
        return len({row["term"] for row in rows}) == 1 and sorted(row["role"] for row in rows) == [
            "follower",
            "follower",
            "leader",
        ]

    wait_until(has_one_leader, 30, "one leader in one term")
    for c in cluster.controllers.values():
        wait_until(lambda c=c: http_get(c.http, "/health")[0] == 200, 10, f"{c.name} is healthy")
    wait_until(
        lambda: [c for c in cluster.controllers.values() if c.metric("regent_raft_is_leader") == 1]
        == [cluster.leader()],
        30,
        "only the leader exports regent_raft_is_leader",
    )


# -- Crashes under load -------------------------------------------------------


class Writer(threading.Thread):
    """Writes through random members with `regent`, one write at a time, and records which
    writes were acknowledged.
    """

    def __init__(self, fleet, number):
        super().__init__()
        self.fleet, self.name = fleet, f"w{number}"
        self.circuit = f"{self.name}/load/circuit/c"
        self.rng = random.Random(number)
        self.acked, self.note, self.n_attempts = [], 0, 0
        self.stopping, self.failure = threading.Event(), None

    def write_one(self):
        """Creates a new target, or updates the note on this writer's circuit."""
        c = self.rng.choice(list(self.fleet.controllers.values()))
        self.n_attempts += 1
        number = self.n_attempts
        if number % 4 == 0:
            result = c.regent(
                "circuit", "override", self.circuit, "open", "--note", str(number), timeout="5s"
            )
            if result.code == OK:
                self.note = number
        else:
            result = c.regent(
                "target", "put", target_key(self.name, number), "-", stdin=SPEC, timeout="5s"
            )
            if result.code == OK:
                self.acked.append(number)
        # REFUSED or NOTFOUND would contradict the committed state.
        assert result.code in (OK, UNREACHABLE, UNKNOWN, NOLEADER, BUSY), result

    def run(self):
        try:
            while not self.stopping.is_set():
                self.write_one()
        except BaseException as e:  # check() reports it on the test's thread.
            self.failure = e

    def check(self, c):
        """Asserts that member `c` has every acknowledged write."""
        assert self.failure is None, self.failure
        rows = c.regent_json("target", "list", "--region", self.name)
        stored = {row["key"] for row in rows}
        lost = [n for n in self.acked if target_key(self.name, n) not in stored]
        assert not lost, f"{c.name} lost {lost} of {self.name}"
        if self.note:
            row = c.regent_json("circuit", "show", self.circuit)
            assert int(row["override"]["note"]) >= self.note, row


class Load:
    """Runs writers in the background during a `with` block."""

    def __init__(self, fleet, writers=4):
        self.fleet = fleet
        self.writers = [Writer(fleet, n) for n in range(writers)]
        for w in self.writers:
            fleet.regent_json("circuit", "put", w.circuit, "-", stdin="service: c\n")

    def acked(self):
        return sum(len(w.acked) for w in self.writers)

    def wait_for_writes(self, count):
        """Waits until `count` more writes are acknowledged."""
        want = self.acked() + count
        wait_until(
            lambda: self.acked() >= want or any(w.failure for w in self.writers),
            60,
            f"{count} more writes",
        )

    def __enter__(self):
        for w in self.writers:
            w.start()
        return self

    def __exit__(self, *_):
        for w in self.writers:
            w.stopping.set()
        for w in self.writers:
            w.join()

    def check(self):
        self.fleet.wait_converged(60)
        for w in self.writers:
            for c in self.fleet.controllers.values():
                w.check(c)


def test_acknowledged_writes_survive_leader_kills(make_fleet):
    fleet = make_fleet(3, *FAST_ELECTION)
    rng = random.Random(1)
    with Load(fleet) as load:
        for _ in range(scaled_count(20)):
            load.wait_for_writes(scaled_count(10))
            time.sleep(rng.random() * 0.1)
            leader = fleet.leader()
            leader.kill()
            wait_until(
                lambda: (match := fleet.find_leader()) and match is not leader,
                30,
                "another member becomes leader",
            )
            load.wait_for_writes(1)
            leader.start()
    load.check()


def test_in_flight_writes_are_applied_once_after_leader_kill(make_fleet):
    """A client of a surviving member does not notice the leader's crash."""
    fleet = make_fleet(3, *FAST_ELECTION)
    for attempt in range(scaled_count(3)):
        leader, follower = fleet.leader(), fleet.followers()[0]
        sessions = [wire.Admin(follower.socket, seconds=60 * SLOW) for _ in range(20)]
        time.sleep(0.002 * attempt)
        for n, session in enumerate(sessions):
            session.send_write(
                "target put", key=target_key(f"n{attempt}", n), spec={"min": 1, "max": 9}
            )
        leader.kill()
        for session in sessions:
            response = session.receive()
            assert response["code"] == "OK", response
            session.socket.close()
        leader.start()
    rows = fleet.leader().regent_json("cluster", "audit", "list", "--limit", "1000")
    keys = [row["key"] for row in rows]
    assert len(keys) == len(set(keys)) == 20 * scaled_count(3), keys


def test_acknowledged_writes_survive_kill_of_all_members(make_fleet):
    fleet = make_fleet(3, *FAST_ELECTION)
    with Load(fleet) as load:
        for _ in range(scaled_count(3)):
            load.wait_for_writes(scaled_count(20))
            for c in fleet.controllers.values():
                c.kill()
            fleet.start()
    load.check()


def test_rolling_restart_loses_no_write(make_fleet):
    fleet = make_fleet(3, *FAST_ELECTION)
    with Load(fleet, writers=2) as load:
        for c in fleet.controllers.values():
            load.wait_for_writes(scaled_count(20))
            c.stop()
            load.wait_for_writes(3)
            c.start()
            wait_until(lambda c=c: c.status().get("leader"), 20, "the member is back")
    load.check()


# -- Lagging and restarted members --------------------------------------------


def write_many(c, region, count):
    """Writes sequentially, so that each write is one log entry."""
    with wire.Admin(c.socket, seconds=30 * SLOW) as session:
        for number in range(count):
            session.write(
                "target put",
                key=target_key(region, number % 50),
                spec={"min": 1, "max": 1 + number},
            )


def test_follower_behind_compacted_log_gets_snapshot(make_fleet):
    fleet = make_fleet(3, "--snapshot-entries", "512")
    offline = fleet.followers()[0]
    write_many(fleet.leader(), "s1", 10)
    offline.stop()
    leader = fleet.leader()
    for _ in range(50):  # Write until the leader compacts its log.
        write_many(leader, "s1", 200)
        if glob.glob(leader.folder + "/raft/snapshot-*[0-9]"):
            break
    offline.start()
    fleet.wait_converged(60)
    offline.wait_log("installed snapshot")
    # The member votes again: the cluster needs it for a quorum.
    next(c for c in fleet.controllers.values() if c not in (offline, leader)).stop()
    write_many(offline, "s1", 20)
    assert offline.regent_json("target", "show", target_key("s1", 19))["spec"]["max"] == 20


def test_frozen_leader_is_replaced_and_catches_up(make_fleet):
    fleet = make_fleet(3, *FAST_ELECTION)
    old = fleet.leader()
    old.send(signal.SIGSTOP)
    try:
        others = [c for c in fleet.controllers.values() if c is not old]
        new = wait_until(
            lambda: next((c for c in others if c.status().get("role") == "leader"), None),
            20,
            "another member becomes leader",
        )
        new.regent_json("target", "put", target_key("c1", 1), "-", stdin=SPEC)
        assert old.regent("status", timeout="1s").code in (UNKNOWN, UNREACHABLE)
        wait_until(
            lambda: [
                r
                for r in new.regent("cluster", "status", "--json").json()["members"]
                if r["id"] == old.id and r["role"] == "unreachable"
            ],
            30,
            "the old leader is listed as unreachable",
        )
    finally:
        old.send(signal.SIGCONT)
    wait_until(
        lambda: old.status().get("role") == "follower", 20, "the old leader becomes a follower"
    )
    fleet.wait_converged()
    row = old.regent_json("target", "show", target_key("c1", 1))
    assert row["spec"] == {"min": 1, "max": 9}


def test_frozen_follower_does_not_block_writes(make_fleet):
    fleet = make_fleet(3, *FAST_ELECTION)
    slow = fleet.followers()[0]
    slow.send(signal.SIGSTOP)
    try:
        write_many(fleet.leader(), "c2", 50)
    finally:
        slow.send(signal.SIGCONT)
    fleet.wait_converged()
    row = slow.regent_json("target", "show", target_key("c2", 49))
    assert row["spec"]["max"] == 50


def test_deletion_survives_restart_of_all_members(make_fleet):
    fleet = make_fleet(3)
    write_many(fleet.any(), "d1", 10)
    assert fleet.regent("target", "delete", target_key("d1", 3)).code == OK
    for c in fleet.controllers.values():
        c.stop()
    before = None
    fleet.start()
    fleet.wait_converged()
    for c in fleet.controllers.values():
        assert c.regent("target", "show", target_key("d1", 3)).code == NOTFOUND
        # Compare only the specs, because ticks keep writing decisions.
        rows = [
            (row["key"], row["spec"]) for row in c.regent_json("target", "list", "--region", "d1")
        ]
        assert len(rows) == 9 and before in (None, rows)
        before = rows


# -- Disk corruption ----------------------------------------------------------


def zero_pages(raw):
    """Zeroes pages in the middle of the database."""
    raw[16 * 4096 : 48 * 4096] = bytes(32 * 4096)


def corrupt_keys(raw):
    """Corrupts keys without changing their length."""
    for match in re.finditer(rb"d2/load/deployment/k7", bytes(raw)):
        raw[match.start()] = ord("x")


@pytest.mark.parametrize("damage", [zero_pages, corrupt_keys])
def test_corrupt_state_is_reported_and_rebuilt_from_log(make_fleet, damage):
    c = make_fleet(1).any()
    write_many(c, "d2", 60)
    rows = c.regent_json("target", "list", "--region", "d2")
    c.stop()
    path = os.path.join(c.folder, "state", "db", "data.mdb")
    with open(path, "r+b") as file:
        raw = bytearray(file.read())
        damage(raw)
        file.seek(0)
        file.write(raw)
    completed = subprocess.run(c.argv, capture_output=True, timeout=30 * SLOW)
    folder = os.path.join(c.folder, "state")
    assert completed.returncode == 1, completed
    assert f"{folder} is corrupt: remove it".encode() in completed.stderr, completed
    shutil.rmtree(folder)
    c.start()
    wait_until(lambda: c.status().get("role") == "leader", 20, "the member is back")
    again = c.regent_json("target", "list", "--region", "d2")
    assert [(r["key"], r["spec"]) for r in again] == [(r["key"], r["spec"]) for r in rows]
