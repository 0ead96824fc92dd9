"""Tests the Helm chart: its rendering, and its life cycle on a real control plane, where
pod_runner.py runs its pods. Each fixture takes the one installation a step further.
"""
import base64
import contextlib
import itertools
import json
import os
import re
import ssl
import subprocess
import time

import linux_namespace
import pod_runner
import pytest
from harness.control_plane import find_program
from harness.fleet import CRASHED, SLOW, SOURCE, code_blocks, run_regent, wait_until
from harness.guide_reader import GuideReader

CONTROLLERS = pod_runner.CONTROLLERS
MANAGER_FLAGS = ["--horizontal-pod-autoscaler-sync-period=2s"]
CHART = f"{SOURCE}/deploy/helm/regent"
ALL_OPTIONS = [
    "-f",
    f"{SOURCE}/tests/integration/kubernetes/chart_values.yaml",
    "-f",
    f"{SOURCE}/deploy/istio/values.yaml",
]
CERT_MANAGER = ["--set", "certificates.provider=cert-manager"]
AGENT_ONLY = [
    "--set",
    "controller.enabled=false,region=eu,agent.existingSecret=regent-agent-eu",
    "--set",
    "agent.controllers={%s}" % ",".join(f"regent-controller-{n}.regent.svc" for n in (1, 2, 3)),
]
SECRETS = "/api/v1/namespaces/regent/secrets"
WEB = "/apis/apps/v1/namespaces/shop/deployments/web"
TARGET = "/apis/regent.example/v1alpha1/namespaces/shop/scalingtargets/web"
MEMBERS = [f"regent-controller-{n}" for n in (1, 2, 3)]
AGENTS = [f"regent-agent-{n}" for n in (1, 2)]
KEY = "default/shop/deployment/web"


# -- Rendering ----------------------------------------------------------------


def helm(*args):
    path = find_program("helm") or pytest.skip(
        "helm is not installed; run contrib/peers kubernetes"
    )
    return subprocess.run([path, *args], capture_output=True, text=True, check=False)


def template(*args):
    result = helm("template", "regent", CHART, "-n", "regent", *args)
    assert result.returncode == 0, result.stderr
    return result.stdout


def parse(text):
    """Returns the documents of a YAML text."""
    return run_regent(
        "eval",
        "--stdin-input",
        "--format",
        "raw",
        "[d | d := yaml.unmarshal(input[_]); d != null]",
        stdin=json.dumps(text.split("\n---\n")),
    ).json()


def read(path):
    with open(os.path.join(SOURCE, path), encoding="utf-8") as file:
        return file.read()


def specs(manifests, kind):
    return {m["metadata"]["name"]: m["spec"] for m in manifests if m["kind"] == kind}


def config_of(workload, file):
    """Returns a configuration file in the spec of a StatefulSet or a DaemonSet."""
    return parse(workload["template"]["metadata"]["annotations"][f"regent.example/{file}"])[0]


@pytest.mark.main_path
@pytest.mark.parametrize("args", [[], ALL_OPTIONS, ALL_OPTIONS + CERT_MANAGER, AGENT_ONLY])
def test_chart_passes_lint_and_renders_deterministically(args):
    result = helm("lint", "--strict", CHART, *args)
    assert result.returncode == 0, result.stdout
    assert template(*args) == template(*args, "--is-upgrade")


@pytest.mark.parametrize(
    "values, named",
    [
        ("controler.replicas=3", "controler"),
        ("controller.replicas=2", "replicas"),
        ("region=EU/1", "region"),
        ("certificates.provider=none", "provider"),
        ("controller.config.peers=x", "peers"),
        ("prometheus.servers.a.pkiSecret=x", "url"),
        ("controller.enabled=false", "agent.controllers"),
        ("controller.enabled=false,agent.controllers={a}", "agent.existingSecret"),
        (
            "controller.enabled=false,agent.controllers={a},agent.enabled=false,"
            "nodeAgents.enabled=true",
            "controller.enabled=true",
        ),
        ("nodeAgents.cpuCounters=true", "nodeAgents.enabled"),
        ("controller.remoteRegions={default}", "remoteRegions"),
    ],
)
def test_invalid_values_are_refused(values, named):
    result = helm("template", CHART, "--set", values)
    assert result.returncode != 0 and named in result.stderr


def test_values_of_the_guide_to_company_networks_reach_the_controllers(tmp_path):
    values = tmp_path / "values.yaml"
    values.write_text(read("src/docs/guides/ports.md").split("```yaml")[-1].split("```")[0])
    controllers = specs(parse(template("-f", str(values))), "StatefulSet")["regent-controller"]
    config = config_of(controllers, "regentd.yaml")
    assert config["prometheus-url"] == "https://mimir.example/prometheus proxy=environment"
    assert "s3-key=/egress/" in config["pull-servers"][0]
    (container,) = controllers["template"]["spec"]["containers"]
    assert {"https_proxy", "SSL_CERT_FILE"} <= {variable["name"] for variable in container["env"]}
    assert "/egress" in [mount["mountPath"] for mount in container["volumeMounts"]]


