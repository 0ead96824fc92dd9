#!/usr/bin/env python3
"""The demo: three controllers, four agents, two regions, told while it runs.

    story.py BUILD-FOLDER SOURCE-FOLDER [--stay]

Prints `ok NAME` or `FAILED NAME` for each thing checked, and last
`N checks, M failed`; with --stay it goes on running then. Everything happens on loopback and in a temporary
folder; only processes started here are ended.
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
window 10 s, scaling tick 2 s, circuit tick 1 s, stabilisation down 6 s,
cool-down 4 s, also after a sudden drop, freeze around a circuit 4 s;
circuit: at least 20 calls, opens for 4 s, 5 probes"""
TARGET = """\
min: 1
max: 6
replicas: 2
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
# The recorded service is slow even when it is well: thresholds to match it.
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


class Story:
    def __init__(self, build, source):
        self.build, self.source = build, source
        self.home = tempfile.mkdtemp(prefix="regent-demo-")
        self.started = time.time()
        self.checks = self.failed = 0
        self.processes = {}
        self.members, self.agents = {}, {}
        self.replaying = None
        self.told = {}  # region: revision of the newest decision told
        self.sent = self.taken = 0  # outcomes

    # -- telling ---------------------------------------------------------------

    def tell(self, text):
        print(f"[{time.time() - self.started:5.1f} s] {text}", flush=True)

    def quote(self, text):
        print("    " + text.strip().replace("\n", "\n    "), flush=True)

    def check(self, name, held, detail=""):
        self.checks += 1
        self.failed += not held
        print(f"{'ok' if held else 'FAILED'} {name}"
              + (f" ({detail})" if detail and not held else ""), flush=True)
        return held

    def tell_decisions(self, region):
        """Those that changed something, since the last time."""
        for row in self.decisions(region):
            if row["revision"] <= self.told.get(region, 0):
                continue
            self.told[region] = row["revision"]
            state = row["circuit"].get("state") if "circuit" in row else None
            if state and state != row["before"]:
                self.tell(f"{region} circuit: {row['before']} -> {state}: "
                          f"{row['reason']}")
            elif row.get("desired", row["before"]) != row["before"]:
                self.tell(f"{region} replicas: {row['before']} -> "
                          f"{row['desired']}: {row['reason']}")

    def wait(self, what, seconds):
        """Waits until what() is true; returns its last value."""
        end = time.time() + seconds
        while True:
            value = what()
            if value or time.time() > end:
                return value
            time.sleep(0.2)

    # -- processes --------------------------------------------------------------

    def run(self, name, *words):
        log = open(os.path.join(self.home, name + ".log"), "ab")
        self.processes[name] = subprocess.Popen(
            words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        log.close()

    def end(self, name, number=signal.SIGTERM, seconds=6):
        process = self.processes.pop(name)
        process.send_signal(number)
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
            urls = [f"tcp://127.0.0.1:{free_port()}" for _ in range(3)]
            folder = os.path.join(self.home, f"controller-{i}")
            self.members[i] = {
                "urls": urls, "socket": os.path.join(folder, "admin.sock"),
                "words": [
                    self.program("regentd"), "--id", str(i),
                    "--data-dir", folder,
                    *[w for peer in peers for w in ("--peers", peer)],
                    "--admin-socket", os.path.join(folder, "admin.sock"),
                    "--feed-address", urls[0], "--ask-address", urls[1],
                    "--report-address", urls[2], "--http-address",
                    f"127.0.0.1:{free_port()}", "--db-max-size", "64",
                    "--scaling-interval", "2000"]}
            words = self.members[i]["words"]
            subprocess.run([words[0], "init", *words[1:]], check=True,
                           stdout=subprocess.DEVNULL)
            self.run(f"controller-{i}", *words)

    def start_agent(self, name, region):
        port = self.agents.get(name, {}).get("port") or free_port()
        self.agents[name] = {"port": port, "region": region}
        pool = os.path.join(self.source, "contrib", "lib", "demo", "pool")
        folder = os.path.join(self.home, "pool-" + region)
        self.run(name, self.program("regent-agent"), "--id", name,
                 "--region", region,
                 "--data-dir", os.path.join(self.home, name),
                 *[w for m in self.members.values()
                   for w in ("--controllers", ",".join(m["urls"]))],
                 "--shm-dir", os.path.join(self.home, name, "circuits"),
                 "--http-address", f"127.0.0.1:{port}",
                 "--scale-command", pool, "set", folder,
                 "--observe-command", pool, "observe", folder,
                 "--observe-interval", "1000")

    # -- asking -------------------------------------------------------------------

    def regent(self, *words, member=None, text=False):
        """Asks a controller that runs; parsed JSON, or (status, output)."""
        if member is None:
            member = next(i for i in self.members
                          if f"controller-{i}" in self.processes)
        done = subprocess.run(
            [self.program("regent"), *words, "--socket",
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
        """(status, parsed answer) of an agent; (0, None) if it is not there."""
        connection = http.client.HTTPConnection(
            "127.0.0.1", self.agents[name]["port"], timeout=5)
        try:
            connection.request(method, path, json.dumps(body)
                               if body is not None else None)
            answer = connection.getresponse()
            text = answer.read()
            return answer.status, json.loads(text) if text else None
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
        """Oldest first. `regent decisions --json` prints one a line."""
        status, text = self.regent("decisions", "--region", region, "--limit",
                                   "400", "--json", text=True)
        rows = [json.loads(line) for line in text.splitlines()] \
            if status == 0 else []
        return [row for row in rows if f"/{kind}" in row["key"]]

    # -- replaying ------------------------------------------------------------------

    def rows(self):
        path = os.path.join(self.source, "contrib", "lib", "demo",
                            "boutique-frontend.csv")
        with open(path, encoding="utf-8") as file:
            return list(csv.DictReader(file))

    def outcomes(self, row, number):
        """One second's calls, drawn so that they match the row: as many as the
        rate says, failed as often, and one in a hundred at the p99."""
        draw = random.Random(number)
        if not row["request_rate"] or not row["error_rate"]:
            return []
        calls = int(float(row["request_rate"]) + draw.random())
        errors = float(row["error_rate"]) * calls
        n_errors = int(errors + draw.random())
        found = []
        for i in range(calls):
            outcome = {"ok": i >= n_errors}
            if row["p99_latency_ms"]:
                p99 = float(row["p99_latency_ms"])
                outcome["duration_ms"] = p99 if i == calls - 1 else \
                    p99 * draw.uniform(0.05, 0.6)
            found.append(outcome)
        return found

    def send(self, name, outcomes):
        """Asks the circuit before each call, as an application does."""
        sent = []
        for outcome in outcomes:
            _, answer = self.agent(name, "GET", "/v1/circuits/payments")
            if answer and not answer.get("allow", True):
                sent.append({"circuit": "payments", "rejected": True})
                continue
            sent.append(dict(outcome, target="frontend"))
            if answer and answer.get("state") == "half_open":
                outcome = dict(outcome, generation=answer["generation"])
            sent.append(dict(outcome, circuit="payments"))
        if sent:
            status, answer = self.agent(name, "POST", "/v1/outcomes",
                                        {"outcomes": sent})
            self.sent += len(sent)
            if status == 200:
                self.taken += answer["accepted"]
            else:
                self.tell(f"{name} refused outcomes: {status} {answer}")

    def replay(self, rows, stop):
        names = {r: [n for n in self.agents
                     if self.agents[n]["region"] == r] for r in REGIONS}
        begun = time.time()
        for number, row in enumerate(rows):
            if stop.is_set():
                return
            for region in REGIONS:
                outcomes = self.outcomes(row, number)
                for k, name in enumerate(names[region]):
                    self.send(name, outcomes[k::len(names[region])])
            time.sleep(max(0, begun + number + 1 - time.time()))

    def begin_replay(self, rows):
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

    # -- bundles --------------------------------------------------------------------

    def bundle(self, region, name=None, **thresholds):
        """Assembles a region's bundle from policies/, as its README says."""
        folder = os.path.join(self.home, name or "bundle-" + region)
        shutil.rmtree(folder, ignore_errors=True)
        policies = os.path.join(self.source, "policies")
        for part in ("lib", "scaling", "circuit_breaker"):
            shutil.copytree(os.path.join(policies, part),
                            os.path.join(folder, part))
        with open(os.path.join(policies, "regions", region, "data.json"),
                  encoding="utf-8") as file:
            data = json.load(file)
        data["thresholds"].update(THRESHOLDS[region])
        data["thresholds"].update(thresholds)
        with open(os.path.join(folder, "data.json"), "w",
                  encoding="utf-8") as file:
            json.dump(data, file)
        shutil.copy(os.path.join(policies, "regions", region, ".manifest"),
                    folder)
        return folder

    # -- the chapters -----------------------------------------------------------------

    def chapter_start(self):
        self.tell("three controllers and four agents on loopback, in "
                  + self.home)
        self.quote("settings for the demo, shorter than the defaults:\n"
                   + SETTINGS)
        self.start_controllers()
        leader = self.wait(self.leader, 20)
        self.check("a leader is elected", bool(leader))
        self.tell(f"controller {leader} leads")

    def chapter_bundles(self):
        for region in REGIONS:
            status, output = self.regent(
                "bundle", "push", self.bundle(region), "--region", region,
                "--note", "demo", text=True)
            self.check(f"the bundle of {region} is pushed", status == 0,
                       output)
        self.tell("eu is stricter than us: it scales above 4 s and opens "
                  "above 10 % errors, us above 40 s and 60 %")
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
            self.check(f"the circuit of {region} is put", status == 0, output)
            status, output = self.regent(
                "target", "put", f"{region}/shop/deployment/frontend",
                files["target"], text=True)
            self.check(f"the target of {region} is put", status == 0, output)
        for region in REGIONS:
            for number in (1, 2):
                self.start_agent(f"{region}-{number}", region)
        names = self.wait(lambda: len(self.regent("agent", "list") or []) == 4,
                          15)
        self.check("four agents enrol", bool(names))
        grown = self.wait(lambda: all(self.pool_size(r) == 2
                                      for r in REGIONS), 15)
        self.check("the pools have their two processes", bool(grown))

    def changes(self, region):
        """Scale-outs and scale-ins with a reason, so far."""
        out = into = 0
        for row in self.decisions(region, "deployment"):
            if "desired" in row and row.get("reason"):
                out += row["desired"] > row["before"]
                into += row["desired"] < row["before"]
        return out, into

    def circuit_states(self, region):
        """Those that it went through, each with a reason."""
        return ["closed"] + [
            row["circuit"]["state"]
            for row in self.decisions(region, "circuit")
            if row["circuit"].get("state", row["before"]) != row["before"]
            and row.get("reason")]

    def chapter_replay(self):
        self.tell("a recorded shop is replayed, one minute a second: latency "
                  "up to 29 s, then half of the calls failing")
        self.begin_replay(self.rows())
        peak = {r: 0 for r in REGIONS}
        end = time.time() + 75
        while time.time() < end:
            for region in REGIONS:
                self.tell_decisions(region)
                size = self.pool_size(region)
                if size > peak[region] and peak[region] > 0:
                    self.tell(f"{region} pool: {size} processes")
                peak[region] = max(size, peak[region])
            if self.circuit_states("eu")[-2:] == ["half_open", "closed"] and \
                    self.changes("eu")[1] > 0:
                break
            time.sleep(0.3)
        self.check("agents take the recorded calls",
                   0 < self.taken == self.sent, f"{self.taken} of {self.sent}")
        out, into = self.changes("eu")
        self.check("eu scales out, with a reason", out > 0)
        self.check("eu scales in, with a reason", into > 0)
        self.check("us, less strict, scales out less",
                   self.changes("us")[0] < out,
                   f"eu {out}, us {self.changes('us')[0]}")
        self.check("the pool of processes grows", peak["eu"] > 2)
        shrunk = self.wait(lambda: self.pool_size("eu") < peak["eu"], 10)
        self.check("the pool of processes shrinks", bool(shrunk))
        seen = self.circuit_states("eu")
        text = " ".join(seen)
        self.check("the circuit lets fewer calls through, with a reason",
                   "half_open" in seen, text)
        self.check("the circuit closes again, with a reason",
                   text.endswith("half_open closed"), text)
        self.check("the circuit of us stays closed",
                   self.circuit_states("us") == ["closed"])
        status, text = self.regent(
            "explain", "target", "eu/shop/deployment/frontend", text=True)
        self.check("a decision is explained",
                   status == 0 and "policy result" in text
                   and "desired_replicas = " in text, text)
        self.quote(text.split("\ninput:")[0])

    def chapter_leader(self):
        leader = self.leader()
        before = len(self.decisions("eu", "deployment"))
        self.begin_replay(self.rows())
        self.tell(f"controller {leader} leads, and is killed")
        self.end(f"controller-{leader}", signal.SIGKILL)
        other = self.wait(self.leader, 20)
        self.check("another leader is elected", bool(other))
        self.tell(f"controller {other} leads now")
        more = self.wait(
            lambda: len(self.decisions("eu", "deployment")) > before, 40)
        self.check("decisions go on without the killed leader", bool(more))
        self.run(f"controller-{leader}", *self.members[leader]["words"])

        def together():
            status = self.regent("cluster", "status")
            rows = status["members"] if status else []
            return len({(r["applied"], r.get("hash")) for r in rows}) == 1 \
                and len(rows) == 3
        self.stop_replay()
        self.check("the killed one comes back with an equal state",
                   bool(self.wait(together, 30)))

    def chapter_refusal(self):
        folder = self.bundle("eu", "bundle-broken")
        path = os.path.join(folder, "scaling", "broken.rego")
        with open(path, "w", encoding="utf-8") as file:
            file.write("package scaling\n\nbroken := input.x +\n")
        active = self.regent("bundle", "show", "--region", "eu")
        status, text = self.regent("bundle", "push", folder, "--region", "eu",
                                   text=True)
        self.tell("a bundle with a mistake is pushed:")
        self.quote(text)
        self.check("a broken bundle is refused with file, line and cause",
                   status != 0 and bool(re.search(
                       r"scaling/broken\.rego:\d+: rego_parse_error: \w",
                       text)), text)
        self.check("the active bundle is untouched",
                   self.regent("bundle", "show", "--region", "eu") == active)

    def chapter_rollback(self):
        before = self.regent("bundle", "show", "--region", "eu")
        bad = self.bundle("eu", "bundle-bad", max_replicas=1)
        status, text = self.regent("bundle", "push", bad, "--region", "eu",
                                   "--note", "a bad idea", text=True)
        self.check("a bad but valid bundle is pushed", status == 0, text)
        self.tell("the bad bundle allows one replica; rolled back by one "
                  "command")
        status, text = self.regent("bundle", "rollback", "--region", "eu",
                                   text=True)
        after = self.regent("bundle", "show", "--region", "eu") or {}
        self.check("it is rolled back with one command",
                   status == 0 and after.get("version") == before["version"],
                   text)
        self.check("history only grows",
                   after.get("activation", 0) > before["activation"])

    def answers(self):
        return {name: self.agent(name, "GET", "/v1/circuits/payments")[1]
                for name in self.agents}

    def chapter_without_controllers(self):
        def newest():
            health = [self.agent(name, "GET", "/health")[1] or {}
                      for name in self.agents]
            return {str(h.get("feed", {}).get("revision")) for h in health}
        self.wait(lambda: len(newest()) == 1 and "None" not in newest(), 10)
        before = {n: (a or {}).get("state")
                  for n, a in self.answers().items()}
        pools = {r: self.pool_size(r) for r in REGIONS}
        self.tell("all controllers stop")
        for i in self.members:
            if f"controller-{i}" in self.processes:
                self.end(f"controller-{i}")
        time.sleep(4)
        after = {n: (a or {}).get("state")
                 for n, a in self.answers().items()}
        self.check("all agents keep their decisions without controllers",
                   before == after and None not in after.values(),
                   f"{before} {after}")
        self.check("the pools stay as they are",
                   pools == {r: self.pool_size(r) for r in REGIONS})
        self.end("eu-2")
        self.start_agent("eu-2", "eu")
        back = self.wait(lambda: self.agent(
            "eu-2", "GET", "/v1/circuits/payments")[0] == 200, 10)
        self.check("an agent starts without any controller", bool(back))

    # -- the end ------------------------------------------------------------------------

    def clean(self):
        self.stop_replay()
        for process in self.processes.values():
            process.terminate()
        for process in self.processes.values():
            try:
                process.wait(6)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        pool = os.path.join(self.source, "contrib", "lib", "demo", "pool")
        for region in REGIONS:
            subprocess.run([pool, "stop",
                            os.path.join(self.home, "pool-" + region)],
                           check=False)
        if not self.failed:
            shutil.rmtree(self.home, ignore_errors=True)

    def stay(self):
        """Starts the controllers again and waits for Ctrl-C."""
        for i in self.members:
            if f"controller-{i}" not in self.processes:
                self.run(f"controller-{i}", *self.members[i]["words"])
        self.wait(self.leader, 20)
        member = next(iter(self.members.values()))
        regent = shlex.quote(self.program("regent"))
        port = self.agents["eu-1"]["port"]
        print("\nIt goes on until you press Ctrl-C. To talk to it:\n"
              f"    export REGENT_SOCKET={member['socket']}\n"
              f"    {regent} cluster status\n"
              f"    {regent} target list\n"
              f"    {regent} decisions --follow\n"
              f"    curl http://127.0.0.1:{port}/v1/circuits/payments\n"
              f"Logs are in {self.home}", flush=True)
        signal.pause()

    def tell_all(self):
        """A chapter that breaks off is a failed check; the others go on."""
        for chapter in (self.chapter_start, self.chapter_bundles,
                        self.chapter_replay, self.chapter_leader,
                        self.chapter_refusal, self.chapter_rollback,
                        self.chapter_without_controllers):
            try:
                chapter()
            except Exception:  # whatever it was, the count must be right
                self.stop_replay()
                self.check(f"{chapter.__name__} comes to its end", False,
                           traceback.format_exc())
        if self.failed:
            print("logs are in " + self.home)
        print(f"{self.checks} checks, {self.failed} failed", flush=True)


def interrupted(*_):
    raise KeyboardInterrupt


def main():
    story = Story(sys.argv[1], sys.argv[2])
    signal.signal(signal.SIGTERM, interrupted)
    signal.signal(signal.SIGHUP, interrupted)
    told = False
    try:
        story.tell_all()
        told = True
        if "--stay" in sys.argv[3:]:
            story.stay()
    except KeyboardInterrupt:
        print("\ncleaning up", file=sys.stderr, flush=True)
    finally:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.SIG_IGN)
        story.clean()
    return 0 if told and story.failed == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
