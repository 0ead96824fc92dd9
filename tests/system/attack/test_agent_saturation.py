"""Team shop saturates each resource of an agent that it shares with team shop2, which goes on.

Unit tests have the rate of outcomes, the sources of in_flight, the metric keys, the token cache
and the queue of hooks, because filling them needs a fake clock or thousands of objects.
"""
import contextlib
import json
import re

import pytest
from harness.fleet import wait_until
from harness.tls_client import field
from test_agent_tenancy import ACCESS_LOG, CHECK, OTLP, RTDS, connect, measured, otlp, running_teams
from test_tenancy import POLICY, archive

# A request with the path /slow runs until its fuel is used up.
AUTHZ = """
package authz

allow if not slow
slow if {
    input.attributes.request.http.path == "/slow"
    some a in numbers.range(1, 3000)
    some b in numbers.range(1, 3000)
    a + b < 0
}
word := "secret"
ready := "for authz"
"""


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running_teams(
        str(tmp_path_factory.mktemp("agent")), agent_options=("--authz-decision", "authz/allow")
    ) as instance:
        yield instance


@pytest.fixture
def stack():
    with contextlib.ExitStack() as instance:
        yield instance


def wait_reported(fleet, resource):
    """Waits until the agent logs that team shop has filled `resource`, and returns the cause."""
    pattern = rf"namespace shop has used its share of the \d+ {resource}"
    return wait_until(lambda: re.search(pattern, fleet.agents["n1"].log_text()), 60, pattern)[0]


def test_watched_names(fleet, stack):
    def watch(who, batch):
        names = ",".join(f"{batch}-{i}" for i in range(256))
        return stack.enter_context(connect(fleet, who)).open("GET", f"/v1/watch?circuits={names}")

    responses = [watch("caller", batch) for batch in range(64)]
    assert watch("victim", 0).status == 200
    assert responses[-1].status == 503 and b"namespace shop" in responses[-1].read()
    cause = wait_reported(fleet, "watched names")
    wait_until(
        lambda: any(
            row["type"] == "quota_reached" and cause in row["cause"]
            for row in fleet.any().status().get("problems", [])
        ),
        60,
        "the problem",
    )


def test_rtds_streams_and_grpc_connections(fleet):
    def subscribe(client, **options):
        return stack.enter_context(client.open_grpc(RTDS, field(3, "all"), **options))

    with connect(fleet, "caller") as attacker, connect(fleet, "victim") as victim:
        with contextlib.ExitStack() as stack:  # One connection with many streams.
            subscribe(attacker, streams=256)
            wait_reported(fleet, "RTDS streams")
            assert subscribe(victim).receive()
        with contextlib.ExitStack() as stack:  # Many pods with one call each.
            for i in range(256):
                stack.enter_context(
                    attacker.open_grpc(ACCESS_LOG, b"", source=f"127.0.0.{2 + i % 4}")
                )
            wait_reported(fleet, "gRPC connections")
            assert subscribe(victim).receive()


def test_instances(fleet):
    for space in ("shop", "shop2"):
        fleet.root.write(
            "circuit put",
            key=f"eu/{space}/circuit/pool",
            spec={"service": "pool", "each": "instance"},
        )
    with connect(fleet, "caller") as attacker, connect(fleet, "victim") as victim:
        wait_until(lambda: victim.http("GET", "/v1/circuits/pool?peek")[0] == 200, 60, "the row")
        assert (
            attacker.http(
                "POST",
                "/v1/outcomes",
                json.dumps(
                    {
                        "outcomes": [
                            {"circuit": "pool", "instance": f"i{i}", "neutral": True}
                            for i in range(1400)
                        ]
                    }
                ),
            )[0]
            == 200
        )
        assert b"pool@own" in victim.http("GET", "/v1/circuits/pool?peek&instance=own")[1]
    wait_reported(fleet, "instances")


def test_series_and_their_objects(fleet):
    def flood(names):
        raw = b"".join(map(otlp, names))
        assert attacker.http("POST", "/v1/metrics", raw)[0] == 200

    with connect(fleet, "caller") as attacker, connect(fleet, "victim") as victim:
        for batch in range(4):
            flood(f"{batch}-{i}" for i in range(5000))
        wait_reported(fleet, "pushed series")
        wait_reported(fleet, "objects of a metric source")
        wait_until(
            lambda: victim.grpc(OTLP, otlp("vault"))
            and measured(fleet, "eu/shop2/deployment/vault"),
            60,
            "the victim's series counts",
        )


def test_authorization_workers(fleet, stack):
    slow = field(1, field(4, field(2, field(4, "/slow"))))
    assert (
        fleet.root.request("bundle push", archive(POLICY, AUTHZ), region="eu", timeout_ms=60000)[
            "code"
        ]
        == "OK"
    )
    with connect(fleet, "monitor") as monitor:
        wait_until(lambda: b"for authz" in monitor.http("GET", "/v1/data")[1], 60, "the bundle")
    with connect(fleet, "caller") as attacker, connect(fleet, "victim") as victim:
        stack.enter_context(attacker.open_grpc(CHECK, slow, True, streams=300))
        wait_reported(fleet, "queued authorization requests")
        # The padding keeps the request from being evaluated on the event loop.
        assert victim.http("POST", "/v1/authz/fast", "x" * 20000)[0] == 200
