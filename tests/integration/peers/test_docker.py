"""Tests the Docker plugin with the real SDK and the real Compose, against an emulated engine."""
import contextlib
import copy
import subprocess
import tempfile
import threading
import time

import pytest
import yaml
from fake_docker import Engine, Refusal
from harness.fleet import wait_until
from harness.peers import peer
from harness.plugin_process import TIMEOUT_S, PluginProcess

WEB = "compose/shop/web"


@pytest.fixture
def engine():
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as home, Engine(f"{home}/docker.sock") as server:
        yield server
        server.shutdown()


@pytest.fixture
def plugin(engine, tmp_path):
    with contextlib.closing(
        PluginProcess(
            "docker",
            DOCKER_HOST=f"unix://{engine.server_address}",
            DOCKER_CONFIG=str(tmp_path),
            PATH=f"{peer('compose')}/bin",
        )
    ) as process:
        yield process


@pytest.fixture
def compose(plugin, tmp_path):
    """Returns a function that writes a Compose file, and by default deploys it."""

    def deploy(up=True, network=None, others=(), **web):
        (tmp_path / "compose.yaml").write_text(
            yaml.dump(
                {
                    "name": "shop",
                    "networks": {"default": network},
                    "services": {"web": {"image": "web:1", **web}, **dict(others)},
                }
            )
        )
        if up:
            subprocess.run(
                ["docker-compose", "up", "--detach"],
                cwd=tmp_path,
                env=plugin.env,
                check=True,
                timeout=TIMEOUT_S,
            )

    return deploy


def states(engine):
    return {
        each["Name"].removeprefix("/shop-"): each["State"]["Status"]
        for each in list(engine.containers)
    }


def container(engine, name):
    return next(each for each in engine.containers if each["Name"] == f"/shop-{name}")


def writes(engine):
    return [request for request in engine.requests if request[0] not in ("GET", "HEAD")]


def add_service(engine, name, mode):
    engine.services.append(
        {
            "ID": f"id-{name}",
            "Version": {"Index": 7},
            "Spec": {
                "Name": name,
                "Mode": mode,
                "Labels": {"team": "shop"},
                "AddedLater": [1],
                "TaskTemplate": {"ContainerSpec": {"Image": "web:1", "AddedLater": {"a": 0}}},
            },
        }
    )
    return engine.services[-1]


def test_conformance(engine, plugin, compose):
    add_service(engine, "web", {"Replicated": {"Replicas": 2}})
    assert "older token changes nothing" in plugin.check_conformance("swarm/web")
    compose()
    plugin.check_conformance(WEB)


def test_compose_stops_the_unhealthy_first_and_scales_out_meanwhile(engine, plugin, compose):
    compose(scale=3, stop_grace_period="5m")
    container(engine, "web-1")["Text"] = "Up 2 minutes (unhealthy)"
    job = copy.deepcopy(container(engine, "web-2"))
    job["Config"]["Labels"]["com.docker.compose.oneoff"] = "True"
    engine.containers.append({**job, "Id": "job", "Name": "/shop-web-run"})
    assert plugin.observe(WEB) == {"requested": 3, "replicas": 3, "ready": 2}
    drained = threading.Event()
    engine.before = lambda _, path: path.endswith("/stop") and drained.wait(TIMEOUT_S)
    assert plugin.scale(WEB, 2) == {}
    assert plugin.observe(WEB) == {"requested": 2, "replicas": 2, "ready": 2}
    assert plugin.scale(WEB, 3, requested=2) == {}
    drained.set()
    wait_until(
        lambda: states(engine) == dict.fromkeys(("web-2", "web-3", "web-4", "web-run"), "running"),
        60,
        lambda: states(engine),
    )
    assert engine.stop_timeouts == ["300"]


