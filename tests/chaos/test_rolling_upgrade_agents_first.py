"""Repeats test_rolling_upgrade.py with the agents before the controllers. In one file, the two runs
would follow each other, and exceed the time limit of a test file.
"""
from test_rolling_upgrade import UpgradeRun, run_upgrade


class AgentsFirstRun(UpgradeRun):
    order = ("regent-agent", "regentd")


def test_agents_can_be_upgraded_and_rolled_back_first(tmp_path):
    run_upgrade(AgentsFirstRun, tmp_path)
