"""Agents: they obey what was decided, find out what they missed, leave a
controller that is cut off, and go on without any."""
import json
import os
import signal

import pytest
import wire
from conftest import running
from fleet import NOLEADER, OK, QUICK, SLOW, make_bundle, until

QUICKLY = (*QUICK, "--scaling-interval", "1000")


@pytest.fixture(scope="module")
def fleet():
    """Three controllers that stay alive; each test has its own region."""
    with running(3, *QUICKLY) as it:
        yield it


def circuit_key(region, name="pay"):
    return f"{region}/shop/circuit/{name}"


def put_circuit(fleet, region, name="pay", spec="service: pay\n"):
    fleet.ask_json("circuit", "put", circuit_key(region, name), "-",
                   stdin=spec)


def force(fleet, region, state, name="pay"):
    return fleet.ask_json("circuit", "force", circuit_key(region, name), state)


def in_sync(agent):
    until(lambda: agent.feed().get("in_sync") and agent.feed().get("fresh"),
          30, f"{agent.name} is in sync")


def obeys(agent, allow, name="pay"):
    until(lambda: agent.circuit(name).get("allow") is allow, 30,
          f"{agent.name}: allow is {allow}")


def put_target(fleet, key, **spec):
    return fleet.ask_json("target", "put", key, "-", stdin=json.dumps(spec))


def told(agent):
    return [line["desired"] for line in agent.hooks()]


# -- joining ------------------------------------------------------------------


def test_a_new_agent_joins_a_large_region_while_it_changes(fleet):
    """Its state is sent in a dozen parts, and changes after each of them."""
    labels = {f"l{n}": "x" * 60 for n in range(25)}
    with wire.Admin(fleet.any().socket) as admin:
        for n in range(1500):
            if n >= 60:  # so many are on their way
                assert admin.receive()["code"] == "OK"
            admin.send_write("target put", key=f"j1/big/deployment/b{n}",
                             spec={"min": 1, "max": 9, "labels": labels})
        for n in range(60):
            assert admin.receive()["code"] == "OK"
        agent = fleet.agent("j1-1", "j1")

        def joined():
            admin.write("target put", key="j1/shop/deployment/web",
                        spec={"min": 1, "max": 9})
            return agent.feed().get("in_sync")

        until(joined, 10, "the agent is in sync")


# -- obeying ------------------------------------------------------------------


def test_agents_obey_what_an_operator_forces(fleet):
    put_circuit(fleet, "a1")
    agents = [fleet.agent(f"a1-{n}", "a1") for n in range(3)]
    for agent in agents:
        obeys(agent, True)
    force(fleet, "a1", "open")
    for agent in agents:
        obeys(agent, False)
        assert agent.circuit("pay")["reason"] == "forced open"
    assert fleet.regent("circuit", "release", circuit_key("a1")).code == OK
    for agent in agents:
        obeys(agent, True)


def test_agents_obey_only_their_own_region(fleet):
    put_circuit(fleet, "a2")
    put_circuit(fleet, "a3")
    agents = {r: fleet.agent("of-" + r, r) for r in ("a2", "a3")}
    force(fleet, "a2", "open")
    obeys(agents["a2"], False)
    obeys(agents["a3"], True)
    assert agents["a3"].circuit(circuit_key("a2")) == {}


def test_the_hook_is_told_each_size_once(fleet):
    key = "a4/shop/deployment/web"
    put_target(fleet, key, min=2, max=9, actuator={"agent": "a4-1"})
    agent = fleet.agent("a4-1", "a4")
    until(lambda: told(agent) == [2], 30, "the first size is set")
    put_target(fleet, key, min=4, max=9, actuator={"agent": "a4-1"})
    until(lambda: told(agent) == [2, 4], 30, "the second size is set")
    assert [line["target"] for line in agent.hooks()] == [key, key]
    first, second = agent.hooks()
    assert second["revision"] > first["revision"]
    assert second["previous"] == 2
    # What was done is not done again, after whatever end.
    agent.stop()
    agent.start()
    in_sync(agent)
    agent.kill()
    agent.start()
    in_sync(agent)
    put_target(fleet, key, min=5, max=9, actuator={"agent": "a4-1"})
    until(lambda: len(told(agent)) > 2, 30, "the third size is set")
    assert told(agent) == [2, 4, 5]
    assert "another agent has the same ID" not in agent.text()


