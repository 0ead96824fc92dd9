"""Restores and rebuilds that take long on a slow disk, and the progress that `status` shows."""
import base64
import concurrent.futures
import json
import os
import random
import shutil

import pytest
import raft_log
from harness.disk_faults import needs_preload, set_disk
from harness.fleet import OK, wait_until
from slow_cluster import (
    cluster_factory,
    count_transfers,
    wait_for_problem,
    wait_until_healthy,
    write,
)
from storage_cluster import TIMEOUT_S, request

BACKUP_DOCUMENTS = 8  # They have half a megabyte each.
SLOW_RESTORE = "rate 400"  # In kB/s, so the backup takes 10 s. `status` reports a job after 5 s.

pytestmark = needs_preload


@pytest.fixture(name="start_cluster")
def clusters():
    with cluster_factory() as start:
        yield start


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


def fill_log(member):
    """Adds an entry. It is cheaper than write(), which starts a process."""
    spec = {"min": 0, "max": random.randint(1, 1000)}
    return request(member, "target put", key="eu/shop/deployment/web", spec=spec)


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
    assert "% of the backup" in command.result().err
    assert has_documents(member)


def test_sole_controller_rebuilds_its_state_on_a_slow_disk(start_cluster):
    fleet = start_cluster(1, "--snapshot-entries", "128")
    member = fleet.any()
    assert restore(member, make_backup(fleet)).code == OK
    old = raft_log.newest_snapshot(member.folder)
    wait_until(
        lambda: fill_log(member) and raft_log.newest_snapshot(member.folder) > old,
        TIMEOUT_S,
        "a snapshot has the documents",
    )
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
