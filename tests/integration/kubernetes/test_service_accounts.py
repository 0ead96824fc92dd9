"""Tests service account tokens as credentials for an agent, against a real API server."""
import json
import signal
import types

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, free_port, wait_until
from harness.tls_client import TlsClient, field

CONTROLLERS = ""
REVIEW = [
    {"apiGroups": ["authentication.k8s.io"], "resources": ["tokenreviews"], "verbs": ["create"]}
]
RTDS = "/envoy.service.runtime.v3.RuntimeDiscoveryService/StreamRuntime"
CHECK = "/envoy.service.auth.v3.Authorization/Check"


@pytest.fixture(scope="module")
def rig(plane):
    """Two namespaces, each with an open circuit "pay" and an open circuit named after itself."""

    def token(namespace, account="app", audience="regent"):
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts"
        plane.request("POST", path, {"metadata": {"name": account}})
        return plane.call("POST", f"{path}/{account}/token", {"spec": {"audiences": [audience]}})[
            "status"
        ]["token"]

    ports, spaces = (free_port(), free_port()), (plane.namespace(), plane.namespace())
    # The agent only reviews tokens, so it runs without --kubernetes.
    flags = [
        flag
        for flag in plane.agent_flags(plane.service_account(spaces[0], REVIEW)[0])
        if flag != "--kubernetes"
    ]
    with running_fleet(1, *FAST_ELECTION, validity="1d") as fleet:
        for key in (f"eu/{space}/circuit/{name}" for space in spaces for name in ("pay", space)):
            fleet.regent_json("circuit", "put", key, "-", stdin="service: pay")
            fleet.regent_json("circuit", "override", key, "open")
        agent = fleet.agent(
            "n1",
            "eu",
            *flags,
            "--kubernetes-audience",
            "regent",
            "--http-address",
            f"[::ffff:127.0.0.1]:{ports[0]}",
            "--grpc-address",
            f"[::ffff:127.0.0.1]:{ports[1]}",
            hook=(),
        )
        agent.wait_log("started regent-agent")
        with TlsClient(*ports) as client:
            wait_until(lambda: client.http("GET", "/health")[0] == 200, 30, "the agent is ready")
        yield types.SimpleNamespace(
            plane=plane,
            spaces=spaces,
            token=token,
            agent=agent,
            client=lambda token: TlsClient(*ports, token),
        )
        agent.stop()


def get(rig, token, path="/v1/circuits/pay"):
    with rig.client(token) as client:
        return client.http("GET", path)


def test_first_request_acts_in_the_accounts_namespace_only(rig):
    for own, other in (rig.spaces, rig.spaces[::-1]):
        token = rig.token(own)
        assert f"eu/{own}/circuit/pay".encode() in get(rig, token)[1]
        assert get(rig, token, f"/v1/circuits/eu/{other}/circuit/pay")[0] == 404
        assert other.encode() not in get(rig, token, "/v1/circuits")[1]
        assert get(rig, token, "/v1/data")[0] == 403
        with rig.client(rig.token(own, "reporter")) as client:
            status, raw = client.http(
                "POST",
                "/v1/outcomes",
                json.dumps(
                    {"outcomes": [{"circuit": name, "ok": True} for name in (own, other, other)]}
                ),
            )
            assert status == 200 and b'"dropped":2' in raw
        # Each token is new, so the call's message arrives while it waits for the review.
        status, raw = rig.client(rig.token(own, "stream")).grpc(RTDS, field(3, "all"))
        assert status == 0 and own.encode() in raw and other.encode() not in raw
        status, raw = rig.client(rig.token(own, "unary")).grpc(
            CHECK, field(1, field(10, field(1, "circuit"), field(2, "pay")))
        )
        assert status == 0 and f"eu/{own}/circuit/pay".encode() in raw


def test_other_tokens_are_refused(rig):
    own, other = rig.spaces
    deleted = rig.token(own, "deleted")
    rig.plane.delete(f"/api/v1/namespaces/{own}/serviceaccounts/deleted")
    forged = rig.token(other).rsplit(".", 1)[0] + "." + rig.token(own).rsplit(".", 1)[1]
    for token in (
        None,
        rig.plane.token,
        rig.plane.service_account_token(own, "agent"),
        rig.token(own, audience="other"),
        forged,
    ):
        assert get(rig, token)[0] == 401
    assert rig.client(forged + "A").grpc(RTDS, field(3, "all"))[0] == 16
    # The API server learns of the deletion through a watch. Until then it accepts the token.
    wait_until(
        lambda: not rig.plane.call(
            "POST",
            "/apis/authentication.k8s.io/v1/tokenreviews",
            {"spec": {"token": deleted, "audiences": ["regent"]}},
        )["status"].get("authenticated"),
        30,
        "the API server refuses the token",
    )
    assert get(rig, deleted)[0] == 401


def test_known_token_works_while_the_api_server_hangs(rig):
    known, new = rig.token(rig.spaces[0], "known"), rig.token(rig.spaces[0], "new")
    assert get(rig, known)[0] == 200
    server = rig.plane.processes["apiserver"]
    server.send(signal.SIGSTOP)
    try:
        assert get(rig, new)[0] == 503
        assert get(rig, known)[0] == 200
    finally:
        server.send(signal.SIGCONT)
    rig.agent.wait_log("cannot review a service account token")
    assert known not in rig.agent.log_text() and new not in rig.agent.log_text()
