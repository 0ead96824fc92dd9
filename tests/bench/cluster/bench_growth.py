"""Measures how the cost of three controllers grows with agents and objects.

The simulated agents are complete agents that share a process (agent_load_generator.c). They
receive outcomes over their HTTP API once a second, and scale nothing. Each part starts its
own cluster with default settings from the programs in $builddir, and prints `NAME VALUE` lines.
CPU figures are CPU time. TMPDIR must be on a disk, because writes to tmpfs are not counted.
"""
import argparse
import concurrent.futures
import contextlib
import json
import mmap
import os
import re
import resource
import socket
import statistics
import sys
import tempfile
import threading
import time

import rule_files
from bench_cluster import TIMEOUT_S, AgentLoad, put_all
from harness import fleet, wire
from harness.fleet import Fleet, wait_until
from soak_test import DAY, Clock

SHARED_OBJECTS, KEYS = 100, 10  # of each kind: in the part `agents`, and per agent
REPORTERS = 10  # agents that divide the objects of the other parts
RULE_FILES, RULE_TARGETS = 50, 1000
BUDGETS, BUDGET_ROUNDS = 50, 3
# A budget has 20 members that need 2 replicas or more, so every second one is exhausted.
BUDGET_RULE = """package rules.pools

budget[input.labels.pool] := {"max": data.external.pools[input.labels.pool]}
"""
BUDGET_MAXIMUMS = {f"pool{i}": (30, 1000)[i % 2] for i in range(BUDGETS)}
TEAMS, TEAM_TARGETS, TEAM_PACKAGES = 200, 50, 5
PROMISED_AGENTS = 10000
TICK_S, TICK_LAG_S, CHECKPOINT_S, SUBSCRIBE_S = 10, 2, 600, 10
WINDOW_S = 60
RATE = 90  # calls per second, which need two replicas
SCALED = {
    "min": 1,
    "max": 100,
    "replicas": 2,
    "metrics": [{"name": "request_rate", "per_replica": 50}],
}
FORECAST = {"min": 1, "max": 100, "replicas": 2, "concurrency": 4, "slo": {"p99_latency": "500ms"}}
SAMPLE_STEP = 41  # between the targets whose forecast is checked
GUIDE = os.path.join(fleet.SOURCE, "src", "docs", "reference", "measurements.md")
TABLE_HEAD = "| Load | Leader | Follower | Result |\n| -- | -- | -- | -- |\n"


def target(i):
    return f"eu/shop/deployment/t{i}"


def circuit(i):
    return f"eu/shop/circuit/c{i}"


def cpu_s(process):
    """Reads the process's CPU clock, which is finer than /proc. See clock_getcpuclockid(3)."""
    return time.clock_gettime(~process.process.pid << 3 | 2)


def disk_bytes(process):
    with open(f"/proc/{process.process.pid}/io", encoding="ascii") as file:
        return int(re.search(r"^write_bytes: (\d+)", file.read(), re.M)[1])


def accepted_buckets(member):
    return member.metric('regent_report_buckets_total{result="accepted"}')


class Cluster(Fleet):
    """Three controllers. Certificates are kept in `pki`, because issuing thousands is slow."""

    def __init__(self, pki=None, env=None):
        self.pki = pki
        super().__init__(3, validity=pki and "1d")
        for member in self.controllers.values():
            at = member.argv.index("--db-max-size")
            del member.argv[at : at + 2]
            member.env = env or {}

    def issue(self, name, validity="1d", authority="authority", host=None):
        folder = f"{self.pki}/{authority}-{name.replace('/', '-')}"
        return (
            folder
            if os.path.exists(folder)
            else super().issue(name, validity, f"{self.pki}/{authority}", host)
        )

    def create(self, targets=0, circuits=0, spec=None):
        leader = self.leader()
        put_all(leader, "target", targets, lambda i: (target(i), spec))
        put_all(leader, "circuit", circuits, lambda i: (circuit(i), {"service": f"c{i}"}))

    def change(self):
        """Commits a change that every agent receives, and returns its revision."""
        with wire.Admin(self.leader().socket, seconds=TIMEOUT_S) as admin:
            return admin.write(
                "circuit put",
                key=circuit(0),
                spec={"service": "c0", "labels": {"n": str(time.time_ns())}},
            )["revision"]

    def usage(self, seconds):
        """Returns the cores and KiB of the leader and of the busier follower after `seconds`."""
        members = [self.leader(), *self.followers()]
        began, before = time.monotonic(), [cpu_s(member) for member in members]
        time.sleep(seconds)
        used = [
            ((cpu_s(member) - cpu) / (time.monotonic() - began), member.resident_mib() * 1024)
            for member, cpu in zip(members, before)
        ]
        if self.leader() is not members[0]:
            print("warning: the leader changed during the measurement", file=sys.stderr)
        return {"leader": used[0], "follower": max(used[1:])}


