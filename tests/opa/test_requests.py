"""regent run --server answers as opa does: as it was recorded, and beside the real one
where there is one (OPA names it, or PATH has it)."""
import json
import os
import shutil
import time

import pytest

from lines import START_MAX_S, Connection, answers, ask, serve, tables

REGENT = os.path.join(os.environ["builddir"], "regent")
OPA = os.environ.get("OPA") or shutil.which("opa")
TABLES = list(tables())


def differences(table, ours, theirs):
    """A line for each request that is answered in another way."""
    for request, our, their in zip(table["requests"], ours, theirs):
        kept = request.get("regent", {})
        due = {key: kept.get(key, their[key]) for key in ("status", "answer")}
        if our != due:
            yield f"{request['ask']} {request.get('body', '')}\n" \
                  f"\tours {our}\n\tdue  {due}"


@pytest.mark.parametrize("name, table", TABLES, ids=[n for n, _ in TABLES])
def test_as_recorded(name, table):
    assert not "\n".join(differences(table, answers(REGENT, table),
                                     table["requests"]))


@pytest.mark.skipif(OPA is None, reason="no opa here, see tests/opa/lines.py")
@pytest.mark.parametrize("name, table", TABLES, ids=[n for n, _ in TABLES])
def test_beside_opa(name, table):
    assert not "\n".join(differences(table, answers(REGENT, table),
                                     answers(OPA, table)))


LOGGING = [(name, table) for name, table in TABLES if "events" in table]


def check_events(table, due):
    ours = []
    answers(REGENT, table, ours)
    for our, their in zip(ours, due):
        assert our == their
    assert len(ours) == len(due)


@pytest.mark.parametrize("name, table", LOGGING, ids=[n for n, _ in LOGGING])
def test_events_as_recorded(name, table):
    check_events(table, table["events"])


@pytest.mark.skipif(OPA is None, reason="no opa here, see tests/opa/lines.py")
@pytest.mark.parametrize("name, table", LOGGING, ids=[n for n, _ in LOGGING])
def test_events_beside_opa(name, table):
    theirs = []
    answers(OPA, table, theirs)
    check_events(table, theirs)


def test_instruments_count_what_was_done(tmp_path):
    table = {"args": "run --server a.rego", "files": {"a.rego": [
        "package a", "p if { q; q; count(input.b) }", "q if upper(input.a)"]}}
    process, path = serve(REGENT, table, str(tmp_path))
    try:
        link = Connection(path)
        link.request("POST", "/v1/data/a/p?instrument", '{"input": {"a": "", "b": []}}')
        metrics = json.load(link.getresponse())["metrics"]
    finally:
        process.kill()
        process.wait()
    assert list(metrics) == sorted(metrics)
    assert metrics["counter_eval_op_virtual_cache_hit"] == 1
    assert metrics["counter_eval_op_virtual_cache_miss"] == 2
    for name in "builtin_call", "resolve":
        times = metrics[f"histogram_eval_op_{name}"]
        assert times["count"] == 2 and times["min"] <= times["median"] <= times["max"]
        assert times["min"] + times["max"] == metrics[f"timer_eval_op_{name}_ns"] \
            <= metrics["timer_rego_query_eval_ns"]


def until_it_says(path, due):
    """Asks for data.a.x again and again."""
    end = time.monotonic() + START_MAX_S
    while ask(path, {"ask": "GET /v1/data/a/x"})["answer"] != due:
        assert time.monotonic() < end, f"it never was {due}"
        time.sleep(0.05)


def test_files_that_change_are_read_again(tmp_path):
    def put(name, value):
        os.makedirs(tmp_path / "p" / name, exist_ok=True)
        (tmp_path / "p" / name / "a.rego").write_text(f"package a\n\n{value}\n")
    table = {"args": "run --server --watch p", "files": {"p/data.json": {}}}
    process, path = serve(REGENT, table, str(tmp_path))
    try:
        put("new", "x := 1")
        until_it_says(path, {"result": 1})
        put("new", "x := ")
        while "cannot reload files" not in (tmp_path / "log").read_text():
            time.sleep(0.05)
        until_it_says(path, {"result": 1})  # what there was stays
        put("new", "x := 2")
        until_it_says(path, {"result": 2})
    finally:
        process.terminate()
        assert process.wait() == 0
