"""Test results: parses the logs of all test runners and checks the skip list.

The known formats are cmocka's, pytest's (with -rfEs) and that of our own
runners, which print `N passed, M failed[, K skipped]`. Outside of pytest, a test
gives the reason for a skip on a line of the form `skipped: REASON`.
"""
import dataclasses
import fnmatch
import os
import re

NO_REASON = "no reason given"
EXIT_SKIP, EXIT_TIMEOUT = 77, 124  # as automake and timeout(1) define them

_CMOCKA_TOTAL = re.compile(r"\[  (PASSED|FAILED|SKIPPED) +\] (\d+) test")
_CMOCKA_CASE = re.compile(r"\[ +(RUN|FAILED|SKIPPED) +\] ([A-Za-z_].*)")
_PYTEST_TOTAL = re.compile(r"=* ?((?:\d+ \w+(?:, )?)+) in [\d.]+s")
_PYTEST_FAILURE = re.compile(r"(?:FAILED|ERROR) \S+\.py(?:::(.*?))?(?: - .*)?$")
_PYTEST_SKIP = re.compile(r"SKIPPED \[(\d+)\] \S+?(?::\d+)?: (.*)")
_RUNNER_TOTAL = re.compile(r"(?:\d+ \w+: )?(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$")


@dataclasses.dataclass
class Result:
    """The outcome of one test program, or of one step of a stage."""

    name: str
    passed: int = 0
    failed: int = 0
    skips: list = dataclasses.field(default_factory=list)  # one reason per skip
    failed_cases: list = dataclasses.field(default_factory=list)
    error: str = ""  # why the program as a whole failed
    flaky: bool = False  # failed, then passed on retry
    log: str = ""  # path of the log file
    ends_stage: bool = False  # the following steps depend on this one, which has failed
    status: int = 0  # exit status, or the negative number of a signal
    wall_s: float = 0
    cpu_s: float = 0


def failure(name, error, log=""):
    return Result(name, failed=1, error=error, log=log)


def read_log(path):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return ""


def parse(result):
    """Adds the counts in its log to `result`. Returns the reasons in its `skipped:` lines."""
    reasons, skipped, case_is_running = [], 0, False
    for line in read_log(result.log).splitlines():
        counts = {}
        if match := _CMOCKA_TOTAL.match(line):
            counts, case_is_running = {match[1].lower(): int(match[2])}, False
        elif match := _CMOCKA_CASE.match(line):
            case_is_running |= match[1] == "RUN"
            if match[1] == "FAILED" and match[2] not in result.failed_cases:
                result.failed_cases.append(match[2])
        elif match := _PYTEST_TOTAL.match(line):
            counts = {
                word.removesuffix("s"): int(number)
                for number, word in re.findall(r"(\d+) (\w+)", match[1])
            }
        elif match := _RUNNER_TOTAL.match(line):
            counts = dict(zip(("passed", "failed", "skipped"), map(int, match.groups("0"))))
        elif match := _PYTEST_FAILURE.match(line):
            result.failed_cases += [match[1]] if match[1] else []
        elif match := _PYTEST_SKIP.match(line):
            reasons += [match[2]] * int(match[1])
        elif line.startswith("skipped: "):
            reasons.append(line.removeprefix("skipped: "))
        result.passed += counts.get("passed", 0)
        result.failed += counts.get("failed", 0) + counts.get("error", 0)
        skipped += counts.get("skipped", 0) + counts.get("xfailed", 0)
    result.skips = (reasons + [NO_REASON] * skipped)[:skipped]
    if case_is_running:
        result.failed += 1
        result.error = "exited in the middle of its test cases"
    return reasons


def require_success(result):
    """Returns `result`, with a failure if its command failed and none is counted yet."""
    if result.status == EXIT_TIMEOUT:
        result.error = "timed out"
    elif result.status != 0 and not result.failed:
        result.error = f"exit status {result.status}"
    if result.status != 0:
        result.failed = max(result.failed, 1)
    return result


def count_test(result):
    """Completes the result of a test program. One that prints no counts is one test."""
    reasons = parse(result)
    if result.status == EXIT_SKIP:
        result.skips = result.skips or reasons[-1:] or [NO_REASON]
        return result
    require_success(result)
    if not (result.passed or result.failed or result.skips):
        result.passed = 1
    return result


def count_cases(result):
    """Completes the result of one of our own runners, which must print counts."""
    parse(result)
    require_success(result)
    if not (result.passed or result.failed or result.skips):
        result.failed, result.error = 1, "printed no result"
    return result


class SkipList:
    """The skips that a tier accepts. The file allowed-skips describes the format."""

    def __init__(self, tier):
        self.option = f"--{tier}"
        with open(
            os.path.join(os.path.dirname(__file__), "allowed-skips"), encoding="utf-8"
        ) as file:
            self.rules = [
                line.strip().split(None, 2)
                for line in file
                if line.strip() and not line.startswith("#")
            ]

    def allows(self, stage, test, reason):
        return any(
            (stages == self.option or re.fullmatch(stages, stage))
            and fnmatch.fnmatch(test, tests)
            and re.search(reasons, reason)
            for stages, tests, reasons in self.rules
        )
