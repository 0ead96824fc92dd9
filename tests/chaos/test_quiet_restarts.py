"""Tests that planned restarts notify nobody, and that a lost controller is one incident."""
import contextlib
import json
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, HttpServer, wait_until

KEY = "eu/shop/deployment/web"
SPEC = {
    "min": 1,
    "max": 9,
    "replicas": 2,
    "actuator": {"agent": "n1"},
    "metrics": [{"name": "sessions", "per_replica": 10}],
}
DOWNTIME_S = 20  # A pod takes about this long to be replaced.


@pytest.fixture
def fleet():
    with running_fleet(3) as instance:
        yield instance


def test_only_a_controller_that_stays_lost_is_sent(fleet):
    fleet.regent_json("target", "put", KEY, "-", stdin=json.dumps(SPEC))
    agent = fleet.agent("n1", "eu")
    agent.observe(2)

    def wait_under_load(condition, description):
        def step():
            agent.post("/v1/signals", {"target": "web", "gauges": {"sessions": 20}})
            return condition()

        wait_until(step, 240, description)

    def status():
        return fleet.leader().status()

    def restart(process):
        process.stop()
        back_at = time.monotonic() + DOWNTIME_S
        wait_under_load(lambda: time.monotonic() > back_at, "the downtime ends")
        health_while_down.append(status()["health"])
        process.start()
        wait_under_load(lambda: fleet.regent("cluster", "status").code == OK, "all members are up")

    def events():
        """Omits repetitions, which a timeout or an election may cause."""
        messages = [json.loads(body) for _, body in list(receiver.posted)]
        distinct = {
            (message["status"], row["id"]): (message["status"], row["type"], row.get("member"))
            for message in messages
            for row in message["incidents"]
        }
        return list(distinct.values())

    with contextlib.closing(HttpServer()) as receiver:
        fleet.regent_json("notify", "add", "oncall", "--webhook", receiver.url)
        health_while_down = []
        for process in (*fleet.controllers.values(), agent):
            restart(process)
        wait_under_load(lambda: status().get("health") == "healthy", status)
        assert events() == []
        assert "critical" not in health_while_down

        lost = fleet.leader()
        lost.kill()
        wait_under_load(events, "the loss is sent")
        lost.start()
        wait_under_load(lambda: len(events()) > 1, "the return is sent")
        assert events() == [(state, "member_down", lost.id) for state in ("firing", "resolved")]
