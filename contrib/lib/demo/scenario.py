#!/usr/bin/env python3
"""The narrated scenario of contrib/demo: three controllers, four agents, two regions.

    scenario.py BUILD-FOLDER SOURCE-FOLDER [--stay]

Prints `ok NAME` or `FAILED NAME` for each check, then `N checks, M failed`. With
--stay, the cluster keeps running afterwards. The demo uses only loopback and a
temporary folder, and stops only the processes that it started.
"""
import csv
import http.client
import json
import os
import random
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback

REGIONS = ("eu", "us")
SETTINGS = """\
window 10 s, scaling tick 2 s, circuit tick 1 s, scale-down stabilization 6 s,
cooldown 4 s, scale-in freeze 4 s after a traffic drop or a circuit change;
circuit: minimum volume 20 calls, open for 4 s, 5 half-open probes"""
TARGET = """\
min: 2
max: 6
service: shop
actuator: {{agent: {agent}}}
depends_on: [{region}/shop/circuit/payments]
settings: {{window_s: 10, short_window_s: 5, scale_down_stabilization_s: 6, cooldown_s: 4,
  up_replicas: 1, up_percent: 0, up_period_s: 4, min_samples: 10,
  observed_s: 10, progress_s: 20, down_votes: 2, down_ticks: 3, freeze_s: 4,
  flap_period_s: 30, drop_s: 4}}
"""
CIRCUIT = """\
service: payments
window_s: 10
min_volume: 20
open_ms: 4000
max_open_ms: 8000
permits: 5
settings: {successes: 3, probe_ms: 5000, quorum_volume: 10, jitter: 0, ramp_s: 1}
"""
# The recorded service is slow even when healthy, so the thresholds are high.
THRESHOLDS = {
    "eu": {"latency_ms": 4000, "low_latency_ms": 3000, "error_rate": 0.05,
           "low_error_rate": 0.01, "max_replicas": 6,
           "circuit_error_rate": 0.10, "low_cpu": 2},
    "us": {"latency_ms": 40000, "low_latency_ms": 3500, "error_rate": 0.60,
           "low_error_rate": 0.02, "max_replicas": 6,
           "circuit_error_rate": 0.60, "low_cpu": 2},
}


def free_port():
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        return sock.getsockname()[1]


