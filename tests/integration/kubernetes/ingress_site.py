"""Real Envoys and HAProxys as the pods of an ingress, with modeled services and their callers.

Each pod is a process with its own loopback address. A service has four workers for each replica,
and follows its Deployment's size. Its callers arrive at random, and leave after five seconds.
"""
import asyncio
import contextlib
import itertools
import json
import random
import threading
import time

from harness import peers
from harness.fleet import Process, free_port, wait_until, write
from harness.open_loop import arrivals
from hpa_states import create_pod

WORKERS, CALL_S, CLIENT_TIMEOUT_S, START_UP_S = 4, 1, 5, 2
NAMESPACE = "ingress"
addresses = (f"127.0.9.{n}" for n in itertools.count(1))


def socket_address(address, port):
    return {"socket_address": {"address": address, "port_value": port}}


def envoy_config(address, port, stats_port, backends, members=None):
    """The first part of a call's path selects its back end. Only its first member gets calls."""
    types = "type.googleapis.com/envoy.extensions.filters"
    routes = [{"match": {"prefix": f"/{n}/"}, "route": {"cluster": n}} for n in backends]
    manager = {
        "@type": f"{types}.network.http_connection_manager.v3.HttpConnectionManager",
        "stat_prefix": "ingress",
        "route_config": {"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": routes}]},
        "http_filters": [
            {"name": "router", "typed_config": {"@type": f"{types}.http.router.v3.Router"}}
        ],
    }
    listener = {
        "address": socket_address(address, port),
        "filter_chains": [{"filters": [{"name": "http", "typed_config": manager}]}],
    }
    clusters = []
    for name, backend_port in backends.items():
        endpoint = {"endpoint": {"address": socket_address("127.0.0.1", backend_port)}}
        assignment = {"cluster_name": name, "endpoints": [{"lb_endpoints": [endpoint]}]}
        for n in range(1, (members or {}).get(name, 1)):
            spare = {"endpoint": {"address": socket_address(f"127.0.7.{n}", backend_port)}}
            assignment["endpoints"].append({"priority": n, "lb_endpoints": [spare]})
        clusters.append({"name": name, "load_assignment": assignment})
    return json.dumps(
        {
            "admin": {"address": socket_address(address, stats_port)},
            "static_resources": {"listeners": [listener], "clusters": clusters},
        }
    )


def haproxy_config(address, port, stats_port, backends):
    lines = [
        "global\n maxconn 1000\n nbthread 1",
        "defaults\n mode http\n timeout connect 5s\n timeout client 50s\n timeout server 50s",
        f"frontend stats\n bind {address}:{stats_port}",
        " http-request use-service prometheus-exporter",
        f"frontend calls\n bind {address}:{port}\n use_backend %[path,word(1,/)]",
        *(f"backend {name}\n server only 127.0.0.1:{p}" for name, p in backends.items()),
    ]
    return "\n".join(lines) + "\n"


class ProxyPod(Process):
    def __init__(self, proxy):
        self.address = next(addresses)
        name = f"{proxy.name}-{self.address}"
        arguments = self.address, proxy.port, proxy.stats_port, proxy.backends
        if proxy.kind.startswith("haproxy"):
            config = write(proxy.folder, f"{name}.cfg", haproxy_config(*arguments))
            argv = [peers.installed("haproxy"), "-db", "-f", config]
        else:
            config = write(proxy.folder, f"{name}.json", envoy_config(*arguments, proxy.members))
            argv = [
                peers.peer("envoy"),
                "--concurrency",
                "1",
                "--disable-hot-restart",
                "-c",
                config,
            ]
        super().__init__(name, argv, f"{proxy.folder}/{name}.log")
        self.proxy, self.path = proxy, None

    def start(self):
        """Starts the process, and lets it take calls."""
        super().start()
        wait_until(self.listens, 60, self.log_text)
        self.proxy.serving.append(self.address)
        return self

    def listens(self):
        with contextlib.suppress(OSError):
            return asyncio.run(call(self.address, self.proxy.port, "/")) != 0
        return False

    def kill(self):
        if self.address in self.proxy.serving:
            self.proxy.serving.remove(self.address)
        super().kill()


class Proxy:
    """One entry of ingress-proxies. `backends` maps the names of back ends to their ports."""

    def __init__(self, plane, folder, name, kind):
        self.plane, self.folder, self.name, self.kind = plane, folder, name, kind
        self.port, self.stats_port = free_port(), free_port()
        self.backends, self.pods, self.serving = {}, [], []
        self.members = {}  # By back end, where that has more than one.

    def entry(self):
        selector = f"app={self.name}"
        return dict(kind=self.kind, namespace=NAMESPACE, selector=selector, port=self.stats_port)

    def add_pod(self):
        self.pods.append(pod := ProxyPod(self))
        pod.start()
        self.register(pod, pod.address)
        return pod

    def register(self, pod, address):
        """Tells Kubernetes that the pod is ready at `address`."""
        if pod.path is None:
            name = pod.name.replace(".", "-")
            pod.path = create_pod(self.plane, NAMESPACE, self.name, name, address=address)
        else:
            status = {"podIP": address, "podIPs": [{"ip": address}]}
            self.plane.patch(f"{pod.path}/status", {"status": status})

    def delete_pod(self, pod):
        pod.kill()
        self.plane.request("DELETE", pod.path, {"gracePeriodSeconds": 0})

    def close(self):
        for pod in self.pods:
            pod.kill()


