"""Tests how contrib/check counts passes, failures, skips and flaky tests, and what it installs.

Each test runs the real script over a toy automake project of shell scripts.
"""
import os
import pathlib
import platform
import re
import shutil
import signal
import subprocess
import sys

import pytest
from harness import SOURCE

pytestmark = pytest.mark.main_path

TOP = pathlib.Path(SOURCE)

CONFIGURE_AC = """AC_INIT([toy], [1])
AM_INIT_AUTOMAKE([foreign])
AC_CONFIG_FILES([Makefile])
AC_OUTPUT
"""
# Each test writes its own tests.mk, so that all can share one run of autoreconf.
MAKEFILE_AM = """TESTS =
ci_tests = $(TOY_CI_TESTS)
# This runs a file named *.py as the shell script that it is.
PY_LOG_COMPILER = sh
-include $(srcdir)/tests.mk
all-local:
\ttest -z "$$TOY_BUILD_FAILS"
"""
FAILS_ONCE = "test -e $0.ran || { touch $0.ran; exit 1; }\n"


def write_script(path, body):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)


@pytest.fixture(scope="module", name="toy")
def _toy(tmp_path_factory):
    top = tmp_path_factory.mktemp("check") / "toy"
    shutil.copytree(TOP / "tests/check", top / "tests/check")
    shutil.copytree(TOP / "contrib/lib", top / "contrib/lib")
    shutil.copy(TOP / "contrib/check", top / "contrib")
    (top / "configure.ac").write_text(CONFIGURE_AC)
    (top / "Makefile.am").write_text(MAKEFILE_AM)
    subprocess.run(["autoreconf", "-fi"], cwd=top, check=True)
    (top / "tests/check/quick-tests").write_text("run *\nomit *slow*\n")
    for stub in ("contrib/setup", "contrib/peers", "bin/autoreconf"):
        write_script(top / stub, "")
    return top


def file_name(test):
    return test if test.endswith(".py") else f"{test}.test"


def start(toy, scripts, *arguments, **env):
    for name, body in scripts.items():
        write_script(toy / file_name(name), body)
    (toy / "tests.mk").write_text("TESTS = " + " ".join(map(file_name, scripts)) + "\n")
    return start_script(toy, *arguments, **env)


def start_script(toy, *arguments, **env):
    return subprocess.Popen(
        [toy / "contrib/check", *arguments],
        stdout=subprocess.PIPE,
        text=True,
        env={"PATH": f"{toy}/bin:{os.environ['PATH']}", **env},
    )


def finish(process):
    """Returns (exit status, last line, output without the suffix of test names)."""
    output, _ = process.communicate(timeout=300)
    print(output)
    return process.returncode, output.splitlines()[-1], output.replace(".test", "")


def check(toy, scripts, *arguments, **env):
    return finish(start(toy, scripts, *arguments, **env))


def test_counts_of_all_runners_are_added_and_skips_have_reasons(toy):
    status, last, output = check(
        toy,
        {
            "plain": "exit 0",
            "automake": "echo 'skipped: no printer'; exit 77",
            "cmocka": "echo '[ RUN      ] a'; echo 'skipped: no lease'\n"
            "echo '[  PASSED  ] 10 test(s).'\n"
            "echo '[  SKIPPED ] 1 test(s), listed below:'",
            "pytest": "echo 'SKIPPED [2] a/test_b.py:7: no zsh: install it'\n"
            "echo '100 passed, 2 skipped, 1 warning in 0.10s'",
            "runner": "echo 'folder 7 passed 0 failed'\n" "echo '1000 passed, 0 failed, 1 skipped'",
        },
    )
    assert (status, last) == (0, "1111 passed, 0 failed, 8 skipped")
    for line in (
        "quick automake (1): no printer",
        "quick cmocka (1): no lease",
        "quick pytest (2): no zsh: install it",
        "quick runner (1): no reason given",
        "quick conformance (1): OPA's test cases are missing",
    ):
        assert f"SKIPPED {line}" in output


def test_size_is_reported_by_subsystem(toy):
    write_script(toy / "src/base/a.c", "two\nthree")
    (toy / "src/base/a.png").write_bytes(b"\0\n")
    write_script(toy / "src/net/io/b.c", "two")
    write_script(toy / "src/docs/a.md", "two")
    _, _, output = check(toy, {"plain": "exit 0"}, "test")
    assert re.search(r"lines: src 5, manual 2, tests [\d,]+\nlines in src: base 3, net 2\n", output)


