"""Helpers for the tests of contrib/plugins."""
import os
import subprocess
import sys

from harness import SOURCE
from harness.fleet import SLOW

PACKAGE = os.path.join(SOURCE, "contrib", "plugins")


def guide(name):
    with open(
        os.path.join(SOURCE, "src", "docs", "guides", name + ".md"), encoding="utf-8"
    ) as file:
        return file.read()


def conformance(*args, env=None):
    """Runs the conformance test. Returns its exit status, and its lines by their first word."""
    result = subprocess.run(
        [
            sys.executable,
            "-m",
            "regent_plugins.conformance",
            "--timeout",
            f"{30 * SLOW}s",
            *map(str, args),
        ],
        env={**os.environ, "PYTHONPATH": PACKAGE, **(env or {})},
        stdout=subprocess.PIPE,
        text=True,
        timeout=300 * SLOW,
    )
    lines = {"ok": [], "skip": [], "FAIL": []}
    for line in result.stdout.splitlines():
        word, rest = line.split(maxsplit=1)
        lines.setdefault(word, []).append(rest)
    return result.returncode, lines
