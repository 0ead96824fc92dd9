"""Tests metrics without Prometheus. The tests write the pods and the Deployments' status, so
they need a control plane of their own, on which only the HPA controller runs.
"""
import contextlib
import json
import os
import socket
import threading
import time

import pytest
import yaml
from harness import replica_summaries
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, HttpServer, code_blocks, run_regent, wait_until, write
from hpa_states import NO_LIMITS, State, container, create_pod

CONTROLLERS = "horizontalpodautoscaling"
MANAGER_FLAGS = ["--horizontal-pod-autoscaler-sync-period=3s"]
FIRST_SEED = int(os.environ.get("FIRST_SEED", 0))
CPU = {"resource": "cpu", "utilization": 70}
BACKLOG = {"name": "backlog", "external": {"metric": "backlog"}, "per_replica": 10}


@pytest.fixture(scope="module")
def fleet(plane):
    with running_fleet(1, *FAST_ELECTION, "--scaling-interval", "1s") as fleet:
        fleet.scaler = fleet.agent("kubernetes", "default", *plane.agent_flags(), hook=())
        yield fleet


class Workload:
    """The Deployment "web" with two ready pods, and a target that may scale in at once."""

    def __init__(self, plane, fleet, namespace):
        self.plane, self.fleet, self.namespace = plane, fleet, namespace
        self.key = f"default/{namespace}/deployment/web"
        self.path, self.pods = plane.deployment(namespace, "web", 2), []
        self.add_pods(2)

    def add_pods(self, count, **options):
        for _ in range(count):
            self.pods.append(
                create_pod(self.plane, self.namespace, "web", f"web-{len(self.pods)}", **options)
            )
        self.plane.patch(
            f"{self.path}/status",
            {"status": {"replicas": len(self.pods), "readyReplicas": len(self.pods)}},
        )

    def set_cpu(self, *cores):
        self.plane.set_metrics(
            self.namespace,
            usage={
                f"web-{i}": {"app": {"cpu": str(each), "memory": "256Mi"}}
                for i, each in enumerate(cores)
            },
        )

    def put(self, *metrics, agent="kubernetes", **spec):
        self.fleet.regent_json(
            "target",
            "put",
            self.key,
            "-",
            stdin=json.dumps(
                {
                    "min": 1,
                    "max": 100,
                    "actuator": {"agent": agent},
                    "metrics": metrics,
                    "settings": {"scale_down": {"stabilization": 0}, "window": "10s"},
                    **spec,
                }
            ),
        )

    def explain(self):
        return self.fleet.regent("explain", "target", self.key, "-v").out

    def metrics(self):
        now = self.fleet.regent_json("explain", "target", self.key).get("now", {})
        return now.get("input", {}).get("metrics", {})

    def wait(self, *texts):
        wait_until(lambda: all(map(self.explain().__contains__, texts)), 90, self.explain)

    def wait_size(self, size):
        wait_until(lambda: self.plane.replicas(self.path) == size, 90, self.explain)

    def assert_stays(self, size):
        self.fleet.wait_ticks("scale", 3)
        assert self.plane.replicas(self.path) == size, self.explain()


@pytest.fixture
def web(plane, fleet, namespace):
    workload = Workload(plane, fleet, namespace)
    yield workload
    fleet.regent("target", "delete", workload.key)


def test_load_step_takes_one_write_and_does_not_overshoot(plane, fleet, web):
    web.set_cpu(0.7, 0.7)
    web.put(CPU)
    wait_until(
        lambda: fleet.scaler.post("/v1/signals", {"target": web.key, "cpu": 50})[0] == 200,
        90,
        "the agent accepts a report, which must have no effect",
    )
    wait_until(lambda: web.metrics() == {"cpu_avg": 0.7, "memory_avg": 0.25}, 90, web.explain)
    web.set_cpu(3.5, 3.5)
    web.wait_size(10)
    # The new pods are ready and busy starting, and the old ones still show the overload.
    web.add_pods(8, state="just-ready")
    web.set_cpu(*[3.5] * 10)
    web.wait("measured as 3.5")
    web.assert_stays(10)
    assert plane.get(web.path)["metadata"]["generation"] == 2
    replay = fleet.regent("policy", "replay", "--exact", "--region", "default", "--since", "1h")
    assert replay.code == 0, replay


