"""Runs every method of OPA's JavaScript SDK, except those for data filters, through client.js,
against each server in opa_servers.py. Key order is compared too, because JavaScript preserves it.
"""
import json
import os
import subprocess

import pytest
from harness import peers
from opa_servers import ALICE, BOB

LONG = {"user": "a" * 2000}
BATCH_INPUTS = {"fine": {"a": 1}, "torn": {"a": 1, "b": 1}}
NO_BATCHES = {"thrown": "SDKError", "status": 404}
EVALUATING = "error(s) occurred while evaluating query"


def failed(code, row):
    return {
        "thrown": "ServerError",
        "code": "internal_error",
        "message": EVALUATING,
        "errors": [[code, row]],
    }


def result(value, **kwargs):
    return {"successfulPolicyResponse": {"result": value}, **kwargs}


# Each case has a method, its arguments and the expected result.
READ_CASES = [
    # The high-level client.
    ("evaluate", "shop/door/allow", False),
    ("evaluate", "shop/door/allow", ALICE, True),
    ("evaluate", "/shop/door/", BOB, {"allow": False, "items": ["cup", "tea"]}),
    ("evaluate", "nothing", BOB, None),
    ("evaluate", "more/odd/a b/c%2Fd", 1),
    ("evaluate", "more/torn", BATCH_INPUTS["torn"], failed("eval_conflict_error", 9)),
    *[("evaluate", "more/echo", one, one) for one in (False, 0.5, "é<\u2028", [1, None])],
    ("evaluate", "more/echo", {"z": 1, "a": 2, "B": 1e21}, {"B": 1e21, "a": 2, "z": 1}),
    ("evaluateDefault", ALICE, ALICE),
    (
        "evaluateDefault",
        {
            "thrown": "ClientError",
            "code": "undefined_document",
            "message": "document undefined: data.system.main",
        },
    ),
    ("evaluateBatch", "shop/door/allow", {"a": ALICE}, NO_BATCHES),
    (
        "evaluateBatch",
        "shop/door/allow",
        {"a": ALICE, "b": BOB},
        {"fallback": True},
        {"a": True, "b": False},
    ),
    (
        "evaluateBatch",
        "more/torn",
        BATCH_INPUTS,
        {"fallback": True, "rejectMixed": True},
        failed("eval_conflict_error", 9),
    ),
    # The low-level client.
    ("health", {"healthyServer": {}}),
    ("health", True, True, ["x", "y"], {"healthyServer": {}}),
    (
        "executePolicy",
        {"path": "more/noted", "pretty": True, "explain": "notes", "acceptEncoding": "gzip"},
        result(True),
    ),
    (
        "executePolicyWithInput",
        {
            "path": "more/echo",
            "requestBody": {"input": LONG},
            "contentEncoding": "gzip",
            "acceptEncoding": "gzip",
        },
        result(LONG, packed="gzip"),
    ),
    (
        "executePolicyWithInput",
        {"path": "more/half", "requestBody": {"input": {"by": 0}}, "strictBuiltinErrors": True},
        failed("eval_builtin_error", 5),
    ),
    ("executeDefaultPolicyWithInput", LONG, True, "gzip", {"result": LONG}),
    (
        "executeBatchPolicyWithInput",
        {"path": "shop", "requestBody": {"inputs": BATCH_INPUTS}},
        NO_BATCHES,
    ),
]


def call(port, calls):
    completed = subprocess.run(
        [
            peers.installed("node"),
            os.path.join(os.path.dirname(__file__), "client.js"),
            f"http://127.0.0.1:{port}",
        ],
        input=json.dumps(calls),
        text=True,
        check=True,
        stdout=subprocess.PIPE,
        timeout=120,
        env={**os.environ, "NODE_PATH": f"{peers.peer('javascript')}/node_modules"},
    )
    return json.loads(
        completed.stdout,
        object_hook=lambda one: {key: value for key, value in one.items() if key != "decisionId"},
    )


@pytest.mark.main_path
def test_every_sdk_method_returns_expected_result(server):
    *responses, mixed, measured, origin = call(
        server.port,
        [
            *(case[:-1] for case in READ_CASES),
            ("evaluateBatch", "more/torn", BATCH_INPUTS, {"fallback": True}),
            ("executePolicy", {"path": "shop", "metrics": True, "instrument": True}),
            ("executePolicy", {"path": "shop", "provenance": True}),
        ],
    )
    for (*request, expected), response in zip(READ_CASES, responses, strict=True):
        assert json.dumps(response) == json.dumps(expected), request
    assert mixed["fine"] == 1 and mixed["torn"]["errors"][0]["code"] == "eval_conflict_error"
    assert measured["successfulPolicyResponse"]["metrics"]["timer_rego_query_eval_ns"] > 0
    # The SDK requires a build timestamp, which only a release build of OPA has.
    if server.name != "opa":
        assert origin["successfulPolicyResponse"]["provenance"]["version"], origin
