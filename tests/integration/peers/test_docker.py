"""Tests the Docker plugin on a real engine, with Compose and a Swarm of one node."""
import concurrent.futures
import contextlib
import importlib
import json
import os
import subprocess
import sys
import tempfile
import threading
import time

import pytest
from docker_proxy import Proxy
from harness.docker_engine import SHELL_IMAGE, isolated_engine
from harness.fleet import assert_always, wait_until, write
from harness.peers import installed, python_packages
from harness.plugin_process import TIMEOUT_S, PluginProcess
from regent_plugins.docker import projects

WEB, OTHER = "compose/shop/web", "compose/shop/other"
REQUEST = {"token": 5, "target": "eu/shop/service/web", "deadline": time.time() + 86400}
NUMBER = "com.docker.compose.container-number"


def shell(script):
    return ["sh", "-c", script]


def wait_for(file):
    """Returns a script that waits until the test creates a file."""
    return f"until test -e /out/{file}; do sleep 0.2; done"


def server(on_stop=":"):
    """Returns a command that survives SIGQUIT, and runs a script before it exits on SIGTERM."""
    return shell(f"trap : QUIT; trap '{on_stop}; exit 0' TERM; while :; do sleep 999 & wait; done")


class Project:
    """The Compose project `shop`, whose containers have the folder `out` at /out."""

    def __init__(self, env, folder):
        self.env, self.folder, self.out = {**os.environ, **env}, folder, folder / "out"
        self.command = ["docker", "compose"]
        self.argument = f"--project=shop={folder}/compose.yaml"  # It is for the plugin.
        self.out.mkdir(parents=True)

    def run(self, *argv, **env):
        options = {"cwd": self.folder, "env": self.env | env, "timeout": TIMEOUT_S}
        return subprocess.check_output(argv, text=True, **options).strip()

    def docker(self, *args):
        return self.run("docker", *args)

    def compose(self, *args, **env):
        return self.run(*self.command, *args, **env)

    def write(self, web=(), top=(), **others):
        services = {
            name: {"image": SHELL_IMAGE, "command": server(), **dict(service)}
            | {"volumes": ["./out:/out", *dict(service).get("volumes", ())]}
            for name, service in {"web": web, **others}.items()
        }
        write(self.folder, "compose.yaml", json.dumps({"services": services, **dict(top)}))

    def up(self, *args, **services):
        self.write(*args, **services)
        self.compose("up", "--detach")

    def states(self):
        lines = self.docker("ps", "--all", "--format={{.Names}} {{.State}}").splitlines()
        return dict(line.removeprefix("shop-").split() for line in lines)

    def wait_states(self, expected):
        wait_until(lambda: self.states() == expected, 60, self.states)

    def ids(self):
        return set(self.docker("ps", "--all", "--quiet", "--no-trunc").split())

    def inspect(self, name):
        return json.loads(self.docker("inspect", name))[0]


def running(*names):
    return dict.fromkeys(names, "running")


@pytest.fixture(scope="module")
def engine():
    with isolated_engine() as env:
        yield env


@pytest.fixture
def shop(engine, tmp_path):
    project = Project(engine, tmp_path / "shop")
    yield project
    if ids := project.ids():  # A removal in progress makes this fail.
        subprocess.run(["docker", "rm", "--force", *ids], env=project.env, check=False)
    project.wait_states({})
    project.docker("network", "prune", "--force")


@pytest.fixture
def proxy(engine):
    engine_path = engine["DOCKER_HOST"].removeprefix("unix://")
    with tempfile.TemporaryDirectory() as home, Proxy(f"{home}/docker.sock", engine_path) as server:
        yield server
        server.shutdown()


def start_plugin(proxy, *arguments):
    """Starts the plugin without a PATH, so that it cannot run Compose."""
    host = f"unix://{proxy.server_address}"
    return contextlib.closing(PluginProcess("docker", *arguments, DOCKER_HOST=host, PATH=""))


@pytest.fixture
def plugin(proxy, shop):
    with start_plugin(proxy, shop.argument) as process:
        yield process


