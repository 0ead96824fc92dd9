"""Compares the responses of `regent run --server` with OPA's: with the recordings, and with a
live OPA if $OPA or PATH provides one.
"""
import json
import os
import shutil
import time

import pytest
from recordings import START_MAX_S, Connection, run_table, send, serve, tables

REGENT = os.path.join(os.environ["builddir"], "regent")
OPA = os.environ.get("OPA") or shutil.which("opa")
TABLES = list(tables())


def differences(table, ours, theirs):
    """Yields a description of each response that differs."""
    for request, our, their in zip(table["requests"], ours, theirs):
        override = request.get("regent", {})
        expected = {key: override.get(key, their[key]) for key in ("status", "answer")}
        if our != expected:
            yield f"{request['ask']} {request.get('body', '')}\n" f"\tgot      {our}\n\texpected {expected}"


@pytest.mark.parametrize("name, table", TABLES, ids=[n for n, _ in TABLES])
def test_responses_match_recording(name, table):
    assert not "\n".join(differences(table, run_table(REGENT, table), table["requests"]))


@pytest.mark.skipif(OPA is None, reason="opa is not installed; set OPA to its path")
@pytest.mark.parametrize("name, table", TABLES, ids=[n for n, _ in TABLES])
def test_responses_match_live_opa(name, table):
    assert not "\n".join(differences(table, run_table(REGENT, table), run_table(OPA, table)))


LOGGING = [(name, table) for name, table in TABLES if "events" in table]


def check_events(table, expected):
    ours = []
    run_table(REGENT, table, ours)
    for our, their in zip(ours, expected):
        assert our == their
    assert len(ours) == len(expected)


@pytest.mark.parametrize("name, table", LOGGING, ids=[n for n, _ in LOGGING])
def test_decision_log_matches_recording(name, table):
    check_events(table, table["events"])


@pytest.mark.skipif(OPA is None, reason="opa is not installed; set OPA to its path")
@pytest.mark.parametrize("name, table", LOGGING, ids=[n for n, _ in LOGGING])
def test_decision_log_matches_live_opa(name, table):
    theirs = []
    run_table(OPA, table, theirs)
    check_events(table, theirs)


def test_instrument_reports_operation_metrics(tmp_path):
    table = {
        "args": "run --server a.rego",
        "files": {"a.rego": ["package a", "p if { q; q; count(input.b) }", "q if upper(input.a)"]},
    }
    process, path = serve(REGENT, table, str(tmp_path))
    try:
        connection = Connection(path)
        connection.request("POST", "/v1/data/a/p?instrument", '{"input": {"a": "", "b": []}}')
        metrics = json.load(connection.getresponse())["metrics"]
    finally:
        process.kill()
        process.wait()
    assert list(metrics) == sorted(metrics)
    assert metrics["counter_eval_op_virtual_cache_hit"] == 1
    assert metrics["counter_eval_op_virtual_cache_miss"] == 2
    for name in "builtin_call", "resolve":
        times = metrics[f"histogram_eval_op_{name}"]
        assert times["count"] == 2 and times["min"] <= times["median"] <= times["max"]
        assert (
            times["min"] + times["max"]
            == metrics[f"timer_eval_op_{name}_ns"]
            <= metrics["timer_rego_query_eval_ns"]
        )


def wait_for_value(path, expected):
    """Polls data.a.x until it has the expected value."""
    end = time.monotonic() + START_MAX_S
    while send(path, {"ask": "GET /v1/data/a/x"})["answer"] != expected:
        assert time.monotonic() < end, f"timed out waiting for {expected}"
        time.sleep(0.05)


def test_watch_reloads_changed_files(tmp_path):
    def put(name, value):
        os.makedirs(tmp_path / "p" / name, exist_ok=True)
        (tmp_path / "p" / name / "a.rego").write_text(f"package a\n\n{value}\n")

    table = {"args": "run --server --watch p", "files": {"p/data.json": {}}}
    process, path = serve(REGENT, table, str(tmp_path))
    try:
        put("new", "x := 1")
        wait_for_value(path, {"result": 1})
        put("new", "x := ")
        while "cannot reload files" not in (tmp_path / "log").read_text():
            time.sleep(0.05)
        wait_for_value(path, {"result": 1})  # the previous policy stays active
        put("new", "x := 2")
        wait_for_value(path, {"result": 2})
    finally:
        process.terminate()
        assert process.wait() == 0
