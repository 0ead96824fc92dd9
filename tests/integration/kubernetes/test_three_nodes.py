"""Runs three_nodes.py, which needs its own namespaces and takes about 15 minutes."""
from harness import peers
from test_kubelet import run_script


def test_scaling_and_calls_continue_through_drains_a_dead_node_and_upgrades(tmp_path):
    peers.peer("coredns")
    print(run_script("integration/kubernetes/three_nodes.py", tmp_path))
