"""Plays each dimension of the worker model on real software, and prints the model's figures beside
the real ones. The model's are the mean, the lowest and the highest of several seeds.

    load -> HAProxy -> gunicorn <- a pool of regent-agent <- regentd -> Prometheus
    load -> pods on a real kubelet <- Kubernetes <- regent-agent <- regentd
    load -> a new JVM

The cases are the scenarios of real_servers/cases.yaml, and `warm-up`. Those of one batch run at the
same time; all together would overload two cores. The script stands in for metrics-server: every
15 s, it turns the kubelet's counters into rates. It needs root, and runs the programs in $builddir.
"""
import argparse
import asyncio
import functools
import itertools
import json
import math
import os
import pathlib
import random
import re
import ssl
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

HERE = pathlib.Path(__file__).resolve().parent
FILES = HERE / "real_servers"
sys.path.insert(0, str(HERE.parent / "containers"))

import pods
import yaml
from compose import APP_PORT, PROJECT
from harness import fake_node, namespaces, peers
from harness.docker_engine import DockerEngine
from harness.fleet import OK, Fleet, Process, free_port, program, run_regent, wait_until, write
from harness.kubelet import NODE_ADDRESS, KubeletCluster
from harness.open_loop import arrivals, exchange, sleep_until

CPU_WEIGHT = 3  # Like `nice -n -5`, so that a busy machine does not delay the calls.
SEEDS = range(1, 6)
MODEL_START = 1700000040  # The epoch time of the model's second 0, which begins a minute.
LEAD_S = 20  # The real load begins earlier, because the model's service has been running.
TICK_LATE_S = 3  # By then, the controller has the metrics of a tick.
LATE_MAX_S = 1  # A load that is sent later than this is no longer that of the scenario.
REPLICAS_MAX = 6
# A call uses this share of a core, so that sleeping calls can fill a replica's CPU request.
POOL_CPU_SHARE, POD_CPU_SHARE = 0.01, 0.1
POOL_PORTS = itertools.count(2000, 300)  # A pool uses up to 256. The network is private.

MALFORMED = b"GET / HTTP/1.1\r\nno colon\r\n\r\n"
HEADERS = "HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n"  # Envoy refuses HTTP/1.0.
UPLOAD = b"POST /?0 HTTP/1.1\r\nHost: shop\r\nContent-Length: 100\r\n\r\n"
ABANDON_S = 0.2  # The client of that upload leaves after this time, and never sends the body.

# Each takes a result in the format of `regent policy simulate --json`.
FIGURES = {
    "failed": lambda result: 100 * (1 - result["good"]),
    "p50_ms": lambda result: result["p50_latency_ms"],
    "p99_ms": lambda result: result["p99_latency_ms"],
    "replica_s": lambda result: 3600 * result["replica_hours"],
    "first_change_s": lambda result: next((d["at_s"] for d in result["decisions"]), math.nan),
    "last_size": lambda result: next((d["after"] for d in result["decisions"][::-1]), math.nan),
}


def seconds(keys, name, default=0):
    return float(keys[name].removesuffix("s")) if name in keys else default


def print_figure(name, real, modeled):
    numbers = real, statistics.mean(modeled), min(modeled), max(modeled)
    print(f"{name:48}", *(f"{number:9.4g}" for number in numbers), flush=True)


# -- The policy and the model --------------------------------------------------


def write_policy(start):
    """Returns a new folder with the policy for a run that starts at that epoch time."""
    folder = tempfile.mkdtemp()
    literals = re.search(
        r"step_rule_source\[\] =(.*?);\n", (HERE / "dimensions.c").read_text(), re.S
    )
    write(folder, "steps.rego", "".join(map(json.loads, literals[1].strip().splitlines())))
    elapsed = f"elapsed_s := (time.parse_rfc3339_ns(input.time) / 1e9) - {start}\n"
    write(folder, "sizes.rego", (FILES / "sizes.rego").read_text() + elapsed)
    return folder


