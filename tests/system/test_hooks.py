"""Tests the scale and observe hooks in contrib/integrations/hooks and in the manual.

curl is real, and tests/integration/kubernetes covers the kubectl hook. systemd is rarely
available, so a script imitates the recorded behavior of systemd 252.
"""
import json
import os
import shutil
import subprocess

import pytest
from harness import SOURCE
from harness.fleet import HttpServer, code_blocks, wait_until, write

KEY = "eu/shop/deployment/web"
# A reason that imitates the other JSON fields, to catch naive parsing.
REASON = '"desired":99, "target":"eu/shop/deployment/other" {'
# A field of a later agent, with the same keys inside.
LATER = [{"desired": 98, "lease": {"token": 1, "note": "}"}, "target": "eu/shop/deployment/other"}]

SYSTEMCTL = """#!/bin/sh
cd "$0.units" || exit
case $1 in
start) shift && touch "$@" ;;
stop) shift && rm "$@" ;;
list-units)
	for unit in $5; do
		[ ! -e "$unit" ] || echo "$unit loaded active running The shop's web"
	done
	;;
esac
"""


def run(hook, *args, desired=0, token=9, path=None, key=KEY):
    """Runs a hook and returns its stdout."""
    line = {"target": key, "desired": desired, "revision": 7, "token": token, "reason": REASON}
    line["zones"] = LATER
    env = {**os.environ, "PATH": f"{path}:{os.environ['PATH']}", "STATE_DIRECTORY": f"{path}/state"}
    return subprocess.run(
        [os.path.join(SOURCE, "contrib", "integrations", "hooks", hook), *args],
        env=env,
        input=json.dumps(line, separators=(",", ":")) + "\n",
        text=True,
        stdout=subprocess.PIPE,
        check=True,
        timeout=60,
    ).stdout


def install_fake(folder, name, text):
    os.chmod(write(folder, name, text), 0o755)


def assert_scales(hook, **kwargs):
    """Asserts that the hook scales out, in, to the same size, to zero and back, and
    that it refuses an older fencing token."""
    for size in (3, 12, 2, 2, 0, 1):
        run(hook, "scale", desired=size, **kwargs)
        counts = json.loads(run(hook, "observe", **kwargs))
        assert counts.pop("requested", size) == size
        assert counts == {"replicas": size, "ready": size}
    with pytest.raises(subprocess.CalledProcessError):
        run(hook, "scale", desired=5, token=8, **kwargs)
    assert json.loads(run(hook, "observe", token=8, **kwargs))["replicas"] == 1
    run(hook, "scale", desired=1, token=10, **kwargs)


def assert_observe_fails(hook, **kwargs):
    """Asserts that `observe` fails instead of reporting zero replicas."""
    with pytest.raises(subprocess.CalledProcessError):
        run(hook, "observe", **kwargs)


def test_systemd_hook_scales_and_observes(tmp_path):
    install_fake(tmp_path, "systemctl", SYSTEMCTL)
    write(tmp_path, "systemctl.units/shop:web@blue.service", "not managed by the hook")
    assert_scales("systemd", path=tmp_path)
    run("systemd", "scale", key="eu/blog/deployment/web", path=tmp_path)
    assert sorted(os.listdir(tmp_path / "systemctl.units")) == [
        "shop:web@1.service",
        "shop:web@blue.service",
    ]
    shutil.rmtree(tmp_path / "systemctl.units")
    assert_observe_fails("systemd", path=tmp_path)


def test_http_hook_scales_and_reports_errors(dev):
    server = HttpServer()
    server.body = b'{"replicas": 3}'
    hook = os.path.join(SOURCE, "contrib", "integrations", "hooks", "http")
    try:
        dev.agent(
            "h1",
            "eu",
            "--scale-command",
            hook,
            server.url + "scale",
            "--observe-command",
            hook,
            server.url + "count",
            hook=(),
            env={"http_proxy": "http://127.0.0.1:1", "no_proxy": "corp.example"},  # It is bypassed.
        )
        dev.regent_json(
            "target",
            "put",
            KEY,
            "-",
            stdin=json.dumps({"min": 1, "max": 9, "replicas": 3, "actuator": {"agent": "h1"}}),
        )
        dev.regent_json("target", "override", KEY, "--replicas", "5")
        wait_until(
            lambda: any(json.loads(body)["desired"] == 5 for _, body in list(server.posted)),
            30,
            "the hook requests 5 replicas",
        )
        wait_until(
            lambda: dev.leader().metric(f'regent_target_observed_replicas{{target="{KEY}"}}') == 3,
            30,
            "3 replicas are observed",
        )
        server.status, server.body = 500, b"quota exceeded"
        dev.regent_json("target", "override", KEY, "--replicas", "6")
        wait_until(
            lambda: "quota exceeded" in dev.regent("explain", "target", KEY).out,
            30,
            "explain shows the hook's error",
        )
    finally:
        server.close()


@pytest.mark.skipif(not shutil.which("jq"), reason="needs jq")
def test_file_hook_of_the_manual_replaces_the_file_atomically(dev, tmp_path):
    key, folder = "eu/shop/deployment/saved", tmp_path / "decisions"
    path = folder / "eu:shop:deployment:saved.json"
    (script,) = code_blocks("src/docs/reference/hook.md", "sh", "Writing decisions to files")
    install_fake(tmp_path, "save-decision", script)
    folder.mkdir()
    dev.agent("h2", "eu", "--scale-command", str(tmp_path / "save-decision"), str(folder), hook=())
    spec = {"min": 1, "max": 9, "replicas": 3, "actuator": {"agent": "h2"}}
    dev.regent_json("target", "put", key, "-", stdin=json.dumps(spec))

    def set_size(size):
        dev.regent_json("target", "override", key, "--replicas", str(size))
        wait_until(
            lambda: path.exists() and json.loads(path.read_text())["desired"] == size,
            30,
            f"the file requests {size} replicas",
        )

    set_size(5)
    with path.open() as earlier:
        set_size(7)
        # A write in place would have changed the file that this reader has open.
        assert json.load(earlier)["desired"] == 5
    assert os.listdir(folder) == [path.name]
