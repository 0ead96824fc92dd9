"""Tests mutual TLS between agents and controllers. tests/system/attack/test_impersonation.py tests
what a wrong certificate cannot do.
"""
import json
import subprocess
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, SLOW, Agent, make_bundle, program, wait_until

PAY, WEB = "eu/shop/circuit/payments", "eu/shop/deployment/web"


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(3, *FAST_ELECTION, "--scaling-interval", "1s", validity="1d") as instance:
        yield instance


def wait_in_sync(agent, seconds=30):
    wait_until(
        lambda: agent.feed().get("in_sync")
        and agent.feed().get("fresh")
        and agent.feed().get("enrolled"),
        seconds,
        lambda: f"{agent.name} is in sync: {agent.feed()}",
    )


def target(fleet, key=WEB, **chunk):
    spec = {"min": 1, "max": 9, "replicas": 2, "actuator": {"agent": "n1"}, **chunk}
    fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))


def sizes(agent):
    return [line["desired"] for line in agent.hook_calls()]


def registered_agents(fleet):
    return {row["agent"] for row in fleet.regent_json("cluster", "agent", "list")}


# -- Valid certificates -------------------------------------------------------


def test_scaling_and_circuits_work_over_mtls(fleet, tmp_path):
    fleet.regent_json("bundle", "push", make_bundle(str(tmp_path)), "--region", "eu")
    target(fleet)
    fleet.regent_json(
        "circuit", "put", PAY, "-", stdin="service: payments\nsettings: {trip_failures: 0}\n"
    )
    agent = fleet.agent("n1", "eu")
    wait_in_sync(agent)
    wait_until(lambda: sizes(agent) == [2], 30, "the hook runs")

    def slow():
        agent.outcomes({"target": "web", "ok": True, "duration_ms": 3000, "count": 50})
        return sizes(agent)[-1] > 2

    wait_until(slow, 60, "the hook scales the target out")

    def failing():
        agent.outcomes({"circuit": "payments", "ok": False, "duration_ms": 5, "count": 50})
        return agent.peek("payments").get("allow") is False

    wait_until(failing, 60, "the circuit opens")
    # The agent reports to every member on a separate connection.
    for c in fleet.controllers.values():
        wait_until(
            lambda c=c: c.metric('regent_reports_total{result="accepted"}') > 0,
            10,
            f"{c.name} accepts reports",
        )


def test_agent_fails_over_to_another_controller(fleet):
    agent = fleet.agent("mover", "eu")
    wait_in_sync(agent)
    port = int(agent.feed()["controller"].rsplit(":", 1)[1])
    killed = next(c for c in fleet.controllers.values() if c.agent_port == port)
    killed.kill()
    try:
        wait_until(lambda: str(port) not in agent.feed()["controller"], 30, "the agent fails over")
        wait_in_sync(agent)
    finally:
        killed.start()


# -- Missing or wrong certificates --------------------------------------------


def test_agent_without_trusted_certificate_is_rejected(fleet):
    foreign = fleet.issue("agent/eu/foreign", authority="theirs")
    endpoints = fleet.endpoints()
    intruders = [
        Agent(fleet.home, "foreign", "eu", endpoints, ("--pki-dir", foreign)),
        Agent(fleet.home, "naked", "eu", endpoints, ()),
    ]
    try:
        for intruder in intruders:
            intruder.start()
        for intruder in intruders:
            wait_until(
                lambda a=intruder: any(
                    row.get("reason") for row in a.feed().get("connection_errors", [])
                ),
                30,
                lambda a=intruder: f"{a.name} reports an error: {a.log_text()}",
            )
            feed = intruder.feed()
            assert not feed["enrolled"] and not feed["in_sync"], feed
            assert intruder.id not in registered_agents(fleet)
    finally:
        for intruder in intruders:
            intruder.kill()


def test_agent_rejects_certificate_of_other_identity(fleet, tmp_path):
    folder = fleet.issue("agent/eu/n2")
    for member_id, region in (("n1", "eu"), ("n2", "us")):
        completed = subprocess.run(
            [
                program("regent-agent"),
                "--id",
                member_id,
                "--region",
                region,
                "--data-dir",
                str(tmp_path),
                "--controllers",
                fleet.any().agent_address,
                "--pki-dir",
                folder,
            ],
            capture_output=True,
            text=True,
            timeout=60,
        )
        assert completed.returncode == 1
        assert f"agent/eu/n2, but this agent is agent/{region}/{member_id}" in completed.stderr


def test_unresolvable_controller_does_not_stop_agent(fleet, tmp_path):
    """The agent keeps running, as it does without controllers. A malformed address, however,
    is a configuration error.
    """
    args = [
        program("regent-agent"),
        "--id",
        "lost",
        "--region",
        "eu",
        "--data-dir",
        str(tmp_path / "state"),
        "--http-address",
        "127.0.0.1:0",
        "--pki-dir",
        fleet.issue("agent/eu/lost"),
        "--controllers",
    ]
    process = subprocess.Popen([*args, "no.invalid"])
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(4 * SLOW)
    process.terminate()
    assert process.wait(30 * SLOW) == 0
    completed = subprocess.run(
        [*args, "127.0.0.1:1,tcp://127.0.0.1:2"], capture_output=True, text=True, timeout=60
    )
    assert completed.returncode == 1 and "tcp://127.0.0.1:2" in completed.stderr, completed


# -- Rotation -----------------------------------------------------------------


def test_certificates_rotate_without_interruption(make_fleet):
    seconds = int(25 * SLOW)
    fleet = make_fleet(1, *FAST_ELECTION, validity=f"{seconds}s")
    started = time.monotonic()
    target(fleet)
    agent = fleet.agent("n1", "eu")
    wait_until(lambda: sizes(agent) == [2], seconds - 5, "the hook runs")
    fleet.issue("member/1")
    fleet.issue("agent/eu/n1")
    for process in (agent, fleet.any()):
        wait_until(
            lambda p=process: "new credentials" in p.log_text(),
            20,
            f"{process.name} reloads its certificate",
        )
    time.sleep(max(0, started + seconds + 3 - time.monotonic()))
    wait_in_sync(agent)
    assert fleet.regent("target", "override", WEB, "--replicas", "4", "--note", "x").code == OK
    wait_until(lambda: sizes(agent)[-1] == 4, 30, "the hook runs again")
