"""Fails, delays, and cuts the power at each disk call of real members, one call at a time.

A sweep first records the calls of an operation (storage_operations.py). It then repeats the
operation once for each call and injects the fault there. The member restarts and leads, and all
members must have every acknowledged write, without a resynchronization. pytest -rP lists the calls.
"""
import concurrent.futures
import contextlib
import itertools
import multiprocessing
import re
import threading

import pytest
import raft_log
from disk_trap import Call
from harness.fleet import SLOW, assert_always, is_sanitized, release_ports, wait_until
from storage_cluster import TIMEOUT_S, StorageCluster, request
from storage_operations import (
    LOG,
    SNAPSHOT_SYNC,
    FollowerAppend,
    Install,
    LeaderAppend,
    Snapshot,
    Truncation,
    Vote,
    depose,
)

pytestmark = pytest.mark.skipif(is_sanitized(), reason="a sanitizer does not allow LD_PRELOAD")

OPERATIONS = FollowerAppend, LeaderAppend, Truncation, Vote, Snapshot, Install
ATTEMPTS = 2  # The number of page writes and commits varies, so a call may not occur again.


@pytest.fixture(name="new_cluster")
def cluster_factory():
    with contextlib.ExitStack() as stack:
        stack.callback(release_ports)
        yield lambda size: stack.enter_context(contextlib.closing(StorageCluster(size)))


@pytest.fixture(name="cluster")
def started_cluster(new_cluster):
    return new_cluster(3).start()


# -- Faults at one call. Each ends with the member stopped. -------------------


def no_fault(cluster, operation, _trap):
    operation.record_promises()
    operation.member.wait_log_written()
    cluster.stop(operation.member)


def power_loss(cluster, operation, _trap):
    operation.record_promises()
    cluster.stop(operation.member, power_loss=True)


def is_fatal(call):
    """Returns True if an error must end the process: invariant 3 of log_store.h. The member can do
    without spare space.
    """
    return call.path.startswith("raft") and call.kind != "allocate"


def error(cluster, operation, trap, then_power_loss=False):
    member = operation.member
    trap.release(fail=True)
    trap.close()
    if is_fatal(trap.target):
        wait_until(lambda: not member.is_running(), TIMEOUT_S, f"{member.name} exits")
    operation.record_promises()
    cluster.heal()
    with cluster.may_exit(member):
        cluster.wait(lambda: not member.is_running() or cluster.try_write(member), "it continues")
    cluster.stop(member, then_power_loss)


def error_and_power_loss(cluster, operation, trap):
    error(cluster, operation, trap, then_power_loss=True)


def delay(cluster, operation, trap):
    """Holds the call while the other members elect a new leader and commit writes."""
    member, others = operation.member, cluster.others(operation.member)
    operation.record_promises()
    with cluster.may_exit(member):  # Its watchdog ends a long stall.
        cluster.heal()
        cluster.fleet.isolate(member, "blackhole")
        cluster.make_leader(operation.third, among=others)
        cluster.write(operation.third)
        cluster.heal()
        cluster.write(operation.third)
        trap.close()
        cluster.wait(lambda: not member.is_running() or cluster.read_all(member), "it catches up")
    cluster.stop(member)


# -- Sweeps -------------------------------------------------------------------


def execute(cluster, kind, target, fault):
    """Runs an operation with a fault at the call `target`, or with None after its last call, and
    verifies the cluster. Returns the calls, or None if the operation or the call did not occur.
    """
    operation = kind(cluster)
    member, has_ended = operation.member, threading.Event()

    def drive():
        wait_until(
            lambda: has_ended.is_set() or trap.is_hit or operation.advance(trap.calls),
            TIMEOUT_S,
            lambda: f"{kind.__name__} ends after the calls {list(map(str, trap.calls))}",
        )

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with cluster.trap(member, target, kind.first) as trap:
            operation.begin()
            driver = pool.submit(drive)
            try:
                cluster.wait(lambda: trap.is_hit or driver.done(), "the operation ends")
            finally:
                has_ended.set()
            is_hit, calls = trap.is_hit, list(trap.calls)
            (fault if is_hit or target is None else no_fault)(cluster, operation, trap)
        operation.check(raft_log.read(member.folder))
        has_occurred = kind.message in cluster.recent_log(member) and not operation.is_abandoned
        cluster.heal()
        cluster.start_member(member)
        driver.result()
    cluster.verify(leader=member)
    return calls if is_hit or (target is None and has_occurred) else None


