"""Runs all recipes of the cookbook together, as one bundle, on a real controller and agent.

No push and no document needs an approval. The sizes are those that the platform was asked for.
"""
import json
import os
import shutil

import pytest
from harness.fleet import OK, SOURCE, wait_until
from harness.scripted_site import started_site

SHOP = "--region", "eu", "--namespace", "shop"
EVERY_HOUR_OF_THE_WEEK = {'{"Saturday", "Sunday"}': '{"never"}', "range(8, 17)": "range(0, 23)"}


@pytest.fixture(scope="module")
def running_site(tmp_path_factory):
    bundle = tmp_path_factory.mktemp("bundle")
    shutil.copytree(
        os.path.join(SOURCE, "policies", "rules"),
        bundle / "rules",
        ignore=shutil.ignore_patterns("*_test.rego"),
        copy_function=shutil.copyfile,
    )
    # The result must not depend on when the test runs.
    hours = bundle / "rules" / "business_hours.rego"
    for old, new in EVERY_HOUR_OF_THE_WEEK.items():
        assert old in hours.read_text()
        hours.write_text(hours.read_text().replace(old, new))
    with started_site(tmp_path_factory.mktemp("platform")) as site:
        site.fleet.regent_json("bundle", "push", str(bundle), "--region", "eu", "--create-region")
        site.fleet.regent_json("bundle", "push", os.path.join(SOURCE, "policies", "team"), *SHOP)
        yield site


@pytest.fixture
def site(running_site):
    yield running_site
    running_site.reports.clear()
    while running_site.workloads:
        running_site.fleet.regent("target", "delete", running_site.workloads.pop().key)


def put_document(site, path, content, scope=("--region", "eu")):
    result = site.fleet.regent("data", "put", path, "-", *scope, stdin=json.dumps(content))
    assert result.code == OK, result


def add(site, name, size, wanted, **spec):
    workload = site.add(name)
    workload.key, workload.wanted = f"eu/shop/group/{name}", wanted
    workload.resize(size)
    workload.put(**{"max": 40, **spec})
    return workload


def assert_decided_by(workload, size, reason):
    workload.wait_decided(size)
    workload.wait_explained(f"{size} replicas: {reason} (")


def test_limits_combine_and_leave_other_targets_alone(site):
    plain = add(site, "plain", 4, 4)
    critical = add(site, "checkout", 2, 2, labels={"tier": "critical"}, parameters={"usual": 2})
    pooled = add(site, "orders", 10, 10, parameters={"pool": 25})
    web = add(site, "web", 8, 8)
    office = add(site, "office", 5, 5, parameters={"business_time_zone": "Europe/Berlin"})
    assert_decided_by(critical, 6, "a critical service")
    assert_decided_by(office, 7, "business hours")
    pooled.wait_decided(10)

    put_document(site, "database", {"connections": 200})
    put_document(site, "platform", {"max_replicas": 12})
    put_document(site, "sale", {"active": True}, SHOP)
    assert_decided_by(pooled, 8, "database connections")
    assert_decided_by(web, 12, "the platform's limit")
    wait_until(lambda: "twice the usual" in str(critical.problems()), 60, critical.explain)
    wait_until(lambda: "database connections" in str(pooled.problems()), 60, pooled.explain)
    assert set(plain.writes()) <= {4}
    assert set(pooled.writes()) <= {10, 8} and set(web.writes()) <= {8, 12}


def test_freeze_holds_both_directions_until_it_ends(site):
    rising, falling = add(site, "rising", 4, 4), add(site, "falling", 6, 6)
    rising.wait_decided(4)
    falling.wait_decided(6)
    put_document(site, "freeze", {"active": True})
    rising.wanted, falling.wanted = 9, 2
    for workload in rising, falling:
        workload.wait_explained(f"; the load needs {workload.wanted}")
    assert_decided_by(falling, 6, "change freeze")
    assert set(rising.writes()) <= {4} and set(falling.writes()) <= {6}

    put_document(site, "freeze", {"active": False})
    rising.wait_decided(9)
    falling.wait_decided(2)


def test_needs_size_targets_without_a_goal(site):
    busy = add(site, "busy", 3, None, metrics=[], max=4, labels={"scaling": "hysteresis"})
    slow = add(site, "slow", 3, None, metrics=[], max=4, labels={"traffic": "interactive"})

    def report():
        site.agent.post("/v1/signals", {"target": "busy", "cpu": 2.8 / busy.size()})
        duration_ms = 400 if slow.size() == 3 else 100
        site.agent.outcomes(*[{"target": "slow", "ok": True, "duration_ms": duration_ms}] * 20)

    site.reports.append(report)
    assert_decided_by(busy, 4, "CPU is at least 60%")
    slow.wait_decided(4)


def test_circuit_rules_affect_only_their_circuits(site):
    labels = {"low": {"priority": "low"}, "high": {"traffic": "interactive"}}
    for name in labels:
        spec = json.dumps({"service": "search", "labels": labels[name]})
        site.fleet.regent_json("circuit", "put", f"eu/shop/circuit/{name}", "-", stdin=spec)
        wait_until(lambda: site.agent.peek(name).get("state"), 30, "the agent has the circuit")
    answers = {name: [] for name in labels}

    def call_slow_service():
        for name in list(labels) * 5:
            answer = site.agent.circuit(name)
            answers[name].append(answer)
            if answer["allow"]:
                outcome = {"ok": True, "duration_ms": 700, "generation": answer["generation"]}
                site.agent.outcomes({"circuit": name, **outcome})

    def is_admin_exempt():
        request = {"request": {"metadata": {"role": "admin"}}}
        answer = json.loads(site.agent.post("/v1/circuits/low/check", request)[1])
        return answer["allow"] and answer["state"] == "open"

    site.reports.append(call_slow_service)
    wait_until(lambda: "low priority yields" in str(answers["low"]), 60, "the rule rejects a call")
    wait_until(is_admin_exempt, 60, "an administrator passes the open circuit")
    wait_until(lambda: "'timeout_ms': 500" in str(answers["high"]), 60, "the timeout arrives")
    assert all(answer["allow"] for answer in answers["high"])
