"""Tests targets that scale on a plugin's metrics, without Kubernetes."""
import json
import os
import sys
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import wait_until, write

# Answers each query with the content of the file that it selects, and logs the requests.
PLUGIN = """import json, pathlib, sys
home = pathlib.Path(sys.argv[1])
for line in sys.stdin:
    request = json.loads(line)
    response = {"version": 1, "methods": ["metrics"]}
    if request["method"] == "metrics":
        with open(home / "requests", "a") as log:
            print(json.dumps(request["queries"]), file=log)
        response = {"results": [json.loads((home / query["selector"]).read_text())
                                for query in request["queries"]]}
    print(json.dumps({"id": request["id"], **response}), flush=True)
"""
NO_DELAYS = {"scale_to_zero": True, "scale_down": {"stabilization": 0}}


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(0, "--scaling-interval", "1s") as instance:
        yield instance


class Site:
    """One agent with the plugin, in its own region. Its targets share one fake workload."""

    def __init__(self, fleet, region, home):
        self.fleet, self.region, self.home = fleet, region, str(home)
        command = [sys.executable, write(self.home, "plugin.py", PLUGIN), self.home]
        self.agent = fleet.agent(
            region + "-1",
            region,
            "--config",
            write(
                self.home,
                "agent.yaml",
                json.dumps(
                    {"plugins": [{"name": "queue", "command": command, "namespaces": ["shop"]}]}
                ),
            ),
        )

    def answer(self, selector, **result):
        os.replace(write(self.home, "new", json.dumps(result)), os.path.join(self.home, selector))

    def put(self, name, plugin="queue", namespace="shop", **entry):
        key = f"{self.region}/{namespace}/deployment/{name}"
        self.fleet.regent_json(
            "target",
            "put",
            key,
            "-",
            stdin=json.dumps(
                {
                    "min": 0,
                    "max": 9,
                    "actuator": {"agent": self.agent.id},
                    "settings": NO_DELAYS,
                    "metrics": [
                        {
                            "name": "jobs",
                            **entry,
                            "plugin": {"name": plugin, "metric": "depth", "selector": name},
                        }
                    ],
                }
            ),
        )
        return key

    def requests(self):
        with open(os.path.join(self.home, "requests"), "a+", encoding="utf-8") as log:
            log.seek(0)
            return [
                sorted(query["selector"] for query in json.loads(line))
                for line in log
                if line[-1] == "\n"
            ]

    def wait_output(self, text, *command):
        wait_until(
            lambda: text in self.fleet.regent(*command).out,
            60,
            lambda: f"{text!r} is in {self.fleet.regent(*command)}",
        )

    def wait_size(self, key, count):
        wait_until(
            lambda: [call["desired"] for call in self.agent.hook_calls()[-1:]] == [count],
            60,
            lambda: f"{count}: {self.fleet.regent('explain', 'target', key)}",
        )
        self.agent.observe(count)


def test_workers_follow_a_queue_from_and_to_zero(fleet, tmp_path):
    site = Site(fleet, "zero", tmp_path)
    site.agent.observe(0)
    site.answer("mail", value=2)
    key = site.put("mail", per_replica=5, activation=2)
    site.wait_output("jobs 2 (plugin, ", "explain", "target", key)
    site.wait_size(key, 0)
    site.answer("mail", value=12.5)
    site.wait_size(key, 3)

    site.answer("mail", error="access is denied")
    site.wait_output("queue: access is denied", "explain", "target", key)
    site.wait_output("queue: access is denied", "status")
    site.wait_output("3 -> 3", "decisions", "--target", key, "--all")
    assert fleet.regent_json("target", "show", key)["desired"] == 3

    site.answer("mail", value=0)
    site.wait_size(key, 0)
    changes = fleet.regent("decisions", "--target", key).out
    assert "0 -> 3" in changes and "3 -> 3" not in changes, changes


def test_old_value_changes_no_size(fleet, tmp_path):
    site = Site(fleet, "old", tmp_path)
    site.agent.observe(6)
    site.answer("cpu", value=2, age_s=720, delay_s=600)
    key = site.put("cpu", per_replica=1)
    site.wait_output("jobs is stale (plugin, 12m", "explain", "target", key)
    site.wait_output("jobs from plugin is stale", "status")
    assert fleet.regent_json("target", "show", key)["desired"] == 6
    site.answer("cpu", value=2, age_s=540, delay_s=600)
    site.wait_size(key, 2)


def test_queries_share_a_request_and_fail_separately(fleet, tmp_path):
    site = Site(fleet, "batch", tmp_path)
    site.agent.observe(1)
    site.answer("good", value=4)
    site.answer("negative", value=-1)
    site.answer("foreign", value=4)
    good, negative = site.put("good", value=4), site.put("negative", drain="1m")
    unknown = site.put("unknown", plugin="typo", value=4)
    foreign = site.put("foreign", namespace="blog", value=4)
    wait_until(lambda: ["good", "negative"] in site.requests(), 60, site.requests)
    site.wait_output("jobs 4 (plugin, ", "explain", "target", good)
    site.wait_output("queue returned a negative", "explain", "target", negative)
    site.wait_output("typo", "explain", "target", unknown)
    site.wait_output("namespaces", "explain", "target", foreign)
    assert not any("foreign" in request for request in site.requests())

    # A busy plugin leaves the last value in use, until it is stale after 90 s.
    started = time.monotonic()
    site.answer("good", value=3.9)
    site.wait_output("jobs 3.9 (plugin, ", "explain", "target", good)
    site.answer("good", busy="throttled")
    n_requests = len(site.requests())
    wait_until(lambda: len(site.requests()) > n_requests + 1, 60, "the plugin is polled again")
    site.answer("negative", value=7)
    site.wait_output("jobs 7 (plugin, ", "explain", "target", negative)
    explained = fleet.regent("explain", "target", good).out
    assert "throttled" not in explained or time.monotonic() - started > 90, explained
