"""Tests the manifests in deploy/ and the agent against a real kube-apiserver. Also compares
the fake API server with the real one, which validates the tests that use the fake.
"""
import base64
import contextlib
import json
import os
import re
import subprocess

import pytest
from fake_apiserver import ApiServer
from conftest import running_fleet
from fleet import BUILD, SLOW, free_port, wait_until, write
from real_apiserver import ADMIN, WORKLOAD, Kubernetes, api_request
from peers import TOP, peer
from autoscaler_helpers import KEY, manifest

SHOP = "shop"
PATCH = "application/json-patch+json"
ACCOUNT = "regent-scaler"  # The service account in deploy/kubernetes/agent.
# A schemaless CRD that replaces cert-manager's, since cert-manager is not installed.
ISSUERS = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "issuers.cert-manager.io"}, "spec": {
        "group": "cert-manager.io", "scope": "Namespaced",
        "names": {"kind": "Issuer", "plural": "issuers"}, "versions": [{
            "name": "v1", "served": True, "storage": True, "schema": {
                "openAPIV3Schema": {
                    "type": "object",
                    "x-kubernetes-preserve-unknown-fields": True}}}]}}


def follow_readme(kube, folder):
    """Runs the commands of deploy/kubernetes/README.md that need no running pod."""
    with open(os.path.join(TOP, "deploy/kubernetes/README.md"),
              encoding="utf-8") as file:
        commands = re.findall("^    ((?:regent pki|cat|kubectl) .*)$", file.read(),
                              re.M)
    os.symlink(os.path.join(TOP, "deploy"), os.path.join(folder, "deploy"))
    env = {**kube.env, "PATH": f"{BUILD}:{os.environ['PATH']}"}
    for command in commands:
        if " exec " in command:
            continue
        completed = subprocess.run(command, shell=True, cwd=folder, env=env, text=True,
                                   capture_output=True, timeout=120 * SLOW)
        assert completed.returncode == 0 and "Warning" not in completed.stderr, completed


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Returns the working directory for the README's commands."""
    return str(tmp_path_factory.mktemp("kubernetes"))


@pytest.fixture(scope="module")
def kube(folder):
    with contextlib.closing(Kubernetes(folder)) as cluster:
        cluster.kubectl("apply", "-f", "-", stdin=json.dumps(ISSUERS))
        cluster.kubectl("wait", "--for=condition=Established", "crd",
                        ISSUERS["metadata"]["name"])
        follow_readme(cluster, folder)
        yield cluster


class Scaler:
    """An agent with only its service account's permissions, and a deployment of the same name.
    The agent connects to `server` if given, and otherwise to `kube`.
    """

    def __init__(self, fleet, kube, folder, name, server=None):
        self.fleet, self.kube, self.folder = fleet, kube, folder
        self.workload = (SHOP, "deployments", name)
        self.key, self.secret = f"{name}/{SHOP}/deployment/{name}", None
        self.renew(f"{name}-first")
        kube.create_workload(self.workload, 4)
        server = server or kube
        self.agent = fleet.agent(
            name, name, "--kubernetes", "--kubernetes-url", server.url,
            "--kubernetes-token-file", os.path.join(folder, "token"),
            "--kubernetes-ca-file", server.ca, hook=())
        fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(
            {"min": 0, "max": 100, "actuator": {"agent": self.agent.id}}))

    def renew(self, secret):
        """Issues a token bound to `secret`, as a pod's token is bound to the pod, and revokes
        the previous token.
        """
        self.kube.kubectl("-n", SHOP, "create", "secret", "generic", secret)
        self.token = self.kube.kubectl(
            "-n", SHOP, "create", "token", ACCOUNT, "--bound-object-kind", "Secret",
            "--bound-object-name", secret).strip()
        write(self.folder, "token", self.token + "\n")
        if self.secret is not None:
            self.kube.kubectl("-n", SHOP, "delete", "secret", self.secret)
        self.secret = secret

    def resize(self, size):
        self.fleet.regent_json("target", "set", self.key, str(size))

    def wait(self, size):
        wait_until(lambda: self.kube.reconcile(self.workload) == size, 60, self.explain)

    def explain(self):
        return self.fleet.regent("explain", "target", self.key).out

    def metric(self, name):
        return self.fleet.leader().metric(
            f'regent_target_{name}_replicas{{target="{self.key}"}}')


@pytest.fixture(scope="module")
def scaler(kube, dev, tmp_path_factory):
    return Scaler(dev, kube, str(tmp_path_factory.mktemp("agent")), "a1")


def test_agent_scales_and_observes_deployment(kube, scaler):
    for size in (7, 0, 3):
        scaler.resize(size)
        scaler.wait(size)
    kube.reconcile(scaler.workload, ready=2)
    wait_until(lambda: (scaler.metric("observed"), scaler.metric("ready")) == (3, 2),
               60, scaler.explain)


def test_agent_reloads_rotated_token(kube, scaler):
    old = scaler.token
    scaler.renew("second")
    wait_until(lambda: api_request(kube, "GET", "/api", token=old)[0] == 401, 60,
               "the old token is rejected")
    scaler.resize(5)
    scaler.wait(5)


