"""Observes a chaos run continuously, and applies invariants.py to the observations.

The monitor sees only what a user can: the hooks' logs, the agents' answers, and the commands of
`regent`. It sends the frequent commands over the admin socket itself, to save processes.
"""
import collections
import contextlib
import threading

import invariants
from cluster_run import REQUEST_TIMEOUT_S
from harness import wire
from harness.fleet import SLOW
from invariants import CHECK_LATENCY_S, CONVERGENCE_S, Read, Sample, World, covering
from workloads import CLOCK, now

SAMPLE_INTERVAL_S = 0.5
STATUS_INTERVAL_S = 5  # Between two runs of `regent status`, while it must not be healthy.
UNSTEADY_S = 0.5  # A longer stall of the applications changes their load in 10 s by over 5%.
DECISIONS_PER_READ = 20
STALLED = "stalled"  # The subject of the condition that nothing is decided.


def is_live(daemon):
    """Returns True if the daemon runs and is not frozen. Any thread may call this."""
    process = daemon.process
    if process is None:
        return False
    with contextlib.suppress(OSError), open(f"/proc/{process.pid}/stat", encoding="utf-8") as stat:
        return stat.read().rpartition(")")[2].split()[0] not in "TZX"
    return False


def is_slow(proxy):
    return proxy.delay_s or any(link.latency_s or link.bytes_per_s for link in proxy.links)


def short_name(key):
    return key.rpartition("/")[2]


