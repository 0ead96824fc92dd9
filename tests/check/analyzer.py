"""Runs clang's static analyzer, with its default checkers, on each source file in src."""
import concurrent.futures
import os
import shlex

from builds import make_text, make_variable
from commands import BUILD, CPUS, HERE, TOP, progress, run
from results import Result, failure, require_success

# Each release of clang has other warnings and findings, so all stages name this one.
CLANG = "clang-22"

# The shallow mode follows calls only into very small functions, and max-nodes limits the steps
# per function. With the defaults, the analysis would take over two hours instead of ten minutes.
EFFORT = "mode=shallow,max-nodes=8000"

OPTIONS = [
    "--analyze",
    *("--analyzer-output", "text"),
    *("-Xanalyzer", "-analyzer-werror"),
    *("-Xanalyzer", "-analyzer-config", "-Xanalyzer", EFFORT),
]

MODEL = f"{HERE}/analyzer_model.h"
# These files define the functions that the model replaces.
MODELED_SOURCES = ("src/base/err.c", "src/base/mem.c")


def source_files(build):
    """Returns the files in src that BUILD/`build` compiles.

    This omits generated files, and the adapter for the release of libraft that is not installed.
    """
    return sorted(
        name
        for name in set(make_variable(build, "SOURCES"))
        if name.startswith("src/")
        and name.endswith((".c", ".cc"))
        and os.path.exists(f"{TOP}/{name}")
    )


def analyze_sources(build):
    """Yields a Result for each source file, which fails if the analyzer has a finding in it.

    The compiler flags are those of BUILD/`build`. A clean run counts as one passed test.
    """
    folder = f"{BUILD}/{build}"
    expressions = "$(DEFS) $(DEFAULT_INCLUDES) $(AM_CPPFLAGS)", "$(AM_CFLAGS)", "$(AM_CXXFLAGS)"
    preprocessor_flags, c_flags, cxx_flags = map(shlex.split, make_text(build, *expressions))
    sources = source_files(build)
    results = []

    def analyze(source):
        if source.endswith(".cc"):
            flags = cxx_flags
        elif source in MODELED_SOURCES:
            flags = c_flags
        else:
            flags = [*c_flags, "-include", MODEL]
        command = [CLANG, *OPTIONS, *preprocessor_flags, *flags, f"{TOP}/{source}"]
        return require_success(run(source, command, f"{folder}/{source}.log", folder))

    with progress("analyzer", lambda: f"{len(results)} of {len(sources)} files done"):
        with concurrent.futures.ThreadPoolExecutor(CPUS) as pool:
            for result in pool.map(analyze, sources):
                results.append(result)
    yield from results
    if not results:
        yield failure("src", "no source files")
    elif not any(result.failed for result in results):
        yield Result("src", passed=1)