def post(path, **body):
    text = json.dumps(body).encode()
    return (
        f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(text)}\r\n\r\n".encode() + text
    )


def outcomes(rates, circuits=(), durations=(20,)):
    """Returns a request with the calls of one second. `rates` maps targets to their calls."""
    calls = [({"target": target(i)}, rate) for i, rate in rates.items()] + [
        ({"circuit": circuit(i)}, RATE) for i in circuits
    ]
    return post(
        "/v1/outcomes",
        outcomes=[
            {**name, "ok": True, "duration_ms": ms, "count": rate // len(durations)}
            for name, rate in calls
            for ms in durations
        ],
    )


class Applications(threading.Thread):
    """Sends requests[i] to the agent i once a second, at times that are spread over the second."""

    def __init__(self, agents):
        super().__init__(daemon=True)
        self.paths, self.requests, self.stopping = agents.sockets, [], False

    def run(self):
        with contextlib.ExitStack() as stack:
            connections = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in self.paths]
            for connection, path in zip(connections, self.paths):
                connection.connect(path)
            while not self.stopping:
                second = int(time.time()) + 1
                for i, (connection, request) in enumerate(zip(connections, self.requests)):
                    time.sleep(max(0, second + 0.05 + 0.8 * i / len(connections) - time.time()))
                    with contextlib.suppress(BlockingIOError):
                        responses = connection.recv(1 << 16, socket.MSG_DONTWAIT)
                        assert b"HTTP/1.1 400" not in responses, responses
                    connection.sendall(request)

    def close(self):
        self.stopping = True
        self.join()