def test_changed_configuration_reaches_pods_only_through_their_template():
    """Otherwise a wrong value would stop the pods that a halted update has spared."""
    values = "controller.config.a=b,agent.config.a=b,nodeAgents.config.a=b"
    before, after = parse(template(*ALL_OPTIONS)), parse(template(*ALL_OPTIONS, "--set", values))
    changed = sorted(manifest["kind"] for manifest in after if manifest not in before)
    assert changed == ["DaemonSet", "StatefulSet", "StatefulSet"]


def spread_of(text, name):
    pod = specs(parse(text), "StatefulSet")[name]["template"]["spec"]
    return {each["topologyKey"].split("/")[1]: each for each in pod["topologySpreadConstraints"]}


def test_own_constraint_for_zones_keeps_the_spread_over_nodes():
    zone = {"topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "DoNotSchedule"}
    text = template("--set-json", f"controller.topologySpreadConstraints=[{json.dumps(zone)}]")
    spread = spread_of(text, "regent-controller")
    assert spread["hostname"]["whenUnsatisfiable"] == "DoNotSchedule"
    assert spread["zone"]["whenUnsatisfiable"] == "DoNotSchedule"


def test_pods_can_be_patched_only_on_request():
    def namespaces(*args):
        rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["patch"]}
        roles = [m for m in parse(template(*args)) if rule in m.get("rules", [])]
        return [role["metadata"].get("namespace") for role in roles]

    assert namespaces() == []
    assert namespaces("--set", "rbac.patchPods=true,rbac.namespaces={shop}") == ["shop"]


def test_agents_have_no_path_without_a_token():
    """tests/system/attack/test_agent_tenancy.py shows that such an agent has no other socket."""
    text = template("--set", "nodeAgents.enabled=true", *CERT_MANAGER)
    assert not re.search("hostNetwork|hostPath|hostPort|hostIPC|hostPID", text)
    workloads = specs(parse(text), "StatefulSet") | specs(parse(text), "DaemonSet")
    for name in "regent-agent", "regent-node-agent":
        config = config_of(workloads[name], "regent-agent.yaml")
        assert config["http-address"] == "0.0.0.0:7420"
        assert config.keys().isdisjoint(("socket", "sources", "grpc-address", "insecure"))


def test_node_agents_need_one_value_and_mount_no_key():
    text = template("--set", "nodeAgents.enabled=true")
    assert "cert-manager" not in text
    pod = str(specs(parse(text), "DaemonSet")["regent-node-agent"]["template"]["spec"]["volumes"])
    secrets = set(re.findall(r"[nN]ame': '(regent-[\w-]+)", pod))
    assert secrets == {"regent-ca-certificate", "regent-tokens-node-agent"}
    assert "tokenreviews" in text and "tokenreviews" not in template()
    assert ":controller-nodes" in text and ":controller-nodes" not in template()
    closed = template("--set", "nodeAgents.enabled=true,nodeAgents.config.pod-http-address=")
    assert "7422" in text and "7422" not in closed


def test_cpu_counters_add_only_two_read_only_mounts_and_a_user_id():
    before = parse(template("--set", "nodeAgents.enabled=true"))
    after = parse(template("--set", "nodeAgents.enabled=true,nodeAgents.cpuCounters=true"))
    (daemon_set,) = (manifest["spec"] for manifest in after if manifest not in before)
    root = config_of(daemon_set, "regent-agent.yaml")["host-root"]
    pod = daemon_set["template"]["spec"]
    (container,) = pod["containers"]
    paths = {v["name"]: v["hostPath"]["path"] for v in pod["volumes"] if "hostPath" in v}
    mounts = [mount for mount in container["volumeMounts"] if mount["name"] in paths]
    assert sorted(paths.values()) == ["/proc", "/sys/fs/cgroup"] and len(mounts) == 2
    assert all(m["readOnly"] and m["mountPath"] == root + paths[m["name"]] for m in mounts)
    for key in "runAsUser", "runAsGroup":
        assert container["securityContext"].pop(key) == 64913
    pod["volumes"] = [volume for volume in pod["volumes"] if volume["name"] not in paths]
    container["volumeMounts"] = [m for m in container["volumeMounts"] if m not in mounts]
    assert pod == specs(before, "DaemonSet")["regent-node-agent"]["template"]["spec"]


def test_default_image_is_the_dockerfiles():
    version = parse(read(f"{CHART}/Chart.yaml"))[0]["appVersion"]
    assert f"[{version}]" in read("configure.ac")
    assert f"-t regent:{version} " in read("deploy/Dockerfile")
    assert f'image.version="{version}"' in read("deploy/Dockerfile")


