"""Tests the rollouts of "*", regions and namespaces beside each other. Each test has its own
region, whose teams shop and blog have one target of 4 replicas with steady traffic.
"""
import json
import tempfile
import threading

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, REFUSED, run_regent, wait_until, write

TEAMS = ("shop", "blog")
ENDLESS_SHADOW = ("--replay", "0s", "--shadow", "1h")
ENDLESS_CANARY = ("--replay", "0s", "--shadow", "0s", "--canary", "1h")


def rule(text):
    kind, replicas = text.split()
    return {"plan.rego": f'package rules.plan\n\n{kind}["the plan"] := {replicas}\n'}


DENY_ALL = rule("at_most 49") | {
    "deny.rego": 'package regent.rollout\n\ndeny contains "not today"\n'
}


class Scope:
    """Runs commands in one scope. In a namespace, the user has a role only there."""

    def __init__(self, fleet, region, namespace=None):
        self.fleet, self.region, self.namespace = fleet, region, namespace
        self.flags = ("--region", region, *(("--namespace", namespace) if namespace else ()))
        self.key = f"{region}/{namespace}/deployment/{namespace}-web"
        if namespace:
            spec = "{min: 1, max: 50, replicas: 4}"
            fleet.regent_json("target", "put", self.key, "-", "--create-region", stdin=spec)
            user = f"{region}-{namespace}"
            fleet.regent_json("auth", "role", "grant", user, "author", *self.flags)
            self.pki = fleet.issue(f"operator/{user}")

    def regent(self, *args):
        if not self.namespace:
            return self.fleet.any().regent(*args)
        server = f"127.0.0.1:{self.fleet.any().admin_port}"
        return run_regent(*args, "--server", server, "--pki-dir", self.pki, "-t", "60s")

    def run(self, *args, code=OK):
        result = self.regent(*args, *self.flags)
        assert result.code == code, result
        return result

    def push(self, files, *flags, code=OK):
        folder = tempfile.mkdtemp(dir=self.fleet.home)
        for name, text in files.items():
            write(folder, name, text)
        return self.run("bundle", "push", folder, "--yes", *flags, code=code)

    def rollout(self):
        rows = self.run("rollout", "status", "--json").json()
        return next(row for row in rows if row.get("namespace") == self.namespace)

    def seconds(self):
        return self.rollout()["comparison"].get("seconds", 0)

    def wait_state(self, state):
        wait_until(lambda: self.rollout()["state"] == state, 60, f"{self.flags} is {state}")

    def wait_judged(self, ticks):
        """Waits until the rollout has been judged so many more times, or has ended."""
        goal = self.seconds() + ticks
        wait_until(
            lambda: self.seconds() >= goal or self.rollout()["phase"] == "stopped",
            60,
            f"{self.flags} is judged",
        )

    def size(self):
        return self.fleet.regent_json("target", "show", self.key)["desired"]

    def wait_size(self, replicas):
        wait_until(lambda: self.size() == replicas, 60, f"{self.key} has {replicas} replicas")


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(1, *FAST_ELECTION, "--scaling-interval", "1s", validity="1d") as started:
        yield started


@pytest.fixture
def company(fleet):
    scope = Scope(fleet, "*")
    yield scope
    fleet.regent_json("cluster", "region", "set", "*", "--staging", "off")
    scope.regent("bundle", "delete", *scope.flags)


def add_region(fleet, name):
    teams = [Scope(fleet, name, team) for team in TEAMS]
    return Scope(fleet, name), *teams


@pytest.fixture
def traffic(fleet):
    """Returns a function that starts to report calls for some teams of one region."""
    done, threads = threading.Event(), []

    def report(agent, teams):
        while not done.wait(0.5):
            calls = {"ok": True, "duration_ms": 20, "count": 50}
            agent.outcomes(*({"target": f"{team.namespace}-web", **calls} for team in teams))

    def start(*teams):
        agent = fleet.agent(teams[0].region, teams[0].region, hook=())
        threads.append(threading.Thread(target=report, args=(agent, teams)))
        threads[-1].start()

    yield start
    done.set()
    for thread in threads:
        thread.join()