@pytest.fixture
def in_process(engine, shop, monkeypatch):
    """Returns the plugin as an object, so that a test can shorten its time limits."""
    monkeypatch.setenv("DOCKER_HOST", engine["DOCKER_HOST"])
    stated = projects.Project("shop", [f"{shop.folder}/compose.yaml"])
    with python_packages("python-docker"):
        return importlib.import_module("regent_plugins.docker.plugin").Plugin([stated])


def assert_refuses(shop, plugin, reason):
    """Asserts that the plugin reports a problem, and neither adds nor removes a container."""
    states, observed = shop.states(), plugin.observe(WEB)
    assert reason in observed.get("problem", ""), observed
    for change in 1, -1:
        assert reason in plugin.scale(WEB, observed["replicas"] + change).get("error", "")
    assert shop.states() == states


def test_compose_conformance(shop, engine):
    shop.up()
    with contextlib.closing(PluginProcess("docker", shop.argument, **engine)) as plugin:
        plugin.check_conformance(WEB)


@pytest.mark.parametrize("program", ["current", "debian"])
def test_compose_adopts_clones(shop, plugin, program):
    if program == "debian":  # Debian 12 has 1.29.
        shop.command = [installed("docker-compose")]
    web = {"volumes": ["/data"], "networks": ["default", "back"]}
    top = {"networks": {"back": {}}}
    shop.up(web, top)
    shop.compose("up", "--detach", "--force-recreate")  # Compose then names the anonymous volume.
    first = shop.inspect(*shop.ids())["Name"]
    assert plugin.scale(WEB, 3) == {}
    ids = shop.ids()
    containers = list(map(shop.inspect, ids))
    assert {each["Name"] for each in containers} == {first[:-1] + n for n in "123"}
    assert len({mount.get("Name") for each in containers for mount in each["Mounts"]} - {None}) == 3
    assert set(shop.compose("ps", "--quiet").split()) == ids
    shop.compose("up", "--detach", "--scale=web=3")
    assert shop.ids() == ids
    shop.compose("up", "--detach", "--scale=web=4")
    assert shop.ids() > ids and plugin.observe(WEB)["ready"] == 4
    shop.compose("up", "--detach", "--scale=web=2")
    assert shop.ids() < ids and plugin.observe(WEB)["ready"] == 2
    shop.write(web | {"environment": {"A": "1"}}, top)
    shop.compose("up", "--detach", "--scale=web=2")
    assert not shop.ids() & ids and plugin.observe(WEB)["ready"] == 2
    assert plugin.scale(WEB, 0) == {}
    wait_until(lambda: list(shop.states().values()) == ["created"], 60, shop.states)
    assert plugin.scale(WEB, 2) == {}
    shop.compose("down")
    assert not shop.ids() and "does not exist" in plugin.observe(WEB)["error"]


