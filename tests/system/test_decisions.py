"""Tests scaling and circuit breaker decisions from reported metrics to agents, including races
between operator commands and in-flight decisions.
"""
import itertools
import json
import os
import random
import re
import shutil
import threading
import time

import pytest
from harness import wire
from harness.fixtures import running_fleet
from harness.fleet import OK, POLICIES, STABLE_ELECTION, HttpServer, make_bundle, wait_until, write

pytestmark = pytest.mark.usefixtures("private_agents")

SETTINGS = {
    "window": "10s",
    "short_window": "5s",
    "scale_down": {"stabilization": 0},
    "scale_up": {"replicas": 1, "period": "1s"},
}
AGENTS = 4


@pytest.fixture(scope="module")
def fleet():
    """Starts three controllers for the module. Each test uses its own region."""
    with running_fleet(3, *STABLE_ELECTION, "--scaling-interval", "1s", "--verbose") as instance:
        yield instance


class Traffic(threading.Thread):
    """Reports the outcomes in `rows` to each agent during a `with` block. A test may replace
    `rows` at any time.
    """

    def __init__(self, agents, rows):
        super().__init__(daemon=True)
        self.agents, self.rows = agents, rows
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.wait(0.25):
            for agent in self.agents:
                if self.rows and agent.is_running():
                    agent.outcomes(*self.rows)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()


def push(fleet, folder, region, *args):
    result = fleet.regent("bundle", "push", str(folder), "--region", region, "--json", *args)
    assert result.code == OK, result
    return result.json()


def put(fleet, kind, key, **spec):
    return fleet.regent_json(kind, "put", key, "-", stdin=json.dumps(spec))


def decisions(fleet, region):
    """Returns the decisions of a region, oldest first."""
    result = fleet.leader().regent("decisions", "--region", region, "--limit", "10000", "--json")
    assert result.code == OK, result
    return sorted(result.lines(), key=lambda row: row["revision"])


# -- Scaling ------------------------------------------------------------------


def test_pushed_policy_scales_target_out_and_in(fleet, tmp_path):
    key = "d1/shop/deployment/web"
    push(
        fleet,
        make_bundle(
            str(tmp_path),
            data={
                "thresholds": {
                    "latency_ms": 500,
                    "low_latency_ms": 100,
                    "error_rate": 0.5,
                }
            },
        ),
        "d1",
    )
    put(
        fleet,
        "target",
        key,
        min=1,
        max=4,
        replicas=2,
        service="web",
        actuator={"agent": "d1-1"},
        settings=SETTINGS,
    )
    agents = [fleet.agent(f"d1-{n}", "d1") for n in (1, 2)]
    actuator = agents[0]
    slow = {"target": "web", "ok": True, "duration_ms": 2000, "count": 20}
    wait_until(lambda: actuator.hook_calls(), 30, "the hook sets the first size")
    with Traffic(agents, [slow]) as traffic:
        wait_until(lambda: actuator.hook_calls()[-1]["desired"] == 4, 60, "the target scales out")
        traffic.rows = [dict(slow, duration_ms=5)]
        wait_until(lambda: actuator.hook_calls()[-1]["desired"] == 1, 90, "the target scales in")
    fleet.wait_converged()  # An agent can get a decision before all members apply it.
    # Each hook call matches a decision, and each decision is one step with a reason.
    decided = {
        row["revision"]: row["desired"] for row in decisions(fleet, "d1") if row["key"] == key
    }
    rows = [
        row
        for row in decisions(fleet, "d1")
        if row["key"] == key and row["desired"] != row["before"]
    ]
    assert all(row["version"] == 1 and row["reason"] for row in rows)
    assert all(abs(row["desired"] - row["before"]) == 1 for row in rows), rows
    sizes = [line["desired"] for line in actuator.hook_calls()]
    assert sizes[0] == 2 and max(sizes) == 4 and sizes[-1] == 1
    for line in actuator.hook_calls()[1:]:
        assert decided[line["revision"]] == line["desired"], line
    explained = fleet.leader().regent_json("explain", "target", key)
    assert explained["object"]["desired"] == 1
    assert "desired_replicas" in json.dumps(explained["rules"])
    conditions = explained["explanation"]["desired_replicas"].splitlines()
    assert "desired_replicas is " in conditions[0] and len(conditions) <= 20, conditions
    assert any(" holds and gives " in line for line in conditions[1:]), conditions
    text = fleet.leader().regent("explain", "target", key, "-v").out
    assert "\nconditions:\n  " + conditions[0] + "\n" in text, text


