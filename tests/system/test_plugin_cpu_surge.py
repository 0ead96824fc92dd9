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
LOADS = {"surge": (1, 9000), "job": (1, 3000), "no-goal": (1, 9000), "invalid": (1, 9000)}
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
TARGETS = {"job": GOAL, "invalid": GOAL, "no-goal": OTHER_GOAL, "surge": GOAL}
READINGS = 14  # The load has then been high for six requests, of which a surge needs two.


class Site:
    def __init__(self, fleet, folder):
        self.fleet, self.log = fleet, write(folder, "log", "")
        command = [sys.executable, "-S", write(folder, "plugin.py", PLUGIN), self.log]
        config = json.dumps({"plugins": [{"name": "fake", "command": command}]})
        self.agent = fleet.agent("n1", "eu", "--config", write(folder, "agent.yaml", config))
        for name, entry in TARGETS.items():
            actuator = {"agent": "n1", "plugin": "fake", "resource": name}
            spec = {"min": 3, "max": 20, "metrics": [entry], "actuator": actuator}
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
