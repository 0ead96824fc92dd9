"""A real node with metrics-server, on which the Helm chart runs, and the trials' Deployments."""
import asyncio
import itertools
import json
import os
import tempfile
import threading
import time

from compose import APP_PORT, APPS, PROJECT
from cpu_surge.scenarios import REQUEST_MILLICORES
from harness import namespaces
from harness.docker_engine import IMAGE, DockerEngine
from harness.fleet import SOURCE, run_regent
from harness.kubernetes_nodes import MultiNodeCluster, import_regent_image, is_ready
from harness.open_loop import sleep_until
from surge.platforms import Platform
from surge.scalers import EXPLAIN_S, append_view, oracle
from surge.scenarios import RATE, REPLICAS_MAX, need

# Starts of pods must not take the CPU from those that run. With a higher weight, the pods would get
# nearly all of the benchmark's own weight, and other work on the machine could starve the kubelet.
PODS_CPU_WEIGHT = 24
# One controller and one scaling agent with small requests leave the node to the trials.
CHART_PODS = "controller", "agent", "nodeAgents"
VALUES = [
    "image.repository=localhost/regent,image.tag=this",
    "controller.replicas=1,agent.replicas=1",
    "nodeAgents.enabled=true,nodeAgents.cpuCounters=true",
    *(f"{each}.resources.requests.cpu={REQUEST_MILLICORES}m" for each in CHART_PODS),
]
# Debian's uWSGI finds its Python plugin through a link in /etc/alternatives.
MOUNTS = {"/apps": APPS, "/usr": "/usr", "/etc/alternatives": "/etc/alternatives"}
COMMAND = [
    "uwsgi_python3",
    "--no-site",
    "--disable-logging",
    "--die-on-term",
    "--ignore-write-errors",
    "--disable-write-exception",
    f"--http-socket=:{APP_PORT}",
    "--wsgi-file=/apps/computing_app.py",
]
DEPLOYMENTS = f"/apis/apps/v1/namespaces/{PROJECT}/deployments"
CLOSE_S = 30  # The pods of a trial are gone this long after its end.
WARMING_PODS = 9  # This room is kept for the trials whose event has not begun.
FLOOD_BATCH_S = 0.05
SURGE_REASON = "in a surge"


def pod_template(name, limit, environment):
    volumes = {f"v{i}": path for i, path in enumerate(MOUNTS)}
    container = {
        "name": "app",
        "image": IMAGE,
        "command": COMMAND,
        "env": [{"name": key, "value": str(value)} for key, value in environment.items()],
        "resources": {
            "requests": {"cpu": f"{REQUEST_MILLICORES}m"},
            "limits": {"cpu": f"{limit * REQUEST_MILLICORES}m"},
        },
        # The probe's call waits until the application has loaded.
        "startupProbe": {
            "httpGet": {"port": APP_PORT},
            "periodSeconds": 1,
            "timeoutSeconds": 60,
            "failureThreshold": 60,
        },
        "lifecycle": {"preStop": {"sleep": {"seconds": 5}}},
        "volumeMounts": [
            {"name": volume, "mountPath": path, "readOnly": True}
            for volume, path in (volumes | {"created": "/created"}).items()
        ],
    }
    spec = {
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 7,
        "containers": [container],
        # Only the container has the small limit. The sandbox would take 3 s to start under it.
        "resources": {"limits": {"cpu": "1"}},
        "volumes": [
            {"name": "created", "emptyDir": {}},
            *({"name": each, "hostPath": {"path": MOUNTS[path]}} for each, path in volumes.items()),
        ],
    }
    return {"metadata": {"labels": {"app": name}}, "spec": spec}


class Pods:
    """The state of a trial's Deployment. The client calls the ready pods in turn."""

    def __init__(self, trial):
        self.trial, self.scaler_path = trial, None
        self.addresses, self.turns = {}, itertools.count()  # of the ready pods
        self.created, self.ready, self.has_lacked_room = {}, {}, False  # times, by pod
        self.surges = 0  # The scale-outs whose reason names a surge.


