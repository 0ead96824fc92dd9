"""Java's own HTTP client does not notice whom it asks. THIS IS NOT OPA'S SDK FOR JAVA:
Client.java is ours, and sends by the same classes of the JDK what the sources of
io.github.open-policy-agent:opa say that it sends. Answers are judged here, as it would."""
import http.client
import json
import os
import shutil
import subprocess

import pytest
from servers import ALICE, BOB, server  # noqa: F401, a fixture

HERE = os.path.dirname(os.path.abspath(__file__))
LONG = {"user": "a" * 2000}
NOT_READ = ("decision_id", "explanation", "warning")
# The SDK says each flag, also those that are off.
FLAGS = "?pretty=false&provenance=false&explain=notes&metrics=false&instrument=false" \
    "&strict-builtin-errors=false"
CHECK = (f"POST /v1/data/shop/door/allow{FLAGS}", {"input": ALICE}, 200, {"result": True})
# Its requests, and the status with the answer, or the code of the error.
ASKS = [
    CHECK,
    (f"GET /v1/data/shop/door{FLAGS}", None,
     200, {"result": {"allow": False, "items": ["cup", "tea"]}}),
    *[(f"POST /v1/data/more/echo{FLAGS}", {"input": one}, 200, {"result": one})
      for one in ("é<", False, 1.0, [BOB], LONG, "a" * 200_000)],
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
    """The command that runs the client."""
    if not (shutil.which("javac") and shutil.which("java")):
        pytest.skip("no JDK here: Debian has default-jdk-headless")
    classes = str(tmp_path_factory.mktemp("java"))
    subprocess.run(["javac", "-d", classes, os.path.join(HERE, "Client.java")],
                   timeout=300, check=True)
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", classes, "Client"]


def understood(line):
    """The status, and what the SDK makes of JSON: it passes over what it does not know."""
    status, kind, text = line.split(" ", 2)
    if kind != "application/json":
        return int(status), None
    said = json.loads(text)
    if int(status) < 300:
        return int(status), {key: said[key] for key in said if key not in NOT_READ}
    for error in said, *said.get("errors", []):
        assert isinstance(error["code"], str) and isinstance(error["message"], str)
        assert "location" not in error or {"file", "row", "col"} <= set(error["location"])
    return int(status), said["code"]


def send(java, port, asks):
    lines = "".join(f"{request}\n" if body is None else
                    f"{request} {json.dumps(body, ensure_ascii=False)}\n"
                    for request, body, *_ in asks)
    done = subprocess.run([*java, f"http://127.0.0.1:{port}"], input=lines, encoding="utf-8",
                          capture_output=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def test_what_the_sdk_would_ask_is_answered(java, server):  # noqa: F811
    asks = ASKS + [(f"&{CHECK[0]}", *CHECK[1:])] * 32
    *answers, batch = send(java, server.port, [
        *asks, ("POST /v1/batch/data/shop/door/allow", {"inputs": {"a": ALICE}})])
    for (request, _, *due), answer in zip(asks, answers, strict=True):
        assert list(understood(answer)) == due, request
    # After this status, whatever is said with it, it asks for each input alone.
    assert batch.startswith("404 ")


def test_connections_that_are_left_open_keep_nobody_out(server):  # noqa: F811
    """The SDK's lower client makes one for each request, and only the collector ends them.
    Python stands in for it here, so that this needs no JDK."""
    offer = {"Connection": "Upgrade, HTTP2-Settings", "Upgrade": "h2c",
             "HTTP2-Settings": "AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA"}
    links = [http.client.HTTPConnection("127.0.0.1", server.port, timeout=60)
             for _ in range(600)]
    for link in links:
        link.request(*CHECK[0].split(), json.dumps(CHECK[1]), offer)
        assert json.load(link.getresponse())["result"] is True
    for link in links:
        link.close()