@pytest.mark.main_path
def test_compose_scales_to_zero_and_back(engine, plugin, compose):
    compose(scale=2)
    assert plugin.scale(WEB, 0) == {}
    wait_until(lambda: states(engine) == {"web-1": "exited"}, 60, lambda: states(engine))
    assert plugin.observe(WEB)["replicas"] == 0
    restarted = PluginProcess("docker", **plugin.env)
    with contextlib.closing(restarted):
        assert restarted.scale(WEB, 1, previous=0) == {}
    assert plugin.observe(WEB)["replicas"] == 1


def test_compose_leaves_a_stopped_service_alone(engine, plugin, compose):
    compose(scale=2)
    subprocess.run(
        ["docker-compose", "--project-name=shop", "stop"],
        env=plugin.env,
        check=True,
        timeout=TIMEOUT_S,
    )
    engine.requests.clear()
    engine.events.clear()  # Docker keeps only the latest ones.
    for previous in (2, 0):  # A stopped service has no load, so its count may fall to 0.
        assert "docker compose start" in plugin.scale(WEB, 2, previous=previous).get("busy", "")
    assert not writes(engine)


def test_compose_waits_for_a_stop_in_progress_but_restarts_after_a_crash(engine, plugin, compose):
    compose()
    web = container(engine, "web-1")
    # The stop begins during Compose's dry run.
    engine.before = lambda _, path: "/images/" in path and engine.add_event(web, "kill", "15")
    assert "stopping" in plugin.scale(WEB, 2, previous=2).get("busy", "")
    engine.before = lambda *_: None
    engine.add_event(web, "start")
    engine.add_event(web, "kill", "1")
    web["State"] = {"Status": "exited", "ExitCode": 137, "OOMKilled": True}
    assert plugin.scale(WEB, 1, previous=1) == {}
    assert states(engine) == {"web-1": "running"}


def test_compose_keeps_a_running_container_among_stopped_ones(engine, plugin, compose):
    compose(scale=4)
    for name in ("web-1", "web-2", "web-3"):
        container(engine, name)["State"]["Status"] = "exited"
    assert plugin.scale(WEB, 2) == {}
    assert list(states(engine).values()) == ["running"] * 2 and "web-4" in states(engine)


@pytest.mark.parametrize("change", ["file", "network", "image"])
def test_compose_does_not_deploy_a_change(engine, plugin, compose, change):
    compose()
    if change == "image":
        engine.image = "sha256:" + "b" * 64
    else:
        compose(
            up=False,
            **{"file": {"environment": {"A": "1"}}, "network": {"network": {"internal": True}}}[
                change
            ],
        )
    engine.requests.clear()
    wait_until(lambda: "differ" in plugin.observe(WEB).get("problem", ""), 60, "the dry run")
    assert "differ" in plugin.scale(WEB, 2)["error"]
    assert not writes(engine)


def test_discover_lists_the_names_in_labels(engine, plugin, compose):
    compose(labels={"traefik.http.services.store.loadbalancer.server.port": "80"})
    service = add_service(engine, "blog_api", {"Replicated": {"Replicas": 2}})
    service["Spec"]["Labels"]["com.docker.stack.namespace"] = "blog"
    assert [each["aliases"] for each in plugin.call("discover")["results"]] == [["store"], ["api"]]


def test_compose_refuses_single_containers_and_waits_for_a_deployment(engine, plugin, compose):
    compose(
        ports=["8000-8009:80", "81"],
        others={
            "port": {"image": "a", "ports": ["80:80"]},
            "host": {"image": "a", "network_mode": "host"},
            "name": {"image": "a", "container_name": "db"},
        },
    )
    engine.requests.clear()
    for name in ("port", "host", "name"):
        assert name in plugin.scale(f"compose/shop/{name}", 2)["error"]
    assert [entry["resource"] for entry in plugin.call("discover")["results"]] == [WEB]
    container(engine, "web-1")["Name"] = "/0123456789ab_shop-web-1"
    assert "deploying" in plugin.observe(WEB) and "busy" in plugin.scale(WEB, 2)
    assert not writes(engine)


