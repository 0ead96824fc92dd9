"""Targets that ask monitoring: with the real Prometheus, where it is there."""
import json
import os
import shutil
import urllib.parse

import pytest
from fleet import (OK, REFUSED, HttpServer, Process, free_port, http_get,
                   until, write)

pytestmark = pytest.mark.skipif(shutil.which("prometheus") is None,
                                reason="no prometheus here")

POLICY = """package scaling

desired_replicas := ceil(input.metrics.queue_depth / 10)
"""
# One step down at once, so that a test need not wait for it.
DATA = {"regent": {"targets": {"*": {"scale_down_stabilization_s": 0, "cooldown_s": 0}}}}
CONFIG = """global: {scrape_interval: 1s, scrape_timeout: 1s}
scrape_configs:
  - job_name: app
    static_configs: [{targets: ["127.0.0.1:%d"]}]
"""


@pytest.fixture(scope="module")
def exporter():
    """What Prometheus scrapes."""
    exporter = HttpServer("text/plain; version=0.0.4")
    yield exporter
    exporter.close()


@pytest.fixture(scope="module")
def prometheus(exporter, tmp_path_factory):
    """Its port."""
    home = str(tmp_path_factory.mktemp("prometheus"))
    port = free_port()
    config = write(home, "prometheus.yml", CONFIG % exporter.port)
    process = Process("prometheus", [
        "prometheus", "--config.file", config, "--storage.tsdb.path",
        os.path.join(home, "data"), "--web.listen-address",
        f"127.0.0.1:{port}"], os.path.join(home, "log")).start()
    until(lambda: http_get(port, "/-/ready")[0] == 200, 60, "it is ready")
    yield port
    process.kill()


@pytest.fixture(scope="module")
def fast(prometheus, tmp_path_factory):
    """Three controllers that ask it, and decide every second."""
    from conftest import running
    with running(3, "--scaling-interval", "1000", "--prometheus-url",
                 f"http://127.0.0.1:{prometheus}") as fleet:
        folder = str(tmp_path_factory.mktemp("bundle"))
        write(folder, "scaling.rego", POLICY)
        write(folder, "data.json", json.dumps(DATA))
        answer = fleet.regent("bundle", "push", folder, "--region", "*")
        assert answer.code == OK, answer
        yield fleet


def put_target(fleet, key, **queries):
    fleet.ask_json("target", "put", key, "-", stdin=json.dumps(
        {"min": 1, "max": 20, "replicas": 2, "queries": queries}))
    return key


def show(fleet, key):
    return fleet.ask_json("target", "show", key)


def ask(port, query, time_ns):
    """What Prometheus itself says of that time: a number, or None."""
    path = "/api/v1/query?" + urllib.parse.urlencode(
        {"query": query, "time": f"{time_ns / 1e9:.3f}"})
    status, text = http_get(port, path)
    assert status == 200, text
    result = json.loads(text)["data"]["result"]
    return float(result[0]["value"][1]) if result else None


def newest(fleet, key):
    """The newest decision that kept its input."""
    return fleet.ask_json("explain", "target", key)["decision"]


def assert_as_recorded(fleet, port, key):
    decision = newest(fleet, key)
    assert decision["input"]["metrics"]["queue_depth"] == \
        ask(port, "sum(queue_depth)", decision["tick"])


def test_a_target_is_scaled_on_what_prometheus_says(fast, prometheus,
                                                    exporter):
    exporter.body = b"queue_depth 45\n"
    key = put_target(fast, "q1/shop/deployment/worker",
                     queue_depth="sum(queue_depth)")
    until(lambda: show(fast, key)["desired"] == 5, 40, "45 / 10, up")
    assert_as_recorded(fast, prometheus, key)
    exporter.body = b"queue_depth 31\n"
    until(lambda: show(fast, key)["desired"] == 4, 40, "and in again")
    assert_as_recorded(fast, prometheus, key)
    leader = fast.leader()
    assert leader.metric('regent_queries_total{result="number"}') > 0
    # The others did not ask, and do not make up what would be decided now.
    for member in fast.controllers.values():
        said = member.ask_json("explain", "target", key)
        assert ("now" in said) != ("now_why_not" in said), said
        if member is not leader:
            assert "only the leader" in said["now_why_not"]
            assert "now: unavailable: " in member.regent("explain", "target",
                                                       key).out
    # Who leads next asks the same server, for the ticks' own times.
    leader.kill()
    exporter.body = b"queue_depth 88\n"
    until(lambda: show(fast, key)["desired"] == 9, 60, "the next leader")
    assert_as_recorded(fast, prometheus, key)
    leader.start()
    until(lambda: leader.status().get("leader"), 30, "it is back")


def test_no_data_is_never_0(fast, exporter):
    exporter.body = b"queue_depth 62\n"
    key = put_target(fast, "q2/shop/deployment/worker",
                     queue_depth="sum(queue_depth)")
    until(lambda: show(fast, key)["desired"] == 7, 40, "62 / 10")
    exporter.body = b"other 1\n"
    until(lambda: fast.leader().metric(
        'regent_queries_total{result="nothing"}') > 0, 40, "an empty vector")
    until(lambda: "has no answer" in json.dumps(newest_trace(fast, key)), 40,
          "the policy says nothing")
    assert show(fast, key)["desired"] == 7
    exporter.body = b"queue_depth 71\n"
    until(lambda: show(fast, key)["desired"] == 8, 40, "it is back")


def newest_trace(fleet, key):
    rows = fleet.regent("decisions", "--target", key, "--limit", "1",
                        "--json").lines()
    return rows[-1].get("trace") if rows else None


def test_several_series_are_no_number(fast, exporter):
    exporter.body = b'queue_depth{q="a"} 50\nqueue_depth{q="b"} 60\n'
    key = put_target(fast, "q3/shop/deployment/worker",
                     queue_depth='queue_depth{q=~"a|b"}')
    until(lambda: fast.leader().metric(
        'regent_queries_total{result="many"}') > 2, 40, "it is counted")
    assert show(fast, key)["desired"] == 2
    assert fast.regent("target", "delete", key).code == OK


def test_a_query_that_is_none_is_counted_as_failed(fast):
    key = put_target(fast, "q4/shop/deployment/worker",
                     queue_depth="sum(queue_depth")
    until(lambda: fast.leader().metric(
        'regent_queries_total{result="failed"}') > 2, 40, "it is counted")
    assert show(fast, key)["desired"] == 2
    assert fast.regent("target", "delete", key).code == OK


@pytest.mark.parametrize("queries", [
    {"a b": "x"}, {"a": ""}, {"a": 3}, {"a": "x" * 1025}, [],
    {f"q{i}": "x" for i in range(9)}])
def test_queries_that_make_no_sense_are_refused(fast, queries):
    answer = fast.regent("target", "put", "q5/shop/deployment/w", "-",
                         stdin=json.dumps({"min": 1, "max": 2,
                                           "queries": queries}))
    assert answer.code == REFUSED, answer


def test_a_server_that_is_away_stops_no_tick(make_fleet, tmp_path):
    fleet = make_fleet(0, "--scaling-interval", "1000", "--prometheus-url",
                       f"http://127.0.0.1:{free_port()}")
    write(str(tmp_path), "scaling.rego",
          "package scaling\n\ndesired_replicas := 6\n")
    assert fleet.regent("bundle", "push", str(tmp_path), "--region",
                        "*").code == OK
    key = put_target(fleet, "q6/shop/deployment/worker", queue_depth="x")
    until(lambda: show(fleet, key)["desired"] == 6, 40, "it is decided")
