"""Tests the CPU metrics of the Docker plugin, and the plugin on a Swarm of one node."""
import contextlib
import json
import os
import subprocess
import sys

import pytest
from harness.docker_engine import SHELL_IMAGE
from harness.fleet import assert_always, wait_until, write
from harness.plugin_process import PluginProcess
from test_docker import OTHER, REQUEST, WEB, running, server, shell

pytest_plugins = ["test_docker"]  # It has the fixtures.


# A container is busy while the file exists. Its limit is so low that a busy machine allows it.
BURN = "trap exit TERM; while :; do while test -e /out/busy; do :; done; sleep 2; done"


def wait_cpu(plugin, resource, **expected):
    """Returns the first result of `cpu` that has these members."""
    seen = {}

    def matches():
        seen["last"] = plugin.call("cpu", resources=[resource])["results"][0]
        return expected.items() <= seen["last"].items()

    wait_until(matches, 60, lambda: str(seen))
    return seen["last"]


def test_cpu_covers_the_ready_containers_and_counts_those_without_a_value(shop, plugin, proxy):
    check = {"test": "test ! -e /sick", "interval": "1s", "retries": 1}
    (shop.out / "busy").touch()
    shop.up({"healthcheck": check, "scale": 3}, other={"command": shell(BURN), "cpu_quota": 3000})
    assert "busy" in plugin.call("cpu", resources=[OTHER])["results"][0]
    assert 0.02 < wait_cpu(plugin, OTHER, limit=0.03)["usage"] < 0.04
    wait_cpu(plugin, WEB, measured=3, missing=0, limit=3)
    shop.docker("exec", "shop-web-3", *shell(": >/sick"))
    shop.docker("update", "--cpus=0.5", "shop-web-1")
    wait_cpu(plugin, WEB, measured=2, missing=0, limit=1.5)
    stats = shop.inspect("shop-web-2")["Id"] + "/stats"
    proxy.before = lambda request: 500 if stats in request else None
    wait_cpu(plugin, WEB, measured=1, missing=1, limit=0.5)
    proxy.before = lambda request: 403 if "/stats" in request else None
    wait_cpu(plugin, WEB, error="Docker answered: refused")
    wait_cpu(plugin, "compose/shop/gone", error="no container is ready")


def counters(plugin, resource):
    return plugin.call("cpu_counters", resources=[resource])["results"][0]


def wait_counters(plugin, resource, ready, listed):
    """Returns the replicas of the first result of `cpu_counters` that has these numbers."""
    seen = {}

    def matches():
        seen.update(counters(plugin, resource))
        return seen.get("ready") == ready and len(seen["replicas"]) == listed

    wait_until(matches, 60, lambda: str(seen))
    return seen["replicas"]


def test_counters_cover_the_ready_containers_with_a_network_of_their_own(shop, plugin):
    check = {"test": "test ! -e /sick", "interval": "1s", "retries": 1}
    shop.up(
        {"healthcheck": check, "scale": 2, "cpus": 0.5},
        other={},
        host={"network_mode": "host"},
        guest={"network_mode": "service:other"},
    )
    assert [each["limit"] for each in wait_counters(plugin, WEB, 2, 2)] == [0.5, 0.5]
    shop.docker("exec", "shop-web-2", *shell(": >/sick"))
    (first,) = wait_counters(plugin, WEB, 1, 1)
    web = shop.inspect("shop-web-1")
    assert web["Id"].startswith(first["id"]) and first["used_s"] > 0
    for name in "compose/shop/host", "compose/shop/guest":
        wait_cpu(plugin, name, measured=1)
        assert counters(plugin, name) == {"ready": 1, "replicas": []}
    assert "may not scale" in counters(plugin, "compose/blog/web")["error"]


def test_counters_need_frequent_lists_only_while_a_container_is_busy(shop, plugin, proxy):
    def lists_in(n_readings):
        times, before = set(), proxy.requests.count("GET /containers/json")

        def has_enough():
            times.update(each["time_s"] for each in counters(plugin, WEB).get("replicas", ()))
            return len(times) >= n_readings

        wait_until(has_enough, 60, "readings")
        return proxy.requests.count("GET /containers/json") - before

    shop.up({"command": shell(BURN), "cpus": 0.03})
    wait_counters(plugin, WEB, 1, 1)
    wait_until(lambda: lists_in(4) <= 1, 60, "few lists")
    (shop.out / "busy").touch()
    wait_until(lambda: lists_in(4) >= 3, 60, "a list per second")
    assert sum(each.endswith("/stats") for each in proxy.requests) == 1


