"""Measures the latency from a committed scaling command to the Kubernetes API.

    bench_scale_latency.py ROUNDS

It runs three controllers, an agent with the built-in Kubernetes actuator, and a real API
server. The interval starts at the override's commit timestamp and ends when a watch
reports the new size. Prints scale.p50 and scale.p99 in milliseconds.
"""
import contextlib
import http.client
import json
import os
import queue
import sys
import threading
import time

from harness.control_plane import ControlPlane
from harness.fleet import Fleet

KEY = "eu/shop/deployment/web"


def measure(fleet, plane, rounds):
    """Returns the sorted latencies in milliseconds."""

    def watch():
        with contextlib.suppress(OSError, http.client.HTTPException):
            for _, deployment in plane.watch("/apis/apps/v1/deployments"):
                changes.put((deployment["spec"]["replicas"], time.time_ns()))

    latencies, changes = [], queue.Queue()
    leader = fleet.leader()
    threading.Thread(target=watch, daemon=True).start()
    for size in [1 + i % 2 for i in range(rounds + 1)]:
        leader.regent_json("target", "override", KEY, "--replicas", str(size))
        replicas = None
        while replicas != size:
            replicas, changed_ns = changes.get(timeout=60)
        row = leader.regent_json("target", "show", KEY)
        latencies.append((changed_ns - row["override"]["time"]) / 1e6)
    return sorted(latencies[1:])  # The first round includes connection setup.


def main():
    fleet = Fleet(3)
    plane = ControlPlane(os.path.join(fleet.home, "kubernetes"))
    try:
        plane.start(controllers=None)
        plane.deployment(plane.namespace("shop"), "web", 5)
        fleet.start()
        fleet.agent("n1", "eu", *plane.agent_flags(), hook=())
        fleet.regent_json(
            "target",
            "put",
            KEY,
            "-",
            stdin=json.dumps({"min": 0, "max": 9, "replicas": 5, "actuator": {"agent": "n1"}}),
        )
        latencies = measure(fleet, plane, int(sys.argv[1]))
        for percent in (50, 99):
            print(f"scale.p{percent} " f"{latencies[(len(latencies) - 1) * percent // 100]:.3f}")
    finally:
        plane.close()
        fleet.close()


if __name__ == "__main__":
    main()
