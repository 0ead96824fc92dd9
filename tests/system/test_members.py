"""Members come, go, lead, and are lost: one cluster through all of it."""
import subprocess

from fleet import OK, Agent, Controller, until

KEY = "eu/a/deployment/precious"
SPEC = "min: 7\nmax: 9\n"


def status(c):
    """Its exit status is 0 only where all members are there and agree."""
    answer = c.regent("cluster", "status", "--json")
    return answer.code, {row["id"]: row for row in answer.json()["members"]}


def is_whole(c, *ids):
    code, rows = status(c)
    return code == OK and sorted(rows) == sorted(ids) and \
        not any("part" in row for row in rows.values())


def shows(c):
    return c.regent("target", "show", KEY).code == OK


def newcomer(fleet, ident):
    """It knows its own place, and nobody else's."""
    c = Controller(fleet.home, ident, [], ())
    c.join([c])
    subprocess.run([c.words[0], "join", *c.words[1:]], check=True,
                   capture_output=True, timeout=60)
    return c


def follows(fleet, *controllers):
    """The agent has what these have, and nobody else is there for it."""
    places = [",".join(c.urls) for c in controllers]
    fleet.agents["a"] = agent = Agent(fleet.home, "a", "eu", places, ())
    agent.start()
    until(lambda: agent.feed().get("fresh") and agent.feed().get("in_sync"),
          30, agent.text)
    agent.stop()


def test_members_come_and_go_while_the_cluster_works(make_fleet):
    fleet = make_fleet(3)
    one, two, three = fleet.controllers.values()
    fleet.ask_json("target", "put", KEY, "-", stdin=SPEC)

    # Leadership goes where an operator wants it.
    for c in (two, one):
        assert three.ask_json("cluster", "transfer-leader", str(c.id)) == \
            {"member": c.id}
        assert fleet.leader() is c
    assert "not in the cluster" in one.regent("cluster", "transfer-leader", "9").err

    # A new one is let in, learns, and votes.
    four = newcomer(fleet, 4)
    where = f"127.0.0.1:{four.peer}"
    two.ask_json("cluster", "add", "4", where, "--note", "more")
    two.ask_json("cluster", "add", "4", where)  # again: it is one
    _, rows = status(one)
    assert rows[4]["part"] == "spare", rows
    fleet.controllers[4] = four.start()
    until(lambda: is_whole(one, 1, 2, 3, 4), 60, "four members vote")
    assert shows(four)
    follows(fleet, one)
    follows(fleet, four)  # it is of the same cluster

    # The leader is removed by its own word: it hands over first, and ends.
    one.ask_json("cluster", "remove", "1")
    until(lambda: not one.runs(), 30, "it ends")
    assert "removed from the cluster" in one.text()
    done = subprocess.run(one.words, capture_output=True, text=True,
                          timeout=60)
    assert done.returncode == 3 and "was removed" in done.stderr, done
    until(lambda: is_whole(two, 2, 3, 4), 30, "three are left")

    # Nobody goes whom the others need.
    three.kill()
    until(lambda: status(two)[1][3]["role"] == "unreachable", 30, "it is away")
    answer = two.regent("cluster", "remove", "4")
    assert answer.code != OK and "only 1 of 2" in answer.err, answer
    events = [row.get("event") for row in two.ask_json("audit", "list")]
    assert {"member", "member-added", "member-removed"} <= set(events), events

    # The others are lost: the last one goes on, and they come back to it.
    assert "needs no recovery" in two.regent("cluster", "recover").err
    four.kill()
    until(lambda: two.regent("cluster", "recover").code == OK, 30,
          "nobody is heard any more")
    until(lambda: two.status().get("role") == "leader", 30, "it leads alone")
    two.ask_json("target", "put", KEY + "2", "-", stdin=SPEC)
    four.words += ["--peers", f"2=127.0.0.1:{two.peer}"]
    four.start(wait=False)
    until(lambda: four.runs() and "has caught up" in four.text(), 60,
          "it has everything, without the third one")
    two.ask_json("cluster", "remove", "3")
    until(lambda: is_whole(two, 2, 4), 60, "two members vote")
    del fleet.controllers[1], fleet.controllers[3]
