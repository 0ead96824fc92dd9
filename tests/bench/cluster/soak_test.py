"""Soak test: three controllers and two agents run for a simulated day, and then every
controller's decisions are replayed. Prints `NAME VALUE` lines.

    soak_test.py [HOURS [SPEED]]

It runs the real programs in $builddir with clock_speedup.c preloaded, so their clocks run
SPEED times as fast (default 72) and the day takes twenty minutes. The machine appears
slower by that factor, so the Raft and agent timeouts are raised.

The day starts at 18:00 UTC. Load follows a daily curve, services fail, and operators carry
out PLAN. About twice per hour the leader is killed and stays down for some minutes.
"""
import concurrent.futures
import glob
import http.client
import json
import math
import os
import random
import sys
import tempfile
import time

from harness.fleet import OK, Fleet, make_bundle, program, run_regent, save_requests, wait_until

HOUR, DAY, BEGIN = 3600, 86400, 18 * 3600
REPORT_S = 2  # interval between the applications' reports
QUIET_S = 900
KILL_S, DOWNTIME_S = (900, 2700), (5, 600)  # ranges of the kill interval and the downtime
# The log is kept short, so that a restarted member often needs a snapshot.
CONTROLLER = ("--election-timeout", "20s", "--snapshot-entries", "128")
AGENT = ("--controller-timeout", "30s")
AGENTS = ("node-1", "node-2")
# The peak calls per second of each target, and the hour of the peak.
TARGETS = {
    "checkout": (900, 19),
    "search": (1500, 21),
    "catalog": (600, 13),
    "mailer": (400, 2),
    "login": (500, 8),
    "reports": (300, 4),
}
# The incidents of each circuit: start hour, duration in minutes and error rate.
CIRCUITS = {
    "payments": ((3.2, 20, 0.3), (12.9, 15, 0.9), (19.5, 5, 0.6)),
    "stock": ((23.9, 12, 0.8), (9.5, 10, 0.2), (15, 30, 0.7)),
}
SCALING = """package scaling

hour := time.clock(time.now_ns())[0]

night if hour >= 23

night if hour < 5

default factor := 1

factor := data.night_factor if night

per_replica := data.external.capacity.calls * factor

desired_replicas := ceil(input.metrics.request_rate / per_replica)

reasons contains sprintf("%v calls per second, %v per replica",
                         [round(input.metrics.request_rate), per_replica])
"""
ROLLOUT = {
    "replay": 0,
    "shadow": "13h",
    "canary": "1h",
    "canary_percent": 34,
    "min_replicas_percent": 10,
    "max_halved_targets_percent": 100,
    "max_affected_calls_percent": 100,
}


def target(name):
    return f"eu/shop/deployment/{name}"


def circuit(name):
    return f"eu/shop/circuit/{name}"


# Operator actions: hours since the start, a method of SoakTest, and its arguments.
PLAN = [
    (
        0.7,
        "push",
        "double the replicas at night",
        {"night_factor": 0.5, "thresholds": {"circuit_error_rate": 0.05}},
    ),
    (1.6, "run_command", "bundle", "rollback", "--region", "eu"),
    (
        2.0,
        "run_command",
        "target",
        "override",
        target("search"),
        "--replicas",
        "20",
        "--for",
        "40m",
    ),
    (2.5, "push", "enable staged rollouts", {"regent": {"rollout": ROLLOUT}}),
    (
        3.0,
        "push",
        "fewer replicas at night, higher error threshold",
        {
            "regent": {"rollout": ROLLOUT},
            "night_factor": 1.6,
            "thresholds": {"circuit_error_rate": 0.5},
        },
    ),
    (4.0, "capacity", 45),
    (5.9, "run_command", "target", "override", target("login"), "--for", "20m"),
    (15.0, "run_command", "circuit", "override", circuit("stock"), "open", "--for", "10m"),
    (18.5, "capacity", 60),
    (20.0, "run_command", "target", "override", target("catalog")),
    (21.0, "run_command", "target", "release", target("catalog")),
    (22.0, "run_command", "bundle", "rollback", "--region", "eu"),
]


