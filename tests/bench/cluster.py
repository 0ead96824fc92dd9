#!/usr/bin/env python3
"""What a cluster with certificates stands: prints `NAME VALUE` lines.

    cluster.py PART...

With the programs of $builddir, as the tests of the system have them. The parts are
the functions below that are listed in PARTS; each has a fleet of its own, and
says in its first lines what it measures."""
import ctypes
import os
import re
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                "..", "system"))

import wire  # noqa: E402
from fleet import Fleet, cpu_seconds, free_port, program, wait_until  # noqa: E402
from tls_flood import HandshakeFlood  # noqa: E402

KILLS = int(os.environ.get("KILLS", "50"))
AGENTS = int(os.environ.get("AGENTS", "200"))
CROWD = int(os.environ.get("CROWD", "1000"))  # agents of one process
CHANGES = 50  # of a circuit that all agents obey
ROUND_S = 0.3  # between two of them
TARGETS = int(os.environ.get("TARGETS", "19900"))  # 20,000 are allowed
OUTSTANDING = 50  # requests of one session
HEAVY_TARGETS = 12000  # of 2 KB
PAUSE_S = 60  # of a member that stands still
STRANGERS, FLOOD_S = 100, 10  # handshakes at once, and for how long
SPEC = {"min": 1, "max": 9}
PATIENCE_S = 300


def say(name, value):
    print(f"{name} {value:.3f}", flush=True)