def test_clone_has_the_deployed_settings_and_its_own_identity(shop, plugin):
    shop.docker("create", "--name=image", "--entrypoint=/bin/false", SHELL_IMAGE)
    shop.docker("commit", "image", "app:v7")
    shop.docker("rm", "image")
    web = {
        "image": "app:${TAG:?}",
        "entrypoint": [""],
        "environment": {"TAG": "$TAG"},
        "ports": ["8000-8001:80", "81"],
        "networks": {"default": {}, "back": {"aliases": ["api"]}},
        "volumes": ["/data", "shared:/shared"],
        "mem_limit": "64m",
        "configs": [{"source": "inline", "target": "/etc/new/app.conf", "uid": "7", "mode": 0o400}],
        "secrets": ["token", "mounted"],
        "post_start": [{"command": shell("echo $$A $$PWD >/started"), "working_dir": "/data"}],
    }
    web["post_start"][0]["environment"] = {"A": 1}
    top = {
        "networks": {"back": {}},
        "volumes": {"shared": {}},
        "configs": {"inline": {"content": "config"}},
        "secrets": {"token": {"environment": "TOKEN"}, "mounted": {"file": "compose.yaml"}},
    }
    shop.write(web, top)
    shop.compose("up", "--detach", TAG="v7", TOKEN="secret")
    shop.docker("tag", SHELL_IMAGE, "app:v7")
    assert plugin.observe(WEB) == {"requested": 1, "replicas": 1, "ready": 1, "max": 2}
    shop.write(web | {"mem_limit": "1g"}, top)
    assert plugin.scale(WEB, 2) == {} and "8000-8001" in plugin.scale(WEB, 3)["error"]

    old, new = shop.inspect("shop-web-1"), shop.inspect("shop-web-2")
    assert new["Image"] == old["Image"] and new["Config"]["Labels"][NUMBER] == "2"
    assert new["Config"]["Hostname"] == new["Id"][:12]
    for part, differences in ("Config", {"Hostname", "Image", "Labels"}), (
        "HostConfig",
        {"Mounts"},
    ):
        assert {key for key in old[part] if old[part][key] != new[part][key]} <= differences
    for name, aliases in ("shop_default", {"web"}), ("shop_back", {"web", "api"}):
        before, after = (each["NetworkSettings"]["Networks"][name] for each in (old, new))
        assert set(after["Aliases"]) - {new["Id"][:12]} == aliases | {"shop-web-2"}
        assert all(before[key] != after[key] for key in ("IPAddress", "MacAddress"))
    read = "cat /etc/new/app.conf /run/secrets/token /started; :"
    wait_until(
        lambda: shop.docker("exec", "shop-web-2", *shell(read)) == "configsecret1 /data",
        60,
        "the clone has its files, and its hook has run",
    )
    as_owner = "exec", "--user=7", "shop-web-2", "cat", "/etc/new/app.conf"
    assert shop.docker(*as_owner) == "config"

    before, after = ({m["Destination"]: m.get("Name") for m in c["Mounts"]} for c in (old, new))
    assert before["/shared"] == after["/shared"] and before["/data"] != after["/data"]
    assert plugin.scale(WEB, 1) == {}
    wait_until(lambda: after["/data"] not in shop.docker("volume", "ls"), 60, "its volume is gone")


def test_only_stated_projects_are_touched_and_discovery_proposes_their_arguments(shop, proxy):
    shop.write()
    extra = write(shop.folder, "extra.yaml", "services: {web: {pre_stop: [{command: $HOOK}]}}")
    env = write(shop.folder, "live.env", "HOOK=cat")
    shop.compose("--file=compose.yaml", f"--file={extra}", f"--env-file={env}", "up", "--detach")
    with start_plugin(proxy, "--project=blog=/compose.yaml") as plugin:
        assert plugin.call("discover")["results"] == []
    with start_plugin(proxy) as plugin:
        cpu = plugin.call("cpu", resources=[WEB])["results"][0]
        for answer in plugin.observe(WEB), plugin.scale(WEB, 2), cpu:
            assert "--project shop=" in answer["error"]
        (found,) = plugin.call("discover")["results"]
    with start_plugin(proxy, shop.argument) as plugin:
        assert_refuses(shop, plugin, "extra.yaml")
    assert not proxy.writes()
    with start_plugin(proxy, *found["arguments"]) as plugin:
        assert plugin.scale(WEB, 2) == {}


def test_labels_of_an_image_make_no_replica_and_name_no_hook_or_file(shop, plugin, proxy):
    lines = [
        f"FROM {SHELL_IMAGE}",
        "LABEL com.docker.compose.project=shop com.docker.compose.service=web"  # As BuildKit does.
        " com.docker.compose.project.environment_file=/etc/passwd regent.example/pre-stop=cat",
    ]
    write(shop.folder, "Dockerfile", "\n".join(lines))
    shop.up({"image": "built", "build": ".", "pull_policy": "build"})
    assert plugin.scale(WEB, 2) == {}
    shop.docker("commit", "shop-web-2", "copy")
    shop.docker("run", "--detach", "--name=debug", "copy")
    assert plugin.observe(WEB) == {"requested": 2, "replicas": 2, "ready": 2}
    assert plugin.scale(WEB, 1) == {}
    shop.wait_states(running("web-1", "debug"))
    assert not any("/exec" in request for request in proxy.requests)
    with start_plugin(proxy) as unconfigured:
        (found,) = unconfigured.call("discover")["results"]
    assert "=".join(found["arguments"]) == shop.argument
    shop.docker("rm", "--force", "debug")
    shop.up({"image": "copy"})  # A copy that Compose deploys is a replica.
    assert plugin.scale(WEB, 2) == {} and plugin.observe(WEB)["ready"] == 2


