"""Tests that `init`, the controller and `doctor` read each exporter, through a real Prometheus.

Each sample in tests/lib/data/exporters becomes a service of its own name. The tests use the
`prometheus` on PATH, or with STORE=prometheus3 that peer, and include the names with dots on
version 3. With STORE=victoria-metrics, they use that instead, which has no native histograms.
"""
import contextlib
import json
import math
import os
import pathlib
import re
import shutil
import subprocess
import time

import pytest
import yaml
from harness import SOURCE, native_histogram, peers
from harness.fixtures import running_fleet
from harness.fleet import OK, HttpServer, free_port, http_get, run_regent, wait_until
from harness.scrape_path import start_prometheus, start_victoria_metrics

pytestmark = pytest.mark.skipif(
    shutil.which("prometheus") is None, reason="prometheus is not installed"
)

IS_VICTORIA = os.environ.get("STORE") == "victoria-metrics"
IS_PEER = os.environ.get("STORE") == "prometheus3"
IS_VERSION_3 = IS_PEER or (
    not IS_VICTORIA and "version 2." not in subprocess.getoutput("prometheus --version")
)
SAMPLES = {
    path.stem: path.read_text()
    for path in sorted(pathlib.Path(SOURCE, "tests/lib/data/exporters").glob("*.prom"))
    if IS_VERSION_3 or "dotted" not in path.stem
}
SAMPLE_S = 10  # The 100 calls of a sample are repeated this often.
RANGE = "[10s]"
TOO_SLOW = re.compile("timed out|no response in time|not sent in time")


def timer(name, labels, calls, duration, bounds=()):
    """Returns the series of `calls` that each take `duration`."""
    buckets = [
        f'{name}_bucket{{{labels},le="{"+Inf" if le == math.inf else le}"}} '
        f"{calls * (duration <= le)}\n"
        for le in bounds and (*bounds, math.inf)
    ]
    return "".join(buckets) + (
        f"{name}_count{{{labels}}} {calls}\n{name}_sum{{{labels}}} {calls * duration}\n"
    )


