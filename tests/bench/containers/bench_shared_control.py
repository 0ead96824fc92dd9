"""Lets a person and a GitOps tool change a Deployment on a real kubelet, with default settings.

The policy wants 8 replicas of each of two Deployments:

* `incident` has `max: 4`, and a person runs `kubectl scale --replicas 8`. The rows count the
  replicas that Regent removes, and say whether `regent status` reports the excess.
* `gitops` is reset to 2 replicas five seconds after each correction. The rows give the longest time
  from one correction to the next, and count the corrections that are not logged or reported.

The script needs root, and runs the programs in $builddir. It prints the arguments of `row` in
contrib/bench.
"""
import json
import threading
import time

from bench_idle_pods import create_workers, start_cluster
from compose import PROJECT
from figures import row
from harness.fleet import http_get, wait_until
from testbed import argument_parser

WANTED, INCIDENT_MAX, MANIFEST_REPLICAS = 8, 4, 2
SELF_HEAL_S = 5  # The default of Argo CD.
# The manual promises a correction every 15 s. The agent checks that once a second, and the floor
# allows for a busy machine.
PERIOD_GOAL_S, PERIOD_FLOOR_S = 16, 20


class Target:
    """A Deployment and its target, which has been taken over at `size` replicas."""

    def __init__(self, cluster, fleet, name, size):
        self.cluster, self.fleet, self.name = cluster, fleet, name
        self.key = f"local/{PROJECT}/deployment/{name}"
        self.path = create_workers(cluster, name, size)
        spec = {
            "min": 1,
            "max": size,
            "actuator": {"agent": "kubernetes"},
            "metrics": [{"name": "sessions", "per_replica": 1}],
        }
        fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(spec))
        wait_until(lambda: f"scaling to {size} replicas: ok" in self.explain(), 300, self.explain)

    def explain(self):
        return self.fleet.regent("explain", "target", self.key).out

    def size(self):
        return self.cluster.replicas(self.path)

    def scale(self, count):
        self.cluster.kubectl("scale", "-n", PROJECT, f"deploy/{self.name}", f"--replicas={count}")

    def is_reported(self, text):
        problems = self.fleet.any().status().get("problems", [])
        return any(each.get("key") == self.key and text in json.dumps(each) for each in problems)


def report_load(agent):
    while True:
        for name in "incident", "gitops":
            body = json.dumps({"target": name, "gauges": {"sessions": WANTED}})
            http_get(agent.http, "/v1/signals", "POST", body)
        time.sleep(1)


def fight(target, resets):
    """Resets the size again and again. Returns the times at which Regent restored it."""
    restored = []
    for _ in range(resets):
        time.sleep(SELF_HEAL_S)
        target.scale(MANIFEST_REPLICAS)
        wait_until(lambda: target.size() == WANTED, 300, target.explain)
        restored.append(time.monotonic())
    return restored


def main():
    parser = argument_parser(__doc__)
    parser.add_argument("--resets", type=int, default=8, help="by the GitOps tool; at least 3")
    options = parser.parse_args()
    cluster, fleet, agent = start_cluster(options)
    threading.Thread(target=report_load, args=(agent,), daemon=True).start()
    incident = Target(cluster, fleet, "incident", INCIDENT_MAX)
    gitops = Target(cluster, fleet, "gitops", WANTED)

    incident.scale(WANTED)
    restored = fight(gitops, options.resets)
    fleet.wait_ticks("scale", 2)
    period_s = max(later - earlier for earlier, later in zip(restored, restored[1:]))
    logged = fleet.regent("decisions", "--target", gitops.key).out.count("corrected drift")
    for line in (
        row("shared.incident.removed", WANTED - incident.size(), "replicas", 0),
        row("shared.incident.unreported", not incident.is_reported("above its max"), "targets", 0),
        row("shared.gitops.period", period_s, "s", PERIOD_GOAL_S, PERIOD_FLOOR_S),
        row("shared.gitops.unlogged", options.resets - logged, "corrections", 0),
        row("shared.gitops.unreported", not gitops.is_reported("Conflict"), "targets", 0),
    ):
        print(line, flush=True)


if __name__ == "__main__":
    main()