def write_service_with_files(shop, text, hook=True, **changes):
    """Writes a service that has `text` in its environment, a config and its post_start hook."""
    web = {"environment": {"TEXT": text}, "configs": ["settings"], "secrets": ["token"]}
    if hook:
        web["post_start"] = [{"command": shell(f"echo {text} >/started")}]
    top = {"configs": {"settings": {"content": text}}, "secrets": {"token": {"environment": "T"}}}
    shop.write(web | changes, top)


def assert_adds(shop, plugin, count, expected):
    """Scales out, and compares the last container's variable, config, secret and hook."""

    def read():
        script = "echo $TEXT $(cat /settings) $(cat /run/secrets/token) $(cat /started)"
        return shop.docker("exec", f"shop-web-{count}", *shell(script))

    assert plugin.scale(WEB, count) == {}
    wait_until(lambda: read() == expected, 30, read)


def test_scale_out_deploys_no_edit_of_the_files(shop, plugin, proxy, engine):
    write_service_with_files(shop, "old")
    shop.compose("up", "--detach", T="secret")
    assert "problem" not in plugin.observe(WEB)
    write_service_with_files(shop, "new", secrets=[])
    os.utime(shop.folder / "compose.yaml", (0, 0))  # A copy can keep an old time.
    with contextlib.closing(PluginProcess("docker", shop.argument, **engine)) as with_compose:
        assert_refuses(shop, with_compose, "changed after the deployment")
        write_service_with_files(shop, "old")
        assert "problem" not in with_compose.observe(WEB)
    write_service_with_files(shop, "new", hook=False)
    assert_adds(shop, plugin, 2, "old old secret old")
    shop.docker("rm", "--force", "shop-web-1")
    with start_plugin(proxy, shop.argument) as restarted:  # It has only the clone's fingerprint.
        assert_refuses(shop, restarted, "are unknown: undo the edit")
        write_service_with_files(shop, "old", environment={"TEXT": "new"})
        assert_adds(shop, restarted, 3, "old old secret old")
    write_service_with_files(shop, "new")
    shop.compose("up", "--detach", "--force-recreate", T="rotated")
    assert_adds(shop, plugin, 3, "new new rotated new")


def test_edit_before_the_plugin_starts_is_compared_with_the_replicas(shop, plugin):
    write_service_with_files(shop, "old", hook=False)
    shop.compose("up", "--detach", T="secret")
    shop.docker("exec", "shop-web-1", *shell(": >/log"))
    for kind, path in ("secrets", "/run/secrets/token"), ("configs", "/settings"):
        write_service_with_files(shop, "old", hook=False, **{kind: []})
        assert_refuses(shop, plugin, f"no longer lists {path}")
    write_service_with_files(shop, "new", hook=False)
    assert_adds(shop, plugin, 2, "old old secret")


@pytest.mark.parametrize("case", ["override", "copy", "link"])
def test_older_file_that_was_not_deployed_reaches_no_container(shop, proxy, case):
    main, other = shop.folder / "compose.yaml", shop.out / "compose.yaml"
    write_service_with_files(shop, "other", hook=False)
    main.rename(other)
    write_service_with_files(shop, "on", hook=False)
    shop.compose("up", "--detach", T="secret")
    if case == "link":
        main.unlink()
        main.symlink_to(other)
    files = {"override": f"{main},{other}", "copy": other, "link": main}[case]
    with start_plugin(proxy, f"--project=shop={files}") as plugin:
        assert_adds(shop, plugin, 2, "on on secret")


def test_interrupted_post_start_is_completed_by_the_next_plugin(shop, proxy):
    scripts = (
        f"echo begin >>/out/log; {wait_for('go')}; echo end >>/out/log",
        "echo last >>/out/log",
    )
    go, log = shop.out / "go", shop.out / "log"
    go.touch()
    shop.up({"post_start": [{"command": shell(each)} for each in scripts], "read_only": True})
    go.unlink()
    log.unlink()
    with start_plugin(proxy, shop.argument) as plugin:
        assert plugin.scale(WEB, 2) == {}
        wait_until(log.exists, 60, "the first hook runs")
    with start_plugin(proxy, shop.argument) as plugin:
        assert plugin.observe(WEB) == {"requested": 2, "replicas": 2, "ready": 1}
        go.touch()
        wait_until(lambda: plugin.observe(WEB)["ready"] == 2, 60, log.read_text)
        wait_until(lambda: "regent" not in shop.docker("volume", "ls"), 60, "no record remains")
    assert log.read_text().split() == ["begin", "end", "begin", "end", "last"]


