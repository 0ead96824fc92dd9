"""The testbed's CPU-bound Deployments, on a real kubelet."""
import itertools
import time

from compose import APP_PORT, APPS, PROJECT
from harness.docker_engine import IMAGE, PYTHON, PYTHON_HOME
from schedule import POD_CALL_CPU_S, POD_CORES
from workload import Size, Workload

REPLICAS_MIN, REPLICAS_MAX = 2, 16  # for Regent and for the HPA
MOUNTS = {"/usr": "/usr", PYTHON_HOME: PYTHON_HOME, "/apps": APPS}  # by path in the container
POD_SPEC = {
    "automountServiceAccountToken": False,
    # The server ignores SIGTERM, so it finishes its calls during this time.
    "terminationGracePeriodSeconds": 5,
    "volumes": [
        {"name": f"v{i}", "hostPath": {"path": path}} for i, path in enumerate(MOUNTS.values())
    ],
    "containers": [
        {
            "name": "app",
            "image": IMAGE,
            "command": [PYTHON, "-IS", "/apps/cpu_app.py", str(POD_CALL_CPU_S)],
            "resources": {"limits": {"cpu": str(POD_CORES)}},  # The request equals the limit.
            "startupProbe": {
                "tcpSocket": {"port": APP_PORT},
                "periodSeconds": 2,
                "failureThreshold": 60,
            },
            "volumeMounts": [
                {"name": f"v{i}", "mountPath": path, "readOnly": True}
                for i, path in enumerate(MOUNTS)
            ],
        }
    ],
}


def is_ready(pod):
    return any(status["ready"] for status in pod["status"].get("containerStatuses", ()))


class Deployment(Workload):
    """A Deployment. The client sends its calls to the ready pods in turn."""

    def __init__(self, name):
        super().__init__(name)
        self.addresses, self.turns = [], itertools.count()

    def address(self):
        addresses = self.addresses or ["127.0.0.1"]  # Without a ready pod, calls are refused.
        return addresses[next(self.turns) % len(addresses)], APP_PORT

    def observe(self, pods):
        self.addresses = [pod["status"]["podIP"] for pod in pods if is_ready(pod)]
        self.sizes.append(Size(time.time(), len(pods), len(self.addresses)))


class Namespace:
    """The Kubernetes namespace of the Deployments."""

    def __init__(self, cluster):
        self.cluster, self.workloads = cluster, []
        cluster.namespace(PROJECT)

    async def add(self, service, name, replicas):
        """Starts a service or its twin, and returns the workload."""
        template = {"metadata": {"labels": {"app": name}}, "spec": POD_SPEC}
        path = self.cluster.deployment(PROJECT, name, replicas, template=template)
        self.cluster.wait_ready_replicas(path, replicas)
        if name == service.twin:
            self.cluster.hpa(PROJECT, name, minReplicas=REPLICAS_MIN, maxReplicas=REPLICAS_MAX)
        self.workloads.append(Deployment(name))
        return self.workloads[-1]

    def observe(self):
        pods = self.cluster.get(f"/api/v1/namespaces/{PROJECT}/pods?resourceVersion=0")["items"]
        pods = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
        for workload in self.workloads:
            workload.observe([p for p in pods if p["metadata"]["labels"]["app"] == workload.name])
