#!/usr/bin/env python3
"""Golden tests: runs the command lines in cases*.txt and compares their output.

`commands.py --write` records the current output; review it before committing. The program
is $builddir/regent.
"""
import glob
import os
import re
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
CASES = sorted(glob.glob(os.path.join(HERE, "cases*.txt")))
REGENT = os.path.join(os.environ.get("builddir", "."), "regent")
TIME_MAX_S = 60


def lines(text, mark):
    text = re.sub(r"\([0-9.]+(µs|ms|s|ns)\)", "(T)", text)
    return [
        f"{mark} {line}".rstrip() if not line else f"{mark} {line}"
        for line in text.split("\n")[:-1]
    ]


def run(command):
    done = subprocess.run(
        ["sh", "-c", f'"$REGENT" {command}'],
        capture_output=True,
        text=True,
        cwd=os.path.join(HERE, "data"),
        timeout=TIME_MAX_S,
        env={**os.environ, "REGENT": os.path.abspath(REGENT)},
    )
    return lines(done.stdout, ">") + lines(done.stderr, "!") + [f"= {done.returncode}"]


def run_file(path, write):
    """Returns the numbers of passed and failed cases."""
    with open(path, encoding="utf-8") as file:
        head, *cases = file.read().rstrip("\n").split("\n\n$ ")
    failed, written = 0, [head]
    for case in cases:
        command, *want = case.split("\n")
        got = run(command)
        written.append("\n".join([command, *got]))
        if got != want:
            failed += 1
            print(f"FAILED: regent {command}")
            print("\n".join(["  want:", *want, "  got:", *got]))
    if write:
        with open(path, "w", encoding="utf-8") as file:
            file.write("\n\n$ ".join(written) + "\n")
    return len(cases) - failed, failed


def main():
    passed = failed = 0
    for path in CASES:
        good, bad = run_file(path, sys.argv[1:] == ["--write"])
        passed, failed = passed + good, failed + bad
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
