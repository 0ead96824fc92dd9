"""Runs every method of a Python client for OPA against each server in opa_servers.py."""
import pytest
from harness import peers
from opa_servers import ALICE, BOB

ALL_OPTIONS = {"metrics": True, "pretty": True, "explain": "full", "provenance": True}
# Each case has a method, its arguments and the expected result. An error is expected as
# (exception name, code).
READ_CASES = [
    ("check_connection", (), True),
    ("check_health", (), True),
    ("check_health", ({"bundles": True, "plugins": True, "exclude-plugin": "x"},), True),
    ("query_rule", (ALICE, "shop.door", "allow"), {"result": True}),
    ("query_rule", (BOB, "shop.door", "allow"), {"result": False}),
    ("query_rule", (BOB, "shop.door"), {"result": {"allow": False, "items": ["cup", "tea"]}}),
    ("query_rule", (BOB, "shop.nothing"), {}),
    ("ad_hoc_query", ("data.shop.door.allow = x", ALICE), {"result": [{"x": True}]}),
    ("ad_hoc_query", ("x = ",), ("HTTPError", 400)),
    ("bulk_query_rule", ([ALICE, BOB], "shop.door", "allow"), [True, False]),
    (
        "compile_query",
        ("data.shop.door.allow == true", ALICE, ["input.x"]),
        {"result": {"queries": [[]]}},
    ),
    ("get_policy", ("nothing",), ("PolicyNotFoundError", "resource_not_found")),
    ("get_data", ("nothing",), ("PolicyNotFoundError", "PolicyNotFoundError")),
]
WRITE_CASES = [
    ("update_policy_from_string", ("package new\n\nx := 1", "a/new"), True),
    (
        "update_policy_from_string",
        ("package new\n\nx := ", "a/new"),
        ("RegoParseError", "invalid_parameter"),
    ),
    ("get_policy", ("a/new",), {"result": {"id": "a/new", "raw": "package new\n\nx := 1"}}),
    ("update_or_create_data", ({"a": [1]}, "d/e"), True),
    ("patch_data", ("d/e", [{"op": "add", "path": "/a/-", "value": 2}]), True),
    (
        "patch_data",
        ("d/e", [{"op": "remove", "path": "/b"}]),
        ("PatchDataError", "resource_not_found"),
    ),
    ("get_data", ("d/e",), {"result": {"a": [1, 2]}}),
    ("delete_data", ("d/e",), True),
    ("delete_data", ("d/e",), ("DeleteDataError", "resource_not_found")),
    ("delete_policy", ("a/new",), True),
]
READ_ONLY_CASES = [
    ("update_policy_from_string", ("package new", "new"), ("RegoParseError", "invalid_parameter")),
    (
        "patch_data",
        ("d", [{"op": "add", "path": "/a", "value": 2}]),
        ("PatchDataError", "invalid_parameter"),
    ),
    ("delete_data", ("d",), ("DeleteDataError", "invalid_parameter")),
]


@pytest.fixture(scope="module", autouse=True)
def _client_packages():
    with peers.python_packages("clients"):
        yield


def call(client, method, args):
    # pylint: disable=import-error,import-outside-toplevel
    from requests import HTTPError

    try:
        result = getattr(client, method)(*args)
    except HTTPError as e:
        return "HTTPError", e.response.status_code
    except Exception as e:  # pylint: disable=broad-exception-caught
        return type(e).__name__, e.args[0]
    if isinstance(result, dict):
        result.pop("decision_id", None)
        if isinstance(result.get("result"), dict):
            result["result"].pop("ast", None)  # Present in policy responses.
    return result


def run_cases(port, cases):
    # pylint: disable=import-error,import-outside-toplevel
    import requests
    from opa_client.opa import OpaClient

    raw_response = requests.get(f"http://127.0.0.1:{port}/v1/data/shop", timeout=60)
    assert raw_response.headers["Vary"] == "Accept-Encoding"
    with OpaClient(host="127.0.0.1", port=port, timeout=60) as client:
        for method, args, expected in cases:
            assert call(client, method, args) == expected, (method, args)
        result = client.query_rule(BOB, "shop.door", "allow", ALL_OPTIONS)
        assert result["result"] is False
        assert {"metrics", "explanation", "provenance"} <= set(result)
        assert "# TYPE " in client.get_metrics()
        assert "labels" in client.get_config()["result"]


@pytest.mark.main_path
def test_every_client_method_returns_expected_result(server):
    run_cases(server.port, READ_CASES + (WRITE_CASES if server.writable else READ_ONLY_CASES))