def simulate(scenario, policy):
    """Returns the model's result for each seed."""
    scenarios = {"scenarios": {"case": {"from": "0s", "to": scenario["duration"]} | scenario}}
    path = write(tempfile.mkdtemp(), "case.yaml", json.dumps(scenarios))
    runs = [run_regent("policy", "simulate", path, policy, f"--seed={n}", "--json") for n in SEEDS]
    assert runs[0].code == OK, runs[0]
    return [run.json()["policies"][0] for run in runs]


def probe(scenario, figure):
    """Returns a field of the policy's input in the model for each seed, or NaN if it is absent.

    The simulator prints only decisions, so a rule causes one whose reason has the value.
    """
    field, at_s = figure.split("@")
    policy = write_policy(MODEL_START)
    value = f'object.get(input, {json.dumps(field.split("."))}, "nan")'
    rule = f'at_least[sprintf("probe %v;", [{value}])] := 1000 if data.scaling.elapsed_s >= {at_s}'
    write(policy, "probe.rego", f"package rules.probe\n{rule}\n")
    with_room = scenario | {"target": scenario["target"] | {"max": 1000}}
    return [
        float(re.search("probe (.*?);", json.dumps(result["decisions"]))[1])
        for result in simulate(with_room, policy)
    ]


# -- Real services -------------------------------------------------------------


