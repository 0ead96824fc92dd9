"""Measures how long Regent takes to react, with default settings and real processes.

    bench_reaction.py --build DIR [--phases N]

It runs three controllers and three agents. Each phase has its own object, and starts at
another offset from the ticks and the seconds. Prints `KEY VALUE` lines, in seconds:

    circuit  from a dependency refusing connections, at 100 calls/s per agent, until every
             agent has the controllers' open state
    gauge    from a pushed gauge doubling until the scale command gets the full count
    rate     the same for the calls of a service with a limited number of workers, which reports
             its ended calls and those in flight, as the libraries' middleware does
"""
import argparse
import concurrent.futures
import http.client
import json
import os
import socket
import statistics
import sys
import threading
import time

AGENTS, CALLS_PER_S = 3, 100
REPLICAS, PER_REPLICA = 4, 120  # The load needs 4 replicas, and twice the load 8.
LOAD = 0.95 * REPLICAS * PER_REPLICA
WORKERS, CALL_S = 12, 0.07  # PER_REPLICA keeps 70% of a replica's workers busy.
REPORTS_PER_S = 5
TICK_S, WINDOW_S, TIMEOUT_S = 10, 60, 25


def exchange(connection, method, path, body=None):
    connection.request(method, path, body and json.dumps(body))
    return json.loads(connection.getresponse().read() or "{}")


def repeat(agent, per_s, done, step):
    """Calls step(connection) at a fixed rate, on a thread, until `done` is set."""

    def run():
        connection, due = http.client.HTTPConnection("127.0.0.1", agent.http), time.monotonic()
        while not done.wait(max(due - time.monotonic(), 0)):
            step(connection)
            due += 1 / per_s
        connection.close()

    threading.Thread(target=run, daemon=True).start()


def sleep_until(offset_s, period_s):
    time.sleep((offset_s - time.time()) % period_s)


def time_until(condition):
    start = time.monotonic()
    while not condition():
        if time.monotonic() - start > TIMEOUT_S:
            sys.exit(f"bench_reaction: no reaction within {TIMEOUT_S} s")
        time.sleep(0.02)
    return time.monotonic() - start


def measure_circuit(agents, name, offset_s):
    dependency, done = socket.create_server(("127.0.0.1", 0), backlog=4096), threading.Event()
    address = dependency.getsockname()

    def call(connection):
        if exchange(connection, "GET", f"/v1/circuits/{name}")["allow"]:
            with socket.socket() as client:
                ok = client.connect_ex(address) == 0
            exchange(
                connection,
                "POST",
                "/v1/outcomes",
                {"outcomes": [{"circuit": name, "ok": ok, "duration_ms": 1}]},
            )

    # A local trip leaves the generation at 0, or gives it a much higher number.
    def is_open(agent):
        return agent.get(f"/v1/circuits/{name}?peek").get("generation", 0) in range(1, 100)

    for agent in agents:
        repeat(agent, CALLS_PER_S, done, call)
    time.sleep(3)
    sleep_until(offset_s, 1)
    dependency.close()
    try:
        return time_until(lambda: all(map(is_open, agents)))
    finally:
        done.set()


def measure_target(agent, name, offset_s, factors):
    def calls_from(count):
        return [
            call for call in agent.hook_calls() if name in str(call) and call["desired"] >= count
        ]

    sleep_until(offset_s, TICK_S)
    if calls_from(2 * REPLICAS):
        sys.exit(f"bench_reaction: the load was not steady: {calls_from(REPLICAS + 1)}")
    factors[name] = 2
    return time_until(lambda: calls_from(2 * REPLICAS))