def test_flaky_and_unfinished_tests_fail_the_run(toy):
    status, last, output = check(
        toy,
        {
            "flaky": FAILS_ONCE,
            "flaky_case": "test -e $0.ran && exit; touch $0.ran\n"
            "echo 'FAILED a/test_b.py::test_c - assert 1 == 2'\n"
            "echo '1 failed, 2 passed in 0.10s'; exit 1",
            "fails_then_skips": FAILS_ONCE + "exit 77",
            "exits_early": "echo '[ RUN      ] a'",
            "timeout": "exit 124",
        },
        "test",
    )
    assert (status, last) == (1, "2 passed, 5 failed, 0 skipped")
    for line in (
        "FLAKY test flaky:",
        "FLAKY test flaky_case::test_c",
        "FAILED test fails_then_skips",
        "FAILED test exits_early",
        "FAILED test timeout: timed out",
    ):
        assert line in output


def test_ci_rejects_a_skip_that_is_not_listed(toy):
    status, last, output = check(
        toy,
        {
            "tests/system/listed": "echo 'skipped: requires root'; exit 77",
            "unlisted": "echo 'skipped: no opa'; exit 77",
        },
        "--ci",
        "test",
    )
    assert (status, last) == (1, "0 passed, 1 failed, 1 skipped")
    assert "FAILED test unlisted: skip is not in allowed-skips: no opa" in output


def test_skip_that_is_listed_for_ci_fails_the_full_run(toy):
    scripts = {"live": "echo 'skipped: opa is not installed'; exit 77"}
    assert check(toy, scripts, "--ci", "test")[1] == "0 passed, 0 failed, 1 skipped"
    assert check(toy, scripts, "--full", "test")[1] == "0 passed, 1 failed, 0 skipped"


def test_only_ci_runs_the_additional_tests(toy):
    write_script(toy / "additional.test", "exit 0")
    for arguments, count in (["test"], 1), (["--ci", "test"], 2):
        _, last, _ = check(toy, {"plain": "exit 0"}, *arguments, TOY_CI_TESTS="additional.test")
        assert last == f"{count} passed, 0 failed, 0 skipped"


def test_default_run_leaves_the_tests_that_are_not_quick_to_ci(toy):
    scripts = {"plain": "exit 0", "tests/system/slow": "exit 0"}
    _, last, output = check(toy, scripts)
    assert last.startswith("1 passed, 0 failed") and "1 in tests/system" in output
    assert check(toy, scripts, "--ci", "test")[1] == "2 passed, 0 failed, 0 skipped"


def test_ci_runs_whole_each_test_of_the_default_run():
    """The README names the default run. --ci runs only the marked tests of two folders."""
    globs = re.findall(r"^run (\S+)", (TOP / "tests/check/quick-tests").read_text(), re.M)
    folders = {str(path.relative_to(TOP)).split("/")[1] for g in globs for path in TOP.glob(g)}
    assert folders and not folders & {"integration", "chaos"}
    assert "\ncontrib/check " in (TOP / "README.md").read_text()
    assert "exec contrib/check --ci\n" in (TOP / ".ci/run").read_text()


def record_runs(*names):
    """Returns scripts that append their name, build and pytest options to the file $RUNS."""
    return {name: f'echo {name} "${{PWD##*/}}" $PYTEST_ADDOPTS >>"$RUNS"' for name in names}


def test_ci_runs_each_test_in_one_build_and_full_runs_the_rest(toy, tmp_path):
    marked, unmarked = "tests/integration/test_marked.py", "tests/integration/test_unmarked.py"
    scripts = record_runs("tests/unit/a", "tests/fuzz/b", "tests/system/c", marked, unmarked)
    scripts[marked] += " # @pytest.mark.main_path"

    def runs(tier):
        # The only failures are the skips of OPA's cases, which the toy lacks.
        _, last, _ = check(toy, scripts, tier, "test", "asan", RUNS=str(tmp_path / tier))
        assert last.endswith(" 3 failed, 0 skipped")
        return sorted((tmp_path / tier).read_text().splitlines())

    sanitized = ["tests/fuzz/b asan", "tests/unit/a asan"]
    assert runs("--ci") == sorted([*sanitized, "tests/system/c gcc", f"{marked} gcc -m main_path"])
    assert runs("--full") == sorted([*sanitized, *(f"{name} gcc" for name in scripts)])


