"""Tests mutual TLS between agents and controllers. A peer without a certificate, or with
another identity's, cannot impersonate an agent or a controller.
"""
import json
import os
import socket
import ssl
import struct
import subprocess
import threading
import time

import pytest
import wire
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


def raw_request(folder, port, *args, **fields):
    """Sends one agent protocol message with the certificate in `folder`. Returns the fields
    and the body of the response.
    """
    completed = subprocess.run(
        [program("tests/system/raw_agent_client"), folder, f"tcp://127.0.0.1:{port}",
         *args, json.dumps(fields)],
        capture_output=True, text=True, timeout=60 * SLOW)
    assert completed.returncode == 0, completed.stderr
    first, _, body = completed.stdout.partition("\n")
    return (json.loads(first) if first.startswith("{") else first), body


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
    # The agent reports to every member in a separate session.
    for c in fleet.controllers.values():
        wait_until(lambda c=c: c.metric('regent_reports_total{result="accepted"}') > 0,
                   10, f"{c.name} accepts reports")


def test_agent_fails_over_to_another_controller(fleet):
    agent = fleet.agent("mover", "eu")
    wait_in_sync(agent)
    port = int(agent.feed()["controller"].rsplit(":", 1)[1])
    killed = next(c for c in fleet.controllers.values() if c.feed_port == port)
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
    endpoints = [",".join(c.urls) for c in fleet.controllers.values()]
    intruders = [
        Agent(fleet.home, "foreign", "eu", endpoints, ("--pki-dir", foreign)),
        Agent(fleet.home, "naked", "eu", endpoints, ())]
    try:
        for intruder in intruders:
            intruder.start()
        time.sleep(6 * SLOW)
        for intruder in intruders:
            feed = intruder.feed()
            assert not feed["enrolled"] and not feed["in_sync"], feed
            assert intruder.id not in registered_agents(fleet)
        assert "without credentials" in intruders[1].log_text()
    finally:
        for intruder in intruders:
            intruder.kill()


def test_agent_rejects_certificate_of_other_identity(fleet, tmp_path):
    folder = fleet.issue("agent/eu/n2")
    for member_id, region in (("n1", "eu"), ("n2", "us")):
        completed = subprocess.run(
            [program("regent-agent"), "--id", member_id, "--region", region,
             "--data-dir", str(tmp_path), "--controllers",
             ",".join(fleet.any().urls), "--pki-dir", folder],
            capture_output=True, text=True, timeout=60)
        assert completed.returncode == 1
        assert f"agent/eu/n2, but this agent is agent/{region}/{member_id}" in completed.stderr


def test_unresolvable_controller_does_not_stop_agent(fleet, tmp_path):
    """The agent keeps running, as it does without controllers. A malformed URL, however, is a
    configuration error.
    """
    args = [program("regent-agent"), "--id", "lost", "--region", "eu",
            "--data-dir", str(tmp_path / "state"),
            "--shm-dir", str(tmp_path / "circuits"),
            "--http-address", "127.0.0.1:0", "--pki-dir",
            fleet.issue("agent/eu/lost"), "--controllers"]
    process = subprocess.Popen(
        [*args, "tcp://no.invalid:1,tcp://127.0.0.1:2,tcp://127.0.0.1:3"])
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(4 * SLOW)
    process.terminate()
    assert process.wait(30 * SLOW) == 0
    completed = subprocess.run(
        [*args, "tcp://127.0.0.1:1,nowhere:2,tcp://127.0.0.1:3"],
        capture_output=True, text=True, timeout=60)
    assert completed.returncode == 1 and '"nowhere:2"' in completed.stderr, completed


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
        result, _ = raw_request(folder, c.ask_port, kind, **fields)
        assert result["code"] == "DENIED", result
        assert "agent/eu/n2" in result["text"]
    # A request outside a secure session is rejected even with a valid certificate.
    assert raw_request(folder, c.ask_port, "plain", "enrol", agent="n2", region="eu",
                       **enroll_fields)[0] == "refused: 1"
    assert raw_request(folder, c.ask_port, "enrol", agent="n2", region="eu",
                       **enroll_fields)[0]["code"] == "OK"
    assert {"n2"} <= registered_agents(fleet)


def test_report_for_another_identity_is_rejected(fleet):
    folder, c = fleet.issue("agent/eu/n2"), fleet.any()
    line = 'regent_reports_total{result="refused"}'
    before = c.metric(line)
    for agent, region in (("n1", "eu"), ("n2", "us")):
        raw_request(folder, c.report_port, "report", agent=agent, region=region, epoch=1,
                    seq=1, time=time.time_ns(), buckets=[])
    wait_until(lambda: c.metric(line) == before + 2, 10, "both reports are rejected")


