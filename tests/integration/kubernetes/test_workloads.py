"""Tests how the agent scales workloads and coexists with other autoscalers."""
import contextlib
import http.server
import json
import os
import re
import ssl
import threading

import pytest
from harness.control_plane import RBAC
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    SOURCE,
    assert_always,
    http_get,
    run_regent,
    wait_until,
    write,
)

MANAGER_FLAGS = ["--horizontal-pod-autoscaler-sync-period=1s"]
WATCH = ["list", "watch"]
READ = {"apiGroups": ["apps", ""], "resources": ["deployments", "pods"], "verbs": WATCH}
HPAS = {"apiGroups": ["autoscaling"], "resources": ["horizontalpodautoscalers"], "verbs": WATCH}
KEDA = {"apiGroups": ["keda.sh"], "resources": ["scaledobjects"], "verbs": WATCH}
SCALE = {"apiGroups": ["apps"], "resources": ["deployments/scale"], "verbs": ["get", "patch"]}


@pytest.fixture(scope="module")
def fleet(plane):
    with running_fleet(1, *FAST_ELECTION, "--scaling-interval", "1s", validity="1d") as fleet:
        fleet.agent("kubernetes", "default", *plane.agent_flags(), hook=())
        yield fleet


class Target:
    def __init__(self, fleet, key, spec):
        self.fleet, self.key = fleet, key
        self.spec = {"min": 1, "max": 20, "actuator": {"agent": "kubernetes"}}
        self.put(**spec)

    def put(self, **changes):
        self.spec.update(changes)
        self.fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(self.spec))

    def set(self, size):
        self.fleet.regent_json("target", "override", self.key, "--replicas", str(size))

    def explain(self):
        return self.fleet.regent("explain", "target", self.key, "-v").out

    def wait(self, *texts):
        """Waits until the explanation contains all texts."""
        wait_until(lambda: all(map(self.explain().__contains__, texts)), 90, self.explain)

    def wait_problem(self, reason, cause):
        def status():
            return self.fleet.regent("status").out

        self.wait(f"workload: {reason}: ", cause)
        wait_until(
            lambda: re.search(f"{reason}: .*{re.escape(cause)}.*\n.*\n.* {self.key}\n", status()),
            60,
            status,
        )

    def wait_applied(self, size):
        self.wait(f"scaling to {size} replicas: ok", f"{size} desired, {size} requested")


@pytest.fixture
def target(fleet, namespace):
    """Returns a function that creates a target for one test."""
    with contextlib.ExitStack() as stack:

        def create(name="web", kind="deployment", **spec):
            key = f"default/{namespace}/{kind}/{name}"
            stack.callback(fleet.regent, "target", "delete", key)
            return Target(fleet, key, spec)

        yield create


def resize(plane, path, size):
    plane.patch(path, {"spec": {"replicas": size}})


def generation(plane, path):
    """Returns a number that each change of the size increments."""
    return plane.get(path)["metadata"]["generation"]


def install_crd(plane, group, kind, **subresources):
    plural = f"{kind.lower()}s"
    plane.create(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{group}"},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": [
                    {
                        "name": "v1alpha1",
                        "served": True,
                        "storage": True,
                        "subresources": subresources,
                        "schema": {
                            "openAPIV3Schema": {
                                "type": "object",
                                "x-kubernetes-preserve-unknown-fields": True,
                            }
                        },
                    }
                ],
            },
        }
    )
    wait_until(lambda: plane.request("GET", f"/apis/{group}/v1alpha1/{plural}")[0] == 200, 60, kind)


def test_missing_permissions_are_named(plane, fleet, namespace, target):
    """Also covers a namespaced Role, and one without a rule for the absent KEDA."""
    metadata = {"namespace": namespace, "name": "agent"}
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}
    plane.create(account)
    role = plane.create({"apiVersion": f"{RBAC}/v1", "kind": "Role", "metadata": metadata})
    plane.create(
        {
            "apiVersion": f"{RBAC}/v1",
            "kind": "RoleBinding",
            "metadata": metadata,
            "subjects": [{"kind": "ServiceAccount", **metadata}],
            "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": "agent"},
        }
    )
    path = plane.deployment(namespace, "web", 1)
    flags = plane.agent_flags(plane.service_account_token(namespace, "agent"))
    agent = fleet.agent("limited", "default", *flags, "--kubernetes-namespaces", namespace, hook=())
    web = target(min=2, actuator={"agent": "limited"})
    web.wait_problem("Forbidden", "resources: [deployments]")

    plane.patch(role, {"rules": [READ, SCALE]})
    web.wait_problem("Forbidden", "resources: [horizontalpodautoscalers]")
    web.wait("2 desired, 1 requested")
    fleet.wait_ticks("scale", 2)
    assert generation(plane, path) == 1

    has_keda = plane.request("GET", "/apis/keda.sh")[0] == 200
    plane.patch(role, {"rules": [READ, HPAS] + [KEDA] * has_keda})
    web.wait_problem("Forbidden", "resources: [deployments/scale], verbs: [patch]")

    write(*os.path.split(flags[-1]), plane.token)  # The agent reads a rotated token.
    web.wait_applied(2)
    agent.stop()