def test_tests_of_the_next_build_do_not_wait_for_the_slowest_test(toy, tmp_path):
    scripts = {
        "tests/system/waits": f"timeout 120 sh -c 'until test -e {tmp_path}/ran; do sleep 0.1; done'",
        "tests/unit/releases": f"touch {tmp_path}/ran",
    }
    assert check(toy, scripts, "--ci")[1].startswith("2 passed")


def test_wall_and_cpu_time_of_each_test_are_recorded(toy):
    # RLIMIT_CPU counts sampled ticks, which on a busy machine can end a process too early.
    busy = f"{sys.executable} -c 'import time\nwhile time.process_time() < 1: pass'; true"
    scripts = {"idle": "sleep 1", "busy": busy}
    _, _, output = check(toy, scripts, "test")
    rows = [line.split("\t") for line in (toy / "build/times.tsv").read_text().splitlines()[1:]]
    times = {name: (float(wall_s), float(cpu_s)) for wall_s, cpu_s, _, name in rows}
    assert times["idle.test"][0] >= 1 > times["idle.test"][1]
    assert times["busy.test"][1] >= 0.9
    assert output.index("  test busy\n") < output.index("  test idle\n")


@pytest.mark.parametrize(
    "changed, expected",
    [
        ("README.md", ""),
        ("policies/a/b.rego", "base/test_arena"),
        ("src/net/io/loop.c", "net/io/test_pool net/io/test_timer"),
        ("src/net/untested/new.c", "net/test_address"),
        ("tests/unit/net/io/slow.c", "net/io/slow net/io/test_pool net/io/test_timer"),
    ],
)
def test_changed_runs_lint_and_the_quick_unit_tests_of_that_folder(
    toy, tmp_path, changed, expected
):
    top = tmp_path / "checkout"
    shutil.copytree(toy, top, ignore=shutil.ignore_patterns("build", "src", "tests"))
    shutil.copytree(toy / "tests/check", top / "tests/check")
    names = "base/test_arena net/test_address net/io/test_pool net/io/test_timer net/io/slow"
    tests = [f"tests/unit/{name}" for name in names.split()] + ["tests/system/test_lease"]
    for name, body in record_runs(*tests).items():
        write_script(top / name, body)
    write_script(top / "tests/lint/lint", 'echo "lint $LINT_FILES" >>"$RUNS"')
    (top / "tests.mk").write_text(f"TESTS = tests/lint/lint {' '.join(tests)}\n")
    (top / "tests/check/changed-tests").write_text(
        "# A comment\n\ntests/unit/base/test_arena a policies/*\n"
    )
    (top / ".gitignore").write_text("/build\n")
    identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
    for command in (["init", "-q"], ["add", "."], [*identity, "commit", "-qm", "first"]):
        subprocess.run(["git", *command], cwd=top, check=True)
    write_script(top / changed, "")

    status, _, output = finish(start_script(top, "--changed", RUNS=str(tmp_path / "runs")))
    unit_tests = [f"tests/unit/{name} quick" for name in expected.split()]
    assert status == 0
    assert sorted((tmp_path / "runs").read_text().splitlines()) == [f"lint {changed}", *unit_tests]
    assert ("slow: tests/unit/net/io/slow" in output) == (changed == "src/net/io/loop.c")


def test_configure_runs_again_only_if_its_flags_change(toy):
    def configured_at(*arguments):
        check(toy, {"plain": "exit 0"}, *arguments, "test")
        return (toy / "build/gcc/config.status").stat().st_mtime_ns

    assert configured_at() == configured_at() != configured_at("--ci")


@pytest.mark.parametrize("name", ["quick-tests", "asan-tests", "tsan-tests", "heavy-tests"])
def test_each_line_of_a_test_list_matches_a_file(name):
    lines = (TOP / "tests/check" / name).read_text().splitlines()
    assert [
        line
        for line in lines
        if line and not line.startswith("#") and not any(TOP.glob(line.split()[1]))
    ] == []


