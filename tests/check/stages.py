"""The stages of contrib/check: builds, test runs, fuzzing, simulation, coverage.

A stage is a generator of Result objects. Its argument is the tier: "ci", "full", "long", or ""
without one of those options. Its docstring appears in --list. A stage that yields a failed
build step ends there.
"""
import collections
import concurrent.futures
import dataclasses
import glob
import os
import re
import shutil
import subprocess

import analyzer
import gcov
import selection
from admission import SLOTS_PER_CPU
from analyzer import CLANG
from builds import configure, environment, make, make_variable, step
from commands import BUILD, CPUS, HERE, PEERS, TOP, progress, run
from results import Result, count_cases, count_test, failure, read_log
from runner import Test, automake_tests, run_once, run_tests

# The unit tests that cannot run under qemu-user, with the reason.
QEMU_SKIPS = {
    **{
        f"tests/unit/{name}": "qemu-user cannot start another arm64 program"
        for name in (
            "agent/test_program",
            "daemon/test_sandbox",
            *(
                f"controller/admission/test_{part}"
                for part in ("documents", "poller", "push", "validate")
            ),
        )
    },
    "tests/unit/metrics/collect/test_resource_usage": "qemu-user fakes /proc/self/stat",
}

# The folders of the programs that tests start. The examples are among them, which keeps them
# up to date.
EXAMPLES = ("contrib/",)
ALL_HELPERS = ("contrib/", "tests/")

FAST_LIBTOOL = f"LIBTOOL={HERE}/fast-libtool"

QUICK_FLAGS = ["CFLAGS=-O0"]
# Unoptimized programs need longer timeouts.
QUICK_ENV = {"SYSTEM_TEST_SLOW": "2"}


def configure_and_make(build, flags):
    """Configures BUILD/`build`, and builds the programs but no tests.

    `all` needs a call of make for itself, because its sub-make would otherwise write the same
    libraries concurrently with `check`.
    """
    yield configure(build, flags)
    yield make(build, "make", ["all", FAST_LIBTOOL])


def make_tests(build, tests, helper_folders, *arguments):
    """Builds `tests`, and the programs in `helper_folders` that are not tests themselves."""
    known = set(selection.all_tests(build))
    programs = [
        program
        for program in make_variable(build, "check_PROGRAMS")
        if program in tests or (program not in known and program.startswith(helper_folders))
    ]
    only_these = "check_PROGRAMS=" + " ".join(programs)
    return make(build, "make-tests", ["check", "TESTS=", only_these, FAST_LIBTOOL, *arguments])


def run_in(build, names, per_cpu, env=None, driver=None, others=(), marker=""):
    """Runs the tests `names` of a build, after the Test objects in `others`.

    With `marker`, a file in selection.MAIN_PATH_FOLDERS runs only the tests that have it.
    """
    tests = automake_tests(build, selection.longest_first(names), per_cpu, driver)
    for each in tests:
        each.env.update(env or {})
        if marker and each.name.startswith(selection.MAIN_PATH_FOLDERS):
            each.env["PYTEST_ADDOPTS"] = f"-m {marker}"
        else:
            each.slots = min(each.slots * selection.weight(each.name), SLOTS_PER_CPU)
    if not tests:
        yield failure("TESTS", "no tests")
    yield from run_tests(f"{build} tests", [*others, *tests])


def opa_release():
    """Returns the release of OPA that contrib/peers installs."""
    return "".join(re.findall(r"^OPA=(\S+)", read_log(f"{TOP}/contrib/peers"), re.M))


