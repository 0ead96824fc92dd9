"""How long it takes from a commit until a deployment has its size.

	scale.py ROUNDS		scale.p50 MS, scale.p99 MS

Three controllers, an agent with the built-in actuator of Kubernetes, and the API server's
stand-in of tests/peers. It begins when the command that asks for another size is
committed, by the row's own time, and ends when the patch of /scale is here."""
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
    """Milliseconds."""
    took = []
    leader = fleet.leader()
    for size in [1 + i % 2 for i in range(rounds + 1)]:
        patched = []
        server.before_patch = lambda at=patched: at.append(time.time_ns())
        leader.regent_json("target", "set", KEY, str(size))
        wait_until(lambda at=patched: at, 30, "it is patched")
        row = leader.regent_json("target", "show", KEY)
        took.append((patched[0] - row["pin"]["time"]) / 1e6)
    return sorted(took[1:])  # the first one connects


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
        took = measure(fleet, server, int(sys.argv[1]))
        for percent in (50, 99):
            print(f"scale.p{percent} "
                  f"{took[(len(took) - 1) * percent // 100]:.3f}")
    finally:
        server.close()
        fleet.close()


if __name__ == "__main__":
    main()
