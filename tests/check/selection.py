"""Decides which tests each tier of contrib/check runs in each build.

The folder of a test decides, as tests/README.md describes. The files quick-tests, asan-tests
and tsan-tests list the exceptions, and changed-tests the additions of --changed.
"""
import fnmatch
import os
import re
import subprocess

from builds import make_variable
from commands import BUILD, HERE, TOP
from results import read_log

# --ci runs the tests in these folders under ASan and UBSan. The tests in all other folders start
# daemons, which would be too slow there, so it runs them in the optimized build.
SANITIZED_FOLDERS = ("tests/unit/", "tests/conformance/", "tests/fuzz/")

# Of the tests in these folders, --ci runs only those that have the marker.
MAIN_PATH_FOLDERS = ("tests/integration/", "tests/chaos/")
MAIN_PATH_MARKER = "main_path"

# The system tests that --long runs under TSan. The other attacks measure throughput under a
# flood, which TSan makes ten times lower.
LONG_TSAN_TESTS = ("tests/system/test_*", "tests/system/attack/test_*tenancy.py")

# The library functions through which a unit test can start a thread.
THREAD_SYMBOLS = re.compile(
    r"pthread_create|uv_loop_init|uv_queue_work|MHD_start_daemon|nng_\w+_open"
)


def listed_as(name, test):
    """Returns the verb of the last line `VERB GLOB` in a list that matches the test, or ""."""
    verb = ""
    with open(f"{HERE}/{name}", encoding="utf-8") as file:
        for words in map(str.split, file):
            if words and words[0] != "#" and fnmatch.fnmatch(test, words[1].removesuffix(".c")):
                verb = words[0]
    return verb


def is_quick(test):
    return listed_as("quick-tests", test) == "run"


def weight(test):
    """Returns the number of ordinary tests that load the machine as much as this one."""
    return int(listed_as("heavy-tests", test) or 1)


def all_tests(build):
    """Returns the tests of `make check`, and those that it omits because they take long."""
    return make_variable(build, "ci_tests") + make_variable(build, "TESTS")


def quick_tests():
    return [test for test in make_variable("quick", "TESTS") if is_quick(test)]


def unoptimized_tests(build):
    """Returns all tests but those that asan-tests omits, because they need an optimized build."""
    tests = make_variable(build, "TESTS")
    return [test for test in tests if listed_as("asan-tests", test) != "omit"]


def longest_first(tests):
    """Sorts tests by their expected duration, so that no long one starts last.

    The heavy tests take longest, and then the others that start daemons. After that, the quick
    tests are known to be short, and the size of a Python file is a fair measure of its duration.
    """

    def expected_length(test):
        size = os.path.getsize(f"{TOP}/{test}") if test.endswith(".py") else 0
        return weight(test), not test.startswith(SANITIZED_FOLDERS), not is_quick(test), size

    return sorted(tests, key=expected_length, reverse=True)


def has_main_path(test):
    return test.endswith(".py") and f"pytest.mark.{MAIN_PATH_MARKER}" in read_log(f"{TOP}/{test}")


def is_sanitized_in_ci(test):
    return test.startswith(SANITIZED_FOLDERS) and listed_as("asan-tests", test) == ""


def is_optimized_in_ci(test):
    if test.startswith(MAIN_PATH_FOLDERS):
        return has_main_path(test)
    return not is_sanitized_in_ci(test)


def optimized_tests(tier):
    if tier == "":
        return make_variable("gcc", "TESTS")
    if tier != "ci":
        return all_tests("gcc")
    return [test for test in all_tests("gcc") if is_optimized_in_ci(test)]


def asan_tests(tier):
    tests = make_variable("asan", "TESTS")
    if tier == "long":
        return tests
    if tier == "ci":
        return [test for test in tests if is_sanitized_in_ci(test)]
    return [
        test
        for test in tests
        if is_sanitized_in_ci(test) or listed_as("asan-tests", test) == "full"
    ]


def can_start_threads(program):
    """Inspects a test of the gcc build. A libtool wrapper script may start any."""
    nm = subprocess.run(
        ["nm", "-u", f"{BUILD}/gcc/{program}"], text=True, capture_output=True, check=False
    )
    return nm.returncode != 0 or bool(THREAD_SYMBOLS.search(nm.stdout))


def tsan_tests(tier):
    programs = make_variable("gcc", "check_PROGRAMS")

    def is_selected(test):
        if test.startswith("tests/unit/"):
            is_threaded = test in programs and can_start_threads(test)
            return is_threaded and (tier == "long" or listed_as("tsan-tests", test) != "omit")
        if tier == "long":
            return any(fnmatch.fnmatch(test, pattern) for pattern in LONG_TSAN_TESTS)
        return listed_as("tsan-tests", test) == "run"

    return [test for test in make_variable("gcc", "TESTS") if is_selected(test)]


def changed_files():
    """Returns the files that differ from the commit $SINCE, new and deleted ones included."""

    def git(*arguments):
        return subprocess.check_output(["git", "-C", TOP, *arguments], text=True).split("\0")

    since = os.environ.get("SINCE") or "HEAD"
    changed = git("diff", "-z", "--name-only", "--no-renames", since, "--")
    untracked = git("ls-files", "-z", "--others", "--exclude-standard")
    return sorted({*changed, *untracked} - {""})


def unit_tests_of(path, tests):
    """Returns the unit tests of the folder that contains `path`.

    tests/unit mirrors src. A folder without tests of its own is covered by those of its parent.
    """
    folder = os.path.dirname(re.sub(r"^src/", "tests/unit/", path))
    while folder.startswith("tests/unit/"):
        if found := [test for test in tests if os.path.dirname(test) == folder]:
            return found
        folder = os.path.dirname(folder)
    return []


def tests_with_changed_inputs(changed):
    """Returns the tests in the list changed-tests that read one of the files `changed`."""
    with open(f"{HERE}/changed-tests", encoding="utf-8") as file:
        rows = [line.split() for line in file if line.strip() and not line.startswith("#")]
    return [
        row[0].removesuffix(".c")
        for row in rows
        if any(fnmatch.filter(changed, pattern) for pattern in row)
    ]


def changed_tests(changed):
    """Returns (tests to run, tests that are too slow) for a list of changed files.

    A slow test still runs if its own source has changed.
    """
    known = make_variable("quick", "TESTS")
    related = sorted({test for path in changed for test in unit_tests_of(path, known)})
    edited = {path.removesuffix(".c") for path in changed}
    slow = [test for test in related if not is_quick(test) and test not in edited]
    lint = [test for test in known if test.startswith("tests/lint/")]
    dependent = [test for test in tests_with_changed_inputs(changed) if test in known]
    return lint + sorted({*related, *dependent} - {*slow}), slow
