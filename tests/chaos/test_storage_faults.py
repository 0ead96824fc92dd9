"""Scenarios with disk faults and power losses on real members. The files test_storage_faults_*.py
inject each fault at each disk call.
"""
import concurrent.futures
import contextlib
import pathlib
import threading

import pytest
import raft_log
from disk_trap import Call
from harness.disk_faults import needs_preload, set_disk
from harness.fleet import SLOW, assert_always, release_ports, wait_until
from storage_cluster import TIMEOUT_S, StorageCluster, request
from storage_operations import (
    LOG,
    SNAPSHOT_SYNC,
    STATE,
    FollowerAppend,
    Install,
    Truncation,
    Vote,
    depose,
)
from storage_sweeps import error, inject, power_loss, sweep

pytestmark = needs_preload


@pytest.fixture(name="new_cluster")
def cluster_factory():
    with contextlib.ExitStack() as stack:
        stack.callback(release_ports)
        yield lambda size: stack.enter_context(contextlib.closing(StorageCluster(size)))


@pytest.fixture(name="cluster")
def started_cluster(new_cluster):
    return new_cluster(3).start()


@pytest.mark.main_path
def test_power_loss_after_an_operation_loses_nothing(cluster):
    for kind in FollowerAppend, Vote, Install:
        inject(cluster, kind, None, power_loss)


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

    with cluster.trap(slow, Call("sync", LOG)) as trap:
        cluster.wait(try_remove, "the member is removed")
        cluster.wait(lambda: trap.is_hit, "the follower writes the change")
        cluster.fleet.isolate(slow, "blackhole")
        # A correct follower shows no reaction while three election timeouts pass.
        assert_always(is_not_leader, 1.2 * SLOW, "a member that is cut off does not lead")
        trap.close()
        cluster.wait(was_candidate, "it starts an election")
        # The end of its write has no visible effect either, and must precede the leader's return.
        assert_always(is_not_leader, 0.5 * SLOW, "a member that is cut off does not lead")
    cluster.heal()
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
                set_disk(member, "slow 1")  # Most of the time, a commit is in progress.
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
            set_disk(member, "")
        cluster.verify(leader=cluster.members[number % len(cluster.members)])


@pytest.mark.main_path
def test_power_loss_after_init_keeps_the_data_directory(new_cluster):
    cluster = new_cluster(1)
    (member,) = cluster.members
    assert cluster.start_init(member).wait(TIMEOUT_S) == 0
    for _ in range(2):  # The first start creates the state database.
        cluster.stop(member, power_loss=True)
        cluster.verify(leader=member)


@pytest.mark.main_path
def test_first_start_survives_a_database_file_without_its_first_pages(new_cluster):
    """A real power loss can keep the name and the size of a new file, but not its content."""
    cluster = new_cluster(1)
    (member,) = cluster.members
    assert cluster.start_init(member).wait(TIMEOUT_S) == 0
    first_sync = Call("sync", "state/db.new/data.mdb")
    with cluster.trap(member, first_sync) as trap:
        cluster.start_member(member)
        cluster.wait(lambda: trap.is_hit, "it creates the database")
        cluster.stop(member)
    assert not [call for call in trap.calls if call.path == STATE]
    path = pathlib.Path(member.folder, first_sync.path)
    path.write_bytes(bytes(path.stat().st_size))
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
