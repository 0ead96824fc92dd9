"""Measures the latency from a committed scaling command to the Kubernetes API.

    bench_scale_latency.py ROUNDS

It runs three controllers, an agent with the built-in Kubernetes actuator, and the fake API
server from tests/peers. The interval starts at the override's commit timestamp and ends
when the PATCH of /scale arrives. Prints scale.p50 and scale.p99 in milliseconds.
"""
import json
import os
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", folder)
                for folder in ("system", "peers")]
from fake_apiserver import ApiServer  # noqa: E402
from fleet import Fleet, wait_until, write  # noqa: E402

KEY, WORKLOAD = "eu/shop/deployment/web", ("shop", "deployments", "web")


def measure(fleet, server, rounds):
    """Returns the sorted latencies in milliseconds."""
    latencies = []
    leader = fleet.leader()
    for size in [1 + i % 2 for i in range(rounds + 1)]:
        patched = []
        server.before_patch = lambda at=patched: at.append(time.time_ns())
        leader.regent_json("target", "set", KEY, str(size))
        wait_until(lambda at=patched: at, 30, "the deployment is patched")
        row = leader.regent_json("target", "show", KEY)
        latencies.append((patched[0] - row["override"]["time"]) / 1e6)
    return sorted(latencies[1:])  # The first round includes connection setup.


def main():
    fleet = Fleet(3)
    server = ApiServer(fleet.home, "secret")
    try:
        fleet.start()
        server.sizes[WORKLOAD] = 5
        fleet.agent("n1", "eu", "--kubernetes", "--kubernetes-url", server.url,
                    "--kubernetes-token-file",
                    write(fleet.home, "token", "secret\n"),
                    "--kubernetes-ca-file", server.ca, hook=())
        fleet.regent_json("target", "put", KEY, "-", stdin=json.dumps(
            {"min": 0, "max": 9, "replicas": 5, "actuator": {"agent": "n1"}}))
        latencies = measure(fleet, server, int(sys.argv[1]))
        for percent in (50, 99):
            print(f"scale.p{percent} "
                  f"{latencies[(len(latencies) - 1) * percent // 100]:.3f}")
    finally:
        server.close()
        fleet.close()


if __name__ == "__main__":
    main()
