"""Tests that counters of several processes are a missing metric, and that restarts are not.

The tests use the `prometheus` on PATH. One has the real gunicorn, and the others model exporters.
"""
import contextlib
import itertools
import json
import re
import subprocess
import tempfile
import threading

import pytest
from harness import native_histogram
from harness.fixtures import running_fleet
from harness.fleet import HttpServer, Process, assert_always, code_blocks, free_port, http_get
from harness.fleet import run_regent, wait_until, write
from harness.peers import installed, peer
from harness.scrape_path import start_prometheus

HTTP = "http_request_duration_seconds"
CAUSE, REMEDY = "fall without a restart", "multiprocess mode"
GUIDE = "src/docs/guides/metric-sources.md", "Several worker processes"
APP = f"""
import time
import prometheus_client

DURATION = prometheus_client.Histogram("{HTTP}", "Duration of calls", ["status"])
metrics_app = prometheus_client.make_wsgi_app()

def app(environ, start_response):
    if environ["PATH_INFO"] == "/metrics":
        return metrics_app(environ, start_response)
    with DURATION.labels("200").time():
        time.sleep(0.05)
    start_response("200 OK", [("Content-Length", "0")])
    return []
"""


class Site:
    """A Prometheus that scrapes each job's ports every second, a controller and an agent."""

    def __init__(self, stack, folder, jobs, rules=()):
        installed("prometheus")
        port = free_port()
        self.url = f"http://127.0.0.1:{port}"
        self.version = subprocess.getoutput("prometheus --version")
        configs = [
            {
                "job_name": name,
                "scrape_interval": "1s",
                "static_configs": [{"targets": [f"127.0.0.1:{each}" for each in ports]}],
            }
            | ({} if "version 2." in self.version else {"scrape_native_histograms": True})
            for name, ports in jobs.items()
        ]
        config, flag = {"scrape_configs": configs}, "--enable-feature=native-histograms"
        stack.callback(start_prometheus(config, f"{folder}/db", f"{folder}/log", port, flag).kill)
        options = "--prometheus-url", self.url, "--scaling-interval", "2s"
        self.fleet = stack.enter_context(running_fleet(0, *options))
        scrapes = [
            {"url": f"http://127.0.0.1:{port}/metrics", "interval": "1s", "rules": [rule]}
            for port, rule in rules
        ]
        config = write(folder, "agent.yaml", json.dumps({"sources": {"scrape": scrapes}}))
        self.fleet.agent("n1", "eu", "--config", config).observe(1)

    def put(self, name, **spec):
        spec = {"min": 1, "max": 20, "mode": "observe", "concurrency": 4} | spec
        spec |= {"actuator": {"agent": "n1"}}
        self.fleet.regent_json("target", "put", f"eu/a/job/{name}", "-", stdin=json.dumps(spec))

    def input(self, name):
        return self.fleet.regent_json("explain", "target", name).get("now", {}).get("input", {})

    def rate(self, name):
        return self.input(name).get("metrics", {}).get("request_rate")

    def error(self, name):
        return self.input(name).get("metric_status", {}).get("request_rate", {}).get("error", "")

    def mixed_problems(self):
        """Returns the types of the problems that name both the cause and the remedy."""
        problems = self.fleet.any().status().get("problems", [])
        return {p["type"] for p in problems if CAUSE in p["cause"] and REMEDY in p["remedy"]}

    def init(self, folder):
        return run_regent("init", str(folder), "--prometheus", self.url).out


@contextlib.contextmanager
def gunicorn(folder, port, app, command):
    write(folder, "app.py", app)
    settings = (
        f"export PYTHONPATH={peer('gunicorn')} PATH={peer('gunicorn')}/bin:$PATH TMPDIR={folder} "
        f"GUNICORN_CMD_ARGS='--no-control-socket --bind 127.0.0.1:{port}'"
    )
    argv = ["bash", "-c", f"cd {folder}; {settings}; {command.strip()}"]
    process = Process("gunicorn", argv, f"{folder}/gunicorn.log").start()
    try:
        wait_until(lambda: http_get(port, "/metrics")[0] == 200, 60, process.log_text)
        yield
    finally:
        process.stop()


