"""Configures and builds the folders below BUILD, and reads their Makefiles."""
import os
import re
import shutil
import subprocess

from commands import BUILD, CPUS, TOP, progress, run
from results import read_log, require_success

# Debian's ccache puts a link with the name of each compiler into this folder.
CCACHE_LINKS = "/usr/lib/ccache"


def make_text(build, *expressions):
    """Returns the value of each expression, such as "$(TESTS)", in BUILD/`build`/Makefile."""
    recipe = "".join(f"$(info {expression})" for expression in expressions)
    return subprocess.check_output(
        ["make", "-s", "-f", "Makefile", "-o", "Makefile", f"--eval=print: ; {recipe}", "print"],
        cwd=f"{BUILD}/{build}",
        text=True,
    ).splitlines()


def make_variable(build, name):
    """Returns the words of a variable of the Makefile in BUILD/`build`."""
    return make_text(build, f"$({name})")[0].split()


def step(name, command, log, cwd=TOP, env=None):
    """Runs a command that counts as no test, and ends its stage unless it succeeds."""

    def describe():
        built = len(re.findall(r"^  (CC|CCLD|GEN) ", read_log(log), re.M))
        return f"{built} files built" if built else "running"

    with progress(os.path.relpath(log, BUILD).removesuffix(".log"), describe):
        result = require_success(run(name, command, log, cwd, env))
    result.ends_stage = bool(result.failed)
    return result


def environment():
    """Returns the variables that make configure and make faster."""
    env = {
        # dash halves the time of configure and of libtool, which runs once per file.
        "CONFIG_SHELL": shutil.which("dash") or "/bin/sh",
        # lld saves two thirds of the link time. Debian 13's mold cannot link for GCC 16.
        "LDFLAGS": os.environ.get("LDFLAGS", "") + " -fuse-ld=lld",
    }
    if os.path.isdir(CCACHE_LINKS):
        env["PATH"] = f"{CCACHE_LINKS}:{os.environ['PATH']}"
        # With relative paths, all checkouts share the cached objects.
        env["CCACHE_BASEDIR"] = TOP
        env["CCACHE_NOHASHDIR"] = "1"
        # In depend mode, a file that is not cached needs no extra run of the preprocessor.
        env["CCACHE_DEPEND"] = "1"
    return env


def configure(build, flags):
    """Configures BUILD/`build`, unless it has these flags already."""
    folder, env = f"{BUILD}/{build}", environment()
    command = [env["CONFIG_SHELL"], f"{TOP}/configure", "-q", *flags]
    stamp, wanted = f"{folder}/configure.flags", repr([command, env["LDFLAGS"]])
    if read_log(stamp) == wanted:
        # make repeats autoreconf and configure if one of their inputs has changed.
        return make(build, "configure", ["-f", "Makefile", "Makefile"])
    result = step("configure", command, f"{folder}/configure.log", folder, env)
    with open(stamp, "w", encoding="utf-8") as file:
        file.write("" if result.failed else wanted)
    return result


def make(build, name, arguments):
    """Runs make in BUILD/`build`, with its output in `name`.log."""
    folder = f"{BUILD}/{build}"
    command = ["make", f"-j{CPUS}", *arguments]
    return step(name, command, f"{folder}/{name}.log", folder, environment())
