"""Tests the Nomad plugin against a real Nomad agent, with the ACL policy of its guide."""
import contextlib
import http.server
import json
import os
import re
import threading
import urllib.error
import urllib.request

import pytest
import yaml
from harness.fleet import Process, free_port, run_regent, wait_until, write
from harness.guide_reader import GuideReader
from harness.peers import peer
from harness.plugin_helpers import guide
from harness.plugin_process import TIMEOUT_S, PluginProcess

SECOND = 10**9
WAIT_S = 180  # A step can take two observations and two ticks with default settings.


class Nomad(Process):
    """A development agent on loopback. The plugin reaches it through `proxy`."""

    def __init__(self, home):
        super().__init__("nomad", [], str(home / "nomad.log"))
        self.token, self.home = "", home
        config = write(
            str(home),
            "nomad.json",
            json.dumps(
                {
                    "bind_addr": "127.0.0.1",
                    "data_dir": str(home / "data"),
                    "log_level": "warn",
                    "ports": {"http": self.http, "rpc": free_port(), "serf": free_port()},
                    "disable_update_check": True,
                    "acl": {"enabled": True},
                    "consul": {
                        "auto_advertise": False,
                        "server_auto_join": False,
                        "client_auto_join": False,
                    },
                    "server": {"heartbeat_grace": "10m"},
                    "client": {
                        "cpu_total_compute": 10000,
                        "memory_total_mb": 10000,
                        "options": {
                            "driver.allowlist": "raw_exec",
                            "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
                        },
                    },
                }
            ),
        )
        self.argv = [
            os.path.join(peer("nomad"), "bin", "nomad"),
            "agent",
            "-dev",
            "-config",
            config,
        ]

    def send_request(self, path, data, token):
        request = urllib.request.Request(
            f"http://127.0.0.1:{self.http}{path}",
            data,
            {"X-Nomad-Token": token},
            method="PUT" if data else "GET",
        )
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
                return response.status, response.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()
        except OSError as error:
            return 502, str(error).encode()

    def api(self, path, body=None):
        status, text = self.send_request(
            f"/v1/{path}?namespace=shop",
            None if body is None else json.dumps(body).encode(),
            self.token,
        )
        assert status == 200, text
        return json.loads(text or "null")

    def run(self, name, count, version=1, job=(), update=None, task=(), **group):
        """Registers a job, and returns its resource. Without `update`, it has no deployments."""
        update = (
            {"MaxParallel": 0}
            if update is None
            else {"MaxParallel": 1, "HealthCheck": "manual", "MinHealthyTime": 0, **update}
        )
        self.api(
            "jobs",
            {
                "Job": {
                    "ID": name,
                    "Namespace": "shop",
                    **dict(job),
                    "TaskGroups": [
                        {
                            "Name": "app",
                            "Count": count,
                            "Update": None if job else update,
                            **group,
                            "Tasks": [
                                {
                                    "Name": "app",
                                    "Driver": "raw_exec",
                                    "Resources": {"CPU": 1, "MemoryMB": 10},
                                    "LogConfig": {"Disabled": True},
                                    "Env": {"VERSION": str(version)},
                                    "Config": {"command": "/bin/sleep", "args": ["900"]},
                                    **dict(task),
                                }
                            ],
                        }
                    ],
                }
            },
        )
        return f"shop/{name}/app"

    def count(self, name):
        return self.api(f"job/{name}")["TaskGroups"][0]["Count"]

    def deployment(self, name):
        """Waits for the deployment of the job's current version, and returns it."""
        version = self.api(f"job/{name}")["Version"]
        return wait_until(
            lambda: (found := self.api(f"job/{name}/deployment"))
            and found["JobVersion"] == version
            and found,
            WAIT_S,
            "a deployment",
        )

    def mark_healthy(self, deployment_id):
        """Passes the manual health checks so far. Returns true once the deployment has ended."""
        deployment = self.api(f"deployment/{deployment_id}")
        ids = [
            each["ID"]
            for each in self.api(f"deployment/allocations/{deployment['ID']}")
            if each["ClientStatus"] == "running"
            and not (each["DeploymentStatus"] or {}).get("Healthy")
        ]
        if ids:
            self.api(
                f"deployment/allocation-health/{deployment['ID']}",
                {"DeploymentID": deployment["ID"], "HealthyAllocationIDs": ids},
            )
        return deployment["Status"] == "successful"

    def finish(self, name):
        deployment_id = self.deployment(name)["ID"]
        wait_until(lambda: self.mark_healthy(deployment_id), WAIT_S, f"the deployment of {name}")

    def fail(self, name):
        deployment_id = self.deployment(name)["ID"]
        self.api(f"deployment/fail/{deployment_id}", {"DeploymentID": deployment_id})

    def stop_jobs(self):
        """Ends all tasks, which would outlive the agent."""
        for job in self.api("jobs"):
            if not job["Stop"]:
                self.api("jobs", {"Job": {**self.api(f"job/{job['ID']}"), "Stop": True}})
        wait_until(
            lambda: all(
                each["ClientStatus"] not in ("pending", "running")
                for each in self.api("allocations")
            ),
            WAIT_S,
            "all tasks to end",
        )


