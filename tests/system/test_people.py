"""People: from another machine with a certificate, and by their names."""
import contextlib
import os
import pwd
import re
import shutil
import socket
import ssl
import subprocess
import threading
import time

import pytest
import wire
from conftest import running
from fleet import (FAILED, NOTFOUND, OK, REFUSED, SLOW, UNREACHABLE, USAGE,
                   Answer, HttpServer, free_port, make_bundle, program,
                   run_regent, until, write)

SPEC = "min: 1\nmax: 9\n"
ME = pwd.getpwuid(os.geteuid()).pw_name


@pytest.fixture(scope="module")
def secure():
    with running(3, valid="1d") as fleet:
        grant(fleet, "ann", "admin")
        yield fleet


@pytest.fixture
def home(tmp_path):
    """Nothing of who runs the tests says where a command goes."""
    return {"REGENT_CONTEXTS": str(tmp_path / "contexts.yaml"),
            "REGENT_SOCKET": "", "REGENT_SERVER": "", "REGENT_PKI": "",
            "REGENT_CONTEXT": ""}


def at(controller):
    return f"127.0.0.1:{controller.operators}"


def remote(fleet, name, *words, stdin=None, at_=None, env=None):
    """`regent` on another machine, with a certificate for operator/`name`."""
    return run_regent(*words, "--server", at_ or at(fleet.any()), "--pki-dir",
                      fleet.issue(f"operator/{name}"), "--timeout",
                      f"{10 * SLOW:.0f}s", stdin=stdin, env=env)


# -- from another machine ------------------------------------------------------


def test_a_certificate_opens_each_controller(secure):
    for c in secure.controllers.values():
        answer = remote(secure, "ann", "status", "--json", at_=at(c))
        assert answer.code == OK, answer
        assert answer.json()["id"] == c.id


def test_the_next_server_is_asked(secure):
    nobody = f"127.0.0.1:{free_port()}"
    last = at(secure.any())
    answer = remote(secure, "ann", "status", at_=f"{nobody},{last}")
    assert answer.code == OK and answer.err == "", answer
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        answer = remote(secure, "ann", "status",
                        at_=f"127.0.0.1:{port},{last}")
        assert answer.code == OK, answer


def test_errors_say_what_is_wrong(secure):
    nobody = f"localhost:{free_port()}"
    answer = remote(secure, "ann", "status", at_=nobody)
    assert answer.code == UNREACHABLE, answer
    assert nobody in answer.err and "refused" in answer.err
    answer = remote(secure, "ann", "status", at_="no.such.host.invalid:1")
    assert answer.code == UNREACHABLE and "invalid:1: " in answer.err, answer
    foreign = secure.issue("operator/eve", authority="theirs")
    answer = run_regent("status", "--server", at(secure.any()), "--pki-dir",
                        foreign)
    assert answer.code == REFUSED and "certificate" in answer.err, answer
    late = secure.issue("operator/late", f"{int(3 * SLOW)}s")
    until(lambda: run_regent("pki", "show", late).code != OK, 10, "it ends")
    answer = run_regent("status", "--server", at(secure.any()), "--pki-dir", late)
    assert answer.code == REFUSED and "expired at 2" in answer.err, answer
    answer = run_regent("status", "--server", at(secure.any()),
                        env={"REGENT_PKI": ""})
    assert answer.code == USAGE and "--pki-dir" in answer.err, answer


def test_programs_are_no_operators(secure):
    for name in ("agent/eu/n1", "member/2"):
        answer = run_regent("status", "--server", at(secure.any()), "--pki-dir",
                            secure.issue(name))
        assert answer.code == REFUSED, answer
        assert "not an operator certificate" in answer.err, answer
    # Nor is a controller who only has an operator's certificate.
    with impostor(secure) as port:
        answer = remote(secure, "ann", "status", at_=f"127.0.0.1:{port}")
    assert answer.code == REFUSED and "operator/bob" in answer.err, answer


