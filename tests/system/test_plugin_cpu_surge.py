"""Tests the surge of CPU from a plugin's counters to the decision, without containers."""
import json
import sys

import pytest
from harness.fixtures import running_fleet
from harness.fleet import wait_until, write

# Each replica's clock advances by 5 s with every request, so a meter has its history after seven.
# For the first USUAL_READINGS, every resource has three replicas at 60% CPU with 3 kB/s. LOADS then
# gives its CPU and its traffic. The average for the tick stays at the goal.
PLUGIN = """import collections, json, sys
USUAL_READINGS = 8
LOADS = collections.defaultdict(lambda: (1, 9000), job=(1, 3000))
sizes, readings = collections.defaultdict(lambda: 3), collections.Counter()

def counters(name):
    readings[name] += 1
    usual_s, later_s = 5 * min(readings[name], USUAL_READINGS), 5 * max(readings[name] - USUAL_READINGS, 0)
    share, rate = LOADS[name]
    reading = {"time_s": usual_s + later_s, "used_s": 0.5 * (0.6 * usual_s + share * later_s),
               "received_bytes": 3000 * usual_s + rate * later_s, "limit": 0.5}
    with open(sys.argv[1], "a") as log:
        print(name, file=log)
    return {"ready": 3, "replicas": [{"id": n, **reading} for n in ("aab" if name == "invalid" else "abc")]}

METHODS = {
    "observe": lambda name: {"requested": sizes[name], "replicas": sizes[name], "ready": 3},
    "cpu": lambda name: {"usage": 1.05, "limit": 1.5, "measured": 3, "missing": 0},
    "cpu_counters": counters,
}
for request in map(json.loads, sys.stdin):
    response = {}
    if request["method"] == "hello":
        response = {"version": 1, "methods": [*METHODS, "scale"], "interval_s": 5}
    elif request["method"] == "scale":
        sizes[request["resource"]] = request["desired"]
    else:
        response = {"results": list(map(METHODS[request["method"]], request["resources"]))}
    print(json.dumps({"id": request["id"], **response}), flush=True)
"""
GOAL = {"resource": "cpu", "utilization": 70}
OTHER_GOAL = {"name": "jobs", "per_replica": 1, "plugin": {"name": "fake", "metric": "depth"}}
TARGETS = {
    "job": {},
    "invalid": {},
    "no-goal": {"metrics": [OTHER_GOAL]},
    "observed": {"mode": "observe"},
    "imported": {"settings": {"emulate": "hpa"}},
    "surge": {},
}
READINGS = 14  # The load has then been high for six requests, of which a surge needs two.


class Site:
    def __init__(self, fleet, folder):
        self.fleet, self.log = fleet, write(folder, "log", "")
        command = [sys.executable, "-S", write(folder, "plugin.py", PLUGIN), self.log]
        config = json.dumps({"plugins": [{"name": "fake", "command": command}]})
        self.agent = fleet.agent("n1", "eu", "--config", write(folder, "agent.yaml", config))
        for name, fields in TARGETS.items():
            actuator = {"agent": "n1", "plugin": "fake", "resource": name}
            spec = {"min": 3, "max": 20, "metrics": [GOAL], "actuator": actuator, **fields}
            fleet.regent_json("target", "put", self.key(name), "-", stdin=json.dumps(spec))

    @staticmethod
    def key(name):
        return f"eu/shop/service/{name}"

    def readings(self, name):
        with open(self.log, encoding="utf-8") as file:
            return file.read().split().count(name)

    def desired(self, name):
        return self.fleet.regent_json("target", "show", self.key(name))["desired"]

    def explain(self, name):
        return self.fleet.regent("explain", "target", self.key(name)).out


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Yields a Site whose target `surge` has grown, and whose others have had as long to do so."""
    with running_fleet(0, "--scaling-interval", "5s") as fleet:
        site = Site(fleet, str(tmp_path_factory.mktemp("plugin")))
        wait_until(lambda: site.readings("surge") >= READINGS, 60, "a request every second")
        wait_until(lambda: site.desired("surge") > 3, 30, lambda: site.explain("surge"))
        yield site


def test_surge_doubles_the_ready_replicas_once_and_replays_exactly(site):
    assert site.desired("surge") == 6
    reason = "3 of 3 ready replicas are at 100% CPU with 3 times their usual traffic"
    assert reason in site.fleet.regent("target", "history", site.key("surge")).out
    replayed = site.fleet.regent_json("policy", "replay", "--exact")
    assert replayed["decisions"] > 0 and replayed["differing"] == 0, replayed


def test_cpu_without_traffic_is_no_surge(site):
    assert site.readings("job") >= READINGS and site.desired("job") == 3


def test_target_without_a_goal_for_cpu_is_not_polled(site):
    assert site.readings("no-goal") == 0


def test_invalid_result_is_ignored_and_logged_once(site):
    assert site.readings("invalid") >= READINGS and site.desired("invalid") == 3
    assert site.agent.log_text().count("replica 2 has an invalid member, or the id") == 1


@pytest.mark.parametrize(
    "name, end", [("observed", " in enforce mode\n"), ("imported", ". Remove the setting emulate")]
)
def test_explain_shows_the_surge_that_a_target_could_not_answer(site, name, end):
    line = "100% CPU with 3.0 times their usual traffic, and the policy would have asked for 6"
    wait_until(lambda: f"{line} at once{end}" in site.explain(name), 30, lambda: site.explain(name))
    now = site.fleet.regent_json("explain", "target", site.key(name))["now"]
    assert now["missed_cpu_surge"]["proposed"] == 6 and site.desired(name) == 3
    assert "Surge:" not in site.explain("surge")


def test_doctor_names_the_time_and_the_step(site):
    checks = site.fleet.regent("doctor", "--json").json()["checks"]
    found = {row["summary"].split()[0]: row for row in checks if "to a surge" in row["summary"]}
    assert "in about 5 s" in found[site.key("job")]["summary"]
    assert "in about 35 s" in found[site.key("imported")]["summary"]
    assert "Remove the setting emulate" in found[site.key("imported")]["remedy"]
