"""Tests agent enrollment with a one-time join token, and automatic certificate renewal."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import subprocess
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, SLOW, Agent, free_port, run_regent, wait_until


def install_issuer(fleet, validity, *options):
    """Gives each member an intermediate CA, so that it can issue agent certificates."""
    for identifier in fleet.controllers:
        result = run_regent(
            "auth",
            "issuer",
            "init",
            os.path.join(fleet.home, "authority"),
            os.path.join(fleet.home, f"authority-member-{identifier}"),
            "--valid",
            validity,
            *options,
        )
        assert result.code == OK, result


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(1, validity="1d") as instance:
        yield instance


def token(fleet, agent, *options):
    result = fleet.regent("cluster", "agent", "token", agent, *options)
    assert result.code == OK, result
    return result.out.strip()


def start(fleet, identifier, *options, folder=None):
    """Starts an agent that has no certificate."""
    agent = Agent(fleet.home, identifier, "eu", fleet.endpoints(), options)
    if folder is not None:
        agent.argv[agent.argv.index("--data-dir") + 1] = folder
    fleet.agents[folder or identifier] = agent
    return agent.start()


def wait_in_sync(agent):
    wait_until(
        lambda: agent.feed().get("enrolled") and agent.feed().get("in_sync"),
        30,
        lambda: agent.log_text()[-2000:],
    )


def assert_refused(agent, message):
    wait_until(lambda: not agent.is_running(), 20, "the agent exits")
    assert message in agent.log_text(), agent.log_text()


def test_join_token_enrolls_exactly_one_agent(fleet, tmp_path):
    result = fleet.regent("cluster", "agent", "token", "eu/n1")
    assert result.code != OK and "no certificate issuer" in result.err
    install_issuer(fleet, "1d")
    secret = token(fleet, "eu/n1", "--valid", "10m", "--note", "new node")
    assert secret.startswith("http://127.0.0.1:")
    (tmp_path / "token").write_text(secret + "\n")
    agent = start(fleet, "n1", "--join-token-file", str(tmp_path / "token"))
    wait_in_sync(agent)
    # An enrolled agent restarts without the token.
    agent.stop()
    agent.argv = agent.argv[:-2]
    wait_in_sync(agent.start())
    # The token works neither a second time nor for another agent ID.
    assert_refused(
        start(fleet, "n1", "--join-token", secret, folder=str(tmp_path / "b")),
        "the token was already used",
    )
    assert_refused(start(fleet, "n2", "--join-token", secret), "unknown join token")
    assert_refused(start(fleet, "n3", "--join-token", "http://127.0.0.1:1#12"), "invalid token")
    rows = fleet.regent_json("cluster", "audit", "list")
    assert {"create_join_token", "use_join_token"} <= {row["command"] for row in rows}
    text = json.dumps(rows)
    assert "new node" in text and secret.split("#")[1][:32] not in text


def test_remote_listener_without_a_host_name_is_reported(make_fleet):
    def is_reported():
        return "Applications cannot verify agent eu/n1" in fleet.regent("doctor").out

    fleet, port = make_fleet(1, validity="1d"), free_port()
    install_issuer(fleet, "1d")
    agent = start(
        fleet,
        "n1",
        "--join-token",
        token(fleet, "eu/n1"),
        "--http-address",
        f"[::ffff:127.0.0.1]:{port}",
    )
    agent.wait_log("its certificate has no host name")
    wait_until(is_reported, 60, "doctor reports it")

    issued = fleet.issue("agent/eu/n1", host="127.0.0.1")  # The remedy.
    shutil.copytree(issued, os.path.join(fleet.home, "n1", "pki"), dirs_exist_ok=True)
    tls = ssl.create_default_context(cafile=os.path.join(issued, "ca.pem"))

    def is_verified():
        with contextlib.suppress(OSError), socket.create_connection(
            ("127.0.0.1", port), 60
        ) as plain, tls.wrap_socket(plain, server_hostname="127.0.0.1"):
            return True
        return False

    wait_until(is_verified, 60, "a client verifies the agent")
    wait_until(lambda: not is_reported(), 60, "doctor no longer reports it")


def test_agent_renews_its_certificate(make_fleet):
    """The agent enrolls over TLS, as it would from another machine."""
    fleet = make_fleet(1, "--http-address", f"0.0.0.0:{free_port()}", validity="1d")
    install_issuer(fleet, f"{int(60 * SLOW)}s")
    secret = token(fleet, "eu/n1")
    assert secret.startswith("https://127.0.0.1:")
    agent = start(fleet, "n1", "--join-token", secret)
    wait_in_sync(agent)
    assert secret.split("#")[1][:32] not in agent.command_line()
    end = agent.metric("regent_certificate_end_time_seconds")
    assert end < time.time() + 61 * SLOW
    install_issuer(fleet, "1d")
    wait_until(
        lambda: agent.metric("regent_certificate_end_time_seconds") > end + 3600,
        60,
        lambda: agent.log_text()[-2000:],
    )
    wait_in_sync(agent)


def assert_strictly_valid(authority, *chains):
    """Verifies a CA and PEM chains against RFC 5280, as Python 3.13 does by default."""
    for chain in (authority, *chains):
        result = subprocess.run(
            [
                "openssl",
                "verify",
                "-x509_strict",
                "-check_ss_sig",
                "-CAfile",
                authority,
                "-untrusted",
                chain,
                chain,
            ],
            capture_output=True,
            text=True,
        )
        assert result.returncode == 0, result
    assert not has_empty_key_identifier(authority)


def has_empty_key_identifier(path):
    """Finds the extension's OID before an empty sequence, which OpenSSL 3.0 tolerates."""
    return bytes.fromhex("0603551d2304023000") in ssl.PEM_cert_to_DER_cert(path.read_text())


