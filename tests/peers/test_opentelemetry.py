"""Applications whose metrics the real OpenTelemetry SDK sends to an agent, and Regent's own
as OpenTelemetry reads them."""
import gzip
import http.client
import json
import threading

import peers
import pytest
from fleet import (HttpServer, free_port, http_get, manual_example, until,
                   write)

KEYS = "eu/shop/deployment/web", "eu/shop/deployment/api"
WHOSE = {"target": "${service.name}"}
RULES = [{"match": "calls_count", "signal": "requests", **WHOSE},
         {"match": "exact", "signal": "latency", **WHOSE},
         {"match": "errors", "tags": {"status": "5*"}, "signal": "errors",
          **WHOSE},
         {"match": "waiting", "signal": "gauge", "name": "depth", **WHOSE}]


@pytest.fixture(scope="module", autouse=True)
def _the_sdk():
    with peers.python_packages("opentelemetry"):
        yield


class Application:
    """One that works, and whose metrics `exporter` sends each second."""

    def __init__(self, service, temporality, exporter, **options):
        # pylint: disable=import-error,import-outside-toplevel
        from opentelemetry import metrics as api
        from opentelemetry.sdk import metrics as sdk
        from opentelemetry.sdk.metrics import export, view
        from opentelemetry.sdk.resources import Resource
        kind = export.AggregationTemporality[temporality]
        self.provider = sdk.MeterProvider(
            [export.PeriodicExportingMetricReader(exporter(
                **options, preferred_temporality={
                    sdk.Counter: kind, sdk.Histogram: kind}), 1000)],
            resource=Resource({"service.name": service}),
            views=[view.View(
                instrument_name="exact",
                aggregation=view.ExponentialBucketHistogramAggregation())])
        meter = self.provider.get_meter("test")
        self.errors = meter.create_counter("errors")
        self.calls = [meter.create_histogram("calls", "s"),
                      meter.create_histogram("exact", "s")]
        meter.create_observable_gauge(
            "waiting", [lambda _: [api.Observation(42)]])
        self.over = threading.Event()
        threading.Thread(target=self.run).start()

    def run(self):
        while not self.over.wait(0.1):
            for calls in self.calls * 4:
                calls.record(0.25)
            self.errors.add(2, {"status": 503})
        self.provider.shutdown()


def applications(agent, grpc_port):
    """One that sends by HTTP, and one by gRPC."""
    # pylint: disable=import-error,import-outside-toplevel
    import grpc
    from opentelemetry.exporter.otlp.proto.grpc import metric_exporter as rpc
    from opentelemetry.exporter.otlp.proto.http import Compression
    from opentelemetry.exporter.otlp.proto.http import metric_exporter as http
    return [Application("web", "CUMULATIVE", http.OTLPMetricExporter,
                        endpoint=f"http://127.0.0.1:{agent.http}/v1/metrics",
                        compression=Compression.Gzip),
            Application("api", "DELTA", rpc.OTLPMetricExporter,
                        endpoint=f"http://127.0.0.1:{grpc_port}",
                        compression=grpc.Compression.Gzip)]


def test_an_sdk_sends_what_a_target_is_scaled_by(make_fleet, tmp_path):
    fleet, port = make_fleet(0, "--scaling-interval", "1000"), free_port()
    write(str(tmp_path), "scaling.rego", "package scaling\n\n"
          "import rego.v1\n\ndefault desired_replicas := 1\n\n"
          "desired_replicas := input.metrics.depth / 6\n")
    fleet.ask_json("bundle", "push", str(tmp_path), "--region", "eu")
    for key in KEYS:
        fleet.ask_json("target", "put", key, "-", stdin=json.dumps({
            "min": 1, "max": 20, "replicas": 1, "gauges": {"depth": "sum"}}))
    agent = fleet.agent("a1", "eu", "--grpc-address", f"127.0.0.1:{port}",
                        "--config", write(str(tmp_path), "agent.yaml",
                                          json.dumps({"sources": {"otlp": {
                                              "rules": RULES}}})))
    until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "it listens")

    def metrics(key):
        return fleet.ask_json("explain", "target", key)["decision"]["input"][
            "metrics"]

    senders = applications(agent, port)
    try:
        for key in KEYS:
            until(lambda k=key: fleet.ask_json("target", "show", k)[
                "desired"] == 7, 60, "42 wait, six for each")
            until(lambda k=key: 0.4 < metrics(k).get("error_rate", 0) < 0.6,
                  60, "half of the calls fail")
            until(lambda k=key: 240 < metrics(k)["p99_latency_ms"] < 260, 60,
                  "they take a quarter of a second")
        for fate in "bad", "limit", "late", "unknown":
            assert agent.metric('regent_agent_source_samples_total{source='
                                f'"otlp",result="{fate}"}}') == 0
    finally:
        for sender in senders:
            sender.over.set()


