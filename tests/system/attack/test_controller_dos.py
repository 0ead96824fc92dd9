"""Denial-of-service tests for a controller's agent port and admin socket."""
import re
import socket
import threading
import time

import pytest
from harness import wire
from harness.agent_client import Client, upgrade_request
from harness.fleet import OK, SLOW, http_get, is_sanitized, wait_until

CIRCUIT = "eu/shop/circuit/payments"


@pytest.fixture(autouse=True)
def check_controller_survives(dev):
    pid = dev.any().process.pid
    yield
    assert dev.any().is_running() and dev.any().process.pid == pid
    wait_until(
        lambda: dev.regent("cluster", "status").code == OK, 20, "the controller responds to status"
    )


@pytest.fixture
def sockets_to_close():
    """Yields a list of sockets that are closed after the test."""
    sockets = []
    yield sockets
    for sock in sockets:
        sock.close()


def report_count(controller):
    """Returns the number of received reports, accepted or not."""
    _, text = http_get(controller.http, "/metrics")
    return sum(float(n) for n in re.findall(r"^regent_reports.* (\S+)$", text, re.M))


def test_connection_flood_leaves_descriptors_for_admins(make_fleet, sockets_to_close):
    fleet = make_fleet(0)
    c = fleet.any()
    c.stop()
    c.argv[:0] = ["/bin/sh", "-c", 'ulimit -n 256; exec "$@"', "sh"]
    c.start()
    for _ in range(120):
        for source, path in enumerate(("/report", "/feed/eu", "/rpc"), 1):
            sockets_to_close.append(Client(c.agent_port, source=f"127.0.0.{source}"))
            sockets_to_close[-1].send_raw(upgrade_request(path))
    wait_until(
        lambda: c.regent("cluster", "status", timeout="5s").code == OK
        and http_get(c.http, "/health")[0] == 200,
        30,
        "the daemon responds",
    )
    assert c.is_running()


def test_sessions_without_hello_are_evicted(dev, sockets_to_close):
    for _ in range(70):
        sockets_to_close.append(socket.socket(socket.AF_UNIX))
        sockets_to_close[-1].connect(dev.any().socket)
    assert dev.regent("cluster", "status").code == OK


def test_idle_sessions_are_evicted(dev, sockets_to_close):
    for _ in range(70):
        try:
            sockets_to_close.append(wire.Admin(dev.any().socket, seconds=5).socket)
        except (OSError, AssertionError):
            pass
    assert dev.regent("cluster", "status").code == OK


def test_following_sessions_are_evicted(dev, sockets_to_close):
    for _ in range(70):
        try:
            session = wire.Admin(dev.any().socket, seconds=5)
            sockets_to_close.append(session.socket)
            session.send("request", id=1, cmd="decisions", args={"follow": True}, timeout_ms=5000)
        except (OSError, AssertionError):
            pass
    assert dev.regent("cluster", "status").code == OK


def test_unread_responses_do_not_block_agents(dev, sockets_to_close):
    dev.regent("circuit", "put", CIRCUIT, "-", stdin="service: payments\n")
    sockets_to_close.append(Client(dev.any().agent_port, "/rpc", receive_buffer=2048))
    for _ in range(1500):
        sockets_to_close[0].send(
            wire.message("catch_up", agent="x", region="eu", timeline=0, revision=0)
        )
    agent = dev.agent("n1", "eu")
    wait_until(lambda: agent.peek("payments").get("state"), 20, "the agent knows the circuit")


def test_report_flood_does_not_starve_admin_commands(dev, sockets_to_close):
    stopping = threading.Event()
    reports_before = report_count(dev.any())
    now = int(time.time())
    report = wire.message(
        "report",
        agent="f",
        region="eu",
        epoch=1,
        seq=1,
        time=time.time_ns(),
        buckets=[
            {
                "key": f"eu/u/deployment/x{i}",
                "start": now,
                "requests": 5,
                "hist": [10, 1, 20, 1, 30, 1],
            }
            for i in range(4900)
        ],
    )
    sockets_to_close.append(Client(dev.any().agent_port, "/report"))

    def flood():
        while not stopping.is_set() and sockets_to_close[0].exchange(report):
            pass

    thread = threading.Thread(target=flood)
    thread.start()
    try:
        for count in range(1, 6):  # Commands and reports take turns.
            wait_until(
                lambda n=count: report_count(dev.any()) >= reports_before + n,
                30,
                "another report arrives",
            )
            assert dev.regent("cluster", "status").code == OK
    finally:
        stopping.set()
        thread.join()


