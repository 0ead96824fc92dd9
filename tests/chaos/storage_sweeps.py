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

import raft_log
from harness.fleet import wait_until
from storage_cluster import TIMEOUT_S, StorageCluster

ATTEMPTS = 2  # The number of page writes and commits varies, so a call may not occur again.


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
    cluster.heal()
    cluster.fleet.isolate(member, "blackhole")
    cluster.make_leader(operation.third, among=others)
    cluster.write(operation.third)
    cluster.heal()
    cluster.write(operation.third)
    trap.close()
    cluster.wait(lambda: cluster.read_all(member), "it catches up")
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


def sweep_all_faults(kind):
    """Runs the sweeps in parallel, because they mostly wait for timers. Each has a process, because
    one interpreter cannot serve the proxies of all clusters on a busy machine.
    """
    faults = error, error_and_power_loss, delay, power_loss
    context = multiprocessing.get_context("spawn")  # A fork would share the range of ports.
    with concurrent.futures.ProcessPoolExecutor(len(faults), context) as pool:
        list(pool.map(sweep_new_cluster, itertools.repeat(kind), faults))
