"""Disks that are lost, old or damaged, clocks that are wrong, members that are
away: nothing acknowledged is lost, nobody differs in silence, and there is a way
back."""
import glob
import os
import re
import shutil
import signal
import subprocess

import pytest
import wire
from fleet import (NOLEADER, NOTFOUND, OK, SLOW, http_get, is_sanitized,
                   program, until)

KEY = "eu/a/deployment/precious"
SPEC = "min: 7\nmax: 9\n"


def healthy(c):
    return c.runs() and http_get(c.http, "/health")[0] == 200


def is_whole(fleet):
    """As a script would ask: all are there, none is refused, all agree."""
    return fleet.any().regent("cluster", "status").code == OK


def shows(c):
    return c.regent("target", "show", KEY).code == OK


def copy(c):
    to = c.folder + ".copy"
    shutil.rmtree(to, ignore_errors=True)
    shutil.copytree(c.folder, to)
    return to


def put_back(c, old):
    shutil.rmtree(c.folder)
    shutil.copytree(old, c.folder)


def test_an_old_disk_that_is_put_back_loses_nothing(make_fleet):
    """The others know its last process: with one of them alone it is not taken
    for the member that acknowledged more."""
    fleet = make_fleet(3)
    one, two, third = fleet.controllers.values()
    third.stop()
    old = copy(third)
    third.start()
    until(lambda: is_whole(fleet), 30, "all are there")
    two.kill()
    fleet.leader()
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)
    one.kill()
    third.kill()
    put_back(third, old)
    two.start(wait=False)
    third.start(wait=False)
    until(lambda: "resynchronizing" in third.text(), 30, "it is told")
    assert not healthy(two), "there is no leader without the first one"
    one.start()
    until(lambda: is_whole(fleet) and all(map(
        shows, fleet.controllers.values())), 60, "everybody has it")
    assert os.path.isdir(os.path.join(third.folder, "before", "state"))


def test_a_copy_made_while_it_ran_leaves_nobody_differing(make_fleet):
    """Nobody can know that it is old; what the first one did alone is lost, and
    it says so. The two that forget lead in a term that there was already, so that
    the logs do not tell it."""
    fleet = make_fleet(3)
    one, two, third = fleet.controllers.values()
    fleet.ask_json("cluster", "transfer-leader", str(two.id))
    old = copy(third)
    two.kill()
    fleet.leader()
    one.ask_json("target", "put", KEY, "-", stdin=SPEC)
    one.kill()
    third.kill()
    put_back(third, old)
    two.start(wait=False)
    third.start(wait=False)
    until(lambda: healthy(two) and healthy(third), 30, "they go on")
    # As far as the first one may know that the third was: else it is told that its
    # disk lost entries, too, and an operator has to say which of both counts.
    for n in range(3):
        two.ask_json("target", "put", f"{KEY}{n}", "-", stdin=SPEC)
    one.start()
    until(lambda: "resynchronizing" in one.text() or shows(two), 60, "it is found")
    until(lambda: is_whole(fleet) and
          len({shows(c) for c in fleet.controllers.values()}) == 1, 60,
          "all are one again")


def test_a_lost_disk_is_made_again_by_init(make_fleet):
    fleet = make_fleet(3)
    one, _, third = fleet.controllers.values()
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)
    third.kill()
    shutil.rmtree(third.folder)
    third.init()
    third.start(wait=False)
    until(lambda: "has caught up" in third.text(), 60, "it is told all")
    one.kill()  # its vote counts again
    until(lambda: healthy(third) and shows(third), 30, "two go on")


def test_where_most_begin_anew_the_log_says_how_it_goes_on(make_fleet):
    fleet = make_fleet(3)
    one, *others = fleet.controllers.values()
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)
    until(lambda: shows(one), 10, "it has it")
    for c in others:
        c.kill()
    for c in others:
        shutil.rmtree(c.folder)
        c.init()
        c.start(wait=False)
    until(lambda: "`regent cluster recover` on a member" in one.text(), 30,
          "it is told")
    assert one.regent("cluster", "recover").code == OK
    until(lambda: is_whole(fleet) and all(map(
        shows, fleet.controllers.values())), 60, "everybody has it")


def test_the_last_one_that_is_left_makes_the_cluster_again(make_fleet):
    fleet = make_fleet(3)
    one, *others = fleet.controllers.values()
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)
    until(lambda: shows(one), 10, "it has it")
    for c in others:
        c.kill()
        shutil.rmtree(c.folder)
        c.init()
    one.stop()
    done = subprocess.run([one.words[0], "recover", *one.words[1:]],
                          capture_output=True, text=True, timeout=60)
    assert done.returncode == 0 and "rejoin" in done.stdout, done
    fleet.start()
    until(lambda: is_whole(fleet) and all(map(
        shows, fleet.controllers.values())), 60, "everybody has it")


