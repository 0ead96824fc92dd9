"""Tests the validation and delivery of call settings, and the attempts that a policy sees."""
import json

import pytest
from harness.fleet import OK, REFUSED, run_regent, wait_until, write

HEAD = "package circuit_breaker\n\nopen := false\n"


def put(fleet, region, **spec):
    return fleet.regent(
        "circuit",
        "put",
        f"{region}/shop/circuit/pay",
        "-",
        stdin=json.dumps({"service": "pay", **spec}),
    )


def push(fleet, region, folder, source):
    write(str(folder), "c.rego", source + "\n")
    return fleet.regent("bundle", "push", str(folder), "--region", region)


@pytest.mark.parametrize(
    "spec, text",
    [
        ({"timeout_ms": 5}, '"timeout"'),
        ({"timeout": 5}, "needs a unit"),
        ({"timeout": "25h"}, "not between 1ms and 1d"),
        ({"max_concurrency": 0}, "not between"),
        ({"retries": {"backoff": "5ms"}}, "retries.max is required"),
        ({"retries": {"max": 1, "backoff": "9ms", "max_backoff": "5ms"}}, "below backoff"),
        ({"custom": {"text": "x" * 600}}, "too large"),
    ],
)
def test_invalid_spec_is_refused(dev, spec, text):
    result = put(dev, "spec", **spec)
    assert result.code != OK and text in result.err, result


@pytest.mark.parametrize(
    "rules, line, text",
    [
        ('settings := {"timout": sprintf("%vms", [input.metrics.p99_latency_ms])}', 4, '"timeout"'),
        ('settings := {"degraded": true} if input.name == "x"', 4, '"custom"'),
        ('settings := {} if input.name == "x"\nelse := {"retry_budget": 10}', 5, "not between"),
        ('settings := {\n"retries": {"max": count(input.name),\n"on": ["5x"]}}', 6, '"5xx"'),
        ("settings.retries.max := -1", 4, "not between"),
        ('settings := {"timeout": limit}\nlimit := 2000', 5, "needs a unit"),
        ('settings := object.union(base, input.labels)\nbase := {"retrys": 1}', 5, '"retries"'),
        ('settings := {"retries": {"mx": 1}}', 4, '"retries.max"'),
        ("settings := 3", 4, "expected a map"),
    ],
)
def test_invalid_constant_is_refused_without_a_circuit(dev, tmp_path, rules, line, text):
    pushed = push(dev, "static", tmp_path, HEAD + rules)
    assert pushed.code == REFUSED, pushed
    for result in (pushed, run_regent("check", str(tmp_path))):
        assert f"c.rego:{line}" in result.err and text in result.err, result


def test_value_that_a_condition_discards_is_accepted(dev, tmp_path):
    result = push(
        dev,
        "guarded",
        tmp_path,
        "package circuit_breaker\nlimit := 0\n" 'settings := {"timeout": limit} if limit > 0',
    )
    assert result.code == OK, result


def test_policy_overrides_spec_and_invalid_result_keeps_last_settings(dev, tmp_path):
    key, agent = "eu/shop/circuit/pay", dev.agent("layers", "eu")
    policy = (
        HEAD
        + 'settings := {"retries": 1, "timeout": sprintf("%vms", [to_number(input.labels.ms)])}'
    )

    def set_timeout(ms):
        assert (
            put(
                dev, "eu", mode="observe", retries={"max": 3, "backoff": "500ms"}, labels={"ms": ms}
            ).code
            == OK
        )

    def wait_delivered(retries, **more):
        wait_until(
            lambda: agent.peek("pay").get("settings")
            == {
                "retries": {
                    "max": retries,
                    "backoff_ms": 500,
                    "max_backoff_ms": 500,
                    "per_try_timeout_ms": 0,
                    "non_idempotent": False,
                    "on": ["connect_failure", "error", "timeout", "gateway_error"],
                },
                "retry_budget": {"ratio": 0.2, "min_per_second": 0.5},
                **more,
            },
            60,
            lambda: agent.peek("pay"),
        )

    def is_invalid():
        return dev.any().metric(f'regent_circuit_settings_invalid{{circuit="{key}"}}')

    set_timeout("-5")
    wait_delivered(3)
    write(str(tmp_path), "c.rego", policy)
    wait_until(
        lambda: "c.rego:4: timeout: expected a duration"
        in repr(dev.regent("bundle", "push", str(tmp_path), "--region", "eu", "--dry-run")),
        60,
        "a finding",
    )
    set_timeout("301.5")
    assert dev.regent("bundle", "push", str(tmp_path), "--region", "eu", "--yes").code == OK
    wait_delivered(1, timeout_ms=302)
    assert "timeout 302ms" in dev.regent("explain", "circuit", key).out
    dev.regent_json("circuit", "override", key, "closed")
    set_timeout("-7")
    wait_until(
        lambda: is_invalid()
        and all(
            "-7ms" in text
            for text in (
                dev.regent("status").out,
                dev.regent("explain", "circuit", key).out,
                dev.any().log_text(),
            )
        ),
        60,
        lambda: dev.regent("status"),
    )
    wait_delivered(1, timeout_ms=302)
    set_timeout("400")
    assert dev.regent("circuit", "release", key).code == OK
    wait_delivered(1, timeout_ms=400)
    wait_until(lambda: not is_invalid(), 60, "the error is cleared")


def test_attempts_of_a_proxy_count_as_calls(dev):
    agent = dev.agent("proxy", "us")
    assert put(dev, "us").code == OK

    def is_visible():
        agent.outcomes({"circuit": "pay", "ok": True, "attempts": 3, "count": 25})
        now = dev.regent_json("explain", "circuit", "us/shop/circuit/pay").get("now", {})
        metrics = now.get("input", {}).get("metrics", {})
        return [
            round(metrics.get(name, -1), 2)
            for name in ("error_rate", "retry_rate", "attempts_per_request", "overload_rate")
        ] == [0.67, 0.67, 3, 0]

    wait_until(is_visible, 60, "the policy sees the retries")
