"""Runs a Go client against each server in opa_servers.py.

The client, go/rest, is ours and not an OPA SDK. It encodes requests with OPA's own types
and decodes each response strictly into them. These take minutes to build, so the client is
built only by `contrib/peers rest`.
"""
import json
import subprocess

import pytest
from harness import peers
from opa_servers import ALICE, BOB, POLICIES

LONG = {"user": "a" * 2000}  # Long enough for a compressed response.
NEW = "space/map/new.rego"
REFUSED, NOT_FOUND = ["invalid_parameter"], ["resource_not_found"]
NO_INPUT = {"code": "api_usage_warning", "message": "'input' key missing from the request"}
HISTOGRAM_FIELDS = {
    "75%",
    "90%",
    "95%",
    "99%",
    "99.9%",
    "99.99%",
    "count",
    "max",
    "mean",
    "median",
    "min",
    "stddev",
}


def call(method, path="", **kwargs):
    return {"method": method, "path": path, **kwargs}


# Each case has a call, the expected status and the decoded response (see
# go/rest/main.go).
READ_CASES = [
    (call("GetData", "shop/door"), 200, {"result": {"allow": False, "items": ["cup", "tea"]}}),
    (call("GetData", "more/echo", params={"input": "[1]", "pretty": "true"}), 200, {"result": [1]}),
    (call("GetData", "more/odd/a%20b/c%2Fd"), 200, {"result": 1}),
    (call("GetData", "nothing"), 200, {}),
    *[
        (
            call("GetData", "more/noted", params={"explain": mode}),
            200,
            {"explanation": ["enter body", "enter rule", "note "], "result": True},
        )
        for mode in ("notes", "full", "debug")
    ],
    (call("PostData", "shop/door/allow", input=ALICE), 200, {"result": True}),
    *[
        (call("PostData", "more/echo", input=one), 200, {"result": one})
        for one in (LONG, "é<\u2028", 12345678901234567890)
    ],
    (call("PostData", "more/echo"), 200, {"warning": NO_INPUT}),
    (call("PostData", "more/half", input={"by": 0}), 200, {}),
    (
        call("PostData", "more/half", input={"by": 0}, params={"strict-builtin-errors": "true"}),
        500,
        ["internal_error", "eval_builtin_error:5"],
    ),
    (
        call("PostData", "more/torn", input={"a": 1, "b": 1}),
        500,
        ["internal_error", "eval_conflict_error:9"],
    ),
    (call("Webhook", "shop/door/allow", input=BOB), 200, False),
    (call("Webhook", "nothing", input=BOB), 404, ["undefined_document"]),
    (call("Default", input=LONG), 200, LONG),
    (
        call("GetQuery", params={"q": "data.shop.door.items[x]"}),
        200,
        {"result": [{"x": "cup"}, {"x": "tea"}]},
    ),
    (call("PostQuery", text="x := input.user", input=BOB), 200, {"result": [{"x": "bob"}]}),
    (call("PostQuery", text="1 = 2"), 200, {}),
    (call("PostQuery", text="upper(1)"), 400, [*REFUSED, "rego_type_error:1"]),
    (call("Compile", text="data.shop.door.allow == true"), 200, ['input.user = "alice"']),
    (
        call("Compile", text="data.fruit.cheap", input={"budget": 5}, unknowns=["input.fruits"]),
        200,
        ['input.fruits.name = "banana"; lte(input.fruits.price, 5)'],
    ),
    (call("Compile", text="data.fruit.always", input={"budget": 5}, unknowns=[]), 200, [""]),
    (call("Compile", text="data.fruit.never", input={"budget": 5}, unknowns=[]), 200, []),
    (
        call("Compile", text="data.shop.door.allow == false"),
        200,
        ["data.partial.shop.door.allow = false", "package partial.shop.door"],
    ),
    (call("GetPolicy", "none.rego"), 404, NOT_FOUND),
    # Without OPA's parameters a daemon returns extra fields, which strict decoding
    # rejects.
    (call("Health", params={"bundles": "false"}), 200, {}),
    (call("Health", params={"bundles": "true", "plugins": "true"}), 200, {}),
    (
        call("Health", "/ready"),
        500,
        {"error": "health check (data.system.health.ready) was undefined"},
    ),
    (call("Status"), 500, ["internal_error"]),
]
PUT_POLICY = call("PutPolicy", NEW, text="package new\n\nx := 1\n")
PUT_DATA = call("PutData", "k/pods", input={"a": 1})
PATCH_DATA = call("PatchData", "k", patch=[{"op": "add", "path": "/pods/b", "value": 2}])
DELETE_DATA = call("DeleteData", "k")
WRITE_CASES = [
    (PUT_POLICY, 200, {}),
    (call("GetPolicy", NEW), 200, "data.new"),
    (
        call("PutPolicy", "bad.rego", text="package bad\n\nx := y"),
        400,
        [*REFUSED, "rego_unsafe_var_error:3"],
    ),
    (call("PutPolicy", "bad.rego", text="package"), 400, [*REFUSED, "rego_parse_error:1"]),
    (PUT_DATA, 204, None),
    (PATCH_DATA, 204, None),
    (call("PatchData", "k", patch=[{"op": "remove", "path": "/none"}]), 404, NOT_FOUND),
    (call("GetData", "k"), 200, {"result": {"pods": {"a": 1, "b": 2}}}),
    (DELETE_DATA, 204, None),
    (DELETE_DATA, 404, NOT_FOUND),
    (call("DeletePolicy", NEW), 200, {}),
    (call("DeletePolicy", NEW), 404, NOT_FOUND),
]
# OPA also rejects these writes if a bundle owns all of `data`.
READ_ONLY_CASES = [(one, 400, REFUSED) for one in (PUT_POLICY, PUT_DATA, PATCH_DATA, DELETE_DATA)]


