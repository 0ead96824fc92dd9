"""A client's pace is no failure and no latency of a target, in each configuration that logs it."""
import contextlib
import json

import pytest
from harness import slow_clients
from harness.callers import TIMEOUT_S
from harness.client_drivers import Dependency, policy_metrics
from harness.fleet import OK, free_port, http_get, run_regent, wait_until, write
from harness.pool_helpers import Site
from harness.slow_clients import LONG, post

each_site = pytest.mark.parametrize("site", ["generated", "haproxy", "nginx"], indirect=True)


@pytest.fixture
def site(request, make_fleet):
    """Runs the output of `regent integrate`, or a proxy of the guide to pools."""
    fleet = make_fleet(0, "--scaling-interval", "1s")
    agent = fleet.agent("n1", "eu")
    site = Site("nginx" if request.param == "nginx" else "haproxy", "command", agent.http)
    if request.param == "generated":
        result = run_regent(
            *("integrate", "haproxy", "--target", site.key, "--replicas", site.pool["haproxy"]),
            *("--listen", f"127.0.0.1:{site.http}", "--upstream", f"127.0.0.1:{site.ports[0]}"),
            *("--agent", f"127.0.0.1:{agent.http}", "--metrics", f"127.0.0.1:{free_port()}"),
        )
        assert result.code == OK, result
        write(site.folder, "haproxy.cfg", result.out)
    spec = {"min": 1, "max": 2, "mode": "observe", "settings": {"window": "2m"}}
    fleet.regent_json("target", "put", site.key, "-", stdin=json.dumps(spec))
    site.metrics = lambda: policy_metrics(fleet, "target", site.key)
    with contextlib.ExitStack() as stack:
        stack.enter_context(Dependency(site.ports[0])).RequestHandlerClass = slow_clients.Handler
        yield stack.enter_context(site)


def wait_for_latency(site, call):
    wait_until(lambda: call() and "p99_latency_ms" in site.metrics(), 60, site.metrics)


@each_site
def test_clients_cause_no_failures_and_no_latency(site):
    wait_for_latency(site, lambda: http_get(site.http, "/200"))
    for clients in slow_clients.senders() | slow_clients.quitters(), slow_clients.readers():
        assert http_get(site.http, "/200")[0] == 200  # Otherwise the uploads count after 20 s.
        slow_clients.run(site.http, clients.values())
    assert http_get(site.http, "/500")[0] == 500  # Earlier reports arrive before this one.
    metrics = wait_until(lambda: (m := site.metrics()).get("error_rate") and m, 60, "the 500")
    assert round(metrics["error_rate"] * metrics["samples"]) == 1, metrics
    assert metrics["p99_latency_ms"] < 1000 * TIMEOUT_S, metrics


@pytest.mark.parametrize("site", ["generated"], indirect=True)
def test_target_that_receives_only_long_uploads_has_a_latency(site):
    upload = [post(LONG, path="/late"), bytes(LONG)]
    wait_until(
        lambda: slow_clients.run(site.http, [upload], 1)
        or site.metrics().get("p99_latency_ms", 0) >= 90,
        60,
        site.metrics,
    )
