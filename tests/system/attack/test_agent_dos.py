"""Denial-of-service tests for the agent: slow requests, floods and a hostile PID file."""
import os
import socket
import threading

import pytest
from harness.fleet import SLOW, http_get, wait_until

CIRCUIT = "eu/shop/circuit/payments"


@pytest.fixture
def agent(dev):
    dev.regent("circuit", "put", CIRCUIT, "-", stdin="service: payments\n")
    agent = dev.agents.get("n1") or dev.agent("n1", "eu")
    wait_until(lambda: agent.peek("payments").get("state"), 20, "the agent knows the circuit")
    return agent


def test_slowloris_does_not_block_other_requests(agent):
    slow = []
    try:
        for _ in range(400):
            slow.append(socket.create_connection(("127.0.0.1", agent.http), 5))
            slow[-1].sendall(b"GET / HTTP/1.1\r\nX: ")
        wait_until(
            lambda: http_get(agent.http, "/v1/circuits")[0] == 200,
            10,
            "the agent responds to a request",
        )
    finally:
        for sock in slow:
            sock.close()


def test_unfinished_bodies_use_bounded_memory(agent):
    before, sockets = agent.resident_mib(), []
    head = b"POST /v1/outcomes HTTP/1.1\r\nHost: localhost\r\n" b"Content-Length: 1048000\r\n\r\n"
    try:
        for _ in range(120):
            sockets.append(socket.create_connection(("127.0.0.1", agent.http), 5))
            sockets[-1].sendall(head + b"x" * 1047000)
        assert http_get(agent.http, "/v1/circuits")[0] == 200
        assert agent.resident_mib() - before < 60 * SLOW
    finally:
        for sock in sockets:
            sock.close()


def test_outcome_flood_does_not_drop_single_calls(agent):
    stopping = threading.Event()

    def flood():
        while not stopping.is_set():
            agent.outcomes(
                *[{"circuit": "payments", "ok": True, "duration_ms": 5, "count": 1000000}] * 1000
            )

    thread = threading.Thread(target=flood)
    thread.start()
    try:
        for _ in range(20):
            _, text = agent.post(
                "/v1/outcomes",
                {"outcomes": [{"circuit": "payments", "ok": True, "duration_ms": 5}]},
            )
            assert '"dropped":0' in text, text
    finally:
        stopping.set()
        thread.join()


def test_pid_file_replaced_by_fifo_does_not_block_agent(make_fleet, tmp_path):
    fleet = make_fleet(0)
    pid = tmp_path / "web.pid"
    pid.write_text(str(os.getpid()))
    config = tmp_path / "agent.yaml"
    config.write_text(
        f"sources: {{process: [{{pid_file: '{pid}', target: web," " interval: 1s}]}\n"
    )
    agent = fleet.agent("n1", "eu", "--config", str(config))
    wait_until(lambda: http_get(agent.http, "/health")[0], 20, "the daemon responds")
    os.mkfifo(tmp_path / "new")
    os.replace(tmp_path / "new", pid)
    wait_until(lambda: "not a regular file" in agent.log_text(), 10, "the agent logs the FIFO")
    assert http_get(agent.http, "/v1/circuits")[0] == 200
    agent.stop()
