"""The base of every chaos run: three members behind proxies, and a seeded fault schedule."""
import glob
import math
import os
import random
import shutil
import threading
import time

from faults import RECOVERY_TIMEOUT_S
from harness import disk_faults
from harness.fleet import OK, SLOW, Fleet, is_sanitized, wait_until

REQUEST_TIMEOUT_S = 2  # Per request; the client then tries another member.
FAULT_DURATION_S = 0.3, 4  # The minimum and the maximum.
EXIT_START_FAILED = 1  # Expected only after a disk fault.
EXIT_RESTART = 75  # A storage error: the process exits and expects a restart.


class Violation(Exception):
    """Regent violated an invariant."""


class Run:
    """A cluster and a fault schedule. A subclass adds the clients and the checks."""

    def __init__(self, seed, log, options):
        self.seed, self.rng = seed, random.Random(f"{seed} faults")
        self.output, self.started = log, time.monotonic()
        self.stopping, self.affected, self.broken = threading.Event(), set(), set()
        self.last_member_id, self.counts = 3, {}
        self.sole_member = None  # The survivor of a recovery, until the others start again.
        self.impaired = set()  # The IDs of the processes whose disk has a fault now.
        self.preload = not is_sanitized()
        self.options = options
        self.fleet = Fleet(3, *self.options, proxied=True, validity="1d")
        for member in self.controllers():
            self.prepare(member)

    def log(self, text):
        """Logs `text` with the time since the start of the run."""
        self.output(f"{time.monotonic() - self.started:7.1f} s  {text}")

    # -- Interface for faults -------------------------------------------------

    def controllers(self):
        return list(self.fleet.controllers.values())

    def prepare(self, member):
        if self.preload:
            disk_faults.attach(member)
        self.set_disk(member, "")

    def set_disk(self, member, mode):
        """Sets the member's disk fault mode."""
        if mode:
            self.broken.add(member.id)
            self.impaired.add(member.id)
        else:
            self.impaired.discard(member.id)
        if self.preload:
            disk_faults.set_disk(member, mode)

    def pick_member(self):
        free = [c for c in self.controllers() if c.id not in self.affected]
        member = self.rng.choice(free)
        self.affected.add(member.id)
        self.log(f"  member {member.id}")
        return member

    def start(self, member):
        if not member.is_running():
            member.start(wait=False)

    def add(self, member):
        self.prepare(member)
        member.start()
        self.fleet.controllers[member.id] = member

    def remove(self, member):
        del self.fleet.controllers[member.id]
        member.assert_no_crash()

    def request(self, *args):
        # The number of requests depends on timing, so they must not consume the seed.
        member = random.choice([c for c in self.controllers() if c.is_running()])
        return member.regent(*args, timeout=f"{REQUEST_TIMEOUT_S * SLOW:.0f}s")

    def wait_healthy(self):
        """Waits until all members are up, voting and consistent."""

        def is_cluster_healthy():
            self.restart_exited()
            return self.request("cluster", "status").code == OK

        wait_until(
            is_cluster_healthy, RECOVERY_TIMEOUT_S, lambda: self.request("cluster", "status")
        )

    def restart_exited(self, members=None):
        """Restarts members that exited on a storage error, as a service manager would."""
        for member in self.controllers() if members is None else members:
            if member.is_running() or member.process is None:
                continue
            status = member.process.returncode
            if status != EXIT_RESTART and (
                status != EXIT_START_FAILED or member.id not in self.broken
            ):
                raise Violation(f"{member.name} exited with status {status}")
            self.log(f"member {member.id} exited on a storage error")
            member.start(wait=False)

    # -- Execution ------------------------------------------------------------

    def schedule(self, faults, seconds):
        """Yields batches of one or two faults for `seconds`, in rounds of shuffled order. With
        None, it yields one round.
        """
        end = math.inf if seconds is None else time.monotonic() + seconds
        while True:
            remaining = [
                fault
                for fault in self.rng.sample(faults, len(faults))
                if self.preload or not fault.preload
            ]
            while remaining:
                batch = [remaining.pop()]
                if (
                    remaining
                    and not batch[0].exclusive
                    and not remaining[-1].exclusive
                    and self.rng.random() < 0.4
                ):
                    batch.append(remaining.pop())
                if time.monotonic() > end:
                    return
                yield batch
            if seconds is None:
                return

    def inject(self, batch):
        self.affected = set()
        if batch[0].exclusive:
            self.wait_healthy()
        active = []
        for fault in batch:
            self.log(fault.description)
            self.counts[fault.description] = self.counts.get(fault.description, 0) + 1
            active.append(fault.inject(self))
            next(active[-1])
        self.hold(batch)
        for fault in active:
            next(fault, None)
        self.restart_exited()
        self.broken.clear()
        self.rest()

    def hold(self, _batch):
        """Waits while the faults of a batch are active."""
        time.sleep(self.rng.uniform(*FAULT_DURATION_S))

    def rest(self):
        """Waits between two batches."""
        time.sleep(self.rng.uniform(0, FAULT_DURATION_S[0]))

    def save(self, folder):
        """Saves the logs for debugging."""
        os.makedirs(folder, exist_ok=True)
        for path in glob.glob(os.path.join(self.fleet.home, "*.log")):
            shutil.copy(path, folder)

    def close(self):
        self.fleet.close()
