"""Tests the agent's API client against a real API server: pagination, restarts, throttling,
token rotation and discovery. The tests share one agent, and restart the server.
"""
import json
import signal
import types

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, wait_until, write

CONTROLLERS = ""
EVERYTHING = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
FLOW_CONTROL = "flowcontrol.apiserver.k8s.io/v1"
MANY = 520  # More than one page.


@pytest.fixture(scope="module")
def rig(plane):
    namespace = plane.namespace()
    flags = plane.agent_flags(plane.service_account(namespace, EVERYTHING)[0])
    # Discovery has to work beside an aggregated API that is down.
    plane.create(
        {
            "apiVersion": "apiregistration.k8s.io/v1",
            "kind": "APIService",
            "metadata": {"name": "v1.broken.example"},
            "spec": {
                "group": "broken.example",
                "version": "v1",
                "versionPriority": 1,
                "groupPriorityMinimum": 1,
                "insecureSkipTLSVerify": True,
                "service": {"namespace": namespace, "name": "missing"},
            },
        }
    )
    paths = [plane.deployment(namespace, f"app-{i:03}", 1) for i in range(MANY)]
    with running_fleet(0, "--scaling-interval", "1s") as fleet:
        agent = fleet.agent("scaler", "eu", *flags, hook=())
        yield types.SimpleNamespace(
            plane=plane,
            fleet=fleet,
            agent=agent,
            namespace=namespace,
            paths=paths,
            token_file=flags[-1],
        )
        agent.stop()


def put_targets(rig, minimum, *names):
    targets = {
        f"eu/{rig.namespace}/{name}": {"min": minimum, "max": 9, "actuator": {"agent": "scaler"}}
        for name in names
    }
    result = rig.fleet.regent(
        "apply", "-f", write(rig.fleet.home, "targets.json", json.dumps({"targets": targets}))
    )
    assert result.code == OK, result


def wait_size(rig, path, size):
    wait_until(lambda: rig.plane.replicas(path) == size, 120, f"{path} has {size} replicas")


def wait_explained(rig, name, text):
    def explain():
        result = rig.fleet.regent("explain", "target", f"eu/{rig.namespace}/{name}")
        return " ".join(result.out.split())

    wait_until(lambda: text in explain(), 120, explain)


def responses(rig, code, verbs=("get", "patch")):
    return sum(
        rig.agent.metric(f'regent_kubernetes_requests_total{{verb="{verb}",code="{code}"}}')
        for verb in verbs
    )


def test_workloads_on_all_pages_are_scaled(rig):
    put_targets(rig, 2, *(f"deployment/app-{i:03}" for i in range(MANY - 80, MANY)))
    for path in rig.paths[-80:]:
        wait_size(rig, path, 2)
    # Unchanged workloads are watched, not polled.
    before = responses(rig, 200, ["get"])
    rig.fleet.wait_ticks("scale", 6)
    assert responses(rig, 200, ["get"]) - before < 80


def test_changes_during_a_restart_are_found_after_410(rig):
    put_targets(rig, 2, "deployment/app-000", "deployment/late")
    wait_size(rig, rig.paths[0], 2)
    rig.agent.send(signal.SIGSTOP)
    try:
        # The watch cache of the new process starts after the version that the agent has.
        rig.plane.namespace()
        rig.plane.restart_api_server()
        rig.plane.delete(rig.paths[0])
        late = rig.plane.deployment(rig.namespace, "late", 1)
    finally:
        rig.agent.send(signal.SIGCONT)
    wait_size(rig, late, 2)
    wait_explained(rig, "deployment/app-000", "does not exist")
    assert responses(rig, 410, ["watch"]) > 0


def test_throttled_requests_wait_and_then_succeed(rig):
    put_targets(rig, 2, "deployment/app-001")
    wait_size(rig, rig.paths[1], 2)
    common = {"apiVersion": FLOW_CONTROL, "metadata": {"name": "no-seats"}}
    rig.plane.create(
        {
            **common,
            "kind": "PriorityLevelConfiguration",
            "spec": {
                "type": "Limited",
                "limited": {
                    "nominalConcurrencyShares": 0,
                    "borrowingLimitPercent": 0,
                    "limitResponse": {"type": "Reject"},
                },
            },
        }
    )
    schema = rig.plane.create(
        {
            **common,
            "kind": "FlowSchema",
            "spec": {
                "priorityLevelConfiguration": {"name": "no-seats"},
                "matchingPrecedence": 10,
                "rules": [
                    {
                        "subjects": [
                            {
                                "kind": "ServiceAccount",
                                "serviceAccount": {"namespace": rig.namespace, "name": "agent"},
                            }
                        ],
                        "resourceRules": [{**EVERYTHING[0], "namespaces": ["*"]}],
                    }
                ],
            },
        }
    )
    wait_until(lambda: rig.plane.get(schema).get("status"), 60, "the schema is in effect")
    put_targets(rig, 2, *(f"deployment/app-{i}" for i in range(100, 140)))
    for path in rig.paths[100:140]:
        wait_size(rig, path, 2)
    assert 0 < responses(rig, 429) < 40
    rig.plane.delete(schema)