class Service:
    """A scenario's load and target. A subclass has the replicas, and these methods:

    launch() starts them, address() returns where the next call goes, and follow(at_s) applies the
    events of a second and returns the number of replicas that exist.
    """

    def __init__(self, fleet, name, scenario, figures):
        self.fleet, self.name, self.scenario, self.figures = fleet, name, scenario, figures
        self.controller, self.key = fleet.any(), f"local/{PROJECT}/deployment/{name}"
        self.seed, self.rng, self.start = name, random.Random(name), math.inf
        self.patience_s = 3 * seconds(scenario, "timeout")
        self.length_s, self.size = int(seconds(scenario, "duration")), scenario["instances"]
        self.successes, self.latencies_s, self.sizes, self.inputs = [], [], [], {}

    def now(self):
        return time.time() - self.start

    def put_target(self, **changes):
        spec = self.scenario["target"] | {"actuator": {"agent": self.agent}} | changes
        self.controller.regent_json("target", "put", self.key, "-", stdin=json.dumps(spec))

    def read_input(self):
        explained = self.controller.regent_json("explain", "target", self.key)
        return (explained.get("now") or {}).get("input", {})

    def events(self, at_s):
        return [
            event
            for event in self.scenario["events"]
            if seconds(event, "from", -math.inf) <= at_s < seconds(event, "to", math.inf)
        ]

    async def attempt(self, work_s):
        request = f"GET /?{work_s * self.rng.uniform(0.5, 1.5):.4f} {HEADERS}".encode()
        begin = time.time()
        response = await exchange(self.address(), request, self.patience_s)
        if begin >= self.start:
            self.latencies_s.append(time.time() - begin)
        return response[9:12] == b"200"

    async def abandon(self, patience_s):
        await exchange(self.address(), UPLOAD, patience_s)

    async def call(self, work_s):
        """Makes a call, and retries it at once. As in the model, it counts when it ends."""
        for _ in range(self.scenario.get("tries", 1)):
            if is_good := await self.attempt(work_s):
                break
        if 0 <= time.time() - self.start < self.length_s:
            self.successes.append(is_good)

    def streams(self, at_s):
        """Returns the rate of each kind of request in a second, with a function that sends one."""
        routes = [(self.scenario["load"], seconds(self.scenario, "call_duration"))]
        floods = []
        for event in self.events(at_s):
            ramp_s, own_s = seconds(event, "ramp"), seconds(event, "call_duration")
            progress = min((at_s - seconds(event, "from")) / ramp_s, 1) if ramp_s else 1
            growth = (event.get("load", 1) - 1) * progress
            routes += [(rate * growth, own_s or work_s) for rate, work_s in routes]
            routes = [(rate, work_s / event.get("capacity", 1)) for rate, work_s in routes]
            patience_s = seconds(event, "leaves_after", ABANDON_S)
            senders = {
                "cheap_requests": functools.partial(self.attempt, own_s),
                "refused_requests": lambda: exchange(self.address(), MALFORMED),
                "abandoned_requests": functools.partial(self.abandon, patience_s),
            }
            floods += [(event[key], send) for key, send in senders.items() if key in event]
        return floods + [(rate, functools.partial(self.call, work_s)) for rate, work_s in routes]

    async def send_for_a_second(self, tasks, at_s, index, rate, send):
        """Services with the same seed get their calls at the same times."""
        rng = random.Random(f"{self.seed} {at_s} {index}")
        async for _ in arrivals(rng, lambda _: rate, at_s, at_s + 1, self.now):
            tasks.create_task(send())

    def check_delay(self, late_s):
        assert late_s < LATE_MAX_S, "the machine is too busy"

    async def send_load(self):
        async with asyncio.TaskGroup() as tasks:
            for at_s in range(-LEAD_S, self.length_s):
                await sleep_until(self.start + at_s)
                self.check_delay(time.time() - self.start - at_s)
                for index, stream in enumerate(self.streams(at_s)):
                    tasks.create_task(self.send_for_a_second(tasks, at_s, index, *stream))

    async def watch_replicas(self):
        for at_s in range(-LEAD_S, self.length_s):
            await sleep_until(self.start + at_s)
            self.sizes.append(await asyncio.to_thread(self.follow, at_s))

    async def watch_policy(self):
        await sleep_until(self.start)
        await asyncio.to_thread(self.put_target)
        for at_s in sorted({int(name.split("@")[1]) for name in self.figures if "@" in name}):
            await sleep_until(self.start + at_s + TICK_LATE_S)
            self.inputs[at_s] = await asyncio.to_thread(self.read_input)

    async def play(self, start):
        self.start = start
        await asyncio.gather(self.send_load(), self.watch_replicas(), self.watch_policy())

    def decisions(self):
        """Returns the changes of the size, in their order."""
        decisions = [
            {"at_s": at_s, "after": decision["desired"], "reason": decision["reason"]}
            for decision in self.controller.regent(
                "decisions", "--target", self.key, "--json"
            ).lines()
            if decision["desired"] != decision["before"]
            and 0 < (at_s := decision["time"] / 1e9 - self.start) < self.length_s
        ]
        return sorted(decisions, key=lambda decision: decision["at_s"])

    def result(self):
        """Returns what happened, in the format of `regent policy simulate --json`."""
        percentiles_s = statistics.quantiles(self.latencies_s, n=100)
        return {
            "good": statistics.mean(self.successes),
            "p50_latency_ms": 1000 * percentiles_s[49],
            "p99_latency_ms": 1000 * percentiles_s[98],
            "replica_hours": sum(self.sizes[LEAD_S:]) / 3600,
            "decisions": self.decisions(),
        }

    def compare(self):
        real, modeled = self.result(), simulate(self.scenario, write_policy(MODEL_START))
        for figure in self.figures:
            name = f"{self.name}.{figure}"
            if figure in FIGURES:
                print_figure(name, FIGURES[figure](real), list(map(FIGURES[figure], modeled)))
                continue
            field, at_s = figure.split("@")
            value = self.inputs[int(at_s)]
            for key in field.split("."):
                value = value.get(key, {})
            print_figure(name, math.nan if value == {} else value, probe(self.scenario, figure))


