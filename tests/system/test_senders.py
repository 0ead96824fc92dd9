"""Signals that others send to an agent, each with the real program."""
import http.client
import json
import re
import shutil
import struct
import subprocess
import threading

import pytest
from fleet import (OK, SLOW, HttpServer, Process, free_port, http_get,
                   manual_example, until, write)

KEY = "eu/shop/deployment/web"
EXPOSED = """# TYPE http_requests_total counter
http_requests_total{code="200"} %(ok)d
http_requests_total{code="500"} %(bad)d
# TYPE waiting gauge
waiting 42
# TYPE took_seconds histogram
took_seconds_bucket{le="0.1"} %(ok)d
took_seconds_bucket{le="1"} %(all)d
took_seconds_bucket{le="+Inf"} %(all)d
took_seconds_sum 1
took_seconds_count %(all)d
"""


@pytest.fixture(name="web")
def a_target(make_fleet, tmp_path):
    """A fleet whose target is as large as its queue is deep."""
    fleet = make_fleet(0, "--scaling-interval", "1000")
    write(str(tmp_path), "scaling.rego", "package scaling\n\n"
          "import rego.v1\n\ndefault desired_replicas := 1\n\n"
          "desired_replicas := input.metrics.depth / 6\n")
    answer = fleet.regent("bundle", "push", str(tmp_path), "--region", "eu")
    assert answer.code == OK, answer
    fleet.ask_json("target", "put", KEY, "-", stdin=json.dumps({
        "min": 1, "max": 20, "replicas": 1, "gauges": {"depth": "sum"}}))
    return fleet


def listening(agent):
    until(lambda: http_get(agent.http, "/health")[0] != 0, 30, "it listens")
    return agent


def agent_with(fleet, folder, sources):
    config = write(str(folder), "agent.yaml", json.dumps(
        {"sources": sources}))
    return listening(fleet.agent("a1", "eu", "--config", config))


def metrics(fleet, key=KEY):
    """What the policy was told last."""
    return fleet.ask_json("explain", "target", key)["decision"]["input"][
        "metrics"]


def samples(port, fate):
    """How many samples of remote write Prometheus says to have had it."""
    _, text = http_get(port, "/metrics")
    found = re.findall(r"^prometheus_remote_storage_samples_"
                       fr"{fate}_total\{{.*\}} (\S+)$", text, re.M)
    assert found
    return sum(map(float, found))


@pytest.mark.skipif(shutil.which("prometheus") is None,
                    reason="no prometheus here")