def test_surplus_of_a_rolling_deployment_is_not_a_requested_count(engine, plugin, compose):
    compose()
    plugin.scale(WEB, 3)
    new = container(engine, "web-3")
    new.update(Image="sha256:next", CreatedAt=int(time.time()))
    observed = plugin.observe(WEB)
    assert "deploying" in observed and "requested" not in observed
    assert "busy" in plugin.scale(WEB, 2)
    new["CreatedAt"] -= 600  # The versions are meant to run side by side.
    assert plugin.observe(WEB)["requested"] == 3


@pytest.mark.main_path
def test_swarm_changes_only_the_count_and_only_of_the_version_it_read(engine, plugin):
    service = add_service(engine, "web", {"Replicated": {"Replicas": 2}})
    expected = copy.deepcopy(service["Spec"])
    assert plugin.scale("swarm/web", 3) == {}
    expected["Mode"]["Replicated"]["Replicas"] = 3
    expected["Labels"]["regent.example/fencing-token"] = "5 eu/shop/service/web"
    assert service["Spec"] == expected
    engine.before = lambda method, _: method == "POST" and service["Version"].update(Index=99)
    assert "out of sequence" in plugin.scale("swarm/web", 4)["busy"]
    assert service["Spec"] == expected


def test_swarm_keeps_the_rollback_of_a_new_release_unless_capacity_is_needed(engine, plugin):
    service = add_service(engine, "web", {"Replicated": {"Replicas": 2}})
    release = {
        "State": "completed",
        "CompletedAt": time.strftime("%Y-%m-%dT%H:%M:%S.123456789Z", time.gmtime()),
    }
    service["UpdateStatus"] = release
    assert "rollback" in plugin.scale("swarm/web", 1).get("busy", "") and not writes(engine)
    assert plugin.scale("swarm/web", 3) == {}
    service["UpdateStatus"] = {**release, "CompletedAt": "2020-01-01T00:00:00Z"}
    assert plugin.scale("swarm/web", 1) == {}


def test_swarm_states_that_prevent_scaling(engine, plugin):
    service = add_service(engine, "web", {"Replicated": {"Replicas": 2}})
    add_service(engine, "logs", {"Global": {}})
    engine.tasks += [
        {"ServiceID": "id-web", "NodeID": "n", "Status": {"State": "running"}},
        {"ServiceID": "id-web", "Status": {"State": "pending", "Err": "no node"}},
    ]
    assert plugin.observe("swarm/web") == {
        "requested": 2,
        "replicas": 1,
        "ready": 1,
        "problem": "Swarm cannot place all tasks: no node",
    }
    for state, member, answer in (
        ("updating", "deploying", "busy"),
        ("paused", "problem", "error"),
        ("rollback_started", "deploying", "busy"),
        ("rollback_paused", "problem", "error"),
    ):
        service["UpdateStatus"] = {"State": state}
        assert state in plugin.observe("swarm/web")[member]
        assert state in plugin.scale("swarm/web", 3)[answer]
    service["UpdateStatus"] = {"State": "completed"}
    service["Spec"]["Labels"]["swarm.autoscaler"] = "true"
    assert "autoscaler" in plugin.observe("swarm/web") and "error" in plugin.scale("swarm/web", 3)
    assert "replicated" in plugin.scale("swarm/logs", 3)["error"]
    (entry,) = plugin.call("discover")["results"]
    assert entry["resource"] == "swarm/web" and "autoscaler" in entry
    assert not writes(engine)


def test_idle_services_cost_one_request_and_throttling_is_busy(engine, plugin):
    for n in range(100):
        add_service(engine, str(n), {"Replicated": {"Replicas": 0}})
    resources = [f"swarm/{n}" for n in range(100)]
    assert all(
        each["requested"] == 0 for each in plugin.call("observe", resources=resources)["results"]
    )
    assert engine.requests == [("GET", "/version"), ("GET", "/services")]

    def throttle(*_):
        raise Refusal(429, "slow down")

    engine.before = throttle
    assert set(plugin.observe(resources[0])) == {"busy"}
