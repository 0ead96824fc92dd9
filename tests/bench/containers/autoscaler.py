"""Runs Regent on the testbed with its default settings, and records its decisions."""
import collections
import json
import os
import pathlib
import time

import yaml
from compose import PROJECT, PROMETHEUS_URL
from harness.fleet import OK, Fleet, run_regent, write
from pods import REPLICAS_MAX, REPLICAS_MIN

REGION, AGENT = "local", "node-1"  # the defaults of `regent init`
AGENT_FLAGS = "--observe-interval", "5s"  # The default, which the harness changes.
# No size could meet a lower SLO after the slower release. The servers have a bucket boundary here.
SLO_MIN_MS = 1000
POD_TARGET = {
    "min": REPLICAS_MIN,
    "max": REPLICAS_MAX,
    "actuator": {"agent": "kubernetes"},
    "metrics": [{"resource": "cpu", "utilization": 70, "forecast": True}],
}


def read_targets(path):
    return yaml.safe_load(pathlib.Path(path).read_text())["targets"]


def relax_slo(slo):
    """Raises the latency of an SLO to SLO_MIN_MS if it is lower."""
    text = slo["p99_latency"]
    if float(text.rstrip("ms")) * (1 if text.endswith("ms") else 1000) < SLO_MIN_MS:
        slo["p99_latency"] = f"{SLO_MIN_MS}ms"


def target_key(service):
    kind = "deployment" if service.server == "pod" else "service"
    return f"{REGION}/{PROJECT}/{kind}/{service.name}"


class Autoscaler:
    """One controller, an agent with the Docker plugin, and one for a cluster if there is one."""

    def __init__(self, output, engine, compose_file, cluster):
        self.output, self.plugin = output, engine.plugin_program()
        self.fleet = fleet = Fleet(1, "--prometheus-url", PROMETHEUS_URL, "--db-max-size", "1GiB")
        command = [self.plugin, f"--project={PROJECT}={compose_file}"]
        plugins = [{"name": "docker", "command": command, "namespaces": [PROJECT]}]
        config = write(fleet.home, "agent.yaml", json.dumps({"plugins": plugins}))
        agents = {AGENT: ["--config", config]}
        if cluster:
            agents["kubernetes"] = cluster.agent_flags()
        for name, flags in agents.items():
            fleet.agent(name, REGION, *flags, *AGENT_FLAGS, hook=(), start=False)
        for process in fleet.processes():
            process.log = f"{output}/logs/regent-{process.id}.log"
        fleet.start()
        for agent in fleet.agents.values():
            agent.start()
        os.mkdir(f"{output}/explain")
        self.metrics_lost = collections.defaultdict(list)  # by service: when `status` said so

    def regent(self, *args):
        result = self.fleet.regent(*args)
        assert result.code == OK, result
        return result

    def init_targets(self, services):
        """Returns the targets of `regent init`, enforced, with `concurrency` and a feasible SLO."""
        folder = f"{self.output}/{PROJECT}"
        result = run_regent("init", folder, "--plugin", self.plugin, "--prometheus", PROMETHEUS_URL)
        write(self.output, "logs/init.log", result.out + result.err)
        assert result.code == OK, result
        proposed, targets = read_targets(f"{folder}/targets.yaml"), {}
        for service in services:
            key = target_key(service)
            if service.server == "pod":
                targets[key] = POD_TARGET
            else:
                assert key in proposed, f"regent init wrote no target {key}: see {folder}"
                targets[key] = proposed[key] | {
                    "mode": "enforce",
                    "concurrency": service.concurrency,
                }
                relax_slo(targets[key]["slo"])
        return targets

    def apply(self, services, file):
        """Applies the services' targets from a manifest, or without one from `regent init`."""
        targets = read_targets(file) if file else self.init_targets(services)
        manifest = json.dumps(
            {"targets": {k: targets[k] for k in map(target_key, services)}}, indent=2
        )
        self.regent("apply", "-f", write(self.output, "targets.json", manifest))

    def record(self, services):
        """Saves the decisions and the status, and appends each target's explanation to its log."""
        for service in services:
            result = self.fleet.regent("explain", "target", target_key(service), "--json")
            explained = result.json() if result.code == OK else {"error": result.err}
            with open(f"{self.output}/explain/{service.name}.jsonl", "a", encoding="utf-8") as file:
                print(json.dumps({"clock": time.strftime("%T"), **explained}), file=file)
        write(self.output, "decisions.txt", self.fleet.regent("decisions", "--limit=10000").out)
        write(self.output, "status.txt", self.fleet.regent("status").out)
        for problem in json.loads(self.fleet.regent("status", "--json").out)["problems"]:
            if problem["type"] == "metrics_lost":
                self.metrics_lost[problem["key"].rpartition("/")[2]].append(time.time())

    def scale_outs(self, service, initial_size):
        """Returns the times of the decisions that raised a service's size."""
        result = self.regent(
            "decisions", "--target", target_key(service), "--limit=10000", "--json"
        )
        write(self.output, f"decisions/{service.name}.jsonl", result.out)
        decisions = result.lines()
        if decisions:  # A new target counts from `min`, whatever is running.
            decisions[0]["before"] = initial_size
        return [each["time"] / 1e9 for each in decisions if each["desired"] > each["before"]]
