"""Tests the verdicts of contrib/bench, and the arguments of contrib/bench and contrib/peers.

Each test runs copies of the real scripts, in a tree in which nothing can be installed or built.
"""
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from harness import SOURCE

pytestmark = pytest.mark.main_path

INSTALLERS = ("contrib/setup", "bin/autoreconf", "bin/go", "bin/make", "bin/micromamba", "bin/npm")


@pytest.fixture(name="top")
def _top(tmp_path):
    """Returns a tree in which each installer only creates the file `installed`, and fails."""
    source = pathlib.Path(SOURCE)
    shutil.copytree(source / "tests/bench/groups", tmp_path / "tests/bench/groups")
    (tmp_path / "tests/bench/groups").chmod(0o755)  # The sources of `make distcheck` are read-only.
    shutil.copytree(source / "contrib/lib", tmp_path / "contrib/lib")
    for script in ("contrib/bench", "contrib/peers"):
        shutil.copy(source / script, tmp_path / script)
    (tmp_path / "bin").mkdir()
    for name in INSTALLERS:
        (tmp_path / name).write_text(f"#!/bin/sh\ntouch '{tmp_path}/installed'\nexit 1\n")
        (tmp_path / name).chmod(0o755)
    return tmp_path


def run(top, script, *arguments):
    return subprocess.run(
        [top / "contrib" / script, *arguments],
        cwd=top,
        env={"PATH": f"{top}/bin:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def run_rows(top, *rows):
    """Runs contrib/bench with the group `eval` replaced by these arguments of `row`."""
    body = "".join(f"row eval {row}\n" for row in rows)
    (top / "tests/bench/groups/stub.sh").write_text(f"group_eval() {{\n{body}}}\n")
    return run(top, "bench", "eval")


@pytest.mark.parametrize(
    "arguments, columns, status",
    [
        ("7 x", "7 x - - info", 0),
        ("10 x '>=' 10", "10 x >=10 - ok", 0),
        ("9 x '>=' 10", "9 x >=10 - FAIL", 1),
        ("20 x '>=' 10 20", "20 x >=10 >=20 ok", 0),
        ("15 x '>=' 10 20", "15 x >=10 >=20 missed-goal", 0),
        ("9 x '>=' 10 20", "9 x >=10 >=20 FAIL", 1),
        ("-1e-05 s '<=' 5 3", "-1e-05 s <=5 <=3 ok", 0),
        ("5 s '<=' 5 3", "5 s <=5 <=3 missed-goal", 0),
        ("10 s '<=' 5 3", "10 s <=5 <=3 FAIL", 1),
        ("4 s '<=' 5 ''", "4 s <=5 - ok", 0),
        ("nan s '<=' 5", "nan s <=5 - FAIL", 1),
    ],
)
def test_only_the_floor_sets_the_exit_status(top, arguments, columns, status):
    result = run_rows(top, f"speed {arguments}")
    assert result.stdout.rstrip("\n").split("\t") == ["eval", "speed", *columns.split()]
    assert result.returncode == status


def test_run_continues_after_a_failed_row_and_names_it(top):
    result = run_rows(top, "first 1 x '>=' 2", "second 3 x '>=' 2")
    assert [line.split()[-1] for line in result.stdout.splitlines()] == ["FAIL", "ok"]
    assert result.returncode == 1
    assert "first" in result.stderr and "second" not in result.stderr


@pytest.mark.parametrize(
    "arguments", ["'' x", "\"$(ratio '' 2)\" x '<=' 1", "1 x '<=' ''", "1 x '<' 2"]
)
def test_missing_value_or_invalid_floor_is_an_error(top, arguments):
    result = run_rows(top, f"speed {arguments}")
    assert (result.returncode, result.stdout) == (2, "")


def assert_nothing_created(top):
    assert sorted(path.name for path in top.iterdir()) == ["bin", "contrib", "tests"]


def defined_names(prefix, *files):
    """Returns the rest of the name of each shell function that starts with `prefix`."""
    text = "".join(file.read_text() for file in files)
    return set(re.findall(rf"^{prefix}(\w+)\(\)", text, re.MULTILINE))


def test_bench_help_lists_every_group_and_installs_nothing(top):
    result = run(top, "bench", "--help")
    listed = re.findall(r"^(\S+) +(?:yes|no) +\d+ +\w", result.stdout, re.MULTILINE)
    defined = defined_names("group_", top / "contrib/bench", *top.glob("tests/bench/groups/*.sh"))
    assert result.returncode == 0
    assert sorted(name.replace("-", "_") for name in listed) == sorted(defined)
    assert_nothing_created(top)


def test_bench_help_of_a_group_has_only_its_own_advice_and_installs_nothing(top):
    result = run(top, "bench", "--help", "rivals", "growth")
    assert result.returncode == 0
    assert "RIVALS_FLAGS" in result.stdout and "OTHER_BUILD" in result.stdout
    assert "OVERLOAD_FLAGS" not in result.stdout and "shellcheck" not in result.stdout
    assert_nothing_created(top)


def test_peers_help_lists_every_peer_and_installs_nothing(top):
    result = run(top, "peers", "proxies", "--help")
    rows = dict(re.findall(r"^(\w+) +\d+ (?:s|min) +(\w.*)", result.stdout, re.MULTILINE))
    groups = {name: text.split()[1:] for name, text in rows.items() if text.startswith("Group:")}
    assert result.returncode == 0
    assert rows.keys() - groups.keys() == defined_names("peer_", top / "contrib/peers")
    assert groups.keys() >= {"default", "ci", "long"}
    assert all(member in rows for members in groups.values() for member in members)
    assert_nothing_created(top)


@pytest.mark.parametrize(
    "script, valid, invalid",
    [
        ("bench", "eval", "nothing"),
        ("bench", "eval", "--nothing"),
        ("bench", "eval", "--seed"),
        ("peers", "proxies", "nothing"),
        ("peers", "proxies", "--nothing"),
    ],
)
def test_invalid_argument_is_rejected_before_any_installation(top, script, valid, invalid):
    result = run(top, script, valid, invalid)
    assert result.returncode == 2
    assert invalid in result.stderr
    assert_nothing_created(top)


@pytest.mark.parametrize("script, name, status", [("bench", "eval", 2), ("peers", "proxies", 1)])
def test_valid_name_runs_the_installer_and_reports_its_failure(top, script, name, status):
    assert run(top, script, name).returncode == status
    assert (top / "installed").exists()


def test_group_without_its_recordings_is_skipped_and_names_their_source(top):
    result = run(top, "bench", "traces")
    assert result.returncode == 0 and "tests/bench/traces.md" in result.stderr
    assert not (top / "installed").exists()
