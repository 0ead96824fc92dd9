"""Injects each fault at each disk call of an append to the log."""
import pytest
from harness.disk_faults import needs_preload
from storage_operations import FollowerAppend, LeaderAppend
from storage_sweeps import sweep_all_faults


@needs_preload
@pytest.mark.parametrize("kind", [FollowerAppend, LeaderAppend])
def test_fault_at_each_call_loses_nothing(kind):
    sweep_all_faults(kind)