class Proxy(http.server.ThreadingHTTPServer):
    """Records requests. It can throttle them, or call `before_write` before a job is scaled.
    Requests for the job `hung` wait for `released`."""

    def __init__(self, nomad):
        self.paths, self.throttles, self.before_write = [], False, lambda: None
        proxy, self.released = self, threading.Event()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self, data=None):
                proxy.paths.append(self.path)
                if "/job/hung" in self.path:
                    proxy.released.wait(TIMEOUT_S)
                status, text = (
                    (429, b"slow down")
                    if proxy.throttles
                    else nomad.send_request(self.path, data, self.headers["X-Nomad-Token"])
                )
                self.send_response(status)
                self.end_headers()
                self.wfile.write(text)

            def do_POST(self):
                if "/scale" in self.path:
                    proxy.before_write()
                self.do_GET(self.rfile.read(int(self.headers["Content-Length"])))

            def log_message(self, *args):
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()


@pytest.fixture(scope="module")
def nomad(tmp_path_factory):
    agent = Nomad(tmp_path_factory.mktemp("nomad")).start()
    try:
        wait_until(
            lambda: b"127.0.0.1:" in agent.send_request("/v1/status/leader", None, "")[1],
            WAIT_S,
            agent.log_text,
        )
        agent.token = agent.api("acl/bootstrap", {})["SecretID"]
        agent.api("namespace/shop", {"Name": "shop"})
        rules = re.search("```hcl\n(.*?)```", guide("nomad"), re.DOTALL)[1]
        agent.api("acl/policy/regent", {"Name": "regent", "Rules": rules})
        agent.plugin_token = agent.api("acl/token", {"Type": "client", "Policies": ["regent"]})[
            "SecretID"
        ]
        wait_until(
            lambda: any(node["Status"] == "ready" for node in agent.api("nodes")),
            WAIT_S,
            agent.log_text,
        )
        yield agent
    finally:
        agent.process.terminate()  # It removes its mounts, and then exits with status 1.
        agent.process.wait(TIMEOUT_S)


@pytest.fixture
def proxy(nomad):
    with Proxy(nomad) as server:
        yield server
        server.shutdown()
    nomad.stop_jobs()


@pytest.fixture
def plugin(nomad, proxy):
    with contextlib.closing(
        PluginProcess(
            "nomad",
            NOMAD_TOKEN=nomad.plugin_token,
            NOMAD_ADDR=f"http://127.0.0.1:{proxy.server_port}",
        )
    ) as it:
        yield it


def observed(plugin, resource, condition):
    """Waits for an observation that meets a condition, or that equals a dict."""

    def attempt():
        result = plugin.observe(resource)
        return (condition(result) if callable(condition) else result == condition) and result

    return wait_until(attempt, WAIT_S, lambda: plugin.observe(resource))


def steady(count):
    return {"requested": count, "replicas": count, "ready": count}


def test_conformance(nomad, plugin):
    assert "older token changes nothing" in plugin.check_conformance(nomad.run("conforming", 0))


def test_idle_jobs_cost_one_request_and_changes_are_seen(nomad, proxy, plugin):
    resources = [nomad.run(f"idle-{n}", 0) for n in range(10)]

    def requests():
        proxy.paths.clear()
        assert plugin.call("observe", resources=resources) == {"results": [steady(0)] * 10}
        return len(proxy.paths)

    wait_until(lambda: requests() == 1, WAIT_S, lambda: proxy.paths)
    nomad.run("idle-3", 1)
    observed(plugin, resources[3], steady(1))
    proxy.throttles = True
    proxy.paths.clear()
    assert all(
        set(result) == {"busy"} for result in plugin.call("observe", resources=resources)["results"]
    )
    assert len(proxy.paths) == 1
    assert "busy" in plugin.scale(resources[0], 1)


