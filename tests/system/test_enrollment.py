"""Tests agent enrollment with a one-time join token, and automatic certificate renewal."""
import json
import os
import time

import pytest
from conftest import running_fleet
from fleet import OK, SLOW, Agent, free_port, run_regent, wait_until


def install_issuer(fleet, validity, *options):
    """Gives each member an intermediate CA, so that it can issue agent certificates."""
    for identifier in fleet.controllers:
        result = run_regent(
            "pki", "issuer", os.path.join(fleet.home, "authority"),
            os.path.join(fleet.home, f"authority-member-{identifier}"), "--valid",
            validity, *options)
        assert result.code == OK, result


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(1, validity="1d") as instance:
        yield instance


def token(fleet, agent, *options):
    result = fleet.regent("agent", "token", agent, *options)
    assert result.code == OK, result
    return result.out.strip()


def start(fleet, identifier, *options, folder=None):
    """Starts an agent that has no certificate."""
    endpoints = [",".join(c.urls) for c in fleet.controllers.values()]
    agent = Agent(fleet.home, identifier, "eu", endpoints, options)
    if folder is not None:
        agent.argv[agent.argv.index("--data-dir") + 1] = folder
    fleet.agents[folder or identifier] = agent
    return agent.start()


def wait_in_sync(agent):
    wait_until(lambda: agent.feed().get("enrolled") and
               agent.feed().get("in_sync"), 30, lambda: agent.log_text()[-2000:])


def assert_refused(agent, message):
    wait_until(lambda: not agent.is_running(), 20, "the agent exits")
    assert message in agent.log_text(), agent.log_text()


def test_join_token_enrolls_exactly_one_agent(fleet, tmp_path):
    result = fleet.regent("agent", "token", "eu/n1")
    assert result.code != OK and "regent pki issuer" in result.err
    install_issuer(fleet, "1d")
    secret = token(fleet, "eu/n1", "--for", "10m", "--note", "new node")
    assert secret.startswith("http://127.0.0.1:")
    agent = start(fleet, "n1", "--join-token", secret)
    wait_in_sync(agent)
    # An enrolled agent restarts without the token.
    agent.stop()
    agent.argv = agent.argv[:-2]
    wait_in_sync(agent.start())
    # The token works neither a second time nor for another agent ID.
    assert_refused(start(fleet, "n1", "--join-token", secret, folder=str(tmp_path / "b")),
                   "the token was already used")
    assert_refused(start(fleet, "n2", "--join-token", secret), "unknown join token")
    assert_refused(start(fleet, "n3", "--join-token", "http://127.0.0.1:1#12"),
                   "invalid token")
    rows = fleet.regent_json("audit", "list")
    assert {"put_token", "use_token"} <= {row["command"] for row in rows}
    text = json.dumps(rows)
    assert "new node" in text and secret.split("#")[1][:32] not in text


def test_agent_renews_its_certificate(make_fleet):
    """The agent enrolls over TLS, as it would from another machine."""
    fleet = make_fleet(1, "--http-address", f"0.0.0.0:{free_port()}",
                       validity="1d")
    install_issuer(fleet, f"{int(60 * SLOW)}s")
    secret = token(fleet, "eu/n1")
    assert secret.startswith("https://127.0.0.1:")
    agent = start(fleet, "n1", "--join-token", secret)
    wait_in_sync(agent)
    end = agent.metric("regent_certificate_end_time_seconds")
    assert end < time.time() + 61 * SLOW
    install_issuer(fleet, "1d")
    wait_until(lambda: agent.metric("regent_certificate_end_time_seconds") >
               end + 3600, 60, lambda: agent.log_text()[-2000:])
    wait_in_sync(agent)
