"""Reviews a run as the person on call would. Every test reads only the recorded history.

RECORD is the run's folder. Unless it exists, a run of the release in ARCHIVE is recorded first.
"""
import math
import os
import pathlib
import re

import pytest
from events import BAD_CEILING, PERIODS, SALE_FLOOR
from harness.queue_helpers import job_names, read_events
from history import History, between, is_harmed, label, short_name
from record import record
from shop import (
    CHECKOUT_WORK_S,
    CONCURRENCY,
    CONNECTIONS_MAX,
    CONNECTIONS_PER_REPLICA,
    CRITICAL_FLOOR,
    NODES,
    REPLICAS_MIN,
    US_HEADROOM,
)

# The mean times in the folder apps.
WEB_WORK_S, PAYMENT_S = 0.3, 0.05
# A visit that begins this long before an event can still meet it, in three tries of five seconds.
VISIT_S = 15
# Regent counts a duration in whole ticks, so it can end up to one tick early.
TICK_S = 10
# These are from the guide "Scaling to an SLO".
UTILIZATION, TOLERANCE, STABILIZATION_S = 0.7, 1.1, 120

# The warnings and errors that the daemons may log, by period.
CIRCUIT_LINES = "circuit changed|local breaker opened"
TROUBLE = (
    "callee_in_trouble",
    "high_error_rate",
    "scale_out_ineffective",
    "target_at_max",
    "target_overloaded",
)
COMPLAINTS = {
    # After both releases, the circuit of checkout may shed load until new replicas are ready.
    "slower_release": "circuit changed.*eu/orders/circuit/checkout",
    "bad_rule": "circuit changed.*eu/orders/circuit/checkout",
    "refusing_dependency": CIRCUIT_LINES,
    # A probe that hung until the repair looks like a call that waited in a queue.
    "hanging_dependency": CIRCUIT_LINES + "|concurrency limit started",
}


@pytest.fixture(scope="module", name="history")
def _history():
    folder = pathlib.Path(os.environ["RECORD"])
    if not folder.exists():
        record(os.environ["ARCHIVE"], folder)
    history = History(folder)
    (folder / "timeline.txt").write_text(history.timeline())
    return history


@pytest.fixture(name="period", params=PERIODS)
def _period(history, request):
    return history.period(request.param)


def is_healthy_throughout(history, begin, end):
    return all(
        row.status.get("health") == "healthy" for row in between(history.statuses, begin, end)
    )


def test_calls_suffer_only_while_an_event_explains_it(history, period):
    events = PERIODS[period.name].events
    for region in NODES:
        minutes = [event.harm_minutes for event in events if region in event.harms]
        begin = period.begin + 60 * max(minutes, default=0)
        calls = between(history.calls[region], begin, period.end - VISIT_S)
        assert calls
        assert not [history.clock(call.time) for call in calls if not call.ok], region
        assert sum(map(is_harmed, calls)) <= 0.01 * len(calls), f"{region} misses its SLO"


def test_no_harm_passes_under_healthy(history):
    """A symptom counts after 30 s, so a minute of harm must show in `regent status`."""
    for region in NODES:
        for begin in range(int(history.begin), int(history.end) - 60, 20):
            thirds = [
                between(history.calls[region], begin + s, begin + s + 20) for s in (0, 20, 40)
            ]
            if all(sum(map(is_harmed, calls)) > 0.05 * len(calls) for calls in thirds):
                assert not is_healthy_throughout(history, begin, begin + 60), history.clock(begin)


def test_each_period_ends_healthy(history, period):
    assert is_healthy_throughout(history, period.end - 60, period.end)


