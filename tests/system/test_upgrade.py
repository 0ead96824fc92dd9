"""A cluster is upgraded one member after the other, and back: what the next version
writes before all have it, this one reads. The next version is regentd-next."""
import os
import shutil

import pytest
from fleet import OK, QUICK, REFUSED, make_bundle, program, until

NEXT = os.path.join("tests", "system", "regentd-next")
SPEC = "min: 1\nmax: 9\n"
PULL = ("bundle", "source", "set", "http://127.0.0.1:9/eu.tar.gz", "--region", "eu")


@pytest.fixture
def fleet(make_fleet, tmp_path):
    fleet = make_fleet(3, "--pull-allowlist", "127.0.0.0/8", *QUICK)
    fleet.ask_json("bundle", "push", make_bundle(str(tmp_path)), "--region",
                   "eu")
    return fleet


def install(fleet, name, *members):
    for c in members:
        c.stop(10)
        c.words[0] = program(name)
        c.start()
        fleet.leader()
        until(lambda c=c: c.status().get("leader"), 20, f"{c.name} follows")


def lead(fleet, c):
    fleet.regent("cluster", "transfer-leader", str(c.id))
    until(lambda: fleet.leader() is c, 20, f"{c.name} leads")


def work(fleet, name):
    """What happens all the time, and that all members come to the same."""
    key = f"eu/shop/deployment/{name}"
    assert fleet.regent("target", "put", key, "-", stdin=SPEC).code == OK
    assert fleet.regent("target", "set", key, "3", "--note", name).code == OK
    until(lambda: fleet.ask_json("target", "show", key).get("desired") == 3, 30,
          "it is decided")
    fleet.wait_equal()


def test_members_are_upgraded_and_go_back_one_after_the_other(fleet):
    one, two, three = fleet.controllers.values()
    install(fleet, NEXT, one)
    assert one.status()["version"] != two.status()["version"]
    lead(fleet, one)
    work(fleet, "led-by-the-next")
    # Who lost its disk gets all from the next version.
    two.stop(10)
    shutil.rmtree(two.folder)
    two.init()
    two.start()
    fleet.wait_equal()
    answer = fleet.regent(*PULL)
    assert answer.code == REFUSED and "runs an older version" in answer.err
    install(fleet, NEXT, two, three)
    work(fleet, "all-are-next")
    install(fleet, "regentd", one, two, three)
    work(fleet, "all-are-back")


def test_who_was_away_when_something_new_was_asked_for_says_so(fleet):
    one, *others = fleet.controllers.values()
    install(fleet, NEXT, *others)
    one.stop(10)
    assert fleet.any().regent(*PULL).code == OK
    one.start(wait=False)
    until(lambda: not one.runs(), 20, "it does not go on")
    assert "a newer version wrote it" in one.text()
    one.words[0] = program(NEXT)
    one.start()
    fleet.wait_equal()