# -- Operator commands win races ----------------------------------------------

# A slow policy, so that commands often arrive during an evaluation. It reads the input,
# which prevents precomputation at activation. It spends its time on hashing, which a
# faster engine does not shorten.
SLOW_POLICY = """package scaling

desired_replicas := {} if every i in numbers.range(1, {}) {{
	crypto.sha256(concat("", [json.marshal([i, count(input)]), ballast])) != ""
}}

ballast := concat("", ["0123456789" | some _ in numbers.range(1, 10000)])
"""


def test_rollback_drops_in_flight_decisions(fleet, tmp_path):
    keys = [f"r1/shop/deployment/k{n}" for n in range(20)]
    for version, desired in ((1, 3), (2, 7)):
        folder = str(tmp_path / str(version))
        write(folder, "scaling/scaling.rego", SLOW_POLICY.format(desired, 60))
        push(fleet, folder, "r1", *(["--no-activate"] if version == 2 else []))
    for key in keys:
        put(
            fleet,
            "target",
            key,
            min=1,
            max=9,
            service="web",
            settings=dict(SETTINGS, scale_up={"replicas": 10, "period": "1s"}),
        )
    activations = [(fleet.regent_json("bundle", "show", "--region", "r1")["activation"], 1)]
    rng = random.Random(1)

    def dropped():
        return sum(c.log_text().count("dropped stale decision") for c in fleet.controllers.values())

    def sizes():
        rows = fleet.leader().regent_json("target", "list", "--region", "r1")
        return {row["desired"] for row in rows}

    wait_until(lambda: 3 in sizes(), 60, "version 1 scales a target")
    for attempt in range(40):
        # The dry run evaluates the slow policy many times.
        result = fleet.any().regent(
            "bundle",
            "activate",
            "--region",
            "r1",
            "--version",
            "2",
            "--approve",
            "test",
            "--json",
            timeout="120s",
        )
        assert result.code == OK, result
        activations.append((result.json()["activation"], 2))
        if attempt % 5 == 0:
            wait_until(lambda: 7 in sizes(), 60, "version 2 scales a target")
        # Ticks begin on whole seconds, so the rollback is likely to arrive during the next one.
        time.sleep(-time.time() % 1 + rng.random() / 20)
        result = fleet.regent_json("bundle", "rollback", "--region", "r1")
        assert result["version"] == 1
        activations.append((result["activation"], 1))
        time.sleep(rng.random() / 2)
        if attempt >= 1 and dropped() > 0:
            break
    assert dropped() > 0, "no in-flight decision was dropped"
    rows = decisions(fleet, "r1")
    assert {row["version"] for row in rows} == {1, 2}
    for row in rows:
        active = max(a for a in activations if a[0] < row["revision"])
        assert (row["activation"], row["version"]) == active, row
    for key in keys:  # Otherwise the slow policy would delay the other tests.
        fleet.regent_json("target", "delete", key)


def test_forced_closed_circuit_ignores_policy(fleet, tmp_path):
    always_open(fleet, tmp_path, "r2")
    circuit = Circuit(
        fleet,
        "r2",
        settings={"min_volume": 20, "open_duration": "100ms", "max_open_duration": "100ms"},
    )
    with Traffic(circuit.agents, [BAD]):
        wait_until(lambda: circuit.row()["opens"] > 0, 60, "the policy opens the circuit")
        fleet.regent_json("circuit", "override", circuit.key, "closed")
        opens = circuit.row()["opens"]
        fleet.wait_ticks("circuit", 4)
        row = circuit.row()
        assert row["mode"] == "forced_closed" and row["opens"] == opens
        for agent in circuit.agents:
            wait_until(
                lambda a=agent: a.circuit("pay")["reason"] == "forced closed",
                30,
                "the agents see the override",
            )


def test_decisions_never_share_a_revision_with_commands(make_fleet):
    """Only the revisions tell whether an override came after the last decision, and is still to
    be logged. Pipelined writes keep the leader's queue full, so that it batches them.
    """
    leader, commands, decided = make_fleet(1).leader(), set(), set()
    keys = [f"order/shop/circuit/c{i}" for i in range(40)]

    def write_all(admin, command, **args):
        for key in keys:
            admin.send_write(command, key=key, **args)
        commands.update(admin.receive()["result"]["revision"] for _ in keys)

    def has_decided_often():
        for _ in range(5):
            write_all(admin, "circuit override", state=next(states))
        decided.update(
            row["revision"]
            for key in keys[::8]
            for row in admin.request("decisions", target=key)["result"]
        )
        return len(decided) >= 6

    states = itertools.cycle(["open", "closed"])
    with wire.Admin(leader.socket, seconds=60) as admin:
        write_all(admin, "circuit put", spec={"service": "shop"})
        wait_until(has_decided_often, 120, "six entries have decisions")
    assert not commands & decided


