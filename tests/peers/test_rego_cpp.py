"""Plans that `regent build -t plan` writes, run by rego-cpp: an engine of others."""
import json
import os
import sys

import peers
import pytest

sys.path.insert(0, os.path.join(peers.TOP, "tests", "cli"))
import plan_fixture  # noqa: E402  pylint: disable=wrong-import-position

SETS = ("names", "pairs", "everything")  # rego-cpp has their members in any order


@pytest.fixture(scope="module", name="regopy")
def _regopy():
    with peers.python_packages("regopy"):
        yield __import__("regopy")


def ask(regopy, folder, given, names):
    """By the names: a list of the value, which is empty where there is none."""
    engine, found = regopy.Interpreter(), {}
    bundle = engine.load_bundle(str(folder / "b"))
    assert bundle.ok()
    if given is not None:
        engine.set_input_term(json.dumps(given))
    for name in names:
        answer = engine.query_bundle_entrypoint(bundle, f"p/{name}")
        assert answer.ok(), name
        found[name] = [] if str(answer) == "undefined" else json.loads(str(answer))["expressions"]
    return found


@pytest.mark.parametrize("given", plan_fixture.INPUTS)
def test_rego_cpp_answers_by_a_plan_as_regent_does_by_the_policy(regopy, tmp_path, given):
    plan_fixture.build(tmp_path)
    found = ask(regopy, tmp_path, given, plan_fixture.NAMES)
    for name in SETS:
        found[name][0].sort()
    assert found == plan_fixture.answers(tmp_path, given)