def test_allocation_is_stopping_until_it_has_exited(nomad, plugin, tmp_path):
    began, end = tmp_path / "began", tmp_path / "end"
    script = f"trap '' INT TERM; : >{began}; until [ -e {end} ]; do sleep 0.1; done"
    task = {"Config": {"command": "/bin/sh", "args": ["-c", script]}, "KillTimeout": 30 * SECOND}
    resource = nomad.run("slow", 1, task=task)
    observed(plugin, resource, lambda result: result == steady(1) and began.exists())
    assert plugin.scale(resource, 0) == {}
    observed(plugin, resource, steady(0) | {"stopping": 1})
    end.touch()
    observed(plugin, resource, steady(0))


def test_job_that_hangs_delays_no_other(nomad, proxy, plugin):
    hung, other = nomad.run("hung", 0), nomad.run("other", 0)
    try:
        first, second = plugin.call("observe", resources=[hung, other])["results"]
        assert "replicas" not in first and second == steady(0)
        request = {"id": 2, "method": "scale", "resource": hung}
        print(json.dumps(request), file=plugin.process.stdin, flush=True)
        assert plugin.scale(other, 1) == {}  # This is the first response.
    finally:
        proxy.released.set()


def test_deployments_delay_scaling_and_a_failed_one_is_not_resumed(nomad, plugin):
    web = nomad.run("web", 1, update={})
    nomad.finish("web")
    assert plugin.scale(web, 2) == {}
    wait_until(
        lambda: nomad.api("job/web/summary")["Summary"]["app"]["Running"] == 2, WAIT_S, "tasks"
    )
    result = plugin.observe(web)
    assert (result["replicas"], result["ready"], "problem" in result) == (2, 1, False)
    assert "deploying" in result and "busy" in plugin.scale(web, 3)
    assert plugin.scale(web, 2) == {}
    nomad.finish("web")
    observed(plugin, web, steady(2))

    nomad.run("web", 2, version=2, update={"Canary": 1})
    deployment = nomad.deployment("web")["ID"]
    wait_until(
        lambda: nomad.mark_healthy(deployment)
        or "promote" in plugin.observe(web).get("problem", ""),
        WAIT_S,
        "a healthy canary",
    )
    assert plugin.observe(web)["replicas"] == 3 and "promote" in plugin.scale(web, 3)["busy"]
    nomad.fail("web")
    observed(plugin, web, lambda result: "revert" in result.get("problem", ""))
    assert "revert" in plugin.scale(web, 3)["error"]
    wait_until(
        lambda: nomad.api("system/gc", {}) or nomad.api("job/web/deployment")["ID"] != deployment,
        WAIT_S,
        "garbage collection",
    )
    assert "revert" in plugin.scale(web, 3)["busy"]
    assert nomad.count("web") == 2


def sized(megabytes):
    return {"Resources": {"CPU": 1, "MemoryMB": megabytes}}


def test_scale_out_stops_at_the_capacity(nomad, plugin):
    full = nomad.run("full", 1, update={"AutoRevert": True}, task=sized(4000))
    nomad.finish("full")
    assert "memory exhausted" in plugin.scale(full, 5).get("error", "")
    assert nomad.count("full") == 2
    nomad.finish("full")
    version = nomad.api("job/full")["Version"]
    assert "memory exhausted" in plugin.scale(full, 5)["error"]
    assert nomad.api("job/full")["Version"] == version
    assert plugin.scale(full, 1) == {}


def test_only_a_failed_deployment_of_regent_is_repaired(nomad, proxy, plugin):
    big = nomad.run("big", 1, update={}, task=sized(4000))
    nomad.finish("big")

    def lose_capacity():
        nomad.run("rival", 1, task=sized(4000))
        wait_until(lambda: nomad.api("job/rival/allocations"), WAIT_S, "the rival's allocation")

    proxy.before_write = lose_capacity
    assert plugin.scale(big, 2) == {}
    proxy.before_write = lambda: None
    result = observed(plugin, big, lambda result: "problem" in result and "deploying" in result)
    assert "memory exhausted" in result["problem"] and result["replicas"] == 1
    nomad.fail("big")
    assert "requested" not in plugin.observe(big)
    assert "memory exhausted" in plugin.scale(big, 2)["error"]
    nomad.finish("big")
    observed(plugin, big, steady(1))

    nomad.api("job/big/scale", {"Target": {"Group": "app"}, "Count": 2})
    nomad.fail("big")
    result, version = plugin.observe(big), nomad.api("job/big")["Version"]
    assert result["requested"] == 2 and "nomad job scale -namespace shop big" in result["problem"]
    assert plugin.scale(big, 2) == {} and nomad.api("job/big")["Version"] == version


def test_job_that_is_submitted_during_a_request_is_left_alone(nomad, proxy, plugin):
    raced = nomad.run("raced", 0)
    proxy.before_write = lambda: nomad.run("raced", 1, version=2)
    assert "modify index" in plugin.scale(raced, 2, requested=0)["busy"]
    assert nomad.count("raced") == 1


