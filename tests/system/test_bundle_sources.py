"""Tests bundle polling from an HTTP server, and controllers that serve bundles."""
import contextlib
import hashlib
import http.client
import io
import json
import os
import subprocess
import tarfile

import pytest
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    NOTFOUND,
    OK,
    REFUSED,
    USAGE,
    HttpServer,
    make_bundle,
    run_regent,
    wait_until,
    write,
)

POLICY = "package scaling\n\ndesired_replicas := %s\n"


@pytest.fixture(scope="module")
def fleet():
    """Starts a --dev controller, which serves its bundles to any local client."""
    with running_fleet(0, *FAST_ELECTION) as instance:
        yield instance


def push(fleet, folder, region, replicas):
    write(str(folder), "scaling.rego", POLICY % replicas)
    result = fleet.regent("bundle", "push", str(folder), "--region", region)
    assert result.code == OK, result


def active(fleet, region):
    """Returns the active bundle of a region, or {} if it has none."""
    result = fleet.regent("bundle", "show", "--region", region, "--json")
    return result.json() if result.code == OK else {}


def fetch(fleet, path, **headers):
    connection = http.client.HTTPConnection("127.0.0.1", fleet.any().http, timeout=20)
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response, response.read()
    finally:
        connection.close()


def url(fleet, region):
    return f"http://127.0.0.1:{fleet.any().http}/bundles/{region}.tar.gz"


def poll_count(fleet, region, result):
    return fleet.any().metric(f'regent_bundle_pulls_total{{scope="{region}",result="{result}"}}')


def source_status(fleet, region):
    rows = fleet.regent_json("bundle", "source", "list", "--region", region)
    return rows[0] if rows else {}


def test_controller_serves_active_bundle_with_etag(fleet, tmp_path):
    push(fleet, tmp_path, "s1", 3)
    response, body = fetch(fleet, "/bundles/s1.tar.gz")
    assert response.status == 200
    assert response.headers["Content-Type"] == "application/gzip"
    assert hashlib.sha256(body).hexdigest() == active(fleet, "s1")["sha256"]
    names = tarfile.open(fileobj=io.BytesIO(body)).getnames()
    assert any(name.endswith("scaling.rego") for name in names)
    etag = response.headers["ETag"]
    response, body = fetch(fleet, "/bundles/s1.tar.gz", **{"If-None-Match": etag})
    assert (response.status, body) == (304, b"")
    push(fleet, tmp_path, "s1", 4)
    response, body = fetch(fleet, "/bundles/s1.tar.gz", **{"If-None-Match": etag})
    assert response.status == 200 and response.headers["ETag"] != etag
    for path in ("nowhere.tar.gz", "s1", "s1.zip", "../s1.tar.gz"):
        response, body = fetch(fleet, "/bundles/" + path)
        assert response.status == 404 and "error" in json.loads(body), path


def test_polled_bundle_is_activated_and_rollback_holds(fleet, tmp_path):
    push(fleet, tmp_path, "p1", 3)
    result = fleet.regent(
        "bundle",
        "source",
        "set",
        url(fleet, "p1") + "?\x9b2J",
        "--region",
        "p2",
        "--interval",
        "5s",
        "--note",
        "one source",
    )
    assert result.code == OK, result
    wait_until(
        lambda: active(fleet, "p2").get("sha256") == active(fleet, "p1")["sha256"],
        30,
        "the first bundle is active",
    )
    assert active(fleet, "p2")["user"] == "regentd@1"
    push(fleet, tmp_path, "p1", 4)
    wait_until(lambda: active(fleet, "p2")["version"] == 2, 30, "the second bundle is active")
    # A rollback holds as long as the server's bundle is unchanged.
    result = fleet.regent("bundle", "rollback", "--region", "p2")
    assert result.code == OK and "until a new one appears" in result.err, result
    assert "\x9b" not in result.err  # The URL is untrusted input.
    polls_before = poll_count(fleet, "p2", "ok")
    wait_until(
        lambda: poll_count(fleet, "p2", "ok") >= polls_before + 1, 30, "the source is polled again"
    )
    assert active(fleet, "p2")["version"] == 1
    push(fleet, tmp_path, "p1", 5)
    wait_until(lambda: active(fleet, "p2")["version"] == 3, 30, "the third bundle is active")
    assert "one source" in fleet.regent("bundle", "source", "list").out
    assert fleet.regent("bundle", "source", "delete", "--region", "p2").code == OK
    assert source_status(fleet, "p2") == {}
    assert fleet.regent("bundle", "source", "delete", "--region", "p2").code == NOTFOUND
    assert active(fleet, "p2")["version"] == 3


@pytest.mark.parametrize("kind", ["bundle", "data"])
def test_rollback_outlasts_setting_the_source_again_and_a_restore(make_fleet, tmp_path, kind):
    fleet = make_fleet(1, *FAST_ELECTION, "--pull-allowlist", "127.0.0.1")
    name = ["--region", "eu"] + (["limits"] if kind == "data" else [])
    server, backup = HttpServer(), str(tmp_path / "backup")

    def version():
        if kind == "bundle":
            return active(fleet, "eu").get("version")
        return fleet.regent_json("data", "list")[0].get("version")

    def set_source():
        fleet.regent_json(kind, "source", "set", *name, server.url, "--interval", "5s")

    def deliver(number):
        write(str(tmp_path), "source/a.rego", POLICY % number)
        run_regent("build", "-b", str(tmp_path / "source"), "-o", str(tmp_path / "b.tar.gz"))
        server.body = (tmp_path / "b.tar.gz").read_bytes() if kind == "bundle" else b"%d" % number
        set_source()
        wait_until(lambda: version() == number, 30, f"version {number} is active")

    with contextlib.closing(server):
        deliver(1)
        deliver(2)
        fleet.regent_json(kind, "rollback", *name)
        fleet.regent_json("cluster", "backup", backup)
        fleet.regent_json("cluster", "restore", backup, "--yes")
        fleet.any().kill()
        fleet.start()
        set_source()
        # A poll starts only after the one before it has been committed.
        polls = server.n_requests + 2
        wait_until(lambda: server.n_requests >= polls, 30, "the source is polled twice")
        assert version() == 1
        deliver(3)