def test_many_agents_and_keys_use_bounded_memory(dev, sockets_to_close):
    before, reports_before = dev.any().resident_mib(), report_count(dev.any())
    sockets_to_close.append(Client(dev.any().agent_port, "/report"))
    for name in range(40):
        assert sockets_to_close[0].exchange(
            wire.message(
                "report",
                agent=f"m{name}",
                region="eu",
                epoch=1,
                seq=1,
                time=time.time_ns(),
                buckets=[
                    {
                        "key": f"eu/u/circuit/x{i}",
                        "start": int(time.time()) - 1,
                        "requests": 5,
                        "probe_generation": 1,
                        "probes_ok": 1,
                    }
                    for i in range(500)
                ],
            )
        )
    wait_until(lambda: report_count(dev.any()) >= reports_before + 40, 20, "all reports arrive")
    assert dev.any().resident_mib() - before < 60 * SLOW


def test_agent_registration_creates_no_region(dev):
    with wire.Admin(dev.any().socket) as session:
        for i in range(70):
            assert session.request("agent register", agent=f"x{i}", region=f"r{i}")["code"] == "OK"
    assert (
        dev.regent("target", "put", "own/shop/deployment/web", "-", stdin="min: 1\nmax: 9\n").code
        == OK
    )
    assert not [
        r for r in dev.regent_json("cluster", "region", "list") if r["region"].startswith("r")
    ]


def test_enrollment_creates_no_region(dev):
    with Client(dev.any().agent_port, "/rpc") as client:
        for i in range(70):
            response, _ = client.request(
                "enroll", agent=f"y{i}", region=f"s{i}", epoch=1, program="x"
            )
            assert response["code"] == "OK", response
    assert (
        dev.regent("target", "put", "mine/shop/deployment/web", "-", stdin="min: 1\nmax: 9\n").code
        == OK
    )


def test_observations_with_huge_keys_are_not_kept(dev):
    before = dev.any().resident_mib()
    with Client(dev.any().agent_port, "/report") as client:
        for i in range(100):
            assert client.exchange(
                wire.message(
                    "report",
                    agent="a",
                    region="eu",
                    epoch=1,
                    seq=i + 1,
                    time=time.time_ns(),
                    buckets=[],
                    observed=[
                        {"key": f"{i}" + "k" * 900000, "replicas": 1, "revision": 1, "time": 1}
                    ],
                )
            )
    assert dev.any().resident_mib() - before < 60 or is_sanitized()


def test_agent_id_with_nul_is_not_counted(make_fleet):
    # The count is updated once a second, so the agents of other tests would disturb it.
    controller = make_fleet(0).any()
    with Client(controller.agent_port, "/report") as client:
        for name in (b"a\0x", b"a\0y", "valid"):
            assert client.exchange(
                wire.message(
                    "report",
                    agent=name,
                    region="eu",
                    epoch=1,
                    seq=1,
                    time=time.time_ns(),
                    buckets=[{"key": CIRCUIT, "start": int(time.time()) - 1, "requests": 10}],
                )
            )
    assert wait_until(lambda: controller.status()["signals"]["agents"], 30, "an agent") == 1


def test_slow_compiling_bundle_is_rejected(dev, tmp_path):
    # Each variable depends on the next one, which makes compilation quadratic.
    names = [f"a{i}" for i in range(12000)]
    body = f"[{', '.join(names)}] = [{', '.join(names[1:])}, 1]"
    (tmp_path / "x.rego").write_text(
        "package zz\n\n" + "\n".join(f"x{n} if {body}\n" for n in range(30))
    )
    # `regent` also compiles the bundle, to find misspelled names, and has the same
    # limit.
    result = dev.any().regent("bundle", "push", str(tmp_path), "--region", "zz", timeout="100s")
    assert result.code != OK and "to compile" in result.err, result
