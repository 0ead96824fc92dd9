"""Bundles that come from a server, and controllers that are one for others."""
import hashlib
import http.client
import io
import json
import os
import subprocess
import tarfile

import pytest
from conftest import running
from fleet import (NOTFOUND, OK, QUICK, REFUSED, USAGE, HttpServer, make_bundle,
                   run_regent, until, write)

POLICY = "package scaling\n\ndesired_replicas := %s\n"


@pytest.fixture(scope="module")
def fleet():
    """Whose policies are for everybody on this machine."""
    with running(0, *QUICK) as it:
        yield it


def push(fleet, folder, region, replicas):
    write(str(folder), "scaling.rego", POLICY % replicas)
    answer = fleet.regent("bundle", "push", str(folder), "--region", region)
    assert answer.code == OK, answer


def active(fleet, region):
    """The row of what decides there; {} where nothing does."""
    answer = fleet.regent("bundle", "show", "--region", region, "--json")
    return answer.json() if answer.code == OK else {}


def fetch(fleet, path, **headers):
    connection = http.client.HTTPConnection("127.0.0.1", fleet.any().http,
                                            timeout=20)
    try:
        connection.request("GET", path, headers=headers)
        answer = connection.getresponse()
        return answer, answer.read()
    finally:
        connection.close()


def url(fleet, region):
    return f"http://127.0.0.1:{fleet.any().http}/bundles/{region}.tar.gz"


def pulls(fleet, region, result):
    return fleet.any().metric(
        f'regent_bundle_pulls_total{{region="{region}",result="{result}"}}')


def pulled(fleet, region):
    rows = fleet.ask_json("bundle", "source", "list", "--region", region)
    return rows[0] if rows else {}


def test_a_controller_serves_the_bundle_that_decides(fleet, tmp_path):
    push(fleet, tmp_path, "s1", 3)
    answer, body = fetch(fleet, "/bundles/s1.tar.gz")
    assert answer.status == 200
    assert answer.headers["Content-Type"] == "application/gzip"
    assert hashlib.sha256(body).hexdigest() == active(fleet, "s1")["sha256"]
    names = tarfile.open(fileobj=io.BytesIO(body)).getnames()
    assert any(name.endswith("scaling.rego") for name in names)
    etag = answer.headers["ETag"]
    answer, body = fetch(fleet, "/bundles/s1.tar.gz", **{"If-None-Match": etag})
    assert (answer.status, body) == (304, b"")
    push(fleet, tmp_path, "s1", 4)
    answer, body = fetch(fleet, "/bundles/s1.tar.gz", **{"If-None-Match": etag})
    assert answer.status == 200 and answer.headers["ETag"] != etag
    for path in ("nowhere.tar.gz", "s1", "s1.zip", "../s1.tar.gz"):
        answer, body = fetch(fleet, "/bundles/" + path)
        assert answer.status == 404 and "error" in json.loads(body), path


def test_a_region_follows_a_server(fleet, tmp_path):
    push(fleet, tmp_path, "p1", 3)
    answer = fleet.regent("bundle", "source", "set", url(fleet, "p1") + "#\x9b2J",
                          "--region", "p2", "--every", "5s",
                          "--note", "one source")
    assert answer.code == OK, answer
    until(lambda: active(fleet, "p2").get("sha256") ==
          active(fleet, "p1")["sha256"], 30, "the first one decides")
    assert active(fleet, "p2")["by"] == "regentd@1"
    push(fleet, tmp_path, "p1", 4)
    until(lambda: active(fleet, "p2")["version"] == 2, 30, "the next one, too")
    # What an operator goes back to stays, while the server has the same.
    answer = fleet.regent("bundle", "rollback", "--region", "p2")
    assert answer.code == OK and "until a new one appears" in answer.err, \
        answer
    assert "\x9b" not in answer.err  # the URL is somebody's
    asked = pulls(fleet, "p2", "ok")
    until(lambda: pulls(fleet, "p2", "ok") >= asked + 1, 30, "it was asked")
    assert active(fleet, "p2")["version"] == 1
    push(fleet, tmp_path, "p1", 5)
    until(lambda: active(fleet, "p2")["version"] == 3, 30, "a new one")
    assert "one source" in fleet.regent("bundle", "source", "list").out
    assert fleet.regent("bundle", "source", "set", "--stop", "--region",
                        "p2").code == OK
    assert pulled(fleet, "p2") == {}
    assert fleet.regent("bundle", "source", "set", "--stop", "--region",
                        "p2").code == NOTFOUND
    assert active(fleet, "p2")["version"] == 3