def test_token_is_read_again_and_its_refusal_is_explained(rig):
    put_targets(rig, 2, "deployment/app-002")
    wait_size(rig, rig.paths[2], 2)
    write("/", rig.token_file, rig.plane.service_account_token(rig.namespace, "default"))
    put_targets(rig, 3, "deployment/app-002")
    wait_explained(rig, "deployment/app-002", "{apiGroups: [apps], resources: [deployments/scale]")
    write("/", rig.token_file, rig.plane.service_account_token(rig.namespace, "agent"))
    wait_size(rig, rig.paths[2], 3)


def install_kind(rig, group):
    """Installs the scalable kind Pool, and returns the path of its object "web"."""
    crd = rig.plane.create(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"pools.{group}"},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"plural": "pools", "kind": "Pool"},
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
                        "subresources": {
                            "scale": {
                                "specReplicasPath": ".spec.replicas",
                                "statusReplicasPath": ".status.replicas",
                            }
                        },
                    }
                ],
            },
        }
    )
    wait_until(lambda: rig.plane.request("GET", f"/apis/{group}/v1/pools")[0] == 200, 60, crd)
    return rig.plane.create(
        {
            "apiVersion": f"{group}/v1",
            "kind": "Pool",
            "spec": {"replicas": 1},
            "metadata": {"namespace": rig.namespace, "name": "web"},
        }
    )


def test_kinds_installed_later_are_found_and_may_be_ambiguous(rig):
    put_targets(rig, 2, "pool.b.example/web", "configmap/web")
    wait_explained(rig, "pool.b.example/web", "has no kind pool.b.example")
    wait_explained(rig, "configmap/web", "has no scale subresource")
    first, second = install_kind(rig, "a.example"), install_kind(rig, "b.example")
    wait_size(rig, second, 2)
    put_targets(rig, 3, "pool/web")
    wait_explained(rig, "pool/web", "is ambiguous")
    assert rig.plane.replicas(first) == 1


def test_event_of_8_mb_is_followed(rig):
    put_targets(rig, 2, "deployment/app-003", "deployment/escaped")
    wait_size(rig, rig.paths[3], 2)
    # The server writes "<" as six bytes.
    path = rig.plane.deployment(
        rig.namespace,
        "escaped",
        1,
        template={
            "metadata": {"labels": {"app": "escaped"}},
            "spec": {
                "containers": [
                    {"name": "app", "image": "app", "env": [{"name": "X", "value": "<" * 1300000}]}
                ]
            },
        },
    )
    wait_size(rig, path, 2)
    assert "too large" not in rig.agent.log_text()


def test_deep_and_large_objects_do_not_block_a_list(rig):
    rig.plane.create(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": "blobs.large.example"},
            "spec": {
                "group": "large.example",
                "scope": "Namespaced",
                "names": {"kind": "Blob", "plural": "blobs"},
                "versions": [
                    {
                        "name": "v1",
                        "served": True,
                        "storage": True,
                        "subresources": {
                            "scale": {
                                "specReplicasPath": ".spec.replicas",
                                "statusReplicasPath": ".status.replicas",
                            }
                        },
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
    blobs = f"/apis/large.example/v1/namespaces/{rig.namespace}/blobs"
    wait_until(lambda: rig.plane.request("GET", blobs)[0] == 200, 60, "the CRD is served")

    def blob(name, data):
        return {
            "apiVersion": "large.example/v1",
            "kind": "Blob",
            "spec": {"replicas": 1},
            "metadata": {"namespace": rig.namespace, "name": name},
            "data": data,
        }

    rig.plane.kubectl(
        "create",
        "--raw",
        blobs,
        "-f",
        "-",
        stdin=json.dumps(blob("deep", ['"]', "NESTED"])).replace(
            '"NESTED"', "[" * 1100 + "]" * 1100
        ),
    )
    # Together they exceed the 64 MiB of one page.
    large = [rig.plane.create(blob(f"large-{i}", "x" * 1400000)) for i in range(50)]
    path = rig.plane.create(blob("small", ""))
    put_targets(rig, 2, "blob/small", "blob/large-0")
    wait_size(rig, path, 2)
    wait_size(rig, large[0], 2)

    # In a watch, and with a field that the agent needs.
    rig.plane.patch(large[0], {"data": "", "spec": {"selector": {"a": "x" * 300000}}})
    wait_explained(rig, "blob/large-0", f"blobs {rig.namespace}/large-0 is skipped")
    put_targets(rig, 3, "blob/small", "blob/large-0")
    wait_size(rig, path, 3)
    rig.plane.patch(large[0], {"spec": {"selector": None}})
    wait_size(rig, large[0], 3)
