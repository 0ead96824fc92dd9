"""Controllers whose disks are slow or stalled: elections, handovers, long jobs, and their status.

No controller may exit in these tests. bench_slow_disks.py measures how long the recoveries take.
"""
import base64
import concurrent.futures
import json
import os
import re
import shutil

import pytest
from harness.disk_faults import attach, needs_preload, set_disk
from harness.fleet import OK, SLOW, Fleet, http_get, release_ports, run_regent, wait_until
from storage_cluster import TIMEOUT_S, request

pytestmark = needs_preload

BACKUP_DOCUMENTS = 8  # They have half a megabyte each.
SLOW_RESTORE = "rate 400"  # In kB/s, so the backup takes 10 s. `status` reports a job after 5 s.


@pytest.fixture(name="start_cluster")
def cluster_factory():
    fleets = []

    def start(size, *flags, **options):
        fleet = Fleet(size, *flags, **options)
        fleets.append(fleet)
        for member in fleet.controllers.values():
            attach(member)
        write(fleet.start().leader())
        return fleet

    yield start
    members = [member for fleet in fleets for member in fleet.controllers.values()]
    exited = [member.name for member in members if member.process and not member.is_running()]
    for fleet in fleets:
        print(fleet.logs())  # pytest shows this only if the test fails.
        fleet.close()
    release_ports()
    assert not exited


def set_all_disks(fleet, mode):
    for member in fleet.controllers.values():
        set_disk(member, mode)


def try_write(member, seconds=3):
    """Changes a document. Unlike a target without metrics, it leaves the cluster healthy."""
    value = json.dumps(os.urandom(8).hex())
    arguments = "data", "put", "counter", "-", "--region", "eu", "--create-region"
    return member.regent(*arguments, stdin=value, timeout=f"{seconds * SLOW:.0f}s").code == OK


def write(member, seconds=3):
    wait_until(lambda: try_write(member, seconds), TIMEOUT_S, f"{member.name} accepts a write")


def count_transfers(member):
    member.wait_log_written()
    return member.log_text().count("transferring leadership to a member that is ahead")


def wait_for_problem(witness, member, pattern):
    """Returns the problem of `member` whose summary and cause match, once `witness` reports it."""

    def find():
        for problem in witness.status().get("problems", []):
            text = f"{problem['summary']}. {problem['cause']}"
            if problem.get("member") == member.id and re.search(pattern, text):
                return problem
        return None

    return wait_until(find, TIMEOUT_S, lambda: f"{pattern} is in {witness.status()}")


def wait_until_healthy(fleet):
    fleet.wait_converged(TIMEOUT_S)
    wait_until(lambda: fleet.regent("status").code == OK, TIMEOUT_S, fleet.any().status)


# -- Elections ----------------------------------------------------------------


@pytest.mark.parametrize("sync_ms", [pytest.param(500, marks=pytest.mark.main_path), 2000])
def test_slow_disks_elect_a_leader_after_a_failure(start_cluster, sync_ms):
    fleet = start_cluster(3)
    set_all_disks(fleet, f"sync {sync_ms}")
    fleet.leader().kill()
    write(fleet.any(), seconds=30)


def test_slow_disks_elect_a_leader_after_a_cold_start(start_cluster):
    fleet = start_cluster(3)
    for member in fleet.controllers.values():
        member.kill()
    set_all_disks(fleet, "sync 2000")
    for member in fleet.controllers.values():
        member.start(wait=False)
    write(fleet.any(), seconds=30)


def test_candidate_waits_for_a_voter_with_a_slower_disk(start_cluster):
    fleet = start_cluster(3)
    leader, (fast, slow) = fleet.leader(), fleet.followers()
    set_disk(slow, "sync 2000")
    leader.kill()
    write(fast, seconds=30)


# -- A stalled disk -----------------------------------------------------------


@pytest.mark.parametrize(
    "mode, symptom",
    [
        pytest.param("hang", "Raft log has been waiting", marks=pytest.mark.main_path),
        ("hang /state/", "slow to apply"),
    ],
)
def test_leader_with_a_stalled_disk_hands_over_and_returns(start_cluster, mode, symptom):
    fleet = start_cluster(3, validity="1d")
    fleet.regent_json("auth", "role", "grant", "ann", "operator")
    old, (other, _) = fleet.leader(), fleet.followers()
    set_disk(old, mode)

    # The write is under way when the leader hands over. Its client gets a response nevertheless.
    other.regent_json("circuit", "put", "eu/shop/circuit/pay", "-", stdin="service: pay")
    assert fleet.leader() is not old and count_transfers(old) >= 1
    write(old)

    assert wait_for_problem(other, old, symptom)["type"] == "member_behind"
    wait_until(lambda: http_get(old.http, "/health")[0] == 503, TIMEOUT_S, "it is not ready")
    assert http_get(old.http, "/health?live")[0] == 200
    servers = [f"--server=127.0.0.1:{member.admin_port}" for member in (old, other)]
    result = run_regent("circuit", "list", *servers, "--pki-dir", fleet.issue("operator/ann"))
    assert result.code == OK and "pay" in result.out, result

    set_disk(old, "")
    wait_until_healthy(fleet)