def record_calls(cluster, kind):
    """Returns the calls of an operation without a fault."""

    def record():
        calls = execute(cluster, kind, None, no_fault)
        return calls if calls and set(kind.required) <= set(calls) else None

    calls = wait_until(record, TIMEOUT_S, f"{kind.__name__} occurs with its required calls")
    return [call for call in calls if re.match(kind.paths, call.path)]


def inject(cluster, kind, call, fault):
    """Injects the fault at `call`. Returns False if that call does not occur again."""
    for attempt in itertools.count(1):
        print(f"{kind.__name__}: {fault.__name__} at {call or 'the end'}, attempt {attempt}")
        if execute(cluster, kind, call, fault) is not None:
            return True
        is_required = call is None or call in kind.required
        if attempt >= ATTEMPTS and not is_required:
            return False
        assert attempt < 10 * ATTEMPTS, f"{call} does not occur"


def sweep(cluster, kind, calls, fault):
    n_injected = sum(inject(cluster, kind, call, fault) for call in calls)
    # A log that differs from its copy in memory shows only after one more restart.
    cluster.stop(cluster.members[0])
    cluster.verify(leader=cluster.members[0])
    print(f"{kind.__name__}: injected {fault.__name__} at {n_injected} of {len(calls)} calls")


def sweep_new_cluster(kind, fault):
    with contextlib.closing(StorageCluster(3)) as cluster:
        cluster.start()
        # A call that occurs only once belongs to other work, such as an audit entry.
        first, second = record_calls(cluster, kind), record_calls(cluster, kind)
        calls = [call for call in first if call in second]
        if fault is error_and_power_loss:
            calls = [call for call in calls if "sync" in call.kind]
        sweep(cluster, kind, [*calls, None] if fault is power_loss else calls, fault)


@pytest.mark.parametrize("kind", OPERATIONS)
def test_fault_at_each_call_loses_nothing(kind):
    """The sweeps run in parallel, because they mostly wait for timers. Each has a process, because
    one interpreter cannot serve the proxies of all clusters on a busy machine.
    """
    faults = error, error_and_power_loss, delay, power_loss
    context = multiprocessing.get_context("spawn")  # A fork would share the range of ports.
    with concurrent.futures.ProcessPoolExecutor(len(faults), context) as pool:
        list(pool.map(sweep_new_cluster, itertools.repeat(kind), faults))


@pytest.mark.main_path
def test_power_loss_after_an_operation_loses_nothing(cluster):
    for kind in FollowerAppend, Vote, Install:
        inject(cluster, kind, None, power_loss)


# -- Scenarios ----------------------------------------------------------------


@pytest.mark.main_path
def test_failed_sync_during_a_truncation_loses_nothing(cluster):
    sweep(cluster, Truncation, [Call("sync", LOG, 2)], error)


@pytest.mark.main_path
def test_leader_deposed_during_a_slow_snapshot_truncates_its_log(cluster):
    member = cluster.members[0]

    def truncates_during_a_snapshot():
        cluster.make_leader(member)
        with cluster.trap(member, SNAPSHOT_SYNC) as trap:
            cluster.wait(lambda: cluster.fill_log(member, lambda: trap.is_hit), "a snapshot begins")
            n_before = cluster.recent_log(member).count(raft_log.TRUNCATED)
            depose(cluster, member)
            cluster.heal()
            cluster.write(member)
            cluster.wait_converged()
            member.wait_log_written()
            return cluster.recent_log(member).count(raft_log.TRUNCATED) > n_before

    cluster.wait(truncates_during_a_snapshot, "the log is truncated during a snapshot")
    cluster.write(member)
    cluster.wait(lambda: raft_log.snapshots(member.folder), "the snapshot is stored")
    cluster.stop(member)
    cluster.verify(leader=member)


