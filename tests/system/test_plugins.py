"""Tests the plugin back end and its supervisor, with a scripted plugin."""
import json
import os
import random
import re
import signal
import subprocess
import sys
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, SCRIPTED_PLUGIN, SLOW, scaled_count, wait_until, write

SEED = int(os.environ.get("PLUGIN_SEED", "1"))


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(0, "--scaling-interval", "1s") as instance:
        yield instance


class Platform:
    """An agent in its own region, with the plugin `cloud` and the folder that it scales."""

    def __init__(self, fleet, region, folder):
        self.fleet, self.region, self.folder = fleet, region, str(folder)
        self.command = [sys.executable, "-S", SCRIPTED_PLUGIN, self.folder]
        self.config, self.agent = self.configure(), None
        write(self.folder, "log", "")

    def configure(self, *plugins):
        plugins = plugins or [{"name": "cloud", "command": self.command}]
        return write(self.folder, "agent.yaml", json.dumps({"plugins": plugins}))

    def start(self, *options, hook=()):
        self.agent = self.fleet.agent(
            self.region, self.region, "--config", self.config, *options, hook=hook
        )

    def store(self, name, content):
        os.replace(write(self.folder, ".new", json.dumps(content)), f"{self.folder}/{name}")

    def script(self, **script):
        self.store("script", script)

    def resize(self, name, count, **texts):
        self.store(name, {"requested": count, "replicas": count, **texts})

    def size(self, name):
        with open(f"{self.folder}/{name}", encoding="utf-8") as file:
            return json.load(file)["requested"]

    def log(self, method, event="request"):
        with open(f"{self.folder}/log", encoding="utf-8") as file:
            rows = [json.loads(line) for line in file if line.endswith("\n")]
        return [row for row in rows if row["method"] == method and row["event"] == event]

    def key(self, name):
        return f"{self.region}/{name}" if "/" in name else f"{self.region}/shop/group/{name}"

    def spec(self, name, plugin="cloud", resource=None, **spec):
        actuator = {"plugin": plugin, "resource": resource or name} if plugin else {}
        return {"min": 1, "max": 500, "actuator": {"agent": self.region, **actuator}, **spec}

    def put(self, name, **spec):
        self.fleet.regent_json(
            "target", "put", self.key(name), "-", stdin=json.dumps(self.spec(name, **spec))
        )

    def set(self, name, count):
        self.fleet.regent_json("target", "override", self.key(name), "--replicas", str(count))

    def explain(self, name):
        return self.fleet.regent("explain", "target", self.key(name)).out

    def wait_explained(self, name, text):
        wait_until(lambda: text in self.explain(name), 60, lambda: self.explain(name))

    def wait_size(self, name, count):
        wait_until(lambda: self.size(name) == count, 90, lambda: self.explain(name))

    def problems(self, name):
        return {
            p["type"]: p["cause"]
            for p in self.fleet.any().status().get("problems", [])
            if p.get("key") == self.key(name)
        }

    def wait_problem(self, name, kind, text):
        wait_until(
            lambda: text in self.problems(name).get(kind, ""), 90, lambda: str(self.problems(name))
        )


@pytest.fixture
def cloud(fleet, tmp_path, request):
    platform = Platform(fleet, request.node.name[5:25].replace("_", "-").strip("-"), tmp_path)
    yield platform
    if platform.agent is not None and platform.agent.is_running():
        platform.agent.stop()


