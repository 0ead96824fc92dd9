"""The chaos run with agents: hooks scale workloads, applications call through circuits, a webhook
receives incidents, and an operator works while faults are injected. See invariants.py.

After each batch of faults, the run waits until the agents enforce the committed state, and then
until they enforce new commands. The first wait keeps a new command from hiding a lost one.
"""
import contextlib
import json
import os
import random
import re
import shlex
import threading
import time

from agent_faults import AGENT_FAULTS
from cluster_run import Run, Violation
from faults import FAULTS, RECOVERY_TIMEOUT_S
from harness.fleet import NOTFOUND, OK, SLOW, USAGE, HttpServer, run_regent, write
from invariants import CONVERGENCE_S
from monitor import SAMPLE_INTERVAL_S, Monitor, is_live
from operator_actions import OPERATOR_ACTIONS, restart_damaged
from overload_faults import OVERLOAD_FAULTS
from workloads import (
    AUTOMATIC,
    BOUNDS,
    CLOCK,
    FLUSH_INTERVAL_S,
    FORCED,
    HOOK,
    JOBS_PER_REPLICA,
    STEADY,
    STEADY_SIZE,
    Application,
    Workload,
    circuit_key,
    now,
    target_key,
)

ALL_FAULTS = [*FAULTS, *AGENT_FAULTS, *OVERLOAD_FAULTS, *OPERATOR_ACTIONS]
AGENTS = "n1", "n2", "n3"  # The last one has a certificate, and the others have join tokens.
SHORT_FAULT_S = 3, 12
LONG_FAULT_S = CONVERGENCE_S + 12, CONVERGENCE_S + 16  # It outlasts the limits of the invariants.
LONG_FAULT_SHARE = 0.25  # Of the faults that do not need to be long.
POLL_INTERVAL_S = 1
SETTLED_S = 75  # A target has settled if its size outlasts its window and its stabilization.

# No guard may hold the clock back, and it must stop soon after its metric does.
CLOCK_SETTINGS = {
    "scale_up": {"tolerance": 0},
    "short_window_mode": "none",
    "scale_out_check": False,
    "ready_timeout": 0,
    "metric_delay": 0,
    "window": "10s",
}
POLICY = """package scaling

import data.regent.scaling as built_in

# Version {version}
desired_replicas := ceil(input.metrics.queue) if input.labels.clock

else := built_in.desired_replicas if input.labels.steady

else := built_in.desired_replicas + {extra}
"""
# Each scope gives the workloads a floor that is this far above their minimum. The package is the same.
RULES = """package rules.floor

# Version {version}
at_least["the floor"] := input.spec.min + {extra} if input.deployment in {names}
"""
SCOPES = ("--region", "*"), ("--region", "eu"), ("--region", "eu", "--namespace", "shop")


