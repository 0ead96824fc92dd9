"""Autoscales stock servers with only the targets that `regent init` writes. Prints the arguments
of `row` in contrib/bench, and writes a timeline per case.

    load -> HAProxy -> replicas (stock_servers.py) <- regent-agent <- regentd
                           `-> Prometheus <------------------------------'

Each case is a server and a scenario, and all cases run at the same time. Every call of a case's
Poisson load goes both to the autoscaled pool and to a pool that keeps the initial size. The
properties are those of harm/properties.c, with these differences:

* Harm is always measured against the fixed size, which is stricter.
* A run is too short to show a trap, so its last minute must be served instead.
* No HPA runs. Its cost is computed from the offered load, without noise or delay.
* With so few cases, the limit on the 99th percentile of the cost applies to each one.

With --overstated, the servers are those of HIDING_SERVERS instead, and `concurrency` is four times
too high. Calls must then fail for a while, so only the outcome is judged, and no fixed pool runs.
"""
import argparse
import asyncio
import collections
import contextlib
import json
import math
import os
import random
import resource
import signal
import socket
import statistics
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))

import yaml
from harness import peers
from harness.fleet import OK, Fleet, free_port, run_regent, save_requests, wait_until, write
from harness.hpa_formula import STABILIZATION_S
from harness.open_loop import arrivals

GUNICORN = (
    "-m",
    "gunicorn",
    "--no-control-socket",
    "--bind=127.0.0.1:{port}",
    "stock_servers:wsgi",
)
SCRAPE_S = 15  # as in Debian's prometheus.yml
START_S = 10  # A new replica gets calls after this time.
WARM_S = 90  # The load runs for this long before `regent init`.
LINE_S = 15  # of a timeline
SERVED = 0.01  # The share of failed calls up to which the load is served.
HARM_TOTAL, HARM_MINUTE = 0.5, 5  # percentage points
RECOVERY_S = 300
# The costs are multiples of the HPA's, for one case and for the median of all.
COST_FLOOR, COST_GOAL = 3, 2
MEDIAN_COST_FLOOR, MEDIAN_COST_GOAL = 1.6, 1
HPA_TARGET = 0.7

# `rate` is the base load in calls/s. It keeps about one replica busy. `query` asks for a duration.
Server = collections.namedtuple(
    "Server",
    "argv workers call_s timeout_s rate scrape_host query",
    defaults=("127.0.0.1", "{s:.3f}"),
)
SERVERS = {
    "gunicorn": Server((*GUNICORN, "--workers=2"), 2, 0.25, 5, 7),
    "asyncio": Server(("stock_servers.py", "{port}", "3"), 3, 0.5, 5, 5),
    "slow": Server((*GUNICORN, "--threads=8"), 8, 8, 60, 1),
}
# These respond to scrapes at once, so that nothing at all shows their queue.
HIDING = {"workers": 4, "call_s": 0.8, "timeout_s": 5, "rate": 4.5, "scrape_host": "127.0.0.2"}
HIDING_GUNICORN = (*GUNICORN, "--config=python:stock_servers")
TOMCAT = (
    *("env", "SLOWDOWN=1", "THREADS=4", "WORKERS=4", "java", "-Xmx64m", "-XX:+UseSerialGC"),
    *("-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "TomcatApp"),
)
HIDING_SERVERS = {
    "sync": Server((*HIDING_GUNICORN, "--workers=4"), **HIDING),
    "gthread": Server((*HIDING_GUNICORN, "--threads=4"), **HIDING),
    "puma": Server(("puma", "-t4:4", "-btcp://127.0.0.1:{port}", "stock_servers.ru"), **HIDING),
    "tomcat": Server(TOMCAT, **HIDING, query="ms={ms}"),
}
# The initial size, the load before and after the event, the factor on a call's duration, and
# `concurrency` as a multiple of the workers.
Scenario = collections.namedtuple("Scenario", "replicas before after slower stated", defaults=(1,))
OVERSTATED = Scenario(6, 5, 5, 1, 4)  # The load keeps 4.5 replicas busy, and seems to need 2.
SCENARIOS = {
    "steady": Scenario(6, 1, 1, 1),
    "step": Scenario(2, 1, 5, 1),
    "release": Scenario(2, 1, 1, 3),
    "fall": Scenario(7, 5, 1, 1),
}

HAPROXY = """global
    nbthread 1
    maxconn 4000
    stats socket {home}/haproxy.sock level admin
defaults
    mode http
    balance roundrobin
    timeout connect 5s
    timeout client 2m
frontend metrics
    bind 127.0.0.1:{metrics_port}
    http-request use-service prometheus-exporter
"""

Call = collections.namedtuple("Call", "time ok latency_s")
Sample = collections.namedtuple("Sample", "time existing ready")
Replica = collections.namedtuple("Replica", "process since")


class Host:
    """The directory, the clock and the child processes of a run. Time 0 is the event."""

    def __init__(self, home):
        self.home, self.processes, self.event = home, [], math.inf

    def now(self):
        return time.monotonic() - self.event

    async def sleep_until(self, at):
        await asyncio.sleep(at - self.now())

    def spawn(self, name, *argv, **env):
        with open(os.path.join(self.home, name + ".log"), "ab") as log:
            self.processes.append(
                subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    cwd=HERE,
                    env=os.environ | {"PYTHONDONTWRITEBYTECODE": "1"} | env,
                    start_new_session=True,
                )
            )
        return self.processes[-1]

    def set_server(self, backend, port, state):
        with socket.socket(socket.AF_UNIX) as sock:
            sock.connect(os.path.join(self.home, "haproxy.sock"))
            sock.sendall(f"set server {backend}/{port} state {state}\n".encode())
            sock.recv(1000)

    def stop(self):
        for process in self.processes:
            kill_group(process)


