"""Measures overloads behind real proxies, under Regent and under Knative's autoscaler (KPA).

    load -> HAProxy or Envoy -> gunicorn <- this script <- regent-agent <- regentd
                                                        <- the KPA

Three replicas with four workers each get 15 calls/s, which sleep for 0.5 s on average. Clients
leave after 5 s. A new replica joins 10 s after its order. Both scalers have default settings and
the true `concurrency`, read the proxy once a second, and get their calls at the same times.

A case is named PROXY.SCENARIO.SCALER, and the arguments select some of each part. The chosen cases
run at the same time, for four to six minutes. Two idle cores have room for the nine overloads of
one scaler. Standard output has the rows for contrib/bench, and standard error has each change of a
size. The script needs root, and runs the programs in $builddir.
"""

import argparse
import asyncio
import itertools
import json
import os
import pathlib
import random
import re
import signal
import statistics
import subprocess
import sys
import time
from typing import ClassVar

import bench_real_servers as real
import yaml
from harness import namespaces, peers
from harness.fleet import OK, Fleet, Process, free_port, http_get, run_regent, wait_until, write
from harness.open_loop import exchange, sleep_until

WORKERS, STARTUP_S, PATIENCE_S = 4, 10, 5
EVENT_S = 100 - real.LEAD_S  # By then, the scalers know the usual load.
SERVICE = {
    "instances": 3,
    "workers": WORKERS,
    "load": 15,
    "call_duration": "0.5s",
    "noise": 0,
    "startup": f"{STARTUP_S}s",
    "timeout": f"{PATIENCE_S}s",
    "max_queue_time": "600s",
    "target": {"min": 3, "max": 40, "concurrency": WORKERS},
}
# Each has the seconds that are measured from its event on, that event, and other keys.
SCENARIOS = {
    "step": (120, {"load": 3}, {}),
    "retries": (180, {"load": 4}, {"tries": 3}),
    "slower": (120, {"capacity": 1 / 3}, {}),
    "hung": (240, {"hangs": 1, "to": f"{EVENT_S + 60}s"}, {}),
    "bursts": (200, {}, {"load": 12}),
    "streams": (200, {}, {"load": 12}),
}
OVERLOADS = ("step", "retries", "slower")
HEALTHY = ("bursts", "streams")  # Both have bursts and reloads of the proxy, and need no step.
RELOADS_S, STREAMS_S, STREAMS = (50, 130), (20, 100), 40  # The times are since the event.
STREAM_REQUEST = "GET /stream?{} " + real.HEADERS.replace(
    "Host", "Accept: text/event-stream\r\nHost"
)
PLATFORM_HZ = 4
CPU_WEIGHT = 10  # Like `nice -n -10`, so that a busy machine does not delay the calls.


# Proxies


class HAProxy:
    """The configuration of `regent integrate haproxy` without its queue, and so without a back end
    of their own for the streams."""

    model: ClassVar = {"arrivals": 1, "round_robin": 1, "keeps_backlog": 1, "holds_abandoned": 1}
    in_flight = r'^haproxy_backend_current_sessions\{proxy="web"\} (\S+)'
    path, limit = "/metrics?scope=backend", ""

    def __init__(self, case):
        self.case, self.process, self.metrics_port = case, case.proxy, free_port()
        self.socket = f"{case.folder}/haproxy.sock"

    def generate(self, log_port):
        generated = run_regent(
            *("integrate", "haproxy", "--target", "web", "--replicas", self.socket),
            *("--listen", "%s:%d" % self.case.address(), "--agent", f"127.0.0.1:{log_port}"),
            *("--metrics", f"127.0.0.1:{self.metrics_port}"),
        )
        assert generated.code == OK, generated
        return generated.out.replace("target|web|", f"target|{self.case.name}|")

    def sources(self):
        """Returns the agent's sources, as the configuration's comment gives them."""
        lines = "".join(re.findall(r"^#   (.*\n)", self.generate(1), re.M))
        return yaml.safe_load(lines.replace('target: "web"', f"target: {self.case.name}"))[
            "sources"
        ]

    def edit(self, text):
        return re.sub(r" *use_backend .*\n", "", text)

    def start(self, log_port):
        self.text = self.edit(self.generate(log_port))
        self.process.argv = ["haproxy", "-W", "-db", "-n", "4000", "-f", self.write_config()]
        self.process.start()

    def write_config(self):
        def servers(limit):
            return "".join(
                f"    server s{port} 127.0.0.1:{port} {limit}"
                + ("\n" if port in self.case.members else " disabled\n")
                for port in self.case.ports
            )

        limits = iter([self.limit, ""])  # The second back end is that of the streams.
        text = re.sub(r" *server first .*\n", lambda _: servers(next(limits)), self.text)
        return write(self.case.folder, "haproxy.cfg", text)

    async def update(self, changed_ports):
        for port, backend in itertools.product(changed_ports, ("web", "web-regent-streams")):
            verb = "enable" if port in self.case.members else "disable"
            reader, writer = await asyncio.open_unix_connection(self.socket)
            writer.write(f"{verb} server {backend}/s{port}\n".encode())
            await reader.read()
            writer.close()

    def reload(self):
        self.write_config()
        self.process.process.send_signal(signal.SIGUSR2)


