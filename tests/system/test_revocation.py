"""Tests certificate revocation on every listener, in agents, and across a restore."""
import json
import pathlib
import re
import shutil
import socket
import ssl
import subprocess

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, SLOW, Agent, free_port, run_regent, wait_until
from harness.wire import PROTOCOL, Admin, frame, message

HELLO = message("hello", protocol=PROTOCOL, program="test")
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"


@pytest.fixture(scope="module")
def fleet():
    """One controller and one agent. Listeners use TLS only on non-loopback addresses."""
    ports = {name: free_port() for name in ("https", "grpc", "agent_grpc")}
    with running_fleet(
        1,
        "--http-address",
        f"0.0.0.0:{ports['https']}",
        "--grpc-address",
        f"0.0.0.0:{ports['grpc']}",
        validity="1d",
    ) as instance:
        agent = instance.agent("n1", "eu", "--grpc-address", f"0.0.0.0:{ports['agent_grpc']}")
        wait_until(lambda: "started regent-agent" in agent.log_text(), 30, "the agent listens")
        instance.ports = ports
        yield instance


def connect(port, pki, first=b"", ciphers=None):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.load_cert_chain(f"{pki}/cert.pem", f"{pki}/key.pem")
    if ciphers:
        tls.maximum_version = ssl.TLSVersion.TLSv1_2
        tls.set_ciphers(ciphers)
    sock = tls.wrap_socket(socket.create_connection(("127.0.0.1", port), 30 * SLOW))
    sock.sendall(first)
    return sock


def get(path):
    return f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode()


def first_bytes(port, pki, request):
    try:
        with connect(port, pki, request) as sock:
            return sock.recv(4096)
    except (ssl.SSLError, ConnectionError):
        return b""


def accepted_by(fleet, pki):
    """Returns the names of the listeners that accept an operator's certificate."""
    names = {
        name
        for name, port in fleet.ports.items()
        if (
            first_bytes(port, pki, HTTP2_PREFACE)
            if "grpc" in name
            else b" 200 " in first_bytes(port, pki, get("/metrics"))
        )
    }
    return names | (
        {"admin"} if run_regent("auth", "role", "list", *remote(fleet, pki)).code == OK else set()
    )


def remote(fleet, pki):
    return "--server", f"127.0.0.1:{fleet.controllers[1].admin_port}", "--pki-dir", str(pki)


def wait_closed(sock):
    def is_closed():
        try:
            return sock.recv(65536) == b""
        except (ssl.SSLError, ConnectionError):
            return True

    with sock:
        wait_until(is_closed, 30, "the server closes the connection")


def operator(fleet, name, validity="1d"):
    fleet.regent_json("auth", "role", "grant", name, "admin")
    return fleet.issue(f"operator/{name}", validity)


def serial(path):
    return (
        subprocess.check_output(["openssl", "x509", "-noout", "-serial", "-in", path], text=True)
        .strip()
        .split("=")[1]
    )


def subjects(fleet):
    return {row["subject"] for row in fleet.regent_json("auth", "revocation", "list")}


def trust(agent):
    path = pathlib.Path(agent.folder, "trust.json")
    return json.loads(path.read_text()) if path.exists() else {"revoked": {}, "members": []}


def wait_in_sync(agent):
    wait_until(
        lambda: agent.feed().get("enrolled") and agent.feed().get("fresh"),
        60,
        lambda: f"{agent.name} is in sync: {agent.feed()}",
    )


def wait_refused(agent):
    wait_until(
        lambda: "revoked" in str(agent.feed().get("connection_errors")),
        60,
        lambda: f"{agent.name} reports a revocation: {agent.feed()}",
    )