def test_emergency_stop_leaves_manual_scaling_alone(plane, fleet, namespace, target):
    path = plane.deployment(namespace, "web", 3)
    web = target(settings={"progress_deadline": "1s"})
    web.wait_applied(3)
    fleet.regent_json("target", "override", "--namespace", namespace)
    web.wait("emergency stop")
    resize(plane, path, 8)
    by_hand = generation(plane, path)
    web.put(min=5)
    web.wait("8 requested")
    fleet.wait_ticks("scale", 2)
    fleet.regent_json("target", "release", "--namespace", namespace)
    web.wait_applied(8)
    assert generation(plane, path) == by_hand


def test_manual_scale_out_is_kept_even_above_max(plane, namespace, target):
    path = plane.deployment(namespace, "web", 2)
    web = target(max=5, settings={"progress_deadline": "1s"})
    web.wait_applied(2)
    resize(plane, path, 4)
    web.wait_applied(4)
    assert generation(plane, path) == 2
    resize(plane, path, 6)
    web.wait_applied(6)
    assert generation(plane, path) == 3


def test_custom_resource_is_scaled_once_its_crd_exists(plane, namespace, target):
    pool = target(kind="pool", min=3)
    pool.wait_problem("UnknownKind", "pool")
    install_crd(plane, "keda.sh", "ScaledObject")  # Early, so that its test need not wait.
    install_crd(
        plane,
        "test.example",
        "Pool",
        scale={
            "specReplicasPath": ".spec.workers.count",
            "statusReplicasPath": ".status.workers",
            "labelSelectorPath": ".status.pods",
        },
    )
    plane.deployment(namespace, "workers", 1)
    path = plane.create(
        {
            "apiVersion": "test.example/v1alpha1",
            "kind": "Pool",
            "metadata": {"namespace": namespace, "name": "web"},
            "spec": {"replicas": 9, "workers": {"count": 2}},
            "status": {"workers": 2, "pods": "app=workers"},
        }
    )
    pool.wait("3 desired, 3 requested, 2 observed, 1 ready")
    assert plane.get(path)["spec"] == {"replicas": 9, "workers": {"count": 3}}
    target(kind="pool.test.example").wait_problem("Conflict", pool.key)


def test_deployment_is_scaled_and_observed(plane, namespace, target):
    path = plane.deployment(namespace, "web", 2)
    web = target(min=0)
    for size in (4, 0, 3):
        web.set(size)
        wait_until(lambda: plane.replicas(path) == size, 60, web.explain)
    web.wait("3 desired, 3 requested, 3 observed, 3 ready")


def test_rejected_write_is_shown_and_retried(plane, namespace, target):
    """The status is 422, as for a concurrent change, so the agent also reads the size again."""
    common = {"metadata": {"name": namespace}}
    api = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
    plane.call(
        "POST",
        f"{api}policies",
        {
            **common,
            "spec": {
                "matchConstraints": {
                    "resourceRules": [
                        {
                            "apiGroups": ["apps"],
                            "apiVersions": ["*"],
                            "operations": ["UPDATE"],
                            "resources": ["deployments/scale"],
                            "resourceNames": ["frozen"],
                        }
                    ]
                },
                "validations": [{"expression": "false", "message": "change freeze"}],
            },
        },
    )
    plane.call(
        "POST",
        f"{api}policybindings",
        {**common, "spec": {"policyName": namespace, "validationActions": ["Deny"]}},
    )
    path = plane.deployment(namespace, "frozen", 1)
    wait_until(
        lambda: plane.request("PATCH", f"{path}/scale", {}, "application/merge-patch+json")[0]
        == 422,
        60,
        "the policy",
    )
    frozen = target("frozen", min=2)
    frozen.wait_problem("APIError", "change freeze")
    plane.delete(f"{api}policies/{namespace}")
    frozen.wait_applied(2)
    wait_until(lambda: "workload:" not in frozen.explain(), 60, frozen.explain)


