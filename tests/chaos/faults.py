"""The faults that the chaos test injects, listed in FAULTS.

A fault is a generator that takes the run. It injects the fault, yields for the fault's
duration, and then repairs it. `run.pick_member()` returns a member that no concurrent fault
affects. All randomness must come from `run.rng`.
"""
import os
import shutil
import signal
import subprocess
import time
from typing import Callable, NamedTuple

from harness.fleet import OK, Controller, wait_until
from harness.tcp_proxy import DOWNSTREAM, UPSTREAM

RECOVERY_TIMEOUT_S = 120  # Generous for busy machines; only a failing run waits this long.


def killed(run):
    member = run.pick_member()
    member.kill()
    yield
    run.start(member)


def all_killed(run):
    members = [run.pick_member() for _ in run.controllers()]
    for member in members:
        member.kill()
    yield
    for member in members:
        run.start(member)


def stopped(run):
    member = run.pick_member()
    member.wait_up()
    member.stop(RECOVERY_TIMEOUT_S)
    yield
    run.start(member)


def paused(run):
    member = run.pick_member()
    member.send(signal.SIGSTOP)
    yield
    member.send(signal.SIGCONT)


# -- Network faults -----------------------------------------------------------


def links(run, member):
    """Returns the (outgoing, incoming) proxies between the member and each peer."""
    return [
        (member.proxies[other.id], other.proxies[member.id])
        for other in run.controllers()
        if other.id in member.proxies and member.id in other.proxies
    ]


def heal(pairs):
    for pair in pairs:
        for proxy in pair:
            proxy.heal()


def disconnected(run):
    pairs = links(run, run.pick_member())
    for pair in pairs:
        for proxy in pair:
            proxy.cut()
    yield
    heal(pairs)


def blackholed(run):
    pairs = links(run, run.pick_member())
    for pair in pairs:
        for proxy in pair:
            proxy.blackhole()
    yield
    heal(pairs)


def inbound_dropped(run):
    """The member can send but receives nothing."""
    pairs = links(run, run.pick_member())
    for outgoing, incoming in pairs:
        outgoing.blackhole(DOWNSTREAM)
        incoming.blackhole(UPSTREAM)
    yield
    heal(pairs)


def outbound_dropped(run):
    """The member receives but cannot send."""
    pairs = links(run, run.pick_member())
    for outgoing, incoming in pairs:
        outgoing.blackhole(UPSTREAM)
        incoming.blackhole(DOWNSTREAM)
    yield
    heal(pairs)


def partial_partition(run):
    """Two members cannot reach each other, but both reach the rest."""
    pairs = links(run, run.pick_member())[:1]
    for proxy in pairs[0]:
        proxy.blackhole()
    yield
    heal(pairs)


def flapping(run):
    pairs = links(run, run.pick_member())
    for _ in range(6):
        for pair in pairs:
            for proxy in pair:
                proxy.cut()
        time.sleep(run.rng.uniform(0, 0.2))
        heal(pairs)
        time.sleep(run.rng.uniform(0, 0.4))
    yield


def high_latency(run):
    pairs = links(run, run.pick_member())
    for pair in pairs:
        for proxy in pair:
            proxy.delay_s = run.rng.choice((0.01, 0.05, 0.2))
    yield
    heal(pairs)


# -- Disk faults --------------------------------------------------------------


def disk(mode):
    def inject(run):
        member = run.pick_member()
        run.set_disk(member, mode)
        yield
        run.set_disk(member, "")

    return inject


def resynchronize(run, member):
    """Starts a member that must resynchronize, and may kill it while it does."""
    run.start(member)
    for _ in range(run.rng.choice((0, 0, 1, 3))):
        time.sleep(run.rng.uniform(0, 2.5))
        member.kill()
        run.start(member)
    run.wait_healthy()


def old_disk(run):
    """Restores a stale copy of a member's data directory."""
    member = run.pick_member()
    copy = member.folder + ".copy"
    member.stop(RECOVERY_TIMEOUT_S)
    shutil.copytree(member.folder, copy)
    run.start(member)
    run.wait_healthy()
    yield
    member.kill()
    shutil.rmtree(member.folder)
    os.rename(copy, member.folder)
    resynchronize(run, member)