def test_cert_manager_issues_what_the_job_does():
    def job_arguments(manifests):
        (job,) = (spec for name, spec in specs(manifests, "Job").items() if "-pki-" in name)
        return {
            argument.split("=", 1)[1]
            for argument in job["template"]["spec"]["containers"][0]["args"]
            if argument.startswith(("--certificate=", "--ca="))
        }

    manifests = parse(template(*ALL_OPTIONS, *CERT_MANAGER))
    assert not job_arguments(manifests)
    assert job_arguments(parse(template(*ALL_OPTIONS))) - {"regent-ca"} == {
        ",".join(
            [
                spec["uris"][0].replace("spiffe://regent/", f"{spec['secretName']}="),
                *spec.get("dnsNames", []),
            ]
        )
        for spec in specs(manifests, "Certificate").values()
        if "isCA" not in spec and "uris" in spec
    }


@pytest.mark.main_path
def test_prometheus_rule_has_the_shipped_rules():
    assert [specs(parse(template(*ALL_OPTIONS)), "PrometheusRule")["regent"]] == parse(
        read("contrib/integrations/prometheus/regent.rules.yml")
    )
    rules = template(
        *AGENT_ONLY,
        "--set",
        "prometheusRule.enabled=true",
        "--set",
        "prometheusRule.runbookUrl=https://docs.example/#",
    )
    assert "https://docs.example/#circuit_open" in rules and "file://" not in rules
    assert "RegentCertificateExpiring" in rules and "RegentNoLeader" not in rules


# -- Installation -------------------------------------------------------------


class Cluster:
    """A control plane whose pod runner runs the release "regent"."""

    def __init__(self, plane, runner):
        self.plane, self.runner, self.job_numbers = plane, runner, itertools.count()

    def wait(self, condition, description):
        # The pause keeps polling from loading the API server.
        return wait_until(
            lambda: condition() or time.sleep(0.3), 150, lambda: description + self.runner.logs()
        )

    def pod(self, prefix):
        return self.runner.find("regent", prefix)

    def wait_ready(self, replaced=()):
        self.wait(
            lambda: all(
                pod and pod not in replaced and pod.is_ready()
                for pod in map(self.pod, MEMBERS + AGENTS)
            ),
            "ready pods",
        )

    def install(self, *args):
        result = self.plane.run(
            "helm", "install", "regent", CHART, "-n", "regent", "--create-namespace", *args
        )
        assert "Warning" not in result.stderr
        self.wait_ready()

    def regent(self, *args):
        """Runs regent in a controller's pod, and returns its output."""
        return self.pod(MEMBERS[0]).output("regent", *args)

    def lease(self):
        return json.loads(self.regent("target", "show", KEY, "--json"))["lease"]

    def active_agent(self):
        """Returns the pod that holds the workload's lease."""
        return self.pod(self.lease()["agent"].replace("kubernetes", "regent-agent"))

    def agent_logs(self):
        return "".join(self.pod(name).log_text() for name in AGENTS)

    def events(self, reason):
        """Returns how often the ScalingTargets in shop have had an Event with this reason."""
        return sum(
            event["count"]
            for event in self.plane.get(
                "/api/v1/namespaces/shop/events?fieldSelector=involvedObject.kind=ScalingTarget,"
                f"reason={reason}"
            )["items"]
        )

    def wait_status(self, replicas):
        """Waits until the ScalingTarget is ready at this size."""

        def check():
            status = self.plane.get(TARGET)["status"]
            return status.get("currentReplicas") == replicas and any(
                (c["type"], c["status"]) == ("Ready", "True") for c in status["conditions"]
            )

        self.wait(check, "the status")

    def secret(self, name, key):
        return base64.b64decode(self.plane.get(f"{SECRETS}/{name}")["data"][key]).decode()

    def renew(self, *args):
        """Runs the CronJob once, with further arguments. Returns its exit status and output."""
        spec = self.plane.get("/apis/batch/v1/namespaces/regent/cronjobs/regent-pki")["spec"][
            "jobTemplate"
        ]["spec"]
        spec["template"]["spec"]["containers"][0]["args"] += args
        name = f"renew-{next(self.job_numbers)}"
        self.plane.create(
            {
                "apiVersion": "batch/v1",
                "kind": "Job",
                "spec": spec | {"backoffLimit": 0},
                "metadata": {"namespace": "regent", "name": name},
            }
        )
        pod = self.wait(lambda: self.pod(name), name)
        self.wait(lambda: not pod.thread.is_alive(), name)
        return pod.exit_status, pod.log_text()

    def resizes(self):
        """Returns how often the workload's size has changed."""
        return self.plane.get(WEB)["metadata"]["generation"] - 1

    def scale_with_load(self, replicas):
        """Raises the load, and asserts that Regent follows it in one step."""
        before = self.resizes()
        self.plane.set_metrics("shop", cpu={"web": 0.69 * replicas})
        self.wait(lambda: self.resizes() != before, "a scale-out")
        assert (self.plane.replicas(WEB), self.resizes()) == (replicas, before + 1)


def create_restricted_namespace(plane, name):
    plane.patch(
        f"/api/v1/namespaces/{plane.namespace(name)}",
        {
            "metadata": {
                "labels": {
                    f"pod-security.kubernetes.io/{mode}": "restricted"
                    for mode in ("enforce", "warn")
                }
            }
        },
    )