def test_observation_ends_with_the_watch(plane, fleet, namespace, target):
    proxy = fleet.proxy(plane.port)
    agent = fleet.agent(
        "proxied",
        "default",
        *plane.agent_flags(),
        "--kubernetes-url",
        f"https://127.0.0.1:{proxy.port}",
        hook=(),
    )
    plane.deployment(namespace, "web", 2)
    web = target(actuator={"agent": "proxied"}, settings={"max_observation_age": "3s"})
    web.wait_applied(2)
    proxy.close()
    web.wait("workload: APIError", "2 desired, unknown observed")
    agent.stop()


def test_recreated_workload_is_taken_over_again(plane, namespace, target):
    path = plane.deployment(namespace, "web", 2)
    web = target()
    web.wait_applied(2)
    plane.delete(path)
    web.wait_problem("WorkloadNotFound", "Deployment web")
    web.put(min=3)  # This decision is for the old workload.
    plane.deployment(namespace, "web", 5)
    web.wait_applied(5)
    assert generation(plane, path) == 1


def test_only_the_owners_zero_disables_scaling(plane, fleet, namespace, target):
    path = plane.deployment(namespace, "web", 0)
    web = target(min=2)
    web.wait_problem("ScalingDisabled", "scaled to 0")
    resize(plane, path, 3)
    web.wait_applied(3)
    assert generation(plane, path) == 2
    web.put(min=0)
    web.set(0)
    web.wait_applied(0)
    fleet.regent_json("target", "release", web.key)
    web.put(min=2)
    web.wait_applied(2)
    resize(plane, path, 0)
    web.wait_problem("ScalingDisabled", "scaled to 0")


def test_migration_from_hpa_keeps_the_live_size(plane, fleet, namespace, target):
    path, hpa = plane.deployment(namespace, "web", 2), plane.hpa(namespace, "web")
    web = target(mode="observe")
    web.wait("scaled by: HorizontalPodAutoscaler web", "2 desired, 2 requested")
    assert "Conflict" not in web.explain()
    web.put(mode="enforce", max=1)
    web.wait_problem("Conflict", "HorizontalPodAutoscaler web")
    plane.patch(hpa, {"spec": {"minReplicas": 5}})
    web.wait("1 desired, 5 requested")
    web.put(max=20)
    plane.delete(hpa)
    web.wait_applied(5)
    assert generation(plane, path) == 2
    assert fleet.regent_json("policy", "replay", "--exact")["differing"] == 0


def test_leaving_observe_mode_keeps_the_live_size(plane, namespace, target):
    path = plane.deployment(namespace, "web", 4)
    web = target(mode="observe", max=2)
    web.wait("2 desired, 4 requested")
    web.wait_problem("NoAutoscaler", "no HPA or ScaledObject")
    web.put(mode="enforce", max=20)
    web.wait_applied(4)
    assert generation(plane, path) == 1


def test_scaled_object_blocks_even_an_override(plane, fleet, namespace, target):
    if plane.request("GET", "/apis/keda.sh")[0] != 200:
        install_crd(plane, "keda.sh", "ScaledObject")
    path = plane.deployment(namespace, "web", 1)
    scaled_object = plane.create(
        {
            "apiVersion": "keda.sh/v1alpha1",
            "kind": "ScaledObject",
            "metadata": {"namespace": namespace, "name": "queue"},
            "spec": {"scaleTargetRef": {"name": "web"}},
        }
    )
    web = target()
    web.wait_problem("Conflict", "ScaledObject queue")
    web.set(3)
    assert_always(lambda: plane.replicas(path) == 1, 2, "nothing is written")
    plane.delete(scaled_object)
    web.wait_applied(3)


