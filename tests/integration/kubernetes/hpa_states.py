"""Random workloads, pod states and metrics, on which Regent is compared with the HPA."""
import random

from harness.api_client import timestamp

HOUR = 3600
# {name: (phase, Ready condition, age of the pod, age of the condition)}. A time in the future
# keeps a pod within the CPU initialization period, however slowly the test runs.
POD_STATES = {
    "ready": ("Running", "True", HOUR, HOUR - 10),
    "terminating": ("Running", "True", HOUR, HOUR - 10),
    "pending": ("Pending", None, None, None),
    "failed": ("Failed", "False", HOUR, 600),
    "succeeded": ("Succeeded", "False", HOUR, 600),
    "never-ready": ("Running", "False", HOUR, HOUR - 10),
    "once-ready": ("Running", "False", HOUR, 600),
    "node-lost": ("Running", "Unknown", HOUR, HOUR - 10),
    "no-condition": ("Running", None, HOUR, None),
    "starting": ("Running", "False", -HOUR, -2 * HOUR),
    "just-ready": ("Running", "True", -HOUR, -HOUR),
    "young": ("Running", "True", -HOUR, 600),
}
NO_LIMITS = {
    direction: {
        "stabilizationWindowSeconds": 0,
        "policies": [{"type": "Pods", "value": 1000, "periodSeconds": 1}],
    }
    for direction in ("scaleUp", "scaleDown")
}


def container(name, **requests):
    return {"name": name, "image": "app", "resources": {"requests": requests}}


def create_pod(plane, namespace, app, name, state="ready", address="127.0.0.1", **spec):
    """Creates a pod that neither the scheduler nor the kubelet stand-in touches."""
    path = plane.create(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"namespace": namespace, "name": name, "labels": {"app": app}},
            "spec": {
                "schedulerName": "none",
                "nodeName": "node-1",
                "containers": [container("app", cpu="1", memory="1Gi")],
                **spec,
            },
        }
    )
    phase, ready, age, ready_age = POD_STATES[state]
    if phase != "Pending":
        plane.patch(
            f"{path}/status",
            {
                "status": {
                    "phase": phase,
                    "startTime": timestamp(age),
                    "podIP": address,
                    "conditions": [
                        {
                            "type": "Ready",
                            "status": ready,
                            "lastTransitionTime": timestamp(ready_age),
                        }
                    ]
                    if ready
                    else [],
                }
            },
        )
    if state == "terminating":
        plane.delete(path)
    return path


