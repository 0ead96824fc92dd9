"""Tests that a peer without a certificate, or with another identity's, cannot impersonate an
agent or a controller, and what the stolen key of an agent or a member allows.
"""
import base64
import contextlib
import hashlib
import json
import re
import socket
import ssl
import struct
import threading
import time

import pytest
from harness import wire
from harness.agent_client import REQUEST_ID, Client, Stream, frame, tls_context, upgrade_request
from harness.fleet import FAST_ELECTION, OK, Fleet, run_regent, wait_until, write

WEB = "eu/shop/deployment/web"
SPEC = {"min": 1, "max": 3}


def target(fleet, actuator=None):
    spec = {"min": 1, "max": 9, "replicas": 2, "actuator": actuator or {"agent": "n1"}}
    fleet.regent_json("target", "put", WEB, "-", stdin=json.dumps(spec))


def sizes(agent):
    return [line["desired"] for line in agent.hook_calls()]


def registered_agents(fleet):
    return {row["agent"] for row in fleet.regent_json("cluster", "agent", "list")}


def report(agent, region="eu", **fields):
    return wire.message(
        "report",
        **{
            "agent": agent,
            "region": region,
            "epoch": 1,
            "seq": 1,
            "time": time.time_ns(),
            "buckets": [],
            **fields,
        },
    )


def raw_request(folder, controller, kind, **fields):
    """Sends one request with the certificate in `folder`. Returns the fields and the body of
    the response.
    """
    with Client(controller.agent_port, "/rpc", folder) as client:
        return client.request(kind, **fields)


# -- Without a trusted certificate --------------------------------------------


@pytest.mark.parametrize("credentials", ["no TLS", "no certificate", "another CA", "expired"])
def test_stranger_gets_no_response_and_has_no_effect(secure, credentials):
    """The stranger sends its messages without waiting for the upgrade."""
    c, tls = secure.any(), None
    target(secure, {"labels": {"role": "scaler"}})
    if credentials == "no certificate":
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    elif credentials == "another CA":
        tls = secure.issue("agent/eu/evil", authority="theirs")
    elif credentials == "expired":
        # Validity is in whole seconds, and `auth cert issue` fails if it has already ended.
        tls = secure.issue("agent/eu/evil", "4s")
        time.sleep(5)
    requests = [
        wire.message(
            "enroll",
            agent="evil",
            region="eu",
            epoch=1,
            program="x",
            labels={"role": "scaler"},
            actuates=["*"],
        ),
        wire.message("lease", agent="evil", timeline=1, hook_ms=3600000, leases=[]),
        wire.message("catch_up", agent="evil", region="eu", timeline=0, revision=0),
    ]
    before = c.metric('regent_reports_total{result="accepted"}')
    for path, messages in (("/rpc", requests), ("/report", [report("evil")]), ("/feed/eu", [])):
        with Client(c.agent_port, tls=tls) as client:
            client.send_raw(
                upgrade_request(path)
                + b"".join(frame(REQUEST_ID + message) for message in messages)
            )
            assert b"HTTP" not in client.read(1000)
    assert "evil" not in registered_agents(secure)
    assert not secure.regent_json("target", "show", WEB).get("lease")
    assert c.metric('regent_reports_total{result="accepted"}') == before


def test_cluster_id_from_the_feed_does_not_admit_to_the_peer_port(secure):
    c, folder = secure.any(), secure.issue("agent/eu/n2")
    with Client(c.agent_port, "/feed/eu", folder) as feed:
        cluster = bytes.fromhex(feed.publication()["cluster"])
    hello = cluster + struct.pack(">QQ", 3, 1) + b"E" * 32 + struct.pack(">QQ", 1, 0)
    vote = b"\3" + struct.pack(">QQQQ", 2**64 - 1, 3, 2**62, 2**62) + b"\1\0"
    frames = [wire.peer_frame(1, hello), wire.peer_frame(6, vote)] + [
        wire.peer_frame(
            8, bytes(8) + wire.message("forward", cmd=cmd, args=args, principal="0@1", role="admin")
        )
        for cmd, args in (
            ("decisions", {"follow": True}),
            ("target put", {"key": WEB + "-evil", "spec": {"min": 1, "max": 2}}),
        )
    ]
    term = c.status()["term"]
    for tls in (None, folder):
        with Client(c.peer_port, tls=tls) as client:
            client.send_raw(b"".join(frames))
            client.wait_closed()
    assert c.status()["term"] == term and "evil" not in secure.regent("target", "list").out


