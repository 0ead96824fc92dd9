"""Installs the chart on a real kubelet, upgrades it, rolls it back and upgrades it again.

Usage: helm_upgrade.py LOG_FOLDER

Meanwhile a client writes to the cluster, and a target's backlog grows, so that it is always due to
be scaled out. One further upgrade is to an image that does not exist, and Helm rolls it back.

The script needs root, and builds two images from the programs in $builddir. All pods share one
node. The target's workload has no pods, and stand-ins serve DNS and its metric.
"""
import collections
import itertools
import json
import os
import shutil
import sys
import tempfile
import threading
import time

from harness import control_plane, fake_node, namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import CRASHED, SOURCE, program, run_regent, wait_until, write
from harness.kubelet import NODE_ADDRESS, KubeletCluster

CPU_WEIGHT = 8
CHART = f"{SOURCE}/deploy/helm/regent"
CONTROLLERS = (
    f"{control_plane.CONTROLLERS},endpointslice,persistentvolume-binder,root-ca-cert-publisher"
)
REPOSITORY = "localhost/regent"
# The daemons in the image of each tag.
IMAGES = {
    "this": {"regentd": "regentd", "regent-agent": "regent-agent"},
    "next": {
        "regentd": "tests/system/regentd-next",
        "regent-agent": "tests/system/regent-agent-next",
    },
}
MEMBERS = [f"controller-{n}" for n in (1, 2, 3)]
AGENTS = [f"agent-{n}" for n in (1, 2)]
PODS = "/api/v1/namespaces/regent/pods?labelSelector=app.kubernetes.io/component!=pki"
WORKLOAD = "/api/v1/namespaces/shop/replicationcontrollers/web"
PAUSE_MAX_S = 30  # The guide "Upgrades" promises this.
UPGRADE = f"upgrade regent {CHART} --reset-then-reuse-values --set image.tag="
# The arguments of helm, the tag that runs afterward, and whether helm succeeds.
STEPS = [
    (UPGRADE + "next", "next", True),
    ("rollback regent", "this", True),
    (UPGRADE + "missing --rollback-on-failure --timeout 30s", "this", False),
    (UPGRADE + "next", "next", True),
]


def start_cluster(logs):
    """Returns a cluster that has both images, DNS, external metrics and three volumes."""
    engine = DockerEngine(logs).start()
    cluster = KubeletCluster(tempfile.mkdtemp(prefix="cluster-"), logs)
    cluster.start(f"--root-ca-file={cluster.ca_file}", controllers=CONTROLLERS)
    cluster.start_dns()
    fake_node.serve_metrics(cluster.folder, cluster.metrics_server.port)
    cluster.register_metrics_apis({"external.metrics.k8s.io": "v1beta1"})
    for tag, daemons in IMAGES.items():
        folder = tempfile.mkdtemp()
        for name, path in daemons.items():
            os.symlink(program(path), f"{folder}/{name}")
        programs = ["sh", "date", "getent", program("regent"), *(f"{folder}/{n}" for n in daemons)]
        engine.import_image(f"{REPOSITORY}:{tag}", programs)
        cluster.load_image(f"{REPOSITORY}:{tag}")
    for name in MEMBERS:
        os.mkdir(path := f"/var/lib/{name}")
        os.chmod(path, 0o777)
        spec = {
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "hostPath": {"path": path},
        }
        cluster.create(
            {
                "apiVersion": "v1",
                "kind": "PersistentVolume",
                "metadata": {"name": name},
                "spec": spec,
            }
        )
    return cluster


def install(cluster):
    """Installs the chart with its defaults, but for the API server's address and small requests."""
    env = [
        {"name": "KUBERNETES_SERVICE_HOST", "value": NODE_ADDRESS},
        {"name": "KUBERNETES_SERVICE_PORT", "value": str(cluster.port)},
    ]
    pod = {"extraEnv": env, "resources": {"requests": {"cpu": "100m"}}}
    values = {"image": {"repository": REPOSITORY, "tag": "this"}}
    values.update(controller=pod, agent=pod, certificates=pod)
    file = write(cluster.folder, "values.json", json.dumps(values))
    cluster.helm(*f"install regent {CHART} -n regent --create-namespace -f {file} --wait".split())


class Background:
    """Calls step() repeatedly on another thread."""

    def __init__(self, interval_s):
        self.interval_s, self.stopping, self.error = interval_s, threading.Event(), None
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        try:
            while not self.stopping.wait(self.interval_s):
                self.step()
        except Exception as error:
            self.error = error
            raise

    def stop(self):
        self.stopping.set()
        self.thread.join()
        assert self.error is None, self.error