def test_limits_autoscalers_and_other_job_types(nomad, plugin):
    limited = nomad.run("limited", 0, Scaling={"Min": 0, "Max": 1, "Enabled": True})
    assert "0 to 1" in plugin.scale(limited, 5)["busy"]
    assert plugin.observe(limited) == steady(0) | {"min": 0, "max": 1}
    assert plugin.scale(limited, 1) == {} and nomad.count("limited") == 1
    policy = {"Min": 0, "Max": 4, "Policy": {"cooldown": "1m"}}
    auto = nomad.run("auto", 0, Scaling={**policy, "Enabled": True})
    assert "autoscaler" in plugin.observe(auto) and "Autoscaler" in plugin.scale(auto, 1)["error"]
    for kind, job in {
        "batch": {"Type": "batch"},
        "system": {"Type": "system"},
        "stopped": {"Stop": True},
    }.items():
        resource = nomad.run(f"other-{len(kind)}", 1, job=job)
        assert kind in plugin.observe(resource)["error"]
        assert kind in plugin.scale(resource, 0)["error"]
    assert {
        entry["name"]: (entry["max"], "autoscaler" in entry)
        for entry in plugin.call("discover")["results"]
    } == {"limited": (1, False), "auto": (4, True)}
    nomad.run("auto", 0, Scaling={**policy, "Enabled": False})
    assert plugin.observe(auto) == steady(0) | {"min": 0, "max": 4}
    assert "scale-job" in plugin.observe("default/web/app")["error"]


@pytest.mark.main_path
def test_example_of_the_guide_observes_enforces_and_survives_a_deployment(nomad, plugin):
    nomad.run("checkout", 1, update={})
    nomad.finish("checkout")
    env = {
        **plugin.env,
        "NOMAD_TOKEN": nomad.token,
        "NOMAD_ADDR": f"http://127.0.0.1:{nomad.http}",
        "PATH": f"{peer('nomad')}/bin:{os.environ['PATH']}",
    }
    key = "local/shop/group/checkout"

    def regent(*args):
        return run_regent(*args, "-s", str(project / "admin.sock"), "--timeout", "50s")

    def apply(**changes):
        spec = yaml.safe_load(targets)["targets"][key] | changes
        reader.save("shop/targets.yaml", yaml.dump({"targets": {key: spec}}))
        reader.run(apply_again)

    def shows(text):
        reader.wait_for("regent explain target checkout", text)

    with GuideReader("nomad", env) as reader:
        _, create_token, init, start, apply_again = reader.blocks("sh")
        project, (targets,) = reader.folder / "shop", reader.blocks("yaml")
        reader.install_plugin("nomad", plugin.command)
        reader.save("regent.hcl", *reader.blocks("hcl"))
        reader.run(create_token)
        assert "checkout has no metric" in reader.run(init)
        assert key in yaml.safe_load((project / "targets.yaml").read_text())["targets"]
        reader.save("shop/targets.yaml", targets)
        reader.run(start)
        shows(*reader.blocks("text"))
        assert nomad.count("checkout") == 1
        reader.enforce(apply_again)
        wait_until(
            lambda: nomad.count("checkout") == 2, WAIT_S, lambda: regent("explain", "target", key)
        )
        nomad.finish("checkout")

        nomad.run(
            "checkout",
            2,
            version=2,
            update={},
            RestartPolicy={"Attempts": 0, "Mode": "fail"},
            ReschedulePolicy={"Delay": 5 * SECOND},
        )
        deployment = nomad.deployment("checkout")["ID"][:8]
        apply(min=3, mode="enforce")
        shows(f"busy; deployment {deployment}")
        problems = regent("status", "--json").json().get("problems", [])
        assert "actuator_failing" not in [problem["type"] for problem in problems]
        nomad.finish("checkout")
        wait_until(
            lambda: nomad.count("checkout") == 3, WAIT_S, lambda: regent("explain", "target", key)
        )

        # After a failed deployment, Nomad does not replace a failed allocation by itself.
        def running():
            return {
                each["ID"]
                for each in nomad.api("job/checkout/allocations")
                if (each["DesiredStatus"], each["ClientStatus"]) == ("run", "running")
            }

        apply(min=3, mode="enforce", settings={"progress_deadline": "1s"})
        before = wait_until(lambda: len(ids := running()) == 3 and ids, WAIT_S, "three allocations")
        nomad.fail("checkout")
        nomad.api(f"client/allocation/{min(before)}/signal", {"Signal": "SIGKILL"})
        wait_until(lambda: running() - before, WAIT_S, lambda: regent("explain", "target", key))
