"""A controller and an agent whose workloads are files, with a load that the test sets."""
import contextlib
import json
import os
import sys
import threading

from harness.fixtures import running_fleet
from harness.fleet import OK, SCRIPTED_PLUGIN, wait_until, write

SESSIONS_PER_REPLICA = 10


class Workload:
    """A target in a namespace of its own, whose policy wants `wanted` replicas."""

    def __init__(self, site, name):
        self.site, self.fleet, self.name = site, site.fleet, name
        self.key, self.wanted = f"eu/{name.partition('-')[0]}/group/{name}", None
        self.actuator = {"agent": "n1", "plugin": "cloud", "resource": name}

    def resize(self, count, **members):
        """Changes the size on the platform, as a person or a tool would."""
        content = json.dumps({"requested": count, "replicas": count, **members})
        os.replace(write(self.site.folder, ".new", content), f"{self.site.folder}/{self.name}")

    def size(self):
        with open(f"{self.site.folder}/{self.name}", encoding="utf-8") as file:
            return json.load(file)["requested"]

    def writes(self):
        """Returns the counts that Regent has asked the platform for."""
        with open(f"{self.site.folder}/log", encoding="utf-8") as file:
            rows = [json.loads(line) for line in file if line.endswith("\n")]
        return [
            row["desired"]
            for row in rows
            if row["event"] == "request" and row.get("resource") == self.name
        ]

    def put(self, *options, expect=OK, settings=None, **spec):
        spec = {
            "min": 2,
            "max": 8,
            "actuator": self.actuator,
            "metrics": [{"name": "sessions", "per_replica": SESSIONS_PER_REPLICA}],
            "settings": {
                "window": "10s",
                "scale_down": {"stabilization": "2s", "tolerance": 0},
                **(settings or {}),
            },
            **spec,
        }
        result = self.fleet.regent("target", "put", self.key, "-", *options, stdin=json.dumps(spec))
        assert result.code == expect, result
        return result

    def start(self, size, wanted, **spec):
        self.resize(size)
        self.wanted = wanted
        self.put(**spec)
        self.wait_decided(size)

    def show(self):
        return self.fleet.regent_json("target", "show", self.key)

    def explain(self):
        return self.fleet.regent("explain", "target", self.key).out

    def wait_explained(self, text):
        wait_until(lambda: text in self.explain(), 60, self.explain)

    def wait_decided(self, count):
        """Waits until Regent and the platform agree on the count."""

        def agree():
            row = self.show()
            status = row.get("status", {})
            return "size" not in status and row["desired"] == status.get("requested") == count

        wait_until(agree, 60, self.explain)

    def problems(self):
        problems = self.fleet.any().status().get("problems", [])
        return {p["type"]: p for p in problems if p.get("key") == self.key}

    def wait_problem(self, kind, text):
        def find():
            problem = self.problems().get(kind)
            return text in json.dumps(problem) and problem

        return wait_until(find, 60, lambda: str(self.problems()))


class Site:
    """One agent with the scripted plugin, and a thread that reports each workload's load."""

    def __init__(self, fleet, folder):
        self.fleet, self.folder, self.workloads = fleet, str(folder), []
        write(self.folder, "log", "")
        command = [sys.executable, "-S", SCRIPTED_PLUGIN, self.folder]
        config = json.dumps({"plugins": [{"name": "cloud", "command": command}]})
        self.agent = fleet.agent("n1", "eu", "--config", write(self.folder, "agent.yaml", config))
        self.reports = []  # Further functions that the thread calls twice a second.
        self.done = threading.Event()
        self.reporter = threading.Thread(target=self.report_load)

    def add(self, name):
        self.workloads.append(Workload(self, name))
        return self.workloads[-1]

    def report_load(self):
        while not self.done.wait(0.5):
            for each in list(self.workloads):
                if each.wanted is not None:
                    gauges = {"sessions": each.wanted * SESSIONS_PER_REPLICA}
                    self.agent.post("/v1/signals", {"target": each.name, "gauges": gauges})
            for report in list(self.reports):
                report()


@contextlib.contextmanager
def started_site(folder, validity=None):
    """Yields a Site whose controller decides every second, and approves no held change.

    With the `validity` of certificates, such as "1d", it has TLS, so that users can have roles.
    """
    with running_fleet(
        0 if validity is None else 1, "--scaling-interval", "1s", validity=validity
    ) as fleet:
        fleet.any().approves_holds = False
        site = Site(fleet, folder)
        site.reporter.start()
        try:
            yield site
        finally:
            site.done.set()
            site.reporter.join()