def kill_group(process):
    """Ends a child and its workers."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def is_listening(port):
    with socket.socket() as sock:
        sock.settimeout(0.1)
        return sock.connect_ex(("127.0.0.1", port)) == 0


class Pool:
    """The replicas behind one frontend of HAProxy, and the calls that they got."""

    def __init__(self, host, name, server, size, ports):
        self.host, self.name, self.server, self.size = host, name, server, size
        self.port, self.ports = free_port(), [free_port() for _ in range(ports)]
        self.replicas, self.draining, self.ready = {}, {}, set()
        self.calls, self.samples = [], []

    def haproxy_config(self):
        return (
            f"listen {self.name}\n    bind 127.0.0.1:{self.port}\n"
            f"    timeout server {self.server.timeout_s}s\n"
            + "".join(f"    server {port} 127.0.0.1:{port} disabled\n" for port in self.ports)
        )

    def start_replica(self, port):
        folder = os.path.join(self.host.home, "samples", str(len(self.host.processes)))
        os.makedirs(folder)
        env = {"PROMETHEUS_MULTIPROC_DIR": folder} if "gunicorn" in self.server.argv else {}
        env |= {"PORT": str(port), "SCRAPE_HOST": self.server.scrape_host}
        argv = (word.format(port=port) for word in self.server.argv)
        process = self.host.spawn(self.name, *peers.python_command("gunicorn"), *argv, **env)
        self.replicas[port] = Replica(process, time.monotonic())

    def reconcile(self):
        """Moves toward `size` replicas. A removed one runs until its calls have timed out."""
        now = time.monotonic()
        while len(self.replicas) > self.size:
            port, replica = self.replicas.popitem()
            self.host.set_server(self.name, port, "maint")
            self.ready.discard(port)
            self.draining[port] = Replica(replica.process, now)
        for port, replica in list(self.draining.items()):
            if now > replica.since + self.server.timeout_s:
                kill_group(self.draining.pop(port).process)
        free = [port for port in self.ports if port not in self.replicas | self.draining]
        for port in free[: self.size - len(self.replicas)]:
            self.start_replica(port)
        for port, replica in self.replicas.items():
            assert replica.process.poll() is None, f"a replica of {self.name} exited"
            if port not in self.ready and now > replica.since + START_S and is_listening(port):
                self.host.set_server(self.name, port, "ready")
                self.ready.add(port)
        self.samples.append(Sample(self.host.now(), len(self.replicas), len(self.ready)))
        return len(self.ready) == self.size

    async def call(self, work_s):
        """Sends one call. HAProxy enforces the timeout."""
        begin = self.host.now()
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        query = self.server.query.format(s=work_s, ms=round(1000 * work_s))
        writer.write(f"GET /?{query} HTTP/1.0\r\n\r\n".encode())
        response = await reader.read()
        writer.close()
        self.calls.append(Call(begin, response[9:12] == b"200", self.host.now() - begin))

    def between(self, begin, end):
        return [call for call in self.calls if begin <= call.time < end]

    def failed(self, begin, end):
        """Returns the share of failures among the calls that started in an interval."""
        calls = self.between(begin, end)
        return sum(not call.ok for call in calls) / max(len(calls), 1)


class Case:
    """One server in one scenario."""

    def __init__(self, host, name, server, scenario):
        self.host, self.name, self.server, self.scenario = host, name, server, scenario
        size = self.scenario.replicas
        self.scaled = Pool(host, name, self.server, size, max(4 * size, 10) + 8)
        self.fixed = Pool(host, name + "-fixed", self.server, size, size)
        self.pools = [self.scaled, self.fixed]

    def load(self, at):
        """Returns the calls per second and their mean duration."""
        if at < 0:
            return self.server.rate * self.scenario.before, self.server.call_s
        return self.server.rate * self.scenario.after, self.server.call_s * self.scenario.slower

    async def send_load(self, seed, end):
        rng, now = random.Random(f"{seed} {self.name}"), self.host.now
        async with asyncio.TaskGroup() as calls:
            async for at in arrivals(rng, lambda at: self.load(at)[0], now(), end, now):
                work_s = self.load(at)[1] * rng.uniform(0.8, 1.2)
                for pool in self.pools:
                    calls.create_task(pool.call(work_s))

    def actuate(self):
        """Reads the file that the agent writes, and writes the one that it reads."""
        path = f"{self.host.home}/requested/{self.name}.json"
        with contextlib.suppress(FileNotFoundError), open(path, encoding="utf-8") as file:
            self.scaled.size = json.load(file)["desired"]
        is_ready = all([pool.reconcile() for pool in self.pools])
        os.replace(
            write(
                self.host.home,
                "observed/new",
                json.dumps(
                    {"replicas": len(self.scaled.replicas), "ready": len(self.scaled.ready)}
                ),
            ),
            f"{self.host.home}/observed/{self.name}",
        )
        return is_ready

    def timeline_line(self, explained):
        """Describes the latest calls that have all ended, and the policy's current view."""
        now, pool = self.host.now(), self.scaled
        interval = now - self.server.timeout_s - LINE_S, now - self.server.timeout_s
        given = (explained.get("now") or {}).get("input", {})
        metrics = " ".join(f"{name}={n:.4g}" for name, n in given.get("metrics", {}).items())
        slowest_s = max((call.latency_s for call in pool.between(*interval)), default=0)
        return (
            f"{now:4.0f} s {len(pool.ready):2}/{pool.size:<2} ready, "
            f"failed {pool.failed(*interval):4.0%} "
            f"(fixed {self.fixed.failed(*interval):4.0%}), "
            f"slowest {slowest_s:.1f} s | {metrics} | "
            f"{given.get('forecast', {}).get('summary', 'no forecast')} | "
            f"{' > '.join((explained.get('now') or {}).get('trace', []))}\n"
        )

    def overload_s(self, begin, end):
        """Returns the longest overload. One ends with a minute in which the load is served."""
        longest, start, last = 0, 0, -math.inf
        for at in range(begin, end, 10):
            if self.scaled.failed(at, at + 10) > 0 and self.scaled.failed(at, at + 60) > SERVED:
                start, last = at if at - last > 60 else start, at
                longest = max(longest, last + 10 - start)
        return longest

    def hpa_size(self, begin, at):
        """Returns the size of an HPA that took over at `begin`, with the `min` of `regent init`."""
        least = self.scenario.replicas if at < begin + STABILIZATION_S else 2
        return max(
            least,
            *(
                math.ceil(math.prod(self.load(t)) / self.server.workers / HPA_TARGET)
                for t in (at, at - STABILIZATION_S)
            ),
        )

    def print_rows(self, begin, end):
        """Prints the case's results. Returns its cost, or None if it did not serve the load."""

        def excess(*interval):
            return 100 * (self.scaled.failed(*interval) - self.fixed.failed(*interval))

        samples = [s for s in self.scaled.samples if begin <= s.time < end]
        hpa = sum(self.hpa_size(begin, s.time) for s in samples)
        cost = sum(s.existing for s in samples) / hpa
        is_served = self.scaled.failed(begin, end) <= SERVED
        recovery_s = RECOVERY_S + 2 * START_S + self.load(0)[1] + SCRAPE_S
        for name, value, rest in (
            ("failed", 100 * self.scaled.failed(begin, end), "%"),
            ("failed_fixed", 100 * self.fixed.failed(begin, end), "%"),
            ("harm", excess(begin, end), f"points <= {HARM_TOTAL}"),
            (
                "harm_minute",
                max(excess(at, at + 60) for at in range(begin, end, 60)),
                f"points <= {HARM_MINUTE}",
            ),
            ("overload", self.overload_s(begin, end), f"s <= {recovery_s:.0f}"),
            ("failed_at_end", 100 * self.scaled.failed(end - 60, end), f"% <= {100 * SERVED}"),
            ("slowest", max(call.latency_s for call in self.scaled.between(begin, end)), "s"),
            ("cost", cost, f"x_hpa <= {COST_FLOOR} {COST_GOAL}" if is_served else "x_hpa"),
            ("cost_fixed", self.scenario.replicas * len(samples) / hpa, "x_hpa"),
            ("peak", max(s.existing for s in samples), "replicas"),
            ("last", samples[-1].existing, "replicas"),
        ):
            print(f"{self.name}.{name} {round(value, 2):g} {rest}")
        return cost if is_served else None