def test_only_what_needs_a_person_is_notified_and_only_once(history, period):
    events = PERIODS[period.name].events
    messages = between(history.notifications, period.begin, period.end)
    firing = {each.id: label(vars(each)) for each in messages if each.status == "firing"}
    effects = {effect for event in events for effect in event.effects}
    causes = set(firing.values()) - effects
    assert causes == {event.needs_person for event in events if event.needs_person}
    assert len(set(firing.values())) == len(firing)
    assert {each.id for each in messages if each.status == "resolved"} == set(firing)


def test_incidents_name_the_cause_of_the_event(history, period):
    """An event that Regent cures at once has no incident. Any surge can starve the mailing."""
    for event in filter(lambda event: event.cause, PERIODS[period.name].events):
        causes = {
            problem["cause"]
            for row in between(history.statuses, period.begin, period.end)
            for problem in row.status.get("problems", [])
            if problem["type"] in TROUBLE and problem.get("region") in event.harms
            if label(problem) != "target_at_max eu/mail" or event.needs_person
        }
        assert not causes or any(event.cause in cause for cause in causes), event.function.__name__


def test_daemons_complain_only_about_the_event(history, period):
    expected = COMPLAINTS.get(period.name)
    lines = between(history.complaints(), period.begin, period.end)
    assert not [line for line in lines if not (expected and re.search(expected, line.text))]


def needs(history, region, begin, end):
    """Returns the replicas that the manual's formula gives each service, from the visits alone."""
    calls = between(history.calls[region], begin, end)
    is_slower = region == "eu" and any(
        period.name in ("slower_release", "bad_rule") and period.begin < begin
        for period in history.periods
    )
    order_s = PAYMENT_S + CHECKOUT_WORK_S * (2 if is_slower else 1)
    busy_s = {"checkout": order_s * sum(call.path == "/order" for call in calls)}
    busy_s["web"] = busy_s["checkout"] + WEB_WORK_S * len(calls)
    headroom = US_HEADROOM if region == "us" else 1
    planned_s = (end - begin) * UTILIZATION * CONCURRENCY
    return {name: headroom * seconds / planned_s for name, seconds in busy_s.items()}


def test_sizes_return_to_the_formula(history, period):
    """The stabilization keeps the peak of a random load, for which one replica is allowed."""
    end = period.end - 60  # The recorded load ends with a dip.
    for region in NODES:
        for name, need in needs(history, region, end - STABILIZATION_S, end).items():
            size = history.size_at(f"{region}/{name}", end)
            most = max(math.ceil(need * TOLERANCE) + 1, REPLICAS_MIN)
            assert math.floor(need / TOLERANCE) <= size <= most, f"{region}/{name} needs {need:.1f}"


@pytest.mark.parametrize("event", ["refusing_dependency", "hanging_dependency"])
def test_outage_of_a_dependency_neither_adds_nor_removes_capacity(history, event):
    begin, (region,) = history.period(event).begin, PERIODS[event].events[0].harms
    for change in between(history.size_changes(), begin + VISIT_S, begin + 5 * 60):
        if re.match(rf"{region}/\w+/pool/", change.key):
            before = history.size_at(short_name(change.key), begin + VISIT_S)
            # The random load can add one replica at any time.
            assert change.before < change.desired <= before + 1, change.reason


def test_surge_gets_its_replicas_within_seconds(history):
    """The manual promises about four seconds, and the load changes up to one second late."""
    begin = history.period("surge").begin
    assert history.size_at("eu/web", begin + 8) >= 2 * history.size_at("eu/web", begin)


def test_surge_reaches_the_callee_of_another_team_at_once(history):
    begin = history.period("surge").begin
    reasons = [change.reason for change in history.changes_of("eu/checkout", begin, begin + 8)]
    assert any(re.search("on their way from .*web", reason) for reason in reasons), reasons


def test_rollout_of_a_team_takes_effect_only_after_its_shadow_step(history):
    period = history.period("surge")
    assert history.size_at("us/web", period.begin + 2 * 60) < SALE_FLOOR
    assert history.size_at("us/web", period.end) == SALE_FLOOR


