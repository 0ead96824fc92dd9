"""Decisions on evidence: pushed, decided, obeyed; an operator's word against
a decision on its way; circuits that open, try and close."""
import json
import os
import random
import shutil
import threading
import time

import pytest
from conftest import running
from fleet import OK, POLICIES, QUICK, HttpServer, make_bundle, until, write

SETTINGS = {"window_s": 10, "short_window_s": 5, "scale_down_stabilization_s": 0,
            "cooldown_s": 0, "drop_s": 0, "up_replicas": 1, "up_percent": 0,
            "up_period_s": 1, "min_samples": 1}
AGENTS = 4


@pytest.fixture(scope="module")
def fleet():
    """Three controllers that stay alive; each test has its own region."""
    with running(3, *QUICK, "--scaling-interval", "1000", "--verbose") as it:
        yield it


class Traffic(threading.Thread):
    """Calls the agents' applications make, until the test ends it. `rows` of
    outcomes for one agent may be replaced at any time."""

    def __init__(self, agents, rows):
        super().__init__(daemon=True)
        self.agents, self.rows = agents, rows
        self.ended = threading.Event()

    def run(self):
        while not self.ended.wait(0.25):
            for agent in self.agents:
                if self.rows and agent.runs():
                    agent.outcomes(*self.rows)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.join()


def push(fleet, folder, region, *words):
    answer = fleet.regent("bundle", "push", str(folder), "--region", region,
                          "--json", *words)
    assert answer.code == OK, answer
    return answer.json()


def put(fleet, kind, key, **spec):
    return fleet.ask_json(kind, "put", key, "-", stdin=json.dumps(spec))


def decisions(fleet, region):
    """Oldest first."""
    answer = fleet.leader().regent("decisions", "--region", region, "--limit",
                                   "10000", "--json")
    assert answer.code == OK, answer
    return sorted(answer.lines(), key=lambda row: row["revision"])


# -- push, decide, obey -------------------------------------------------------


def test_what_was_pushed_decides_and_is_obeyed(fleet, tmp_path):
    key = "d1/shop/deployment/web"
    push(fleet, make_bundle(str(tmp_path), data={"thresholds": {
        "latency_ms": 500, "low_latency_ms": 100, "error_rate": 0.5,
        "low_error_rate": 0.1}}), "d1")
    put(fleet, "target", key, min=1, max=4, replicas=2, service="web",
        actuator={"agent": "d1-1"}, settings=SETTINGS)
    agents = [fleet.agent(f"d1-{n}", "d1") for n in (1, 2)]
    sets = agents[0]
    slow = {"target": "web", "ok": True, "duration_ms": 2000, "count": 20}
    until(lambda: sets.hooks(), 30, "the first size is set")
    with Traffic(agents, [slow]) as traffic:
        until(lambda: sets.hooks()[-1]["desired"] == 4, 60, "it scales out")
        traffic.rows = [dict(slow, duration_ms=5)]
        until(lambda: sets.hooks()[-1]["desired"] == 1, 90, "it scales in")
    fleet.wait_equal()  # a member may tell an agent before others have it
    # What was decided is what the hook was told, step by step, with a reason.
    decided = {row["revision"]: row["desired"]
               for row in decisions(fleet, "d1") if row["key"] == key}
    rows = [row for row in decisions(fleet, "d1")
            if row["key"] == key and row["desired"] != row["before"]]
    assert all(row["version"] == 1 and row["reason"] for row in rows)
    assert all(abs(row["desired"] - row["before"]) == 1 for row in rows), rows
    told = [line["desired"] for line in sets.hooks()]
    assert told[0] == 2 and max(told) == 4 and told[-1] == 1
    for line in sets.hooks()[1:]:
        assert decided[line["revision"]] == line["desired"], line
    explained = fleet.leader().ask_json("explain", "target", key)
    assert explained["object"]["desired"] == 1
    assert "desired_replicas" in json.dumps(explained["rules"])
    why = explained["why"]["desired_replicas"].splitlines()
    assert "desired_replicas is " in why[0] and len(why) <= 20, why
    assert any(" holds and gives " in line for line in why[1:]), why
    text = fleet.leader().regent("explain", "target", key).out
    assert "\nconditions:\n  " + why[0] + "\n" in text, text