class Benchmark:
    def __init__(self, options, pki):
        self.options, self.pki, self.prefix, self.rows = options, pki, "", []
        self.stack = contextlib.ExitStack()

    def report(self, name, value):
        print(f"{self.prefix}{name} {value:.4g}", flush=True)

    def add_row(self, load, usage, result):
        if not self.prefix:
            cells = (f"{cores:.2g} cores, {kib / 1024:,.0f} MiB" for cores, kib in usage.values())
            self.rows.append(f"| {load} | {' | '.join(cells)} | {result} |\n")

    def start_cluster(self, **options):
        return self.stack.enter_context(contextlib.closing(Cluster(**options))).start()

    def start_agents(self, cluster, requests, env=None):
        """Starts one agent for each request, and returns them and their applications."""
        agents = self.stack.enter_context(
            contextlib.closing(AgentLoad(cluster, len(requests), serving=True, env=env))
        )
        agents.wait_for_revision(cluster.change())
        applications = Applications(agents)
        applications.requests = requests
        applications.start()
        self.stack.callback(applications.close)
        return agents, applications

    def loaded_usage(self, cluster, buckets, name):
        """Measures the usage, and reports which share of `buckets` per second has arrived."""
        members = cluster.controllers.values()
        before = [(accepted_buckets(member), time.monotonic()) for member in members]
        usage = cluster.usage(self.options.seconds)
        self.report(
            f"{name}.delivered",
            min(
                100 * (accepted_buckets(member) - n) / (time.monotonic() - began) / buckets
                for member, (n, began) in zip(members, before)
            ),
        )
        return usage

    def measure_agents(self, name, count):
        cluster = self.start_cluster(pki=self.pki)
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            list(pool.map(cluster.issue, (f"agent/eu/{n}" for n in AgentLoad.names(count))))
        cluster.create(
            SHARED_OBJECTS,
            SHARED_OBJECTS,
            {**SCALED, "metrics": [{"name": "request_rate", "per_replica": RATE * count}]},
        )
        idle = cluster.usage(2)
        keys = [[(i * KEYS + k) % SHARED_OBJECTS for k in range(KEYS)] for i in range(count)]
        agents, _ = self.start_agents(
            cluster, [outcomes(dict.fromkeys(own, RATE), own, (5, 20, 80)) for own in keys]
        )

        def wait_connected():  # An agent has one connection to each member, and two more.
            wait_until(
                lambda: sum(member.descriptors() for member in cluster.controllers.values())
                > 5 * count,
                TIMEOUT_S,
                "all connections are open",
            )

        wait_connected()
        time.sleep(self.options.warmup / 2)
        usage = self.loaded_usage(cluster, count * 2 * KEYS, name)
        self.report(f"{name}.count", count)
        for role, (cores, kib) in usage.items():
            self.report(f"{name}.{role}.cpu", (cores - idle[role][0]) * 1000 / count)
            self.report(f"{name}.{role}.memory", (kib - idle[role][1]) / count)
        for member in cluster.controllers.values():
            member.kill()
        began = time.monotonic()
        cluster.start()
        agents.wait_for_revision(cluster.change())
        wait_connected()
        took = time.monotonic() - began
        self.report(f"{name}.return", took)
        self.add_row(
            f"{count:,} agents with TLS, each reporting on {2 * KEYS} of "
            f"{2 * SHARED_OBJECTS} objects",
            usage,
            f"All were back {took:.0f} s after a restart of all controllers",
        )
        return usage["leader"][0], took

    def agents(self):
        """Steady agents with TLS: ms/s and KiB per agent, and seconds to return after a restart."""
        self.measure_agents("agents", self.options.agents)

    def largest(self):
        """The same for the most agents that the host carries, and extrapolated to 10,000."""
        count = self.options.largest
        cores, took = self.measure_agents("largest", count)
        if count < PROMISED_AGENTS:
            self.report("extrapolated.cores", cores * PROMISED_AGENTS / count)
            self.report("extrapolated.return", took * PROMISED_AGENTS / count)

    def quiet(self):
        """Circuits without traffic: the leader's cores."""
        cluster = self.start_cluster()
        cluster.create(circuits=self.options.circuits)
        time.sleep(SUBSCRIBE_S + 2)  # Each member reads the new circuits once more.
        usage = cluster.usage(self.options.seconds / 2)
        self.report("quiet.leader.cpu", usage["leader"][0])
        self.add_row(f"{self.options.circuits:,} circuits without traffic", usage, "")

    def targets(self):
        """Changing targets: the leader's KB per target, and a real agent's MB written per day."""
        count, cluster = self.options.objects, self.start_cluster()
        empty = cluster.usage(0)
        cluster.create(count, spec=SCALED)
        agent = cluster.agent("real", "eu", hook=(), start=False)
        self.stack.callback(agent.start().kill)

        def requests(ticks):  # At each tick, another 1% of the targets gets more load.
            return [
                outcomes(
                    {
                        i: RATE * (1 + (ticks + i // REPORTERS % 100) // 100)
                        for i in range(first, count, REPORTERS)
                    }
                )
                for first in range(REPORTERS)
            ]

        _, applications = self.start_agents(cluster, requests(0))
        done = threading.Event()
        self.stack.callback(done.set)

        def raise_load():
            for ticks in range(1, sys.maxsize):
                applications.requests = requests(ticks)
                if done.wait(TICK_S):
                    return

        threading.Thread(target=raise_load, daemon=True).start()
        wait_until(lambda: agent.feed().get("in_sync"), TIMEOUT_S, "the real agent is in sync")
        time.sleep(self.options.warmup)
        began, written = time.monotonic(), disk_bytes(agent)
        revision = cluster.leader().status()["revision"]
        usage = self.loaded_usage(cluster, count, "targets")
        per_day = (disk_bytes(agent) - written) / (time.monotonic() - began) * DAY / 1e6
        assert cluster.leader().status()["revision"] > revision, "no target has changed"
        self.report("targets.leader.cpu", usage["leader"][0])
        grown_kib = usage["leader"][1] - empty["leader"][1]
        self.report("targets.leader.memory", grown_kib * 1.024 / count)
        self.report("targets.agent.writes", per_day)
        self.report("targets.agent.memory", agent.resident_mib())
        self.add_row(
            f"{count:,} targets, of which 1% change at each tick",
            usage,
            f"An agent that scales none of them used {agent.resident_mib():.0f} MiB, "
            f"and wrote at a rate of {per_day:,.0f} MB per day",
        )

    def rules(self):
        """50 rule files over 1,000 targets: all of the leader's CPU time, in ms per tick."""
        cluster = self.start_cluster()
        leader, ticks = cluster.leader(), max(1, self.options.seconds // TICK_S)
        put_all(leader, "target", RULE_TARGETS, lambda i: (target(i), spec_for_rules(i)))
        for path, document in rule_files.DOCUMENTS.items():
            leader.regent_json("data", "put", path, "-", stdin=json.dumps(document))
        shares = [range(first, RULE_TARGETS, REPORTERS) for first in range(REPORTERS)]
        self.start_agents(cluster, [outcomes(dict.fromkeys(own, RATE)) for own in shares])
        wait_until(lambda: has_full_window(leader), TIMEOUT_S, "the metric windows are full")
        self.report("rules.none.tick", tick_cpu_ms(leader, ticks))

        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        rule_files.write(folder, RULE_FILES)
        pushed = leader.regent("bundle", "push", folder, "--region", "eu", timeout="120s")
        assert pushed.code == 0, pushed
        self.report("rules.tick", tick_cpu_ms(leader, ticks))
        check_rules_applied(leader, target(0))

    def budgets(self):
        """50 budgets over 1,000 targets: the leader's CPU time per tick, over that without them.

        `evaluation` counts only the time of the tick's worker. The two alternate, so that a change
        of the host's speed affects both.
        """
        cluster = self.start_cluster()
        leader, ticks = cluster.leader(), max(1, self.options.seconds // TICK_S)
        put_all(leader, "target", RULE_TARGETS, lambda i: (target(i), spec_in_budget(i)))
        leader.regent_json("data", "put", "pools", "-", stdin=json.dumps(BUDGET_MAXIMUMS))
        shares = [range(first, RULE_TARGETS, REPORTERS) for first in range(REPORTERS)]
        self.start_agents(cluster, [outcomes(dict.fromkeys(own, RATE)) for own in shares])
        wait_until(lambda: has_full_window(leader), TIMEOUT_S, "the metric windows are full")
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        fleet.write(folder, "pools.rego", BUDGET_RULE)

        def measure():
            tick_cpu_ms(leader, 1)  # The first ticks record the new bundle in every target.
            count, seconds = scaling_ticks(leader), evaluation_seconds(leader)
            process_ms = tick_cpu_ms(leader, ticks)
            seconds = evaluation_seconds(leader) - seconds
            return process_ms, 1000 * seconds / (scaling_ticks(leader) - count)

        without, within = [], []
        for _ in range(BUDGET_ROUNDS):
            without.append(measure())
            leader.regent_json("bundle", "push", folder, "--region", "eu", "--approve", "benchmark")
            within.append(measure())
            check_rules_applied(leader, target(0))
            leader.regent_json("bundle", "rollback", "--region", "eu")
        for i, name in enumerate(("tick", "evaluation")):
            base, cost = (statistics.median(row[i] for row in rows) for rows in (without, within))
            self.report(f"budgets.none.{name}", base)
            self.report(f"budgets.{name}.over_none", cost / base)

    def layers(self):
        """200 teams with five packages each, over 10,000 targets, beside one bundle for all.

        The one bundle has the same 1,000 packages, each with a condition on the namespace. A bundle
        of only five packages shows the least that these rules can cost. In the end, each team has
        a document of its own, and all read one shared document of 1 MiB.
        """
        leader, ticks = self.start_cluster().leader(), max(1, self.options.seconds // TICK_S)
        teams = [["--region", "eu", "--namespace", f"team{i}"] for i in range(TEAMS)]
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())

        def run(*args, stdin=None):
            result = leader.regent(*args, stdin=stdin, timeout="300s")
            assert result.code == 0, result

        put_all(
            leader,
            "target",
            TEAMS * TEAM_TARGETS,
            lambda i: (f"eu/team{i % TEAMS}/deployment/t{i}", spec_for_rules(i)),
        )

        def measure(name):
            cpu_ms = tick_cpu_ms(leader, ticks)
            check_rules_applied(leader, "eu/team0/deployment/t0")
            self.report(name, cpu_ms)
            return cpu_ms

        write_team_rules(f"{folder}/five", 0)
        run("bundle", "push", f"{folder}/five", "--region", "eu", "--yes")
        measure("layers.five_packages.tick")
        run("bundle", "rollback", "--region", "eu")

        for i in range(TEAMS):
            write_team_rules(f"{folder}/one", i, f'input.namespace == "team{i}"')
        run("bundle", "push", f"{folder}/one", "--region", "eu", "--yes")
        one_bundle = measure("layers.one_bundle.tick")
        run("bundle", "rollback", "--region", "eu")

        for i, scope in enumerate(teams):
            write_team_rules(f"{folder}/{i}", i)
            run("bundle", "push", f"{folder}/{i}", *scope, "--yes")
            run("data", "put", "own", "-", *scope, stdin=str(i))
        self.report("layers.over_one_bundle", measure("layers.tick") / one_bundle)

        before_mib = leader.resident_mib()
        table = {f"key{i}": "x" * 1000 for i in range(1000)}
        run("data", "put", "shared/table", "-", "--region", "*", stdin=json.dumps(table))
        tick_cpu_ms(leader, 1)
        self.report("layers.document.memory", leader.resident_mib() - before_mib)

    def failover(self):
        """Targets with forecasts and busy circuits: ticks and forecasts that a failover loses.

        A forecaster that has seen many calls keeps following them when they become few, whereas
        a new one then follows the CPU. That tells the two apart.
        """
        count, clock = self.options.objects, SteppedClock(self.stack)
        cluster = self.start_cluster(env=clock.env())
        cluster.create(count, count, FORECAST)
        shares = [range(first, count, REPORTERS) for first in range(REPORTERS)]
        _, applications = self.start_agents(
            cluster, [outcomes(dict.fromkeys(own, RATE), own) for own in shares], clock.env()
        )
        time.sleep(TICK_S)
        usage = self.loaded_usage(cluster, 2 * count, "failover")
        # The step is prime, so that the sample is spread over the agents.
        sample = range(0, count, SAMPLE_STEP)
        wait_until(
            lambda: count_forecasts(cluster, sample[-10:]) == len(sample[-10:]),
            TIMEOUT_S,
            "the targets have forecasts",
        )

        def count_ticks_above(before):
            time.sleep(max(0.3, count / 20000))  # Reading the metrics of many objects is expensive.
            now = sum(map(scaling_ticks, cluster.controllers.values()))
            return now if now > before else 0

        end, ticks = clock.now() + CHECKPOINT_S + 2 * TICK_S, count_ticks_above(0)
        while clock.now() < end:  # Each target's checkpoint becomes due, a few at each tick.
            clock.step(2 * TICK_S)
            ticks = wait_until(lambda n=ticks: count_ticks_above(n), TIMEOUT_S, "a tick")
        applications.requests = [
            outcomes({i: 1 if i in sample else RATE for i in own}, own)
            + b"".join(post("/v1/signals", target=target(i), cpu=0.5) for i in own if i in sample)
            for own in shares
        ]
        missed = count_missed_ticks(cluster, clock)
        lost = 100 - 100 * count_forecasts(cluster, sample) / len(sample)
        self.report("failover.ticks.missed", missed)
        self.report("failover.forecasts.lost", lost)
        self.add_row(
            f"{count:,} targets with forecasts and {count:,} busy circuits",
            usage,
            f"A leader change lost {missed} scaling ticks, and {lost:.2g}% of "
            f"{len(sample)} sampled forecasts",
        )


class SteppedClock(Clock):
    """A clock of normal speed that can jump forward."""

    def __init__(self, stack):
        super().__init__(1, time.time())
        self.file, self.offset_s = stack.enter_context(tempfile.NamedTemporaryFile()), 0
        self.file.truncate(8)
        self.shared = memoryview(mmap.mmap(self.file.fileno(), 8)).cast("q")

    def step(self, seconds):
        self.offset_s += seconds
        self.shared[0] = self.offset_s * 10**9

    def now(self):
        return super().now() + self.offset_s

    def env(self):
        return {**super().env(), "CLOCK_OFFSET_FILE": self.file.name}


def scaling_ticks(member):
    return member.metric('regent_ticks_total{kind="scale"}')


def spec_for_rules(i):
    return {**(SCALED, FORECAST)[i % 2], **rule_files.labels_and_parameters(i)}


def spec_in_budget(i):
    return {**(SCALED, FORECAST)[i // BUDGETS % 2], "labels": {"pool": f"pool{i % BUDGETS}"}}


def evaluation_seconds(member):
    return member.metric('regent_tick_seconds_sum{kind="scale"}')


def write_team_rules(folder, team, condition="true"):
    """Writes packages that match every target, and leave its size as it is."""
    for n in range(TEAM_PACKAGES):
        name, body = f"team{team}_{n}", "not data.external.shared.table[input.deployment]"
        rule = f'at_most["limit {n}"] := input.spec.max + {team} if {{ {condition}; {body} }}'
        fleet.write(folder, f"{name}.rego", f"package rules.{name}\n\n{rule}\n")


def has_full_window(leader):
    return accepted_buckets(leader) > RULE_TARGETS * (WINDOW_S + TICK_S)


def tick_cpu_ms(leader, ticks):
    """Returns the process's CPU time per period, from the end of the next tick on."""

    def cpu_s_after(count):
        deadline = time.monotonic() + TIMEOUT_S + ticks * TICK_S
        while scaling_ticks(leader) < count:
            assert time.monotonic() < deadline, "the ticks have stopped"
            time.sleep(TICK_S / 4)  # Reading the metrics costs CPU time too.
        return cpu_s(leader)

    first = scaling_ticks(leader) + 1
    before = cpu_s_after(first)
    return (cpu_s_after(first + ticks) - before) * 1000 / ticks


def check_rules_applied(leader, key):
    """A tick is also cheap if rules fail, or if the region's CPU budget cuts it short."""
    _, metrics = fleet.http_get(leader.http, "/metrics")
    pattern = r'^regent_(?:region_limited_time|evaluation_failures(?!.*"undefined")).* [1-9].*'
    assert not re.findall(pattern, metrics, re.M), re.findall(pattern, metrics, re.M)
    explanation = leader.regent("explain", "target", key)
    assert ".rego:" in explanation.out, explanation


def count_missed_ticks(cluster, clock):
    """Kills the leader just before a tick. Returns how many periods around that had no tick."""

    def period():
        return (clock.now() - TICK_LAG_S) / TICK_S

    leader = cluster.leader()
    counts = {member: scaling_ticks(member) for member in cluster.controllers.values()}
    first, served = int(period()) + 1, set()
    kill_at, end = first + 1.75, first + 4
    while period() < end:
        if period() >= kill_at and leader.is_running():
            leader.kill()
        for member, before in counts.items():
            counts[member] = max(before, scaling_ticks(member))
            if counts[member] > before:
                served.add(int(period()))
        time.sleep(1)
    return len(set(range(first, end)) - served)


def count_forecasts(cluster, sample):
    """Returns how many of the targets in `sample` have a forecast of their calls."""
    with wire.Admin(cluster.leader().socket, seconds=TIMEOUT_S) as admin:
        responses = [admin.request("explain", key=target(i)) for i in sample]
    assert all(response["code"] == "OK" for response in responses), responses[0]
    return sum(
        response["result"]["now"]["input"].get("forecast", {}).get("signal") == "request_rate"
        for response in responses
    )


def write_guide(rows):
    """Adds the rows to the guide's table. Each replaces the row of the same load."""

    def update(table):
        by_load = {row.split("|")[1]: row for row in [*table[1].splitlines(True), *rows]}
        return TABLE_HEAD + "".join(by_load.values())

    with open(GUIDE, encoding="utf-8") as file:
        text, n = re.subn(re.escape(TABLE_HEAD) + r"((?:\|.*\n)*)", update, file.read())
    assert n == 1, f"{GUIDE} must have one table that starts with {TABLE_HEAD}"
    with open(GUIDE, "w", encoding="utf-8") as file:
        file.write(text)


PARTS = ("agents", "largest", "quiet", "targets", "rules", "budgets", "layers", "failover")
COMPARED = ("agents", "quiet", "targets")


def main():
    parser = argparse.ArgumentParser(
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog="\n".join(
            f"{part}: {getattr(Benchmark, part).__doc__.splitlines()[0]}" for part in PARTS
        ),
    )
    parser.add_argument("--only", action="append", choices=PARTS, help="run this part")
    for name, default, text in (
        ("agents", 500, "agents of the part `agents`"),
        ("largest", 1000, "agents of the part `largest`"),
        ("circuits", 10000, "circuits of the part `quiet`"),
        ("objects", 20000, "objects of each kind in the parts `targets` and `failover`"),
        ("seconds", 20, "duration of a measurement"),
        ("warmup", 20, "seconds of load before it"),
    ):
        parser.add_argument(
            f"--{name}", type=int, default=default, help=f"{text} (default: {default})"
        )
    parser.add_argument("--other-build", help=f"also run {', '.join(COMPARED)} from this build")
    parser.add_argument(
        "--write-guide",
        action="store_true",
        help="update the rows of measurements.md for the loads that ran",
    )
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    builds = {"": fleet.BUILD, "other.": options.other_build}
    with tempfile.TemporaryDirectory() as pki:
        benchmark = Benchmark(options, pki)
        for part in options.only or PARTS:
            for benchmark.prefix, build in builds.items():
                if build and (part in COMPARED or not benchmark.prefix):
                    fleet.BUILD = os.path.abspath(build)
                    with benchmark.stack:
                        getattr(benchmark, part)()
            if options.write_guide:
                write_guide(benchmark.rows)


if __name__ == "__main__":
    main()