def points_of(body):
    """By service, instance and metric; what OpenTelemetry does not know is an error."""
    # pylint: disable=import-error,import-outside-toplevel
    from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import \
        ExportMetricsServiceRequest
    body, found = gzip.decompress(body), {}
    request = ExportMetricsServiceRequest.FromString(body)
    request.DiscardUnknownFields()
    assert request.ByteSize() == len(body)
    for part in request.resource_metrics:
        who = {a.key: a.value.string_value for a in part.resource.attributes}
        for metric in part.scope_metrics[0].metrics:
            assert metric.description
            kind = getattr(metric, metric.WhichOneof("data"))
            if metric.HasField("sum"):
                assert kind.is_monotonic and kind.aggregation_temporality == 2
            for point in kind.data_points:
                assert metric.HasField("gauge") == \
                    (point.start_time_unix_nano == 0)
                if metric.HasField("histogram"):
                    assert point.count == sum(point.bucket_counts) > 0
                    assert len(point.bucket_counts) == \
                        len(point.explicit_bounds) + 1
                    assert point.sum > 0
                assert point.start_time_unix_nano <= point.time_unix_nano
            found[who["service.name"], who["service.instance.id"],
                  metric.name] = list(kind.data_points)
    return found


def example(url):
    """Of the manual, with another place and another second."""
    text = manual_example("regent-agent", "OPENTELEMETRY EXPORT")
    assert "http://127.0.0.1:4318/" in text and "15000" in text
    return text.replace("http://127.0.0.1:4318/", url).replace("15000", "1000")


def test_a_collector_gets_the_metrics_of_both_daemons(make_fleet, tmp_path):
    collector = HttpServer("application/x-protobuf")
    collector.status = 503
    secret = "--otlp-headers", write(str(tmp_path), "headers",
                                     "X-Key: secret\n")
    sources = {"otlp": {"rules": [{"match": "regent_ticks", "target": "x",
                                   "signal": "requests"}]}}
    try:
        fleet = make_fleet(0, *secret, "--otlp-interval", "1000",
                           "--otlp-url", collector.url + "v1/metrics")
        agent = fleet.agent("a1", "eu", *secret, "--config", write(
            str(tmp_path), "agent.yaml", example(collector.url) +
            "sources: " + json.dumps(sources) + "\n"))
        until(lambda: len(collector.posted) > 2, 60, "it is tried again")
        collector.status, seen = 200, {}

        def has_all():
            for headers, body in collector.posted:
                assert headers["X-Key"] == "secret"
                seen.update(points_of(body))
            return {("regentd", "regent_ticks"),
                    ("regentd", "regent_tick_seconds"),
                    ("regent-agent", "regent_build_info")} <= \
                {(service, name) for service, _, name in seen}

        until(has_all, 60, "both tell all")
        assert ("regent-agent", "eu/a1", "regent_build_info") in seen
        # An agent takes them as it takes those of others.
        until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "it listens")
        for _, body in collector.posted[-2:]:
            connection = http.client.HTTPConnection("127.0.0.1", agent.http,
                                                    timeout=30)
            connection.request("POST", "/v1/metrics", body, {
                "Content-Type": "application/x-protobuf",
                "Content-Encoding": "gzip"})
            answer = connection.getresponse()
            assert (answer.status, answer.read()) == (200, b"")
            connection.close()
    finally:
        collector.close()
