"""Three controllers: writes go to the leader wherever they arrive, and what
was acknowledged stays, whoever dies."""
import glob
import json
import os
import random
import re
import shutil
import signal
import subprocess
import threading
import time

import pytest
import wire
from fleet import (BUSY, NOLEADER, NOTFOUND, OK, QUICK, SLOW, UNKNOWN,
                   UNREACHABLE, few, http_get, make_bundle, until)

SPEC = "min: 1\nmax: 9\n"


def key_of(region, number):
    return f"{region}/load/deployment/k{number}"


# -- forwarding ---------------------------------------------------------------


def test_a_follower_forwards_writes_and_names_where_they_came_from(three):
    for c in three.followers():
        put = c.ask_json("target", "put", key_of("f1", c.id), "-", stdin=SPEC)
        row = three.leader().ask_json("target", "show", put["key"])
        assert row["changed"]["by"].endswith(f"@{c.id}")


def test_a_follower_shows_at_once_what_was_written_through_it(three):
    follower = three.followers()[0]
    with wire.Admin(follower.socket, seconds=30 * SLOW) as session:
        for number in range(few(40)):
            spec = {"min": 1, "max": 1 + number}
            put = session.write("target put", key=key_of("f2", 1), spec=spec)
            row = session.ask("target show", key=key_of("f2", 1))["result"]
            assert row["spec"] == spec, "an old answer"
            # Its own revision may be that of a decision since.
            assert row["changed"]["revision"] == put["revision"]


def test_a_bundle_is_pushed_and_refused_through_a_follower(three, tmp_path):
    follower = three.followers()[-1]
    folder = make_bundle(str(tmp_path))
    answer = follower.regent("bundle", "push", folder, "--region", "f3")
    assert answer.code == OK, answer
    shown = follower.ask_json("bundle", "show", "--region", "f3")
    assert shown["version"] == 1
    make_bundle(folder, files={"lib/bad.rego": "package lib\n\nx := )\n"})
    answer = follower.regent("bundle", "push", folder, "--region", "f3")
    assert answer.code != OK and "lib/bad.rego:3" in answer.err, answer
    assert follower.ask_json("bundle", "show", "--region", "f3") == shown


def test_a_command_sent_again_is_done_once(three):
    """Anywhere: the answer is that of the first time."""
    first, second = three.followers()
    key = "f4/shop/circuit/pay"
    three.ask_json("circuit", "put", key, "-", stdin="service: pay\n")
    answers = []
    for c in (first, second, three.leader(), first):
        with wire.Admin(c.socket) as session:
            answers.append(session.ask("circuit force", client="test-f4",
                                       seq=7, key=key, state="open",
                                       note="once"))
    assert all(a["code"] == "OK" for a in answers), answers
    assert len({a["result"]["revision"] for a in answers}) == 1, answers
    changed = three.leader().ask_json("circuit", "show", key)["changed"]
    assert changed["revision"] == answers[0]["result"]["revision"]


def write_at_once(sessions, key, base):
    """All of them ask before any reads its answer: those by code."""
    for number, session in enumerate(sessions):
        session.send_write("target put", key=key, if_revision=base,
                           spec={"min": 1, "max": 20 + number})
    answers = [session.receive() for session in sessions]
    assert {a["code"] for a in answers} <= {"OK", "CONFLICT"}, answers
    return [a["result"] for a in answers if a["code"] == "OK"]


def test_of_two_who_know_the_same_revision_one_writes(three):
    key = key_of("f5", 1)
    three.ask_json("target", "put", key, "-", stdin=SPEC)
    sessions = [wire.Admin(c.socket, seconds=60 * SLOW)
                for c in three.controllers.values()]

    def row():
        return three.leader().ask_json("target", "show", key)

    while True:
        base = row()["revision"]
        winners = write_at_once(sessions, key, base)
        if winners:
            break
        # A tick decided in between: nobody knew the newest revision.
        assert row()["revision"] != base
    assert len(winners) == 1, winners
    assert row()["changed"]["revision"] == winners[0]["revision"]
    for session in sessions:
        session.socket.close()


def test_writes_that_meet_have_revisions_of_their_own(three):
    """Else who made the first could overwrite the second with --if-revision."""
    key, count = key_of("f6", 1), 40
    with wire.Admin(three.leader().socket, seconds=60 * SLOW) as session:
        for number in range(count):
            session.send_write("target put", key=key,
                               spec={"min": 1, "max": 1 + number})
        answers = [session.receive() for _ in range(count)]
    made = {answer["result"]["revision"] for answer in answers}
    assert len(made) == count, sorted(made)


def test_all_members_tell_the_same_of_the_cluster(three):
    three.wait_equal()

    def is_one():
        rows = three.members()
        return len({row["term"] for row in rows}) == 1 and \
            sorted(row["role"] for row in rows) == \
            ["follower", "follower", "leader"]
    until(is_one, 30, "one leader in one term")
    for c in three.controllers.values():
        until(lambda c=c: http_get(c.http, "/health")[0] == 200, 10,
              f"{c.name} hears it")
    until(lambda: [c for c in three.controllers.values()
                   if c.metric("regent_raft_is_leader") == 1] ==
          [three.leader()], 30, "one says by its metrics that it leads")