class Monitor:
    """Call sample(), read() and check() periodically, each on a thread of its own."""

    def __init__(self, run):
        self.run, self.violations = run, []
        self.samples, self.reads, self.sample_lock = [], [], threading.Lock()
        self.changed_at = now()  # When the world last changed.
        self.stalls = []  # (time, seconds) for each delay of the test by a busy machine.
        self.slow_checks = collections.deque()
        self.session, self.member, self.n_sessions = None, None, 0
        self.decisions = set()  # Those that have been read.
        self.erasing, self.erased_at = False, 0
        self.judged = collections.defaultdict(int)  # The number of hook runs, by check and target.
        self.since = {}  # When each current condition began.
        self.clock = None
        self.steady_size = None  # The size of the steady target, while it is settled.
        self.converged_at = 0  # The beginning of the last read that all agents enforced.
        self.status_at, self.healthy = 0, None
        self.n_hook_runs = self.n_checks = 0

    # -- Observations ---------------------------------------------------------

    def observe_world(self):
        run = self.run
        daemons = [*run.controllers(), *run.agents()]
        links = [
            ((daemon.id, member), proxy)
            for daemon in daemons
            for member, proxy in daemon.proxies.items()
        ]
        members = [run.sole_member] if run.sole_member else run.controllers()
        throttled = frozenset(run.throttled)
        return World(
            quiet=run.quiet,
            members=frozenset(c.id for c in members),
            live=frozenset(daemon.id for daemon in daemons if is_live(daemon)) | throttled,
            throttled=throttled,
            impaired=frozenset(run.impaired),
            revoked=frozenset(run.revoked),
            cut=frozenset(link for link, proxy in links if not proxy.is_forwarding()),
            delayed=frozenset(link for link, proxy in links if is_slow(proxy)),
        )

    def sample(self):
        with self.sample_lock:
            begin, world = now(), self.observe_world()
            end = now()
            if self.samples:
                if world != self.samples[-1].world:
                    self.changed_at = end
                if (delay := end - self.samples[-1].end - SAMPLE_INTERVAL_S) > 0.1:
                    self.stalls.append((end, delay))
                if delay > UNSTEADY_S and self.steady_size is not None:
                    self.run.log("  invariant 6 is suspended, because the machine has stalled")
                    self.steady_size = None
            self.samples.append(Sample(begin, end, world))

    def elapsed(self, begin, end):
        """Returns the seconds between two times, without those in which the machine stalled."""
        return (
            end
            - begin
            - sum(max(0, min(at, end) - max(at - delay, begin)) for at, delay in self.stalls)
        )

    def record_check(self, agent, begin, end):
        self.n_checks += 1
        if end - begin > CHECK_LATENCY_S:
            self.slow_checks.append((agent, begin, end))

    @contextlib.contextmanager
    def erasing_history(self):
        """Marks a procedure that discards committed decisions, perhaps before they were read."""
        self.erasing = True
        yield
        self.erasing, self.erased_at = False, now()

    def request(self, cmd, **args):
        if self.session is None:
            members = self.run.controllers()
            self.n_sessions += 1
            self.member = members[self.n_sessions % len(members)]
            self.session = wire.Admin(self.member.socket, seconds=REQUEST_TIMEOUT_S * SLOW)
        if self.member.id in self.run.damaged:
            raise ConnectionError("a damaged member does not know the committed state")
        response = self.session.request(cmd, timeout_ms=int(REQUEST_TIMEOUT_S * SLOW * 800), **args)
        if response is None or response["code"] != "OK":
            raise ConnectionError(response)
        return response["result"]

    def read(self):
        """Reads the committed state. After a failure, the next call asks another member."""
        begin = now()
        try:
            targets = {short_name(row["key"]): row for row in self.request("target list")}
            circuits = {short_name(row["key"]): row for row in self.request("circuit list")}
            decisions = self.request("decisions", limit=DECISIONS_PER_READ)
        except OSError:
            if self.session is not None:
                self.session.socket.close()
            self.session = None
            return
        decided, n_known = collections.defaultdict(set), len(self.decisions)
        for row in decisions:
            if (row["revision"], row["time"], row["key"]) not in self.decisions:
                self.decisions.add((row["revision"], row["time"], row["key"]))
                if row["kind"] == "target":
                    decided[short_name(row["key"])] |= {row["before"], row["desired"]}
        complete = (
            len(self.decisions) - n_known < DECISIONS_PER_READ
            and not self.erasing
            and (not self.reads or self.erased_at < self.reads[-1].begin)
        )
        actuators = {
            name: {
                part["agent"]
                for part in (row["spec"].get("actuator", {}), row.get("lease", {}))
                if part.get("agent")
            }
            for name, row in targets.items()
        }
        desired = {name: row["desired"] for name, row in targets.items()}
        self.reads.append(
            Read(
                begin,
                now(),
                desired,
                actuators,
                decided,
                circuits,
                complete,
                any("stop" in row for row in targets.values()),
            )
        )

    # -- Checks ---------------------------------------------------------------

    def check(self):
        if not self.reads:
            return
        found, sizes, n_runs = list(self.check_latency()), {}, 0
        for name, workload in self.run.workloads.items():
            sizes[name], runs = workload.read()
            n_runs += len(runs)
            found += invariants.check_order(runs)
            found += self.judge(invariants.check_committed, name, runs, self.reads)
            found += self.judge(invariants.check_authority, name, runs, self.samples)
        self.n_hook_runs = n_runs
        found += self.check_conditions(sizes)
        if (size := self.steady_size) is not None:
            for read in self.reads[-3:]:  # Reads and checks have the same interval.
                found += invariants.check_steady(size, read)
        if found and not self.violations:
            if not any(text.startswith("invariant 5") for text in found) and (
                member := self.find_healthy_member()
            ):
                found.append(f"invariant 5: meanwhile, {member.name} reports a healthy status")
            self.violations = list(dict.fromkeys(found))

    def judge(self, check, name, runs, observations):
        """Applies `check` once to each hook run, as soon as an observation follows it."""
        for run in runs[self.judged[check, name] :]:
            if observations[-1].begin <= run.begin:
                return
            self.judged[check, name] += 1
            yield from check(run, observations)

    def check_latency(self):
        while self.slow_checks:
            agent, begin, end = self.slow_checks[0]
            samples = covering(self.samples, begin, end)
            if samples is None:
                return
            self.slow_checks.popleft()
            if self.elapsed(begin, end) > CHECK_LATENCY_S and all(
                agent in sample.world.live - sample.world.throttled for sample in samples
            ):
                yield f"latency: a circuit check on {agent} took {end - begin:.1f} s"

    def conditions(self, read, world, sizes):
        """Returns {subject: text} for everything that must not last."""
        answers = {
            app.agent.id: dict(app.answers)
            for app in self.run.applications
            if app.agent.id in world.live - world.revoked
        }
        # During an emergency stop, people set the sizes, and no decision changes one.
        found = invariants.differences(read, {} if read.stopped else sizes, answers)
        if (
            not found
            and not read.stopped
            and all(agent.id in answers for agent in self.run.agents())
        ):
            self.converged_at = read.begin
        if not read.stopped and (self.clock is None or read.desired[CLOCK] <= self.clock):
            found[STALLED] = "nothing was decided"
        self.clock = read.desired[CLOCK]
        return found | invariants.unmanaged(read, world)

    def check_conditions(self, sizes):
        """Yields the violations of invariants 3 to 5. Each change of the world restarts their
        time limits.
        """
        read, world, at = self.reads[-1], self.samples[-1].world, now()
        conditions = self.conditions(read, world, sizes)
        self.since = {subject: self.since.get(subject, at) for subject in conditions}
        overdue = {
            subject: f"for {CONVERGENCE_S:.0f} s, {text}"
            for subject, text in conditions.items()
            if self.elapsed(max(self.since[subject], self.changed_at), at) > CONVERGENCE_S
        }
        for subject, text in overdue.items():
            if subject != STALLED and world.quiet:
                yield f"invariant 3: without any fault {text}"
            elif subject == STALLED and world.can_decide([a.id for a in self.run.agents()]):
                yield f"invariant 4: {text}, although a majority of members heard most agents"
            # The condition held both before and after the status was read.
            if self.healthy is not None and subject in self.healthy[1]:
                yield f"invariant 5: {text}, but {self.healthy[0].name} reports a healthy status"
        self.healthy = None
        if overdue and at > self.status_at + STATUS_INTERVAL_S:
            self.status_at = at
            if member := self.find_healthy_member():
                self.healthy = member, set(overdue)

    def find_healthy_member(self):
        for member in filter(is_live, self.run.controllers()):
            result = member.regent("status", "--json", timeout=f"{REQUEST_TIMEOUT_S * SLOW:.0f}s")
            if result.out and result.json().get("health") == "healthy":
                return member
        return None
