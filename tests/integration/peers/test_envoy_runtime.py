"""Tests circuit breaking without ext_authz. The agent receives outcomes from Envoy's access
log and makes Envoy reject requests through the runtime discovery service (RTDS).
"""
import contextlib
import json
import os

import pytest
from harness import peers
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    SLOW,
    HttpServer,
    free_port,
    http_get,
    make_bundle,
    wait_until,
    write,
)

KEY = "eu/shop/circuit/payments"
SPEC = (
    f"service: payments\nsettings: {{window: {10 * SLOW:.0f}s, min_volume: 20, "
    "open_duration: 1s, probes: 3, ramp_step_duration: 0}\n"
)


class Envoy(peers.Envoy):
    """Envoy with the example configuration and an additional file-based runtime layer."""

    def __init__(self, folder, grpc_port, service):
        self.port, self.file = free_port(), write(folder, "layer/now", "")
        layer = {
            "name": "regent",
            "rtds_config": {
                "resource_api_version": "V3",
                "initial_fetch_timeout": "0.1s",
                "path_config_source": {
                    "path": self.file,
                    "watched_directory": {"path": os.path.dirname(self.file)},
                },
            },
        }
        super().__init__(
            folder,
            "envoy-runtime.yaml",
            {"10000": self.port, "8080": service, "7421": grpc_port},
            layered_runtime={"layers": [{"name": "file", "rtds_layer": layer}]},
        )

    def status_counts(self, count=20):
        """Sends `count` requests and returns {status: number of responses}."""
        got = [http_get(self.port, "/pay", seconds=20) for _ in range(count)]
        return {status: [s for s, _ in got].count(status) for status, _ in got}


@pytest.fixture(scope="module")
def envoy(tmp_path_factory):
    folder, grpc_port = str(tmp_path_factory.mktemp("envoy")), free_port()
    peers.peer("envoy")
    with contextlib.closing(HttpServer()) as service, running_fleet(0, *FAST_ELECTION) as fleet:
        fleet.regent_json("bundle", "push", make_bundle(folder + "/eu"), "--region", "eu")
        fleet.regent_json("circuit", "put", KEY, "-", stdin=SPEC)
        written = folder + "/written"
        agent = fleet.agent(
            "n1", "eu", "--grpc-address", f"127.0.0.1:{grpc_port}", "--envoy-runtime-file", written
        )
        proxy = Envoy(folder, grpc_port, service.port)
        proxy.fleet, proxy.agent, proxy.service = fleet, agent, service
        proxy.written = written
        proxy.start()
        try:
            proxy.wait()
            wait_until(lambda: agent.circuit("payments"), 60, "the agent knows the circuit")
            yield proxy
        finally:
            proxy.kill()


@pytest.mark.main_path
def test_failing_service_is_shed_until_it_recovers(envoy):
    assert envoy.status_counts() == {200: 20}
    envoy.service.status = 502
    wait_until(lambda: envoy.status_counts().get(503), 60, "the circuit opens")
    status, text = http_get(envoy.port, "/pay")
    assert status == 502 or text == "maintenance mode"
    envoy.service.status = 200
    wait_until(
        lambda: envoy.status_counts() == {200: 20}
        and envoy.agent.peek("payments")["state"] == "closed",
        60,
        "the circuit closes",
    )


def layer(path):
    with open(path, encoding="utf-8") as file:
        return json.load(file)["resources"][0]["layer"]


def wait_written_open(envoy):
    """The agent writes the file in the background, after it has told Envoy."""
    wait_until(
        lambda: layer(envoy.written) == {"upstream.maintenance_mode.payments": 100},
        30,
        "the runtime file has the open circuit",
    )


def test_open_circuit_does_not_outlive_agent(envoy):
    envoy.fleet.regent_json("circuit", "override", KEY, "open", "--for", "1h")
    wait_until(lambda: envoy.status_counts() == {503: 20}, 30, "the circuit is open")
    wait_written_open(envoy)
    with open(envoy.written, encoding="utf-8") as file:
        write(os.path.dirname(envoy.file), "next", file.read())
    envoy.agent.kill()
    wait_until(lambda: envoy.status_counts() == {200: 20}, 60, "Envoy drops the runtime layer")
    # A runtime file stays in effect without the agent, so the agent clears it on
    # shutdown.
    os.rename(os.path.join(os.path.dirname(envoy.file), "next"), envoy.file)
    wait_until(lambda: envoy.status_counts() == {503: 20}, 30, "Envoy loads the file")
    envoy.agent.start()
    wait_until(lambda: envoy.agent.feed().get("in_sync"), 30, "the agent is in sync again")
    wait_written_open(envoy)
    envoy.agent.stop()
    assert layer(envoy.written) == {}
