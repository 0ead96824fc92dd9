"""The testbed's Compose project, with Traefik in front of it and Prometheus beside it."""
import asyncio
import collections
import glob
import json
import math
import os
import shutil
import sys
import tempfile
import threading
import time

from harness import peers, scrape_path
from harness.docker_engine import IMAGE, PYTHON, PYTHON_HOME, SOCKET
from harness.fleet import Process, http_get, wait_until, write
from harness.namespaces import run
from schedule import BASE_NEED, TOMCAT_THREADS, UTILIZATION, WORKERS
from workload import Size, Workload

APPS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "apps")
PROJECT = "shop"
# The network namespace is private, so fixed ports and addresses are free.
APP_PORT, PROXY_PORT, PROXY_METRICS_PORT, PROMETHEUS_PORT = 8000, 80, 8080, 9090
PROMETHEUS_URL = f"http://127.0.0.1:{PROMETHEUS_PORT}"
SCRAPE_INTERVAL = "15s"
GATEWAY = "172.17.0.1"  # Containers reach the testbed at the address of Docker's bridge.
SURGE = 0.25  # A deployment replaces this share of the replicas at a time, as in Kubernetes.

Server = collections.namedtuple("Server", "command stop_signal has_metrics")
SERVERS = {
    "fastapi": Server(
        f"exec {PYTHON} -m uvicorn --host=0.0.0.0 --no-access-log fastapi_app:app",
        "SIGTERM",
        True,
    ),
    "gunicorn": Server(
        f"PROMETHEUS_MULTIPROC_DIR=/tmp exec {PYTHON} -m gunicorn --no-control-socket "
        f"--bind=:{APP_PORT} --workers={WORKERS} --preload gunicorn_app:app",
        "SIGTERM",
        True,
    ),
    "php": Server(
        "/usr/sbin/php-fpm?.? -n -y /apps/php-fpm.conf && exec nginx -e stderr -c /apps/nginx.conf",
        "SIGQUIT",
        False,
    ),
    "tomcat": Server(
        "exec $$JAVA -Xmx64m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData "
        "-cp '/classes:/jars/*' TomcatApp",
        "SIGTERM",
        True,
    ),
}
# Traefik waits for this check. Repeating it in every container would cost more CPU time than the
# load, and Docker 20 has no start_interval. The first run therefore waits for the port, and the
# second never ends.
STARTUP_CHECK = {
    "test": [
        "CMD",
        "bash",
        "-c",
        "[ -e /tmp/started ] && exec sleep infinity; "
        f"until : </dev/tcp/127.0.0.1/{APP_PORT}; do sleep 0.3; done; : >/tmp/started",
    ],
    "interval": "1s",
    "timeout": "24h",
}


class Database:
    """A server that all replicas share. While it is saturated, queries wait for a few slots."""

    SLOTS = round(0.75 * BASE_NEED * UTILIZATION * WORKERS)

    def __init__(self, slots=SLOTS):
        self.is_saturated, self.slots, self.server = False, asyncio.Semaphore(slots), None

    async def start(self):
        """Starts to listen, and returns the environment of a client."""
        self.server = await asyncio.start_server(self.query, GATEWAY, 0)
        return {"DATABASE_HOST": GATEWAY, "DATABASE_PORT": self.server.sockets[0].getsockname()[1]}

    async def query(self, reader, writer):
        work_s = float(await reader.readline() or 0)
        if self.is_saturated:
            async with self.slots:
                await asyncio.sleep(work_s)
        else:
            await asyncio.sleep(work_s)
        writer.close()


def is_ready(container):
    return "(healthy)" in container["Status"]


class ComposeService(Workload):
    """One service of the project. Its calls go through Traefik."""

    def __init__(self, project, name):
        super().__init__(name)
        self.project, self.database, self.started = project, None, set()
        self.scrape_path = None

    def address(self):
        return "127.0.0.1", PROXY_PORT

    def containers(self):
        return self.project.containers()[self.name]

    def observe(self, containers):
        ready = list(filter(is_ready, containers))
        self.sizes.append(Size(time.time(), len(containers), len(ready)))
        for container in ready:
            if container["Id"] not in self.started and self.calls:
                self.startups_s.append(time.time() - container["Created"])
            self.started.add(container["Id"])

    def set_metric_fault(self, phase):
        """Applies the fault of a phase to the oldest containers, or ends the last one."""
        addresses = [
            f"{network['IPAddress']}:{APP_PORT}"
            for container in reversed(self.containers())
            for network in container["NetworkSettings"]["Networks"].values()
        ]
        path = self.scrape_path
        path.unreachable = set(addresses[: int(phase.unscraped * len(addresses))])
        path.drops_packets, path.delay_s = phase.drops_packets, phase.delay_s

    def add_replicas(self, count):
        """Starts further containers from the current file, and waits until they are healthy."""
        scale = f"--scale={self.name}={len(self.containers()) + count}"
        compose = "docker", "compose", "--file", self.project.file
        run(*compose, "up", "--detach", "--no-recreate", scale, self.name)
        wait_until(lambda: all(map(is_ready, self.containers())), 120, f"{self.name} is healthy")

    def deploy(self, version, slowdown):
        """Rolls out a version: starts some new containers, removes as many old ones, and repeats."""

        def outdated():
            return [c["Id"] for c in self.containers() if c["Labels"]["version"] != version]

        definition = self.project.definitions[self.name]
        definition["labels"]["version"], definition["environment"]["SLOWDOWN"] = version, slowdown
        self.project.write_file()
        batch, deadline = math.ceil(SURGE * len(outdated())), time.monotonic() + 300
        while old := outdated()[-batch:]:
            assert time.monotonic() < deadline, f"cannot deploy {self.name}"
            try:
                self.add_replicas(len(old))
                run("docker", "stop", *old)
                run("docker", "rm", "--force", *old)
            except AssertionError as error:  # Regent may change the same containers.
                print(f"repeating a step of the deployment: {error}", file=sys.stderr)
                time.sleep(2)