def test_queue_depth_from_two_agents_scales_target(fleet, tmp_path):
    """Uses the library's queue_depth policy. One agent scrapes a part of the depth, and the
    other receives the rest through the push API.
    """
    bundle = str(tmp_path / "bundle")
    shutil.copytree(os.path.join(POLICIES, "queue_depth"), os.path.join(bundle, "queue_depth"))
    write(
        bundle,
        ".manifest",
        json.dumps({"rego_version": 1, "metadata": {"regent": {"scaling": "queue_depth"}}}),
    )
    write(bundle, "data.json", json.dumps({"queues": {"*": {"rate": 10, "drain": "10s"}}}))
    push(fleet, bundle, "g1")
    key = "g1/shop/deployment/mailer"
    put(
        fleet,
        "target",
        key,
        min=1,
        max=20,
        replicas=1,
        actuator={"agent": "g1-1"},
        metrics=[{"name": "queue_depth", "aggregate": "sum"}],
        settings=dict(
            SETTINGS,
            short_window_mode="none",
            scale_up={"replicas": 20, "period": "1s"},
            scale_in_check=False,
        ),
    )
    server = HttpServer("text/plain")
    config = write(
        str(tmp_path),
        "agent.yaml",
        json.dumps(
            {
                "sources": {
                    "scrape": [
                        {
                            "url": f"http://127.0.0.1:{server.port}/metrics",
                            "interval": "1s",
                            "rules": [
                                {
                                    "match": "jobs_waiting",
                                    "target": "mailer",
                                    "signal": "gauge",
                                    "name": "queue_depth",
                                }
                            ],
                        }
                    ]
                }
            }
        ),
    )
    server.body = (
        b"# TYPE jobs_waiting gauge\n" b'jobs_waiting{q="a"} 100\njobs_waiting{q="b"} 200\n'
    )
    try:
        fleet.agent("g1-1", "g1", "--config", config)
        posting = fleet.agent("g1-2", "g1")

        def wait_for_size(size, waiting):
            def has_size():
                posting.post(
                    "/v1/signals", {"target": "mailer", "gauges": {"queue_depth": waiting}}
                )
                row = fleet.leader().regent_json("target", "show", key)
                return row["desired"] == size

            wait_until(has_size, 90, f"the target has {size} replicas")

        # 300 scraped and 500 pushed jobs; each replica drains 100 in ten seconds.
        wait_for_size(8, 500)
        decision = [d for d in decisions(fleet, "g1") if d["desired"] == 8][0]
        assert decision["input"]["metrics"]["queue_depth"] > 700
        # The queue drains, and the target scales in.
        server.body = b"# TYPE jobs_waiting gauge\njobs_waiting 50\n"
        wait_for_size(1, 0)
    finally:
        server.close()


# -- Circuits -----------------------------------------------------------------


class Circuit:
    """A circuit and the agents of its region."""

    def __init__(self, fleet, region, zones=("",) * AGENTS, settings=None, **spec):
        self.fleet, self.region = fleet, region
        self.key = f"{region}/shop/circuit/pay"
        put(
            fleet,
            "circuit",
            self.key,
            service="pay",
            settings={"window": "10s", **(settings or {})},
            **spec,
        )
        self.agents = [
            fleet.agent(f"{region}-{n}", region, *(("--labels", f"zone={zone}") if zone else ()))
            for n, zone in enumerate(zones)
        ]

    def row(self):
        return self.fleet.leader().regent_json("circuit", "show", self.key)

    def wait_for_state(self, state, seconds=60):
        wait_until(lambda: self.row()["state"] == state, seconds, f"the circuit becomes {state}")


def always_open(fleet, folder, region):
    write(
        str(folder),
        "circuit_breaker/circuit_breaker.rego",
        "package circuit_breaker\n\nopen := true\n",
    )
    push(fleet, folder, region)


def open_on_errors(fleet, folder, region):
    push(fleet, make_bundle(str(folder), data={"thresholds": {"circuit_error_rate": 0.2}}), region)


