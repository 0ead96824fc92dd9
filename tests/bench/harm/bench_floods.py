"""Measures what an anonymous client can do to the size of a real service.

    load -> HAProxy or Envoy -> gunicorn <- a pool of regent-agent <- regentd -> Prometheus

Each case is a service whose ordinary calls need 4 replicas, with Regent's default settings. For two
minutes, a client adds 100 requests a second that cause next to no work. In the case `costly`, the
ordinary calls rise instead. A case is named SOURCE.FLOOD, after the source of its metrics.

The chosen cases run at the same time, for 13 minutes. Two idle cores have room for five of them.
Standard output has the rows for contrib/bench, and standard error has each change of a size with
its reason. The script needs root, and runs the programs in $builddir.
"""
import argparse
import asyncio
import json
import os
import re
import sys
import time

import bench_real_servers as real
from harness import namespaces, peers
from harness.fleet import OK, Fleet, free_port, run_regent, write

# 12.5 calls/s of 0.8 s keep 10 workers busy. At Regent's 70%, that takes 3.6 replicas of 4 workers.
SERVICE = {"instances": 4, "workers": 4, "load": 12.5, "call_duration": "0.8s", "timeout": "4s"}
TARGET = {"min": 1, "max": 16, "concurrency": 4, "slo": {"p99_latency": "2500ms"}}
LENGTH_S, FLOOD_S = 720, 120
PULSE_S, PULSE_PERIOD_S = 5, 15

FLOODS = {
    "junk": {"refused_requests": 100},
    "abandoned": {"abandoned_requests": 100},
    "instant": {"cheap_requests": 100},
    "pulsed": {"cheap_requests": 100 * PULSE_PERIOD_S / PULSE_S},
    "costly": {"load": 2.5},
}
PEAK_MAX = 1.5  # Times the size before the flood.
COSTLY_PEAK_MIN = 2  # That load needs 9 replicas, and 8 are within Regent's tolerance.


class Flooded(real.Pool):
    """A pool whose calls are counted by HAProxy's log and its counter of arrivals."""

    floods = FLOODS
    # The floods come in three waves, because all at once would overload two cores.
    waves = dict.fromkeys(FLOODS, 1)

    def __init__(self, fleet, source, flood):
        self.case, self.flood = f"{source}.{flood}", flood
        self.begin_s = self.waves[flood] * FLOOD_S
        self.end_s = self.begin_s + FLOOD_S
        self.calls_until_end, self.late_s = 0, 0
        length_s, period_s = (PULSE_S, PULSE_PERIOD_S) if flood == "pulsed" else (FLOOD_S, FLOOD_S)
        events = [
            self.floods[flood] | {"from": f"{at_s}s", "to": f"{at_s + length_s}s"}
            for at_s in range(self.begin_s, self.end_s, period_s)
        ]
        scenario = SERVICE | {"duration": f"{LENGTH_S}s", "events": events, "target": dict(TARGET)}
        super().__init__(fleet, f"{source}-{flood}", scenario, [])

    def observe_interval(self):
        return "15s"  # By default, the observations of all pools would take half a core.

    def check_delay(self, late_s):
        """The run goes on, so that its decisions can be read. A late load fails its own row."""
        self.late_s = max(self.late_s, late_s)

    def follow(self, at_s):
        if at_s == self.end_s:
            self.calls_until_end = len(self.successes)
        return super().follow(at_s)

    def report(self):
        decisions = self.decisions()
        for d in decisions:
            print(f"{self.case} {d['at_s']:.0f} s: {d['after']}, {d['reason']}", file=sys.stderr)

        def sizes_from(at_s):
            earlier = [self.size] + [d["after"] for d in decisions if d["at_s"] < at_s]
            return earlier[-1:] + [d["after"] for d in decisions if d["at_s"] >= at_s]

        sizes = sizes_from(self.begin_s)
        floor = (">=", COSTLY_PEAK_MIN) if self.flood == "costly" else ("<=", PEAK_MAX)
        print(f"{self.case}.longest_delay_of_load {self.late_s:.1f} s <= {real.LATE_MAX_S}")
        print(f"{self.case}.size_before {sizes[0]} replicas")
        print(f"{self.case}.peak {max(sizes) / sizes[0]:.2f} times", *floor)
        print(f"{self.case}.smallest_after {min(sizes_from(self.end_s))} replicas")
        print(
            f"{self.case}.failed_after {self.successes[self.calls_until_end:].count(False)} calls"
        )


