"""Autoscales a real service through a load ramp, without any model. Prints `NAME VALUE` lines,
and a timeline on standard error.

    vegeta -> HAProxy -> replicas (live_replica.py) <- regent-agent <- regentd
                 `---------`-> Prometheus <-------------------------------'

The load is open-loop, so it does not slow down when the service does. It rises from 8 to 45
requests/s in 60 s, holds, and falls back to 8. The programs in $builddir run with their default
settings, and the target has only its bounds, its concurrency, its actuator and its queries.
"""
import argparse
import collections
import concurrent.futures
import csv
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))

from harness.fleet import OK, Fleet, free_port, wait_until, write

KEY = "eu/shop/deployment/web"
LOW, HIGH = 8, 45  # requests/s
LEAD_S, WARM_S, RAMP_S, HOLD_S = 30, 90, 60, 120
STEP_S = 2  # The ramp consists of steps of this length.
MIN, MAX = 1, 20
SMALL = 2  # The replicas that serve LOW at a utilization of at most 70%.
SETTLE_S = 30  # The pool must stay small for this long.
GIVE_UP_S = 600
TIMEOUT_S = 2  # A slower response is an error.
LINE_S = 10  # of the timeline

HAPROXY = """global
    nbthread 1
    maxconn 1000
    stats socket {socket}
defaults
    mode http
    timeout connect 2s
    timeout client 10s
    timeout server 10s
frontend web
    bind 127.0.0.1:{port}
    default_backend replicas
frontend metrics
    bind 127.0.0.1:{metrics_port}
    http-request use-service prometheus-exporter
backend replicas
    balance roundrobin
    option httpchk GET /health
    default-server check inter 1s rise 1 fall 1
"""
SCRAPE_S, RANGE = 5, "[20s]"  # A range of four scrapes, as Prometheus recommends.
REQUESTS = f'sum(rate(haproxy_frontend_http_requests_total{{proxy="web"}}{RANGE}))'
QUERIES = {
    "request_rate": REQUESTS,
    "error_rate": 'sum(rate(haproxy_frontend_http_responses_total{proxy="web",code="5xx"}'
    f"{RANGE})) / {REQUESTS}",
    "mean_latency_ms": f"1000 * sum(rate(http_request_duration_seconds_sum{RANGE})) / "
    f'sum(rate(http_request_duration_seconds_bucket{{le="+Inf"}}{RANGE}))',
    "p99_latency_ms": "1000 * histogram_quantile(0.99, sum by (le) "
    f"(rate(http_request_duration_seconds_bucket{RANGE})))",
}
CPU_QUERIES = {
    "none": {},
    "process": {"cpu_avg": f"avg(rate(process_cpu_seconds_total{RANGE}))"},
    "workers": {"cpu_avg": f"avg(rate(workers_busy_seconds_total{RANGE}))"},
}

Sample = collections.namedtuple("Sample", "time requested existing ready")
Request = collections.namedtuple("Request", "time ok latency_ms")


