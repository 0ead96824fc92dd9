"""Measures the client libraries against a real agent, and prints rows as bench_breakers.py does.

  attempts  attempts per request while all calls fail and the circuit is held closed, with
            `retries: 3` and `retry_budget: 0.1`, as the dependency counts them
  envoy     the attempts behind Envoy, and with its own static budget (bench_envoy_retries.py)
  overhead  time per call through a closed circuit, beside the language's usual breaker library;
            and once with a timeout, retries and a concurrency limit, which the library lacks

`tests/integration/clients/drivers/LANGUAGE/overhead OUT` prints the lines `regent NS` and `LIBRARY NS`.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import signal
import subprocess
import sys
import time

from bench_breakers import print_row
from harness.client_drivers import LANGUAGES, PEERS, Dependency, Driver, build_driver
from harness.fleet import BUILD, SOURCE, Fleet, make_bundle, wait_until

RATE, SECONDS = 15, 20  # Two windows of the budget, at a rate at which its ratio applies.
MIN_ATTEMPTS, MAX_ATTEMPTS = 1.05, 1.15
OVERHEAD_FLOOR = 6  # times the usual library's time per call
RETRIES = {"retries": 3, "retry_budget": 0.1}
SETTINGS = {"timeout": "2s", "max_concurrency": 50, **RETRIES}


def put_circuit(fleet, agent, name, settings):
    fleet.regent_json(
        "circuit",
        "put",
        f"eu/shop/circuit/{name}",
        "-",
        stdin=json.dumps({"service": name, **settings}),
    )
    # The client protocol has the unit in the name.
    wait_until(
        lambda: (seen := agent.peek(name))
        and settings.keys() == {key.removesuffix("_ms") for key in seen.get("settings") or ()},
        60,
        f"the agent has {name}",
    )


def client_env(agent):
    return {
        "REGENT_AGENT_URL": f"http://127.0.0.1:{agent.http}",
        "PEERS": PEERS,
    }


def count_attempts(fleet, agent, path, name):
    put_circuit(fleet, agent, name, RETRIES)
    fleet.regent_json("circuit", "override", f"eu/shop/circuit/{name}", "closed")
    wait_until(lambda: agent.peek(name).get("reason") == "forced closed", 60, "the override")
    with Dependency() as dependency, Driver(
        path, f"{fleet.home}/{name}.log", client_env(agent)
    ) as driver:
        driver.wait_state(name, "closed")
        url, start = dependency.url(503), time.monotonic()
        for i in range(RATE * SECONDS):
            time.sleep(max(start + i / RATE - time.monotonic(), 0))
            assert driver.call(name, url) == [503], name
        return dependency.attempts(url) / (RATE * SECONDS)


def measure_attempts(fleet, agent, options):
    paths = {language: build_driver(language) for language in options.languages}
    with contextlib.redirect_stdout(sys.stderr), concurrent.futures.ThreadPoolExecutor(
        len(paths) * options.rounds
    ) as pool:
        runs = {
            language: [
                pool.submit(count_attempts, fleet, agent, path, f"{language}-{i}")
                for i in range(options.rounds)
            ]
            for language, path in paths.items()
        }
    for language, futures in runs.items():
        print_attempts(language, [future.result() for future in futures])


def measure_envoy(_fleet, _agent, options):
    script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "bench_envoy_retries.py")
    runs = [
        dict(
            line.split()
            for line in subprocess.check_output([sys.executable, script], text=True).splitlines()
        )
        for _ in range(options.rounds)
    ]
    print_attempts("envoy", [float(run["attempts_per_request"]) for run in runs])
    print_row(
        "attempts.envoy_static_budget",
        [float(run["envoy_static_budget"]) for run in runs],
        "/request",
        "<=",
    )


def print_attempts(name, values):
    print_row(f"attempts.{name}.upper", values, "/request", "<=", MAX_ATTEMPTS)
    print_row(f"attempts.{name}.lower", values, "/request", ">=", MIN_ATTEMPTS)


def time_calls(agent, language):
    """Returns the nanoseconds per call of each contender."""
    out = os.path.join(BUILD, "overhead", language)
    os.makedirs(out, exist_ok=True)
    text = subprocess.run(
        [f"{SOURCE}/tests/integration/clients/drivers/{language}/overhead", out],
        check=True,
        env=os.environ | client_env(agent),
        stdout=subprocess.PIPE,
        text=True,
        timeout=600,
    ).stdout
    return {name: float(ns) for name, ns in map(str.split, text.splitlines())}


def measure_overhead(fleet, agent, options):
    """Runs one program at a time, because each needs a whole core."""
    for prefix, settings, rounds, bounds in (
        ("overhead", {}, options.rounds, (OVERHEAD_FLOOR,)),
        ("overhead_with_settings", SETTINGS, 1, ()),
    ):
        put_circuit(fleet, agent, "payments", settings)
        for language in options.languages:
            runs = [time_calls(agent, language) for _ in range(rounds)]
            for name in runs[0]:
                print_row(f"{prefix}.{language}.{name}", [run[name] for run in runs], "ns", "<=")
                if name != "regent":
                    print_row(
                        f"{prefix}.{language}.over_{name}",
                        [run["regent"] / run[name] for run in runs],
                        "x",
                        "<=",
                        *bounds,
                    )


PARTS = {"attempts": measure_attempts, "envoy": measure_envoy, "overhead": measure_overhead}


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--languages", nargs="+", choices=LANGUAGES, default=LANGUAGES)
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with contextlib.closing(Fleet(1)) as fleet:
        fleet.start().regent_json(
            "bundle", "push", make_bundle(f"{fleet.home}/bundle"), "--region", "eu"
        )
        agent = fleet.agent("node-1", "eu", hook=())
        for part in options.parts:
            PARTS[part](fleet, agent, options)


if __name__ == "__main__":
    main()