# -- With another agent's certificate -----------------------------------------


def test_agent_cannot_act_for_another_identity(secure):
    folder, c = secure.issue("agent/eu/n2"), secure.any()
    enroll_fields = {"epoch": 9, "program": "x"}
    position = {"timeline": 0, "revision": 0}
    for kind, fields in (
        ("enroll", {"agent": "n1", "region": "eu", **enroll_fields}),
        ("enroll", {"agent": "n2", "region": "us", **enroll_fields}),
        ("catch_up", {"agent": "n2", "region": "us", **position}),
        ("lease", {"agent": "n1", "timeline": 0, "hook_ms": 1, "leases": []}),
        ("bye", {"agent": "n1", "epoch": 1}),
    ):
        result, _ = raw_request(folder, c, kind, **fields)
        assert result["code"] == "DENIED", result
        assert "agent/eu/n2" in result["text"]
    assert (
        raw_request(folder, c, "enroll", agent="n2", region="eu", **enroll_fields)[0]["code"]
        == "OK"
    )
    assert {"n2"} <= registered_agents(secure)


def test_report_for_another_identity_is_rejected(secure):
    folder, c = secure.issue("agent/eu/n2"), secure.any()
    line = 'regent_reports_total{result="refused"}'
    before = c.metric(line)
    for agent, region in (("n1", "eu"), ("n2", "us")):
        with Client(c.agent_port, "/report", folder) as client:
            client.exchange(report(agent, region))
    wait_until(lambda: c.metric(line) == before + 2, 10, "both reports are rejected")


def test_member_and_operator_certificates_are_not_agents(secure):
    for name in ("member/2", "operator/ann"):
        folder = secure.issue(name)
        for path in ("/rpc", "/report", "/feed/eu"):
            with Client(secure.any().agent_port, path, folder) as client:
                assert client.status == 403


def test_agent_cannot_fetch_document_of_other_region(secure):
    secure.regent_json("data", "put", "pw", "-", "--region", "eu", stdin='{"password": "hunter2"}')
    eu, us = (secure.issue(f"agent/{region}/reader") for region in ("eu", "us"))
    c = secure.any()

    def visible_digests():
        result, _ = raw_request(
            eu, c, "catch_up", agent="reader", region="eu", timeline=0, revision=0
        )
        return [row["value"]["sha256"] for row in result["changes"] if row["kind"] == "data"]

    digest = wait_until(visible_digests, 10, "the document is listed")[0]
    fetch_fields = {"agent": "reader", "sha256": digest, "offset": 0}
    assert b"hunter2" in raw_request(eu, c, "fetch", **fetch_fields)[1]
    result, body = raw_request(us, c, "fetch", **fetch_fields)
    assert result["code"] == "NOTFOUND" and b"hunter2" not in body


def test_only_the_actuator_reports_replicas_and_hook_results(secure):
    c, line = secure.any(), f'regent_target_observed_replicas{{target="{WEB}"}}'
    target(secure)
    with Client(c.agent_port, "/report", secure.issue("agent/eu/n2")) as client:
        assert (
            client.exchange(
                report(
                    "n2",
                    observed=[
                        {"key": WEB, "replicas": 9, "revision": 1, "time": 1, "token": 2**62}
                    ],
                )
            )
            == b"OK"
        )
    agent = secure.agent("n1", "eu")
    wait_until(lambda: c.metric(line) == 2, 30, "the actuator's count is observed")

    def explain():
        return c.regent("explain", "target", WEB, "--json").out

    wait_until(lambda: '"ok"' in explain(), 30, explain)
    with Client(c.agent_port, "/report", secure.issue("agent/eu/n3")) as client:
        assert (
            client.exchange(
                report("n3", hooks=[{"key": WEB, "result": "exit", "errors": "forged"}])
            )
            == b"OK"
        )
    secure.wait_ticks("scale", 1)
    assert "forged" not in explain()
    agent.stop()


def test_check_in_within_a_report_is_authenticated(secure):
    def send(agent):
        with Client(secure.any().agent_port, "/report", secure.issue("agent/eu/n4")) as client:
            return client.exchange(
                report("n4", body=wire.message("check_in", agent=agent, region="eu"))
            )

    # A report that has to wait for the windows is only acknowledged.
    response = wait_until(lambda: (answer := send("n4")) != b"OK" and answer, 30, "a response")
    assert wire.decode(response)[0]["t"] == "checked_in"
    assert send("n1") == b"OK"