def test_scaled_object_that_only_serves_metrics_is_no_conflict(plane, namespace, target):
    """A person's pause, paused-replicas and an HPA with the annotation remain conflicts."""
    if plane.request("GET", "/apis/keda.sh")[0] != 200:
        install_crd(plane, "keda.sh", "ScaledObject")
    path = plane.deployment(namespace, "web", 2)
    paused, handover = "autoscaling.keda.sh/paused", {"autoscaling.keda.sh/paused": "regent"}
    hpa = plane.hpa(namespace, "web")
    plane.patch(hpa, {"metadata": {"annotations": handover}})
    others = {
        name: plane.create(
            {
                "apiVersion": "keda.sh/v1alpha1",
                "kind": "ScaledObject",
                "metadata": {"namespace": namespace, "name": name, "annotations": annotations},
                "spec": {"scaleTargetRef": {"name": "web"}},
            }
        )
        for name, annotations in {
            "a": {paused: "true"},
            "b": {**handover, f"{paused}-replicas": "2"},
        }.items()
    }
    web = target(min=3)
    web.wait_problem("Conflict", "HorizontalPodAutoscaler web")
    plane.delete(hpa)
    for name, scaled_object in others.items():
        web.wait(f"Conflict: ScaledObject {name}", f"{paused}=regent")
        assert generation(plane, path) == 1
        plane.patch(
            scaled_object, {"metadata": {"annotations": {**handover, f"{paused}-replicas": None}}}
        )
    web.wait_applied(3)
    plane.patch(others["a"], {"metadata": {"annotations": None}})
    web.wait("Conflict: ScaledObject a")


def test_stalls_are_shown_with_their_cause(plane, namespace, target):
    quota = plane.create(
        {
            "apiVersion": "v1",
            "kind": "ResourceQuota",
            "metadata": {"namespace": namespace, "name": "disk"},
            "spec": {"hard": {"requests.ephemeral-storage": "1"}},
        }
    )
    wait_until(lambda: "used" in plane.get(quota)["status"], 60, "the quota is enforced")
    plane.deployment(namespace, "large", 1, resources={"requests": {"cpu": "200000"}})
    plane.deployment(namespace, "slow", 1, {"ready-after": "3000"}, progressDeadlineSeconds=1)
    path = plane.deployment(namespace, "web", 1, resources={"requests": {"ephemeral-storage": "2"}})
    spec = plane.get(path)["spec"]
    plane.create(
        {
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "metadata": {"namespace": namespace, "name": "web"},
            "spec": {"selector": spec["selector"], "template": spec["template"]},
        }
    )
    stateful = target(kind="statefulset", min=2)
    large, slow, web = target("large"), target("slow"), target(min=2)
    large.wait_problem("Unschedulable", "Insufficient cpu")
    slow.wait_problem("ProgressDeadlineExceeded", "timed out progressing")
    web.wait_problem("ReplicaFailure", "quota: disk")
    stateful.wait_problem("ReplicaFailure", "quota: disk")


def test_rollout_with_a_ready_surge_pod_is_not_stuck(plane, fleet, namespace, target):
    path = plane.deployment(namespace, "web", 2, minReadySeconds=500)
    plane.wait_ready_replicas(path, 2)
    plane.patch(path, {"spec": {"template": {"metadata": {"annotations": {"version": "2"}}}}})
    web = target(settings={"progress_deadline": "1s"})
    web.wait("2 desired, 2 requested, 3 observed, 3 ready")
    fleet.wait_ticks("scale", 3)
    assert fleet.leader().metric(f'regent_target_stuck{{target="{web.key}"}}') == 0


def documented_target(folder):
    with open(f"{SOURCE}/src/docs/guides/kubernetes-workloads.md", encoding="utf-8") as file:
        text = re.search("### The target\n.*?```yaml\n(.*?)```", file.read(), re.S)[1]
    return read_yaml(write(folder, "target.yaml", text))


def read_yaml(path):
    result = run_regent("eval", "--input", path, "input")
    return result.json()["result"][0]["expressions"][0]["value"]


@pytest.fixture
def external_metrics(plane, fleet):
    """Registers the controller as the external metrics API. On loopback it serves plain HTTP,
    so a relay terminates TLS.
    """

    class Relay(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status, text = http_get(fleet.any().http, self.path)
            self.send_response(status or 503)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(text.encode())))
            self.end_headers()
            self.wfile.write(text.encode())

    service = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io"
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(plane.ca_file, plane.file("server.key"))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Relay) as relay:
        relay.socket = tls.wrap_socket(relay.socket, True, do_handshake_on_connect=False)
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        plane.patch(service, {"spec": {"service": {"port": relay.server_port}}})
        yield
        plane.patch(service, {"spec": {"service": {"port": plane.metrics_server.port}}})
        relay.shutdown()


