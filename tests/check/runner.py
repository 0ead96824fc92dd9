"""One queue for the tests of all builds, so that no stage waits for its slowest test.

Stages start their tests in the order in which they arrive, as admission.py allows. The first tests
of one build therefore run beside the last tests of the previous one.
"""
import concurrent.futures
import dataclasses
import glob
import os
import re
import shlex
import shutil
import threading

from admission import SLOTS, SLOTS_PER_CPU, Admission
from builds import make_text
from commands import BUILD, PEERS, TOP, progress, run
from results import EXIT_TIMEOUT, count_test, read_log

# Evidence of a real bug, however rarely it shows. Such a failure is not retried.
CRASH = re.compile(
    r"Sanitizer:|runtime error:|Assertion .* failed|with exception:| -(4|6|7|8|11)$", re.M
)

_admission = Admission()
_turn = threading.Lock()


@dataclasses.dataclass
class Test:
    """One test program, and how to run it."""

    name: str
    command: list
    log: str
    cwd: str
    slots: int
    env: dict = dataclasses.field(default_factory=dict)
    count: object = count_test  # the function that reads the outcome from the log

    def run(self):
        try:
            return self.count(run(self.name, self.command, self.log, self.cwd, self.env))
        finally:
            _admission.leave(self.slots)


def automake_tests(build, names, per_cpu, driver=None):
    """Returns a Test for each name in TESTS, which runs as it would under `make check`.

    `per_cpu` is the most of such tests that may share a CPU. `driver` replaces the command
    that the Makefile puts before each test, and may use its variables.
    """
    setup, program_driver, python_driver = make_text(
        build,
        "$(AM_TESTS_ENVIRONMENT)",
        driver or "$(LOG_COMPILER) $(AM_LOG_FLAGS)",
        driver or "$(PY_LOG_COMPILER) $(AM_PY_LOG_FLAGS)",
    )
    folder = f"{BUILD}/{build}"
    # The comparisons with OPA find the program through $OPA.
    env = {"PEERS": PEERS, **{"OPA": path for path in sorted(glob.glob(f"{PEERS}/opa-*"))}}
    tests = []
    for name in names:
        path = f"./{name}" if os.path.exists(f"{folder}/{name}") else f"{TOP}/{name}"
        prefix = python_driver if name.endswith(".py") else program_driver
        command = ["sh", "-c", f"{setup} {prefix} {shlex.quote(path)}; exit"]
        log = f"{folder}/{name.removesuffix('.py')}.log"
        tests.append(Test(name, command, log, folder, SLOTS_PER_CPU // per_cpu, dict(env)))
    return tests


def run_once(label, tests):
    """Starts the tests in order, each when the machine has room. Returns their Results."""
    futures = []

    def describe():
        done = [future.result() for future in futures if future.done() and not future.exception()]
        failed = sum(1 for result in done if result.failed)
        return f"{len(done)} of {len(tests)} done" + (f", {failed} failed" if failed else "")

    with progress(label, describe), concurrent.futures.ThreadPoolExecutor(SLOTS) as pool:
        with _turn:
            for test in tests:
                _admission.enter(test.slots)
                futures.append(pool.submit(test.run))
        return [future.result() for future in futures]


def run_tests(label, tests):
    """Runs the tests, and then each failed one alone to detect flakiness. Yields Results.

    The retry only labels a failure; it never changes the counts.
    """
    for test, result in zip(tests, run_once(label, tests)):
        if (
            result.failed
            and result.status != EXIT_TIMEOUT
            and not CRASH.search(read_log(result.log))
        ):
            result.log = shutil.copy(result.log, result.log + ".first")
            alone = dataclasses.replace(test, slots=SLOTS, env={**test.env, "TEST_AGAIN": "yes"})
            (retry,) = run_once(f"{label} again", [alone])
            result.flaky = (
                retry.passed > 0 and not retry.failed and set(retry.skips) <= set(result.skips)
            )
        yield result