class HAProxyWithQueue(HAProxy):
    """That configuration as it is. A call waits for up to 2 s."""

    # The model limits the wait and the service by the same time, which the slowest call must fit.
    model: ClassVar = {"arrivals": 1, "cancels": 1, "timeout": "2.3s"}
    limit = f"maxconn {WORKERS}"

    def edit(self, text):
        return text


class HAProxyWithLeastconn(HAProxy):
    model = HAProxy.model | {"round_robin": 0}

    def edit(self, text):
        return re.sub(r"balance \w+", "balance leastconn", super().edit(text))


def envoy_address(port):
    return {"socket_address": {"address": "127.0.0.1", "port_value": port}}


class Envoy:
    """An Envoy with default settings, which knows nothing of Regent."""

    model: ClassVar = {"arrivals": 1, "round_robin": 1, "keeps_backlog": 1}
    in_flight = r"^envoy_cluster_upstream_rq_(?:pending_)?active\{.*\} (\S+)"
    path = "/stats/prometheus?usedonly&filter=cluster.web"
    types = "type.googleapis.com/envoy."

    def __init__(self, case):
        self.case, self.metrics_port, self.epochs = case, free_port(), itertools.count()

    def sources(self):
        rule = {"match": "envoy_cluster_upstream_rq_time", "tags": {"envoy_cluster_name": "web"}}
        scrape = {
            "url": f"http://127.0.0.1:{self.metrics_port}{self.path}",
            "interval": "1s",
            "rules": [rule | {"target": self.case.name, "signal": "calls"}],
        }
        return {"scrape": [scrape]}

    def start(self, _log_port):
        routes = [
            {"match": {"prefix": "/stream"}, "route": {"cluster": "web", "timeout": "0s"}},
            {"match": {"prefix": "/"}, "route": {"cluster": "web"}},
        ]
        filters = self.types + "extensions.filters."
        router = {"name": "router", "typed_config": {"@type": filters + "http.router.v3.Router"}}
        manager = {
            "@type": filters + "network.http_connection_manager.v3.HttpConnectionManager",
            "stat_prefix": "ingress",
            "route_config": {
                "virtual_hosts": [{"name": "all", "domains": ["*"], "routes": routes}]
            },
            "http_filters": [router],
        }
        listener = {
            "address": envoy_address(self.case.address()[1]),
            "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}],
        }
        source = {"eds_config": {"path_config_source": {"path": self.write_endpoints()}}}
        cluster = {"name": "web", "type": "EDS", "eds_cluster_config": source}
        config = {
            "node": {"id": "envoy", "cluster": "web"},
            "admin": {"address": envoy_address(self.metrics_port)},
            "static_resources": {"listeners": [listener], "clusters": [cluster]},
        }
        self.config = write(self.case.folder, "envoy.json", json.dumps(config))
        self.reload()

    def write_endpoints(self):
        endpoints = [{"endpoint": {"address": envoy_address(port)}} for port in self.case.members]
        assignment = {
            "@type": self.types + "config.endpoint.v3.ClusterLoadAssignment",
            "cluster_name": "web",
            "endpoints": [{"lb_endpoints": endpoints}],
        }
        return self.case.replace("endpoints.json", json.dumps({"resources": [assignment]}))

    async def update(self, _changed_ports):
        self.write_endpoints()

    def reload(self):
        """Starts a process, which takes over from an earlier one by a hot restart."""
        argv = [peers.peer("envoy"), "-c", self.config, "--concurrency", "1", "-l", "warn"]
        argv += ["--base-id", str(self.metrics_port), "--restart-epoch", str(next(self.epochs))]
        argv += ["--drain-time-s", "50", "--parent-shutdown-time-s", "60"]
        Process("envoy", argv, self.case.folder / "envoy.log").start()


