"""Runs a short form of `contrib/bench containers` on a real kubelet."""
import os
import pathlib
import subprocess
import sys

import pytest
from harness import peers
from harness.fleet import SOURCE


def test_scale_in_from_ten_workers_to_five_kills_no_job(tmp_path):
    """If Kubernetes chose the pods, all jobs of three rounds would survive once in 1,728 runs."""
    if os.geteuid() != 0 or len(pathlib.Path("/proc/self/cgroup").read_text().splitlines()) == 1:
        pytest.skip("the kubelet's network namespaces need root and cgroup v1")
    for name in "kubernetes", "kubelet", "compose":
        peers.peer(name)
    script = f"{SOURCE}/tests/bench/containers/bench_idle_pods.py"
    result = subprocess.run(
        [sys.executable, "-B", script, tmp_path, "--rounds=3", "--arms=regent"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr[-5000:]
    rows = dict(line.split()[:2] for line in result.stdout.splitlines())
    assert (rows["idle_pods.regent.jobs"], rows["idle_pods.regent.killed"]) == ("9", "0")