class Pool(Service):
    """gunicorn in a pool of its own agent, behind the HAProxy of `regent integrate`."""

    application = "replica:wsgi"

    def __init__(self, *args):
        super().__init__(*args)
        self.agent, self.folder = self.name, pathlib.Path(tempfile.mkdtemp())
        self.proxy = Process("haproxy", [], self.folder / "haproxy.log")
        self.ports = range(first := next(POOL_PORTS), first + self.scenario["target"]["max"])
        self.cores = self.scenario["workers"] * POOL_CPU_SHARE

    def observe_interval(self):
        """Each observation starts Python, so a fixed size is observed less often than by default."""
        return "15s" if self.scenario["target"].get("labels") == {"scaling": "fixed"} else "5s"

    def start_agent(self, name, config, hook=()):
        path = write(self.folder, f"{name}.yaml", json.dumps(config))
        flags = "--config", path, "--observe-interval", self.observe_interval()
        return self.fleet.agent(name, "local", *flags, *hook, hook=())

    def slow_hook(self, pool):
        """Returns the flags for a scale command that runs the pool after `actuation_delay`."""
        limits = {"ready_timeout": 60, "drain_timeout": 30, "stop_timeout": 90, "max": REPLICAS_MAX}
        state = {"directory": f"{self.folder}/state", "end_port": self.ports.stop}
        config, hook = json.dumps(pool | limits | state), program("pool-hook")
        # The agent tells only its own pools the concurrency, which HAProxy's queue needs. A run of
        # the hook adds the replicas that are ready within a second, so a busy machine needs three.
        script = f"""request=$(sed 's/{{/{{"concurrency": {self.scenario["workers"]}, /')
            sleep {seconds(self.scenario, "actuation_delay")}
            for run in 1 2 3; do echo "$request" | "$0" scale "$1"; done"""
        return (
            *("--scale-command", "/bin/sh", "-c", script, hook, config),
            *("--observe-command", hook, "observe", config),
        )

    def pool(self):
        """Returns the pool's keys, apart from those of its proxy."""
        return {
            "target": self.name,
            "port": self.ports[0],
            "command": (
                f"env FOLDER={self.folder} PORT={{port}} CORES={self.cores} "
                f"CPU_SHARE={POOL_CPU_SHARE * self.scenario.get('cpu', 0)} "
                f"PYTHONPATH={peers.peer('gunicorn')} {sys.executable} -m gunicorn "
                f"--no-control-socket --chdir={FILES} --bind=127.0.0.1:{{port}} "
                f"--threads={self.scenario['workers']} {self.application}"
            ).split(),
        }

    def launch(self):
        metrics, socket = f"127.0.0.1:{free_port()}", f"{self.folder}/haproxy.sock"
        pool = self.pool() | {"haproxy": socket}
        rule = {"match": "haproxy_backend_sessions_total", "tags": {"proxy": self.name}}
        scrape = {
            "url": f"http://{metrics}/metrics?scope=backend",
            "interval": "1s",
            "rules": [rule | {"target": self.name, "signal": "arrivals"}],
        }
        config = {"sources": {"scrape": [scrape]}}
        if "actuation_delay" in self.scenario:
            agent = self.start_agent(self.name, config, self.slow_hook(pool))
        else:
            agent = self.start_agent(self.name, config | {"pools": [pool]})
        for port in self.ports if "instance_agents" in self.scenario else ():
            source = {"pid_file": f"{self.folder}/{port}.pid", "cpus": self.cores}
            sources = {"process": [source | {"target": self.name}]}
            self.start_agent(f"{self.name}-{port}", {"sources": sources})
        self.start_haproxy(socket, metrics, agent.http)

    def start_haproxy(self, socket, metrics, log_port):
        # The generated configuration lets a call wait for two fifths of the client's timeout.
        generated = run_regent(
            *("integrate", "haproxy", "--target", self.name, "--replicas", socket),
            *("--upstream", f"127.0.0.1:{self.ports[0]}", "--metrics", metrics),
            *("--listen", "%s:%d" % self.address(), "--agent", f"127.0.0.1:{log_port}"),
            f"--client-timeout={seconds(self.scenario, 'timeout') * 5 / 2:g}s",
        )
        assert generated.code == OK, generated
        path = write(self.folder, "haproxy.cfg", generated.out)
        self.proxy.argv = ["haproxy", "-db", "-n", "1000", "-f", path]
        self.proxy.start()

    def address(self):
        return "127.0.0.1", self.proxy.http

    def follow(self, at_s):
        for event in self.events(at_s):
            if "instance" in event:
                (self.folder / f"{self.ports[event['instance'] - 1]}.broken").touch()
        return sum(
            os.path.exists(f"/proc/{file.read_text()}") for file in self.folder.glob("*.pid")
        )