@contextlib.contextmanager
def callers(port):
    """Keeps three of the four workers busy, so that the one which is free for a scrape changes."""
    done = threading.Event()

    def call():
        while not done.wait(0.002):
            http_get(port, "/")

    threads = [threading.Thread(target=call) for _ in range(3)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


@pytest.mark.main_path
def test_gunicorn_has_no_metrics_until_it_follows_the_guide(tmp_path):
    peer("gunicorn")
    (shared,), (command,) = (code_blocks(GUIDE[0], kind, GUIDE[1]) for kind in ("python", "sh"))
    port, rule = free_port(), {"match": HTTP, "target": "scraped", "signal": "calls"}
    with contextlib.ExitStack() as stack:
        site = Site(stack, tmp_path, {"web": [port]}, [(port, rule)])
        site.put("queried", histogram=HTTP + '{job="web"}[5s]')
        site.put("scraped")
        stack.enter_context(callers(port))
        with gunicorn(tmp_path, port, APP, "gunicorn --workers 4 app:app"):
            expected = {"metrics_lost", "agent_source_failing"}
            wait_until(lambda: site.mixed_problems() == expected, 300, site.mixed_problems)
            wait_until(lambda: site.rate("queried") is site.rate("scraped") is None, 60, "no rates")

            def doctor():
                return " ".join(site.fleet.regent("doctor").out.split())

            def init():
                return site.init(tempfile.mkdtemp(dir=tmp_path))

            # Each command queries the samples anew. After a gap in the scrapes, as on a busy
            # machine, the counters must fall a few more times before they count as mixed again.
            finding = f"queried request_rate: the counters {CAUSE}.*{REMEDY}"
            wait_until(lambda: re.search(finding, doctor()), 120, doctor)
            wait_until(lambda: CAUSE in init(), 120, init)
        with gunicorn(tmp_path, port, APP + shared, command):

            def rates():
                return [site.rate(name) or 0 for name in ("queried", "scraped")]

            # Three callers make at most 60 calls of 50 ms in a second.
            wait_until(lambda: all(0 < rate < 70 for rate in rates()), 120, rates)
            wait_until(lambda: not site.mixed_problems(), 60, site.mixed_problems)


class Exporter(HttpServer):
    """Serves `text` with the next of `counts` in the place of each %d."""

    def __init__(
        self, counts, text=f'{HTTP}_count{{code="200"}} %d\n{HTTP}_sum{{code="200"}} %d\n'
    ):
        self.counts, self.text = counts, text
        super().__init__("text/plain; version=0.0.4")

    @property
    def body(self):
        return self.text.replace("%d", str(next(self.counts))).encode()

    @body.setter
    def body(self, _):
        pass


class NativeExporter(Exporter):
    def __init__(self, counts):
        self.counts = counts
        HttpServer.__init__(self, native_histogram.CONTENT_TYPE)

    @Exporter.body.getter
    def body(self):
        return native_histogram.encode(HTTP, [({"code": "200"}, 1, 0.2)], next(self.counts))


def steady():
    return itertools.count(100000, 50)


def restarting(scrapes):
    return itertools.cycle(range(20, 50 * scrapes, 50))


def workers():
    """Yields the counts of three old workers, in an order that includes each pair."""
    starts = itertools.cycle(100000 + 9000 * int(worker) for worker in "001021122")
    return (start + 10 * i for i, start in enumerate(starts))


def warm_up(scrapes):
    """Yields the calls that a process gets only at its start, beside restarting(scrapes)."""
    return (n for n in itertools.cycle(range(30, 20, -1)) for _ in range(scrapes))


PROXY_COUNTER = 'haproxy_backend_http_responses_total{proxy="web",code="2xx"} %d\n'
ODD_LABELS = f'{HTTP}_count{{code="200",route="/a.b/(c|\\\\d+)/{{id}}\\""}} %d\n'
# The busiest few are too small a part of the rate, so the check needs the whole replica.
MANY_ROUTES = "".join(f'{HTTP}_count{{code="200",route="/{i}"}} %d\n' for i in range(60))


@pytest.fixture(scope="module")
def modeled(tmp_path_factory):
    jobs = {
        "workers": [Exporter(workers(), ODD_LABELS), Exporter(workers())],
        "routes": [Exporter(workers(), MANY_ROUTES)],
        "native": [NativeExporter(workers())],
        "outcomes": [Exporter(steady()), Exporter(workers(), 'calls_total{code="200"} %d\n')],
        "restarts": [Exporter(restarting(4)), Exporter(restarting(7))],
        # Its replica crashes just before each scrape, which looks like several workers.
        "crashing": [Exporter(itertools.cycle((48, 45, 46))), Exporter(steady())],
        "warmed": [Exporter(restarting(4)), Exporter(warm_up(4))],
        "reloads": [Exporter(steady()), Exporter(restarting(2), PROXY_COUNTER)],
        "python": [Exporter(steady()), Exporter(steady(), "python_info 1\n")],
    }
    with contextlib.ExitStack() as stack:
        for exporter in itertools.chain(*jobs.values()):
            stack.callback(exporter.close)
        ports = {name: [exporter.port for exporter in job] for name, job in jobs.items()}
        site = Site(stack, tmp_path_factory.mktemp("modeled"), ports)
        counters = {"outcomes": "calls_total", "reloads": PROXY_COUNTER.partition("{")[0]}
        for name in jobs:
            dialect = {"counter": counters[name]} if name in counters else {}
            site.put(name, histogram=f'{HTTP}{{job="{name}"}}[10s]', dialect=dialect)
        wait_until(lambda: jobs["reloads"][1].n_requests > 15, 120, "several restarts")
        yield site


@pytest.mark.parametrize("name", ["workers", "routes", "outcomes", "native"])
def test_counters_of_several_processes_are_missing(modeled, name):
    if name == "native" and "version 2.42" in modeled.version:
        pytest.skip("resets() of Prometheus 2.42 ignores native histograms")
    wait_until(lambda: CAUSE in modeled.error(name), 60, lambda: modeled.input(name))
    assert_always(lambda: modeled.rate(name) is None, 3, "no rate")


@pytest.mark.parametrize("name", ["restarts", "crashing", "warmed", "reloads"])
def test_restarts_keep_the_rate(modeled, name):
    wait_until(lambda: modeled.rate(name), 60, lambda: modeled.input(name))
    assert_always(lambda: CAUSE not in modeled.error(name), 5, "no error")


def test_init_warns_only_of_a_library_that_counts_in_each_process(modeled, tmp_path):
    reports = modeled.init(tmp_path / "shop").split("Found ")
    assert [text.split()[0] for text in reports if "in each process" in text] == ["python"]