def test_a_damaged_file_is_named_and_rejoin_mends_it(make_fleet):
    fleet = make_fleet(3)
    third = fleet.controllers[3]
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)
    third.stop()
    path = os.path.join(third.folder, "raft", "vote")
    with open(path, "r+b") as file:
        file.seek(5)
        file.write(b"7")
    done = subprocess.run(third.words, capture_output=True, text=True,
                          timeout=60)
    assert done.returncode == 1 and f"{path} is damaged" in done.stderr, done
    assert "regentd rejoin" in done.stderr, done
    subprocess.run([third.words[0], "rejoin", *third.words[1:]], check=True,
                   timeout=60)
    third.start(wait=False)
    until(lambda: is_whole(fleet) and shows(third), 60, "it is back")


def test_the_only_one_has_nobody_to_rejoin(make_fleet):
    c = make_fleet(1).any()
    c.stop()
    done = subprocess.run([c.words[0], "rejoin", *c.words[1:]],
                          capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and "the only one" in done.stderr, done
    c.start()


def test_a_leader_that_is_stopped_hands_over_first(make_fleet):
    fleet = make_fleet(3, "--election-timeout", "15000")
    leader = fleet.leader()
    others = fleet.followers()
    leader.send(signal.SIGTERM)
    until(lambda: any(c.status().get("role") == "leader" for c in others), 8,
          "another one leads, long before the time-out")


def test_one_that_is_cut_off_says_that_it_may_be_old(make_fleet):
    fleet = make_fleet(3)
    one, *others = fleet.controllers.values()
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)
    until(lambda: shows(one), 10, "it has it")
    for c in others:
        c.kill()
    assert one.regent("status").code == NOLEADER  # also when it still leads
    until(lambda: not healthy(one), 30, "it knows")
    answer = one.regent("target", "show", KEY)
    assert answer.code == NOLEADER and "--stale" in answer.err, answer
    answer = one.regent("target", "show", KEY, "--stale")
    assert answer.code == OK and " ago: " in answer.err, answer
    [row] = one.ask_json("target", "list", "--stale")
    assert row["key"] == KEY and 0 < row["stale_ms"] < 60000 * SLOW, row
    until(lambda: "reachable=1 voters=3 quorum=2" in one.text(), 30,
          "the log says what that means")


def test_agents_follow_a_cluster_that_was_made_anew(make_fleet):
    fleet = make_fleet(1)
    c, key = fleet.any(), "eu/a/circuit/pay"
    c.ask_json("circuit", "put", key, "-", stdin="service: pay\n")
    for _ in range(5):
        c.ask_json("circuit", "force", key, "closed")
    agent = fleet.agent("n1", "eu")
    until(lambda: agent.circuit("pay").get("state") == "closed", 30, "it has it")
    c.stop()
    shutil.rmtree(c.folder)
    c.init()
    fleet.start()
    assert c.regent("circuit", "show", key).code == NOTFOUND
    c.ask_json("circuit", "put", key, "-", stdin="service: pay\n")
    c.ask_json("circuit", "force", key, "open")
    until(lambda: agent.circuit("pay").get("state") == "open", 30, "it obeys")


def test_one_wrong_clock_ends_no_hold(make_fleet):
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not library:
        pytest.skip("the package faketime is missing")
    if is_sanitized():
        pytest.skip("a sanitizer lets no library be loaded before it")
    fleet = make_fleet(3)
    third, key = fleet.controllers[3], "eu/a/circuit/pay"
    third.stop()
    third.env = {"LD_PRELOAD": library[0], "FAKETIME": "+3h",
                 "DONT_FAKE_MONOTONIC": "1",
                 "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    third.start()
    until(lambda: "direction=ahead" in third.text(), 30,
          "it knows")
    fleet.ask_json("circuit", "put", key, "-", stdin="service: pay\n")
    fleet.ask_json("circuit", "force", key, "open", "--for", "30m")
    for _ in range(6):  # until it leads, if it ever does
        leader = fleet.leader()
        if leader is third:
            break
        leader.stop()
        until(fleet.find_leader, 30, "another one leads")
        leader.start()
    third.ask_json("circuit", "put", "eu/a/circuit/other", "-",
                   stdin="service: other\n")
    fleet.ticks("circuit", 3)
    assert fleet.ask_json("circuit", "show", key)["mode"] == "forced_open"
