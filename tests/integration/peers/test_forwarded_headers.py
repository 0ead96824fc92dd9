"""Tests the headers X-Forwarded-For and X-Forwarded-Proto behind each configuration."""
import re

import pytest
from harness.balancers import CONFIGURATIONS, Balancer, start_agent
from harness.faulty_service import call, run


@pytest.fixture(scope="module")
def agent(dev):
    return start_agent(dev)


@pytest.fixture(scope="module", params=CONFIGURATIONS)
def balancer(request, dev, agent):
    with Balancer(request.param, dev, agent) as result:
        yield result


def forwarded(balancer, name, sent):
    """Sends a line of the header for each value, and returns the lines that a replica gets."""
    headers = [line for value in sent for line in (f"{name}: {value}", f"Not-{name}: other")]
    assert run(call(balancer.http, headers=headers)), balancer.log_text()
    return re.findall(f"(?im)^{name}: (.*)\r", balancer.service.last_head)


@pytest.mark.parametrize(
    "sent",
    [[], ["192.0.2.1"], ["192.0.2.1, 2001:db8::1"], ["192.0.2.1", "192.0.2.2, unknown", "::1"]],
)
def test_address_of_the_client_is_appended_in_one_line(balancer, sent):
    (line,) = forwarded(balancer, "X-Forwarded-For", sent)
    assert re.split(", ?", line) == ", ".join([*sent, "127.0.0.1"]).split(", ")


@pytest.mark.parametrize("sent,expected", [([], "http"), (["https"], "https")])
def test_protocol_is_set_only_if_it_is_absent(balancer, sent, expected):
    assert forwarded(balancer, "X-Forwarded-Proto", sent) == [expected]
