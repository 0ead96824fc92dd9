"""Team blog saturates each resource that it shares with team shop, whose decisions go on."""
import contextlib
import http.server
import itertools
import json
import socket
import ssl
import threading
import time
import urllib.parse

import pytest
from harness import wire
from harness.agent_client import Client, tls_context
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, SLOW, wait_until, write

SHOP, BLOG = "eu/shop/deployment/web", "eu/blog/deployment/web"


class Prometheus(http.server.ThreadingHTTPServer):
    """Returns `value` for every query, but never responds to one that contains "slow"."""

    request_queue_size = 256

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if "slow" in self.path:
                query = urllib.parse.parse_qs(self.path.partition("?")[2])
                self.server.n_slow += 1
                self.server.hanging[self] = float(query["time"][0])
                with contextlib.suppress(OSError):
                    self.rfile.read()
                del self.server.hanging[self]
                return
            self.send_response(200)
            self.end_headers()
            self.wfile.write(
                json.dumps(
                    {
                        "status": "success",
                        "data": {"resultType": "scalar", "result": [1, str(self.server.value)]},
                    }
                ).encode()
            )

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.value, self.n_slow = 10, 0
        self.hanging = {}  # The tick of each slow query for which the controller still waits.
        threading.Thread(target=self.serve_forever).start()


class Teams:
    def __init__(self, fleet, prometheus, stack):
        self.fleet, self.prometheus, self.stack = fleet, prometheus, stack
        for key in (SHOP, BLOG):
            fleet.regent_json("target", "put", key, "-", stdin='{"min": 1, "max": 9}')
        self.shop, self.blog = self.user("sue", "shop"), self.user("bo", "blog")
        self.revisions, self.seqs = itertools.count(100), itertools.count(1)
        self.agent = tls_context(fleet.issue("agent/eu/n1"))

    def user(self, name, namespace=None):
        """Returns the session of an admin of the region eu, or of one of its namespaces."""
        self.fleet.regent_json(
            "auth",
            "role",
            "grant",
            name,
            "admin",
            "--region",
            "eu",
            *(("--namespace", namespace) if namespace else ()),
        )
        folder, c = self.fleet.issue(f"operator/{name}"), self.fleet.any()
        context = ssl.create_default_context(cafile=f"{folder}/ca.pem")
        context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
        context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
        session = self.stack.enter_context(wire.Admin(c.socket, hello=False))
        session.socket.close()
        session.socket = context.wrap_socket(
            socket.create_connection(("127.0.0.1", c.admin_port), 60 * SLOW)
        )
        session.send("hello", protocol=wire.PROTOCOL, program="test")
        session.receive()
        session.write("target list")  # A session without a request is closed.
        return session

    def spec(self, **fields):
        """Returns a spec that differs from all earlier ones."""
        return {"min": 1, "max": next(self.revisions), "replicas": 10, **fields}

    def fill(self, session, cmd, make_args):
        """Sends requests until some are refused, and returns the error."""
        for batch in range(100):
            for i in range(20):
                session.send_write(cmd, **make_args(20 * batch + i))
            errors = [r for r in (session.receive() for _ in range(20)) if r["code"] != "OK"]
            if errors:
                assert errors[0]["code"] == "LIMIT", errors
                return errors[0]["text"]
        pytest.fail("there is no limit")

    def reports(self, *results):
        return sum(
            self.fleet.any().metric(f'regent_reports_total{{result="{result}"}}')
            for result in results or ("accepted", "full", "late", "rate_limited")
        )

    def report(self, keys, n_instances):
        """Reports calls as the agent of both teams, and waits until they are ingested."""
        n = self.reports()
        buckets = [
            {"key": key, "instance": f"i{i}", "start": int(time.time()), "requests": 100}
            for key in keys
            for i in range(n_instances)
        ]
        with Client(self.fleet.any().agent_port, "/report", tls=self.agent) as client:
            client.exchange(
                wire.message(
                    "report",
                    agent="n1",
                    region="eu",
                    epoch=1,
                    seq=next(self.seqs),
                    time=time.time_ns(),
                    buckets=buckets,
                )
            )
        wait_until(lambda: self.reports() > n, 60, "the report is ingested")

    def assert_blog_is_named(self, resource):
        """Team blog and the region's admins see the problem, which does not concern team shop."""
        summary = f"Namespace blog of region eu exceeds its quota of {resource}"
        wait_until(
            lambda: summary in str(self.blog.write("health")),
            60,
            lambda: self.fleet.regent("status").out,
        )
        assert "Namespace shop" not in self.fleet.regent("status").out
        assert "blog" not in str(self.shop.write("health"))

    def assert_shop_works(self):
        """Team shop changes its target, which then follows its metric."""
        self.shop.write(
            "target put",
            key=SHOP,
            spec=self.spec(metrics=[{"name": "jobs", "query": "jobs", "per_replica": 1}]),
        )
        self.prometheus.value += 2
        wait_until(
            lambda: self.shop.write("target show", key=SHOP)["desired"] == self.prometheus.value,
            60,
            lambda: self.fleet.regent("explain", "target", SHOP, "-v").out,
        )