@pytest.mark.main_path
def test_follower_with_a_slow_disk_adopts_a_membership_change(new_cluster):
    cluster = new_cluster(4).start()
    leader, slow, _, removed = cluster.members
    cluster.make_leader(leader)
    cluster.wait_converged()
    cluster.members.remove(removed)  # It exits.

    def try_remove():
        return request(leader, "cluster remove", member=removed.id).get("code") == "OK"

    def is_not_leader():
        return not cluster.roles(slow)[-1].is_leader

    def was_candidate():
        return "role=candidate" in cluster.recent_log(slow)

    with cluster.may_exit(slow), cluster.trap(slow, Call("sync", LOG)) as trap:
        cluster.wait(try_remove, "the member is removed")
        cluster.wait(lambda: trap.is_hit, "the follower writes the change")
        cluster.fleet.isolate(slow, "blackhole")
        # A correct follower shows no reaction while three election timeouts pass.
        assert_always(is_not_leader, 1.2 * SLOW, "a member that is cut off does not lead")
        trap.close()
        cluster.wait(lambda: not slow.is_running() or was_candidate(), "it starts an election")
        # The end of its write has no visible effect either, and must precede the leader's return.
        assert_always(is_not_leader, 0.5 * SLOW, "a member that is cut off does not lead")
    cluster.heal()
    if not slow.is_running():
        cluster.stop(slow)
    cluster.verify(leader=slow)
    result = cluster.wait(lambda: request(slow, "cluster status").get("result"), "a status")
    assert removed.id not in [member["id"] for member in result["members"]]


@pytest.mark.parametrize("n_rounds", [pytest.param(2, marks=pytest.mark.main_path), 12])
def test_power_loss_of_all_members_under_load_loses_nothing(cluster, n_rounds):
    def write_until_stopped(member):
        while not has_stopped.is_set():
            if not cluster.try_write(member):
                has_stopped.wait(0.05)

    for number in range(n_rounds):
        has_stopped, goal = threading.Event(), len(cluster.acknowledged) + 20 + 5 * number
        with concurrent.futures.ThreadPoolExecutor(len(cluster.members)) as pool:
            for member in cluster.members:
                cluster.set_disk(member, "slow 1")  # Most of the time, a commit is in progress.
                pool.submit(write_until_stopped, member)
            try:
                cluster.wait(lambda: len(cluster.acknowledged) >= goal, "writes are acknowledged")
                for member in cluster.members:
                    member.process.kill()
            finally:
                has_stopped.set()
        for member in cluster.members:
            member.kill()
            cluster.stop(member, power_loss=True)
            cluster.set_disk(member, "")
        cluster.verify(leader=cluster.members[number % len(cluster.members)])


@pytest.mark.main_path
def test_power_loss_after_init_keeps_the_data_directory(new_cluster):
    cluster = new_cluster(1)
    (member,) = cluster.members
    assert cluster.start_init(member).wait(TIMEOUT_S) == 0
    for _ in range(2):  # The first start creates the state database.
        cluster.stop(member, power_loss=True)
        cluster.verify(leader=member)


def test_power_loss_at_each_call_of_init_and_the_first_start_is_harmless(new_cluster):
    def execute_until(target):
        cluster = new_cluster(1)
        (member,) = cluster.members
        with cluster.trap(member, target) as trap:
            with cluster.start_init(member) as init:
                wait_until(lambda: trap.is_hit or init.poll() is not None, TIMEOUT_S, "init ends")
                init.kill()
            if not trap.is_hit:
                assert init.returncode == 0
                cluster.start_member(member)
                cluster.wait(lambda: trap.is_hit or cluster.roles(member)[-1].is_leader, "it leads")
            cluster.stop(member, power_loss=True)
        if init.returncode != 0:  # It refuses a directory that it has already completed.
            cluster.start_init(member).wait(TIMEOUT_S)
        cluster.verify(leader=member)
        cluster.close()
        return trap.calls

    calls = execute_until(None)
    n_injected = sum(call in execute_until(call) for call in calls)
    print(f"init and first start: injected power_loss at {n_injected} of {len(calls)} calls")
