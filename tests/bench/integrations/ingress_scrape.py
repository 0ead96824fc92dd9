"""Measures what it costs to scrape a real Envoy or HAProxy with 500 back ends every second.

Usage: ingress_scrape.py

Each back end gets a call every five seconds, so that all its series exist and change. The cost is
the CPU time above that without any ingress_backends, for one pod of the proxy. The peer is a
request for all statistics, as Prometheus makes it. Prints `NAME VALUE` lines, in ms per second.
"""
import asyncio
import contextlib
import json
import os
import pathlib
import sys
import tempfile
import time
import urllib.request

from harness.control_plane import ControlPlane
from harness.fleet import SOURCE, Fleet, HttpServer, write

sys.path.insert(0, f"{SOURCE}/tests/integration/kubernetes")
from ingress_site import NAMESPACE, Proxy, call  # noqa: E402

BACKENDS, FEW = 500, 10
SETTLE_S, MEASURED_S, CALL_INTERVAL_S = 10, 20, 5
ALL_STATISTICS = {"envoy": "/stats/prometheus", "haproxy": "/metrics"}
NAMES = [f"service-{i}" for i in range(BACKENDS)]


def cpu_ms(process):
    tasks = pathlib.Path(f"/proc/{process.process.pid}/task").glob("*/schedstat")
    return sum(int(each.read_text().split()[0]) for each in tasks) / 1e6


def run_traffic(pod, seconds, each_second=lambda: None):
    async def run():
        start = time.monotonic()
        for second in range(seconds):
            for name in NAMES[second % CALL_INTERVAL_S :: CALL_INTERVAL_S]:
                await call(pod.address, pod.proxy.port, f"/shop_{name}_80/")
            each_second()
            await asyncio.sleep(start + second + 1 - time.monotonic())

    asyncio.run(run())


def measure(pod, agent, **options):
    """Returns the CPU time per second of the proxy and of the agent."""
    run_traffic(pod, SETTLE_S)
    before = cpu_ms(pod), cpu_ms(agent)
    run_traffic(pod, MEASURED_S, **options)
    return [(cpu_ms(each) - old) / MEASURED_S for each, old in zip((pod, agent), before)]


def apply_targets(fleet, n_counted):
    targets = {}
    for i, name in enumerate(NAMES):
        spec = {"min": 1, "max": 1, "actuator": {"agent": "kubernetes"}}
        backends = {"ingress_backends": [name]} if i < n_counted else {}
        targets[f"default/shop/deployment/{name}"] = spec | backends
    result = fleet.regent("apply", "-f", "-", stdin=json.dumps({"targets": targets}))
    assert result.code == 0, result


def measure_kind(plane, folder, kind):
    with contextlib.ExitStack() as stack:
        service = stack.enter_context(contextlib.closing(HttpServer()))
        proxy = stack.enter_context(contextlib.closing(Proxy(plane, folder, kind, kind)))
        proxy.backends = {f"shop_{name}_80": service.port for name in NAMES}
        pod = proxy.add_pod()
        fleet = stack.enter_context(contextlib.closing(Fleet(1)))
        config = write(folder, "agent.yaml", json.dumps({"ingress-proxies": [proxy.entry()]}))
        flags = "--config", config, *plane.agent_flags()
        fleet.start()
        agent = fleet.agent("kubernetes", "default", *flags, hook=())
        apply_targets(fleet, 0)
        idle = measure(pod, agent)
        url = f"http://{pod.address}:{proxy.stats_port}{ALL_STATISTICS[kind]}"
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        peer = measure(pod, agent, each_second=lambda: direct.open(url).read())[0] - idle[0]
        print(f"{kind}_all_statistics_proxy {peer:.1f}")
        for count in FEW, BACKENDS:
            apply_targets(fleet, count)
            in_proxy, in_agent = (now - old for now, old in zip(measure(pod, agent), idle))
            explained = fleet.regent_json("explain", "target", "service-0")
            assert explained["now"]["input"]["arrivals"]["source"] == "counter", explained
            print(f"{kind}_{count}_targets_proxy {in_proxy:.1f}")
            print(f"{kind}_{count}_targets_agent {in_agent:.1f}")
            print(f"{kind}_{count}_targets_ratio {in_proxy / peer:.2f}", flush=True)


def main():
    os.environ["GOMAXPROCS"] = "1"
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(ControlPlane(folder)) as plane:
        plane.start(controllers="namespace")
        plane.namespace(NAMESPACE)
        plane.namespace("shop")
        for name in NAMES:
            plane.deployment("shop", name, 1)
        for kind in ALL_STATISTICS:
            measure_kind(plane, folder, kind)


if __name__ == "__main__":
    main()