def test_hook_with_a_variable_of_the_deploying_shell_is_not_guessed(shop, plugin):
    shop.write({"post_start": [{"command": shell("echo ${MODE:-test}")}]})
    shop.compose("up", "--detach", MODE="live")
    assert_refuses(shop, plugin, "MODE")
    write(shop.folder, ".env", "MODE=test")
    shop.write({"post_start": [{"command": shell("echo $MODE")}], "environment": ["MODE"]})
    shop.compose("up", "--detach", MODE="live")
    assert_refuses(shop, plugin, "MODE")
    shop.compose("up", "--detach")
    assert plugin.scale(WEB, 2) == {}


def test_changes_of_a_replica_reach_no_other_container(shop, plugin):
    def change(number, script):
        shop.docker("exec", f"shop-web-{number}", *shell(f"cd /run/secrets && {script}"))

    write_service_with_files(shop, "on")
    shop.compose("up", "--detach", T="secret")
    change(1, "touch -r /settings /time && echo off >/settings && touch -r /time /settings")
    assert_adds(shop, plugin, 2, "on on secret on")
    change(2, "truncate -s 400M /settings && rm token")
    assert_adds(shop, plugin, 3, "on on secret on")
    change(3, "echo off >/settings && rm token")
    shop.docker("stop", "shop-web-3")
    assert_adds(shop, plugin, 3, "on on secret on")
    change(1, "rm token")
    assert "token is missing" in plugin.scale(WEB, 2)["error"]  # The last copy must stay.
    shop.docker("rm", "--force", "shop-web-1", "shop-web-2")
    for script, reason in (
        ("echo other >token", "was changed"),
        ("truncate -s 400M token && touch -r /settings token", "is larger than 1 MiB"),
        ("ln -sf /settings token && touch -hr /settings token", "was changed"),
        ("rm token", "is missing"),
    ):
        change(3, script)
        assert_refuses(shop, plugin, f"/run/secrets/token {reason}")


def test_secret_survives_zero_replicas_and_a_restart_of_the_plugin(shop, plugin, proxy):
    write_service_with_files(shop, "on")
    shop.compose("up", "--detach", T="secret")
    assert plugin.scale(WEB, 0) == {}
    shop.wait_states({"web-1": "created"})
    with start_plugin(proxy, shop.argument) as restarted:
        assert_adds(shop, restarted, 2, "on on secret on")


def test_container_whose_post_start_fails_is_removed_and_the_others_stay(shop, plugin):
    shop.up({"post_start": [{"command": shell("test ! -e /out/fail")}]})
    (shop.out / "fail").touch()
    assert plugin.scale(WEB, 2) == {}
    shop.wait_states(running("web-1"))
    assert "status 1" in plugin.observe(WEB)["problem"]
    assert "post_start" in plugin.scale(WEB, 0)["error"]
    (shop.out / "fail").unlink()
    assert plugin.scale(WEB, 2) == {}
    wait_until(lambda: plugin.scale(WEB, 1) == {}, 30, "a scale-in is accepted again")


@pytest.mark.parametrize("mode", ["observe", "enforce"])
def test_doctor_and_status_report_an_incomplete_clone_in_advance(shop, plugin, make_fleet, mode):
    write_service_with_files(shop, "on")
    shop.compose("up", "--detach", T="secret")
    shop.docker("exec", "shop-web-1", "rm", "/run/secrets/token")
    fleet = make_fleet(0, "--scaling-interval", "1s")
    config = {"plugins": [{"name": "docker", "command": plugin.command}]}
    path = write(shop.folder, "agent.yaml", json.dumps(config))
    fleet.agent("node-1", "eu", "--config", path, hook=(), env=plugin.env)
    actuator = {"agent": "node-1", "plugin": "docker", "resource": WEB}
    spec = {"mode": mode, "min": 1, "max": 3, "actuator": actuator}
    fleet.regent_json("target", "put", REQUEST["target"], "-", stdin=json.dumps(spec))
    for command in "doctor", "status":

        def output():
            return " ".join(fleet.regent(command).out.split())

        wait_until(lambda: "/run/secrets/token is missing" in output(), 60, output)