def enroll(fleet, identifier, folder):
    agent = start(
        fleet, identifier, "--join-token", token(fleet, f"eu/{identifier}"), folder=str(folder)
    )
    wait_in_sync(agent)
    return agent


def test_new_token_replaces_a_revoked_certificate(fleet, tmp_path):
    install_issuer(fleet, "1d")
    agent = enroll(fleet, "revoked", tmp_path)
    key = (tmp_path / "pki/key.pem").read_text()

    def restart(secret):
        agent.stop()
        agent.argv[-1] = secret
        wait_in_sync(agent.start())

    restart(agent.argv[-1])
    assert agent.log_text().count("enrolled and stored") == 1
    # A token that cannot be used must not keep a working agent from starting.
    restart("http://127.0.0.1:1#" + "0" * len(agent.argv[-1].split("#")[1]))
    assert "cannot enroll again" in agent.log_text()
    assert (tmp_path / "pki/key.pem").read_text() == key
    fleet.regent_json("cluster", "agent", "delete", "eu/revoked")
    restart(token(fleet, "eu/revoked"))
    assert (tmp_path / "pki/key.pem").read_text() != key


def test_cluster_whose_agents_cannot_renew_is_not_healthy(make_fleet, tmp_path):
    def wait_reported(text):
        wait_until(lambda: text in str(fleet.regent("status", "--json").out), 60, text)
        assert not fleet.regent("status").out.startswith("Healthy")

    fleet = make_fleet(1, validity="1d")
    pki = pathlib.Path(fleet.home, "authority-member-1")
    install_issuer(fleet, "1d")
    agent = start(fleet, "n1", "--join-token", token(fleet, "eu/n1"))
    agent.wait_log("loaded new credentials")

    # The agent has just renewed, so only the controller can notice these faults.
    (pki / "issuer.pem").unlink()
    wait_reported("has no certificate issuer")
    assert run_regent("auth", "ca", "init", str(tmp_path)).code == OK
    assert run_regent("auth", "issuer", "init", str(tmp_path), str(pki)).code == OK
    wait_reported("issuer is invalid")
    assert "issuer is invalid" in fleet.regent("cluster", "agent", "token", "eu/n2").err
    (pki / "issuer-key.pem").unlink()
    wait_reported("cannot load its issuer")

    # This issuer works, so only the agent can notice.
    install_issuer(fleet, "1d", "--region", "us")
    agent.stop()
    agent.start()
    wait_reported("The certificate of agent eu/n1 cannot be renewed")


def test_expiry_of_the_issuer_is_reported(fleet):
    def is_reported():
        return "The issuer of controller 1" in fleet.regent("status").out

    install_issuer(fleet, "2s")
    wait_until(is_reported, 60, "status names the issuer")
    install_issuer(fleet, "1d")
    wait_until(lambda: not is_reported(), 60, "the new issuer resolves the problem")


