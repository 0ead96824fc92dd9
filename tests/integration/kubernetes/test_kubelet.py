"""Runs a short form of `contrib/bench containers` on a real kubelet."""
import os
import pathlib
import subprocess
import sys

import pytest
from harness import peers
from harness.fleet import SOURCE


def run_script(path, *arguments):
    """Runs a script below tests/ that starts a kubelet, and returns its output."""
    if os.geteuid() != 0 or len(pathlib.Path("/proc/self/cgroup").read_text().splitlines()) == 1:
        pytest.skip("the kubelet's network namespaces need root and cgroup v1")
    for peer in "kubernetes", "kubelet", "compose":
        peers.peer(peer)
    result = subprocess.run(
        [sys.executable, "-B", f"{SOURCE}/tests/{path}", *arguments],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr[-5000:]
    return result.stdout


def run_benchmark(name, *arguments):
    """Returns the value of each row, as text."""
    output = run_script(f"bench/containers/{name}", *arguments)
    return dict(line.split()[:2] for line in output.splitlines())


def test_scale_in_from_ten_workers_to_five_kills_no_job(tmp_path):
    """If Kubernetes chose the pods, all jobs of three rounds would survive once in 1,728 runs."""
    rows = run_benchmark("bench_idle_pods.py", tmp_path, "--rounds=3", "--arms=regent")
    assert (rows["idle_pods.regent.jobs"], rows["idle_pods.regent.killed"]) == ("9", "0")


def test_scale_out_by_hand_stays_and_resets_are_logged_and_reported(tmp_path):
    rows = run_benchmark("bench_shared_control.py", tmp_path, "--resets=3")
    del rows["shared.gitops.period"]  # Only the benchmark judges times.
    assert set(rows.values()) == {"0"}, rows