# -- the operator wins --------------------------------------------------------

# Takes its time, so that a command often comes while it decides. It reads the input,
# or it would be computed once, at its activation; and its time is that of a hash, which
# a faster engine does not shorten.
PONDERS = """package scaling

desired_replicas := {} if every i in numbers.range(1, {}) {{
	crypto.sha256(concat("", [json.marshal([i, count(input)]), ballast])) != ""
}}

ballast := concat("", ["0123456789" | some _ in numbers.range(1, 10000)])
"""


def test_a_rollback_wins_against_decisions_on_their_way(fleet, tmp_path):
    keys = [f"r1/shop/deployment/k{n}" for n in range(20)]
    for version, desired in ((1, 3), (2, 7)):
        folder = str(tmp_path / str(version))
        write(folder, "scaling/scaling.rego",
              PONDERS.format(desired, 60))
        push(fleet, folder, "r1", *(["--no-activate"] if version == 2 else []))
    for key in keys:
        put(fleet, "target", key, min=1, max=9, service="web",
            settings=dict(SETTINGS, up_replicas=10))
    activations = [(fleet.ask_json("bundle", "show", "--region",
                                   "r1")["activation"], 1)]
    draw = random.Random(1)

    def dropped():
        return sum(c.text().count("dropped stale decision")
                   for c in fleet.controllers.values())

    def sizes():
        rows = fleet.leader().ask_json("target", "list", "--region", "r1")
        return {row["desired"] for row in rows}
    until(lambda: 3 in sizes(), 60, "the first version decides")
    for turn in range(40):
        done = fleet.ask_json("bundle", "activate", "--region", "r1",
                              "--version", "2")
        activations.append((done["activation"], 2))
        if turn % 5 == 0:
            until(lambda: 7 in sizes(), 60, "the second version decides")
        time.sleep(draw.random())
        done = fleet.ask_json("bundle", "rollback", "--region", "r1")
        assert done["version"] == 1
        activations.append((done["activation"], 1))
        time.sleep(draw.random() / 2)
        if turn >= 5 and dropped() > 0:
            break
    assert dropped() > 0, "no decision was ever overtaken"
    rows = decisions(fleet, "r1")
    assert {row["version"] for row in rows} == {1, 2}
    for row in rows:
        then = max(a for a in activations if a[0] < row["revision"])
        assert (row["activation"], row["version"]) == then, row
    for key in keys:  # or they ponder beside the other tests
        fleet.ask_json("target", "delete", key)


def test_a_force_wins_against_a_policy_that_would_open(fleet, tmp_path):
    always_open(fleet, tmp_path, "r2")
    circuit = Circuit(fleet, "r2", min_volume=20, open_ms=100,
                      max_open_ms=100)
    with Traffic(circuit.agents, [BAD]):
        until(lambda: circuit.row()["opens"] > 0, 60, "policy opens it")
        fleet.ask_json("circuit", "force", circuit.key, "closed")
        opens = circuit.row()["opens"]
        fleet.ticks("circuit", 4)
        row = circuit.row()
        assert row["mode"] == "forced_closed" and row["opens"] == opens
        for agent in circuit.agents:
            until(lambda a=agent: a.circuit("pay")["reason"] ==
                  "forced closed", 30, "agents know")


