"""Tests that the CLI reaches a working controller while another one is dead or cut off."""
import os
import signal

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, program, run_regent, wait_until, write

# Stands in for kubectl, and for a Kubernetes that still believes all pods to be ready. Each pod is
# a link to an admin socket. A frozen controller makes `exec` hang, as a dead node does.
KUBECTL = """#!/bin/sh
cd "$(dirname "$0")"
[ "$1" = get ] && exec printf 'regent regent %s True <none>\\n' $(ls pod)
while [ "$2" != -- ]; do shift; done
exec "{regent}" dial-stdio "$1"
"""


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(3, proxied=True, validity="1d") as instance:
        instance.regent_json("auth", "role", "grant", "ann", "operator")
        instance.operator_pki = instance.issue("operator/ann")
        yield instance


@pytest.fixture(params=["kubectl", "tls"])
def remote(request, fleet, tmp_path):
    """Returns the controllers, with the leader first, and a CLI that tries them in that order."""
    fleet.wait_converged()
    controllers = [fleet.leader(), *fleet.followers()]
    if request.param == "tls":
        flags = [f"--server=127.0.0.1:{c.admin_port}" for c in controllers]
        flags += ["--pki-dir", fleet.operator_pki]
    else:
        flags = ["--server", "kubernetes://regent"]
        os.chmod(write(str(tmp_path), "kubectl", KUBECTL.format(regent=program("regent"))), 0o755)
        (tmp_path / "pod").mkdir()
        for i, controller in enumerate(controllers):
            (tmp_path / "pod" / str(i)).symlink_to(controller.socket)
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    return controllers, lambda *args: run_regent(*args, *flags, env=env)


def assert_stops_once(regent, witness):
    note = os.urandom(8).hex()
    result = regent("target", "override", "--all", "--note", note)
    assert result.code == OK, result
    assert sum(note in str(row) for row in witness.regent_json("cluster", "audit", "list")) == 1


def test_emergency_stop_skips_a_silent_controller(remote):
    (first, second, _), regent = remote
    first.send(signal.SIGSTOP)
    try:
        assert_stops_once(regent, second)
    finally:
        first.send(signal.SIGCONT)


def test_emergency_stop_skips_a_crashed_controller(remote):
    (first, second, _), regent = remote
    first.kill()
    try:
        assert_stops_once(regent, second)
    finally:
        first.start()


def test_emergency_stop_skips_a_controller_that_is_cut_off(fleet, remote):
    (first, second, _), regent = remote
    fleet.isolate(first, "blackhole")
    try:
        first.wait_metric("regent_raft_is_leader", lambda leads: not leads)
        assert_stops_once(regent, second)
    finally:
        fleet.isolate(first, "heal")


def test_last_controller_responds_without_a_quorum(remote):
    (first, last, third), regent = remote
    for controller in (first, third):
        controller.send(signal.SIGSTOP)
    try:
        wait_until(lambda: not last.raft_status().get("leader"), 30, "the leader is lost")
        # Waiting for the silent controllers until this timeout would fail the test.
        result = regent("target", "list", "--stale", "--timeout", "1h")
        assert result.code == OK, result
    finally:
        for controller in (first, third):
            controller.send(signal.SIGCONT)