class Service:
    """HAProxy, Prometheus and the pool of replicas.

    The agent's scale command writes the file `requested`. A supervisor thread starts and stops
    replicas to match, and writes the file `observed`, which the observe command prints.
    """

    def __init__(self, home, prometheus_port):
        self.home, self.prometheus_port = home, prometheus_port
        self.port, self.ports = free_port(), [free_port() for _ in range(MAX)]
        self.socket = os.path.join(home, "haproxy.sock")
        self.requested = write(home, "requested", json.dumps({"desired": MIN}))
        self.observed = os.path.join(home, "observed")
        self.processes, self.replicas, self.draining, self.samples = [], {}, {}, []
        self.stopping = threading.Event()
        self.supervisor = threading.Thread(target=self.supervise)

    def spawn(self, name, *argv):
        with open(os.path.join(self.home, name + ".log"), "ab") as log:
            self.processes.append(
                subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            )
        return self.processes[-1]

    def start(self):
        metrics_port = free_port()
        config = HAPROXY.format(
            socket=self.socket, port=self.port, metrics_port=metrics_port
        ) + "".join(f"    server {port} 127.0.0.1:{port}\n" for port in self.ports)
        self.spawn("haproxy", "haproxy", "-db", "-f", write(self.home, "haproxy.cfg", config))
        config = {
            "global": {"scrape_interval": f"{SCRAPE_S}s"},
            "scrape_configs": [
                {
                    "job_name": "web",
                    "static_configs": [
                        {"targets": [f"127.0.0.1:{port}" for port in (metrics_port, *self.ports)]}
                    ],
                }
            ],
        }
        self.spawn(
            "prometheus",
            "prometheus",
            "--config.file=" + write(self.home, "prometheus.yml", json.dumps(config)),
            f"--storage.tsdb.path={self.home}/prometheus",
            f"--web.listen-address=127.0.0.1:{self.prometheus_port}",
        )
        wait_until(lambda: os.path.exists(self.socket), 30, "HAProxy starts")
        self.supervisor.start()
        time.sleep(2)  # HAProxy counts a server as up until its first health check.
        wait_until(lambda: self.samples and self.samples[-1].ready, 60, "a replica is ready")

    def stop(self):
        self.stopping.set()
        if self.supervisor.is_alive():
            self.supervisor.join()
        for process in self.processes:
            process.kill()
            process.wait()

    def count_ready(self):
        """Returns the number of replicas to which HAProxy sends requests."""
        with socket.socket(socket.AF_UNIX) as sock:
            sock.connect(self.socket)
            sock.sendall(b"show stat\n")
            with sock.makefile() as stats:
                up = {row["svname"] for row in csv.DictReader(stats) if row["status"] == "UP"}
        return sum(str(port) in up for port in self.replicas)

    def resize(self, requested):
        self.draining = {port: p for port, p in self.draining.items() if p.poll() is None}
        while len(self.replicas) > requested:
            port, process = self.replicas.popitem()
            process.terminate()
            self.draining[port] = process
        free = [port for port in self.ports if port not in self.replicas | self.draining]
        for port in free[: requested - len(self.replicas)]:
            self.replicas[port] = self.spawn(
                "replicas", sys.executable, os.path.join(HERE, "live_replica.py"), str(port)
            )

    def supervise(self):
        while not self.stopping.wait(0.5):
            with open(self.requested, encoding="utf-8") as file:
                requested = json.load(file)["desired"]
            self.resize(requested)
            sample = Sample(time.time(), requested, len(self.replicas), self.count_ready())
            self.samples.append(sample)
            os.replace(
                write(
                    self.home,
                    "observed.new",
                    json.dumps({"replicas": sample.existing, "ready": sample.ready}),
                ),
                self.observed,
            )

    def small_since(self):
        """Returns the time at which the pool was last larger than SMALL."""
        return max((s.time for s in self.samples if s.existing > SMALL), default=0)