@pytest.mark.usefixtures("external_metrics")
def test_hpa_follows_the_documented_cpu_target(plane, fleet, namespace, target, tmp_path):
    spec = documented_target(tmp_path)
    manifest = read_yaml(f"{SOURCE}/contrib/examples/kubernetes/hpa.yaml")
    manifest["metadata"]["namespace"] = namespace
    path = plane.deployment(namespace, "checkout", 3)
    plane.set_metrics(namespace, cpu={"checkout": 4.1}, window_s=0)
    checkout = target("checkout", **{**spec, "actuator": {"agent": "absent"}})
    hpa = plane.create(manifest)
    wait_until(lambda: "no policy decision" in str(plane.get(hpa)), 90, lambda: plane.get(hpa))
    assert generation(plane, path) == 1
    checkout.put(**spec)
    checkout.wait("scaled by: HorizontalPodAutoscaler checkout", "6 desired, 6 requested")
    assert f"scaled target: target={checkout.key}" not in fleet.agents["kubernetes"].log_text()


def test_terminating_pods_count_once_and_not_for_ever(plane, namespace, target):
    """The node of these pods completes no deletion, as if it were lost."""
    spec = plane.get(plane.deployment(namespace, "model", 0))["spec"]
    pod = spec["template"]["spec"]
    pod.update(nodeName="node-1", schedulerName="none", terminationGracePeriodSeconds=3000)
    paths, pods = {}, f"/api/v1/namespaces/{namespace}/pods"
    for name, kind, more in [
        ("web", "Deployment", {}),
        ("db", "StatefulSet", {"podManagementPolicy": "Parallel"}),
    ]:
        template = {"metadata": {"labels": {"app": name}}, "spec": pod}
        selector = {"matchLabels": {"app": name}}
        paths[name] = plane.create(
            {
                "apiVersion": "apps/v1",
                "kind": kind,
                "metadata": {"namespace": namespace, "name": name},
                "spec": {"replicas": 4, "selector": selector, "template": template, **more},
            }
        )

    def list_pods(query=""):
        return [each["metadata"] for each in plane.get(pods + query)["items"]]

    def list_terminating(query=""):
        return [
            f"{pods}/{each['name']}" for each in list_pods(query) if "deletionTimestamp" in each
        ]

    def run(name):
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        plane.patch(f"{pods}/{name}/status", {"status": status})

    wait_until(lambda: len(list_pods()) == 8, 60, list_pods)
    for each in list_pods():
        run(each["name"])
    web, db = target(), target("db", "statefulset")
    for each in web, db:
        each.wait("4 observed, 4 ready\n")
        each.set(1)
    web.wait("1 requested, 1 observed, 1 ready, 3 stopping\n")
    wait_until(lambda: len(list_terminating()) == 6, 60, list_pods)
    db.wait("1 requested, 4 observed")
    assert "stopping" not in db.explain()

    finished, deleted, _ = list_terminating("?labelSelector=app%3Dweb")
    plane.patch(f"{finished}/status", {"status": {"phase": "Succeeded"}})
    web.wait("2 stopping")
    plane.request("DELETE", deleted, {"gracePeriodSeconds": 0})
    web.wait("1 stopping")

    # A rolling update replaces the last pod.
    plane.patch(paths["web"], {"spec": {"template": {"metadata": {"annotations": {"v": "2"}}}}})
    web.wait("2 observed, 1 ready, 1 stopping\n")
    run(max(list_pods(), key=lambda each: int(each["resourceVersion"]))["name"])
    web.wait("1 observed, 1 ready, 2 stopping\n")

    for path in list_terminating():
        plane.request("DELETE", path, {"gracePeriodSeconds": 1})
    web.wait("1 observed, 1 ready\n")
    db.wait("1 observed, 1 ready\n")
    assert len(list_terminating()) >= 5


def test_kubectl_hook_scales_and_observes(plane, namespace):
    def hook(action, desired=0, token=9):
        line = {"target": f"eu/{namespace}/deployment/web", "desired": desired, "token": token}
        return plane.run(
            os.path.join(SOURCE, "contrib/integrations/hooks/kubectl"),
            action,
            stdin=json.dumps(line, separators=(",", ":")) + "\n",
            check=False,
        )

    assert hook("observe").returncode != 0
    plane.deployment(namespace, "web", 1)
    for size in (2, 0):
        assert hook("scale", size).returncode == 0
        counts = dict.fromkeys(["requested", "replicas", "ready"], size)
        wait_until(lambda: json.loads(hook("observe").stdout) == counts, 60, counts)
    assert "fencing token 8 is older than 9" in hook("scale", 3, token=8).stderr
    assert json.loads(hook("observe").stdout)["requested"] == 0
    assert hook("scale", 1, token=10).returncode == 0