class Service:
    """A fluid model of REPLICAS replicas. Calls that find no free worker wait inside of them."""

    CAPACITY = REPLICAS * WORKERS / CALL_S

    def __init__(self, name):
        self.name, self.waiting, self.in_flight = name, 0, []

    def report(self, connection, rate):
        """Reports the calls that end in one interval, and each second the mean in flight."""
        before, arrived = self.waiting, round(rate / REPORTS_PER_S)
        ended = min(before + arrived, round(self.CAPACITY / REPORTS_PER_S))
        self.waiting += arrived - ended
        waiting = (before + self.waiting) / 2
        # The calls that wait now have arrived while those that end now were waiting.
        outcome = {"ok": True, "duration_ms": 1000 * (CALL_S + waiting / rate), "count": ended}
        exchange(
            connection, "POST", "/v1/outcomes", {"outcomes": [{"target": self.name, **outcome}]}
        )
        self.in_flight.append(waiting + ended * REPORTS_PER_S * CALL_S)
        if len(self.in_flight) == REPORTS_PER_S:
            signal = {"source": "replicas", "in_flight": statistics.mean(self.in_flight)}
            # No new replica starts in this model, so the rule must not count on any.
            signal |= {"replicas": REPLICAS, "ready": REPLICAS}
            exchange(connection, "POST", "/v1/signals", {"target": self.name, **signal})
            self.in_flight.clear()


def push_load(connection, factors, services):
    """Reports one interval of every target's load."""
    for name, factor in factors.items():
        if name in services:
            services[name].report(connection, LOAD * factor)
        else:
            exchange(
                connection,
                "POST",
                "/v1/signals",
                {"target": name, "gauges": {"queue_depth": LOAD * factor}},
            )


def measure(fleet, phases):
    metrics, done = {"gauge": "queue_depth", "rate": "request_rate"}, threading.Event()
    factors = {f"{kind}-{i:02}": 1 for kind in metrics for i in range(phases)}
    fleet.regent_json(
        "apply",
        "-f",
        "-",
        "--create-region",
        stdin=json.dumps(
            {
                "circuits": {
                    f"eu/shop/circuit/pay-{i}": {"service": f"pay-{i}"} for i in range(phases)
                },
                "targets": {
                    f"eu/shop/deployment/{name}": {
                        "min": 1,
                        "max": 50,
                        "replicas": REPLICAS,
                        "actuator": {"agent": "n0"},
                        "metrics": [{"name": metrics[name[:-3]], "per_replica": PER_REPLICA}],
                    }
                    for name in factors
                },
            }
        ),
    )
    agents = [
        fleet.agent(
            f"n{i}",
            "eu",
            hook=(),
            *(
                (
                    "--scale-command",
                    "/bin/sh",
                    "-c",
                    'cat >>"$0"',
                    f"{fleet.home}/n0.hook-log",
                    "--observe-interval",
                    "10s",
                )
                if i == 0
                else ()
            ),
        )
        for i in range(AGENTS)
    ]
    time_until(lambda: all(agent.peek(f"pay-{phases - 1}").get("state") for agent in agents))
    services = {name: Service(name) for name in factors if name.startswith("rate")}
    repeat(
        agents[0], REPORTS_PER_S, done, lambda connection: push_load(connection, factors, services)
    )
    warm = time.monotonic() + WINDOW_S
    results = {"circuit": [measure_circuit(agents, f"pay-{i}", i / phases) for i in range(phases)]}
    time.sleep(max(warm - time.monotonic(), 0))
    with concurrent.futures.ThreadPoolExecutor(len(factors)) as pool:
        # The offsets are spread evenly over a tick, and over a second.
        futures = {
            kind: [
                pool.submit(
                    measure_target,
                    agents[0],
                    f"{kind}-{i:02}",
                    i * TICK_S // phases + i / phases,
                    factors,
                )
                for i in range(phases)
            ]
            for kind in metrics
        }
    done.set()
    return results | {kind: [f.result() for f in each] for kind, each in futures.items()}


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--build", required=True, help="directory with the programs")
    parser.add_argument("--phases", type=int, default=7)
    args = parser.parse_args()
    os.environ["builddir"] = args.build
    from harness.fleet import Fleet

    fleet = Fleet(3)
    try:
        for kind, seconds in measure(fleet.start(), args.phases).items():
            for name, pick in (("min", min), ("p50", statistics.median), ("max", max)):
                print(f"{kind}.{name} {pick(seconds):.2f}")
    finally:
        fleet.close()


if __name__ == "__main__":
    main()
