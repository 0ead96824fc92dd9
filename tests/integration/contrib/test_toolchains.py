"""Tests contrib/toolchains, and that all files require the same toolchains."""

import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest
from harness import SOURCE

TOP = pathlib.Path(SOURCE)
SCRIPT = (TOP / "contrib/lib/toolchains.sh").read_text()
REQUIRED = {
    **dict(re.findall(r"require_version ([A-Z]\S+) ([\d.]+) ", SCRIPT)),
    "GCC": re.search(r"GCC_RELEASE=(.*)", SCRIPT)[1],
    "Python": re.search(r"PYTHON_RELEASE=(.*)", SCRIPT)[1],
}
ACTION = ".github/actions/toolchains/action.yml"


@pytest.mark.main_path
@pytest.mark.parametrize(
    "toolchain, files, pattern",
    [
        ("GCC", "configure.ac", r"GCC (\d+)"),
        ("GCC", "tests/lockfiles/toolchain-gcc-*", r"/gcc_impl_linux-\w+-(\d+)"),
        ("Python", ".python-version", r"(.+)"),
        ("Python", "contrib/**/pyproject.toml", r'requires-python = ">=(.*)"'),
        ("Python", "deploy/Dockerfile", r"python(3\.\d+)"),
        ("Python", "tests/lockfiles/toolchain-python-*", r"/python-(3\.\d+)"),
        ("Go", "contrib/**/go.mod", r"\ngo (1\.\d+)"),
        ("Go", "tests/**/go.mod", r"\ngo (1\.\d+)"),
        ("Go", ACTION, r'go-version: "(.*)"'),
        ("Java", "contrib/clients/java/pom.xml", r"release>(\d+)<"),
        ("Java", ACTION, r'java-version: "(.*)"'),
        ("Maven", ACTION, r"version=(3\.\d+)"),
        ("Node.js", "contrib/clients/node/package.json", r'"node": ">=(\d+)'),
        ("Node.js", ACTION, r'node-version: "(.*)"'),
        ("Rust", "tests/bench/engine/rust/Cargo.toml", r'rust-version = "(.*)"'),
        *((name, "CONTRIBUTING.md", name + r"\s(\d+(?:\.\d+)?)") for name in REQUIRED),
    ],
)
def test_file_states_the_required_version(toolchain, files, pattern):
    paths = list(TOP.glob(files))
    assert paths
    for path in paths:
        assert set(re.findall(pattern, path.read_text())) == {REQUIRED[toolchain]}, path


@pytest.mark.main_path
def test_tests_run_on_the_required_python():
    assert "{}.{}".format(*sys.version_info) == REQUIRED["Python"]


def run(*command, **options):
    return subprocess.check_output(command, text=True, **options)


@pytest.mark.skipif(not shutil.which("micromamba"), reason="micromamba is not installed")
def test_installed_compiler_builds_for_plain_debian(tmp_path):
    run(TOP / "contrib/toolchains", tmp_path)
    (tmp_path / "a.cc").write_text(
        "#include <string>\n#include <zstd.h>\n"
        "int main() { return std::string(ZSTD_versionString()) != ZSTD_VERSION_STRING; }\n"
    )
    build = [tmp_path / "bin/g++", "a.cc", "-lzstd", "-fuse-ld=lld"]
    run(*build, "-o", "sanitized", "-fsanitize=address", cwd=tmp_path)
    run(tmp_path / "sanitized")
    run(*build, "-o", "plain", cwd=tmp_path)
    run(tmp_path / f"bin/python{REQUIRED['Python']}", "-m", "venv", tmp_path / "venv")

    shutil.rmtree(tmp_path / "lib/toolchains")
    run(tmp_path / "plain")
    assert f"gcc {REQUIRED['GCC']}." in run("readelf", "-p", ".comment", tmp_path / "plain")
    assert "PATH" not in run("readelf", "--dynamic", tmp_path / "plain")
    assert "libzstd.so.1" in run(TOP / "deploy/debian/libraries", tmp_path / "plain")


@pytest.mark.main_path
@pytest.mark.parametrize("arguments", [["prefix", "gcc", "rust"], ["a b"], ["--gcc"], ["gcc"], []])
def test_bad_argument_installs_nothing(tmp_path, arguments):
    done = subprocess.run(
        [TOP / "contrib/toolchains", *arguments], cwd=tmp_path, capture_output=True, check=False
    )
    assert done.returncode != 0 and done.stderr and not list(tmp_path.iterdir())


# Its environment has a Python that prints the lock file. A download fails if $OFFLINE is set.
MICROMAMBA = f"""#!/bin/sh
case $1 in
--version | config) exec echo 2.9.0 ;;
esac
[ -z "$OFFLINE" ] || exit 1
mkdir -p "$5/bin" "$5/ssl"
printf '#!/bin/sh\\necho %s\\n' "$(tail -n 1 "$7")" >"$5/bin/python{REQUIRED["Python"]}"
chmod +x "$5"/bin/*
"""


class Checkout:
    def __init__(self, top):
        self.top, self.python = top, top / f"prefix/bin/python{REQUIRED['Python']}"
        self.lock = top / f"tests/lockfiles/toolchain-python-{os.uname().machine}.txt"
        shutil.copytree(TOP / "contrib/lib", top / "contrib/lib")
        shutil.copy(TOP / "contrib/toolchains", top / "contrib")
        self.lock.parent.mkdir(parents=True)
        self.lock.write_text("first\n")
        (top / "micromamba").write_text(MICROMAMBA)
        (top / "micromamba").chmod(0o755)

    def succeeds(self, *arguments, **env):
        command = ["contrib/toolchains", *(arguments or ["prefix", "python"])]
        env["PATH"] = f"{self.top}:{os.environ['PATH']}"
        return (
            subprocess.run(command, cwd=self.top, env=env, umask=0o077, check=False).returncode == 0
        )


@pytest.fixture(name="checkout")
def _checkout(tmp_path):
    return Checkout(tmp_path)


@pytest.mark.main_path
def test_failed_download_keeps_the_installed_toolchain(checkout):
    assert checkout.succeeds() and checkout.succeeds(OFFLINE="yes")
    checkout.lock.write_text("second\n")
    assert not checkout.succeeds(OFFLINE="yes")
    assert run(checkout.python) == "first\n"
    assert checkout.succeeds()
    assert run(checkout.python) == "second\n"
    (folder,) = (checkout.top / "prefix/lib/toolchains").iterdir()
    assert folder.stat().st_mode & 0o777 == 0o755


@pytest.mark.main_path
def test_failed_download_keeps_the_lock_files(checkout):
    assert not checkout.succeeds("--lock", OFFLINE="yes")
    assert [path.read_text() for path in checkout.lock.parent.iterdir()] == ["first\n"]


@pytest.mark.main_path
def test_command_of_the_user_is_not_replaced(checkout):
    checkout.python.parent.mkdir(parents=True)
    checkout.python.write_text("mine")
    assert not checkout.succeeds()
    assert checkout.python.read_text() == "mine" and not (checkout.top / "prefix/lib").exists()
