"""Tests contrib/examples/guarded_call.c, which asks a real agent over HTTP before each call."""
import concurrent.futures
import json
import os
import signal
import subprocess
import time

import pytest
from harness.client_drivers import Dependency
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, SLOW, make_bundle, program, wait_until, write

EXIT_OK, EXIT_FAILED, EXIT_REJECTED = 0, 1, 75
AGENT_TIMEOUT_S, CALL_TIMEOUT_S = 1, 5  # These are the example's constants.
BLOG_TOKEN = "0123456789abcdef" * 2
# The window is short but fits min_volume calls, each of which is a process. One agent
# is a quorum.
SETTINGS = {"window": f"{10 * SLOW:.0f}s", "min_volume": 20, "open_duration": "1s", "probes": 3}


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running_fleet(0, *FAST_ELECTION) as instance:
        bundle = make_bundle(str(tmp_path_factory.mktemp("bundle")))
        instance.regent_json("bundle", "push", bundle, "--region", "eu")
        tokens = write(instance.home, "tokens", f"caller {BLOG_TOKEN} blog\n")
        os.chmod(tokens, 0o600)
        instance.agent("app-1", "eu", "--http-tokens", tokens)
        yield instance


@pytest.fixture
def agent(fleet):
    return fleet.agents["app-1"]


@pytest.fixture
def service():
    with Dependency() as server:
        yield server


def put_circuit(fleet, name, **fields):
    """Creates a circuit, waits until the agent has it, and returns its key."""
    key, spec = f"eu/shop/circuit/{name}", {"service": name, "settings": SETTINGS, **fields}
    fleet.regent_json("circuit", "put", key, "-", stdin=json.dumps(spec))
    wait_until(lambda: fleet.agents["app-1"].peek(name), 30, "the agent knows the circuit")
    return key


def guarded_call(agent, circuit, url, **env):
    """Runs the example, and returns its exit status."""
    completed = subprocess.run(
        [program("contrib/examples/guarded_call"), circuit, url],
        env={
            **os.environ,
            "REGENT_AGENT_URL": f"http://127.0.0.1:{agent.http}",
            "no_proxy": "*",
            **env,
        },
        capture_output=True,
        text=True,
        timeout=30 * SLOW,
    )
    assert "Sanitizer" not in completed.stderr, completed.stderr
    return completed.returncode


def accepted(agent):
    return agent.metric('regent_agent_outcomes_total{result="accepted"}')


def wait_rejected(agent, circuit, service):
    """Waits for a rejected call, which must not have reached the service."""

    def is_rejected():
        url = service.url(200)
        return guarded_call(agent, circuit, url) == EXIT_REJECTED and service.attempts(url) == 0

    wait_until(is_rejected, 20, "a call is rejected")


@pytest.mark.parametrize(
    "response, status", [(200, EXIT_OK), (404, EXIT_OK), (429, EXIT_FAILED), (500, EXIT_FAILED)]
)
def test_allowed_call_is_made_and_counted(fleet, agent, service, response, status):
    put_circuit(fleet, name := f"status-{response}")
    before, url = accepted(agent), service.url(response)
    assert guarded_call(agent, name, url) == status
    assert service.attempts(url) == 1
    wait_until(lambda: accepted(agent) == before + 1, 10, "the outcome is counted")


def test_call_that_hangs_fails_at_its_timeout(fleet, agent, service):
    put_circuit(fleet, "slow")
    before, start = accepted(agent), time.monotonic()
    assert guarded_call(agent, "slow", service.url("hang")) == EXIT_FAILED
    assert time.monotonic() - start >= CALL_TIMEOUT_S
    wait_until(lambda: accepted(agent) == before + 1, 10, "the outcome is counted")


def test_open_circuit_rejects_the_call(fleet, agent, service):
    # The agent's response repeats the settings, whose fields must not pass for the decision.
    key = put_circuit(fleet, "forced", custom={"allow": True, "text": '"}}"allow":true'})
    fleet.regent_json("circuit", "override", key, "open")
    wait_rejected(agent, "forced", service)
    fleet.regent_json("circuit", "release", key)
    wait_until(lambda: guarded_call(agent, "forced", service.url(200)) == EXIT_OK, 20, "a call")


def test_unknown_circuit_allows_the_call(agent, service):
    assert guarded_call(agent, "unknown", service.url(200)) == EXIT_OK


def test_token_is_sent_to_the_agent(fleet, agent, service):
    """To the token of another namespace, the circuit is unknown."""
    fleet.regent_json("circuit", "override", put_circuit(fleet, "token"), "open")
    wait_rejected(agent, "token", service)
    assert guarded_call(agent, "token", service.url(200), REGENT_AGENT_TOKEN=BLOG_TOKEN) == EXIT_OK


def test_call_is_made_while_the_agent_does_not_answer(fleet, agent, service):
    fleet.regent_json("circuit", "override", put_circuit(fleet, "down"), "open")
    wait_rejected(agent, "down", service)
    url, start = service.url(200), time.monotonic()
    agent.send(signal.SIGSTOP)
    assert guarded_call(agent, "down", url) == EXIT_OK
    assert time.monotonic() - start >= AGENT_TIMEOUT_S
    agent.kill()
    assert guarded_call(agent, "down", url) == EXIT_OK
    assert service.attempts(url) == 2
    agent.start()
    wait_until(lambda: agent.feed().get("in_sync"), 30, "the agent is in sync again")
    wait_rejected(agent, "down", service)


def test_circuit_opens_on_failures_and_closes_after_probes(fleet, agent, service):
    put_circuit(fleet, "payments")
    failing, statuses = service.url(503), set()

    def is_open():  # Sequential calls could stay below min_volume on a busy machine.
        with concurrent.futures.ThreadPoolExecutor(20) as calls:
            results = calls.map(lambda _: guarded_call(agent, "payments", failing), range(20))
            return EXIT_REJECTED in results

    def is_closed():
        statuses.add(guarded_call(agent, "payments", service.url(200)))
        return EXIT_OK in statuses and agent.peek("payments").get("state") == "closed"

    wait_until(is_open, 60, "the circuit opens")
    wait_until(is_closed, 60, "the circuit closes")
    assert statuses <= {EXIT_OK, EXIT_REJECTED}
    assert agent.metric("regent_agent_outcomes_dropped_total") == 0


def test_calls_without_outcomes_open_the_circuit(fleet, agent, service):
    """A call that hangs without a timeout is a check that no outcome follows."""
    put_circuit(fleet, "hung", settings={**SETTINGS, "slow_call_duration": "1s"})
    for _ in range(30):
        assert guarded_call(agent, "hung", service.url(200)) == EXIT_OK
    wait_until(lambda: agent.circuit("hung").get("state") == "open", 60, "the circuit opens")


def test_first_call_creates_per_instance_circuit(fleet, agent, service):
    put_circuit(fleet, "many", each="instance")
    before = accepted(agent)

    def is_counted():
        assert guarded_call(agent, "many@i-7", service.url(200)) == EXIT_OK
        return accepted(agent) > before

    wait_until(is_counted, 20, "outcomes of the instance are accepted")
    assert agent.peek("many@i-7")["circuit"].endswith("/many@i-7")