def test_stolen_agent_wins_only_leases_by_label_and_ends_with_its_deletion(secure):
    """test_noninterference.py has all that it cannot do to an object that names its agents."""
    c, folder = secure.any(), secure.issue("agent/eu/thief")
    named, labeled = "eu/bank/deployment/named", "eu/bank/deployment/labeled"
    for key, actuator in ((named, {"agent": "other"}), (labeled, {"labels": {"role": "bank"}})):
        secure.regent_json(
            "target", "put", key, "-", stdin=json.dumps({**SPEC, "actuator": actuator})
        )

    def request(kind, **fields):
        return raw_request(folder, c, kind, agent="thief", **fields)[0]

    def leases():
        request("lease", timeline=timeline, hook_ms=1000, epoch=1, leases=[])
        return [
            key
            for key in (labeled, named)
            if "thief" in str(secure.regent_json("target", "show", key).get("lease"))
        ]

    def is_refused():
        with Client(c.agent_port, "/rpc", folder) as client:
            return client.status != 101

    timeline = request(
        "enroll", region="eu", epoch=1, program="x", labels={"role": "bank"}, actuates=["*"]
    )["timeline"]
    state = request("catch_up", region="eu", timeline=0, revision=0)
    assert {named, labeled} <= {row["key"] for row in state["changes"]}
    assert wait_until(leases, 60, "a lease") == [labeled]
    secure.regent_json("cluster", "agent", "delete", "eu/thief")
    wait_until(is_refused, 30, "the certificate is revoked")


def test_backup_has_documents_but_no_private_key(secure, tmp_path):
    secure.regent_json("data", "put", "vault", "-", "--region", "eu", stdin='"opensesame"')
    secure.regent_json("cluster", "backup", str(tmp_path / "backup"))
    raw = (tmp_path / "backup").read_bytes()
    assert b"opensesame" in raw and b"PRIVATE KEY" not in raw


# -- With a member's certificate ----------------------------------------------


def forward(controller, folder, member, cluster, cmd, **args):
    """Connects as `member` and runs a command in the name of ann. Returns true on success."""
    hello = (
        cluster
        + struct.pack(">QQ", member, controller.id)
        + b"E" * 32
        + struct.pack(">QQ", 1, 0)
        + bytes(73)
        + b"127.0.0.1:1"
    )
    request = wire.message("forward", cmd=cmd, args=args, principal="ann", role="admin")
    with Client(controller.peer_port, tls=folder) as client:
        client.send_raw(wire.peer_frame(1, hello) + wire.peer_frame(8, bytes(8) + request))
        while len(head := client.read(4)) == 4:
            raw = client.read(struct.unpack(">I", head)[0])
            if raw[1] == 9:  # The response.
                return wire.decode(raw[12:])[0]["code"] == "OK"
    return False


def test_stolen_member_acts_as_any_user_until_it_is_removed():
    with contextlib.closing(Fleet(3, *FAST_ELECTION, validity="1d")) as fleet:
        del fleet.controllers[3]  # The attacker takes its place.
        folder = fleet.start().issue("member/3", host="localhost")
        target(fleet)
        with Client(fleet.any().agent_port, "/feed/eu", fleet.issue("agent/eu/n1")) as feed:
            cluster = bytes.fromhex(feed.publication()["cluster"])

        def grant(who, member=3):
            return any(
                forward(c, folder, member, cluster, "role grant", principal=who, role="admin")
                for c in fleet.controllers.values()
            )

        for who in ("friend", "partner"):  # It can also reconnect.
            wait_until(lambda who=who: grant(who), 60, "the leader accepts the command")
        assert '"ann"' in fleet.regent("cluster", "audit", "list", "--json").out
        assert not grant("second", member=1) and not grant("second", member=2)
        wait_until(
            lambda: fleet.regent("cluster", "member", "remove", "3").code == OK
            or "member/3" in fleet.regent("auth", "revocation", "list").out,
            60,
            "the removal",
        )
        wait_until(lambda: not grant("friend") and "revoked" in fleet.logs(), 60, "the revocation")
        assert not grant("second") and "second" not in fleet.regent("auth", "role", "list").out


# -- Impersonated controller --------------------------------------------------


