"""Tests late, partial and empty query results at a constant load, with a real Prometheus."""
import json
import shutil
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import HttpServer, free_port, wait_until
from harness.scrape_path import ScrapePath, start_prometheus

pytestmark = pytest.mark.skipif(
    shutil.which("prometheus") is None, reason="prometheus is not installed"
)

REPLICAS, RATE = 4, 100  # The rate is that of one replica, in calls per second.
RANGE_S = 12
OLD_S = 200  # The age of the gauge `old_jobs`, which is stale after 90 s.


class Exporter(HttpServer):
    """A replica. Its samples have timestamps, so that a busy machine cannot distort a rate."""

    def __init__(self):
        super().__init__("text/plain; version=0.0.4")

    @property
    def body(self):
        now = time.time()
        calls, at_ms = RATE * now, round(1000 * now)
        return (
            f'call_seconds_bucket{{le="1"}} {calls} {at_ms}\n'
            f'call_seconds_bucket{{le="+Inf"}} {calls} {at_ms}\n'
            f"call_seconds_count {calls} {at_ms}\n"
            f"call_seconds_sum {calls / 100} {at_ms}\n"
            f"old_jobs 9 {at_ms - 1000 * OLD_S}\n"
        ).encode()

    @body.setter
    def body(self, _):
        pass


class Service:
    """Four replicas in two zones, each with a Prometheus that writes to the same store."""

    def __init__(self, fleet, zones, addresses):
        self.fleet, self.zones, self.addresses = fleet, zones, addresses
        fleet.agent("n1", "eu").observe(REPLICAS)

    def put(self, name, entry, settings=None, **spec):
        spec |= {"min": 1, "max": 20, "actuator": {"agent": "n1"}, "metrics": [entry]}
        spec["settings"] = settings or {}
        self.fleet.regent_json("target", "put", f"eu/a/job/{name}", "-", stdin=json.dumps(spec))

    def set_delays(self, *delays_s):
        for zone, delay_s in zip(self.zones, delays_s):
            zone.delay_s = delay_s

    def metric(self, name):
        """Returns the status of a target's request rate or gauge, with its value."""
        found = self.fleet.regent_json("explain", "target", name).get("now", {}).get("input", {})
        metric = "jobs" if "jobs" in found.get("metric_status", {}) else "request_rate"
        status = found.get("metric_status", {}).get(metric, {})
        return {"state": "", "age_s": -1, "value": found.get("metrics", {}).get(metric)} | status

    def await_metric(self, name, condition):
        wait_until(lambda: condition(self.metric(name)), 90, lambda: self.metric(name))

    def await_problem(self, text):
        def status():
            return self.fleet.regent("status", "--json").out

        wait_until(lambda: text in status(), 120, status)

    def desired(self, name):
        return self.fleet.regent_json("target", "show", name)["desired"]


@pytest.fixture(scope="module")
def service(tmp_path_factory, request):
    home, port = tmp_path_factory.mktemp("prometheus"), free_port()
    url = f"http://127.0.0.1:{port}"
    exporters = [Exporter() for _ in range(REPLICAS)]
    addresses = [f"127.0.0.1:{exporter.port}" for exporter in exporters]
    job = {"job_name": "web", "scrape_interval": "1s"}
    # Remote write drops samples from before its start, so the store scrapes the old gauge itself.
    old = job | {
        "job_name": "old",
        "static_configs": [{"targets": addresses[:1]}],
        "metric_relabel_configs": [
            {"action": "keep", "source_labels": ["__name__"], "regex": "old_jobs"}
        ],
    }
    store = start_prometheus({"scrape_configs": [old]}, f"{home}/store", f"{home}/log", port)
    request.addfinalizer(store.kill)
    zones = [
        ScrapePath(job | {"static_configs": [{"targets": addresses[i::2]}]}, url, f"{home}/{i}")
        for i in range(2)
    ]
    for each in zones + exporters:
        request.addfinalizer(each.close)
    with running_fleet(0, "--scaling-interval", "1s", "--prometheus-url", url) as fleet:
        yield Service(fleet, zones, addresses)


def has_whole_rate(metric):
    return metric["state"] == "fresh" and metric["value"] == pytest.approx(REPLICAS * RATE, 0.05)