def test_a_queue_is_worked_off_by_what_agents_say_of_it(fleet, tmp_path):
    """The policy of the library, a depth that two agents know a part of each:
    from a scrape, and posted."""
    bundle = str(tmp_path / "bundle")
    shutil.copytree(os.path.join(POLICIES, "queue_depth"),
                    os.path.join(bundle, "queue_depth"))
    write(bundle, ".manifest", json.dumps({
        "rego_version": 1,
        "metadata": {"regent": {"scaling": "queue_depth"}}}))
    write(bundle, "data.json", json.dumps({
        "queues": {"*": {"rate": 10, "drain_s": 10}}}))
    push(fleet, bundle, "g1")
    key = "g1/shop/deployment/mailer"
    put(fleet, "target", key, min=1, max=20, replicas=1,
        actuator={"agent": "g1-1"}, gauges={"queue_depth": "sum"},
        settings=dict(SETTINGS, windows="off", up_replicas=20, down_votes=1,
                      down_ticks=1, flap_period_s=0, scale_in_check="off"))
    server = HttpServer("text/plain")
    config = write(str(tmp_path), "agent.yaml", json.dumps({"sources": {
        "scrape": [{"url": f"http://127.0.0.1:{server.port}/metrics",
                    "interval_s": 1, "rules": [
                        {"match": "jobs_waiting", "target": "mailer",
                         "signal": "gauge", "name": "queue_depth"}]}]}}))
    server.body = (b"# TYPE jobs_waiting gauge\n"
                   b'jobs_waiting{q="a"} 100\njobs_waiting{q="b"} 200\n')
    try:
        fleet.agent("g1-1", "g1", "--config", config)
        posting = fleet.agent("g1-2", "g1")

        def becomes(size, waiting):
            def done():
                posting.post("/v1/signals", {
                    "target": "mailer", "gauges": {"queue_depth": waiting}})
                row = fleet.leader().ask_json("target", "show", key)
                return row["desired"] == size
            until(done, 90, f"{size} replicas for all that waits")

        # 300 there and 500 here, 100 by each worker in ten seconds.
        becomes(8, 500)
        seen = [d for d in decisions(fleet, "g1") if d["desired"] == 8][0]
        assert seen["input"]["metrics"]["queue_depth"] > 700
        # It is worked off, and the workers go.
        server.body = b"# TYPE jobs_waiting gauge\njobs_waiting 50\n"
        becomes(1, 0)
    finally:
        server.close()


# -- circuits -----------------------------------------------------------------


class Circuit:
    """A circuit of a region and the agents around it."""

    def __init__(self, fleet, region, zones=("",) * AGENTS, **spec):
        self.fleet, self.region = fleet, region
        self.key = f"{region}/shop/circuit/pay"
        put(fleet, "circuit", self.key, service="pay", window_s=10, **spec)
        self.agents = [
            fleet.agent(f"{region}-{n}", region,
                        *(("--labels", f"zone={zone}") if zone else ()))
            for n, zone in enumerate(zones)]

    def row(self):
        return self.fleet.leader().ask_json("circuit", "show", self.key)

    def becomes(self, state, seconds=60):
        until(lambda: self.row()["state"] == state, seconds,
              f"the circuit becomes {state}")


def always_open(fleet, folder, region):
    write(str(folder), "circuit_breaker/circuit_breaker.rego",
          "package circuit_breaker\n\nopen := true\n")
    push(fleet, folder, region)


def open_on_errors(fleet, folder, region):
    push(fleet, make_bundle(str(folder), data={"thresholds": {
        "circuit_error_rate": 0.2}}), region)


BAD = {"circuit": "pay", "ok": False, "count": 10}
GOOD = {"circuit": "pay", "ok": True}


