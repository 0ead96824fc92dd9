"""Tests the endpoints for KEDA's metrics-api and external scalers.

Most tests replay requests recorded from KEDA 2.20 and interpret the response as KEDA does.
`contrib/peers keda` builds the real scalers for the last two tests.
"""
import json
import struct
import subprocess
import urllib.parse

import pytest
from autoscaler_helpers import KEY, activate_policy, manifest, send
from harness.fixtures import running_fleet
from harness.fleet import OK, SLOW, free_port, run_regent
from harness.peers import peer

TRIGGER = manifest("keda")["spec"]["triggers"][0]["metadata"]
PATH = urllib.parse.urlsplit(TRIGGER["url"]).path

# KEDA's ScaledObjectRef for a trigger with target: checkout and region: eu.
REFERENCE = bytes.fromhex(
    "0a08636865636b6f7574120473686f701a120a067461726765741208636865636b6f75741a0c0a06"
    "726567696f6e120265751a200a0d7363616c657241646472657373120f3132372e302e302e313a32"
    "35303131"
)


@pytest.fixture(scope="module")
def port():
    return free_port()


@pytest.fixture(scope="module")
def fleet(port):
    with running_fleet(0, "--grpc-address", f"127.0.0.1:{port}") as instance:
        instance.regent_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
        yield instance


def get_metric(port, path=PATH):
    """Sends the request of the metrics-api scaler and returns (status, JSON body)."""
    return send(
        port,
        f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n"
        "User-Agent: Go-http-client/1.1\r\nAccept-Encoding: gzip\r\n\r\n",
    )


def interpret(status, body):
    if status != 200:
        return f"api returned {status}"
    value = body[TRIGGER["valueLocation"]]
    assert isinstance(value, int) and not isinstance(value, bool)
    return value


@pytest.mark.main_path
def test_metrics_api_follows_decision(dev, tmp_path):
    port = dev.any().http
    assert interpret(*get_metric(port)) == "api returned 404"
    activate_policy(dev, str(tmp_path), 12, lambda: get_metric(port))
    assert interpret(*get_metric(port)) == 12
    assert interpret(*get_metric(port, "/v1/keda/checkout")) == 12
    assert interpret(*get_metric(port, "/v1/keda/eu/*/*/checkout")) == 12
    assert (
        interpret(*get_metric(port, "/v1/keda/us/shop/deployment/checkout")) == "api returned 404"
    )
    dev.regent_json("target", "override", KEY, "--replicas", "0")
    assert interpret(*get_metric(port)) == 0
    dev.regent_json("target", "release", KEY)


def call(port, method, message, seconds=20):
    """Calls a gRPC method with curl. Returns the response frames in hex, and the headers and
    trailers. A stream is read for at most `seconds`.
    """
    completed = subprocess.run(
        [
            "curl",
            "-sN",
            "-D",
            "/dev/stderr",
            "--http2-prior-knowledge",
            "--max-time",
            str(seconds),
            "-H",
            "content-type: application/grpc",
            "-H",
            "te: trailers",
            "--data-binary",
            "@-",
            f"http://127.0.0.1:{port}/externalscaler.ExternalScaler/{method}",
        ],
        input=struct.pack(">BI", 0, len(message)) + message,
        capture_output=True,
        check=False,
        timeout=60 * SLOW,
    )
    return completed.stdout.hex(), completed.stderr.decode()


@pytest.mark.main_path
def test_external_scaler_follows_decision(fleet, port):
    metric = "0a0b0a0764657369726564"  # {1: {1: "desired", ...}}
    request = b"\x0a" + bytes([len(REFERENCE)]) + REFERENCE + b"\x12\x07desired"
    assert call(port, "GetMetricSpec", REFERENCE)[0] == "000000000d" + metric + "1001"
    response, trailers = call(port, "GetMetrics", request)
    assert response == "" and "grpc-status: 14" in trailers  # No decision exists yet.
    fleet.regent_json("target", "override", KEY, "--replicas", "12")
    response, trailers = call(port, "GetMetrics", request)
    assert response == "000000000d" + metric + "100c" and "grpc-status: 0" in trailers
    assert call(port, "IsActive", REFERENCE)[0] == "00000000020801"
    response, trailers = call(port, "IsActive", REFERENCE.replace(b"check", b"chekc"))
    assert response == "" and "grpc-status: 5" in trailers and "did you mean" in trailers


