"""Gives a pool behind the real HAProxy four incidents, and checks the cause and the notification.

Regent reads either HAProxy's log or, every 15 s, only Prometheus. Run it with -s to see the times.
"""

import concurrent.futures
import contextlib
import json
import pathlib
import re
import shutil
import sys
import tempfile
import time

import pytest
from harness import peers
from harness.fixtures import running_fleet
from harness.fleet import (
    OK,
    SOURCE,
    HttpServer,
    Process,
    free_port,
    free_ports,
    http_get,
    run_regent,
    wait_until,
    write,
)
from harness.scrape_path import start_prometheus
from test_init_surge import Load, scrape_job

KEY, REPLICAS, MAX, RATE = "eu/shop/pool/web", 3, 12, 15
CAUSE_MAX_S = {"proxy": 60, "prometheus": 100}  # The guide to incidents promises these.
SENT_AFTER_S = 120  # It also promises this, from the start that `regent status` shows.


class Site:
    def __init__(self, source, stack):
        self.folder = folder = pathlib.Path(tempfile.mkdtemp(prefix="regent-incident-"))
        stack.callback(shutil.rmtree, folder)
        self.ports, agent_port, metrics_port = free_ports(MAX + 2), free_port(), free_port()
        front, port = free_port(), free_port()
        config = run_regent(
            *("integrate", "haproxy", "--target", "web", "--replicas", f"{folder}/sock"),
            *("--upstream", f"127.0.0.1:{self.ports[0]}", "--listen", f"127.0.0.1:{front}"),
            *("--metrics", f"127.0.0.1:{metrics_port}", "--agent", f"127.0.0.1:{agent_port}"),
        ).out
        sources = re.sub("(?m)^#   ", "", re.search(r"(?m)^#   sources:\n(#     .*\n)+", config)[0])
        spec = {"min": REPLICAS, "max": MAX, "concurrency": 4, "actuator": {"agent": "node-1"}}
        spec["slo"] = {"p99_latency": "1500ms"}
        if source == "prometheus":
            config, sources = re.sub(r"(?m)^ +log 127.*\n", "", config), ""
            web = scrape_job("web", 0)
            web["static_configs"] = [{"targets": [f"127.0.0.1:{p}" for p in self.ports]}]
            jobs = {"scrape_configs": [web, scrape_job("haproxy", metrics_port)]}
            stack.callback(start_prometheus(jobs, f"{folder}/db", f"{folder}/db.log", port).kill)
            spec["histogram"] = 'http_request_duration_seconds{job="web"}'
            spec["dialect"] = {"counter": 'haproxy_backend_http_responses_total{proxy="web"}'}
        command = [peers.installed("haproxy"), "-db", "-n", "1000", "-f"]
        command.append(write(folder, "haproxy.cfg", config))
        stack.callback(Process("haproxy", command, f"{folder}/proxy.log").start().kill)
        replica = f"{SOURCE}/tests/lib/harness/incident_replica.py"
        pool = {"target": KEY, "port": self.ports[0], "haproxy": f"{folder}/sock"}
        pool |= {"command": [sys.executable, "-S", replica, str(folder), "{port}"]}
        options = "--prometheus-url", f"http://127.0.0.1:{port}", "--scaling-interval", "10s"
        self.fleet = fleet = stack.enter_context(running_fleet(0, *options))
        flags = "--config", write(folder, "agent.yaml", f"pools: {json.dumps([pool])}\n{sources}")
        flags += "--http-address", f"127.0.0.1:{agent_port}", "--observe-interval", "5s"
        fleet.agent("node-1", "eu", *flags, hook=())
        fleet.regent_json("target", "put", KEY, "-", "--create-region", stdin=json.dumps(spec))
        self.webhook = HttpServer()
        stack.callback(self.webhook.close)
        self.front = front

    def settle(self, stack):
        """Starts the load, and waits until the size has no trace of that."""
        fleet = self.fleet

        def status():
            return fleet.regent_json("target", "show", KEY).get("status", {})

        wait_until(lambda: status().get("ready") == REPLICAS, 120, status)
        wait_until(lambda: http_get(self.front, "/")[0] == 200, 60, "HAProxy has the replicas")
        self.load = Load(self.front)
        self.load.rate = RATE
        self.load.start()
        stack.callback(self.load.stop)
        for _ in range(15):  # The metrics of a minute are complete, and have a history.
            fleet.wait_ticks("scale", 1)

        def is_settled():
            desired = fleet.regent_json("target", "show", KEY)["desired"]
            return not self.problems() and desired == REPLICAS

        wait_until(is_settled, 420, "the replicas for the start of the load are gone")
        fleet.regent_json("notify", "add", "oncall", "--webhook", self.webhook.url)

    def pid(self, index):
        return http_get(self.ports[index], "/pid")[1]

    def problems(self):
        time.sleep(1)
        rows = self.fleet.any().status().get("problems", [])
        return [p for p in rows if p["severity"] != "info"]

    def sent(self):
        messages = [json.loads(body) for _, body in self.webhook.posted]
        return [i for m in messages if m["status"] == "firing" for i in m["incidents"]]