class ComposeProject:
    """The Compose file and its running services."""

    def __init__(self, engine):
        self.engine, self.folder = engine, tempfile.mkdtemp(prefix="compose-")
        self.file, self.file_lock = f"{self.folder}/compose.yaml", threading.Lock()
        self.definitions, self.workloads = {}, []
        jars, classes = peers.peer("tomcat"), f"{self.folder}/classes"
        run("javac", "-cp", f"{jars}/*", "-d", classes, f"{APPS}/TomcatApp.java")
        self.mounts = {
            APPS: "/apps",
            peers.peer("web-servers"): "/packages",
            jars: "/jars",
            classes: "/classes",
            **{path: path for path in ("/usr", PYTHON_HOME, *glob.glob("/etc/java*"))},
        }

    async def add(self, service, name, replicas):
        """Starts a service or its twin, and returns the workload."""
        workload, server = ComposeService(self, name), SERVERS[service.server]
        environment = {
            "WORKERS": WORKERS,
            "THREADS": TOMCAT_THREADS,
            "SLOWDOWN": 1,
            "PYTHONPATH": "/apps:/packages",
            "JAVA": os.path.realpath(shutil.which("java")),
        }
        if service.has_database:
            workload.database = Database()
            environment |= await workload.database.start()
        if service.has_metric_fault:
            workload.scrape_path = scrape_path.ScrapePath(
                containers_job(name), PROMETHEUS_URL, f"{self.folder}/prometheus-{name}"
            )
        self.definitions[name] = {
            "image": IMAGE,
            "command": ["bash", "-c", server.command],
            "user": "65534:65534",
            "stop_signal": server.stop_signal,
            "environment": environment,
            "volumes": [f"{source}:{target}:ro" for source, target in self.mounts.items()],
            "expose": [APP_PORT],
            "healthcheck": STARTUP_CHECK,
            "labels": {
                "version": "first",
                "scrape": name if service.has_metric_fault else str(server.has_metrics),
                f"traefik.http.routers.{name}.rule": f"Host(`{name}`)",
            },
        }
        self.write_file()
        workload.add_replicas(replicas)
        assert len(workload.containers()) == replicas, run(
            "docker", "compose", "--file", self.file, "logs", "--tail=10", name
        )
        self.workloads.append(workload)
        return workload

    def write_file(self):
        with self.file_lock:
            text = json.dumps({"name": PROJECT, "services": self.definitions})
            os.replace(write(self.folder, "new", text), self.file)

    def containers(self):
        """Returns the running containers of each service, newest first."""
        services = collections.defaultdict(list)
        for container in self.engine.get("/containers/json"):
            services[container["Labels"]["com.docker.compose.service"]].append(container)
        return services

    def observe(self):
        containers = self.containers()
        for workload in self.workloads:
            workload.observe(containers[workload.name])


def start_traefik(log_folder):
    argv = [
        f"{peers.peer('traefik')}/bin/traefik",
        "--global.checkNewVersion=false",
        "--providers.docker",
        "--metrics.prometheus",
        f"--entryPoints.web.address=127.0.0.1:{PROXY_PORT}",
        f"--entryPoints.traefik.address=127.0.0.1:{PROXY_METRICS_PORT}",
    ]
    traefik = Process("traefik", argv, f"{log_folder}/traefik.log").start()
    wait_until(lambda: http_get(PROXY_METRICS_PORT, "/metrics")[0] == 200, 60, traefik.log_text)


def containers_job(selected):
    """Returns a job for the containers whose label `scrape` is `selected`."""
    label = "__meta_docker_container_label_"
    return {
        "job_name": "containers",
        "scrape_interval": SCRAPE_INTERVAL,
        "docker_sd_configs": [{"host": f"unix://{SOCKET}", "refresh_interval": "30s"}],
        "relabel_configs": [
            {"action": "keep", "source_labels": [label + "scrape"], "regex": selected},
            {"source_labels": [label + "com_docker_compose_service"], "target_label": "job"},
        ],
    }


def start_prometheus(services, folder, log_folder):
    """Scrapes Traefik, and each container that has an exporter, with its service as the job."""
    proxy = {
        "job_name": "traefik",
        "static_configs": [{"targets": [f"127.0.0.1:{PROXY_METRICS_PORT}"]}],
        "metric_relabel_configs": [
            {"action": "drop", "source_labels": ["service"], "regex": f"{service.name}-.*"}
            for service in services
            if not service.has_proxy_metrics
        ],
    }
    jobs = [proxy, containers_job("True")]
    config = {"global": {"scrape_interval": SCRAPE_INTERVAL}, "scrape_configs": jobs}
    scrape_path.start_prometheus(config, folder, f"{log_folder}/prometheus.log", PROMETHEUS_PORT)
