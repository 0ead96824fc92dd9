"""Tests mutual TLS between agents and controllers. A peer without a certificate, or with
another identity's, cannot impersonate an agent or a controller.
"""
import base64
import hashlib
import json
import re
import socket
import ssl
import subprocess
import threading
import time

import pytest
import wire
from agent_client import Client, Stream, frame, tls_context
from conftest import running_fleet
from fleet import OK, FAST_ELECTION, SLOW, Agent, make_bundle, program, wait_until

PAY, WEB = "eu/shop/circuit/payments", "eu/shop/deployment/web"


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(3, *FAST_ELECTION, "--scaling-interval", "1000", validity="1d") as instance:
        yield instance


def wait_in_sync(agent, seconds=30):
    wait_until(lambda: agent.feed().get("in_sync") and agent.feed().get("fresh")
               and agent.feed().get("enrolled"), seconds,
               lambda: f"{agent.name} is in sync: {agent.feed()}")


def target(fleet, key=WEB, **chunk):
    spec = {"min": 1, "max": 9, "replicas": 2, "actuator": {"agent": "n1"},
            **chunk}
    fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))


def sizes(agent):
    return [line["desired"] for line in agent.hook_calls()]


def registered_agents(fleet):
    return {row["agent"] for row in fleet.regent_json("agent", "list")}


def raw_request(folder, controller, kind, **fields):
    """Sends one request with the certificate in `folder`. Returns the fields and the body of
    the response.
    """
    with Client(controller.agent_port, "/rpc", folder) as client:
        return client.request(kind, **fields)


# -- Valid certificates -------------------------------------------------------


def test_scaling_and_circuits_work_over_mtls(fleet, tmp_path):
    fleet.regent_json("bundle", "push", make_bundle(str(tmp_path)), "--region",
                      "eu")
    target(fleet)
    fleet.regent_json("circuit", "put", PAY, "-", stdin="service: payments\n")
    agent = fleet.agent("n1", "eu")
    wait_in_sync(agent)
    wait_until(lambda: sizes(agent) == [2], 30, "the hook runs")

    def slow():
        agent.outcomes({"target": "web", "ok": True, "duration_ms": 3000,
                        "count": 50})
        return sizes(agent)[-1] > 2
    wait_until(slow, 60, "the hook scales the target out")

    def failing():
        agent.outcomes({"circuit": "payments", "ok": False, "duration_ms": 5,
                        "count": 50})
        return agent.peek("payments").get("allow") is False
    wait_until(failing, 60, "the circuit opens")
    # The agent reports to every member on a separate connection.
    for c in fleet.controllers.values():
        wait_until(lambda c=c: c.metric('regent_reports_total{result="accepted"}') > 0,
                   10, f"{c.name} accepts reports")


def test_agent_fails_over_to_another_controller(fleet):
    agent = fleet.agent("mover", "eu")
    wait_in_sync(agent)
    port = int(agent.feed()["controller"].rsplit(":", 1)[1])
    killed = next(c for c in fleet.controllers.values() if c.agent_port == port)
    killed.kill()
    try:
        wait_until(lambda: str(port) not in agent.feed()["controller"], 30,
                   "the agent fails over")
        wait_in_sync(agent)
    finally:
        killed.start()


# -- Missing or wrong certificates --------------------------------------------


def test_agent_without_trusted_certificate_is_rejected(fleet):
    foreign = fleet.issue("agent/eu/foreign", authority="theirs")
    endpoints = fleet.endpoints()
    intruders = [
        Agent(fleet.home, "foreign", "eu", endpoints, ("--pki-dir", foreign)),
        Agent(fleet.home, "naked", "eu", endpoints, ())]
    try:
        for intruder in intruders:
            intruder.start()
        for intruder in intruders:
            wait_until(lambda a=intruder: any(row.get("why") for row in a.feed().get("tried", [])),
                       30, f"{intruder.name} reports why it cannot connect")
            feed = intruder.feed()
            assert not feed["enrolled"] and not feed["in_sync"], feed
            assert intruder.id not in registered_agents(fleet)
    finally:
        for intruder in intruders:
            intruder.kill()