class Load:
    """Sends requests with vegeta, which has one rate per process."""

    def __init__(self, service, vegeta):
        self.service, self.vegeta, self.attacks = service, vegeta, []
        self.targets = write(service.home, "targets", f"GET http://127.0.0.1:{service.port}/\n")

    def start(self, rate, seconds):
        output = os.path.join(self.service.home, f"attack-{len(self.attacks)}")
        self.attacks.append(
            (
                output,
                self.service.spawn(
                    "vegeta",
                    self.vegeta,
                    "attack",
                    f"-targets={self.targets}",
                    f"-output={output}",
                    f"-rate={round(rate * STEP_S)}/{STEP_S}s",
                    f"-duration={seconds}s",
                    f"-timeout={TIMEOUT_S}s",
                ),
            )
        )

    def play(self, steps):
        """Runs each (rate, seconds) of `steps` in turn."""
        end = time.monotonic()
        for rate, seconds in steps:
            self.start(rate, seconds)
            end += seconds
            time.sleep(max(end - time.monotonic(), 0))

    def finish(self):
        """Ends the last attack, and returns all requests."""
        self.attacks[-1][1].send_signal(signal.SIGINT)
        for _, process in self.attacks:
            assert process.wait(30) == 0, "vegeta failed"
        text = subprocess.run(
            [self.vegeta, "encode", "-to=csv", *dict(self.attacks)],
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        return [
            Request(int(row[0]) / 1e9, row[1] == "200", int(row[2]) / 1e6)
            for row in csv.reader(text.splitlines())
        ]


def start_regent(fleet, service, options):
    fleet.start()
    if options.bundle:
        result = fleet.regent("bundle", "push", options.bundle, "--region", "eu", "--create-region")
        assert result.code == OK, result
    fleet.agent(
        "node-1",
        "eu",
        "--scale-command",
        "/bin/sh",
        "-c",
        'cat >"$0.new" && mv "$0.new" "$0"',
        service.requested,
        "--observe-command",
        "/bin/cat",
        service.observed,
        "--observe-interval",
        "5s",  # The default, which the test fixture changes.
        hook=(),
    )
    fleet.regent_json(
        "target",
        "put",
        KEY,
        "-",
        stdin=json.dumps(
            {
                "min": MIN,
                "max": MAX,
                "concurrency": 2,  # WORKERS in live_replica.py
                "actuator": {"agent": "node-1"},
                "metrics": [
                    {"name": name, "query": query}
                    for name, query in (QUERIES | CPU_QUERIES[options.cpu]).items()
                ],
            }
        ),
    )


def watch_policy(fleet, stopping):
    """Returns (time, text) pairs that show the policy's metrics and the guards' trace."""
    seen = []
    while not stopping.wait(LINE_S):
        result = fleet.controllers[1].regent("explain", "target", KEY, "--json")
        now = (result.json().get("now") if result.code == OK else None) or {}
        given = now.get("input", {})
        metrics = (given.get("metrics") or {}) | {
            name: given.get("forecast", {}).get(name) for name in ("provisioned", "per_replica")
        }
        seen.append(
            (
                time.time(),
                " ".join(
                    f"{name}={value:.4g}"
                    for name, value in metrics.items()
                    if isinstance(value, (int, float))
                )
                + " | "
                + " > ".join(now.get("trace", [])),
            )
        )
    return seen


def print_timeline(fleet, ramp, samples, requests, policy):
    lines = ["   s  req/s errors p99 ms requested ready  the policy's metrics | guards"]
    for offset in range(-WARM_S, int(samples[-1].time - ramp) - LINE_S, LINE_S):
        end = ramp + offset + LINE_S
        sent = [r for r in requests if end - LINE_S <= r.time < end]
        latencies = sorted(r.latency_ms for r in sent if r.ok) or [0]
        sample = [s for s in samples if s.time < end][-1]
        lines.append(
            f"{offset + LINE_S:4} {len(sent) / LINE_S:6.1f} "
            f"{sum(not r.ok for r in sent):6} {latencies[len(latencies) * 99 // 100]:6.0f} "
            f"{sample.requested:9} {sample.ready:5}  "
            + next((text for at, text in reversed(policy) if at < end), "")
        )
    decisions = fleet.regent("decisions", "--limit", "1000", "--json").lines()
    lines += [
        f"{row['time'] / 1e9 - ramp:4.0f} {row['before']} to {row['desired']}: {row['reason']}"
        for row in sorted(decisions, key=lambda row: row["revision"])
        if row["before"] != row["desired"]
    ]
    print("\n".join(lines), file=sys.stderr)


def print_results(ramp, fall, service, requests):
    # The long quiet periods would dilute the errors, so they are reported separately.
    busy = [r for r in requests if ramp <= r.time < fall]
    offered = (LOW + HIGH) / 2 * RAMP_S + HIGH * HOLD_S
    assert len(busy) > 0.97 * offered, f"vegeta sent {len(busy)} of {offered:.0f} requests"
    print(f"requests {len(busy)}")
    print(f"errors {100 * sum(not r.ok for r in busy) / len(busy):.2f}")
    print(f"other_errors {sum(not r.ok for r in requests) - sum(not r.ok for r in busy)}")
    print(f"before {[s for s in service.samples if s.time < ramp][-1].existing}")
    print(f"peak {max(s.existing for s in service.samples)}")
    print(f"small_after {max(service.small_since() - fall, 0):.0f}")


def run(fleet, service, options):
    service.start()
    load = Load(service, options.vegeta)
    # Regent finds a service that is already running.
    load.start(LOW, LEAD_S + WARM_S)
    ramp = time.time() + LEAD_S + WARM_S
    time.sleep(LEAD_S)
    start_regent(fleet, service, options)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        policy = pool.submit(watch_policy, fleet, service.stopping)
        try:
            time.sleep(ramp - time.time())
            load.play(
                [
                    (LOW + (HIGH - LOW) * (s + STEP_S / 2) / RAMP_S, STEP_S)
                    for s in range(0, RAMP_S, STEP_S)
                ]
                + [(HIGH, HOLD_S)]
            )
            fall = time.time()
            load.start(LOW, GIVE_UP_S + SETTLE_S)
            while time.time() < min(max(service.small_since(), fall) + SETTLE_S, fall + GIVE_UP_S):
                time.sleep(1)
            requests = load.finish()
        finally:
            service.stopping.set()
    assert service.samples[-1].time > fall, "the supervisor failed"
    print_timeline(fleet, ramp, service.samples, requests, policy.result())
    print_results(ramp, fall, service, requests)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument("--vegeta", default=shutil.which("vegeta"), help="the load generator")
    parser.add_argument("--bundle", help="a bundle to use instead of the built-in policy")
    parser.add_argument(
        "--cpu",
        choices=CPU_QUERIES,
        default="none",
        help="also report as cpu_avg the CPU time of the process, which is "
        "nearly idle, or the workers' busy time, as if they computed",
    )
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    port = free_port()
    fleet = Fleet(1, "--prometheus-url", f"http://127.0.0.1:{port}")
    service = Service(fleet.home, port)
    try:
        run(fleet, service, options)
    finally:
        service.stop()
        fleet.close()


if __name__ == "__main__":
    main()