def test_revoked_certificate_loses_every_listener_and_stream(fleet, tmp_path):
    stolen = shutil.copytree(operator(fleet, "ann"), tmp_path / "stolen")
    replacement = fleet.issue("operator/ann")
    assert accepted_by(fleet, stolen) == {*fleet.ports, "admin"}
    streams = [
        connect(fleet.ports["https"], stolen, get("/v1/regent/events")),
        connect(fleet.ports["grpc"], stolen, HTTP2_PREFACE),
        connect(fleet.ports["agent_grpc"], stolen, HTTP2_PREFACE),
        connect(fleet.controllers[1].admin_port, stolen, frame(HELLO)),
    ]
    assert b" 200 " in streams[0].recv(4096) and b"welcome" in streams[3].recv(4096)
    fleet.regent_json("auth", "cert", "revoke", f"{stolen}/cert.pem")
    for stream in streams:
        wait_closed(stream)
    assert accepted_by(fleet, stolen) == set()
    fleet.controllers[1].stop()
    fleet.start()
    assert accepted_by(fleet, stolen) == set()
    assert accepted_by(fleet, replacement) == {*fleet.ports, "admin"}


def test_event_stream_ends_when_certificate_expires(fleet):
    def open_stream():
        streams.append(
            connect(fleet.ports["https"], operator(fleet, "val", "4s"), get("/v1/regent/events"))
        )
        return b" 200 " in streams[-1].recv(4096)

    streams = []
    wait_until(open_stream, 60, "the stream opens before the certificate expires")
    for stream in streams[:-1]:
        stream.close()
    wait_closed(streams[-1])


def test_certificate_for_another_purpose_is_refused(fleet, tmp_path):
    operator(fleet, "eve")
    shutil.copytree(f"{fleet.home}/authority", tmp_path, dirs_exist_ok=True)
    for usage, expected in (("clientAuth", {*fleet.ports, "admin"}), ("serverAuth", set())):
        (tmp_path / "ext").write_text(
            "subjectAltName=URI:spiffe://regent/operator/eve\n" f"extendedKeyUsage={usage}\n"
        )
        subprocess.run(
            "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
            "-keyout key.pem -subj /CN=eve | openssl x509 -req -days 1 -CA ca.pem "
            "-CAkey ca-key.pem -set_serial 7 -extfile ext -out cert.pem",
            shell=True,
            cwd=tmp_path,
            check=True,
            capture_output=True,
        )
        assert accepted_by(fleet, tmp_path) == expected


def test_cbc_is_refused(fleet):
    pki = fleet.issue("agent/eu/old")
    for port in (*fleet.ports.values(), fleet.controllers[1].agent_port):
        connect(port, pki, ciphers="AESGCM").close()
        with pytest.raises((ssl.SSLError, ConnectionError)):
            connect(port, pki, ciphers="ALL:!AESGCM:!AESCCM:!CHACHA20:!ARIAGCM")


def test_live_member_and_invalid_subjects_are_not_revoked(fleet):
    own, before = f"{fleet.home}/authority-member-1", subjects(fleet)
    for args in (
        [f"{own}/cert.pem"],
        [f"{own}/ca.pem"],
        ["--identity", "member/1"],
        ["--serial", serial(f"{own}/cert.pem")],
    ):
        assert "member 1 depends" in fleet.regent("auth", "cert", "revoke", *args).err
    for args in ([], [f"{own}/key.pem"], ["--serial", "xyz"], ["--identity", "ann"]):
        assert fleet.regent("auth", "cert", "revoke", *args).code != OK
    assert subjects(fleet) == before


def test_deleted_agent_needs_new_certificate(fleet):
    agent = fleet.agent("gone", "eu")
    wait_in_sync(agent)
    fleet.regent_json("cluster", "agent", "delete", "gone")
    wait_refused(agent)
    fleet.issue("agent/eu/gone")
    wait_until(
        lambda: "gone" in {row["agent"] for row in fleet.regent_json("cluster", "agent", "list")},
        60,
        "the agent registers with its new certificate",
    )
    agent.stop()