class OverstatedCase(Case):
    """A server that hides its queue, and that Regent scales in until it is saturated."""

    SETTLED_S = 60 + 2 * SCRAPE_S  # The histogram's range then covers only one size.

    def __init__(self, host, name):
        super().__init__(host, name, HIDING_SERVERS[name], OVERSTATED)
        self.pools = [self.scaled]
        self.limit, self.saturated_loads = 0, []

    def timeline_line(self, explained):
        """Also records the measured limit, and the load of a replica while calls are lost."""
        given = (explained.get("now") or {}).get("input", {})
        self.limit = given.get("capacity", {}).get("measured_limit", 0)
        since = self.host.now() - self.SETTLED_S
        size, *other_sizes = {s.ready for s in self.scaled.samples if s.time >= since}
        if not other_sizes and size * self.server.workers < math.prod(self.load(0)):
            rate, time_ms = (given["metrics"][key] for key in ("request_rate", "mean_latency_ms"))
            self.saturated_loads.append(rate * time_ms / 1000 / size)
        return super().timeline_line(explained)

    def print_rows(self, begin, end):
        workers = self.server.workers
        for name, value, rest in (
            ("saturated_load.min", min(self.saturated_loads, default=0), "calls"),
            ("saturated_load.max", max(self.saturated_loads, default=0), "calls"),
            ("limit", self.limit, f"calls <= {workers * 1.1}"),
            ("overload", self.overload_s(begin, end), "s"),
            ("failed", 100 * self.scaled.failed(begin, end), "%"),
            ("failed_at_end", 100 * self.scaled.failed(end - 60, end), f"% <= {100 * SERVED}"),
            ("size_at_end", self.scaled.size, "replicas"),
        ):
            print(f"{self.name}.{name} {round(value, 3):g} {rest}")


