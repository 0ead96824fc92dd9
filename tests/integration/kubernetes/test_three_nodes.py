"""Runs get_started.py and three_nodes.py, which need their own namespaces, in about 20 minutes."""
from harness import peers
from test_kubelet import run_script


def test_commands_of_the_guide_lead_to_a_rule_the_dashboard_and_a_surge(tmp_path):
    for name in "coredns", "envoy", "metrics_server":
        peers.peer(name)
    print(run_script("integration/kubernetes/get_started.py", tmp_path))


def test_scaling_and_calls_continue_through_drains_a_dead_node_and_upgrades(tmp_path):
    peers.peer("coredns")
    print(run_script("integration/kubernetes/three_nodes.py", tmp_path))
