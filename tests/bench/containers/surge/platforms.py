"""Runs the replicas of a trial, as containers of a Compose service or as pods of a Deployment."""
import asyncio
import ctypes
import json
import os
import select
import socket
import tempfile
import threading
import time

from autoscaler import REGION
from compose import APP_PORT, APPS, PROJECT, Database
from harness import fake_node
from harness.docker_engine import IMAGE
from harness.fleet import write
from harness.kubelet import NODE_ADDRESS, KubeletCluster
from harness.namespaces import run
from harness.open_loop import sleep_until
from harness.plugin_process import PluginProcess
from pods import is_ready
from schedule import WORKERS
from surge.faults import FAULTS
from surge.proxy import Proxy
from surge.scalers import SCALERS
from surge.scenarios import CALL_S, RATE, REPLICAS_MAX, SLO_S, STATS_PORT, need

DRAIN = "touch /dev/shm/draining"
# Without a health check, Regent takes a container for ready while it loads. Repeating one would
# cost more CPU time than the calls, so the first run waits for the start, and the second for the
# pre-stop hook, which fails it.
HEALTH_CHECK = {
    "test": "[ -e /tmp/check ] || exec flock /tmp/loading touch /tmp/check; "
    "echo $$$$ >/tmp/check; exec sleep infinity",
    "interval": "1s",
    "timeout": "24h",
    "retries": 1,
}
FAIL_HEALTH_CHECK = "read pid </tmp/check && kill $$pid || true"


def command(created):
    """Returns a replica's command. The platform makes the path `created` with the replica."""
    return ["sh", "/apps/start_uwsgi.sh", created, *map(str, (APP_PORT, STATS_PORT, WORKERS))]


def mounts(trial):
    # Debian's uWSGI finds its Python plugin through a link in /etc/alternatives.
    same = {path: path for path in ("/usr", "/etc/alternatives")}
    return {APPS: "/apps", trial.folder: "/trial", **same}


def relay_dns(pid, address):
    """Serves the name server of a container under the same address outside of it."""
    outer = socket.socket(type=socket.SOCK_DGRAM)
    outer.bind(address)
    with open(f"/proc/{pid}/ns/net", "rb") as namespace:  # Only this thread enters it.
        assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
    inner, clients = socket.socket(type=socket.SOCK_DGRAM), {}  # by the ID of the query
    while True:
        for ready in select.select([outer, inner], [], [])[0]:
            message, sender = ready.recvfrom(65536)
            if ready is outer:
                clients[message[:2]] = sender
                inner.sendto(message, address)
            elif client := clients.pop(message[:2], None):
                outer.sendto(message, client)


def project_arguments(trials):
    """Returns the arguments with which the Docker plugin may scale these trials."""
    return [f"--project={each.name}={os.path.abspath(each.folder)}/compose.yaml" for each in trials]


def agent_name(trial):
    return f"node-{trial.index + 1}"  # One agent may not scrape the proxies of all rounds.


class Platform:
    """The base of a platform, which adds create(), scale() and delete() for a trial's replicas."""

    KIND, REGION = "deployment", "default"

    def __init__(self, testbed):
        self.testbed, self.trials = testbed, []

    def add(self, trial):
        self.trials.append(trial)

    def key(self, trial):
        return f"{self.REGION}/{PROJECT}/{self.KIND}/{trial.name}"

    def earliest_begin(self, _trial, at):
        """Returns the first time from `at` on at which the platform has room for a trial."""
        return at

    async def start(self, trial):
        write(trial.folder, "delay", "0")
        await asyncio.to_thread(self.create, trial, need(1))

    async def autoscale(self, trial):
        await SCALERS[trial.twin.scaler](trial)

    async def play_event(self, trial):
        await sleep_until(trial.begin - trial.warm_up_s / 2)
        write(trial.folder, "delay", str(1000 * trial.twin.startup_s - self.OVERHEAD_MS))
        await sleep_until(trial.begin)
        fault = FAULTS.get(trial.twin.fault)
        await (fault(trial) if fault else asyncio.sleep(trial.twin.event_s))

    async def save_decisions(self, trial):
        flags = "--target", self.key(trial), "--limit=10000", "--json"
        text = await self.testbed.regent("decisions", *flags)
        write(trial.folder, "decisions.jsonl", text)
        return list(map(json.loads, text.splitlines()))

    async def read_decisions(self, trial):
        decisions = await self.save_decisions(trial)
        del trial.orders[1:]
        for each in decisions:
            trial.note_order(each["desired"], each["reason"], each["time"] / 1e9)


