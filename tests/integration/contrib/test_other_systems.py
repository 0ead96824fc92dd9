"""Tests the container in which contrib/demo and contrib/check run outside of Debian, and
without their toolchains."""
import re
import shutil
import socket
import subprocess

import pytest
from harness import SOURCE
from harness.fleet import free_port

pytestmark = pytest.mark.main_path

CONTAINER_STATUS = 42
# These clients print their own name and the arguments of `run`, one in each line.
RUN = rf'[ "$1" = run ] && printf "%s\n" "${{0##*/}}" "$@" && exit {CONTAINER_STATUS}'
WORKING, STOPPED = f"{RUN}; exit 0", f"{RUN}; echo cannot connect >&2; exit 1"


@pytest.fixture(name="checkout")
def _checkout(tmp_path):
    top = tmp_path / "Ann's $sources"
    shutil.copytree(f"{SOURCE}/contrib/lib", top / "contrib/lib")
    for name in "demo", "check":
        shutil.copy(f"{SOURCE}/contrib/{name}", top / "contrib")
    (tmp_path / "bin").mkdir()
    for name in "bash", "dirname", "sed", "sort":
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    return top


def run(checkout, command, clients, release="", **env):
    """Runs a command in the checkout, with hardly any tools apart from the `clients`."""
    tools = checkout.parent / "bin"
    cat = f'[ "$1" = /etc/debian_version ] || exec /bin/cat "$@"; echo {release}'
    for name, body in {"cat": cat, **clients}.items():
        (tools / name).write_text(f"#!/bin/sh\n{body}\n")
        (tools / name).chmod(0o755)
    env["PATH"] = str(tools)
    return subprocess.run(command, cwd=checkout, env=env, text=True, capture_output=True)


def printed_arguments(checkout, result, client="docker"):
    """Returns the client and its arguments from the command that a script has printed."""
    _explanation, command = result.stderr.strip().split("\n\n")
    return run(checkout, ["/bin/sh", "-c", command], {client: WORKING}).stdout.splitlines()


@pytest.mark.parametrize("release", ["", "11.9", "trixie/sid"])
@pytest.mark.parametrize(
    "command",
    [
        ["contrib/demo"],
        ["contrib/demo", "--stay"],
        ["contrib/check"],
        ["contrib/check", "echo 'a  b' $HOME", ""],
    ],
)
def test_container_has_the_same_arguments_and_cannot_change_the_checkout(
    checkout, command, release
):
    result = run(checkout, command, {"docker": WORKING}, release)
    assert result.returncode == CONTAINER_STATUS, result.stderr
    assert "needs Debian 12 or 13. It now runs in a container" in result.stderr
    arguments = result.stdout.splitlines()
    assert arguments == printed_arguments(checkout, result)
    assert arguments[-len(command) :] == command
    assert {"run", "--init", f"{checkout}:/src:ro"} <= set(arguments)
    assert "--privileged" not in arguments
    # Docker refuses this option without a terminal.
    assert "-it" not in arguments


@pytest.mark.parametrize(
    "clients, expected",
    [
        ({"docker": WORKING, "podman": WORKING}, "docker"),
        ({"docker": STOPPED, "podman": WORKING}, "podman"),
        ({"podman": WORKING}, "podman"),
    ],
)
def test_first_working_engine_gets_the_full_name_of_the_image(checkout, clients, expected):
    arguments = run(checkout, ["contrib/check"], clients).stdout.splitlines()
    assert arguments[0] == expected
    assert any(word.startswith("docker.io/") and "debian13" in word for word in arguments)


@pytest.mark.parametrize(
    "clients, reason",
    [
        ({}, "Neither Docker nor Podman is installed"),
        ({"docker": STOPPED}, "docker is installed, but does not work: cannot connect"),
        ({"podman": STOPPED}, "podman is installed, but does not work: cannot connect"),
    ],
)
@pytest.mark.parametrize("script", ["contrib/demo", "contrib/check"])
def test_without_an_engine_the_reason_and_the_command_are_printed(
    checkout, script, clients, reason
):
    result = run(checkout, [script], clients)
    assert result.returncode == 1 and reason in result.stderr
    client = next(iter(clients), "docker")
    arguments = printed_arguments(checkout, result, client)
    assert (arguments[0], arguments[-1]) == (client, script)


@pytest.mark.parametrize(
    "script, tools, needed",
    [
        ("contrib/demo", {}, ["GCC 16"]),
        ("contrib/demo", {"gcc": "echo 12"}, ["GCC 16"]),
        ("contrib/demo", {"gcc": "echo clang 19.1.7"}, ["clang 22"]),
        ("contrib/check", {"gcc": "echo 9.5.0", "python3.15": "echo Python 3.15.0"}, ["GCC 16"]),
        ("contrib/check", {"gcc": "echo 16", "python3": "echo Python 3.13.5"}, ["Python 3.15"]),
        ("contrib/check", {"gcc": "echo 14", "python3.15": "exit 127"}, ["GCC 16", "Python 3.15"]),
    ],
)
def test_debian_without_a_toolchain_names_it_and_uses_the_container(
    checkout, script, tools, needed
):
    result = run(checkout, [script], tools, "12.11")
    assert result.returncode == 1 and not (checkout / "build").exists()
    assert re.findall(r"Regent needs (.*?),", result.stderr) == needed
    result = run(checkout, [script], {**tools, "docker": WORKING}, "12.11")
    assert result.returncode == CONTAINER_STATUS and "contrib/toolchains" in result.stdout


def test_ci_names_the_toolchains_of_the_clients_before_it_installs_anything(checkout):
    tools = {
        "gcc": "echo 17.1.0",
        "python3.15": "echo Python 3.15.0rc1",
        "go": "echo go version go1.9.7 linux/amd64",
        "javac": "echo javac 25",
        "mvn": "echo 'Apache Maven 3.9.16 (abc)'; echo Java version: 25.0.3",
        "micromamba": r"printf '\033[1m2.9.0\n'",
    }
    result = run(checkout, ["contrib/check", "--ci"], tools, "13.1")
    needed = re.findall(r"Regent needs (.*?),", result.stderr)
    assert result.returncode == 1 and needed == ["Go 1.27", "Maven 3.10", "Node.js 26"]
    assert "contrib/setup" not in result.stderr


def test_privileged_container_is_only_printed(checkout):
    command = ["contrib/check", "--fresh", "sh", "-c", "echo 'a  b' $HOME", ""]
    result = run(checkout, command, {"docker": WORKING})
    assert result.returncode == 1 and "privileged container" in result.stderr
    assert result.stdout.endswith("0 passed, 1 failed, 0 skipped\n")
    arguments = printed_arguments(checkout, result)
    assert "--privileged" in arguments and arguments[-len(command) :] == command


def published_port(checkout, preferred):
    """Returns the dashboard's port, which must be the same on the host and in the container."""
    result = run(checkout, ["contrib/demo"], {"docker": WORKING}, REGENT_DEMO_PORT=str(preferred))
    arguments = result.stdout.splitlines()
    host, port, inner_port = arguments[arguments.index("-p") + 1].split(":")
    assert (host, inner_port) == ("127.0.0.1", port)
    assert {f"REGENT_DEMO_PORT={port}", "REGENT_DEMO_HOST=0.0.0.0"} <= set(arguments)
    return int(port)


def test_dashboard_of_the_demo_is_published_on_a_free_port_of_loopback(checkout):
    port = free_port()
    assert published_port(checkout, port) == port
    with socket.create_server(("127.0.0.1", port)):
        assert published_port(checkout, port) > port