class Clock:
    """The accelerated clock that clock_speedup.c gives to the processes."""

    def __init__(self, speed, wall):
        self.speed, self.since, self.wall = speed, time.monotonic(), wall

    def now(self):
        return self.wall + (time.monotonic() - self.since) * self.speed

    def sleep(self, seconds):
        time.sleep(max(0, seconds) / self.speed)

    def env(self):
        return {
            "LD_PRELOAD": program("tests/bench/cluster/.libs/clock_speedup.so"),
            "CLOCK_SPEEDUP": f"{self.speed} {self.since * 1e9:.0f} {self.wall * 1e9:.0f}",
        }


class Applications:
    """Simulates the applications of one agent: reports calls and the requested replica counts."""

    def __init__(self, agent):
        self.agent, self.random = agent, random.Random(agent.id)
        self.connection = http.client.HTTPConnection("127.0.0.1", agent.http, timeout=10)

    def request(self, path, body=None):
        try:
            self.connection.request(
                "POST" if body else "GET", path, body and json.dumps(body).encode()
            )
            return json.loads(self.connection.getresponse().read() or "{}")
        except (OSError, http.client.HTTPException):
            self.connection.close()
            return {}

    def target_outcomes(self, now, seconds):
        for name, (peak_rate, peak) in TARGETS.items():
            daily = 0.6 + 0.4 * math.cos((now / HOUR - peak) * math.tau / 24)
            waves = 1 + 0.2 * math.sin(now * math.tau / (900 + peak_rate))
            yield {
                "target": name,
                "ok": True,
                "duration_ms": self.random.uniform(20, 200),
                "count": math.ceil(peak_rate * daily * waves * seconds / len(AGENTS)),
            }

    def circuit_outcomes(self, now):
        for name, incidents in CIRCUITS.items():
            failing = sum(
                share
                for hour, minutes, share in incidents
                if (now - hour * HOUR) % DAY < minutes * 60
            )
            status = self.request(f"/v1/circuits/{name}")
            if not status.get("allow"):
                continue
            n = 20 if status["state"] == "closed" or "share" in status else 1
            failed = sum(self.random.random() < failing for _ in range(n))
            for ok, count in (True, n - failed), (False, failed):
                if count:
                    yield {
                        "circuit": name,
                        "ok": ok,
                        "count": count,
                        "duration_ms": 30,
                        "generation": status["generation"],
                    }

    def report(self, now, seconds):
        self.request(
            "/v1/outcomes",
            {"outcomes": [*self.target_outcomes(now, seconds), *self.circuit_outcomes(now)]},
        )

    def observe(self):
        for path in glob.glob(f"{self.agent.hook_log}/*.json"):
            with open(path, encoding="utf-8") as file:
                self.request(
                    "/v1/signals",
                    {
                        "target": os.path.basename(path)[: -len(".json")],
                        "replicas": json.load(file)["desired"],
                    },
                )


