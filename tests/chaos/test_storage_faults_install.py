"""Injects each fault at each disk call of installing a snapshot."""
from harness.disk_faults import needs_preload
from storage_operations import Install
from storage_sweeps import sweep_all_faults


@needs_preload
def test_fault_at_each_call_loses_nothing():
    sweep_all_faults(Install)
