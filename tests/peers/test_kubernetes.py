"""The agent sets and observes workloads of Kubernetes by itself. The API server is a
stand-in (apiserver.py)."""
import json
import os

import pytest
from apiserver import ApiServer
from fleet import OK, until, write

KEY = "{}/shop/deployment/web"
WEB = ("shop", "deployments", "web")


class Cluster:
    """A stand-in and an agent that it obeys, in a region of their own."""

    def __init__(self, fleet, folder, region, size, rules=None):
        self.fleet, self.folder, self.key = fleet, folder, KEY.format(region)
        write(folder, "token", "first\n")
        self.server = ApiServer(folder, "first")
        self.server.sizes[WEB], self.server.rules = size, rules
        self.agent = fleet.agent(
            f"{region}-1", region, "--kubernetes",
            "--kubernetes-url", self.server.url,
            "--kubernetes-token-file", os.path.join(folder, "token"),
            "--kubernetes-ca-file", self.server.ca,
            "--observe-interval", "500", hook=())

    def put(self, **spec):
        self.fleet.ask_json("target", "put", self.key, "-", stdin=json.dumps(
            {"min": 0, "max": 100, "actuator": {"agent": self.agent.id}, **spec}))

    def resize(self, size):
        self.fleet.ask_json("target", "set", self.key, str(size))

    def size(self):
        return self.server.sizes[WEB]

    def wait(self, size):
        until(lambda: self.size() == size, 30, f"{size} replicas are wanted")

    def observed(self):
        return self.fleet.leader().metric(
            f'regent_target_observed_replicas{{target="{self.key}"}}')

    def explain(self):
        answer = self.fleet.regent("explain", "target", self.key)
        return answer.out if answer.code == OK else ""


@pytest.fixture
def make(dev, tmp_path):
    made = []

    def one(*words, **others):
        made.append(Cluster(dev, str(tmp_path), *words, **others))
        return made[-1]
    yield one
    for cluster in made:
        cluster.server.close()
        cluster.agent.stop()


def test_a_deployment_is_set_and_observed(make):
    cluster = make("k1", 4)
    cluster.put(replicas=4)
    for size in (7, 0, 3):
        cluster.resize(size)
        cluster.wait(size)
    until(lambda: cluster.observed() == 3, 40, "3 are observed")


def test_what_scales_in_between_is_seen(make):
    cluster = make("k2", 4)
    cluster.put(replicas=4)

    def somebody():
        cluster.server.sizes[WEB] = 12
    cluster.server.meanwhile = somebody
    cluster.resize(5)
    cluster.wait(5)
    for size, status in ((6, 409), (7, 503)):
        cluster.server.faults = [status]
        cluster.resize(size)
        cluster.wait(size)
        assert not cluster.server.faults
    assert "cannot scale target" not in cluster.agent.text()


def test_a_missing_right_is_named(make):
    cluster = make("k3", 4, rules={("get", "deployments"),
                                   ("get", "deployments/scale")})
    cluster.put(replicas=4)
    rule = ("the RBAC rule {apiGroups: [apps], resources: "
            "[deployments/scale], verbs: [patch]}")
    until(lambda: rule in cluster.agent.text(), 30, cluster.agent.text)
    cluster.resize(6)
    until(lambda: rule in cluster.explain(), 30, cluster.explain)
    assert cluster.size() == 4
    cluster.server.rules = None
    cluster.wait(6)


def test_a_token_is_exchanged(make):
    cluster = make("k4", 4)
    cluster.put(replicas=4)
    cluster.resize(5)
    cluster.wait(5)
    write(cluster.folder, "token", "second\n")
    cluster.server.token = "second"
    cluster.resize(6)
    cluster.wait(6)


def test_an_observer_in_vain_is_told_once(make):
    cluster = make("k5", 4, rules={("get", "deployments/scale"),
                                   ("patch", "deployments/scale")})
    cluster.put(replicas=4)
    until(lambda: cluster.server.asked.count(("get", "deployments", False)) > 3,
          30, "it is tried again")
    assert cluster.agent.text().count("cannot observe replicas") == 1
    cluster.server.rules = None
    until(lambda: "observation succeeds again" in cluster.agent.text(), 30,
          cluster.agent.text)