def test_harmful_candidate_stops_only_itself(fleet, traffic):
    region, shop, blog = add_region(fleet, "both")
    traffic(shop, blog)
    blog.push(rule("at_most 1"), *ENDLESS_SHADOW)
    promoted = shop.push(rule("at_least 5"), "--shadow", "3s", "--canary", "0s", "--wait")
    assert "version 1 is active in both/shop" in promoted.out
    blog.wait_state("failed")
    shop.wait_size(5)
    assert blog.size() == 4 and blog.rollout()["active"] == 0
    assert len(region.run("rollout", "status", "--json").json()) == 2
    # Each team sees only its own rollout, and can follow its advice.
    status = blog.regent("rollout", "status").out
    assert "rollout abort --region both --namespace blog" in status and "shop" not in status
    wait_until(lambda: "in both/blog has stopped" in blog.regent("status").out, 30, "the problem")
    assert "blog" not in shop.regent("rollout", "status").out + shop.regent("status").out
    assert shop.regent("rollout", "abort", *blog.flags).code != OK
    # The watch of a first bundle returns to having none.
    shop.run("rollout", "abort")
    assert (shop.rollout()["state"], shop.rollout()["active"]) == ("rolled_back", 0)


def test_outer_rollout_pauses_inner_ones(fleet, company, traffic):
    _, shop, blog = add_region(fleet, "pause")
    traffic(shop, blog)
    shop.push(rule("at_most 3"), *ENDLESS_CANARY)
    shop.wait_size(3)
    canary = {"canary_objects": ["shop/"], "replay": 0, "shadow": 0, "canary": "1h"}
    fleet.regent_json(
        "cluster", "region", "set", "*", "--staging", "on", "-f", "-", stdin=json.dumps(canary)
    )
    company.push(rule("at_least 5"))
    shop.wait_size(5)
    paused_at = shop.seconds()
    assert "region * requires staging" in blog.push(rule("at_least 6")).err
    company.wait_judged(2)
    for team in shop, blog:
        assert (team.rollout()["state"], team.rollout()["paused_by"]) == ("paused", "*")
    assert "waiting for the rollout in *" in shop.run("rollout", "status").out
    assert (shop.seconds(), blog.seconds(), blog.size()) == (paused_at, 0, 4)
    # A rollback does not wait, and the company's watch holds up no team.
    shop.run("bundle", "rollback")
    company.run("rollout", "promote", "--note", "intended")
    blog.wait_size(6)
    assert company.rollout()["watch_until"] and shop.rollout()["state"] == "aborted"
    assert fleet.regent_json("policy", "replay", "--exact")["differing"] == 0


def test_team_cannot_fail_the_rollout_of_its_region(fleet):
    region, shop, blog = add_region(fleet, "blame")
    blog.push(DENY_ALL)
    region.push(rule("at_most 10"), *ENDLESS_SHADOW)
    region.wait_judged(1)
    # Under the candidate, this target would keep only a quarter of its replicas.
    shop.push(rule("at_least 40"), "--approve", "a sale")
    shop.wait_size(40)
    region.wait_judged(4)
    rollout = region.rollout()
    assert rollout["state"] == "running", rollout
    assert "1 object is left out" in rollout["comparison"]["summary"]
    # The region's `deny` does bind a team.
    region.push(DENY_ALL)
    shop.push(rule("at_least 39"), *ENDLESS_SHADOW)
    shop.wait_state("failed")
    assert shop.rollout()["reason"] == "not today (a rule of blame)"


def test_staging_of_an_outer_scope_binds_inner_ones(fleet, company):
    region, shop, _ = add_region(fleet, "bound")

    def staged_by(**rules):
        return rule("at_most 49") | {"data.json": json.dumps({"regent": {"rollout": rules}})}

    fleet.regent_json("cluster", "region", "set", "*", "--staging", "bundle")
    company.push(staged_by(replay=0, shadow="1h", canary_objects=["blog/"]))
    fleet.regent_json("cluster", "region", "set", "bound", "--staging", "off")
    for scope in region, shop:
        assert (
            "staging of region *"
            in scope.push(rule("at_most 49"), "--shadow", "1m", code=REFUSED).err
        )
    lax = staged_by(replay=0, shadow="1s", canary="2h", max_replicas_percent=900)
    shop.push(lax)
    assert "canary_objects" not in shop.rollout()["rules"]
    shop.run("rollout", "promote", "--note", "intended")
    shop.push(rule("at_least 5"))
    rules = shop.rollout()["rules"]
    assert (rules["shadow"], rules["canary"], rules["max_replicas_percent"]) == ("1h", "2h", 200)
    shop.run("bundle", "delete")
    shop.push(rule("at_least 5"))
    assert (shop.rollout()["step"], shop.rollout()["active"]) == ("shadow", 0)
