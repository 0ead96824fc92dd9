"""Tests on which nodes the chart's pods run, and what a node can obtain through them.

The scheduler, the Node authorizer and NodeRestriction are real, and no container runs. Only the
nodes in RESERVED have volumes for controllers, and the node WORKER is the attacker.
"""
import json

import pytest
from harness import control_plane
from harness.api_client import ApiClient, timestamp
from harness.fleet import wait_until
from test_chart import AGENT_ONLY, ALL_OPTIONS, CERT_MANAGER, CHART, helm, parse, specs, template

CONTROLLERS = control_plane.CONTROLLERS + ",persistentvolume-binder,ttl-after-finished"
RESERVED, WORKER = ["reserved-1", "reserved-2", "reserved-3"], "node-1"
HOSTNAME = "kubernetes.io/hostname"
LABEL = "node-restriction.kubernetes.io/regent"  # The Kubernetes guide recommends this one.
CONTROLLER_LABELS = {
    "app.kubernetes.io/name": "regent",
    "app.kubernetes.io/instance": "regent",
    "app.kubernetes.io/component": "controller",
}
# With any of these, a client can issue certificates or administer the controllers.
SECRETS = ["regent-ca", "regent-node-issuer", "regent-controller-1", "regent-tokens"]
# Each of these rights in the release's namespace leads to those Secrets: (verb, resource, name).
RIGHTS = [
    *((verb, "secrets", name) for verb in ("get", "patch", "update") for name in SECRETS),
    *((verb, "secrets", "") for verb in ("list", "watch", "create")),
    ("create", "serviceaccounts/token", "regent-pki"),
    ("impersonate", "serviceaccounts", "regent-pki"),
    *(("create", resource, "") for resource in ("pods/exec", "pods/binding")),
    *(
        (verb, resource, "")
        for verb in ("create", "patch", "update")
        for resource in (
            "pods",
            "pods/ephemeralcontainers",
            "jobs.batch",
            "cronjobs.batch",
            "statefulsets.apps",
            "daemonsets.apps",
            "deployments.apps",
            "rolebindings.rbac.authorization.k8s.io",
            "certificates.cert-manager.io",
            "certificaterequests.cert-manager.io",
        )
    ),
]


def values(**tree):
    return [word for key in tree for word in ("--set-json", f"{key}={json.dumps(tree[key])}")]


def nodes_with(*expressions):
    """Returns a node affinity that any one of the expressions satisfies."""
    terms = [{"matchExpressions": [expression]} for expression in expressions]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    return {"nodeAffinity": required}


def named(*nodes):
    return {"key": HOSTNAME, "operator": "In", "values": nodes}