@contextlib.contextmanager
def impostor(fleet):
    """The port of a server that shows the certificate of an operator."""
    folder = fleet.issue("operator/bob")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    context.load_verify_locations(f"{folder}/ca.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    server = socket.create_server(("127.0.0.1", 0))
    server.settimeout(60 * SLOW)

    def serve():
        with contextlib.suppress(OSError):
            with context.wrap_socket(server.accept()[0],
                                     server_side=True) as stream:
                stream.recv(1)
    thread = threading.Thread(target=serve)
    thread.start()
    with server:
        yield server.getsockname()[1]
        thread.join(60 * SLOW)


# -- contexts ------------------------------------------------------------------


def test_a_context_says_where_commands_go(secure, home):
    def regent(*words, **more):
        return run_regent(*words, env={**home, **more})

    pki = secure.issue("operator/ann")
    servers = ",".join(at(c) for c in secure.controllers.values())
    assert regent("context", "list").code == OK
    assert regent("context", "set", "prod", "--server", servers, "--pki-dir",
                  pki).code == OK
    assert regent("context", "set", "here", "--socket",
                  secure.any().socket).code == OK
    rows = regent("context", "list", "--json").json()
    assert [r["context"] for r in rows] == ["here", "prod"]
    assert regent("status", "--context", "prod").code == OK
    assert regent("--context", "here", "status").code == OK
    assert regent("status", REGENT_CONTEXT="prod").code == OK
    assert regent("status", REGENT_SERVER=servers, REGENT_PKI=pki).code == OK
    answer = regent("context", "use", "prod", REGENT_SERVER=servers)
    assert answer.code == OK and "REGENT_SERVER is set" in answer.err, answer
    assert regent("context", "use", "prod").err == ""
    assert regent("status").code == OK
    # A controller may come later: its path is whole then, too.
    assert regent("context", "set", "later", "--socket", "no/such").code == OK
    rows = {r["context"]: r["at"] for r in
            regent("context", "list", "--json").json()}
    assert rows["later"] == os.path.join(os.getcwd(), "no/such")
    assert regent("context", "delete", "prod").code == OK
    assert regent("status", "--context", "prod").code == USAGE
    assert regent("context", "use", "prod").code == NOTFOUND


@pytest.fixture
def two(make_fleet, home):
    """`regent` of somebody who knows two clusters and one that is gone, with the
    clusters by their names."""
    def regent(*words, stdin=None):
        return run_regent(*words, env=home, stdin=stdin)

    clusters = {"a": make_fleet(0).any(), "b": make_fleet(0).any()}
    for name, c in clusters.items():
        until(lambda: c.status().get("leader"), 30, "it leads")
        assert regent("context", "set", name, "--socket", c.socket).code == OK
    assert regent("context", "set", "gone", "--socket", "/no/such").code == OK
    return regent, clusters


def test_all_clusters_are_asked_and_none_hides_another(two):
    regent, clusters = two
    for name, c in clusters.items():
        c.ask_json("target", "put", f"eu/{name}/deployment/x", "-", stdin=SPEC)
    answer = regent("--context", "all", "target", "list")
    assert answer.code == UNREACHABLE and "gone: cannot connect" in answer.err
    parts = re.split(r"==> (\w+) <==\n", answer.out)[1:]
    assert parts[::2] == ["a", "b", "gone"]
    assert "eu/a/deployment/x" in parts[1] and "eu/b/deployment/x" in parts[3]
    assert regent("context", "delete", "gone").code == OK
    answer = regent("--context", "all", "target", "list", "--json")
    assert answer.code == OK, answer
    assert [(row["context"], row["key"]) for row in answer.json()] == \
        [("a", "eu/a/deployment/x"), ("b", "eu/b/deployment/x")]
    answer = regent("--context", "all", "status", "--json")
    assert [one["context"] for one in answer.json()] == ["a", "b"], answer
    answer = regent("--context", "all", "target", "pause", "eu/a/deployment/x")
    assert answer.code == USAGE and "does not support --context all" in answer.err, answer


def test_a_bundle_goes_to_each_cluster_that_has_the_region(two, tmp_path):
    regent, clusters = two
    first, second = clusters.values()

    def push(replicas, *words):
        bundle = str(tmp_path / "bundle")
        write(bundle, "scaling.rego",
              f"package scaling\n\ndesired_replicas := {replicas}\n")
        return regent("bundle", "push", bundle, "--context", *words)

    def versions():
        return [[row["version"] for row in c.ask_json("bundle", "list")
                 if row.get("active")] for c in clusters.values()]

    answer = push(1, "all", "--region", "eu")
    assert answer.code == UNREACHABLE and "no reachable cluster has " \
        "region eu" in answer.err, answer
    assert push(1, "a", "--region", "eu").code == OK
    # One cluster by two names is changed once.
    assert regent("context", "set", "again", "--socket",
                  first.socket).code == OK
    answer = push(2, "all", "--region", "eu")
    assert answer.code == FAILED, answer
    assert "applied in a; not applied in gone" in answer.err, answer
    assert versions() == [[2], []]
    assert regent("context", "delete", "gone").code == OK
    assert push(3, "b", "--region", "eu").code == OK
    assert push(4, "all", "--region", "eu").code == OK
    assert versions() == [[3], [2]]
    answer = regent("bundle", "rollback", "--context", "all", "--region", "eu")
    assert answer.code == OK and answer.err == "", answer
    assert versions() == [[2], [1]]
    # Once more would take good ones away.
    answer = regent("bundle", "rollback", "--context", "all", "--region", "eu")
    assert answer.code == REFUSED, answer
    assert "a and b have different active bundles" in answer.err, answer
    assert versions() == [[2], [1]]
    answer = regent("bundle", "rollback", "--context", "all", "--region", "eu",
                    "--version", "1")
    assert answer.code == USAGE and "apply to one cluster" in answer.err, answer


# -- who did it ----------------------------------------------------------------


def test_by_names_people(secure):
    c = secure.any()
    key = "eu/a/deployment/by"
    assert c.regent("target", "put", key, "-", stdin=SPEC).code == OK
    assert remote(secure, "ann", "target", "set", key, "3").code == OK
    shown = c.ask_json("target", "show", key)
    assert shown["changed"]["by"] == shown["pin"]["by"] == "ann"
    rows = [r for r in c.ask_json("audit", "list") if r.get("key") == key]
    assert [r["by"] for r in rows] == ["ann", f"{ME}@{c.id}"]
    assert "ann" in c.regent("explain", "target", key).out
    assert "ann" in c.regent("status").out


# -- roles ---------------------------------------------------------------------


def grant(fleet, who, role, region=None):
    words = ["--region", region] if region else []
    answer = fleet.any().regent("role", "grant", who, role, *words)
    assert answer.code == OK, answer
    fleet.wait_equal()


def test_a_role_holds_in_its_region(secure, tmp_path):
    key, away = "eu/a/deployment/roles", "us/a/deployment/roles"
    for k in (key, away):
        assert secure.any().regent("target", "put", k, "-",
                                   stdin=SPEC).code == OK
    grant(secure, "olaf", "operator", "eu")
    assert remote(secure, "olaf", "target", "pause", key).code == OK
    assert remote(secure, "olaf", "target", "resume", key).code == OK
    for words, due in (
            (("target", "pause", away), "operator in region us"),
            (("target", "delete", key), "author in region eu"),
            (("target", "list"), "viewer in all regions"),
            (("role", "grant", "olaf", "admin"), "admin in all regions")):
        answer = remote(secure, "olaf", *words)
        assert answer.code == REFUSED and due in answer.err, answer
    rows = remote(secure, "olaf", "target", "list", "--region", "eu",
                  "--json").json()
    assert {r["key"].split("/")[0] for r in rows} == {"eu"}
    # And with the signals of that region a policy can be tried on it.
    bundle = make_bundle(str(tmp_path))
    answer = remote(secure, "olaf", "replay", bundle, "--region", "us", "--since", "1h")
    assert answer.code == REFUSED and "viewer in region us" in answer.err, answer
    answer = remote(secure, "olaf", "replay", bundle, "--region", "eu", "--since", "1h")
    assert answer.code in (OK, NOTFOUND) and "role" not in answer.err, answer
    # The status of a cluster is for all, what is held there is not.
    assert remote(secure, "ann", "target", "pause", away).code == OK
    held = remote(secure, "olaf", "status", "--json").json()["held"]
    assert away not in [row["key"] for row in held]
    held = remote(secure, "ann", "status", "--json").json()["held"]
    assert away in [row["key"] for row in held]


def test_the_audit_shows_who_tried_to_change_something(secure):
    grant(secure, "vera", "viewer")
    key = "eu/a/deployment/audited"
    for c in secure.controllers.values():  # leader and followers
        answer = remote(secure, "vera", "target", "put", key, "-", stdin=SPEC,
                        at_=at(c))
        assert answer.code == REFUSED and "author" in answer.err, answer

    def refusals():
        rows = secure.any().ask_json("audit", "list")
        return [r for r in rows if r["by"] == "vera"]
    until(lambda: len(refusals()) == len(secure.controllers), 10,
          "all refusals are in the audit")
    assert all(r["event"] == "refused" and r["key"] == key
               for r in refusals())
    assert "requires the role author" in secure.any().regent("audit", "list").out


def test_a_pipeline_pushes_a_bundle(secure, tmp_path):
    grant(secure, "ci", "author", "eu")
    bundle = str(tmp_path)
    write(bundle, "scaling.rego", "package scaling\n\ndesired_replicas := 2\n")
    answer = remote(secure, "ci", "bundle", "push", bundle, "--region", "us")
    assert answer.code == REFUSED and "in region us; ci has no role" in answer.err
    servers = ",".join(at(c) for c in secure.controllers.values())
    answer = remote(secure, "ci", "bundle", "push", bundle, "--region", "eu",
                    at_=servers)
    assert answer.code == OK, answer
    assert secure.any().ask_json("bundle", "list")[0]["by"] == "ci"


def test_who_follows_hears_no_more_once_his_role_is_gone(secure):
    grant(secure, "fred", "viewer")
    folder = secure.issue("operator/fred")
    follower = subprocess.Popen(
        [program("regent"), "decisions", "--follow", "--server",
         at(secure.any()), "--pki-dir", folder], stdout=subprocess.PIPE,
        stderr=subprocess.PIPE, text=True)
    try:
        time.sleep(1)
        assert follower.poll() is None
        assert secure.any().regent("role", "revoke", "fred").code == OK
        _, said = follower.communicate(timeout=30 * SLOW)
    finally:
        follower.kill()
    assert follower.returncode == REFUSED and "viewer" in said, said


def test_nobody_can_lock_everyone_out(secure):
    c = secure.any()
    mine = f"{ME}@{c.id}"
    grant(secure, mine, "viewer")
    key = "eu/a/deployment/owner"
    assert c.regent("target", "put", key, "-", stdin=SPEC).code == OK
    for who in {row["who"] for row in c.ask_json("role", "list")} - {"ann"}:
        assert c.regent("role", "revoke", who).code == OK
    assert c.regent("target", "delete", key).code == OK
    assert c.regent("role", "revoke", "nobody").code == NOTFOUND
    for who, role in (("a/b", "viewer"), ("ann", "king")):
        assert c.regent("role", "grant", who, role).code == REFUSED


@pytest.mark.skipif(os.geteuid() != 0, reason="requires root")
def test_local_users_need_a_role(secure):
    c = secure.any()
    own = os.path.join(secure.home, "regent")  # where everybody may come
    shutil.copy(program("regent"), own)
    os.chmod(secure.home, 0o711)

    def as_nobody(*words):
        done = subprocess.run([own, *words, "--socket", c.socket],
                              user="nobody", group="nogroup", cwd="/",
                              capture_output=True, text=True, timeout=60)
        return Answer(done)
    answer = as_nobody("status")
    assert answer.code == REFUSED and f"nobody@{c.id}" in answer.err, answer
    grant(secure, f"nobody@{c.id}", "viewer")
    assert as_nobody("status").code == OK
    answer = as_nobody("role", "grant", f"nobody@{c.id}", "admin")
    assert answer.code == REFUSED and "role admin" in answer.err, answer


@pytest.mark.skipif(os.geteuid() != 0, reason="requires root")
def test_strangers_take_no_places(secure):
    """Whoever is on the machine, or reaches the port, may knock."""
    c, held = secure.any(), []
    os.chmod(secure.home, 0o711)
    assert c.regent("role", "grant", "ann", "admin").code == OK
    try:
        os.seteuid(pwd.getpwnam("daemon").pw_uid)
        try:
            for _ in range(100):
                held.append(socket.socket(socket.AF_UNIX))
                held[-1].connect(c.socket)
        finally:
            os.seteuid(0)
        held += [socket.create_connection(("127.0.0.1", c.operators))
                 for _ in range(300)]
        assert c.regent("status").code == OK
        assert remote(secure, "ann", "status").code == OK
    finally:
        for sock in held:
            sock.close()


def test_sessions_that_want_nothing_make_room_for_others(secure):
    """Scripts on other machines leave theirs behind, too."""
    c, folder, held = secure.any(), secure.issue("operator/ann"), []
    assert c.regent("role", "grant", "ann", "admin").code == OK
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    context.load_verify_locations(f"{folder}/ca.pem")
    hello = wire.frame(wire.message("hello", protocol=wire.PROTOCOL,
                                    program="test"))
    try:
        for _ in range(66):
            held.append(context.wrap_socket(socket.create_connection(
                ("127.0.0.1", c.operators), 10 * SLOW)))
            held[-1].sendall(hello)
            assert b"welcome" in held[-1].recv(4096)
        assert remote(secure, "ann", "status", at_=at(c)).code == OK
    finally:
        for sock in held:
            sock.close()


def openssl(*words):
    subprocess.run(["openssl", *words], check=True, capture_output=True,
                   timeout=60)


def test_bundles_are_signed_where_a_region_has_keys(secure, tmp_path):
    source, built = str(tmp_path / "source"), str(tmp_path / "built.tar.gz")
    os.mkdir(source)
    write(source, "scaling.rego", "package scaling\n\ndesired_replicas := 2\n")
    keys = [str(tmp_path / name) for name in ("ours", "theirs")]
    for key in keys:
        openssl("genrsa", "-out", key, "2048")
        openssl("rsa", "-in", key, "-pubout", "-out", key + ".pub")

    def push(path, region="signed"):
        return secure.regent("bundle", "push", path, "--region", region)

    def build(key):
        assert run_regent("build", "-b", source, "--signing-key", key, "-o",
                          built).code == OK
        return built
    answer = secure.regent("signing-key", "add", "ci", keys[0], "--region", "signed")
    assert answer.code == REFUSED and "public key" in answer.err, answer
    assert secure.regent("signing-key", "add", "ci", keys[0] + ".pub", "--region",
                         "signed").code == OK
    for path in (source, build(keys[1])):
        answer = push(path)
        assert answer.code == REFUSED and "is not signed" in answer.err, answer
    assert push(source, "free").code == OK
    assert push(build(keys[0])).code == OK
    assert "ci" in secure.regent("signing-key", "list").out
    assert secure.regent("signing-key", "delete", "ci", "--region",
                         "signed").code == OK
    assert push(source).code == OK


# -- what a controller fetches for people ----------------------------------------


def test_a_pull_reaches_no_secrets(secure):
    """The leader would fetch it, from where it stands."""
    server = HttpServer()
    server.body = b'{"secret": 1}'
    try:
        for host in ("127.0.0.1", "localhost", "2130706433", "[::1]",
                     "[::ffff:127.0.0.1]", "0.0.0.0"):
            answer = secure.regent("data", "source", "set", "s",
                                   f"http://{host}:{server.port}/")
            assert answer.code == REFUSED, (host, answer)
            assert "pull-allowlist" in answer.err, (host, answer)
        answer = secure.regent("data", "source", "set", "s", "http://169.254.169.254/")
        assert answer.code == REFUSED, answer
        # A name tells only when it is looked up where it leads.
        assert secure.regent(
            "data", "source", "set", "s", f"http://pull.localhost:{server.port}/",
            "--every", "5s").code == OK
        row = until(lambda: [r for r in secure.any().ask_json("data", "list")
                             if r.get("error")], 30, "the pull has failed")[0]
        assert "allowlist" in row["error"]["text"], row
        assert server.asked == 0
    finally:
        server.close()


def test_a_pull_reaches_what_the_configuration_names(make_fleet):
    server = HttpServer()
    server.body = b'{"a": 1}'
    fleet = make_fleet(1, "--pull-allowlist", "127.0.0.0/8")
    try:
        url = f"http://127.0.0.1:{server.port}/"
        assert fleet.regent("data", "source", "set", "s", url).code == OK
        until(lambda: fleet.regent("data", "show", "s").code == OK, 30,
              "the document is there")
        answer = fleet.regent("data", "source", "set", "t", "http://192.0.2.1/")
        assert answer.code == REFUSED, answer
        # Nobody is sent elsewhere.
        server.status = 302
        assert fleet.regent("data", "source", "set", "r", url).code == OK
        until(lambda: "answered 302" in fleet.regent("data", "list").out, 30,
              "a redirect is an error")
    finally:
        server.close()
