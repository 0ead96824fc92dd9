"""Tests the dashboard API and its server-sent events on real controllers."""
import http.client
import itertools
import json

import pytest
from harness.fixtures import running_fleet
from harness.fleet import SLOW, STABLE_ELECTION, http_get, make_bundle, wait_until

BASE = "/v1/regent/"
WEB, PAY, FAR = ("eu/shop/deployment/web", "eu/shop/circuit/pay", "us/mail/deployment/far")


def api_get(controller, path):
    status, text = http_get(controller.http, BASE + path)
    assert status == 200, (path, status, text)
    return json.loads(text)


class Events:
    """An open stream of server-sent events."""

    def __init__(self, controller, **headers):
        self.connection = http.client.HTTPConnection(
            "127.0.0.1", controller.http, timeout=30 * SLOW
        )
        self.connection.request(
            "GET",
            BASE + "events",
            headers={name.replace("_", "-"): value for name, value in headers.items()},
        )
        self.response = self.connection.getresponse()
        self.status = self.response.status

    def next(self, name, predicate=lambda data: True):
        """Returns (id, data) of the next event called `name` that satisfies `predicate`."""
        fields = {}
        while True:
            line = self.response.readline().decode()
            assert line, "the stream ended"
            if line == "\n":
                if fields.get("event") == name and predicate(data := json.loads(fields["data"])):
                    return fields["id"], data
                fields = {}
            elif not line.startswith(":"):
                field, value = line.rstrip("\n").split(": ", 1)
                fields[field] = value

    def close(self):
        self.response.close()
        self.connection.close()


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running_fleet(
        3, *STABLE_ELECTION, "--anonymous-data-api", "--scaling-interval", "1s"
    ) as started:
        bundle = make_bundle(str(tmp_path_factory.mktemp("bundle")))
        for region in ("eu", "us"):
            started.regent_json("bundle", "push", bundle, "--region", region, "--note", "first")
        for key in (WEB, FAR):
            started.regent_json("target", "put", key, "-", stdin="min: 2\nmax: 9\nreplicas: 2\n")
        started.regent_json("circuit", "put", PAY, "-", stdin="service: pay\n")
        wait_until(
            lambda: len(api_get(started.leader(), "objects")["objects"]) == 3,
            30,
            "all objects are evaluated",
        )
        for c, key in itertools.product(started.controllers.values(), (WEB, PAY)):
            wait_until(
                lambda: c.regent("decisions", "--all", "--target", key, "--json").out,
                30,
                f"{c.name} has recorded a decision for {key}",
            )
        yield started


def test_every_member_serves_dashboard_api(fleet):
    leader = fleet.leader().id
    for c in fleet.controllers.values():
        overview = api_get(c, "overview")
        assert overview["leader"] == leader
        assert [group["name"] for group in overview["groups"]] == ["eu/shop", "us/mail"]
        assert "us policy pushed" in [annotation["label"] for annotation in overview["annotations"]]
        first = api_get(c, "objects?limit=1")
        rest = api_get(c, "objects?after=" + first["next"])
        assert len(first["objects"] + rest["objects"]) == 3
        assert "next" not in rest
        history = api_get(c, f"history/{WEB}?points=9")
        assert history["steps"][-1][2] == 2 and history["limits"]["max"] == 9
        assert api_get(c, "explain/" + WEB)["object"]["key"] == WEB
        assert api_get(c, "bundles")["eu"]["versions"][0]["note"] == "first"
        assert "package scaling" in api_get(c, "bundles/eu/1")["scaling/scaling.rego"]
        cluster = api_get(c, "cluster")
        assert len(cluster["members"]) == 3
        assert api_get(c, "agents")["count"] == 0
        assert api_get(c, "whoami") == {"can_write": False, "roles": {"*": "viewer"}}


def test_row_has_the_bounds_the_utilization_and_the_cause_of_the_last_change(make_fleet):
    fleet = make_fleet(1, "--scaling-interval", "1s")
    spec = "{min: 2, max: 9, replicas: 2, metrics: [{name: jobs, per_replica: 10}]}"
    fleet.regent_json("target", "put", WEB, "-", stdin=spec)
    agent = fleet.agent("node-1", "eu")

    def scaled_row():
        agent.post("/v1/signals", {"target": "web", "gauges": {"jobs": 45}})
        rows = api_get(fleet.any(), "objects")["objects"]
        return rows and rows[0].get("utilization") == {"share": 0.9, "of": "goal"} and rows[0]

    row = wait_until(scaled_row, 60, "45 jobs use 90% of five replicas")
    assert (row["min"], row["max"], row["decided"][2]) == (2, 9, 5)
    assert "jobs is 45" in row["reason"]