def is_running(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
            return file.read().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def test_one_agent_mixes_back_ends_and_skips_equal_counts(cloud):
    cloud.resize("web", 3)
    cloud.start(hook=None)
    cloud.put("web")
    cloud.put("hooked", plugin=None, replicas=4)
    cloud.wait_explained("web", "scaling to 3 replicas: ok")
    assert cloud.log("scale") == []
    cloud.set("web", 5)
    cloud.wait_size("web", 5)
    request = cloud.log("scale", "write")[0]
    assert (request["target"], request["requested"]) == (cloud.key("web"), 3)
    wait_until(cloud.agent.hook_calls, 60, "the hook runs")
    assert {call["target"] for call in cloud.agent.hook_calls()} == {cloud.key("hooked")}

    cloud.resize("hooked", 9)  # It moves to the plugin, and continues from the live size.
    cloud.put("hooked")
    cloud.wait_explained("hooked", "scaling to 9 replicas: ok")
    assert {row["resource"] for row in cloud.log("scale")} == {"web"}
    cloud.agent.stop()
    wait_until(lambda: not is_running(request["pid"]), 30, "the plugin ends with its agent")


def test_idle_targets_share_one_request_per_interval(cloud):
    names = [f"g{i}" for i in range(scaled_count(100))]
    for name in names:
        cloud.resize(name, 2)
        cloud.put(name)
    cloud.script(interval_s=2)
    cloud.start()
    cloud.wait_explained(names[-1], "scaling to 2 replicas: ok")

    def steady():
        last = cloud.log("observe")[-3:]
        return (
            len(last) == 3
            and all(sorted(row["resources"]) == sorted(names) for row in last)
            and last[2]["at"] - last[0]["at"] > 3.5
        )

    wait_until(steady, 60, lambda: str([row["at"] for row in cloud.log("observe")]))
    assert len(cloud.log("hello")) == 1 and cloud.log("scale") == []


def test_busy_is_no_failure_and_only_a_lasting_failure_is_critical(cloud):
    cloud.resize("web", 3, deploying="canary", problem="it must not hide a failure")
    cloud.script(scale={"busy": "a deployment is running"})
    cloud.start()
    cloud.put("web")
    cloud.set("web", 2)
    cloud.wait_explained("web", "waiting, because the platform is busy; a deployment is running")
    wait_until(lambda: len(cloud.log("scale")) >= 3, 60, "it retries")
    assert not {"actuator_failing", "target_stuck"} & set(cloud.problems("web"))
    cloud.script(scale={"error": "access denied"})
    cloud.wait_problem("web", "actuator_failing", "plugin cloud fails: access denied")
    failures = [row["at"] for row in cloud.log("scale") if "error" in row["fault"]]
    assert time.monotonic() - failures[0] > 15  # The threshold is 18 s here.
    cloud.script()
    cloud.set("web", 4)
    cloud.wait_size("web", 4)
    wait_until(lambda: "actuator_failing" not in cloud.problems("web"), 60, "the problem ends")


def test_increase_by_someone_else_is_kept(cloud):
    cloud.resize("web", 3)
    cloud.start()
    cloud.put("web")
    cloud.wait_explained("web", "scaling to 3 replicas: ok")
    cloud.resize("web", 9)
    wait_until(
        lambda: cloud.log("scale") or "scaling to 9 replicas: ok" in cloud.explain("web"),
        90,
        lambda: cloud.explain("web"),
    )
    assert cloud.log("scale") == []


def test_success_without_effect_is_reported(cloud):
    cloud.resize("web", 3)
    cloud.script(scale={"ignored": True})
    cloud.start()
    cloud.put("web", min=5, settings={"progress_deadline": "1s"})
    cloud.wait_explained("web", "most recently to 3")


def test_deadline_leaves_half_of_the_timeout_for_reads(cloud):
    cloud.resize("web", 3)
    cloud.start()
    cloud.put("web")
    cloud.wait_explained("web", "scaling to 3 replicas: ok")
    before = time.time()
    cloud.set("web", 5)
    cloud.wait_size("web", 5)
    assert before + 14 < cloud.log("scale", "write")[0]["deadline"] < time.time() + 16


def test_conflicts_and_problems_are_reported_and_nothing_is_written(cloud):
    cloud.resize("taken", 3, autoscaler="the policy cpu-50")
    cloud.resize("shared", 3)
    cloud.resize("starved", 3, problem="no capacity in zone a")
    cloud.put("taken", min=5)
    cloud.put("first", resource="shared", min=5)
    cloud.put("second", resource="shared", min=7)
    cloud.put("typo", plugin="clod")
    cloud.put("starved")
    cloud.put("absent")
    cloud.start()
    for name, text in (
        ("taken", "the policy cpu-50 also scales"),
        ("first", "group/second"),
        ("second", "group/first"),
        ("typo", "no plugin clod"),
        ("starved", "no capacity in zone a"),
    ):
        cloud.wait_problem(name, "workload_problem", text)
    cloud.wait_explained("absent", "cannot observe: no such group: absent")
    wait_until(lambda: "no such group" in cloud.fleet.regent("doctor").out, 60, "doctor shows it")
    assert cloud.log("scale") == []
    cloud.resize("taken", 4)
    cloud.fleet.regent_json("target", "delete", cloud.key("second"))
    cloud.wait_size("taken", 5)
    cloud.wait_size("shared", 5)


def test_reload_applies_namespaces_and_commands(cloud):
    def reload(**plugin):
        cloud.configure({"name": "cloud", "command": cloud.command, **plugin})
        cloud.agent.send(signal.SIGHUP)

    cloud.resize("web", 3)
    cloud.configure({"name": "cloud", "command": cloud.command, "namespaces": ["blog"]})
    cloud.start()
    cloud.put("web", min=5)
    cloud.wait_explained("web", "Forbidden: the target's namespace may not use the plugin")
    assert cloud.log("hello") == []
    reload(namespaces=["shop"])
    cloud.wait_size("web", 5)
    (first,) = cloud.log("hello")
    reload(command=[*cloud.command, "changed"])
    wait_until(
        lambda: len(cloud.log("hello")) == 2 and not is_running(first["pid"]),
        60,
        "the plugin restarts",
    )


def test_hung_plugin_is_killed_and_restarted(cloud):
    cloud.resize("web", 3)
    cloud.script(scale="hang")
    cloud.start()
    cloud.put("web", min=5, hook_timeout=f"{int(1000 * SLOW)}ms")
    hung = wait_until(lambda: cloud.log("scale"), 60, "a run starts")[0]
    cloud.script()
    cloud.wait_size("web", 5)
    wait_until(lambda: not is_running(hung["pid"]), 30, "the hung plugin is gone")


def test_check_greets_each_plugin(cloud):
    def check():
        agent = cloud.fleet.agent("check", "eu", "--config", cloud.config, hook=(), start=False)
        return subprocess.run([*agent.argv, "--check"], capture_output=True, text=True, check=False)

    assert check().returncode == OK
    for hello, error in (
        ({"version": 2}, "does not speak version 1"),
        ("crash", "(exited with status 1|closed its standard output)"),
        ("garbage", "not a JSON object"),
        ("long line", "longer than 1 MiB"),
    ):
        cloud.script(hello=hello)
        result = check()
        assert result.returncode != OK and re.search(error, result.stderr), result
    for plugins, error in (
        ([{"name": "a", "command": ["/no/such"]}], "does not exist"),
        ([{"name": "a", "command": []}], "command must be"),
        ([{"name": "a", "command": ["sh"]}] * 2, "has the same name"),
    ):
        cloud.configure(*plugins)
        assert error in check().stderr


def test_spec_needs_both_plugin_and_resource(fleet):
    for fields in (
        {"plugin": "a"},
        {"resource": "b"},
        {"plugin": "a/b", "resource": "c"},
        {"plugin": "a", "resource": ""},
    ):
        spec = json.dumps({"actuator": {"agent": "n1", **fields}})
        assert fleet.regent("target", "put", "eu/shop/group/bad", "-", stdin=spec).code != OK


def test_random_faults_never_cause_a_wrong_write(cloud):
    dice, names = random.Random(SEED), ["a", "b", "c", "d"]
    committed = {name: [1] for name in names}
    for name in names:
        cloud.resize(name, 1)
        cloud.put(name, settings={"progress_deadline": "2s"})
        cloud.set(name, 1)
    cloud.start("--hook-timeout", f"{1500 * SLOW:.0f}ms")
    cloud.wait_explained("d", "scaling to 1 replicas: ok")
    cloud.script(seed=SEED)
    for count in range(2, int(os.environ.get("PLUGIN_STEPS", "20"))):
        name, seen = dice.choice(names), len(cloud.log("observe"))
        if dice.random() < 0.25:
            cloud.resize(name, 400 + count)  # Someone else changes it.
        else:
            committed[name].append(count)
            cloud.set(name, count)
        wait_until(lambda seen=seen: len(cloud.log("observe")) > seen, 120, "an observation")
    cloud.script()
    wait_until(
        lambda: all(cloud.size(name) == committed[name][-1] for name in names),
        150,
        lambda: f"seed {SEED}: " + "".join(cloud.explain(name) for name in names),
    )

    assert any(row["fault"] for row in cloud.log("observe") + cloud.log("scale"))
    assert all(row["requested"] != row["desired"] for row in cloud.log("scale"))
    for name in names:
        writes = [row["desired"] for row in cloud.log("scale", "write") if row["resource"] == name]
        assert set(writes) <= set(committed[name]) and writes == sorted(writes), SEED
