"""What sets the size of a trial. Each coroutine runs from the warm-up until it is canceled."""
import asyncio
import contextlib
import json
import math
import socket
import time

from compose import PROJECT
from harness.fleet import write
from schedule import UTILIZATION, WORKERS
from surge.platforms import STATS_PORT
from surge.scenarios import REPLICAS_MAX, REPLICAS_MIN, need

EXPLAIN_S = 10
# The HPA's defaults. Its metric is scraped once in each period, and is the mean over that period.
PERIOD_S, TOLERANCE, STABILIZATION_S = 15, 0.1, 300
BUSY_GOAL = UTILIZATION * WORKERS
METRIC_AGE_S = PERIOD_S / 2  # The mean time from a scrape to the HPA's next decision.


async def sleep_until(at):
    await asyncio.sleep(at - time.time())


async def regent(trial):
    """Applies the target, and saves its explanations. read_decisions() then gives the orders."""
    manifest = {"targets": {trial.key: trial.testbed.target(trial)}}
    subjects = [("target", trial.key)]
    if trial.twin.has_circuit:
        manifest["circuits"] = {trial.circuit_key: {"service": trial.circuit}}
        subjects.append(("circuit", trial.circuit_key))
    file = write(trial.folder, "manifest.json", json.dumps(manifest, indent=2))
    await trial.testbed.regent("apply", "-f", file)
    await save_explanations(trial, subjects)


async def save_explanations(trial, subjects):
    await sleep_until(trial.begin - EXPLAIN_S / 2)
    while True:
        for kind, key in subjects:
            text = await trial.testbed.regent("explain", kind, key, "--json")
            line = {"second": round(time.time() - trial.begin, 1), **json.loads(text)}
            with open(f"{trial.folder}/explain-{kind}.jsonl", "a", encoding="utf-8") as log:
                print(json.dumps(line), file=log)
        await asyncio.sleep(EXPLAIN_S)


async def read_decisions(trial):
    text = await trial.testbed.regent("decisions", "--target", trial.key, "--limit=10000", "--json")
    write(trial.folder, "decisions.jsonl", text)
    del trial.orders[1:]
    for each in map(json.loads, text.splitlines()):
        trial.note_order(each["desired"], each["reason"], each["time"] / 1e9)


async def fixed(_):
    pass


async def oracle(trial):
    """Orders the need at the moment of the step."""
    await sleep_until(trial.begin)
    await trial.scale(need(trial.twin.load), "the step begins")


def read_busy_times(trial):
    """Returns the time of the reading and the workers' total busy seconds, by replica."""
    totals = {}
    for replica, address in trial.platform.addresses(trial.name).items():
        with contextlib.suppress(OSError, ValueError):  # It may not listen yet.
            with socket.create_connection((address, STATS_PORT), 1) as connection:
                workers = json.load(connection.makefile())["workers"]
            totals[replica] = time.time(), sum(each["running_time"] for each in workers) / 1e6
    return totals


async def busy_workers(trial):
    """Yields the mean busy workers of each replica in each period, from uWSGI's own statistics."""
    old = {}
    while True:
        await asyncio.sleep((trial.begin + trial.phase * PERIOD_S - time.time()) % PERIOD_S)
        new = await asyncio.to_thread(read_busy_times, trial)
        yield {k: (new[k][1] - old[k][1]) / (new[k][0] - old[k][0]) for k in new if k in old}
        old = new


def recommend(size, values):
    """Follows calcPlainMetricReplicas() of the HPA, with its rule for pods without a value."""
    if not values:
        return size
    is_up = sum(values) > len(values) * BUSY_GOAL
    values = values + [0 if is_up else BUSY_GOAL] * (size - len(values))
    ratio = sum(values) / len(values) / BUSY_GOAL
    if abs(ratio - 1) <= TOLERANCE or is_up != (ratio > 1):
        return size
    return math.ceil(ratio * len(values))


async def formula(trial):
    """Applies the HPA's formula and its default behavior."""
    history = []
    async for busy in busy_workers(trial):
        await asyncio.sleep(METRIC_AGE_S)
        now, size = time.time(), trial.orders[-1].replicas
        wanted = recommend(size, list(busy.values()))
        history.append((now, wanted))
        kept = min(size, max(count for at, count in history if at > now - STABILIZATION_S))
        wanted = min(max(wanted, kept, REPLICAS_MIN), max(2 * size, size + 4), REPLICAS_MAX)
        if wanted != size:
            await trial.scale(wanted, f"{sum(busy.values()):.1f} workers are busy")


async def hpa(trial):
    """Gives the real HPA controller its metric, and notes what it orders."""
    platform, name = trial.platform, "busy_workers"
    goal = {"type": "AverageValue", "averageValue": f"{BUSY_GOAL:.3f}"}
    spec = {
        "minReplicas": REPLICAS_MIN,
        "maxReplicas": REPLICAS_MAX,
        "metrics": [{"type": "Pods", "pods": {"metric": {"name": name}, "target": goal}}],
    }
    has_metric = asyncio.Event()

    async def publish():
        async for busy in busy_workers(trial):
            platform.publish(trial.name, name, busy)
            if busy:
                has_metric.set()

    async def follow():
        await has_metric.wait()
        await asyncio.sleep(METRIC_AGE_S)  # The HPA's periods begin when it is created.
        await asyncio.to_thread(platform.cluster.hpa, PROJECT, trial.name, **spec)
        while True:
            trial.note_order(platform.sizes[trial.name], "the HPA")
            await asyncio.sleep(0.25)

    await asyncio.gather(publish(), follow())


SCALERS = {each.__name__: each for each in (regent, fixed, oracle, formula, hpa)}
