"""Tests that the agent's event loop leaves the disk to other threads."""
import json
import os
import pathlib
import re
import shutil

import pytest
from harness.fleet import Agent, HttpServer, make_bundle, wait_until, write

PAY, WEB = "eu/shop/circuit/pay", "eu/shop/deployment/web"


@pytest.fixture
def collector():
    server = HttpServer()
    yield server
    server.close()


def private_file(folder, name, text):
    path = write(folder, name, text)
    os.chmod(path, 0o600)
    return path


@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_event_loop_touches_no_file(make_fleet, collector, tmp_path):
    fleet = make_fleet(1, validity="1d")
    trace, home = tmp_path / "trace", pathlib.Path(fleet.home)
    tokens = private_file(home, "tokens", "viewer 0123456789abcdef\n")
    agent = fleet.agents["n1"] = Agent(
        fleet.home,
        "n1",
        "eu",
        fleet.endpoints(),
        (
            "--pki-dir",
            fleet.issue("agent/eu/n1"),
            "--http-tokens",
            tokens,
            "--envoy-runtime-file",
            str(home / "layer"),
            "--otlp-url",
            f"{collector.url} headers=" + private_file(home, "headers", "Key: secret\n"),
            "--otlp-interval",
            "1s",
        ),
    )
    # Without -f, only the main thread is traced. With -D, it stays the child of this process.
    agent.argv[:0] = ["strace", "-D", "-o", str(trace), "-e", "trace=%file,fsync,fdatasync"]
    agent.start()
    agent.wait_log("started regent-agent")
    n_startup = len(trace.read_text().splitlines())

    fleet.issue("agent/eu/n1", "2d")
    private_file(home, "tokens", "caller 0123456789abcdef0\n")
    fleet.regent_json("bundle", "push", make_bundle(str(tmp_path / "bundle")), "--region", "eu")
    fleet.regent_json("circuit", "put", PAY, "-", stdin="service: pay\n")
    fleet.regent_json("circuit", "override", PAY, "open")
    fleet.regent_json(
        "target",
        "put",
        WEB,
        "-",
        stdin=json.dumps({"min": 1, "max": 9, "actuator": {"agent": "n1"}}),
    )
    fleet.regent_json("target", "override", WEB, "--replicas", "4")
    for pattern in ("n1/state-eu", "n1/trust.json", "n1/done-*", "n1/bundle-*"):
        wait_until(lambda p=pattern: list(home.glob(p)), 60, f"{pattern} is written")
    wait_until(lambda: "maintenance_mode" in (home / "layer").read_text(), 60, "Envoy's layer")
    wait_until(lambda: collector.posted and agent.hook_calls(), 60, "an export and a scale run")
    agent.wait_log("loaded new credentials")
    agent.wait_log("reloaded http-tokens")
    assert agent.get("/health")["node"]["disk_size"] > 0
    assert collector.posted[0][0]["Key"] == "secret"

    calls = trace.read_text().splitlines()[n_startup:]
    assert [call for call in calls if re.match("f(data)?sync", call) or fleet.home in call] == []
