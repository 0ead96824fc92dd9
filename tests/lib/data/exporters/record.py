"""Records the samples of real exporters: record.py [FILE...]. README.md explains the setup."""
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import re
import shlex
import socket
import string
import sys
import tempfile
import textwrap
import time
import urllib.request

from harness.fleet import Process, free_port, wait_until
from harness.native_histogram import CONTENT_TYPE as PROTOBUF

HERE = pathlib.Path(__file__).resolve().parent


@dataclasses.dataclass
class Calls:
    count: int
    path: str
    headers: str = "Connection: close\r\n"
    service: str = "checkout"
    patience_s: float = 60  # The client hangs up after this much silence.


@dataclasses.dataclass
class Sample:
    source: str
    notes: str
    command: str
    traffic: list
    families: str = ""  # Matches the start of the names that are kept.
    scrape: str = "$port/metrics"
    accept: str = "text/plain"
    cluster: str = "{}"  # Envoy's name for a service.


UPGRADE = (
    "Connection: Upgrade\r\nUpgrade: websocket\r\n"
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)
SOCKETS = [Calls(2, "/ws", UPGRADE, patience_s=20)]
EVENTS = [Calls(2, "/events", "Connection: close\r\nAccept: text/event-stream\r\n")]
PROBES = [Calls(20, "/healthz"), Calls(10, "/metrics")]
ERRORS = [Calls(5, "/orders/404"), Calls(12, "/orders/500")]
DIRECT = ERRORS + [
    Calls(8, "/orders/503"),
    Calls(25, "/orders/200"),
    Calls(50, "/orders/200?call=http://127.0.0.1:$backend/orders/200?seconds=0.03"),
]
PROXIED = ERRORS + [
    Calls(4, "/orders/503"),
    Calls(75, "/orders/200"),
    Calls(50, "/orders/200?seconds=0.03", service="search"),
]
TIMED_OUT = [Calls(4, "/orders/200?seconds=5")]
ABANDONED = [Calls(4, "/orders/200?seconds=5", patience_s=0.2)]
GRPC = [Calls(1, "/traffic")]

