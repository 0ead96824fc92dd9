"""Tests how many tests contrib/check runs at once, on a simulated machine with two CPUs."""

import os
import runpy
import sys

import pytest
from harness import SOURCE

pytestmark = pytest.mark.main_path

CPUS, SLOTS_OF_A_TEST = 2, 3


class Machine:
    """Runs tests that each need `cpus_per_test`, beside other work that needs `other_cpus`."""

    def __init__(self, module):
        self.now = self.spare = self.n_running = 0
        self.admission = module["Admission"](lambda: (self.spare, self.now), lambda: self.now)

    def start_tests(self):
        while self.admission.try_enter(SLOTS_OF_A_TEST):
            self.n_running += 1

    def run(self, seconds, cpus_per_test, other_cpus=0):
        """A test ends every ten seconds. Returns the number of tests in each second."""
        counts = []
        for _ in range(seconds):
            self.start_tests()
            counts.append(self.n_running)
            self.now += 1
            self.spare += max(1 - (self.n_running * cpus_per_test + other_cpus) / CPUS, 0)
            if self.now % 10 == 0:
                self.n_running -= 1
                self.admission.leave(SLOTS_OF_A_TEST)
        return counts


@pytest.fixture
def machine(monkeypatch):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(CPUS))
    monkeypatch.syspath_prepend(f"{SOURCE}/tests/check")
    yield Machine(runpy.run_path(f"{SOURCE}/tests/check/admission.py"))
    del sys.modules["commands"]


def test_waiting_tests_fill_all_slots(machine):
    assert set(machine.run(100, cpus_per_test=0.1)[20:]) == {8}


def test_slow_machine_runs_no_more_tests_than_fill_its_cpus(machine):
    counts = machine.run(100, cpus_per_test=0.5)
    assert max(counts) == 4
    assert min(counts[10:]) == 3


def test_ended_tests_are_not_replaced_while_other_work_fills_the_cpus(machine):
    machine.run(100, cpus_per_test=0.1)
    assert set(machine.run(100, cpus_per_test=0.1, other_cpus=2)[70:]) == {2}
    assert machine.run(30, cpus_per_test=0.1)[-1] == 8


def test_short_tests_replace_each_other_without_a_pause(machine):
    machine.run(15, cpus_per_test=1)
    for _ in range(100):
        machine.admission.leave(SLOTS_OF_A_TEST)
        assert machine.admission.try_enter(SLOTS_OF_A_TEST)