def test_status_shows_a_deleted_agent_that_returns_and_the_way_back(make_fleet):
    fleet = make_fleet(1, validity="1d")
    agent = fleet.agent("n1", "eu")
    wait_in_sync(agent)

    def status_with(text):
        def check():
            result = fleet.regent("status")
            return text in result.out and result

        return wait_until(check, 60, lambda: f"{text}: {fleet.regent('status')}")

    agent.kill()
    assert "delete" not in status_with("is not reporting").out
    fleet.regent_json("cluster", "agent", "delete", "n1")
    assert "0/1 agents" not in status_with("Healthy").out
    agent.start()
    refused = status_with("Agent eu/n1 is refused")
    assert refused.code != OK
    remedy = re.search(r"run\s+regent\s+([^.]+)\.", refused.out)
    fleet.regent_json(*remedy[1].split())
    wait_in_sync(agent)
    assert "1/1 agents" in status_with("Healthy").out


def test_restore_keeps_revocations(fleet, make_fleet, tmp_path):
    def roles(cluster):
        return {
            row["principal"]: row["role"] for row in cluster.regent_json("auth", "role", "list")
        }

    backup, bob = str(tmp_path / "backup"), operator(fleet, "bob")
    operator(fleet, "cat")
    fleet.regent_json("auth", "cert", "revoke", "--serial", "00:AB")
    fleet.regent_json("cluster", "backup", backup)
    fleet.regent_json("auth", "role", "revoke", "cat")
    fleet.regent_json("auth", "role", "grant", "bob", "viewer")
    fleet.regent_json("auth", "cert", "revoke", "--serial", serial(f"{bob}/cert.pem"))
    for _ in range(2):  # The second restore is on a new timeline.
        warnings = fleet.regent("cluster", "restore", backup).err
        assert all(word in warnings for word in ("of cat", "of bob", "serial/5247")), warnings
        assert roles(fleet)["bob"] == "viewer" and "cat" not in roles(fleet)
    assert len(fleet.regent_json("cluster", "restore", backup, "--restore-roles")["warnings"]) == 3
    assert roles(fleet)["cat"] == "admin" and "admin" not in accepted_by(fleet, bob)

    rebuilt = make_fleet(1)
    assert "cannot know" in rebuilt.regent("cluster", "restore", backup).err
    assert roles(rebuilt)["cat"] == "admin" and "serial/ab" in subjects(rebuilt)


def test_agent_keeps_entry_that_controller_has_lost(fleet):
    agent = fleet.agents["n1"]
    for subject in ("operator/first", "operator/second"):
        fleet.regent_json("auth", "cert", "revoke", "--identity", subject)
        wait_until(lambda s=subject: s in trust(agent)["revoked"], 60, "the agent has the entry")
        fleet.regent_json("auth", "revocation", "delete", subject)
    assert "operator/first" in set(trust(agent)["revoked"]) - subjects(fleet)


def test_agents_and_peers_refuse_removed_member(make_fleet):
    fleet = make_fleet(3, *FAST_ELECTION, validity="1d")
    agent, rogue = fleet.agent("n1", "eu"), fleet.controllers[3]
    rogue.stop()
    fleet.leader().regent_json("cluster", "member", "remove", "3")
    wait_until(
        lambda: trust(agent)["revoked"].get("member/3", 0) > 1
        and sorted(trust(agent)["members"]) == [1, 2],
        60,
        "the agent saves both lists",
    )
    agent.kill()
    rogue.start()
    wait_until(lambda: "revoked" in rogue.log_text(), 60, "the peers refuse the member")
    # A leader that removes itself is revoked by its successor.
    leader = fleet.leader()
    survivor = fleet.controllers[3 - leader.id]
    wait_until(
        lambda: leader.regent("cluster", "member", "remove", str(leader.id)).code == OK
        or not leader.is_running(),
        60,
        "the leader is removed",
    )
    wait_until(
        lambda: survivor.regent("auth", "revocation", "list").out.count("removed from") == 2
        and not leader.is_running(),
        60,
        "the leader is revoked and exits",
    )
    survivor.kill()
    wait_refused(agent.start())


