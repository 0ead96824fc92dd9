"""Decides when the next test may start.

Most tests wait for daemons, so several can share a CPU. How many depends on the machine, and on
what else it runs. One too many gains no time, and makes the others miss their deadlines. The
number therefore grows only while CPU time is left over, and shrinks while none is.
"""

import threading
import time
from collections.abc import Callable

from commands import CPUS

# The slots are the upper limit. Twelve is divisible by each number of tests that may share a CPU.
SLOTS_PER_CPU = 12
SLOTS = SLOTS_PER_CPU * CPUS

# However busy the machine is, each CPU gets a test, and no test waits for just one other.
MIN_TESTS = max(CPUS, 2)

# The number changes by one test for every two CPUs in this time.
INTERVAL_S = 2
STEP = max(CPUS // 2, 1)

# The share of the CPU time that the tests leave to their own bursts, and to the background lane.
MIN_SPARE = 0.1


def read_cpu_ticks() -> tuple[int, int]:
    """Returns the ticks that were idle or went to work of low priority, and all ticks."""
    with open("/proc/stat", encoding="utf-8") as file:
        ticks = [int(word) for word in file.readline().split()[1:9]]
    _user, nice, _system, idle, iowait, *_ = ticks
    return nice + idle + iowait, sum(ticks)


class Admission:
    def __init__(
        self,
        read_ticks: Callable[[], tuple[int, int]] = read_cpu_ticks,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self.read_ticks, self.clock = read_ticks, clock
        self.ticks, self.read_at = read_ticks(), clock()
        self.n_running, self.n_allowed, self.free_slots = 0, MIN_TESTS, SLOTS
        self.changed = threading.Condition()

    def follow_load(self) -> None:
        if self.clock() - self.read_at < INTERVAL_S:
            return
        before, self.ticks, self.read_at = self.ticks, self.read_ticks(), self.clock()
        spare, total = (now - then for now, then in zip(self.ticks, before, strict=True))
        step = STEP if spare >= MIN_SPARE * total else -STEP
        self.n_allowed = max(self.n_running + step, MIN_TESTS)

    def try_enter(self, slots: int) -> bool:
        with self.changed:
            self.follow_load()
            if self.n_running >= self.n_allowed or slots > self.free_slots:
                return False
            self.n_running += 1
            self.free_slots -= slots
            return True

    def enter(self, slots: int) -> None:
        with self.changed:
            while not self.try_enter(slots):
                self.changed.wait(INTERVAL_S)

    def leave(self, slots: int) -> None:
        with self.changed:
            self.n_running -= 1
            self.free_slots += slots
            self.changed.notify_all()