class BehindHAProxy(Platform):
    """Each trial has its own HAProxy. The controller and the agents run outside of the platform."""

    REGION = REGION

    def __init__(self, testbed):
        super().__init__(testbed)
        self.proxies, self.proposed_target = {}, {}  # The latter is that of `regent init`.

    def add(self, trial):
        super().add(trial)
        self.proxies[trial.name] = Proxy(trial)

    def address(self, trial):
        return "127.0.0.1", self.proxies[trial.name].port

    async def start(self, trial):
        twin = trial.twin
        if twin.fault in ("outage", "saturation"):
            trial.database = Database(round(twin.database_share * twin.load * RATE * CALL_S))
            trial.environment = await trial.database.start()
        await super().start(trial)
        await asyncio.to_thread(self.proxies[trial.name].start)

    async def apply_target(self, trial):
        """Applies the proposed target, with the changes that the tutorial asks for. Returns the
        kind and the key of each object."""
        target = self.proposed_target | {
            "mode": "enforce",
            "max": REPLICAS_MAX,
            "concurrency": WORKERS,
            "slo": {"p99_latency": f"{SLO_S}s"},
            "actuator": {"agent": agent_name(trial), **self.actuator(trial.name)},
        }
        objects = {"target": {self.key(trial): target}}
        if trial.twin.has_circuit:
            name = f"to-{trial.name}"
            objects["circuit"] = {f"{REGION}/{PROJECT}/circuit/{name}": {"service": name}}
        manifest = json.dumps({f"{kind}s": specs for kind, specs in objects.items()}, indent=2)
        await self.testbed.regent("apply", "-f", write(trial.folder, "manifest.json", manifest))
        return [(kind, key) for kind, specs in objects.items() for key in specs]

    def close(self, trial):
        if trial.twin.scaler == "regent":
            self.testbed.run_regent("target", "delete", self.key(trial))
        if process := self.proxies[trial.name].process:
            process.kill()
        self.delete(trial.name)


class Docker(BehindHAProxy):
    """One Compose project for each trial. The proxies run outside, and ask Docker's DNS."""

    KIND, NAME_SERVER, DOMAIN = "service", "127.0.0.11", ""
    OVERHEAD_MS = 1000  # The part of a start-up before the creation and after the delay.

    def __init__(self, testbed, engine):
        super().__init__(testbed)
        self.engine, self.idle_plugins = engine, []
        run("docker", "network", "create", PROJECT)
        run("docker", "run", "--detach", "--name=dns", f"--network={PROJECT}", IMAGE)
        arguments = engine.get("/containers/dns/json")["State"]["Pid"], (self.NAME_SERVER, 53)
        threading.Thread(target=relay_dns, args=arguments, daemon=True).start()

    def agent_flags(self):
        return []

    def actuator(self, name):
        return {"plugin": "docker", "resource": f"compose/{name}/{name}"}

    def create(self, trial, replicas):
        service = {
            "image": IMAGE,
            "command": command("/.dockerenv"),
            "scale": replicas,
            "environment": trial.environment,
            "volumes": [f"{source}:{target}:ro" for source, target in mounts(trial).items()],
            "pre_stop": [{"command": ["sh", "-c", f"{DRAIN}; {FAIL_HEALTH_CHECK}"]}],
        }
        if trial.twin.scaler == "regent":
            service["healthcheck"] = HEALTH_CHECK
        project = {
            "name": trial.name,
            "services": {trial.name: service},
            "networks": {"default": {"name": PROJECT, "external": True}},
        }
        file = write(trial.folder, "compose.yaml", json.dumps(project))
        run("docker", "compose", "--file", file, "up", "--detach")
        if trial.twin.scaler != "regent" and len(self.idle_plugins) < 2:
            self.idle_plugins.append(self.start_plugin())  # Its start must not delay an order.

    def start_plugin(self):
        return PluginProcess("docker", *project_arguments(self.trials))

    def containers(self, name):
        label = f"com.docker.compose.service={name}"
        return self.engine.get(f'/containers/json?filters={{"label":["{label}"]}}')

    def addresses(self, name):
        return {
            each["Id"]: each["NetworkSettings"]["Networks"][PROJECT]["IPAddress"]
            for each in self.containers(name)
            if not each["Names"][0].endswith("_removing")
        }

    def scale(self, name, replicas):
        """Scales a service with Regent's plugin, so that all twins start replicas equally fast."""
        plugin = self.idle_plugins.pop() if self.idle_plugins else self.start_plugin()
        response = plugin.scale(self.actuator(name)["resource"], replicas)
        self.idle_plugins.append(plugin)
        assert response == {}, response

    def delete(self, name):
        for replica in self.addresses(name):  # One at a time, so as not to delay other trials.
            self.engine.request("DELETE", f"/containers/{replica}?force=1")
            time.sleep(1)


