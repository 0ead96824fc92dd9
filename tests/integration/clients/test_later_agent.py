"""Runs every client library against an agent of a later version."""
import pytest
from harness.client_drivers import LANGUAGES, Dependency, Driver, ScriptedAgent, build_driver
from harness.fleet import wait_until

LATER = {"later": {"state": "open", "admit": 0, "list": [1.5, None, {"circuits": {}}]}}
OPEN = {"state": "open", "admit": 0}
RETRIES = {"max": 2, "backoff_ms": 1, "max_backoff_ms": 1, "on": ["later", "gateway_error"]}


@pytest.fixture
def agent():
    with ScriptedAgent({}) as server:
        yield server


@pytest.fixture
def service():
    with Dependency() as server:
        yield server


@pytest.fixture(params=LANGUAGES)
def client(request, agent, tmp_path):
    path = build_driver(request.param)
    with Driver(path, f"{tmp_path}/driver.log", {"REGENT_AGENT_URL": agent.url}) as driver:
        yield driver


def wait_lines(agent):
    """Waits until the agent has sent two more snapshots."""
    end = agent.lines + 2
    wait_until(lambda: agent.lines >= end, 60, "more snapshots")


def test_unknown_fields_and_notifications_are_ignored(agent, client, service):
    settings = {
        "retries": {**RETRIES, **LATER},
        "retry_budget": {"ratio": 1, "min_per_second": 1000, **LATER},
        **LATER,
    }
    breaker = {"failures": 5, "wait_ms": 250, "max_wait_ms": 5000, **LATER}
    agent.extra, agent.notification = LATER, {"event": "later", **LATER}
    agent.circuits.update(
        stopped={**OPEN, **LATER}, retried={"settings": settings, "breaker": breaker, **LATER}
    )
    client.wait_state("stopped", "open")
    client.wait_state("retried", "closed")
    wait_lines(agent)
    assert client.call("stopped", service.url(200), count=3) == ["open"] * 3
    assert client.call("retried", service.url(503, 503, 200)) == [200]
    assert client.request("state", circuit="stopped")["events"] in ([], ["open"])
    assert "cannot watch" not in client.log_text() and "unknown" not in client.log_text()


def test_unknown_value_affects_only_its_circuit_and_is_logged_once(agent, client, service):
    agent.circuits.update(odd=OPEN)
    client.wait_state("odd", "open")
    client.wait_state("stopped", "closed")
    agent.circuits.update(
        odd={"state": "draining", "admit": 0, "limit": 1},
        tuned={"settings": {"timeout_ms": "adaptive"}},
        stopped=OPEN,
    )
    assert client.call("tuned", service.url(200)) == [200]
    client.wait_state("stopped", "open")
    wait_lines(agent)
    assert client.call("odd", service.url(200), count=3, concurrency=3) == [200] * 3
    assert {"state": "closed", "source": "local"}.items() <= client.request(
        "state", circuit="odd"
    ).items()
    assert client.log_text().count("draining") == 1 and "cannot watch" not in client.log_text()

    agent.circuits.update(odd=OPEN)
    client.wait_state("odd", "open")
