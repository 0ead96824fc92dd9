"""Tests that `contrib/check analyze` finds planted bugs in a toy project, and names their lines."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from harness import SOURCE

pytestmark = pytest.mark.skipif(
    not shutil.which("clang-22"), reason="the analyzer is missing: run contrib/setup clang-22"
)

TOP = pathlib.Path(SOURCE)

CONFIGURE_AC = """AC_INIT([toy], [1])
AM_INIT_AUTOMAKE([foreign subdir-objects])
AC_PROG_CC
AC_PROG_CXX
AC_CONFIG_FILES([Makefile])
AC_OUTPUT
"""
PROLOGUE = '#include "base/err.h"\n#include "base/mem.h"\n'

# The body of a function with one bug, and the checker that must report it.
BUGS = {
    "null.c": ("int *p = 0; return *p;", "core.NullDereference"),
    "adapter.cc": ("int *p = nullptr; return *p;", "core.NullDereference"),
    "unset.c": ("int x; if (n > 0) x = 1; return x;", "core.uninitialized.UndefReturn"),
    "leak.c": ("int *p = mem_zalloc(sizeof(*p)); return *p;", "unix.Malloc"),
    "freed.c": ('char *p = mem_strdup("a"); mem_free(p); return *p;', "unix.Malloc"),
}

# Only the model tells the analyzer that `x` is set whenever `e` is OK.
CORRECT = """
    enum err e = OK;
    int x;

    if (n > 0)
        x = 1;
    else
        e = err_set(NULL, ERR_INVAL, "not positive");
    return e == OK ? x : 0;
"""


def analyze(top, bodies):
    """Runs the stage on a project in `top` that has one function in each file of `bodies`."""
    shutil.copytree(TOP / "tests/check", top / "tests/check")
    (top / "contrib").mkdir()
    shutil.copy(TOP / "contrib/check", top / "contrib")
    (top / "contrib/lib").symlink_to(TOP / "contrib/lib")
    (top / "contrib/setup").symlink_to(shutil.which("true"))
    (top / "configure.ac").write_text(CONFIGURE_AC)
    sources = " ".join(f"src/toy/{name}" for name in bodies)
    (top / "Makefile.am").write_text(
        f"AM_CPPFLAGS = -I{TOP}/src\nAM_CFLAGS = -std=c23\n"
        f"EXTRA_PROGRAMS = toy\ntoy_SOURCES = {sources}\n"
    )
    (top / "src/toy").mkdir(parents=True)
    for name, body in bodies.items():
        (top / "src/toy" / name).write_text(f"{PROLOGUE}int toy(int n) {{ {body} }}\n")
    done = subprocess.run(
        [top / "contrib/check", "analyze"],
        stdout=subprocess.PIPE,
        text=True,
        env={"PATH": os.environ["PATH"]},
        check=False,
    )
    print(done.stdout)
    return done.returncode, done.stdout.partition("== summary")[2]


def test_correct_code_passes(tmp_path):
    status, summary = analyze(tmp_path, {"correct.c": CORRECT})
    assert (status, summary.strip()) == (0, "1 passed, 0 failed, 0 skipped")


def test_each_planted_bug_fails_with_its_file_and_line(tmp_path):
    status, summary = analyze(tmp_path, {name: body for name, (body, _) in BUGS.items()})
    assert status == 1
    assert summary.endswith(f"\n0 passed, {len(BUGS)} failed, 0 skipped\n")
    for name, (_, checker) in BUGS.items():
        assert re.search(rf"src/toy/{name}:3:\d+: error: .*\[{checker}\]", summary)
