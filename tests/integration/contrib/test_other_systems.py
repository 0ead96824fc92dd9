"""Tests the `docker run` command that contrib/demo and contrib/check print outside of Debian."""
import shutil
import subprocess

import pytest
from harness import SOURCE

pytestmark = pytest.mark.main_path


@pytest.fixture(name="checkout")
def _checkout(tmp_path):
    top = tmp_path / "Ann's $sources"
    shutil.copytree(f"{SOURCE}/contrib/lib", top / "contrib/lib")
    for name in "demo", "check":
        shutil.copy(f"{SOURCE}/contrib/{name}", top / "contrib")
    return top


def docker_arguments(checkout, script, *arguments, release=""):
    """Runs a script with hardly any tools, and returns what its command would pass to Docker."""
    tools = checkout.parent / "bin"
    tools.mkdir()
    for name in "bash", "dirname", "sed":
        (tools / name).symlink_to(shutil.which(name))
    stubs = {
        "cat": f'[ "$1" = /etc/debian_version ] || exec /bin/cat "$@"; echo {release}',
        "docker": r'printf "%s\n" "$@"',
    }
    for name, body in stubs.items():
        (tools / name).write_text(f"#!/bin/sh\n{body}\n")
        (tools / name).chmod(0o755)
    options = {"env": {"PATH": str(tools)}, "text": True, "capture_output": True}
    done = subprocess.run([checkout / script, *arguments], check=False, **options)
    assert done.returncode == 1, done.stderr
    _explanation, command = done.stderr.strip().split("\n\n")
    return subprocess.run(command, shell=True, check=True, **options).stdout.splitlines()


@pytest.mark.parametrize("release", ["", "11.9", "trixie/sid"])
@pytest.mark.parametrize(
    "command",
    [
        ["contrib/demo"],
        ["contrib/demo", "--stay"],
        ["contrib/check"],
        ["contrib/check", "--fresh", "sh", "-c", "echo 'a  b' $HOME", ""],
    ],
)
def test_command_has_the_same_arguments_and_cannot_change_the_checkout(checkout, command, release):
    arguments = docker_arguments(checkout, *command, release=release)
    assert arguments[-len(command) :] == command
    assert {"run", "--init", f"{checkout}:/src:ro"} <= set(arguments)
    assert ("--privileged" in arguments) == ("--fresh" in command)
    # Docker refuses this option without a terminal.
    assert "-it" not in arguments


def test_dashboard_of_the_demo_is_published_on_loopback(checkout):
    arguments = docker_arguments(checkout, "contrib/demo")
    assert {"127.0.0.1:7413:7413", "REGENT_DEMO_HOST=0.0.0.0"} <= set(arguments)