def test_expiry_of_other_certificate_files_is_reported(make_fleet, tmp_path):
    def write_ca(name, validity):
        shutil.rmtree(tmp_path / name, ignore_errors=True)
        assert (
            run_regent("auth", "ca", "init", str(tmp_path / name), "--valid", validity).code == OK
        )
        return str(tmp_path / name)

    def reported():
        return set(re.findall(r"The (\S+) certificate of (\w+)", fleet.regent("status").out))

    fleet = make_fleet(
        1,
        "--front-proxy-ca-file",
        write_ca("proxy", "2s") + "/ca.pem",
        "--otlp-url",
        "https://localhost:1 pki=" + write_ca("otlp", "2s"),
        validity="1d",
    )
    fleet.agent(
        "n1", "eu", "--decision-log", f"https://localhost:1 ca={write_ca('log', '2s')}/ca.pem"
    )
    expected = {
        ("front-proxy-ca-file", "controller"),
        ("otlp-url", "controller"),
        ("decision-log", "agent"),
    }
    wait_until(lambda: reported() == expected, 60, reported)
    for name in ("proxy", "otlp", "log"):
        write_ca(name, "1d")
    # Only a restart loads the front proxy's CA.
    wait_until(lambda: reported() == {("front-proxy-ca-file", "controller")}, 60, reported)


def test_issued_chains_pass_strict_verification(fleet, tmp_path):
    home = pathlib.Path(fleet.home)
    install_issuer(fleet, "1d")
    enroll(fleet, "strict", tmp_path / "enrolled")
    names = ["member/9", "agent/eu/n9", "operator/ann"]
    for name in names:
        assert (
            run_regent(
                "auth",
                "cert",
                "issue",
                str(home / "authority"),
                name,
                str(tmp_path / name),
                "--host",
                "controller.example,10.0.0.1",
            ).code
            == OK
        )
    assert_strictly_valid(
        home / "authority/ca.pem",
        home / "authority-member-1/issuer.pem",
        *(tmp_path / name / "cert.pem" for name in [*names, "enrolled/pki"]),
    )


def test_no_command_writes_an_expired_certificate(tmp_path):
    valid, expired, out = (str(tmp_path / name) for name in ("valid", "expired", "out"))
    assert run_regent("auth", "ca", "init", valid).code == OK
    assert run_regent("auth", "ca", "init", expired, "--valid", "1s").code == OK
    check = ["openssl", "x509", "-checkend", "0", "-in", f"{expired}/ca.pem"]
    wait_until(lambda: subprocess.run(check).returncode, 30, "the CA expires")
    for command, error in [
        (f"cluster bootstrap a --ca {expired} --out {out}", "Replace an expired CA"),
        (f"auth cert issue {expired} operator/ann {out}", "Replace an expired CA"),
        (f"auth issuer init {expired} {out}", "Replace an expired CA"),
        (f"auth ca init {out} --valid 1ms", "--valid"),
        (f"auth cert issue {valid} operator/ann {out} --valid 1ms", "--valid"),
        (f"auth issuer init {valid} {out} --valid 1ms", "--valid"),
    ]:
        result = run_regent(*command.split())
        assert result.code != OK and error in result.err, result
        assert sorted(os.listdir(tmp_path)) == ["expired", "valid"]


def test_bootstrap_hands_out_no_key_of_the_ca_and_warns_of_a_missing_member(tmp_path):
    ca, out = tmp_path / "ca", tmp_path / "out"
    bootstrap = ["cluster", "bootstrap", "2=b", "c", "--ca", str(ca), "--out"]
    assert run_regent("auth", "ca", "init", str(ca)).code == OK
    assert "list the surviving members" in run_regent(*bootstrap, str(tmp_path / "two")).out
    (ca / "ca.pem").write_text((ca / "ca.pem").read_text() + (ca / "ca-key.pem").read_text())
    for args in bootstrap, ["auth", "cert", "issue", str(ca), "operator/ann"]:
        result = run_regent(*args, str(out))
        assert result.code != OK and "remove the private key" in result.err, result
        assert not out.exists()
