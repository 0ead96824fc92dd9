#!/usr/bin/env python3
"""Plays sudden loads, and things that only look like one, on pods that are sized by their CPU.

    cpu_surges.py BUILD                      prints `NAME VALUE UNIT` lines
    cpu_surges.py BUILD --table              prints the same figures as Markdown tables
    cpu_surges.py BUILD --decisions NAME     prints each controller's decisions at the first seed

Each figure is the mean of ten seeds, over the 15 minutes after the event begins. The seeds 1 to 10
served for tuning. The HPA is an imported one, whose decisions test_hpa_trajectories.py compares with
the real controller's. It reads the same metrics-server as Regent, with a resolution of 15 s."""
import argparse
import json
import math
import statistics
import subprocess

import summary

SEEDS = 10
MEASURED_S = 900
CALLS_PER_POD = 50  # In a second, at a goal of 70%.
USUAL_SHARE = 0.66 / 0.7  # Of the goal.
HPA = {"emulate": "hpa_without_behavior"}


def pods(*events, size=3, goal=0.7, calls=CALLS_PER_POD, cpu=1, **keys):
    """Returns a scenario without its times. Events may have `after` and `lasts`, in seconds.

    The pods have one thread and no proxy's queue. They also serve calls whose clients have left."""
    workers = keys.get("workers", 1)
    metrics = [{"resource": "cpu", "utilization": round(100 * goal)}]
    return {
        "workers": workers,
        "instances": size,
        "utilization": goal,
        "cpu": cpu,
        "call_duration": f"{round(1e6 * 0.7 * workers / cpu / calls)}us",
        "load": size * calls * USUAL_SHARE * goal / 0.7,
        "round_robin": 1,
        "timeout": "5s",
        "max_queue_time": "10s",
        "startup": "5s",
        "pod_metrics_interval": "15s",
        "cpu_counters": 1,
        "target": {"min": size, "max": 10 * size, "metrics": metrics},
        "events": events,
        **keys,
    }


def every(period_s, pulse_s, **keys):
    return {"period": f"{period_s}s", "pulse": f"{pulse_s}s", **keys}


def flood(size):
    """Returns ten times the usual calls of `size` pods, each of which costs a twentieth."""
    return {"cheap_requests": 10 * size * CALLS_PER_POD * USUAL_SHARE, "call_duration": "700us"}


TRIPLE = {"load": 3}
TWICE_THE_REQUEST = {"cpu": 2, "cpu_limit": 2}
COLD = {"warm_up": "40s", "cold_capacity": 0.33, "startup_cpu": 1}
JOB = every(60, 5, background_cpu=1)

STEPS = {
    "step": pods(TRIPLE),
    "startup_30s": pods(TRIPLE, startup="30s"),
    "30_pods": pods(TRIPLE, size=30),
    "30_pods_startup_30s": pods(TRIPLE, size=30, startup="30s"),
    "retries": pods(TRIPLE, tries=3),
    # Under HTTP/2, the bytes follow the calls that are served, as with large replies.
    "http2": pods(TRIPLE, reply_bytes=100),
    "database_replies": pods(TRIPLE, reply_bytes=8),
    "queue_at_proxy": pods(TRIPLE, cancels=1, round_robin=0),
    "step_1.4": pods({"load": 1.4}),
    "step_2": pods({"load": 2}),
    "step_5": pods({"load": 5}),
    "limit_2": pods(TRIPLE, **TWICE_THE_REQUEST),
    "limit_2_step_5": pods({"load": 5}, **TWICE_THE_REQUEST),
    "goal_50": pods(TRIPLE, goal=0.5),
    "goal_85": pods(TRIPLE, goal=0.85),
    "goal_85_http2": pods(TRIPLE, goal=0.85, reply_bytes=100),
    "noisy_load": pods(TRIPLE, noise=0.15),
    "cold_pods": pods(TRIPLE, **COLD),
    "four_cores": pods(TRIPLE, workers=4, calls=4 * CALLS_PER_POD),
    # The thread fills a core, of which the pod requests two thirds.
    "one_thread_no_limit": pods(TRIPLE, cpu=1.5, cpu_limit=10),
    # The server cannot use a fifth of its own container's request.
    "unused_request": pods(TRIPLE, cpu=0.8, goal=0.6),
    "no_agent_on_1_of_3": pods(TRIPLE, cpu_counters=0.67),
    "no_agent_on_1_of_10": pods(TRIPLE, size=30, cpu_counters=0.9),
    "metrics_server_60s": pods(TRIPLE, pod_metrics_interval="60s"),
    "docker": pods(TRIPLE, pod_metrics_interval=0),
}
OTHERS = {
    "job": pods(JOB),
    "job_with_download": pods({**JOB, "background_traffic": 3 * CALLS_PER_POD}),
    "job_with_download_30_pods": pods({**JOB, "background_traffic": 3 * CALLS_PER_POD}, size=30),
    "job_with_download_no_limit": pods(
        {**JOB, "background_traffic": 3 * CALLS_PER_POD}, cpu=1.5, cpu_limit=10
    ),
    "long_job_with_download": pods(
        every(60, 10, background_cpu=1, background_traffic=3 * CALLS_PER_POD)
    ),
    "cold_deployment": pods({"surge": 0.25, "lasts": 60}, **COLD),
    "garbage_collection": pods(every(20, 2, background_cpu=1)),
    "noisy_neighbor": pods({"capacity": 0.6, "lasts": 120}),
    "busy_loop_30s": pods({"background_cpu": 1, "lasts": 30}),
    "busy_loop": pods({"background_cpu": 1}),
    "flood": pods(flood(3)),
    "flood_30_pods": pods(flood(30), size=30),
    "flood_30s": pods({**flood(3), "lasts": 30}),
    "peak_of_70s": pods({"load": 3, "lasts": 70}),
    "step_after_small_step": pods({"load": 1.4}, {"load": 3, "after": 240}),
    "step_after_burst": pods({"load": 3, "lasts": 10}, {"load": 3, "after": 240}),
    "one_burst": pods({"load": 3, "lasts": 10}),
    "two_peaks": pods({"load": 3, "lasts": 90}, {"load": 3, "after": 240}),
    "bursts_every_2m": pods(every(120, 10, load=3)),
    "bursts_every_5m": pods(every(300, 10, load=3)),
    "steady_noisy_load": pods(noise=0.15),
    "steady_2_calls": pods(calls=2),
    "steady_3_calls_1_pod": pods(calls=3, size=1),
    "steady_0.5_calls": pods(calls=0.5, timeout="30s", max_queue_time="30s"),
}


