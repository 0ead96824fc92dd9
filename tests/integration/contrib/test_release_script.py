"""Tests when contrib/release builds again, with a stand-in for the Debian root."""
import pathlib
import shutil
import subprocess
import sys
import tarfile

import pytest
import yaml
from harness import SOURCE

pytestmark = pytest.mark.main_path

TOP = pathlib.Path(SOURCE)
# The file `updates` in the root has its pending updates. Without it, the query fails.
DEBIAN_ROOT = """case $1:$* in
create:*)
    mkdir -p "$2/regent/build/deb/debug"
    touch "$2/regent/build/deb/a.deb" "$2/regent/build/deb/debug/b.deb"
    echo "$UPDATES_DURING_BUILD" >"$2/updates"
    echo "new root" ;;
updates:*) cat "$2/updates" ;;
run:*" tar -x") cat >/dev/null ;;
esac"""
STUBS = {
    "bin/id": "echo 0",
    "bin/micromamba": "echo 2.0.0",
    "contrib/setup": "",
    "contrib/lib/debian-root": DEBIAN_ROOT,
    "contrib/lib/deb/package_tests": 'cd "$1" && echo tested *',
}
COPIED_FILES = [
    "configure.ac",
    "contrib/lib/debian.sh",
    "contrib/lib/toolchains.sh",
    "contrib/release",
    "tests/integration/conftest.py",
    "tests/pytest.ini",
]


def release(checkout, *arguments, **environment):
    return subprocess.run(
        [checkout / "contrib/release", *arguments],
        env={"PATH": f"{checkout}/bin:/usr/bin:/bin", **environment},
        capture_output=True,
        text=True,
        check=False,
    )


def builds_packages(checkout, **environment):
    done = release(checkout, "deb", **environment)
    assert done.returncode == 0, done.stderr
    return "new root" in done.stdout


@pytest.fixture(name="checkout")
def _checkout(tmp_path):
    """A repository in which an earlier run has built the packages and the archive."""
    for path in "deploy/helm", "tests/lib", "tests/integration/contrib":
        shutil.copytree(TOP / path, tmp_path / path)
    for path, body in STUBS.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / path).chmod(0o755)
    for path in COPIED_FILES:
        shutil.copy(TOP / path, tmp_path / path)
    git = ["git", "-C", tmp_path, "-c", "user.name=Test", "-c", "user.email=test@example.org"]
    for arguments in ["init"], ["add", "."], ["commit", "--message", "test"]:
        subprocess.run([*git, *arguments], capture_output=True, check=True)
    assert builds_packages(tmp_path)
    (tmp_path / "build/dist/.archive").touch()
    (tmp_path / "build/dist/archive.tar.gz").touch()
    return tmp_path


def test_artifacts_are_kept_until_a_package_has_an_update(checkout):
    assert not builds_packages(checkout)
    (checkout / "build/dist-root/updates").write_text("libssl3\n")
    assert builds_packages(checkout)
    assert not (checkout / "build/dist/archive.tar.gz").exists()


def test_packaged_chart_differs_only_in_using_the_published_image(checkout):
    done = release(checkout, "chart")
    assert done.returncode == 0, done.stderr
    (package,) = checkout.glob("build/dist/regent-*.tgz")
    with tarfile.open(package) as files:
        chart = yaml.safe_load(files.extractfile("regent/Chart.yaml"))
        values = yaml.safe_load(files.extractfile("regent/values.yaml"))
    expected = yaml.safe_load((TOP / "deploy/helm/regent/values.yaml").read_text())
    expected["image"]["repository"] = chart["annotations"]["published-image"]
    assert values == expected


def test_artifacts_are_not_kept_without_their_root(checkout):
    shutil.rmtree(checkout / "build/dist-root")
    assert builds_packages(checkout)


def test_artifacts_of_another_maintainer_are_not_kept(checkout):
    assert builds_packages(checkout, DEBEMAIL="ann@example.org")


def test_missing_toolchain_is_named_before_anything_is_built(checkout):
    shutil.rmtree(checkout / "build")
    (checkout / "bin/node").write_text("#!/bin/sh\necho v24.1.0\n")
    (checkout / "bin/node").chmod(0o755)
    done = release(checkout)
    assert done.returncode == 1 and "Node.js 26" in done.stderr
    assert not (checkout / "build").exists()


def test_failed_query_for_updates_fails_the_run_and_discards_nothing(checkout):
    (checkout / "build/dist-root/updates").unlink()
    assert release(checkout, "deb").returncode != 0
    assert (checkout / "build/dist/archive.tar.gz").exists()


def test_build_with_a_pending_update_fails(checkout):
    shutil.rmtree(checkout / "build")
    done = release(checkout, "deb", UPDATES_DURING_BUILD="libssl3")
    assert done.returncode == 1 and "libssl3" in done.stderr
    assert not (checkout / "build/dist/SHA256SUMS").exists()


def test_script_can_start_the_tests_of_the_archive_and_the_packages(checkout):
    """Only a release runs `contrib/release --test`, so nothing else would notice that it broke."""
    environment = {"PYTEST_ADDOPTS": "--collect-only", "TEST_PYTHON": sys.executable}
    done = release(checkout, "--test", "archive", **environment)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "test_demo_runs" in done.stdout and "tested a.deb" in done.stdout
