"""What trips a breaker, in every client library and proxy."""
import pytest
from harness.callers import STAYS_OPEN, TRIP_FAILURES, each_caller


@each_caller
@pytest.mark.parametrize(
    "fault", [502, 503, 504, "reset", "cut", "download:byte,cut", "events:byte,cut"]
)
def test_failures_without_an_answer_trip(caller, fault):
    caller.start(settings=STAYS_OPEN)
    caller.trip(fault)
    assert caller.wait_metrics(TRIP_FAILURES)["error_rate"] > 0.5


@each_caller
def test_refused_connections_trip(caller):
    caller.start(settings=STAYS_OPEN)
    caller.service.server_close()
    caller.trip(200)