class Deployment(Service):
    """Pods that use CPU time for each call. The client calls the ready ones in turn."""

    agent = "kubernetes"

    def __init__(self, cluster, *args):
        super().__init__(*args)
        self.cluster, self.addresses, self.turns = cluster, [], itertools.count()

    def launch(self):
        cpu_s = seconds(self.scenario, "call_duration") * POD_CPU_SHARE
        container = pods.POD_SPEC["containers"][0]
        delay = {"initialDelaySeconds": int(seconds(self.scenario, "startup"))}
        container = container | {
            "command": [*container["command"][:-1], str(cpu_s)],
            "resources": {"requests": {"cpu": str(POD_CPU_SHARE)}},
            "startupProbe": container["startupProbe"] | delay,
        }
        spec = pods.POD_SPEC | {
            "containers": [container],
            "terminationGracePeriodSeconds": int(seconds(self.scenario, "drain_time")),
        }
        template = {"metadata": {"labels": {"app": self.name}}, "spec": spec}
        self.path = self.cluster.deployment(PROJECT, self.name, self.size, template=template)

    def address(self):
        return self.addresses[next(self.turns) % len(self.addresses)], APP_PORT

    def follow(self, at_s):
        for event in self.events(at_s):
            if "surge" in event and at_s == seconds(event, "from"):
                limits = {"maxSurge": f"{event['surge']:.0%}", "maxUnavailable": 0}
                template = {"metadata": {"annotations": {"release": "2"}}}
                changes = {"strategy": {"rollingUpdate": limits}, "template": template}
                self.cluster.patch(self.path, {"spec": changes})
        own = fake_node.select_pods(PROJECT, f"app={self.name}")
        self.addresses = [pod["status"]["podIP"] for pod in own if fake_node.is_serving(pod)]
        return len(own)


# -- Sources of CPU ------------------------------------------------------------


def start_prometheus(port, pools, interval):
    jobs = [
        {"job_name": s.name, "static_configs": [{"targets": [f"127.0.0.1:{p}" for p in s.ports]}]}
        for s in pools
    ]
    config = {"global": {"scrape_interval": interval}, "scrape_configs": jobs}
    folder = tempfile.mkdtemp()
    argv = [
        "prometheus",
        "--config.file=" + write(folder, "prometheus.yml", json.dumps(config)),
        f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{port}",
    ]
    Process("prometheus", argv, f"{folder}/log").start()


class MetricsServer:
    """Serves the rate between the last two readings that the kubelet has given of each pod."""

    INTERVAL_S = 15
    PHASE_S = 8  # The model's metrics-server has new values at this second of each interval.

    def __init__(self, cluster):
        self.cluster, self.readings = cluster, {}  # {pod: {epoch time: CPU seconds}}
        fake_node.serve_metrics(cluster.folder, cluster.metrics_server.port)
        cluster.register_metrics_apis({"metrics.k8s.io": "v1beta1"})

    def scrape(self):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # It is self-signed.
        url = f"https://{NODE_ADDRESS}:10250/metrics/resource"
        with urllib.request.urlopen(url, context=context, timeout=10) as response:
            text = response.read().decode()
        for pod, cpu_s, at_ms in re.findall(
            r'^container_cpu_.*pod="(.*)"} (\S+) (\d+)', text, re.M
        ):
            self.readings.setdefault(pod, {})[int(at_ms) / 1000] = float(cpu_s)

    def publish(self):
        state = {"usage": {}, "age_s": {}}
        for pod, readings in self.readings.items():
            if len(readings) > 1:
                (begin, before_s), (end, after_s) = list(readings.items())[-2:]
                cpu = f"{round(1e9 * (after_s - before_s) / (end - begin))}n"
                state["usage"][pod] = {"app": {"cpu": cpu, "memory": "1Mi"}}
                state["age_s"][pod] = time.time() - end
        listed = self.cluster.get(f"/api/v1/namespaces/{PROJECT}/pods?resourceVersion=0")["items"]
        fake_node.pods[PROJECT] = {pod["metadata"]["name"]: pod for pod in listed}
        fake_node.metrics[PROJECT] = state

    def run(self):
        while True:
            time.sleep(1 - time.time() % 1)
            if int(time.time()) % self.INTERVAL_S == self.PHASE_S:
                self.scrape()
            self.publish()