HTTP, BOUNDS = "http_request_duration_seconds", (0.1, 0.25, 0.5, 1)
WIDE_BOUNDS = (*BOUNDS, 5, 10, 30, 60, 120)
ENVOY_BOUNDS, CLUSTER = (100, 250, 500, 30000, 600000), 'envoy_cluster_name="checkout"'
GRPC = "grpc_server_processing_duration_seconds"
DJANGO = "django_http_requests_latency_"
ACTUATOR = ("http_server_requests_seconds", 'uri="/actuator/health"', 30, 0.001)
OTHERS = {
    "idle": timer(HTTP, 'code="200",path="/healthz"', 30, 0.001, BOUNDS),
    "probed": timer(HTTP, 'code="200",exported_endpoint="/healthz"', 30, 0.001, BOUNDS),
    "unvisited": timer(DJANGO + "seconds_by_view_method", 'view="healthz"', 30, 0.001, BOUNDS)
    + timer(DJANGO + "including_middlewares_seconds", 'n="1"', 30, 0.001, BOUNDS),
    "polled": timer(HTTP, 'code="200",route="/cart"', 100, 0.2, BOUNDS)
    + timer(HTTP, 'code="200",route="/events/{id}"', 1, 30, BOUNDS),
    "routeless": timer(HTTP, 'code="200",n="1"', 100, 0.1, WIDE_BOUNDS)
    + timer(HTTP, 'code="200",n="2"', 5, 20, WIDE_BOUNDS),
    "ingest": timer(HTTP, 'code="202",route="/metrics"', 6000, 0.2, BOUNDS)
    + timer(HTTP, 'code="200",route="/"', 10, 0.02, BOUNDS),
    "sockets": timer(HTTP, 'code="200"', 1, 0.2, BOUNDS)
    + timer(HTTP, 'code="101"', 99, 20, BOUNDS),
    "twoports": timer(*ACTUATOR)
    + timer(GRPC, 'service="shop.Cart",statusCode="OK"', 80, 0.2)
    + timer(GRPC, 'service="shop.Orders",statusCode="INTERNAL"', 20, 0.2),
    # The Prometheus Operator adds a label `service`, and renames the exporter's.
    "monitored": '# Target labels: service="monitored"\n'
    + timer(*ACTUATOR)
    + timer(GRPC, 'exported_service="shop.Cart",statusCode="OK"', 100, 0.2)
    + timer(GRPC, 'exported_service="grpc.health.v1.Health",statusCode="OK"', 30, 0.001),
    "bypassed": timer(HTTP, 'code="200"', 10000, 0.2, BOUNDS)
    + timer("traefik_service_request_duration_seconds", 'service="checkout@file"', 1, 0.2, BOUNDS),
    "database": timer("redis_latency_percentiles_usec", 'cmd="get"', 500, 12),
    "watched": timer("watch_seconds", 'n="1"', 600, 0.2, BOUNDS)
    + timer("watch_seconds", 'n="2"', 1, 600, BOUNDS),
    "unlabeled": timer("envoy_cluster_upstream_rq_time", CLUSTER + ',n="1"', 100, 175, ENVOY_BOUNDS)
    + timer("envoy_cluster_upstream_rq_time", CLUSTER + ',n="2"', 1, 500000, ENVOY_BOUNDS)
    + f'envoy_cluster_upstream_rq_xx{{{CLUSTER},envoy_response_code_class="2"}} 100\n'
    + f'envoy_cluster_upstream_rq_xx{{{CLUSTER},envoy_response_code_class="1"}} 1\n',
    # The routes have no service, so the Prometheus Operator's label takes its place.
    "gateway": '# Target labels: service="gateway"\n'
    + re.sub('service=".*?",', "", SAMPLES["apisix"])
    .replace("checkout", "routed")
    .replace("search", "besiderouted"),
    "unknown": timer("gate_time", 'result="ok"', 80, 200)
    + timer("gate_time", 'result="timeout"', 20, 5000)
    + timer("gate_time", 'result="ok",kind="socket"', 1, 600000)
    + timer("gate_time", 'result="ok",page="/alive.php"', 30, 1)
    + timer("gate_time", 'result="ok",peer="db"', 50, 1),
}
NATIVE = [
    ({"code": "200", "handler": "/cart"}, 800, 0.2),
    ({"code": "503", "handler": "/cart"}, 200, 2),
    ({"code": "101", "handler": "/ws"}, 2, 600),
    ({"code": "200", "handler": "/healthz"}, 300, 0.001),
]


class Exporter(HttpServer):
    """Repeats the traffic of a sample. Timestamps keep a busy machine from distorting its rate."""

    def __init__(self, name, text):
        text = text.replace("checkout", name).replace("search", "beside" + name)
        stated = "".join(re.findall(r"^# Target labels: (.*)", text, re.M))
        self.labels = dict(re.findall(r'(\w+)="(.*?)"', stated))
        self.series = re.findall(r"^([^#\n].*) (\S+)$", text, re.M)
        self.start = time.time() - 600
        super().__init__("text/plain; version=0.0.4")

    @property
    def body(self):
        now = round(time.time(), 3)
        times = (now - self.start) / SAMPLE_S
        return "".join(
            f"{series} {float(value) * times} {round(1000 * now)}\n"
            for series, value in self.series
        ).encode()

    @body.setter
    def body(self, _):
        pass