class Pods(Background):
    """Records when each pod of the release was first seen started, ready and stopped."""

    def __init__(self, cluster, logs):
        self.cluster, self.logs = cluster, logs
        self.current = {}  # {name in MEMBERS or AGENTS: pod}
        self.times = collections.defaultdict(dict)  # {UID: {event: time}}
        self.log_files = {}  # The kubelet deletes them together with the pod.
        super().__init__(0.5)

    def step(self):
        pods, now = self.cluster.get(PODS)["items"], time.monotonic()
        for uid in self.times.keys() - {pod["metadata"]["uid"] for pod in pods}:
            self.times[uid].setdefault("stopped", now)
        for pod in sorted(pods, key=lambda pod: pod["metadata"]["creationTimestamp"]):
            name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
            for status in pod["status"].get("containerStatuses", ()):
                state = status["state"]
                events = {"started": "running" in state, "stopped": "terminated" in state}
                for event, happened in (events | {"ready": status["ready"]}).items():
                    if happened:
                        self.times[uid].setdefault(event, now)
                if status["restartCount"]:
                    self.times[uid].setdefault("restarted", now)
                log = f"/var/log/pods/regent_{name}_{uid}/{status['name']}/0.log"
                if log not in self.log_files and os.path.exists(log):
                    self.log_files[log] = f"{name}-{uid[:4]}.log", open(log, "rb")
            self.current["-".join(name.split("-")[1:3])] = pod

    def uids(self):
        return {name: self.current[name]["metadata"]["uid"] for name in MEMBERS + AGENTS}

    def have_replaced(self, old):
        """Returns true if each of the pods `old` has stopped, and has a successor that is ready."""
        return all(
            "stopped" in self.times[old[name]] and uid != old[name] and "ready" in self.times[uid]
            for name, uid in self.uids().items()
        )

    def regent(self, member, *args, stdin=None):
        """Runs `regent` against a member's admin socket, whose real path would be too long."""
        volumes = f"/var/lib/kubelet/pods/{self.uids()[member]}/volumes/kubernetes.io~empty-dir"
        with tempfile.TemporaryDirectory(dir="/run") as folder:
            os.symlink(f"{volumes}/run/admin.sock", f"{folder}/socket")
            return run_regent(*args, "--socket", f"{folder}/socket", stdin=stdin)

    def save_logs(self):
        """Copies the logs of all pods to the log folder, and returns their paths."""
        for name, file in list(self.log_files.values()):
            with open(f"{self.logs}/{name}", "ab") as copy:
                shutil.copyfileobj(file, copy)
        return [f"{self.logs}/{name}" for name, _ in self.log_files.values()]


class Load(Background):
    """A target whose backlog needs one more replica every second. Records when it is scaled."""

    def __init__(self, cluster):
        self.cluster, self.start, self.size, self.scaled = cluster, time.monotonic(), 1, []
        metadata = {"namespace": cluster.namespace("shop"), "name": "web"}
        template = {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "app", "image": "app"}]},
        }
        # The controller of this kind does not run, so step() writes the status.
        workload = {"apiVersion": "v1", "kind": "ReplicationController"}
        cluster.create({**workload, "metadata": metadata, "spec": {"template": template}})
        spec = {
            "scaleTargetRef": {**workload, "name": "web"},
            "max": 10000,
            "metrics": [{"name": "backlog", "external": {"metric": "backlog"}, "perReplica": 1}],
            "settings": {"window": "10s", "scaleUp": {"tolerance": 0}},
        }
        target = {"apiVersion": "regent.example/v1alpha1", "kind": "ScalingTarget"}
        cluster.create({**target, "metadata": metadata, "spec": spec})
        super().__init__(0.5)

    def step(self):
        now = time.monotonic()
        self.cluster.set_metrics("shop", external={"backlog": [round(now - self.start)]})
        size = self.cluster.replicas(WORKLOAD)
        assert size >= self.size, f"scaled in from {self.size} to {size} while the load rose"
        if size > self.size:
            self.scaled.append(now)
        self.size = size
        status = {"replicas": size, "readyReplicas": size, "availableReplicas": size}
        self.cluster.patch(f"{WORKLOAD}/status", {"status": status})

    def wait_scaled(self, count, describe):
        goal = len(self.scaled) + count
        wait_until(lambda: len(self.scaled) >= goal or self.error, 120, describe)

    def longest_pause_s(self, first):
        """Returns the longest time between two changes of the size, from change `first` on."""
        return max(after - before for before, after in itertools.pairwise(self.scaled[first:]))


