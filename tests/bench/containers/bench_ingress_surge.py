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
from harness.fleet import SOURCE, run_regent
from harness.kubernetes_nodes import (
    MultiNodeCluster,
    import_envoy_image,
    import_regent_image,
    ip,
    is_ready,
)
from schedule import WORKERS
from surge import results
from surge.platforms import Deployments
from surge.scenarios import REPLICAS_MAX, REPLICAS_MIN, SLO_S, Twin
from surge.timetable import Timetable, main
from testbed import raise_priority

STEP_S, AFTER_S = 120, 330  # The HPA has then met the SLO, and scaled in again.
# Both twins step at once, and the next part begins when their step has ended.
STEP = {"platform": "ingress", "load": 3, "event_s": STEP_S, "after_s": AFTER_S}
TWINS = [
    twin
    for part, fault in (("ingress", ""), ("replaced_proxy", "replaced_proxy"))
    for twin in (
        Twin(part, "regent", "regent", fault=fault, slot_s=0, **STEP),
        Twin(part, "hpa", "hpa", slot_s=STEP_S + 0.3, **STEP),
    )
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


class Ingress(Deployments):
    """A real node with the chart, and the sample's Envoy pods in front of all trials."""

    OVERHEAD_MS = 1800  # A step's first new pod then serves 5 s after the order.

    def __init__(self, testbed, engine):
        text = pathlib.Path(SOURCE, "deploy/sample-shop/ingress.yaml").read_text()
        self.manifests = {each["kind"]: each for each in yaml.safe_load_all(text)}
        super().__init__(testbed, engine)
        for number in 1, 2, 3:
            self.cluster.add_volume(f"controller-{number}")
        self.cluster.helm(
            *f"install regent {SOURCE}/deploy/helm/regent -n regent --create-namespace".split(),
            "--set=image.repository=localhost/regent,image.tag=this",
            f"--set-json=ingressProxies={json.dumps(PROXIES)}",
            "--wait",
        )
        socket, self.proxy_address = self.cluster.link_admin_socket(), None
        testbed.run_regent = lambda *args: run_regent(*args, "--socket", socket)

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
        self.proxy_address = service["clusterIP"], service["ports"][0]["port"]
        ip(f"route add {service['clusterIP']} via {self.cluster.nodes['node-1'].address}")

    def replace_proxy(self):
        pods = f"/api/v1/namespaces/{PROXY_NAMESPACE}/pods"
        first, _ = filter(is_ready, self.cluster.get(pods)["items"])
        self.cluster.delete(f"{pods}/{first['metadata']['name']}")

    def add(self, trial):
        super().add(trial)
        trial.reuses_connections = False  # kube-proxy then sends each call to a ready Envoy pod.

    def address(self, _trial):
        return self.proxy_address

    async def apply_target(self, trial):
        target = {
            "apiVersion": "regent.example/v1alpha1",
            "kind": "ScalingTarget",
            "metadata": {"namespace": PROJECT, "name": trial.name},
            "spec": {
                "scaleTargetRef": {"name": trial.name},
                "min": REPLICAS_MIN,
                "max": REPLICAS_MAX,
                "concurrency": WORKERS,
                "slo": {"p99Latency": f"{SLO_S}s"},
                "ingressBackends": [trial.name],
            },
        }
        await asyncio.to_thread(self.cluster.create, target)
        return [("target", self.key(trial))]

    async def read_decisions(self, trial):
        await super().read_decisions(trial)
        for namespace in "regent", PROXY_NAMESPACE:
            self.cluster.save_pod_logs(namespace)

    def close(self, trial):
        for kind in "scalingtarget", "hpa":
            self.cluster.kubectl("-n", PROJECT, "delete", kind, trial.name, "--ignore-not-found")
        self.delete(trial.name)


async def set_up(testbed, twins):
    raise_priority()  # Kubernetes inherits this, and the clients then get more.
    ingress = Ingress(testbed, DockerEngine(testbed.logs).start("--iptables=false"))
    rounds = [(twin, i) for i in range(testbed.options.rounds) for twin in twins]
    timetable = Timetable(testbed, {"ingress": ingress}, rounds, results.Results(bounds=BOUNDS))
    ingress.start_proxies([each.name for each in timetable.trials])
    raise_priority(-15)
    return timetable


if __name__ == "__main__":
    main(__doc__, set_up, TWINS)