def test_external_metric_of_the_datadog_guide_scales(plane, web):
    guide = "src/docs/guides/metric-sources.md"
    blocks = code_blocks(guide, "yaml", "External metrics on Kubernetes")
    definition, spec = (
        yaml.safe_load(text.replace("perReplica", "per_replica")) for text in blocks
    )
    name = "datadogmetric@{namespace}:{name}".format(**definition["metadata"])
    plane.set_metrics(web.namespace, external={name: [120]}, age_s={name: 90})
    web.put(*spec["metrics"])
    web.wait_size(4)


def test_old_samples_change_no_size(plane, web):
    plane.set_metrics(web.namespace, age_s={"web-0": 200, "web-1": 200, "backlog": 600})
    plane.set_metrics(web.namespace, external={"backlog": [90]})
    web.set_cpu(3.5, 3.5)
    web.put(CPU, BACKLOG)
    web.wait("cpu_avg: stale", "backlog: stale")
    web.assert_stays(2)
    web.set_cpu(0.1, 0.1)
    plane.set_metrics(web.namespace, age_s={"web-0": 0, "web-1": 200, "backlog": 600})
    web.wait("cpu_avg: partial", "covers 50% of the replicas")


def test_workloads_that_share_pods_are_not_scaled(plane, fleet, web):
    canary = f"default/{web.namespace}/deployment/canary"
    plane.deployment(
        web.namespace,
        "canary",
        1,
        selector={
            "matchExpressions": [{"key": "app", "operator": "In", "values": ["web", "canary"]}]
        },
    )
    fleet.regent_json(
        "target",
        "put",
        canary,
        "-",
        stdin=json.dumps({"min": 1, "max": 9, "actuator": {"agent": "kubernetes"}}),
    )
    web.set_cpu(3.5, 3.5)  # The very first decision must not be applied either.
    web.put(CPU)
    web.wait("workload: AmbiguousSelector", canary)
    web.wait("3.5")
    web.assert_stays(2)
    fleet.regent_json("target", "delete", canary)
    web.wait_size(10)


def test_missing_request_is_explained_and_blocks_only_scale_in(plane, fleet, web):
    create_pod(plane, web.namespace, "web", "bare", containers=[container("logger")])
    web.set_cpu(0.01, 0.01)
    plane.set_metrics(web.namespace, external={"backlog": [0]})
    web.put(CPU, BACKLOG)
    cause = "missing request for cpu in container logger of pod bare"
    web.wait(cause, "backlog: fresh")
    wait_until(lambda: cause in fleet.regent("status").out, 60, lambda: fleet.regent("status"))
    web.assert_stays(2)
    plane.set_metrics(web.namespace, external={"backlog": [30, 20]})
    web.wait_size(5)


def test_refused_and_absent_apis_are_explained(plane, fleet, web):
    token, _ = plane.service_account(
        web.namespace,
        [
            {
                "apiGroups": ["", "apps", "autoscaling", "metrics.k8s.io"],
                "resources": ["*"],
                "verbs": ["*"],
            }
        ],
    )
    agent = fleet.agent("limited", "default", *plane.agent_flags(token), hook=())
    service = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io"
    manifest = {**plane.get(service), "metadata": {"name": "v1beta1.metrics.k8s.io"}}
    plane.delete(service)
    try:
        web.put(CPU, BACKLOG, agent="limited")
        web.wait("check that metrics-server is installed", "backlog: missing", "forbidden")
    finally:
        plane.create(manifest)
    web.set_cpu(1.4, 1.4)
    web.wait_size(4)
    agent.stop()