def start_kubernetes(fleet):
    os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
    DockerEngine(fleet.home).start()
    cluster = KubeletCluster(tempfile.mkdtemp(), fleet.home).start()
    cluster.namespace(PROJECT)
    threading.Thread(target=MetricsServer(cluster).run, daemon=True).start()
    fleet.agent("kubernetes", "local", *cluster.agent_flags(), "--observe-interval", "5s", hook=())
    return cluster


# -- Warming up ----------------------------------------------------------------


class ColdJvm:
    """A new JVM under a steady load. Its slowness is measured in CPU time, not on the clock.

    The model has no opinion on how cold a replica is, so its three keys are taken from this run:
    two from the first second, and `warm_up` from the end of the slowness. That leaves the course
    in between to be compared.
    """

    RATE, LENGTH_S, PERIOD_S = 20, 90, 10
    WARM = 1.25  # A replica is warm once its calls take at most this multiple of their final time.

    def __init__(self):
        self.folder = tempfile.mkdtemp()
        self.calls_s, self.process_s = [], []  # The CPU time of each call, and by each second.

    def launch(self):
        subprocess.run(["javac", "-d", self.folder, FILES / "ColdServer.java"], check=True)
        self.jvm = Process("java", [], f"{self.folder}/log")
        self.jvm.argv = ["java", "-cp", self.folder, "ColdServer", str(self.jvm.http)]
        self.jvm.start()

    def read_cpu(self):
        fields = pathlib.Path(f"/proc/{self.jvm.process.pid}/stat").read_text().split()
        self.process_s.append((int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK"))

    async def play(self, start):
        for i in range(self.RATE * self.LENGTH_S):
            await sleep_until(start + i / self.RATE)
            if i % self.RATE == 0:
                self.read_cpu()
            response = await exchange(("127.0.0.1", self.jvm.http), b"GET / HTTP/1.0\r\n\r\n")
            self.calls_s.append(int(response.split()[-1]) / 1e9)
        self.read_cpu()

    def calls_between(self, begin_s, end_s):
        return self.calls_s[self.RATE * begin_s : self.RATE * end_s]

    def slowdown(self, begin_s, end_s):
        final = self.calls_between(self.LENGTH_S - self.PERIOD_S, self.LENGTH_S)
        return statistics.median(self.calls_between(begin_s, end_s)) / statistics.median(final)

    def cpu_beside_calls(self, begin_s, end_s):
        """Returns the cores that the JVM used outside of the calls, mostly to compile."""
        used_s = self.process_s[end_s] - self.process_s[begin_s]
        return (used_s - sum(self.calls_between(begin_s, end_s))) / (end_s - begin_s)

    def compare(self):
        warm_s = next(at for at in itertools.count() if self.slowdown(at, at + 5) <= self.WARM)
        keys = {
            "warm_up": f"{warm_s}s",
            "cold_capacity": 1 / self.slowdown(0, 1),
            "startup_cpu": self.cpu_beside_calls(0, 1),
        }
        print(f"The JVM has {keys}", file=sys.stderr)
        # An update replaces the only replica at second 10. Its calls neither wait nor use CPU.
        update_s, call_ms = 10, 100
        scenario = keys | {
            **{"instances": 1, "workers": 100, "load": self.RATE, "cpu": 0.01},
            **{"call_duration": f"{call_ms}ms", "timeout": "60s", "startup": "0s"},
            "duration": f"{self.LENGTH_S}s",
            "events": [{"from": f"{update_s}s", "surge": 1}],
            "target": {
                **{"min": 1, "max": 1, "labels": {"scaling": "fixed"}},
                "settings": {"window": f"{self.PERIOD_S}s"},
            },
        }
        for begin_s in range(0, 3 * self.PERIOD_S, self.PERIOD_S):
            end_s = begin_s + self.PERIOD_S
            period = {"from": f"{update_s + begin_s}s", "to": f"{update_s + end_s}s"}
            results = simulate(scenario | period, write_policy(MODEL_START))
            slowdowns = [result["p50_latency_ms"] / call_ms for result in results]
            print_figure(f"warm-up.slowdown@{end_s}", self.slowdown(begin_s, end_s), slowdowns)
            cpu = probe(scenario, f"metrics.cpu_avg@{update_s + end_s}")
            print_figure(f"warm-up.cpu@{end_s}", self.cpu_beside_calls(begin_s, end_s), cpu)


# -- The run -------------------------------------------------------------------


def create_services(fleet, cases):
    services, cluster = [], None
    for name, scenario in cases.items():
        batch, figures = scenario.pop("batch"), scenario.pop("figures")
        bounds = {"min": scenario["instances"], "max": REPLICAS_MAX}
        scenario["target"] = bounds | scenario["target"]
        if batch != "kubernetes":
            services.append(Pool(fleet, name, scenario, figures))
        else:
            cluster = cluster or start_kubernetes(fleet)
            services.append(Deployment(cluster, fleet, name, scenario, figures))
    return services


def wait_ready(fleet, service):
    wait_until(
        lambda: service.read_input().get("ready_replicas") == service.size,
        180,
        lambda: fleet.regent("explain", "target", service.key).out,
    )
    service.follow(-LEAD_S)


async def play(cases, start):
    await asyncio.gather(*(case.play(start) for case in cases))


def main():
    file = yaml.safe_load((FILES / "cases.yaml").read_text())
    scenarios = {name: file["all"] | keys for name, keys in file["scenarios"].items()}
    batches = sorted({scenario["batch"] for scenario in scenarios.values()})
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument("name", choices=[*batches, "warm-up", *scenarios], help="a batch or a case")
    chosen = parser.parse_args().name
    namespaces.enter(CPU_WEIGHT)  # Every process ends with the script.
    port = free_port()
    fleet = Fleet(1, "--prometheus-url", f"http://127.0.0.1:{port}").start()
    scenarios = {name: s for name, s in scenarios.items() if chosen in (name, s["batch"])}
    services = create_services(fleet, scenarios)
    cases = [ColdJvm()] if chosen == "warm-up" else services
    start_prometheus(port, [s for s in services if "cpu_query_delay" in s.scenario], "5s")
    for case in cases:
        case.launch()
    for service in services:
        service.put_target(min=service.size, max=service.size)
    for service in services:
        wait_ready(fleet, service)
    # As in the model, second 0 begins a minute, so that ticks and averages have the same phase.
    start = math.ceil((time.time() + LEAD_S + 1) / 60) * 60
    fleet.regent_json("bundle", "push", write_policy(start), "--region", "local")
    os.nice(-5)  # The load must be on time. The servers have started, and do not inherit this.
    try:
        asyncio.run(play(cases, start))
    finally:
        fleet.assert_no_crash()
    os.nice(5)
    print(f"{'figure':48}", *(f"{title:>9}" for title in ("real", "model", "lowest", "highest")))
    for case in cases:
        case.compare()
    print(f"The run took {namespaces.cpu_time_s():.0f} s of CPU time", file=sys.stderr)


if __name__ == "__main__":
    main()
