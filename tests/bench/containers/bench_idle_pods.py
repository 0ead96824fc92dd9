"""Scales ten workers in to five on a real kubelet while three are busy, and counts killed jobs.

Each round starts jobs on three random workers, and lowers the target's `min` from 10 to 5. With
`running: true`, Regent removes idle pods first. The control has the same metric without it, and
so only sets the size, as the HPA and KEDA do. A job survives if its worker can still finish it.

The script needs root, and runs the programs in $builddir. It prints the arguments of `row` in
contrib/bench.
"""
import copy
import json
import random
import statistics
import tempfile
import time
import urllib.request

import pods
from compose import APP_PORT, PROJECT
from figures import row
from harness.docker_engine import PYTHON, DockerEngine
from harness.fleet import Fleet, wait_until
from harness.kubelet import KubeletCluster
from testbed import Testbed, argument_parser

CPU_WEIGHT = 8
WORKERS, BUSY, REMAINING = 10, 3, 5
# The guide promises a delay of about a second. The rest is for a busy machine.
DELAY_GOAL_S, DELAY_FLOOR_S = 2, 5
ARMS = {"regent": {"running": True}, "control": {}}


def start_cluster(options, *controller_flags):
    """Returns a cluster with a real kubelet, a fleet and its agent, in private namespaces."""
    logs = Testbed(options, CPU_WEIGHT).logs
    DockerEngine(logs).start()
    cluster = KubeletCluster(tempfile.mkdtemp(prefix="cluster-"), logs).start()
    cluster.namespace(PROJECT)
    fleet = Fleet(1, *controller_flags)
    flags = *cluster.agent_flags(), "--observe-interval", "5s"
    agent = fleet.agent("kubernetes", "local", *flags, hook=(), start=False)
    for process in fleet.processes():
        process.log = f"{logs}/regent-{process.id}.log"
    fleet.start()
    agent.start()
    return cluster, fleet, agent


def create_workers(cluster, name, count):
    """Creates a Deployment of idle workers, and returns its path."""
    spec = copy.deepcopy(pods.POD_SPEC)
    command = [PYTHON, "-IS", "/apps/worker_app.py"]
    spec["containers"][0].update(command=command, resources={})
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    return cluster.deployment(PROJECT, name, count, template=template)


class Workers:
    """A Deployment of workers, and its target."""

    def __init__(self, cluster, fleet, name):
        self.cluster, self.fleet, self.name = cluster, fleet, name
        self.key = f"local/{PROJECT}/deployment/{name}"
        self.path = create_workers(cluster, name, WORKERS)

    def set_min(self, size):
        scrape = {"port": APP_PORT, "metric": "jobs_running"}
        spec = {
            "min": size,
            "max": WORKERS,
            "actuator": {"agent": "kubernetes"},
            "metrics": [{"name": "jobs", "scrape": scrape, "per_replica": 1, **ARMS[self.name]}],
            "settings": {"scale_down": {"stabilization": 0}, "window": "10s"},
        }
        self.fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(spec))

    def wait_addresses(self, count):
        """Waits until exactly `count` pods exist and all are ready. Returns their addresses."""

        def addresses():
            path = f"/api/v1/namespaces/{PROJECT}/pods?labelSelector=app%3D{self.name}"
            items = self.cluster.get(path)["items"]
            is_settled = len(items) == count and all(map(pods.is_ready, items))
            return is_settled and [pod["status"]["podIP"] for pod in items]

        return wait_until(
            addresses, 300, lambda: self.fleet.regent("explain", "target", self.key, "-v").out
        )

    def play_round(self, generator):
        """Returns the killed jobs, and the seconds from the decision to the new size."""
        self.set_min(WORKERS)
        busy = generator.sample(self.wait_addresses(WORKERS), BUSY)
        for address in busy:
            assert call(address, "/start") == 1
        self.set_min(REMAINING)
        wait_until(lambda: self.cluster.replicas(self.path) == REMAINING, 300, "the scale-in")
        scaled = time.time()
        decisions = self.fleet.regent("decisions", "--target", self.key, "--json").lines()
        survivors = set(busy) & set(self.wait_addresses(REMAINING))
        for address in survivors:
            assert (call(address, "/metrics"), call(address, "/finish")) == (1, 0)
        return BUSY - len(survivors), scaled - max(each["time"] for each in decisions) / 1e9

    def delete(self):
        self.fleet.regent("target", "delete", self.key)
        self.cluster.delete(self.path)


def call(address, path):
    """Sends a request to a worker, and returns its running jobs."""
    with urllib.request.urlopen(f"http://{address}:{APP_PORT}{path}", timeout=60) as response:
        return int(response.read().split()[1])


def rows(name, results):
    killed, delays_s = zip(*results)
    bounds = {"regent": ([0], [DELAY_GOAL_S, DELAY_FLOOR_S]), "control": ([], [])}[name]
    yield row(f"idle_pods.{name}.jobs", BUSY * len(results), "jobs")
    yield row(f"idle_pods.{name}.killed", sum(killed), "jobs", *bounds[0])
    yield row(f"idle_pods.{name}.delay", statistics.median(delays_s), "s", *bounds[1])


def main():
    parser = argument_parser(__doc__)
    parser.add_argument("--rounds", type=int, default=10, help="the scale-ins of each arm")
    parser.add_argument("--arms", nargs="+", choices=ARMS, default=list(ARMS))
    options = parser.parse_args()
    cluster, fleet, _ = start_cluster(options, "--scaling-interval", "1s")
    for name in options.arms:
        workers, generator = Workers(cluster, fleet, name), random.Random(options.seed)
        results = [workers.play_round(generator) for _ in range(options.rounds)]
        print(*rows(name, results), sep="\n", flush=True)
        workers.delete()


if __name__ == "__main__":
    main()