def test_what_the_hook_did_is_observed_at_once(fleet):
    """And not at the observer's next turn, which is far away here."""
    key = "a42/shop/deployment/web"
    agent = fleet.agent("a42-1", "a42", "--observe-interval", "600000")
    in_sync(agent)
    put_target(fleet, key, min=1, max=9, replicas=3,
               actuator={"agent": "a42-1"})
    line = f'regent_target_observed_replicas{{target="{key}"}}'
    until(lambda: fleet.leader().metric(line) == 3, 30, "3 are observed")


def test_of_two_agents_with_one_id_one_runs_the_hook(fleet):
    key = "a41/shop/deployment/web"
    put_target(fleet, key, min=2, max=9, actuator={"agent": "a41-1"})
    first = fleet.agent("a41-1", "a41")
    until(lambda: told(first) == [2], 30, "the first size is set")
    # A machine was copied: the other folder, the same id.
    copy = fleet.agent("a41-copy", "a41", "--id", "a41-1")
    for agent in (first, copy):
        until(lambda a=agent: "another agent has the same ID" in a.text(),
              30, f"{agent.name} knows")
    until(lambda: any(
        row["agent"] == "a41-1" and row["heard"].get("twin")
        for row in fleet.leader().ask_json("agent", "list")), 30,
        "people are told")
    assert fleet.leader().metric('regent_agent_duplicate_id{agent="a41-1"}') == 1
    put_target(fleet, key, min=4, max=9, actuator={"agent": "a41-1"})
    until(lambda: 4 in told(first) + told(copy), 30, "the next size is set")
    fleet.ticks("scale", 3)
    # Where programs stand still for seconds the id may change hands, and who
    # gets it does not know what was done.
    assert told(first) == [2, 4] and (told(copy) == [] or SLOW > 1)
    # Without the first one, the other has the id.
    first.kill()
    put_target(fleet, key, min=5, max=9, actuator={"agent": "a41-1"})
    until(lambda: told(copy)[-1:] == [5], 30, "the other one goes on")


def test_what_is_observed_is_never_what_was_asked_for(fleet):
    key = "a5/shop/deployment/web"
    agent = fleet.agent("a5-1", "a5")
    agent.observe(7)
    put_target(fleet, key, min=2, max=9, actuator={"agent": "a5-1"})
    # Nobody said a size: what runs there is not made smaller.
    until(lambda: told(agent) == [7], 30, "it is taken over")
    line = f'regent_target_observed_replicas{{target="{key}"}}'
    until(lambda: fleet.leader().metric(line) == 7, 30, "7 are observed")
    agent.observe(3)
    until(lambda: fleet.leader().metric(line) == 3, 30, "3 are observed")


def test_enrolled_agents_are_listed_with_what_they_have(fleet):
    put_circuit(fleet, "a6")
    fleet.agent("a6-1", "a6")
    revision = force(fleet, "a6", "open")["revision"]

    def row():
        rows = fleet.ask_json("agent", "list")
        return next((r for r in rows if r["agent"] == "a6-1"), None)
    assert until(row, 30, "it is listed")["region"] == "a6"
    # It tells the controller that it listens to; each knows of its own.
    until(lambda: any(row.get("heard", {}).get("revision", 0) >= revision
                      for c in fleet.controllers.values()
                      for row in c.ask_json("agent", "list")
                      if row["agent"] == "a6-1"), 30, "it has the revision")


# -- gaps ---------------------------------------------------------------------


class Forcing:
    """Forces circuits of a region at random, on one connection."""

    def __init__(self, fleet, region, count):
        self.region, self.states, self.n = region, {}, 0
        self.names = [f"c{n}" for n in range(count)]
        self.session = wire.Admin(fleet.leader().socket, seconds=60 * SLOW)
        for name in self.names:
            put_circuit(fleet, region, name)

    def change(self, count):
        for _ in range(count):
            self.n += 1
            name = self.names[self.n * 7 % len(self.names)]
            state = "open" if self.n % 3 else "closed"
            self.session.write(
                "circuit force", key=circuit_key(self.region, name),
                state=state, note=str(self.n))
            self.states[circuit_key(self.region, name)] = state

    def is_known_to(self, agent):
        rows = agent.get("/v1/circuits").get("circuits", [])
        there = {row["circuit"]: row["state"] for row in rows}
        return all(there.get(key) == state
                   for key, state in self.states.items())


