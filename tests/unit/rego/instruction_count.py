#!/usr/bin/env python3
"""Performance regression test: compares the instruction counts of small evaluations with the
baseline in instruction_count.txt.

`instruction_count.py --write` updates the baseline. The counts do not depend on machine
load, but vary by 20 to 40% between compilers and flags, so only large regressions are
detected. The test needs valgrind and an optimized build without sanitizers.
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
BASELINE = os.path.join(HERE, "instruction_count.txt")
BUILD = os.environ.get("builddir", ".")
PROGRAM = os.path.join(BUILD, "tests/unit/rego/instruction_count")
MAX_RATIO = 1.5  # allowed multiple of the baseline
TIME_MAX_S = 300


def count():
    """Returns a list of (name, instructions per evaluation)."""
    with tempfile.TemporaryDirectory() as folder:
        out = os.path.join(folder, "out")
        result = subprocess.run(
            [
                "valgrind",
                "--tool=callgrind",
                "--toggle-collect=run_case",
                "--dump-after=run_case",
                "--callgrind-out-file=" + out,
                PROGRAM,
                os.path.join(HERE, "..", "..", "bench", "engine", "reference_policy.rego"),
            ],
            capture_output=True,
            text=True,
            timeout=TIME_MAX_S,
            check=True,
        )
        names = [line.split() for line in result.stdout.splitlines()]
        counts = []
        for i, (name, rounds) in enumerate(names, 1):
            with open(f"{out}.{i}", encoding="utf-8") as file:
                total = re.search(r"^totals: (\d+)", file.read(), re.M)
            counts.append((name, int(total.group(1)) // int(rounds)))
        return counts


def main():
    if shutil.which("valgrind") is None:
        print("skipped: no valgrind here")
        return 77
    with open(PROGRAM, "rb") as file:
        if re.search(rb"__(asan|tsan|ubsan)_", file.read()):
            print("skipped: built with sanitizers")
            return 77
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        if not re.search(r"^CFLAGS =.*-O[1-3]", file.read(), re.M):
            print("skipped: built without optimization")
            return 77
    counts = count()
    if sys.argv[1:] == ["--write"]:
        with open(BASELINE, "w", encoding="utf-8") as file:
            file.writelines(f"{name} {n}\n" for name, n in counts)
        return 0
    with open(BASELINE, encoding="utf-8") as file:
        baseline = {name: int(n) for name, n in map(str.split, file)}
    failed = 0
    for name, n in counts:
        slow = n > MAX_RATIO * baseline.get(name, 0)
        failed += slow
        print(
            f"{'FAILED' if slow else 'ok'}: {name} takes {n} instructions, "
            f"baseline {baseline.get(name)}"
        )
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
