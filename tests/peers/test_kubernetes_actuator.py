"""Tests the agent's built-in Kubernetes actuator against fake_apiserver.py."""
import json
import os

import pytest
from fake_apiserver import ApiServer
from fleet import OK, wait_until, write

KEY = "{}/shop/deployment/web"
WEB = ("shop", "deployments", "web")


class Cluster:
    """A fake API server and an agent that uses it, in their own region."""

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
        self.fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(
            {"min": 0, "max": 100, "actuator": {"agent": self.agent.id}, **spec}))

    def resize(self, size):
        self.fleet.regent_json("target", "set", self.key, str(size))

    def size(self):
        return self.server.sizes[WEB]

    def wait(self, size):
        wait_until(lambda: self.size() == size, 30, f"the deployment has {size} replicas")

    def observed(self):
        return self.fleet.leader().metric(
            f'regent_target_observed_replicas{{target="{self.key}"}}')

    def explain(self):
        result = self.fleet.regent("explain", "target", self.key)
        return result.out if result.code == OK else ""


@pytest.fixture
def make_cluster(dev, tmp_path):
    clusters = []

    def create(*args, **kwargs):
        clusters.append(Cluster(dev, str(tmp_path), *args, **kwargs))
        return clusters[-1]
    yield create
    for cluster in clusters:
        cluster.server.close()
        cluster.agent.stop()


def test_deployment_is_scaled_and_observed(make_cluster):
    cluster = make_cluster("k1", 4)
    cluster.put(replicas=4)
    for size in (7, 0, 3):
        cluster.resize(size)
        cluster.wait(size)
    wait_until(lambda: cluster.observed() == 3, 40, "3 replicas are observed")


def test_conflicts_and_server_errors_are_retried(make_cluster):
    cluster = make_cluster("k2", 4)
    cluster.put(replicas=4)

    def scale_concurrently():
        cluster.server.sizes[WEB] = 12
    cluster.server.before_patch = scale_concurrently
    cluster.resize(5)
    cluster.wait(5)
    for size, status in ((6, 409), (7, 503)):
        cluster.server.faults = [status]
        cluster.resize(size)
        cluster.wait(size)
        assert not cluster.server.faults
    assert "cannot scale target" not in cluster.agent.log_text()


def test_missing_rbac_rule_is_named(make_cluster):
    cluster = make_cluster("k3", 4, rules={("get", "deployments"),
                                           ("get", "deployments/scale")})
    cluster.put(replicas=4)
    rule = ("the RBAC rule {apiGroups: [apps], resources: "
            "[deployments/scale], verbs: [patch]}")
    wait_until(lambda: rule in cluster.agent.log_text(), 30, cluster.agent.log_text)
    cluster.resize(6)
    wait_until(lambda: rule in cluster.explain(), 30, cluster.explain)
    assert cluster.size() == 4
    cluster.server.rules = None
    cluster.wait(6)


def test_agent_reloads_rotated_token(make_cluster):
    cluster = make_cluster("k4", 4)
    cluster.put(replicas=4)
    cluster.resize(5)
    cluster.wait(5)
    write(cluster.folder, "token", "second\n")
    cluster.server.token = "second"
    cluster.resize(6)
    cluster.wait(6)


def test_repeated_observe_failure_is_logged_once(make_cluster):
    cluster = make_cluster("k5", 4, rules={("get", "deployments/scale"),
                                           ("patch", "deployments/scale")})
    cluster.put(replicas=4)
    wait_until(lambda: cluster.server.requests.count(("get", "deployments", False)) > 3,
               30, "the observation is retried")
    assert cluster.agent.log_text().count("cannot observe replicas") == 1
    cluster.server.rules = None
    wait_until(lambda: "observation succeeds again" in cluster.agent.log_text(), 30,
               cluster.agent.log_text)