def test_an_agent_that_missed_publications_asks_for_them(fleet):
    forcing = Forcing(fleet, "g1", 10)
    agent = fleet.agent("g1-1", "g1", "--controller-timeout", "60000", cuts=True)
    in_sync(agent)
    feeds = [places[0] for places in agent.proxies.values()]
    for _ in range(40):
        for proxy in feeds:
            proxy.cut()
        forcing.change(5)
        for proxy in feeds:
            proxy.heal()
        # Published again before a tick could tell: a gap in the chain.
        before = agent.metric("regent_agent_revision")
        until(lambda: forcing.change(2) or
              agent.metric("regent_agent_revision") > before, 30,
              "it hears the controller again")
        until(lambda: forcing.is_known_to(agent), 30, "it caught up")
        if agent.metric("regent_agent_feed_gaps_total") > 0:
            break
    assert agent.metric("regent_agent_feed_gaps_total") > 0


def test_a_feed_that_stands_still_for_a_while_is_caught_up(fleet):
    forcing = Forcing(fleet, "g2", 10)
    agent = fleet.agent("g2-1", "g2", cuts=True)
    in_sync(agent)
    for places in agent.proxies.values():
        for proxy in places:
            proxy.silence()
    forcing.change(30)
    until(lambda: not agent.feed().get("fresh"), 30, "it misses them")
    for places in agent.proxies.values():
        for proxy in places:
            proxy.heal()
    until(lambda: forcing.is_known_to(agent), 60, "it caught up")


def test_an_agent_that_stood_still_catches_up(fleet):
    forcing = Forcing(fleet, "g3", 10)
    agent = fleet.agent("g3-1", "g3")
    in_sync(agent)
    agent.send(signal.SIGSTOP)
    try:
        forcing.change(200)
    finally:
        agent.send(signal.SIGCONT)
    until(lambda: forcing.is_known_to(agent), 60, "it caught up")


def test_what_was_deleted_while_an_agent_was_away_is_gone(fleet):
    put_circuit(fleet, "g4", "old")
    agent = fleet.agent("g4-1", "g4")
    obeys(agent, True, "old")
    agent.stop()
    assert fleet.regent("circuit", "delete",
                        circuit_key("g4", "old")).code == OK
    put_circuit(fleet, "g4", "new")
    agent.start()
    obeys(agent, True, "new")
    assert agent.circuit("old") == {}


def test_a_state_too_large_for_one_message_comes_in_parts(fleet):
    labels = {f"k{n}": "x" * 60 for n in range(60)}
    with wire.Admin(fleet.leader().socket, seconds=60 * SLOW) as session:
        for n in range(150):
            session.write("circuit put", key=circuit_key("g5", f"c{n}"),
                          spec={"service": "c", "labels": labels})
    agent = fleet.agent("g5-1", "g5")
    until(lambda: len(agent.get("/v1/circuits").get("circuits", [])) == 150,
          60, "all are there")


# -- controllers that are cut off ---------------------------------------------


def listens_to(fleet, agent):
    """The controller, by what the agent says."""
    url = agent.feed().get("controller", "")
    for number, places in agent.proxies.items():
        if url.endswith(f":{places[0].port}"):
            return fleet.controllers[number]
    return None


def lead_to(fleet, agent, c):
    """Makes the agent listen to this controller."""
    others = [p for i, places in agent.proxies.items() if i != c.id
              for p in places]
    for proxy in others:
        proxy.cut()
    until(lambda: listens_to(fleet, agent) is c and
          agent.feed().get("fresh") and agent.feed().get("in_sync"), 60,
          f"{agent.name} listens to {c.name}")
    for proxy in others:
        proxy.heal()


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("how", ["silence", "cut"])
def test_agents_leave_a_controller_that_is_cut_off(make_fleet, role, how):
    fleet = make_fleet(3, *QUICKLY, cuts=True)
    put_circuit(fleet, "p1")
    agent = fleet.agent("p1-1", "p1", "--controller-timeout", str(int(1500 * SLOW)),
                        cuts=True)
    lonely = fleet.leader() if role == "leader" else fleet.followers()[0]
    lead_to(fleet, agent, lonely)
    others = [c for c in fleet.controllers.values() if c is not lonely]
    fleet.isolate(lonely, how)
    until(lambda: listens_to(fleet, agent) not in (lonely, None) and
          agent.feed().get("fresh"), 60, "the agent left it")
    new = until(lambda: next((c for c in others if c.status().get("role")
                              == "leader"), None), 30, "the others go on")
    new.ask_json("circuit", "force", circuit_key("p1"), "open")
    obeys(agent, False)
    # Alone it acknowledges nothing, whatever it believes.
    answer = lonely.regent("circuit", "force", circuit_key("p1"), "closed",
                           timeout="1s")
    assert answer.code != OK, answer
    fleet.isolate(lonely, "heal")
    fleet.wait_equal(60)
    row = lonely.ask_json("circuit", "show", circuit_key("p1"))
    assert row["mode"] in ("forced_open", "forced_closed")
    if answer.code == NOLEADER:  # and then it was never proposed
        assert row["mode"] == "forced_open"