def test_scanner_buys_no_replica(history):
    period = history.period("slower_release")
    for name in "us/web", "us/checkout":
        before = history.size_at(name, period.begin)
        changes = history.changes_of(name, period.begin, period.end)
        assert not [change.reason for change in changes if change.desired > before]


def connections_at(history, time):
    replicas = history.size_at("eu/checkout", time) + history.size_at("eu/mail", time)
    return replicas * CONNECTIONS_PER_REPLICA


def test_two_teams_never_exceed_their_budget(history):
    for change in history.size_changes():
        assert connections_at(history, change.time + 0.001) <= CONNECTIONS_MAX, change.reason


def test_orders_take_connections_from_the_mailing(history):
    """The workers finish jobs of 15 s before they stop, and each of the two moves takes a tick."""
    doubling = history.period("hanging_dependency").begin + 3 * 60
    assert connections_at(history, doubling) == CONNECTIONS_MAX
    assert history.size_at("eu/checkout", doubling + 60) > history.size_at("eu/checkout", doubling)


def test_broken_replica_gets_no_step_at_first(history):
    """The manual withholds the step for three minutes, and the random load can add one replica."""
    begin = history.period("freeze").begin
    before = history.size_at("us/web", begin)
    for change in history.changes_of("us/web", begin, begin + 3 * 60 - TICK_S):
        assert change.desired <= before + 1, change.reason


def test_broken_replica_is_not_taken_for_a_falling_load(history):
    begin = history.period("freeze").begin
    before = history.size_at("us/web", begin)
    for change in history.changes_of("us/web", begin + VISIT_S, begin + 6 * 60):
        assert change.desired >= before, change.reason


def test_cold_deployment_does_not_feed_itself(history):
    """New replicas start cold too. One step in a call graph can triple the size."""
    period = history.period("bad_rule")
    for name in "eu/web", "eu/checkout":
        before = history.size_at(name, period.begin)
        for change in history.changes_of(name, period.begin, period.end):
            assert change.desired <= 3 * before, change.reason


def test_freeze_holds_its_region(history):
    begin = history.period("freeze").begin
    changes = between(history.size_changes(), begin + 5, begin + 10 * 60)
    assert not [change.reason for change in changes if change.key.startswith("eu/")]


def test_company_overrules_all_floors_until_the_rollback_restores_the_size(history):
    begin = history.period("bad_rule").begin
    assert history.size_at("us/web", begin + 20) == BAD_CEILING < CRITICAL_FLOOR
    assert history.size_at("us/web", begin + 4 * 60 + 20) >= history.size_at("us/web", begin)


def test_new_leader_scales_for_the_doubled_load(history):
    """Decisions resume within 30 s, by invariant 19 of ARCHITECTURE.md."""
    begin = history.period("lost_controller").begin
    assert history.size_at("us/web", begin + 30) > history.size_at("us/web", begin)


def test_upgrade_reaches_every_process(history):
    versions = history.statuses[-1].status["versions"]
    assert all("+next" in each for each in [*versions["agents"], *versions["members"].values()])
    assert versions["cluster_format"] > history.statuses[0].status["versions"]["cluster_format"]


def test_every_job_runs_once_and_waits_only_under_a_warning(history):
    """A mailing takes one worker five minutes."""
    mailings = between(history.mailings, 0, history.end - 5 * 60)
    started = job_names(history.folder, "started")
    finished = dict(read_events(history.folder, "finished"))
    assert mailings and len(set(started)) == len(started)
    for mailing in mailings:
        end = max(finished[name] for name in mailing.jobs)
        assert end - mailing.time < 5 * 60 or not is_healthy_throughout(history, mailing.time, end)
        assert history.size_at("eu/mail", mailing.time) == 0


def test_websockets_have_lasted_for_minutes(history):
    for calls in history.calls.values():
        assert any(call.path == "/chat" and call.seconds > 120 for call in calls)