def create_foreign_crds(plane):
    """Creates schemaless CRDs for the operators that are not installed."""
    for group, kind in [
        ("monitoring.coreos.com", "ServiceMonitor"),
        ("monitoring.coreos.com", "PrometheusRule"),
    ]:
        plane.create(
            {
                "apiVersion": "apiextensions.k8s.io/v1",
                "kind": "CustomResourceDefinition",
                "metadata": {"name": f"{kind.lower()}s.{group}"},
                "spec": {
                    "group": group,
                    "scope": "Namespaced",
                    "names": {"kind": kind, "plural": f"{kind.lower()}s"},
                    "versions": [
                        {
                            "name": "v1",
                            "served": True,
                            "storage": True,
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


@pytest.fixture(scope="module")
def reader(plane):
    """Follows the Kubernetes guide until the HPA is replaced. The pod runner needs no image, and
    has a workload of its own. get_started.py follows the whole guide on real nodes.
    """
    with GuideReader("kubernetes", plane.env) as reader:
        (reader.folder / "deploy").symlink_to(f"{SOURCE}/deploy")
        names = "build", "install", "sample", "import", "list", "switch"
        reader.steps = dict(zip(names, reader.blocks("sh"), strict=False))
        yield reader


@pytest.fixture(scope="module")
def installed(plane, reader):
    if not linux_namespace.is_supported():
        pytest.skip("running pods needs iproute2 and unprivileged user namespaces")
    create_foreign_crds(plane)
    create_restricted_namespace(plane, "regent")
    plane.set_metrics(plane.namespace("shop"), cpu={"web": 0.69 * 4}, window_s=1)
    plane.wait_ready_replicas(plane.deployment("shop", "web", 4), 4)
    plane.hpa("shop", "web")
    with contextlib.closing(pod_runner.PodRunner(plane)) as runner:
        cluster = Cluster(plane, runner)
        assert "Warning" not in reader.run(f"exec 2>&1; {reader.steps['install']}")
        cluster.wait_ready()
        yield cluster
    for pod in runner.pods.values():
        assert pod.restarts == 0 and not CRASHED.search(pod.log_text()), pod.log_text()


@pytest.mark.parametrize("names", [MEMBERS, AGENTS])
def test_pods_have_only_the_keys_of_their_role(installed, names):
    keys = {installed.secret(name, "tls.key") for name in names}
    for pod in map(installed.pod, names):
        files = pod.output("find", "/secrets", "-name", "*.key").split()
        assert {pod.output("cat", file) for file in files} == keys


@pytest.mark.parametrize(
    "taint, policy",
    [
        ("node-role.kubernetes.io/control-plane", "Honor"),
        ("node.kubernetes.io/unschedulable", "Ignore"),
    ],
)
def test_pods_wait_for_a_drained_node_but_not_for_a_reserved_one(installed, plane, taint, policy):
    spec = {"taints": [{"key": taint, "effect": "NoSchedule"}]}
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "tainted"}, "spec": spec}
    path = plane.create(node)
    text = plane.helm("template", "regent", CHART, "-n", "regent", "--dry-run=server")
    plane.delete(path)
    for name in "regent-controller", "regent-agent":
        assert spread_of(text, name)["hostname"]["nodeTaintsPolicy"] == policy


def is_allowed(plane, account, verb, group, resource, namespace, name=""):
    resource, _, subresource = resource.partition("/")
    return plane.call(
        "POST",
        "/apis/authorization.k8s.io/v1/subjectaccessreviews",
        {
            "spec": {
                "user": f"system:serviceaccount:regent:regent-{account}",
                "resourceAttributes": {
                    "verb": verb,
                    "group": group,
                    "resource": resource,
                    "subresource": subresource,
                    "namespace": namespace,
                    "name": name,
                },
            }
        },
    )["status"]["allowed"]


def test_roles_are_minimal(installed, plane):
    assert is_allowed(plane, "agent", "patch", "argoproj.io", "rollouts/scale", "shop")
    for request in [
        ("agent", "get", "", "secrets", "regent", "regent-ca"),
        ("agent", "list", "", "configmaps", "shop"),
        ("agent", "patch", "apps", "deployments", "shop"),
        ("agent", "patch", "", "pods", "shop"),
        ("agent", "patch", "regent.example", "scalingtargets", "shop"),
        ("controller", "list", "", "pods", "regent"),
        ("controller", "delete", "", "pods", "regent", "regent-agent-1"),
        ("controller", "patch", "apps", "statefulsets", "regent", "regent-controller"),
        ("controller", "get", "", "secrets", "regent", "regent-ca"),
        ("pki", "get", "", "secrets", "regent", "other"),
        ("pki", "create", "", "secrets", "shop"),
    ]:
        assert not is_allowed(plane, *request), request
    admin = json.dumps(plane.get("/apis/rbac.authorization.k8s.io/v1/clusterroles/admin"))
    assert "scalingtargets" in admin and "rulesets" in admin and "policybundles" not in admin


@pytest.mark.parametrize("component, pods", [("controller", 3), ("agent", 2)])
def test_disruption_budget_allows_one_eviction(installed, plane, component, pods):
    path = f"/apis/policy/v1/namespaces/regent/poddisruptionbudgets/regent-{component}"
    installed.wait(
        lambda: {"currentHealthy": pods, "disruptionsAllowed": 1}.items()
        <= plane.get(path)["status"].items(),
        "the budget",
    )


def test_certificates_are_renewed_only_when_due(installed):
    ca = installed.secret("regent-ca", "tls.key")
    status, output = installed.renew()
    assert status == 0 and set(output.split()[1::2]) == {"unchanged"}
    # A third of this period is more than even the CA has left.
    status, output = installed.renew("--valid=12000d")
    assert status == 1 and "expires soon" in output and output.count("updated") == 5
    for pod in map(installed.pod, MEMBERS + AGENTS):
        installed.wait(lambda: "loaded new credentials" in pod.log_text(), "a reload")
    assert installed.secret("regent-ca", "tls.key") == ca


def test_renewal_deletes_only_the_finished_pods_of_earlier_runs(installed, plane):
    """The Job of the installation stays, so that a GitOps tool sees no difference."""
    pods, jobs = "/api/v1/namespaces/regent/pods", "/apis/batch/v1/namespaces/regent/jobs"
    (job,) = (j for j in plane.get(jobs)["items"] if "regent-pki" in j["metadata"]["name"])
    spec = job["spec"]["template"]["spec"] | {"schedulerName": "none"}
    for name, instance, phase in [
        ("failed", "regent", "Failed"),
        ("running", "regent", "Running"),
        ("foreign", "other", "Succeeded"),
    ]:
        labels = {
            "app.kubernetes.io/name": "regent",
            "app.kubernetes.io/instance": instance,
            "app.kubernetes.io/component": "pki",
        }
        plane.call("POST", pods, {"metadata": {"name": name, "labels": labels}, "spec": spec})
        plane.patch(f"{pods}/{name}/status", {"status": {"phase": phase}})
    assert installed.renew()[0] == 0

    def remaining():
        listed = plane.get(f"{pods}?labelSelector=app.kubernetes.io/component=pki")["items"]
        return sorted(pod["metadata"]["name"].split("-")[0] for pod in listed)

    installed.wait(lambda: remaining() == ["foreign", "renew", "running"], "the deletion")
    assert plane.get(f"{jobs}/{job['metadata']['name']}")["status"]["succeeded"] == 1
    for name in "foreign", "running":
        plane.delete(f"{pods}/{name}")


def test_certificates_are_renewed_even_if_the_deletion_fails(installed):
    status, output = installed.renew("--delete-finished-pods=not a selector")
    assert status == 1 and "deletecollection" in output and "regent-controller-1" in output


def test_lost_ca_is_not_replaced(installed, plane):
    ca = plane.get(f"{SECRETS}/regent-ca")
    plane.delete(f"{SECRETS}/regent-ca")
    status, output = installed.renew()
    plane.create(ca | {"metadata": {"namespace": "regent", "name": "regent-ca"}})
    assert status == 1 and "restore the CA" in output


# -- Migration ----------------------------------------------------------------


@pytest.fixture(scope="module")
def imported(installed, plane, reader):
    reader.run(reader.steps["import"])
    installed.wait(
        lambda: plane.get(TARGET).get("status", {}).get("desiredReplicas") == 4, "a recommendation"
    )
    return installed


def test_imported_hpa_is_observed_and_reported(imported, reader):
    reader.wait_for(reader.steps["list"], "shop web ... 4 4 observe")
    imported.wait(
        lambda: "shop/deployment/web" in reader.run("regent report || true"),
        "the report",
    )
    assert imported.resizes() == 0


@pytest.fixture(scope="module")
def enforcing(imported, reader):
    reader.run(reader.steps["switch"])
    imported.scale_with_load(6)
    return imported


@pytest.mark.main_path
def test_agent_scales_and_records_events_with_its_role(enforcing, plane):
    enforcing.wait(
        lambda: plane.get(
            "/api/v1/namespaces/shop/events?fieldSelector=" "involvedObject.kind=ScalingTarget"
        )["items"],
        "an Event",
    )
    assert enforcing.resizes() == 1
    assert "forbidden" not in enforcing.agent_logs().lower()


def test_migration_guide_goes_back_and_switches_again(enforcing, reader):
    def follow(section):
        (block,) = code_blocks("src/docs/guides/kubernetes-migration.md", "sh", section)
        return block

    reader.run(follow("Go back"))
    reader.run(follow("1. Import"))
    reader.wait_for(follow("2. Observe and compare"), "shop web ... 6 6 observe")
    reader.run(follow("3. Switch to enforce"))
    reader.wait_for(follow("2. Observe and compare"), "shop web ... 6 6 enforce True")
    assert enforcing.resizes() == 1


# -- Failure of an agent ------------------------------------------------------


def test_standby_scales_within_30_s_of_a_node_failure(enforcing):
    enforcing.wait(lambda: enforcing.events("ScaledUp") == 1, "the first Event")
    failed, start = enforcing.active_agent(), time.monotonic()
    with failed.frozen():
        enforcing.scale_with_load(8)
        print(f"scaled after {time.monotonic() - start:.1f} s")
        # The old lease must run out first: 10 s, and 5 s for clock errors and elections.
        assert 10 < time.monotonic() - start < 30 * SLOW
        assert enforcing.lease()["hold_ms"] == 10000
        enforcing.wait_status(8)
    enforcing.wait(lambda: "standby" in failed.log_text(), "the old agent's return")
    enforcing.wait(lambda: enforcing.events("ScaledUp") == 2, "the second Event")
    assert enforcing.active_agent() is not failed


def test_agent_that_is_cut_off_stops_writing(enforcing):
    """It still reaches the API server, and cannot tell its state from an outage."""
    failed, before = enforcing.active_agent(), enforcing.events("ScaledUp")
    log_start, outages = len(failed.log_text()), enforcing.events("ControllersUnreachable")
    with failed.cut_off():
        enforcing.scale_with_load(10)
        enforcing.wait(lambda: "standby" in failed.log_text()[log_start:], "the old agent")
        enforcing.wait_status(10)
        enforcing.wait(lambda: enforcing.events("ScaledUp") == before + 1, "the Event")
        assert enforcing.events("ControllersUnreachable") == outages + 1
    assert "scaled target" not in failed.log_text()[log_start:]
    enforcing.wait_ready()


@pytest.fixture(scope="module")
def drained(enforcing, plane):
    """Moves both agents from the only node to two new ones."""
    enforcing.old_agents = list(map(enforcing.pod, AGENTS))
    for name in "node-2", "node-3":
        enforcing.runner.serve_node(plane.node(name))
    plane.kubectl(
        "drain",
        "node-1",
        "--delete-emptydir-data",
        "--pod-selector=app.kubernetes.io/component=agent",
    )
    enforcing.wait_ready(replaced=enforcing.old_agents)
    plane.kubectl("uncordon", "node-1")
    return enforcing


def test_drain_evicts_one_agent_at_a_time(drained):
    first, second = sorted(
        (old.stopped_at, drained.pod(name).started_at)
        for name, old in zip(AGENTS, drained.old_agents)
    )
    assert first[1] < second[0]


# -- Upgrade ------------------------------------------------------------------


@pytest.fixture(scope="module")
def upgraded(enforcing, drained, plane):
    enforcing.old_members = list(map(drained.pod, MEMBERS))
    enforcing.old_resizes = enforcing.resizes()
    old_agents, ca = list(map(enforcing.pod, AGENTS)), enforcing.secret("regent-ca", "tls.key")
    enforcing.agents_before_upgrade = old_agents
    plane.namespace("team")
    plane.delete("/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io")
    plane.helm("upgrade", "regent", CHART, "-n", "regent", *ALL_OPTIONS)
    enforcing.wait_ready(replaced=enforcing.old_members + old_agents)
    enforcing.wait(lambda: enforcing.pod("regent-node-agent").is_ready(), "the node agent")
    assert enforcing.secret("regent-ca", "tls.key") == ca
    return enforcing


def test_upgrade_restarts_one_member_at_a_time_and_keeps_sizes(upgraded, plane):
    """Every member has a new IP address afterward, so this also tests name resolution."""
    outages = sorted(
        (old.stopped_at, upgraded.pod(old.name).started_at) for old in upgraded.old_members
    )
    assert all(first[1] < second[0] for first, second in itertools.pairwise(outages))
    assert upgraded.resizes() == upgraded.old_resizes
    for names in MEMBERS, AGENTS:
        assert len({upgraded.pod(name).spec["nodeName"] for name in names}) == len(names)
    assert not is_allowed(plane, "agent", "list", "", "pods", "kube-system")
    # The namespace default has the ingress proxies, and no workload that the agent may see.
    assert is_allowed(plane, "agent", "watch", "", "pods", "default")
    assert not is_allowed(plane, "agent", "list", "apps", "deployments", "default")
    upgraded.scale_with_load(12)
    assert "forbidden" not in upgraded.agent_logs().lower()


def test_upgrade_restarts_one_agent_at_a_time(upgraded):
    assert upgraded.pod(AGENTS[1]).ready_at < upgraded.agents_before_upgrade[0].stopped_at


def test_service_monitors_can_scrape(upgraded, plane):
    monitors = plane.get("/apis/monitoring.coreos.com/v1/servicemonitors")["items"]
    assert len(monitors) == 3
    for monitor in monitors:
        name, (endpoint,) = monitor["metadata"]["name"], monitor["spec"]["endpoints"]
        (port,) = (
            port["targetPort"]
            for service in plane.get("/api/v1/services")["items"]
            if monitor["spec"]["selector"]["matchLabels"].items()
            <= service["metadata"].get("labels", {}).items()
            for port in service["spec"]["ports"]
            if port["name"] == endpoint["port"]
        )
        tls, pod = endpoint["tlsConfig"], upgraded.pod(name)
        context = ssl.create_default_context(cadata=upgraded.secret(**tls["ca"]["secret"]))
        token = upgraded.secret(**endpoint["authorization"]["credentials"])
        assert (
            "regent_certificate_end_time_seconds"
            in pod.https_get(
                port, "/metrics", context, tls["serverName"], {"Authorization": f"Bearer {token}"}
            )[1]
        )
        assert pod.https_get(port, "/metrics")[0] == 401


def test_applications_reach_only_their_namespace_through_a_node_agent(upgraded, plane):
    """Uses the host name, the CA and the audience that the manual names for client libraries."""

    def get(path):
        return upgraded.pod("regent-node-agent").https_get(
            7420, path, context, "regent-node-agent.regent", {"Authorization": f"Bearer {token}"}
        )

    context = ssl.create_default_context(cadata=upgraded.secret("regent-ca-certificate", "ca.crt"))
    account = plane.create(
        {
            "apiVersion": "v1",
            "kind": "ServiceAccount",
            "metadata": {"namespace": "shop", "name": "checkout"},
        }
    )
    token = plane.call("POST", f"{account}/token", {"spec": {"audiences": ["regent"]}})["status"][
        "token"
    ]
    upgraded.wait(
        lambda: "unknown in the namespace shop" in get("/v1/circuits/none")[1],
        "the token is accepted",
    )
    assert get("/v1/data")[0] == 403
    assert "caller" not in plane.get(f"{SECRETS}/regent-tokens-node-agent")["data"]


def test_istio_routes_to_a_listener(upgraded, plane):
    (sidecar,) = specs(
        parse(plane.kubectl("kustomize", f"{SOURCE}/deploy/istio")), "Sidecar"
    ).values()
    pod, (ingress,) = upgraded.pod("regent-node-agent"), sidecar["ingress"]
    assert (
        sidecar["workloadSelector"]["labels"].items()
        <= plane.get(pod.path)["metadata"]["labels"].items()
    )
    host, port = ingress["defaultEndpoint"].split(":")
    pod.sandbox.connect((host, int(port))).close()
    cluster = r'cluster_name: "outbound\|(\d+)\|\|([a-z-]+)\.([a-z-]+)\.svc\.cluster\.local"'
    ((port, name, namespace),) = set(re.findall(cluster, run_regent("integrate", "istio").out))
    service = plane.get(f"/api/v1/namespaces/{namespace}/services/{name}")
    # Istio uses HTTP/2 for a port of this name.
    assert ("grpc", int(port), ingress["port"]["number"]) in [
        (each["name"], each["port"], each["targetPort"]) for each in service["spec"]["ports"]
    ]


def test_hpa_follows_through_the_api_service(upgraded, plane):
    workload, key = plane.deployment("shop", "checkout", 1), "default/shop/deployment/checkout"
    plane.kubectl(
        "-n",
        "regent",
        "exec",
        "-i",
        "regent-controller-1",
        "--",
        "regent",
        "target",
        "put",
        key,
        "-",
        stdin="{min: 1, max: 9}",
    )
    upgraded.regent("target", "override", key, "--replicas", "3")
    plane.create(parse(read("contrib/examples/kubernetes/hpa.yaml"))[0])
    upgraded.wait(lambda: plane.replicas(workload) == 3, "the HPA")


def test_agent_only_release_syncs_its_region(upgraded, plane):
    create_restricted_namespace(plane, "eu")
    for name in "regent-agent-eu-1", "regent-agent-eu-2":
        plane.create(
            plane.get(f"{SECRETS}/{name}") | {"metadata": {"namespace": "eu", "name": name}}
        )
    manifests = template(
        *AGENT_ONLY,
        "-n",
        "eu",
        "--set",
        "crds.install=false",
        "--set",
        "rbac.namespaces={%s}" % plane.namespace("billing"),
    )
    plane.kubectl("apply", "-f", "-", stdin=manifests)
    workload = plane.deployment("billing", "api", 1)
    plane.create(
        {
            "apiVersion": "regent.example/v1alpha1",
            "kind": "ScalingTarget",
            "metadata": {"namespace": "billing", "name": "api"},
            "spec": {"scaleTargetRef": {"name": "api"}, "min": 2, "max": 3},
        }
    )
    upgraded.wait(lambda: plane.replicas(workload) == 2, "the agent of eu")
    assert "eu/billing/deployment/api" in upgraded.regent("target", "list")
    plane.kubectl("delete", "-f", "-", stdin=manifests)


def test_policy_bundle_is_read_from_a_config_map(upgraded, plane):
    source = {"namespace": "regent", "name": "policies"}
    plane.create(
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": source,
            "data": {"circuits.rego": "package circuit_breaker\n\nopen := false\n"},
        }
    )
    path = plane.create(
        {
            "apiVersion": "regent.example/v1alpha1",
            "kind": "PolicyBundle",
            "metadata": {"name": "default"},
            "spec": {"configMap": source},
        }
    )
    upgraded.wait(lambda: plane.get(path).get("status", {}).get("version"), "the bundle")


# -- Failures of the cluster --------------------------------------------------


def test_deleted_namespace_takes_its_targets_along(upgraded, plane):
    """The agents' Role is deleted with it, and the deletion queries Regent's APIService."""
    plane.deployment("team", "api", 1)
    for kind, spec in [
        ("ScalingTarget", {"scaleTargetRef": {"name": "api"}, "max": 3}),
        ("Circuit", {"service": "api"}),
    ]:
        plane.create(
            {
                "apiVersion": "regent.example/v1alpha1",
                "kind": kind,
                "spec": spec,
                "metadata": {"namespace": "team", "name": "api"},
            }
        )

    def count():
        return sum(
            "default/team/" in upgraded.regent(kind, "list", "--json")
            for kind in ("target", "circuit")
        )

    upgraded.wait(lambda: count() == 2, "the objects")
    plane.delete("/api/v1/namespaces/team")
    upgraded.wait(lambda: plane.request("GET", "/api/v1/namespaces/team")[0] == 404, "the deletion")
    upgraded.wait(lambda: count() == 0, "no objects")


def test_api_server_outage_is_reported_and_changes_nothing(upgraded, plane):
    def status():
        return upgraded.pod(MEMBERS[0]).output("sh", "-c", "regent status || true")

    before = upgraded.resizes()
    plane.processes["apiserver"].kill()
    try:
        upgraded.wait(lambda: "APIError" in status(), "the problem")
    finally:
        plane.wait_ready()
    upgraded.wait(lambda: "APIError" not in status(), "the end of the problem")
    assert upgraded.resizes() == before
    upgraded.scale_with_load(14)
    upgraded.wait_status(14)


def test_guide_recovers_from_the_loss_of_two_volumes(upgraded, plane):
    """The survivor is down while the StatefulSets start the empty members."""
    survivor, *lost = map(upgraded.pod, MEMBERS)
    upgraded.regent("auth", "role", "grant", "bob", "viewer")
    upgraded.regent("auth", "role", "list")  # The survivor has applied the grant.
    before = upgraded.resizes()
    with survivor.frozen():
        for pod in lost:
            pod.lose_volume()
        upgraded.wait(
            lambda: all(
                pod not in lost and "waits for the other members" in pod.log_text()
                for pod in map(upgraded.pod, MEMBERS[1:])
            ),
            "the empty members",
        )
    show, recover, check = re.search(
        r"### Recover with Helm.*?```sh\n(.*?)\n```",
        read("src/docs/guides/disaster-recovery.md"),
        re.S,
    )[1].split("\n")
    upgraded.wait(
        lambda: plane.run("sh", "-c", show, check=False).stdout.count("is resynchronizing") == 2,
        "the survivor's view",
    )
    plane.run("sh", "-c", recover)
    upgraded.wait(lambda: plane.run("sh", "-c", check, check=False).returncode == 0, "recovery")
    assert "bob" in upgraded.pod(MEMBERS[2]).output("regent", "auth", "role", "list")
    assert upgraded.resizes() == before
    upgraded.scale_with_load(17)


def test_uninstall_keeps_sizes_and_reinstall_keeps_data(upgraded, plane):
    before = upgraded.resizes(), upgraded.secret("regent-ca", "tls.key")
    upgraded.regent("auth", "role", "grant", "ann", "viewer")

    def readiness():
        # The namespace billing belongs to the agent-only release, so this one leaves it alone.
        listed = plane.kubectl(*"get scalingtargets,circuits,policybundles -n shop -o json".split())
        return {
            (item["kind"], condition["status"])
            for item in json.loads(listed)["items"]
            for condition in item["status"]["conditions"]
            if condition["type"] == "Ready"
        }

    upgraded.wait(lambda: ("ScalingTarget", "True") in readiness(), "the target is ready")
    kinds = {kind for kind, _ in readiness()}
    plane.helm("uninstall", "regent", "-n", "regent")
    upgraded.wait(
        lambda: not any(pod.thread.is_alive() for pod in list(upgraded.runner.pods.values())),
        "no pods",
    )
    assert "finalizers" not in plane.get(TARGET)["metadata"]
    assert readiness() == {(kind, "False") for kind in kinds}
    assert "uninstall" not in plane.kubectl("get", "clusterroles,roles,jobs", "-A", "-o", "name")
    assert (
        plane.request(
            "GET", "/apis/apiregistration.k8s.io/v1/apiservices/" "v1beta1.external.metrics.k8s.io"
        )[0]
        == 404
    )
    upgraded.install("--set", "controller.config.scaling-interval=2s")
    assert "ann" in upgraded.regent("auth", "role", "list")
    assert (upgraded.resizes(), upgraded.secret("regent-ca", "tls.key")) == before
    upgraded.scale_with_load(20)
    upgraded.wait(lambda: ("ScalingTarget", "True") in readiness(), "the target is ready again")