PROXIES = {
    "queue": HAProxyWithQueue,
    "haproxy": HAProxy,
    "envoy": Envoy,
    "leastconn": HAProxyWithLeastconn,
}


# Services


class Overloaded(real.Pool):
    """A service whose replicas this script provides, so that both scalers get the same platform.
    A subclass has launch_scaler(), which returns the port for HAProxy's log, and decide(tick)."""

    def __init__(self, fleet, parts, seed):
        self.parts, self.kind = parts, parts[1]
        span_s, event, keys = SCENARIOS[self.kind]
        events = [{"from": f"{EVENT_S}s"} | event] if event else []
        scenario = SERVICE | keys | {"duration": f"{EVENT_S + span_s}s", "events": events}
        super().__init__(fleet, "-".join(parts), scenario, [])
        self.seed, self.patience_s, self.late_s = f"{self.kind} {seed}", PATIENCE_S, 0
        self.balancer = PROXIES[parts[0]](self)
        self.members = list(self.ports[: self.size])
        self.ordered_at, self.n_launched = dict.fromkeys(self.members, 0), 0
        self.orders, self.failures_s = [], []

    def since_event_s(self):
        return time.time() - self.start - EVENT_S

    def replace(self, name, text):
        """Writes a file atomically, and returns its path."""
        return str(pathlib.Path(write(self.folder, "new", text)).rename(self.folder / name))

    def launch(self):
        threads = WORKERS + (STREAMS if self.kind == "streams" else 0)
        environment = {"PYTHONPATH": peers.peer("gunicorn"), "FOLDER": str(self.folder)}
        environment |= {"WORKERS": str(WORKERS), "CPU_SHARE": "0", "CORES": "1"}
        # Calls would fail whenever gunicorn closes an idle connection that Envoy reuses.
        flags = "--no-control-socket --keep-alive=0 --log-level=error streaming_replica:wsgi"
        self.launcher = subprocess.Popen(
            [sys.executable, "launcher.py", f"--threads={threads}", *flags.split()],
            cwd=real.FILES,
            env=os.environ | environment,
            stdin=subprocess.PIPE,
            text=True,
        )
        self.launch_replicas(self.size)
        self.replace("ready", f"{self.size}\n")
        self.balancer.start(self.launch_scaler())

    def launch_replicas(self, n):
        """A removed replica goes on running without calls, and may be added again."""
        for port in self.ports[self.n_launched : n]:
            print(port, file=self.launcher.stdin, flush=True)
        self.n_launched = max(self.n_launched, n)

    def is_ready(self, port):
        is_due = time.time() >= self.ordered_at[port] + STARTUP_S
        return is_due and (self.folder / f"{port}.pid").exists()

    def wait_ready(self):
        wait_until(lambda: all(map(self.is_ready, self.members)), 120, "the first replicas")
        wait_until(lambda: http_get(self.proxy.http, "/?0")[0] == 200, 120, "the proxy")

    async def resize(self, size):
        if size != len(self.ordered_at):
            self.orders.append((self.since_event_s(), size))
        self.launch_replicas(size)
        self.ordered_at = {
            port: self.ordered_at.get(port, time.time()) for port in self.ports[:size]
        }
        ready = [port for port in self.ordered_at if port in self.members or self.is_ready(port)]
        if changed := set(ready) ^ set(self.members):
            self.members = ready
            await self.balancer.update(changed)
            self.replace("ready", f"{len(ready)}\n")

    async def watch_policy(self):
        for tick in range(-real.LEAD_S * PLATFORM_HZ, self.length_s * PLATFORM_HZ):
            await sleep_until(self.start + tick / PLATFORM_HZ)
            await self.resize(await self.decide(tick))

    def follow(self, at_s):
        if any("hangs" in event for event in self.events(at_s)):
            (self.folder / "hung").touch()
        else:
            (self.folder / "hung").unlink(missing_ok=True)
        if self.kind in HEALTHY and at_s - EVENT_S in RELOADS_S:
            self.balancer.reload()
        return len(self.ordered_at)

    def streams(self, at_s):
        """A healthy service also gets a burst about every 15 s."""
        rng = random.Random(f"{self.seed} burst {at_s // 15}")
        extras = []
        if self.kind in HEALTHY and at_s % 15 == rng.randrange(9):
            extras.append(self.send_together(rng.randint(10, 25), 0.3, lambda: self.call(0.5)))
        if self.kind == "streams" and at_s - EVENT_S in STREAMS_S:
            extras.append(self.send_together(STREAMS, 2, self.open_stream))
        self.extras += map(asyncio.ensure_future, extras)
        return super().streams(at_s)

    async def send_together(self, n, within_s, send):
        async with asyncio.TaskGroup() as tasks:
            for _ in range(n):
                tasks.create_task(send())
                await asyncio.sleep(within_s / n)

    async def open_stream(self):
        await exchange(self.address(), STREAM_REQUEST.format(self.rng.randint(45, 70)).encode())

    async def call(self, work_s):
        begin_s = self.since_event_s()
        for _ in range(self.scenario.get("tries", 1)):
            if await self.attempt(work_s):
                return
        self.failures_s.append(begin_s)

    def check_delay(self, late_s):
        """A short stall fails only its own row. A load that stays behind ends the run."""
        assert late_s < PATIENCE_S, "the machine is too busy"
        self.late_s = max(self.late_s, late_s)

    async def play(self, start):
        self.extras = []
        await super().play(start)
        await asyncio.gather(*self.extras)

    def measure(self):
        """Returns the figures from the event on, with their units."""
        sizes = self.sizes[real.LEAD_S + EVENT_S - 1 :]
        changes = itertools.pairwise([(None, self.size), *self.orders])
        steps_s = [at_s for (_, before), (at_s, after) in changes if after > before and at_s >= 0]
        figures = {
            "failed": (sum(at_s >= 0 for at_s in self.failures_s), "calls"),
            "replica_s": (sum(sizes[1:]), "s"),
            "peak": (max(sizes), "replicas"),
            "steps": (len(steps_s), "steps"),
            "size_before": (sizes[0], "replicas"),
            "last_size": (sizes[-1], "replicas"),
        }
        return figures | ({"first_step": (round(steps_s[0], 1), "s")} if steps_s else {})

    def log_changes(self):
        orders = ", ".join(f"{size} at {at_s:.0f} s" for at_s, size in self.orders)
        print(f"{self.name}: {orders or 'no change'}", file=sys.stderr)


