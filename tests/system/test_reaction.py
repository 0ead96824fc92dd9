"""Tests what `doctor` says about a target's reaction to a surge, for each path of the metrics."""
import json
import re
import sys
import threading
import time

from harness.fleet import OK, SCRIPTED_PLUGIN, HttpServer, wait_until, write

RATE = {"metrics": [{"name": "request_rate", "per_replica": 50}]}
JOBS = {"name": "jobs", "per_replica": 50}
CPU = {"resource": "cpu", "utilization": 70}
QUERY = {"name": "request_rate", "query": "sum(rate(calls[2m]))", "per_replica": 50}

# Each target's spec, and the patterns of its summary and its advice. The tick is 1 s.
# fmt: off
CASES = {
    "counted": (RATE, "in about 5 s: agents count", "^$"),
    "counted-query": ({"metrics": [QUERY]}, "in about 5 s: agents count", "^$"),
    "counted-observed": ({**RATE, "mode": "observe"}, "in enforce mode.* 5 s", "^$"),
    "counted-slow": ({**RATE, "settings": {"scale_up": {"stabilization": "3m"}}}, "200 s", "stab"),
    "counted-hpa": ({**RATE, "settings": {"emulate": "hpa"}}, "about 6. s", "emulate"),
    "counted-limited": ({**RATE, "settings": {"scale_up": {"replicas": 1}}}, "steps", "rate limit"),
    "rare": (RATE, "in about 15 s: agents count", "instead of every 5 s"),
    "scraped-gauge": ({"metrics": [JOBS]}, "plus its source's interval", "every second"),
    "middleware": ({"concurrency": 4}, "in about 5 s: its middleware", "HAProxy"),
    "ended": ({"concurrency": 4}, "count when they end", "as they arrive"),
    "query": ({"metrics": [QUERY]}, "about 120 s.*Prometheus", "as they arrive"),
    "gauge": ({"metrics": [JOBS, CPU]}, "of jobs in about 5 s", "^$"),
    "gauge-query": ({"metrics": [JOBS, QUERY]}, "of jobs.*a tick takes", "Prometheus"),
    "cpu": ({"metrics": [CPU]}, "of cpu_avg.*several steps", "request_rate"),
    "plugin": ({"metrics": [{**JOBS, "plugin": {"name": "cloud", "metric": "m", "selector": "q"}}]},
               "about 315 s.*polls", "as a gauge"),
    "silent": ({"metrics": [{**JOBS, "name": "absent"}]}, "no metric now", "^$"),
    "unstated": ({}, "until calls suffer", "concurrency"),
    "fixed": ({**RATE, "min": 2, "max": 2}, "does not react", "^$"),
    "paused": ({**RATE, "paused": True}, "does not react", "^$"),
    "disabled": ({**RATE, "settings": {"scale_up": {"select": "disabled"}}}, "not react", "select"),
}
# fmt: on


class Proxy(HttpServer):
    """Exports a counter of 20 arrivals per second, and a gauge."""

    @property
    def body(self):
        return (
            "# TYPE arrived_total counter\n"
            + "".join(f'arrived_total{{to="{n}"}} {int(20 * time.monotonic())}\n' for n in CASES)
            + "# TYPE jobs gauge\njobs 5\n"
        ).encode()

    @body.setter
    def body(self, _):
        pass


def scrape(proxy, interval, prefix, *rules):
    counters = [
        {"match": "arrived_total", "tags": {"to": name}, "target": name, "signal": "arrivals"}
        for name in CASES
        if name.startswith(prefix)
    ]
    return {"url": proxy.url + prefix, "interval": interval, "rules": [*counters, *rules]}


def report(agent, stopped):
    while not stopped.wait(0.5):
        agent.outcomes(*({"target": n, "ok": True, "duration_ms": 50, "count": 10} for n in CASES))
        agent.post("/v1/signals", {"target": "cpu", "cpu": 0.5})
        agent.post("/v1/signals", {"target": "middleware", "gauges": {"in_flight": 1}})
        for name in "gauge", "gauge-query":
            agent.post("/v1/signals", {"target": name, "cpu": 0.5, "gauges": {"jobs": 5}})


def test_doctor_names_the_time_and_the_change_for_each_kind_of_target(
    make_fleet, tmp_path, request
):
    proxy, prometheus, stopped = Proxy("text/plain"), HttpServer(), threading.Event()
    for finalizer in proxy.close, prometheus.close, stopped.set:
        request.addfinalizer(finalizer)
    fleet = make_fleet(0, "--scaling-interval", "1s", "--prometheus-url", prometheus.url[:-1])
    write(tmp_path, "q", json.dumps({"value": 5, "age_s": 300, "delay_s": 300}))
    gauge = {"match": "jobs", "target": "scraped-gauge", "signal": "gauge", "name": "jobs"}
    config = {
        "plugins": [{"name": "cloud", "command": [sys.executable, SCRIPTED_PLUGIN, str(tmp_path)]}],
        "sources": {"scrape": [scrape(proxy, "1s", "counted"), scrape(proxy, "5s", "rare", gauge)]},
    }
    path = write(tmp_path, "agent.yaml", json.dumps(config))
    agent = fleet.agent("node-1", "eu", "--config", path, hook=())
    targets = {}
    for name, (spec, *_) in CASES.items():
        write(tmp_path, name, json.dumps({"requested": 2, "replicas": 2}))
        actuator = {"agent": "node-1", "plugin": "cloud", "resource": name}
        targets[f"eu/shop/service/{name}"] = {"min": 2, "max": 9, "actuator": actuator, **spec}
    path = write(tmp_path, "targets.yaml", json.dumps({"targets": targets}))
    wait_until(lambda: fleet.regent("apply", "-f", path).code == OK, 60, "the region exists")
    threading.Thread(target=report, args=(agent, stopped)).start()

    def reactions(*args):
        return {
            row["summary"].split()[0].split("/")[-1]: (row["summary"], row.get("remedy") or "")
            for row in fleet.regent("doctor", "--json", *args).json()["checks"]
            if row["result"] == "OK" and "a surge" in row["summary"]
        }

    wrong = dict.fromkeys(CASES)

    def are_all_seen():
        # The same number serves as each query's value and as the time of its samples.
        series = {"metric": {}, "value": [time.time(), str(time.time())]}
        data = {"resultType": "vector", "result": [series]}
        prometheus.body = json.dumps({"status": "success", "data": data}).encode()
        for name, texts in reactions().items():
            if all(map(re.search, CASES[name][1:], texts)):
                wrong.pop(name, None)
            elif name in wrong:
                wrong[name] = texts
        return not wrong or time.sleep(1)

    wait_until(are_all_seen, 120, lambda: str(wrong))
    notes = fleet.regent("apply", "-f", path).err
    assert re.findall(r"service/(\S+) .*must trust", notes) == ["middleware"]
    targets["eu/shop/service/ended"]["concurrency"] = 8
    write(tmp_path, "targets.yaml", json.dumps({"targets": targets}))
    assert CASES.keys() - reactions("-f", path).keys() == {"ended"}
