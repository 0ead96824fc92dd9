"""A workload moves from KEDA to Regent and back, with KEDA as the source of its metric.

Everything but the kubelet is real: the API server, the HPA controller, Redis, and KEDA's
operator and metrics server, which `contrib/peers keda_operator` builds.
"""
import os
import pathlib
import re
import shlex

import pytest
import yaml
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, SOURCE, Process, free_port, program, wait_until
from harness.peers import installed, peer

CONTROLLERS = "deployment,replicaset,horizontalpodautoscaling"
MANAGER_FLAGS = ["--horizontal-pod-autoscaler-sync-period=1s"]
REGENT = program("regent")
EXTERNAL = "external.metrics.k8s.io"
AT_ONCE = {
    "stabilizationWindowSeconds": 0,
    "policies": [{"type": "Pods", "value": 100, "periodSeconds": 1}],
}


@pytest.fixture(scope="module", autouse=True)
def programs():
    """Skips the tests before a control plane is started for them."""
    return peer("keda_operator"), installed("redis-server")


class Keda:
    """Redis, and KEDA as the cluster's external metrics API."""

    def __init__(self, plane, folder, redis):
        self.plane = plane
        self.redis_port, grpc, https = free_port(), f"127.0.0.1:{free_port()}", free_port()
        plane.kubectl(
            "create",
            "-f",
            f"{folder}/crds",
            "-f",
            "-",
            stdin=plane.run(REGENT, "cluster", "crds").stdout,
        )
        plane.kubectl("wait", "--for=condition=Established", "--timeout=2m", "crd", "--all")
        certs = pathlib.Path(plane.file("keda"))
        certs.mkdir()
        for name, source in {"ca.crt": "crt", "tls.crt": "crt", "tls.key": "key"}.items():
            (certs / name).symlink_to(plane.file(f"server.{source}"))
        self.start(
            "redis", redis, "--bind", "127.0.0.1", "--port", str(self.redis_port), "--save", ""
        )
        self.operator = self.start(
            "operator",
            f"{folder}/operator",
            f"--cert-dir={certs}",
            "--metrics-bind-address=0",
            "--health-probe-bind-address=0",
            f"--metrics-service-bind-address={grpc}",
        )
        self.start(
            "adapter",
            f"{folder}/adapter",
            f"--cert-dir={certs}",
            "--port=0",
            "--bind-address=127.0.0.1",
            f"--secure-port={https}",
            f"--tls-cert-file={certs}/tls.crt",
            f"--tls-private-key-file={certs}/tls.key",
            f"--metrics-service-address={grpc}",
            *(
                f"--{use}-kubeconfig={plane.env['KUBECONFIG']}"
                for use in ("authentication", "authorization", "lister")
            ),
        )
        plane.patch(
            f"/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.{EXTERNAL}",
            {"spec": {"service": {"port": https}}},
        )

    def start(self, name, *argv):
        process = self.plane.processes[name] = Process(name, argv, self.plane.file(f"{name}.log"))
        process.env = {
            **self.plane.env,
            "WATCH_NAMESPACE": "",
            "KEDA_CLUSTER_OBJECT_NAMESPACE": "kube-system",
        }
        return process.start()

    def set_length(self, key, length):
        """Replaces a list in one step."""
        script = (
            "redis.call('del', KEYS[1]) "
            "for i = 1, ARGV[1] do redis.call('rpush', KEYS[1], i) end"
        )
        argv = [
            "redis-cli",
            "-e",
            "-p",
            str(self.redis_port),
            "eval",
            script,
            "1",
            key,
            str(length),
        ]
        wait_until(lambda: self.plane.run(*argv, check=False).returncode == 0, 60, "Redis")

    def own_steps(self, namespace):
        """Returns the log lines of the changes that the operator made without its HPA."""
        return re.findall(
            f'.*"Successfully .* ScaleTarget.*"{namespace}".*', self.operator.log_text()
        )

    def trigger(self, key, **metadata):
        return {
            "type": "redis",
            "name": key.lower(),
            "metadata": {"address": f"127.0.0.1:{self.redis_port}", "listName": key, **metadata},
        }


@pytest.fixture(scope="module")
def keda(programs, plane):
    return Keda(plane, *programs)


@pytest.fixture(scope="module")
def fleet(keda, plane):
    """The agent has the permissions that the Helm chart grants."""
    chart = plane.helm(
        "template",
        "regent",
        os.path.join(SOURCE, "deploy/helm/regent"),
        "-s",
        "templates/rbac.yaml",
    )
    token, _ = plane.service_account(
        plane.namespace(),
        [
            rule
            for role in yaml.safe_load_all(chart)
            if role["kind"] == "ClusterRole"
            and re.search(":(agent|bundles)$", role["metadata"]["name"])
            for rule in role["rules"]
        ],
    )
    with running_fleet(
        1,
        *FAST_ELECTION,
        "--scaling-interval",
        "1s",
        "--resource-agents",
        "default/kubernetes",
        validity="1d",
    ) as fleet:
        fleet.scaler = fleet.agent(
            "kubernetes", "default", *plane.agent_flags(token), "--kubernetes-resources", hook=()
        )
        yield fleet


