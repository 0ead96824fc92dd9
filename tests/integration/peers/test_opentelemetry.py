"""Tests OTLP in both directions: the real OpenTelemetry SDK sends application metrics to an
agent, and OpenTelemetry's protobuf classes decode the metrics that the daemons export.
"""
import gzip
import http.client
import json
import threading

import pytest
from harness import peers
from harness.fleet import HttpServer, free_port, http_get, manual_example, wait_until, write

KEYS = "eu/shop/deployment/web", "eu/shop/deployment/api"
TARGET_BY_SERVICE = {"target": "${service.name}"}
RULES = [
    {"match": "calls_count", "signal": "requests", **TARGET_BY_SERVICE},
    {"match": "exact", "signal": "latency", **TARGET_BY_SERVICE},
    {"match": "errors", "tags": {"status": "5*"}, "signal": "errors", **TARGET_BY_SERVICE},
    {"match": "waiting", "signal": "gauge", "name": "depth", **TARGET_BY_SERVICE},
]


@pytest.fixture(scope="module", autouse=True)
def _sdk_packages():
    with peers.python_packages("opentelemetry"):
        yield


class Application:
    """A simulated application whose metrics `exporter` sends every second."""

    def __init__(self, service, temporality, exporter, **options):
        # pylint: disable=import-error,import-outside-toplevel
        from opentelemetry import metrics as api
        from opentelemetry.sdk import metrics as sdk
        from opentelemetry.sdk.metrics import export, view
        from opentelemetry.sdk.resources import Resource

        kind = export.AggregationTemporality[temporality]
        self.provider = sdk.MeterProvider(
            [
                export.PeriodicExportingMetricReader(
                    exporter(
                        **options, preferred_temporality={sdk.Counter: kind, sdk.Histogram: kind}
                    ),
                    1000,
                )
            ],
            resource=Resource({"service.name": service}),
            views=[
                view.View(
                    instrument_name="exact",
                    aggregation=view.ExponentialBucketHistogramAggregation(),
                )
            ],
        )
        meter = self.provider.get_meter("test")
        self.errors = meter.create_counter("errors")
        self.calls = [meter.create_histogram("calls", "s"), meter.create_histogram("exact", "s")]
        meter.create_observable_gauge("waiting", [lambda _: [api.Observation(42)]])
        self.stopping = threading.Event()
        threading.Thread(target=self.run).start()

    def run(self):
        while not self.stopping.wait(0.1):
            for calls in self.calls * 4:
                calls.record(0.25)
            self.errors.add(2, {"status": 503})
        self.provider.shutdown()


def applications(agent, grpc_port):
    """Starts one application that exports over HTTP and one that exports over gRPC."""
    # pylint: disable=import-error,import-outside-toplevel
    import grpc
    from opentelemetry.exporter.otlp.proto.grpc import metric_exporter as rpc
    from opentelemetry.exporter.otlp.proto.http import Compression
    from opentelemetry.exporter.otlp.proto.http import metric_exporter as http

    return [
        Application(
            "web",
            "CUMULATIVE",
            http.OTLPMetricExporter,
            endpoint=f"http://127.0.0.1:{agent.http}/v1/metrics",
            compression=Compression.Gzip,
        ),
        Application(
            "api",
            "DELTA",
            rpc.OTLPMetricExporter,
            endpoint=f"http://127.0.0.1:{grpc_port}",
            compression=grpc.Compression.Gzip,
        ),
    ]


@pytest.mark.main_path
def test_sdk_metrics_scale_target(make_fleet, tmp_path):
    fleet, port = make_fleet(0, "--scaling-interval", "1s"), free_port()
    write(
        str(tmp_path),
        "scaling.rego",
        "package scaling\n\n"
        "import rego.v1\n\ndefault desired_replicas := 1\n\n"
        "desired_replicas := input.metrics.depth / 6\n",
    )
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu")
    for key in KEYS:
        fleet.regent_json(
            "target",
            "put",
            key,
            "-",
            stdin=json.dumps(
                {
                    "min": 1,
                    "max": 20,
                    "replicas": 1,
                    "metrics": [{"name": "depth", "aggregate": "sum"}],
                }
            ),
        )
    agent = fleet.agent(
        "a1",
        "eu",
        "--grpc-address",
        f"127.0.0.1:{port}",
        "--config",
        write(str(tmp_path), "agent.yaml", json.dumps({"sources": {"otlp": {"rules": RULES}}})),
    )
    wait_until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "the agent listens")

    def metrics(key):
        return fleet.regent_json("explain", "target", key)["decision"]["input"]["metrics"]

    senders = applications(agent, port)
    try:
        for key in KEYS:
            wait_until(
                lambda k=key: fleet.regent_json("target", "show", k)["desired"] == 7,
                60,
                "7 replicas for a depth of 42",
            )
            wait_until(
                lambda k=key: 0.4 < metrics(k).get("error_rate", 0) < 0.6,
                60,
                "the error rate is 50%",
            )
            wait_until(
                lambda k=key: 240 < metrics(k)["p99_latency_ms"] < 260,
                60,
                "the p99 latency is 250 ms",
            )
        for outcome in "bad", "limit", "late", "unknown":
            assert (
                agent.metric(
                    "regent_agent_source_samples_total{source=" f'"otlp",result="{outcome}"}}'
                )
                == 0
            )
    finally:
        for sender in senders:
            sender.stopping.set()