class Writer(Background):
    """Stores data documents through the members in turn, and records the acknowledged ones."""

    def __init__(self, pods):
        self.pods, self.numbers, self.acknowledged = pods, itertools.count(), set()
        super().__init__(1)

    def step(self):
        number = next(self.numbers)
        member, path = MEMBERS[number % len(MEMBERS)], f"writes/n{number}"
        if self.pods.regent(member, "data", "put", path, "-", stdin=str(number)).code == 0:
            self.acknowledged.add(path)

    def assert_none_lost(self):
        acknowledged = set(self.acknowledged)
        for member in MEMBERS:
            stored = {row["path"] for row in self.pods.regent(member, "data", "list", "-j").json()}
            assert acknowledged <= stored, f"{member} lost {acknowledged - stored}"


def assert_members_in_turn(pods, old, new):
    """Asserts that no member stopped before the one that stopped last had started again."""
    outages = sorted(
        (pods.times[old[name]]["stopped"], pods.times[new[name]]["started"], name)
        for name in MEMBERS
    )
    for first, second in itertools.pairwise(outages):
        assert first[1] < second[0], f"{second[2]} stopped while {first[2]} was down"


def assert_agents_in_turn(pods, old, new):
    """Asserts that no agent stopped before all members and the earlier agent were ready."""
    for count, agent in enumerate(AGENTS):
        for earlier in MEMBERS + AGENTS[:count]:
            early_s = pods.times[new[earlier]]["ready"] - pods.times[old[agent]]["stopped"]
            assert early_s < 0, f"{agent} stopped {early_s:.0f} s before {earlier} was ready"


def assert_versions(pods, tag):
    """Asserts that the pods run the image `tag`, and that `regent status` names its versions."""
    for name in MEMBERS + AGENTS:
        assert pods.current[name]["spec"]["containers"][0]["image"] == f"{REPOSITORY}:{tag}"
    expected = {
        "members": dict.fromkeys("123", version_of(IMAGES[tag]["regentd"])),
        "agents": {version_of(IMAGES[tag]["regent-agent"]): len(AGENTS)},
        "cluster_format": 1,  # The chart does not raise it.
    }
    versions = pods.regent(MEMBERS[0], "status", "--json").json()["versions"]
    assert expected.items() <= versions.items(), versions


def version_of(path):
    return namespaces.run(program(path), "--version").split()[1]


def play(cluster, pods):
    def describe():
        return str(pods.regent(MEMBERS[0], "status")) + cluster.kubectl("get", "pods", "-A")

    install(cluster)
    load, writer = Load(cluster), Writer(pods)
    load.wait_scaled(3, describe)
    print(f"install: scaling every {load.longest_pause_s(1):.0f} s", flush=True)
    for command, tag, succeeds in STEPS:
        old, first, writes = pods.uids(), len(load.scaled) - 1, len(writer.acknowledged)
        start = time.monotonic()
        result = cluster.run("helm", *command.split(), "-n", "regent", "--wait", check=succeeds)
        wait_until(lambda: pods.have_replaced(old), 120, describe)
        duration_s = time.monotonic() - start
        load.wait_scaled(2, describe)
        pause_s, writes = load.longest_pause_s(first), len(writer.acknowledged) - writes
        print(
            f"{command.split()[0]}: {duration_s:.0f} s, {writes} writes, "
            f"longest pause {pause_s:.1f} s",
            flush=True,
        )
        assert (result.returncode == 0) == succeeds, result
        assert_members_in_turn(pods, old, pods.uids())
        if succeeds:
            assert_agents_in_turn(pods, old, pods.uids())
        assert pause_s <= PAUSE_MAX_S and writes > 0
        writer.assert_none_lost()
        assert_versions(pods, tag)
    for each in load, writer, pods:
        each.stop()
    assert not any("restarted" in times for times in pods.times.values())


def main(logs):
    namespaces.enter(CPU_WEIGHT)
    os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
    os.makedirs(logs, exist_ok=True)
    cluster = start_cluster(logs)
    pods = Pods(cluster, logs)
    try:
        play(cluster, pods)
    finally:
        paths = pods.save_logs()
        write(logs, "events.txt", cluster.kubectl("get", "events", "-A"))
    for path in paths:
        with open(path, encoding="utf-8", errors="replace") as file:
            assert not CRASHED.search(file.read()), path


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]))
