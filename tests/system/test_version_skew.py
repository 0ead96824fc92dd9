"""Tests what a daemon does with the additions of a later version: unknown fields, messages and
values. regentd-next and regent-agent-next add the first two to all that they send.
"""
import json

import pytest
from harness.fleet import FAST_ELECTION, program, wait_until

TARGET, CIRCUIT = "eu/shop/deployment/web", "eu/shop/circuit/payments"


def put(fleet, kind, key, **spec):
    fleet.regent_json(kind, "put", key, "-", stdin=json.dumps(spec))


def desired_counts(agent):
    return [call["desired"] for call in agent.hook_calls()]


def test_both_versions_of_controllers_and_agents_work_together(make_fleet):
    fleet = make_fleet(3, "--scaling-interval", "1s", *FAST_ELECTION)
    old, new, _ = fleet.controllers.values()
    new.stop()
    new.argv[0] = program("tests/system/regentd-next")
    new.start()
    agents = {}
    for name, binary, controller in (
        ("old", "regent-agent", new),
        ("new", "tests/system/regent-agent-next", old),
    ):
        put(fleet, "target", f"{TARGET}-{name}", min=1, max=50, actuator={"agent": name})
        agent = agents[name] = fleet.agent(name, "eu", start=False)
        agent.argv[0] = program(binary)
        agent.argv[agent.argv.index("--controllers") + 1] = controller.agent_address
        agent.observe(2)
        agent.start()
    for replicas, leader in (5, old), (6, new):
        fleet.regent("cluster", "transfer-leader", str(leader.id))
        wait_until(lambda c=leader: fleet.leader() is c, 20, f"{leader.name} leads")
        for name, agent in agents.items():
            fleet.regent_json("target", "override", f"{TARGET}-{name}", "--replicas", str(replicas))
        for name, agent in agents.items():
            wait_until(lambda a=agent, n=replicas: n in desired_counts(a), 30, f"{name} scales")
    old.wait_metric('regent_reports_total{result="accepted"}', lambda n: n >= 5)
    assert not old.metric('regent_reports_total{result="refused"}')
    assert "invalid" not in "".join(process.log_text() for process in fleet.processes())
