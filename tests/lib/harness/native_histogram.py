"""Serves a native histogram to a Prometheus that has --enable-feature=native-histograms.

    series = [({"code": "200"}, 8, 0.2), ({"code": "500"}, 2, 0.2)]
    with native_histogram.serve("http_request_duration_seconds", series) as port:
        ...

Each series is its labels, its calls per second, and the seconds that each call takes. The field
numbers are those of metrics.proto in Prometheus' client_model.
"""
import contextlib
import http.server
import math
import threading
import time

from harness.tls_client import field, varint

CONTENT_TYPE = (
    "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
)
TYPE_HISTOGRAM = 4
# What client_golang uses for a bucket factor of 1.1: bucket i ends at 2 ** (i / 2 ** SCHEMA).
SCHEMA, ZERO_THRESHOLD = 3, 2.0**-128


def _signed(number, value):
    """Encodes a field in the zigzag encoding."""
    return field(number, value << 1 ^ value >> 63)


def _metric(labels, count, seconds):
    bucket = math.ceil(math.log2(seconds) * 2**SCHEMA)
    histogram = (
        field(1, count),
        field(2, float(count * seconds)),
        _signed(5, SCHEMA),
        field(6, ZERO_THRESHOLD),
        field(12, _signed(1, bucket), field(2, 1)),  # A span of one bucket.
        _signed(13, count),
    )
    pairs = (field(1, field(1, name), field(2, value)) for name, value in sorted(labels.items()))
    return field(4, *pairs, field(7, *histogram))


def encode(name, series, elapsed_s):
    """Returns the body of a scrape after `elapsed_s` of traffic. Counts are rounded down."""
    metrics = (_metric(labels, int(rate * elapsed_s), seconds) for labels, rate, seconds in series)
    family = field(1, name) + field(3, TYPE_HISTOGRAM) + b"".join(metrics)
    return varint(len(family)) + family


@contextlib.contextmanager
def serve(name, series):
    """Yields a loopback port on which every path has the histogram, with growing counts."""
    start = time.monotonic()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", CONTENT_TYPE)
            self.end_headers()
            self.wfile.write(encode(name, series, time.monotonic() - start))

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
