"""Tests `regent report` beside the real HPA, and the address kubernetes://NAMESPACE.

There is no kubelet. The real kubectl finds the pods and sends the exec request; for a working
connection, a wrapper runs the pod's command locally instead. test_chart.py covers the stream.
"""
import json
import os

import pytest
from harness.control_plane import find_program
from harness.fixtures import running_fleet
from harness.fleet import OK, UNREACHABLE, program, run_regent, wait_until, write

MANAGER_FLAGS = ("--horizontal-pod-autoscaler-sync-period=2s",)
LABELS = {"app.kubernetes.io/name": "regent", "app.kubernetes.io/component": "controller"}
WRAPPER = """#!/bin/sh
[ "$1" = exec ] || exec "{kubectl}" "$@"
echo "$@" >>"$0.args"
while [ "$1" != regent ]; do shift; done
shift
REGENT_SOCKET="{socket}" exec "{regent}" "$@"
"""


@pytest.fixture(scope="module", name="fleet")
def dev_fleet():
    with running_fleet(0, "--scaling-interval", "1s") as fleet:
        yield fleet


def controller_pod(plane, namespace, name, ready="True"):
    """Creates a pod that is never scheduled, so that its status stays as it is set here."""
    path = plane.create(
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"namespace": namespace, "name": name, "labels": LABELS},
            "spec": {
                "schedulerName": "none",
                "containers": [{"name": "regentd", "image": "regent"}],
            },
        }
    )
    plane.patch(
        f"{path}/status",
        {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}},
    )
    return path


def test_cli_reaches_a_controller_with_only_a_kubeconfig(plane, namespace, fleet, tmp_path):
    os.chmod(
        write(
            str(tmp_path),
            "kubectl",
            WRAPPER.format(
                kubectl=find_program("kubectl"), socket=fleet.any().socket, regent=program("regent")
            ),
        ),
        0o755,
    )
    address = f"kubernetes://{namespace}"

    def regent(*args, path=f"{tmp_path}:{plane.env['PATH']}", **options):
        return run_regent(
            *args,
            **options,
            seconds=300,
            env={
                **plane.env,
                "PATH": path,
                "REGENT_SOCKET": "",
                "REGENT_CONTEXTS": str(tmp_path / "contexts.yaml"),
            },
        )

    def error(*args, **options):
        result = regent(*args, "--timeout", "2m", **options)
        assert result.code == UNREACHABLE, result
        return result.err

    assert "no controller pod" in error("report")
    controller_pod(plane, namespace, "regent-0", ready="False")
    controller_pod(plane, namespace, "regent-1")
    found = regent("report", "--json", "--timeout", "2m")
    assert "totals" in found.json() and f"using {address}?context=" in found.err
    assert "pod/regent-1" in (tmp_path / "kubectl.args").read_text().splitlines()[0]

    assert "kubernetes://NAMESPACE" in error("target", "list")
    assert "invalid address" in error("status", "--server", address + "/x")
    assert "nowhere" in error("status", "--server", address + "?context=nowhere").split("\n")[0]
    assert "cannot run kubectl" in error("status", "--server", address, path="/nonexistent")
    # This comes from the API server, so the real kubectl has accepted the arguments.
    assert "does not have a host" in error("status", "--server", address, path=plane.env["PATH"])
    other = controller_pod(plane, plane.namespace(), "regent-0")
    assert "several installations" in error("report")
    plane.request("DELETE", other)

    assert regent("auth", "context", "set", "prod", "--server", address).code == OK
    document, flags = ["x" * 100] * 5000, ("--context", "prod", "--region", "eu", "-t", "2m")
    assert regent("data", "put", "large", "-", *flags, stdin=json.dumps(document)).code == OK
    assert regent("data", "show", "large", *flags).out.count("x" * 100) == len(document)


def test_report_beside_the_hpa(plane, namespace, fleet):
    goals = {
        "same": {"metrics": [{"resource": "cpu", "utilization": 50}]},
        "leaner": {"metrics": [{"resource": "cpu", "utilization": 100}]},
        "tuning": {},
    }
    paths = [plane.deployment(namespace, name, 4) for name in goals]
    plane.set_metrics(namespace, cpu=dict.fromkeys(goals, 2), window_s=1)
    fleet.agent("n1", "eu", *plane.agent_flags(), hook=())
    for name, goal in goals.items():
        plane.hpa(
            namespace,
            name,
            maxReplicas=8,
            metrics=[
                {
                    "type": "Resource",
                    "resource": {
                        "name": "cpu",
                        "target": {"type": "Utilization", "averageUtilization": 50},
                    },
                }
            ],
        )
        fleet.regent_json(
            "target",
            "put",
            f"eu/{namespace}/deployment/{name}",
            "-",
            stdin=json.dumps(
                {
                    "min": 4,
                    "max": 8,
                    "mode": "observe",
                    "settings": {"scale_down": {"stabilization": 0}},
                    "actuator": {"agent": "n1"},
                    **goal,
                }
            ),
        )

    def savings():
        return {
            row["key"].split("/")[-1]: row["estimated_saving"]["percent"]
            for row in fleet.regent_json("report", "--since", "10s")["targets"]
        }

    def has_settled():
        found = savings()
        return (found.get("same"), found.get("leaner")) == (0, 50) and found["tuning"] is not None

    def describe():
        return fleet.regent("report").out

    wait_until(lambda: savings() == dict.fromkeys(goals, 0), 120, describe)
    plane.set_metrics(namespace, cpu=dict.fromkeys(goals, 4))
    for path in paths:
        plane.wait_ready_replicas(path, 8)
    wait_until(has_settled, 120, describe)
    assert fleet.regent_json("report", "tuning")["targets"][0]["goal"] == "cpu"
