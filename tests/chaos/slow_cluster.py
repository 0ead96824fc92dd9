"""Clusters with default settings whose disks a test slows down, and what those tests wait for."""
import contextlib
import json
import os
import re

from harness.disk_faults import attach, set_disk
from harness.fleet import OK, SLOW, Fleet, release_ports, wait_until
from storage_cluster import TIMEOUT_S


@contextlib.contextmanager
def cluster_factory():
    """Yields a function that starts a Fleet whose disks can be slowed. No member may exit."""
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