@pytest.mark.main_path
def test_stale_value_changes_no_size_until_its_delay_is_stated(service):
    entry = {"name": "jobs", "query": "max(old_jobs)", "per_replica": 1}
    service.put("old", entry)
    service.await_metric("old", lambda m: m["state"] == "stale" and m["age_s"] >= OLD_S - 5)
    service.await_problem("jobs from promql is stale")
    assert "jobs is stale (promql, 3m" in service.fleet.regent("explain", "target", "old").out
    assert service.desired("old") <= REPLICAS
    service.put("old", entry, {"metric_delay": "4m"})
    wait_until(lambda: service.desired("old") == 9, 60, "the value is used")


@pytest.mark.main_path
def test_if_empty_is_obeyed_and_reported(service):
    service.put("empty", {"name": "jobs", "query": "sum(gone)", "per_replica": 1, "if_empty": 6})
    service.await_problem("jobs has its `if_empty` value")
    wait_until(lambda: service.desired("empty") == 6, 60, "the value is used")
    assert "if_empty applies" in service.fleet.regent("explain", "target", "empty").out


@pytest.mark.main_path
def test_late_samples_give_the_whole_rate(service):
    entry = {"name": "request_rate", "per_replica": RATE}
    service.put("derived", entry, histogram=f"call_seconds[{RANGE_S}s]")
    service.put("own", entry | {"query": f"sum(rate(call_seconds_count[{RANGE_S}s]))"})
    service.await_metric("derived", has_whole_rate)
    for delays_s in (0, 8), (14, 14):
        service.set_delays(*delays_s)
        age_s = max(delays_s) - 2  # A tick is evaluated 2 s after its time.
        for name in "derived", "own":
            service.await_metric(name, lambda m: m["age_s"] >= age_s and has_whole_rate(m))
    service.set_delays(0, 0)


def test_late_samples_are_reported(service):
    service.put("late", {"name": "request_rate", "query": "sum(rate(call_seconds_count[1m]))"})
    service.set_delays(30, 30)
    service.await_problem("Metrics of late arrive late")
    service.set_delays(0, 0)


def test_unscraped_replicas_block_scale_in_until_they_return(service):
    service.zones[0].unreachable = set(service.addresses)
    # The whole rate needs 1.9 replicas, and half of it 0.95. With a need of exactly 2, the
    # rounding of a timestamp would decide between 2 and 3.
    entry = {"name": "request_rate", "per_replica": 2.1 * RATE}
    histogram = f"call_seconds[{RANGE_S}s]"
    service.put("half", entry, histogram=histogram)
    service.await_problem("Metrics of half are incomplete")
    service.put("half", entry, {"scale_down": {"stabilization": 0}}, histogram=histogram)

    def explanation():
        return service.fleet.regent("explain", "target", "half").out

    wait_until(lambda: "freshness 4 (request_rate covers 2 of 4" in explanation(), 90, explanation)
    service.zones[0].unreachable = set()
    wait_until(lambda: service.desired("half") < REPLICAS, 60, "the target scales in")
    assert service.desired("half") == 2


def test_failing_scrapes_make_a_query_partial_until_other_sources_take_over(service):
    # Three proxies, of which one is lost. The floor keeps the result as a takeover would.
    total = f'sum(rate(call_seconds_count{{instance!="{service.addresses[1]}"}}[{RANGE_S}s]))'
    service.zones[0].unreachable = set()
    for name, query in ("lost", total), ("taken", f"clamp_min({total}, {3 * RATE})"):
        service.put(name, {"name": "jobs", "query": query, "per_replica": RATE})
        service.await_metric(name, lambda m: m["state"] == "fresh" and m["value"] > 2.9 * RATE)
    service.put("past", {"name": "jobs", "query": total.replace("s])", "s] offset 65s)")})
    service.await_metric("past", lambda m: (m["value"] or 0) > 2.9 * RATE)
    service.zones[0].unreachable = {service.addresses[0]}

    def lacks_source(name):
        return (
            "jobs lacks 1 of its 3 sources" in service.fleet.regent("explain", "target", name).out
        )

    wait_until(lambda: lacks_source("lost") and lacks_source("taken"), 60, "the loss is found")
    # The lost series has its own timestamps, and must not hold back the others as a late one does.
    service.await_metric("lost", lambda m: m["value"] < 2.1 * RATE)
    assert service.metric("lost")["age_s"] < 30
    wait_until(lambda: not lacks_source("taken"), 90, "the takeover explains it")
    assert lacks_source("lost")
    service.zones[0].unreachable = set()
    service.await_metric("lost", lambda m: m["state"] == "fresh")
