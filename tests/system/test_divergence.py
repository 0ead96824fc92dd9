"""Tests that a member whose state has diverged recovers from a snapshot, once, and that it can be
stopped at any moment. regentd-diverging stores the word "diverge" differently from regentd.
"""
import os
import pathlib
import signal
import subprocess
import time

import pytest
from harness.fleet import FAST_ELECTION, OK, SLOW, program, wait_until

DIVERGING = program(os.path.join("tests", "system", "regentd-diverging"))
RESYNCHRONIZING = "resynchronizing from the leader"
SPEC = "min: 1\nmax: 9\n"
STATUS_REFUSED = 3  # The systemd unit does not restart after this exit status.


def restart(c, path):
    c.stop()
    c.argv[0] = path
    c.start()


def start_fleet(make_fleet, size, *options):
    """Returns a cluster that member 1 leads, and its last member, which will diverge."""
    fleet = make_fleet(size, *FAST_ELECTION, *options)
    odd = fleet.controllers[size]
    restart(odd, DIVERGING)
    fleet.make_leader(fleet.controllers[1])
    return fleet, odd


def put(fleet, name):
    result = fleet.regent("target", "put", f"eu/shop/deployment/{name}", "-", stdin=SPEC)
    assert result.code == OK, result


def wait_recovered(fleet, c, times):
    wait_until(lambda: c.log_text().count("votes again") >= times, 40, f"{c.name} has recovered")
    fleet.wait_converged()


def assert_resynchronized(fleet, odd, times):
    for c in fleet.controllers.values():
        assert c.log_text().count(RESYNCHRONIZING) == (times if c is odd else 0), c.name


@pytest.mark.parametrize("case", ["no snapshot", "old snapshot", "leader"])
def test_diverged_member_gets_the_state_of_the_majority(make_fleet, case):
    options = ("--snapshot-entries", "128") if case == "old snapshot" else ()
    fleet, odd = start_fleet(make_fleet, 3, *options)
    while options and not list(pathlib.Path(fleet.any().folder).glob("raft/snapshot-*[0-9]")):
        put(fleet, f"filler-{time.monotonic_ns()}")
    if case == "leader":
        fleet.make_leader(odd)
    put(fleet, "diverge")
    wait_recovered(fleet, odd, 1)
    restart(odd, DIVERGING)  # Its own log does not bring the entry back.
    fleet.make_leader(odd)
    put(fleet, "later")
    fleet.wait_converged()
    assert odd.regent("target", "show", "eu/shop/deployment/diverge").code == OK
    assert_resynchronized(fleet, odd, 1)


def test_member_that_diverges_again_stops_until_it_is_told_to_rejoin(make_fleet):
    fleet, odd = start_fleet(make_fleet, 3)
    put(fleet, "diverge-1")
    wait_recovered(fleet, odd, 1)

    # A divergence long after the first is unrelated to it.
    month_ago = time.time() - 30 * 86400
    os.utime(os.path.join(odd.folder, "before", "member"), (month_ago, month_ago))
    put(fleet, "diverge-2")
    wait_recovered(fleet, odd, 2)

    put(fleet, "diverge-3")
    assert odd.process.wait(30 * SLOW) == STATUS_REFUSED
    assert odd.start(wait=False).process.wait(30 * SLOW) == STATUS_REFUSED
    assert odd.log_text().count("diverged twice") == 2
    problems = wait_until(
        lambda: [p for p in fleet.any().status()["problems"] if p["type"] == "member_diverged"],
        30,
        "the member is reported",
    )
    assert "regentd rejoin" in problems[0]["remedy"]

    # The remedy works even if the others have forgotten the divergence.
    for c in fleet.controllers[1], fleet.controllers[2]:
        restart(c, c.argv[0])
    subprocess.run([odd.argv[0], "rejoin", *odd.argv[1:]], check=True, timeout=60)
    odd.start()
    wait_recovered(fleet, odd, 3)
    assert_resynchronized(fleet, odd, 2)


def test_two_members_that_differ_wait_for_the_operator(make_fleet):
    fleet, odd = start_fleet(make_fleet, 2)
    one = fleet.controllers[1]
    put(fleet, "diverge")
    for c in one, odd:
        c.wait_log("a third member is needed")
    assert_resynchronized(fleet, odd, 0)
    one.stop()
    subprocess.run([one.argv[0], "recover", *one.argv[1:]], check=True, timeout=60)
    one.start()
    wait_recovered(fleet, odd, 1)
    assert odd.regent("target", "show", "eu/shop/deployment/diverge").code == OK
    assert_resynchronized(fleet, odd, 1)


def test_sigterm_before_the_restart_stops_the_member(make_fleet):
    fleet, odd = start_fleet(make_fleet, 3)
    put(fleet, "diverge")
    odd.wait_log(RESYNCHRONIZING)
    odd.stop(10)
    odd.start()
    wait_recovered(fleet, odd, 1)


@pytest.mark.parametrize("name", ["regentd", "regent-agent"])
def test_sigterm_that_is_pending_at_the_start_stops_the_daemon(make_fleet, name):
    """A signal that arrives while a daemon re-executes itself is blocked and pending."""

    def leave_sigterm_pending():
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        os.kill(os.getpid(), signal.SIGTERM)

    fleet = make_fleet(1, *FAST_ELECTION)
    daemon = fleet.any() if name == "regentd" else fleet.agent("n1", "eu")
    daemon.kill()
    subprocess.run(daemon.argv, preexec_fn=leave_sigterm_pending, check=True, timeout=10 * SLOW)