class Deployments(Platform):
    """A Deployment and a headless Service for each trial, and the custom metrics API."""

    DEPLOYMENTS = f"/apis/apps/v1/namespaces/{PROJECT}/deployments"

    def __init__(self, testbed, engine):
        super().__init__(testbed)
        self.cluster = cluster = self.start_cluster(engine)
        cluster.namespace(PROJECT)
        fake_node.serve_metrics(cluster.folder, cluster.metrics_server.port)
        cluster.register_metrics_apis({"custom.metrics.k8s.io": "v1beta2"})
        self.sizes = {}  # The requested replicas of each Deployment.
        threading.Thread(target=self.watch_sizes, daemon=True).start()

    def watch_sizes(self):
        while True:
            for event, deployment in self.cluster.watch(self.DEPLOYMENTS):
                if event != "ERROR":
                    self.sizes[deployment["metadata"]["name"]] = deployment["spec"]["replicas"]

    def create(self, trial, replicas):
        name, volumes = trial.name, list(enumerate(mounts(trial).items()))
        probe = {"tcpSocket": {"port": APP_PORT}, "periodSeconds": 1, "failureThreshold": 120}
        container = {
            "name": "app",
            "image": IMAGE,
            "command": command("/created"),
            "resources": {"requests": {"cpu": "10m"}},
            "startupProbe": probe,
            "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", f"{DRAIN}; sleep 10"]}}},
            "volumeMounts": [
                {"name": f"v{i}", "mountPath": path, "readOnly": True} for i, (_, path) in volumes
            ],
        }
        spec = {
            "automountServiceAccountToken": False,
            "volumes": [{"name": f"v{i}", "hostPath": {"path": path}} for i, (path, _) in volumes],
            "containers": [container],
        }
        spec["volumes"].append({"name": "created", "emptyDir": {}})
        container["volumeMounts"].append({"name": "created", "mountPath": "/created"})
        self.cluster.create(
            {
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": {"namespace": PROJECT, "name": name},
                "spec": {
                    "clusterIP": "None",
                    "selector": {"app": name},
                    "ports": [{"port": APP_PORT}],
                },
            }
        )
        template = {"metadata": {"labels": {"app": name}}, "spec": spec}
        path = self.cluster.deployment(PROJECT, name, replicas, template=template)
        self.cluster.wait_ready_replicas(path, replicas)

    def addresses(self, name):
        path = f"/api/v1/namespaces/{PROJECT}/pods?resourceVersion=0&labelSelector=app%3D{name}"
        return {
            pod["metadata"]["name"]: pod["status"]["podIP"]
            for pod in self.cluster.get(path)["items"]
            if is_ready(pod) and "deletionTimestamp" not in pod["metadata"]
        }

    def publish(self, name, metric, values):
        """Makes the custom metrics API return a value for each of these pods of a Deployment."""
        custom = fake_node.metrics[PROJECT].setdefault("custom", {})
        for pod in fake_node.select_pods(PROJECT, f"app={name}"):
            if pod["metadata"]["name"] not in values:
                del fake_node.pods[PROJECT][pod["metadata"]["name"]]
        for pod, value in values.items():
            custom[f"pods/{pod}/{metric}"] = f"{value:.3f}"
            fake_node.pods[PROJECT][pod] = {"metadata": {"name": pod, "labels": {"app": name}}}

    def delete(self, name):
        self.cluster.patch(f"{self.DEPLOYMENTS}/{name}", {"spec": {"replicas": 0}})


class Kubelet(Deployments, BehindHAProxy):
    NAME_SERVER, DOMAIN = NODE_ADDRESS, f".{PROJECT}.svc.cluster.local"
    OVERHEAD_MS = 2000
    CONTROLLERS = "deployment,replicaset,horizontalpodautoscaling,endpointslice"

    def start_cluster(self, engine):
        cluster = KubeletCluster(tempfile.mkdtemp(), engine.log_folder)
        cluster.start(controllers=self.CONTROLLERS).start_dns()
        return cluster

    def agent_flags(self):
        return self.cluster.agent_flags()

    def actuator(self, _):
        return {}


PLATFORMS = {"docker": Docker, "kubelet": Kubelet}
