"""IR plans from `build -t plan` give the same results as the policies, according to the
reference interpreter.
"""
import json
import tarfile

import pytest
from ir_interpreter import Machine
from plan_fixture import INPUTS, NAMES, answers, build, run


def test_plan_results_match_eval(tmp_path):
    plan, data = build(tmp_path)
    for i, given in enumerate(INPUTS):
        expected = answers(tmp_path, given)
        for name in NAMES:
            found = Machine(plan).run(f"p/{name}", data, given)
            assert [found] == expected[name] or (found is None and expected[name] in ([], [None])), \
                (name, i, found, expected[name])


def test_base_document_takes_precedence_over_rule(tmp_path):
    plan, _ = build(tmp_path)
    assert Machine(plan).run("p/deep", {"p": {"deep": {"er": {"r": 9}}}}) == \
        {"er": {"r": 9}, "s": [1]}


@pytest.mark.parametrize("rules", [
    't.a := {"x": 1}\n\nt[k].y := 2 if k := "a"',
    't.a contains 1\n\nt[k].y := 2 if k := "a"',
    't[k].y := 1 if k := "a"\n\nt[k].y := 2 if k := "a"'])
def test_conflicting_rules_conflict_in_the_plan(tmp_path, rules):
    (tmp_path / "q.rego").write_text(f"package q\n\n{rules}\n", encoding="utf-8")
    assert run(tmp_path, "build", "-t", "plan", "-e", "q/t", "q.rego").returncode == 0
    with tarfile.open(tmp_path / "bundle.tar.gz") as bundle:
        plan = json.load(bundle.extractfile("plan.json"))
    with pytest.raises(AssertionError, match="a conflict"):
        Machine(plan).run("q/t", {})


def test_unsupported_construct_is_reported_with_its_location(tmp_path):
    folder = tmp_path
    (folder / "q.rego").write_text("package q\n\na if b with input[1] as 2\n\nb if input.x\n",
                                   encoding="utf-8")
    for name, text in (("a", "q.rego:3: rego_compile_error: cannot export plan: a `with` modifier"),
                       ("d", "entrypoint q/d does not refer to a rule")):
        done = run(folder, "build", "-t", "plan", "-e", f"q/{name}", "q.rego")
        assert done.returncode == 1 and text in done.stdout + done.stderr, done
    for words, text in ((["-t", "plan"], "at least one entrypoint"),
                        (["-t", "wasm", "-e", "q/b"], "wasm is not supported")):
        done = run(folder, "build", *words, "q.rego")
        assert done.returncode != 0 and text in done.stdout + done.stderr, done


def build_rules(folder, rules):
    (folder / "q.rego").write_text("\n".join(["package q", *rules, ""]), encoding="utf-8")
    return run(folder, "build", "-t", "plan", "-e", "q/p", "q.rego")


def test_nested_with_does_not_grow_the_plan_exponentially(tmp_path):
    rules = ["a := 1", "f(_) := 2", "r0 := a + f(0)", "p := [r1, r20]"] + [
        f"r{i} := y if {{ x := r{i - 1} with a as {i}; y := r{i - 1} with f as x }}"
        for i in range(1, 21)]
    assert build_rules(tmp_path, rules).returncode == 0
    build_rules(tmp_path, [*rules[:3], "p := [r1, r4]", *rules[4:8]])
    with tarfile.open(tmp_path / "bundle.tar.gz") as bundle:
        plan = json.load(bundle.extractfile("plan.json"))
    assert Machine(plan).run("q/p", {}) == \
        json.loads(run(tmp_path, "eval", "-d", "q.rego", "-f", "raw", "data.q.p").stdout)


@pytest.mark.parametrize("rules, text", [
    (["p if input " + "with input.a as 1 " * 100000], "a `with` modifier"),
    ([f"u.k{i} := {i}" for i in range(2000)] +
     ["p := [%s]" % ", ".join(["data.q.u[input.x]"] * 500)], "the plan is too large")], ids=["with", "names"])
def test_oversized_plan_is_rejected(tmp_path, rules, text):
    done = build_rules(tmp_path, rules)
    assert done.returncode == 1 and f"cannot export plan: {text}" in done.stdout + done.stderr