def test_leader_with_a_stuck_state_hands_over_while_a_member_is_down(start_cluster):
    fleet = start_cluster(3)
    old, (other, down) = fleet.leader(), fleet.followers()
    down.kill()
    set_disk(old, "hang /state/")
    write(other)
    assert fleet.leader() is other


def test_leader_stays_while_all_disks_are_stalled(start_cluster):
    fleet = start_cluster(3)
    leader = fleet.leader()
    set_all_disks(fleet, "hang")
    assert not try_write(leader)
    problem = wait_for_problem(leader, leader, r"waiting for (1[5-9]|[2-9]\d) s")
    assert problem["type"] == "decisions_stalled"
    assert count_transfers(leader) == 0
    set_all_disks(fleet, "")
    write(leader)
    wait_until_healthy(fleet)


def test_limits_on_transfers_spare_a_slow_leader_but_not_a_stuck_one(start_cluster):
    fleet = start_cluster(3)
    for _ in range(9):
        leader = fleet.leader()
        set_disk(leader, "sync 1000")  # A commit takes 2 s, and a leader is stuck only after 5 s.
        write(leader, seconds=10)
        set_disk(leader, "")
        fleet.wait_converged(TIMEOUT_S)
    # failure-modes.md: a member hands over twice in a row, and then once in 10 minutes.
    counts = [count_transfers(member) for member in fleet.controllers.values()]
    assert 1 <= max(counts) <= 2, counts

    leader = fleet.leader()
    set_disk(leader, "hang")
    write(fleet.followers()[0])
    assert fleet.leader() is not leader


# -- Long jobs ----------------------------------------------------------------


def make_backup(fleet):
    """Fills the cluster with documents that do not compress, and returns the path of a backup."""
    for i in range(BACKUP_DOCUMENTS):
        text = json.dumps(base64.b64encode(os.urandom(375_000)).decode())
        arguments = "data", "put", f"d{i}", "-", "--region", "eu"
        fleet.leader().regent_json(*arguments, stdin=text)
    path = os.path.join(fleet.home, "backup")
    assert fleet.regent("cluster", "backup", path).code == OK
    for i in range(BACKUP_DOCUMENTS):
        fleet.leader().regent_json("data", "delete", f"d{i}", "--region", "eu")
    return path


def restore(member, path):
    return member.regent("cluster", "restore", path, "--yes", timeout="140s")


def has_documents(member):
    last = f"d{BACKUP_DOCUMENTS - 1}"
    return request(member, "data show", region="eu", path=last).get("code") == "OK"


def test_sole_controller_finishes_a_slow_restore_and_shows_its_progress(start_cluster):
    backup = make_backup(start_cluster(1))
    member = start_cluster(1).any()
    set_disk(member, SLOW_RESTORE)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        command = pool.submit(restore, member, backup)
        wait_for_problem(member, member, r"restoring a backup.*so far.*MiB")
        assert command.result().code == OK, command.result()
    assert has_documents(member)


def test_sole_controller_rebuilds_its_state_on_a_slow_disk(start_cluster):
    fleet = start_cluster(1, "--snapshot-entries", "128")
    member = fleet.any()
    assert restore(member, make_backup(fleet)).code == OK
    for _ in range(2 * 128):
        write(member)
    member.stop()
    shutil.rmtree(os.path.join(member.folder, "state"))
    set_disk(member, SLOW_RESTORE)
    member.start()
    wait_for_problem(member, member, "rebuilding its state from a snapshot")
    write(member)
    assert has_documents(member)


def test_restore_survives_the_handover_of_a_slower_leader(start_cluster):
    backup = make_backup(start_cluster(1))
    fleet = start_cluster(3)
    old = fleet.leader()
    set_disk(old, SLOW_RESTORE)
    result = restore(fleet.followers()[0], backup)
    assert result.code == OK, result
    assert count_transfers(old) >= 1
    wait_until_healthy(fleet)
    assert has_documents(old)
