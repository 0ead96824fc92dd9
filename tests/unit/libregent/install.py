#!/usr/bin/env python3
"""Tests the installed libregent: a clean prefix, pkg-config, C and C++.

Installs the library, headers and .pc file from $builddir into a temporary prefix, then
builds and runs programs against only that prefix.
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
SOURCE = os.path.abspath(os.path.join(HERE, "..", "..", ".."))
BUILD = os.path.abspath(os.environ.get("builddir", "."))
EXAMPLES = os.path.join(SOURCE, "contrib", "examples")
SHOP = os.path.join(SOURCE, "tests", "unit", "cli", "data", "shop")
PARTS = [
    "install-libLTLIBRARIES",
    "install-regentincludeHEADERS",
    "install-pkgconfigDATA",
    "install-exec-hook",
]
TIME_MAX_S = 240
TLS_MAX = 128  # bytes

PROGRAM = """
#include <regent/rego.h>
#include <regent/version.h>
#include <stdio.h>
#include <string.h>
int main(void)
{
    const char *text = "package p\\nx := input.y + 1";
    struct regent_module module = { "p.rego", text, 0 };
    struct regent_policy *policy;
    struct regent_query *query;
    struct regent_eval *eval = regent_eval_new();

    module.len = strlen(text);
    if (regent_policy_new(&module, 1, NULL, &policy, NULL) != REGENT_OK ||
        regent_query_new(policy, "data.p.x", &query, NULL) != REGENT_OK ||
        regent_eval_set_input_json(eval, "{\\"y\\": 41}", 9) != REGENT_OK ||
        regent_eval_run(eval, query) != REGENT_OK)
        return 1;
    puts(regent_value_to_json(regent_eval_memory(eval),
        regent_eval_result(eval), NULL));
    regent_query_free(query);
    regent_policy_free(policy);
    regent_eval_free(eval);
    return 0;
}
"""


def run(*args, **kwargs):
    done = subprocess.run(args, capture_output=True, text=True, timeout=TIME_MAX_S, **kwargs)
    assert "Sanitizer" not in done.stderr, done.stderr
    return done


def run_ok(*args, **kwargs):
    done = run(*args, **kwargs)
    assert done.returncode == 0, (args, done.stdout, done.stderr)
    return done.stdout


def variable(name):
    """Return the value of a variable in the build's Makefile."""
    with open(os.path.join(BUILD, "Makefile"), encoding="utf-8") as file:
        return re.search(rf"^{name} = *(.*)$", file.read(), re.M).group(1)