def percentile(values, percent):
    return sorted(values)[(len(values) - 1) * percent // 100]


def fleet(members, *options):
    return Fleet(members, "--db-max-size", "512", *options, validity="1d").start()


def heap(process):
    """MiB of memory that no file backs."""
    with open(f"/proc/{process.process.pid}/status",
              encoding="ascii") as file:
        return int(re.search(r"RssAnon:\s+(\d+)", file.read())[1]) / 1024


def put_many(controller, count, labels, key="eu/big/deployment/t{}"):
    """Many at a time: what they cost is not measured here."""
    spec = {**SPEC, "labels": labels}
    with wire.Admin(controller.socket, seconds=PATIENCE_S) as admin:
        for first in range(0, count, OUTSTANDING):
            last = min(first + OUTSTANDING, count)
            for i in range(first, last):
                admin.send_write("target put", key=key.format(i), spec=spec)
            for i in range(first, last):
                answer = admin.receive()
                assert answer and answer["code"] == "OK", answer


class Writer(threading.Thread):
    """Puts one target after the other, at whoever takes it: a number that was
    asked of a leader that is gone is asked of the next one, and done once. After
    so many `targets` it begins with the first again."""

    def __init__(self, it, pause_s=0.0, targets=1 << 30):
        super().__init__(daemon=True)
        self.fleet, self.pause_s, self.targets = it, pause_s, targets
        self.acknowledged = []  # (number, when it was sent, when it was known)
        self.ends = False

    def run(self):
        name, number, sessions = os.urandom(8).hex(), 0, {}
        while not self.ends:
            number += 1
            begun = time.monotonic()
            while not self.ends and not self.put(name, number, sessions):
                time.sleep(0.01)
            self.acknowledged.append((number, begun, time.monotonic()))
            time.sleep(self.pause_s)

    def put(self, name, number, sessions):
        for c in list(self.fleet.controllers.values()):
            try:
                if c.id not in sessions:
                    sessions[c.id] = wire.Admin(c.socket, seconds=5)
                answer = sessions[c.id].request(
                    "target put", client=name, seq=number, timeout_ms=1000,
                    key=f"eu/writer/deployment/n{number % self.targets}",
                    spec=SPEC)
            except (OSError, AssertionError):
                answer = None
            if answer and answer["code"] == "OK":
                return True
            session = sessions.pop(c.id, None)
            if session:
                session.socket.close()
        return False

    def close(self):
        self.ends = True
        self.join()
        return self.acknowledged[:-1]  # the last may have been given up


def failover():
    """The leader is killed: how long until the next write is acknowledged, in
    seconds, and how many acknowledged ones are missing in the end."""
    it, gaps = fleet(3), []
    try:
        writer = Writer(it, 0.005)
        writer.start()
        for _ in range(KILLS):
            leader = it.leader()
            wait_until(lambda: len(it.members()) == 3, 60, "all are there")
            time.sleep(1)
            leader.kill()
            killed = time.monotonic()
            gaps.append(wait_until(lambda k=killed: next(
                (known - k for _, sent, known in writer.acknowledged[-50:]
                 if sent > k), None), 60, "a write is acknowledged"))
            leader.start()
        acknowledged = {number for number, _, _ in writer.close()}
        it.wait_converged(60)
        rows = it.regent_json("target", "list", "--limit", "1000000")
        there = {int(row["key"].rsplit("/n", 1)[1]) for row in rows}
        say("failover.p50", percentile(gaps, 50))
        say("failover.max", max(gaps))
        say("failover.writes", len(acknowledged))
        say("failover.lost", len(acknowledged - there))
    finally:
        it.close()


class Status(ctypes.Structure):  # struct regent_circuit_status
    _fields_ = [("state", ctypes.c_int), ("mode", ctypes.c_int),
                ("generation", ctypes.c_uint64), ("permits", ctypes.c_uint32),
                ("retry_after_ms", ctypes.c_int64),
                ("agent_alive", ctypes.c_bool), ("name", ctypes.c_char * 256),
                ("settings", ctypes.c_char * 960)]


def watched(library, it):
    """The circuit as applications beside each agent see it."""
    found = []
    for agent in it.agents.values():
        circuit = ctypes.c_void_p()
        assert library.regent_circuit_open(
            agent.shm_dir.encode(), b"eu/shop/circuit/pay",
            ctypes.byref(circuit)) == 0
        found.append(circuit)
    return found


def obeyed():
    """From an operator's command to what applications beside each of the agents
    see: milliseconds."""
    library = ctypes.CDLL(os.path.join(os.environ["builddir"], ".libs",
                                       "libregent.so"))
    it, took, status = fleet(3), [], Status()
    key = "eu/shop/circuit/pay"
    try:
        admin = wire.Admin(it.leader().socket)
        admin.write("circuit put", key=key, spec={"service": "pay"})
        for i in range(AGENTS):
            it.agent(f"n{i}", "eu", "--observe-interval", "60000")
        wait_until(lambda: all(a.feed().get("in_sync")
                               for a in it.agents.values()), PATIENCE_S, "in step")
        circuits = watched(library, it)
        for i in range(CHANGES):
            wanted = 1 + (i + 1) % 2  # closed, open
            left = list(circuits)
            sent = time.monotonic()
            admin.write("circuit force", key=key,
                        state=("closed", "open")[wanted - 1])
            while left:
                still = []
                for circuit in left:
                    library.regent_circuit_get_status(circuit, ctypes.byref(status))
                    if status.state == wanted:
                        took.append((time.monotonic() - sent) * 1000)
                    else:
                        still.append(circuit)
                left = still
                assert time.monotonic() - sent < PATIENCE_S
            time.sleep(ROUND_S)
        say("obeyed.p50", percentile(took, 50))
        say("obeyed.p99", percentile(took, 99))
    finally:
        it.close()


class Crowd:
    """Many agents in one process (bench_agents.c)."""

    def __init__(self, it, count):
        for i in range(count):
            folder = it.issue(f"agent/eu/n{i}", it.validity)
        places = [",".join(c.urls) for c in it.controllers.values()]
        self.log = os.path.join(it.home, "crowd.log")
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                [program("tests/bench/bench_agents"), str(count), "--id", "n{}",
                 "--region", "eu", "--data-dir", "", "--http-address", "",
                 "--shm-dir", "", "--pki-dir", re.sub(r"\d+$", "{}", folder),
                 *[w for place in places for w in ("--controllers", place)]],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                text=True)

    def in_step(self, revision):
        """Waits until all are there."""
        print(revision, file=self.process.stdin, flush=True)
        said = self.process.stdout.readline()
        with open(self.log, encoding="utf-8") as log:
            assert said == "in step\n", log.read()[-2000:]

    def close(self):
        self.process.kill()
        self.process.wait()