APP = "venv/bin/python $servers/app.py"
STABLE = "OTEL_SEMCONV_STABILITY_OPT_IN=http"
OTEL_PYTHON = "OpenTelemetry Python 1.45.2 (Apache-2.0)"
NO_GRPC_STREAMS = "No label marks a stream, so there are none."
OTLP = Sample(
    OTEL_PYTHON,
    "",
    f"{STABLE} {APP} otlp $port",
    SOCKETS + PROBES + DIRECT,
    scrape="$port/export",
)
ENVOY = Sample(
    "Envoy 1.39.3 (Apache-2.0)",
    "Four calls time out, and the cluster's histogram omits them. It has no status or path, so "
    "there are no streams or health checks.",
    "envoy --concurrency 1 --disable-hot-restart -c $servers/envoy.yaml",
    PROXIED + TIMED_OUT,
    r"envoy_(cluster_(external_)?up|http_down)stream_rq(_(time|xx|total|timeout|completed))?$",
    "$admin/stats/prometheus?usedonly",
)
SAMPLES = {
    "prometheus-client.prom": Sample(
        "prometheus_client 0.27.0 for Python (Apache-2.0)",
        "A handwritten middleware with the default buckets. It sees no WebSockets.",
        f"{APP} prometheus_client $port",
        SOCKETS + PROBES + DIRECT,
        "http_",
    ),
    "fastapi.prom": Sample(
        "prometheus-fastapi-instrumentator 8.1.1 (ISC)",
        "The defaults, with which only the counter has a status. It sees no WebSockets.",
        f"{APP} instrumentator $port",
        SOCKETS + PROBES + DIRECT,
        "http_",
    ),
    "django.prom": Sample(
        "django-prometheus 2.5.0 with Django 5.2.20 (Apache-2.0)",
        "The defaults. Only the counters have a status. The failures raise no exception, because "
        "the histogram would count those twice.",
        "venv/bin/python $servers/django_app.py $port",
        PROBES + DIRECT,
        "django_http_(requests_(latency|total)|responses_total)",
    ),
    "otel-http.prom": Sample(
        OTEL_PYTHON,
        "The instrumentations of FastAPI and urllib, with the stable conventions. They record no "
        "WebSockets.",
        f"{STABLE} {APP} otel $port",
        SOCKETS + PROBES + DIRECT,
        "target_info|http_.*(duration|active)",
    ),
    "otel-http-old.prom": Sample(
        OTEL_PYTHON,
        "The instrumentations of FastAPI and urllib, with the old conventions, their default. "
        "They record no WebSockets.",
        f"{APP} otel $port",
        SOCKETS + PROBES + DIRECT,
        "target_info|http_.*(duration|active)",
    ),
    "otel-http-dotted.prom": Sample(
        "otelhttp 0.73.0 for Go (Apache-2.0)",
        "The Prometheus exporter with NoTranslation and without scope labels, asked for UTF-8 "
        "names. Prometheus 2 cannot parse this file.",
        "./checkout dotted $port",
        SOCKETS + [Calls(30, "/healthz")] + DIRECT,
        "target_info|http.*duration|http.client",
        accept="text/plain;version=0.0.4;escaping=allow-utf-8",
    ),
    "otlp-explicit.json": OTLP,
    "otlp-exponential.json": dataclasses.replace(
        OTLP,
        command="OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION="
        f"base2_exponential_bucket_histogram {OTLP.command}",
    ),
    "native-histogram.bin": Sample(
        "client_golang 1.25.0 (Apache-2.0)",
        "",
        "./checkout native $port",
        SOCKETS + [Calls(30, "/healthz")] + DIRECT,
        accept=PROTOBUF,
    ),
    "otel-grpc.prom": Sample(
        "otelgrpc 0.73.0 for Go (Apache-2.0)",
        f"The current conventions, without scope labels. {NO_GRPC_STREAMS}",
        "./checkout otelgrpc $port",
        GRPC,
        "target_info|rpc_.*duration|rpc_client_request",
    ),
    "otel-grpc-old.prom": Sample(
        "otelgrpc 0.62.0 for Go (Apache-2.0)",
        f"The old conventions, without scope labels. {NO_GRPC_STREAMS}",
        "./checkout-old otelgrpc $port",
        GRPC,
        "target_info|rpc_.*duration|rpc_client_request",
    ),
    "grpc.prom": Sample(
        "grpc-go 1.86.0 (Apache-2.0)",
        f"Its own OpenTelemetry metrics, without scope labels. {NO_GRPC_STREAMS}",
        "./checkout grpc $port",
        GRPC,
        "target_info|grpc_server_call_(duration|started)|grpc_client_call",
    ),
    "go-grpc-middleware.prom": Sample(
        "go-grpc-middleware's Prometheus provider 1.1.1 (Apache-2.0)",
        "The histograms are turned on. Only the counters have a status.",
        "./checkout middleware $port",
        GRPC,
        "grpc_",
    ),
    "spring-boot.prom": Sample(
        "Spring Boot 3.5.6 with Micrometer 1.15.4 (Apache-2.0)",
        "The defaults, with the Prometheus endpoint exposed. Only the handshake of a WebSocket "
        "is timed.",
        "java -cp classes:jars/* shop.Checkout --server.address=127.0.0.1 --server.port=$port "
        "--management.endpoints.web.exposure.include=health,prometheus",
        SOCKETS + [Calls(20, "/actuator/health"), Calls(10, "/actuator/prometheus")] + DIRECT,
        "http_",
        "$port/actuator/prometheus",
    ),
    "micrometer-grpc.prom": Sample(
        "Micrometer 1.15.4 with grpc-java 1.75.0 (Apache-2.0)",
        "MetricCollectingServerInterceptor with its defaults. The label service names one of the "
        "server's gRPC services.",
        "java -cp classes:jars/* shop.GrpcCheckout $port",
        GRPC,
        "grpc_",
    ),
    "envoy.prom": ENVOY,
    "envoy-gateway.prom": dataclasses.replace(
        ENVOY,
        notes=f"The cluster names are modeled on Envoy Gateway, which did not run. {ENVOY.notes}",
        cluster="httproute/shop/{}/rule/0",
    ),
    "traefik.prom": Sample(
        "Traefik 3.7.1 (MIT)",
        "The default metrics, with two WebSockets, two event streams and four abandoned calls. "
        "There is no path label, so the only health checks are Traefik's own.",
        "traefik --entrypoints.web.address=127.0.0.1:$port --global.checknewversion=false "
        "--entrypoints.traefik.address=127.0.0.1:$admin --metrics.prometheus "
        "--providers.file.filename=$servers/traefik.yaml",
        SOCKETS + EVENTS + PROXIED + ABANDONED,
        "traefik_(service|entrypoint)_request",
        "$admin/metrics",
    ),
    "caddy.prom": Sample(
        "Caddy 2.11.2 (Apache-2.0)",
        "Two sites with per_host metrics, of which checkout has nested handlers. Four calls time "
        "out. There is no path label, so there are no health checks.",
        "XDG_DATA_HOME=$servers caddy run --config $servers/Caddyfile",
        SOCKETS + PROXIED + TIMED_OUT,
        "caddy_http_(requests|request_errors|.*duration)",
        "$admin/metrics",
    ),
    "caddy-handlers.prom": Sample(
        "Caddy 2.11.2 (Apache-2.0)",
        "One site without a host name, in which two handlers count each call. No label has the "
        "host or the path, so there is no second service, and there are no health checks.",
        "XDG_DATA_HOME=$servers caddy run --config $servers/Caddyfile.handlers",
        SOCKETS + DIRECT,
        "caddy_http_request(s|_errors|_duration)",
        "$admin/metrics",
    ),
    "haproxy.prom": Sample(
        "HAProxy 2.6.12 (GPL-2.0-or-later)",
        "The built-in exporter, which has no histogram. Four calls time out. There is no path "
        "label, so the only health checks are HAProxy's own.",
        "haproxy -db -f $servers/haproxy.cfg",
        SOCKETS + PROXIED + TIMED_OUT,
        "haproxy_.*(http_re(quests|sponses)_total|time_average)",
        "$admin/metrics",
    ),
}


