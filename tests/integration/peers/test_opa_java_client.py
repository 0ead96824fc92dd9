"""Runs a Java client against each server in opa_servers.py.

Client.java is ours and not OPA's Java SDK. It uses the same JDK classes and sends the
requests found in the source of io.github.open-policy-agent:opa. This file interprets the
responses as the SDK would.
"""
import http.client
import json
import os
import shutil
import subprocess

import pytest
from opa_servers import ALICE, BOB

HERE = os.path.dirname(os.path.abspath(__file__))
LONG = {"user": "a" * 2000}
IGNORED_KEYS = ("decision_id", "explanation", "warning")
# The SDK sends every flag, including the disabled ones.
FLAGS = (
    "?pretty=false&provenance=false&explain=notes&metrics=false&instrument=false"
    "&strict-builtin-errors=false"
)
CHECK = (f"POST /v1/data/shop/door/allow{FLAGS}", {"input": ALICE}, 200, {"result": True})
# Each case has a request line, a body, the expected status and the result or error
# code.
CASES = [
    CHECK,
    (
        f"GET /v1/data/shop/door{FLAGS}",
        None,
        200,
        {"result": {"allow": False, "items": ["cup", "tea"]}},
    ),
    *[
        (f"POST /v1/data/more/echo{FLAGS}", {"input": one}, 200, {"result": one})
        for one in ("é<", False, 1.0, [BOB], LONG, "a" * 200_000)
    ],
    (f"GET /v1/data/more/odd/a%20b{FLAGS}", None, 200, {"result": {"c/d": 1}}),
    (f"GET /v1/data/more/noted{FLAGS}", None, 200, {"result": True}),
    (f"GET /v1/data/nothing{FLAGS}", None, 200, {}),
    (f"POST /v1/data/more/half{FLAGS}", {"input": {"by": 0}}, 200, {}),
    (f"POST /v1/data/more/torn{FLAGS}", {"input": {"a": 1, "b": 1}}, 500, "internal_error"),
    ("POST /?pretty=false", ALICE, 200, ALICE),
    ("POST /?pretty=false", {}, 404, "undefined_document"),
    ("GET /health?bundles=false&plugins=false", None, 200, {}),
    ("GET /health?bundles=true&plugins=true&exclude-plugin=x&exclude-plugin=y", None, 200, {}),
]


@pytest.fixture(scope="module", name="java")
def _java(tmp_path_factory):
    """Compiles the client and returns the command that runs it."""
    if not (shutil.which("javac") and shutil.which("java")):
        pytest.skip("Java 25 is not installed")
    classes = str(tmp_path_factory.mktemp("java"))
    subprocess.run(
        ["javac", "-d", classes, os.path.join(HERE, "Client.java")], timeout=300, check=True
    )
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", classes, "Client"]


def parse_response(line):
    """Returns the status and the result as the SDK parses it, ignoring unknown fields."""
    status, kind, text = line.split(" ", 2)
    if kind != "application/json":
        return int(status), None
    body = json.loads(text)
    if int(status) < 300:
        return int(status), {key: body[key] for key in body if key not in IGNORED_KEYS}
    for error in body, *body.get("errors", []):
        assert isinstance(error["code"], str) and isinstance(error["message"], str)
        assert "location" not in error or {"file", "row", "col"} <= set(error["location"])
    return int(status), body["code"]


def send(java, port, cases):
    lines = "".join(
        f"{request}\n" if body is None else f"{request} {json.dumps(body, ensure_ascii=False)}\n"
        for request, body, *_ in cases
    )
    completed = subprocess.run(
        [*java, f"http://127.0.0.1:{port}"],
        input=lines,
        encoding="utf-8",
        capture_output=True,
        timeout=300,
        check=False,
    )
    assert completed.returncode == 0, completed.stderr
    return completed.stdout.splitlines()


@pytest.mark.main_path
def test_sdk_requests_return_expected_results(java, server):
    cases = CASES + [(f"&{CHECK[0]}", *CHECK[1:])] * 32
    *responses, batch = send(
        java,
        server.port,
        [*cases, ("POST /v1/batch/data/shop/door/allow", {"inputs": {"a": ALICE}})],
    )
    for (request, _, *expected), result in zip(cases, responses, strict=True):
        assert list(parse_response(result)) == expected, request
    # After a 404 with any body, the SDK falls back to one request per input.
    assert batch.startswith("404 ")


def test_leaked_connections_do_not_block_new_ones(server):
    """The SDK's low-level client opens a connection per request, and only garbage collection
    closes them. Python imitates that here, so the test needs no JDK.
    """
    upgrade_headers = {
        "Connection": "Upgrade, HTTP2-Settings",
        "Upgrade": "h2c",
        "HTTP2-Settings": "AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA",
    }
    connections = [
        http.client.HTTPConnection("127.0.0.1", server.port, timeout=60) for _ in range(600)
    ]
    for connection in connections:
        connection.request(*CHECK[0].split(), json.dumps(CHECK[1]), upgrade_headers)
        assert json.load(connection.getresponse())["result"] is True
    for connection in connections:
        connection.close()
