"""Measures a sudden load behind a cluster's ingress, with the Helm chart alone and the real HPA.

    clients -> kube-proxy -> two Envoy pods -> pods of uWSGI <- the HPA, or the chart's agent
                                   `-----------------------------------------------^

The service and the HPA's metric are those of bench_surge.py, and Envoy is that of the Kubernetes
guide. The chart has its default values, except for `ingressProxies`. The two twins of a part get
the same calls at the same time, through the same Envoy pods. In the part `replaced_proxy`, one of
those pods is deleted at the moment of the step.

The script needs root, and runs the programs in $builddir. It prints the arguments of `row` in
contrib/bench, and writes the files that bench_surge.py lists, except for the chart.
"""
import asyncio
import json
import pathlib
import tempfile

import yaml
from compose import PROJECT
from cpu_surge.chart import PODS_CPU_WEIGHT
from harness import namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import OK, SOURCE, run_regent, write
from harness.kubernetes_nodes import (
    MultiNodeCluster,
    import_envoy_image,
    import_regent_image,
    ip,
    is_ready,
)
from schedule import WORKERS
from surge import results, scalers, trial
from surge.platforms import Kubelet
from surge.runner import Runner, main, raise_priority
from surge.scenarios import REPLICAS_MAX, REPLICAS_MIN, SLO_S, Twin, need

STEP_S, AFTER_S = 120, 330  # The HPA has then met the SLO, and scaled in again.
# Both twins step at once, and the next part begins when their step has ended.
TWINS = [
    Twin(part, name, name, "ingress", load=3, event_s=STEP_S, after_s=AFTER_S, slot_s=slot_s)
    for part in ("ingress", "replaced_proxy")
    for name, slot_s in (("regent", 0), ("hpa", STEP_S + 0.3))
]
# The highest acceptable values. Each other row is only information.
STEP_BOUNDS = {
    "regent.failed_over_hpa": 0.1,
    "regent.ordered": 8,
    "regent.peak_over_need": 1.5,
    "regent.cost_over_hpa": 1.05,
    "regent.failed_afterward": 0,
}
BOUNDS = {twin.part: STEP_BOUNDS for twin in TWINS}
PROXY_NAMESPACE = "shop-ingress"
PROXIES = [{"kind": "envoy", "namespace": PROXY_NAMESPACE, "selector": "app=envoy", "port": 9901}]
REGENT_IMAGE = "localhost/regent:this"
ENVOY = f"/apis/apps/v1/namespaces/{PROXY_NAMESPACE}/deployments/envoy"


def route_to(config, names):
    """Returns the sample's Envoy configuration, with these Services in the place of `cart`."""
    config = yaml.safe_load(config)
    listeners, clusters = (config["static_resources"][key] for key in ("listeners", "clusters"))
    manager = listeners[0]["filter_chains"][0]["filters"][0]["typed_config"]
    hosts = manager["route_config"]["virtual_hosts"]
    host, cluster = json.dumps(hosts.pop()), json.dumps(clusters.pop(0))
    for name in names:
        hosts.append(json.loads(host.replace("cart", name)) | {"domains": [name]})
        clusters.append(json.loads(cluster.replace("cart", name)))
    return json.dumps(config)


