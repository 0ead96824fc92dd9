"""A client in Go does not notice whom it asks. THIS IS NONE OF OPA'S SDKS: go/rest is ours, on
Go's net/http; but its requests are OPA's own types, and each answer must fit them. The types
take minutes to build, so it is a peer that is named: contrib/peers rest."""
import json
import subprocess

import peers
import pytest
from servers import ALICE, BOB, POLICIES, server  # noqa: F401, a fixture

LONG = {"user": "a" * 2000}  # its answer is packed
NEW = "space/map/new.rego"
REFUSED, NOT_THERE = ["invalid_parameter"], ["resource_not_found"]
NO_INPUT = {"code": "api_usage_warning", "message": "'input' key missing from the request"}
FIGURES = {"75%", "90%", "95%", "99%", "99.9%", "99.99%", "count", "max", "mean", "median",
           "min", "stddev"}


def call(method, path="", **more):
    return {"method": method, "path": path, **more}


# A call, its status, and what the types make of the answer: see go/rest/main.go.
QUESTIONS = [
    (call("GetData", "shop/door"), 200, {"result": {"allow": False, "items": ["cup", "tea"]}}),
    (call("GetData", "more/echo", params={"input": "[1]", "pretty": "true"}),
     200, {"result": [1]}),
    (call("GetData", "more/odd/a%20b/c%2Fd"), 200, {"result": 1}),
    (call("GetData", "nothing"), 200, {}),
    *[(call("GetData", "more/noted", params={"explain": mode}),
       200, {"explanation": ["enter body", "enter rule", "note "], "result": True})
      for mode in ("notes", "full", "debug")],
    (call("PostData", "shop/door/allow", input=ALICE), 200, {"result": True}),
    *[(call("PostData", "more/echo", input=one), 200, {"result": one})
      for one in (LONG, "é<\u2028", 12345678901234567890)],
    (call("PostData", "more/echo"), 200, {"warning": NO_INPUT}),
    (call("PostData", "more/half", input={"by": 0}), 200, {}),
    (call("PostData", "more/half", input={"by": 0}, params={"strict-builtin-errors": "true"}),
     500, ["internal_error", "eval_builtin_error:5"]),
    (call("PostData", "more/torn", input={"a": 1, "b": 1}),
     500, ["internal_error", "eval_conflict_error:9"]),
    (call("Webhook", "shop/door/allow", input=BOB), 200, False),
    (call("Webhook", "nothing", input=BOB), 404, ["undefined_document"]),
    (call("Default", input=LONG), 200, LONG),
    (call("GetQuery", params={"q": "data.shop.door.items[x]"}),
     200, {"result": [{"x": "cup"}, {"x": "tea"}]}),
    (call("PostQuery", text="x := input.user", input=BOB), 200, {"result": [{"x": "bob"}]}),
    (call("PostQuery", text="1 = 2"), 200, {}),
    (call("PostQuery", text="upper(1)"), 400, [*REFUSED, "rego_type_error:1"]),
    (call("Compile", text="data.shop.door.allow == true"), 200, ['input.user = "alice"']),
    (call("Compile", text="data.fruit.cheap", input={"budget": 5}, unknowns=["input.fruits"]),
     200, ['input.fruits.name = "banana"; lte(input.fruits.price, 5)']),
    (call("Compile", text="data.fruit.always", input={"budget": 5}, unknowns=[]), 200, [""]),
    (call("Compile", text="data.fruit.never", input={"budget": 5}, unknowns=[]), 200, []),
    (call("Compile", text="data.shop.door.allow == false"),
     200, ["data.partial.shop.door.allow = false", "package partial.shop.door"]),
    (call("Filter", "fruit/blue", accept="application/vnd.opa.sql.sqlite+json"),
     200, {"result": {"query": "WHERE fruits.colour IN ('blue')",
                      "masks": {"fruits": {"price": {"replace": {"value": "***"}}}}}}),
    (call("GetPolicy", "none.rego"), 404, NOT_THERE),
    # Without any of OPA's parameters a daemon tells more, which only a strict reader minds.
    (call("Health", params={"bundles": "false"}), 200, {}),
    (call("Health", params={"bundles": "true", "plugins": "true"}), 200, {}),
    (call("Health", "/ready"),
     500, {"error": "health check (data.system.health.ready) was undefined"}),
    (call("Status"), 500, ["internal_error"]),
]
PUT_POLICY = call("PutPolicy", NEW, text="package new\n\nx := 1\n")
PUT_DATA = call("PutData", "k/pods", input={"a": 1})
PATCH_DATA = call("PatchData", "k", patch=[{"op": "add", "path": "/pods/b", "value": 2}])
DELETE_DATA = call("DeleteData", "k")
WRITES = [
    (PUT_POLICY, 200, {}),
    (call("GetPolicy", NEW), 200, "data.new"),
    (call("PutPolicy", "bad.rego", text="package bad\n\nx := y"),
     400, [*REFUSED, "rego_unsafe_var_error:3"]),
    (call("PutPolicy", "bad.rego", text="package"), 400, [*REFUSED, "rego_parse_error:1"]),
    (PUT_DATA, 204, None),
    (PATCH_DATA, 204, None),
    (call("PatchData", "k", patch=[{"op": "remove", "path": "/none"}]), 404, NOT_THERE),
    (call("GetData", "k"), 200, {"result": {"pods": {"a": 1, "b": 2}}}),
    (DELETE_DATA, 204, None),
    (DELETE_DATA, 404, NOT_THERE),
    (call("DeletePolicy", NEW), 200, {}),
    (call("DeletePolicy", NEW), 404, NOT_THERE),
]
# As OPA does where a bundle owns all of data.
REFUSALS = [(one, 400, REFUSED) for one in (PUT_POLICY, PUT_DATA, PATCH_DATA, DELETE_DATA)]


@pytest.fixture(scope="module", name="go")
def _go():
    return peers.find("rest") or pytest.skip("no client in Go: contrib/peers rest builds it")


def send(go, port, calls):
    done = subprocess.run([go, f"http://127.0.0.1:{port}"], input="".join(map(json.dumps, calls)),
                          encoding="utf-8", capture_output=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return [json.loads(line, object_hook=lambda one: {
        key: value for key, value in one.items() if key != "decision_id"})
        for line in done.stdout.splitlines()]


def test_each_method_is_answered(go, server):  # noqa: F811
    questions = QUESTIONS + (WRITES if server.takes_all else REFUSALS)
    answers = send(go, server.port, [question[0] for question in questions])
    wrong = [(asked, answer, due) for (asked, *due), answer
             in zip(questions, answers, strict=True) if answer != due]
    assert not wrong


def test_what_each_server_says_of_itself_has_the_same_form(go, server):  # noqa: F811
    (_, ids), (_, config), (_, measured) = send(go, server.port, [
        call("ListPolicies"), call("Config"),
        call("PostData", "more/half", input={"by": 2},
             params={"instrument": "true", "provenance": "true"})])
    assert len(ids) == len(POLICIES)
    assert send(go, server.port, [call("GetPolicy", ids["data.more"])]) == [[200, "data.more"]]
    assert config["result"]["default_decision"] == "/system/main"
    assert measured["provenance"]["version"] == config["result"]["labels"]["version"]
    assert measured["metrics"]["counter_eval_op_virtual_cache_miss"] == 1
    for name in "eval_op_builtin_call", "eval_op_resolve":
        assert set(measured["metrics"][f"histogram_{name}"]) == FIGURES
        assert f"timer_{name}_ns" in measured["metrics"]
