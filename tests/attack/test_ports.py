"""Who reaches a controller's ports, or its socket, stops nobody."""
import re
import socket
import struct
import threading
import time

import pytest
import wire
from fleet import OK, SLOW, computed, http_get, until
from stranger import PUSH, REQ, SUB, Stranger, memory

CIRCUIT = "eu/shop/circuit/payments"


@pytest.fixture(autouse=True)
def unharmed(dev):
    pid = dev.any().process.pid
    yield
    assert dev.any().runs() and dev.any().process.pid == pid
    until(lambda: dev.regent("status").code == OK, 20,
          "operators are served")


@pytest.fixture
def held():
    """What a test leaves open until its end."""
    sockets = []
    yield sockets
    for sock in sockets:
        sock.close()


def reports(controller):
    """How many came there, whatever became of them."""
    _, text = http_get(controller.http, "/metrics")
    return sum(float(n) for n in
               re.findall(r"^regent_reports.* (\S+)$", text, re.M))


def test_more_connections_than_files_leave_room_for_operators(make_fleet,
                                                              held):
    fleet = make_fleet(0)
    c = fleet.any()
    c.stop()
    c.words[:0] = ["/bin/sh", "-c", 'ulimit -n 256; exec "$@"', "sh"]
    c.start()
    for _ in range(120):
        for port, protocol in ((c.report, PUSH), (c.feed, SUB), (c.ask, REQ)):
            held.append(Stranger(port, protocol, 2))
    until(lambda: c.regent("status", timeout="5s").code == OK and
          http_get(c.http, "/health")[0] == 200, 30, "it answers")
    assert c.runs()


def test_silent_sessions_make_room_for_an_operator(dev, held):
    for _ in range(70):
        held.append(socket.socket(socket.AF_UNIX))
        held[-1].connect(dev.any().socket)
    assert dev.regent("status").code == OK


def test_sessions_that_want_nothing_make_room_for_an_operator(dev, held):
    for _ in range(70):
        try:
            held.append(wire.Admin(dev.any().socket, seconds=5).socket)
        except (OSError, AssertionError):
            pass
    assert dev.regent("status").code == OK


def test_sessions_that_only_follow_make_room_for_an_operator(dev, held):
    for _ in range(70):
        try:
            session = wire.Admin(dev.any().socket, seconds=5)
            held.append(session.socket)
            session.send("request", id=1, cmd="decisions",
                         args={"follow": True}, timeout_ms=5000)
        except (OSError, AssertionError):
            pass
    assert dev.regent("status").code == OK


def test_messages_that_do_not_end_hold_little(dev, held):
    before, taken = memory(dev.any().process), 0
    for _ in range(100):
        held.append(Stranger(dev.any().report, PUSH))
        taken += held[-1].raw(struct.pack(">Q", 1 << 20)
                              + b"x" * ((1 << 20) - 100))
    assert taken > 0
    assert memory(dev.any().process) - before < 60 * SLOW


def test_answers_that_nobody_reads_keep_no_agent_waiting(dev, held):
    dev.regent("circuit", "put", CIRCUIT, "-", stdin="service: payments\n")
    held.append(Stranger(dev.any().ask, REQ, room=2048))
    for _ in range(1500):
        held[0].question("catch_up", agent="x", region="eu", generation=0,
                         revision=0)
    agent = dev.agent("n1", "eu")
    until(lambda: agent.look("payments").get("state"), 20,
          "the agent knows the circuit")


def test_a_flood_of_reports_leaves_time_for_operators(dev, held):
    process, until_s = dev.any().process, time.monotonic() + 5
    came = reports(dev.any())
    now = int(time.time())
    report = wire.message(
        "report", agent="f", region="eu", epoch=1, seq=1,
        time=time.time_ns(), buckets=[{
            "key": f"eu/u/deployment/x{i}", "start": now, "requests": 5,
            "hist": [10, 1, 20, 1, 30, 1]} for i in range(4900)])
    held.append(Stranger(dev.any().report, PUSH))

    def flood():
        while time.monotonic() < until_s and held[0].say(report):
            pass

    thread = threading.Thread(target=flood)
    thread.start()
    longest = 0
    while time.monotonic() < until_s:
        before = computed(process)
        assert dev.regent("status").code == OK
        longest = max(longest, computed(process) - before)
    thread.join()
    assert longest < 0.5 * SLOW
    assert reports(dev.any()) >= came + 5


def test_names_times_keys_take_no_memory(dev, held):
    before, came = memory(dev.any().process), reports(dev.any())
    held.append(Stranger(dev.any().report, PUSH))
    for name in range(40):
        assert held[0].say(wire.message(
            "report", agent=f"m{name}", region="eu", epoch=1, seq=1,
            time=time.time_ns(), buckets=[{
                "key": f"eu/u/circuit/x{i}", "start": int(time.time()) - 1,
                "requests": 5, "probe_generation": 1, "probes_ok": 1,
            } for i in range(500)]))
    until(lambda: reports(dev.any()) >= came + 40, 20, "all of them came")
    assert memory(dev.any().process) - before < 60 * SLOW


def test_agents_make_no_regions(dev):
    with wire.Admin(dev.any().socket) as session:
        for i in range(70):
            assert session.ask("agent register", agent=f"x{i}",
                               region=f"r{i}")["code"] == "OK"
    assert dev.regent("target", "put", "own/shop/deployment/web", "-",
                      stdin="min: 1\nmax: 9\n").code == OK
    assert not [r for r in dev.ask_json("region", "list")
                if r["region"].startswith("r")]


def test_a_bundle_that_takes_long_to_compile_is_refused(dev, tmp_path):
    # Each variable gets its value by the next one: that takes time by their square.
    names = [f"a{i}" for i in range(12000)]
    body = f"[{', '.join(names)}] = [{', '.join(names[1:])}, 1]"
    (tmp_path / "x.rego").write_text("package zz\n\n" + "\n".join(
        f"x{n} if {body}\n" for n in range(30)))
    # `regent` compiles it, too, for misspelt names: and gives up as soon.
    answer = dev.any().regent("bundle", "push", str(tmp_path), "--region",
                              "zz", timeout="100s")
    assert answer.code != OK and "to compile" in answer.err, answer