def test_stream_is_active_pushes_changes(fleet, port):
    fleet.regent_json("target", "override", KEY, "--replicas", "0")
    message = struct.pack(">BI", 0, len(REFERENCE)) + REFERENCE
    with subprocess.Popen(
        [
            "curl",
            "-sN",
            "--http2-prior-knowledge",
            "-H",
            "content-type: application/grpc",
            "--data-binary",
            "@-",
            f"http://127.0.0.1:{port}/externalscaler.ExternalScaler/" "StreamIsActive",
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as curl:
        curl.stdin.write(message)
        curl.stdin.close()
        assert curl.stdout.read(7).hex() == "00000000020800"
        fleet.regent_json("target", "override", KEY, "--replicas", "3")
        assert curl.stdout.read(7).hex() == "00000000020801"
        fleet.regent_json("target", "delete", KEY)
        assert curl.stdout.read() == b""  # The stream ends.
    fleet.regent_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")


def run_scaler(kind, **metadata):
    """Runs KEDA's own scaler and returns its results."""
    completed = subprocess.run(
        [peer("keda"), kind, *(f"{k}={v}" for k, v in metadata.items())],
        check=True,
        capture_output=True,
        text=True,
        timeout=60 * SLOW,
    )
    return [json.loads(line) for line in completed.stdout.splitlines()]


def test_real_scalers_follow_target(fleet, port):
    peer("keda")
    url = f"http://127.0.0.1:{fleet.any().http}{PATH}"
    request = {"valueLocation": TRIGGER["valueLocation"], "targetValue": TRIGGER["targetValue"]}
    fleet.regent_json("target", "override", KEY, "--replicas", "12")
    twelve = {"metric": "s0-metric-api-desired", "value": "12", "active": True}
    assert run_scaler("metrics-api", url=url, **request) == [twelve]
    assert "404" in run_scaler("metrics-api", url=url + "x", **request)[0]["error"]
    twelve["metric"] = "s0-desired"
    address = {"scalerAddress": f"127.0.0.1:{port}", "region": "eu"}
    assert run_scaler("external", **address) == [twelve]
    assert run_scaler("external-push", **address) == [twelve, {"metric": "pushed", "active": True}]
    assert "did you mean" in run_scaler("external", target="chekout", **address)[0]["error"]


def test_real_scalers_authenticate_with_certificate(tmp_path):
    """The certificate comes from a secret with the key names of the manifest."""
    peer("keda")
    issuer, member_pki, keda_pki = (str(tmp_path / name) for name in ("ca", "1", "keda"))
    assert run_regent("auth", "ca", "init", issuer).code == OK
    assert (
        run_regent(
            "auth", "cert", "issue", issuer, "member/1", member_pki, "--host", "localhost"
        ).code
        == OK
    )
    assert run_regent("auth", "cert", "issue", issuer, "operator/keda", keda_pki).code == OK
    files = {"ca.crt": "ca.pem", "tls.crt": "cert.pem", "tls.key": "key.pem"}
    secret = {
        one["parameter"]: f"@{keda_pki}/{files[one['key']]}"
        for one in manifest("keda-authentication")["spec"]["secretTargetRef"]
    }
    by_http, by_grpc = free_port(), free_port()
    request = {
        "metrics-api": {**TRIGGER, **secret, "url": f"https://localhost:{by_http}{PATH}"},
        "external": {
            "scalerAddress": f"localhost:{by_grpc}",
            **secret,
            "enableTLS": "true",
            "region": "eu",
        },
    }
    with running_fleet(
        0,
        "--pki-dir",
        member_pki,
        "--http-address",
        f"0.0.0.0:{by_http}",
        "--grpc-address",
        f"0.0.0.0:{by_grpc}",
    ) as fleet:
        fleet.regent_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
        fleet.regent_json("target", "override", KEY, "--replicas", "12")
        for kind, metadata in request.items():
            assert "error" in run_scaler(kind, **metadata)[0]  # KEDA has no role yet.
        fleet.regent_json("auth", "role", "grant", "keda", "viewer", "--region", "eu")
        for kind, metadata in request.items():
            assert run_scaler(kind, **metadata)[0].get("value") == "12"
