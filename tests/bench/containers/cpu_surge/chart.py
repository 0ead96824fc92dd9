"""A real node with metrics-server, on which the Helm chart runs, and the trials' Deployments."""
import collections
import os
import tempfile
import threading
import time

from compose import APP_PORT, APPS, PROJECT
from cpu_surge.scenarios import REQUEST_MILLICORES
from harness import namespaces
from harness.docker_engine import IMAGE, DockerEngine
from harness.fleet import SOURCE
from harness.kubernetes_nodes import MultiNodeCluster, import_regent_image, is_ready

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


class Chart:
    """Tells each trial in `trials` about its size and its pods."""

    KIND = "deployment"

    def __init__(self, logs):
        DockerEngine(logs).start("--iptables=false")
        import_regent_image(image := "localhost/regent:this")
        self.cluster = cluster = MultiNodeCluster(tempfile.mkdtemp(), logs, [image], 1).start()
        next(namespaces.CGROUPS.glob("*/node-1/cpu.shares")).write_text(str(1024 * PODS_CPU_WEIGHT))
        cluster.start_metrics_server()
        cluster.add_volume("controller")
        cluster.namespace(PROJECT)
        install = f"install regent {SOURCE}/deploy/helm/regent -n regent --create-namespace --wait"
        cluster.helm(*install.split(), "--set", ",".join(VALUES))
        self.admin_socket = cluster.link_admin_socket()
        self.pods_max = os.cpu_count() * 1000 // REQUEST_MILLICORES - len(CHART_PODS)
        self.trials, self.pods = {}, collections.defaultdict(dict)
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
        if trial := self.trials.get(deployment["metadata"]["name"]):
            trial.note_order(deployment["spec"]["replicas"], trial.twin.scaler)

    def on_pod(self, event, pod):
        name, app = pod["metadata"]["name"], pod["metadata"]["labels"]["app"]
        if trial := self.trials.get(app):
            trial.pod_created.setdefault(name, time.time())
            if any(c.get("reason") == "Unschedulable" for c in pod["status"].get("conditions", ())):
                trial.has_lacked_room = True
            if event != "DELETED" and is_ready(pod):
                trial.pod_ready.setdefault(name, time.time())
                self.pods[app][name] = pod["status"]["podIP"]
            else:
                self.pods[app].pop(name, None)
            trial.addresses = list(self.pods[app].values())

    def create(self, trial, replicas):
        self.trials[trial.name] = trial
        template = pod_template(trial.name, trial.twin.limit, trial.environment)
        path = self.cluster.deployment(PROJECT, trial.name, replicas, template=template)
        self.cluster.wait_ready_replicas(path, replicas)

    def deploy(self, trial):
        template = pod_template(trial.name, trial.twin.limit, trial.environment)
        self.cluster.patch(f"{DEPLOYMENTS}/{trial.name}", {"spec": {"template": template}})

    def scale(self, name, replicas):
        self.cluster.patch(f"{DEPLOYMENTS}/{name}", {"spec": {"replicas": replicas}})

    def delete(self, name):
        """Removes the pods one at a time, so as not to delay other trials."""
        trial = self.trials.pop(name)
        for replicas in reversed(range(trial.orders[-1].replicas)):
            self.scale(name, replicas)
            time.sleep(1)
