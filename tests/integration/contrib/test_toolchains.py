"""Tests contrib/toolchains, and that all files require the same toolchains."""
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
    **dict(re.findall(r"require_version (\S+) ([\d.]+) ", SCRIPT)),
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
    build = [tmp_path / "bin/g++", "a.cc", "-lzstd", "-fuse-ld=mold"]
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
@pytest.mark.parametrize("arguments", [["prefix", "gcc", "rust"], ["a b"], ["--gcc"], []])
def test_bad_argument_installs_nothing(tmp_path, arguments):
    done = subprocess.run(
        [TOP / "contrib/toolchains", *arguments], cwd=tmp_path, capture_output=True
    )
    assert done.returncode != 0 and done.stderr and not list(tmp_path.iterdir())
