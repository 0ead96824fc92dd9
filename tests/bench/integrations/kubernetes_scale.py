"""Measures one agent that scales many Deployments on a real API server.

Usage: kubernetes_scale.py [WORKLOADS]

Each Deployment has a ScalingTarget, and one ready pod at twice its CPU target, so that
scaling it needs the whole path from the metrics API to /scale. No controller manager runs.
Prints `NAME VALUE` lines.
"""
import concurrent.futures
import os
import re
import sys
import tempfile
import time

from harness.api_client import timestamp
from harness.control_plane import ControlPlane
from harness.fleet import SOURCE, Fleet

PER_NAMESPACE = 100
IDLE_S = 60
SETTLED_S = 20
SCALE_TIMEOUT_S = 600
SPEC = {"min": 1, "max": 2, "metrics": [{"resource": "cpu", "utilization": 50}]}


def create_namespace(plane, count):
    """Creates `count` workloads in a new namespace."""
    namespace, names = plane.namespace(), [f"app-{i}" for i in range(count)]
    for name in names:
        path = plane.deployment(namespace, name, 1)
        deployment = plane.patch(
            f"{path}/status",
            {
                "status": {
                    "replicas": 1,
                    "readyReplicas": 1,
                    "updatedReplicas": 1,
                    "observedGeneration": 1,
                }
            },
        )
        pod = plane.create(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "metadata": {"namespace": namespace, "name": name, "labels": {"app": name}},
                "spec": {**deployment["spec"]["template"]["spec"], "schedulerName": "none"},
            }
        )
        plane.patch(
            f"{pod}/status",
            {
                "status": {
                    "phase": "Running",
                    "startTime": timestamp(3600),
                    "conditions": [
                        {"type": "Ready", "status": "True", "lastTransitionTime": timestamp(3000)}
                    ],
                }
            },
        )
        plane.create(
            {
                "apiVersion": "regent.example/v1alpha1",
                "kind": "ScalingTarget",
                "metadata": {"namespace": namespace, "name": name},
                "spec": {"scaleTargetRef": {"name": name}, **SPEC},
            }
        )
    plane.set_metrics(namespace, cpu=dict.fromkeys(names, 1))


def count_requests_by_flow_schema(plane, namespace):
    """Makes the server count the agent's requests, and those for metrics separately."""
    subjects = [
        {"kind": "ServiceAccount", "serviceAccount": {"namespace": namespace, "name": "agent"}}
    ]
    for precedence, name, group in (10, "agent-metrics", "metrics.k8s.io"), (11, "agent", "*"):
        plane.create(
            {
                "apiVersion": "flowcontrol.apiserver.k8s.io/v1",
                "kind": "FlowSchema",
                "metadata": {"name": name},
                "spec": {
                    "priorityLevelConfiguration": {"name": "workload-low"},
                    "matchingPrecedence": precedence,
                    "rules": [
                        {
                            "subjects": subjects,
                            "resourceRules": [
                                {
                                    "verbs": ["*"],
                                    "apiGroups": [group],
                                    "resources": ["*"],
                                    "namespaces": ["*"],
                                    "clusterScope": True,
                                }
                            ],
                            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]
                            if group == "*"
                            else [],
                        }
                    ],
                },
            }
        )


def read_proc(process, name):
    with open(f"/proc/{process.process.pid}/{name}", encoding="ascii") as file:
        return file.read()


def read_counters(plane, processes):
    text = plane.get("/metrics")
    counters = {
        name: float(
            re.search(
                rf'flowcontrol_dispatched_requests_total{{flow_schema="{schema}".* (\S+)', text
            )[1]
        )
        for name, schema in (("requests", "agent"), ("metrics_requests", "agent-metrics"))
    }
    for name, process in processes.items():
        ticks = sum(map(int, read_proc(process, "stat").split()[13:15]))
        counters[f"{name}_cpu"] = ticks / os.sysconf("SC_CLK_TCK")
    return counters


def wait_scaled(plane, count):
    """Returns the number of scaled Deployments, once that is `count` or the time is up."""
    end = time.monotonic() + SCALE_TIMEOUT_S
    while True:
        items = plane.get("/apis/apps/v1/deployments?resourceVersion=0")["items"]
        scaled = sum(item["spec"]["replicas"] == 2 for item in items)
        if scaled == count or time.monotonic() > end:
            return scaled, items
        print(f"{scaled} of {count} are scaled", file=sys.stderr)
        time.sleep(10)


def mark_ready(plane, deployment):
    path = "/apis/apps/v1/namespaces/{namespace}/deployments/{name}".format(
        **deployment["metadata"]
    )
    plane.patch(
        f"{path}/status",
        {
            "status": {
                "replicas": 2,
                "readyReplicas": 2,
                "updatedReplicas": 2,
                "observedGeneration": 2,
            }
        },
    )


def wait_settled(plane):
    """Waits for the backlog of status writes and Events, or until the time is up."""
    end = time.monotonic() + SCALE_TIMEOUT_S
    while time.monotonic() < end:
        before = read_counters(plane, {})["requests"]
        time.sleep(SETTLED_S)
        requests = read_counters(plane, {})["requests"] - before
        if requests <= SETTLED_S:
            return
        print(f"{requests:.0f} requests in {SETTLED_S} s", file=sys.stderr)


def measure(plane, fleet, pool, count):
    sizes = [min(PER_NAMESPACE, count - i) for i in range(0, count, PER_NAMESPACE)]
    plane.kubectl("create", "-f", f"{SOURCE}/deploy/helm/regent/files/crds.yaml")
    plane.kubectl("wait", "--for=condition=Established", "crd", "--all")
    list(pool.map(lambda size: create_namespace(plane, size), sizes))
    namespace = plane.namespace()
    token, _ = plane.service_account(
        namespace, [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
    )
    count_requests_by_flow_schema(plane, namespace)
    processes = {
        "controller": fleet.start().any(),
        "agent": fleet.agent(
            "scaler",
            "eu",
            *plane.agent_flags(token),
            "--kubernetes-resources",
            "--observe-interval",
            "5s",
            hook=(),
        ),
    }
    start = time.monotonic()
    scaled, deployments = wait_scaled(plane, count)
    yield "scaled", scaled
    yield "scale_s", time.monotonic() - start
    list(pool.map(lambda deployment: mark_ready(plane, deployment), deployments))
    wait_settled(plane)
    yield "settled_s", time.monotonic() - start
    before = read_counters(plane, processes)
    time.sleep(IDLE_S)
    for name, value in read_counters(plane, processes).items():
        yield f"idle_{name}", (value - before[name]) / IDLE_S
    for name, process in processes.items():
        yield f"{name}_peak", int(
            re.search(r"VmHWM:\s+(\d+)", read_proc(process, "status"))[1]
        ) / 1024
    print(fleet.regent("status").out[:1500], file=sys.stderr)


def main(count="2000"):
    with tempfile.TemporaryDirectory(
        prefix="regent-kubernetes-"
    ) as folder, concurrent.futures.ThreadPoolExecutor(4) as pool:
        plane = ControlPlane(folder)
        fleet = Fleet(1, "--resource-agents", "eu/scaler", "--db-max-size", "1GiB", validity="1d")
        try:
            for name, value in measure(plane.start(controllers=""), fleet, pool, int(count)):
                print(name, round(value, 3), flush=True)
        except BaseException:
            print(fleet.logs(), file=sys.stderr)
            raise
        finally:
            plane.close()
            fleet.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
