"""Agents enrol with a one-time token, and renew what they got by themselves."""
import json
import os
import time

import pytest
from conftest import running
from fleet import OK, SLOW, Agent, free_port, run_regent, until


def issuer(fleet, valid, *options):
    """The fleet's members can issue certificates to agents."""
    for ident in fleet.controllers:
        answer = run_regent(
            "pki", "issuer", os.path.join(fleet.home, "authority"),
            os.path.join(fleet.home, f"authority-member-{ident}"), "--valid",
            valid, *options)
        assert answer.code == OK, answer


@pytest.fixture(scope="module")
def fleet():
    with running(1, valid="1d") as it:
        yield it


def token(fleet, agent, *options):
    answer = fleet.regent("agent", "token", agent, *options)
    assert answer.code == OK, answer
    return answer.out.strip()


def start(fleet, ident, *options, folder=None):
    """An agent without a certificate."""
    places = [",".join(c.urls) for c in fleet.controllers.values()]
    agent = Agent(fleet.home, ident, "eu", places, options)
    if folder is not None:
        agent.words[agent.words.index("--data-dir") + 1] = folder
    fleet.agents[folder or ident] = agent
    return agent.start()


def in_sync(agent):
    until(lambda: agent.feed().get("enrolled") and
          agent.feed().get("in_sync"), 30, lambda: agent.text()[-2000:])


def refused(agent, why):
    until(lambda: not agent.runs(), 20, "it ends")
    assert why in agent.text(), agent.text()


def test_a_token_makes_one_agent(fleet, tmp_path):
    answer = fleet.regent("agent", "token", "eu/n1")
    assert answer.code != OK and "regent pki issuer" in answer.err
    issuer(fleet, "1d")
    secret = token(fleet, "eu/n1", "--for", "10m", "--note", "new node")
    assert secret.startswith("http://127.0.0.1:")
    agent = start(fleet, "n1", "--join-token", secret)
    in_sync(agent)
    # It starts with what it has, without a token as well as with one.
    agent.stop()
    agent.words = agent.words[:-2]
    in_sync(agent.start())
    # Another machine comes too late, and with another name even earlier.
    refused(start(fleet, "n1", "--join-token", secret, folder=str(tmp_path / "b")),
            "the token was already used")
    refused(start(fleet, "n2", "--join-token", secret), "unknown join token")
    refused(start(fleet, "n3", "--join-token", "http://127.0.0.1:1#12"),
            "invalid token")
    rows = fleet.ask_json("audit", "list")
    assert {"put_token", "use_token"} <= {row["command"] for row in rows}
    text = json.dumps(rows)
    assert "new node" in text and secret.split("#")[1][:32] not in text


def test_certificates_are_renewed_by_the_agent(make_fleet):
    """It enrols as from another machine, over TLS."""
    fleet = make_fleet(1, "--http-address", f"0.0.0.0:{free_port()}",
                       valid="1d")
    issuer(fleet, f"{int(60 * SLOW)}s")
    secret = token(fleet, "eu/n1")
    assert secret.startswith("https://127.0.0.1:")
    agent = start(fleet, "n1", "--join-token", secret)
    in_sync(agent)
    end = agent.metric("regent_certificate_end_time_seconds")
    assert end < time.time() + 61 * SLOW
    issuer(fleet, "1d")
    until(lambda: agent.metric("regent_certificate_end_time_seconds") >
          end + 3600, 60, lambda: agent.text()[-2000:])
    in_sync(agent)