def scrape_job(name, port, labels=None):
    job = {"job_name": name, "scrape_interval": "1s", "honor_labels": True}
    if IS_VERSION_3:
        job["scrape_native_histograms"] = True
    return job | {"static_configs": [{"targets": [f"127.0.0.1:{port}"], "labels": labels or {}}]}


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory):
    home, port = tmp_path_factory.mktemp("prometheus"), free_port()
    texts = SAMPLES | OTHERS
    # These services also have a histogram of their own, which sees none of the failures. HAProxy
    # has no durations without it.
    for name in "haproxy", "envoy":
        texts[name] += timer(HTTP, 'code="200"', 80, 0.2, BOUNDS)
    with contextlib.ExitStack() as stack:
        jobs = [scrape_job("native", stack.enter_context(native_histogram.serve(HTTP, NATIVE)))]
        for name, text in texts.items():
            exporter = stack.enter_context(contextlib.closing(Exporter(service_name(name), text)))
            jobs.append(scrape_job(service_name(name), exporter.port, exporter.labels))
        arguments = {"scrape_configs": jobs}, f"{home}/db", f"{home}/log", port
        if IS_VICTORIA:
            jobs.pop(0)
            stack.callback(start_victoria_metrics(*arguments).kill)
        else:
            program = peers.peer("prometheus3") if IS_PEER else "prometheus"
            flag = "--enable-feature=native-histograms"
            stack.callback(start_prometheus(*arguments, flag, program=program).kill)
        query = f"/api/v1/query?query=count(sum_over_time(up%5B1m%5D)%3E{12 if IS_VICTORIA else 3})%3D%3D{len(jobs)}"
        wait_until(lambda: "value" in (http_get(port, query)[1] or ""), 120, "four scrapes of all")
        yield f"http://127.0.0.1:{port}"


def service_name(sample):
    """`init` would take a service named traefik for the proxy itself."""
    return "my" + sample.replace("-", "") if sample in SAMPLES else sample


@pytest.fixture(scope="module")
def proposed(prometheus, tmp_path_factory):
    """The specs that `init` writes, by name."""
    project = tmp_path_factory.mktemp("project") / "shop"
    result = run_regent("init", str(project), "--prometheus", prometheus)
    assert result.code == OK, result
    targets = yaml.safe_load((project / "targets.yaml").read_text())["targets"]
    return {key.rpartition("/")[2].partition(".")[0]: spec for key, spec in targets.items()}


class Targets:
    """Creates a proposed target only once a test needs it. All at once make over 100 queries in a
    tick, which a busy Prometheus cannot answer in time."""

    def __init__(self, fleet, proposed):
        self.fleet, self.waiting = fleet, dict(proposed)
        fleet.agent("n1", "eu").observe(1)

    def put(self, name, **spec):
        self.waiting.pop(name, None)
        spec = {"min": 1, "max": 20, "mode": "observe", "concurrency": 4} | spec
        spec |= {"actuator": {"agent": "n1"}, "histogram": spec["histogram"] + RANGE}
        self.fleet.regent_json("target", "put", f"eu/a/job/{name}", "-", stdin=json.dumps(spec))

    def put_proposed(self, name):
        if name in self.waiting:
            self.put(name, **self.waiting[name])

    def input(self, name):
        self.put_proposed(name)
        return self.fleet.regent_json("explain", "target", name).get("now", {}).get("input", {})

    def await_metrics(self, name, **expected):
        def read():
            metrics = self.input(name).get("metrics", {})
            return {key: metrics.get(key) for key in expected}

        # A sample has up to four streams, and its recorded calls took up to 212 ms.
        wanted = {
            key: None if value is None else pytest.approx(value, rel=0.07)
            for key, value in expected.items()
        }
        wait_until(lambda: read() == wanted, 60, read)

    def await_output(self, pattern, *command):
        def read():
            return " ".join(self.fleet.regent(*command).out.split())

        return wait_until(lambda: re.search(pattern, read()), 90, read)

    def doctor(self, folder, **spec):
        path = folder / "targets.yaml"
        path.write_text(json.dumps({"targets": {"eu/a/job/draft": {"min": 1, "max": 2} | spec}}))

        def read():
            report = " ".join(self.fleet.regent("doctor", "-f", str(path)).out.split())
            return None if TOO_SLOW.search(report) else report

        return wait_until(read, 120, "a report whose queries have all ended in time")