def test_streams_end_when_the_agent_stops_asking(shop, in_process, proxy, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{proxy.server_address}")
    monkeypatch.setattr("regent_plugins.docker.cpu.IDLE_S", 3)
    shop.up()
    for _ in range(2):
        wait_until(lambda: in_process.cpu([WEB])[0].get("measured"), 60, "a measurement")
        assert proxy.streams
        wait_until(lambda: not proxy.streams, 60, "the end of the stream")


def test_goal_for_cpu_scales_out_and_scales_in_only_on_complete_data(
    shop, plugin, proxy, make_fleet
):
    key = "eu/shop/service/web"
    spec = {
        "min": 1,
        "max": 3,
        "metrics": [{"resource": "cpu", "utilization": 70}],
        "settings": {"scale_down": {"stabilization": "5s"}},
        "actuator": {"agent": "node-1", "plugin": "docker", "resource": WEB},
    }
    (shop.out / "busy").touch()
    shop.up({"command": shell(BURN), "cpus": 0.05})
    fleet = make_fleet(0, "--scaling-interval", "1s")
    config = {"plugins": [{"name": "docker", "command": plugin.command}]}
    path = write(shop.folder, "agent.yaml", json.dumps(config))
    fleet.agent("node-1", "eu", "--config", path, hook=(), env=plugin.env)
    fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))

    def explain():
        return fleet.regent("explain", "target", key).out

    def now():
        return fleet.regent_json("explain", "target", key)["now"]

    def doctor():
        return fleet.regent("doctor").out

    wait_until(lambda: len(shop.states()) == 3, 120, explain)
    wait_until(lambda: now().get("ready") == 3 and "(plugin)" in doctor(), 60, doctor)
    stats = shop.inspect("shop-web-2")["Id"] + "/stats"
    proxy.before = lambda request: 500 if stats in request else None
    wait_until(lambda: "cpu_avg is partial" in doctor(), 60, doctor)
    (shop.out / "busy").unlink()
    wait_until(lambda: now().get("proposed", 3) <= 1, 60, explain)
    assert_always(lambda: now()["desired"] == 3, 15, "partial data removes nothing")
    proxy.before = lambda request: 403 if "/stats" in request else None
    wait_until(lambda: "is missing: Docker answered: refused" in doctor(), 60, doctor)
    assert_always(lambda: now()["desired"] == 3, 10, "missing data removes nothing")
    proxy.before = lambda request: None
    wait_until(lambda: shop.states() == running("web-1"), 120, explain)