@pytest.fixture
def teams(request):
    """The small database and the missing rate limit only shorten the test."""
    with contextlib.ExitStack() as stack:
        prometheus = stack.enter_context(Prometheus())
        stack.callback(prometheus.shutdown)
        fleet = stack.enter_context(
            running_fleet(
                1,
                *FAST_ELECTION,
                "--scaling-interval",
                getattr(request, "param", "1s"),
                "--db-max-size",
                "16MiB",
                "--write-rate-limit",
                "0",
                "--prometheus-url",
                f"http://127.0.0.1:{prometheus.server_port}",
                validity="1d",
            )
        )
        yield Teams(fleet, prometheus, stack)


def test_queries_and_target_checks(teams):
    for i in range(5):
        teams.blog.write(
            "target put",
            key=f"{BLOG}{i}",
            spec=teams.spec(
                metrics=[{"name": f"q{k}", "query": f"slow_{i}_{k}"} for k in range(16)]
            ),
        )
    wait_until(lambda: teams.prometheus.n_slow >= 100, 60, "the slow queries fill some ticks")
    teams.assert_shop_works()
    teams.assert_blog_is_named("Prometheus queries")

    for _ in range(8):
        teams.blog.send_write(
            "target check", key=BLOG, spec=teams.spec(metrics=[{"name": "a", "query": "slow"}])
        )
    teams.shop.write(
        "target check", key=SHOP, spec=teams.spec(metrics=[{"name": "a", "query": "jobs"}])
    )
    assert "BUSY" in [teams.blog.receive()["code"] for _ in range(8)]


@pytest.mark.parametrize("teams", ["5s"], indirect=True)  # Queries then get their full time.
def test_decision_is_committed_while_queries_of_its_tick_hang(teams):
    teams.blog.write(
        "target put", key=BLOG, spec=teams.spec(metrics=[{"name": "a", "query": "slow"}])
    )
    teams.shop.write(
        "target put",
        key=SHOP,
        spec=teams.spec(metrics=[{"name": "jobs", "query": "jobs", "per_replica": 1}]),
    )
    teams.prometheus.value = 12

    def decided_first():
        target = teams.shop.write("target show", key=SHOP)
        teams.prometheus.value = target["desired"] + 2  # Every tick commits a change.
        return target.get("tick", 0) // 10**9 in list(teams.prometheus.hanging.values())

    wait_until(decided_first, 60, "a decision of shop precedes the queries of blog")