def test_one_rule_reads_the_conventional_histogram(make_fleet, tmp_path):
    # pylint: disable=import-error,import-outside-toplevel
    from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter

    name, fleet = "http.server.request.duration", make_fleet(0, "--scaling-interval", "1s")
    fleet.regent_json("target", "put", KEYS[0], "-", stdin='{"min": 1, "max": 2, "replicas": 1}')
    sources = {"otlp": {"rules": [{"match": name, "signal": "calls", **TARGET_BY_SERVICE}]}}
    config = write(str(tmp_path), "agent.yaml", json.dumps({"sources": sources}))
    agent = fleet.agent("a1", "eu", "--config", config)
    wait_until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "the agent listens")
    url = f"http://127.0.0.1:{agent.http}/v1/metrics"
    sender = Application("web", "CUMULATIVE", OTLPMetricExporter, endpoint=url)
    histogram, metrics = sender.provider.get_meter("http").create_histogram(name, "s"), {}
    calls = 7 * [("/cart", 200, 0.2)] + 2 * [("/cart", 503, 0.2)] + [("/ws", 101, 600)]

    def is_read():
        for route, status, seconds in calls + 30 * [("/healthz", 200, 0.001)]:
            histogram.record(seconds, {"http.route": route, "http.response.status_code": status})
        metrics.update(fleet.regent_json("explain", "target", KEYS[0])["now"]["input"]["metrics"])
        return (
            0.18 < metrics.get("error_rate", 0) < 0.22
            and 190 < metrics.get("p99_latency_ms", 0) < 500
        )

    try:
        wait_until(is_read, 60, lambda: f"20% errors, and no stream in the latency: {metrics}")
    finally:
        sender.stopping.set()


def decode_points(body):
    """Returns the data points by (service, instance, metric). Fails on unknown fields."""
    # pylint: disable=import-error,import-outside-toplevel
    from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import (
        ExportMetricsServiceRequest,
    )

    body, points = gzip.decompress(body), {}
    request = ExportMetricsServiceRequest.FromString(body)
    request.DiscardUnknownFields()
    assert request.ByteSize() == len(body)
    for part in request.resource_metrics:
        attributes = {a.key: a.value.string_value for a in part.resource.attributes}
        for metric in part.scope_metrics[0].metrics:
            assert metric.description
            kind = getattr(metric, metric.WhichOneof("data"))
            if metric.HasField("sum"):
                assert kind.is_monotonic and kind.aggregation_temporality == 2
            for point in kind.data_points:
                assert metric.HasField("gauge") == (point.start_time_unix_nano == 0)
                if metric.HasField("histogram"):
                    assert point.count == sum(point.bucket_counts) > 0
                    assert len(point.bucket_counts) == len(point.explicit_bounds) + 1
                    assert point.sum > 0
                assert point.start_time_unix_nano <= point.time_unix_nano
            points[
                attributes["service.name"], attributes["service.instance.id"], metric.name
            ] = list(kind.data_points)
    return points


def example(url):
    """Returns the man page's example, with `url` and an interval of one second."""
    text = manual_example("regent-agent", "OPENTELEMETRY EXPORT")
    assert "http://127.0.0.1:4318/" in text and "15s" in text
    return text.replace("http://127.0.0.1:4318/", url).replace("15s", "1s")


def test_both_daemons_export_valid_otlp(make_fleet, tmp_path):
    collector = HttpServer("application/x-protobuf")
    collector.status = 503
    headers = write(str(tmp_path), "headers", "X-Key: secret\n")
    export = "--otlp-url", f"{collector.url}v1/metrics headers={headers}"
    sources = {"otlp": {"rules": [{"match": "regent_ticks", "target": "x", "signal": "requests"}]}}
    try:
        fleet = make_fleet(0, *export, "--otlp-interval", "1s")
        agent = fleet.agent(
            "a1",
            "eu",
            "--config",
            write(
                str(tmp_path),
                "agent.yaml",
                example(collector.url).replace("/v1/metrics", f"/v1/metrics headers={headers}")
                + "sources: "
                + json.dumps(sources)
                + "\n",
            ),
        )
        wait_until(lambda: len(collector.posted) > 2, 60, "the export is retried")
        collector.status, seen = 200, {}

        def has_all():
            for headers, body in collector.posted:
                assert headers["X-Key"] == "secret"
                seen.update(decode_points(body))
            return {
                ("regentd", "regent_ticks"),
                ("regentd", "regent_tick_seconds"),
                ("regent-agent", "regent_build_info"),
            } <= {(service, name) for service, _, name in seen}

        wait_until(has_all, 60, "both daemons export their metrics")
        assert ("regent-agent", "eu/a1", "regent_build_info") in seen
        # The agent's own OTLP receiver accepts the exported metrics.
        wait_until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "the agent listens")
        for _, body in collector.posted[-2:]:
            connection = http.client.HTTPConnection("127.0.0.1", agent.http, timeout=30)
            connection.request(
                "POST",
                "/v1/metrics",
                body,
                {"Content-Type": "application/x-protobuf", "Content-Encoding": "gzip"},
            )
            response = connection.getresponse()
            assert (response.status, response.read()) == (200, b"")
            connection.close()
    finally:
        collector.close()
