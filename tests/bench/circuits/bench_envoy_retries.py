"""Measures attempts per request behind Envoy when all calls fail, with the circuit held closed,
`retries: 3` and `retry_budget: 0.1`. A second Envoy has its own static budget of 10% instead.
Run it in a build directory.
"""
import concurrent.futures
import contextlib
import sys
import time

from harness import peers
from harness.fleet import Fleet, free_port, wait_until
from harness.proxy_helpers import Proxy

KEY = "eu/shop/circuit/payments"
RATE, SECONDS = 100, 12
STATIC_BUDGET = {
    "per_try_timeout: 15s": "retry_on: gateway-error\n" + " " * 20 + "num_retries: 3",
    "thresholds: [{": "thresholds: [{retry_budget: "
    "{budget_percent: {value: 10}, min_retry_concurrency: 1}, ",
}


def measure(proxy):
    path = "/?status=503"
    with contextlib.closing(proxy.start()), concurrent.futures.ThreadPoolExecutor(64) as pool:
        wait_until(lambda: proxy.request().status == 200, 60, proxy.log_text)
        start = time.monotonic()
        for i in range(RATE * SECONDS):
            time.sleep(max(0, start + i / RATE - time.monotonic()))
            pool.submit(proxy.request, path)
    return len(proxy.service.attempts[path]) / (RATE * SECONDS)


def main():
    if not peers.find("envoy"):
        sys.exit("envoy is not installed; run contrib/peers envoy")
    with contextlib.closing(Fleet(0)) as fleet:
        fleet.start()
        fleet.regent_json(
            "circuit",
            "put",
            KEY,
            "-",
            "--create-region",
            stdin="{service: payments, retries: 3, retry_budget: 0.1}",
        )
        fleet.regent_json("circuit", "override", KEY, "closed")
        port = free_port()
        agent = fleet.agent("n1", "eu", "--grpc-address", f"127.0.0.1:{port}")
        wait_until(lambda: agent.peek("payments").get("settings"), 60, "the settings arrive")
        for label, circuit, changes in (
            ("attempts_per_request", "payments", {}),
            ("envoy_static_budget", "static", STATIC_BUDGET),
        ):
            print(f"{label} {measure(Proxy('envoy', fleet.home, circuit, port, changes)):.3f}")


if __name__ == "__main__":
    main()
