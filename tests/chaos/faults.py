"""What goes wrong: one entry of FAULTS each.

A fault is a generator over the run that it strikes. It does its harm, yields for as
long as it shall last, and mends what can be mended. `run.take()` gives it a member
that no other fault has; `run.draw` is the only chance that there is.
"""
import os
import shutil
import signal
import subprocess
import time
from typing import Callable, NamedTuple

from fleet import OK, Controller, until
from proxy import BACK, THERE

HEAL_S = 120  # a busy machine may need that long; only a failure does


def killed(run):
    member = run.take()
    member.kill()
    yield
    run.start(member)


def all_killed(run):
    members = [run.take() for _ in run.controllers()]
    for member in members:
        member.kill()
    yield
    for member in members:
        run.start(member)


def stopped(run):
    member = run.take()
    member.wait_up()
    member.stop(HEAL_S)
    yield
    run.start(member)


def paused(run):
    member = run.take()
    member.send(signal.SIGSTOP)
    yield
    member.send(signal.SIGCONT)


# -- the network ----------------------------------------------------------------


def links(run, member):
    """What is between it and each other member: the connections that it made, and
    those that the other made."""
    return [(member.proxies[other.id], other.proxies[member.id])
            for other in run.controllers()
            if other.id in member.proxies and member.id in other.proxies]


def heal(pairs):
    for pair in pairs:
        for proxy in pair:
            proxy.heal()


def cut_off(run):
    pairs = links(run, run.take())
    for pair in pairs:
        for proxy in pair:
            proxy.cut()
    yield
    heal(pairs)


def silent(run):
    pairs = links(run, run.take())
    for pair in pairs:
        for proxy in pair:
            proxy.silence()
    yield
    heal(pairs)


def deaf(run):
    """It is heard, and hears nobody."""
    pairs = links(run, run.take())
    for made, taken in pairs:
        made.silence(BACK)
        taken.silence(THERE)
    yield
    heal(pairs)


def mute(run):
    """It hears everybody, and is not heard."""
    pairs = links(run, run.take())
    for made, taken in pairs:
        made.silence(THERE)
        taken.silence(BACK)
    yield
    heal(pairs)


def bridge(run):
    """Two do not reach each other, and both reach the others."""
    pairs = links(run, run.take())[:1]
    for proxy in pairs[0]:
        proxy.silence()
    yield
    heal(pairs)


def flapping(run):
    pairs = links(run, run.take())
    for _ in range(6):
        for pair in pairs:
            for proxy in pair:
                proxy.cut()
        time.sleep(run.draw.uniform(0, 0.2))
        heal(pairs)
        time.sleep(run.draw.uniform(0, 0.4))
    yield


def far(run):
    pairs = links(run, run.take())
    for pair in pairs:
        for proxy in pair:
            proxy.delay_s = run.draw.choice((0.01, 0.05, 0.2))
    yield
    heal(pairs)


# -- disks ----------------------------------------------------------------------


def disk(mode):
    def strike(run):
        member = run.take()
        run.set_disk(member, mode)
        yield
        run.set_disk(member, "")
    return strike


def learns(run, member):
    """It begins anew, and is killed perhaps while it does."""
    run.start(member)
    for _ in range(run.draw.choice((0, 0, 1, 3))):
        time.sleep(run.draw.uniform(0, 2.5))
        member.kill()
        run.start(member)
    run.wait_whole()


def old_disk(run):
    """A copy of the disk that a member had is put back."""
    member = run.take()
    copy = member.folder + ".copy"
    member.stop(HEAL_S)
    shutil.copytree(member.folder, copy)
    run.start(member)
    run.wait_whole()
    yield
    member.kill()
    shutil.rmtree(member.folder)
    os.rename(copy, member.folder)
    learns(run, member)


def lost_disk(run):
    member = run.take()
    member.kill()
    yield
    shutil.rmtree(member.folder)
    member.init()
    learns(run, member)


# -- members ----------------------------------------------------------------------


def asked(run, *words):
    """Until a leader does it: there may be none at the moment."""
    until(lambda: run.ask(*words).code == OK, HEAL_S, " ".join(words))


def leads_another(run):
    run.ask("cluster", "transfer-leader",
            str(run.draw.choice(run.controllers()).id))
    yield


def new_member(run):
    """One more comes, leads perhaps, and goes."""
    fleet = run.fleet
    run.newest += 1
    member = Controller(fleet.home, run.newest, [], (
        *run.options, "--pki-dir", fleet.issue(f"member/{run.newest}")))
    # The others say of themselves that they are where nobody finds them.
    member.join([member, *run.controllers()])
    subprocess.run([member.words[0], "join", *member.words[1:]], check=True,
                   capture_output=True, timeout=HEAL_S)
    asked(run, "cluster", "add", str(member.id), f"127.0.0.1:{member.peer}")
    run.add(member)
    run.wait_whole()
    if run.draw.random() < 0.5:
        run.ask("cluster", "transfer-leader", str(member.id))
    yield
    asked(run, "cluster", "remove", str(member.id))
    until(lambda: not member.runs(), HEAL_S, "it ends")
    run.remove(member)


class Fault(NamedTuple):
    strike: Callable
    what: str
    alone: bool = False  # a majority must remember what was acknowledged
    quick: bool = True  # takes no longer than it lasts
    library: bool = False  # must be loaded into the members


FAULTS = [
    Fault(killed, "a member is killed"),
    Fault(all_killed, "all are killed", alone=True),
    Fault(stopped, "a member is stopped in order"),
    Fault(paused, "a member stands still"),
    Fault(cut_off, "a member's connections are closed"),
    Fault(silent, "a member's connections are silent"),
    Fault(deaf, "a member hears nobody"),
    Fault(mute, "nobody hears a member"),
    Fault(bridge, "two members do not reach each other"),
    Fault(flapping, "a member's connections come and go"),
    Fault(far, "a member is far away"),
    Fault(leads_another, "another member shall lead"),
    Fault(disk("slow 100"), "a disk is slow", library=True),
    Fault(disk("hang"), "a disk hangs", library=True),
    Fault(disk("fail"), "a disk fails", library=True),
    Fault(disk("full"), "a disk is full", library=True),
    Fault(old_disk, "an old disk is put back", alone=True, quick=False),
    Fault(lost_disk, "a disk is lost", alone=True, quick=False),
    Fault(new_member, "a member comes and goes", alone=True, quick=False),
]