def test_agent_rejects_certificate_of_other_identity(fleet, tmp_path):
    folder = fleet.issue("agent/eu/n2")
    for member_id, region in (("n1", "eu"), ("n2", "us")):
        completed = subprocess.run(
            [program("regent-agent"), "--id", member_id, "--region", region,
             "--data-dir", str(tmp_path), "--controllers",
             fleet.any().agent_address, "--pki-dir", folder],
            capture_output=True, text=True, timeout=60)
        assert completed.returncode == 1
        assert f"agent/eu/n2, but this agent is agent/{region}/{member_id}" in completed.stderr


def test_unresolvable_controller_does_not_stop_agent(fleet, tmp_path):
    """The agent keeps running, as it does without controllers. A malformed address, however,
    is a configuration error.
    """
    args = [program("regent-agent"), "--id", "lost", "--region", "eu",
            "--data-dir", str(tmp_path / "state"),
            "--shm-dir", str(tmp_path / "circuits"),
            "--http-address", "127.0.0.1:0", "--pki-dir",
            fleet.issue("agent/eu/lost"), "--controllers"]
    process = subprocess.Popen([*args, "no.invalid"])
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(4 * SLOW)
    process.terminate()
    assert process.wait(30 * SLOW) == 0
    completed = subprocess.run(
        [*args, "127.0.0.1:1,tcp://127.0.0.1:2"],
        capture_output=True, text=True, timeout=60)
    assert completed.returncode == 1 and "tcp://127.0.0.1:2" in completed.stderr, completed


def test_agent_cannot_act_for_another_identity(fleet):
    folder, c = fleet.issue("agent/eu/n2"), fleet.any()
    enroll_fields = {"epoch": 9, "program": "x"}
    position = {"generation": 0, "revision": 0}
    for kind, fields in (
            ("enrol", {"agent": "n1", "region": "eu", **enroll_fields}),
            ("enrol", {"agent": "n2", "region": "us", **enroll_fields}),
            ("catch_up", {"agent": "n2", "region": "us", **position}),
            ("lease", {"agent": "n1", "generation": 0, "hook_ms": 1,
                       "leases": []}),
            ("bye", {"agent": "n1", "epoch": 1})):
        result, _ = raw_request(folder, c, kind, **fields)
        assert result["code"] == "DENIED", result
        assert "agent/eu/n2" in result["text"]
    assert raw_request(folder, c, "enrol", agent="n2", region="eu",
                       **enroll_fields)[0]["code"] == "OK"
    assert {"n2"} <= registered_agents(fleet)


def test_report_for_another_identity_is_rejected(fleet):
    folder, c = fleet.issue("agent/eu/n2"), fleet.any()
    line = 'regent_reports_total{result="refused"}'
    before = c.metric(line)
    for agent, region in (("n1", "eu"), ("n2", "us")):
        with Client(c.agent_port, "/report", folder) as client:
            client.exchange(wire.message("report", agent=agent, region=region, epoch=1, seq=1,
                                         time=time.time_ns(), buckets=[]))
    wait_until(lambda: c.metric(line) == before + 2, 10, "both reports are rejected")


def test_member_and_operator_certificates_are_not_agents(fleet):
    for name in ("member/2", "operator/ann"):
        folder = fleet.issue(name)
        for path in ("/rpc", "/report", "/feed/eu"):
            with Client(fleet.any().agent_port, path, folder) as client:
                assert client.status == 403