def written(it):
    """The revision of something new in the agents' region."""
    with wire.Admin(it.leader().socket, seconds=PATIENCE_S) as admin:
        return admin.write("target put", key="eu/crowd/deployment/new",
                           spec=SPEC)["revision"]


def reconnect():
    """All controllers are killed and started anew, and many agents come back at
    once: seconds until all are in step, and the slowest command meanwhile."""
    it, crowd = fleet(3), None
    try:
        crowd = Crowd(it, CROWD)
        crowd.in_step(written(it))
        for c in it.controllers.values():
            c.kill()
        begun = time.monotonic()
        it.start()
        writer = Writer(it, 0.1)
        writer.start()
        crowd.in_step(written(it))
        say("reconnect.all", time.monotonic() - begun)
        say("reconnect.command", max(known - sent
                                     for _, sent, known in writer.close()[1:]))
    finally:
        if crowd:
            crowd.close()
        it.close()


def join():
    """A new agent in a region with many targets, of which two change each second:
    seconds until it is in step."""
    it = fleet(3)
    try:
        put_many(it.leader(), TARGETS, {"team": "shop", "tier": "web"})
        it.wait_converged(60)
        writer = Writer(it, 0.5)
        writer.start()
        time.sleep(2)
        begun = time.monotonic()
        agent = it.agent("new", "eu")
        wait_until(lambda: agent.feed().get("in_sync"), PATIENCE_S, "in step")
        say("join.new", time.monotonic() - begun)
        say("join.command", max(known - sent
                                for _, sent, known in writer.close()))
    finally:
        it.close()


def memory():
    """MiB: what many targets cost a controller; and what a leader needs more
    under load while one member stands still, at most and in the end."""
    it, labels = fleet(3), {f"l{i}": "x" * 60 for i in range(24)}
    try:
        put_many(it.leader(), HEAVY_TARGETS, labels)
        it.wait_converged(60)
        time.sleep(10)  # what is only kept for a while is gone
        say("memory.targets", max(map(heap, it.controllers.values())))
        leader, paused = it.leader(), it.followers()[0]
        writer = Writer(it, targets=100)  # the state is not to grow
        writer.start()
        time.sleep(5)
        before, most = heap(leader), 0
        paused.send(19)
        for _ in range(PAUSE_S):
            time.sleep(1)
            most = max(most, heap(leader))
        paused.send(18)
        say("memory.paused", most - before)
        writer.close()
        it.wait_converged(60)
        time.sleep(10)
        say("memory.after", heap(leader) - before)
    finally:
        it.close()


def handshakes():
    """Strangers begin handshakes at the port for HTTP as fast as they can: how much of a
    core that takes, and the milliseconds of an operator's commands meanwhile."""
    port = free_port()
    it = fleet(1, "--http-address", f"0.0.0.0:{port}")
    try:
        with HandshakeFlood(port, STRANGERS):
            before, begun = cpu_seconds(it.any().process), time.monotonic()
            writer = Writer(it, 0.05)
            writer.start()
            time.sleep(FLOOD_S)
            took = [known - sent for _, sent, known in writer.close()[1:]]
            say("handshakes.core", (cpu_seconds(it.any().process) - before) /
                (time.monotonic() - begun))
        say("handshakes.p50", 1000 * percentile(took, 50))
        say("handshakes.p99", 1000 * percentile(took, 99))
    finally:
        it.close()


PARTS = {f.__name__: f for f in (failover, obeyed, reconnect, join, memory,
                                  handshakes)}

if __name__ == "__main__":
    if not sys.argv[1:] or not set(sys.argv[1:]) <= set(PARTS):
        sys.exit(f"usage: cluster.py {'|'.join(PARTS)}...")
    for part in sys.argv[1:]:
        PARTS[part]()