def test_pods_that_do_not_fit_affect_only_their_namespace(plane, fleet, web):
    noisy = Workload(plane, fleet, plane.namespace())

    def labeled_pod(name, n):
        return plane.create(
            {
                "apiVersion": "v1",
                "kind": "Pod",
                "spec": {"containers": [container("app")]},
                "metadata": {
                    "namespace": noisy.namespace,
                    "name": name,
                    "labels": {f"{i:x}": "" for i in range(n)},
                },
            }
        )

    for workload in (web, noisy):
        workload.set_cpu(0.7, 0.7)
        workload.put(CPU)
    huge = labeled_pod("huge", 30000)
    noisy.wait(f"{noisy.namespace}/huge")
    plane.call("DELETE", huge, {"gracePeriodSeconds": 0})
    wait_until(lambda: "cpu_avg" in noisy.metrics(), 90, noisy.explain)
    for i in range(17):  # Each takes 4 of the namespace's 64 MiB.
        labeled_pod(f"many-{i}", 24000)
    noisy.wait(f"{noisy.namespace}/many-16")
    web.set_cpu(1.4, 1.4)
    web.wait_size(4)
    fleet.regent("target", "delete", noisy.key)
    plane.call("DELETE", f"/api/v1/namespaces/{noisy.namespace}/pods", {"gracePeriodSeconds": 0})


class Exporter(HttpServer):
    """Serves 100 calls per second, which take 100 to 250 ms and of which a tenth fail."""

    @property
    def body(self):
        n = int(time.monotonic() * 10)
        lines = [
            'jobs{queue="a"} 20',
            'jobs{queue="b"} 10',
            'jobs{queue="c"} 900',
            "# TYPE http_seconds histogram",
        ]
        for code, count in (("200", 9 * n), ("503", n)):
            lines += [
                f'http_seconds_bucket{{code="{code}",le="{le}"}} {below}'
                for le, below in ((0.1, 0), (0.25, count), ("+Inf", count))
            ]
            lines.append(f'http_seconds_count{{code="{code}"}} {count}')
        return "\n".join([*lines, ""]).encode()

    @body.setter
    def body(self, _):
        pass


@pytest.fixture
def exporter():
    with contextlib.closing(Exporter("text/plain")) as server:
        yield server


def test_scraped_gauge_scales_and_a_failed_scrape_keeps_the_size(web, exporter):
    web.put(
        {
            "name": "jobs",
            "average": 10,
            "scrape": {"port": exporter.port, "metric": "jobs", "selector": "queue in (a,b)"},
        }
    )
    web.wait_size(6)
    assert "Authorization" not in exporter.headers
    exporter.status = 500
    web.wait("cannot scrape pod web-0", "status 500")
    web.assert_stays(6)


def test_slow_pods_of_one_namespace_leave_scrape_slots_free(plane, fleet, web, exporter):
    web.put(
        {
            "name": "jobs",
            "average": 10,
            "scrape": {"port": exporter.port, "metric": "jobs", "selector": "queue in (a,b)"},
        }
    )
    web.wait_size(6)
    slow, scrapes = Workload(plane, fleet, plane.namespace()), []

    def is_open(connection):
        try:
            while connection.recv(4096, socket.MSG_DONTWAIT):
                pass
        except BlockingIOError:
            return True
        return False

    with socket.create_server(("127.0.0.1", 0)) as silent, contextlib.ExitStack() as stack:
        slow.put(
            *(
                {
                    "name": f"m{i}",
                    "average": 1,
                    "scrape": {"port": silent.getsockname()[1], "metric": "m"},
                }
                for i in range(10)
            )
        )
        stack.callback(fleet.regent, "target", "delete", slow.key)
        silent.settimeout(300)
        for _ in range(20):  # Each entry scrapes two pods, and may take 6 of the 8 slots.
            scrapes.append(stack.enter_context(silent.accept()[0]))
            assert sum(map(is_open, scrapes)) <= 2 * 6


