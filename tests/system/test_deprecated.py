"""Walks src/base/deprecated.def: each old name works, and names its replacement."""
import json
import os
import re
import subprocess

import pytest

from fleet import OK, REFUSED, http_get, program, run_regent

TABLE = os.path.join(os.path.dirname(__file__), "..", "..", "src", "base",
                     "deprecated.def")


def aliases(kind):
    """Returns the (old, new) pairs of one kind."""
    with open(TABLE, encoding="utf-8") as file:
        rows = re.findall(rf'^DEPRECATED\({kind}, "(.*)", "(.*)"\)$',
                          file.read(), re.M)
    assert rows, kind
    return rows


@pytest.mark.parametrize("old,new", aliases("COMMAND"))
def test_old_command_runs_the_new_one_and_warns(old, new):
    result = run_regent(*old.split(), "--help")
    current = run_regent(*new.split(), "--help")
    assert (result.code, result.out) == (OK, current.out) and not current.err
    assert result.err == f'regent: warning: "{old}" is deprecated; use "{new}"\n'


@pytest.mark.parametrize("old,new", aliases("FLAG"))
def test_old_flag_is_accepted_and_warns(old, new):
    result = run_regent("bundle", "push", f"--{old}=1", "--help")
    assert result.code == OK and f"--{new}" in result.out
    assert result.err == f"regent: warning: --{old} is deprecated; use --{new}\n"


@pytest.mark.parametrize("in_file", [False, True])
@pytest.mark.parametrize("daemon,old,new", [
    *(("regentd", *row) for row in aliases("CONTROLLER_KEY")),
    *(("regent-agent", *row) for row in aliases("AGENT_KEY"))])
def test_old_key_is_accepted_and_logged(daemon, old, new, in_file, tmp_path):
    def run(*args):
        return subprocess.run([program(daemon), *args], capture_output=True,
                              text=True, timeout=60, check=False)

    value = re.search(rf"^#{new}:(.*)$", run("--example").stdout, re.M)[1].strip()
    config = tmp_path / "config.yaml"
    config.write_text(f"{old}: {value}\n")
    # Without an id, the daemon exits after it has read the configuration.
    result = run("--log-format", "json",
                 f"--config={config}" if in_file else f"--{old}={value}")
    warning = json.loads(result.stderr.splitlines()[0])
    assert (warning["level"], warning["key"], warning["replacement"]) == \
        ("warn", old, new)


def test_old_and_new_key_in_one_file_are_rejected(tmp_path):
    config = tmp_path / "config.yaml"
    config.write_text("data-dir: /a\ndirectory: /b\n")
    result = subprocess.run([program("regentd"), f"--config={config}"],
                            capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode != OK and "set only one" in result.stderr


def test_old_urls_respond_like_the_new_ones(make_fleet):
    port = make_fleet(0).any().http
    for old, new in aliases("URL"):
        method = "POST" if "enrol" in old or old.endswith("/") else "GET"
        suffix = "pause" if old.endswith("/") else ""
        statuses = {http_get(port, path + suffix, method)[0] for path in (old, new)}
        assert len(statuses) == 1 and 404 not in statuses, old


def test_old_guard_names_map_to_existing_guards():
    with open(os.path.join(os.path.dirname(TABLE), "..", "decision", "scaling",
                           "guard.def"), encoding="utf-8") as file:
        guards = set(re.findall(r"^GUARD\((\w+),", file.read(), re.M))
    for old, new in aliases("GUARD"):
        assert new in guards and old not in guards


def test_json_has_both_keys_and_user_data_is_unchanged(make_fleet):
    fleet, key = make_fleet(0), "eu/shop/deployment/web"
    labels = {old.split(".")[-1]: "x" for old, _ in aliases("JSON_KEY")}
    fleet.regent("target", "put", key, "-",
                 stdin=json.dumps({"min": 1, "max": 5, "labels": labels}))
    fleet.regent("target", "override", key, "--replicas", "3")
    target = fleet.regent_json("target", "show", key)
    assert target["override"] == target["pin"]
    assert target["override"]["user"] == target["override"]["by"]
    assert target["spec"]["labels"] == labels