def test_services_with_one_container_report_that_and_can_scale_to_zero_and_back(shop, plugin):
    singles = {
        "port": {"ports": ["80:80"]},
        "host": {"network_mode": "host"},
        "name": {"container_name": "db"},
        "IP": {"networks": {"fixed": {"ipv4_address": "10.9.0.9"}}},
    }
    shop.up(
        {"labels": {"traefik.http.services.store.loadbalancer.server.port": "80"}},
        {"networks": {"fixed": {"ipam": {"config": [{"subnet": "10.9.0.0/24"}]}}}},
        **{name.lower(): service for name, service in singles.items()},
    )
    states = shop.states()
    found = {each["name"]: each["aliases"] for each in plugin.call("discover")["results"]}
    assert found == {"web": ["store"]}
    for name in singles:
        resource = f"compose/shop/{name.lower()}"
        assert plugin.observe(resource)["max"] == 1 and name in plugin.scale(resource, 2)["error"]
        assert plugin.scale(resource, 0) == {}
        wait_until(lambda: plugin.scale(resource, 1) == {}, 60, shop.states)
    shop.wait_states(states)
    networks = shop.inspect("shop-ip-1")["NetworkSettings"]["Networks"]
    assert networks["shop_fixed"]["IPAddress"] == "10.9.0.9"


def test_clones_keep_their_network_mode_links_and_stated_host_name(shop, plugin):
    others = {
        "sidecar": {"network_mode": "service:web", "volumes_from": ["web"]},
        "offline": {"network_mode": "none", "hostname": "stated"},
        "linked": {"network_mode": "bridge", "links": ["web"]},
    }
    shop.up({"network_mode": "bridge", "volumes": ["/data"]}, **others)
    for name in "web", *others:
        assert plugin.scale(f"compose/shop/{name}", 2) == {}
    shop.docker("exec", "shop-web-1", *shell("echo shared >/data/file"))
    assert shop.docker("exec", "shop-sidecar-2", "cat", "/data/file") == "shared"
    assert shop.inspect("shop-offline-2")["Config"]["Hostname"] == "stated"
    assert "shop-web-1" in shop.docker("exec", "shop-linked-2", "cat", "/etc/hosts")


def test_drain_survives_a_restart_and_delays_nothing(shop, proxy):
    web = {
        "command": server("cat /drained >/out/at-stop"),
        "pre_stop": [{"command": shell(f": >/out/began; {wait_for('end')}; echo yes >/drained")}],
        "scale": 2,
    }
    shop.up(web, other={"scale": 2})
    with start_plugin(proxy, shop.argument) as plugin:
        assert plugin.scale(WEB, 1) == {}
        wait_until((shop.out / "began").exists, 60, "the hook runs")
    with start_plugin(proxy, shop.argument) as plugin:
        assert plugin.observe(WEB) == {"requested": 1, "replicas": 1, "ready": 1}
        assert plugin.scale(WEB, 2) == plugin.scale(OTHER, 1) == {}
        shop.wait_states(running("web-1", "web-2_removing", "web-3", "other-1"))
        (shop.out / "end").touch()
        shop.wait_states(running("web-1", "web-3", "other-1"))
    assert (shop.out / "at-stop").read_text() == "yes\n"


def test_unhealthy_container_goes_first_and_is_out_of_rotation_before_it_stops(shop, plugin, proxy):
    check = {"test": "test ! -e /draining", "interval": "1s", "retries": 3}
    labels = {"regent.example/pre-stop": "sh -c ': >/draining'"}
    shop.up({"healthcheck": check, "labels": labels, "scale": 3})
    shop.docker("exec", "shop-web-1", *shell(": >/draining"))
    wait_until(lambda: "(unhealthy)" in shop.docker("ps"), 60, "one is unhealthy")
    wait_until(lambda: plugin.observe(WEB)["ready"] == 2, 60, "the others are healthy")
    health = []

    def record_health(request):
        if request.endswith("/stop"):
            health.append(shop.inspect(request.split("/")[2])["State"]["Health"]["Status"])

    proxy.before = record_health
    assert plugin.scale(WEB, 1) == {}
    shop.wait_states(running("web-2"))
    assert health == ["unhealthy"] * 2


