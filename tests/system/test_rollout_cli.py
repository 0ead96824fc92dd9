"""Tests the user's side of rollouts: the staging flags, --wait and its exit codes, approval,
and alerts. No agent reports, so a step that ends by itself has no evidence.
"""
import contextlib
import itertools
import os
import pty
import select
import subprocess
import termios

import pytest
from harness.fixtures import running_fleet
from harness.fleet import NOTFOUND, OK, REFUSED, SLOW, USAGE, program, wait_until, write

ROLLOUT_FAILED, INCONCLUSIVE, ABORTED = 3, 4, 5
SHORT = ("--replay", "0", "--shadow", "1s", "--canary", "1s")
ENDLESS = ("--replay", "0", "--shadow", "1h")
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def controller():
    with running_fleet(1, "--scaling-interval", "1s") as fleet:
        yield fleet.leader()


class Region:
    """A new region with one target, which version 1 keeps at 4 replicas."""

    def __init__(self, controller, folder):
        self.controller, self.folder, self.name = controller, folder, f"r{next(NUMBERS)}"
        self.key = f"{self.name}/shop/deployment/web"
        assert self.run(*self.push(4), "--create-region").code == OK
        controller.regent_json(
            "target", "put", self.key, "-", stdin="{min: 1, max: 50, replicas: 4}"
        )

    def push(self, replicas):
        """Writes a bundle, and returns the arguments that push it."""
        write(str(self.folder), "bundle/s.rego", f"package scaling\ndesired_replicas := {replicas}")
        return "bundle", "push", str(self.folder / "bundle")

    def run(self, *args):
        return self.controller.regent(*args, "--region", self.name, timeout="60s")

    @contextlib.contextmanager
    def waiting(self, *args, stdout=None):
        """Runs a command with --wait in the background. Its output goes to the log."""
        with open(self.folder / "log", "w") as log, subprocess.Popen(
            [
                program("regent"),
                *args,
                "--wait",
                "--region",
                self.name,
                "--socket",
                self.controller.socket,
            ],
            stdin=subprocess.DEVNULL,
            stdout=stdout or log,
            stderr=log,
            env={**os.environ, "TERM": "xterm", "NO_COLOR": ""},
        ) as process:
            try:
                yield process
            finally:
                process.kill()

    def log(self):
        return (self.folder / "log").read_text()

    def wait_log(self, text):
        wait_until(lambda: text in self.log(), 60, lambda: f"{text} in {self.log()}")

    def wait_alert(self, reason, title, firing=True):
        self.controller.wait_metric(
            f'regent_rollout_needs_attention{{scope="{self.name}",reason="{reason}"}}',
            lambda value: value == firing,
        )
        wait_until(
            lambda: (f"in {self.name} {title}" in self.controller.regent("status").out) == firing,
            30,
            "regent status agrees",
        )


@pytest.fixture
def region(controller, tmp_path):
    return Region(controller, tmp_path)


def test_invalid_flags_change_nothing(region):
    for flags in (
        ["--shadow", "soon"],
        ["--canary", "500ms"],
        ["--watch=-1s"],
        ["--approve", ""],
        ["--no-activate", "--wait"],
    ):
        assert region.run(*region.push(5), *flags).code == USAGE, flags
    for command in ("approve", "promote"):
        assert region.run("rollout", command).code == USAGE
    assert region.run(*region.push(5), *ENDLESS, "--wait", "--dry-run").code == OK
    assert len(region.run("bundle", "list", "--json").json()) == 1
    assert region.run("rollout", "status", "--wait").code == NOTFOUND


def test_unstaged_push_does_not_wait(region):
    for args in (region.push(5), ("bundle", "activate", "--version", "2")):
        result = region.run(*args, "--wait", "--json")
        assert result.code == OK, result
        active = {"region": region.name, "version": 2}
        assert result.json() == {**active, "state": "activated", "active_bundle": active}


