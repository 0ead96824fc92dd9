"""The stages of contrib/check: builds, test runs, fuzzing, simulation, coverage.

A stage is a generator of Result objects. Its docstring appears in --list.
"""
import collections
import concurrent.futures
import contextlib
import dataclasses
import fnmatch
import glob
import os
import re
import shutil
import signal
import subprocess
import threading

import gcov
from results import Result, failure, from_automake, from_runner, read_log

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.normpath(os.path.join(HERE, "..", "..", ".."))
BUILD = os.path.abspath(os.environ.get("BUILD") or f"{TOP}/build")
PEERS = os.path.abspath(os.environ.get("PEERS") or f"{TOP}/build/peers")
CPUS = len(os.sched_getaffinity(0))

# A command that takes this long hangs. Each test has its own, shorter limit.
COMMAND_TIMEOUT_S = 4 * 3600

# Evidence of a real bug, however rarely it shows. Such a failure is not retried.
CRASH = re.compile(
    r"Sanitizer:|runtime error:|Assertion .* failed" r"|with exception:| -(4|6|7|8|11)$", re.M
)

# The library functions through which a unit test can start a thread.
THREAD_SYMBOLS = re.compile(
    r"pthread_create|uv_loop_init|uv_queue_work|MHD_start_daemon|nng_\w+_open"
)

# The tests in these folders start daemons.
DAEMON_TEST_FOLDERS = tuple(
    f"tests/{name}/" for name in ("attack", "chaos", "clients", "kubernetes", "peers", "system")
)

# The unit tests that cannot run under qemu-user, with the reason.
QEMU_SKIPS = {
    **{
        f"tests/unit/storage/raft/test_{name}": "qemu-user lacks the kernel AIO of libraft"
        for name in ("bootstrap", "cluster", "disk", "truncate")
    },
    **{
        f"tests/unit/{name}": "qemu-user cannot start another arm64 program"
        for name in (
            "agent/test_program",
            "daemon/test_sandbox",
            *(
                f"controller/bundles/test_{part}"
                for part in ("documents", "poller", "push", "validate")
            ),
        )
    },
    "tests/unit/metrics/collect/test_resource_usage": "qemu-user fakes /proc/self/stat",
}

# Set when the run is interrupted. No command starts after that.
interrupted = threading.Event()

# The commands that are running, by the path of their log.
running = {}


@dataclasses.dataclass
class Options:
    ci: bool  # also set by --long
    long: bool


def terminate_descendants(pid):
    """Sends SIGTERM to all descendants, whatever their process group."""
    children = subprocess.run(
        ["ps", "-o", "pid=", "--ppid", str(pid)], text=True, capture_output=True, check=False
    ).stdout.split()
    for child in map(int, children):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            # Stop the child first, so that it cannot start the next job.
            os.kill(child, signal.SIGSTOP)
            terminate_descendants(child)
            os.kill(child, signal.SIGTERM)
            os.kill(child, signal.SIGCONT)