def opa_cases(build, *flags):
    """Returns a Test for each suite of OPA's cases. One that is missing reports a skip."""
    cases = os.environ.get("REGO_CASES") or f"{PEERS}/opa_cases-{opa_release()}/cases"
    formatter_cases = os.environ.get("REGO_FORMAT") or f"{cases}/../format"
    folder, tests = f"{BUILD}/{build}", []
    for name, runner, arguments, path in [
        ("conformance", "conformance", flags, cases),
        ("compile-errors", "conformance", [], f"{cases}/../compile"),
        ("formatter", "format_conformance", [], formatter_cases),
    ]:
        if os.path.isdir(path):
            program = f"{folder}/tests/conformance/rego/{runner}"
            command, count = [program, *arguments, os.path.abspath(path)], count_cases
        else:
            reason = (
                "OPA's test cases are missing: contrib/peers opa_cases copies them from the Go"
                " module github.com/open-policy-agent/opa"
            )
            command, count = ["sh", "-c", 'echo "skipped: $0"; exit 77', reason], count_test
        log = f"{folder}/rego-{name}.log"
        tests.append(Test(name, command, log, folder, SLOTS_PER_CPU // 2, count=count))
    return tests


def peers(tier):
    """Install the third-party programs that the integration tests use."""
    group = {"": "default", "ci": "ci", "full": "full", "long": "long"}[tier]
    command = [f"{TOP}/contrib/peers", group]
    result = step("contrib/peers", command, f"{BUILD}/peers.log", env={"PEERS": PEERS})
    if not tier:
        # A missing peer only causes skips, each with its reason.
        result.failed = 0
    yield result


def autoreconf(_tier):
    """Generate configure and Makefile.in, if one of their inputs has changed."""
    inputs = [f"{TOP}/configure.ac", f"{TOP}/Makefile.am"]
    for folder in ("contrib", "deploy", "policies", "src", "tests"):
        inputs += glob.glob(f"{TOP}/{folder}/**/module.mk", recursive=True)
    outputs = [f"{TOP}/configure", f"{TOP}/Makefile.in"]
    if all(map(os.path.exists, outputs)):
        if min(map(os.path.getmtime, outputs)) >= max(map(os.path.getmtime, inputs)):
            return
    yield step("autoreconf", ["autoreconf", "-fi"], f"{BUILD}/autoreconf.log")


def changed(_tier):
    """Run the lint, and the tests of the changed files, in the quick build."""
    files = selection.changed_files()
    # Without ruff and mypy, their rules report a skip.
    command = [f"{TOP}/contrib/peers", "python_linters"]
    run("contrib/peers", command, f"{BUILD}/peers.log", env={"PEERS": PEERS})
    yield configure("quick", QUICK_FLAGS)
    tests, slow = selection.changed_tests(files)
    # A warning would fail --ci later. make rebuilds nothing for a change of flags.
    strict = "CFLAGS=-O0 -Werror"
    yield make("quick", "make", ["all", FAST_LIBTOOL, strict])
    if programs := [name for name in make_variable("quick", "check_PROGRAMS") if name in tests]:
        yield make("quick", "make-tests", [*programs, FAST_LIBTOOL, strict])
    yield from run_in("quick", tests, 3, {**QUICK_ENV, "LINT_FILES": "\n".join(files)})
    print(f"Changed files: {len(files)}. Test files: {len(tests)}.")
    if slow:
        print("Left to contrib/check --ci, because they are slow: " + ", ".join(slow))


def build_quick(_tier):
    """Build the programs and the quick tests without optimization, as contrib/demo does."""
    yield from configure_and_make("quick", QUICK_FLAGS)
    yield make_tests("quick", selection.quick_tests(), EXAMPLES, "check_LTLIBRARIES=")


def quick(_tier):
    """Run the quick unit, system and lint tests, and OPA's cases."""
    tests = selection.quick_tests()
    yield from run_in("quick", tests, 3, QUICK_ENV, others=opa_cases("quick"))
    left = collections.Counter(
        "/".join(test.split("/")[:-1][:2]) or "."
        for test in selection.all_tests("quick")
        if test not in tests
    )
    print(
        f"Left to contrib/check --full: sanitizers, fuzzing, and {left.total()} test files: "
        + ", ".join(f"{count} in {folder}" for folder, count in left.most_common())
    )


def build_gcc(tier):
    """Build the programs and the tests with gcc and optimization."""
    # Debug information costs up to a fifth of the compile time. The other builds have it.
    yield from configure_and_make("gcc", ["--enable-werror", "CFLAGS=-O2"] if tier else [])
    yield make_tests("gcc", selection.optimized_tests(tier), ALL_HELPERS)


def test(tier):
    """Run the tests in the optimized build; under --ci, those that do not run under ASan."""
    marker = selection.MAIN_PATH_MARKER if tier == "ci" else ""
    env = {"LIMIT_SEEDS": "10"} if tier in ("full", "long") else None
    # Up to four tests share a CPU, because most of these wait for daemons.
    yield from run_in("gcc", selection.optimized_tests(tier), 4, env, marker=marker)


def rego(tier):
    """Run OPA's conformance, compile error and formatter cases in the optimized build."""
    flags = ["--ways"] if tier else []
    yield from run_tests("OPA's cases", opa_cases("gcc", *flags))


def build_asan(tier):
    """Build with AddressSanitizer and UndefinedBehaviorSanitizer."""
    flags = ["--enable-werror", "--enable-asan", "--enable-ubsan", "CFLAGS=-O0 -g1"]
    yield configure("asan", flags)
    # Optimization doubles the compile time. It pays only where the tests spend their time.
    hot_objects = " ".join(f"src/{name}/%.lo" for name in ("base", "value", "rego", "decision"))
    yield make("asan", "make", ["all", FAST_LIBTOOL, f"--eval={hot_objects}: CFLAGS += -O1"])
    helpers = (*EXAMPLES, *selection.SANITIZED_FOLDERS) if tier == "ci" else ALL_HELPERS
    yield make_tests("asan", selection.asan_tests(tier), helpers)


def asan(tier):
    """Run the unit tests, OPA's cases and the fuzz corpora under ASan and UBSan."""
    # --ci has no stage `rego`, so OPA's cases run in all evaluation variants here.
    flags = ["--ways"] if tier == "ci" else []
    yield from run_in("asan", selection.asan_tests(tier), 3, others=opa_cases("asan", *flags))


def build_tsan(tier):
    """Build the multithreaded tests with ThreadSanitizer."""
    yield from configure_and_make("tsan", ["--enable-tsan", "CFLAGS=-O1 -g1"])
    yield make_tests("tsan", selection.tsan_tests(tier), (*EXAMPLES, "tests/system/"))


def tsan(tier):
    """Run the multithreaded tests under TSan."""
    yield from run_in("tsan", selection.tsan_tests(tier), 2)


def fuzzers():
    return sorted(
        os.path.basename(path).removesuffix(".c")
        for path in glob.glob(f"{TOP}/tests/fuzz/fuzz_*.c")
    )


def build_fuzz(_tier):
    """Build the fuzzers with clang, and check all code for clang's warnings."""
    flags = [f"CC={CLANG}", "--enable-werror", "--enable-fuzz", "--enable-asan", "CFLAGS=-O1 -g1"]
    yield from configure_and_make("fuzz", flags)
    yield make("fuzz", "make-fuzzers", [f"tests/fuzz/{name}" for name in fuzzers()])
    # The other tests are only parsed, so libtool has nothing to link, and -c is unused.
    compiler = f"CC={CLANG} -fsyntax-only -Qunused-arguments"
    parse_only = ["LIBTOOL=:", compiler, "CXX=$(CC)", "check_LTLIBRARIES="]
    yield make("fuzz", "make-tests", ["check", "TESTS=", *parse_only])


def fuzz(tier):
    """Run each libFuzzer target for FUZZ_SECONDS."""
    seconds = os.environ.get("FUZZ_SECONDS") or (600 if tier == "long" else 5)

    def run_fuzzer(name):
        subject = name.removeprefix("fuzz_")
        corpus = f"{BUILD}/fuzz/corpus/{subject}"
        os.makedirs(corpus, exist_ok=True)
        command = [
            f"{BUILD}/fuzz/tests/fuzz/{name}",
            # This is wall time, and the stage can get under 1% of a CPU beside the tests.
            "-timeout=120",
            f"-max_total_time={seconds}",
            "-rss_limit_mb=2048",
            "-verbosity=0",
            f"-artifact_prefix={BUILD}/fuzz/{name}-",
            corpus,
            f"{TOP}/tests/fuzz/corpus/{subject}",
        ]
        with progress(name, lambda: "running"):
            return count_test(run(name, command, f"{BUILD}/fuzz/{name}.log"))

    if not fuzzers():
        yield failure("tests/fuzz", "no fuzzers")
    with concurrent.futures.ThreadPoolExecutor(CPUS) as pool:
        yield from pool.map(run_fuzzer, fuzzers())


def analyze(_tier):
    """Run clang's static analyzer on all of src."""
    # With optimization, configure enables FORTIFY, which hides calls from the analyzer.
    yield configure("analyze", ["CFLAGS=-O0"])
    yield make("analyze", "make", make_variable("analyze", "generated_inputs"))
    yield from analyzer.analyze_sources("analyze")


def simulator(_tier):
    """Run SIM_SEEDS histories in the deterministic Raft simulator."""
    name = "tests/chaos/raft_sim/sim"
    command = [f"{BUILD}/gcc/{name}", "--seeds", os.environ.get("SIM_SEEDS") or "20000"]
    with progress("simulator", lambda: "running"):
        yield count_cases(run(name, command, f"{BUILD}/gcc/simulator.log"))


def soak(_tier):
    """Run all client libraries for SOAK_SECONDS, and look for leaks."""
    limit = int(os.environ.get("SOAK_SECONDS") or 3600) + 900  # As for other tests, to set up.
    driver = f"timeout {limit} {TOP}/tests/lib/py"
    tests = automake_tests("gcc", ["tests/integration/clients/test_soak.py"], 1, driver)
    yield from run_once("soak", tests)


def nodes(_tier):
    """Follow the Kubernetes guide on three real nodes, and drain, kill and upgrade them."""
    driver = f"timeout 3600 {TOP}/tests/lib/py"  # Three times what it takes on two cores.
    tests = automake_tests("gcc", ["tests/integration/kubernetes/test_three_nodes.py"], 1, driver)
    yield from run_once("nodes", tests)


def limits(_tier):
    """Fill the documented limits, do a team's day, and compare 1,000 with 10,000 targets."""
    command = ["make", "-C", f"{BUILD}/gcc", "tests/bench/cluster/agent_load_generator"]
    yield step("agent_load_generator", command, f"{BUILD}/agent_load_generator.log")
    driver = f"timeout 3600 {TOP}/tests/lib/py"
    files = [f"tests/bench/cluster/test_{name}.py" for name in ("limits", "operator_growth")]
    tests = automake_tests("gcc", files, 1, driver)
    yield from run_once("limits", tests)


def endurance(_tier):
    """Run the release's archive for two hours with real services, and review what it did."""
    command = [f"{TOP}/contrib/release", "archive"]
    yield step("contrib/release", command, f"{BUILD}/release.log", env={"BUILD": BUILD})
    (archive,) = glob.glob(f"{BUILD}/dist/regent-*-linux-*.tar.gz")
    folder = f"{BUILD}/endurance"
    shutil.rmtree(folder, ignore_errors=True)
    driver = f"timeout 3h {TOP}/tests/lib/py"
    (review,) = automake_tests("gcc", ["tests/endurance/test_review.py"], 1, driver)
    review.env.update(ARCHIVE=archive, RECORD=folder)
    yield from run_once("endurance", [review])
    print(f"Read {folder}/timeline.txt as the person on call would.")


def predecessor():
    """Returns the commit in the file `predecessor`, and the folder of its build."""
    (commit,) = re.findall(r"^\w+$", read_log(f"{HERE}/predecessor"), re.M)
    return commit, f"{BUILD}/predecessor-{commit[:9]}"


def build_predecessor(_tier):
    """Build the commit that tests/check/predecessor names."""
    commit, folder = predecessor()
    lookup = ["git", "-C", TOP, "cat-file", "-e", commit + "^{commit}"]
    if subprocess.run(lookup, capture_output=True, check=False).returncode != 0:
        remedy = "use a Git clone, and run git fetch --unshallow if it is shallow"
        yield failure("tests/check/predecessor", f"cannot find the commit {commit}: {remedy}")
        return
    os.makedirs(folder, exist_ok=True)
    # A newer compiler may warn about the older source, so warnings are no errors here.
    script = """
        if [ ! -e Makefile ]; then
            git -C "$1" archive "$2" | tar -x
            autoreconf -fi
            "$CONFIG_SHELL" ./configure -q CFLAGS=-O0
        fi
        make -j"$3" "$4" regent regentd regent-agent
    """
    arguments = [TOP, commit, str(CPUS), FAST_LIBTOOL]
    command = ["bash", "-euo", "pipefail", "-c", script, "bash", *arguments]
    yield step(f"build {commit[:9]}", command, f"{folder}.log", folder, environment())


def upgrade(_tier):
    """Upgrade from the predecessor and roll back under load, and compare the agents' answers."""
    tests = [
        f"tests/chaos/test_rolling_upgrade{part}.py" for part in ("", "_agents_first", "_answers")
    ]
    yield from run_in("gcc", tests, 3, {"PREVIOUS_BUILD": predecessor()[1]})


def build_coverage(_tier):
    """Build with gcov instrumentation."""
    yield from configure_and_make("coverage", ["--enable-coverage", "CFLAGS=-O0"])
    yield make_tests("coverage", selection.unoptimized_tests("coverage"), ALL_HELPERS)


def coverage(_tier):
    """Run the tests and report line coverage per subsystem."""
    folder = f"{BUILD}/coverage"
    gcov.reset(folder)
    tests, env = selection.unoptimized_tests("coverage"), {"SYSTEM_TEST_SLOW": "3"}
    yield from run_in("coverage", tests, 4, env, others=opa_cases("coverage"))
    print(gcov.report(folder, TOP))


def hide_daemon_libraries(folder):
    """Returns configure flags under which any use of libraft, LMDB or nng fails."""
    for name in ("raft.h", "lmdb.h", "nng/nng.h", "libraft.so", "liblmdb.so", "libnng.so"):
        os.makedirs(os.path.dirname(f"{folder}/{name}"), exist_ok=True)
        with open(f"{folder}/{name}", "w", encoding="utf-8") as file:
            file.write(
                f"#error {name} is hidden\n"
                if name.endswith(".h")
                else f"INPUT({name}-is-hidden)\n"
            )
    return [f"CPPFLAGS=-I{folder}", f"LDFLAGS=-L{folder} -fuse-ld=lld"]


def build_no_daemons(_tier):
    """Build with --disable-daemons, with libraft, LMDB and nng hidden."""
    folder = f"{BUILD}/no-daemons"
    shutil.rmtree(f"{folder}/installed", ignore_errors=True)
    flags = ["--disable-daemons", "--enable-werror", "CFLAGS=-O0"]
    yield from configure_and_make("no-daemons", flags + hide_daemon_libraries(f"{folder}/hidden"))
    yield make_tests("no-daemons", selection.unoptimized_tests("no-daemons"), ALL_HELPERS)
    yield make("no-daemons", "make-install", ["install", f"DESTDIR={folder}/installed"])


def no_daemons(_tier):
    """Run the tests of the build without daemons, and check what it installs."""
    paths = glob.glob(f"{BUILD}/no-daemons/installed/usr/local/*bin/*")
    programs = [os.path.basename(path) for path in paths]
    if programs == ["regent"]:
        yield Result("make install", passed=1)
    else:
        yield failure("make install", f"installed {programs}, not only regent")
    yield from run_in("no-daemons", selection.unoptimized_tests("no-daemons"), 4)


def distcheck(_tier):
    """Build, test, install and uninstall the release tarball."""
    yield configure("distcheck", [])
    # The tarball's completeness does not depend on optimization.
    flags = "DISTCHECK_CONFIGURE_FLAGS=--enable-werror CFLAGS=-O0"
    yield make("distcheck", "make", ["distcheck", flags])
    yield Result("make distcheck", passed=1)


def build_arm64(_tier):
    """Cross-compile the programs and the tests for arm64."""
    # Debian's cross GCC is too old for C23, so clang compiles, with that GCC's runtime libraries.
    for command in (
        [f"{TOP}/contrib/setup", CLANG, "g++-aarch64-linux-gnu", "qemu-user"],
        [f"{HERE}/sysroot", "arm64", f"{BUILD}/arm64/sysroot"],
    ):
        yield step("sysroot", command, f"{BUILD}/arm64/sysroot.log")
    root = f"{BUILD}/arm64/sysroot/root"
    # Without shared libraries, no test is a libtool script, which qemu cannot run.
    flags = [
        "--host=aarch64-linux-gnu",
        "--enable-werror",
        "--disable-shared",
        f"CC={CLANG} --target=aarch64-linux-gnu --gcc-toolchain=/usr --sysroot={root}",
        f"CFLAGS={os.environ.get('CFLAGS', '-O2')}",
        f"PKG_CONFIG=env PKG_CONFIG_SYSROOT_DIR={root} pkg-config",
        f"PKG_CONFIG_LIBDIR={root}/usr/lib/aarch64-linux-gnu/pkgconfig:{root}/usr/share/pkgconfig",
        f"EMULATOR=qemu-aarch64 -L {root}",
    ]
    yield from configure_and_make("arm64", flags)
    yield make("arm64", "make-tests", ["check", "TESTS=", "check_LTLIBRARIES="])


def arm64(_tier):
    """Run the unit tests for arm64 under qemu-user."""
    programs = make_variable("arm64", "check_PROGRAMS")
    tests = [
        name
        for name in make_variable("arm64", "TESTS")
        if name.startswith("tests/unit/") and name in programs
    ]
    for name, reason in QEMU_SKIPS.items():
        tests.remove(name)
        yield Result(name, skips=[reason])
    yield from run_in("arm64", tests, 1, driver="timeout 1800 $(EMULATOR)")


@dataclasses.dataclass
class Stage:
    name: str
    function: object
    needs: str = ""  # the stage that is selected with this one, and must succeed first
    after: tuple = ()  # the stages that must end first, if they are selected
    uses_peers: bool = False
    # The stages of a lane run in the order of STAGES, and the lanes beside each other.
    lane: str = "main"


# This lane runs at the lowest priority. It uses the CPU time that the waiting tests leave.
BACKGROUND = "background"
SANITIZERS = ("asan", "tsan")

STAGES = [
    Stage("peers", peers, lane="peers"),
    Stage("autoreconf", autoreconf),
    Stage("changed", changed, "autoreconf"),
    Stage("build-quick", build_quick, "autoreconf"),
    Stage("quick", quick, "build-quick"),
    Stage("build", build_gcc, "autoreconf"),
    Stage("test", test, "build", uses_peers=True),
    Stage("rego", rego, "build", uses_peers=True),
    # The tests start sooner if the first build need not share the CPUs with this one.
    Stage("build-asan", build_asan, "autoreconf", after=("build",), lane=BACKGROUND),
    Stage("asan", asan, "build-asan", uses_peers=True, lane="asan"),
    Stage("build-tsan", build_tsan, "build", lane=BACKGROUND),
    Stage("tsan", tsan, "build-tsan", lane="tsan"),
    Stage("build-predecessor", build_predecessor, "build", lane=BACKGROUND),
    Stage("build-fuzz", build_fuzz, "autoreconf", lane=BACKGROUND),
    Stage("fuzz", fuzz, "build-fuzz", lane=BACKGROUND),
    Stage("analyze", analyze, "autoreconf", lane=BACKGROUND),
    Stage("simulator", simulator, "build", lane=BACKGROUND),
    # The remaining stages have the normal priority, so they would slow down running tests.
    Stage("soak", soak, "build", after=SANITIZERS, uses_peers=True),
    Stage("nodes", nodes, "build", after=SANITIZERS, uses_peers=True),
    Stage("limits", limits, "build", after=SANITIZERS, uses_peers=True),
    Stage("endurance", endurance, "build", after=SANITIZERS, uses_peers=True),
    Stage("upgrade", upgrade, "build-predecessor", after=SANITIZERS),
    Stage("build-coverage", build_coverage, "autoreconf", after=SANITIZERS),
    Stage("coverage", coverage, "build-coverage", uses_peers=True),
    Stage("build-no-daemons", build_no_daemons, "autoreconf", after=SANITIZERS),
    Stage("no-daemons", no_daemons, "build-no-daemons", uses_peers=True),
    Stage("distcheck", distcheck, "autoreconf", after=SANITIZERS),
    Stage("build-arm64", build_arm64, "autoreconf", after=SANITIZERS),
    Stage("arm64", arm64, "build-arm64"),
]

FULL_STAGES = ["test", "rego", "asan", "tsan", "fuzz", "analyze", "upgrade"]
TIER_STAGES = {
    "": ["quick"],
    "ci": ["test", "asan"],
    "full": FULL_STAGES,
    "long": [
        *FULL_STAGES,
        "simulator",
        "soak",
        "nodes",
        "limits",
        "coverage",
        "no-daemons",
        "distcheck",
        "arm64",
    ],
}