class EndToEndRun(Run):
    """Three members, three agents, and the monitor that checks them."""

    options = "--scaling-interval", "1s", "--snapshot-entries", "512"  # Of the members.

    def __init__(self, seed, log):
        super().__init__(seed, log, self.options)
        self.quiet, self.dependency_is_up = False, True
        self.revoked, self.damaged, self.throttled = set(), set(), set()  # Each holds IDs.
        self.load = {name: BOUNDS[name][0] + 2 for name in BOUNDS}  # In replicas.
        self.workloads = {name: Workload(self.fleet.home, name) for name in BOUNDS}
        self.scaled_by_hand, self.n_bundles, self.forced = {}, 0, "closed"
        self.pushed = set()  # The scopes whose last change was a push of change_rules().
        self.applications, self.threads, self.failure = [], [], None
        self.monitor, self.receiver = Monitor(self), HttpServer()
        self.cleanups = contextlib.ExitStack()  # For the processes that a fault starts.

    # -- Interface for faults -------------------------------------------------

    def agents(self):
        return list(self.fleet.agents.values())

    def pick_agent(self):
        agent = self.rng.choice([a for a in self.agents() if a.id not in self.affected])
        self.affected.add(agent.id)
        self.log(f"  agent {agent.id}")
        return agent

    def pick_role(self, leader):
        """Returns the leader or a follower. The cluster must be healthy."""
        member = self.fleet.leader() if leader else self.rng.choice(self.fleet.followers())
        self.log(f"  member {member.id}")
        return member

    def restart_exited(self):
        for member in self.controllers():
            if member.id in self.damaged and member.process and not member.is_running():
                restart_damaged(self, member)
        super().restart_exited([c for c in self.controllers() if c.id not in self.damaged])

    def pause(self, seconds):
        """Waits, and raises any violation that is found meanwhile."""
        end = time.monotonic() + seconds
        while True:
            self.check()
            if time.monotonic() >= end:
                return
            time.sleep(max(0, min(SAMPLE_INTERVAL_S, end - time.monotonic())))

    def wait(self, condition, description, seconds=RECOVERY_TIMEOUT_S * SLOW):
        """Returns the first true value of condition(). The monitor has the shorter limits."""
        begin = now()
        while not (value := condition()):
            if self.monitor.elapsed(begin, now()) > seconds:
                raise Violation(
                    f"timed out after {seconds:.0f} s waiting for: "
                    f"{description() if callable(description) else description}"
                )
            self.pause(POLL_INTERVAL_S)
        return value

    def wait_healthy(self):
        def is_cluster_healthy():
            self.restart_exited()
            return self.request("cluster", "status").code == OK

        self.wait(is_cluster_healthy, lambda: self.request("cluster", "status"))

    def try_command(self, *args, stdin=None):
        """Sends a command to a member that runs. Returns its result, or None without a member."""
        members = list(filter(is_live, self.controllers()))
        return (
            random.choice(members).regent(*args, stdin=stdin, timeout=f"{5 * SLOW:.0f}s")
            if members
            else None
        )

    def command(self, *args, stdin=None):
        """Repeats a command until it succeeds, and returns its result."""
        results = []

        def succeeds():
            results.append(self.try_command(*args, stdin=stdin))
            return results[-1] is not None and results[-1].code == OK

        self.wait(succeeds, lambda: f"regent {' '.join(args)}: {results[-1]}")
        return results[-1]

    def put_target(self, name, agent):
        """Assigns the target to an agent, or with None to the agents that have a label."""
        self.log(f"  {name} is assigned to {agent or 'a label'}")
        spec = {
            "min": BOUNDS[name][0],
            "max": BOUNDS[name][1],
            "hook_timeout": "5s",
            "actuator": {"agent": agent} if agent else {"labels": {"role": "scaler"}},
            "metrics": [{"name": "queue", "per_replica": JOBS_PER_REPLICA, "aggregate": "max"}],
            "settings": {"scale_down": {"stabilization": "10s"}},
        }
        self.command("target", "put", target_key(name), "-", stdin=json.dumps(spec))

    def put_steady_target(self):
        Workload(self.fleet.home, STEADY, STEADY_SIZE)
        spec = {
            "min": 1,
            "max": 10 * STEADY_SIZE,
            "concurrency": 1,
            "labels": {"steady": "yes"},
            "hook_timeout": "5s",
            "actuator": {"labels": {"role": "scaler"}},
            # The default of five minutes would outlast every fault, and hide a scale-in.
            "settings": {"scale_down": {"stabilization": "10s"}},
        }
        self.command("target", "put", target_key(STEADY), "-", stdin=json.dumps(spec))

    def resize(self, name, send=None):
        """Sets a target to a size that it does not have."""
        sizes = self.rng.sample(range(BOUNDS[name][0], BOUNDS[name][1] + 1), 2)
        size = sizes[sizes[0] == self.workloads[name].read()[0]]
        self.log(f"  {name} is set to {size}")
        (send or self.command)("target", "override", target_key(name), "--replicas", str(size))

    def work(self, send=None):
        """Changes the load, a size, a circuit and a rule, so that every agent has something to do."""
        send = send or self.command
        name = self.rng.choice(sorted(BOUNDS))
        self.load[name] = self.rng.randint(*BOUNDS[name])
        self.forced = "open" if self.forced == "closed" else "closed"
        self.log(f"  {name} needs {self.load[name]}, and {FORCED} is forced {self.forced}")
        send("circuit", "override", circuit_key(FORCED), self.forced)
        self.try_command("target", "release", target_key(name))  # It may have no override.
        self.resize(self.rng.choice([other for other in BOUNDS if other != name]), send)
        self.change_rules()

    def change_rules(self):
        """Pushes the rules of each scope, or rolls them back. A fault may make any of that fail."""
        for scope in SCOPES:
            if scope in self.pushed and self.rng.random() < 0.5:
                self.pushed.remove(scope)
                result = self.try_command("bundle", "rollback", *scope)
                action = "rolls back"
            else:
                folder = self.write_bundle(scope, floor=self.rng.randint(0, 3))
                result = self.try_command("bundle", "push", folder, *scope, "--yes")
                action = "pushes"
                if result is not None and result.code == OK:
                    self.pushed.add(scope)
            self.log(f"  {'/'.join(scope[1::2])} {action}: {result and result.code}")

    def write_bundle(self, scope, extra=0, floor=0):
        """Returns a new folder. The bundles of `*` and of the region both have the policy, so that
        the clock keeps running whichever of them a rollback removes.
        """
        self.n_bundles += 1
        folder = os.path.join(self.fleet.home, f"bundle-{self.n_bundles}")
        names = json.dumps(sorted(BOUNDS))
        write(folder, "floor.rego", RULES.format(version=self.n_bundles, extra=floor, names=names))
        if "--namespace" not in scope:
            write(folder, "scaling.rego", POLICY.format(version=self.n_bundles, extra=extra))
        return folder

    def push_bundle(self, extra, *options):
        """Pushes a policy that asks for `extra` more replicas than the built-in one."""
        folder = self.write_bundle(SCOPES[1], extra)
        self.command("bundle", "push", folder, "--region", "eu", "--yes", *options)

    def give_credentials(self, agent):
        """Issues what the agent needs to enroll when it starts."""
        if "--pki-dir" in agent.argv:
            self.fleet.issue(f"agent/eu/{agent.id}")
        else:
            write(
                self.fleet.home,
                agent.id + ".token",
                self.command("cluster", "agent", "token", f"eu/{agent.id}").out,
            )

    def settle(self):
        """Waits until the agents enforce a state that was read from now on."""
        begin = now()

        def has_converged():
            self.restart_exited()
            return self.monitor.converged_at > begin

        self.wait(has_converged, "invariant 3: the agents enforce the committed state")

    def settle_steady_target(self):
        """Waits until invariant 6 applies."""
        begin = now()

        def has_settled():
            since = now() - SETTLED_S
            sizes = {read.desired[STEADY] for read in self.monitor.reads if read.end > since}
            return since > begin and len(sizes) == 1 and sizes.pop()

        if self.monitor.steady_size is None:
            self.monitor.steady_size = self.wait(has_settled, f"{STEADY} settles", 8 * SETTLED_S)
            self.log(f"  {STEADY} has settled at {self.monitor.steady_size}")

    # -- Execution ------------------------------------------------------------

    def repeat(self, function, interval_s):
        """Calls `function` periodically on a new thread. check() raises its exception."""

        def loop():
            try:
                while not self.stopping.wait(interval_s):
                    function()
            except BaseException as e:
                self.failure = e

        self.threads.append(threading.Thread(target=loop, daemon=True))
        self.threads[-1].start()

    def add_agent(self, identifier):
        home = self.fleet.home
        credentials = (
            ()
            if identifier == AGENTS[-1]
            else ("--join-token-file", os.path.join(home, identifier + ".token"))
        )
        agent = self.fleet.agent(
            identifier,
            "eu",
            *credentials,
            "--labels",
            "role=scaler",
            "--scale-command",
            HOOK,
            "scale",
            identifier,
            home,
            "--observe-command",
            HOOK,
            "observe",
            identifier,
            home,
            "--observe-interval",
            "2s",
            proxied=True,
            hook=(),
            start=False,
        )
        self.prepare(agent)
        self.give_credentials(agent)
        self.applications.append(Application(self, agent.start()))
        self.repeat(self.applications[-1].step, 1)
        self.repeat(self.applications[-1].report_steady_calls, FLUSH_INTERVAL_S)

    def set_up(self):
        authority = os.path.join(self.fleet.home, "authority")
        for member in self.controllers():
            result = run_regent(
                "auth", "issuer", "init", authority, f"{authority}-member-{member.id}"
            )
            assert result.code == OK, result
        self.fleet.start()
        everything = "circuit,rollout,metrics-lost,scaling,slo,policy,quota,agent,cluster,override"
        self.command("notify", "add", "oncall", "--webhook", self.receiver.url, "--on", everything)
        for name, agent in zip(BOUNDS, (AGENTS[0], None, AGENTS[1])):
            self.put_target(name, agent)
        self.put_steady_target()
        self.command(
            "target",
            "put",
            target_key(CLOCK),
            "-",
            stdin=json.dumps(
                {
                    "min": 1,
                    "max": 100000,
                    "mode": "observe",
                    "metrics": [{"name": "queue", "aggregate": "max"}],
                    "labels": {"clock": "yes"},
                    "settings": CLOCK_SETTINGS,
                }
            ),
        )
        for name in FORCED, AUTOMATIC:
            self.command(
                "circuit",
                "put",
                circuit_key(name),
                "-",
                stdin=json.dumps({"service": name, "settings": {"open_duration": "2s"}}),
            )
        self.command("bundle", "push", self.write_bundle(SCOPES[0]), *SCOPES[0], "--yes")
        self.push_bundle(0)
        for identifier in AGENTS:
            self.add_agent(identifier)
        self.monitor.sample()
        self.repeat(self.monitor.sample, SAMPLE_INTERVAL_S)
        self.repeat(self.monitor.read, POLL_INTERVAL_S)
        self.repeat(self.monitor.check, POLL_INTERVAL_S)
        self.rest()

    def inject(self, batch):
        self.settle_steady_target()
        if batch[0].exclusive:
            self.wait_healthy()
        self.quiet = False
        self.monitor.sample()
        super().inject(batch)

    def choose_duration(self, batch):
        long = self.rng.random() < LONG_FAULT_SHARE or any(fault.long for fault in batch)
        return self.rng.uniform(*(LONG_FAULT_S if long else SHORT_FAULT_S))

    def hold(self, batch):
        seconds = self.choose_duration(batch)
        end = time.monotonic() + seconds
        self.log(f"  for {seconds:.0f} s")
        self.pause(self.rng.uniform(0, SHORT_FAULT_S[0]))
        self.work(self.try_command)
        while time.monotonic() < end:
            if not self.broken:  # A member cannot start on a faulty disk.
                self.restart_exited()
            self.pause(POLL_INTERVAL_S)
        self.follow_remedies()
        self.log("  repairing")

    def rest(self):
        self.log("  no fault is active")
        self.quiet = True
        self.settle()
        self.work()
        self.settle()

    def follow_remedies(self, severities=("critical", "warning")):
        """Runs the command of each problem in `regent status` as it is printed. Returns the
        problems, or None if no member answers.
        """
        members = list(filter(is_live, self.controllers()))
        member = random.choice(members) if members else None
        if member is None or not (status := member.status()):
            return None
        problems = [row for row in status.get("problems", ()) if row["severity"] in severities]
        for command in {row["command"] for row in problems if "command" in row}:
            name, *args = shlex.split(command)
            if name != "regent" or re.search(r" [A-Z]{2,}\b", command):
                continue  # It is for another machine, or has a placeholder.
            result = run_regent(*args, env={"REGENT_SOCKET": member.socket}, seconds=150 * SLOW)
            if result.code in (USAGE, NOTFOUND) and not self.damaged:
                raise Violation(f"invariant 5: the remedy `{command}` fails: {result}")
        return problems

    def notifications(self):
        """Returns the status and the incident of each notification, oldest first."""
        messages = [json.loads(body) for _, body in list(self.receiver.posted)]
        return [(message["status"], row) for message in messages for row in message["incidents"]]

    def open_incidents(self):
        """Returns the incidents whose start the receiver got, but not their end."""
        started, ended = {}, set()
        for status, row in self.notifications():
            if row["type"] == "incidents_lost":  # It stands for the ends that a recovery has lost.
                ended.update(started)
            elif status == "resolved":
                ended.add(row["id"])
            elif row["type"] != "no_leader":  # A member that restarts sends no end for this.
                started[row["id"]] = f"{row['type']}: {row['summary']}"
        return [text for key, text in started.items() if key not in ended]

    def finish(self):
        """Follows every remedy until `regent status` lists nothing, and all incidents have ended."""
        self.log("fault injection finished")
        self.wait_healthy()
        self.wait(
            lambda: any(row["type"] == "override" for _, row in self.notifications()),
            "the webhook receives the start of an override",
        )
        self.follow_remedies(("info",))
        self.wait(
            lambda: self.follow_remedies() == [] or self.pause(4),
            lambda: f"invariant 5: the remedies end all problems: {self.follow_remedies()}",
        )
        self.settle()
        self.wait(
            lambda: not self.open_incidents(),
            lambda: f"the webhook receives the end of {self.open_incidents()}",
        )

    def execute(self, seconds, faults):
        self.set_up()
        for batch in self.schedule(faults, seconds):
            self.inject(batch)
        self.finish()

    def check(self):
        if self.failure is not None:
            raise self.failure
        if self.monitor.violations:
            raise Violation("; ".join(self.monitor.violations))
        for agent in self.agents():
            if agent.process is not None and not agent.is_running():
                raise Violation(f"{agent.name} {agent.describe_state()}")

    def stats(self):
        return {
            "faults": sum(self.counts.values()),
            "hook runs": self.monitor.n_hook_runs,
            "circuit checks": self.monitor.n_checks,
            "reads": len(self.monitor.reads),
            "notifications": len(self.receiver.posted),
        }

    def save(self, folder):
        super().save(folder)
        write(
            folder,
            "reads",
            "".join(
                f"{read.begin:.2f} {read.desired} {read.actuators} "
                f"{ {name: (row['mode'], row['state']) for name, row in read.circuits.items()} }\n"
                for read in self.monitor.reads
            ),
        )
        write(
            folder,
            "notifications",
            "".join(body.decode() + "\n" for _, body in self.receiver.posted),
        )
        for command in ("status",), ("decisions", "--all", "--stale", "--limit", "1000"):
            if result := self.try_command(*command):
                write(folder, command[0], result.out + result.err)

    def close(self):
        for thread in self.threads:
            thread.join()
        self.cleanups.close()
        self.receiver.close()
        super().close()