def triple_the_load(site):
    site.load.rate *= 3
    return "It gets more calls"


def slow_the_database(site):
    write(site.folder, "slow", "")
    return "Its calls have become slower"


def break_a_replica(site):
    write(site.folder, f"broken-{site.pid(1)}", "")
    return f"One replica, 127.0.0.1:{site.ports[1]},"


def push_a_bad_rule(site):
    write(site.folder / "rules", "a.rego", 'package rules.a\n\nat_most["savings"] := 1\n')
    write(site.folder / "rules", "data.json", "{}")
    spec = site.fleet.regent_json("target", "show", KEY)["spec"] | {"min": 1}
    site.fleet.regent_json("target", "put", KEY, "-", stdin=json.dumps(spec))
    site.fleet.wait_ticks("scale", 4)  # Otherwise either change could be the cause.
    push = "bundle", "push", str(site.folder / "rules"), "--region", "eu"
    assert site.fleet.regent(*push, "--approve", "to save money").code == OK
    return "version 1 of the bundle of eu was activated"


def check_incident(site, fault, source):
    cause, began = fault(site), time.monotonic()
    found = wait_until(
        lambda: [p for p in site.problems() if cause in p["cause"]], 180, site.problems
    )[0]
    elapsed_s = time.monotonic() - began
    print(f"{source}, after {elapsed_s:.0f} s: {found['summary']}. {found['cause']}")
    assert elapsed_s <= CAUSE_MAX_S[source]
    assert len(site.problems()) == 1, site.problems()
    assert cause in site.fleet.regent("explain", "target", KEY).out

    wait_until(lambda: site.sent() or not site.problems(), 420, site.problems)
    print(f"{source}, after {time.monotonic() - began:.0f} s: sent {site.sent()}")
    if fault is push_a_bad_rule:
        assert [cause in incident["cause"] for incident in site.sent()] == [True]
        assert time.time() - found["since"] / 1e9 <= SENT_AFTER_S + 20
    elif fault is not slow_the_database:  # Replicas cure the others.
        assert not site.sent()


def run_case(site, fault, source):
    with contextlib.ExitStack() as stack:
        site.settle(stack)
        check_incident(site, fault, source)


@pytest.fixture(scope="module")
def checks(request):
    """Starts all selected cases, each on its own site, because each one waits for minutes."""
    peers.installed("prometheus")
    cases = [item.callspec.params for item in request.session.items if item.path == request.path]
    with contextlib.ExitStack() as stack:
        sites = [Site(case["source"], stack) for case in cases]
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(cases)))
        yield {
            (case["fault"], case["source"]): threads.submit(run_case, site, **case)
            for case, site in zip(cases, sites, strict=True)
        }


@pytest.mark.parametrize("source", CAUSE_MAX_S)
@pytest.mark.parametrize(
    "fault", [triple_the_load, slow_the_database, break_a_replica, push_a_bad_rule]
)
def test_one_incident_names_its_cause(fault, source, checks):
    checks[fault, source].result()
