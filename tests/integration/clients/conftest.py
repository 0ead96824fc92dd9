"""The fixture `caller`, which harness/callers.py describes."""
import contextlib

import pytest
from harness.callers import ClientCaller, ProxyCaller
from harness.client_drivers import LANGUAGES, Dependency
from harness.fleet import free_port


@pytest.fixture(scope="module")
def fleet_and_agent(dev):
    port = free_port()
    agent = dev.agent("n1", "eu", "--grpc-address", f"127.0.0.1:{port}")
    agent.grpc = port
    yield dev, agent
    assert agent.metric('regent_agent_outcomes_total{result="refused"}') == 0


@pytest.fixture
def caller(request, fleet_and_agent):
    with contextlib.ExitStack() as stack, Dependency() as service:
        kind = ClientCaller if request.param in LANGUAGES else ProxyCaller
        yield kind(request.param, fleet_and_agent, service, stack)