class Worker:
    """A Deployment with a ScaledObject."""

    def __init__(self, plane, fleet, namespace, triggers, **advanced):
        self.plane, self.fleet, self.namespace = plane, fleet, namespace
        self.key = f"default/{namespace}/deployment/worker"
        self.deployment = plane.deployment(namespace, "worker", 0)
        self.scaled_object = plane.create(
            {
                "apiVersion": "keda.sh/v1alpha1",
                "kind": "ScaledObject",
                "metadata": {"namespace": namespace, "name": "jobs"},
                "spec": {
                    "scaleTargetRef": {"name": "worker"},
                    "pollingInterval": 1,
                    "cooldownPeriod": 1,
                    "maxReplicaCount": 9,
                    "triggers": triggers,
                    "advanced": {
                        **advanced,
                        "horizontalPodAutoscalerConfig": {
                            "behavior": {"scaleUp": AT_ONCE, "scaleDown": AT_ONCE}
                        },
                    },
                },
            }
        )

    def run_import(self):
        """Applies the import, and returns the command that it prints for the switch."""
        result = self.plane.run(REGENT, "import", "-n", self.namespace)
        self.plane.kubectl("apply", "-f", "-", stdin=result.stdout)
        return shlex.split(re.search("`(kubectl .*?)`", result.stderr)[1])

    def set_mode(self, mode):
        self.plane.patch(
            f"/apis/regent.example/v1alpha1/namespaces/{self.namespace}" "/scalingtargets/jobs",
            {"spec": {"mode": mode}},
        )

    def explain(self):
        return self.fleet.regent("explain", "target", self.key, "-v").out

    def wait(self, *texts):
        wait_until(lambda: all(map(self.explain().__contains__, texts)), 120, self.explain)

    def wait_size(self, size):
        wait_until(
            lambda: self.plane.replicas(self.deployment) == size,
            120,
            lambda: f"{size} replicas: {self.explain()}"
            f"{self.plane.get(self.scaled_object).get('status')}",
        )

    def writes(self):
        """Returns the generation, which each change of the size increments."""
        return self.plane.get(self.deployment)["metadata"]["generation"]

    def sizes_by_regent(self):
        return [
            int(size)
            for size in re.findall(
                rf'"scaled target" target={self.key} replicas=(\d+)', self.fleet.scaler.log_text()
            )
        ]

    def wait_scaled_by_regent(self, size):
        wait_until(lambda: self.sizes_by_regent()[-1:] == [size], 120, self.explain)
        self.wait_size(size)


def test_redis_list_from_import_through_enforcing_and_back(plane, keda, fleet, namespace):
    keda.set_length("Mail", 15)
    worker = Worker(plane, fleet, namespace, [keda.trigger("Mail", activationListLength="2")])
    worker.wait_size(3)
    switch = worker.run_import()
    worker.wait("mail is 15 with a target of 5 per replica", "3 desired, 3 requested")

    # With only the mode changed, KEDA still scales.
    worker.set_mode("enforce")
    worker.wait("Conflict: ScaledObject jobs", "autoscaling.keda.sh/paused=regent")
    keda.set_length("Mail", 20)
    worker.wait_size(4)

    # With only the annotation, nothing scales, and Regent says so.
    worker.set_mode("observe")
    wait_until(lambda: "Conflict" not in worker.explain(), 120, worker.explain)
    writes, steps = worker.writes(), keda.own_steps(namespace)
    plane.run(*switch)
    worker.wait("NoAutoscaler")
    keda.set_length("Mail", 30)
    worker.wait("mail is 30", "6 desired, 4 requested")
    assert worker.writes() == writes and worker.sizes_by_regent() == []
    assert plane.run(REGENT, "import", "-n", namespace).stdout == ""

    worker.set_mode("enforce")
    for length, size in [(30, 6), (2, 0), (3, 1)]:
        keda.set_length("Mail", length)
        worker.wait_scaled_by_regent(size)

    # A restarted operator serves the metric too, and leaves a size outside its bounds alone.
    keda.operator.kill()
    keda.operator.start()
    plane.patch(
        f"/apis/regent.example/v1alpha1/namespaces/{namespace}/scalingtargets/jobs",
        {"spec": {"max": 20}},
    )
    keda.set_length("Mail", 60)
    worker.wait_scaled_by_regent(12)
    assert (
        plane.get(f"/apis/autoscaling/v2/namespaces/{namespace}/horizontalpodautoscalers")["items"]
        == []
    )
    assert keda.own_steps(namespace) == steps

    plane.kubectl(
        "-n", namespace, "annotate", "scaledobject", "jobs", "autoscaling.keda.sh/paused-"
    )
    worker.wait("Conflict: ScaledObject jobs")
    worker.wait_size(9)
    keda.set_length("Mail", 0)
    worker.wait_size(0)
    wait_until(lambda: keda.own_steps(namespace) != steps, 60, "KEDA logs its step to 0")
    assert worker.sizes_by_regent()[-1] == 12


def test_formula_keeps_its_meaning(plane, keda, fleet, namespace):
    keda.set_length("new", 4)
    keda.set_length("retry", 1)
    worker = Worker(
        plane,
        fleet,
        namespace,
        [keda.trigger("new"), keda.trigger("retry")],
        scalingModifiers={"formula": "new + 4 * retry", "target": "2", "activationTarget": "5"},
    )
    worker.wait_size(4)
    plane.run(*worker.run_import())
    worker.set_mode("enforce")
    worker.wait("scaling to 4 replicas: ok")
    for key, length, size in [("retry", 2, 6), ("retry", 0, 0), ("new", 6, 3)]:
        keda.set_length(key, length)
        worker.wait_scaled_by_regent(size)

    writes = worker.writes()
    plane.processes["redis"].kill()
    worker.wait("formula from external.metrics.k8s.io is missing", "the policy returned no result")
    assert worker.writes() == writes
    plane.processes["redis"].start()
    worker.wait_scaled_by_regent(0)
