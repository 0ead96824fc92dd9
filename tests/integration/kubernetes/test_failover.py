"""Tests that scaling continues when an agent loses the API server, or is replaced."""

import json
import shutil

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, assert_always, run_regent, wait_until

CONTROLLERS = "namespace"  # No pods are needed.
# The manual: 20 s of failures, and at most 10 s plus the default hook_timeout for the lease.
FAILOVER_S = 60


@pytest.fixture
def fleet():
    flags = "--scaling-interval", "1s", "--resource-agents", "eu/kubernetes-1,eu/kubernetes-2"
    with running_fleet(1, *FAST_ELECTION, *flags, validity="1d") as instance:
        yield instance


def start_group(plane, fleet, *flags):
    """Returns the active agent and the standby, as in the chart, each with its own `link`."""
    agents = []
    for name in "kubernetes-1", "kubernetes-2":
        link = fleet.proxy(plane.port)
        connection = [
            flag.replace(f":{plane.port}", f":{link.port}") for flag in plane.agent_flags()
        ]
        labels = "--labels", "failover=kubernetes", "--hook-timeout", "2s"
        agents.append(fleet.agent(name, "eu", *connection, *labels, *flags, hook=()))
        agents[-1].link = link
        agents[0].wait_log("role=active")
    return agents


def test_imported_target_moves_to_the_standby(plane, fleet, namespace):
    path = plane.deployment(namespace, "web", 2)
    hpa = plane.hpa(namespace, "web")
    imported = run_regent(
        "import", "-f", "-", "-o", "targets", "--region", "eu", stdin=json.dumps(plane.get(hpa))
    ).out
    plane.delete(hpa)
    active, _ = start_group(plane, fleet)
    key = f"eu/{namespace}/deployment/web"
    fleet.regent_json("apply", "-f", "-", stdin=imported.replace("observe", "enforce"))
    fleet.regent_json("target", "override", key, "--replicas", "3")
    wait_until(lambda: plane.replicas(path) == 3, 60, "the active agent scales")
    active.link.cut()
    fleet.regent_json("target", "override", key, "--replicas", "4")
    wait_until(lambda: plane.replicas(path) == 4, FAILOVER_S, "the standby scales")
    assert fleet.regent_json("target", "show", key)["lease"]["agent"] == "kubernetes-2"
    assert "giving up the lease" in active.log_text()


def test_standby_syncs_resources_only_if_it_has_the_api_server(plane, fleet, namespace):
    """The group has no target, whose failure could move it."""
    plane.kubectl("apply", "-f", "-", stdin=run_regent("cluster", "crds").out)
    plane.kubectl("wait", "--for=condition=Established", "crd", "--all")
    active, standby = start_group(plane, fleet, "--kubernetes-resources")
    active.link.cut()
    standby.link.cut()
    assert_always(lambda: "role=standby" not in active.log_text(), 25, "the group stays")
    standby.link.heal()
    plane.create(
        {
            "apiVersion": "regent.example/v1alpha1",
            "kind": "Circuit",
            "metadata": {"name": "pay", "namespace": namespace},
            "spec": {"service": "pay"},
        }
    )
    wait_until(lambda: fleet.regent_json("circuit", "list"), FAILOVER_S, "the standby syncs")
    assert "role=standby" in active.log_text()


def test_new_agent_tells_regents_zero_from_a_persons(plane, fleet, namespace):
    paths = {name: plane.deployment(namespace, name, 3) for name in ("ours", "theirs")}
    keys = {name: f"eu/{namespace}/deployment/{name}" for name in paths}
    agent = fleet.agent("n1", "eu", *plane.agent_flags(), hook=())

    def explain(name):
        return fleet.regent("explain", "target", keys[name], "-v").out

    def wait_text(name, text):
        wait_until(lambda: text in explain(name), 60, lambda: explain(name))

    def is_parked(name):
        return fleet.regent_json("target", "show", keys[name]).get("status", {}).get("parked")

    for name, key in keys.items():
        fleet.regent_json(
            "target", "put", key, "-", stdin="{min: 2, max: 9, actuator: {agent: n1}}"
        )
        wait_text(name, "3 desired, 3 requested")
        fleet.regent_json("target", "override", key, "--replicas", "0")
        wait_until(lambda name=name: plane.replicas(paths[name]) == 0, 60, "the agent scales to 0")
        wait_text(name, "0 desired, 0 requested")  # A release continues from the observed size.
    fleet.regent_json("target", "release", keys["theirs"])
    wait_until(lambda: plane.replicas(paths["theirs"]) == 2, 60, "the agent restarts it")
    wait_text("theirs", "2 desired, 2 requested")
    wait_until(lambda: not is_parked("theirs"), 60, "the cluster has seen the replicas")

    agent.stop()
    shutil.rmtree(agent.folder)
    plane.patch(paths["theirs"], {"spec": {"replicas": 0}})
    fleet.regent_json("target", "release", keys["ours"])
    wait_text("ours", "2 desired")
    fleet.any().stop()
    fleet.start()
    agent.start()
    wait_until(lambda: plane.replicas(paths["ours"]) == 2, 60, "the new agent restarts it")
    wait_text("theirs", "ScalingDisabled")
    assert plane.replicas(paths["theirs"]) == 0