BAD = {"circuit": "pay", "ok": False, "count": 10}
GOOD = {"circuit": "pay", "ok": True}


def test_circuit_below_min_volume_stays_closed(fleet, tmp_path):
    """Below min_volume, a circuit stays closed regardless of the policy."""
    always_open(fleet, tmp_path, "i1")
    busy = Circuit(fleet, "i1", settings={"min_volume": 100, "open_duration": "1m"})
    for name in ("idle", "few"):
        put(
            fleet,
            "circuit",
            f"i1/shop/circuit/{name}",
            service=name,
            settings={"window": "10s", "min_volume": 100, "trip_failures": 0},
        )
    for agent in busy.agents:
        wait_until(lambda a=agent: a.circuit("few").get("allow"), 30, "the agent is in sync")
        assert agent.outcomes({"circuit": "few", "ok": False, "count": 20})
    with Traffic(busy.agents, [BAD]):
        busy.wait_for_state("open")
        fleet.wait_ticks("circuit", 5)
    for name in ("idle", "few"):
        row = fleet.leader().regent_json("circuit", "show", f"i1/shop/circuit/{name}")
        assert row["state"] == "closed" and row["opens"] == 0
        for agent in busy.agents:
            assert agent.circuit(name)["allow"] is True


def test_threshold_outage_is_logged_and_listed_as_one_incident(fleet):
    circuit = Circuit(
        fleet,
        "th1",
        strategy="threshold",
        error_percent=20,
        settings={
            "min_volume": 20,
            "open_duration": "100ms",
            "max_open_duration": "100ms",
            "trip_failures": 0,
        },
    )
    cause = r"closed -> open: the error rate of [\d.]+% is above 20% \(\d+ calls in \d+ s, \d of \d"
    with Traffic(circuit.agents, [BAD]):
        wait_until(
            lambda: circuit.row().get("status", {}).get("incident", {}).get("failed_rounds", 0)
            >= 2,
            90,
            "two rounds of probes fail",
        )
    for command in (("decisions", "--target"), ("circuit", "history")):
        short = fleet.regent(*command, circuit.key).out
        full = fleet.regent(*command, circuit.key, "--all").out
        assert re.search(cause, short) and "failed probe rounds" in short
        assert short.count("\n") < full.count("\n")
    assert any(f"circuit={circuit.key}" in c.log_text() for c in fleet.controllers.values())


def test_trips_and_surges_are_decided_without_ticks(make_fleet):
    fleet = make_fleet(1, "--scaling-interval", "4s", "--circuit-interval", "1m")
    put(fleet, "circuit", "eu/shop/circuit/pay", service="pay", settings={"min_volume": 10**9})
    put(
        fleet,
        "target",
        "eu/shop/deployment/web",
        min=1,
        max=1000,
        service="shop",
        actuator={"agent": "n1"},
        settings={"window": "1h", "scale_down": {"stabilization": "1h"}},
        metrics=[{"name": "queue_depth", "per_replica": 100}],
    )
    agent = fleet.agent("n1", "eu")
    agent.observe(1)
    state = {"depth": 100}

    def reasons(text):
        return [row for row in decisions(fleet, "eu") if text in row.get("reason", "")]

    def report(seconds):
        for _ in range(4 * seconds):
            agent.post("/v1/signals", {"target": "web", "gauges": {"queue_depth": state["depth"]}})
            agent.outcomes({"circuit": "pay", "ok": True})
            agent.observe(([{"desired": 1}] + agent.hook_calls())[-1]["desired"])
            time.sleep(0.25)

    # A stall can hide one rise or one trip, so both repeat.
    def surges():
        report(9)
        state["depth"] *= 2
        report(4)
        return reasons("surge")

    def trips():
        agent.circuit("pay")  # Rejections count only if callers report on admitted calls.
        agent.outcomes({"circuit": "pay", "ok": True})
        agent.outcomes({"circuit": "pay", "ok": False, "count": 200})
        for _ in range(4):
            time.sleep(0.1)
            agent.circuit("pay")
        return [row for row in reasons("calls in a row failed") if row["tick"] % 10**9]

    wait_until(surges, 110, "a surge scales the target out")
    wait_until(trips, 60, "a trip opens the circuit")
    wait_until(
        lambda: fleet.regent_json("policy", "replay", "--exact")["decisions"]
        >= len(decisions(fleet, "eu")),
        30,
        "all decisions replay",
    )