# -- no controller ------------------------------------------------------------


def has_saved(agent, name):
    """Is this circuit on its disk, and so everything before it?"""
    path = os.path.join(agent.folder, "state-" + agent.region)
    if not os.path.exists(path):
        return False
    with open(path, "rb") as file:
        return circuit_key(agent.region, name).encode() in file.read()


def test_an_agent_starts_from_its_disk_without_any_controller(make_fleet):
    fleet = make_fleet(3, *QUICKLY)
    key = "o1/shop/deployment/web"
    for name in ("shut", "good"):
        put_circuit(fleet, "o1", name)
    put_target(fleet, key, min=3, max=9, actuator={"agent": "o1-1"})
    agents = [fleet.agent(f"o1-{n}", "o1") for n in (1, 2)]
    force(fleet, "o1", "open", "shut")
    for agent in agents:
        obeys(agent, False, "shut")
    until(lambda: told(agents[0]) == [3], 30, "the size is set")
    force(fleet, "o1", "open", "good")
    put_circuit(fleet, "o1", "last")
    for agent in agents:
        until(lambda a=agent: has_saved(a, "last"), 30, "it is on disk")
    for c in fleet.controllers.values():
        c.kill()
    agents[0].stop()
    agents[1].kill()
    for agent in agents:
        agent.start()
        until(lambda a=agent: a.get("/health").get("healthy"), 30,
              f"{agent.name} starts alone")
        assert agent.circuit("shut")["reason"] == "forced open"
        assert agent.circuit("good")["allow"] is False
        assert agent.outcomes({"circuit": "good", "rejected": True})
    assert told(agents[0]) == [3], "it was done before"
    fleet.start()
    force(fleet, "o1", "closed", "good")
    put_target(fleet, key, min=4, max=9, actuator={"agent": "o1-1"})
    for agent in agents:
        obeys(agent, True, "good")
        obeys(agent, False, "shut")
    until(lambda: len(told(agents[0])) > 1, 30, "the next size is set")
    assert told(agents[0]) == [3, 4]


def test_an_agent_that_is_alone_breaks_and_mends_its_own_circuit(make_fleet):
    """With the settings of the bundle: two probes, and not three."""
    fleet = make_fleet(0)
    put_circuit(fleet, "b1")
    folder = make_bundle(os.path.join(fleet.home, "b1"), data={
        "regent": {"circuits": {"shop/circuit/pay": {
            "local_failures": 20, "local_permits": 2, "probe_ms": 60000,
            "open_ms": 1000, "jitter": 0}}}})
    fleet.ask_json("bundle", "push", folder, "--region", "b1")
    agent = fleet.agent("b1-1", "b1", "--on-disconnect", "local",
                        "--controller-timeout", "500", "--disconnect-grace-period", "0")
    obeys(agent, True)
    until(lambda: any(n.startswith("bundle-") or n.endswith(".tar.gz")
                      for n in os.listdir(agent.folder)), 30,
          "it has the bundle")
    fleet.any().stop()

    def state():
        return agent.circuit("pay").get("state")

    def fails():
        assert agent.outcomes({"circuit": "pay", "ok": False, "count": 3},
                              {"circuit": "pay", "ok": True, "count": 9})
        return state() == "open"

    until(fails, 60, "it opens for a quarter that fails")
    first = agent.metric('regent_agent_local_opens_total{circuit="'
                         + circuit_key("b1") + '"}')
    assert first == 1
    # It denies, and then lets two through: no more until they are answered.
    passed = []

    def probed():
        answer = agent.circuit("pay")
        if answer["allow"]:
            passed.append(answer)
        return len(passed) == 2

    until(probed, 30, "probes are let through")
    assert not any(agent.circuit("pay")["allow"] for _ in range(20))
    assert passed[0]["state"] == "half_open"
    for answer in passed:
        assert agent.outcomes({"circuit": "pay", "ok": True,
                               "generation": answer["generation"]})
    obeys(agent, True)
    assert state() == "closed"


