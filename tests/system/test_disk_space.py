"""Tests controllers on a full disk, and with different database size limits."""
import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import struct
import subprocess
import time

import pytest
from harness import wire
from harness.fleet import FAST_ELECTION, OK, SLOW, wait_until

MIB, DAY = 1 << 20, 86400
WEB = "eu/shop/deployment/web"


@pytest.fixture
def small_disk(tmp_path):
    """Yields a tmpfs of 512 MiB, which lives in the mount namespace of a helper process."""
    script = 'mount -t tmpfs -o size=512m none "$0" && echo && exec cat'
    with subprocess.Popen(
        ["unshare", "-rm", "sh", "-c", script, tmp_path],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as holder:
        if not holder.stdout.readline():
            pytest.skip("mounting a file system needs root or user namespaces")
        yield pathlib.Path(f"/proc/{holder.pid}/root{tmp_path}")


def allocate(path, size):
    with open(path, "ab") as file:
        os.posix_fallocate(file.fileno(), 0, size)


def fill(disk, name):
    """Uses up the space that is free now, but not what the controller frees in response."""

    def done():
        with contextlib.suppress(OSError):
            allocate(disk / name, shutil.disk_usage(disk).free)
            return True

    wait_until(done, 30, "the disk is full")


def write_old_history(folder, days):
    """Replaces the history with one padded segment of 8 MiB for each of the last days."""
    shutil.rmtree(folder)
    folder.mkdir()
    for number in range(1, days + 1):
        time_ns = int(time.time() - (days + 1 - number) * DAY) * 10**9
        record = struct.pack(">QQQQI", number, 1, number, time_ns, 0)
        index = struct.pack(">QI", 1, 1) + 2 * record + bytes(8)
        path = folder / f"{number}.pack"
        path.write_bytes(
            b"RGHP" + struct.pack(">I", len(index)) + hashlib.sha256(index).digest()[:8] + index
        )
        allocate(path, 8 * MIB)


def history_days(member):
    return round(member.status().get("history", {}).get("days", -1))


def wait_truncation(member, cause):
    """Waits for the problem with this cause, or for its absence if `cause` is None."""

    def holds():
        status = member.status()
        causes = [
            p["cause"] for p in status.get("problems", []) if p["type"] == "history_truncated"
        ]
        return status and not causes if cause is None else cause in "".join(causes)

    wait_until(holds, 60, lambda: f"{cause} in {member.status()}")


def put_document(member, path):
    """Stores 1 MiB through `member` as the leader."""
    body = json.dumps(os.urandom(MIB // 2 - 8).hex()).encode()
    responses = []

    def stored():
        if member.status().get("role") != "leader":
            member.regent("cluster", "transfer-leader", str(member.id))
        with wire.Admin(member.socket, seconds=90 * SLOW) as admin:
            responses.append(
                admin.request("data put", body, timeout_ms=60000, region="eu", path=path)
            )
        return responses[-1]["code"] == "OK"

    wait_until(stored, 60, lambda: responses[-1])


def put_target(member, key):
    wait_until(
        lambda: member.regent("target", "put", key, "-", stdin="{min: 1, max: 9}").code == OK,
        60,
        f"{key} is stored",
    )


def test_history_yields_to_raft_on_a_full_disk(small_disk, make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION)
    member = fleet.any()
    put_target(member, WEB)
    member.stop()
    folder = pathlib.Path(shutil.move(member.folder, small_disk))
    os.symlink(folder, member.folder)
    write_old_history(folder / "history", 6)
    blocks = [folder / f"slots/60-{int(time.time()) - DAY + i}" for i in range(4)]
    for path in blocks:
        allocate(path, 8 * MIB)
    fleet.start()
    wait_until(lambda: "History: 6.0 of 7 days" in member.regent("status").out, 30, "the days")
    wait_truncation(member, None)

    # A small shortage costs only the oldest metrics.
    allocate(small_disk / "some", shutil.disk_usage(small_disk).free - 124 * MIB)
    wait_truncation(member, "deleted")
    assert not blocks[0].exists() and blocks[2].exists() and (folder / "history/1.pack").exists()

    fill(small_disk, "rest")
    wait_until(lambda: history_days(member) == 1, 60, "only the newest history is left")
    assert blocks[-1].exists()
    member.wait_log("store=decisions")
    for i in range(9):  # The log needs to extend its file.
        put_document(member, f"d{i}")

    # A controller also starts on a full disk.
    member.stop()
    (small_disk / "rest").unlink()
    for path in blocks:
        allocate(path, 12 * MIB)
    fill(small_disk, "again")
    fleet.start()
    wait_truncation(member, "deleted")
    put_target(member, WEB + "2")

    for name in "some", "again":
        (small_disk / name).unlink()
    wait_truncation(member, None)


def test_size_limit_that_shortens_the_history_is_a_problem(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, "--history-retention-size", "20MiB")
    member = fleet.any()
    member.stop()
    write_old_history(pathlib.Path(member.folder, "history"), 4)
    fleet.start()
    wait_truncation(member, "history-retention-size")
    wait_until(lambda: history_days(member) == 2, 30, "two days are left")


def test_members_grow_to_hold_the_state_of_a_larger_leader(make_fleet):
    fleet = make_fleet(3)
    large, follower, offline = fleet.controllers.values()
    for member in follower, offline:
        member.stop()
        shutil.rmtree(member.folder + "/state")  # It is rebuilt with the smaller size.
        member.argv += ["--db-max-size", "16MiB"]
    follower.start()
    put_target(large, WEB)
    for i in range(17):
        put_document(large, f"d{i}")
    offline.start()
    fleet.wait_converged(120)
    follower.wait_log("database has grown")

    # After a restart, a small member leads and accepts new objects.
    large.stop()
    for member in follower, offline:
        member.stop()
        member.start()
    put_target(follower, WEB + "2")
