"""Tests the statements of the page "Failure modes" that need real processes with default
settings, and that no other file covers. The page names the test of each statement.
"""
import json
import pathlib
import re
import time

import pytest
from harness import disk_faults
from harness.fleet import OK, SLOW, SOURCE, is_sanitized, wait_until, write

WEB, PAY = "eu/shop/deployment/web", "eu/shop/circuit/pay"


def put_target(c, **spec):
    c.regent_json("target", "put", WEB, "-", stdin=json.dumps({"min": 1, "max": 9, **spec}))


def test_open_circuit_allows_calls_ten_seconds_after_its_open_time(make_fleet):
    fleet = make_fleet(0)
    c, agent = fleet.any(), fleet.agent("n1", "eu")
    c.regent_json(
        "circuit",
        "put",
        PAY,
        "-",
        stdin=json.dumps(
            {
                "service": "pay",
                "strategy": "threshold",
                "settings": {"open_duration": "10s", "trip_failures": 0},
            }
        ),
    )

    def is_open():
        agent.outcomes({"circuit": "pay", "ok": False, "count": 9})
        return agent.peek("pay").get("state") == "open"

    wait_until(is_open, 60, "the circuit opens")
    c.kill()
    earliest = denied_at = time.time()
    left_s = agent.peek("pay")["retry_after_ms"] / 1000 + 10
    latest = time.time()

    def is_allowed():
        nonlocal denied_at
        asked_at = time.time()
        if agent.circuit("pay")["allow"]:
            return True
        denied_at = asked_at
        return False

    wait_until(is_allowed, 60, "calls are allowed")
    # Both hold however slow the requests are.
    assert denied_at < latest + left_s + 1 and time.time() > earliest + left_s - 1


def test_scale_command_is_killed_after_30_seconds_and_retried(make_fleet):
    fleet = make_fleet(0)
    c, runs = fleet.any(), pathlib.Path(write(fleet.home, "runs", ""))
    fleet.agent(
        "n1",
        "eu",
        hook=(
            "/bin/sh",
            "-c",
            """
        if test -s "$0"; then echo retried >>"$0"; echo no quota >&2; exit 3; fi
        echo started >>"$0"; sleep 45; echo survived >>"$0"
        """,
            str(runs),
        ),
    ).observe(2)
    begin = time.monotonic()
    put_target(c, min=3, replicas=3, actuator={"agent": "n1"})
    wait_until(lambda: len(runs.read_text().split()) > 1, 90, "the first run ends")
    assert runs.read_text().split()[:2] == ["started", "retried"]
    assert time.monotonic() - begin > 30
    wait_until(
        lambda: "no quota" in c.regent("explain", "target", WEB).out,
        60,
        "explain shows the command's standard error",
    )


def test_failing_policy_keeps_the_size_and_is_counted(make_fleet, tmp_path):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    c, failures = fleet.any(), 'regent_evaluation_failures_total{kind="scale",reason="error"}'
    write(
        str(tmp_path),
        "scaling.rego",
        "package scaling\n\ndesired_replicas := 4\n\n"
        "desired_replicas := 8 if input.labels.conflict\n",
    )
    c.regent_json("bundle", "push", str(tmp_path), "--region", "eu")
    put_target(c, replicas=2)
    wait_until(lambda: c.regent_json("target", "show", WEB)["desired"] == 4, 60, "a decision")
    assert c.metric(failures) == 0
    put_target(c, labels={"conflict": "yes"})
    c.wait_metric(failures, lambda count: count >= 2)
    assert c.regent_json("target", "show", WEB)["desired"] == 4


def test_storage_error_exits_with_a_status_that_systemd_restarts(make_fleet):
    if is_sanitized():
        pytest.skip("a sanitizer build does not allow LD_PRELOAD")
    fleet = make_fleet(1)
    c = fleet.any()
    put_target(c)
    c.stop()
    disk_faults.attach(c)
    fleet.start()
    disk_faults.set_disk(c, "fail")
    assert c.regent("target", "delete", WEB).code != OK
    status = c.process.wait(60 * SLOW)
    unit = pathlib.Path(SOURCE, "deploy/regentd.service").read_text(encoding="utf-8")
    assert status > 0 and "\nRestart=always\n" in unit
    assert str(status) not in re.search("^RestartPreventExitStatus=(.*)", unit, re.M)[1].split()
    c.env = {}
    fleet.start()
    put_target(c)
