"""Tracing, formatting and optimization do not change what a policy answers."""
import json
import os
import subprocess
import tarfile

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
DATA = {
    "ids": {"42": True},
    "list": ["a"],
    "names": ["ann", "bob"],
    "on": True,
    "one": 1,
    "config": {"a": 1},
}
CONFLICT = "eval_conflict_error"
TWO_VALUES = "c := 1 if input.b\nc := 2 if input.b\n"


def run(folder, *words):
    return subprocess.run(
        [REGENT, *words], cwd=folder, capture_output=True, text=True, timeout=120, check=False
    )


def write(folder, rules, document):
    (folder / "src").mkdir()
    for name, text in (
        ("src/t.rego", f"package t\n\n{rules}\n"),
        ("src/data.json", json.dumps(DATA)),
        ("in.json", json.dumps(document)),
    ):
        (folder / name).write_text(text, encoding="utf-8")


def answer(folder, bundle, *flags, query="data.t.p"):
    """Returns the query's value, its error code, or None if it is undefined."""
    output = json.loads(run(folder, "eval", "-b", bundle, "-i", "in.json", *flags, query).stdout)
    if "errors" in output:
        return output["errors"][0]["code"]
    return output["result"][0]["expressions"][0]["value"] if "result" in output else None


def build(folder, *flags):
    """Builds bundle.tar.gz, and returns the warnings and the text of its module."""
    done = run(folder, "build", "-b", "src", *flags)
    assert done.returncode == 0, done
    with tarfile.open(folder / "bundle.tar.gz") as archive:
        return done.stderr, archive.extractfile("t.rego").read().decode()


@pytest.mark.parametrize(
    "rules, document, want",
    [
        ('p if glob.match("*.sh", [], input)', "run\\.sh", True),
        (TWO_VALUES + 'p if { c; input.m == "POST" }', {"b": True}, CONFLICT),
        (TWO_VALUES + "p := 1\np := 1 if c\np := 2 if input.m", {"b": True}, CONFLICT),
        ('q if startswith(input.s, "a")\np if q with startswith as true', {"s": "b"}, True),
        ("f(x) := json.marshal(x)\np := [f(1), f(1.0)]", {}, ["1", "1.0"]),
    ],
    ids=["backslash", "skipped-conflict", "early-exit", "mock", "function-cache"],
)
def test_tracing_keeps_the_answer(tmp_path, rules, document, want):
    write(tmp_path, rules, document)
    for flag in ("--metrics", "--explain=fails", "--profile", "--coverage", "--instrument"):
        assert answer(tmp_path, "src", flag) == want, flag


def test_trace_shows_the_rule_that_decided(tmp_path):
    write(
        tmp_path,
        'q if startswith(input.s, "a")\np if q with startswith as true\n'
        'r if glob.match("*.sh", [], input.s)',
        {"s": "b\\.sh"},
    )
    words = "eval -b src -i in.json --explain=full -f pretty".split()
    assert "Exit data.t.q" in run(tmp_path, *words, "data.t.p").stdout
    assert "matched 0" not in run(tmp_path, *words, "data.t.r").stdout


@pytest.mark.parametrize(
    "rules, document, want",
    [
        ("p if not data.ids[input.id]", {"id": 42}, None),
        ("p if data.list[input.id]", {"id": "0"}, True),
        ("s contains x if data.ids[x]\np if s[input.id]", {"id": 42}, True),
        ("s contains x if { data.ids[x]; input.id }\np if s[input.id]", {"id": 42}, True),
        ("f(x) if data.ids[x]\np if f(input.id)", {"id": 42}, True),
        ("p if { y := input.id; every z in {42, y} { data.ids[z] }; data.on }", {"id": 42.0}, True),
        ('q if data.ids[42]\np if q with data.ids["42"] as false', {}, None),
        (
            "q if { data.on; m := data.late; m[input.id] }\np if q with data.late as data.ids",
            {"id": 42},
            None,
        ),
        (TWO_VALUES + "p if { data.on; x := c; input.m; x > 0 }", {"b": True}, CONFLICT),
        (TWO_VALUES + "q if { c; not data.on }\np if not q", {"b": True}, CONFLICT),
        (TWO_VALUES + "p := data.one + 0\np := 1 if c", {"b": True}, CONFLICT),
        ('p if { data.on; role := input.role; not role == "banned" }', {}, None),
        ('p if { data.on; k := input.k; {k: 1} == {"a": 1} }\nq if not p', {"k": "a"}, True),
    ],
)
def test_optimization_keeps_the_answer(tmp_path, rules, document, want):
    write(tmp_path, rules, document)
    assert answer(tmp_path, "src") == want
    for level in "12":
        _, text = build(tmp_path, "-O", level, "-e", "t")
        assert answer(tmp_path, "bundle.tar.gz") == want, text


def test_optimization_keeps_types_and_still_folds(tmp_path):
    write(tmp_path, "config := data.config\nuser := input.user\np if data.names[_] == user", {})
    assert "data.names" not in build(tmp_path, "-O", "2", "-e", "t")[1]
    assert answer(tmp_path, "bundle.tar.gz", query="data.t.config.missing") is None


COMMENTED = '{{\n\t"a": 1,\n\t# comment\n\t"b": 2,\n}}'


@pytest.mark.parametrize(
    "rules",
    [
        'p := 1 if { input.x } else := true if { {"a": 1} = data.config }',
        f"p if {{\n\tinput.a != {COMMENTED} with input.a as 1\n\t\twith input.b as 2\n}}",
        f"p if {{\n\t{COMMENTED} != input\n}}",
        f"p if {{\n\tnot object.get({{}}, {COMMENTED}, false) # trailing\n}}",
        f"q := {COMMENTED} if input.x\n\n# METADATA\n# title: T\np if rego.metadata.rule().title",
        f"q contains {COMMENTED} if input\n\n# last\np if count(q) == 1",
    ],
    ids=["else", "with", "left-operand", "argument", "metadata", "head"],
)
def test_formatting_keeps_the_answer_and_comments(tmp_path, rules):
    write(tmp_path, rules, {})
    warnings, text = build(tmp_path)
    assert (warnings, text.count("#")) == ("", rules.count("#")), text
    assert answer(tmp_path, "bundle.tar.gz") is True


def test_module_that_cannot_be_formatted_is_included_unchanged(tmp_path):
    # Removing the indentation would turn the comment into an annotation.
    rules = "  # METADATA\n  # title: T\np := rego.metadata.rule()"
    write(tmp_path, rules, {})
    warnings, text = build(tmp_path)
    assert "t.rego" in warnings and rules in text


def test_bundle_that_would_not_load_is_not_written(tmp_path):
    # The new manifest names the v0 file, and that name also matches the v1 file.
    for name, text in (
        ("a*.rego", "package t\np { true }"),
        ("abc.rego", "package t\nq if p"),
        (".manifest", '{"rego_version": 1, "file_rego_versions": {"/a?.rego": 0}}'),
    ):
        (tmp_path / name).write_text(text, encoding="utf-8")
    done = run(tmp_path, "build", "-b", ".")
    assert done.returncode == 1 and "would not load" in done.stdout + done.stderr, done
    assert not (tmp_path / "bundle.tar.gz").exists()