class Demo:
    def __init__(self, build, source):
        self.build, self.source = build, source
        self.home = tempfile.mkdtemp(prefix="regent-demo-")
        self.started = time.time()
        self.checks = self.failed = 0
        self.processes = {}
        self.members, self.agents = {}, {}
        self.replaying = None
        self.printed_revision = {}  # by region: the last decision printed
        self.sent = self.accepted = 0  # counts of call outcomes

    # Output

    def log(self, text):
        print(f"[{time.time() - self.started:5.1f} s] {text}", flush=True)

    def quote(self, text):
        print("    " + text.strip().replace("\n", "\n    "), flush=True)

    def check(self, name, passed, detail=""):
        self.checks += 1
        self.failed += not passed
        print(f"{'ok' if passed else 'FAILED'} {name}"
              + (f" ({detail})" if detail and not passed else ""), flush=True)
        return passed

    def log_decisions(self, region):
        """Prints the new decisions that changed a replica count or a circuit."""
        for row in self.decisions(region):
            if row["revision"] <= self.printed_revision.get(region, 0):
                continue
            self.printed_revision[region] = row["revision"]
            state = row["circuit"].get("state") if "circuit" in row else None
            if state and state != row["before"]:
                self.log(f"{region} circuit: {row['before']} -> {state}: "
                         f"{row['reason']}")
            elif row.get("desired", row["before"]) != row["before"]:
                self.log(f"{region} replicas: {row['before']} -> "
                         f"{row['desired']}: {row['reason']}")

    def wait(self, condition, seconds):
        """Polls until condition() is true or time is up. Returns its last value."""
        end = time.time() + seconds
        while True:
            value = condition()
            if value or time.time() > end:
                return value
            time.sleep(0.2)

    # Processes

    def spawn(self, name, *args):
        log = open(os.path.join(self.home, name + ".log"), "ab")
        self.processes[name] = subprocess.Popen(
            args, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        log.close()

    def stop(self, name, signum=signal.SIGTERM, seconds=6):
        process = self.processes.pop(name)
        process.send_signal(signum)
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()

    def program(self, name):
        return os.path.join(self.build, name)

    def start_controllers(self):
        ids = (1, 2, 3)
        peers = [f"{i}=127.0.0.1:{free_port()}" for i in ids]
        for i in ids:
            address = f"127.0.0.1:{free_port()}"
            folder = os.path.join(self.home, f"controller-{i}")
            self.members[i] = {
                "address": address, "socket": os.path.join(folder, "admin.sock"),
                "args": [
                    self.program("regentd"), "--id", str(i),
                    "--data-dir", folder,
                    *[w for peer in peers for w in ("--peers", peer)],
                    "--admin-socket", os.path.join(folder, "admin.sock"),
                    "--agent-address", address, "--http-address",
                    f"127.0.0.1:{free_port()}", "--db-max-size", "64",
                    "--scaling-interval", "2000"]}
            args = self.members[i]["args"]
            subprocess.run([args[0], "init", *args[1:]], check=True,
                           stdout=subprocess.DEVNULL)
            self.spawn(f"controller-{i}", *args)

    def start_agent(self, name, region):
        port = self.agents.get(name, {}).get("port") or free_port()
        self.agents[name] = {"port": port, "region": region}
        pool = os.path.join(self.source, "contrib", "lib", "demo", "process_pool")
        folder = os.path.join(self.home, "pool-" + region)
        self.spawn(name, self.program("regent-agent"), "--id", name,
                 "--region", region,
                 "--data-dir", os.path.join(self.home, name),
                 "--controllers", ",".join(m["address"] for m in self.members.values()),
                 "--shm-dir", os.path.join(self.home, name, "circuits"),
                 "--http-address", f"127.0.0.1:{port}",
                 "--scale-command", pool, "set", folder,
                 "--observe-command", pool, "observe", folder,
                 "--observe-interval", "1000")

    # Queries

    def regent(self, *args, member=None, text=False):
        """Runs the CLI against a running controller.

        Returns the parsed JSON (None on failure), or (status, output) with `text`.
        """
        if member is None:
            member = next(i for i in self.members
                          if f"controller-{i}" in self.processes)
        done = subprocess.run(
            [self.program("regent"), *args, "--socket",
             self.members[member]["socket"], "--timeout", "5s"]
            + ([] if text else ["--json"]),
            capture_output=True, text=True, timeout=30)
        if text:
            return done.returncode, done.stdout + done.stderr
        try:
            return json.loads(done.stdout) if done.returncode == 0 else None
        except json.JSONDecodeError:
            return None

    def agent(self, name, method, path, body=None):
        """Returns an agent's (status, JSON body), or (0, None) if it is down."""
        connection = http.client.HTTPConnection(
            "127.0.0.1", self.agents[name]["port"], timeout=5)
        try:
            connection.request(method, path, json.dumps(body)
                               if body is not None else None)
            response = connection.getresponse()
            text = response.read()
            return response.status, json.loads(text) if text else None
        except (OSError, ValueError, http.client.HTTPException):
            return 0, None
        finally:
            connection.close()

    def leader(self):
        for i in self.members:
            if f"controller-{i}" not in self.processes:
                continue
            status = self.regent("status", member=i)
            if status and status["leader"] \
                    and f"controller-{status['leader']}" in self.processes:
                return status["leader"]
        return None

    def target(self, region):
        return self.regent("target", "show",
                           f"{region}/shop/deployment/frontend") or {}

    def circuit(self, region):
        return self.regent("circuit", "show",
                           f"{region}/shop/circuit/payments") or {}

    def pool_size(self, region):
        folder = os.path.join(self.home, "pool-" + region)
        if not os.path.isdir(folder):
            return 0
        return len([n for n in os.listdir(folder) if n.isdigit()
                    and os.path.exists(f"/proc/{n}")])

    def decisions(self, region, kind=""):
        """Returns a region's decisions, oldest first."""
        status, text = self.regent("decisions", "--region", region, "--limit",
                                   "400", "--json", text=True)
        rows = [json.loads(line) for line in text.splitlines()] \
            if status == 0 else []
        return [row for row in rows if f"/{kind}" in row["key"]]

    # Trace replay

    def rows(self):
        path = os.path.join(self.source, "contrib", "lib", "demo",
                            "boutique-frontend.csv")
        with open(path, encoding="utf-8") as file:
            return list(csv.DictReader(file))

    def outcomes(self, row, number):
        """Generates one second of calls with the row's request rate and error
        rate. The last call takes the p99 latency, and the others less."""
        rng = random.Random(number)
        if not row["request_rate"] or not row["error_rate"]:
            return []
        calls = int(float(row["request_rate"]) + rng.random())
        errors = float(row["error_rate"]) * calls
        n_errors = int(errors + rng.random())
        outcomes = []
        for i in range(calls):
            outcome = {"ok": i >= n_errors}
            if row["p99_latency_ms"]:
                p99 = float(row["p99_latency_ms"])
                outcome["duration_ms"] = p99 if i == calls - 1 else \
                    p99 * rng.uniform(0.05, 0.6)
            outcomes.append(outcome)
        return outcomes

    def send(self, name, outcomes):
        """Checks the circuit before each call, then reports the outcomes."""
        sent = []
        for outcome in outcomes:
            _, response = self.agent(name, "GET", "/v1/circuits/payments")
            if response and not response.get("allow", True):
                sent.append({"circuit": "payments", "rejected": True})
                continue
            sent.append(dict(outcome, target="frontend"))
            if response and response.get("state") == "half_open":
                outcome = dict(outcome, generation=response["generation"])
            sent.append(dict(outcome, circuit="payments"))
        if sent:
            status, response = self.agent(name, "POST", "/v1/outcomes",
                                        {"outcomes": sent})
            self.sent += len(sent)
            if status == 200:
                self.accepted += response["accepted"]
            else:
                self.log(f"{name} rejected the outcomes: {status} {response}")

    def replay(self, rows, stop):
        names = {r: [n for n in self.agents
                     if self.agents[n]["region"] == r] for r in REGIONS}
        start_time = time.time()
        for number, row in enumerate(rows):
            if stop.is_set():
                return
            for region in REGIONS:
                outcomes = self.outcomes(row, number)
                for k, name in enumerate(names[region]):
                    self.send(name, outcomes[k::len(names[region])])
            time.sleep(max(0, start_time + number + 1 - time.time()))

    def start_replay(self, rows):
        self.stop_replay()
        stop = threading.Event()
        thread = threading.Thread(target=self.replay, args=(rows, stop))
        thread.start()
        self.replaying = (thread, stop)

    def stop_replay(self):
        if self.replaying:
            self.replaying[1].set()
            self.replaying[0].join()
            self.replaying = None

    # Bundles

    def bundle(self, region, name=None, **thresholds):
        """Assembles a region's bundle as policies/README.md describes."""
        folder = os.path.join(self.home, name or "bundle-" + region)
        shutil.rmtree(folder, ignore_errors=True)
        policies = os.path.join(self.source, "policies")
        for part in ("lib", "examples/step_scaling", "circuit_breaker"):
            shutil.copytree(os.path.join(policies, part),
                            os.path.join(folder, os.path.basename(part)))
        with open(os.path.join(policies, "regions", region, "data.json"),
                  encoding="utf-8") as file:
            data = json.load(file)
        data["thresholds"].update(THRESHOLDS[region])
        data["thresholds"].update(thresholds)
        with open(os.path.join(folder, "data.json"), "w",
                  encoding="utf-8") as file:
            json.dump(data, file)
        with open(os.path.join(policies, "regions", region, ".manifest"),
                  encoding="utf-8") as file:
            manifest = json.load(file)
        manifest["metadata"]["regent"]["scaling"] = "step_scaling"
        with open(os.path.join(folder, ".manifest"), "w",
                  encoding="utf-8") as file:
            json.dump(manifest, file)
        return folder

    # Steps of the scenario

    def step_start(self):
        self.log("Starting three controllers and four agents on loopback, in "
                  + self.home)
        self.quote("The demo uses shorter intervals than the defaults:\n"
                   + SETTINGS)
        self.start_controllers()
        leader = self.wait(self.leader, 20)
        self.check("a leader is elected", bool(leader))
        self.log(f"Controller {leader} is the leader")

    def step_bundles(self):
        for region in REGIONS:
            status, output = self.regent(
                "bundle", "push", self.bundle(region), "--region", region,
                "--note", "demo", text=True)
            self.check(f"the {region} bundle is pushed", status == 0,
                       output)
        self.log("Region eu scales out above 4 s latency and opens its circuit "
                 "above 10% errors; region us allows 40 s and 60%")
        for region in REGIONS:
            files = {}
            for kind, text in (("target", TARGET.format(
                    region=region, agent=region + "-1")),
                               ("circuit", CIRCUIT)):
                files[kind] = os.path.join(self.home, f"{kind}-{region}")
                with open(files[kind], "w", encoding="utf-8") as file:
                    file.write(text)
            status, output = self.regent(
                "circuit", "put", f"{region}/shop/circuit/payments",
                files["circuit"], text=True)
            self.check(f"the {region} circuit is created", status == 0, output)
            status, output = self.regent(
                "target", "put", f"{region}/shop/deployment/frontend",
                files["target"], text=True)
            self.check(f"the {region} target is created", status == 0, output)
        for region in REGIONS:
            for number in (1, 2):
                self.start_agent(f"{region}-{number}", region)
        names = self.wait(lambda: len(self.regent("agent", "list") or []) == 4,
                          15)
        self.check("four agents register", bool(names))
        grown = self.wait(lambda: all(self.pool_size(r) == 2
                                      for r in REGIONS), 15)
        self.check("each pool starts with two processes", bool(grown))

    def changes(self, region):
        """Returns the numbers of scale-outs and scale-ins that have a reason."""
        scale_outs = scale_ins = 0
        for row in self.decisions(region, "deployment"):
            if "desired" in row and row.get("reason"):
                scale_outs += row["desired"] > row["before"]
                scale_ins += row["desired"] < row["before"]
        return scale_outs, scale_ins

    def circuit_states(self, region):
        """Returns the circuit's states so far, from transitions with a reason."""
        return ["closed"] + [
            row["circuit"]["state"]
            for row in self.decisions(region, "circuit")
            if row["circuit"].get("state", row["before"]) != row["before"]
            and row.get("reason")]

    def step_replay(self):
        self.log("Replaying a web shop's recorded traffic at 60x speed: latency "
                 "rises to 29 s, then half of the calls fail")
        self.start_replay(self.rows())
        peak = {r: 0 for r in REGIONS}
        end = time.time() + 75
        while time.time() < end:
            for region in REGIONS:
                self.log_decisions(region)
                size = self.pool_size(region)
                if size > peak[region] and peak[region] > 0:
                    self.log(f"{region} pool: {size} processes")
                peak[region] = max(size, peak[region])
            if self.circuit_states("eu")[-2:] == ["half_open", "closed"] and \
                    self.changes("eu")[1] > 0:
                break
            time.sleep(0.3)
        for region in REGIONS:
            self.log_decisions(region)
        self.check("the agents accept all reported calls",
                   0 < self.accepted == self.sent, f"{self.accepted} of {self.sent}")
        scale_outs, scale_ins = self.changes("eu")
        self.check("eu scales out, with a reason", scale_outs > 0)
        self.check("eu scales in, with a reason", scale_ins > 0)
        self.check("us, with looser thresholds, scales out less often",
                   self.changes("us")[0] < scale_outs,
                   f"eu {scale_outs}, us {self.changes('us')[0]}")
        self.check("the process pool grows", peak["eu"] > 2)
        shrunk = self.wait(lambda: self.pool_size("eu") < peak["eu"], 10)
        self.check("the process pool shrinks", bool(shrunk))
        states = self.circuit_states("eu")
        text = " ".join(states)
        self.check("the eu circuit sheds load, with a reason",
                   "half_open" in states, text)
        self.check("the eu circuit closes again, with a reason",
                   text.endswith("half_open closed"), text)
        self.check("the us circuit stays closed",
                   self.circuit_states("us") == ["closed"])
        status, text = self.regent(
            "explain", "target", "eu/shop/deployment/frontend", text=True)
        self.check("regent explain shows the reasons for a decision",
                   status == 0 and "policy result" in text
                   and "desired_replicas = " in text, text)
        self.quote(text.split("\ninput:")[0])

    def step_failover(self):
        leader = self.leader()
        before = len(self.decisions("eu", "deployment"))
        self.start_replay(self.rows())
        self.log(f"Killing the leader, controller {leader}, with SIGKILL")
        self.stop(f"controller-{leader}", signal.SIGKILL)
        other = self.wait(self.leader, 20)
        self.check("a new leader is elected", bool(other))
        self.log(f"Controller {other} is the new leader")
        more = self.wait(
            lambda: len(self.decisions("eu", "deployment")) > before, 40)
        self.check("decisions continue after the failover", bool(more))
        self.spawn(f"controller-{leader}", *self.members[leader]["args"])

        def converged():
            status = self.regent("cluster", "status")
            rows = status["members"] if status else []
            return len({(r["applied"], r.get("hash")) for r in rows}) == 1 \
                and len(rows) == 3
        self.stop_replay()
        self.check("the restarted controller catches up to the same state",
                   bool(self.wait(converged, 30)))

    def step_invalid_bundle(self):
        folder = self.bundle("eu", "bundle-broken")
        path = os.path.join(folder, "step_scaling", "broken.rego")
        with open(path, "w", encoding="utf-8") as file:
            file.write("package step_scaling\n\nbroken := input.x +\n")
        active = self.regent("bundle", "show", "--region", "eu")
        status, text = self.regent("bundle", "push", folder, "--region", "eu",
                                   text=True)
        self.log("Pushing a bundle with a syntax error:")
        self.quote(text)
        self.check("the bundle is rejected with file, line and cause",
                   status != 0 and bool(re.search(
                       r"scaling/broken\.rego:\d+: rego_parse_error: \w",
                       text)), text)
        self.check("the active bundle is unchanged",
                   self.regent("bundle", "show", "--region", "eu") == active)

    def step_rollback(self):
        before = self.regent("bundle", "show", "--region", "eu")
        bad = self.bundle("eu", "bundle-bad", max_replicas=1)
        status, text = self.regent("bundle", "push", bad, "--region", "eu",
                                   "--note", "limit to one replica", text=True)
        self.check("a valid but harmful bundle is pushed", status == 0, text)
        self.log("The new bundle allows only one replica; rolling it back")
        status, text = self.regent("bundle", "rollback", "--region", "eu",
                                   text=True)
        after = self.regent("bundle", "show", "--region", "eu") or {}
        self.check("one command restores the previous version",
                   status == 0 and after.get("version") == before["version"],
                   text)
        self.check("the rollback is recorded as a new activation",
                   after.get("activation", 0) > before["activation"])

    def circuit_responses(self):
        return {name: self.agent(name, "GET", "/v1/circuits/payments")[1]
                for name in self.agents}

    def step_without_controllers(self):
        def newest():
            health = [self.agent(name, "GET", "/health")[1] or {}
                      for name in self.agents]
            return {str(h.get("feed", {}).get("revision")) for h in health}
        self.wait(lambda: len(newest()) == 1 and "None" not in newest(), 10)
        before = {n: (a or {}).get("state")
                  for n, a in self.circuit_responses().items()}
        pools = {r: self.pool_size(r) for r in REGIONS}
        self.log("Stopping all controllers")
        for i in self.members:
            if f"controller-{i}" in self.processes:
                self.stop(f"controller-{i}")
        time.sleep(4)
        after = {n: (a or {}).get("state")
                 for n, a in self.circuit_responses().items()}
        self.check("all agents keep their decisions without controllers",
                   before == after and None not in after.values(),
                   f"{before} {after}")
        self.check("the pools keep their size",
                   pools == {r: self.pool_size(r) for r in REGIONS})
        self.stop("eu-2")
        self.start_agent("eu-2", "eu")
        back = self.wait(lambda: self.agent(
            "eu-2", "GET", "/v1/circuits/payments")[0] == 200, 10)
        self.check("an agent starts without any controller", bool(back))

    # Main sequence and cleanup

    def clean_up(self):
        self.stop_replay()
        for process in self.processes.values():
            process.terminate()
        for process in self.processes.values():
            try:
                process.wait(6)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        pool = os.path.join(self.source, "contrib", "lib", "demo", "process_pool")
        for region in REGIONS:
            subprocess.run([pool, "stop",
                            os.path.join(self.home, "pool-" + region)],
                           check=False)
        if not self.failed:
            shutil.rmtree(self.home, ignore_errors=True)

    def stay(self):
        """Restarts the controllers and waits for Ctrl-C."""
        for i in self.members:
            if f"controller-{i}" not in self.processes:
                self.spawn(f"controller-{i}", *self.members[i]["args"])
        self.wait(self.leader, 20)
        member = next(iter(self.members.values()))
        regent = shlex.quote(self.program("regent"))
        port = self.agents["eu-1"]["port"]
        print("\nThe cluster runs until you press Ctrl-C. Try these commands:\n"
              f"    export REGENT_SOCKET={member['socket']}\n"
              f"    {regent} cluster status\n"
              f"    {regent} target list\n"
              f"    {regent} decisions --follow\n"
              f"    curl http://127.0.0.1:{port}/v1/circuits/payments\n"
              f"Logs are in {self.home}", flush=True)
        signal.pause()

    def run_steps(self):
        """Runs all steps. An exception fails one check; the later steps still run."""
        for step in (self.step_start, self.step_bundles,
                        self.step_replay, self.step_failover,
                        self.step_invalid_bundle, self.step_rollback,
                        self.step_without_controllers):
            try:
                step()
            except Exception:  # Any exception must count as a failure.
                self.stop_replay()
                self.check(f"{step.__name__} completes", False,
                           traceback.format_exc())
        if self.failed:
            print("Logs are in " + self.home)
        print(f"{self.checks} checks, {self.failed} failed", flush=True)


def interrupted(*_):
    raise KeyboardInterrupt


def main():
    demo = Demo(sys.argv[1], sys.argv[2])
    signal.signal(signal.SIGTERM, interrupted)
    signal.signal(signal.SIGHUP, interrupted)
    completed = False
    try:
        demo.run_steps()
        completed = True
        if "--stay" in sys.argv[3:]:
            demo.stay()
    except KeyboardInterrupt:
        print("\ncleaning up", file=sys.stderr, flush=True)
    finally:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        demo.clean_up()
    return 0 if completed and demo.failed == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