def test_missing_rbac_rule_is_named(kube, scaler):
    kube.kubectl("-n", SHOP, "patch", "role", ACCOUNT, "--type", "json", "--patch",
                 '[{"op": "replace", "path": "/rules/1/verbs", "value": ["get"]}]')
    scaler.resize(6)
    wait_until(lambda: "the RBAC rule {apiGroups: [apps], resources: "
               "[deployments/scale], verbs: [patch]}" in scaler.explain(), 60,
               scaler.explain)
    kube.kubectl("-n", SHOP, "apply", "-f",
                 os.path.join(TOP, "deploy/kubernetes/agent/role.yaml"))
    scaler.wait(6)


class RelayServer(ApiServer):
    """Relays requests to the real API server and records the error statuses."""

    def __init__(self, kube, folder):
        self.kube, self.error_statuses = kube, []
        super().__init__(folder, ADMIN)

    def handle_request(self, verb, path, headers, body):
        if verb == "patch" and "dryRun" not in path and self.before_patch:
            self.before_patch()
            self.before_patch = None
        status, reply = api_request(
            self.kube, verb.upper(), path, json.loads(body or "null"),
            headers["authorization"].removeprefix("Bearer "),
            headers["content-type"] or PATCH)
        if status != 200:
            self.error_statuses.append(status)
        return status, reply


def test_concurrent_scale_is_detected_and_retried(kube, dev, tmp_path):
    with contextlib.closing(RelayServer(kube, str(tmp_path))) as server:
        scaler = Scaler(dev, kube, str(tmp_path), "a2", server)
        server.before_patch = lambda: kube.kubectl(
            "-n", SHOP, "scale", "deployment", "a2", "--replicas", "12")
        scaler.resize(2)
        scaler.wait(2)
        assert server.error_statuses == [422]
        scaler.agent.stop()


def test_fake_server_matches_real_server(kube, scaler, tmp_path):
    """Covers every request that an agent sends, and their error cases."""
    def patch(before, after):
        return [{"op": "test", "path": "/spec/replicas", "value": before},
                {"op": "add", "path": "/spec/replicas", "value": after}]
    workload = (SHOP, "deployments", "compared")
    web, none = WORKLOAD.format(*workload), WORKLOAD.format(*workload[:2], "none")
    requests = [
        ("GET", web), ("GET", web + "/scale"),
        ("PATCH", web + "/scale?dryRun=All", patch(4, 5)),
        ("PATCH", web + "/scale", patch(5, 6)),
        ("PATCH", web + "/scale", patch(4, 0)),
        ("GET", web), ("GET", web + "/scale"),
        ("PATCH", web + "/scale", patch(0, 1)),
        ("PATCH", web + "/scale", patch(None, 4)),
        ("PATCH", web, patch(4, 5)), ("GET", none), ("GET", none + "/scale"),
        ("PATCH", none + "/scale", patch(4, 5))]

    def responses(server, token):
        for request in requests:
            status, body = api_request(server, *request, token=token, content_type=PATCH)
            yield request, status, body["kind"], body.get("message") or \
                body["spec"].get("replicas")
    with contextlib.closing(ApiServer(str(tmp_path), scaler.token)) as server:
        for one in (kube, server):
            one.create_workload(workload, 4)
        server.rules = {("get", "deployments"), ("get", "deployments/scale"),
                        ("patch", "deployments/scale")}
        for token in (scaler.token, "another"):
            assert list(responses(server, token)) == list(responses(kube, token))


@pytest.fixture(scope="module")
def metrics(kube, folder):
    """Starts a controller and registers it as the external metrics API."""
    port = free_port()
    local_service = {"spec": {"type": "ExternalName", "externalName": "localhost"}}
    kube.kubectl("-n", "regent", "patch", "service", "regent", "--patch",
                 json.dumps(local_service))
    service = manifest("apiservice")
    service["spec"]["service"]["port"] = port
    with open(os.path.join(folder, "authority/ca.pem"), "rb") as file:
        service["spec"]["caBundle"] = base64.b64encode(file.read()).decode()
    with running_fleet(1, "--pki-dir", os.path.join(folder, "member-1"),
                       "--http-address", f"0.0.0.0:{port}",
                       "--front-proxy", os.path.join(folder, "front-proxy.pem"),
                       "--front-proxy-name", "operator/front") as fleet:
        kube.kubectl("apply", "-f", "-", stdin=json.dumps(service))
        kube.kubectl("wait", "--for=condition=Available", "apiservice",
                     service["metadata"]["name"])
        yield fleet


def test_real_hpa_follows_target(kube, metrics):
    workload = (SHOP, "deployments", "checkout")
    program, port = peer("hpa"), free_port()
    kube.create_workload(workload, 1)
    kube.kubectl("apply", "-f", os.path.join(TOP, "deploy/kubernetes-hpa/hpa.yaml"))
    metrics.regent_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")

    def describe():
        return kube.kubectl("-n", SHOP, "describe", "hpa", "checkout")
    with contextlib.ExitStack() as stack:
        for args in (["kubectl", "proxy", f"--port={port}"],
                     [program, f"http://127.0.0.1:{port}"]):
            process = stack.enter_context(subprocess.Popen(
                args, env=kube.env, stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
        wait_until(lambda: "no policy decision for" in describe(), 60, describe)
        metrics.regent_json("target", "set", KEY, "12")
        wait_until(lambda: kube.reconcile(workload) == 12, 60, describe)