def test_failed_rollout_alerts_until_it_is_aborted(region):
    result = region.run(*region.push(40), *ENDLESS, "--wait")
    assert result.code == ROLLOUT_FAILED and "Shadow   FAILED" in result.out, result
    assert f"regent rollout approve --region {region.name}" in result.out
    assert "--shadow 3600s" in result.out, "the suggested push is staged too"
    assert "\033" not in result.out and "\r" not in result.out
    result = region.run("rollout", "status", "--wait", "--json")
    assert (result.code, result.json()["state"]) == (ROLLOUT_FAILED, "failed"), result
    assert "checkpoint" not in result.out
    region.wait_alert("failed", "has stopped")
    assert region.run("rollout", "abort").code == OK
    region.wait_alert("failed", "has stopped", firing=False)
    (row,) = region.run("rollout", "status", "--json").json()
    assert row["aborted"] and "rolled_back" not in row


def test_inconclusive_rollout_is_promoted_after_approval(region):
    result = region.run(*region.push(5), *SHORT, "--wait")
    assert result.code == INCONCLUSIVE and " inconclusive " in result.out, result
    region.wait_alert("inconclusive", "is inconclusive")
    result = region.run("rollout", "approve", "--note", "idle at night", "--wait")
    assert result.code == OK and "Promoted: version 2" in result.out, result
    assert "idle at night" in region.run("rollout", "status").out
    region.wait_alert("inconclusive", "is inconclusive", firing=False)


def test_approved_large_change_is_promoted(region):
    assert region.run(*region.push(40), "--no-activate").code == OK
    result = region.run(
        "rollout", "start", "2", *SHORT, "--watch", "2h", "--approve", "a sale", "--wait", "--json"
    )
    assert result.code == OK and "Canary" in result.err, result
    row = result.json()
    assert (row["state"], row["approval"]) == ("promoted", "a sale"), row
    assert row["rules"]["watch"] == "2h"


@pytest.mark.parametrize("flags", [(), ENDLESS])
def test_wait_ends_when_another_version_is_pushed(region, flags):
    with region.waiting(*region.push(5), *ENDLESS) as process:
        region.wait_log("Shadow   running")
        assert region.run(*region.push(6), *flags).code == OK
        assert process.wait(60 * SLOW) == ABORTED
    assert "superseded by version 3" in region.log()


def test_terminal_redraws_one_line_until_abort(region):
    master, slave = pty.openpty()
    termios.tcsetwinsize(slave, (24, 20))
    screen = bytearray()

    def shows(text):
        while select.select([master], [], [], 0)[0]:
            screen.extend(os.read(master, 4096))
        return text in screen

    with open(master), open(slave), region.waiting(
        *region.push(5), *ENDLESS, stdout=slave
    ) as process:
        wait_until(lambda: shows(b"\r\033[KShadow"), 60, "the line is redrawn")
        assert b"\n" not in screen and screen.index(b"\r") < 20
        assert region.run("rollout", "abort", "--note", "not today").code == OK
        wait_until(lambda: shows(b"not today"), 60, "the reason is shown")
        assert process.wait(60 * SLOW) == ABORTED


def test_wait_survives_pause_and_controller_restart(region, controller):
    with region.waiting(*region.push(5), *ENDLESS) as process:
        region.wait_log("Shadow   running")
        assert region.run("rollout", "pause").code == OK
        region.wait_log("Shadow   paused")
        controller.kill()
        region.wait_log("retrying")
        controller.start()
        wait_until(lambda: region.run("rollout", "status").code == OK, 60, "there is a leader")
        for command in ("approve", "promote", "abort"):
            assert region.run("rollout", command, "--note", "x", "--version", "1").code == REFUSED
        assert region.run("rollout", "promote", "--note", "urgent", "--version", "2").code == OK
        assert process.wait(60 * SLOW) == OK
    assert "urgent" in region.log() and "Promoted: version 2" in region.log()