class Prefix:
    """An installation prefix that contains only libregent."""

    def __init__(self, path):
        self.path = path
        env = {k: v for k, v in os.environ.items() if k not in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL")}
        run_ok("make", "-s", "-C", BUILD, f"prefix={path}", *PARTS, env=env)
        pc = os.path.join(path, "lib", "pkgconfig")
        config = ["pkg-config", f"--define-variable=prefix={path}"]
        env = {**os.environ, "PKG_CONFIG_PATH": pc}
        self.cflags = run_ok(*config, "--cflags", "regent", env=env).split()
        self.libs = run_ok(*config, "--libs", "regent", env=env).split()

    def build(self, compiler, *args):
        out = os.path.join(self.path, "program")
        run_ok(
            *compiler,
            "-Wall",
            "-Wextra",
            "-Werror",
            "-pedantic",
            *variable("DEV_CFLAGS").replace("-fsanitize=fuzzer-no-link", "").split(),
            *args,
            *self.cflags,
            "-o",
            out,
            *self.libs,
            "-lpthread",
        )
        return out

    def run(self, program, *args, **kwargs):
        lib = os.path.join(self.path, "lib")
        return run(program, *args, env={**os.environ, "LD_LIBRARY_PATH": lib}, **kwargs)


def compilers():
    yield [*variable("CC").replace("ccache ", "").split(), "-std=c99"], "c"
    cc = variable("CC")
    cxx = "clang++-22" if "clang" in cc else "g++"
    if shutil.which(cxx):
        yield [cxx, "-std=c++11", "-Wno-maybe-uninitialized"] if cxx == "g++" else [
            cxx,
            "-std=c++11",
        ], "c++"


def header_is_enough_for_c_and_cplusplus(prefix):
    source = os.path.join(prefix.path, "program.c")
    with open(source, "w", encoding="utf-8") as file:
        file.write(PROGRAM)
    for compiler, language in compilers():
        program = prefix.build(compiler, "-x", language, source, "-x", "none")
        done = prefix.run(program)
        assert (done.stdout, done.returncode) == ("42\n", 0), done


def installed_headers_are_self_contained(prefix):
    folder = os.path.join(prefix.path, "include", "regent")
    assert sorted(os.listdir(folder)) == ["rego.h", "version.h"]
    for name in os.listdir(folder):
        with open(os.path.join(folder, name), encoding="utf-8") as file:
            for what in re.findall(r"#include (.*)", file.read()):
                assert re.match(r"<(std\w+|string|math|regent/version)\.h>$", what), (name, what)


def static_library_hides_internal_symbols(prefix):
    source = os.path.join(prefix.path, "program.c")
    with open(source, "w", encoding="utf-8") as file:
        file.write("void *arena_new(void);\nvoid *arena_new(void) " "{ return 0; }\n" + PROGRAM)
    packages = "libarchive", "libcrypto", "libcurl", "re2", "yaml-0.1"
    libs = run_ok("pkg-config", "--libs", *packages).split()
    shared, prefix.libs = prefix.libs, [
        os.path.join(prefix.path, "lib", "libregent.a"),
        *libs,
        "-lmpfr",
        "-lgmp",
        "-lunistring",
        "-lstdc++",
        "-lm",
    ]
    try:
        program = prefix.build(next(compilers())[0], source)
    finally:
        prefix.libs = shared
    assert run(program).stdout == "42\n"


def examples_build_and_run(prefix):
    compiler = variable("CC").replace("ccache ", "").split()
    program = prefix.build([*compiler, "-std=gnu11"], os.path.join(EXAMPLES, "eval_stdin.c"))
    done = prefix.run(program, SHOP, "data.shop.allow", input='{"user": "ada"}\n{"user": "eve"}\n')
    assert (done.stdout, done.returncode) == ("true\nfalse\n", 0), done
    done = prefix.run(
        program, os.path.join(SHOP, "shop.rego"), "data.shop.nothing", input="{}\n{\n"
    )
    assert (done.stdout, done.returncode) == ("\n", 1), done
    assert "eval_stdin: " in done.stderr
    done = prefix.run(program, os.path.join(SHOP, "nowhere"), "x", input="")
    assert done.returncode == 1 and "nowhere" in done.stderr, done
    program = prefix.build([*compiler, "-std=gnu11"], os.path.join(EXAMPLES, "eval_threads.c"))
    done = prefix.run(program, "3", "200")
    assert done.returncode == 0, done
    assert done.stdout == (
        "3 threads, 200 requests each: 366 allowed, "
        "0 failed\nthe evaluation was cancelled\n"
        "the evaluation exceeded a limit\n"
    ), done


def library_can_be_loaded_with_dlopen(prefix):
    """Python, Java and plugin hosts use dlopen(), which leaves only a few hundred bytes of
    static TLS for all loaded libraries.
    """
    library = os.path.join(prefix.path, "lib", "libregent.so")
    headers = run_ok("readelf", "-lW", library)
    size = int(re.search(r"^ *TLS(?: +0x\w+){4} +0x(\w+)", headers, re.M)[1], 16)
    assert size <= TLS_MAX, f"{size} bytes of thread-local variables"
    if "-fsanitize" not in variable("DEV_CFLAGS"):
        run_ok(sys.executable, "-c", "import ctypes, sys; ctypes.CDLL(sys.argv[1])", library)


def library_loads_nothing_that_it_does_not_use(prefix):
    """libtool puts --as-needed after the libraries, and only Debian's GCC has it by default."""
    if "-fsanitize" not in variable("DEV_CFLAGS"):
        done = run("ldd", "--unused", os.path.join(prefix.path, "lib", "libregent.so"))
        assert done.returncode == 0, done.stdout


def symbols_are_those_of_the_headers(prefix):
    with open(os.path.join(prefix.path, "include", "regent", "rego.h"), encoding="utf-8") as file:
        text = re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)
    declared = set(re.findall(r"\b(regent_\w+)\(", re.sub(r"typedef[^;]*;", "", text)))
    shown = run_ok("nm", "-D", "--defined-only", os.path.join(prefix.path, "lib", "libregent.so"))
    names = {line.split()[-1] for line in shown.splitlines()}
    assert {f"{name}@@REGENT_0.1" for name in declared} == {name for name in names if "@@" in name}
    # Some linkers show the version itself, others do not.
    assert {name for name in names if "@@" not in name} <= {"REGENT_0.1"}


def manual_names_every_function(_prefix):
    with open(os.path.join(SOURCE, "include", "regent", "rego.h"), encoding="utf-8") as file:
        text = re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)
    with open(os.path.join(SOURCE, "src", "libregent", "regent_rego.3"), encoding="utf-8") as file:
        manual = file.read()
    with open(os.path.join(SOURCE, "src", "libregent", "module.mk"), encoding="utf-8") as file:
        links = file.read()
    for name in sorted(set(re.findall(r"\b(regent_\w+)\(", text))):
        assert re.search(rf"\b{name}\b", manual), f"{name} is not in the page"
        assert f"{name}.3" in links, f"{name} has no link to the page"


TESTS = [
    header_is_enough_for_c_and_cplusplus,
    installed_headers_are_self_contained,
    static_library_hides_internal_symbols,
    examples_build_and_run,
    library_can_be_loaded_with_dlopen,
    library_loads_nothing_that_it_does_not_use,
    symbols_are_those_of_the_headers,
    manual_names_every_function,
]


def main():
    failed = 0
    with tempfile.TemporaryDirectory() as folder:
        prefix = Prefix(folder)
        for test in TESTS:
            try:
                test(prefix)
                print(f"ok: {test.__name__}")
            except AssertionError as e:
                failed += 1
                print(f"FAILED: {test.__name__}: {e}")
    print(f"{len(TESTS) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
