"""Tests that rego-cpp, a third-party engine, runs the plans of `regent build -t plan`."""
import json
import os
import sys

import peers
import pytest

sys.path.insert(0, os.path.join(peers.TOP, "tests", "cli"))
import plan_fixture  # noqa: E402  pylint: disable=wrong-import-position

SETS = ("names", "pairs", "everything")  # rego-cpp does not sort set members.


@pytest.fixture(scope="module", name="regopy")
def _regopy():
    with peers.python_packages("regopy"):
        yield __import__("regopy")


def evaluate(regopy, folder, input_doc, names):
    """Returns {name: [value]} for each entry point, with an empty list if it is undefined."""
    engine, results = regopy.Interpreter(), {}
    bundle = engine.load_bundle(str(folder / "b"))
    assert bundle.ok()
    if input_doc is not None:
        engine.set_input_term(json.dumps(input_doc))
    for name in names:
        response = engine.query_bundle_entrypoint(bundle, f"p/{name}")
        assert response.ok(), name
        results[name] = [] if str(response) == "undefined" else \
            json.loads(str(response))["expressions"]
    return results


@pytest.mark.parametrize("input_doc", plan_fixture.INPUTS)
def test_rego_cpp_plan_results_match_regent(regopy, tmp_path, input_doc):
    plan_fixture.build(tmp_path)
    results = evaluate(regopy, tmp_path, input_doc, plan_fixture.NAMES)
    for name in SETS:
        results[name][0].sort()
    assert results == plan_fixture.answers(tmp_path, input_doc)