def test_failed_hook_is_reported_and_unreadable_file_prevents_scaling(shop, plugin):
    check = {"test": ":", "interval": "1s"}  # The drain must not wait for it to fail.
    shop.up({"pre_stop": [{"command": shell("exit 3")}], "healthcheck": check, "scale": 2})
    wait_until(lambda: plugin.observe(WEB)["ready"] == 2, 60, "both are healthy")
    assert plugin.scale(WEB, 1) == {}
    shop.wait_states(running("web-1"))
    assert "status 3" in plugin.observe(WEB)["problem"]
    (shop.folder / "compose.yaml").unlink()
    assert_refuses(shop, plugin, "compose.yaml")


def test_hung_hook_times_out(shop, in_process, monkeypatch):
    shop.up({"pre_stop": [{"command": "sleep 999"}], "stop_grace_period": "1s", "scale": 2})
    monkeypatch.setattr("regent_plugins.docker.lifecycle.HOOK_TIMEOUT_S", 0)
    in_process.scale({**REQUEST, "resource": WEB, "desired": 1})
    shop.wait_states(running("web-1"))
    assert "over 1 s" in in_process.observe([WEB])[0]["problem"]


def test_scale_from_zero_keeps_the_volumes_but_not_the_drained_container(shop, proxy):
    shop.up({"volumes": ["/data"], "pre_stop": [{"command": shell(": >/drained")}]})
    shop.docker("exec", "shop-web-1", *shell("echo kept >/data/file"))
    for _ in range(2):  # The second time, a clone is removed.
        with start_plugin(proxy, shop.argument) as plugin:
            assert plugin.scale(WEB, 0) == {}
            shop.wait_states({"web-1": "created"})
        with start_plugin(proxy, shop.argument) as plugin:
            assert plugin.observe(WEB)["replicas"] == 0 and plugin.scale(WEB, 1) == {}
        script = "test ! -e /drained && cat /data/file"
        assert shop.docker("exec", "shop-web-1", *shell(script)) == "kept"


def test_service_survives_if_its_other_containers_are_removed_during_a_drain(shop, plugin):
    shop.up({"pre_stop": [{"command": shell(wait_for("end"))}], "scale": 2})
    assert plugin.scale(WEB, 1) == {}
    shop.docker("rm", "--force", "shop-web-1")
    (shop.out / "end").touch()
    shop.wait_states({"web-2": "created"})
    assert plugin.scale(WEB, 1) == {}


def test_incomplete_clone_is_removed_and_never_started(shop, plugin, proxy):
    shop.up({"networks": ["default", "back"]}, {"networks": {"back": {}}})
    proxy.before = lambda request: request.endswith("/connect") and 500
    assert "refused" in plugin.scale(WEB, 2)["error"] and len(shop.ids()) == 2
    assert plugin.observe(WEB)["replicas"] == 1
    shop.wait_states(running("web-1"))


def test_deleted_image_is_reported_before_a_scale_out(shop, plugin, proxy):
    shop.up()
    proxy.before = lambda request: "/images/" in request and 404
    assert_refuses(shop, plugin, "deleted")


def test_signals_and_crashes_do_not_prevent_a_scale_out(shop, plugin):
    script = "trap : QUIT TERM; trap 'exit 2' USR1; while :; do sleep 999 & wait; done"
    shop.up({"command": shell(script), "stop_grace_period": "1s"})
    shop.docker("kill", "--signal=QUIT", "shop-web-1")
    assert plugin.scale(WEB, 2) == {}
    shop.docker("kill", "--signal=TERM", "shop-web-1")  # It outlives its grace period.
    wait_until(lambda: plugin.scale(WEB, 3) == {}, 30, "the scale-out is accepted")
    for name in "shop-web-1", "shop-web-2", "shop-web-3":
        shop.docker("kill", "--signal=USR1", name)
        shop.docker("wait", name)
    wait_until(lambda: plugin.observe(WEB)["replicas"] == 0, 60, shop.states)
    assert plugin.scale(WEB, 2) == {}
    assert shop.states() == running("web-1", "web-2") | {"web-3": "exited"}


