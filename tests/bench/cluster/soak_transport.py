"""Soak test of the agent transport with mutual TLS. Prints `NAME VALUE` lines, and its
progress on standard error.

    soak_transport.py MINUTES [SANITIZED_BUILD]

Three controllers serve real agents, which fail over, are killed and get new certificates, as
the controllers do. Meanwhile a client opens connections and abandons them at every stage. One
controller and one agent run from SANITIZED_BUILD, and check for leaks when they exit.
"""
import collections
import contextlib
import os
import random
import statistics
import sys
import time

from harness import wire
from harness.agent_client import (
    CLOSE,
    PING,
    REQUEST_ID,
    Client,
    frame,
    tls_context,
    upgrade_request,
)
from harness.fleet import SOURCE, Fleet, wait_until
from harness.tls_flood import client_hello

CONNECTIONS_PER_S = int(os.environ.get("CONNECTIONS_PER_S", "12"))
HOLD_S = 40  # the longest time that a connection stays silent; above every timeout
VALIDITY = "10m"  # A process that misses a few rotations is cut off.
KEY = "eu/shop/circuit/pay"
VISITORS = ("eu/v1", "eu/v2", "eu/v3", "empty/v4")  # The region "empty" has no objects.
HELLO = client_hello()
LSAN_SUPPRESSIONS = os.path.join(SOURCE, "tests", "lib", "lsan.supp")


def log(text):
    print(time.strftime("%H:%M:%S"), text, file=sys.stderr, flush=True)


def descriptors(process):
    """Counts descriptors other than files, whose number follows the Raft log and history."""
    count, folder = 0, f"/proc/{process.process.pid}/fd"
    for name in os.listdir(folder):
        with contextlib.suppress(FileNotFoundError):
            count += not os.readlink(f"{folder}/{name}").startswith("/")
    return count


def prefix(data):
    """Returns all of `data` half of the time, and otherwise a part."""
    return data[: random.choice((len(data), random.randrange(len(data))))]


def connect(port, visitor, tls):
    """Returns a connection that has advanced to a random stage, and the name of that stage."""
    region, name = visitor.split("/")
    path = random.choice((f"/feed/{region}", "/rpc", "/report"))
    stage = random.choice(
        (
            "tcp",
            "hello",
            "tls",
            "upgrade",
            "refused",
            "upgraded",
            "message",
            "pipelined",
            "pings",
            "answered",
        )
    )
    client = Client(port, tls=None if stage in ("tcp", "hello") else tls)
    message = wire.message("catch_up", agent=name, region=region, timeline=0, revision=0)
    if stage == "hello":
        client.send_raw(prefix(HELLO))
    elif stage == "upgrade":
        client.send_raw(prefix(upgrade_request(path)))
    elif stage == "refused":
        client.upgrade(upgrade_request(random.choice(("/feed/us", "/rpc%41", "/" + "x" * 5000))))
    elif stage not in ("tcp", "tls") and client.upgrade(upgrade_request(path)) != 101:
        stage = "busy"
    elif stage == "message":
        client.send_raw(prefix(frame(REQUEST_ID + bytes(random.choice((100, 100000))))))
    elif stage == "pipelined":
        client.send_raw(frame(REQUEST_ID + message) * 12)
    elif stage == "pings":
        client.send_raw(frame(b"x" * 100, PING) * random.choice((5, 100)))
    elif stage == "answered" and not path.startswith("/feed"):
        client.exchange(message)
    return client, stage


