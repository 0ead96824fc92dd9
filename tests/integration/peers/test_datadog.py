"""Tests the Datadog guide with Datadog's own clients. The API is a stand-in."""
import contextlib
import http.server
import importlib
import json
import os
import re
import subprocess
import sys
import threading
import time
import types
import urllib.parse

import pytest
import yaml
from harness.fleet import FAST_ELECTION, code_blocks, free_port, wait_until, write
from harness.peers import peer, python_packages
from harness.plugin_helpers import PACKAGE, conformance

GUIDE = "src/docs/guides/metric-sources.md"
QUERY = "sum:shop.orders.waiting{service:checkout}"
TARGET = "eu/shop/service/checkout"


class QueryHandler(http.server.BaseHTTPRequestHandler):
    """Answers GET /api/v1/query from the server's `series`, whose points are (age, value)."""

    def do_GET(self):
        api, url = self.server, urllib.parse.urlsplit(self.path)
        args = dict(urllib.parse.parse_qsl(url.query))
        assert url.path == "/api/v1/query"
        api.calls.append(args["query"])
        api.last_headers = self.headers
        now, start, end = api.time(), int(args["from"]), int(args["to"])
        texts = re.split(r",(?![^{]*})", args["query"])
        series = [
            {
                "query_index": index,
                "pointlist": [
                    [(now - age) * 1000, n] for age, n in points if start <= now - age <= end
                ],
            }
            for index, text in enumerate(texts)
            for points in api.series.get(text, [])
        ]
        body = {"status": "ok", "series": series}
        if not all("{" in text for text in texts):
            body = {"status": "error", "error": "cannot parse"}
        has_keys = (self.headers["DD-API-KEY"], self.headers["DD-APPLICATION-KEY"]) == ("a", "b")
        self.send_response(api.status if has_keys else 403)
        self.send_header("Location", self.path)
        for name, value in api.limit.items():
            self.send_header(f"X-RateLimit-{name}", str(value))
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args):
        pass


@pytest.fixture(autouse=True)
def environment(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([PACKAGE, peer("python-datadog")]))
    monkeypatch.setenv("DD_API_KEY", "a")
    monkeypatch.setenv("DD_APP_KEY", "b")
    monkeypatch.setenv("no_proxy", "127.0.0.1")


@pytest.fixture
def api():
    with http.server.HTTPServer(("127.0.0.1", 0), QueryHandler) as server:
        server.status, server.limit, server.calls, server.time = 200, {}, [], time.time
        server.series = {QUERY: [[(60, 180)]]}
        server.url = f"http://127.0.0.1:{server.server_port}"
        server.command = [sys.executable, "-m", "regent_plugins.datadog", "--url", server.url]
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def module():
    with python_packages("python-datadog"):
        yield importlib.import_module("regent_plugins.datadog")


@pytest.fixture
def read(api, module, monkeypatch):
    """Returns a function that advances a simulated clock, and asks the plugin for metrics."""
    clock = types.SimpleNamespace(now=1_800_000_000)
    api.time = clock.time = clock.monotonic = lambda: clock.now
    monkeypatch.setattr(module, "time", clock)
    plugin = module.Plugin(api.url)

    def ask(*texts, after_s=0, **members):
        clock.now += after_s
        return plugin.metrics([{"metric": text, **members} for text in texts])

    return ask


def test_plugin_conforms(api):
    status, lines = conformance("--metric", QUERY, "--", *api.command, env=os.environ)
    assert status == 0 and "metric has a value" in lines["ok"], lines


def test_incomplete_points_are_skipped_and_a_cached_value_ages(api, read):
    api.series[QUERY] = [[(100, 900), (80, 180), (60, 90), (40, None), (20, 5), (0, 1)]]
    assert read(QUERY, QUERY) == [{"value": 180, "age_s": 80, "delay_s": 180}] * 2
    assert read(QUERY, after_s=29)[0]["age_s"] == 109
    assert api.calls == [QUERY]
    api.series[QUERY] = [[(900, 0)]]
    assert read(QUERY, after_s=1) == [{"value": 0, "age_s": 900, "delay_s": 180}]


def test_unusable_query_is_an_error_that_spoils_no_other(api, read):
    api.series |= {"null{*}": [[(60, None)]], "a{*} by {host}": [[(60, 1)], [(60, 2)]]}
    errors = {
        "none{*}": "no value",
        "null{*}": "no value",
        "a{*} by {host}": "2 series",
        "a": "parse",
    }
    *results, good = read(*errors, QUERY)
    assert good["value"] == 180
    for result, text in zip(results, errors.values()):
        assert text in result["error"]
    assert "selector" in read(QUERY, selector="env=prod")[0]["error"]


@pytest.mark.parametrize(
    "status, member, text",
    [(403, "error", "DD_APP_KEY"), (302, "error", "302"), (503, "busy", "503")],
)
def test_failed_call_is_reported_and_not_repeated_at_once(api, read, status, member, text):
    api.status = status
    assert text in read(QUERY)[0][member] and text in read(QUERY, after_s=10)[0][member]
    assert len(api.calls) == 1
    api.status = 200
    assert read(QUERY, after_s=20)[0]["value"] == 180