def run(command, log, cwd=TOP, env=None):
    """Runs a command with its output in `log`, and returns its exit status.

    As in the shell, 124 means a timeout and 127 a command that cannot start.
    """
    if interrupted.is_set():
        raise InterruptedError("interrupted")
    os.makedirs(os.path.dirname(log), exist_ok=True)
    with open(log, "w", encoding="utf-8") as output:
        try:
            process = subprocess.Popen(
                command,
                cwd=cwd,
                env={**os.environ, **(env or {})},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        except OSError as error:
            print(error, file=output)
            return 127
    running[log] = command
    try:
        return process.wait(COMMAND_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        terminate_descendants(process.pid)
        process.kill()
        process.wait()
        return 124
    finally:
        del running[log]


def progress(log, command):
    """Describes how far a running command is, from what automake has printed."""
    name, text = os.path.relpath(log, BUILD).removesuffix(".log"), read_log(log)
    tests = [
        test
        for word in command
        if word.startswith("TESTS=")
        for test in word.removeprefix("TESTS=").split()
    ]
    if tests:
        verdicts = re.findall(r"^(PASS|SKIP|FAIL|ERROR): ", text, re.M)
        failed = verdicts.count("FAIL") + verdicts.count("ERROR")
        return f"{name}: {len(verdicts)} of {len(tests)} done" + f", {failed} failed" * bool(failed)
    built = len(re.findall(r"^  (CC|CCLD|GEN) ", text, re.M))
    return name + f": {built} files built" * bool(built)


def make_variable(build, name, *assignments):
    """Returns the words of a variable of the Makefile in BUILD/`build`."""
    return subprocess.check_output(
        [
            "make",
            "-s",
            "-f",
            "Makefile",
            f"--eval=print: ; $(info $({name}))",
            "print",
            *assignments,
        ],
        cwd=f"{BUILD}/{build}",
        text=True,
    ).split()


def configure_and_make(build, flags, *make_calls):
    """Configures BUILD/`build`, then runs make once per list of arguments.

    The calls are separate because `all` starts a sub-make, which would write the
    same libraries concurrently with `check`.
    """
    folder = f"{BUILD}/{build}"
    # dash halves the time of configure and of libtool, which runs once per file.
    # mold saves two thirds of the link time.
    shell = shutil.which("dash") or "/bin/sh"
    env = {"CONFIG_SHELL": shell, "LDFLAGS": os.environ.get("LDFLAGS", "") + " -fuse-ld=mold"}
    steps = [("configure", [shell, f"{TOP}/configure", "-q", *flags])]
    steps += [
        ("make", ["make", f"-j{CPUS}", *arguments])
        for arguments in make_calls or (["all"], ["check", "TESTS="])
    ]
    for name, command in steps:
        if status := run(command, f"{folder}/{name}.log", folder, env):
            yield failure(name, f"exit status {status}", f"{folder}/{name}.log")
            return


def make_check(build, tests, jobs, arguments, env):
    """Runs `tests` with `make check`. Returns one Result per test."""
    folder, selection = f"{BUILD}/{build}", "TESTS=" + " ".join(tests)
    logs = [f"{folder}/{log}" for log in make_variable(build, "TEST_LOGS", selection)]
    for log in logs:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(log.removesuffix(".log") + ".trs")
    # The comparisons with OPA find the program through $OPA.
    opa = {"OPA": path for path in sorted(glob.glob(f"{PEERS}/opa-*"))}
    status = run(
        ["make", "-f", "Makefile", f"-j{jobs}", "check", selection, *arguments],
        f"{folder}/check.log",
        folder,
        {"PEERS": PEERS, **opa, **env},
    )
    results = [from_automake(test, log) for test, log in zip(tests, logs, strict=True)]
    if not tests or (status and not any(result.failed for result in results)):
        results.append(
            failure(
                "make check",
                f"exit status {status}" if tests else "no tests",
                f"{folder}/check.log",
            )
        )
    return results


def run_tests(build, tests=None, jobs=4 * CPUS, arguments=(), env=None):
    """Runs tests in parallel, then each failed one alone to detect flakiness.

    The default for `jobs` exceeds the number of CPUs because system tests mostly
    wait. The retry only labels a failure; it never changes the counts.
    """
    tests = make_variable(build, "TESTS") if tests is None else tests
    for result in make_check(build, tests, jobs, arguments, env or {}):
        if (
            result.failed
            and result.log
            and result.name in tests
            and result.error != "timed out"
            and not CRASH.search(read_log(result.log))
        ):
            result.log = shutil.copy(result.log, result.log + ".first")
            retry = make_check(
                build, [result.name], 1, arguments, {**(env or {}), "TEST_AGAIN": "yes"}
            )[0]
            result.flaky = (
                retry.passed > 0 and not retry.failed and set(retry.skips) <= set(result.skips)
            )
        yield result


def run_rego_cases(build, *flags):
    cases = os.environ.get("REGO_CASES") or f"{TOP}/../shared/opa/cases"
    suites = [
        ("conformance", ["conformance", *flags], cases),
        ("compile-errors", ["conformance"], f"{cases}/../compile"),
        (
            "formatter",
            ["format_conformance"],
            os.environ.get("REGO_FORMAT") or f"{cases}/../format",
        ),
    ]
    for name, (runner, *arguments), folder in suites:
        if not os.path.isdir(folder):
            yield Result(
                name,
                skips=[
                    "OPA's test cases are missing: set " "REGO_CASES (see contrib/check --help)"
                ],
            )
            continue
        log = f"{BUILD}/{build}/rego-{name}.log"
        yield from_runner(
            name,
            log,
            run(
                [
                    f"{BUILD}/{build}/tests/conformance/rego/{runner}",
                    *arguments,
                    os.path.abspath(folder),
                ],
                log,
                f"{BUILD}/{build}",
            ),
        )


def can_start_threads(program):
    """Inspects a test of the gcc build. A libtool wrapper script may start any."""
    nm = subprocess.run(
        ["nm", "-u", f"{BUILD}/gcc/{program}"], text=True, capture_output=True, check=False
    )
    return nm.returncode != 0 or bool(THREAD_SYMBOLS.search(nm.stdout))


def is_listed(name, test, default=False):
    """Applies the last of the lines `run GLOB` and `omit GLOB` that matches the test."""
    with open(f"{HERE}/{name}", encoding="utf-8") as file:
        for line in file:
            if line.startswith(("run ", "omit ")) and fnmatch.fnmatch(
                test, line.split()[1].removesuffix(".c")
            ):
                default = line.startswith("run ")
    return default


def tsan_selection(options):
    """Returns (tests to run under TSan, make assignment that builds only them)."""
    programs = make_variable("gcc", "check_PROGRAMS")
    tests = []
    for test in make_variable("gcc", "TESTS"):
        if test.startswith("tests/system/"):
            tests += [test] * (options.long or is_listed("tsan-tests", test))
        elif test.startswith("tests/unit/") and test in programs and can_start_threads(test):
            tests += [test] * (options.long or is_listed("tsan-tests", test, True))
    # The system tests start the examples and their own helper programs.
    needed = [
        program
        for program in programs
        if program in tests or program.startswith(("contrib/", "tests/system/"))
    ]
    return tests, "check_PROGRAMS=" + " ".join(needed)


def quick_selection():
    """Returns (tests of the default run, make assignments that build only what they need)."""
    tests = [test for test in make_variable("quick", "TESTS") if is_listed("quick-tests", test)]
    needed = [
        program
        for program in make_variable("quick", "check_PROGRAMS")
        if program in tests or program.startswith("contrib/")
    ]
    return tests, ["check_PROGRAMS=" + " ".join(needed), "check_LTLIBRARIES="]


def peers(options):
    """Install the third-party programs that the integration tests use."""
    group = "long" if options.long else "ci" if options.ci else "default"
    log = f"{BUILD}/peers.log"
    status = run([f"{TOP}/contrib/peers", group], log, env={"PEERS": PEERS})
    # Without --ci, a missing peer only causes skips, each with its reason.
    if status and options.ci:
        yield failure("contrib/peers", f"exit status {status}", log)


def autoreconf(_options):
    """Generate configure and Makefile.in."""
    log = f"{BUILD}/autoreconf.log"
    if status := run(["autoreconf", "-fi"], log):
        yield failure("autoreconf", f"exit status {status}", log)


def build_quick(_options):
    """Build the programs without optimization, as contrib/demo does."""
    yield from configure_and_make("quick", ["CFLAGS=-O0"], ["all"])


def quick(_options):
    """Build and run the quick unit, system and lint tests, and OPA's cases."""
    tests, assignments = quick_selection()
    log = f"{BUILD}/quick/make-tests.log"
    if status := run(["make", f"-j{CPUS}", "check", "TESTS=", *assignments], log, f"{BUILD}/quick"):
        yield failure("make", f"exit status {status}", log)
        return
    # Unoptimized programs need longer timeouts.
    yield from run_tests("quick", tests, 3 * CPUS, assignments, {"SYSTEM_TEST_SLOW": "2"})
    yield from run_rego_cases("quick")
    left = collections.Counter(
        "/".join(test.split("/")[:-1][:2]) or "."
        for test in make_variable("quick", "TESTS") + make_variable("quick", "ci_tests")
        if test not in tests
    )
    print(
        f"Left to contrib/check --ci: sanitizers, fuzzing, and {left.total()} test files: "
        + ", ".join(f"{count} in {folder}" for folder, count in left.most_common())
    )


def build_gcc(options):
    """Build the programs and all tests with gcc and optimization."""
    # Full debug information costs a fifth of the compile time.
    yield from configure_and_make(
        "gcc", ["--enable-werror", "CFLAGS=-O2 -g1"] if options.ci else []
    )


def test(options):
    """Run all unit, system, integration and lint tests."""
    # The additional tests start first, because they take long and mostly wait.
    additional = make_variable("gcc", "ci_tests") if options.ci else []
    yield from run_tests("gcc", additional + make_variable("gcc", "TESTS"))


def rego(options):
    """Run OPA's conformance, compile error and formatter cases."""
    yield from run_rego_cases("gcc", *["--ways"] * options.ci)


def build_asan(_options):
    """Build with AddressSanitizer and UndefinedBehaviorSanitizer."""
    yield from configure_and_make("asan", ["--enable-asan", "--enable-ubsan", "CFLAGS=-O1 -g1"])


def asan(options):
    """Run the tests and OPA's cases under ASan and UBSan."""
    tests = [
        test
        for test in make_variable("asan", "TESTS")
        if options.long or is_listed("asan-tests", test, not test.startswith(DAEMON_TEST_FOLDERS))
    ]
    yield from run_tests("asan", tests, 3 * CPUS)
    yield from run_rego_cases("asan")


def build_tsan(options):
    """Build the multithreaded tests with ThreadSanitizer."""
    _, programs = tsan_selection(options)
    yield from configure_and_make(
        "tsan", ["--enable-tsan", "CFLAGS=-O1 -g1"], ["all"], ["check", "TESTS=", programs]
    )


def tsan(options):
    """Run the multithreaded tests under TSan."""
    tests, programs = tsan_selection(options)
    yield from run_tests("tsan", tests, 2 * CPUS, [programs])


def fuzzers():
    return sorted(
        os.path.basename(path).removesuffix(".c")
        for path in glob.glob(f"{TOP}/tests/fuzz/fuzz_*.c")
    )


def build_fuzz(_options):
    """Build the fuzzers with clang, and check all code for clang's warnings."""
    yield from configure_and_make(
        "fuzz",
        ["CC=clang", "--enable-werror", "--enable-fuzz", "--enable-asan", "CFLAGS=-O1 -g1"],
        ["all"],
        [f"tests/fuzz/{name}" for name in fuzzers()],
        # The other tests are only parsed, so libtool has nothing to link.
        ["check", "TESTS=", "LIBTOOL=:", "CC=clang -fsyntax-only", "check_LTLIBRARIES="],
    )


def fuzz(options):
    """Run each libFuzzer target for FUZZ_SECONDS."""
    seconds = os.environ.get("FUZZ_SECONDS") or (600 if options.long else 5)

    def run_fuzzer(name):
        subject, log = name.removeprefix("fuzz_"), f"{BUILD}/fuzz/{name}.log"
        corpus = f"{BUILD}/fuzz/corpus/{subject}"
        os.makedirs(corpus, exist_ok=True)
        # The timeout is in wall time, and this stage can get under 1% of a CPU beside the tests.
        status = run(
            [
                f"{BUILD}/fuzz/tests/fuzz/{name}",
                "-timeout=120",
                f"-max_total_time={seconds}",
                "-rss_limit_mb=2048",
                "-verbosity=0",
                f"-artifact_prefix={BUILD}/fuzz/{name}-",
                corpus,
                f"{TOP}/tests/fuzz/corpus/{subject}",
            ],
            log,
        )
        return failure(name, f"exit status {status}", log) if status else Result(name, passed=1)

    if not fuzzers():
        yield failure("tests/fuzz", "no fuzzers")
    with concurrent.futures.ThreadPoolExecutor(CPUS) as pool:
        yield from pool.map(run_fuzzer, fuzzers())


def simulator(_options):
    """Run SIM_SEEDS histories in the deterministic Raft simulator."""
    log = f"{BUILD}/gcc/simulator.log"
    yield from_runner(
        "tests/chaos/raft_sim/sim",
        log,
        run(
            [
                f"{BUILD}/gcc/tests/chaos/raft_sim/sim",
                "--seeds",
                os.environ.get("SIM_SEEDS") or "20000",
            ],
            log,
        ),
    )


def soak(_options):
    """Run all client libraries for SOAK_SECONDS, and look for leaks."""
    limit = int(os.environ.get("SOAK_SECONDS") or 3600) + 900  # As for other tests, to set up.
    yield from make_check(
        "gcc",
        ["tests/integration/clients/test_soak.py"],
        1,
        [f"AM_PY_LOG_FLAGS={limit} {TOP}/tests/lib/py"],
        {},
    )


def build_coverage(_options):
    """Build with gcov instrumentation."""
    yield from configure_and_make("coverage", ["--enable-coverage", "CFLAGS=-O0"])


def coverage(_options):
    """Run the tests and report line coverage per subsystem."""
    folder = f"{BUILD}/coverage"
    gcov.reset(folder)
    # The instruction counts of the benchmark hold only for an optimized build.
    tests = [
        name for name in make_variable("coverage", "TESTS") if not name.startswith("tests/bench/")
    ]
    yield from run_tests("coverage", tests, env={"SYSTEM_TEST_SLOW": "3"})
    yield from run_rego_cases("coverage")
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
    return [f"CPPFLAGS=-I{folder}", f"LDFLAGS=-L{folder} -fuse-ld=mold"]


def build_no_daemons(_options):
    """Build with --disable-daemons, with libraft, LMDB and nng hidden."""
    folder = f"{BUILD}/no-daemons"
    shutil.rmtree(f"{folder}/installed", ignore_errors=True)
    yield from configure_and_make(
        "no-daemons",
        [
            "--disable-daemons",
            "--enable-werror",
            "CFLAGS=-O0",
            *hide_daemon_libraries(f"{folder}/hidden"),
        ],
        ["all"],
        ["check", "TESTS="],
        ["install", f"DESTDIR={folder}/installed"],
    )


def no_daemons(_options):
    """Run the tests of the build without daemons, and check what it installs."""
    programs = [
        os.path.basename(path)
        for path in glob.glob(f"{BUILD}/no-daemons/installed/usr/local/*bin/*")
    ]
    yield Result("make install", passed=1) if programs == ["regent"] else failure(
        "make install", f"installed {programs}, not only regent"
    )
    yield from run_tests("no-daemons")


def distcheck(_options):
    """Build, test, install and uninstall the release tarball."""
    # The tarball's completeness does not depend on optimization.
    failures = list(
        configure_and_make(
            "distcheck", [], ["distcheck", "DISTCHECK_CONFIGURE_FLAGS=--enable-werror CFLAGS=-O0"]
        )
    )
    yield from failures or [Result("make distcheck", passed=1)]


def build_arm64(_options):
    """Cross-compile the programs and the tests for arm64."""
    log = f"{BUILD}/arm64/sysroot.log"
    for command in (
        [f"{TOP}/contrib/setup", "gcc-aarch64-linux-gnu", "qemu-user"],
        [f"{HERE}/sysroot", "arm64", f"{BUILD}/arm64/sysroot"],
    ):
        if status := run(command, log):
            yield failure("sysroot", f"exit status {status}", log)
            return
    root = f"{BUILD}/arm64/sysroot/root"
    # Without shared libraries, no test is a libtool script, which qemu cannot run.
    # The cross compiler finds mold only through -B.
    yield from configure_and_make(
        "arm64",
        [
            "--host=aarch64-linux-gnu",
            "--enable-werror",
            "--disable-shared",
            f"CC=aarch64-linux-gnu-gcc --sysroot={root}",
            "LDFLAGS=-B/usr/libexec/mold",
            f"CFLAGS={os.environ.get('CFLAGS', '-O2')}",
            f"PKG_CONFIG=env PKG_CONFIG_SYSROOT_DIR={root} pkg-config",
            f"PKG_CONFIG_LIBDIR={root}/usr/lib/aarch64-linux-gnu/pkgconfig:"
            f"{root}/usr/share/pkgconfig",
            f"EMULATOR=qemu-aarch64 -L {root}",
        ],
        ["all"],
        ["check", "TESTS=", "check_LTLIBRARIES="],
    )


def arm64(_options):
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
    yield from run_tests(
        "arm64", tests, CPUS, ["AM_LOG_FLAGS=1800 $(EMULATOR)", "check_LTLIBRARIES="]
    )


@dataclasses.dataclass
class Stage:
    name: str
    function: object
    needs: str = ""  # the stage that must succeed first
    uses_peers: bool = False
    # CPU-bound stages run at low priority, alongside the mostly idle tests.
    background: bool = False


STAGES = [
    Stage("peers", peers),
    Stage("autoreconf", autoreconf),
    Stage("build-quick", build_quick, "autoreconf"),
    Stage("quick", quick, "build-quick"),
    Stage("build", build_gcc, "autoreconf"),
    Stage("test", test, "build", uses_peers=True),
    Stage("rego", rego, "build"),
    Stage("build-asan", build_asan, "autoreconf", background=True),
    Stage("asan", asan, "build-asan", uses_peers=True),
    Stage("build-tsan", build_tsan, "build", background=True),
    Stage("tsan", tsan, "build-tsan"),
    Stage("build-fuzz", build_fuzz, "autoreconf", background=True),
    Stage("fuzz", fuzz, "build-fuzz", background=True),
    Stage("simulator", simulator, "build", background=True),
    Stage("soak", soak, "build", uses_peers=True),
    Stage("build-coverage", build_coverage, "autoreconf"),
    Stage("coverage", coverage, "build-coverage", uses_peers=True),
    Stage("build-no-daemons", build_no_daemons, "autoreconf"),
    Stage("no-daemons", no_daemons, "build-no-daemons", uses_peers=True),
    Stage("distcheck", distcheck, "autoreconf"),
    Stage("build-arm64", build_arm64, "autoreconf"),
    Stage("arm64", arm64, "build-arm64"),
]

DEFAULT_STAGES = ["quick"]
CI_STAGES = ["test", "rego", "asan", "tsan", "fuzz"]
LONG_STAGES = CI_STAGES + ["simulator", "soak", "coverage", "no-daemons", "distcheck", "arm64"]
