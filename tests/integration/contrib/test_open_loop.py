"""Tests the load generator and the HPA's formula that the live benchmarks share."""

import asyncio
import itertools
import random
import statistics

import pytest
from harness import hpa_formula, open_loop

pytestmark = pytest.mark.main_path


@pytest.fixture(name="play")
def _play(monkeypatch):
    """Returns a function that gives each call's planned and real time, on a simulated clock."""
    now = 0

    def clock():
        return now

    async def sleep(seconds):
        nonlocal now
        now += max(seconds, 1e-9)

    async def collect(rate_at, end, seed=1, stall_at=None):
        nonlocal now
        now, calls = 0, []
        async for at in open_loop.arrivals(random.Random(seed), rate_at, 0, end, clock):
            calls.append((at, now))
            now += 10 if len(calls) == stall_at else 0
        return calls

    monkeypatch.setattr(asyncio, "sleep", sleep)
    return lambda *args, **keywords: asyncio.run(collect(*args, **keywords))


@pytest.mark.parametrize("rate", [0.5, 50])
def test_gaps_are_exponential_and_calls_are_on_time(play, rate):
    calls = play(lambda _: rate, 10_000 / rate)
    gaps = [later[0] - earlier[0] for earlier, later in itertools.pairwise(calls)]
    assert statistics.fmean(gaps) == pytest.approx(1 / rate, rel=0.04)
    assert statistics.stdev(gaps) == pytest.approx(1 / rate, rel=0.06)
    assert all(0 <= sent - at < 1e-6 for at, sent in calls)


@pytest.mark.parametrize("rate_before", [0, 0.001])
def test_step_applies_at_once_after_a_quiet_time(play, rate_before):
    times = [at for at, _ in play(lambda at: 1000 if 10 <= at < 12 else rate_before, 20)]
    assert 10 <= times[0] < 10.01 and 11.99 < times[-1] < 12
    assert len(times) == pytest.approx(2000, rel=0.1)


def test_delayed_client_sends_the_same_calls(play):
    on_time, delayed = play(lambda _: 20, 30), play(lambda _: 20, 30, stall_at=100)
    assert [at for at, _ in delayed] == [at for at, _ in on_time]
    assert max(sent - at for at, sent in delayed) > 9
    assert play(lambda _: 20, 30, seed=2) != on_time


def test_hpa_limits_a_scale_out_and_delays_a_scale_in():
    behavior, sizes = hpa_formula.Behavior(minimum=2, maximum=20), [3]
    for now_s, needed in (0, 3.2), (15, 30), (30, 30), (45, 30), (344, 1), (345, 1):
        sizes.append(behavior.decide(now_s, sizes[-1], hpa_formula.propose(sizes[-1], needed)))
    assert sizes[1:] == [3, 7, 14, 20, 20, 2]


@pytest.mark.parametrize("values, proposal", [([3, 3], 6), ([2, 2], 4), ([0, 0], 2), ([], 4)])
def test_hpa_takes_pods_without_a_value_as_evidence_against_a_change(values, proposal):
    assert hpa_formula.propose_from_pods(4, values, goal=1) == proposal
