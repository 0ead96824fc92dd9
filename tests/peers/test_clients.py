"""A client that was written for OPA does not notice whom it asks: each of its methods, at
`regent run --server`, at a controller and at an agent."""
import peers
import pytest
from servers import ALICE, BOB, server  # noqa: F401, a fixture

EVERYTHING = {"metrics": True, "pretty": True, "explain": "full", "provenance": True}
# What there is to ask, and what the client makes of the answer: of an error its name and
# the code that it was told.
QUESTIONS = [
    ("check_connection", (), True),
    ("check_health", (), True),
    ("check_health", ({"bundles": True, "plugins": True, "exclude-plugin": "x"},), True),
    ("query_rule", (ALICE, "shop.door", "allow"), {"result": True}),
    ("query_rule", (BOB, "shop.door", "allow"), {"result": False}),
    ("query_rule", (BOB, "shop.door"),
     {"result": {"allow": False, "items": ["cup", "tea"]}}),
    ("query_rule", (BOB, "shop.nothing"), {}),
    ("ad_hoc_query", ("data.shop.door.allow = x", ALICE), {"result": [{"x": True}]}),
    ("ad_hoc_query", ("x = ",), ("HTTPError", 400)),
    ("bulk_query_rule", ([ALICE, BOB], "shop.door", "allow"), [True, False]),
    ("compile_query", ("data.shop.door.allow == true", ALICE, ["input.x"]),
     {"result": {"queries": [[]]}}),
    ("get_policy", ("nothing",), ("PolicyNotFoundError", "resource_not_found")),
    ("get_data", ("nothing",), ("PolicyNotFoundError", "PolicyNotFoundError")),
]
WRITES = [
    ("update_policy_from_string", ("package new\n\nx := 1", "a/new"), True),
    ("update_policy_from_string", ("package new\n\nx := ", "a/new"),
     ("RegoParseError", "invalid_parameter")),
    ("get_policy", ("a/new",), {"result": {"id": "a/new",
                                           "raw": "package new\n\nx := 1"}}),
    ("update_or_create_data", ({"a": [1]}, "d/e"), True),
    ("patch_data", ("d/e", [{"op": "add", "path": "/a/-", "value": 2}]), True),
    ("patch_data", ("d/e", [{"op": "remove", "path": "/b"}]),
     ("PatchDataError", "resource_not_found")),
    ("get_data", ("d/e",), {"result": {"a": [1, 2]}}),
    ("delete_data", ("d/e",), True),
    ("delete_data", ("d/e",), ("DeleteDataError", "resource_not_found")),
    ("delete_policy", ("a/new",), True),
]
REFUSED = [
    ("update_policy_from_string", ("package new", "new"),
     ("RegoParseError", "invalid_parameter")),
    ("patch_data", ("d", [{"op": "add", "path": "/a", "value": 2}]),
     ("PatchDataError", "invalid_parameter")),
    ("delete_data", ("d",), ("DeleteDataError", "invalid_parameter")),
]


@pytest.fixture(scope="module", autouse=True)
def _the_client():
    with peers.python_packages("clients"):
        yield


def call(client, method, args):
    # pylint: disable=import-error,import-outside-toplevel
    from requests import HTTPError
    try:
        answer = getattr(client, method)(*args)
    except HTTPError as e:
        return "HTTPError", e.response.status_code
    except Exception as e:  # pylint: disable=broad-exception-caught
        return type(e).__name__, e.args[0]
    if isinstance(answer, dict):
        answer.pop("decision_id", None)
        if isinstance(answer.get("result"), dict):
            answer["result"].pop("ast", None)  # of a policy
    return answer


def ask_all(port, questions):
    # pylint: disable=import-error,import-outside-toplevel
    import requests
    from opa_client.opa import OpaClient
    said = requests.get(f"http://127.0.0.1:{port}/v1/data/shop", timeout=60)
    assert said.headers["Vary"] == "Accept-Encoding"
    with OpaClient(host="127.0.0.1", port=port, timeout=60) as client:
        for method, args, due in questions:
            assert call(client, method, args) == due, (method, args)
        answer = client.query_rule(BOB, "shop.door", "allow", EVERYTHING)
        assert answer["result"] is False
        assert {"metrics", "explanation", "provenance"} <= set(answer)
        assert "# TYPE " in client.get_metrics()
        assert "labels" in client.get_config()["result"]


def test_each_method_is_answered(server):  # noqa: F811
    ask_all(server.port, QUESTIONS + (WRITES if server.takes_all else REFUSED))