def test_each_test_and_input_of_changed_exists():
    text = re.sub(r"#.*", "", (TOP / "tests/check/changed-tests").read_text())
    assert [word for word in text.split() if not any(TOP.glob(word.replace("*.", "**/*.")))] == []


def test_failed_build_fails_the_stages_that_need_it(toy):
    status, last, output = check(toy, {"plain": "exit 0"}, TOY_BUILD_FAILS="yes")
    assert (status, last) == (1, "0 passed, 2 failed, 0 skipped")
    assert "FAILED quick stage: not run: build-quick failed" in output


def test_missing_runner_is_a_failure(toy):
    status, _, output = check(toy, {}, "rego", REGO_CASES=str(toy))
    assert status == 1 and "FAILED rego conformance: exit status 127" in output


def test_cases_of_opa_come_from_the_peer_of_the_pinned_release(toy, tmp_path):
    (tmp_path / "opa_cases-1.2.3/cases").mkdir(parents=True)
    (tmp_path / "opa_cases-1.2.4/format").mkdir(parents=True)
    write_script(toy / "contrib/peers", "OPA=1.2.3 # A comment")
    _, _, output = check(toy, {}, "rego", PEERS=str(tmp_path))
    assert "FAILED rego conformance: exit status 127" in output  # The toy has no runner.
    assert re.search(r"SKIPPED rego formatter .*github.com/open-policy-agent/opa", output)


def test_test_without_a_result_is_a_failure(toy):
    status, last, output = check(toy, {"kills_driver": "kill -9 $PPID"}, "test")
    assert (status, last) == (1, "0 passed, 1 failed, 0 skipped")
    assert "FAILED test kills_driver: exit status -9" in output


def test_long_run_shows_progress_and_fails_if_interrupted(toy):
    process = start(toy, {"plain": "exit 0", "hangs": "sleep 600"}, "test")
    assert any("gcc tests: 1 of 2 done" in line for line in process.stdout)
    process.send_signal(signal.SIGTERM)
    status, last, _ = finish(process)
    assert (status, last) == (1, "0 passed, 1 failed, 0 skipped")


def test_coverage_is_reported_per_subsystem(toy, tmp_path):
    for folder in ("contrib", "tests/check"):
        shutil.copytree(toy / folder, tmp_path / folder)
    (tmp_path / "configure.ac").write_text(
        CONFIGURE_AC.replace("[foreign])", "[foreign subdir-objects])\nAC_PROG_CC")
    )
    (tmp_path / "Makefile.am").write_text(
        "AM_CFLAGS = --coverage\nTESTS = toy\ncheck_PROGRAMS = toy\n"
        "toy_SOURCES = src/used/main.c src/unused/f.c\n"
    )
    for path, function in (("used/main.c", "main"), ("unused/f.c", "f")):
        (tmp_path / "src" / path).parent.mkdir(parents=True)
        (tmp_path / "src" / path).write_text(f"int {function}(void) {{ return 0; }}")
    status, _, output = check(tmp_path, {}, "--coverage")
    rows = [line.split() for line in output.splitlines()]
    assert status == 0
    assert ["used", "1", "1", "100.0%"] in rows
    assert ["unused", "0", "1", "0.0%"] in rows
    assert ["total", "1", "2", "50.0%"] in rows


def test_check_continues_the_build_of_the_demo(toy, tmp_path):
    for folder in ("contrib", "tests/check"):
        shutil.copytree(toy / folder, tmp_path / folder)
    shutil.copy(TOP / "contrib/demo", tmp_path / "contrib")
    (tmp_path / "configure.ac").write_text(
        CONFIGURE_AC.replace("[foreign])", "[foreign subdir-objects])\nAC_PROG_CC")
    )
    (tmp_path / "Makefile.am").write_text(
        "bin_PROGRAMS = regent\nregent_SOURCES = src/main.c\nTESTS = regent\n"
        "regentd regent-agent:\n"
    )
    (tmp_path / "src").mkdir()
    (tmp_path / "src/main.c").write_text("int main(void) { return 0; }")
    subprocess.run(
        [tmp_path / "contrib/demo", "--exit"], check=True, env={"PATH": os.environ["PATH"]}
    )
    compiled = tmp_path / "build/quick/src/main.o"
    modified = compiled.stat().st_mtime_ns
    assert check(tmp_path, {})[1].startswith("1 passed, 0 failed")
    assert compiled.stat().st_mtime_ns == modified


