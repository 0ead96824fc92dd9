"""Tests remote administration with client certificates, CLI contexts, role-based access
control (RBAC), bundle signing keys and the pull allowlist.
"""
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
from harness import wire
from harness.fixtures import running_fleet
from harness.fleet import (
    FAILED,
    NOTFOUND,
    OK,
    REFUSED,
    SLOW,
    STABLE_ELECTION,
    UNREACHABLE,
    USAGE,
    CommandResult,
    HttpServer,
    free_port,
    make_bundle,
    program,
    run_regent,
    wait_until,
    write,
)

SPEC = "min: 1\nmax: 9\n"
LOCAL_USER = pwd.getpwuid(os.geteuid()).pw_name


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(3, *STABLE_ELECTION, validity="1d") as fleet:
        grant(fleet, "ann", "admin")
        yield fleet


@pytest.fixture
def clean_env(tmp_path):
    """Returns an environment that hides the user's own contexts and REGENT_* variables."""
    return {
        "REGENT_CONTEXTS": str(tmp_path / "contexts.yaml"),
        "REGENT_SOCKET": "",
        "REGENT_SERVER": "",
        "REGENT_PKI": "",
        "REGENT_CONTEXT": "",
    }


def admin_address(controller):
    return f"127.0.0.1:{controller.admin_port}"


def remote(fleet, name, *args, stdin=None, server=None, env=None):
    """Runs `regent` over the remote admin port, with a certificate for operator/`name`."""
    return run_regent(
        *args,
        "--server",
        server or admin_address(fleet.any()),
        "--pki-dir",
        fleet.issue(f"operator/{name}"),
        "--timeout",
        f"{10 * SLOW:.0f}s",
        stdin=stdin,
        env=env,
    )


# -- Remote access ------------------------------------------------------------


def test_operator_certificate_works_on_every_member(fleet):
    for c in fleet.controllers.values():
        result = remote(fleet, "ann", "status", "--json", server=admin_address(c))
        assert result.json()["id"] == c.id


def test_cli_fails_over_to_next_server(fleet):
    unused_address = f"127.0.0.1:{free_port()}"
    last = admin_address(fleet.any())
    result = remote(fleet, "ann", "cluster", "region", "list", server=f"{unused_address},{last}")
    assert result.code == OK and result.err == "", result
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        result = remote(
            fleet, "ann", "cluster", "region", "list", server=f"127.0.0.1:{port},{last}"
        )
        assert result.code == OK, result


def test_connection_errors_name_their_cause(fleet):
    unused_address = f"localhost:{free_port()}"
    result = remote(fleet, "ann", "status", server=unused_address)
    assert result.code == UNREACHABLE, result
    assert unused_address in result.err and "refused" in result.err
    result = remote(fleet, "ann", "status", server="no.such.host.invalid:1")
    assert result.code == UNREACHABLE and "invalid:1: " in result.err, result
    foreign = fleet.issue("operator/eve", authority="theirs")
    result = run_regent("status", "--server", admin_address(fleet.any()), "--pki-dir", foreign)
    assert result.code == REFUSED and "certificate" in result.err, result
    expired = fleet.issue("operator/late", f"{int(3 * SLOW)}s")
    wait_until(
        lambda: run_regent("auth", "cert", "show", expired).code != OK,
        10,
        "the certificate expires",
    )
    result = run_regent("status", "--server", admin_address(fleet.any()), "--pki-dir", expired)
    assert result.code == REFUSED and "expired at 2" in result.err, result
    result = run_regent("status", "--server", admin_address(fleet.any()), env={"REGENT_PKI": ""})
    assert result.code == USAGE and "--pki-dir" in result.err, result


def test_daemon_and_operator_certificates_are_not_interchangeable(fleet):
    for name in ("agent/eu/n1", "member/2"):
        result = run_regent(
            "status", "--server", admin_address(fleet.any()), "--pki-dir", fleet.issue(name)
        )
        assert result.code == REFUSED, result
        assert "not an operator certificate" in result.err, result
    # The CLI also rejects a server that presents an operator's certificate.
    with impostor(fleet) as port:
        result = remote(fleet, "ann", "status", server=f"127.0.0.1:{port}")
    assert result.code == REFUSED and "operator/bob" in result.err, result


