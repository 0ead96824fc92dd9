"""Autoscales modeled Kafka consumer groups for 15 minutes. Prints the arguments of `row` in
contrib/bench, and each group's sizes on standard error.

A real Prometheus scrapes the groups, and each has the target that `regent init` proposes. KEDA's
formula gets the same scraped lags. It also sizes a copy of each group with the same arrivals, which
gives its cost and its lag. The model favors KEDA, which reads the lag without delay.
"""
import contextlib
import json
import os
import signal
import statistics
import sys
import time

import yaml
from harness import peers
from harness.consumer_group import (
    SCRAPE_S,
    SHAPES,
    ConsumerGroup,
    count_changes,
    keda_sizes,
    run_under_keda,
)
from harness.fleet import (
    OK,
    SCRIPTED_PLUGIN,
    Fleet,
    HttpServer,
    Process,
    free_port,
    http_get,
    run_regent,
    wait_until,
    write,
)

DURATION_S = 900
SEEDS = 1, 2, 3


class Run:
    """One group, its size at each second, and its lag at each scrape."""

    def __init__(self, shape, seed):
        self.shape, self.seed, self.name = shape, seed, f"{shape}-{seed}"
        self.group = ConsumerGroup(shape, seed)
        self.sizes, self.lags = [self.group.size], []

    def metrics(self):
        labels = f'{{consumergroup="{self.name}",topic="t",partition="0"}}'
        return (
            f"kafka_consumergroup_lag{labels} {self.group.lag}\n"
            f"kafka_consumergroup_current_offset{labels} {self.group.committed}\n"
        )

    def step(self, folder):
        with open(os.path.join(folder, self.name), encoding="utf-8") as file:
            self.group.resize(json.load(file)["requested"])
        self.group.step()
        self.sizes.append(self.group.size)


def prometheus_for(folder, exporter, port):
    job = {"job_name": "kafka", "static_configs": [{"targets": [f"127.0.0.1:{exporter.port}"]}]}
    config = {"global": {"scrape_interval": f"{SCRAPE_S}s"}, "scrape_configs": [job]}
    command = [
        peers.installed("prometheus"),
        f"--config.file={write(folder, 'prometheus.yml', json.dumps(config))}",
        f"--storage.tsdb.path={folder}/tsdb",
        f"--web.listen-address=127.0.0.1:{port}",
    ]
    return Process("prometheus", command, f"{folder}/prometheus.log")


def enforce_proposals(fleet, url, runs):
    """Each group's size is a file in the fleet's folder, which the scripted plugin changes."""
    result = run_regent("init", f"{fleet.home}/shop", "--prometheus", url)
    assert result.code == OK, result
    with open(f"{fleet.home}/shop/targets.yaml", encoding="utf-8") as file:
        targets = yaml.safe_load(file)["targets"]
    plugin = {"name": "files", "command": [sys.executable, "-S", SCRIPTED_PLUGIN, fleet.home]}
    config = write(fleet.home, "agent.yaml", json.dumps({"plugins": [plugin]}))
    fleet.start().agent("node-1", "local", "--config", config, "--observe-interval", "5s", hook=())
    for run in runs:
        key, size = f"local/shop/worker/{run.name}", run.group.size
        write(fleet.home, run.name, json.dumps({"requested": size, "replicas": size}))
        actuator = {"agent": "node-1", "plugin": "files", "resource": run.name}
        spec = targets[key] | {"mode": "enforce", "actuator": actuator}
        fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))


def publish(exporter, runs):
    exporter.body = "".join(run.metrics() for run in runs).encode()


def play(folder, exporter, runs):
    start, scrapes = time.monotonic(), exporter.n_requests
    for second in range(1, DURATION_S + 1):
        time.sleep(max(start + second - time.monotonic(), 0))
        if exporter.n_requests != scrapes:
            scrapes = exporter.n_requests
            for run in runs:
                run.lags.append(run.group.lag)
        for run in runs:
            run.step(folder)
        publish(exporter, runs)


def rows(runs):
    changes = [count_changes(run.sizes) for run in runs]
    keda = [count_changes(keda_sizes(run.sizes[0], run.lags)) for run in runs]
    copies = [run_under_keda(run.shape, run.seed, DURATION_S) for run in runs]
    size = statistics.mean(n for run in runs for n in run.sizes)
    lag = statistics.mean(lag for run in runs for lag in run.lags)
    keda_size = statistics.mean(n for _, sizes in copies for n in sizes)
    keda_lag = statistics.mean(lag for lags, _ in copies for lag in lags)
    return (
        f"changes {statistics.mean(changes):.1f} changes",
        f"changes.keda {statistics.mean(keda):.1f} changes",
        f"changes.keda_copy {statistics.mean(count_changes(s) for _, s in copies):.1f} changes",
        f"changes.excess {max(a - b for a, b in zip(changes, keda))} changes <= 0",
        f"consumer_hours.ratio {size / keda_size:.2f} x <= 1.25",
        f"lag.ratio {lag / keda_lag:.2f} x <= 1.4",
    )


def main(runs):
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    with contextlib.ExitStack() as stack:
        fleet = stack.enter_context(contextlib.closing(Fleet(0, "--prometheus-url", url)))
        exporter = stack.enter_context(contextlib.closing(HttpServer("text/plain; version=0.0.4")))
        publish(exporter, runs)
        stack.callback(prometheus_for(fleet.home, exporter, port).start().kill)
        query = "/api/v1/query?query=kafka_consumergroup_lag"
        wait_until(lambda: "partition" in (http_get(port, query)[1] or ""), 120, "a scrape")
        enforce_proposals(fleet, url, runs)
        play(fleet.home, exporter, runs)
    for run in runs:
        steps = [f"{n} at {s} s" for s, n in enumerate(run.sizes) if not s or n != run.sizes[s - 1]]
        print(f"{run.name}: {', '.join(steps)}; lags {run.lags}", file=sys.stderr)
    for shape in dict.fromkeys(run.shape for run in runs):
        for row in rows([run for run in runs if run.shape == shape]):
            print(f"kafka.{shape}.{row}")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Stops the servers too.
    main([Run(shape, seed) for shape in SHAPES for seed in SEEDS])