@pytest.mark.parametrize("kind", ["target", "circuit"])
def test_policy_cpu_time(teams, kind, tmp_path):
    """The second region turns on the budget of eu, which blog must not use up."""
    work = (
        "count([1 | some a in numbers.range(1, to_number(input.labels.size)); "
        "some b in numbers.range(1, 100); a + b < 0])"
    )
    write(
        str(tmp_path),
        "scaling.rego",
        "package scaling\n" f"desired_replicas := to_number(input.labels.want) + {work}\n",
    )
    write(str(tmp_path), "circuit.rego", "package circuit_breaker\n" f"open if {work} > 0\n")
    teams.fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu")
    teams.fleet.regent_json(
        "target", "put", "us/a/deployment/a", "-", "--create-region", stdin='{"min": 1, "max": 9}'
    )
    # The budget of 300 objects is 650 ms per tick. An evaluation of this size takes 15 ms on a
    # fast CPU, so they exceed it sevenfold, and each still ends well within its limit of steps.
    labels = {"want": "10", "size": "20000"}
    keys = [f"eu/blog/{kind.replace('target', 'deployment')}/x{i}" for i in range(300)]
    for key in keys:
        teams.blog.write(
            f"{kind} put",
            key=key,
            spec=teams.spec(labels=labels)
            if kind == "target"
            else {"service": "s", "labels": labels},
        )
    if kind == "circuit":  # Its policy is evaluated only while there are calls.
        wait_until(
            lambda: teams.report(keys, 1) or "CPU time" in teams.fleet.regent("status").out,
            60,
            "the circuits are throttled",
        )
    teams.assert_blog_is_named("CPU time")
    teams.shop.write("target put", key=SHOP, spec=teams.spec(labels={"want": "12", "size": "1"}))
    wait_until(
        lambda: teams.shop.write("target show", key=SHOP)["desired"] == 12,
        60,
        lambda: teams.fleet.regent("explain", "target", SHOP, "-v").out,
    )
    assert "Region eu exceeds" not in teams.fleet.regent("status").out
    teams.fleet.any().kill()  # Under a sanitizer, an evaluation can outlast a shutdown.


def test_metric_windows(teams):
    """Each instance of a circuit has a long window, and one agent reports for both teams."""
    circuits = [f"eu/blog/circuit/c{i}" for i in range(130)]
    for key in circuits:
        teams.blog.write(
            "circuit put",
            key=key,
            spec={"service": "s", "each": "instance", "settings": {"window": "1h"}},
        )

    def blog_is_full():
        for i in range(0, len(circuits), 45):
            teams.report(circuits[i : i + 45], 100)
        return teams.fleet.any().metric('regent_report_buckets_total{result="full"}') > 0

    wait_until(blog_is_full, 90, "windows of blog are dropped")
    n_full = teams.reports("full")
    teams.report(["eu/shop/circuit/pay"], 1)
    assert teams.reports("full") == n_full
    teams.assert_blog_is_named("metric windows")
    teams.fleet.any().kill()  # Under a sanitizer, saving these windows can outlast a shutdown.


def test_audit_space(teams):
    sre, note = teams.user("sre"), "n" * 1000
    for session in (sre, teams.shop):  # They use up the minimum that every user has.
        for _ in range(50):
            session.write("target put", key=SHOP, spec=teams.spec(), note=note)
    for session in (teams.blog, teams.user("bea", "blog"), teams.user("ben", "blog")):
        assert "the audit log has no space" in teams.fill(
            session, "target put", lambda _: {"key": BLOG, "spec": teams.spec(), "note": note}
        )
    teams.assert_shop_works()
    sre.write("target put", key=BLOG, spec=teams.spec())
    teams.blog.write("target override", key=BLOG, replicas=3)
    teams.blog.write("target release", key=BLOG)
    teams.fleet.regent_json("cluster", "audit", "verify")


def test_storage(teams):
    large = {"metrics": [{"name": f"q{k}", "query": "jobs" + " " * 4000} for k in range(5)]}
    assert "namespace blog would exceed its storage quota" in teams.fill(
        teams.blog, "target put", lambda i: {"key": f"{BLOG}{i}", "spec": teams.spec(**large)}
    )
    teams.assert_blog_is_named("storage")
    teams.shop.write("target put", key=f"{SHOP}2", spec=teams.spec(**large))
    teams.assert_shop_works()