def test_what_goes_wrong_is_told_and_changes_nothing(fleet, tmp_path):
    server = HttpServer("application/gzip")
    try:
        push(fleet, tmp_path, "p3", 3)
        server.body = b"no archive"
        assert fleet.regent("bundle", "source", "set", server.url, "--region", "p3",
                            "--every", "5s").code == OK
        until(lambda: "error" in pulled(fleet, "p3"), 30, "it is refused")
        until(lambda: pulls(fleet, "p3", "failed") >= 2, 30, "and again")
        assert "kind=bundle key=p3 " in fleet.any().text()
        assert fleet.any().text().count("kind=bundle key=p3 ") == 1
        assert fleet.ask_json("status")["pulls_failed"][0]["region"] == "p3"
        server.status = 500
        until(lambda: "answered 500" in pulled(fleet, "p3")["error"]["text"],
              30, "another reason")
        assert active(fleet, "p3")["version"] == 1
    finally:
        server.close()


def test_a_server_wants_a_token_and_a_region_a_signature(tmp_path):
    key, built = str(tmp_path / "key"), str(tmp_path / "built.tar.gz")
    source = os.path.dirname(write(str(tmp_path), "source/a.rego", POLICY % 3))
    for words in (["genrsa", "-out", key, "2048"],
                  ["rsa", "-in", key, "-pubout", "-out", key + ".pub"]):
        subprocess.run(["openssl", *words], check=True, capture_output=True)

    def build(*words):
        assert run_regent("build", "-b", source, "-o", built, *words).code == OK
        with open(built, "rb") as file:
            return file.read()
    server = HttpServer("application/gzip")
    server.body = build()
    tokens = f"{server.url} {write(str(tmp_path), 'token', 't0ken')}"
    try:
        with running(0, *QUICK, "--pull-tokens", tokens) as it:
            assert it.regent("signing-key", "add", "ci", key + ".pub", "--region",
                             "k1").code == OK
            assert it.regent("bundle", "source", "set", server.url + "b.tar.gz",
                             "--region", "k1", "--every", "5s").code == OK
            until(lambda: "is not signed" in pulled(it, "k1").get("error", {}).get(
                "text", ""), 30, "nobody has signed it")
            assert server.headers["Authorization"] == "Bearer t0ken"
            server.body = build("--signing-key", key)
            until(lambda: active(it, "k1").get("version") == 1, 30, "it decides")
    finally:
        server.close()


@pytest.mark.parametrize("words,code", [
    (("http://127.0.0.1/",), USAGE),
    (("--stop",), USAGE),
    (("http://127.0.0.1/", "--stop", "--region", "x"), USAGE),
    (("ftp://127.0.0.1/", "--region", "x"), REFUSED),
    (("http://127.0.0.1/", "--region", "x", "--every", "1s"), REFUSED)])
def test_what_makes_no_sense_is_refused(fleet, words, code):
    answer = fleet.regent("bundle", "source", "set", *words)
    assert answer.code == code and answer.err, answer


def test_push_with_dry_run_validates_and_stores_nothing(make_fleet, tmp_path):
    fleet = make_fleet(0)
    result = fleet.ask_json("bundle", "push", make_bundle(str(tmp_path)),
                            "--region", "eu", "--dry-run")
    assert result["valid"] and not result["stored"]
    assert fleet.ask_json("bundle", "list") == []
