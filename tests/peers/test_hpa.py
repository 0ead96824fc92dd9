"""Kubernetes' HorizontalPodAutoscaler follows a target. The stand-in sends what the
controller and the API server of Kubernetes 1.37 were seen to send, and judges the answer
as the controller does. `contrib/peers hpa` builds the real controller."""
import math
import os
import ssl
import subprocess
import urllib.parse

from fleet import OK, free_port, run_regent, until
from hpa_server import Server
from peers import peer
from scalers import KEY, decide, manifest, send

HPA = manifest("hpa")
METRIC = HPA["spec"]["metrics"][0]["external"]
QUESTION = ("GET /apis/external.metrics.k8s.io/v1beta1/namespaces/{space}/{name}"
            "?labelSelector={labels} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
            "User-Agent: horizontal-pod-autoscaler\r\n"
            "Accept: application/json, */*\r\nAccept-Encoding: gzip\r\n{more}\r\n")


def question(more="", **labels):
    """Labels are sorted by name, and joined with commas."""
    all_labels = METRIC["metric"]["selector"]["matchLabels"] | labels
    text = ",".join(f"{k}={v}" for k, v in sorted(all_labels.items()))
    return QUESTION.format(space=HPA["metadata"]["namespace"], more=more,
                           name=METRIC["metric"]["name"],
                           labels=urllib.parse.quote(text, safe=""))


def judge(status, said):
    """How many replicas the controller wants, or what `kubectl describe hpa` shows."""
    if status != 200:
        assert said["kind"] == "Status" and said["code"] == status
        return "unable to fetch metrics from external metrics API: " + \
            said["message"]
    assert said["kind"] == "ExternalMetricValueList" and said["items"]
    total = sum(int(item["value"]) for item in said["items"])
    return math.ceil(total / int(METRIC["target"]["averageValue"]))


def test_it_follows_what_is_decided(dev, tmp_path):
    port = dev.any().http

    def wanted(**labels):
        return judge(*send(port, question(**labels)))
    assert wanted().endswith("region eu has no target")
    decide(dev, str(tmp_path), 12, lambda: send(port, question()))
    assert wanted() == 12
    assert wanted(target="chekout").endswith(f"did you mean {KEY}?")
    dev.ask_json("target", "set", KEY, "0")
    assert wanted() == 0
    dev.ask_json("target", "resume", KEY)
    dev.ask_json("target", "put", KEY, "-", stdin="mode: observe\nmin: 0\nmax: 100\n")
    assert "is in mode observe" in wanted()


def test_every_member_knows_or_says_that_it_does_not(make_fleet):
    fleet = make_fleet(3)
    fleet.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
    members = list(fleet.controllers.values())
    for size in (7, 8):
        fleet.ask_json("target", "set", KEY, str(size))
        for member in members:
            assert judge(*send(member.http, question())) == size
    for member in members[1:]:
        member.kill()
    until(lambda: "controllers have no quorum" in str(
        judge(*send(members[0].http, question()))), 30, "it does not know")


def tls_as(folder):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    if folder is not None:
        tls.load_cert_chain(os.path.join(folder, "cert.pem"),
                            os.path.join(folder, "key.pem"))
    return tls


def test_the_api_server_asks_for_others(make_fleet, tmp_path):
    """By a certificate of its own authority; headers prove nothing."""
    port, theirs, front = free_port(), str(tmp_path / "ca"), \
        str(tmp_path / "front")
    assert run_regent("pki", "init", theirs).code == OK
    assert run_regent("pki", "issue", theirs, "operator/front", front).code == OK
    fleet = make_fleet(
        1, "--http-address", f"0.0.0.0:{port}", "--front-proxy",
        os.path.join(theirs, "ca.pem"), "--front-proxy-name", "operator/front",
        valid="1d")
    ann = fleet.issue("operator/ann")
    fleet.ask_json("role", "grant", "ann", "viewer", "--region", "eu")
    fleet.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
    fleet.ask_json("target", "set", KEY, "5")
    text = question("X-Remote-User: admin\r\nX-Remote-Group: "
                    "system:masters\r\n")
    assert judge(*send(port, text, tls_as(front))) == 5
    assert send(port, text, tls_as(None))[0] == 401
    assert judge(*send(port, text, tls_as(ann))) == 5
    status, said = send(port, question(region="us"), tls_as(ann))
    assert status == 403 and "needs the role viewer in region us" in \
        said["message"]
    spec = manifest("apiservice")["spec"]  # is it there? It asks again and again
    status, said = send(port, f"GET /apis/{spec['group']}/{spec['version']} "
                        "HTTP/1.1\r\nHost: 10.1.2.3\r\n\r\n", tls_as(front))
    assert said["groupVersion"] == f"{spec['group']}/{spec['version']}"


def test_the_real_one_follows_too(dev):
    program = peer("hpa")
    dev.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")
    dev.ask_json("target", "set", KEY, "12")
    server = Server(HPA, dev.any().http)
    try:
        with subprocess.Popen([program, server.url],
                              stderr=subprocess.DEVNULL) as controller:
            try:
                until(lambda: server.size == 12, 120, "12 replicas are there")
                dev.ask_json("target", "delete", KEY)
                until(lambda: b"region eu has no target" in server.status, 120,
                      "it says what to mend")
                assert b"FailedGetExternalMetric" in server.status
                assert server.size == 12
            finally:
                controller.kill()
    finally:
        server.close()