def run_setup(folder, *arguments, release="13.1", apt_status=0):
    """Runs contrib/setup where no package is installed. Its commands as root are only printed."""
    write_script(folder / "cat", f"echo {release}")
    write_script(folder / "id", "echo 1000")
    write_script(folder / "dpkg-query", "exit 1")
    write_script(folder / "systemctl", 'test "$2" = haproxy.service')
    write_script(
        folder / "sudo",
        'echo "sudo $*" >&2\ncase $* in\n'
        f"tee*) sed -n '' ;;\n*install*) exit {apt_status} ;;\nesac",
    )
    return subprocess.run(
        [TOP / "contrib/setup", *arguments],
        capture_output=True,
        text=True,
        # The tests' own environment of Python is complete, so the script leaves it alone.
        env={"PATH": f"{folder}:{os.environ['PATH']}", "PEERS": os.path.dirname(sys.prefix)},
        check=False,
    )


@pytest.mark.parametrize(
    "options, expected",
    [
        (["--disable-daemons"], "jq make"),
        (["--build"], "jq make libraft-dev"),
        ([], "jq make libraft-dev lld"),
        (["--lint"], "jq make libraft-dev lld black"),
        (["--ci"], "jq make libraft-dev lld black prometheus"),
    ],
)
def test_setup_installs_only_what_its_caller_needs(tmp_path, options, expected):
    done = run_setup(tmp_path, *options, "jq")
    assert done.returncode == 0
    samples = {"jq", "make", "libraft-dev", "lld", "black", "prometheus"}
    assert set(done.stderr.split()) & samples == set(expected.split())


@pytest.mark.parametrize("apt_status", [0, 100])
def test_setup_disables_only_the_services_that_it_has_added(tmp_path, apt_status):
    done = run_setup(tmp_path, "nginx", "haproxy", apt_status=apt_status)
    before, _, after = done.stderr.rpartition(" install ")
    (disabled,) = [line for line in after.splitlines() if " disable" in line]
    assert done.returncode == apt_status and "nginx" in disabled
    assert ("tee /usr/sbin/policy-rc.d" in before) == ("rm -f /usr/sbin/policy-rc.d" in after)


@pytest.mark.parametrize("release", ["", "11.9", "trixie/sid"])
def test_setup_names_the_alternatives_on_another_system(tmp_path, release):
    done = run_setup(tmp_path, "--build", release=release)
    assert done.returncode == 1 and "docker build" in done.stderr and "sudo" not in done.stderr


def fresh(toy, *arguments):
    """Runs --fresh up to mmdebstrap, whose stand-in prints its arguments and fails."""
    write_script(toy / "bin/id", "echo 0")
    write_script(toy / "bin/unshare", 'echo "$@"; exit 1')
    return subprocess.run(
        [toy / "contrib/check", "--fresh", *arguments],
        capture_output=True,
        text=True,
        env={
            "PATH": f"{toy}/bin:{os.environ['PATH']}",
            "MIRROR": "http://mirror",
            "SECURITY_MIRROR": "http://security",
        },
        check=False,
    )


@pytest.mark.parametrize(
    "arguments, codename",
    [
        (["12"], "bookworm"),
        (["debian-bookworm"], "bookworm"),
        (["trixie"], "trixie"),
        (["debian13", "contrib/deb"], "trixie"),
        *(
            (command, platform.freedesktop_os_release().get("VERSION_CODENAME"))
            for command in ([], ["contrib/deb"], ["sh", "-c", "true"])
        ),
    ],
)
def test_fresh_bootstraps_one_updated_root_per_release(toy, arguments, codename):
    if codename not in ("bookworm", "trixie"):
        pytest.skip("the host is not a supported Debian release")
    errors = fresh(toy, *arguments).stderr
    assert f"{codename} {toy}/build/fresh-{codename} deb http://mirror {codename} main" in errors
    assert f"deb http://mirror {codename}-updates main" in errors
    assert f"deb http://security {codename}-security main" in errors


@pytest.mark.parametrize("release", ["11", "sid", "debian"])
def test_fresh_rejects_an_unsupported_release(toy, release):
    done = fresh(toy, release)
    assert done.returncode == 2 and f"release '{release}'" in done.stderr