@contextlib.contextmanager
def impostor(fleet):
    """Yields the port of a TLS server that presents an operator's certificate."""
    folder = fleet.issue("operator/bob")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    context.load_verify_locations(f"{folder}/ca.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    server = socket.create_server(("127.0.0.1", 0))
    server.settimeout(60 * SLOW)

    def serve():
        with contextlib.suppress(OSError):
            with context.wrap_socket(server.accept()[0], server_side=True) as stream:
                stream.recv(1)

    thread = threading.Thread(target=serve)
    thread.start()
    with server:
        yield server.getsockname()[1]
        thread.join(60 * SLOW)


# -- Contexts -----------------------------------------------------------------


def test_context_selects_cluster(fleet, clean_env):
    def regent(*args, **env_vars):
        return run_regent(*args, env={**clean_env, **env_vars})

    pki = fleet.issue("operator/ann")
    servers = ",".join(admin_address(c) for c in fleet.controllers.values())
    assert regent("auth", "context", "list").code == OK
    assert (
        regent("auth", "context", "set", "prod", "--server", servers, "--pki-dir", pki).code == OK
    )
    assert regent("auth", "context", "set", "here", "--socket", fleet.any().socket).code == OK
    rows = regent("auth", "context", "list", "--json").json()
    assert [r["context"] for r in rows] == ["here", "prod"]
    assert regent("cluster", "region", "list", "--context", "prod").code == OK
    assert regent("--context", "here", "cluster", "region", "list").code == OK
    assert regent("cluster", "region", "list", REGENT_CONTEXT="prod").code == OK
    assert regent("cluster", "region", "list", REGENT_SERVER=servers, REGENT_PKI=pki).code == OK
    result = regent("auth", "context", "use", "prod", REGENT_SERVER=servers)
    assert result.code == OK and "REGENT_SERVER is set" in result.err, result
    assert regent("auth", "context", "use", "prod").err == ""
    assert regent("cluster", "region", "list").code == OK
    # A relative path is made absolute even if the socket does not exist yet.
    assert regent("auth", "context", "set", "later", "--socket", "no/such").code == OK
    rows = {r["context"]: r["at"] for r in regent("auth", "context", "list", "--json").json()}
    assert rows["later"] == os.path.join(os.getcwd(), "no/such")
    assert regent("auth", "context", "delete", "prod").code == OK
    assert regent("status", "--context", "prod").code == USAGE
    assert regent("auth", "context", "use", "prod").code == NOTFOUND


@pytest.fixture
def two_clusters(make_fleet, clean_env):
    """Returns a `regent` runner with contexts for two live clusters and an unreachable one,
    and the live controllers by context name.
    """

    def regent(*args, stdin=None):
        return run_regent(*args, env=clean_env, stdin=stdin)

    clusters = {"a": make_fleet(0).any(), "b": make_fleet(0).any()}
    for name, c in clusters.items():
        wait_until(lambda: c.status().get("leader"), 30, "the controller is leader")
        assert regent("auth", "context", "set", name, "--socket", c.socket).code == OK
    assert regent("auth", "context", "set", "gone", "--socket", "/no/such").code == OK
    return regent, clusters


def test_context_all_lists_every_cluster_despite_failure(two_clusters):
    regent, clusters = two_clusters
    for name, c in clusters.items():
        c.regent_json("target", "put", f"eu/{name}/deployment/x", "-", stdin=SPEC)
    result = regent("--context", "all", "target", "list")
    assert result.code == UNREACHABLE and "gone: cannot connect" in result.err
    parts = re.split(r"==> (\w+) <==\n", result.out)[1:]
    assert parts[::2] == ["a", "b", "gone"]
    assert "eu/a/deployment/x" in parts[1] and "eu/b/deployment/x" in parts[3]
    assert regent("auth", "context", "delete", "gone").code == OK
    result = regent("--context", "all", "target", "list", "--json")
    assert result.code == OK, result
    assert [(row["context"], row["key"]) for row in result.json()] == [
        ("a", "eu/a/deployment/x"),
        ("b", "eu/b/deployment/x"),
    ]
    result = regent("--context", "all", "status", "--json")
    assert [one["context"] for one in result.json()] == ["a", "b"], result
    result = regent("--context", "all", "target", "override", "eu/a/deployment/x")
    assert result.code == USAGE and "does not support --context all" in result.err, result


def test_context_all_pushes_to_clusters_with_region(two_clusters, tmp_path):
    regent, clusters = two_clusters
    first, second = clusters.values()

    def push(replicas, *args):
        bundle = str(tmp_path / "bundle")
        write(bundle, "scaling.rego", f"package scaling\n\ndesired_replicas := {replicas}\n")
        return regent("bundle", "push", bundle, "--context", *args)

    def versions():
        return [
            [row["version"] for row in c.regent_json("bundle", "list") if row.get("active")]
            for c in clusters.values()
        ]

    result = push(1, "all", "--region", "eu")
    assert (
        result.code == UNREACHABLE and "no reachable cluster has " "region eu" in result.err
    ), result
    assert push(1, "a", "--region", "eu").code == OK
    # A cluster with two context names is changed only once.
    assert regent("auth", "context", "set", "again", "--socket", first.socket).code == OK
    result = push(2, "all", "--region", "eu")
    assert result.code == FAILED, result
    assert "applied in a; not applied in gone" in result.err, result
    assert versions() == [[2], []]
    assert regent("auth", "context", "delete", "gone").code == OK
    assert push(3, "b", "--region", "eu").code == OK
    assert push(4, "all", "--region", "eu").code == OK
    assert versions() == [[3], [2]]
    result = regent("bundle", "rollback", "--context", "all", "--region", "eu")
    assert result.code == OK and result.err == "", result
    assert versions() == [[2], [1]]
    # The clusters now differ, so another rollback could undo a good bundle.
    result = regent("bundle", "rollback", "--context", "all", "--region", "eu")
    assert result.code == REFUSED, result
    assert "a and b have different active bundles" in result.err, result
    assert versions() == [[2], [1]]
    result = regent("bundle", "rollback", "--context", "all", "--region", "eu", "--version", "1")
    assert result.code == USAGE and "apply to one cluster" in result.err, result


# -- Attribution --------------------------------------------------------------


def test_changes_record_user_name(fleet):
    c = fleet.any()
    key = "eu/a/deployment/by"
    assert c.regent("target", "put", key, "-", stdin=SPEC).code == OK
    assert remote(fleet, "ann", "target", "override", key, "--replicas", "3").code == OK
    result = c.regent_json("target", "show", key)
    assert result["changed"]["user"] == result["override"]["user"] == "ann"
    rows = [r for r in c.regent_json("cluster", "audit", "list") if r.get("key") == key]
    assert [r["user"] for r in rows] == ["ann", f"{LOCAL_USER}@{c.id}"]
    assert "ann" in c.regent("explain", "target", key).out
    assert "ann" in c.regent("status").out


# -- Roles --------------------------------------------------------------------


def grant(fleet, user, role, region=None):
    args = ["--region", region] if region else []
    result = fleet.any().regent("auth", "role", "grant", user, role, *args)
    assert result.code == OK, result
    fleet.wait_converged()


def test_operator_stops_only_its_namespace(fleet):
    for name in "ab":
        fleet.regent_json("target", "put", f"halt/{name}/deployment/web", "-", stdin=SPEC)
    fleet.regent_json(
        "auth", "role", "grant", "nia", "operator", "--region", "halt", "--namespace", "a"
    )
    own, other = (("--region", "halt", "--namespace", name) for name in "ab")
    for scope in other, own[:2]:
        fleet.regent_json("target", "override", *scope)
    for scope in ("--all",), own[:2], own[2:], other:
        for command in (
            ("target", "override"),
            ("target", "release"),
            ("circuit", "override", "closed"),
        ):
            result = remote(fleet, "nia", *command, *scope)
            assert result.code != OK and "requires the role operator" in result.err, result
    assert remote(fleet, "nia", "target", "override", *own).code == OK
    stops = remote(fleet, "nia", "status", "--json").json()["stops"]
    assert {stop["key"] for stop in stops} == {"halt/*/*/*", "halt/a/*/*"}
    assert "takes precedence" in remote(fleet, "nia", "target", "release", *own).out
    for scope in other, own[:2]:
        fleet.regent_json("target", "release", *scope)


def test_role_applies_only_in_its_region(fleet, tmp_path):
    key, other_key = "eu/a/deployment/roles", "us/a/deployment/roles"
    for k in (key, other_key):
        assert fleet.any().regent("target", "put", k, "-", stdin=SPEC).code == OK
    grant(fleet, "olaf", "operator", "eu")
    assert remote(fleet, "olaf", "target", "override", key).code == OK
    assert remote(fleet, "olaf", "target", "release", key).code == OK
    for args, expected in (
        (("target", "override", other_key), "operator in region us"),
        (("target", "delete", key), "author in region eu"),
        (("target", "list", "--region", "us"), "viewer in region us"),
        (("auth", "role", "grant", "olaf", "admin"), "admin in all regions"),
    ):
        result = remote(fleet, "olaf", *args)
        assert result.code == REFUSED and expected in result.err, result
    rows = remote(fleet, "olaf", "target", "list", "--region", "eu", "--json").json()
    assert {r["key"].split("/")[0] for r in rows} == {"eu"}
    # A backtest reads a region's metrics, so it requires a role in that region.
    bundle = make_bundle(str(tmp_path))
    result = remote(fleet, "olaf", "policy", "replay", bundle, "--region", "us", "--since", "1h")
    assert result.code == REFUSED and "viewer in region us" in result.err, result
    result = remote(fleet, "olaf", "policy", "replay", bundle, "--region", "eu", "--since", "1h")
    assert result.code in (OK, NOTFOUND) and "role" not in result.err, result
    # Every role can read the status, but overrides are filtered by region.
    assert remote(fleet, "ann", "target", "override", other_key).code == OK
    overrides = remote(fleet, "olaf", "status", "--json").json()["overrides"]
    assert other_key not in [row["key"] for row in overrides]
    overrides = remote(fleet, "ann", "status", "--json").json()["overrides"]
    assert other_key in [row["key"] for row in overrides]


def test_denied_writes_are_audited(fleet):
    grant(fleet, "vera", "viewer")
    key = "eu/a/deployment/audited"
    for c in fleet.controllers.values():  # The leader and the followers.
        result = remote(
            fleet, "vera", "target", "put", key, "-", stdin=SPEC, server=admin_address(c)
        )
        assert result.code == REFUSED and "author" in result.err, result

    def refusals():
        rows = fleet.any().regent_json("cluster", "audit", "list")
        return [r for r in rows if r["user"] == "vera"]

    wait_until(
        lambda: len(refusals()) == len(fleet.controllers), 10, "the audit log has all denials"
    )
    assert all(r["event"] == "refused" and r["key"] == key for r in refusals())
    assert "requires the role author" in fleet.any().regent("cluster", "audit", "list").out


def test_author_role_pushes_bundle_to_its_region(fleet, tmp_path):
    grant(fleet, "ci", "author", "eu")
    bundle = str(tmp_path)
    write(bundle, "scaling.rego", "package scaling\n\ndesired_replicas := 2\n")
    result = remote(fleet, "ci", "bundle", "push", bundle, "--region", "us")
    assert result.code == REFUSED and "in region us; ci has no role" in result.err
    servers = ",".join(admin_address(c) for c in fleet.controllers.values())
    result = remote(fleet, "ci", "bundle", "push", bundle, "--region", "eu", server=servers)
    assert result.code == OK, result
    assert fleet.any().regent_json("bundle", "list")[0]["user"] == "ci"


def test_revoking_role_ends_follow_stream(fleet):
    grant(fleet, "fred", "viewer")
    folder = fleet.issue("operator/fred")
    follower = subprocess.Popen(
        [
            program("regent"),
            "decisions",
            "--follow",
            "--server",
            admin_address(fleet.any()),
            "--pki-dir",
            folder,
        ],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    try:
        time.sleep(1)
        assert follower.poll() is None
        assert fleet.any().regent("auth", "role", "revoke", "fred").code == OK
        _, stderr = follower.communicate(timeout=30 * SLOW)
    finally:
        follower.kill()
    assert follower.returncode == REFUSED and "viewer" in stderr, stderr


def test_daemon_owner_cannot_be_locked_out(fleet):
    c = fleet.any()
    local_user = f"{LOCAL_USER}@{c.id}"
    grant(fleet, local_user, "viewer")
    key = "eu/a/deployment/owner"
    assert c.regent("target", "put", key, "-", stdin=SPEC).code == OK
    for user in {row["principal"] for row in c.regent_json("auth", "role", "list")} - {"ann"}:
        assert c.regent("auth", "role", "revoke", user).code == OK
    assert c.regent("target", "delete", key).code == OK
    assert c.regent("auth", "role", "revoke", "nobody").code == NOTFOUND
    for user, role in (("a/b", "viewer"), ("ann", "king")):
        assert c.regent("auth", "role", "grant", user, role).code == REFUSED


@pytest.mark.skipif(os.geteuid() != 0, reason="requires root")
def test_local_user_needs_role(fleet):
    c = fleet.any()
    binary = os.path.join(fleet.home, "regent")  # A location that other users can execute from.
    shutil.copy(program("regent"), binary)
    os.chmod(fleet.home, 0o711)

    def as_nobody(*args):
        completed = subprocess.run(
            [binary, *args, "--socket", c.socket],
            user="nobody",
            group="nogroup",
            cwd="/",
            capture_output=True,
            text=True,
            timeout=60,
        )
        return CommandResult(completed)

    result = as_nobody("status")
    assert result.code == REFUSED and f"nobody@{c.id}" in result.err, result
    grant(fleet, f"nobody@{c.id}", "viewer")
    assert as_nobody("cluster", "region", "list").code == OK
    result = as_nobody("auth", "role", "grant", f"nobody@{c.id}", "admin")
    assert result.code == REFUSED and "role admin" in result.err, result


@pytest.mark.skipif(os.geteuid() != 0, reason="requires root")
def test_unauthenticated_connections_do_not_block_admins(fleet):
    """Any local user or network peer can open connections without authenticating."""
    c, sockets = fleet.any(), []
    os.chmod(fleet.home, 0o711)
    assert c.regent("auth", "role", "grant", "ann", "admin").code == OK
    try:
        os.seteuid(pwd.getpwnam("daemon").pw_uid)
        try:
            for _ in range(100):
                sockets.append(socket.socket(socket.AF_UNIX))
                sockets[-1].connect(c.socket)
        finally:
            os.seteuid(0)
        sockets += [socket.create_connection(("127.0.0.1", c.admin_port)) for _ in range(300)]
        assert c.regent("cluster", "region", "list").code == OK
        assert remote(fleet, "ann", "cluster", "region", "list").code == OK
    finally:
        for sock in sockets:
            sock.close()


def test_idle_remote_sessions_are_evicted(fleet):
    """Remote scripts can leak idle sessions too."""
    c, folder, sockets = fleet.any(), fleet.issue("operator/ann"), []
    assert c.regent("auth", "role", "grant", "ann", "admin").code == OK
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    context.load_verify_locations(f"{folder}/ca.pem")
    hello = wire.frame(wire.message("hello", protocol=wire.PROTOCOL, program="test"))
    try:
        for _ in range(66):
            sockets.append(
                context.wrap_socket(
                    socket.create_connection(("127.0.0.1", c.admin_port), 10 * SLOW)
                )
            )
            sockets[-1].sendall(hello)
            assert b"welcome" in sockets[-1].recv(4096)
        assert remote(fleet, "ann", "cluster", "region", "list", server=admin_address(c)).code == OK
    finally:
        for sock in sockets:
            sock.close()


def openssl(*args):
    subprocess.run(["openssl", *args], check=True, capture_output=True, timeout=60)


def test_region_with_signing_key_requires_signed_bundle(fleet, tmp_path):
    source, built = str(tmp_path / "source"), str(tmp_path / "built.tar.gz")
    os.mkdir(source)
    write(source, "scaling.rego", "package scaling\n\ndesired_replicas := 2\n")
    keys = [str(tmp_path / name) for name in ("ours", "theirs")]
    for key in keys:
        openssl("genrsa", "-out", key, "2048")
        openssl("rsa", "-in", key, "-pubout", "-out", key + ".pub")

    def push(path, region="signed"):
        return fleet.regent("bundle", "push", path, "--region", region)

    def build(key):
        assert run_regent("build", "-b", source, "--signing-key", key, "-o", built).code == OK
        return built

    result = fleet.regent("auth", "signing-key", "add", "ci", keys[0], "--region", "signed")
    assert result.code == REFUSED and "public key" in result.err, result
    assert (
        fleet.regent(
            "auth", "signing-key", "add", "ci", keys[0] + ".pub", "--region", "signed"
        ).code
        == OK
    )
    for path in (source, build(keys[1])):
        result = push(path)
        assert result.code == REFUSED and "is not signed" in result.err, result
    assert push(source, "free").code == OK
    assert push(build(keys[0])).code == OK
    assert "ci" in fleet.regent("auth", "signing-key", "list").out
    assert fleet.regent("auth", "signing-key", "delete", "ci", "--region", "signed").code == OK
    assert push(source).code == OK


# -- Pull allowlist (SSRF protection) -----------------------------------------


def test_pull_from_internal_address_is_rejected(fleet):
    """The leader would fetch the URL from inside its own network."""
    server = HttpServer()
    server.body = b'{"secret": 1}'
    try:
        for host in (
            "127.0.0.1",
            "localhost",
            "2130706433",
            "[::1]",
            "[::ffff:127.0.0.1]",
            "0.0.0.0",
        ):
            result = fleet.regent("data", "source", "set", "s", f"http://{host}:{server.port}/")
            assert result.code == REFUSED, (host, result)
            assert "pull-allowlist" in result.err, (host, result)
        result = fleet.regent("data", "source", "set", "s", "http://169.254.169.254/")
        assert result.code == REFUSED, result
        # A host name can be checked only after it is resolved.
        assert (
            fleet.regent(
                "data",
                "source",
                "set",
                "s",
                f"http://pull.localhost:{server.port}/",
                "--interval",
                "5s",
            ).code
            == OK
        )
        row = wait_until(
            lambda: [r for r in fleet.any().regent_json("data", "list") if r.get("error")],
            30,
            "the poll fails",
        )[0]
        assert "allowlist" in row["error"]["text"], row
        assert server.n_requests == 0
    finally:
        server.close()


def test_only_an_author_of_all_regions_may_pull_from_a_private_network(fleet):
    grant(fleet, "rita", "author", "eu")
    command = ("data", "source", "set", "private", "http://10.77.0.1/", "--region", "eu")
    result = remote(fleet, "rita", *command)
    assert result.code == REFUSED and "pull-allowlist" in result.err, result
    wait_until(
        lambda: "is a private address" in fleet.any().regent("cluster", "audit", "list").out,
        10,
        "the attempt is audited",
    )
    assert remote(fleet, "ann", *command).code == OK
    fleet.regent_json("data", "delete", "private", "--region", "eu")


def test_pull_is_limited_to_allowlist_also_after_a_redirect(make_fleet):
    server = HttpServer()
    server.body = b'{"a": 1}'
    fleet = make_fleet(1, "--pull-allowlist", "127.0.0.0/8")
    try:
        url = f"http://127.0.0.1:{server.port}/"
        assert fleet.regent("data", "source", "set", "s", url).code == OK
        wait_until(
            lambda: fleet.regent("data", "show", "s").code == OK, 30, "the document is stored"
        )
        result = fleet.regent("data", "source", "set", "t", "http://192.0.2.1/")
        assert result.code == REFUSED, result
        server.status, server.response_headers = 302, {"Location": "http://192.0.2.1/"}
        assert fleet.regent("data", "source", "set", "r", url).code == OK
        wait_until(
            lambda: "refused a redirect" in fleet.regent("data", "list").out,
            30,
            "the redirect is reported as an error",
        )
    finally:
        server.close()
