"""Takes the README's picture, src/docs/dashboard.png. It takes 13 minutes.

    builddir=build/quick tests/lib/py tests/integration/peers/dashboard_picture.py FILE

A real controller and real agents scale two services with the built-in policy, while their load
rises and falls. The services are simulated as queues, so that other work on the machine does not
change their latency. Calls to payments go through the Python client, and fail for a minute.
"""
import contextlib
import heapq
import json
import math
import pathlib
import random
import sys
import threading
import time

import browser
from harness.fixtures import running_fleet
from harness.fleet import wait_until

sys.path.insert(0, str(pathlib.Path(__file__).parents[3] / "contrib/clients/python"))
import regent  # noqa: E402

RUN_S, OUTAGE_S, STEP_S = 740, (400, 460), 0.25


class Service:
    """A queue in front of the workers of as many replicas as the agent's hook has ordered."""

    def __init__(self, fleet, name, call_s, rate, **spec):
        self.name, self.call_s, self.rate, self.spec = name, call_s, rate, spec
        self.agent, self.free_at, self.arrival = fleet.agent(f"{name}-node", "eu"), [], 0
        self.agent.observe(spec["replicas"])
        spec = json.dumps({**spec, "actuator": {"agent": self.agent.id}})
        fleet.regent_json("target", "put", f"eu/shop/deployment/{name}", "-", stdin=spec)

    def serve_until(self, now):
        """Reports the calls that arrive until `now`, and returns their number."""
        orders = self.agent.hook_calls()
        replicas = orders[-1]["desired"] if orders else self.spec["replicas"]
        if (workers := replicas * self.spec["concurrency"]) != len(self.free_at):
            self.agent.observe(replicas)
            self.free_at = sorted(self.free_at + [now] * workers)[:workers]
        calls = []
        while self.arrival < now:
            end = max(self.free_at[0], self.arrival) + self.call_s * random.uniform(0.6, 1.4)
            heapq.heapreplace(self.free_at, end)
            ms = round(1000 * (end - self.arrival))
            calls.append({"target": self.name, "ok": True, "duration_ms": ms})
            self.arrival += random.uniform(0.5, 1.5) / self.rate(self.arrival)
        if calls:
            self.agent.outcomes(*calls)
        return len(calls)


def peak(low, high, at_s, width_s):
    return lambda t: low + (high - low) * math.exp(-(((t - at_s) / width_s) ** 2))


def play(fleet, is_done):
    fleet.regent_json("circuit", "put", "eu/shop/circuit/payments", "-", stdin="service: payments")
    checkout = Service(
        fleet, "checkout", 0.2, peak(30, 130, 270, 160),
        min=2, max=20, replicas=3, concurrency=4, slo={"p99_latency": "500ms"},
    )  # fmt: skip
    search = Service(
        fleet, "search", 0.1, peak(80, 330, 720, 340),
        min=2, max=12, replicas=2, concurrency=8, slo={"p99_latency": "250ms"},
    )  # fmt: skip
    started = time.monotonic()

    @regent.circuit("payments", client=regent.Client(f"http://127.0.0.1:{checkout.agent.http}"))
    def pay(now):
        if OUTAGE_S[0] <= now < OUTAGE_S[1]:
            raise ConnectionError

    while not is_done.wait(STEP_S):
        now = time.monotonic() - started
        search.serve_until(now)
        for _ in range(checkout.serve_until(now)):
            with contextlib.suppress(ConnectionError, regent.RejectedError):
                pay(now)


def main(path):
    with contextlib.closing(browser.Browser()) as chromium, running_fleet(1) as fleet:
        is_done = threading.Event()
        load = threading.Thread(target=play, args=(fleet, is_done))
        load.start()
        try:
            load.join(RUN_S)
            chromium.emulate(1280, 690, density=1.5)
            chromium.open(f"http://127.0.0.1:{fleet.any().http}/")
            wait_until(
                lambda: all(text in chromium.text() for text in ("All systems healthy", "Scaled")),
                120,
                chromium.text,
            )
            chromium.screenshot(path)
        finally:
            is_done.set()
            load.join()


if __name__ == "__main__":
    main(sys.argv[1])
