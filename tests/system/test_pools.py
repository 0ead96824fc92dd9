"""Tests process pools, as the guide configures them, with the real HAProxy, nginx and systemd.

contrib/lib/deb/pool_test covers the packaged unit and its privileges.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import runpy
import shutil
import signal
import socket
import subprocess
import threading
import types

import pytest
from harness.fleet import assert_always, free_port, http_get, program, wait_until, write
from harness.pool_helpers import Site, systemd, wait_for_haproxy_master


@contextlib.contextmanager
def load_without_failures(site):
    """Sends POST requests, which a proxy does not repeat once a replica has them."""
    done, statuses = threading.Event(), set()

    def send():
        while not done.wait(0.02):
            statuses.add(http_get(site.http, "/", "POST", seconds=120)[0])

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert statuses == {200}, site.name


def hold_request(site, index):
    """Sends a request that stays in one replica. Returns the file that holds it, and a future."""
    port = site.ports[index]

    def send():
        while True:
            status, body = http_get(site.http, f"/hold/{port}", "POST", seconds=600)
            if status != 200 or body.startswith(str(port)):
                return status

    future, held = (
        concurrent.futures.ThreadPoolExecutor().submit(send),
        site.folder / f"held-{port}",
    )
    wait_until(held.exists, 60, "the replica has the request")
    return held, future


def wait_explained(fleet, key, text, present=True):
    def explain():
        return fleet.regent("explain", "target", key).out

    wait_until(lambda: (text in explain()) == present, 90, lambda: f"{text} in {explain()}")


def wait_input(fleet, site, condition):
    def policy_input():
        result = fleet.regent("explain", "target", site.key, "--json")
        return result.json().get("now", {}).get("input", {}) if result.code == 0 else {}

    wait_until(lambda: condition(policy_input()), 90, policy_input)


def put(fleet, site, **changes):
    fleet.regent_json("target", "put", site.key, "-", stdin=json.dumps(site.spec | changes))


def scale(fleet, site, count):
    put(fleet, site, mode="enforce", min=count, max=count)


def observe_then_scale_out(fleet, site):
    put(fleet, site, min=3)
    with load_without_failures(site):
        wait_input(
            fleet,
            site,
            lambda found: found.get("current_replicas") == 2
            and found["metrics"].get("request_rate")
            and "p99_latency_ms" in found["metrics"],
        )
        site.wait_serving(0)
        assert not site.pid(2)

        unready = write(site.folder, f"unready-{site.ports[2]}", "")
        scale(fleet, site, 3)
        wait_until(lambda: site.pid(2), 90, "the third replica listens")
        site.wait_serving(0, 1)
        wait_input(
            fleet,
            site,
            lambda found: found.get("current_replicas") == 3 and found["ready_replicas"] == 2,
        )
        os.remove(unready)
        site.wait_serving(0, 1, 2)


def reload_haproxy(site):
    wait_for_haproxy_master(site.folder)
    loads = site.log_text().count("Loading success")
    site.send(signal.SIGUSR2)
    wait_until(lambda: site.log_text().count("Loading success") > loads, 60, "the reload")


def repair_then_scale_in(fleet, site):
    broken = write(site.folder, "broken", "")
    os.kill(site.pid(2), signal.SIGKILL)
    wait_explained(fleet, site.key, "journalctl" if "unit" in site.pool else "database is missing")
    os.remove(broken)
    site.wait_serving(0, 1, 2)
    wait_explained(fleet, site.key, "PoolDegraded", present=False)

    site.terminate()
    if "nginx" in site.pool:
        write(site.folder, f"{site.name}.conf", site.blocks("nginx")[0])
    wait_explained(fleet, site.key, "reload failed" if "nginx" in site.pool else "reach HAProxy")
    site.start().wait_serving(0, 1, 2)

    held, response = hold_request(site, 1)
    if "haproxy" in site.pool:  # After a reload, only the old worker knows of the request.
        reload_haproxy(site)
        site.wait_serving(0, 1, 2)
    with load_without_failures(site):
        scale(fleet, site, 1)
        wait_until(lambda: not site.pid(2), 90, "the idle replica stops")
        assert_always(lambda: not response.done(), 1, "the request is still in flight")
        held.unlink()
        assert response.result() == 200
        wait_until(lambda: not site.pid(1), 90, "the drained replica stops")


@pytest.mark.parametrize("runner", ["command", "unit"])
def test_one_agent_scales_pools_behind_both_proxies(make_fleet, tmp_path_factory, runner):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    units, port = tmp_path_factory.mktemp("units"), free_port()
    with contextlib.ExitStack() as stack:
        env = stack.enter_context(systemd(units)) if runner == "unit" else {}
        sites = [stack.enter_context(Site(proxy, runner, port)) for proxy in ("haproxy", "nginx")]
        for site in sites:
            write(units, f"{site.name}@.service", site.blocks("ini")[0])
        for site in sites:
            for replica in site.ports[:2]:
                subprocess.Popen(
                    ["systemctl", "start", f"{site.name}@{replica}"]
                    if env
                    else site.pool["command"].format(port=replica).split(),
                    env=env,
                )
            wait_until(lambda: site.pid(0) and site.pid(1), 60, "two replicas run already")
        pools = [site.pool | {"drain_timeout": "1h", "ready_timeout": "1h"} for site in sites]
        agent = fleet.agent(
            "node-1",
            "eu",
            "--http-address",
            f"127.0.0.1:{port}",
            "--pools",
            json.dumps(pools),
            "--observe-interval",
            "1s",
            hook=(),
            env=env,
        )
        stack.callback(agent.kill)
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor())
        list(threads.map(lambda site: site.wait_serving(0), sites))
        pids = [site.pid(0) for site in sites]
        list(threads.map(lambda site: observe_then_scale_out(fleet, site), sites))

        started = [site.pid(2) for site in sites]
        agent.stop()
        agent.start()
        assert [site.pid(2) for site in sites] == started
        list(threads.map(lambda site: repair_then_scale_in(fleet, site), sites))

        namesake = f"eu/other/pool/{sites[0].name}"
        fleet.regent_json(
            "target",
            "put",
            namesake,
            "-",
            stdin=json.dumps({"min": 3, "max": 3, "replicas": 3, "actuator": {"agent": "node-1"}}),
        )
        wait_explained(fleet, namesake, "names this target uniquely")
        assert [site.pid(0) for site in sites] == pids and not sites[0].pid(1)


@pytest.mark.parametrize("proxy", ["haproxy", "nginx"])
def test_pool_serves_throughout_the_uninstall_procedure(make_fleet, proxy):
    """Follows the steps of `regent help uninstall` that need no packages."""
    fleet, port = make_fleet(0, "--scaling-interval", "1s"), free_port()
    with Site(proxy, "command", port) as site:
        agent = fleet.agent(
            "node-1",
            "eu",
            "--http-address",
            f"127.0.0.1:{port}",
            "--pools",
            json.dumps([site.pool]),
            "--observe-interval",
            "1s",
            hook=(),
        )
        scale(fleet, site, 2)
        site.wait_serving(0, 1)
        agent.wait_log("replicas=2")
        fleet.regent_json("target", "override", "--all")
        fleet.regent_json("circuit", "override", "--all", "closed")
        scale(fleet, site, 1)
        wait_until(
            lambda: "emergency stop" in fleet.regent_json("target", "show", site.key)["reason"],
            30,
            "a decision under the stop",
        )
        new = site.crash(0)
        # A run that saw the replica down may still remove it from the proxy. This ends that run.
        agent.stop()
        agent.start()
        wait_until(
            lambda: agent.log_text().count("started regent-agent") == 2,
            30,
            "the agent has started, and handles SIGTERM",
        )
        wait_until(
            lambda: proxy != "nginx"
            or str(site.ports[new]) in (site.folder / f"{site.name}.conf").read_text(),
            60,
            "nginx lists the replica",
        )
        site.wait_serving(new, 1)
        pids = [site.pid(new), site.pid(1)]
        with load_without_failures(site):
            if proxy == "haproxy":
                write(
                    site.folder,
                    "haproxy.cfg",
                    re.sub(".*server-(template|state).*\n", "", site.blocks("haproxy")[0]).replace(
                        f":{site.ports[0]}", f":{site.ports[new]}"
                    )
                    + f"    server second 127.0.0.1:{site.ports[1]} check\n",
                )
                reload_haproxy(site)
            agent.stop()
            fleet.any().stop()
            shutil.rmtree(agent.folder)
            site.wait_serving(new, 1)
        assert [site.pid(new), site.pid(1)] == pids


def test_pool_of_a_shared_agent_needs_its_namespace(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    with Site("haproxy", "command", free_port()) as site:
        agent = fleet.agent(
            "shared", "eu", "--pools", json.dumps([site.pool]), "--scale-namespaces", "*", hook=()
        )
        first = f"eu/other/pool/{site.name}"
        fleet.regent_json(
            "target",
            "put",
            first,
            "-",
            stdin=json.dumps({"min": 1, "max": 1, "replicas": 1, "actuator": {"agent": "shared"}}),
        )
        wait_explained(fleet, first, "names this target uniquely")
        agent.stop()


def test_no_target_or_override_exceeds_the_max_of_its_pool(make_fleet):
    fleet, key = make_fleet(0, "--scaling-interval", "1s"), "eu/shop/pool/mail"
    pools = [{"target": "mail", "command": "sleep 600", "max": 2}]
    agent = fleet.agent("n1", "eu", "--pools", json.dumps(pools), hook=())
    spec = {"min": 5, "max": 4096, "replicas": 5, "actuator": {"agent": "n1"}}
    fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))
    try:
        wait_explained(fleet, key, "2 replicas (2 running")
        wait_until(
            lambda: "has 2 replicas, below its min of 5" in fleet.regent("status").out,
            60,
            lambda: fleet.regent("status").out,
        )
        fleet.regent_json("target", "override", key, "--replicas", "6")
        wait_explained(fleet, key, "the platform does not allow 6")
        with open(agent.log, encoding="utf-8") as log:
            assert set(re.findall(r"scaled target.*replicas=(\d+)", log.read())) <= {"2"}
    finally:
        fleet.regent_json("target", "override", key, "--replicas", "0")
        wait_explained(fleet, key, "0 replicas (0 running")


def is_scaling(site):
    """Returns True while a hook runs the action `scale` for the site's pool."""
    for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if b"\0scale\0" in (line := path.read_bytes()) and bytes(site.folder) in line:
                return True
    return False


