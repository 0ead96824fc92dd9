"""Tests how a target shares its workload with people, deployment tools and the platform's bounds."""
import json
import os
import re

import pytest
from harness.fleet import OK, REFUSED, http_get, wait_until, write
from harness.scripted_site import started_site


@pytest.fixture(scope="module")
def running_site(tmp_path_factory):
    with started_site(tmp_path_factory.mktemp("platform")) as site:
        yield site


@pytest.fixture
def site(running_site):
    yield running_site
    while running_site.workloads:
        running_site.fleet.regent("target", "delete", running_site.workloads.pop().key)


def test_replicas_that_a_person_adds_above_max_stay_while_the_policy_wants_them(site):
    web = site.add("incident")
    web.start(8, wanted=20)
    web.wait_explained("recommends 20")
    web.resize(16)
    web.wait_problem("target_at_max", "has 16 replicas, above its max of 8")
    night = {"schedule": [{"from": "2099-01-01", "to": "2099-01-01", "max": 2}]}
    assert "16 -> 2 replicas" in web.put(settings=night, expect=REFUSED).err
    web.put(labels={"edit": "unrelated"})
    web.put(max=10)
    site.fleet.wait_ticks("scale", 3)
    assert web.writes() == []

    # Regent removes what the policy no longer wants, and does not add it again.
    web.wanted = 12
    web.wait_decided(12)
    web.wanted = 20
    web.wait_explained("above the maximum of 10, no replica is added")
    assert web.writes() == sorted(web.writes(), reverse=True) and web.size() == 12

    web.put(max=9)
    web.wait_decided(9)


def test_replicas_above_max_stay_without_a_requested_count(site):
    web = site.add("hooked")
    web.actuator, web.wanted = {"agent": "n1"}, 20
    site.agent.observe(8)
    web.put(settings={"progress_deadline": "2s"})
    web.wait_explained("scaling to 8 replicas: ok")
    site.fleet.wait_ticks("scale", 2)
    runs = len(site.agent.hook_calls())
    site.agent.observe(16)
    web.wait_explained("scaling to 16 replicas: ok")
    # A run for 16 would make the surge of a rolling update the size, again and again.
    assert len(site.agent.hook_calls()) == runs
    site.agent.observe(8)
    web.wait_explained("scaling to 8 replicas: ok")
    assert {call["desired"] for call in site.agent.hook_calls()[runs:]} <= {8}


def test_increase_during_a_scale_out_stays_without_a_requested_count(site):
    web = site.add("stepping")
    web.actuator, web.wanted = {"agent": "n1"}, 20
    site.agent.observe(6)
    web.put()
    web.wait_explained("scaling to 8 replicas: ok")
    site.agent.observe(16)
    web.wait_explained("scaling to 16 replicas: ok")


@pytest.mark.parametrize("size", [8, 2])
def test_replicas_above_max_are_not_restored(site, size):
    web = site.add(f"mistake-{size}")
    web.start(8, wanted=20, settings={"scale_down": {"stabilization": "5m"}})
    web.resize(80)
    web.wait_explained("scaling to 80 replicas: ok")
    web.resize(size)
    web.wait_decided(8)
    assert set(web.writes()) <= {8}


def push_budget(site, namespace, fields):
    folder = f"{site.folder}/{namespace}"
    write(folder, "db.rego", f'package rules.db\n\nbudget["db"] := {{{fields}}}\n')
    site.fleet.regent_json("bundle", "push", folder, "--region", "eu", "--namespace", namespace)


def test_replicas_above_max_take_nothing_from_their_budget(site):
    web, jobs = site.add("priority-web"), site.add("priority-jobs")
    push_budget(site, "priority", '"max": 20, "priority": count(input.labels)')
    web.start(8, wanted=20, labels={"urgent": "yes"})
    jobs.start(8, wanted=8)
    web.resize(18)
    web.wait_decided(12)
    assert jobs.writes() == []


def test_lowered_max_spares_replicas_that_are_added_later_or_by_an_override(site):
    web, scope = site.add("later"), ("--region", "eu", "--namespace", "later")
    web.start(8, wanted=30)
    site.fleet.regent_json("target", "override", *scope)
    web.put(max=7)
    web.resize(30)
    site.fleet.regent_json("target", "release", *scope)
    web.wait_decided(30)
    site.fleet.regent_json("target", "override", web.key, "--replicas", "30")
    web.put(max=4)
    site.fleet.wait_ticks("scale", 2)
    site.fleet.regent_json("target", "release", web.key)
    web.wait_problem("target_at_max", "has 30 replicas, above its max of 4")
    assert web.writes() == []


def test_lowered_max_does_not_interrupt_a_scheduled_period(site):
    web = site.add("sale")
    sale = {"schedule": [{"from": "2000-01-01", "to": "2099-01-01", "max": 40}]}
    web.start(12, wanted=12, settings=sale)
    web.put(max=7, settings=sale)
    assert web.show()["desired"] == 12


def test_max_that_is_lowered_during_an_emergency_stop_applies_afterward(site):
    web = site.add("lowered")
    web.start(8, wanted=8)
    scope = "--region", "eu", "--namespace", "lowered"
    site.fleet.regent_json("target", "override", *scope)
    web.put(max=6)
    site.fleet.wait_ticks("scale", 2)
    assert web.size() == 8
    site.fleet.regent_json("target", "release", *scope)
    web.wait_decided(6)

    web.resize(8)  # The edit does not limit a later change.
    web.wait_decided(8)