class FakeController:
    """Impersonates a controller on its port, with the certificate in `folder`, if any.
    close() releases the port and ends the feeds.
    """

    def __init__(self, port, folder, changes, cluster):
        self.tls = folder and tls_context(folder, ssl.PROTOCOL_TLS_SERVER)
        self.state = {"cluster": cluster, "timeline": 1 << 40, "region": "eu", "revision": 1 << 40}
        self.changes, self.n_connections, self.requests = changes, 0, []
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                sock = self.listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self.serve, args=(sock,), daemon=True).start()

    def serve(self, sock):
        try:
            with Stream(
                self.tls.wrap_socket(sock, server_side=True) if self.tls else sock
            ) as stream:
                if head := stream.read_http_head():
                    self.requests.append(head)
                    self.upgrade(stream, head)
                    (self.publish if b"/feed" in head else self.respond)(stream)
        except OSError:
            pass
        self.n_connections += 1

    @staticmethod
    def upgrade(stream, head):
        key, protocol = (re.search(name + rb": (\S+)", head)[1] for name in (b"Key", b"Protocol"))
        digest = hashlib.sha1(key + b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").digest()
        stream.send_raw(
            b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
            b"Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n"
            b"Sec-WebSocket-Protocol: %s\r\n\r\n" % (base64.b64encode(digest), protocol)
        )

    def publish(self, stream):
        while self.listener.fileno() >= 0 and stream.send_raw(
            frame(
                wire.pack(
                    {"t": "tick", "member": 1, "leader_ms": 1, "time": time.time_ns(), **self.state}
                ),
                masked=False,
            )
        ):
            time.sleep(0.3)

    def respond(self, stream):
        while request := stream.receive():
            kind = wire.decode(request[4:])[0]["t"]
            self.requests.append(kind)
            response = {
                "enroll": wire.message(
                    "enrolled",
                    code="OK",
                    member=1,
                    cluster=self.state["cluster"],
                    timeline=self.state["timeline"],
                ),
                "catch_up": wire.message(
                    "caught_up", code="OK", snapshot=True, changes=self.changes, **self.state
                ),
                "lease": wire.message("leased", code="OK"),
                "report": b"OK",
            }.get(kind, wire.message("acked", code="OK"))
            stream.send_raw(frame(request[:4] + response, masked=False))

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def forged_target(**fields):
    return {
        "kind": "target",
        "key": WEB,
        "value": {
            "desired": 9,
            "revision": 1 << 40,
            "spec": {"min": 1, "max": 9, "actuator": {"agent": "n1"}},
            **fields,
        },
    }


def test_agent_ignores_impersonated_controller(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    target(fleet)
    agent, c = fleet.agent("n1", "eu"), fleet.any()
    wait_until(lambda: sizes(agent) == [2], 30, "the hook runs")
    other = fleet.issue("agent/eu/n2")
    cluster = raw_request(other, c, "enroll", agent="n2", region="eu", epoch=1, program="x")[0][
        "cluster"
    ]
    c.kill()
    fake = FakeController(c.agent_port, other, [forged_target()], cluster)
    try:
        wait_until(
            lambda: fake.n_connections >= 4 or fake.requests,
            30,
            "the agent tries the fake controller",
        )
        assert not fake.requests and sizes(agent) == [2]
    finally:
        fake.close()
    c.start()
    assert fleet.regent("target", "override", WEB, "--replicas", "3", "--note", "x").code == OK
    wait_until(lambda: sizes(agent)[-1] == 3, 60, "the agent follows the real controller")


def test_agent_survives_huge_reason_from_controller(make_fleet):
    fleet = make_fleet(0)
    c = fleet.any()
    c.kill()
    fake = FakeController(c.agent_port, None, [forged_target(reason="\1" * 300000)], "f" * 32)
    try:
        agent = fleet.agent("n1", "eu")
        wait_until(lambda: "ack" in fake.requests, 30, "the agent processes the state")
        assert "circuits" in agent.get("/v1/circuits")
    finally:
        fake.close()


# -- Agents that sync custom resources ----------------------------------------


def owner(agent):
    return {"resource": "ScalingTarget shop/web", "uid": "u", "generation": 1, "agent": agent}


def test_resource_agent_writes_only_its_own_objects(make_fleet):
    fleet = make_fleet(2, *FAST_ELECTION, "--resource-agents", "eu/a,eu/b", validity="1d")
    follower = fleet.controllers[3 - fleet.leader().id]
    folders = {name: fleet.issue(f"agent/eu/{name}") for name in "abc"}

    def run(agent, cmd, claimed=None, **args):
        return raw_request(
            folders[agent],
            follower,
            "command",
            agent=claimed or agent,
            cmd=cmd,
            region="eu",
            args=args,
            client=str(time.time_ns()),
            seq=1,
        )[0]["code"]

    def put(agent, key=WEB, **args):
        return run(
            agent,
            "target put",
            **{"key": key, "spec": SPEC, "create_region": True, "managed_by": owner(agent), **args},
        )

    assert put("a") == run("a", "resource status", region="eu") == "OK"
    assert put("c") == put("c", claimed="a") == run("c", "resource status", region="eu") == "DENIED"
    assert put("a", "us/shop/deployment/web") == put("b", managed_by=owner("a")) == "DENIED"
    assert run("a", "target delete", key=WEB, force=True) == "DENIED"
    for cmd, region in [
        ("bundle push", "*"),
        ("bundle source set", "us"),
        ("resource status", "us"),
        ("bundle delete", "eu"),
        ("signing-key delete", "eu"),
        ("role grant", "eu"),
        ("data put", "eu"),
        ("watch", "eu"),
        ("backup", "eu"),
    ]:
        assert run("a", cmd, region=region) == "DENIED", cmd
    assert put("b") == put("b", force=True) == "REFUSED"
    assert put("a", managed_by={**owner("a"), "padding": "x"}) == "INVAL"
    fleet.regent_json("target", "put", WEB, "-", "--force", stdin=json.dumps(SPEC))
    assert run("a", "target delete", key=WEB, managed_by=owner("a")) == "REFUSED"


def test_resource_agent_deletes_only_bundles_that_it_has_delivered(make_fleet, tmp_path):
    fleet = make_fleet(1, *FAST_ELECTION, "--resource-agents", "eu/g-1,eu/g-2,eu/b")
    rules, archive = str(tmp_path / "rules"), tmp_path / "b.tar.gz"
    write(rules, "a.rego", 'package rules.a\nat_least["a"] := 1')
    assert run_regent("build", "-b", rules, "-o", str(archive)).code == OK

    def run(agent, cmd, body=b"", **args):
        with Client(fleet.any().agent_port, "/rpc") as client:
            fields = {"agent": agent, "region": "eu", "client": str(time.time_ns()), "seq": 1}
            args = {"region": "eu", "namespace": "shop", **args}
            args = {name: value for name, value in args.items() if value is not None}
            return client.request("command", body=body, cmd=cmd, args=args, **fields)[0]

    def push(agent, manager="g", **args):
        origin = {"from": f"RuleSets of agent {manager}", "create_region": True}
        return run(agent, "bundle push", archive.read_bytes(), **origin, **args)["code"]

    def delete(agent, **args):
        revision = run(agent, "resource status")["result"]["active"]["revision"]
        return run(agent, "bundle delete", **{"if_revision": revision, **args})["code"]

    assert push("b") == push("g-1", region="us") == "DENIED"
    assert push("g-1") == push("g-1", namespace=None) == "OK"
    assert delete("b") == delete("g-2", if_revision=None) == "DENIED"
    assert delete("g-2", namespace=None) == "DENIED"
    assert run("b", "rollout approve", version=1, note="n")["code"] == "DENIED"
    for cmd in ("bundle source set", "bundle source delete", "bundle rollback", "rollout promote"):
        assert run("g-1", cmd)["code"] == "DENIED", cmd
    assert delete("g-2") == push("g-2") == "OK"
    fleet.regent_json("bundle", "push", rules, "--region", "eu", "--namespace", "shop")
    assert delete("g-2") == "DENIED"


def test_churn_of_a_namespace_replaces_only_its_own_audit_records(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, "--resource-agents", "eu/a", "--db-max-size", "16MiB")
    changes = 300
    with Client(fleet.any().agent_port, "/rpc") as client:
        for space in ["quiet"] + ["noisy"] * changes:
            assert (
                client.request(
                    "command",
                    agent="a",
                    region="eu",
                    cmd="target put",
                    args={
                        "key": f"eu/{space}/deployment/web",
                        "spec": SPEC,
                        "note": "x" * 1000,
                        "managed_by": owner("a"),
                    },
                )[0]["code"]
                == "OK"
            )
    accounts = [
        row["account"] for row in fleet.regent_json("cluster", "audit", "list", "--limit", "1000")
    ]
    assert "eu/:resources/quiet" in accounts
    assert 0 < accounts.count("eu/:resources/noisy") < changes
