"""Team blog saturates each resource that it shares with team shop, whose decisions go on."""
import contextlib
import http.server
import itertools
import json
import socket
import ssl
import threading

import pytest
import wire
from conftest import running_fleet
from fleet import FAST_ELECTION, SLOW, wait_until

SHOP, BLOG = "eu/shop/deployment/web", "eu/blog/deployment/web"


class Prometheus(http.server.ThreadingHTTPServer):
    """Returns `value` for every query, but never responds to one that contains "slow"."""
    request_queue_size = 256

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if "slow" in self.path:
                self.server.n_slow += 1
                self.rfile.read()
                return
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"status": "success", "data": {
                "resultType": "scalar", "result": [1, str(self.server.value)]}}).encode())

        def log_message(self, *_):
            pass

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.value, self.n_slow = 10, 0
        threading.Thread(target=self.serve_forever).start()


class Teams:
    def __init__(self, fleet, prometheus, stack):
        self.fleet, self.prometheus, self.stack = fleet, prometheus, stack
        for key in (SHOP, BLOG):
            fleet.regent_json("target", "put", key, "-", stdin='{"min": 1, "max": 9}')
        self.shop, self.blog = self.user("sue", "shop"), self.user("bo", "blog")
        self.revisions = itertools.count(100)

    def user(self, name, namespace=None):
        """Returns the session of an admin of the region eu, or of one of its namespaces."""
        self.fleet.regent_json("role", "grant", name, "admin", "--region", "eu",
                               *(("--namespace", namespace) if namespace else ()))
        folder, c = self.fleet.issue(f"operator/{name}"), self.fleet.any()
        context = ssl.create_default_context(cafile=f"{folder}/ca.pem")
        context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
        context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
        session = self.stack.enter_context(wire.Admin(c.socket, hello=False))
        session.socket.close()
        session.socket = context.wrap_socket(
            socket.create_connection(("127.0.0.1", c.admin_port), 60 * SLOW))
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

    def assert_shop_works(self):
        """Team shop changes its target, which then follows its metric."""
        self.shop.write("target put", key=SHOP, spec=self.spec(
            metrics=[{"name": "jobs", "query": "jobs", "per_replica": 1}]))
        self.prometheus.value += 2
        wait_until(lambda: self.shop.write("target show", key=SHOP)["desired"]
                   == self.prometheus.value, 60,
                   lambda: self.fleet.regent("explain", "target", SHOP, "-v").out)


@pytest.fixture
def teams():
    """The small database and the missing rate limit only shorten the test."""
    with contextlib.ExitStack() as stack:
        prometheus = stack.enter_context(Prometheus())
        stack.callback(prometheus.shutdown)
        fleet = stack.enter_context(running_fleet(
            1, *FAST_ELECTION, "--scaling-interval", "1s", "--db-max-size", "16",
            "--write-rate-limit", "0", "--prometheus-url",
            f"http://127.0.0.1:{prometheus.server_port}", validity="1d"))
        yield Teams(fleet, prometheus, stack)


def test_queries_and_target_checks(teams):
    for i in range(5):
        teams.blog.write("target put", key=f"{BLOG}{i}", spec=teams.spec(
            queries={f"q{k}": f"slow_{i}_{k}" for k in range(16)}))
    wait_until(lambda: teams.prometheus.n_slow >= 100, 60, "the slow queries fill some ticks")
    teams.assert_shop_works()

    for _ in range(8):
        teams.blog.send_write("target check", key=BLOG, spec=teams.spec(queries={"a": "slow"}))
    teams.shop.write("target check", key=SHOP, spec=teams.spec(queries={"a": "jobs"}))
    assert "BUSY" in [teams.blog.receive()["code"] for _ in range(8)]


def test_audit_space(teams):
    sre, note = teams.user("sre"), "n" * 1000
    for session in (sre, teams.shop):  # They use up the minimum that every user has.
        for _ in range(50):
            session.write("target put", key=SHOP, spec=teams.spec(), note=note)
    for session in (teams.blog, teams.user("bea", "blog"), teams.user("ben", "blog")):
        assert "the audit log has no space" in teams.fill(
            session, "target put", lambda _: {"key": BLOG, "spec": teams.spec(), "note": note})
    teams.assert_shop_works()
    sre.write("target put", key=BLOG, spec=teams.spec())
    teams.blog.write("target set", key=BLOG, replicas=3)
    teams.blog.write("target resume", key=BLOG)
    teams.fleet.regent_json("audit", "verify")


def test_storage(teams):
    large = {"queries": {f"q{k}": "jobs" + " " * 4000 for k in range(5)}}
    assert "namespace blog would exceed its storage quota" in teams.fill(
        teams.blog, "target put", lambda i: {"key": f"{BLOG}{i}", "spec": teams.spec(**large)})
    teams.shop.write("target put", key=f"{SHOP}2", spec=teams.spec(**large))
    teams.assert_shop_works()
