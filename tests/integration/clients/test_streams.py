"""The rule for streams, in every client library and proxy."""

from harness.callers import ENVOY_EXAMPLES, LONG_BODY, PROXIES, TIMEOUT_S, callers, each_caller
from harness.client_drivers import LANGUAGES, in_background
from harness.fleet import wait_until


@callers(*LANGUAGES, *PROXIES, *ENVOY_EXAMPLES)
def test_stream_outlasts_the_timeout_and_is_one_fast_success(caller):
    caller.assert_long_body_is_healthy("ndjson")


@each_caller
def test_stream_that_breaks_late_is_a_failure(caller):
    caller.start(TIMEOUT_S)
    assert caller.get(f"events:{LONG_BODY},cut") == "failed"
    # It has already counted as a success, except in nginx.
    samples = 1 if caller.kind == "nginx" else 2
    metrics = caller.wait_metrics(samples)
    assert metrics["error_rate"] == 1 / samples and metrics["p99_latency_ms"] < 1000 * TIMEOUT_S


@each_caller
def test_endless_stream_passes_the_probe(caller):
    caller.start()
    wait_until(lambda: caller.get(502) and caller.state()["state"] != "closed", 60, "it opens")
    caller.trip(502)
    url = caller.service.url("events:byte,hold")
    with in_background(caller.service, caller.call_until_admitted, url) as stream:
        wait_until(lambda: caller.state()["state"] == "closed", 50, caller.state)
        assert not stream.done()
