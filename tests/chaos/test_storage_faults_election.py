"""Injects each fault at each disk call of a vote, a campaign, and the truncation after one."""
import pytest
from harness.disk_faults import needs_preload
from storage_operations import Campaign, Truncation, Vote
from storage_sweeps import sweep_all_faults


@needs_preload
@pytest.mark.parametrize("kind", [Truncation, Vote, Campaign])
def test_fault_at_each_call_loses_nothing(kind):
    sweep_all_faults(kind)