# -- under load ---------------------------------------------------------------


class Writer(threading.Thread):
    """Writes with `regent`, through any member, and remembers what was
    acknowledged. One write is out at a time."""

    def __init__(self, fleet, number):
        super().__init__()
        self.fleet, self.name = fleet, f"w{number}"
        self.circuit = f"{self.name}/load/circuit/c"
        self.draw = random.Random(number)
        self.acked, self.note, self.tried = [], 0, 0
        self.ended, self.failure = threading.Event(), None

    def write_one(self):
        """A target of its own, or a new note at the writer's circuit."""
        c = self.draw.choice(list(self.fleet.controllers.values()))
        self.tried += 1
        number = self.tried
        if number % 4 == 0:
            answer = c.regent("circuit", "force", self.circuit, "open",
                              "--note", str(number), timeout="5s")
            if answer.code == OK:
                self.note = number
        else:
            answer = c.regent("target", "put", key_of(self.name, number), "-",
                              stdin=SPEC, timeout="5s")
            if answer.code == OK:
                self.acked.append(number)
        # Refused, or not found, would be a lie about what is there.
        assert answer.code in (OK, UNREACHABLE, UNKNOWN, NOLEADER,
                               BUSY), answer

    def run(self):
        try:
            while not self.ended.is_set():
                self.write_one()
        except BaseException as e:  # told by the test's own thread
            self.failure = e

    def check(self, c):
        """Everything acknowledged is at this member."""
        assert self.failure is None, self.failure
        rows = c.ask_json("target", "list", "--region", self.name)
        there = {row["key"] for row in rows}
        lost = [n for n in self.acked if key_of(self.name, n) not in there]
        assert not lost, f"{c.name} lost {lost} of {self.name}"
        if self.note:
            row = c.ask_json("circuit", "show", self.circuit)
            assert int(row["forced"]["note"]) >= self.note, row


class Load:
    """Writers around what a test does to the fleet."""

    def __init__(self, fleet, writers=4):
        self.fleet = fleet
        self.writers = [Writer(fleet, n) for n in range(writers)]
        for w in self.writers:
            fleet.ask_json("circuit", "put", w.circuit, "-",
                           stdin="service: c\n")

    def acked(self):
        return sum(len(w.acked) for w in self.writers)

    def more(self, count):
        """Waits until so many more writes were acknowledged."""
        want = self.acked() + count
        until(lambda: self.acked() >= want or
              any(w.failure for w in self.writers), 60,
              f"{count} more writes")

    def __enter__(self):
        for w in self.writers:
            w.start()
        return self

    def __exit__(self, *_):
        for w in self.writers:
            w.ended.set()
        for w in self.writers:
            w.join()

    def check(self):
        self.fleet.wait_equal(60)
        for w in self.writers:
            for c in self.fleet.controllers.values():
                w.check(c)


def test_no_acknowledged_write_is_lost_when_leaders_are_killed(make_fleet):
    fleet = make_fleet(3, *QUICK)
    draw = random.Random(1)
    with Load(fleet) as load:
        for _ in range(few(20)):
            load.more(few(10))
            time.sleep(draw.random() * 0.1)
            leader = fleet.leader()
            leader.kill()
            until(lambda: (found := fleet.find_leader()) and
                  found is not leader, 30, "another one leads")
            load.more(1)
            leader.start()
    load.check()


def test_commands_on_their_way_to_a_leader_that_dies_are_done_once(
        make_fleet):
    """Who asked a member that lives is answered as if nothing had been."""
    fleet = make_fleet(3, *QUICK)
    for turn in range(few(3)):
        leader, through = fleet.leader(), fleet.followers()[0]
        sessions = [wire.Admin(through.socket, seconds=60 * SLOW)
                    for _ in range(20)]
        time.sleep(0.002 * turn)
        for n, session in enumerate(sessions):
            session.send_write("target put", key=key_of(f"n{turn}", n),
                               spec={"min": 1, "max": 9})
        leader.kill()
        for session in sessions:
            answer = session.receive()
            assert answer["code"] == "OK", answer
            session.socket.close()
        leader.start()
    rows = fleet.leader().ask_json("audit", "list", "--limit", "1000")
    keys = [row["key"] for row in rows]
    assert len(keys) == len(set(keys)) == 20 * few(3), keys


def test_no_acknowledged_write_is_lost_when_all_are_killed_and_started(
        make_fleet):
    fleet = make_fleet(3, *QUICK)
    with Load(fleet) as load:
        for _ in range(few(3)):
            load.more(few(20))
            for c in fleet.controllers.values():
                c.kill()
            fleet.start()
    load.check()


def test_members_restarted_one_by_one_lose_nothing(make_fleet):
    fleet = make_fleet(3, *QUICK)
    with Load(fleet, writers=2) as load:
        for c in fleet.controllers.values():
            load.more(few(20))
            assert c.stop() <= 5 * SLOW
            load.more(3)
            c.start()
            until(lambda c=c: c.status().get("leader"), 20, "it is back")
    load.check()


