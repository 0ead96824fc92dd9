"""Lint rules for the repository: committed files, the tarball, stale paths."""
import os
import re
import subprocess

from sources import Skip, TOP, exists, lines, tracked_files

GENERATED = re.compile(
    r"(^(configure|config\.h(\.in)?|Makefile|aclocal\.m4|libtool)"
    r"|Makefile\.in|\.(o|lo|la|so|a|pyc|gcda|gcno|tar\.gz|tar\.xz))$")

# A path from the top of the tree that has no wildcard or variable in it.
SOURCE_PATH = re.compile(r"(?:(?<![\w./-])|(?<=top/))"
                         r"(?:src|tests|contrib|deploy|policies)/[\w./-]*\w"
                         r"(?![\w./-]*[*$<{%\w])")


def no_generated_file_is_committed():
    for path in tracked_files():
        if GENERATED.search(path) and "fuzz/corpus/" not in path:
            yield f"{path}: generated files must not be committed"


def make_words(*variables):
    """Returns the words of Makefile variables of the build in $builddir."""
    build = os.environ.get("builddir", ".")
    if not os.path.exists(os.path.join(build, "Makefile")):
        raise Skip("no Makefile: run it with make check, or set builddir")
    words = " ".join(f"$({name})" for name in variables)
    return subprocess.check_output(
        ["make", "-s", "-f", "Makefile", "-o", "Makefile",
         f"--eval=print: ; $(info {words})", "print"],
        cwd=build, env={**os.environ, "MAKEFLAGS": ""}, text=True).split()


def require_complete_build():
    if "regentd" not in make_words("sbin_PROGRAMS"):
        raise Skip("configured with --disable-daemons")


def make_dist_ships_every_committed_file():
    require_complete_build()
    tracked = tracked_files()
    srcdir, = make_words("srcdir")
    shipped = {os.path.normpath(word.removeprefix(srcdir + "/"))
               for word in make_words("DISTFILES")}
    for path in tracked:
        parts = path.split("/")
        if not path.startswith(".git") and not any(
                "/".join(parts[:n + 1]) in shipped for n in range(len(parts))):
            yield f"{path}: not in the tarball; list it in a module.mk"
    for path in make_words("EXTRA_DIST", "SOURCES"):
        if not exists(path) and path.startswith(("tests/", "contrib/", "deploy/")):
            yield f"{path}: listed in a module.mk, but does not exist"


def scripts_name_existing_paths():
    """Covers scripts that the test suite does not run, such as the benchmarks."""
    require_complete_build()
    programs = set(make_words("check_PROGRAMS", "noinst_PROGRAMS",
                              "check_LTLIBRARIES"))
    for path in tracked_files():
        if not path.startswith(("contrib/", "deploy/", ".ci/")):
            continue
        for number, line in lines(path):
            for name in SOURCE_PATH.findall(line):
                if name not in programs and "/.libs" not in name and \
                        not os.path.exists(os.path.join(TOP, name)):
                    yield f"{path}:{number}: {name} does not exist"


RULES = [
    no_generated_file_is_committed,
    make_dist_ships_every_committed_file,
    scripts_name_existing_paths,
]
