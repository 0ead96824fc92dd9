"""Clients of OPA in Java and Go, imitated. THESE ARE NOT THE CLIENTS THEMSELVES: it is Python
that sends what their sources say that they send, with the headers that the HTTP of their
languages adds, and demands of answers what they demand.

Java's is OPA's SDK, io.github.open-policy-agent:opa. OPA's SDK for Go evaluates by itself and
asks no server: so Go's is the client in OPA's kube-mgmt, which copies policies and data."""
import gzip
import http.client
import json

from servers import ALICE, BOB, server  # noqa: F401, a fixture

LONG = {"user": "a" * 2000}
NOT_READ = ("decision_id", "explanation", "warning")
# java.net.http offers HTTP/2 with each request, and unpacks nothing.
JAVA = {"Accept": "application/json", "Connection": "Upgrade, HTTP2-Settings",
        "Upgrade": "h2c", "HTTP2-Settings": "AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA"}
# Its OPAClient says each flag, also those that are off.
FLAGS = "?pretty=false&provenance=false&explain=notes&metrics=false&instrument=false" \
    "&strict-builtin-errors=false"
# Its methods, their requests, and the status with the answer, or the code of the error.
JAVA_ASKS = [
    ("check", f"POST /v1/data/shop/door/allow{FLAGS}", {"input": ALICE},
     200, {"result": True}),
    ("evaluate", f"GET /v1/data/shop/door{FLAGS}", None,
     200, {"result": {"allow": False, "items": ["cup", "tea"]}}),
    *[("evaluate", f"POST /v1/data/more/echo{FLAGS}", {"input": one}, 200, {"result": one})
      for one in ("text", False, 1.0, [BOB], LONG)],
    ("evaluate", f"GET /v1/data/more/odd/a%20b{FLAGS}", None, 200, {"result": {"c/d": 1}}),
    ("evaluate", f"GET /v1/data/more/noted{FLAGS}", None, 200, {"result": True}),
    ("evaluate", f"GET /v1/data/nothing{FLAGS}", None, 200, {}),
    ("evaluate", f"POST /v1/data/more/half{FLAGS}", {"input": {"by": 0}}, 200, {}),
    ("evaluateDeferred", f"POST /v1/data/more/torn{FLAGS}", {"input": {"a": 1, "b": 1}},
     500, "internal_error"),
    ("evaluate", "POST /?pretty=false", ALICE, 200, ALICE),
    ("evaluate", "POST /?pretty=false", {}, 404, "undefined_document"),
]
# net/http asks for gzip and unpacks it. The client names no Content-Type.
GO = {"Accept-Encoding": "gzip"}
PATCH = [{"path": "/k/pods/b", "op": "add", "value": 2}]
GO_ASKS = [
    ("PostData", "POST /v1/data/shop/door/allow", {"input": ALICE}, 200, {"result": True}),
    ("PostData", "POST /v1/data/more/echo", {"input": LONG}, 200, {"result": LONG}),
    ("PostData", "POST /v1/data/more/echo", {"input": None}, 200, {}),
    ("PostData", "POST /v1/data/more/torn", {"input": {"a": 1, "b": 1}},
     500, "internal_error"),
]
GO_WRITES = [
    ("InsertPolicy", "PUT /v1/policies/space/map/new.rego", b"package new\n\nx := 1\n",
     200, {}),
    ("InsertPolicy", "PUT /v1/policies/space/map/bad.rego", b"package", 400,
     "invalid_parameter"),
    ("PutData", "PUT /v1/data/k/pods", {"a": 1}, 204, None),
    ("PatchData", "PATCH /v1/data", PATCH, 204, None),
    ("PatchData", "PATCH /v1/data", [{"path": "/k/none", "op": "remove"}],
     404, "resource_not_found"),
    ("PostData", "POST /v1/data/k", {"input": None},
     200, {"result": {"pods": {"a": 1, "b": 2}}}),
    ("DeletePolicy", "DELETE /v1/policies/space/map/new.rego", None, 200, {}),
    ("DeletePolicy", "DELETE /v1/policies/space/map/new.rego", None,
     404, "resource_not_found"),
]
GO_REFUSED = [
    ("InsertPolicy", "PUT /v1/policies/new.rego", b"package new", 400, "invalid_parameter"),
    ("PutData", "PUT /v1/data/k/pods", {"a": 1}, 400, "invalid_parameter"),
    ("PatchData", "PATCH /v1/data", PATCH, 400, "invalid_parameter"),
]


def connect(port):
    return http.client.HTTPConnection("127.0.0.1", port, timeout=60)


def send(link, request, body, headers):
    """The answer, and its bytes."""
    if body is not None and not isinstance(body, bytes):
        body = json.dumps(body).encode() + b"\n"
    link.putrequest(*request.split(), skip_accept_encoding=True)
    for name, value in {**headers, "Content-Length": len(body or b"")}.items():
        link.putheader(name, value)
    link.endheaders(body)
    answer = link.getresponse()
    return answer, answer.read()


def understood(answer, text):
    """What both clients make of JSON: they pass over the members that they do not know."""
    if answer.getheader("Content-Type", "").split(";")[0] != "application/json":
        return None
    said = json.loads(text)
    if answer.status < 300:
        return {key: said[key] for key in said if key not in NOT_READ}
    for error in said, *said.get("errors", []):
        assert isinstance(error["code"], str) and isinstance(error["message"], str)
        assert "location" not in error or {"file", "row", "col"} <= set(error["location"])
    return said["code"]


def java(link, request, body, **more):
    answer, text = send(link, request, body, {
        **JAVA, **({} if body is None else {"Content-Type": "application/json"}), **more})
    return answer.status, understood(answer, text)


def test_what_the_sdk_for_java_would_ask(server):  # noqa: F811
    for method, request, body, *due in JAVA_ASKS:
        assert list(java(connect(server.port), request, body)) == due, (method, request)
    # evaluateBatch: after this status, whatever is said with it, it asks for each input alone.
    answer, _ = send(connect(server.port), "POST /v1/batch/data/shop/door/allow",
                     {"inputs": {"a": ALICE}}, JAVA)
    assert answer.status == 404
    # health: any object will do.
    for flags in "false&plugins=false", "true&plugins=true&exclude-plugin=x&exclude-plugin=y":
        status, said = java(connect(server.port), f"GET /health?bundles={flags}", None)
        assert status == 200 and isinstance(said, dict)
    # The default decision is never packed: it would not be understood.
    assert java(connect(server.port), "POST /", LONG, **GO) == (200, LONG)


def test_connections_that_java_leaves_open_keep_nobody_out(server):  # noqa: F811
    """Its lower client makes one for each request, and only the collector ends them."""
    _, request, body, *due = JAVA_ASKS[0]
    links = [connect(server.port) for _ in range(600)]
    for link in links:
        assert list(java(link, request, body)) == due
    for link in links:
        link.close()


def test_what_a_client_in_go_would_ask(server):  # noqa: F811
    link = connect(server.port)
    for method, request, body, *due in GO_ASKS + \
            (GO_WRITES if server.takes_all else GO_REFUSED):
        answer, text = send(link, request, body, GO)
        if answer.getheader("Content-Encoding") == "gzip":
            text = gzip.decompress(text)
        assert [answer.status, understood(answer, text)] == due, (method, request)