class Chart(Platform):
    """Follows the size and the pods of each trial that runs."""

    def __init__(self, testbed):
        super().__init__(testbed)
        logs = testbed.logs
        DockerEngine(logs).start("--iptables=false")
        import_regent_image(image := "localhost/regent:this")
        self.cluster = cluster = MultiNodeCluster(tempfile.mkdtemp(), logs, [image], 1).start()
        next(namespaces.CGROUPS.glob("*/node-1/cpu.shares")).write_text(str(1024 * PODS_CPU_WEIGHT))
        cluster.start_metrics_server()
        cluster.add_volume("controller")
        cluster.namespace(PROJECT)
        install = f"install regent {SOURCE}/deploy/helm/regent -n regent --create-namespace --wait"
        cluster.helm(*install.split(), "--set", ",".join(VALUES))
        socket = cluster.link_admin_socket()
        testbed.run_regent = lambda *args: run_regent(*args, "--socket", socket)
        self.pods_max = os.cpu_count() * 1000 // REQUEST_MILLICORES - len(CHART_PODS)
        self.pods = {}  # by the name of the trial
        self.follow(DEPLOYMENTS, self.on_deployment)
        self.follow(f"/api/v1/namespaces/{PROJECT}/pods", self.on_pod)

    def follow(self, path, on_change):
        def watch():
            while True:
                for event, manifest in self.cluster.watch(path):
                    if event != "ERROR":
                        on_change(event, manifest)

        threading.Thread(target=watch, daemon=True).start()

    def on_deployment(self, _, deployment):
        if pods := self.pods.get(deployment["metadata"]["name"]):
            pods.trial.note_order(deployment["spec"]["replicas"], pods.trial.twin.scaler)

    def on_pod(self, event, pod):
        name = pod["metadata"]["name"]
        if pods := self.pods.get(pod["metadata"]["labels"]["app"]):
            pods.created.setdefault(name, time.time())
            if any(c.get("reason") == "Unschedulable" for c in pod["status"].get("conditions", ())):
                pods.has_lacked_room = True
            if event != "DELETED" and is_ready(pod):
                pods.ready.setdefault(name, time.time())
                pods.addresses[name] = pod["status"]["podIP"]
            else:
                pods.addresses.pop(name, None)

    def address(self, trial):
        pods = self.pods[trial.name]
        addresses = list(pods.addresses.values()) or ["127.0.0.1"]  # That one refuses calls.
        return addresses[next(pods.turns) % len(addresses)], APP_PORT

    def earliest_begin(self, trial, at):
        def needed_room(begin):
            others = [each for each in self.trials if each.begin < begin < free_at(each)]
            return trial.twin.room + sum(each.twin.room for each in others)

        def free_at(other):
            return other.begin + other.twin.event_s + CLOSE_S

        while needed_room(at) > self.pods_max - WARMING_PODS:
            at += trial.twin.slot_s
        return at

    def create(self, trial, replicas):
        twin, name = trial.twin, trial.name
        self.pods[name] = pods = Pods(trial)
        # Kubernetes takes about half a second more than the application to start a pod.
        startup = {"BEGIN": trial.begin, "STARTUP_S": twin.startup_s - 0.5}
        trial.environment = startup | twin.environment
        template = pod_template(name, twin.limit, trial.environment)
        path = self.cluster.deployment(PROJECT, name, replicas, template=template)
        self.cluster.wait_ready_replicas(path, replicas)
        if twin.scaler == "hpa":
            limits = {"minReplicas": need(1), "maxReplicas": REPLICAS_MAX}
            pods.scaler_path = self.cluster.hpa(PROJECT, name, **limits)
        elif twin.scaler == "regent":
            pods.scaler_path = self.cluster.create(
                {
                    "apiVersion": "regent.example/v1alpha1",
                    "kind": "ScalingTarget",
                    "metadata": {"namespace": PROJECT, "name": name},
                    "spec": {
                        "scaleTargetRef": {"name": name},
                        "min": need(1),
                        "max": REPLICAS_MAX,
                        "metrics": [{"resource": "cpu", "utilization": 70}],
                    },
                }
            )

    async def autoscale(self, trial):
        """Plays the oracle, or saves Regent's explanation or the HPA's status."""
        if trial.twin.scaler == "oracle":
            await oracle(trial)
        await sleep_until(trial.begin - EXPLAIN_S / 2)
        while path := self.pods[trial.name].scaler_path:
            if trial.twin.scaler == "regent":
                text = await self.testbed.regent("explain", "target", self.key(trial), "--json")
                view = json.loads(text)
            else:
                view = (await asyncio.to_thread(self.cluster.get, path))["status"]
            append_view(trial, "views.jsonl", view)
            await asyncio.sleep(EXPLAIN_S)

    async def play_event(self, trial):
        twin = trial.twin
        await sleep_until(trial.begin)
        if twin.update:
            template = pod_template(trial.name, twin.limit, trial.environment | twin.update)
            path, patch = f"{DEPLOYMENTS}/{trial.name}", {"spec": {"template": template}}
            await asyncio.to_thread(self.cluster.patch, path, patch)
        for batch in range(round(twin.event_s / FLOOD_BATCH_S) if twin.flood else 0):
            if twin.is_active(second := batch * FLOOD_BATCH_S):
                await sleep_until(trial.begin + second)
                for _ in range(round(twin.flood * RATE * FLOOD_BATCH_S)):
                    trial.send(0, lambda _: None)
        await sleep_until(trial.begin + twin.event_s)
        assert not self.pods[trial.name].has_lacked_room, "the node had no room for a pod"

    async def read_decisions(self, trial):
        self.pods[trial.name].surges = sum(
            SURGE_REASON in each["reason"] and each["desired"] > each["before"]
            for each in await self.save_decisions(trial)
        )
        self.cluster.save_pod_logs("regent")

    def scale(self, name, replicas):
        self.cluster.patch(f"{DEPLOYMENTS}/{name}", {"spec": {"replicas": replicas}})

    def close(self, trial):
        """Removes the pods one at a time, so as not to delay other trials."""
        if path := self.pods.pop(trial.name).scaler_path:
            self.cluster.delete(path)
        for replicas in reversed(range(trial.orders[-1].replicas)):
            self.scale(trial.name, replicas)
            time.sleep(1)
