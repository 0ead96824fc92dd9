"""Runs all client libraries at once for SOAK_SECONDS (default: an hour), and looks for leaks.

Dependencies fail in every way and hosts come and go. The agent restarts during the first half,
and then keeps running, so that its own leaks show.
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import statistics
import time

from harness.client_drivers import FAULTS, LANGUAGES, Dependency, Driver, build_driver
from harness.fleet import wait_until, write

SECONDS = int(os.environ.get("SOAK_SECONDS") or 3600)
ROUND_S = 0.5  # About 40 calls per driver and second.
RESTART_S = min(60, SECONDS / 8)
CIRCUITS = {
    "steady": {},
    "faulty": {"retries": 1, "settings": {"open_duration": "1s"}},
    "pool": {"each": "instance"},
}
# The growth that is not a leak: a factor, and a constant for pools and allocators.
GROWTH = {"MiB": (1.1, 12), "threads": (1.1, 8), "descriptors": (1.1, 16)}
# These runtimes would otherwise grow their heaps for a long time before they collect garbage.
HEAPS = {
    "JAVA_TOOL_OPTIONS": "-Xms64m -Xmx64m -XX:+AlwaysPreTouch -XX:TieredStopAtLevel=1",
    "NODE_OPTIONS": "--max-old-space-size=64 --max-semi-space-size=2",
}
# Node's own fetch keeps about 20 KB for each origin as long as its dispatcher lives.
RENEW_DISPATCHER = """
setInterval(() => {
  const key = Symbol.for('undici.globalDispatcher.2');
  const old = globalThis[key];
  if (!old) return;
  globalThis[key] = new old.constructor();
  old.close();
}, 10_000).unref();
"""


def usage(process):
    return {
        "MiB": process.resident_mib(),
        "descriptors": process.descriptors(),
        "threads": len(os.listdir(f"/proc/{process.process.pid}/task")),
    }


def run_driver(language, client, end):
    """Makes calls until `end`. Returns their number."""
    count = 0
    with Dependency() as steady:
        good = steady.url(200)
        for number, (response, fields) in enumerate(itertools.cycle(FAULTS)):
            if (start := time.monotonic()) >= end:
                break
            assert client.call("steady", good, count=8, concurrency=2) == [200] * 8
            with Dependency() as host:  # Each has another port.
                count += 8 + len(
                    client.call(
                        "faulty",
                        host.url(response),
                        count=4,
                        concurrency=2,
                        defaults={"timeout_ms": 100},
                        **fields,
                    )
                )
                url, dead = host.url(200), f"127.1.{number // 250 % 250}.{number % 250 + 1}:1"
                count += len(
                    client.call(
                        "pool",
                        url,
                        count=6,
                        instances=[f"127.0.0.1:{host.server_port}"] * 5 + [dead],
                    )
                )
                count += len(client.call("steady", url, count=2, per_host=True))
            time.sleep(max(0, start + ROUND_S - time.monotonic()))
    for name in CIRCUITS:
        wait_until(
            lambda n=name: not client.request("state", circuit=n)["metrics"]["in_flight"],
            60,
            f"{language} has no call in flight through {name}",
        )
    return count


def growth(name, samples, first):
    """Compares the tenth of the run that begins at `first` with its last tenth."""
    for kind, (factor, constant) in GROWTH.items():
        early, late = (
            statistics.median(use[kind] for at, use in samples if low <= at < low + 0.1)
            for low in (first, 0.9)
        )
        print(line := f"{name}: {early:.0f} -> {late:.0f} {kind}")
        if late > early * factor + constant:
            yield line


def test_resources_level_off(dev):
    paths = {language: build_driver(language) for language in LANGUAGES}
    for name, spec in CIRCUITS.items():
        dev.regent_json(
            "circuit",
            "put",
            f"eu/shop/circuit/{name}",
            "-",
            stdin=json.dumps({"service": name, **spec}),
        )
    agent = dev.agent("a", "eu", hook=())
    env = {
        "REGENT_AGENT_URL": f"http://127.0.0.1:{agent.http}",
        **HEAPS,
    }
    env["NODE_OPTIONS"] += " --require " + write(dev.home, "renew.js", RENEW_DISPATCHER)
    with contextlib.ExitStack() as stack:
        clients = {
            language: stack.enter_context(Driver(path, f"{dev.home}/{language}.log", env))
            for language, path in paths.items()
        }
        for client in clients.values():
            client.wait_state("steady", "closed")
        executor = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(clients)))
        processes, start, restarts = {**clients, "agent": agent}, time.monotonic(), 0
        runs = {
            language: executor.submit(run_driver, language, client, start + SECONDS)
            for language, client in clients.items()
        }
        samples = {name: [] for name in processes}
        while (elapsed := time.monotonic() - start) < SECONDS:
            for name, process in processes.items():
                if process.is_running():
                    samples[name].append((elapsed / SECONDS, usage(process)))
            if (restarts + 1) * RESTART_S <= elapsed < SECONDS / 2:
                restarts += 1
                (agent.kill if restarts % 2 else agent.stop)()
                time.sleep(1)  # The local breakers decide meanwhile.
                agent.start()
            time.sleep(1)
        leaks = [
            line
            for name, process in processes.items()
            if process.is_running()
            for line in growth(name, samples[name], 0.65 if name == "agent" else 0.25)
        ]
        print({language: run.result() for language, run in runs.items()}, f"{restarts} restarts")
    agent.stop()
    assert not leaks
