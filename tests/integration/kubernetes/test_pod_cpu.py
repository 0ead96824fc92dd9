"""Tests the path of a surge of CPU from the files of a node to the size of a Deployment.

The node agents read folders that imitate the mounts of a host with cgroup v2 and systemd. The
tests share the half minute in which the meters learn the usual load.
"""
import contextlib
import json
import os
import threading
import time

import pytest
from harness.fleet import assert_always, wait_until
from harness.tcp_proxy import UPSTREAM
from hpa_states import container, create_pod
from test_node_enrollment import Rig, wait_registered

CONTROLLERS = ""
CALM, SURGE = (0.4, 3000), (1.1, 15000)  # Cores, of a request of one, and bytes per second.
SETTLE_S = 8  # A new agent renews its certificate, and connects again.
HISTORY_S = 30  # A meter needs that much.
BURSTABLE = "sys/fs/cgroup/kubepods.slice/kubepods-burstable.slice"


class Host:
    """The files of a node whose pods all have the same load."""

    def __init__(self, root, uids, stack):
        self.root, self.load, self.stopped = root, CALM, threading.Event()
        self.pods = {
            pid: f"kubepods-burstable-pod{uid.replace('-', '_')}.slice"
            for pid, uid in enumerate(uids, 100)
        }
        self.write("sys/fs/cgroup/cgroup.controllers", "cpu")
        self.write("sys/fs/cgroup/kubepods.slice/cpu.weight", 39)
        self.write("proc/1/net/dev", "eth0: 0")
        for pid, cgroup in self.pods.items():
            self.write(f"{BURSTABLE}/{cgroup}/cpu.weight", 39)
            self.write(f"proc/{pid}/cgroup", f"0::/../../{cgroup}/cri-containerd-1.scope")
        thread = threading.Thread(target=self.count)
        thread.start()
        stack.callback(thread.join)
        stack.callback(self.stopped.set)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        (self.root / "new").write_text(f"{text}\n")
        os.replace(self.root / "new", path)

    def count(self):
        used_s, received, last = 0, 0, time.monotonic()
        while not self.stopped.wait(0.05):
            elapsed_s = time.monotonic() - last
            last += elapsed_s
            used_s += self.load[0] * elapsed_s
            received += self.load[1] * elapsed_s
            for pid, cgroup in self.pods.items():
                self.write(f"{BURSTABLE}/{cgroup}/cpu.stat", f"usage_usec {used_s * 1e6:.0f}")
                self.write(f"proc/{pid}/net/dev", f"eth0: {received:.0f}")


class Workload:
    """A Deployment with two ready pods on `node`, whose metrics API shows a load of 50%."""

    def __init__(self, rig, name, node, **pod_spec):
        self.rig, self.name, plane = rig, name, rig.plane
        self.key = f"eu/{rig.namespace}/deployment/{name}"
        self.path = plane.deployment(rig.namespace, name, 2)
        self.uids = []
        for i in range(2):
            create_pod(plane, rig.namespace, name, f"{name}-{i}", nodeName=node, **pod_spec)
            pod = plane.get(f"/api/v1/namespaces/{rig.namespace}/pods/{name}-{i}")
            self.uids.append(pod["metadata"]["uid"])
        plane.patch(f"{self.path}/status", {"status": {"replicas": 2, "readyReplicas": 2}})
        self.set_metrics(0.5)

    def set_metrics(self, cores):
        self.rig.plane.set_metrics(self.rig.namespace, cpu={self.name: 2 * cores})

    def enforce(self, **goal):
        spec = {"min": 2, "max": 20, "actuator": {"agent": "kubernetes"}}
        spec["metrics"] = [{"resource": "cpu", "utilization": 70, **goal}]
        self.rig.fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(spec))

    def explain(self):
        return self.rig.fleet.regent("explain", "target", self.key, "-v").out

    def size(self):
        return self.rig.plane.replicas(self.path)


