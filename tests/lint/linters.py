#!/usr/bin/env python3
"""Runs clang-format, black, shellcheck and pyflakes on the files of the checkout.

    tests/lint/linters.py [WORD]

LINT_FILES, with one path on each line, restricts them to those files. The output and WORD are
as for lint.py. These rules are apart from it, because their results depend on the versions of
the tools, and plain contrib/check must not.
"""
import functools
import os
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True  # The source tree may be read-only.
import lint  # noqa: E402
from sources import TOP, Skip, exists, lines, tracked_files  # noqa: E402

# Each release of a formatter lays out some code differently. That of black is Debian 12's.
CLANG_FORMAT = "clang-format-22"
BLACK_RELEASE = "black, 23."

BLACK = ["black", "--line-length", "100"]


@functools.cache
def candidates():
    """Returns the files to check. Fuzzers' inputs are malformed on purpose."""
    listed = os.environ.get("LINT_FILES")
    paths = tracked_files() if listed is None else filter(exists, listed.splitlines())
    return [path for path in paths if not path.startswith("tests/fuzz/corpus/")]


def sources(suffixes, interpreter=None):
    """Returns the files that have one of the suffixes, or whose first line names `interpreter`."""

    def names_interpreter(path):
        with open(os.path.join(TOP, path), "rb") as file:
            return re.match(rb"#!.*\b%s\b" % interpreter, file.readline(100))

    return [
        path
        for path in candidates()
        if path.endswith(suffixes) or (interpreter and names_interpreter(path))
    ]


def run(command, paths, release=""):
    """Returns the output lines of a tool that has found something in `paths`, or else none."""
    if not shutil.which(command[0]):
        raise Skip(f"{command[0]} is not installed; run contrib/setup --lint")
    if not paths:
        return []
    if release and release not in subprocess.check_output([command[0], "--version"], text=True):
        raise Skip(f"the layout is that of Debian 12's {command[0]}, and this is another release")
    done = subprocess.run(
        [*command, *paths],
        cwd=TOP,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if done.returncode == 0:
        return []
    return done.stdout.splitlines() or [f"{command[0]}: exit status {done.returncode}"]


def c_is_formatted():
    command = [CLANG_FORMAT, "--dry-run", "--Werror", "--ferror-limit=1"]
    if output := run(command, sources((".c", ".cc", ".h"))):
        yield from output
        yield f"Run {CLANG_FORMAT} -i on these files."


def python_is_formatted():
    # --fast omits the proof that the new layout has the same syntax tree, which nobody gets.
    command = [*BLACK, "--check", "--fast"]
    if output := run(command, sources((".py",), b"python3"), BLACK_RELEASE):
        yield from output
        yield f"Run {' '.join(BLACK)} on these files."


def shellcheck_finds_nothing():
    command = ["shellcheck", "--external-sources", "--format=gcc"]
    yield from run(command, sources((".sh",), b"(ba)?sh"))


def pyflakes_finds_nothing():
    """pyflakes has no way to accept a finding, so this rule honors the comment `# noqa`."""
    for finding in run([sys.executable, "-m", "pyflakes"], sources((".py",), b"python3")):
        place = re.match(r"([^:]+):(\d+):", finding)
        if not place or "# noqa" not in dict(lines(place[1])).get(int(place[2]), ""):
            yield finding


RULES = [c_is_formatted, python_is_formatted, shellcheck_finds_nothing, pyflakes_finds_nothing]

if __name__ == "__main__":
    sys.exit(lint.run(RULES, *sys.argv[1:2]))