def timed(scenario, seed):
    """The event begins after the HPA's initial stabilization, at any time between two measurements."""
    from_s = 330 + 3 * seed % 30

    def place(after=0, lasts=MEASURED_S, **keys):
        return {"from": f"{from_s + after}s", "to": f"{from_s + after + lasts}s", **keys}

    events = [place(**event) for event in scenario["events"]]
    end = f"{from_s + MEASURED_S}s"
    return {**scenario, "from": f"{from_s}s", "to": end, "duration": end, "events": events}


def without_counters(scenario):
    return {**scenario, "cpu_counters": 0}


def as_hpa(scenario):
    target = {**scenario["target"], "settings": HPA}
    interval = scenario["pod_metrics_interval"] or "15s"
    return {**without_counters(scenario), "pod_metrics_interval": interval, "target": target}


CONTROLLERS = {
    "regent": ("regent", lambda scenario: scenario),
    "no_counters": ("regent", without_counters),
    "hpa": ("regent", as_hpa),
    "oracle": ("oracle", lambda scenario: scenario),
}


def play(build, scenario, controller="regent", seed=1, without=()):
    """Returns the figures of bench_cpu_surge for one run."""
    program, change = CONTROLLERS[controller]
    command = [f"{build}/tests/bench/harm/bench_cpu_surge"]
    command += ["--without", ",".join(without)] if without else []
    text = json.dumps({"scenarios": {"pods": timed(change(scenario), seed)}})
    return json.loads(
        subprocess.check_output([*command, program, str(seed)], input=text, text=True)
    )


def need(scenario):
    """Returns the pods that a step's load needs at the goal."""
    return math.ceil(scenario["instances"] * USUAL_SHARE * scenario["events"][0]["load"])


def measure(options, name):
    """Returns the means of each controller. One that never doubles in some run has no such time."""
    scenario, means = (STEPS | OTHERS)[name], {}
    for controller in list(CONTROLLERS)[: None if name in STEPS else -1]:
        seeds = range(options.seed, options.seed + SEEDS)
        runs = [play(options.build, scenario, controller, s, options.without) for s in seeds]
        means[controller] = {
            key: statistics.fmean(run[key] if run[key] >= 0 else math.nan for run in runs)
            for key in ("doubled_s", "failed", "peak", "replica_hours")
        }
    for figures in means.values():
        figures["cost"] = figures["replica_hours"] / means["hpa"]["replica_hours"]
        figures["peak"] /= need(scenario) if name in STEPS else scenario["instances"]
    return means


FIGURES = {  # The heading, the format and the unit.
    "doubled_s": ("Doubled after, s", "{:.0f}", "s"),
    "failed": ("Failed calls", "{:,.0f}", "calls"),
    "peak": ("Peak over need", "{:.2f}", "x"),
    "cost": ("Replica-hours over the HPA's", "{:.2f}", "x"),
}


def print_table(results, keys):
    if not results:
        return
    print("Each cell has:", " / ".join(next(iter(results.values()))), "\n")
    print("| Scenario |", " | ".join(FIGURES[key][0] for key in keys), "|")
    print("| -- |" + " -: |" * len(keys))
    for name, means in results.items():
        cells = [" / ".join(FIGURES[k][1].format(m[k]) for m in means.values()) for k in keys]
        print("|", " | ".join([name, *cells]).replace("nan", "-"), "|")
    print()


def print_decisions(options):
    scenario = (STEPS | OTHERS)[options.decisions]
    from_s = int(timed(scenario, options.seed)["from"][:-1])
    for controller in ("regent", "no_counters", "hpa"):
        run = play(options.build, scenario, controller, options.seed, options.without)
        print(f"{controller}: {run['failed']} calls failed")
        for decision in run["decisions"]:
            print(f"{decision['at_s'] - from_s:5} s: {decision['after']}: {decision['reason']}")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("build", help="the folder of the build")
    parser.add_argument("--seed", type=int, default=101, help="the first one")
    parser.add_argument("--only", nargs="+", choices=STEPS | OTHERS, metavar="NAME")
    parser.add_argument("--without", nargs="+", default=(), metavar="RULE")
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--decisions", choices=STEPS | OTHERS, metavar="NAME")
    options = parser.parse_args()
    if options.decisions:
        print_decisions(options)
        return
    names = options.only or list(STEPS | OTHERS)
    results = dict(zip(names, summary.in_parallel(lambda name: measure(options, name), names)))
    if options.table:
        print_table({name: results[name] for name in names if name in STEPS}, FIGURES)
        print_table({name: results[name] for name in names if name in OTHERS}, list(FIGURES)[1:])
        return
    for name, means in results.items():
        for controller, figures in means.items():
            for key, (_, _, unit) in FIGURES.items():
                if not math.isnan(figures[key]):
                    print(f"{name}.{key}.{controller} {figures[key]:.6g} {unit}")


if __name__ == "__main__":
    main()