class State:
    """One Deployment with its pods, their metrics and the spec of its HPA."""

    def __init__(self, seed):
        self.name, self.random = f"w{seed}", random.Random(seed)
        pick = self.random.choice
        self.load = pick([0.05, 0.3, 0.6, 0.9, 1, 1.1, 1.3, 2, 4])  # Relative to the targets.
        self.usage, self.custom, self.external, self.pods = {}, {}, {}, {}
        self.shape = pick(["plain", "plain", "two", "sidecar", "pod-level"])
        unhealthy = pick([0, 0.3, 0.6])
        for i in range(self.random.randint(1, 7)):
            self.add_pod(
                f"{self.name}-{i}", pick(list(POD_STATES)) if self.chance(unhealthy) else "ready"
            )
        active = [
            state
            for state, _ in self.pods.values()
            if state not in ("terminating", "failed", "succeeded")
        ]
        self.status = {
            "replicas": len(active),
            "readyReplicas": sum(POD_STATES[state][1] == "True" for state in active),
        }
        self.replicas = max(len(active) + pick([0, 0, 0, 0, -1, 2]), 1)
        kinds = ["cpu", "cpu", "cpu", "memory", "container", "pods", "object", "external"]
        self.metrics = [
            self.metric(kind)
            for kind in sorted(set(self.random.sample(kinds, pick([1, 1, 1, 2, 3]))))
        ]

    def chance(self, probability):
        return self.random.random() < probability

    def amount(self, target):
        return round(target * self.load * self.random.uniform(0.7, 1.3))

    def add_pod(self, name, state):
        def requesting(name):
            return (
                container(name)
                if self.chance(0.015)
                else container(
                    name,
                    cpu=self.random.choice(["250m", "0.5", "333m", "1"]),
                    memory=self.random.choice(["256Mi", "500M", "1Gi"]),
                )
            )

        spec = {"containers": [requesting("app")]}
        if self.shape == "two":
            spec["containers"].append(requesting("proxy"))
        elif self.shape == "sidecar":
            spec["initContainers"] = [
                container("setup", cpu="4"),
                {**requesting("proxy"), "restartPolicy": "Always"},
            ]
        elif self.shape == "pod-level":
            spec["containers"].append(container("proxy"))
            spec["initContainers"] = [container("setup", memory="800Mi")]
            spec["resources"] = {"requests": {"cpu": "1200m"}}
        self.pods[name] = state, spec
        if not self.chance(0.12):
            self.usage[name] = {
                each: {"cpu": f"{self.amount(3e8)}n", "memory": f"{self.amount(3.5e5)}Ki"}
                for each in ["app", "proxy"][: 1 if self.shape == "plain" else 2]
            }
        if not self.chance(0.15):
            self.custom[f"pods/{name}/jobs"] = f"{self.amount(2500)}m"

    def metric(self, kind):
        if kind == "pods":
            return {
                "type": "Pods",
                "pods": {
                    "metric": {"name": "jobs"},
                    "target": {"type": "AverageValue", "averageValue": "2500m"},
                },
            }
        if kind in ("object", "external"):
            return self.single_value(kind)
        resource = self.random.choice(["cpu", "memory"]) if kind == "container" else kind
        source = {
            "name": resource,
            "target": {
                "type": "AverageValue",
                "averageValue": "400m" if resource == "cpu" else "450Mi",
            }
            if self.chance(0.25)
            else {
                "type": "Utilization",
                "averageUtilization": self.random.choice([30, 50, 60, 70, 150]),
            },
        }
        if kind != "container":
            return {"type": "Resource", "resource": source}
        return {
            "type": "ContainerResource",
            "containerResource": {
                **source,
                "container": self.random.choice(["app", "app", "proxy"]),
            },
        }

    def single_value(self, kind):
        # Without a ready pod, the HPA answers a Value target with zero and Regent keeps the size.
        target = (
            {"type": "Value", "value": str(100 * self.replicas)}
            if self.chance(0.5) and self.status["readyReplicas"]
            else {"type": "AverageValue", "averageValue": "100"}
        )
        halves = [] if self.chance(0.1) else [self.amount(50 * self.replicas) for _ in range(2)]
        if kind == "external":
            self.external[f"backlog?queue={self.name}"] = halves
            return {
                "type": "External",
                "external": {
                    "target": target,
                    "metric": {
                        "name": "Backlog",
                        "selector": {"matchLabels": {"queue": self.name}},
                    },
                },
            }
        version, described, path = self.random.choice(
            [
                ("v1", "Service", "services/front"),
                ("v1", "Namespace", "metrics"),
                ("networking.k8s.io/v1", "Ingress", "ingresses.networking.k8s.io/front"),
            ]
        )
        self.custom[f"{path}/hits-{self.name}"] = sum(halves) if halves else None
        return {
            "type": "Object",
            "object": {
                "target": target,
                "metric": {"name": f"hits-{self.name}"},
                "describedObject": {"apiVersion": version, "kind": described, "name": "front"},
            },
        }

    def create(self, plane, namespace):
        """Creates everything but the HPA, and returns the path of the Deployment."""
        for name, (state, spec) in self.pods.items():
            create_pod(plane, namespace, self.name, name, state, **spec)
        plane.set_metrics(namespace, usage=self.usage, custom=self.custom, external=self.external)
        path = plane.deployment(namespace, self.name, self.replicas)
        plane.patch(f"{path}/status", {"status": self.status})
        return path