def compile_tomcat(folder):
    os.environ["CLASSPATH"] = f"{folder}:{peers.peer('tomcat')}/*"
    source = f"{HERE}/../containers/apps/TomcatApp.java"
    subprocess.run(["javac", "-d", folder, source], check=True)


def start_services(host, cases, prometheus_port, scrapes_proxy):
    metrics_port = free_port()
    config = HAPROXY.format(home=host.home, metrics_port=metrics_port) + "".join(
        pool.haproxy_config() for case in cases for pool in case.pools
    )
    host.spawn("haproxy", "haproxy", "-db", "-f", write(host.home, "haproxy.cfg", config))
    jobs = {c.name: [f"{c.server.scrape_host}:{port}" for port in c.scaled.ports] for c in cases}
    if scrapes_proxy:
        jobs["haproxy"] = [f"127.0.0.1:{metrics_port}"]
    config = {
        "global": {"scrape_interval": f"{SCRAPE_S}s"},
        "scrape_configs": [
            {"job_name": job, "static_configs": [{"targets": addresses}]}
            for job, addresses in jobs.items()
        ],
    }
    host.spawn(
        "prometheus",
        "prometheus",
        "--config.file=" + write(host.home, "prometheus.yml", json.dumps(config)),
        f"--storage.tsdb.path={host.home}/prometheus",
        f"--web.listen-address=127.0.0.1:{prometheus_port}",
    )
    wait_until(
        lambda: is_listening(metrics_port) and is_listening(prometheus_port),
        60,
        "HAProxy and Prometheus listen",
    )
    wait_until(
        lambda: time.sleep(1) or all([case.actuate() for case in cases]),
        300,
        "the replicas are ready",
    )


