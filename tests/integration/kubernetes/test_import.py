"""regent import reads a real cluster, and its API server validates the generated CRDs."""
import json
import os

import pytest
import yaml
from harness import SOURCE
from harness.fleet import program, wait_until

CONTROLLERS = None
REGENT = program("regent")
MANIFESTS = os.path.join(SOURCE, "tests", "fuzz", "corpus", "import")
SCALED_OBJECT_CRD = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: scaledobjects.keda.sh}
spec:
  group: keda.sh
  scope: Namespaced
  names: {kind: ScaledObject, plural: scaledobjects}
  versions:
  - {name: v1alpha1, served: true, storage: true,
     schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
"""


@pytest.fixture(scope="module", autouse=True)
def crds(plane):
    text = plane.run(REGENT, "cluster", "crds").stdout + "---" + SCALED_OBJECT_CRD
    plane.kubectl("apply", "-f", "-", stdin=text)
    names = {crd["metadata"]["name"] for crd in yaml.safe_load_all(text)}
    wait_until(
        lambda: names
        <= set(plane.run("kubectl", "api-resources", "-o", "name", check=False).stdout.split()),
        120,
        "discovery",
    )


def imported(plane, *args, stdin=""):
    return list(yaml.safe_load_all(plane.run(REGENT, "import", *args, stdin=stdin).stdout))


def test_cluster_gives_the_same_result_as_the_files(plane, namespace):
    """The cluster serves neither ScaledJobs nor DestinationRules."""
    files = ["-n", namespace, "-f", f"{MANIFESTS}/hpa.yaml", "-f", f"{MANIFESTS}/keda.yaml"]
    plane.kubectl("apply", *files)
    expected = imported(plane, *files)
    assert len(expected) == 2
    assert imported(plane, "--all-namespaces") == expected
    assert imported(plane, "-n", "kube-system") == []
    as_v1 = plane.kubectl("get", "--raw", "/apis/autoscaling/v1/horizontalpodautoscalers")
    assert imported(plane, "-f", "-", stdin=as_v1) == expected[:1]
    result = plane.run(REGENT, "import", "--kube-context", "it's $absent", check=False)
    assert result.returncode == 65 and "it's $absent" in result.stderr


def test_api_server_stores_the_output_unchanged(plane, namespace):
    text = plane.run(REGENT, "import", "-f", MANIFESTS).stdout
    stored = json.loads(
        plane.kubectl("apply", "-n", namespace, "-f", "-", "-o", "json", stdin=text)
    )
    for printed, item in zip(yaml.safe_load_all(text), stored["items"], strict=True):
        assert (
            item["spec"].pop("scaleTargetRef", {}).items()
            >= printed["spec"].pop("scaleTargetRef", {}).items()
        )
        assert item["spec"] == printed["spec"]
    assert {"CURRENT", "DESIRED", "MODE", "REASON", "observe"} <= set(
        plane.kubectl("get", "scalingtargets", "-A").split()
    )
    result = plane.run(
        "kubectl",
        "patch",
        "-n",
        namespace,
        "rst",
        "old",
        "--type=merge",
        "-p",
        '{"spec": {"scaleTargetRef": {"name": "new"}}}',
        check=False,
    )
    assert "immutable" in result.stderr


def test_controller_accepts_the_targets(plane, dev, tmp_path):
    (tmp_path / "all.yaml").write_text(
        plane.run(REGENT, "import", "-f", MANIFESTS, "-o", "targets").stdout
    )
    dev.regent("apply", "-f", str(tmp_path))
    assert "default/default/deployment/mailer" in str(dev.regent_json("target", "list"))


@pytest.mark.parametrize(
    "spec, error",
    [
        ({"slo": {"p99Latency": "1s", "budget": 0.01}, "parameters": {"a_b": [1]}}, None),
        ({"slo": {"p99Latency": "1s", "budget": "1%"}, "dependsOn": ["db"]}, None),
        ({"min": 6}, "min must not exceed"),
        ({"mode": "shadow"}, "spec.mode"),
        ({"actuator": {"agent": "a"}}, "spec.actuator"),
        ({"dependsOn": ["deployment/a", "b/deployment/a"], "callerNamespaces": ["b"]}, None),
        ({"dependsOn": ["eu/other/circuit/db"]}, "spec.dependsOn"),
        ({"settings": {"scaleDown": {"stabilization": "1m"}, "cooldown": 0}}, None),
        ({"settings": {"scaleDown": {"percent": 101}}}, "spec.settings.scaleDown.percent"),
        (
            {
                "settings": {
                    "schedule": [{"from": "2030-11-29 06:00", "to": "2030-12-02", "max": 9}]
                }
            },
            None,
        ),
        ({"settings": {"schedule": [{"from": "29.11.2030", "max": 9}]}}, "schedule[0].from"),
        ({"settings": {"cooldown": "soon"}}, "spec.settings.cooldown"),
        ({"settings": {"scale_up": {}}}, "spec.settings.scale_up"),
        ({"metrics": [{"value": 1}]}, "resource or name"),
        ({"metrics": [{"name": "a", "aggregate": "last"}]}, None),
        ({"metrics": [{"name": "a", "value": 1, "perReplica": 1}]}, "at most one"),
        ({"metrics": [{"name": "a", "value": 0}]}, "greater than 0"),
        ({"metrics": [{"name": "a", "utilization": 5}]}, "utilization is only valid"),
        ({"metrics": [{"resource": "cpu", "perReplica": 5}]}, "perReplica is not valid"),
        (
            {"metrics": [{"name": "a", "query": "a", "external": {"metric": "a"}, "value": 1}]},
            "at most one",
        ),
    ],
)
def test_api_server_validates_scaling_targets(plane, spec, error):
    status, body = plane.request(
        "POST",
        "/apis/regent.example/v1alpha1/namespaces/kube-system/scalingtargets"
        "?dryRun=All&fieldValidation=Strict",
        {
            "apiVersion": "regent.example/v1alpha1",
            "kind": "ScalingTarget",
            "metadata": {"name": "a"},
            "spec": {"scaleTargetRef": {"name": "a"}, "max": 5, **spec},
        },
    )
    assert status == 201 if error is None else error in body["message"], body
