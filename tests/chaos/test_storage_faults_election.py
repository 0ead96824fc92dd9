"""Injects each fault at each disk call of a vote, and of the truncation after an election."""
import pytest
from harness.disk_faults import needs_preload
from storage_operations import Truncation, Vote
from storage_sweeps import sweep_all_faults


@needs_preload
@pytest.mark.parametrize("kind", [Truncation, Vote])
def test_fault_at_each_call_loses_nothing(kind):
    sweep_all_faults(kind)