def test_override_exceeds_max_and_its_replicas_outlast_it(site):
    web = site.add("override")
    web.start(8, wanted=16)
    result = site.fleet.regent("target", "override", web.key, "--replicas", "16")
    assert result.code == OK and "exceeds the target's max" in result.out + result.err, result
    web.wait_decided(16)
    site.fleet.regent_json("target", "override", web.key)
    site.fleet.regent_json("target", "release", web.key)
    web.wait_problem("target_at_max", "has 16 replicas, above its max of 8")
    assert web.writes() == [16]


def test_override_above_max_needs_an_approval_to_take_from_its_budget(site):
    web, jobs = site.add("budget-web"), site.add("budget-jobs")
    push_budget(site, "budget", '"max": 20')
    for each in web, jobs:
        each.start(8, wanted=8)
    site.fleet.regent_json("target", "override", web.key, "--replicas", "12")
    override = "target", "override", web.key, "--replicas", "14"
    result = site.fleet.regent(*override)
    assert result.code == REFUSED and f"{jobs.key} from 8 to 6" in result.err, result
    assert web.show()["desired"] == 12
    site.fleet.regent_json(*override, "--approve", "incident")
    web.wait_decided(14)
    jobs.wait_decided(6)


@pytest.mark.parametrize("remedy", ["raise", "approve", "resize"])
def test_new_target_with_a_max_far_below_its_size_is_held(site, remedy):
    web = site.add(f"held-{remedy}")
    web.resize(40)
    web.wanted = 40
    web.put(max=4, settings={"progress_deadline": "1s"})
    web.wait_problem("change_held", "max of 4 is far below its size")
    site.fleet.wait_ticks("scale", 3)
    assert "target_stuck" not in web.problems()
    assert "40 -> 4 replicas" in web.put(max=4, expect=REFUSED).err
    assert "is held" in web.explain() and web.writes() == []
    if remedy == "raise":
        web.put(max=50)
    elif remedy == "approve":
        web.put("--approve", "it is right", max=4)
    else:
        web.resize(4)
    web.wait_decided(40 if remedy == "raise" else 4)
    wait_until(lambda: "change_held" not in web.problems(), 60, lambda: str(web.problems()))


def test_corrections_are_logged_and_repeated_ones_are_a_conflict(site):
    web = site.add("gitops")
    web.start(8, wanted=8, settings={"progress_deadline": "2s"})
    web.wait_explained("scaling to 8 replicas: ok")

    def logged():
        decisions = site.fleet.regent("decisions", "--target", web.key).out
        return len(re.findall(r"2 -> 8 .*corrected drift", decisions))

    for resets in 1, 2, 3:
        assert "workload_problem" not in web.problems()
        web.resize(2)
        wait_until(lambda: logged() == resets, 60, web.explain)
    problem = web.wait_problem("workload_problem", "Conflict")
    assert "remove it from the manifest" in problem["cause"] and web.writes() == [8] * 3


def test_resets_are_a_conflict_if_new_decisions_undo_them(site):
    web = site.add("moving")
    web.start(4, wanted=4)
    for count in 5, 6, 7:
        web.wait_explained(f"scaling to {count - 1} replicas: ok")
        web.resize(2)
        wait_until(lambda: web.show()["status"]["requested"] == 2, 60, web.explain)
        web.put(min=count)
        web.wait_decided(count)
    web.wait_problem("workload_problem", "Conflict")


def test_target_stays_within_the_bounds_of_its_platform(site):
    web = site.add("bounded")
    web.resize(4, min=3, max=6)
    web.wanted = 8
    web.put()
    web.wait_problem("target_at_max", "at its platform's maximum of 6")
    site.fleet.regent_json("target", "override", web.key, "--replicas", "7")
    web.wait_explained("the platform does not allow 7")
    site.fleet.regent_json("target", "release", web.key)
    web.wait_decided(6)
    assert web.writes() == [6]

    web.resize(6, min=10, max=12)  # In a conflict, the platform's bounds win.
    web.wait_decided(10)
    web.wait_problem("target_at_max", "platform's own bounds take precedence")


def test_group_that_is_switched_off_for_the_night_is_no_problem(site):
    web = site.add("night")
    web.start(4, wanted=4, settings={"progress_deadline": "1s"})
    web.resize(0, min=0, max=0)
    web.wanted = None
    web.wait_decided(0)
    web.wait_explained("Missing:")
    wait_until(
        lambda: list(web.problems()) == ["target_switched_off"], 60, lambda: str(web.problems())
    )
    metrics = http_get(site.fleet.any().http, "/metrics")[1]
    assert f'regent_target_stuck{{target="{web.key}"}} 0' in metrics
    assert f'regent_target_missing_metrics{{target="{web.key}"}}' not in metrics
    assert web.writes() == []
    web.resize(0, min=0, max=10)
    wait_until(lambda: web.size() >= 2, 60, web.explain)


def test_busy_platform_does_not_make_a_target_stuck(site):
    web = site.add("busy")
    web.start(4, wanted=4, settings={"progress_deadline": "3s"})
    script = write(site.folder, ".new", json.dumps({"scale": {"busy": "a deployment runs"}}))
    os.replace(script, f"{site.folder}/script")
    site.fleet.regent_json("target", "override", web.key, "--replicas", "6")
    wait_until(lambda: len(web.writes()) >= 4, 60, "the agent has retried for seven seconds")
    metrics = http_get(site.fleet.any().http, "/metrics")[1]
    os.remove(f"{site.folder}/script")
    assert f'regent_target_stuck{{target="{web.key}"}} 0' in metrics