def test_leader_completes_interrupted_revocation_of_member(fleet):
    """Writes the intents that a crash leaves before (1) and after (7) a removal."""

    def revoked_before():
        return {
            row["subject"]: row["before"] for row in fleet.regent_json("auth", "revocation", "list")
        }

    with Admin(fleet.any().socket, seconds=30 * SLOW) as session:
        for member in (1, 7):
            session.send_write(
                "pki revoke",
                subject=f"member/{member}",
                before=1,
                force=True,
                text="pending until the member is removed",
            )
            assert session.receive()["code"] == "OK"
    wait_until(lambda: revoked_before()["member/7"] > 1, 30, "the former member is revoked")
    assert revoked_before()["member/1"] == 1


def test_agent_that_obeyed_removed_member_returns_or_shows_in_status(make_fleet, tmp_path):
    def wait_scaled(count):
        wait_until(
            lambda: [call["desired"] for call in scaler.hook_calls()[-1:]] == [count],
            90,
            lambda: f"{count} replicas: {scaler.feed()}",
        )

    fleet = make_fleet(3, *FAST_ELECTION, validity="1d")
    key, backup = "eu/shop/deployment/web", str(tmp_path / "backup")
    *members, rogue = fleet.controllers.values()
    fleet.regent_json("target", "put", key, "-", stdin="min: 1\nmax: 9\nactuator: {agent: n1}")
    fleet.regent_json("target", "override", key, "--replicas", "4")
    rogue.regent_json("cluster", "backup", backup)
    rogue.stop()
    fleet.leader().regent_json("cluster", "member", "remove", "3")
    for c in members:
        c.kill()
    subprocess.run([rogue.argv[0], "recover", *rogue.argv[1:]], check=True, capture_output=True)
    rogue.start()
    fleet.leader().regent_json("cluster", "restore", backup)  # Its timeline is now the newer one.
    rogue.regent_json("target", "override", key, "--replicas", "9")
    scaler, poisoned = fleet.agent("n1", "eu"), fleet.agent("n2", "eu")
    wait_scaled(9)
    scaler.stop()
    for c in members:
        rogue.regent_json("auth", "cert", "revoke", "--identity", f"member/{c.id}", "--force")
    wait_until(lambda: len(trust(poisoned)["revoked"]) == 2, 60, "the agent has both entries")
    rogue.kill()
    for process in (*members, scaler):
        process.start()
    wait_scaled(4)
    wait_until(
        lambda: "A client at 127.0.0.1 fails" in fleet.regent("status").out,
        60,
        "the status shows the agent that cannot connect",
    )


def test_status_shows_agents_that_refuse_or_follow_another_controller(fleet, make_fleet):
    """Both other clusters are newer. One has certificates from the same CA."""
    other = make_fleet(1, "--pki-dir", fleet.issue("member/1"))
    untrusted = make_fleet(1, validity="1d")
    stray = other.agent("stray", "eu", "--pki-dir", fleet.issue("agent/eu/stray"))
    wait_until(lambda: stray.feed().get("timeline"), 60, "the agent has the other state")
    stray.stop()
    stray.argv[stray.argv.index("--controllers") + 1] = fleet.endpoints()[0]
    stray.start()
    other.agents["wary"] = Agent(
        other.home,
        "wary",
        "eu",
        fleet.endpoints() + untrusted.endpoints(),
        ("--pki-dir", fleet.issue("agent/eu/wary")),
    ).start()
    wait_until(
        lambda: all(f"eu/{name}" in fleet.regent("status").out for name in other.agents),
        60,
        "the status names both agents",
    )
    rows = fleet.regent("status", "--json").json()["agent_conflicts"]
    assert {row["agent"] for row in rows} == {"stray", "wary"}