def start_regent(fleet, url, cases, folder):
    """Applies the targets of `regent init`, with no change but the mode and `concurrency`."""
    result = run_regent("init", f"{fleet.home}/shop", "--prometheus", url)
    assert result.code == OK, result
    with open(f"{fleet.home}/shop/targets.yaml", encoding="utf-8") as file:
        manifest = yaml.safe_load(file)
    for case in cases:
        spec = manifest["targets"][f"local/shop/deployment/{case.name}"]
        spec.update(mode="enforce", concurrency=case.scenario.stated * case.server.workers)
    targets = write(folder, "targets.yaml", yaml.dump(manifest))
    fleet.start()
    fleet.agent(
        "node-1",
        "local",
        *save_requests(f"{fleet.home}/requested"),
        "--observe-command",
        "/bin/sh",
        "-c",
        'read -r line; line=${line#*/deployment/}; exec cat "$0/${line%%\\"*}"',
        f"{fleet.home}/observed",
        "--observe-interval",
        "5s",  # The default, which the test fixture changes.
        hook=(),
    )
    result = fleet.regent("apply", "-f", targets)
    assert result.code == OK, result


async def actuate(host, cases, end):
    while host.now() < end:
        for case in cases:
            case.actuate()
        await asyncio.sleep(1)


async def control(host, fleet, cases, options, url):
    await host.sleep_until(-options.lead)
    await asyncio.to_thread(start_regent, fleet, url, cases, options.timelines)
    for case in cases:
        write(options.timelines, case.name, "")
    for at in range(LINE_S - options.lead, options.duration, LINE_S):
        await host.sleep_until(at)
        for case in cases:
            result = await asyncio.to_thread(
                fleet.regent, "explain", "target", f"local/shop/deployment/{case.name}", "--json"
            )
            assert result.code != 66, f"regent init wrote no target for {case.name}"
            with open(os.path.join(options.timelines, case.name), "a", encoding="utf-8") as file:
                file.write(case.timeline_line(result.json() if result.code == OK else {}))


async def run(host, fleet, cases, options, url):
    host.event = time.monotonic() + WARM_S + options.lead
    await asyncio.gather(
        control(host, fleet, cases, options, url),
        actuate(host, cases, options.duration),
        *(case.send_load(options.seed, options.duration) for case in cases),
    )
    costs = [case.print_rows(-options.lead, options.duration) for case in cases]
    if options.overstated:
        return
    served = [cost for cost in costs if cost is not None]
    print(f"cost.excluded {len(costs) - len(served)} cases")
    if served:
        # The floor of the median does not hold for a selection of the cases.
        is_complete = len(costs) == len(SERVERS) * len(SCENARIOS)
        bounds = ("<=", MEDIAN_COST_FLOOR, MEDIAN_COST_GOAL) if is_complete else ()
        print(f"cost.median {statistics.median(served):.2f} x_hpa", *bounds)


def main():
    names = {f"{a}-{b}": (SERVERS[a], SCENARIOS[b]) for a in SERVERS for b in SCENARIOS}
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument(
        "--only",
        nargs="+",
        choices=names,
        default=names,
        metavar="CASE",
        help="run only these cases, such as gunicorn-step",
    )
    parser.add_argument("--overstated", action="store_true", help="run those cases instead")
    parser.add_argument("--lead", type=int, default=180, help="seconds before the event")
    parser.add_argument("--duration", type=int, default=660, help="seconds after the event")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the load")
    parser.add_argument(
        "--scrape-proxy", action="store_true", help="let Prometheus scrape HAProxy too"
    )
    parser.add_argument(
        "--timelines",
        default="stock-servers",
        metavar="DIR",
        help="the directory for the timelines",
    )
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    fleet = Fleet(1, "--prometheus-url", url)
    host = Host(fleet.home)
    try:
        if options.overstated:
            compile_tomcat(host.home)
            cases = [OverstatedCase(host, name) for name in HIDING_SERVERS]
        else:
            cases = [Case(host, name, *names[name]) for name in options.only]
        start_services(host, cases, port, options.scrape_proxy)
        asyncio.run(run(host, fleet, cases, options, url))
    finally:
        host.stop()
        fleet.close()


if __name__ == "__main__":
    main()
