"""Reviews a run as the person on call would. Every test reads only the recorded history.

RECORD is the run's folder. Unless it exists, a run of the release in ARCHIVE is recorded first.
"""
import math
import os
import pathlib
import re

import pytest
from events import EVENTS
from harness.queue_helpers import job_names, read_events
from history import History, between, is_harmed, label, short_name
from record import record
from shop import (
    CHECKOUT_WORK_S,
    CONCURRENCY,
    NODES,
    REPLICAS_MIN,
    US_HEADROOM,
    US_WEB_FLOOR,
)

# The mean times in the folder apps.
WEB_WORK_S, PAYMENT_S = 0.3, 0.05
# A visit that begins this long before an event can still meet it, in three tries of five seconds.
VISIT_S = 15
# These are from the guide "Scaling to an SLO".
UTILIZATION, TOLERANCE, STABILIZATION_S = 0.7, 1.1, 120

# The warnings and errors that the daemons may log, by event.
CIRCUIT_LINES = "circuit changed|local breaker opened"
COMPLAINTS = {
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


@pytest.fixture(name="period", params=EVENTS)
def _period(history, request):
    return history.period(request.param)


def is_healthy_throughout(history, begin, end):
    return all(
        row.status.get("health") == "healthy" for row in between(history.statuses, begin, end)
    )


def test_calls_suffer_only_while_an_event_explains_it(history, period):
    event = EVENTS[period.event]
    for region in NODES:
        begin = period.begin + (60 * event.harm_minutes if region in event.harms else 0)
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
    event, messages = EVENTS[period.event], between(history.notifications, period.begin, period.end)
    firing = {each.id: label(vars(each)) for each in messages if each.status == "firing"}
    causes = [problem for problem in firing.values() if problem not in event.effects]
    assert causes == ([event.needs_person] if event.needs_person else [])
    assert len(set(firing.values())) == len(firing)
    assert {each.id for each in messages if each.status == "resolved"} == set(firing)


def test_daemons_complain_only_about_the_event(history, period):
    expected = COMPLAINTS.get(period.event)
    lines = between(history.complaints(), period.begin, period.end)
    assert not [line for line in lines if not (expected and re.search(expected, line.text))]


def needs(history, region, begin, end):
    """Returns the replicas that the manual's formula gives each service, from the visits alone."""
    calls = between(history.calls[region], begin, end)
    is_slower = region == "eu" and any(
        period.event == "slower_release" and period.begin < begin for period in history.periods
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
    begin, (region,) = history.period(event).begin, EVENTS[event].harms
    for change in between(history.size_changes(), begin + VISIT_S, begin + 5 * 60):
        if change.key.startswith(f"{region}/shop/pool/"):
            before = history.size_at(short_name(change.key), begin + VISIT_S)
            # The random load can add one replica at any time.
            assert change.before < change.desired <= before + 1, change.reason


def test_surge_gets_its_replicas_within_seconds(history):
    """The manual promises about four seconds, and the load changes up to one second late."""
    begin = history.period("surge").begin
    assert history.size_at("eu/web", begin + 8) >= 2 * history.size_at("eu/web", begin)


def test_freeze_holds_its_region(history):
    begin = history.period("freeze").begin
    changes = between(history.size_changes(), begin + 5, begin + 10 * 60)
    assert not [change.reason for change in changes if change.key.startswith("eu/")]


def test_ceiling_overrules_the_floor_until_the_rollback_restores_the_size(history):
    begin = history.period("bad_rule").begin
    assert history.size_at("us/web", begin + 20) < US_WEB_FLOOR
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
