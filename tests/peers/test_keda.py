"""KEDA follows a target. The stand-in sends what the scalers of KEDA 2.20 were seen to
send, and judges the answer as they do. `contrib/peers keda` builds KEDA's own scalers."""
import json
import struct
import subprocess
import urllib.parse

import pytest
from conftest import running
from fleet import OK, SLOW, free_port, run_regent
from peers import peer
from scalers import KEY, decide, manifest, send

TRIGGER = manifest("keda")["spec"]["triggers"][0]["metadata"]
PATH = urllib.parse.urlsplit(TRIGGER["url"]).path

# What KEDA says of a ScaledObject whose trigger has target: checkout and region: eu.
REFERENCE = bytes.fromhex(
    "0a08636865636b6f7574120473686f701a120a067461726765741208636865636b6f75741a0c0a06"
    "726567696f6e120265751a200a0d7363616c657241646472657373120f3132372e302e302e313a32"
    "35303131")


@pytest.fixture(scope="module")
def port():
    return free_port()


@pytest.fixture(scope="module")
def fleet(port):
    with running(0, "--grpc-address", f"127.0.0.1:{port}") as it:
        it.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
        yield it


def look(port, path=PATH):
    """(status, what is said)"""
    return send(port, f"GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n"
                "User-Agent: Go-http-client/1.1\r\nAccept-Encoding: gzip\r\n\r\n")


def judge(status, said):
    if status != 200:
        return f"api returned {status}"
    value = said[TRIGGER["valueLocation"]]
    assert isinstance(value, int) and not isinstance(value, bool)
    return value


def test_it_follows_what_is_decided(dev, tmp_path):
    port = dev.any().http
    assert judge(*look(port)) == "api returned 404"
    decide(dev, str(tmp_path), 12, lambda: look(port))
    assert judge(*look(port)) == 12
    assert judge(*look(port, "/v1/keda/checkout")) == 12
    assert judge(*look(port, "/v1/keda/eu/*/*/checkout")) == 12
    assert judge(*look(port, "/v1/keda/us/shop/deployment/checkout")) == \
        "api returned 404"
    dev.ask_json("target", "set", KEY, "0")
    assert judge(*look(port)) == 0
    dev.ask_json("target", "resume", KEY)


def call(port, method, message, seconds=20):
    """By gRPC, as curl speaks it: (its answers, one behind the other, its headers and
    trailers). A stream is read for so many seconds."""
    done = subprocess.run(
        ["curl", "-sN", "-D", "/dev/stderr", "--http2-prior-knowledge",
         "--max-time", str(seconds), "-H", "content-type: application/grpc",
         "-H", "te: trailers", "--data-binary", "@-",
         f"http://127.0.0.1:{port}/externalscaler.ExternalScaler/{method}"],
        input=struct.pack(">BI", 0, len(message)) + message,
        capture_output=True, check=False, timeout=60 * SLOW)
    return done.stdout.hex(), done.stderr.decode()


def test_the_external_scaler_says_the_same(fleet, port):
    metric = "0a0b0a0764657369726564"  # {1: {1: "desired", ...}}
    asked = b"\x0a" + bytes([len(REFERENCE)]) + REFERENCE + b"\x12\x07desired"
    assert call(port, "GetMetricSpec", REFERENCE)[0] == \
        "000000000d" + metric + "1001"
    answer, ends = call(port, "GetMetrics", asked)
    assert answer == "" and "grpc-status: 14" in ends  # nothing is decided yet
    fleet.ask_json("target", "set", KEY, "12")
    answer, ends = call(port, "GetMetrics", asked)
    assert answer == "000000000d" + metric + "100c" and "grpc-status: 0" in ends
    assert call(port, "IsActive", REFERENCE)[0] == "00000000020801"
    answer, ends = call(port, "IsActive", REFERENCE.replace(b"check", b"chekc"))
    assert answer == "" and "grpc-status: 5" in ends and "did you mean" in ends


def test_who_streams_hears_when_it_changes(fleet, port):
    fleet.ask_json("target", "set", KEY, "0")
    message = struct.pack(">BI", 0, len(REFERENCE)) + REFERENCE
    with subprocess.Popen(
            ["curl", "-sN", "--http2-prior-knowledge", "-H",
             "content-type: application/grpc", "--data-binary", "@-",
             f"http://127.0.0.1:{port}/externalscaler.ExternalScaler/"
             "StreamIsActive"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE) as curl:
        curl.stdin.write(message)
        curl.stdin.close()
        assert curl.stdout.read(7).hex() == "00000000020800"
        fleet.ask_json("target", "set", KEY, "3")
        assert curl.stdout.read(7).hex() == "00000000020801"
        fleet.ask_json("target", "delete", KEY)
        assert curl.stdout.read() == b""  # it ends
    fleet.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")


def scale(kind, **metadata):
    """What KEDA's own code makes of it."""
    done = subprocess.run(
        [peer("keda"), kind, *(f"{k}={v}" for k, v in metadata.items())],
        check=True, capture_output=True, text=True, timeout=60 * SLOW)
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_the_real_ones_follow_too(fleet, port):
    peer("keda")
    url = f"http://127.0.0.1:{fleet.any().http}{PATH}"
    asked = {"valueLocation": TRIGGER["valueLocation"],
             "targetValue": TRIGGER["targetValue"]}
    fleet.ask_json("target", "set", KEY, "12")
    twelve = {"metric": "s0-metric-api-desired", "value": "12", "active": True}
    assert scale("metrics-api", url=url, **asked) == [twelve]
    assert "404" in scale("metrics-api", url=url + "x", **asked)[0]["error"]
    twelve["metric"] = "s0-desired"
    place = {"scalerAddress": f"127.0.0.1:{port}", "region": "eu"}
    assert scale("external", **place) == [twelve]
    assert scale("external-push", **place) == \
        [twelve, {"metric": "pushed", "active": True}]
    assert "did you mean" in scale("external", target="chekout",
                                   **place)[0]["error"]


def test_the_real_ones_show_their_certificate(tmp_path):
    """From a secret with the names that the manifest has."""
    peer("keda")
    issuer, ours, theirs = (str(tmp_path / name) for name in ("ca", "1", "keda"))
    assert run_regent("pki", "init", issuer).code == OK
    assert run_regent("pki", "issue", issuer, "member/1", ours, "--host",
                      "localhost").code == OK
    assert run_regent("pki", "issue", issuer, "operator/keda", theirs).code == OK
    secret = {one["parameter"]: f"@{theirs}/{one['key']}" for one in
              manifest("keda-authentication")["spec"]["secretTargetRef"]}
    by_http, by_grpc = free_port(), free_port()
    asked = {"metrics-api": {**TRIGGER, **secret,
                             "url": f"https://localhost:{by_http}{PATH}"},
             "external": {"scalerAddress": f"localhost:{by_grpc}", **secret,
                          "enableTLS": "true", "region": "eu"}}
    with running(0, "--pki-dir", ours, "--http-address", f"0.0.0.0:{by_http}",
                 "--grpc-address", f"0.0.0.0:{by_grpc}") as fleet:
        fleet.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
        fleet.ask_json("target", "set", KEY, "12")
        for kind, metadata in asked.items():
            assert "error" in scale(kind, **metadata)[0]  # it has no role yet
        fleet.ask_json("role", "grant", "keda", "viewer", "--region", "eu")
        for kind, metadata in asked.items():
            assert scale(kind, **metadata)[0].get("value") == "12"