def test_an_idle_service_never_opens(fleet, tmp_path):
    """Whatever policy says, without enough calls a circuit stays closed."""
    always_open(fleet, tmp_path, "i1")
    busy = Circuit(fleet, "i1", min_volume=100, open_ms=60000)
    for name in ("idle", "few"):
        put(fleet, "circuit", f"i1/shop/circuit/{name}", service=name,
            window_s=10, min_volume=100)
    for agent in busy.agents:
        until(lambda a=agent: a.circuit("few").get("allow"), 30, "in sync")
        assert agent.outcomes({"circuit": "few", "ok": False, "count": 20})
    with Traffic(busy.agents, [BAD]):
        busy.becomes("open")
        fleet.ticks("circuit", 5)
    for name in ("idle", "few"):
        row = fleet.leader().ask_json("circuit", "show",
                                      f"i1/shop/circuit/{name}")
        assert row["state"] == "closed" and row["opens"] == 0
        for agent in busy.agents:
            assert agent.circuit(name)["allow"] is True


def test_one_agent_with_trouble_opens_nothing_two_do(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "q1")
    circuit = Circuit(fleet, "q1", min_volume=50, open_ms=60000)
    sick, second, *well = circuit.agents
    with Traffic([sick], [BAD]), Traffic(well, [GOOD]), \
            Traffic([second], [GOOD]) as turning:
        until(lambda: "quorum" in json.dumps(circuit.row()), 60,
              "policy would open it, and is held")
        fleet.ticks("circuit", 5)
        assert circuit.row()["opens"] == 0
        turning.rows = [BAD]
        circuit.becomes("open")


def test_a_zone_that_fails_turns_only_its_own_agents_away(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "z1")
    circuit = Circuit(fleet, "z1", zones=("a", "a", "b", "b", ""),
                      min_volume=50, open_ms=60000, scope="zone")
    bad, good = circuit.agents[:2], circuit.agents[2:]
    with Traffic(bad, [BAD]), Traffic(good, [GOOD] * 4):
        until(lambda: circuit.row().get("zones", {}).get("a", {}).get("state")
              == "open", 60, "zone a opens")
        for agent in bad:
            until(lambda a=agent: a.circuit("pay")["state"] == "open", 30,
                  "its agents know")
        fleet.ticks("circuit", 3)
        for agent in good:
            assert agent.circuit("pay")["allow"] is True
    row = circuit.row()
    assert row["state"] == "open" and "b" not in row["zones"]
    assert "zone a: " in row["reason"]
    text = fleet.leader().regent("explain", "circuit", circuit.key).out
    assert "zone a: open since " in text, text
    # Zones are of no matter where a circuit is no longer decided by them.
    put(fleet, "circuit", circuit.key, service="pay", window_s=10)
    for agent in bad:
        until(lambda a=agent: a.circuit("pay")["allow"], 30, "they may call")


class Crowd:
    """Threads that ask every agent all the time whether they may call, and
    note each probe that they were given: (agent, generation, since when, when).
    All other calls go well; did nobody say so, the service would seem to hang."""

    def __init__(self, agents, threads=2):
        self.probes, self.ended = [], threading.Event()
        self.threads = [threading.Thread(target=self.ask, args=(agent,))
                        for agent in agents for _ in range(threads)]

    def ask(self, agent):
        while not self.ended.is_set():
            since = time.monotonic()
            answer = agent.circuit("pay")
            shared = answer.get("share", 0) != 0  # no probe: it is let through
            if answer.get("state") == "half_open" and answer["allow"] \
                    and not shared:
                self.probes.append((agent, answer["generation"], since,
                                    time.monotonic()))
            if not answer.get("allow"):
                agent.outcomes({"circuit": "pay", "rejected": True})
            elif answer.get("state") == "closed" or shared:
                agent.outcomes(dict(GOOD, generation=answer.get(
                    "generation", 0)))

    def of(self, generation):
        return [agent for agent, g, *_ in self.probes if g == generation]

    def soon(self, generation, since=0, agent=None):
        """Those given before one that nobody reports on may be lent again: 2 s
        from the first, or from then on."""
        mine = [p for p in self.probes if p[1] == generation and
                p[2] >= since and agent in (None, p[0])]
        first = since or min(p[2] for p in mine)
        return [p for p in mine if p[3] < first + 2]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        for thread in self.threads:
            thread.join()