def is_listening(port):
    with socket.socket() as sock:
        return sock.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def running(command, port, log):
    argv = ["env", "OTEL_SERVICE_NAME=checkout", "OTEL_RESOURCE_ATTRIBUTES=service.namespace=shop"]
    process = Process(command, argv + shlex.split(command), log).start()
    try:
        wait_until(lambda: is_listening(port), 180, process.log_text)
        time.sleep(3)  # Routes may load later, and a request that tested them would be counted.
        yield
    finally:
        process.kill()


def call(port, path, calls):
    request = f"GET {path} HTTP/1.1\r\nHost: {calls.service}.example.com\r\n{calls.headers}\r\n"
    with socket.create_connection(("127.0.0.1", port), calls.patience_s) as sock:
        sock.sendall(request.encode())
        with contextlib.suppress(TimeoutError):
            while sock.recv(65536):
                pass


def record(sample, folder):
    """Starts a sample's exporter, sends the traffic, and returns one scrape."""
    port, backend = free_port(), free_port()
    values = {"port": port, "backend": backend, "admin": free_port(), "servers": folder}
    values |= {name: sample.cluster.format(name) for name in ("checkout", "search")}

    def fill(text):
        return string.Template(text).substitute(values)

    for path in (HERE / "servers").iterdir():
        (folder / path.name).write_text(fill(path.read_text()))
    with (
        running(fill(f"{APP} plain $backend"), backend, folder / "log"),
        running(fill(sample.command), port, folder / "log"),
    ):
        each = [calls for calls in sample.traffic for _ in range(calls.count)]
        with concurrent.futures.ThreadPoolExecutor(5) as pool:
            list(pool.map(lambda calls: call(port, fill(calls.path), calls), each))
        time.sleep(2)  # An exporter counts a call after its end.
        url = "http://127.0.0.1:" + fill(sample.scrape)
        request = urllib.request.Request(url, headers={"Accept": sample.accept})
        return urllib.request.urlopen(request).read()


def trim(sample, text):
    """Returns the header and the chosen families, without their help texts."""
    header = [f"Source: recorded from {sample.source}", *textwrap.wrap(sample.notes, 98)]
    lines, keep = [f"# {line}" for line in header], False
    for line in text.splitlines():
        if line.startswith("# TYPE"):
            family = line.split()[2].strip('"')
            keep = re.match(sample.families, family) and not family.endswith("_created")
        if keep and line and not line.startswith("# HELP"):
            lines.append(line)
    return "\n".join(lines) + "\n"


def main():
    for name in map(os.path.basename, sys.argv[1:] or SAMPLES):
        with tempfile.TemporaryDirectory() as folder:
            body = record(SAMPLES[name], pathlib.Path(folder))
        if name.endswith(".prom"):
            body = trim(SAMPLES[name], body.decode()).encode()
        elif name.endswith(".json"):
            body += b"\n"
        (HERE / name).write_bytes(body)


if __name__ == "__main__":
    main()