def test_scraped_histogram_supplies_an_slo(fleet, web, exporter):
    """The target is the guide's first example, with the exporter's port and histogram."""
    (example,) = code_blocks("src/docs/guides/kubernetes-metrics.md", "yaml", "Get started")
    spec = yaml.safe_load(example)["spec"]
    (entry,) = spec["metrics"]
    entry["scrape"].update(port=exporter.port, metric="http_seconds")
    web.put(entry, slo={"p99_latency": spec["slo"]["p99Latency"]}, concurrency=spec["concurrency"])
    expected = {
        "request_rate": 200,
        "error_rate": 0.1,
        "p99_latency_ms": 248,
        "rejected_rate": 0,
        "slow_rate": 0,
    }

    def matches_despite_reports():
        fleet.scaler.outcomes({"target": web.key, "ok": False, "duration_ms": 9000, "count": 900})
        return web.metrics() == pytest.approx(expected, rel=0.2)

    wait_until(matches_despite_reports, 120, web.explain)
    wait_until(lambda: web.plane.replicas(web.path) > 2, 90, web.explain)


def test_scrapes_name_the_pods_whose_calls_fail(fleet, web, exporter):
    scrape = {"port": exporter.port, "metric": "http_seconds"}
    web.put({"name": "request_rate", "scrape": scrape}, concurrency=4)
    listed = replica_summaries.wait_for(fleet, web.key, lambda listed: len(listed) == 2)
    assert set(listed) == {"web-0", "web-1"}
    for counts in listed.values():
        assert counts.failures == pytest.approx(counts.calls / 10, abs=1)
        assert 100_000 < counts.time_us / counts.timed < 250_000


def test_unscraped_pods_make_the_calls_partial(web, exporter):
    web.add_pods(2, address="127.0.0.2")  # The exporter does not listen there.
    scrape = {"port": exporter.port, "metric": "http_seconds"}
    web.put({"name": "request_rate", "scrape": scrape}, concurrency=4)
    web.wait("request_rate: partial", "covers 50% of the replicas")


def test_pods_whose_workers_count_separately_have_no_metric(web):
    class Workers(Exporter):
        @Exporter.body.getter
        def body(self):
            # Each round scrapes two pods, so that each of them reaches the three workers in turn.
            count = 100000 + 1000 * (self.n_requests % 3) + self.n_requests
            return f"calls_total {count}\n".encode()

    with contextlib.closing(Workers("text/plain")) as exporter:
        scrape = {"port": exporter.port, "metric": "calls_total"}
        web.put({"name": "request_rate", "scrape": scrape}, concurrency=4)
        web.wait("the counters fall without a restart")
        wait_until(lambda: "request_rate" not in web.metrics(), 60, web.explain)


def test_agent_that_may_have_lost_its_lease_counts_no_calls(plane, fleet, web, exporter):
    """They would be added to those that the next holder counts."""
    agent = fleet.agent(
        "elected",
        "default",
        *plane.agent_flags(),
        "--labels",
        "role=scaler",
        proxied="/rpc",
        hook=(),
    )
    web.put(
        {"name": "request_rate", "scrape": {"port": exporter.port, "metric": "http_seconds"}},
        actuator={"labels": {"role": "scaler"}},
        slo={"p99_latency": "1s"},
        min=2,
    )
    wait_until(lambda: web.metrics().get("request_rate", 0) > 150, 120, web.explain)
    agent.proxies[1].blackhole()
    wait_until(lambda: not web.metrics().get("request_rate"), 60, web.explain)
    agent.proxies[1].heal()
    agent.stop()


