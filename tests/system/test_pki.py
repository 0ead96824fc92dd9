"""Members with certificates: nobody else is heard, and nobody has to restart
for a new one."""
import os
import socket
import ssl
import subprocess
import time

import pytest
import wire
from conftest import running
from fleet import OK, SLOW, program, until

SPEC = "min: 1\nmax: 9\n"


@pytest.fixture(scope="module")
def secure():
    with running(3, valid="1d") as fleet:
        yield fleet


def client(folder):
    """TLS as a member speaks it, with the certificate in `folder` if any."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if folder is not None:
        context.load_cert_chain(os.path.join(folder, "cert.pem"),
                                os.path.join(folder, "key.pem"))
    return context


def hears(port, context, says=b""):
    """What the listener says before it hangs up: bytes, or how TLS ended."""
    with socket.create_connection(("127.0.0.1", port), 20 * SLOW) as sock:
        try:
            with context.wrap_socket(sock) as stream:
                stream.sendall(says)
                return stream.recv(1000)
        except ssl.SSLError as error:
            return error.reason
        except ConnectionError:
            return "RESET"


def test_three_members_work_as_one(secure):
    for c in secure.controllers.values():
        assert c.regent("target", "put", f"eu/a/deployment/t{c.id}", "-",
                        stdin=SPEC).code == OK
    secure.wait_equal()
    answer = secure.any().regent("cluster", "status")
    assert answer.code == OK and "CERT_EXPIRES" in answer.out, answer


def test_everybody_says_when_a_certificate_ends(secure):
    for c in secure.controllers.values():
        assert c.status()["certificate_until"] > time.strftime("%Y-%m-%d")
        end = c.metric("regent_certificate_end_time_seconds")
        assert 80000 < end - time.time() < 90000
        assert c.metric("regent_certificate_start_time_seconds") < time.time()


def test_strangers_hear_nothing(secure):
    port = secure.any().peer
    assert hears(port, client(None)) == "TLSV13_ALERT_CERTIFICATE_REQUIRED"
    foreign = secure.issue("member/2", authority="theirs")
    assert hears(port, client(foreign)) in ("TLSV1_ALERT_UNKNOWN_CA",
                                            "TLSV1_ALERT_DECRYPT_ERROR")
    seconds = int(5 * SLOW)  # `issue` refuses to write what is over already
    expired = secure.issue("operator/late", f"{seconds}s")
    time.sleep(seconds + 1)
    assert hears(port, client(expired)) == "SSLV3_ALERT_CERTIFICATE_EXPIRED"
    old = client(secure.issue("operator/ann"))
    old.minimum_version = ssl.TLSVersion.TLSv1_2
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    assert hears(port, old) == "TLSV1_ALERT_PROTOCOL_VERSION"
    with socket.create_connection(("127.0.0.1", port), 20 * SLOW) as sock:
        sock.sendall(wire.peer_frame(1, b""))  # as members do in the clear
        assert sock.recv(1000)[:1] in (b"", b"\x15")  # an alert of TLS
    assert "rejected a peer connection" in secure.any().text()


def test_who_is_no_member_is_not_served_as_one(secure):
    """He is somebody; but what only members say ends the connection."""
    port = secure.any().peer
    ann = client(secure.issue("operator/ann"))
    assert hears(port, ann, wire.peer_frame(6, b"")) == b""


@pytest.mark.parametrize("name", ["member/2", "agent/eu/n1", "operator/ann"])
def test_a_controller_has_its_own_certificate(secure, tmp_path, name):
    folder = secure.issue(name)
    for word in ([], ["init"]):
        done = subprocess.run(
            [program("regentd"), *word, "--id", "1", "--peers",
             "1=127.0.0.1:1", "--data-dir", str(tmp_path), "--pki-dir", folder],
            capture_output=True, text=True, timeout=60)
        assert done.returncode == 1
        assert f"spiffe://regent/{name}, but this is member 1" in done.stderr


def test_other_machines_need_certificates(tmp_path):
    words = ["--id", "1", "--peers", "1=10.0.0.1:7414", "--data-dir",
             str(tmp_path), "--admin-socket", str(tmp_path / "sock")]
    subprocess.run([program("regentd"), "init", *words], check=True,
                   capture_output=True, timeout=60)
    done = subprocess.run([program("regentd"), *words, "--insecure"],
                          capture_output=True, text=True, timeout=60)
    assert done.returncode == 1 and "--pki-dir" in done.stderr, done.stderr


def test_certificates_end_and_are_renewed_without_a_restart(make_fleet):
    seconds = int(20 * SLOW)
    fleet = make_fleet(3, valid=f"{seconds}s")
    pids = [c.process.pid for c in fleet.controllers.values()]
    until(lambda: all("has expired" in c.text() or "expires soon" in c.text()
                      for c in fleet.controllers.values()), 30, "a warning")
    until(lambda: fleet.find_leader() is None, seconds + 60,
          "nobody believes in certificates that are over")
    for ident in fleet.controllers:
        fleet.issue(f"member/{ident}")
    fleet.leader()
    assert fleet.regent("target", "put", "eu/a/deployment/t", "-",
                        stdin=SPEC).code == OK
    fleet.wait_equal()
    assert pids == [c.process.pid for c in fleet.controllers.values()]
    assert all(c.runs() for c in fleet.controllers.values())
