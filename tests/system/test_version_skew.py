"""Tests what a daemon does with the additions of a later version: unknown fields, messages and
values. regentd-next and regent-agent-next add the first two to all that they send.
"""
import json

import pytest
from harness import wire
from harness.agent_client import Client
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, SLOW, program, wait_until
from harness.message_proxy import MessageProxy

TARGET = "eu/shop/deployment/web"


@pytest.fixture(scope="module")
def dev():
    with running_fleet(1, "--scaling-interval", "1s") as fleet:
        yield fleet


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
        fleet.make_leader(leader)
        for name, agent in agents.items():
            fleet.regent_json("target", "override", f"{TARGET}-{name}", "--replicas", str(replicas))
        for name, agent in agents.items():
            wait_until(lambda a=agent, n=replicas: n in desired_counts(a), 30, f"{name} scales")
    old.wait_metric('regent_reports_total{result="accepted"}', lambda n: n >= 5)
    assert not old.metric('regent_reports_total{result="refused"}')
    assert "invalid" not in "".join(process.log_text() for process in fleet.processes())


def start_behind(fleet, proxy, name):
    """Starts the agent `name` in the region of that name, with a workload of 2 replicas."""
    agent = fleet.agent(name, name, start=False)
    agent.argv[agent.argv.index("--controllers") + 1] = proxy.address
    agent.observe(2)
    return agent.start()


def problems(fleet, agent):
    """Returns the problems of an agent as one text."""
    found = fleet.regent("status", "--json").json()["problems"]
    return json.dumps([problem for problem in found if problem.get("agent") == agent.id])


def test_unknown_value_makes_one_object_passive_until_it_is_gone(dev):
    web, api = "values/shop/deployment/web", "values/shop/deployment/api"
    pay, mail = "values/shop/circuit/pay", "values/shop/circuit/mail"
    later = {web, pay}

    def edit(fields):
        for name in "gzip", "digest", "digest_revision":  # They would hide or undo the edit.
            fields.pop(name, None)
        for change in fields.get("changes", []):
            if change["key"] == web and web in later:
                change["value"]["spec"]["mode"] = "suggest"
            if change["key"] == pay and pay in later:
                change["value"]["state"] = "draining"

    def scaled(key):
        return [call["desired"] for call in agent.hook_calls() if call["target"] == key]

    for key in web, api:
        put(dev, "target", key, min=1, max=50, actuator={"agent": "values"})
    for key in pay, mail:
        put(dev, "circuit", key, service="shop")
        dev.regent_json("circuit", "override", key, "open")
    with MessageProxy(dev.any().agent_port, edit) as proxy:
        agent = start_behind(dev, proxy, "values")
        for key in web, api:
            dev.regent_json("target", "override", key, "--replicas", "7")
        wait_until(lambda: 7 in scaled(api), 30, "the other target is scaled")
        assert agent.circuit("pay")["allow"] and not agent.circuit("mail")["allow"]
        for key, field in (web, "spec.mode"), (pay, "state"):
            agent.wait_log(f"key={key} error=")
            wait_until(
                lambda k=key, f=field: k in (text := problems(dev, agent)) and f"{f} has" in text,
                30,
                f"status names {key}",
            )
        assert scaled(web) == []

        later.clear()
        dev.regent_json("target", "override", web, "--replicas", "8")
        dev.regent_json("circuit", "override", pay, "open", "--note", "again")
        wait_until(lambda: 8 in scaled(web), 30, "the target is scaled")
        wait_until(lambda: not agent.circuit("pay")["allow"], 30, "the circuit opens")
        wait_until(lambda: "unknown value" not in problems(dev, agent), 30, "the problems end")
        agent.stop()


@pytest.mark.parametrize(
    "kind, field", [("lease", "hook_ms"), ("leased", "code"), ("report", "seq")]
)
def test_status_shows_a_message_that_is_refused(dev, kind, field):
    def edit(fields):
        if fields["t"] == kind:
            del fields[field]

    with MessageProxy(dev.any().agent_port, edit) as proxy:
        put(dev, "target", f"{kind}/shop/deployment/web", min=1, max=5, actuator={"agent": kind})
        agent = start_behind(dev, proxy, kind)
        wait_until(lambda: field in problems(dev, agent), 30, "status names the field")
        agent.stop()


def test_unknown_request_of_an_agent_gets_an_error(dev):
    with Client(dev.any().agent_port, "/rpc") as client:
        for _ in range(2):  # The connection stays open.
            assert client.request("later", agent="a")[0]["code"] == "VERSION"


def test_check_in_is_answered_whatever_a_later_version_adds(dev):
    check_in = wire.message("check_in", agent="a", region="long", later="x" * 5000)
    with Client(dev.any().agent_port, "/report") as client:
        for message in check_in, wire.message("later") + check_in:
            assert wire.decode(client.exchange(message))[0]["t"] == "checked_in"


def test_admin_session_survives_what_a_later_client_sends(dev):
    with wire.Admin(dev.any().socket, hello=False, seconds=20 * SLOW) as session:
        session.send("hello", protocol=wire.PROTOCOL, program="test", later=1)
        assert session.receive()["t"] == "welcome"
        session.send("later")  # Without an id, it is a notification.
        session.send("later", id=7)
        session.send("request", id=8, cmd="status", later=1)
        responses = session.receive(), session.receive()
        assert [(r["id"], r["code"]) for r in responses] == [(7, "VERSION"), (8, "INVAL")]
        assert session.request("status")["code"] == "OK"