class BehindEnvoy(Flooded):
    """The calls are counted by the access log and the counter of `regent integrate envoy`."""

    # Calls would otherwise fail whenever gunicorn closes an idle connection that Envoy reuses.
    application = "--keep-alive=0 replica:wsgi"
    # Envoy passes an upload on at once, so it occupies a worker until its client leaves. With 4 ms,
    # the flood adds 4% of work.
    floods = FLOODS | {"abandoned": FLOODS["abandoned"] | {"leaves_after": "0.004s"}}
    waves = {"junk": 2, "instant": 2, "costly": 2, "abandoned": 3, "pulsed": 3}

    def launch(self):
        grpc, metrics = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
        # A pool has no support for Envoy, so its "reload" converts the servers that it has listed
        # for nginx into a file that Envoy watches.
        servers = write(self.folder, "servers", f"server 127.0.0.1:{self.ports[0]};\n")
        endpoints = write(self.folder, "endpoints.json", "{}")
        reload = [sys.executable, str(real.FILES / "envoy_endpoints.py"), servers, endpoints]
        rule = {
            "match": "envoy_cluster_upstream_rq_total",
            "tags": {"envoy_cluster_name": "service"},
        }
        scrape = {
            "url": f"http://{metrics}/stats/prometheus?filter=upstream_rq",
            "interval": "1s",
            "rules": [rule | {"target": self.name, "signal": "arrivals"}],
        }
        pool = self.pool() | {"nginx": servers, "reload": reload}
        config = {"grpc-address": grpc, "pools": [pool], "sources": {"scrape": [scrape]}}
        self.start_agent(self.name, config)
        circuit = f"local/{real.PROJECT}/circuit/{self.name}"
        self.controller.regent_json("circuit", "put", circuit, "-", stdin="service: gunicorn")
        generated = run_regent(
            *("integrate", "envoy", "--circuit", self.name, "--target", self.name),
            *("--listen", "%s:%d" % self.address(), "--agent", grpc, "--metrics", metrics),
        )
        assert generated.code == OK, generated
        source = {"service_name": "pool", "eds_config": {"path_config_source": {"path": endpoints}}}
        cluster = f"type: EDS\n    eds_cluster_config: {json.dumps(source)}"
        config = re.sub("type: STATIC", cluster, generated.out, count=1)
        path = write(self.folder, "envoy.yaml", config)
        self.proxy.argv = [peers.peer("envoy"), "-c", path, "--concurrency", "1"]
        self.proxy.argv += ["--disable-hot-restart", "-l", "warn"]
        self.proxy.start()


class WithHistogram(Flooded):
    """Only Prometheus counts the calls, in the service's own histogram."""

    application = "measured_replica:wsgi"
    floods = {name: FLOODS[name] for name in ("instant", "costly")}  # HAProxy ends junk itself.

    def launch(self):
        self.scenario["target"]["histogram"] = f'http_request_duration_seconds{{job="{self.name}"}}'
        socket = f"{self.folder}/haproxy.sock"
        self.start_agent(self.name, {"pools": [self.pool() | {"haproxy": socket}]})
        self.start_haproxy(socket, f"127.0.0.1:{free_port()}", log_port=free_port())


SOURCES = {"haproxy": Flooded, "envoy": BehindEnvoy, "prometheus": WithHistogram}


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n", 1)[0])
    parser.add_argument("cases", nargs="+", help="a source, a flood, or SOURCE.FLOOD")
    chosen = parser.parse_args().cases
    namespaces.enter(real.CPU_WEIGHT)  # Every process ends with the script.
    port = free_port()
    fleet = Fleet(1, "--prometheus-url", f"http://127.0.0.1:{port}").start()
    cases = [
        kind(fleet, source, flood)
        for source, kind in SOURCES.items()
        for flood in kind.floods
        if {source, flood, f"{source}.{flood}"} & set(chosen)
    ]
    real.start_prometheus(port, [c for c in cases if isinstance(c, WithHistogram)], "15s")
    for case in cases:
        case.launch()
        case.put_target(min=case.size, max=case.size)
    for case in cases:
        real.wait_ready(fleet, case)
    os.nice(-15)  # The load must be on time. The servers have started, and do not inherit this.
    try:
        asyncio.run(real.play(cases, time.time() + real.LEAD_S + 1))
    finally:
        fleet.assert_no_crash()
    for case in cases:
        case.report()
    print(f"The run took {namespaces.cpu_time_s():.0f} s of CPU time", file=sys.stderr)


if __name__ == "__main__":
    main()
