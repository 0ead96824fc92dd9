"""End-to-end scenario with Envoy and Kubernetes: a traffic spike, a service failure and the
recovery.

Neither the service nor its clients know about Regent. Envoy checks requests and reports
outcomes, and the agent scales the deployment.
"""
import contextlib
import json

import pytest
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    SLOW,
    HttpServer,
    free_port,
    http_get,
    is_sanitized,
    wait_until,
    write,
)
from harness.peers import Envoy

pytestmark = pytest.mark.skipif(
    is_sanitized(), reason="too slow under a sanitizer; each part has its own tests"
)

CIRCUIT, TARGET = "eu/shop/circuit/payments", "eu/shop/deployment/payments"
MIN_REPLICAS, MAX_REPLICAS = 1, 4

# The request rate per replica is so low that any machine can cause a spike. Short
# windows and disabled scale-in guards let the scenario finish in seconds.
TARGET_SPEC = {
    "min": MIN_REPLICAS,
    "max": MAX_REPLICAS,
    "metrics": [{"name": "request_rate", "per_replica": 2}],
    "actuator": {"agent": "n1"},
    "settings": {
        "window": "10s",
        "short_window": "5s",
        "short_window_mode": "none",
        "scale_up": {"replicas": MAX_REPLICAS, "period": "1s"},
        "scale_down": {"stabilization": 0},
        "freeze_duration": 0,
        "scale_in_check": False,
    },
}
CIRCUIT_SPEC = {
    "service": "payments",
    "settings": {
        "window": f"{10 * SLOW:.0f}s",
        "min_volume": 20,
        "open_duration": "1s",
        "probes": 3,
        "ramp_step_duration": 0,
    },
}


class Shop:
    """The Envoy and the agent around the service."""

    def __init__(self, fleet, folder, service, plane):
        self.fleet, self.plane, self.port = fleet, plane, free_port()
        self.deployment = plane.deployment(plane.namespace("shop"), "payments", MIN_REPLICAS)
        grpc_port = free_port()
        self.envoy = Envoy(
            folder,
            "envoy.yaml",
            {"10000": self.port, "8080": service.port, "7421": grpc_port, "0.2s": f"{10 * SLOW}s"},
        )
        counted = {
            "match": "envoy_cluster_upstream_rq_total",
            "tags": {"envoy_cluster_name": "payments"},
            "target": "payments",
            "signal": "requests",
        }
        config = write(
            folder,
            "agent.yaml",
            json.dumps(
                {
                    "sources": {
                        "scrape": [
                            {
                                "url": f"http://127.0.0.1:{self.envoy.http}/stats/prometheus",
                                "interval": "1s",
                                "rules": [counted],
                            }
                        ]
                    }
                }
            ),
        )
        self.agent = fleet.agent(
            "n1",
            "eu",
            "--config",
            config,
            "--grpc-address",
            f"127.0.0.1:{grpc_port}",
            *plane.agent_flags(),
            hook=(),
        )

    def call(self, count=20):
        """Sends `count` requests through Envoy and returns their (status, text) pairs."""
        return [http_get(self.port, "/pay", seconds=20) for _ in range(count)]

    def explain(self):
        return self.fleet.regent("explain", "target", TARGET, "-v").out

    def replicas(self):
        return self.plane.replicas(self.deployment)


@pytest.fixture
def service():
    with contextlib.closing(HttpServer()) as setup:
        yield setup


@pytest.fixture
def shop(tmp_path, service, plane):
    folder = str(tmp_path)
    with running_fleet(0, "--scaling-interval", "1s", *FAST_ELECTION) as fleet:
        fleet.regent_json("circuit", "put", CIRCUIT, "-", stdin=json.dumps(CIRCUIT_SPEC))
        fleet.regent_json("target", "put", TARGET, "-", stdin=json.dumps(TARGET_SPEC))
        setup = Shop(fleet, folder, service, plane)
        try:
            setup.envoy.start()
            setup.envoy.wait()
            wait_until(lambda: setup.agent.peek("payments"), 60, "the agent knows the circuit")
            yield setup
        finally:
            setup.envoy.kill()


@pytest.mark.main_path
def test_traffic_spike_scales_out_and_failure_opens_circuit(shop, service):
    def denied():
        return [text for status, text in shop.call() if status == 503 and "circuit" in text]

    def all_pass():
        return {status for status, _ in shop.call()} == {200}

    assert all_pass()
    wait_until(
        lambda: all_pass() and shop.replicas() == MAX_REPLICAS,
        60,
        "the target scales to its maximum",
    )

    service.status = 500
    response = wait_until(denied, 60, "Envoy denies requests")[0]
    assert json.loads(response)["circuit"] == "payments"

    service.status = 200
    wait_until(
        lambda: all_pass() and shop.agent.peek("payments")["state"] == "closed",
        60,
        "the circuit closes",
    )

    wait_until(lambda: shop.replicas() == MIN_REPLICAS, 60, shop.explain)
