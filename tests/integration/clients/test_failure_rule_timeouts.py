"""Timeouts bound calls and trip the breaker, in every client library and proxy."""
import time

import pytest
from harness.callers import AMPLE_BUDGET, STAYS_OPEN, TRIP_FAILURES, callers, each_caller
from harness.fleet import SLOW, wait_until


@each_caller
@pytest.mark.parametrize("fault", ["hang", "stall"])
def test_timeouts_trip(caller, fault):
    caller.start(0.3, STAYS_OPEN)
    caller.trip(fault)
    assert caller.wait_metrics(TRIP_FAILURES)["error_rate"] > 0.5


@each_caller
@pytest.mark.parametrize("fault,most_attempts", [("hang", 1), ("stall", 1), ("slow", 2)])
def test_timeout_bounds_a_call_with_its_retries(caller, fault, most_attempts):
    caller.start(2, retries=5, retry_budget=AMPLE_BUDGET)
    url = caller.service.url(fault)
    assert caller.call(url) in ("failed", 503, 504)
    assert caller.service.attempts(url) <= most_attempts
    metrics = caller.wait_metrics(1)
    assert metrics["error_rate"] == 1 and metrics["samples"] <= most_attempts
    assert metrics["p99_latency_ms"] < 15000  # A proxy's default timeout.


@callers("envoy")
def test_answer_stays_one_if_its_retry_would_be_too_late(caller):
    retries = {"max": 1, "on": ["5xx"], "backoff": "2s"}  # Most waits outlast the timeout.
    caller.start(0.5 * SLOW, STAYS_OPEN, retries=retries, retry_budget=AMPLE_BUDGET)

    def is_refused_retry():
        started, url = time.monotonic(), caller.service.url(500)
        assert caller.call(url) == 500
        return caller.service.attempts(url) == 1 and time.monotonic() - started > 0.5 * SLOW

    wait_until(is_refused_retry, 60, "a backoff outlasts the timeout")
