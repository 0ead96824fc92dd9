"""deploy/ and the agent at a real API server (kubernetes.py). What the stand-in of the
other tests answers is compared with it, so that those hold where there is none."""
import base64
import contextlib
import json
import os
import re
import subprocess

import pytest
from apiserver import ApiServer
from conftest import running
from fleet import BUILD, SLOW, free_port, until, write
from kubernetes import ADMIN, WORKLOAD, Kubernetes, ask
from peers import TOP, peer
from scalers import KEY, manifest

SHOP = "shop"
PATCH = "application/json-patch+json"
ACCOUNT = "regent-scaler"  # of deploy/kubernetes/agent
# Of cert-manager, which is not there: anything of that kind will do.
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
    """Does what deploy/kubernetes/README.md says, as far as no pod has to run."""
    with open(os.path.join(TOP, "deploy/kubernetes/README.md"),
              encoding="utf-8") as file:
        commands = re.findall("^    ((?:regent pki|cat|kubectl) .*)$", file.read(),
                              re.M)
    os.symlink(os.path.join(TOP, "deploy"), os.path.join(folder, "deploy"))
    env = {**kube.env, "PATH": f"{BUILD}:{os.environ['PATH']}"}
    for command in commands:
        if " exec " in command:
            continue
        done = subprocess.run(command, shell=True, cwd=folder, env=env, text=True,
                              capture_output=True, timeout=120 * SLOW)
        assert done.returncode == 0 and "Warning" not in done.stderr, done


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Where README.md is followed."""
    return str(tmp_path_factory.mktemp("kubernetes"))


@pytest.fixture(scope="module")
def kube(folder):
    with contextlib.closing(Kubernetes(folder)) as it:
        it.kubectl("apply", "-f", "-", stdin=json.dumps(ISSUERS))
        it.kubectl("wait", "--for=condition=Established", "crd",
                   ISSUERS["metadata"]["name"])
        follow_readme(it, folder)
        yield it


class Scaler:
    """An agent that has the rights of its account, and no others, and a deployment with
    its name. It asks `server`, if that is another one."""

    def __init__(self, fleet, kube, folder, name, server=None):
        self.fleet, self.kube, self.folder = fleet, kube, folder
        self.place = (SHOP, "deployments", name)
        self.key, self.secret = f"{name}/{SHOP}/deployment/{name}", None
        self.renew(f"{name}-first")
        kube.make(self.place, 4)
        server = server or kube
        self.agent = fleet.agent(
            name, name, "--kubernetes", "--kubernetes-url", server.url,
            "--kubernetes-token-file", os.path.join(folder, "token"),
            "--kubernetes-ca-file", server.ca, hook=())
        fleet.ask_json("target", "put", self.key, "-", stdin=json.dumps(
            {"min": 0, "max": 100, "actuator": {"agent": self.agent.id}}))

    def renew(self, secret):
        """A token that ends with that secret, as a pod's ends with the pod. The one
        before ends."""
        self.kube.kubectl("-n", SHOP, "create", "secret", "generic", secret)
        self.token = self.kube.kubectl(
            "-n", SHOP, "create", "token", ACCOUNT, "--bound-object-kind", "Secret",
            "--bound-object-name", secret).strip()
        write(self.folder, "token", self.token + "\n")
        if self.secret is not None:
            self.kube.kubectl("-n", SHOP, "delete", "secret", self.secret)
        self.secret = secret

    def resize(self, size):
        self.fleet.ask_json("target", "set", self.key, str(size))

    def wait(self, size):
        until(lambda: self.kube.run(self.place) == size, 60, self.explain)

    def explain(self):
        return self.fleet.regent("explain", "target", self.key).out

    def metric(self, name):
        return self.fleet.leader().metric(
            f'regent_target_{name}_replicas{{target="{self.key}"}}')


@pytest.fixture(scope="module")
def scaler(kube, dev, tmp_path_factory):
    return Scaler(dev, kube, str(tmp_path_factory.mktemp("agent")), "a1")


def test_an_agent_scales_and_observes(kube, scaler):
    for size in (7, 0, 3):
        scaler.resize(size)
        scaler.wait(size)
    kube.run(scaler.place, ready=2)
    until(lambda: (scaler.metric("observed"), scaler.metric("ready")) == (3, 2),
          60, scaler.explain)


def test_a_token_is_exchanged(kube, scaler):
    old = scaler.token
    scaler.renew("second")
    until(lambda: ask(kube, "GET", "/api", token=old)[0] == 401, 60, "it ends")
    scaler.resize(5)
    scaler.wait(5)


def test_a_missing_right_is_named(kube, scaler):
    kube.kubectl("-n", SHOP, "patch", "role", ACCOUNT, "--type", "json", "--patch",
                 '[{"op": "replace", "path": "/rules/1/verbs", "value": ["get"]}]')
    scaler.resize(6)
    until(lambda: "the RBAC rule {apiGroups: [apps], resources: "
          "[deployments/scale], verbs: [patch]}" in scaler.explain(), 60,
          scaler.explain)
    kube.kubectl("-n", SHOP, "apply", "-f",
                 os.path.join(TOP, "deploy/kubernetes/agent/role.yaml"))
    scaler.wait(6)


class Between(ApiServer):
    """Hands on what it is asked."""

    def __init__(self, kube, folder):
        self.kube, self.refused = kube, []
        super().__init__(folder, ADMIN)

    def judge(self, verb, path, headers, body):
        if verb == "patch" and "dryRun" not in path and self.meanwhile:
            self.meanwhile()
            self.meanwhile = None
        status, said = ask(
            self.kube, verb.upper(), path, json.loads(body or "null"),
            headers["authorization"].removeprefix("Bearer "),
            headers["content-type"] or PATCH)
        if status != 200:
            self.refused.append(status)
        return status, said


def test_who_scales_in_between_is_seen(kube, dev, tmp_path):
    with contextlib.closing(Between(kube, str(tmp_path))) as server:
        scaler = Scaler(dev, kube, str(tmp_path), "a2", server)
        server.meanwhile = lambda: kube.kubectl(
            "-n", SHOP, "scale", "deployment", "a2", "--replicas", "12")
        scaler.resize(2)
        scaler.wait(2)
        assert server.refused == [422]
        scaler.agent.stop()


def test_the_stand_in_answers_as_it_does(kube, scaler, tmp_path):
    """All that an agent asks, and what may go wrong."""
    def patch(before, after):
        return [{"op": "test", "path": "/spec/replicas", "value": before},
                {"op": "add", "path": "/spec/replicas", "value": after}]
    place = (SHOP, "deployments", "compared")
    web, none = WORKLOAD.format(*place), WORKLOAD.format(*place[:2], "none")
    questions = [
        ("GET", web), ("GET", web + "/scale"),
        ("PATCH", web + "/scale?dryRun=All", patch(4, 5)),
        ("PATCH", web + "/scale", patch(5, 6)),
        ("PATCH", web + "/scale", patch(4, 0)),
        ("GET", web), ("GET", web + "/scale"),
        ("PATCH", web + "/scale", patch(0, 1)),
        ("PATCH", web + "/scale", patch(None, 4)),
        ("PATCH", web, patch(4, 5)), ("GET", none), ("GET", none + "/scale"),
        ("PATCH", none + "/scale", patch(4, 5))]

    def answers(server, token):
        for question in questions:
            status, said = ask(server, *question, token=token, form=PATCH)
            yield question, status, said["kind"], said.get("message") or \
                said["spec"].get("replicas")
    with contextlib.closing(ApiServer(str(tmp_path), scaler.token)) as server:
        for one in (kube, server):
            one.make(place, 4)
        server.rules = {("get", "deployments"), ("get", "deployments/scale"),
                        ("patch", "deployments/scale")}
        for token in (scaler.token, "another"):
            assert list(answers(server, token)) == list(answers(kube, token))


@pytest.fixture(scope="module")
def metrics(kube, folder):
    """A controller that the API server asks for external metrics."""
    port = free_port()
    here = {"spec": {"type": "ExternalName", "externalName": "localhost"}}
    kube.kubectl("-n", "regent", "patch", "service", "regent", "--patch",
                 json.dumps(here))
    service = manifest("apiservice")
    service["spec"]["service"]["port"] = port
    with open(os.path.join(folder, "authority/ca.pem"), "rb") as file:
        service["spec"]["caBundle"] = base64.b64encode(file.read()).decode()
    with running(1, "--pki-dir", os.path.join(folder, "member-1"),
                 "--http-address", f"0.0.0.0:{port}",
                 "--front-proxy", os.path.join(folder, "front-proxy.pem"),
                 "--front-proxy-name", "operator/front") as fleet:
        kube.kubectl("apply", "-f", "-", stdin=json.dumps(service))
        kube.kubectl("wait", "--for=condition=Available", "apiservice",
                     service["metadata"]["name"])
        yield fleet


def test_the_autoscaler_follows(kube, metrics):
    place = (SHOP, "deployments", "checkout")
    program, port = peer("hpa"), free_port()
    kube.make(place, 1)
    kube.kubectl("apply", "-f", os.path.join(TOP, "deploy/kubernetes-hpa/hpa.yaml"))
    metrics.ask_json("target", "put", KEY, "-", stdin="min: 0\nmax: 100\n")

    def said():
        return kube.kubectl("-n", SHOP, "describe", "hpa", "checkout")
    with contextlib.ExitStack() as stack:
        for words in (["kubectl", "proxy", f"--port={port}"],
                      [program, f"http://127.0.0.1:{port}"]):
            process = stack.enter_context(subprocess.Popen(
                words, env=kube.env, stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
        until(lambda: "no policy decision for" in said(), 60, said)
        metrics.ask_json("target", "set", KEY, "12")
        until(lambda: kube.run(place) == 12, 60, said)