class Release:
    """The chart in a namespace of its own, applied as a GitOps tool does."""

    def __init__(self, plane, namespace):
        self.plane, self.namespace = plane, namespace
        self.core = f"/api/v1/namespaces/{namespace}"
        self.batch = f"/apis/batch/v1/namespaces/{namespace}"
        for node in RESERVED:
            spec = {
                "capacity": {"storage": "10Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "local",
                "local": {"path": "/volume"},
                "nodeAffinity": {
                    "required": {"nodeSelectorTerms": [{"matchExpressions": [named(node)]}]}
                },
            }
            volume = {"metadata": {"name": f"{namespace}-{node}"}, "spec": spec}
            plane.call("POST", "/api/v1/persistentvolumes", volume)

    def apply(self, *args):
        """Applies everything, the hooks too, except the resources for cert-manager."""
        common = "crds.install=false,controller.persistence.storageClass=local"
        manifests = parse(template("-n", self.namespace, "--set", common, *args))
        items = [each for each in manifests if "cert-manager" not in each["apiVersion"]]
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
        self.plane.kubectl("apply", "--server-side", "-f", "-", stdin=text)

    def set_reserved_nodes(self, **spec):
        for node in RESERVED:
            self.plane.patch(f"/api/v1/nodes/{node}", {"spec": spec})

    def renew(self):
        """Starts the CronJob's Job, under the name "renewal"."""
        job = self.plane.get(f"{self.batch}/cronjobs/regent-pki")["spec"]["jobTemplate"]
        self.plane.call("POST", f"{self.batch}/jobs", job | {"metadata": {"name": "renewal"}})

    def pods(self, component=None):
        query = f"?labelSelector=app.kubernetes.io/component={component}" if component else ""
        return self.plane.get(f"{self.core}/pods{query}")["items"]

    def placement(self, component, count, until=lambda nodes: True):
        """Waits until the scheduler has tried a component's pods, and returns their nodes. None
        stands for a pod that fits on no node.
        """

        def nodes():
            pods = self.pods(component)
            found = {pod["spec"].get("nodeName") for pod in pods}
            tried = [pod for pod in pods if "PodScheduled" in str(pod["status"])]
            return len(tried) == count and until(found) and found

        return wait_until(nodes, 120, lambda: str([p["status"] for p in self.pods(component)]))

    def nodes_of(self, component, count):
        """Waits until all pods of a component have a node, and returns the nodes."""
        return self.placement(component, count, until=lambda nodes: None not in nodes)

    def create_decoy(self, client, namespace, labels, **metadata):
        """Creates a pod on the worker that looks like a controller."""
        spec = {"nodeName": WORKER, "containers": [{"name": "app", "image": "app"}]}
        metadata |= {"name": "decoy", "labels": CONTROLLER_LABELS | labels}
        pod = {"metadata": metadata, "spec": spec}
        client.call("POST", f"/api/v1/namespaces/{namespace}/pods", pod)

    def kubelet(self, node):
        user = {"Impersonate-User": f"system:node:{node}", "Impersonate-Group": "system:nodes"}
        return ApiClient(self.plane.port, self.plane.ca_file, self.plane.token, user)

    def client_of(self, node, pod):
        """Returns a client with the pod's token, or None if the node is refused that token."""
        owner = {"apiVersion": "v1", "kind": "Pod"} | {
            key: pod["metadata"][key] for key in ("name", "uid")
        }
        account = pod["spec"].get("serviceAccountName", "default")
        status, body = self.kubelet(node).request(
            "POST",
            f"{self.core}/serviceaccounts/{account}/token",
            {"spec": {"boundObjectRef": owner}},
        )
        assert status in (201, 403, 404), body
        if status != 201:
            return None
        return ApiClient(self.plane.port, self.plane.ca_file, body["status"]["token"])

    def is_allowed(self, client, verb, resource, name):
        resource, _, subresource = resource.partition("/")
        resource, _, group = resource.partition(".")
        attributes = {"verb": verb, "group": group, "resource": resource, "name": name}
        attributes |= {"subresource": subresource, "namespace": self.namespace}
        path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
        review = client.call("POST", path, {"spec": {"resourceAttributes": attributes}})
        return review["status"]["allowed"]

    def ways_to_the_keys(self, node):
        """Requests the token of every pod as the node. Returns the RIGHTS that it gains."""
        kubelet = self.kubelet(node)
        ways = {
            ("get", "secrets", name)
            for name in SECRETS
            if kubelet.request("GET", f"{self.core}/secrets/{name}")[0] != 403
        }
        for client in filter(None, (self.client_of(node, pod) for pod in self.pods())):
            ways |= {right for right in RIGHTS if self.is_allowed(client, *right)}
        return ways


@pytest.fixture(scope="module")
def nodes(plane):
    for name in RESERVED:
        plane.patch(plane.node(name), {"metadata": {"labels": {LABEL: "true"}}})
    storage_class = {
        "metadata": {"name": "local"},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    plane.call("POST", "/apis/storage.k8s.io/v1/storageclasses", storage_class)


@pytest.fixture
def release(plane, nodes, namespace):
    release = Release(plane, namespace)
    yield release
    release.set_reserved_nodes(unschedulable=None, taints=None)
    plane.patch(f"/api/v1/nodes/{WORKER}", {"metadata": {"labels": {HOSTNAME: WORKER}}})


@pytest.mark.parametrize(
    "args",
    [
        [],
        CERT_MANAGER,
        ["--set", "rbac.patchPods=true"],
        values(
            certificates={"affinity": {"podAffinity": {}, **nodes_with(named(WORKER, *RESERVED))}}
        ),
    ],
    ids=["default", "cert-manager", "patch-pods", "own-affinity"],
)
def test_node_without_a_controller_has_no_way_to_the_keys(release, plane, args):
    """At first only the worker takes pods, so it gets every pod that may run there."""
    release.create_decoy(plane, plane.namespace(), {})
    release.create_decoy(plane, release.namespace, {"app.kubernetes.io/instance": "other"})
    release.set_reserved_nodes(unschedulable=True)
    release.apply("--set", "nodeAgents.enabled=true", *args)
    release.renew()
    for component, count in ("pki", 2), ("agent", 2), ("uninstall", 1):
        release.placement(component, count)
    assert WORKER in release.nodes_of("node-agent", 4)
    assert release.ways_to_the_keys(WORKER) == set()

    release.set_reserved_nodes(unschedulable=None)
    assert len(release.nodes_of("agent", 2)) == 2
    node, *_ = release.nodes_of("pki", 2)
    assert release.ways_to_the_keys(WORKER) == set()
    assert ("patch", "secrets", "regent-tokens") in release.ways_to_the_keys(node)


@pytest.mark.parametrize(
    "controller, certificates, is_safe",
    [
        ({"nodeSelector": {LABEL: "true"}}, {"nodeSelector": {"kubernetes.io/os": "linux"}}, True),
        (
            {"affinity": nodes_with({"key": LABEL, "operator": "Exists"})},
            {"affinity": nodes_with(named(WORKER), named(*RESERVED))},
            True,
        ),
        ({}, {}, False),
    ],
    ids=["node-selector", "node-affinity", "no-label"],
)
@pytest.mark.parametrize("forgery", ["host-name", "mirror-pod"])
def test_only_a_protected_label_stops_a_node_that_imitates_a_controller(
    release, plane, controller, certificates, is_safe, forgery
):
    """The threat model states both outcomes."""
    release.apply(*values(controller=controller, certificates=certificates))
    release.nodes_of("controller", 3)
    release.nodes_of("pki", 1)
    release.set_reserved_nodes(unschedulable=True)
    kubelet, path = release.kubelet(WORKER), f"/api/v1/nodes/{WORKER}"
    label = {"metadata": {"labels": {LABEL: "true"}}}
    assert kubelet.request("PATCH", path, label, "application/merge-patch+json")[0] == 403
    if forgery == "host-name":
        kubelet.patch(path, {"metadata": {"labels": {HOSTNAME: RESERVED[0]}}})
    else:
        owner = {"apiVersion": "v1", "kind": "Node", "name": WORKER, "controller": True}
        release.create_decoy(
            kubelet,
            release.namespace,
            {},
            annotations={"kubernetes.io/config.mirror": "1"},
            ownerReferences=[owner | {"uid": plane.get(path)["metadata"]["uid"]}],
        )
    release.renew()
    if is_safe:
        release.placement("pki", 2)
        assert release.ways_to_the_keys(WORKER) == set()
    else:
        ca = "get", "secrets", "regent-ca"
        wait_until(lambda: ca in release.ways_to_the_keys(WORKER), 120, "the CA")


def test_jobs_follow_the_controllers_to_tainted_nodes_also_in_an_upgrade(release):
    release.set_reserved_nodes(taints=[{"key": "dedicated", "effect": "NoSchedule"}])
    settings = values(
        controller={"tolerations": [{"key": "dedicated", "operator": "Exists"}]},
        certificates={"tolerations": [{"key": "other", "operator": "Exists"}]},
    )
    release.apply(*settings)
    release.nodes_of("pki", 1)
    release.apply(*settings, "--set", "certificates.operators={ann}")
    release.renew()
    assert release.nodes_of("pki", 3) <= set(RESERVED)


def test_agents_that_can_patch_pods_both_fit_beside_a_single_controller(release):
    release.apply("--set", "rbac.patchPods=true,controller.replicas=1")
    assert release.nodes_of("agent", 2) == release.nodes_of("controller", 1)


def test_agent_only_release_waits_for_no_controller(release, plane):
    args = *AGENT_ONLY, "--set", "serviceMonitor.enabled=true,rbac.patchPods=true"
    release.apply(*args, "-s", "templates/pki-job.yaml", "-s", "templates/agent.yaml")
    release.nodes_of("pki", 1)
    release.nodes_of("agent", 2)


def test_token_of_a_renewal_ends_an_hour_after_it(release, plane):
    release.apply()
    release.renew()
    release.nodes_of("pki", 2)
    job = f"{release.batch}/jobs/renewal"
    (pod,) = (p for p in release.pods("pki") if p["metadata"]["name"].startswith("renewal"))
    path = f"{release.core}/pods/{pod['metadata']['name']}"
    wait_until(lambda: plane.get(path)["status"]["phase"] == "Running", 120, "the pod runs")
    plane.patch(f"{path}/status", {"status": {"phase": "Succeeded"}})
    wait_until(lambda: "completionTime" in plane.get(job)["status"], 120, "the Job's end")
    client = release.client_of(pod["spec"]["nodeName"], pod)
    assert release.is_allowed(client, "get", "secrets", "regent-ca")

    conditions = plane.get(job)["status"]["conditions"]
    aged = [each | {"lastTransitionTime": timestamp(seconds_ago=3600)} for each in conditions]
    plane.patch(f"{job}/status", {"status": {"conditions": aged}})
    ca = f"{release.core}/secrets/regent-ca"
    wait_until(lambda: client.request("GET", ca)[0] == 401, 120, "the token's end")
    assert release.client_of(pod["spec"]["nodeName"], pod) is None


def test_no_job_expires_that_a_gitops_tool_would_create_again():
    jobs = specs(parse(template(*ALL_OPTIONS, "--no-hooks")), "Job").values()
    assert jobs and not any("ttlSecondsAfterFinished" in job for job in jobs)


def test_agents_that_cannot_patch_the_pods_of_the_release_run_anywhere():
    def is_confined(namespaces):
        text = template("--set", f"rbac.patchPods=true,rbac.namespaces={namespaces}")
        return "affinity" in specs(parse(text), "StatefulSet")["regent-agent"]["template"]["spec"]

    assert is_confined("{shop,regent}") and not is_confined("{shop}")


def test_node_selector_that_excludes_the_controllers_nodes_is_refused():
    selectors = "controller.nodeSelector.pool=a,certificates.nodeSelector.pool=b"
    result = helm("template", CHART, "--set", selectors)
    assert result.returncode != 0 and "certificates.nodeSelector" in result.stderr