class Soak:
    def __init__(self, fleet, sanitized):
        self.fleet, self.counts, self.held = fleet, collections.Counter(), []
        self.controllers = list(fleet.controllers.values())
        self.sanitized, self.visitors = sanitized, {}
        self.use_sanitizer(self.controllers[-1])
        fleet.start()
        fleet.regent_json("circuit", "put", KEY, "-", stdin="service: pay\n")
        fleet.issue("member/1", authority="next")
        self.revision, self.agents, self.memory = 0, [], collections.defaultdict(list)
        self.write()

    def use_sanitizer(self, process):
        if self.sanitized:
            process.argv[0] = os.path.join(self.sanitized, os.path.basename(process.argv[0]))
            process.env["ASAN_OPTIONS"] = "detect_leaks=1:quarantine_size_mb=32"
            # Leaks inside nng are known (tests/lib/lsan.supp), and show as memory growth.
            process.env["LSAN_OPTIONS"] = "suppressions=" + LSAN_SUPPRESSIONS

    def is_sanitized(self, process):
        return "ASAN_OPTIONS" in process.env

    def start_agents(self):
        self.agents = [self.fleet.agent(f"n{i}", "eu", proxied=True, hook=()) for i in (1, 2)]
        self.victim = self.fleet.agent("victim", "eu", hook=())
        self.agents[-1].kill()
        self.use_sanitizer(self.agents[-1])
        self.agents[-1].start()
        self.wait_current()

    def write(self):
        self.counts["writes"] += 1
        state = ("open", "closed")[self.counts["writes"] % 2]
        self.revision = self.fleet.regent_json("circuit", "override", KEY, state)["revision"]

    def wait_current(self):
        for agent in self.agents:
            wait_until(
                lambda a=agent: a.feed().get("fresh")
                and a.feed().get("revision", 0) >= self.revision,
                120,
                f"{agent.name} has the latest revision",
            )

    def churn(self):
        visitor = random.choice(VISITORS)
        client, stage = connect(
            random.choice(self.controllers).agent_port, visitor, self.visitors[visitor]
        )
        self.counts["connections"] += 1
        self.counts["stage." + stage] += 1
        if random.random() < 0.1:
            client.send_raw(frame(b"\x03\xe8", CLOSE))
        now = time.monotonic()
        self.held.append((now + (random.random() < 0.1) * random.uniform(0, HOLD_S), client))
        self.release(now)

    def release(self, now):
        for until, client in self.held:
            if until <= now:
                random.choice((client.reset, client.reset, client.close))()
        self.held = [row for row in self.held if row[0] > now]

    def fail_over(self):
        """Heals the agents' links, and then breaks the one that carries each feed."""
        self.heal()
        self.wait_current()
        for agent in self.agents:
            agent.outcomes({"circuit": "pay", "ok": True, "duration_ms": 5})
            for proxy in agent.proxies.values():
                if agent.feed()["controller"].endswith(f":{proxy.port}"):
                    random.choice((proxy.cut, proxy.blackhole))()
                    self.counts["failovers"] += 1
        self.victim.kill()
        self.victim.start()

    def heal(self):
        for proxy in self.fleet.proxies:
            proxy.heal()

    def rotate(self):
        """Replaces every certificate. Every fifth time, the CA file changes as well."""
        names = [f"member/{c.id}" for c in self.controllers] + [
            f"agent/eu/{agent}" for agent in self.fleet.agents
        ]
        self.counts["rotations"] += 1
        for folder in [self.fleet.issue(name, VALIDITY) for name in names]:
            if self.counts["rotations"] % 5 == 0:
                with open(
                    os.path.join(self.fleet.home, "next-member-1/ca.pem"), "rb"
                ) as extra, open(os.path.join(folder, "ca.pem"), "ab") as file:
                    file.write(extra.read())
        self.visitors = {
            name: tls_context(self.fleet.issue("agent/" + name, VALIDITY)) for name in VISITORS
        }

    def sample(self):
        for process in self.fleet.processes():
            assert process.is_running(), f"{process.name} {process.describe_state()}"
        for process in self.controllers + self.agents:
            self.memory[process].append(process.resident_mib())
        log(
            f"connections={self.counts['connections']} descriptors/MiB: "
            + " ".join(f"{descriptors(p)}/{samples[-1]:.1f}" for p, samples in self.memory.items())
        )

    def run(self, seconds):
        """Runs each action at its interval, in seconds."""
        intervals = {
            self.rotate: 60,
            self.sample: min(30, seconds / 20),
            self.write: 3,
            self.fail_over: 20,
            self.churn: 1 / CONNECTIONS_PER_S,
        }
        due, end = dict.fromkeys(intervals, 0), time.monotonic() + seconds
        while time.monotonic() < end:
            action = min(due, key=due.get)
            time.sleep(max(0, due[action] - time.monotonic()))
            due[action] = time.monotonic() + intervals[action]
            action()
        self.release(float("inf"))
        self.heal()
        self.wait_current()

    def memory_growth(self):
        """Returns the largest growth over the second half of the run, in MiB. A sanitizer
        keeps freed memory, so those processes are left to the leak check.
        """
        growth = []
        for process, samples in self.memory.items():
            half = samples[len(samples) // 2 :]
            n = max(1, len(half) // 10)
            first, last = statistics.median(half[:n]), statistics.median(half[-n:])
            log(f"{process.name}: {first:.1f} MiB at half time, {last:.1f} MiB at the end")
            if not self.is_sanitized(process):
                growth.append(last - first)
        return max(growth)


def steady_descriptors(processes):
    time.sleep(10)
    return {process: descriptors(process) for process in processes}


def leaked_descriptors(before):
    """Returns how many more descriptors than `before` stay open."""

    def excess():
        return sum(max(0, descriptors(process) - n) for process, n in before.items())

    with contextlib.suppress(AssertionError):
        wait_until(lambda: excess() == 0, 2 * HOLD_S, "the descriptors are closed")
    for process, n in before.items():
        log(f"{process.name}: {n} descriptors at the start, {descriptors(process)} at the end")
    return excess()


def main(minutes, sanitized=None):
    fleet = Fleet(3, "--election-timeout", "3s", validity=VALIDITY)
    try:
        soak = Soak(fleet, sanitized)
        controllers = steady_descriptors(soak.controllers)
        soak.start_agents()
        agents = steady_descriptors(soak.agents)
        log(f"logs are in {fleet.home}; the columns are controllers 1 to 3 and two agents")
        soak.run(float(minutes) * 60)
        results = {
            **soak.counts,
            "memory.growth": round(soak.memory_growth(), 2),
            "descriptors.leaked": leaked_descriptors(agents),
        }
        for agent in soak.agents:
            agent.stop()
        soak.victim.kill()
        results["descriptors.leaked"] += leaked_descriptors(controllers)
        for name, value in sorted(results.items()):
            print(name, value, flush=True)
        for controller in soak.controllers:
            controller.stop()
    except BaseException:
        log(fleet.logs())
        raise
    finally:
        fleet.close()


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])