@pytest.mark.parametrize("status, limit, age_s", [(429, {}, 190), (200, {"Remaining": 0}, 160)])
def test_no_call_is_made_until_the_rate_limit_is_reset(api, read, status, limit, age_s):
    read(QUERY)
    api.status, api.limit = status, {"Reset": 300, **limit}
    read(QUERY, after_s=30)
    api.status, api.limit = 200, {}
    cached, new = read(QUERY, "new{*}", after_s=100)
    assert cached["age_s"] == age_s and "rate limit" in new["busy"]
    assert "rate limit" in read(QUERY, after_s=200)[0]["busy"]
    assert len(api.calls) == 2
    assert read(QUERY, after_s=1)[0]["age_s"] == 60


def many_queries(api, n):
    series = {f"m{i}{{env:prod,app:a}}": [[(60, i)]] for i in range(n)}
    api.series |= series
    return list(series)


def test_queries_share_calls_and_half_of_the_rate_limit(api, read):
    api.limit = {"Limit": 1600, "Period": 3600}
    texts = many_queries(api, 350)
    for _ in range(15):
        assert [result["value"] for result in read(*texts, after_s=10)] == list(range(350))
    assert len(api.calls) == 30  # Ten calls may be made every 45 s, here for 150 s.


def test_new_query_joins_the_calls_of_the_others(api, read):
    texts = many_queries(api, 3)
    for n in range(1, 13):
        read(*texts[:n], after_s=10)
    assert len(api.calls) == 6 and all(call.count("{") == 3 for call in api.calls[2:])


def test_rejected_query_is_isolated_and_then_costs_one_call(api, read):
    texts = many_queries(api, 30)
    *good, bad = read(*texts, "secret")
    assert [result["value"] for result in good] == list(range(30)) and "parse" in bad["error"]
    assert len(api.calls) <= 11
    api.calls.clear()
    read(*texts, "secret", after_s=30)
    assert len(api.calls) == 2 and "secret" in api.calls


@pytest.mark.parametrize("text", ["m1{env:prod,app:a},m2{env:prod,app:a}", "m{", "f(m{*},')"])
def test_text_that_is_not_one_query_shifts_no_other_result(api, read, text):
    texts = many_queries(api, 3)
    odd, *good = read(text, *texts)
    assert "error" in odd and text in api.calls
    assert [result["value"] for result in good] == [0, 1, 2]


def test_long_queries_keep_the_url_short(api, read):
    read(*(f"m{i}{{{'a:b,' * 100}}}" for i in range(30)))
    assert max(len(urllib.parse.quote(call)) for call in api.calls) <= 7000 and len(api.calls) < 6


def test_proxy_variable_is_obeyed(api, module, monkeypatch):
    monkeypatch.setenv("http_proxy", api.url.replace("//", "//ann:p%40ss@"))
    assert module.Plugin("http://datadog.example").metrics([{"metric": QUERY}])[0]["value"] == 180
    assert api.last_headers["Proxy-Authorization"] == "Basic YW5uOnBAc3M="


def follow_guide(make_fleet, tmp_path, section, old, new):
    """Starts an agent and a target from a section of the guide, with `old` replaced by `new`."""
    config, spec = code_blocks(GUIDE, "yaml", section)
    fleet = make_fleet(0, *FAST_ELECTION, "--scaling-interval", "1s")
    spec = {"min": 1, "max": 9, "actuator": {"agent": "n1"}, **yaml.safe_load(spec)}
    fleet.regent_json("target", "put", TARGET, "-", stdin=json.dumps(spec))
    agent = fleet.agent(
        "n1", "eu", "--config", write(str(tmp_path), "agent.yaml", config.replace(old, new))
    )
    agent.observe(4)
    return fleet, agent


def was_scaled(agent):
    """Returns true once the target got the 6 replicas that 180 orders need."""
    return any(call["desired"] == 6 for call in agent.hook_calls())


def test_target_scales_on_a_query(api, make_fleet, tmp_path):
    command = "[/opt/regent-plugins/bin/regent-plugin-datadog]"
    _, agent = follow_guide(make_fleet, tmp_path, "The plugin", command, json.dumps(api.command))
    wait_until(lambda: was_scaled(agent), 60, "the target is scaled")


def test_target_scales_on_dogstatsd(make_fleet, tmp_path):
    port = str(free_port())
    fleet, agent = follow_guide(make_fleet, tmp_path, "DogStatsD", "8135", port)
    (example,) = code_blocks(GUIDE, "python", "DogStatsD")
    script = f"import time\nwhile True: exec({example.replace('8135', port)!r}); time.sleep(0.1)"

    def has_calls():
        now = fleet.regent_json("explain", "target", TARGET)["now"]["input"]["metrics"]
        return now.get("error_rate", 0) > 0.9 and 110 < now.get("p99_latency_ms", 0) < 130

    with subprocess.Popen(
        [sys.executable, "-c", script]
    ) as client, contextlib.ExitStack() as stack:
        stack.callback(client.kill)
        wait_until(lambda: was_scaled(agent), 60, "the target is scaled")
        wait_until(has_calls, 60, "the calls, their errors and their latency are read")
