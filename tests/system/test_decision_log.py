"""The decision log of controllers and agents, with a collector that fails, is slow, and
is gone for a while."""
import gzip
import http.server
import json
import os
import re
import ssl
import subprocess
import threading
import time

import pytest
from conftest import running
from fleet import (OK, SLOW, USAGE, free_port, http_get, make_bundle, program,
                   run_regent, until, write)

RULES = """package a

allow if input.user == "bob"
"""


class Collector:
    """Keeps the events of the arrays that it takes. With `pki`, a folder, it speaks TLS
    with whoever has a certificate of the same authority. Metrics are counted."""

    def __init__(self, pki=None):
        self.port, self.events, self.refused = free_port(), [], 0
        self.status, self.wait_s, self.server = 200, 0, None
        self.pki, self.token, self.metrics = pki, None, 0

    def start(self):
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                time.sleep(outer.wait_s)
                if self.path == "/v1/metrics":
                    outer.metrics += 1
                    self.send_response(200)
                    self.end_headers()
                    return
                outer.token = self.headers["Authorization"]
                if outer.status == 200:
                    assert self.path == "/logs"
                    assert self.headers["Content-Encoding"] == "gzip"
                    outer.events += json.loads(gzip.decompress(body))
                else:
                    outer.refused += 1
                self.send_response(outer.status)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer(
            ("127.0.0.1", self.port), Handler)
        self.server.daemon_threads = True
        if self.pki is not None:
            tls = ssl.create_default_context(
                ssl.Purpose.CLIENT_AUTH, cafile=f"{self.pki}/ca.pem")
            tls.verify_mode = ssl.CERT_REQUIRED
            tls.load_cert_chain(f"{self.pki}/cert.pem", f"{self.pki}/key.pem")
            self.server.socket = tls.wrap_socket(self.server.socket,
                                                 server_side=True)
        threading.Thread(target=self.server.serve_forever).start()

    def stop(self):
        if self.server is not None:
            self.server.shutdown()
            self.server.server_close()
            self.server = None

    def has(self, ids):
        """Has it all of these?"""
        return set(ids) <= {event["decision_id"] for event in self.events}


def masks():
    """The example of the manual, which both programs have."""
    found = [re.search(r"DECISION LOG.*?\.nf\n(.*?)\.fi\n", subprocess.run(
        [program(name), "--man"], check=True, capture_output=True,
        text=True).stdout, re.S).group(1) for name in
        ("regentd", "regent-agent")]
    assert found[0] == found[1]
    return found[0]


def ask(port, user):
    """The id of a decision about the user."""
    status, text = http_get(port, "/v1/data/a/allow", "POST", json.dumps(
        {"input": {"user": user, "password": "secret", "card": "1234"}}))
    answer = json.loads(text)
    assert status == 200 and answer.get("result", False) == (user == "bob")
    return answer["decision_id"]


def options(collector):
    return ("--decision-log", f"http://127.0.0.1:{collector.port}",
            "--decision-log-min-delay", "10", "--decision-log-max-delay", "20")


def check(events):
    """Nothing secret, nothing that was dropped, nothing twice."""
    for word in ("secret", "1234", "monitor"):
        assert word not in json.dumps([event["input"] for event in events])
    ids = [event["decision_id"] for event in events]
    assert len(ids) == len(set(ids))


def test_a_collector_gets_all_whatever_happens_to_it(tmp_path):
    collector = Collector()
    collector.start()
    folder = make_bundle(str(tmp_path), {"log.rego": masks(), "a.rego": RULES},
                         manifest={"revision": "r7"})
    try:
        with running(1, "--anonymous-data-api", "--scaling-interval", "1000",
                     *options(collector)) as fleet:
            controller = fleet.controllers[1]
            answer = fleet.regent("bundle", "push", folder, "--region", "eu")
            assert answer.code == OK, answer
            agent = fleet.agent("n1", "eu", *options(collector))
            until(lambda: http_get(agent.http, "/health?bundles")[0] == 200
                  and "result" in http_get(agent.http, "/v1/data/a")[1],
                  30, "the agent has the policy")

            ids = [ask(port, "bob") for port in (controller.http, agent.http)]
            ask(agent.http, "monitor")
            until(lambda: collector.has(ids), 30, "they are collected")

            collector.status = 503  # it fails
            ids += [ask(controller.http, "al"), ask(agent.http, "al")]
            until(lambda: collector.refused >= 2, 30, "it refuses them")
            collector.status, collector.wait_s = 200, 0.5 * SLOW  # it is slow
            begun = time.monotonic()
            ids += [ask(controller.http, "bob") for _ in range(20)]
            assert time.monotonic() - begun < 10 * SLOW
            until(lambda: collector.has(ids), 60, "they come again")
            collector.wait_s = 0

            collector.stop()  # it is gone, and so are we for a moment
            ids += [ask(controller.http, "bob"), ask(agent.http, "bob")]
            for process in (controller, agent):
                process.stop(10)
                process.start()
            collector.start()
            until(lambda: collector.has(ids), 60, "nothing is lost")
            check([event for event in collector.events
                   if event["path"] == "a/allow"])
            labels = {event["labels"]["id"]: event["labels"]
                      for event in collector.events}
            assert set(labels) == {"1", "n1"}
            assert labels["n1"]["region"] == "eu"

            fleet.ask_json("target", "put", "eu/shop/deployment/web", "-",
                           stdin=json.dumps({"min": 2, "max": 4,
                                             "actuator": {"agent": "n1"}}))
            own = until(lambda: [event for event in collector.events
                                 if event["path"] == "scaling"], 60,
                        "a decision of the controller's own")[0]
            assert own["result"]["key"] == "eu/shop/deployment/web"
            assert own["bundles"] == {"eu": {"revision": "r7"}}
            assert own["input"]["deployment"] == "web"
    finally:
        collector.stop()


