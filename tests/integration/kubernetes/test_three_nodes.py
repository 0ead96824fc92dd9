"""Runs helm_upgrade.py, which needs its own namespaces and takes about seven minutes."""
from test_kubelet import run_script


def test_helm_upgrades_and_rolls_back_in_order_while_scaling_continues(tmp_path):
    print(run_script("integration/kubernetes/helm_upgrade.py", tmp_path))
