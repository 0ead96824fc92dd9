"""Runs the Node.js client's examples."""
import json
import os
import shutil
import subprocess

import pytest
from harness import peers
from harness.client_drivers import Dependency, ScriptedAgent
from harness.fleet import SLOW, SOURCE, is_sanitized, wait_until

LIBRARY = f"{SOURCE}/contrib/clients/node"


def package(path: str) -> str:
    return f"{peers.peer('node-client')}/node_modules/{path}"


@pytest.fixture
def node(tmp_path):
    """Returns a function that runs Node.js among the examples, and returns the printed lines."""
    if is_sanitized():
        pytest.skip("a sanitizer does not affect these tests")
    peers.installed("node")
    for name in os.listdir(f"{LIBRARY}/examples"):
        shutil.copyfile(f"{LIBRARY}/examples/{name}", tmp_path / name)
    (tmp_path / "node_modules").mkdir()
    for name, path in {
        "regent-client": LIBRARY,
        "axios": package("axios"),
        "@types": package("@types"),
    }.items():
        (tmp_path / "node_modules" / name).symlink_to(path)

    def run(*words, agent="none"):
        done = subprocess.run(
            ["node", *words],
            cwd=tmp_path,
            text=True,
            capture_output=True,
            env={**os.environ, "REGENT_AGENT_URL": agent},
            timeout=120 * SLOW,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.splitlines()

    return run


def test_axios(node):
    with Dependency() as service:
        *statuses, metrics = node(
            "axios.js",
            service.url(404),
            service.url(503, 200),
            service.url("cut"),
            service.url("hang"),
        )
    assert statuses[:2] == ["404", "200"]
    assert json.loads(metrics) == {
        "state": "closed",
        "source": "local",
        "in_flight": 0,
        "neutral": 0,
        "successes": 2,
        "failures": 3,
        "retries": 1,
        "rejected": 0,
    }


def test_typescript(node):
    node(
        package("typescript/bin/tsc"),
        "--strict",
        "--module",
        "nodenext",
        "--lib",
        "esnext",
        "--types",
        "node",
        "--skipLibCheck",
        "typescript.mts",
    )
    assert node("typescript.mjs") == ["3", "closed -> open", "unknown"]


@pytest.mark.parametrize(
    "snapshot, printed, reported",
    [({}, "200", "ok"), ({"state": "open", "admit": 0}, "CircuitOpenError", "rejected")],
)
def test_cluster_workers_obey_the_first_state_and_report_by_exit(node, snapshot, printed, reported):
    def works():  # A stall can outlast the wait for the state, or for the report.
        with Dependency() as service, ScriptedAgent({"payments": snapshot}) as agent:
            return (
                node("cluster.js", service.url(200), agent=agent.url) == [printed] * 2
                and agent.count("payments", reported) == 2
            )

    wait_until(works, 60, "both workers call and report")
