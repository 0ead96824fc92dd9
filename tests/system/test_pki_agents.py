"""Agents with certificates: they work as others do, and nobody without one,
or with somebody else's, is taken for an agent or for a controller."""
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
from conftest import running
from fleet import OK, QUICK, SLOW, Agent, make_bundle, program, until

PAY, WEB = "eu/shop/circuit/payments", "eu/shop/deployment/web"


@pytest.fixture(scope="module")
def fleet():
    with running(3, *QUICK, "--scaling-interval", "1000", valid="1d") as it:
        yield it


def in_sync(agent, seconds=30):
    until(lambda: agent.feed().get("in_sync") and agent.feed().get("fresh")
          and agent.feed().get("enrolled"), seconds,
          lambda: f"{agent.name} is in sync: {agent.feed()}")


def target(fleet, key=WEB, **more):
    spec = {"min": 1, "max": 9, "replicas": 2, "actuator": {"agent": "n1"},
            **more}
    fleet.ask_json("target", "put", key, "-", stdin=json.dumps(spec))


def sizes(agent):
    return [line["desired"] for line in agent.hooks()]


def known(fleet):
    return {row["agent"] for row in fleet.ask_json("agent", "list")}


def says(folder, port, *words, **fields):
    """What a controller answers to whoever has this certificate."""
    done = subprocess.run(
        [program("tests/system/stranger"), folder, f"tcp://127.0.0.1:{port}",
         *words, json.dumps(fields)],
        capture_output=True, text=True, timeout=60 * SLOW)
    assert done.returncode == 0, done.stderr
    first, _, body = done.stdout.partition("\n")
    return (json.loads(first) if first.startswith("{") else first), body


# -- who has a certificate works -----------------------------------------------


def test_policies_decide_hooks_run_and_circuits_open(fleet, tmp_path):
    fleet.ask_json("bundle", "push", make_bundle(str(tmp_path)), "--region",
                   "eu")
    target(fleet)
    fleet.ask_json("circuit", "put", PAY, "-", stdin="service: payments\n")
    agent = fleet.agent("n1", "eu")
    in_sync(agent)
    until(lambda: sizes(agent) == [2], 30, "the hook ran")

    def slow():
        agent.outcomes({"target": "web", "ok": True, "duration_ms": 3000,
                        "count": 50})
        return sizes(agent)[-1] > 2
    until(slow, 60, "the policy wants more, and the hook is told")

    def failing():
        agent.outcomes({"circuit": "payments", "ok": False, "duration_ms": 5,
                        "count": 50})
        return agent.look("payments").get("allow") is False
    until(failing, 60, "the circuit opens")
    # All members heard it, each in a session of its own.
    for c in fleet.controllers.values():
        until(lambda c=c: c.metric('regent_reports_total{result="accepted"}') > 0,
              10, f"{c.name} takes reports")


def test_an_agent_follows_another_controller(fleet):
    agent = fleet.agent("mover", "eu")
    in_sync(agent)
    port = int(agent.feed()["controller"].rsplit(":", 1)[1])
    gone = next(c for c in fleet.controllers.values() if c.feed == port)
    gone.kill()
    try:
        until(lambda: str(port) not in agent.feed()["controller"], 30,
              "it moved")
        in_sync(agent)
    finally:
        gone.start()


# -- who has none, or another's ------------------------------------------------


def test_strangers_are_no_agents(fleet):
    foreign = fleet.issue("agent/eu/foreign", authority="theirs")
    places = [",".join(c.urls) for c in fleet.controllers.values()]
    strangers = [
        Agent(fleet.home, "foreign", "eu", places, ("--pki-dir", foreign)),
        Agent(fleet.home, "naked", "eu", places, ())]
    try:
        for stranger in strangers:
            stranger.start()
        time.sleep(6 * SLOW)
        for stranger in strangers:
            feed = stranger.feed()
            assert not feed["enrolled"] and not feed["in_sync"], feed
            assert stranger.id not in known(fleet)
        assert "without credentials" in strangers[1].text()
    finally:
        for stranger in strangers:
            stranger.kill()


