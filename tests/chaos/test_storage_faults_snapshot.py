"""Injects each fault at each disk call of taking a snapshot."""
from storage_operations import Snapshot
from storage_sweeps import needs_preload, sweep_all_faults


@needs_preload
def test_fault_at_each_call_loses_nothing():
    sweep_all_faults(Snapshot)