def test_a_circuit_with_the_scope_of_an_agent_opens_for_that_one(fleet):
    put_circuit(fleet, "c1", spec=json.dumps({
        "service": "pay", "scope": "agent", "open_ms": 60000, "settings": {"jitter": 0}}))
    sick, well = (fleet.agent(f"c1-{n}", "c1") for n in (1, 2))
    for agent in (sick, well):
        obeys(agent, True)

    def opened():
        assert sick.outcomes({"circuit": "pay", "ok": False, "count": 9})
        assert well.outcomes({"circuit": "pay", "ok": True, "count": 9})
        return sick.circuit("pay")["state"] == "open"

    until(opened, 60, "it opens")
    assert "local breaker" in sick.circuit("pay")["reason"]
    own = sick.circuit("pay")["own"]
    assert (own["state"], own["decided_by"]) == ("open", "thresholds")
    assert own["why"] == "no bundle is loaded"
    assert well.circuit("pay")["allow"] is True
    row = fleet.ask_json("circuit", "show", circuit_key("c1"))
    assert row["state"] == "closed"
    force(fleet, "c1", "closed")
    obeys(sick, True)


def test_the_policy_opens_an_agents_own_circuit(fleet):
    """At 3 % of its calls, which is far from `local_failures`."""
    folder = make_bundle(
        os.path.join(fleet.home, "c2"), files={
            "strict.rego": "package strict\n\nopen := input.metrics.error_rate > 0.03\n"},
        manifest={"metadata": {"regent": {"circuit": "strict"}}})
    fleet.ask_json("bundle", "push", folder, "--region", "c2")
    put_circuit(fleet, "c2", spec=json.dumps({
        "service": "pay", "scope": "agent", "open_ms": 60000, "settings": {"jitter": 0}}))
    sick, well = (fleet.agent(f"c2-{n}", "c2") for n in (1, 2))
    for agent in (sick, well):
        obeys(agent, True)

    def own(agent):
        return agent.circuit("pay").get("own", {})

    def opened():
        assert sick.outcomes({"circuit": "pay", "ok": False, "count": 5})
        assert sick.outcomes({"circuit": "pay", "ok": True, "count": 95})
        assert well.outcomes({"circuit": "pay", "ok": False, "count": 1})
        assert well.outcomes({"circuit": "pay", "ok": True, "count": 99})
        return (own(sick).get("state") == "open" and
                own(well).get("decided_by") == "policy")

    until(opened, 90, "it opens")
    assert own(sick)["decided_by"] == "policy"
    answer = sick.circuit("pay")
    assert answer["allow"] is False and "policy" in answer["reason"]
    assert own(well)["state"] == "closed"
    assert well.circuit("pay")["allow"] is True
    assert fleet.ask_json("circuit", "show", circuit_key("c2"))["state"] == "closed"

    def told():
        text = fleet.any().regent("explain", "circuit", circuit_key("c2")).out
        return "local breaker on agent c2-1: open until " in text and text

    text = until(told, 30, "controllers know of it")
    assert "scope: agent" in text
    assert "decided by policy" in text and "c2-2" not in text


def test_an_agent_that_never_heard_of_anything_waits(make_fleet):
    fleet = make_fleet(0)
    fleet.any().stop()
    agent = fleet.agent("w1-1", "w1")
    health = until(lambda: agent.get("/health"), 30, "it answers")
    assert health["healthy"] is False
    assert agent.circuit("pay") == {}
    assert agent.runs()


def test_an_agent_does_not_follow_another_cluster(make_fleet):
    fleet, other = make_fleet(0), make_fleet(0)
    for f, state in ((fleet, "open"), (other, "closed")):
        put_circuit(f, "x1")
        force(f, "x1", state)
    agent = fleet.agent("x1-1", "x1", cuts=True)
    obeys(agent, False)
    agent.stop()
    for mine, theirs in zip(agent.proxies[1], other.any().ports):
        mine.target = theirs
    agent.start()
    until(lambda: "from another cluster" in agent.text(), 30, "it says so")
    assert agent.circuit("pay")["reason"] == "forced open"
