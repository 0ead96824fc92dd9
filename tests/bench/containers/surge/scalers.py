"""What sets the size of a trial. Each coroutine runs from the warm-up until it is canceled."""
import asyncio
import contextlib
import json
import socket
import time

from compose import PROJECT
from harness import hpa_formula
from harness.hpa_formula import PERIOD_S
from harness.open_loop import sleep_until
from schedule import UTILIZATION, WORKERS
from surge.scenarios import REPLICAS_MAX, REPLICAS_MIN, STATS_PORT, need

EXPLAIN_S = 10
BUSY_GOAL = UTILIZATION * WORKERS
# The HPA's metric is scraped once in each period, and is the mean over that period.
METRIC_AGE_S = PERIOD_S / 2  # The mean time from a scrape to the HPA's next decision.


async def regent(trial):
    """Applies the target, and saves its explanations. The platform reads the orders later."""
    subjects = await trial.platform.apply_target(trial)
    await sleep_until(trial.begin - EXPLAIN_S / 2)
    while True:
        for kind, key in subjects:
            text = await trial.platform.testbed.regent("explain", kind, key, "--json")
            append_view(trial, f"explain-{kind}.jsonl", json.loads(text))
        await asyncio.sleep(EXPLAIN_S)


def append_view(trial, file, view):
    with open(f"{trial.folder}/{file}", "a", encoding="utf-8") as log:
        print(json.dumps({"second": round(trial.now(), 1), **view}), file=log)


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
    old, phase = {}, (trial.index + 0.5) / trial.platform.testbed.options.rounds
    while True:
        await asyncio.sleep((trial.begin + phase * PERIOD_S - time.time()) % PERIOD_S)
        new = await asyncio.to_thread(read_busy_times, trial)
        yield {k: (new[k][1] - old[k][1]) / (new[k][0] - old[k][0]) for k in new if k in old}
        old = new


async def formula(trial):
    """Applies the HPA's formula and its default behavior."""
    behavior = hpa_formula.Behavior(REPLICAS_MIN, REPLICAS_MAX)
    async for busy in busy_workers(trial):
        await asyncio.sleep(METRIC_AGE_S)
        size = trial.orders[-1].replicas
        proposal = hpa_formula.propose_from_pods(size, list(busy.values()), BUSY_GOAL)
        if (wanted := behavior.decide(time.time(), size, proposal)) != size:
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