def test_only_the_workloads_own_pods_are_scraped(plane, web, exporter):
    for pod in web.pods:
        plane.call("DELETE", pod, {"gracePeriodSeconds": 0})
    create_pod(plane, plane.namespace(), "web", "other-namespace")
    create_pod(plane, web.namespace, "db", "other-workload")
    create_pod(plane, web.namespace, "web", "finished", "succeeded")
    create_pod(plane, web.namespace, "web", "c", hostNetwork=True)
    web.put(
        {
            "name": "jobs",
            "average": 10,
            "scrape": {
                "port": exporter.port,
                "metric": "jobs",
                "path": f"@127.0.0.1:{exporter.port}/",
            },
        }
    )
    web.wait("cannot scrape pod c: it uses the host network")
    before = exporter.n_requests
    create_pod(plane, web.namespace, "web", "b", address="169.254.0.1")
    web.wait("cannot scrape pod b: its address")
    create_pod(plane, web.namespace, "web", "a", address="127.0.0.2")
    web.wait("cannot scrape pod a: GET http://127.0.0.2:")
    assert exporter.n_requests == before


def first_hpa_results(plane, namespace, states):
    """Creates the HPAs, and returns each as it was after its first sync. That changes the size,
    so it is then deleted.
    """
    results, path = {}, f"/apis/autoscaling/v2/namespaces/{namespace}/horizontalpodautoscalers"
    version = plane.get(path)["metadata"]["resourceVersion"]

    def collect():
        for _, hpa in plane.watch(path, version):
            name = hpa["metadata"]["name"]
            if hpa["status"].get("conditions") and results.setdefault(name, hpa) is hpa:
                plane.delete(f"{path}/{name}")
            if len(results) == len(states):
                return

    collector = threading.Thread(target=collect, daemon=True)
    collector.start()
    for state in states:
        plane.hpa(
            namespace,
            state.name,
            minReplicas=1,
            maxReplicas=1000,
            metrics=state.metrics,
            behavior=NO_LIMITS,
        )
    wait_until(lambda: not collector.is_alive(), 300, "the first sync of every HPA")
    return results


def test_imported_hpa_gives_the_same_recommendation_in_200_random_states(plane, fleet, namespace):
    states = [State(seed) for seed in range(FIRST_SEED, FIRST_SEED + 200)]
    paths = [state.create(plane, namespace) for state in states]
    hpas = first_hpa_results(plane, namespace, states)
    plane.processes["controller-manager"].kill()
    for state, path in zip(states, paths):
        plane.patch(f"{path}/scale", {"spec": {"replicas": state.replicas}})
    # An HPA that lacks a metric keeps the size, and recommends nothing.
    expected = {
        state.name: hpas[state.name]["status"]["desiredReplicas"] or state.replicas
        for state in states
    }
    changes = [expected[state.name] - state.replicas for state in states]
    assert min(sum(n > 0 for n in changes), sum(n < 0 for n in changes), changes.count(0)) >= 30

    imported = run_regent(
        *("import", "-o", "targets", "--agent", "kubernetes", "-f"),
        write(
            fleet.home,
            "hpas.json",
            json.dumps({"apiVersion": "v1", "kind": "List", "items": list(hpas.values())}),
        ),
    )
    assert imported.code == 0, imported
    fleet.regent_json("apply", "-f", write(fleet.home, "targets.yaml", imported.out))

    def differences():
        fleet.wait_ticks("scale", 1)
        desired = {
            row["key"].split("/")[-1]: row.get("desired")
            for row in fleet.regent_json("target", "list")
        }
        return [state for state in states if desired[state.name] != expected[state.name]]

    def describe():
        return "\n".join(
            f"{vars(state)}\n{hpas[state.name]['status']}\n"
            + fleet.regent(
                "explain", "target", f"default/{namespace}/deployment/{state.name}", "-v"
            ).out
            for state in differences()[:5]
        )

    wait_until(lambda: not differences() and not differences(), 90, describe)