class TestSwarm:
    @pytest.fixture(scope="class", autouse=True)
    def swarm(self, engine):
        env = {**os.environ, **engine}
        subprocess.check_call("docker swarm init --advertise-addr=172.17.0.1".split(), env=env)
        yield
        subprocess.check_call("docker swarm leave --force".split(), env=env)

    @pytest.fixture
    def service(self, shop):
        """Returns a function that runs `docker service`, and removes the services afterward."""

        def run(verb, name, *flags):
            flags = "--detach", "--no-resolve-image", *flags
            if verb == "create":
                return shop.docker("service", verb, "--name", name, *flags, SHELL_IMAGE, *server())
            return shop.docker("service", verb, *flags, name)

        yield run
        shop.docker("service", "rm", *shop.docker("service", "ls", "--quiet").split())

    @staticmethod
    def wait_observed(plugin, member, text):
        def observe():
            return plugin.observe("swarm/web")

        wait_until(lambda: text in str(observe().get(member)), 60, observe)

    def test_conformance(self, service, engine):
        service("create", "web")
        with contextlib.closing(PluginProcess("docker", **engine)) as plugin:
            assert "older token changes nothing" in plugin.check_conformance("swarm/web")

    def test_task_is_stopping_unless_its_node_is_down(
        self, service, plugin, in_process, monkeypatch
    ):
        service("create", "web", "--replicas=2", "--stop-signal=CONT", "--stop-grace-period=20s")
        self.wait_observed(plugin, "ready", "2")
        assert plugin.scale("swarm/web", 1) == {}
        self.wait_observed(plugin, "stopping", "1")
        counts = {"requested": 1, "replicas": 1, "ready": 1}
        assert in_process.observe(["swarm/web"]) == [counts | {"stopping": 1}]
        client = sys.modules["docker"].APIClient
        nodes, down = client.nodes, {"Status": {"State": "down"}}
        monkeypatch.setattr(client, "nodes", lambda api: [each | down for each in nodes(api)])
        assert in_process.observe(["swarm/web"]) == [counts]

    def test_cpu_of_tasks_on_other_nodes_is_missing(self, service, plugin, in_process, monkeypatch):
        service("create", "web", "--replicas=2", "--limit-cpu=0.25")
        service("create", "web2")
        wait_cpu(plugin, "swarm/web", measured=2, missing=0, limit=0.5)
        # The Swarm has one node, so the test hides containers from the plugin.
        client = sys.modules["docker"].APIClient
        containers = client.containers
        monkeypatch.setattr(client, "containers", lambda *a, **k: containers(*a, **k)[:1])
        wait_until(lambda: in_process.cpu(["swarm/web"])[0].get("missing") == 1, 60, "partial")
        (result,) = in_process.cpu_counters(["swarm/web"])
        assert result["ready"] == 2 and len(result["replicas"]) <= 1
        monkeypatch.setattr(client, "containers", lambda *a, **k: [])
        assert "other nodes" in in_process.cpu(["swarm/web"])[0]["error"]

    def test_only_the_count_changes_and_only_in_the_version_that_was_read(
        self, shop, service, plugin, proxy
    ):
        service("create", "web", "--label=com.docker.stack.namespace=blog", "--ulimit=nofile=99")
        self.wait_observed(plugin, "ready", "1")
        expected, ids = shop.inspect("web")["Spec"], shop.ids()
        assert plugin.scale("swarm/web", 2) == {}
        self.wait_observed(plugin, "ready", "2")
        assert shop.ids() > ids
        expected["Mode"]["Replicated"]["Replicas"] = 2
        expected["Labels"]["regent.example/fencing-token"] = "5 eu/shop/service/web"
        assert shop.inspect("web")["Spec"] == expected

        def change_first(request):
            if request.startswith("POST"):
                service("update", "web", "--label-add=team=shop")

        proxy.before = change_first
        assert "out of sequence" in plugin.scale("swarm/web", 3)["busy"]

    def test_updates_delay_scaling(self, shop, service, plugin, in_process, monkeypatch):
        service(
            "create",
            "web",
            "--update-monitor=1s",
            "--mount=type=bind,dst=/out,src=" + str(shop.out),
        )
        self.wait_observed(plugin, "ready", "1")
        check = "--health-cmd=test -e /out/healthy", "--health-interval=1s", "--health-retries=999"
        service("update", "web", *check)
        self.wait_observed(plugin, "deploying", "updating")
        assert "updating" in plugin.scale("swarm/web", 2)["busy"]
        (shop.out / "healthy").touch()
        self.wait_observed(plugin, "deploying", "None")
        assert "rollback" in plugin.scale("swarm/web", 0)["busy"]
        assert plugin.scale("swarm/web", 2) == {}
        service("update", "web", "--force")
        wait_until(lambda: "CompletedAt" in shop.inspect("web").get("UpdateStatus", ()), 60, "done")
        monkeypatch.setattr("regent_plugins.docker.swarm.ROLLBACK_WINDOW_S", 0)
        in_process.scale({**REQUEST, "resource": "swarm/web", "desired": 1})
        service("update", "web", "--entrypoint=/missing", "--restart-condition=none")
        self.wait_observed(plugin, "problem", "paused")
        assert "paused" in plugin.scale("swarm/web", 3)["error"]

    def test_services_that_cannot_scale_say_why(self, service, plugin, proxy):
        service("create", "web", "--replicas=2", "--replicas-max-per-node=1")
        service("create", "logs", "--mode=global")
        labels = "--label=swarm.autoscaler=true", "--label=com.docker.stack.namespace=blog"
        service("create", "blog_api", "--replicas=0", *labels)
        self.wait_observed(plugin, "problem", "cannot place")
        assert "replicated" in plugin.scale("swarm/logs", 3)["error"]
        assert "autoscaler" in plugin.scale("swarm/blog_api", 3)["error"]
        found = {each["name"]: each for each in plugin.call("discover")["results"]}
        assert found.keys() == {"web", "blog_api"} and found["blog_api"]["aliases"] == ["api"]
        assert not proxy.writes()
        proxy.requests.clear()
        assert "autoscaler" in plugin.observe("swarm/blog_api")
        assert proxy.requests == ["GET /services"]  # That is all for a service in a steady state.

    def test_labels_of_an_image_join_no_service_of_either_kind(self, shop, service, plugin):
        service("create", "web")
        self.wait_observed(plugin, "ready", "1")
        shop.docker("commit", *shop.ids(), "task")
        shop.docker("run", "--detach", "task")
        wait_cpu(plugin, "swarm/web", measured=1, missing=0)
        shop.up()
        shop.docker("commit", "shop-web-1", "replica")
        shop.docker("service", "create", "--detach", "--no-resolve-image", "--name=b", "replica")
        wait_until(lambda: plugin.observe("swarm/b").get("ready") == 1, 60, shop.states)
        assert plugin.observe(WEB)["replicas"] == plugin.observe("swarm/web")["replicas"] == 1

    def test_address_on_an_overlay_network_is_not_static(self, shop, service, plugin):
        service("create", "idle", "--replicas=0")
        shop.up((), {"networks": {"default": {"driver": "overlay", "attachable": True}}})
        assert "max" not in plugin.observe(WEB) and plugin.scale(WEB, 2) == {}
        assert shop.states() == running("web-1", "web-2")