class UnderRegent(Overloaded):
    SCALE = """sed 's/.*"desired":\\([0-9]*\\).*/\\1/' >"$0/order" && mv "$0/order" "$0/desired" """
    OBSERVE = """read n <"$0/desired"; read k <"$0/ready"
        printf '{"requested": %d, "replicas": %d, "ready": %d}' $n $n $((k < n ? k : n))"""

    def launch_scaler(self):
        self.replace("desired", f"{self.size}\n")
        hooks = ["--scale-command", "/bin/sh", "-c", self.SCALE, str(self.folder)]
        hooks += ["--observe-command", "/bin/sh", "-c", self.OBSERVE, str(self.folder)]
        agent = self.start_agent(self.name, {"sources": self.balancer.sources()}, hooks)
        self.put_target()
        return agent.http

    def wait_ready(self):
        super().wait_ready()
        real.wait_ready(self.fleet, self)

    async def decide(self, _tick):
        return int((self.folder / "desired").read_text())

    def log_changes(self):
        for d in self.decisions():
            at_s = d["at_s"] - EVENT_S
            print(f"{self.name} {at_s:.0f} s: {d['after']}, {d['reason']}", file=sys.stderr)

    def simulate(self):
        """Returns the mean figures of the simulator for this case."""
        scenario = self.scenario | self.balancer.model | {"from": f"{EVENT_S}s"}
        results = real.simulate(scenario, real.write_policy(real.MODEL_START))
        load = scenario["load"] * scenario["events"][0].get("load", 1)
        calls = load * (self.length_s - EVENT_S)
        peaks = [max([self.size] + [d["after"] for d in r["decisions"]]) for r in results]
        return {
            "model_failed": (
                round(calls * statistics.mean(1 - r["good"] for r in results)),
                "calls",
            ),
            "model_peak": (round(statistics.mean(peaks)), "replicas"),
        }


