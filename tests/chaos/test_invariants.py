"""Tests that the checks of the chaos test with agents accept and reject the right histories."""
import subprocess

import invariants
import pytest
from invariants import AUTHORITY_S, CONVERGENCE_S, Read, Sample, World
from workloads import HOOK, STEADY, HookRun, Workload

pytestmark = pytest.mark.main_path

AGENTS = "n1", "n2", "n3"
HEALTHY = World(True, frozenset({1, 2, 3}), frozenset({1, 2, 3, *AGENTS}))
CHANGE = 1000  # The time at which each history changes.
TIMES = range(CHANGE - 5, CHANGE + int(CONVERGENCE_S) + 20)


def hook_run(begin, agent="n1", desired=5, **fields):
    return HookRun("web", agent, begin, 9, desired, **fields)


def reads(**after):
    """Returns a read per second. Before CHANGE, n1 is to scale to 5."""
    before = Read(0, 0, {"web": 5}, {"web": {"n1"}}, {}, {})
    return [before._replace(begin=t, end=t + 0.1, **(after if t >= CHANGE else {})) for t in TIMES]


def cut(*links):
    return HEALTHY._replace(cut=frozenset(links))


def test_hook_log_has_the_runs_and_the_size(tmp_path):
    def hook(action):
        return subprocess.check_output(
            [HOOK, action, "n2", tmp_path],
            text=True,
            input='{"desired":7,"timeline":2,"target":"eu/shop/deployment/web","token":3}\n',
        )

    workload = Workload(tmp_path, "web")
    hook("scale")
    assert hook("observe") == '{"replicas": 7}\n'
    workload.scale_by_hand(12)
    size, [run] = workload.read()
    assert (size, run.agent, run.previous, run.desired, run.token) == (12, "n2", 4, 7, (2, 3))
    assert run.begin < run.end


@pytest.mark.parametrize(
    "second, n_violations",
    [
        (hook_run(3, "n2", token=(1, 6)), 0),
        (hook_run(3, "n2", token=(2, 1)), 0),
        (hook_run(1.5, "n2", token=(1, 6)), 1),
        (hook_run(3, "n2", token=(1, 4)), 1),
    ],
)
def test_hooks_must_not_overlap_or_use_an_older_token(second, n_violations):
    first = hook_run(1, token=(1, 5), end=2)
    assert len(list(invariants.check_order([first, second]))) == n_violations


def test_former_actuator_may_scale_only_until_its_lease_ends():
    history = reads(actuators={"web": {"n2"}})
    assert not list(invariants.check_committed(hook_run(CHANGE + 5), history))
    late = hook_run(CHANGE + AUTHORITY_S + 2)
    assert list(invariants.check_committed(late, history))
    # During a gap between two reads, the agent may have held the lease again.
    sparse = [read for read in history if not late.begin - 6 < read.begin < late.begin]
    assert not list(invariants.check_committed(late, sparse))


def test_count_must_have_been_committed_recently():
    history = reads(desired={"web": 6})
    assert not list(invariants.check_committed(hook_run(CHANGE + 5), history))
    assert list(invariants.check_committed(hook_run(CHANGE + CONVERGENCE_S + 2), history))
    unseen = hook_run(CHANGE + 5, desired=8)
    assert list(invariants.check_committed(unseen, history))
    assert not list(invariants.check_committed(unseen, reads(decided={"web": {8}})))
    assert not list(invariants.check_committed(unseen, reads(complete=False)))


def test_count_outside_the_bounds_is_rejected_even_if_a_member_reports_it():
    assert list(
        invariants.check_committed(hook_run(CHANGE + 5, desired=1), reads(desired={"web": 1}))
    )


@pytest.mark.parametrize(
    "world, isolated",
    [
        (cut(("n1", 1), ("n1", 2), ("n1", 3)), True),
        (cut(("n1", 1), ("n1", 2)), False),
        (HEALTHY._replace(live=frozenset({1, *AGENTS})), True),
        (HEALTHY._replace(live=frozenset({1, 2, *AGENTS})), False),
        (HEALTHY._replace(revoked=frozenset({"n1"})), True),
    ],
)
def test_isolated_agent_must_not_change_a_size(world, isolated):
    samples = [Sample(t, t, world if t >= CHANGE else HEALTHY) for t in TIMES]
    assert not list(invariants.check_authority(hook_run(CHANGE + 5), samples))
    late = hook_run(CHANGE + AUTHORITY_S + 2)
    assert bool(list(invariants.check_authority(late, samples))) == isolated


@pytest.mark.parametrize(
    "world, expected",
    [
        (cut(*((agent, 1) for agent in AGENTS)), True),
        (cut(*((agent, member) for agent in AGENTS for member in (1, 2))), False),
        (cut((1, 2), (1, 3)), True),
        (cut((1, 2), (1, 3), (3, 2)), False),
        (HEALTHY._replace(impaired=frozenset({1, 2})), False),
        (HEALTHY._replace(live=frozenset({1, 2, 3, "n1"})), False),
    ],
)
def test_decisions_are_due_if_a_connected_majority_hears_most_agents(world, expected):
    assert world.can_decide(AGENTS) == expected


def test_sizes_and_answers_are_compared_with_the_committed_state():
    read = reads(circuits={"pay": {"mode": "forced_open", "state": "open"}})[-1]
    answers = {"n1": {"pay": {"allow": False}}, "n2": {"pay": {"allow": True}}, "n3": {}}
    assert set(invariants.differences(read, {"web": 5}, answers)) == {("n2", "pay"), ("n3", "pay")}
    assert set(invariants.differences(read, {"web": 6}, {})) == {"web"}


@pytest.mark.parametrize(
    "desired, decided, n_violations", [(20, {20}, 0), (17, (), 1), (20, {42}, 1)]
)
def test_settled_target_keeps_its_size(desired, decided, n_violations):
    read = Read(0, 0, {STEADY: desired}, {}, {STEADY: decided}, {})
    assert len(list(invariants.check_steady(20, read))) == n_violations