def test_threshold_with_agent_scope_needs_no_policy(fleet):
    circuit = Circuit(
        fleet,
        "th2",
        zones=("",),
        strategy="threshold",
        scope="agent",
        settings={"min_volume": 20, "trip_failures": 0},
    )
    with Traffic(circuit.agents, [BAD, dict(GOOD, count=30)]):
        wait_until(
            lambda: re.search(
                r"closed -> open: the error rate of [\d.]+% is above 10%",
                circuit.agents[0].log_text(),
            ),
            60,
            "the local breaker opens",
        )


def test_circuit_reacts_only_with_quorum_of_agents(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "q1")
    circuit = Circuit(fleet, "q1", settings={"min_volume": 50, "open_duration": "1m"})
    failing, second, *healthy = circuit.agents
    with Traffic([failing], [BAD]), Traffic(healthy, [GOOD]), Traffic(
        [second], [GOOD]
    ) as second_traffic:
        wait_until(
            lambda: "quorum" in json.dumps(circuit.row()),
            60,
            "the quorum rule keeps the circuit closed",
        )
        fleet.wait_ticks("circuit", 5)
        assert not circuit.row().get("generation")
        second_traffic.rows = [BAD]
        # The other agents' calls succeed, so the circuit starts a trial instead of opening.
        wait_until(lambda: circuit.row().get("generation"), 60, "the circuit starts a trial")


def test_zone_scoped_circuit_opens_only_in_failing_zone(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "z1")
    circuit = Circuit(
        fleet,
        "z1",
        zones=("a", "a", "b", "b", ""),
        settings={"min_volume": 50, "open_duration": "1m"},
        scope="zone",
    )
    bad, good = circuit.agents[:2], circuit.agents[2:]
    with Traffic(bad, [BAD]), Traffic(good, [GOOD] * 4):
        wait_until(
            lambda: circuit.row().get("zones", {}).get("a", {}).get("state") == "open",
            60,
            "zone a opens",
        )
        for agent in bad:
            wait_until(
                lambda a=agent: a.circuit("pay")["state"] == "open",
                30,
                "the agents in zone a see the open circuit",
            )
        fleet.wait_ticks("circuit", 3)
        for agent in good:
            assert agent.circuit("pay")["allow"] is True
    row = circuit.row()
    assert row["state"] == "open" and "b" not in row["zones"]
    assert "zone a: " in row["reason"]
    text = fleet.leader().regent("explain", "circuit", circuit.key, "-v").out
    assert "zone a: open since " in text, text
    # Per-zone state is dropped when the scope is no longer zone.
    put(
        fleet, "circuit", circuit.key, service="pay", settings={"window": "10s", "trip_failures": 0}
    )
    for agent in bad:
        wait_until(lambda a=agent: a.circuit("pay")["allow"], 30, "the agents allow calls")


class Callers:
    """Threads that continuously request admission from every agent.

    Each admitted probe is recorded as (agent, generation, start time, end time). Other
    calls are reported as successful, because the service would otherwise appear to hang.
    """

    def __init__(self, agents, threads=2):
        self.probes, self.stopping = [], threading.Event()
        self.threads = [
            threading.Thread(target=self.call_loop, args=(agent,))
            for agent in agents
            for _ in range(threads)
        ]

    def call_loop(self, agent):
        while not self.stopping.is_set():
            since = time.monotonic()
            response = agent.circuit("pay")
            # Admitted as a traffic share, not as a probe.
            shared = response.get("share", 0) != 0
            if response.get("state") == "half_open" and response["allow"] and not shared:
                self.probes.append((agent, response["generation"], since, time.monotonic()))
            if not response.get("allow"):
                agent.outcomes({"circuit": "pay", "rejected": True})
            elif response.get("state") == "closed" or shared:
                agent.outcomes(dict(GOOD, generation=response.get("generation", 0)))

    def probe_holders(self, generation):
        return [agent for agent, g, *_ in self.probes if g == generation]

    def early_probes(self, generation, since=0, agent=None):
        """Returns the probes admitted within 2 s of `since`, or of the first probe. After that
        time, an agent may reissue a permit whose outcome was never reported.
        """
        matching = [
            p for p in self.probes if p[1] == generation and p[2] >= since and agent in (None, p[0])
        ]
        first = since or min(p[2] for p in matching)
        return [p for p in matching if p[3] < first + 2]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join()