async def call(address, port, path, timeout_s=CLIENT_TIMEOUT_S):
    """Returns the status of a call, or 0 if the client has given up."""
    reader, writer = await asyncio.open_connection(address, port)
    with contextlib.closing(writer), contextlib.suppress(TimeoutError, IndexError):
        writer.write(f"GET {path} HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n".encode())
        return int((await asyncio.wait_for(reader.read(), timeout_s)).split()[1])
    return 0


class Service:
    """A Deployment behind a proxy. `rates` has the calls per second of each kind of caller:

    costly     through the proxy, and each takes CALL_S
    cheap      through the proxy, and each takes no time
    hang_up    through the proxy, and the client leaves at once; a replica drops such a call
    direct     like costly, but not through the proxy
    """

    def __init__(self, plane, namespace, name, proxy, backend=None, replicas=2, **rates):
        self.plane, self.name, self.proxy, self.rates = plane, name, proxy, rates
        self.key = f"default/{namespace}/deployment/{name}"
        self.backend = backend or f"{namespace}_{name}_80"
        self.port = proxy.backends[self.backend] = free_port()
        self.path = plane.deployment(namespace, name, replicas)
        create_pod(plane, namespace, name, name)  # It serves the histogram of all replicas.
        self.sizes, self.ready = [(0, replicas)], 0  # Each requested size, with its time.
        self.pools, self.turns = [], itertools.count()
        self.n_served = self.served_s = self.n_failed = 0
        self.reports_to, self.unreported = None, []  # An agent that gets the durations.

    def histogram(self):
        return (
            f"# TYPE calls_seconds summary\ncalls_seconds_count {self.n_served}\n"
            f"calls_seconds_sum {self.served_s}\n"
        )

    async def work(self, seconds):
        while len(self.pools) < max(self.ready, 1):
            self.pools.append(asyncio.Semaphore(WORKERS))
        async with self.pools[next(self.turns) % max(self.ready, 1)]:
            await asyncio.sleep(seconds)
        self.n_served += 1
        self.served_s += seconds
        self.unreported.append(seconds)

    async def serve(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            path = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
            body = self.histogram() if path == "/metrics" else ""
            if path.endswith("/hang_up"):
                await reader.read()
            elif path != "/metrics":
                await self.work(0 if path.endswith("/cheap") else CALL_S)
            head = f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n"
            writer.write((head + body).encode())

    async def call_once(self, kind, chance):
        status = 0
        if kind == "direct":
            return await self.work(CALL_S)
        with contextlib.suppress(OSError, IndexError):
            address, path = chance.choice(self.proxy.serving), f"/{self.backend}/{kind}"
            timeout_s = 0.02 if kind == "hang_up" else CLIENT_TIMEOUT_S
            status = await call(address, self.proxy.port, path, timeout_s)
        self.n_failed += kind == "costly" and status != 200

    async def send_calls(self, kind):
        chance, running, clock = random.Random(f"{self.name} {kind}"), set(), time.monotonic
        async for _ in arrivals(chance, lambda _: self.rates.get(kind, 0), clock(), clock=clock):
            running.add(task := asyncio.create_task(self.call_once(kind, chance)))
            task.add_done_callback(running.discard)

    def follow_size(self):
        """Notes the requested size, and makes its replicas ready after their start-up."""
        size, now = self.plane.replicas(self.path), time.monotonic()
        if size != self.sizes[-1][1]:
            self.sizes.append((now, size))
        ready = min(size, [n for at, n in self.sizes if at <= now - START_UP_S][-1])
        if ready != self.ready or self.sizes[-1][0] == now:
            self.ready = ready
            status = {"replicas": size, "readyReplicas": ready}
            self.plane.patch(f"{self.path}/status", {"status": status})

    def report(self):
        served, self.unreported = self.unreported, []
        if self.reports_to and served:
            rows = [{"target": self.key, "ok": True, "duration_ms": 1000 * s} for s in served]
            self.reports_to.outcomes(*rows)

    async def run(self):
        server = await asyncio.start_server(self.serve, "127.0.0.1", self.port, backlog=1000)
        with contextlib.closing(server):  # `async with` would wait for the proxy's connections.
            await asyncio.gather(*map(self.send_calls, ("costly", "cheap", "hang_up", "direct")))


@contextlib.contextmanager
def running(services):
    """Runs the services and their callers on other threads."""
    stopping = threading.Event()

    async def run_all():
        tasks = [asyncio.create_task(service.run()) for service in services]
        while not stopping.is_set():
            for service in services:
                await asyncio.to_thread(service.follow_size)
                await asyncio.to_thread(service.report)
            await asyncio.sleep(0.5)
        for task in tasks:
            task.cancel()

    thread = threading.Thread(target=asyncio.run, args=(run_all(),))
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