def test_graph_follows_the_specs(make_fleet):
    fleet = make_fleet(1, "--scaling-interval", "1s")
    cart, stock = "eu/shop/deployment/cart", "eu/depot/deployment/stock"

    def put(key, **fields):
        spec = {"min": 2, "max": 9, "replicas": 2, **fields}
        fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))

    def states():
        edges = api_get(fleet.any(), "graph?group=eu/shop")["edges"]
        return {edge["callee"]: edge["state"] for edge in edges}

    put(cart)
    put(stock)
    put(WEB, depends_on=[cart, stock])
    wait_until(lambda: states() == {cart: "active", stock: "unresolved"}, 40, states)
    put(stock, caller_namespaces=["shop"])
    wait_until(lambda: states() == {cart: "active", stock: "active"}, 40, states)
    nodes = api_get(fleet.any(), "graph?group=eu/shop")["nodes"]
    assert {node["key"]: node["desired"] for node in nodes} == {WEB: 2, cart: 2, stock: 2}
    groups = api_get(fleet.any(), "overview")["groups"]
    assert [group["name"] for group in groups if group.get("has_graph")] == ["eu/shop"]


def test_missing_metrics_are_explained_without_the_built_in_policy(make_fleet):
    leader = make_fleet(1, "--anonymous-data-api", "--scaling-interval", "1s").leader()
    leader.regent_json(
        "target",
        "put",
        WEB,
        "-",
        stdin=(
            "{min: 2, max: 9, replicas: 2, slo: {p99_latency: 500ms},"
            " metrics: [{name: jobs, per_replica: 5}]}"
        ),
    )
    (row,) = wait_until(
        lambda: api_get(leader, "objects")["objects"], 30, "the target is evaluated"
    )
    assert (row["current"], row["goals"], row["thresholds"]) == (
        {},
        ["jobs"],
        {"p99_latency_ms": 500},
    )
    explained = api_get(leader, "explain/" + WEB)
    assert "jobs is missing" in explained["now"]["missing_metrics"]
    text = leader.regent("explain", "target", WEB, "-v").out
    assert "too few metrics" in text and "<built-in>" not in text + json.dumps(explained), text


def test_explain_returns_decision_at_given_time(fleet):
    leader = fleet.leader()
    decided = api_get(leader, "explain/" + PAY)["decision"]["time"] // 10**9
    for at in decided, 2**63 - 1:
        expected = api_get(leader, f"explain/{PAY}?at={at}")
        assert expected["decision"]["key"] == PAY and "now" not in expected
    status, text = http_get(leader.http, f"{BASE}explain/{PAY}?at=9")
    assert status == 404 and "no decision from that time" in text


def test_action_without_csrf_header_is_rejected(fleet):
    status, text = http_get(
        fleet.any().http,
        BASE + "actions/target/override",
        "POST",
        json.dumps({"key": WEB, "note": "x"}),
    )
    assert status == 403 and "Regent-Action" in text


def test_event_stream_resumes_from_last_event_id(fleet):
    """Resuming with Last-Event-ID works on the leader and on a follower."""
    for c in (fleet.leader(), fleet.followers()[0]):
        events = Events(c)
        event_id, overview = events.next("overview")
        assert overview["groups"]
        c.regent_json("target", "override", WEB, "--note", "for a test")
        assert events.next("audit")[1]["note"] == "for a test"
        events.next(
            "overview",
            lambda overview: "override" in [alert["status"] for alert in overview["alerts"]],
        )
        events.close()
        c.regent_json("target", "release", WEB)
        events = Events(c, Last_Event_ID=event_id)
        events.next(
            "overview",
            lambda overview: "override" not in [alert["status"] for alert in overview["alerts"]],
        )
        events.close()


def test_event_streams_are_limited(fleet):
    c = fleet.any()

    def try_open():
        stream = Events(c)
        if stream.status == 200:
            return stream
        stream.close()
        return None

    # The controller may not have noticed yet that the streams of earlier tests are closed.
    events = [wait_until(try_open, 40, "a slot is free") for _ in range(16)]
    extra = Events(c)
    assert extra.status == 503 and extra.response.headers["Retry-After"]
    extra.close()
    for stream in events:
        assert stream.next("overview")[1]["groups"]
        stream.close()
    wait_until(try_open, 40, "closed streams free their slots").close()