class SoakTest:
    def __init__(self, fleet, clock):
        self.fleet, self.clock, self.started = fleet, clock, clock.now()
        self.kills, self.finished = 0, False

    def regent(self, controller, *args, stdin=None):
        """Runs `regent` with the cluster's current time but at normal clock speed."""
        return run_regent(
            *args,
            "--socket",
            controller.socket,
            "--timeout",
            "60s",
            stdin=stdin,
            seconds=600,
            env=Clock(1, self.clock.now()).env(),
        )

    def run_command(self, *args, stdin=None):
        """Runs a command, and retries it if a leader change interrupts it."""

        def succeeded():
            self.result = self.regent(self.fleet.any(), *args, stdin=stdin)
            return self.result.code == OK

        wait_until(succeeded, 60, lambda: f"{args}: {self.result}")

    def push(self, note, data):
        folder = make_bundle(
            tempfile.mkdtemp(dir=self.fleet.home), {"scaling/scaling.rego": SCALING}, data
        )
        self.run_command("bundle", "push", folder, "--region", "eu", "--note", note, "--yes")

    def capacity(self, calls):
        self.run_command(
            "data",
            "put",
            "capacity",
            "-",
            "--region",
            "eu",
            "--approve",
            "soak",
            stdin=json.dumps({"calls": calls}),
        )

    def begin(self):
        for controller in self.fleet.controllers.values():
            controller.env = self.clock.env()
        self.fleet.start()
        self.capacity(50)
        self.push("scale by request rate", {})
        self.run_command(
            "apply",
            "-f",
            "-",
            stdin=json.dumps(
                {
                    "targets": {
                        target(name): {
                            "min": 2,
                            "max": 40,
                            "replicas": 2,
                            "actuator": {"agent": AGENTS[0]},
                        }
                        for name in TARGETS
                    },
                    "circuits": {circuit(name): {"service": name} for name in CIRCUITS},
                }
            ),
        )
        for name in AGENTS:
            self.fleet.agent(
                name,
                "eu",
                *AGENT,
                *save_requests(os.path.join(self.fleet.home, name + ".hook-log")),
                hook=(),
                env=self.clock.env(),
            )

    def wait(self, when):
        """Sleeps until `when`. Returns False if the test ends first."""
        while not self.finished and self.clock.now() < when:
            self.clock.sleep(min(when - self.clock.now(), 60))
        return not self.finished

    def operate(self):
        for hour, action, *args in PLAN:
            if self.wait(self.started + hour * HOUR):
                getattr(self, action)(*args)

    def kill_leaders(self):
        rng = random.Random(0)
        while self.wait(self.clock.now() + rng.uniform(*KILL_S)):
            leader = self.fleet.leader()
            leader.kill()
            self.kills += 1
            self.wait(self.clock.now() + rng.uniform(*DOWNTIME_S))
            leader.start()

    def serve(self, end):
        applications_by_agent = [Applications(agent) for agent in self.fleet.agents.values()]
        last = self.clock.now()
        while last < end:
            self.clock.sleep(last + REPORT_S - self.clock.now())
            now = self.clock.now()
            for applications in applications_by_agent:
                applications.report(now, min(now - last, 5 * REPORT_S))
            if now // 15 != last // 15:
                applications_by_agent[0].observe()
            last = now

    def run(self, hours):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            futures = [pool.submit(self.operate), pool.submit(self.kill_leaders)]
            try:
                self.serve(self.started + hours * HOUR)
            finally:
                self.finished = True
        for future in futures:
            future.result()
        for process in self.fleet.processes():
            assert process.is_running(), f"{process.name} {process.describe_state()}"

    def statistics(self):
        """Replays each member's decisions and returns the worst value of each statistic.

        The agents are stopped first, so that decisions cease and all members have the same
        history. The controllers are restarted at normal speed, because reading a day of
        history would exceed their timeouts on the fast clock.
        """
        results = []
        for agent in self.fleet.agents.values():
            agent.kill()
        self.clock.sleep(QUIET_S)
        for controller in self.fleet.controllers.values():
            controller.kill()
        self.clock = Clock(1, self.clock.now())
        for controller in self.fleet.controllers.values():
            controller.env = self.clock.env()
            controller.argv[controller.argv.index(CONTROLLER[0]) + 1] = "1s"
        self.fleet.start().wait_converged()
        for controller in self.fleet.controllers.values():
            summary = self.regent(
                controller, "policy", "replay", "--exact", "--since", "7d", "--json"
            )
            history = self.regent(
                controller, "target", "history", target("search"), "--since", "7d", "--json"
            )
            print(controller.name, summary, file=sys.stderr)
            summary, times = summary.json(), [row["time"] / 1e9 for row in history.lines()]
            equal = (
                summary["decisions"]
                - summary["differing"]
                - summary["unknown"]
                - summary["other_versions"]
            )
            results.append(
                {
                    "decisions": summary["decisions"],
                    "equal": equal,
                    "equal_percent": 100 * equal / summary["decisions"],
                    "hours": (max(times) - min(times)) / HOUR,
                    "kills": self.kills,
                    "snapshots": controller.log_text().count("installed snapshot"),
                }
            )
        worst = {name: min(row[name] for row in results) for name in results[0]}
        return {**worst, "missing": max(row["decisions"] for row in results) - worst["decisions"]}


def main(hours=24.5, speed=72):
    fleet = Fleet(3, *CONTROLLER)
    try:
        test = SoakTest(fleet, Clock(int(speed), (time.time() // DAY - 1) * DAY + BEGIN))
        test.begin()
        test.run(hours)
        for name, value in test.statistics().items():
            print(f"{name} {value:g}")
    finally:
        fleet.close()


if __name__ == "__main__":
    main(*map(float, sys.argv[1:]))
