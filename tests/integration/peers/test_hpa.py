"""Tests the external metrics API for the Kubernetes HorizontalPodAutoscaler (HPA).

The tests replay requests recorded from Kubernetes 1.37 and interpret the response as the
HPA controller does. tests/integration/kubernetes/test_workloads.py runs the real controller.
"""
import math
import os
import ssl
import urllib.parse

import pytest
from autoscaler_helpers import KEY, activate_policy, manifest, send
from harness.fleet import OK, free_port, run_regent, wait_until

HPA = manifest("hpa")
METRIC = HPA["spec"]["metrics"][0]["external"]
REQUEST = (
    "GET /apis/external.metrics.k8s.io/v1beta1/namespaces/{space}/{name}"
    "?labelSelector={labels} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
    "User-Agent: horizontal-pod-autoscaler\r\n"
    "Accept: application/json, */*\r\nAccept-Encoding: gzip\r\n{more}\r\n"
)


def metrics_request(more="", **labels):
    """Returns the HPA's request, with the labels sorted by name."""
    all_labels = METRIC["metric"]["selector"]["matchLabels"] | labels
    text = ",".join(f"{k}={v}" for k, v in sorted(all_labels.items()))
    return REQUEST.format(
        space=HPA["metadata"]["namespace"],
        more=more,
        name=METRIC["metric"]["name"],
        labels=urllib.parse.quote(text, safe=""),
    )


def interpret(status, body):
    """Returns the replica count that the HPA computes, or the error that it would show."""
    if status != 200:
        assert body["kind"] == "Status" and body["code"] == status
        return "unable to fetch metrics from external metrics API: " + body["message"]
    assert body["kind"] == "ExternalMetricValueList" and body["items"]
    total = sum(int(item["value"]) for item in body["items"])
    return math.ceil(total / int(METRIC["target"]["averageValue"]))


@pytest.mark.main_path
def test_external_metric_follows_decision(dev, tmp_path):
    port = dev.any().http

    def desired(**labels):
        return interpret(*send(port, metrics_request(**labels)))

    assert desired().endswith("region eu has no target")
    activate_policy(dev, str(tmp_path), 12, lambda: send(port, metrics_request()))
    assert desired() == 12
    assert desired(target="chekout").endswith(f"did you mean {KEY}?")
    dev.regent_json("target", "override", KEY, "--replicas", "0")
    assert desired() == 0
    dev.regent_json("target", "release", KEY)
    dev.regent_json("target", "put", KEY, "-", stdin="mode: observe\nmin: 0\nmax: 100\n")
    assert "is in mode observe" in desired()


def test_member_serves_current_value_or_error(make_fleet):
    fleet = make_fleet(3)
    fleet.regent_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
    members = list(fleet.controllers.values())
    for size in (7, 8):
        fleet.regent_json("target", "override", KEY, "--replicas", str(size))
        for member in members:
            assert interpret(*send(member.http, metrics_request())) == size
    for member in members[1:]:
        member.kill()
    wait_until(
        lambda: "controllers have no quorum"
        in str(interpret(*send(members[0].http, metrics_request()))),
        30,
        "the member reports the lost quorum",
    )


def tls_as(folder):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    if folder is not None:
        tls.load_cert_chain(os.path.join(folder, "cert.pem"), os.path.join(folder, "key.pem"))
    return tls


def test_front_proxy_authenticates_by_certificate(make_fleet, tmp_path):
    """The front proxy authenticates with its certificate. Headers alone prove nothing."""
    port, proxy_ca, front = free_port(), str(tmp_path / "ca"), str(tmp_path / "front")
    assert run_regent("auth", "ca", "init", proxy_ca).code == OK
    assert run_regent("auth", "cert", "issue", proxy_ca, "operator/front", front).code == OK
    fleet = make_fleet(
        1,
        "--http-address",
        f"0.0.0.0:{port}",
        "--front-proxy-ca-file",
        os.path.join(proxy_ca, "ca.pem"),
        "--front-proxy-name",
        "operator/front",
        validity="1d",
    )
    ann = fleet.issue("operator/ann")
    fleet.regent_json("auth", "role", "grant", "ann", "viewer", "--region", "eu")
    fleet.regent_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
    fleet.regent_json("target", "override", KEY, "--replicas", "5")
    text = metrics_request("X-Remote-User: admin\r\nX-Remote-Group: " "system:masters\r\n")
    assert interpret(*send(port, text, tls_as(front))) == 5
    assert send(port, text, tls_as(None))[0] == 401
    assert interpret(*send(port, text, tls_as(ann))) == 5
    status, body = send(port, metrics_request(region="us"), tls_as(ann))
    assert status == 403 and "requires the role viewer in region us" in body["message"]
    api = "external.metrics.k8s.io/v1beta1"  # The API server polls it for availability.
    status, body = send(
        port, f"GET /apis/{api} " "HTTP/1.1\r\nHost: 10.1.2.3\r\n\r\n", tls_as(front)
    )
    assert body["groupVersion"] == api
