"""A short run of the chaos test that contrib/chaos runs for hours. CHAOS_SEED selects the
seed. The test checks correctness, not latency.
"""
import os

import chaos
from harness.fleet import SLOW

SECONDS = 18  # The duration of fault injection, divided by SLOW.


def test_history_under_faults_is_linearizable(tmp_path):
    chaos.run_seed(
        int(os.environ.get("CHAOS_SEED", "1")),
        SECONDS / SLOW,
        [fault for fault in chaos.STORE_FAULTS if fault.quick],
        str(tmp_path),
    )