class Ingress(Kubelet):
    """A real node with the chart, and the sample's Envoy pods in front of all trials."""

    OVERHEAD_MS = 1800  # A step's first new pod then serves 5 s after the order.

    def __init__(self, engine):
        text = pathlib.Path(SOURCE, "deploy/sample-shop/ingress.yaml").read_text()
        self.manifests = {each["kind"]: each for each in yaml.safe_load_all(text)}
        super().__init__(engine)
        for number in 1, 2, 3:
            self.cluster.add_volume(f"controller-{number}")
        self.cluster.helm(
            *f"install regent {SOURCE}/deploy/helm/regent -n regent --create-namespace".split(),
            "--set=image.repository=localhost/regent,image.tag=this",
            f"--set-json=ingressProxies={json.dumps(PROXIES)}",
            "--wait",
        )
        self.admin_socket, self.address = self.cluster.link_admin_socket(), None

    def start_cluster(self, engine):
        (envoy,) = self.manifests["Deployment"]["spec"]["template"]["spec"]["containers"]
        import_envoy_image(envoy["image"])
        import_regent_image(REGENT_IMAGE)
        images = [envoy["image"], REGENT_IMAGE]
        cluster = MultiNodeCluster(
            tempfile.mkdtemp(), engine.log_folder, images, node_count=1, caches_dns=False
        ).start()
        next(namespaces.CGROUPS.glob("*/node-1/cpu.shares")).write_text(str(1024 * PODS_CPU_WEIGHT))
        return cluster

    def start_proxies(self, names):
        files = self.manifests["ConfigMap"]["data"]
        files["envoy.yaml"] = route_to(files["envoy.yaml"], names)
        self.cluster.kubectl("apply", "-f-", stdin=yaml.safe_dump_all(self.manifests.values()))
        self.cluster.wait_ready_replicas(ENVOY, 2)
        service = self.cluster.get(f"/api/v1/namespaces/{PROXY_NAMESPACE}/services/envoy")["spec"]
        self.address = service["clusterIP"], service["ports"][0]["port"]
        ip(f"route add {service['clusterIP']} via {self.cluster.nodes['node-1'].address}")

    def replace_proxy(self):
        pods = f"/api/v1/namespaces/{PROXY_NAMESPACE}/pods"
        first, _ = filter(is_ready, self.cluster.get(pods)["items"])
        self.cluster.delete(f"{pods}/{first['metadata']['name']}")

    def delete(self, name):
        for kind in "scalingtarget", "hpa":
            self.cluster.kubectl("-n", PROJECT, "delete", kind, name, "--ignore-not-found")
        super().delete(name)


class Trial(trial.Trial):
    """Each call has a new connection, so that kube-proxy sends it to an Envoy pod that is ready."""

    def __init__(self, testbed, twin, index):
        super().__init__(testbed, twin, index)
        self.key = f"default/{PROJECT}/deployment/{self.name}"

    def address(self):
        return self.platform.address

    def send(self, work_ms, on_response):
        while self.idle:
            self.idle.pop().close()
        super().send(work_ms, on_response)

    def start(self):
        write(self.folder, "delay", "0")
        self.platform.create(self, need(1))

    async def autoscale(self):
        if self.twin.scaler != "regent":
            await super().autoscale()
            return
        target = {
            "apiVersion": "regent.example/v1alpha1",
            "kind": "ScalingTarget",
            "metadata": {"namespace": PROJECT, "name": self.name},
            "spec": {
                "scaleTargetRef": {"name": self.name},
                "min": REPLICAS_MIN,
                "max": REPLICAS_MAX,
                "concurrency": WORKERS,
                "slo": {"p99Latency": f"{SLO_S}s"},
                "ingressBackends": [self.name],
            },
        }
        await asyncio.to_thread(self.platform.cluster.create, target)
        await scalers.save_explanations(self, [("target", self.key)])

    async def play_event(self):
        event = asyncio.create_task(super().play_event())
        if (self.twin.part, self.twin.scaler) == ("replaced_proxy", "regent"):
            await scalers.sleep_until(self.begin)
            await asyncio.to_thread(self.platform.replace_proxy)
        await event

    def close(self):
        self.platform.delete(self.name)


class Testbed(Runner):
    """The cluster and the trials."""

    def __init__(self, options, twins):
        super().__init__(options, results.Results(bounds=BOUNDS))
        raise_priority()  # Kubernetes inherits this, and the clients then get more.
        self.ingress = Ingress(DockerEngine(f"{self.output}/logs").start("--iptables=false"))
        self.platforms = {"ingress": self.ingress}
        self.trials = [Trial(self, twin, i) for i in range(options.rounds) for twin in twins]
        self.ingress.start_proxies([each.name for each in self.trials])
        raise_priority(-15)

    async def regent(self, *args):
        result = await asyncio.to_thread(run_regent, *args, "--socket", self.ingress.admin_socket)
        assert result.code == OK, result
        return result.out

    async def read_decisions(self, trial):
        await scalers.read_decisions(trial)
        for namespace in "regent", PROXY_NAMESPACE:
            self.ingress.cluster.save_pod_logs(namespace)


if __name__ == "__main__":
    main(__doc__, Testbed, TWINS)