def lost_disk(run):
    member = run.pick_member()
    member.kill()
    yield
    shutil.rmtree(member.folder)
    member.init()
    resynchronize(run, member)


# -- Membership changes -------------------------------------------------------


def retry_command(run, *args):
    """Retries a command until it succeeds, since there may be no leader at first."""
    wait_until(lambda: run.request(*args).code == OK, RECOVERY_TIMEOUT_S, " ".join(args))


def leadership_transfer(run):
    run.request("cluster", "transfer-leader", str(run.rng.choice(run.controllers()).id))
    yield


def new_member(run):
    """Adds a member, may make it the leader, and removes it."""
    fleet = run.fleet
    run.last_member_id += 1
    member = Controller(
        fleet.home,
        run.last_member_id,
        [],
        (*run.options, "--pki-dir", fleet.issue(f"member/{run.last_member_id}")),
    )
    # The other members advertise unused ports, so list their real addresses.
    member.join([member, *run.controllers()])
    subprocess.run(
        [member.argv[0], "join", *member.argv[1:]],
        check=True,
        capture_output=True,
        timeout=RECOVERY_TIMEOUT_S,
    )
    retry_command(run, "cluster", "member", "add", str(member.id), f"127.0.0.1:{member.peer_port}")
    run.add(member)
    run.wait_healthy()
    if run.rng.random() < 0.5:
        run.request("cluster", "transfer-leader", str(member.id))
    yield
    retry_command(run, "cluster", "member", "remove", str(member.id))
    wait_until(lambda: not member.is_running(), RECOVERY_TIMEOUT_S, "the removed member exits")
    run.remove(member)


# -- Faults of the Raft log ---------------------------------------------------


def deposed_leader(run):
    """The leader appends entries that no peer receives, and must remove them later."""
    leader = run.fleet.leader()
    run.log(f"  member {leader.id}")
    run.fleet.isolate(leader, "blackhole")
    run.write_without_waiting(leader)
    wait_until(
        lambda: run.fleet.find_leader() not in (None, leader),
        RECOVERY_TIMEOUT_S,
        "another member leads",
    )
    run.fleet.isolate(leader, "cut")  # This drops the data that the proxies hold.
    run.fleet.isolate(leader, "heal")
    yield


def lagging_member(run):
    """A member is cut off until the leader has trimmed the entries that it lacks."""
    member = run.pick_member()
    run.fleet.isolate(member, "cut")
    yield
    run.wait_trimmed(member)
    run.fleet.isolate(member, "heal")


class Fault(NamedTuple):
    inject: Callable
    description: str
    exclusive: bool = False  # Needs a healthy majority, so no other fault may overlap.
    quick: bool = True  # Needs no long recovery; used by the short test.
    preload: bool = False  # Needs the disk_faults library in LD_PRELOAD.
    long: bool = False  # With agents, it always outlasts the time limits of the invariants.


FAULTS = [
    Fault(killed, "a member is killed"),
    Fault(all_killed, "all members are killed", exclusive=True),
    Fault(stopped, "a member is stopped cleanly"),
    Fault(paused, "a member is frozen"),
    Fault(disconnected, "a member's connections are closed"),
    Fault(blackholed, "a member's connections are blackholed"),
    Fault(inbound_dropped, "a member's inbound traffic is dropped"),
    Fault(outbound_dropped, "a member's outbound traffic is dropped"),
    Fault(partial_partition, "two members are partitioned from each other"),
    Fault(flapping, "a member's connections flap"),
    Fault(high_latency, "a member has high latency"),
    Fault(leadership_transfer, "leadership is transferred"),
    Fault(disk("slow 100"), "a disk is slow", preload=True),
    Fault(disk("hang"), "a disk hangs", preload=True),
    Fault(disk("fail"), "a disk fails", preload=True),
    Fault(disk("full"), "a disk is full", preload=True),
    Fault(old_disk, "a stale disk is restored", exclusive=True, quick=False),
    Fault(lost_disk, "a disk is lost", exclusive=True, quick=False),
    Fault(new_member, "a member is added and removed", exclusive=True, quick=False),
]

# These need the clients of chaos.py.
LOG_FAULTS = [
    Fault(deposed_leader, "a leader is deposed with uncommitted entries", exclusive=True),
    Fault(lagging_member, "a member falls behind the snapshot", exclusive=True, quick=False),
]
