"""Five services in the shape of Online Boutique, as scenarios for bench_graph.

The frontend calls the four others. Recommend calls the catalog, checkout calls the cart and the
catalog, and the cart uses a database of a fixed size. Replicas start in 7 s.
"""

import copy
import json
import os
import subprocess

START_S, STARTUP_S = 153, 7


def service(call_ms, workers, instances, slo_ms, **calls):
    return {
        "call_duration": f"{call_ms}ms",
        "workers": workers,
        "instances": instances,
        "calls": calls,
        "target": {
            "min": 1,
            "max": 60,
            "concurrency": workers,
            "slo": {"p99_latency": f"{slo_ms}ms"},
        },
    }


def shop(**keys):
    """Returns the healthy shop at 40 calls/s. `keys` apply to the whole scenario."""
    services = {
        "frontend": service(100, 8, 4, 3000, catalog=1, cart=0.5, recommend=0.6, checkout=0.15),
        "checkout": service(200, 4, 1, 2500, cart=1, catalog=1),
        "recommend": service(150, 4, 3, 2000, catalog=1),
        "cart": service(100, 4, 2, 1000, database=1),
        "catalog": service(100, 4, 3, 1500),
        "database": {
            "call_duration": "50ms",
            "workers": 8,
            "instances": 1,
            "max_queue_time": "5s",
        },
    }
    services["frontend"]["load"] = 40
    return {
        "duration": "720s",
        "from": f"{START_S}s",
        "to": "720s",
        "startup": f"{STARTUP_S}s",
        "timeout": "5s",
        "max_queue_time": "2s",
        "services": services,
        **keys,
    }


def with_event(scenario, name, lasting_s, **event):
    """Adds an event to the service `name`, from the start of the measured period."""
    start_s = int(scenario["from"].rstrip("s"))
    event = {"from": f"{start_s}s", "to": f"{start_s + lasting_s}s", **event}
    scenario["services"][name].setdefault("events", []).append(event)
    return scenario


def step(**keys):
    return with_event(shop(**keys), "frontend", 240, load=3)


def slower_leaf(**keys):
    return with_event(shop(**keys), "catalog", 180, capacity=0.25)


def slow_database(**keys):
    """The database serves 62% of its calls."""
    return with_event(shop(**keys), "database", 180, capacity=0.1)


def without_edges(scenario):
    """Returns a copy whose targets do not state their callees."""
    scenario = copy.deepcopy(scenario)
    for member in scenario["services"].values():
        if "target" in member:
            member["target"]["depends_on"] = []
    return scenario


def run(build, scenario, controller="regent", seed=1, without=()):
    """Returns the figures of bench_graph for one scenario."""
    command = [os.path.join(build, "tests/bench/harm/bench_graph")]
    command += ["--without", ",".join(without)] if without else []
    text = json.dumps({"scenarios": {"graph": scenario}})
    done = subprocess.run(
        [*command, controller, str(seed)], input=text, text=True, stdout=subprocess.PIPE, check=True
    )
    return json.loads(done.stdout)
