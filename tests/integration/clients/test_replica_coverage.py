"""Tests that Regent counts the replicas behind each source through which they can report."""
import contextlib
import http.client
import json
import socket
import sys
import time

from harness.client_drivers import policy_input, replica_coverage
from harness.fleet import SOURCE, HttpServer, free_port, http_get, wait_until, write
from harness.scripted_site import started_site

OTLP_METRIC = "http.server.requests"
POOL_REPLICA = """
import sys, time
sys.dont_write_bytecode = True
sys.path.insert(0, sys.argv[1])
import regent
regent.WSGIMiddleware(None, "pool", client=regent.Client(sys.argv[2]))
time.sleep(600)
"""


def put_target(fleet, name, **spec):
    key = f"eu/shop/deployment/{name}"
    spec = {"min": 4, "max": 4, "replicas": 4, **spec}
    fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))
    return key


def otlp_worker(pod, worker):
    names = {"service.instance.id": f"{pod}-{worker}", "k8s.pod.name": pod}
    point = {"timeUnixNano": str(time.time_ns()), "asInt": "7"}
    counter = {"aggregationTemporality": 2, "isMonotonic": True, "dataPoints": [point]}
    return {
        "resource": {
            "attributes": [{"key": k, "value": {"stringValue": v}} for k, v in names.items()]
        },
        "scopeMetrics": [{"metrics": [{"name": OTLP_METRIC, "sum": counter}]}],
    }


def test_collectors_count_idle_replicas_but_no_proxies(make_fleet, tmp_path):
    def rule(match, target, **fields):
        return {"match": match, "target": target, "signal": "requests", **fields}

    fleet, statsd_port = make_fleet(0, "--scaling-interval", "1s"), free_port()
    exporter = HttpServer("text/plain; version=0.0.4")
    exporter.body = b'calls_total 7\nnamed_total{pod="a"} 7\nkong_http_requests_total{pod="a"} 7\n'
    rules = [
        rule("calls_total", "endpoint", dialect={"proxy": False}),
        rule("calls_total", "unnamed"),
        rule("named_total", "labeled"),
        rule("named_total", "gateway-rule", dialect={"proxy": True}),
        rule("named_total", "gateway-spec"),
        rule("kong_http_requests_total", "kong"),
    ]
    sources = {
        "scrape": [{"url": exporter.url, "interval": "1s", "rules": rules}],
        "otlp": {"rules": [rule(OTLP_METRIC, "otlp")]},
        "statsd": {"address": f"127.0.0.1:{statsd_port}", "rules": [rule("calls", "statsd")]},
    }
    expected = {"endpoint": 0.25, "labeled": 0.25, "otlp": 0.5, "statsd": 0.75}
    expected |= {"unnamed": 1, "gateway-rule": 1, "gateway-spec": 1, "kong": 1}
    keys = {name: put_target(fleet, name) for name in expected}
    put_target(fleet, "gateway-spec", dialect={"proxy": True})
    config = write(str(tmp_path), "agent.yaml", json.dumps({"sources": sources}))
    agent = fleet.agent("a1", "eu", "--config", config)
    wait_until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "the agent listens")

    def report_and_read():
        workers = [otlp_worker(pod, worker) for pod in "ab" for worker in range(2)]
        body = json.dumps({"resourceMetrics": workers})
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", agent.http)) as connection:
            connection.request("POST", "/v1/metrics", body, {"Content-Type": "application/json"})
            assert connection.getresponse().status == 200
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            for pod in "abc":
                udp.sendto(f"calls:0|c|#pod_name:{pod}".encode(), ("127.0.0.1", statsd_port))
        return {name: replica_coverage(fleet, key) for name, key in keys.items()}

    try:
        wait_until(lambda: report_and_read() == expected, 60, report_and_read)
    finally:
        exporter.close()


def test_pool_replicas_on_one_host_are_all_heard(make_fleet, tmp_path):
    fleet, port = make_fleet(0, "--scaling-interval", "1s"), free_port()
    script = write(str(tmp_path), "replica.py", POOL_REPLICA)
    command = [
        sys.executable,
        script,
        f"{SOURCE}/contrib/clients/python",
        f"http://127.0.0.1:{port}",
    ]
    pools = json.dumps([{"target": "pool", "command": command, "max": 2}])
    fleet.agent(
        "a1",
        "eu",
        "--http-address",
        f"127.0.0.1:{port}",
        "--pools",
        pools,
        "--observe-interval",
        "1s",
        hook=(),
    )
    key = put_target(fleet, "pool", min=0, max=2, replicas=2, actuator={"agent": "a1"})

    def resize(n):
        fleet.regent_json("target", "override", key, "--replicas", str(n))
        wait_until(
            lambda: policy_input(fleet, "target", key).get("ready_replicas") == n,
            60,
            f"{n} are ready",
        )

    try:
        resize(2)
        wait_until(lambda: replica_coverage(fleet, key) == 1, 60, "both replicas are heard")
    finally:
        resize(0)


def test_status_reports_unheard_replicas_until_they_report(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    put_target(fleet, "web", metrics=[{"name": "request_rate", "per_replica": 5}])
    agent = fleet.agent("a1", "eu")

    def status(replicas):
        for name in replicas:
            agent.post(
                "/v1/signals", {"target": "web", "source": name, "replica": name, "in_flight": 0}
            )
        time.sleep(0.5)
        return " ".join(fleet.regent("status").out.split())

    wait_until(lambda: "covers 3 of 4 replicas" in status("abc"), 180, lambda: status("abc"))
    assert "every replica reaches an agent" in status("abc")
    wait_until(lambda: "do not report" not in status("abcd"), 90, lambda: status("abcd"))


def test_unready_replicas_that_report_do_not_hide_unheard_ones(tmp_path):
    """Ten of twelve replicas are ready and busy. Eight of them report, and so do the unready."""
    with started_site(tmp_path) as site:

        def report():
            for name, calls in zip("abcdefghij", [5] * 8 + [0] * 2):
                signal = {"target": "web", "source": name, "replica": name, "in_flight": calls}
                site.agent.post("/v1/signals", signal)

        web = site.add("web")
        web.resize(12, ready=10)
        metrics = [{"name": "in_flight", "per_replica": 5}]
        web.put(min=12, max=12, metrics=metrics)
        site.reports.append(report)
        wait_until(
            lambda: policy_input(site.fleet, "target", web.key).get("metrics", {}).get("in_flight")
            == 40,
            90,
            web.explain,
        )
        web.put(max=12, metrics=metrics)
        assert wait_until(web.writes, 120, web.explain)[0] == 10