def test_member_and_operator_certificates_are_not_agents(fleet):
    for name in ("member/2", "operator/ann"):
        result, _ = raw_request(fleet.issue(name), fleet.any().ask_port, "bye", agent="n1",
                                epoch=1)
        assert result == "refused: 3"


def test_agent_cannot_fetch_document_of_other_region(fleet):
    fleet.regent_json("data", "put", "pw", "-", "--region", "eu",
                      stdin='{"password": "hunter2"}')
    eu, us = (fleet.issue(f"agent/{region}/reader") for region in ("eu", "us"))
    c = fleet.any()

    def visible_digests():
        result, _ = raw_request(eu, c.ask_port, "catch_up", agent="reader", region="eu",
                                generation=0, revision=0)
        return [row["value"]["sha256"] for row in result["changes"]
                if row["kind"] == "data"]
    digest = wait_until(visible_digests, 10, "the document is listed")[0]
    fetch_fields = {"agent": "reader", "sha256": digest, "offset": 0}
    assert "hunter2" in raw_request(eu, c.ask_port, "fetch", **fetch_fields)[1]
    result, body = raw_request(us, c.ask_port, "fetch", **fetch_fields)
    assert result["code"] == "NOTFOUND" and "hunter2" not in body


# -- Impersonated controller --------------------------------------------------


class FakeController:
    """Impersonates a controller on its ports, with a trusted certificate that is not a
    member's, and sends messages without a secure session. close() releases the ports but
    keeps established connections open.
    """

    KINDS = {"pub": 0x20, "rep": 0x30, "pull": 0x51}

    def __init__(self, ports, folder, changes, cluster):
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(os.path.join(folder, "cert.pem"),
                                 os.path.join(folder, "key.pem"))
        self.state = {"cluster": cluster, "generation": 1 << 40,
                      "region": "eu", "revision": 1 << 40}
        self.changes, self.listeners, self.connected = changes, [], set()
        for port, kind in zip(ports, self.KINDS):
            listener = socket.create_server(("127.0.0.1", port))
            self.listeners.append(listener)
            threading.Thread(target=self.accept, args=(listener, kind),
                             daemon=True).start()

    def accept(self, listener, kind):
        while True:
            try:
                sock = listener.accept()[0]
            except OSError:
                return
            threading.Thread(target=self.serve, args=(sock, kind),
                             daemon=True).start()

    def serve(self, sock, kind):
        try:
            with self.tls.wrap_socket(sock, server_side=True) as stream:
                stream.sendall(b"\0SP\0" +
                               struct.pack(">HH", self.KINDS[kind], 0))
                self.read(stream, 8)
                self.connected.add(kind)
                getattr(self, kind)(stream)
        except OSError:
            pass

    @staticmethod
    def read(stream, n):
        data = b""
        while len(data) < n:
            chunk = stream.recv(n - len(data))
            if not chunk:
                raise ConnectionError
            data += chunk
        return data

    @staticmethod
    def send(stream, message):
        stream.sendall(struct.pack(">Q", len(message)) + message)

    def pub(self, stream):
        while True:
            self.send(stream, wire.message(
                "tick", node=1, leader_ms=1, time=time.time_ns(),
                **self.state))
            time.sleep(0.3)

    def rep(self, stream):
        while True:
            request = self.read(stream, struct.unpack(
                ">Q", self.read(stream, 8))[0])
            self.send(stream, request[:4] + wire.message(
                "caught_up", code="OK", whole=True, changes=self.changes,
                **self.state))

    def pull(self, stream):
        self.read(stream, 1 << 30)

    def close(self):
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()


def test_agent_ignores_impersonated_controller(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    target(fleet)
    agent, c = fleet.agent("n1", "eu"), fleet.any()
    wait_until(lambda: sizes(agent) == [2], 30, "the hook runs")
    other = fleet.issue("agent/eu/n2")
    cluster = raw_request(other, c.ask_port, "enrol", agent="n2", region="eu", epoch=1,
                          program="x")[0]["cluster"]
    c.kill()
    forged_change = {"kind": "target", "key": WEB, "value": {
        "desired": 9, "revision": 1 << 40, "spec": {
            "min": 1, "max": 9, "actuator": {"agent": "n1"}}}}
    fake = FakeController(c.ports, other, [forged_change], cluster)
    try:
        wait_until(lambda: {"pub", "rep"} <= fake.connected, 30,
                   "the agent connects to the fake controller")
        time.sleep(5)
        assert sizes(agent) == [2]
        assert not agent.feed()["fresh"]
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