# -- away and back ------------------------------------------------------------


def write_many(c, region, count):
    """One entry each: the next is sent when the last is acknowledged."""
    with wire.Admin(c.socket, seconds=30 * SLOW) as session:
        for number in range(count):
            session.write("target put", key=key_of(region, number % 50),
                          spec={"min": 1, "max": 1 + number})


def test_a_follower_away_for_longer_than_the_log_gets_a_snapshot(make_fleet):
    fleet = make_fleet(3, "--snapshot-entries", "512")
    away = fleet.followers()[0]
    write_many(fleet.leader(), "s1", 10)
    away.stop()
    leader = fleet.leader()
    for _ in range(50):  # until it forgets its oldest entries
        write_many(leader, "s1", 200)
        if glob.glob(leader.folder + "/raft/snapshot-*"):
            break
    away.start()
    fleet.wait_equal(60)
    assert "installed snapshot" in away.text()
    # It is a full member again: it votes, and goes on from there.
    next(c for c in fleet.controllers.values()
         if c not in (away, leader)).stop()
    write_many(away, "s1", 20)
    assert away.ask_json("target", "show", key_of("s1", 19))["spec"]["max"] \
        == 20


def test_a_leader_that_stands_still_is_replaced_and_catches_up(make_fleet):
    fleet = make_fleet(3, *QUICK)
    old = fleet.leader()
    old.send(signal.SIGSTOP)
    try:
        others = [c for c in fleet.controllers.values() if c is not old]
        new = until(lambda: next((c for c in others if c.status().get("role")
                                  == "leader"), None), 20, "another leads")
        new.ask_json("target", "put", key_of("c1", 1), "-", stdin=SPEC)
        assert old.regent("status", timeout="1s").code in (UNKNOWN,
                                                           UNREACHABLE)
        until(lambda: [r for r in new.regent("cluster", "status", "--json")
                       .json()["members"]
                       if r["id"] == old.id and r["role"] == "unreachable"],
              30, "others see that it is not there")
    finally:
        old.send(signal.SIGCONT)
    until(lambda: old.status().get("role") == "follower", 20, "it follows")
    fleet.wait_equal()
    row = old.ask_json("target", "show", key_of("c1", 1))
    assert row["spec"] == {"min": 1, "max": 9}


def test_a_follower_that_stands_still_holds_nobody_up(make_fleet):
    fleet = make_fleet(3, *QUICK)
    slow = fleet.followers()[0]
    slow.send(signal.SIGSTOP)
    try:
        write_many(fleet.leader(), "c2", 50)
    finally:
        slow.send(signal.SIGCONT)
    fleet.wait_equal()
    row = slow.ask_json("target", "show", key_of("c2", 49))
    assert row["spec"]["max"] == 50


def test_what_is_deleted_stays_deleted_after_a_restart_of_all(make_fleet):
    fleet = make_fleet(3)
    write_many(fleet.any(), "d1", 10)
    assert fleet.regent("target", "delete", key_of("d1", 3)).code == OK
    for c in fleet.controllers.values():
        assert c.stop() <= 5 * SLOW
    before = None
    fleet.start()
    fleet.wait_equal()
    for c in fleet.controllers.values():
        assert c.regent("target", "show", key_of("d1", 3)).code == NOTFOUND
        # What was put; ticks go on writing decisions beside it.
        rows = [(row["key"], row["spec"])
                for row in c.ask_json("target", "list", "--region", "d1")]
        assert len(rows) == 9 and before in (None, rows)
        before = rows


# -- disks that lie -----------------------------------------------------------


def zeros(raw):
    """Pages in the middle that a disk forgot."""
    raw[16 * 4096:48 * 4096] = bytes(32 * 4096)


def letters(raw):
    """Rows that are as long as they were."""
    for found in re.finditer(rb"d2/load/deployment/k7", bytes(raw)):
        raw[found.start()] = ord("x")


@pytest.mark.parametrize("damage", [zeros, letters])
def test_a_damaged_state_is_told_and_made_again_from_the_log(
        make_fleet, damage):
    c = make_fleet(1).any()
    write_many(c, "d2", 60)
    rows = c.ask_json("target", "list", "--region", "d2")
    c.stop()
    path = os.path.join(c.folder, "state", "db", "data.mdb")
    with open(path, "r+b") as file:
        raw = bytearray(file.read())
        damage(raw)
        file.seek(0)
        file.write(raw)
    done = subprocess.run(c.words, capture_output=True, timeout=30 * SLOW)
    folder = os.path.join(c.folder, "state")
    assert done.returncode == 1, done
    assert f"{folder} is corrupt: remove it".encode() in done.stderr, done
    shutil.rmtree(folder)
    c.start()
    until(lambda: c.status().get("role") == "leader", 20, "it is back")
    again = c.ask_json("target", "list", "--region", "d2")
    assert [(r["key"], r["spec"]) for r in again] == \
        [(r["key"], r["spec"]) for r in rows]
