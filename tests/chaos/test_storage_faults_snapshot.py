"""Injects each fault at each disk call of taking and installing a snapshot."""
import pytest
from storage_operations import Install, Snapshot
from storage_sweeps import needs_preload, sweep_all_faults


@needs_preload
@pytest.mark.parametrize("kind", [Install, Snapshot])
def test_fault_at_each_call_loses_nothing(kind):
    sweep_all_faults(kind)
