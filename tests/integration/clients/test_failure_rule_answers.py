"""Answers such as status 500 trip no breaker, in any client library or proxy."""
import pytest
from harness.callers import AMPLE_BUDGET, STAYS_OPEN, TRIP_FAILURES, callers, each_caller
from harness.client_drivers import LANGUAGES, Dependency
from harness.fleet import wait_until


@each_caller
def test_answers_do_not_trip_but_count_in_the_error_rate(caller):
    caller.start(settings=STAYS_OPEN)
    statuses = [status for status in (200, 500, 429, 501, 404) for _ in range(2 * TRIP_FAILURES)]
    assert [caller.get(status) for status in statuses] == statuses
    assert caller.wait_metrics(len(statuses))["error_rate"] == pytest.approx(3 / 5)
    assert caller.get(200) == 200


@each_caller
@pytest.mark.parametrize("answer", [429, 500])
def test_answer_ends_the_streak(caller, answer):
    caller.start(settings=STAYS_OPEN)
    statuses = ([502] * (TRIP_FAILURES - 1) + [answer]) * 4
    assert [caller.get(status) for status in statuses] == statuses
    caller.wait_metrics(len(statuses))
    assert caller.get(200) == 200


@each_caller
@pytest.mark.parametrize("answer", [200, 429, pytest.param(500, marks=pytest.mark.main_path)])
def test_answer_passes_the_probe(caller, answer):
    caller.start()
    caller.trip(502)
    url = caller.service.url(answer)
    wait_until(
        lambda: all(caller.call(url) == answer for _ in range(20))
        and caller.state()["state"] == "closed",
        60,
        caller.state,
    )


@callers(*LANGUAGES, "envoy")
def test_retried_answers_do_not_trip(caller):
    caller.start(settings=STAYS_OPEN, retries={"max": 1, "on": ["5xx"]}, retry_budget=AMPLE_BUDGET)
    url, n = caller.service.url(500), 2 * TRIP_FAILURES
    assert [caller.call(url) for _ in range(n)] == [500] * n
    assert caller.service.attempts(url) == 2 * n
    caller.wait_metrics(n)
    assert caller.get(200) == 200


@callers(*LANGUAGES)
@pytest.mark.parametrize("answer", [429, 500])
def test_answers_eject_an_instance_only_if_another_takes_its_calls(caller, answer):
    caller.start(settings=STAYS_OPEN)
    n = 2 * TRIP_FAILURES
    with Dependency() as other:
        assert caller.call(other.url(200)) == 200
        assert [caller.get(answer) for _ in range(n)] == [answer] * n
        assert caller.get(200) == 200

        url = caller.service.url(answer)
        same_path = other.url(answer).replace("/1/", f"/{len(caller.service.arrivals) - 1}/")
        other.arrivals[same_path], other.override = [], 200
        instances = [f"127.0.0.1:{server.server_port}" for server in (caller.service, other)]
        results = caller.client.call(caller.circuit, url, instances=instances, count=2 * n)
        assert results.count(answer) == TRIP_FAILURES