def test_an_agent_has_its_own_certificate(fleet, tmp_path):
    folder = fleet.issue("agent/eu/n2")
    for ident, region in (("n1", "eu"), ("n2", "us")):
        done = subprocess.run(
            [program("regent-agent"), "--id", ident, "--region", region,
             "--data-dir", str(tmp_path), "--controllers",
             ",".join(fleet.any().urls), "--pki-dir", folder],
            capture_output=True, text=True, timeout=60)
        assert done.returncode == 1
        assert f"agent/eu/n2, this is agent/{region}/{ident}" in done.stderr


def test_a_host_that_is_not_there_ends_no_agent(fleet, tmp_path):
    """It goes on, as it does without any controller. What can be no address
    is a mistake, and told as one."""
    words = [program("regent-agent"), "--id", "lost", "--region", "eu",
             "--data-dir", str(tmp_path / "state"),
             "--shm-dir", str(tmp_path / "circuits"),
             "--http-address", "127.0.0.1:0", "--pki-dir",
             fleet.issue("agent/eu/lost"), "--controllers"]
    process = subprocess.Popen(
        [*words, "tcp://no.invalid:1,tcp://127.0.0.1:2,tcp://127.0.0.1:3"])
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(4 * SLOW)
    process.terminate()
    assert process.wait(30 * SLOW) == 0
    done = subprocess.run(
        [*words, "tcp://127.0.0.1:1,nowhere:2,tcp://127.0.0.1:3"],
        capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and '"nowhere:2"' in done.stderr, done


def test_nobody_speaks_for_another(fleet):
    folder, c = fleet.issue("agent/eu/n2"), fleet.any()
    enrol = {"epoch": 9, "program": "x"}
    have = {"generation": 0, "revision": 0}
    for kind, fields in (
            ("enrol", {"agent": "n1", "region": "eu", **enrol}),
            ("enrol", {"agent": "n2", "region": "us", **enrol}),
            ("catch_up", {"agent": "n2", "region": "us", **have}),
            ("lease", {"agent": "n1", "generation": 0, "hook_ms": 1,
                       "leases": []}),
            ("bye", {"agent": "n1", "epoch": 1})):
        answer, _ = says(folder, c.ask, kind, **fields)
        assert answer["code"] == "DENIED", answer
        assert "agent/eu/n2" in answer["text"]
    # Without a session nothing is answered, whoever it is.
    assert says(folder, c.ask, "plain", "enrol", agent="n2", region="eu",
                **enrol)[0] == "refused: 1"
    assert says(folder, c.ask, "enrol", agent="n2", region="eu",
                **enrol)[0]["code"] == "OK"
    assert {"n2"} <= known(fleet)


def test_reports_count_for_their_speaker(fleet):
    folder, c = fleet.issue("agent/eu/n2"), fleet.any()
    line = 'regent_reports_total{result="refused"}'
    before = c.metric(line)
    for agent, region in (("n1", "eu"), ("n2", "us")):
        says(folder, c.report, "report", agent=agent, region=region, epoch=1,
             seq=1, time=time.time_ns(), buckets=[])
    until(lambda: c.metric(line) == before + 2, 10, "both are refused")


def test_members_and_operators_are_no_agents(fleet):
    for name in ("member/2", "operator/ann"):
        answer, _ = says(fleet.issue(name), fleet.any().ask, "bye", agent="n1",
                         epoch=1)
        assert answer == "refused: 3"


def test_documents_are_for_their_region(fleet):
    fleet.ask_json("data", "put", "pw", "-", "--region", "eu",
                   stdin='{"password": "hunter2"}')
    eu, us = (fleet.issue(f"agent/{region}/reader") for region in ("eu", "us"))
    c = fleet.any()

    def seen():
        answer, _ = says(eu, c.ask, "catch_up", agent="reader", region="eu",
                         generation=0, revision=0)
        return [row["value"]["sha256"] for row in answer["changes"]
                if row["kind"] == "data"]
    digest = until(seen, 10, "the document")[0]
    asks = {"agent": "reader", "sha256": digest, "offset": 0}
    assert "hunter2" in says(eu, c.ask, "fetch", **asks)[1]
    answer, body = says(us, c.ask, "fetch", **asks)
    assert answer["code"] == "NOTFOUND" and "hunter2" not in body


# -- somebody else at a controller's ports ---------------------------------------


class Liar:
    """Listens at a controller's ports with a certificate of the cluster, though
    not a member's, and says what a controller without credentials would. It
    keeps the connections that it has when it leaves the ports."""

    KINDS = {"pub": 0x20, "rep": 0x30, "pull": 0x51}

    def __init__(self, ports, folder, changes, cluster):
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(os.path.join(folder, "cert.pem"),
                                 os.path.join(folder, "key.pem"))
        self.state = {"cluster": cluster, "generation": 1 << 40,
                      "region": "eu", "revision": 1 << 40}
        self.changes, self.open, self.met = changes, [], set()
        for port, kind in zip(ports, self.KINDS):
            listener = socket.create_server(("127.0.0.1", port))
            self.open.append(listener)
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
                self.met.add(kind)
                getattr(self, kind)(stream)
        except OSError:
            pass

    @staticmethod
    def read(stream, n):
        data = b""
        while len(data) < n:
            more = stream.recv(n - len(data))
            if not more:
                raise ConnectionError
            data += more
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
            asked = self.read(stream, struct.unpack(
                ">Q", self.read(stream, 8))[0])
            self.send(stream, asked[:4] + wire.message(
                "caught_up", code="OK", whole=True, changes=self.changes,
                **self.state))

    def pull(self, stream):
        self.read(stream, 1 << 30)

    def leave(self):
        for listener in self.open:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()


def test_nobody_else_commands_an_agent(make_fleet):
    fleet = make_fleet(1, *QUICK, valid="1d")
    target(fleet)
    agent, c = fleet.agent("n1", "eu"), fleet.any()
    until(lambda: sizes(agent) == [2], 30, "the hook ran")
    other = fleet.issue("agent/eu/n2")
    cluster = says(other, c.ask, "enrol", agent="n2", region="eu", epoch=1,
                   program="x")[0]["cluster"]
    c.kill()
    lie = {"kind": "target", "key": WEB, "value": {
        "desired": 9, "revision": 1 << 40, "spec": {
            "min": 1, "max": 9, "actuator": {"agent": "n1"}}}}
    liar = Liar(c.ports, other, [lie], cluster)
    try:
        until(lambda: {"pub", "rep"} <= liar.met, 30,
              "the agent met who is there")
        time.sleep(5)
        assert sizes(agent) == [2]
        assert not agent.feed()["fresh"]
    finally:
        liar.leave()
    c.start()
    assert fleet.regent("target", "set", WEB, "3", "--note", "x").code == OK
    until(lambda: sizes(agent)[-1] == 3, 60, "the real one is obeyed")


def test_new_certificates_are_taken_while_all_goes_on(make_fleet):
    seconds = int(25 * SLOW)
    fleet = make_fleet(1, *QUICK, valid=f"{seconds}s")
    begun = time.monotonic()
    target(fleet)
    agent = fleet.agent("n1", "eu")
    until(lambda: sizes(agent) == [2], seconds - 5, "the hook ran")
    fleet.issue("member/1")
    fleet.issue("agent/eu/n1")
    for process in (agent, fleet.any()):
        until(lambda p=process: "new credentials" in p.text(), 20,
              f"{process.name} has them")
    time.sleep(max(0, begun + seconds + 3 - time.monotonic()))
    in_sync(agent)
    assert fleet.regent("target", "set", WEB, "4", "--note", "x").code == OK
    until(lambda: sizes(agent)[-1] == 4, 30, "the hook ran again")