def test_observed_circuit_opens_without_denying(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "s1")
    circuit = Circuit(
        fleet, "s1", zones=("",), mode="observe", settings={"min_volume": 50, "open_duration": "1m"}
    )
    agent = circuit.agents[0]
    wait_until(lambda: agent.circuit("pay"), 30, "the agent knows the circuit")

    def opened():
        assert agent.outcomes(BAD)
        return circuit.row()["computed_state"] == "open"

    wait_until(opened, 90, "the computed state is open")
    assert circuit.row()["state"] == "closed"
    assert agent.circuit("pay")["allow"] is True
    assert "observe mode" in fleet.leader().regent("explain", "circuit", circuit.key).out


def test_ineffective_shedding_is_audited_and_explained(fleet, tmp_path):
    open_on_errors(fleet, tmp_path, "v1")
    circuit = Circuit(fleet, "v1", settings={"min_volume": 50, "open_duration": "1s"})

    def audit_entries():
        return [
            row
            for row in fleet.leader().regent_json("cluster", "audit", "list")
            if row.get("key") == circuit.key and "does not help" in row.get("text", "")
        ]

    with Traffic(circuit.agents, [dict(BAD, count=6), dict(GOOD, count=4)]):
        wait_until(audit_entries, 90, "the audit log has the event")
        row = circuit.row()
        assert (row["state"], row["share"]) == ("half_open", 100), row
        assert all(agent.circuit("pay")["allow"] for agent in circuit.agents)
        leader = fleet.leader()
        assert "did not help" in leader.regent("explain", "circuit", circuit.key).out
        assert len(audit_entries()) == 1 and audit_entries()[0]["user"].startswith("regentd@")


def test_half_open_circuit_limits_probes_under_load(fleet, tmp_path):
    permits = 6
    open_on_errors(fleet, tmp_path, "h1")
    circuit = Circuit(
        fleet,
        "h1",
        settings={
            "min_volume": 50,
            "open_duration": "4s",
            "max_open_duration": "4s",
            "probes": permits,
            "probe_successes": 4,
            "probe_timeout": "1m",
            "ramp_step_duration": 0,
            "jitter_percent": 0,
            "trip_failures": 0,
        },
    )
    # This traffic must end while the circuit is open, or its outcomes would be taken for probes.
    with Traffic(circuit.agents, [BAD]):
        wait_until(lambda: circuit.row()["opens"] > 0, 60, "the circuit opens")

    def run_probe_round(callers, **outcome):
        """Checks that only the permitted probes are admitted, then reports `outcome`."""
        generation = wait_until(
            lambda: circuit.row()["state"] == "half_open" and circuit.row()["generation"],
            60,
            "the circuit is half-open",
        )
        wait_until(
            lambda: len(callers.probe_holders(generation)) >= permits, 60, "all probes are admitted"
        )
        denied_before = circuit.agents[0].metric(
            'regent_agent_checks_total{circuit="%s",result="deny"}' % circuit.key
        )
        # A restarted agent must not reissue its permits.
        circuit.agents[1].kill()
        restarted = time.monotonic()
        circuit.agents[1].start()
        wait_until(
            lambda: circuit.agents[1].feed().get("in_sync"), 30, "the agent is in sync again"
        )
        wait_until(
            lambda: circuit.agents[0].metric(
                'regent_agent_checks_total{circuit="%s",result="deny"}' % circuit.key
            )
            > denied_before + 20,
            60,
            "further calls are denied",
        )
        assert len(callers.early_probes(generation)) <= permits, "too many probes"
        assert not callers.early_probes(generation, restarted, circuit.agents[1])
        for agent in callers.probe_holders(generation):
            agent.outcomes(dict(outcome, circuit="pay", generation=generation))
        return generation

    with Callers(circuit.agents) as callers:
        first = run_probe_round(callers, ok=False)
        wait_until(lambda: circuit.row()["generation"] > first, 60, "the circuit opens again")
        second = run_probe_round(callers, ok=True)
        assert second > first
        circuit.wait_for_state("closed")
    for agent in circuit.agents:
        wait_until(
            lambda a=agent: a.circuit("pay")["state"] == "closed",
            30,
            "the agents see the closed circuit",
        )
    # Late outcomes of an earlier probe generation are ignored.
    for agent in circuit.agents:
        agent.outcomes(*[dict(BAD, generation=first)] * 20)
    fleet.wait_ticks("circuit", 5)
    assert circuit.row()["state"] == "closed", (
        fleet.leader().regent("explain", "circuit", circuit.key, "-v").out
    )