def test_compose_stop_is_left_alone_in_each_of_its_phases(shop, plugin, proxy):
    web = {
        "command": server(f": >/out/signaled; {wait_for('exit')}; exit 1"),
        "pre_stop": [{"command": shell(f": >/out/hooked; {wait_for('signal')}")}],
        "stop_grace_period": "5m",
    }
    shop.up(web, other={})
    with concurrent.futures.ThreadPoolExecutor() as pool:
        stop = pool.submit(shop.compose, "stop")
        answers = []
        for reached, proceed in ("hooked", "signal"), ("signaled", "exit"):
            wait_until((shop.out / reached).exists, 60, reached)
            answers.append(plugin.scale(WEB, 2))
            (shop.out / proceed).touch()
        stop.result()
    assert all("stopping" in each.get("busy", "") for each in answers), answers
    with start_plugin(proxy, shop.argument) as restarted:
        # A stopped service has no load, so the agent's previous count may be 0.
        for resource in WEB, OTHER:
            assert "compose start" in restarted.scale(resource, 2, previous=0).get("busy", "")
    assert set(shop.states().values()) <= {"exited", "created"}
    shop.compose("start")
    assert plugin.scale(WEB, 2) == {}


def test_compose_stop_during_a_scale_out_is_left_alone(shop, plugin, proxy):
    def stop_first(request):
        if request == "POST /containers/create":
            shop.compose("stop")

    shop.up()
    proxy.before = stop_first
    for _ in range(2):  # The second request finds a clone that is newer than the stop.
        assert "compose start" in plugin.scale(WEB, 2).get("busy", "")
    assert shop.states() == {"web-1": "exited", "web-2": "created"}


def test_deployment_is_waited_for_and_its_surplus_is_not_requested(
    shop, plugin, proxy, in_process, monkeypatch
):
    shop.up()
    shop.compose("run", "--detach", "web")  # This is not a replica.
    shop.docker("rename", "shop-web-1", "0123456789ab_shop-web-1")
    assert "deploying" in plugin.observe(WEB) and "busy" in plugin.scale(WEB, 2)
    shop.docker("rename", "0123456789ab_shop-web-1", "shop-web-1")
    shop.write({"environment": {"VERSION": "2"}})
    shop.compose("up", "--detach", "--no-recreate", "--scale=web=2")
    observed = plugin.observe(WEB)
    assert "deploying" in observed and "requested" not in observed and observed["replicas"] == 2
    assert "busy" in plugin.scale(WEB, 1) and not proxy.writes()
    monkeypatch.setattr("regent_plugins.docker.compose.ROLLOUT_STEP_S", 0)
    assert in_process.observe([WEB])[0]["requested"] == 2  # The versions are meant to stay.


def test_hung_engine_call_delays_no_other_resource(shop, plugin, proxy):
    shop.up(other={})
    hung, released = shop.inspect("shop-web-1")["Id"], threading.Event()

    def hang(request):
        if hung in request or request == "GET /services":
            released.wait(TIMEOUT_S)

    def observe():
        return plugin.call("observe", resources=[WEB, "swarm/web", OTHER])["results"]

    proxy.before = hang
    web, swarm, other = observe()
    assert "busy" in web and "busy" in swarm and other["ready"] == 1
    assert plugin.scale(OTHER, 2) == {}
    released.set()
    wait_until(lambda: observe()[0].get("ready") == 1, 60, "the first is observed again")
    proxy.before = lambda _: 429
    assert set(plugin.observe(WEB)) == {"busy"}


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

    def test_cpu_of_tasks_on_other_nodes_is_missing(self, service, plugin, in_process, monkeypatch):
        service("create", "web", "--replicas=2", "--limit-cpu=0.25")
        service("create", "web2")
        wait_cpu(plugin, "swarm/web", measured=2, missing=0, limit=0.5)
        # The Swarm has one node, so the test hides containers from the plugin.
        client = sys.modules["docker"].APIClient
        containers = client.containers
        monkeypatch.setattr(client, "containers", lambda *a, **k: containers(*a, **k)[:1])
        wait_until(lambda: in_process.cpu(["swarm/web"])[0].get("missing") == 1, 60, "partial")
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
