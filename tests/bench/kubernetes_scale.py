"""Measures one agent that scales many Deployments on a real API server.

Usage: kubernetes_scale.py [WORKLOADS]

Each Deployment has one ready pod at twice its CPU target, so that scaling it needs the whole
path from the metrics API to /scale. No controller manager runs. Prints `NAME VALUE` lines.
"""
import concurrent.futures
import json
import os
import re
import sys
import tempfile
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "kubernetes"))

from api_client import timestamp  # noqa: E402
from control_plane import ControlPlane  # noqa: E402
from fleet import OK, Fleet, run_regent, write  # noqa: E402

PER_NAMESPACE = 100
IDLE_S = 60
SCALE_TIMEOUT_S = 600
SPEC = {"min": 1, "max": 2, "metrics": [{"resource": "cpu", "utilization": 50}],
        "actuator": {"agent": "scaler"}}


def create_namespace(plane, count):
    """Creates `count` workloads in a new namespace, and returns their keys."""
    namespace, names = plane.namespace(), [f"app-{i}" for i in range(count)]
    for name in names:
        path = plane.deployment(namespace, name, 1)
        deployment = plane.patch(f"{path}/status", {"status": {
            "replicas": 1, "readyReplicas": 1, "updatedReplicas": 1, "observedGeneration": 1}})
        pod = plane.create({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"namespace": namespace, "name": name, "labels": {"app": name}},
            "spec": {**deployment["spec"]["template"]["spec"], "schedulerName": "none"}})
        plane.patch(f"{pod}/status", {"status": {
            "phase": "Running", "startTime": timestamp(3600), "conditions": [
                {"type": "Ready", "status": "True", "lastTransitionTime": timestamp(3000)}]}})
    plane.set_metrics(namespace, cpu=dict.fromkeys(names, 1))
    return [f"eu/{namespace}/deployment/{name}" for name in names]


def count_requests_by_flow_schema(plane, namespace):
    """Makes the server count the agent's requests, and those for metrics separately."""
    subjects = [{"kind": "ServiceAccount",
                 "serviceAccount": {"namespace": namespace, "name": "agent"}}]
    for precedence, name, group in (10, "agent-metrics", "metrics.k8s.io"), (11, "agent", "*"):
        plane.create({
            "apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema",
            "metadata": {"name": name},
            "spec": {"priorityLevelConfiguration": {"name": "workload-low"},
                     "matchingPrecedence": precedence, "rules": [{
                         "subjects": subjects,
                         "resourceRules": [{"verbs": ["*"], "apiGroups": [group], "resources": ["*"],
                                            "namespaces": ["*"], "clusterScope": True}],
                         "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]
                         if group == "*" else []}]}})


def read_proc(process, name):
    with open(f"/proc/{process.process.pid}/{name}", encoding="ascii") as file:
        return file.read()


def read_counters(plane, processes):
    text = plane.get("/metrics")
    counters = {name: float(re.search(
        rf'flowcontrol_dispatched_requests_total{{flow_schema="{schema}".* (\S+)', text)[1])
        for name, schema in (("requests", "agent"), ("metrics_requests", "agent-metrics"))}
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
    path = "/apis/apps/v1/namespaces/{namespace}/deployments/{name}".format(**deployment["metadata"])
    plane.patch(f"{path}/status", {"status": {"replicas": 2, "readyReplicas": 2,
                                              "updatedReplicas": 2, "observedGeneration": 2}})


def measure(plane, fleet, pool, count):
    sizes = [min(PER_NAMESPACE, count - i) for i in range(0, count, PER_NAMESPACE)]
    keys = sum(pool.map(lambda size: create_namespace(plane, size), sizes), [])
    namespace = plane.namespace()
    token, _ = plane.service_account(
        namespace, [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}])
    count_requests_by_flow_schema(plane, namespace)
    processes = {"controller": fleet.start().any(),
                 "agent": fleet.agent("scaler", "eu", *plane.agent_flags(token),
                                      "--observe-interval", "5000", hook=())}
    manifest = write(fleet.home, "targets.json", json.dumps({"targets": dict.fromkeys(keys, SPEC)}))
    start = time.monotonic()
    result = run_regent("apply", "-f", manifest, "--socket", fleet.any().socket, seconds=900)
    assert result.code == OK, result
    yield "apply_s", time.monotonic() - start
    scaled, deployments = wait_scaled(plane, count)
    yield "scaled", scaled
    yield "scale_s", time.monotonic() - start
    list(pool.map(lambda deployment: mark_ready(plane, deployment), deployments))
    time.sleep(10)
    before = read_counters(plane, processes)
    time.sleep(IDLE_S)
    for name, value in read_counters(plane, processes).items():
        yield f"idle_{name}", (value - before[name]) / IDLE_S
    for name, process in processes.items():
        yield f"{name}_peak", int(re.search(r"VmHWM:\s+(\d+)", read_proc(process, "status"))[1]) / 1024
    print(fleet.regent("status").out[:1500], file=sys.stderr)


def main(count="2000"):
    with tempfile.TemporaryDirectory(prefix="regent-kubernetes-") as folder, \
            concurrent.futures.ThreadPoolExecutor(4) as pool:
        plane, fleet = ControlPlane(folder), Fleet(1, "--db-max-size", "1024", validity="1d")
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