@pytest.fixture(scope="module")
def targets(prometheus, proposed):
    # The queries of a tick, and those of `doctor`, must end within the interval, so a busy machine
    # needs the default one.
    with running_fleet(0, "--prometheus-url", prometheus) as fleet:
        yield Targets(fleet, proposed)


@pytest.mark.main_path
def test_every_row_of_the_table_has_a_sample():
    table = pathlib.Path(SOURCE, "src/api/row/dialects.def").read_text()
    table = table[table.index(" exporters[] = {") :].split("\n};")[0]
    patterns = re.findall(r'^\t\t"[A-Za-z, -]+",\s+"([^"|]+)', table, re.M)
    assert len(patterns) == table.count("\n\t{\n")
    for pattern in patterns:
        prefix = "\n" + pattern.replace(".", "_").rstrip("*")
        assert any(prefix in text for text in SAMPLES.values()), pattern


@pytest.mark.main_path
@pytest.mark.parametrize("sample", SAMPLES)
def test_target_of_init_reads_the_calls_of_a_sample(targets, proposed, sample):
    # FastAPI's finest histogram has no labels, so it includes the 30 health checks.
    calls = 130 if sample == "fastapi" else 100
    assert service_name(sample) in proposed
    # The next samples share this one's tick.
    for upcoming in list(SAMPLES)[list(SAMPLES).index(sample) :][:6]:
        targets.put_proposed(service_name(upcoming))
    targets.await_metrics(
        service_name(sample),
        request_rate=calls / SAMPLE_S,
        error_rate=0.2,
        mean_latency_ms=200 * 100 / calls,
    )
    targets.fleet.regent_json("target", "delete", f"eu/a/job/{service_name(sample)}")


def test_init_proposes_no_service_twice(proposed):
    names = {name.removeprefix("beside") for name in proposed}
    others = "native idle probed unvisited polled routeless sockets twoports monitored bypassed"
    expected = {*map(service_name, SAMPLES), *others.split(), "ingest", "routed", "unlabeled"}
    assert names == expected - ({"native"} if IS_VICTORIA else set())


def test_init_chooses_the_histogram_that_has_the_calls(targets):
    targets.await_metrics("twoports", request_rate=10, error_rate=0.2)
    targets.await_metrics("monitored", request_rate=10)
    targets.await_metrics("bypassed", request_rate=1000)


def test_doctor_notices_long_calls_without_a_route(targets, tmp_path):
    assert "exceeds its p99" in targets.doctor(tmp_path, histogram="watch_seconds")


def test_doctor_notices_long_calls_in_the_buckets(targets, proposed, tmp_path):
    warning = r"calls of over 5 s take \d\d% of the time"
    assert re.search(warning, targets.doctor(tmp_path, **proposed["routeless"]))
    assert not re.search(warning, targets.doctor(tmp_path, **proposed["myfastapi"]))


def test_init_says_that_long_calls_have_raised_the_slo(prometheus, tmp_path):
    report = run_regent("init", str(tmp_path / "shop"), "--prometheus", prometheus).out
    noted = [text.split()[0] for text in report.split("Found ") if "Calls of over 5 s" in text]
    assert noted == ["routeless"]


@pytest.mark.skipif(IS_VICTORIA, reason="VictoriaMetrics has no native histograms")
def test_native_histogram_measures_an_slo(targets, proposed):
    assert proposed["native"]["slo"] == {"p99_latency": "4000ms"}
    targets.put("native", **proposed["native"] | {"slo": {"p99_latency": "1s"}})
    targets.await_metrics(
        "native",
        request_rate=1000,
        error_rate=0.2,
        mean_latency_ms=200,
        p99_latency_ms=2000,
        slow_rate=0.2,
        scrapes_answered=1,
    )
    targets.await_output(r"\(promql, \d+s ago\)", "explain", "target", "native")