def test_agent_cannot_fetch_document_of_other_region(fleet):
    fleet.regent_json("data", "put", "pw", "-", "--region", "eu",
                      stdin='{"password": "hunter2"}')
    eu, us = (fleet.issue(f"agent/{region}/reader") for region in ("eu", "us"))
    c = fleet.any()

    def visible_digests():
        result, _ = raw_request(eu, c, "catch_up", agent="reader", region="eu",
                                generation=0, revision=0)
        return [row["value"]["sha256"] for row in result["changes"]
                if row["kind"] == "data"]
    digest = wait_until(visible_digests, 10, "the document is listed")[0]
    fetch_fields = {"agent": "reader", "sha256": digest, "offset": 0}
    assert b"hunter2" in raw_request(eu, c, "fetch", **fetch_fields)[1]
    result, body = raw_request(us, c, "fetch", **fetch_fields)
    assert result["code"] == "NOTFOUND" and b"hunter2" not in body


# -- Impersonated controller --------------------------------------------------


class FakeController:
    """Impersonates a controller on its port, with the certificate in `folder`. close()
    releases the port and ends the feeds.
    """

    def __init__(self, port, folder, changes, cluster):
        self.tls = tls_context(folder, ssl.PROTOCOL_TLS_SERVER)
        self.state = {"cluster": cluster, "generation": 1 << 40,
                      "region": "eu", "revision": 1 << 40}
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
            with Stream(self.tls.wrap_socket(sock, server_side=True)) as stream:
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
        stream.send_raw(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
                        b"Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n"
                        b"Sec-WebSocket-Protocol: %s\r\n\r\n"
                        % (base64.b64encode(digest), protocol))

    def publish(self, stream):
        while self.listener.fileno() >= 0 and stream.send_raw(frame(wire.pack({
                "t": "tick", "node": 1, "leader_ms": 1, "time": time.time_ns(), **self.state}),
                masked=False)):
            time.sleep(0.3)

    def respond(self, stream):
        while request := stream.receive():
            stream.send_raw(frame(request[:4] + wire.message(
                "caught_up", code="OK", whole=True, changes=self.changes, **self.state),
                masked=False))

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def test_agent_ignores_impersonated_controller(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    target(fleet)
    agent, c = fleet.agent("n1", "eu"), fleet.any()
    wait_until(lambda: sizes(agent) == [2], 30, "the hook runs")
    other = fleet.issue("agent/eu/n2")
    cluster = raw_request(other, c, "enrol", agent="n2", region="eu", epoch=1,
                          program="x")[0]["cluster"]
    c.kill()
    forged_change = {"kind": "target", "key": WEB, "value": {
        "desired": 9, "revision": 1 << 40, "spec": {
            "min": 1, "max": 9, "actuator": {"agent": "n1"}}}}
    fake = FakeController(c.agent_port, other, [forged_change], cluster)
    try:
        wait_until(lambda: fake.n_connections >= 4 or fake.requests, 30,
                   "the agent tries the fake controller")
        assert not fake.requests and sizes(agent) == [2]
    finally:
        fake.close()
    c.start()
    assert fleet.regent("target", "set", WEB, "3", "--note", "x").code == OK
    wait_until(lambda: sizes(agent)[-1] == 3, 60, "the agent follows the real controller")


def test_certificates_rotate_without_interruption(make_fleet):
    seconds = int(25 * SLOW)
    fleet = make_fleet(1, *FAST_ELECTION, validity=f"{seconds}s")
    started = time.monotonic()
    target(fleet)
    agent = fleet.agent("n1", "eu")
    wait_until(lambda: sizes(agent) == [2], seconds - 5, "the hook runs")
    fleet.issue("member/1")
    fleet.issue("agent/eu/n1")
    for process in (agent, fleet.any()):
        wait_until(lambda p=process: "new credentials" in p.log_text(), 20,
                   f"{process.name} reloads its certificate")
    time.sleep(max(0, started + seconds + 3 - time.monotonic()))
    wait_in_sync(agent)
    assert fleet.regent("target", "set", WEB, "4", "--note", "x").code == OK
    wait_until(lambda: sizes(agent)[-1] == 4, 30, "the hook runs again")