class Site:
    """Four nodes. "own" has the pods of `web` and `meshed`, and "absent", which has no agent,
    those of `victim`. "hostile" claims the latter, and the agent of "off" has no host-root."""

    def __init__(self, plane, folder, stack):
        self.rig = Rig(plane, stack)
        self.web = Workload(self.rig, "web", "own")
        self.victim = Workload(self.rig, "victim", "absent")
        containers = [container(name, cpu="1", memory="1Gi") for name in ("app", "proxy")]
        self.meshed = Workload(self.rig, "meshed", "own", containers=containers)
        usage = {"app": {"cpu": "350m", "memory": "1Mi"}, "proxy": {"cpu": "50m", "memory": "1Mi"}}
        plane.set_metrics(self.rig.namespace, usage={f"meshed-{i}": usage for i in range(2)})
        self.own = Host(folder / "own", self.web.uids + self.meshed.uids, stack)
        for cgroup in list(self.own.pods.values())[2:]:
            self.own.write(f"{BURSTABLE}/{cgroup}/cpu.weight", 79)
        self.hostile = Host(folder / "hostile", self.victim.uids, stack)
        self.start_agent("hostile", "--host-root", str(self.hostile.root))
        links = [self.start_agent("own", "--host-root", str(self.own.root))]
        links.append(self.start_agent("off"))
        time.sleep(SETTLE_S)
        before = [link.sent_bytes for link in links]
        time.sleep(HISTORY_S)
        self.calm_bytes = [link.sent_bytes - bytes for link, bytes in zip(links, before)]

    def start_agent(self, node, *options):
        """Returns the link on which the agent sends to the controller."""
        proxy = self.rig.fleet.proxy(self.rig.controller.agent_port)
        wait_registered(self.rig.agent(node, *options, controllers=[f"127.0.0.1:{proxy.port}"]))
        return proxy.links[UPSTREAM]


@pytest.fixture(scope="module")
def site(plane, tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield Site(plane, tmp_path_factory.mktemp("hosts"), stack)


@pytest.fixture(scope="module")
def surging(site):
    site.rig.fleet.agent("kubernetes", "eu", *site.rig.plane.agent_flags(), hook=())
    for workload in site.web, site.victim:
        workload.enforce()
    site.meshed.enforce(container="app")
    for workload in site.web, site.victim, site.meshed:
        wait_until(lambda: "cpu_avg" in workload.explain(), 90, workload.explain)
    site.hostile.load = site.own.load = SURGE
    wait_until(lambda: site.web.size() != 2, 30, site.web.explain)
    return site


def test_calm_node_sends_only_what_an_idle_agent_does(site):
    """The status names one more source. A report of the pods every third second would add half."""
    with_key, without_key = site.calm_bytes
    assert 0 < with_key <= 1.25 * without_key


@pytest.mark.main_path
def test_surge_doubles_the_replicas_before_the_metrics_api_shows_it(surging):
    assert surging.web.size() == 4
    assert "in a surge, 2 of 2 ready replicas" in surging.web.explain()


def test_goal_for_a_container_has_a_surge_beside_an_idle_sidecar(surging):
    wait_until(lambda: surging.meshed.size() == 4, 30, surging.meshed.explain)
    assert "in a surge, 2 of 2 ready replicas" in surging.meshed.explain()


def test_doctor_counts_on_the_counters_of_the_node_agents(surging):
    reaction = f"{surging.victim.key} reacts to a surge of cpu_avg in about 5 s"
    assert reaction in surging.rig.fleet.regent("doctor").out


def test_node_cannot_report_the_pods_of_another(surging):
    """Both nodes have reported the same surge since the same moment."""
    assert_always(lambda: surging.victim.size() == 2, 5, "the victim keeps its size")


def test_pods_without_a_node_agent_scale_at_the_tick(surging):
    surging.victim.set_metrics(1.0)
    wait_until(lambda: surging.victim.size() == 3, 90, surging.victim.explain)


def test_missing_mount_shows_in_the_status(site, tmp_path):
    def status():
        return site.rig.fleet.regent("status").out

    assert "host-root" not in status()
    site.rig.agent("unmounted", "--host-root", str(tmp_path))
    wait_until(lambda: "host-root" in status() and "sys/fs/cgroup" in status(), 90, status)