class UnderKPA(Overloaded):
    """Knative's own code (contrib/peers kpa) decides, on the proxy's calls in flight."""

    def launch_scaler(self):
        self.kpa = subprocess.Popen(
            [peers.peer("kpa"), str(0.7 * WORKERS), str(self.size)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        return free_port()

    async def decide(self, tick):
        if tick % PLATFORM_HZ != 0:
            return len(self.ordered_at)
        request = f"GET {self.balancer.path} {real.HEADERS}".encode()
        response = await exchange(("127.0.0.1", self.balancer.metrics_port), request, 1)
        values = re.findall(self.balancer.in_flight, unchunk(response), re.M)
        in_flight = sum(map(float, values)) if values else -1
        print(in_flight, len(self.members), file=self.kpa.stdin, flush=True)
        bounds = self.scenario["target"]
        return min(max(int(self.kpa.stdout.readline()), bounds["min"]), bounds["max"])


def unchunk(response):
    """Returns the text of a scrape. Its own lines end without a carriage return."""
    return re.sub(r"\r\n[0-9a-fA-F]+\r\n", "", response.decode().partition("\r\n\r\n")[2])


SCALERS = {"regent": UnderRegent, "kpa": UnderKPA}


# The run


def select(words):
    """Returns the parts of each case. Without a word for one part, all its defaults are chosen."""
    defaults = [name for name in PROXIES if name != "leastconn"], SCENARIOS, SCALERS
    return itertools.product(
        *(
            [name for name in names if name in words] or default
            for names, default in zip((PROXIES, SCENARIOS, SCALERS), defaults)
        )
    )


def report(cases, with_model):
    figures = {case.parts: case.measure() for case in cases}
    for case in cases:
        case.log_changes()
        if with_model and isinstance(case, UnderRegent) and case.kind not in HEALTHY:
            figures[case.parts] |= case.simulate()
        for name, (value, unit) in figures[case.parts].items():
            print(".".join((*case.parts, name)), value, unit)
    for proxy, scaler in itertools.product(PROXIES, SCALERS):
        overloads = [figures.get((proxy, kind, scaler)) for kind in OVERLOADS]
        for name in ("failed", "replica_s") if all(overloads) else ():
            total = sum(each[name][0] for each in overloads)
            print(f"{proxy}.overloads.{scaler}.{name} {total} {overloads[0][name][1]}")
    late_s = max(case.late_s for case in cases)
    print(f"longest_delay_of_load {late_s:.1f} s <= {real.LATE_MAX_S}")


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument("parts", nargs="*", choices=[*PROXIES, *SCENARIOS, *SCALERS])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--model", action="store_true", help="also print the simulator's figures")
    options = parser.parse_args()
    namespaces.enter(CPU_WEIGHT)  # Every process ends with the script.
    namespaces.mount_tmpfs("/dev/shm")  # Envoy leaves its memory for hot restarts there.
    fleet = Fleet(1).start()
    cases = [SCALERS[parts[2]](fleet, parts, options.seed) for parts in select(options.parts)]
    for case in cases:
        case.launch()
    for case in cases:
        case.wait_ready()
    os.nice(-15)  # The load must be on time. The launchers have started, and do not inherit this.
    try:
        asyncio.run(real.play(cases, time.time() + real.LEAD_S + 1))
    finally:
        fleet.assert_no_crash()
    os.nice(15)
    report(cases, options.model)
    print(f"The run took {namespaces.cpu_time_s():.0f} s of CPU time", file=sys.stderr)


if __name__ == "__main__":
    main()