def test_pool_without_controllers_restarts_replicas_and_stops_none(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    with Site("haproxy", "command", free_port()) as site:
        agent = fleet.agent(
            "node-1",
            "eu",
            "--pools",
            json.dumps([site.pool]),
            "--observe-interval",
            "500ms",
            hook=(),
        )
        try:
            scale(fleet, site, 2)
            site.wait_serving(0, 1)
            agent.wait_log("replicas=2")
            agent.wait_metric("regent_agent_leases", lambda count: count == 1)
            fleet.any().kill()
            agent.wait_metric("regent_agent_leases", lambda count: count == 0)
            # A run that began with the lease may still remove a replica.
            wait_until(lambda: not is_scaling(site), 90, "the last run with the lease ends")
            new = site.crash(1)
            subprocess.Popen(site.pool["command"].format(port=site.ports[3]).split())
            site.wait_serving(0, new, 3)
        finally:
            agent.kill()


def test_pool_restarts_an_unhealthy_replica_only_when_it_may(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    with Site("haproxy", "command", free_port()) as site:
        pools = json.dumps([site.pool | {"ready_timeout": "1s"}])
        agent = fleet.agent(
            "node-1", "eu", "--pools", pools, "--observe-interval", "500ms", hook=()
        )
        size = {"mode": "enforce", "min": 2, "max": 2}
        put(fleet, site, **size, settings={"replace_broken_replicas": False})
        site.wait_serving(0, 1)
        wait_until(
            lambda: fleet.regent_json("target", "show", site.key)["status"].get("keeps_replicas"),
            60,
            "the setting is published",
        )
        pid = site.pid(1)
        write(site.folder, f"unready-{pid}", "")

        def assert_kept():
            assert_always(lambda: "restarting a replica" not in agent.log_text(), 2, "no restart")

        wait_explained(fleet, site.key, "/health returns 503")
        assert_kept()
        fleet.regent_json("target", "override", "--all")
        put(fleet, site, **size)
        assert_kept()
        fleet.regent_json("target", "release", "--all")
        agent.wait_log("restarting a replica")
        wait_until(lambda: site.pid(1) != pid, 90, "the replica stops")
        wait_explained(fleet, site.key, "2 ready")


# -- The hook alone --


@pytest.fixture
def site():
    with Site("nginx", "command", free_port()) as running:
        yield running


def hook_config(site):
    return site.pool | {
        "end_port": site.ports.stop,
        "max": 64,
        "directory": f"{site.folder}/state",
        "ready_timeout": 0,
        "drain_timeout": 1,
        "stop_timeout": 3600,
    }


def start_hook(site, desired, token=0, **members):
    config, request = hook_config(site), {"desired": desired, "token": token, **members}
    with open(write(site.folder, "input", json.dumps(request)), "rb") as stdin:
        return subprocess.Popen(
            [program("pool-hook"), "scale", json.dumps(config)],
            stdin=stdin,
            stdout=subprocess.PIPE,
            start_new_session=True,
        )


def scale_until(site, desired, condition):
    wait_until(
        lambda: condition(json.loads(start_hook(site, desired).communicate()[0])),
        90,
        lambda: start_hook(site, desired).communicate()[0],
    )


def test_replica_survives_a_killed_hook_and_drain_has_a_deadline(site):
    site.pool["command"] = ["sh", "-c", site.pool["command"] + "; true"]
    unready = write(site.folder, f"unready-{site.ports[0]}", "")
    with start_hook(site, 1) as hook:
        pid = wait_until(lambda: site.pid(0), 60, "the replica listens")
        os.killpg(hook.pid, signal.SIGKILL)
    scale_until(site, 1, lambda counts: "/health returns 503" in counts.get("problem", ""))
    os.remove(unready)
    scale_until(site, 1, lambda counts: counts["ready"] == 1)
    assert site.pid(0) == pid and not site.pid(1)
    site.wait_serving(0)
    _, response = hold_request(site, 0)
    scale_until(site, 0, lambda counts: (counts["replicas"], counts.get("stopping")) == (0, 1))
    scale_until(site, 0, lambda counts: not site.pid(0) and "stopping" not in counts)
    assert response.result() == 502


def test_scale_in_removes_the_victim_for_good(site):
    def run(desired, victim):
        return json.loads(start_hook(site, desired, victim=victim).communicate()[0])

    scale_until(site, 2, lambda counts: counts["ready"] == 2)
    port, pids = site.ports[0], {site.pid(0), site.pid(1)}
    for name in f"localhost:{port}", f"{socket.gethostname()}:{port}":
        assert run(2, name)["victim"] == name
    for name in f"other-host:{port}", f"127.0.0.1:{site.ports[3]}", f"{port}", "127.0.0.1:\u00b2":
        assert not {"victim", "problem"} & run(2, name).keys()
    assert "victim" not in run(1, f"127.0.0.1:{port}")
    scale_until(site, 2, lambda counts: counts["ready"] == 2 and "stopping" not in counts)
    assert pids & set(map(site.pid, range(3))) == {site.pid(1)}


def test_older_fencing_token_is_refused(site):
    for desired, token, status in (0, 9, 0), (1, 8, 1), (0, 9, 0):
        with start_hook(site, desired, token) as hook:
            assert hook.wait(60) == status


def test_reused_pid_and_unrelated_port_are_left_alone(site):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other, socket.create_server(
        ("127.0.0.1", site.ports[1])
    ):
        scale_until(site, 0, bool)
        path = site.folder / "state/state.json"
        path.write_text(
            json.dumps(
                json.loads(path.read_text())
                | {
                    "replicas": {
                        site.ports[0]: {
                            "main": [1, other.pid],
                            "leaving": True,
                            "stopping_since": 0,
                        }
                    }
                }
            )
        )
        scale_until(site, 2, lambda counts: counts["ready"] == 2)
        site.wait_serving(0, 2)
        assert other.poll() is None


def test_server_with_another_command_is_counted_but_not_stopped(site):
    subprocess.Popen([*site.replica.split(), "-p", str(site.ports[0])])
    wait_until(lambda: site.pid(0), 60, "the replica listens")
    scale_until(
        site, 0, lambda counts: counts["replicas"] == 1 and "stop it yourself" in counts["problem"]
    )
    site.wait_serving(0)


def test_process_of_another_user_is_not_adopted(site, monkeypatch):
    subprocess.Popen(site.pool["command"].format(port=site.ports[0]).split())
    wait_until(lambda: site.pid(0), 60, "the replica listens")
    hook = runpy.run_path(program("pool-hook"))

    def observe():
        pool = hook["Pool"](hook_config(site))
        pool.observe()
        return pool.replicas.get(site.ports[0], {})

    wait_until(lambda: "main" in observe(), 60, "it is adopted")
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    assert "main" not in observe()


def test_setup_gives_away_only_a_dedicated_directory(tmp_path):
    hook, top = runpy.run_path(program("pool-hook")), tmp_path.resolve()

    def directories(file):
        return hook["upstream_directories"]([types.SimpleNamespace(config={"nginx": top / file})])

    for name in ("own", "shared", 'a"b'):
        (top / name).mkdir()
        (top / name / "file").touch()
    (top / "shared/link").symlink_to(top / "own/file")
    assert directories("own/file") == {f"{top}/own"}
    for file, error in ("shared/link", "links"), ("shared/file", "other"), ('a"b/file', "special"):
        with pytest.raises(hook["PoolError"], match=error):
            directories(file)


@pytest.mark.parametrize(
    "changes, error",
    [
        ({"prot": 1}, 'did you mean "port"'),
        ({"unit": "a@.service"}, "either unit or command"),
        ({"command": "true"}, "must contain {port}"),
        ({"port": 9001}, "pools[0] has the same port"),
        ({"target": "eu/shop/pool/a"}, "pools[0] has the same target"),
        ({"backend": "a; shutdown"}, "backend must be a name"),
        ({"max": 5000}, "max must be at most 4096"),
        ({"drain_timeout": 30}, "needs a unit"),
        ({"stop_timeout": "0s"}, "stop_timeout: 0s is not between"),
        ({"busy_file": "/{replica}"}, "is for workers"),
        ({"port": None, "haproxy": None}, "{port} requires port"),
        ({"port": None, "haproxy": None, "command": "true", "drain_timeout": "1s"}, "stop_timeout"),
        ({"port": None, "haproxy": None, "command": "true", "busy_file": "/a"}, "with {replica}"),
        ({"port": None, "haproxy": None, "command": "/missing"}, "b: cannot run /missing"),
        ({"command": "/missing {port}"}, "b: cannot run /missing"),
        ({}, "b: cannot reach HAProxy at /missing.sock"),
    ],
)
def test_check_names_the_mistake(tmp_path, changes, error):
    first = {"target": "a", "command": "true {port}", "port": 9001, "haproxy": "/missing.sock"}
    result = subprocess.run(
        [
            program("regent-agent"),
            "--check",
            "--id",
            "n",
            "--region",
            "eu",
            "--controllers",
            "127.0.0.1",
            "--data-dir",
            tmp_path,
            "--pools",
            json.dumps([first, first | {"target": "b", "port": 9101} | changes]),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode != 0 and error in result.stderr, result.stderr


def test_drained_server_has_less_time_to_exit_than_a_worker(tmp_path):
    agent = shutil.copy(program("regent-agent"), tmp_path)  # It runs the hook beside it.
    os.chmod(
        write(tmp_path, "pool-hook", '#!/bin/sh\nshift; printf "%s\\n" "$@" >"$0.log"\n'), 0o755
    )
    server = {"target": "a", "command": "true {port}", "port": 9001, "haproxy": "/missing.sock"}
    subprocess.run(
        [
            agent,
            "--check",
            "--id",
            "n",
            "--region",
            "eu",
            "--controllers",
            "127.0.0.1",
            "--data-dir",
            tmp_path,
            "--pools",
            json.dumps([server, {"target": "b", "command": "true"}]),
        ],
        check=False,
    )
    pools = map(json.loads, (tmp_path / "pool-hook.log").read_text().splitlines())
    assert [pool["stop_timeout"] for pool in pools] == [90, 3600]


class ModeledPool:
    """The hook's pool, with replicas that start and stop at once, and a clock that the test sets."""

    def __init__(self, folder, size):
        self.hook = runpy.run_path(program("pool-hook"))["Pool"]
        self.now, self.size, self.folder = 0, size, folder
        self.running, self.failing, self.stopped, self.new_ones_fail = set(), set(), [], False
        self.hook.observe.__globals__.update(
            time=types.SimpleNamespace(monotonic=lambda: self.now),
            read_sockets=lambda: ({}, set()),
            RUN_S=0,
        )

    def start(self, port):
        self.running.add(port)
        (self.failing.add if self.new_ones_fail else self.failing.discard)(port)
        assert len(self.running) <= self.size

    def stop(self, port):
        self.running.remove(port)
        self.stopped.append(port)

    def run(self, seconds):
        config = {"target": "web", "directory": self.folder, "port": 1, "end_port": 9, "max": 9}
        config |= {"command": "server", "ready_timeout": 60, "stop_timeout": 90}
        for _ in range(seconds // 10):
            self.now += 10
            pool = self.hook(config)
            pool.restarts_unhealthy = True
            pool.probe = lambda port: TimeoutError() if port in self.failing else None
            pool.proxy = types.SimpleNamespace(registered=set, register=lambda ports: None)
            pool.runner = types.SimpleNamespace(
                scan=self.running.copy, start=self.start, stop=self.stop
            )
            pool.scale(self.size, 0, False)
        return pool.counts().get("problem", "")


@pytest.fixture
def modeled(tmp_path, monkeypatch):
    monkeypatch.setattr("fcntl.flock", lambda descriptor, _: os.close(descriptor))
    pool = ModeledPool(str(tmp_path), 5)
    pool.run(30)
    return pool


def test_restarts_are_ten_minutes_apart(modeled):
    modeled.failing = {2, 4}
    modeled.run(60)
    assert modeled.stopped == []
    modeled.run(600)
    assert modeled.stopped == [2]
    assert modeled.run(60) == "" and modeled.stopped == [2, 4]


def test_fault_of_most_replicas_restarts_none_even_if_one_recovers_later(modeled):
    modeled.failing = {1, 2, 3}
    modeled.run(300)
    modeled.failing = {3}
    modeled.run(50)
    assert modeled.stopped == []


def test_replica_that_warms_up_is_not_restarted(modeled):
    modeled.size, modeled.new_ones_fail = 6, True
    modeled.run(300)
    assert modeled.failing == {6} and modeled.stopped == []


@pytest.mark.parametrize("was_ready", [False, True])
def test_restarts_stop_if_the_replacement_fails_too(modeled, was_ready):
    modeled.failing, modeled.new_ones_fail = {2}, not was_ready
    modeled.run(150)
    modeled.failing = {2, 4}
    assert "port 2 has replaced an unhealthy one and fails too" in modeled.run(900)
    assert modeled.stopped == [2]
    modeled.failing = {4}
    modeled.run(30)
    assert modeled.stopped == [2, 4]
