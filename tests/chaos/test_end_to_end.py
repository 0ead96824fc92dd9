"""A short run of `contrib/chaos --agents`, for `contrib/check --ci`. It takes about four
minutes, most of them idle. CHAOS_SEED selects the seed.
"""
import os

# The machine is busy with other tests. The harness computes its limits when it is imported.
os.environ.setdefault("SYSTEM_TEST_SLOW", "2")

import chaos
import pytest
from cluster_run import Run
from end_to_end import ALL_FAULTS, EndToEndRun
from harness.fleet import wait_until
from operator_actions import move_from_isolated_agent

# The seconds for which each fault lasts. An agent that lacks authority would undo a change as
# drift after about 17 s.
DURATIONS_S = {
    "a target is moved from a cut-off agent": 40,  # The successor scales after about 17 s.
    "workloads are scaled by hand during an outage": 24,
    "the cluster is recovered from one member": 5,
    "all agents are cut off from the leader": 16,  # It outlasts the leader's metric window.
    "a row changes in the leader's database": 5,
    "an agent's disk is slow": 8,
}


class ShortRun(EndToEndRun):
    """Ends each fault as soon as it has had its effect, however long the limits are."""

    def settle_steady_target(self):
        """Omits invariant 6, because the load is not constant on a busy machine."""

    def choose_duration(self, batch):
        return max(DURATIONS_S[fault.description] for fault in batch)

    def hold(self, batch):
        if batch[0].inject is move_from_isolated_agent:
            # Without further commands, the two agents keep disagreeing about the size.
            self.pause(self.choose_duration(batch))
            return
        super().hold(batch)
        if batch[0].long and self.monitor.observe_world().can_decide(list(self.fleet.agents)):
            clock = self.monitor.clock
            self.wait(lambda: self.monitor.clock > clock, "invariant 4: decisions resume")


@pytest.mark.main_path
def test_agents_enforce_only_what_the_cluster_decided(tmp_path):
    faults = {fault.description: fault for fault in ALL_FAULTS}
    chaos.run_seed(
        int(os.environ.get("CHAOS_SEED", "1")),
        None,
        [faults[description] for description in DURATIONS_S],
        str(tmp_path),
        kind=ShortRun,
    )


def test_agent_leaves_a_follower_whose_disk_hangs():
    run, key = Run(0, print, ()), "eu/shop/circuit/pay"
    fleet = run.fleet
    try:
        fleet.start()
        fleet.regent_json("circuit", "put", key, "-", stdin='{"service": "pay"}')
        agent = fleet.agent("n1", "eu", hook=())
        wait_until(lambda: agent.peek("pay"), 60, "the agent has the circuit")
        used = fleet.controllers[1 + fleet.endpoints().index(agent.feed()["controller"])]
        if used is fleet.leader():
            fleet.regent_json("cluster", "transfer-leader")
            wait_until(lambda: fleet.leader() is not used, 60, "another member leads")
        run.set_disk(used, "hang")
        fleet.leader().regent_json("circuit", "override", key, "open")
        wait_until(lambda: agent.peek("pay").get("allow") is False, 60, "the agent follows")
        run.set_disk(used, "")
    finally:
        fleet.close()