def test_a_file_gets_a_line_each_and_each_tick_if_asked_to(tmp_path):
    path, key = os.path.join(tmp_path, "log"), "eu/shop/circuit/pay"

    def events(package):
        if not os.path.exists(path):
            return []
        with open(path, encoding="utf-8") as log:
            found = [json.loads(line) for line in log if line[-1] == "\n"]
        return [event for event in found if event.get("path") == package]
    with running(0, "--decision-log", path, "--decision-log-ticks") as fleet:
        answer = fleet.regent("bundle", "push", make_bundle(str(tmp_path)),
                              "--region", "eu")
        assert answer.code == OK, answer
        assert http_get(fleet.controllers[1].http, "/v1/data/lib")[0] == 200
        until(lambda: events("lib"), 30, "the answer is logged")
        fleet.ask_json("circuit", "put", key, "-", stdin='{"service": "pay"}')
        agent = fleet.agent("n1", "eu")
        seen = until(lambda: agent.outcomes({"circuit": "pay", "ok": True,
                                             "count": 50}) and
                     [event["result"] for event in events("circuit_breaker")
                      if "reason" not in event["result"]], 60,
                     "a tick that changed nothing is logged")
        assert seen[0] == {"key": key, "circuit": {"state": "closed"}}


def test_a_collector_may_ask_who_we_are(tmp_path):
    authority = str(tmp_path / "authority")
    token = write(str(tmp_path), "token", "t0ken\n")
    assert run_regent("pki", "init", authority).code == OK
    for name in ("1", "2"):
        answer = run_regent("pki", "issue", authority, f"member/{name}",
                            str(tmp_path / name), "--host", "localhost")
        assert answer.code == OK, answer
    collector = Collector(str(tmp_path / "1"))
    collector.start()
    folder = make_bundle(str(tmp_path / "bundle"))
    try:
        url = f"https://localhost:{collector.port}"
        with running(0, "--decision-log", url,
                     "--decision-log-pki", str(tmp_path / "2"),
                     "--otlp-url", url + "/v1/metrics", "--otlp-interval", "1000",
                     "--otlp-pki", str(tmp_path / "2"),
                     "--decision-log-token", token) as fleet:
            answer = fleet.regent("bundle", "push", folder, "--region", "eu")
            assert answer.code == OK, answer
            http_get(fleet.controllers[1].http, "/v1/data/lib")
            until(lambda: collector.events, 30, "it trusts us, and we it")
            assert collector.token == "Bearer t0ken"
            until(lambda: collector.metrics > 0, 30, "metrics go there, too")
    finally:
        collector.stop()


def test_a_server_takes_the_configuration_that_opa_has(tmp_path):
    collector, port = Collector(), free_port()
    collector.start()
    config = write(str(tmp_path), "opa.yaml", f"""
persistence_directory: {tmp_path}/kept
services:
  logs: {{url: "http://127.0.0.1:{collector.port}"}}
decision_logs:
  service: logs
  mask_decision: /nowhere
  reporting: {{min_delay_seconds: 0, max_delay_seconds: 1}}
""")
    policy = write(str(tmp_path), "p.rego", RULES + """
hidden := ["/input/password", "/input/card"]
""")
    server = subprocess.Popen(
        [program("regent"), "run", "--server", "--addr", f"127.0.0.1:{port}",
         "--config-file", config, "--set",
         "decision_logs.mask_decision=/a/hidden", policy],
        stderr=subprocess.DEVNULL)
    try:
        until(lambda: http_get(port, "/health")[0] == 200, 30, "it serves")
        ids = [ask(port, "bob")]
        until(lambda: collector.has(ids), 30, "the service has it")
        check(collector.events)
    finally:
        server.terminate()
        assert server.wait(30) == 0
        collector.stop()


@pytest.mark.parametrize("words, cause", [
    ("decision_logs.consol=true", "decision_logs/consol: unsupported key"),
    ("decision_logs.console=5x", "expected a number"),
    ("decision_logs.service=x", "services/x/url: missing"),
    ("decision_logs", "expected KEY=VALUE"),
    ("bundles.x.service=y", "bundles/x/service: unsupported key"),
])
def test_what_is_not_configured_here_is_refused(words, cause):
    answer = run_regent("run", "--server", "--set", words)
    assert answer.code == USAGE and cause in answer.err, answer


def test_what_the_policy_says_to_a_proxy_is_logged_and_masked(make_fleet, tmp_path):
    fleet, log = make_fleet(0), tmp_path / "events"
    bundle = make_bundle(str(tmp_path / "bundle"), {
        "proxy.rego": 'package proxy\ndefault allow := false\n'
                      'allow if input.parsed_path == ["pay"]\n',
        "log.rego": 'package system.log\nmask contains "/input/attributes"\n'})
    fleet.ask_json("bundle", "push", bundle, "--region", "eu")
    agent = fleet.agent("node", "eu", "--authz-decision", "proxy/allow",
                        "--decision-log", str(log))
    until(lambda: http_get(agent.http, "/v1/authz/pay")[0] == 200, 30, "it may pay")
    assert http_get(agent.http, "/v1/authz/other")[0] == 403
    until(lambda: log.exists() and '"other"' in log.read_text(), 30, "it is logged")
    *_, allowed, denied = map(json.loads, log.read_text().splitlines())
    assert (allowed["path"], allowed["result"]) == ("proxy/allow", True)
    assert (denied["input"]["parsed_path"], denied["result"]) == (["other"], False)
    assert denied["erased"] == ["/input/attributes"]