def test_rollback_outlasts_a_rebuild_of_the_same_files(fleet, tmp_path):
    def publish(replicas, *names):
        write(str(tmp_path), "a.rego", POLICY % replicas)
        write(str(tmp_path), "b.rego", "package b\n")
        write(str(tmp_path), "build.log", "done\n")
        server.body = subprocess.check_output(["tar", "cz", *names], cwd=tmp_path)

    def version():
        return active(fleet, "rebuilt").get("version")

    with contextlib.closing(HttpServer()) as server:
        push(fleet, tmp_path / "first", "rebuilt", 1)
        publish(2, "a.rego", "b.rego")
        fleet.regent_json(
            "bundle", "source", "set", server.url, "--region", "rebuilt", "--interval", "5s"
        )
        wait_until(lambda: version() == 2, 30, "the bundle is delivered")
        publish(2, "./b.rego", "./a.rego", "build.log")
        fleet.regent_json("bundle", "rollback", "--region", "rebuilt")
        polls = poll_count(fleet, "rebuilt", "ok") + 2
        wait_until(lambda: poll_count(fleet, "rebuilt", "ok") >= polls, 30, "two polls succeed")
        assert version() == 1
        publish(2, "a.rego")
        wait_until(lambda: version() == 3, 30, "the removal of a file is delivered")


def test_failed_poll_is_reported_and_keeps_active_bundle(fleet, tmp_path):
    server = HttpServer("application/gzip")
    try:
        push(fleet, tmp_path, "p3", 3)
        server.body = b"no archive"
        assert (
            fleet.regent(
                "bundle", "source", "set", server.url, "--region", "p3", "--interval", "5s"
            ).code
            == OK
        )
        wait_until(lambda: "error" in source_status(fleet, "p3"), 30, "the source reports an error")
        wait_until(lambda: poll_count(fleet, "p3", "failed") >= 2, 30, "a second poll fails")
        fleet.any().wait_log("kind=bundle key=p3 ")
        assert fleet.any().log_text().count("kind=bundle key=p3 ") == 1
        assert fleet.regent("status", "--json").json()["failing_sources"][0]["region"] == "p3"
        server.status = 500
        wait_until(
            lambda: "HTTP status 500" in source_status(fleet, "p3")["error"]["text"],
            30,
            "the error shows status 500",
        )
        assert active(fleet, "p3")["version"] == 1
    finally:
        server.close()


def test_poll_sends_token_and_requires_signature(tmp_path):
    key, built = str(tmp_path / "key"), str(tmp_path / "built.tar.gz")
    source = os.path.dirname(write(str(tmp_path), "source/a.rego", POLICY % 3))
    for args in (
        ["genrsa", "-out", key, "2048"],
        ["rsa", "-in", key, "-pubout", "-out", key + ".pub"],
    ):
        subprocess.run(["openssl", *args], check=True, capture_output=True)

    def build(*args):
        assert run_regent("build", "-b", source, "-o", built, *args).code == OK
        with open(built, "rb") as file:
            return file.read()

    server = HttpServer("application/gzip")
    server.body = build()
    tokens = f"{server.url} token={write(str(tmp_path), 'token', 't0ken')}"
    try:
        with running_fleet(0, *FAST_ELECTION, "--pull-servers", tokens) as fleet:
            assert (
                fleet.regent(
                    "auth", "signing-key", "add", "ci", key + ".pub", "--region", "k1"
                ).code
                == OK
            )
            assert (
                fleet.regent(
                    "bundle",
                    "source",
                    "set",
                    server.url + "b.tar.gz",
                    "--region",
                    "k1",
                    "--interval",
                    "5s",
                ).code
                == OK
            )
            wait_until(
                lambda: "is not signed"
                in source_status(fleet, "k1").get("error", {}).get("text", ""),
                30,
                "the unsigned bundle is rejected",
            )
            assert server.headers["Authorization"] == "Bearer t0ken"
            server.body = build("--signing-key", key)
            wait_until(
                lambda: active(fleet, "k1").get("version") == 1, 30, "the signed bundle is active"
            )
    finally:
        server.close()


@pytest.mark.parametrize(
    "args,code",
    [
        (("http://127.0.0.1/",), USAGE),
        (("--region", "x"), USAGE),
        (("ftp://127.0.0.1/", "--region", "x"), REFUSED),
        (("http://127.0.0.1/", "--region", "x", "--interval", "1s"), REFUSED),
    ],
)
def test_invalid_source_arguments_are_rejected(fleet, args, code):
    result = fleet.regent("bundle", "source", "set", *args)
    assert result.code == code and result.err, result


def test_push_with_dry_run_validates_and_stores_nothing(make_fleet, tmp_path):
    fleet = make_fleet(0)
    result = fleet.regent_json(
        "bundle", "push", make_bundle(str(tmp_path)), "--region", "eu", "--dry-run"
    )
    assert result["valid"] and not result["stored"]
    assert fleet.regent_json("bundle", "list") == []
