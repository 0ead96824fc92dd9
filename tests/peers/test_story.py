"""A day of a shop: Envoy in front of a service, and Regent beside them. A crowd comes,
what the service depends on breaks, and all comes back. Neither the service nor who calls
it knows Regent: Envoy asks and tells, and Kubernetes starts what is missing. Its API
server is a stand-in where the real one is not there."""
import contextlib
import json
import os

import pytest
from conftest import running
from fleet import (POLICIES, QUICK, SLOW, HttpServer, free_port, http_get,
                   is_sanitized, make_bundle, until, write)
from kubernetes import ADMIN, api_server
from peers import Envoy

CIRCUIT, TARGET = "eu/shop/circuit/payments", "eu/shop/deployment/payments"
WORKLOAD = ("shop", "deployments", "payments")
FEWEST, MOST = 1, 4

# So few calls for each replica that any machine makes a crowd; short windows, and no
# patience with what may be a dip, so that a day has seconds.
TRACKED = {"tracked": {"*": {"request_rate": 2}}}
MANIFEST = {"rego_version": 1, "metadata": {"regent": {"scaling": "tracking"}}}
WORKS = {
    "min": FEWEST, "max": MOST, "actuator": {"agent": "n1"}, "settings": {
        "window_s": 10, "short_window_s": 5, "windows": "off",
        "up_replicas": MOST, "up_period_s": 1, "scale_down_stabilization_s": 0,
        "down_votes": 1, "down_ticks": 1, "cooldown_s": 0, "drop_s": 0, "freeze_s": 0,
        "flap_period_s": 0, "scale_in_check": "off"}}
CALLS = {
    "service": "payments", "settings": {
        "window_s": int(10 * SLOW), "min_volume": 20, "open_ms": 1000,
        "permits": 3, "ramp_s": 0}}


class Shop:
    """What stands around the service."""

    def __init__(self, fleet, folder, service, server):
        self.fleet, self.server, self.port = fleet, server, free_port()
        grpc_port = free_port()
        self.envoy = Envoy(folder, "envoy.yaml", {
            "10000": self.port, "8080": service.port, "7421": grpc_port,
            "0.2s": f"{10 * SLOW}s"})
        counted = {"match": "envoy_cluster_upstream_rq_total",
                   "tags": {"envoy_cluster_name": "payments"},
                   "target": "payments", "signal": "requests"}
        config = write(folder, "agent.yaml", json.dumps({"sources": {"scrape": [{
            "url": f"http://127.0.0.1:{self.envoy.http}/stats/prometheus",
            "interval_s": 1, "rules": [counted]}]}}))
        self.agent = fleet.agent(
            "n1", "eu", "--config", config,
            "--grpc-address", f"127.0.0.1:{grpc_port}",
            "--kubernetes", "--kubernetes-url", server.url,
            "--kubernetes-token-file", write(folder, "token", ADMIN),
            "--kubernetes-ca-file", server.ca, hook=())

    def call(self, count=20):
        """The answers of so many calls."""
        return [http_get(self.port, "/pay", seconds=20) for _ in range(count)]

    def explain(self):
        return self.fleet.regent("explain", "target", TARGET).out

    def replicas(self):
        return self.server.run(WORKLOAD)


@pytest.fixture
def service():
    with contextlib.closing(HttpServer()) as it:
        yield it


@pytest.fixture
def shop(tmp_path, service):
    if is_sanitized():
        pytest.skip("too slow under a sanitizer; each part has its own tests")
    folder = str(tmp_path)
    bundle = make_bundle(os.path.join(folder, "eu"), data=TRACKED,
                         manifest=MANIFEST)
    with open(os.path.join(POLICIES, "tracking", "tracking.rego"),
              encoding="utf-8") as file:
        write(bundle, "tracking/tracking.rego", file.read())
    with contextlib.closing(api_server(folder)) as server, \
            running(0, "--scaling-interval", "1000", *QUICK) as fleet:
        server.make(WORKLOAD, FEWEST)
        fleet.ask_json("bundle", "push", bundle, "--region", "eu")
        fleet.ask_json("circuit", "put", CIRCUIT, "-", stdin=json.dumps(CALLS))
        fleet.ask_json("target", "put", TARGET, "-", stdin=json.dumps(WORKS))
        it = Shop(fleet, folder, service, server)
        try:
            it.envoy.start()
            it.envoy.wait()
            until(lambda: it.agent.look("payments"), 60, "the agent knows it")
            yield it
        finally:
            it.envoy.kill()


def test_a_crowd_comes_and_a_dependency_breaks(shop, service):
    def denied():
        return [text for status, text in shop.call()
                if status == 503 and "circuit" in text]

    def all_pass():
        return {status for status, _ in shop.call()} == {200}
    assert all_pass()
    until(lambda: all_pass() and shop.replicas() == MOST, 60,
          "the crowd has what it needs")

    service.status = 500
    answer = until(denied, 60, "Envoy denies")[0]
    assert json.loads(answer)["circuit"] == "payments"

    service.status = 200
    until(lambda: all_pass() and
          shop.agent.look("payments")["state"] == "closed", 60, "all pass")

    until(lambda: shop.replicas() == FEWEST, 60, shop.explain)