def test_prometheus_writes_what_a_target_is_scaled_by(web, tmp_path):
    agent = agent_with(web, tmp_path, {"remote_write": {"rules": [
        {"match": "http_requests_total", "target": "${job}",
         "signal": "requests"},
        {"match": "http_requests_total", "tags": {"code": "5*"},
         "target": "${job}", "signal": "errors"},
        {"match": "took_seconds", "target": "${job}", "signal": "latency"},
        {"match": "waiting", "target": "${job}", "signal": "gauge",
         "name": "depth"}]}})
    exporter = HttpServer("text/plain; version=0.0.4")
    over = threading.Event()

    def serve():
        ok = 0
        while not over.wait(0.1):
            ok += 3
            exporter.body = (EXPOSED % {"ok": ok, "bad": ok // 3,
                                        "all": ok + ok // 3}).encode()

    threading.Thread(target=serve).start()
    port = free_port()
    config = write(str(tmp_path), "prometheus.yml", json.dumps({
        "global": {"scrape_interval": "1s", "scrape_timeout": "1s"},
        "scrape_configs": [{"job_name": "web", "static_configs": [
            {"targets": [f"127.0.0.1:{exporter.port}"]}]}],
        "remote_write": [{"url": f"http://127.0.0.1:{agent.http}/api/v1/write",
                          "queue_config": {"batch_send_deadline": "1s"}}]}))
    process = Process("prometheus", [
        "prometheus", "--config.file", config, "--storage.tsdb.path",
        str(tmp_path / "tsdb"), "--web.listen-address", f"127.0.0.1:{port}"],
        str(tmp_path / "log")).start()
    try:
        until(lambda: web.ask_json("target", "show", KEY)["desired"] == 7, 60,
              "42 wait, six for each")
        until(lambda: 0.2 < metrics(web).get("error_rate", 0) < 0.3, 60,
              "a quarter fails")
        until(lambda: 100 < metrics(web)["p99_latency_ms"] < 1100, 60,
              "a quarter took longer than 0.1 s")
        for fate in "bad", "limit", "late", "unknown":
            assert agent.metric('regent_agent_source_samples_total{source='
                                f'"remote_write",result="{fate}"}}') == 0
        assert samples(port, "retried") == 0
        agent.kill()
        until(lambda: samples(port, "retried") > 0, 60, "it tries again")
        agent.start()
        until(lambda: agent.metric('regent_agent_source_samples_total{source='
                                   '"remote_write",result="used"}') > 0, 60,
              "it is heard again")
        assert samples(port, "failed") == 0  # those are lost
    finally:
        process.kill()
        over.set()
        exporter.close()


def post(agent, path, body, **headers):
    connection = http.client.HTTPConnection("127.0.0.1", agent.http,
                                            timeout=30)
    connection.request("POST", path, body, {
        name.replace("_", "-"): value for name, value in headers.items()})
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    return answer.status, text


def test_a_write_that_cannot_be_taken_says_why(make_fleet, tmp_path):
    fleet = make_fleet(0)
    agent = agent_with(fleet, tmp_path, {"remote_write": {"rules": [
        {"match": "x", "target": "x", "signal": "requests"}]}})
    path = "/api/v1/write"
    assert post(agent, path, b"\0") == (204, "")
    status, text = post(agent, path, b"{}")
    assert status == 400 and "snappy" in text
    status, text = post(agent, path, b"\0", Content_Type="application/"
                        "x-protobuf;proto=io.prometheus.write.v2.Request")
    assert status == 415 and "1.0" in text
    other = listening(fleet.agent("a2", "eu"))
    status, text = post(other, path, b"\0")
    assert status == 404 and "remote_write" in text


def test_opentelemetry_is_answered_by_grpc(make_fleet, tmp_path):
    """Byte for byte, as its SDKs send and hear it."""
    ports = free_port(), free_port()
    fleet = make_fleet(0)
    text = manual_example("regent-agent", "APPLICATION METRICS")
    listening(fleet.agent("a", "eu", "--config", write(
        str(tmp_path), "agent.yaml", text.replace("7421", str(ports[0])))))
    listening(fleet.agent("b", "eu", "--grpc-address",
                          f"127.0.0.1:{ports[1]}"))

    def ask(port, message):
        frame = b"\0" + struct.pack(">I", len(message)) + message
        return subprocess.run(
            ["curl", "-sSi", "--http2-prior-knowledge", "--data-binary", "@-",
             "-H", "content-type: application/grpc", "-m", str(20 * SLOW),
             f"http://127.0.0.1:{port}/opentelemetry.proto.collector.metrics."
             "v1.MetricsService/Export"],
            input=frame, capture_output=True, check=True).stdout

    # A sum that is neither cumulative nor monotonic, with one point.
    metric = b"\x0a\x01x\x3a\x04\x0a\x00\x10\x01"
    for tag in b"\x12\x12\x0a":
        metric = bytes([tag, len(metric)]) + metric
    answer = ask(ports[0], metric)
    assert b"\x08\x01\x12" in answer and b"were malformed" in answer
    assert b"grpc-status: 0" in answer
    answer = ask(ports[0], b"")
    assert b"\r\n\r\n\0\0\0\0\0" in answer and b"grpc-status: 0" in answer
    assert b"grpc-status: 3" in ask(ports[0], b"\x0a\x09x")
    answer = ask(ports[1], b"")
    assert b"grpc-status: 12" in answer and b"otlp" in answer