@pytest.fixture(scope="module", name="go")
def _go():
    return peers.find("rest") or pytest.skip("the Go client is not built; run contrib/peers rest")


def send(go, port, calls):
    completed = subprocess.run(
        [go, f"http://127.0.0.1:{port}"],
        input="".join(map(json.dumps, calls)),
        encoding="utf-8",
        capture_output=True,
        timeout=300,
        check=False,
    )
    assert completed.returncode == 0, completed.stderr
    return [
        json.loads(
            line,
            object_hook=lambda one: {
                key: value for key, value in one.items() if key != "decision_id"
            },
        )
        for line in completed.stdout.splitlines()
    ]


def test_every_client_method_returns_expected_result(go, server):
    cases = READ_CASES + (WRITE_CASES if server.writable else READ_ONLY_CASES)
    responses = send(go, server.port, [case[0] for case in cases])
    mismatches = [
        (request, result, expected)
        for (request, *expected), result in zip(cases, responses, strict=True)
        if result != expected
    ]
    assert not mismatches


def test_policies_config_and_metrics_have_opa_format(go, server):
    (_, ids), (_, config), (_, measured) = send(
        go,
        server.port,
        [
            call("ListPolicies"),
            call("Config"),
            call(
                "PostData",
                "more/half",
                input={"by": 2},
                params={"instrument": "true", "provenance": "true"},
            ),
        ],
    )
    assert len(ids) == len(POLICIES) - 1  # The list omits package system.
    assert send(go, server.port, [call("GetPolicy", ids["data.more"])]) == [[200, "data.more"]]
    assert config["result"]["default_decision"] == "/system/main"
    assert measured["provenance"]["version"] == config["result"]["labels"]["version"]
    assert measured["metrics"]["counter_eval_op_virtual_cache_miss"] == 1
    for name in "eval_op_builtin_call", "eval_op_resolve":
        assert set(measured["metrics"][f"histogram_{name}"]) == HISTOGRAM_FIELDS
        assert f"timer_{name}_ns" in measured["metrics"]
