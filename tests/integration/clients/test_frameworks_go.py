"""Runs the Go client's examples under the race detector."""
import os
import shutil
import subprocess

import pytest
from harness.fleet import SOURCE, is_sanitized

METRICS = (
    "{{State:open Source:local InFlight:0 Successes:{} Failures:5 Neutral:0 Retries:{} Rejected:0}}"
)


def go(*words):
    env = {**os.environ, "GOPROXY": "off", "REGENT_AGENT_URL": "none"}
    if "./sql" in words:  # Optimizing SQLite takes minutes. Other builds keep sharing their cache.
        env["CGO_CFLAGS"] = "-O0"
    return subprocess.run(
        ["go", *words],
        cwd=f"{SOURCE}/contrib/clients/go/examples",
        env=env,
        text=True,
        capture_output=True,
        check=False,
    )


@pytest.mark.parametrize(
    "example, expected",
    [("grpc", [METRICS.format(20, 2)]), ("sql", ["107 <nil>", METRICS.format(41, 0)])],
    ids=["grpc", "sql"],
)
def test_example(example, expected):
    if is_sanitized():
        pytest.skip("a sanitizer does not affect these tests")
    if not shutil.which("go") or go("list", "-buildvcs=false", "-deps", f"./{example}").returncode:
        pytest.skip("needs Go 1.27 and contrib/peers go_client")
    done = go("run", "-race", f"./{example}")
    assert (done.returncode, done.stdout.splitlines()) == (0, expected), done.stderr
