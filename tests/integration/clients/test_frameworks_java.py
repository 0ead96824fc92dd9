"""Runs the Java client's examples on OkHttp, CompletableFuture and Spring."""
import json
import os
import subprocess

import pytest
from harness.client_drivers import Dependency, run_script
from harness.fleet import SLOW, is_sanitized, wait_until


@pytest.fixture(scope="module")
def example(tmp_path_factory):
    """Returns a function that runs an example, by default without an agent, for its lines."""
    if is_sanitized():
        pytest.skip("a sanitizer does not affect these tests")
    out = tmp_path_factory.mktemp("examples")
    run_script("java", "examples", str(out))

    def run(name, *args, agent="none"):
        return subprocess.run(
            [
                "java",
                "-XX:TieredStopAtLevel=1",
                "-cp",
                (out / "classpath").read_text(),
                name,
                *args,
            ],
            env={**os.environ, "REGENT_AGENT_URL": agent},
            stdout=subprocess.PIPE,
            text=True,
            check=True,
            timeout=120 * SLOW,
        ).stdout.splitlines()

    return run


def test_okhttp_retries_counts_broken_bodies_and_opens(example):
    def run():
        with Dependency() as service:
            return example(
                "OkHttpExample",
                service.url(503, 200),
                service.url("cut"),
                service.url(404),
                *[service.url("503+10")] * 8,
            )

    # The retried and the broken response raise the run that opens the breaker from five to seven.
    # After a stall, the broken body counts as unread instead.
    expected = ["200", "failed", "404"] + ["503"] * 7 + ["rejected"]
    wait_until(lambda: run() == expected, 60, run)


def test_futures_share_a_permit_and_fall_back_at_the_deadline(example):
    with Dependency() as service:
        assert example("FutureExample", service.url(200), service.url(201), "3600000") == [
            "201",
            "failures=0",
        ]
        assert example("FutureExample", service.url(200), service.url("stall"), "500") == [
            "cached",
            "failures=1",
        ]


def test_spring_rolls_a_write_back_whatever_the_settings(example, dev):
    dev.regent_json(
        "circuit",
        "put",
        "eu/shop/circuit/orders",
        "-",
        stdin=json.dumps({"service": "orders", "timeout": "1m"}),
    )
    agent = dev.agent("java", "eu")
    wait_until(lambda: agent.peek("orders").get("state") == "closed", 60, "the agent has it")
    assert example("SpringExample", "paid", "unpaid", agent=f"http://127.0.0.1:{agent.http}") == [
        "rolled back unpaid",
        "stored [paid]",
        "settings [timeout_ms]",
    ]