def test_timer_without_buckets_lacks_nothing_until_it_has_an_slo(targets, proposed, tmp_path):
    spec = proposed["myspringboot"]
    assert "slo" not in spec
    targets.put("myspringboot", **spec)
    targets.await_output(r"^(?!.*Missing).* requests/s", "explain", "target", "myspringboot")
    assert "returns no value" not in targets.doctor(tmp_path, **spec)
    assert "remove `slo`" in targets.doctor(tmp_path, **spec, slo={"p99_latency": "1s"})


@pytest.mark.parametrize("name", ["idle", "probed", "unvisited"])
def test_service_with_only_health_checks_is_idle(targets, name):
    targets.await_metrics(name, request_rate=0)


def test_doctor_notices_real_calls_on_the_path_of_a_health_check(targets, proposed, tmp_path):
    warning, spec = "counts as a health check", proposed["ingest"]
    report = targets.doctor(tmp_path, **spec)
    assert f"the route /metrics {warning}" in report and "health_checks" in report
    assert warning not in targets.doctor(tmp_path, **spec, dialect={"health_checks": {}})
    assert warning not in targets.doctor(tmp_path, **proposed["idle"])


def test_doctor_names_a_long_poll_and_the_selector_without_it(targets, proposed, tmp_path):
    report = targets.doctor(tmp_path, **proposed["polled"])
    assert "the route /events/{id} takes 60% of the time" in report
    selector = re.search(r"set `histogram` to (\S+)", report)[1]
    assert "the route" not in targets.doctor(tmp_path, histogram=selector)
    targets.put("polled", histogram=selector)
    targets.await_metrics("polled", request_rate=10, mean_latency_ms=200)


def test_service_of_streams_is_partial_until_they_are_stated(targets, proposed):
    def has_state(state):
        status = targets.input("sockets").get("metric_status", {}).get("request_rate", {})
        return status.get("state") == state and "coverage" not in status

    wait_until(lambda: has_state("partial"), 60, "a partial rate that covers all replicas")
    targets.put("sockets", **proposed["sockets"], dialect={"streams": {}})
    targets.await_metrics("sockets", request_rate=10, mean_latency_ms=20000)
    wait_until(lambda: has_state("fresh"), 60, "a fresh rate")


def test_sockets_that_only_the_counter_shows_stay_out_of_the_mean(targets):
    targets.put("unlabeled", histogram='envoy_cluster_upstream_rq_time{job="unlabeled"}')
    targets.await_metrics("unlabeled", request_rate=10, mean_latency_ms=175)


def test_stated_dialect_describes_an_unknown_exporter(targets, tmp_path):
    assert "dialect.failures" in targets.doctor(tmp_path, histogram="gate_time")
    dialect = {
        "failures": {"result": "error|time*"},
        "streams": {"kind": "socket"},
        "health_checks": {"page": "/alive.???"},
        "outgoing": {"peer": "*"},
        "unit": "ms",
        "proxy": True,
    }
    targets.put("unknown", histogram="gate_time", dialect=dialect)
    targets.await_metrics(
        "unknown", request_rate=10, error_rate=0.2, mean_latency_ms=200, scrapes_answered=None
    )


def test_selector_can_choose_what_the_table_excludes(targets):
    targets.put("checks", histogram=HTTP + '{job="idle", path = "/healthz"}')
    targets.await_metrics("checks", request_rate=3)


def test_apisix_has_an_slo_in_milliseconds_and_a_counter_without_its_type(targets, proposed):
    assert proposed["myapisix"]["slo"] == {"p99_latency": "500ms"}
    targets.put("typed", histogram='apisix_http_latency{type="request",route="routed"}')
    targets.await_metrics("typed", request_rate=10, error_rate=0.2, mean_latency_ms=200)


def test_counter_is_not_taken_for_an_idle_histogram(targets, tmp_path):
    assert "not a histogram" in targets.doctor(tmp_path, histogram="http_requests_total")