def test_a_circuit_in_shadow_opens_and_denies_nothing(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "s1")
    circuit = Circuit(fleet, "s1", zones=("",), min_volume=50, open_ms=60000,
                      mode="shadow")
    agent = circuit.agents[0]
    until(lambda: agent.circuit("pay"), 30, "the circuit is there")

    def opened():
        assert agent.outcomes(BAD)
        return circuit.row()["machine"] == "open"

    until(opened, 90, "it would open")
    assert circuit.row()["state"] == "closed"
    assert agent.circuit("pay")["allow"] is True
    assert "shadow mode" in fleet.leader().regent("explain", "circuit", circuit.key).out


def test_that_denying_does_not_help_is_said_everywhere(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "v1")
    circuit = Circuit(fleet, "v1", min_volume=50, open_ms=1000)

    def noted():
        return [row for row in fleet.leader().ask_json("audit", "list")
                if row.get("key") == circuit.key
                and "does not help" in row.get("text", "")]

    with Traffic(circuit.agents, [dict(BAD, count=6), dict(GOOD, count=4)]):
        until(noted, 90, "it is in the audit")
        row = circuit.row()
        assert (row["state"], row["share"]) == ("half_open", 100), row
        assert all(agent.circuit("pay")["allow"] for agent in circuit.agents)
        leader = fleet.leader()
        assert "did not help" in leader.regent("explain", "circuit",
                                               circuit.key).out
        assert len(noted()) == 1 and noted()[0]["by"].startswith("regentd@")


def test_a_half_open_circuit_lets_few_through_however_many_ask(
        fleet, tmp_path):
    permits = 6
    open_on_errors(fleet, tmp_path, "h1")
    circuit = Circuit(fleet, "h1", min_volume=50, open_ms=1000,
                      max_open_ms=2000, permits=permits,
                      settings={"successes": 4, "probe_ms": 60000,
                                "jitter": 0})
    # It is open for a second only, which one who looks may miss.
    with Traffic(circuit.agents, [BAD]):
        until(lambda: circuit.row()["opens"] > 0, 60, "it opens")

    def tried(crowd, **outcome):
        """All probes are given, no more, and end as they are told to."""
        generation = until(lambda: circuit.row()["state"] == "half_open" and
                           circuit.row()["generation"], 60, "it is tried")
        until(lambda: len(crowd.of(generation)) >= permits, 60,
              "all probes are given")
        asked = circuit.agents[0].metric(
            'regent_agent_checks_total{circuit="%s",result="deny"}'
            % circuit.key)
        # Agents that are started again give none that were given before.
        circuit.agents[1].kill()
        again = time.monotonic()
        circuit.agents[1].start()
        until(lambda: circuit.agents[1].feed().get("in_sync"), 30, "it is back")
        until(lambda: circuit.agents[0].metric(
            'regent_agent_checks_total{circuit="%s",result="deny"}'
            % circuit.key) > asked + 20, 60, "others go on asking")
        assert len(crowd.soon(generation)) <= permits, "a stampede"
        assert not crowd.soon(generation, again, circuit.agents[1])
        for agent in crowd.of(generation):
            agent.outcomes(dict(outcome, circuit="pay",
                                generation=generation))
        return generation
    with Crowd(circuit.agents) as crowd:
        first = tried(crowd, ok=False)
        until(lambda: circuit.row()["generation"] > first, 60,
              "it opens again")
        second = tried(crowd, ok=True)
        assert second > first
        circuit.becomes("closed")
    for agent in circuit.agents:
        until(lambda a=agent: a.circuit("pay")["state"] == "closed", 30,
              "agents know")
    # What comes late, of probes that are over, changes nothing.
    for agent in circuit.agents:
        agent.outcomes(*[dict(BAD, generation=first)] * 20)
    fleet.ticks("circuit", 5)
    assert circuit.row()["state"] == "closed", \
        fleet.leader().regent("explain", "circuit", circuit.key).out
