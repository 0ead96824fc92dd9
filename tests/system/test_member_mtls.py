"""Tests mutual TLS between members: rejection of untrusted peers, and certificate rotation
without a restart.
"""
import os
import socket
import ssl
import subprocess
import time

import pytest
from harness import wire
from harness.fixtures import running_fleet
from harness.fleet import OK, SLOW, STABLE_ELECTION, program, wait_until

SPEC = "min: 1\nmax: 9\n"


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(3, *STABLE_ELECTION, validity="1d") as fleet:
        yield fleet


def client(folder):
    """Returns a TLS 1.3 client context with the certificate in `folder`, if any."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if folder is not None:
        context.load_cert_chain(os.path.join(folder, "cert.pem"), os.path.join(folder, "key.pem"))
    return context


def tls_exchange(port, context, payload=b""):
    """Sends `payload` over TLS and returns the received bytes, or the name of the TLS error."""
    with socket.create_connection(("127.0.0.1", port), 20 * SLOW) as sock:
        try:
            with context.wrap_socket(sock) as stream:
                stream.sendall(payload)
                return stream.recv(1000)
        except ssl.SSLError as error:
            return error.reason
        except ConnectionError:
            return "RESET"


def test_members_replicate_over_mtls(fleet):
    for c in fleet.controllers.values():
        assert c.regent("target", "put", f"eu/a/deployment/t{c.id}", "-", stdin=SPEC).code == OK
    fleet.wait_converged()
    result = fleet.any().regent("cluster", "status")
    assert result.code == OK and "CERT_EXPIRES" in result.out, result


def test_certificate_expiry_is_in_status_and_metrics(fleet):
    for c in fleet.controllers.values():
        assert c.status()["certificate_until"] > time.strftime("%Y-%m-%d")
        end = c.metric("regent_certificate_end_time_seconds")
        assert 80000 < end - time.time() < 90000
        backdated_s = time.time() - c.metric("regent_certificate_start_time_seconds")
        assert 86400 <= backdated_s < 90000


def test_untrusted_peer_is_rejected(fleet):
    port = fleet.any().peer_port
    assert tls_exchange(port, client(None)) == "TLSV13_ALERT_CERTIFICATE_REQUIRED"
    foreign = fleet.issue("member/2", authority="theirs")
    assert tls_exchange(port, client(foreign)) in (
        "TLSV1_ALERT_UNKNOWN_CA",
        "TLSV1_ALERT_DECRYPT_ERROR",
    )
    seconds = int(5 * SLOW)  # `auth cert issue` rejects a certificate that has already expired.
    expired = fleet.issue("operator/late", f"{seconds}s")
    time.sleep(seconds + 1)
    assert tls_exchange(port, client(expired)) == "SSLV3_ALERT_CERTIFICATE_EXPIRED"
    old = client(fleet.issue("operator/ann"))
    old.minimum_version = ssl.TLSVersion.TLSv1_2
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    assert tls_exchange(port, old) == "TLSV1_ALERT_PROTOCOL_VERSION"
    with socket.create_connection(("127.0.0.1", port), 20 * SLOW) as sock:
        sock.sendall(wire.peer_frame(1, b""))  # The plaintext peer protocol.
        assert sock.recv(1000)[:1] in (b"", b"\x15")  # A TLS alert.
    fleet.any().wait_log("rejected a peer connection")


def test_operator_certificate_cannot_send_raft_messages(fleet):
    """The certificate is trusted, but a Raft message from an operator closes the connection."""
    port = fleet.any().peer_port
    ann = client(fleet.issue("operator/ann"))
    assert tls_exchange(port, ann, wire.peer_frame(6, b"")) == b""


@pytest.mark.parametrize("name", ["member/2", "agent/eu/n1", "operator/ann"])
def test_controller_rejects_certificate_of_other_identity(fleet, tmp_path, name):
    folder = fleet.issue(name)
    for subcommand in ([], ["init"]):
        completed = subprocess.run(
            [
                program("regentd"),
                *subcommand,
                "--id",
                "1",
                "--peers",
                "1=127.0.0.1:1",
                "--data-dir",
                str(tmp_path),
                "--pki-dir",
                folder,
            ],
            capture_output=True,
            text=True,
            timeout=60,
        )
        assert completed.returncode == 1
        assert f"spiffe://regent/{name}, but this is member 1" in completed.stderr


def test_non_loopback_peers_require_pki(tmp_path):
    args = [
        "--id",
        "1",
        "--peers",
        "1=10.0.0.1:7414",
        "--data-dir",
        str(tmp_path),
        "--admin-socket",
        str(tmp_path / "sock"),
    ]
    subprocess.run([program("regentd"), "init", *args], check=True, capture_output=True, timeout=60)
    completed = subprocess.run(
        [program("regentd"), *args, "--insecure"], capture_output=True, text=True, timeout=60
    )
    assert completed.returncode == 1 and "--pki-dir" in completed.stderr, completed.stderr


def test_expired_certificates_are_replaced_without_restart(make_fleet):
    seconds = int(20 * SLOW)
    fleet = make_fleet(3, validity=f"{seconds}s")
    pids = [c.process.pid for c in fleet.controllers.values()]
    wait_until(
        lambda: all(
            "has expired" in c.log_text() or "expires soon" in c.log_text()
            for c in fleet.controllers.values()
        ),
        30,
        "an expiry warning",
    )
    wait_until(
        lambda: fleet.find_leader() is None, seconds + 60, "expired certificates break the quorum"
    )
    for member_id in fleet.controllers:
        fleet.issue(f"member/{member_id}")
    fleet.leader()
    assert fleet.regent("target", "put", "eu/a/deployment/t", "-", stdin=SPEC).code == OK
    fleet.wait_converged()
    assert pids == [c.process.pid for c in fleet.controllers.values()]
    assert all(c.is_running() for c in fleet.controllers.values())
