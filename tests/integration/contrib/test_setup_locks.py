"""Tests contrib/setup with the real apt-get, while the test holds one of apt's locks.

apt has a private root with a repository of one package, so the machine's own apt is not involved.
"""
import contextlib
import fcntl
import hashlib
import os
import shutil
import subprocess

import pytest
from harness import SOURCE
from harness.fleet import wait_until, write

pytestmark = pytest.mark.skipif(not shutil.which("apt-get"), reason="this is not Debian")

PACKAGE = "regent-test-package"
CONTROL = (
    f"Package: {PACKAGE}\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n"
)
LISTS_LOCK = "var/lib/apt/lists/lock"
FRONTEND_LOCK = "var/lib/dpkg/lock-frontend"
LOCKS = [LISTS_LOCK, FRONTEND_LOCK, "var/lib/dpkg/lock", "var/cache/apt/archives/lock"]
APT_CONFIG = """Dir "{root}";
Dir::State::status "{root}/var/lib/dpkg/status";
DPkg::Options {{ "--root={root}"; "--log={root}/dpkg.log"; "--force-not-root"; }};
"""


class Machine:
    """A private root for apt, in which contrib/setup misses only the packages of its arguments."""

    def __init__(self, root):
        self.root, self.log = root, root / "setup.log"
        for folder in (
            "etc/apt/apt.conf.d",
            "etc/apt/preferences.d",
            "var/cache/apt/archives/partial",
            "var/lib/apt/lists/partial",
            "var/log/apt",
        ):
            (root / folder).mkdir(parents=True)
        write(root, "var/lib/dpkg/status", "")
        write(root, "etc/apt/sources.list", f"deb [trusted=yes] copy:{root}/repository ./\n")
        self.env = os.environ | {
            "APT_CONFIG": write(root, "apt.conf", APT_CONFIG.format(root=root)),
            "PATH": f"{root}/bin:{os.environ['PATH']}",
            "LC_ALL": "C.UTF-8",
            "LANGUAGE": "de",
        }
        self.stub("id", "echo 0")
        self.stub("dpkg-query", 'case $3 in regent-*) ;; *) echo "install ok installed" ;; esac')
        self.stub("sleep", f"exec {shutil.which('sleep')} 0.05")
        self.publish_package()

    def stub(self, name, body):
        os.chmod(write(self.root, f"bin/{name}", f"#!/bin/sh\n{body}\n"), 0o755)

    def publish_package(self):
        source, package = self.root / "package", self.root / "repository/package.deb"
        write(source, "DEBIAN/control", CONTROL)
        write(source, "installed", "")
        (source / "DEBIAN").chmod(0o755)
        package.parent.mkdir()
        subprocess.run(["dpkg-deb", "--build", source, package], check=True)
        content = package.read_bytes()
        digest = hashlib.sha256(content).hexdigest()
        index = f"{CONTROL}Filename: package.deb\nSize: {len(content)}\nSHA256: {digest}\n"
        write(package.parent, "Packages", index)

    @contextlib.contextmanager
    def holding(self, lock):
        with open(self.root / lock, "w", encoding="utf-8") as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            yield

    def setup(self, *packages):
        with open(self.log, "w", encoding="utf-8") as log:
            command = [f"{SOURCE}/contrib/setup", "--disable-daemons", *packages]
            return subprocess.Popen(command, env=self.env, stderr=log)

    def messages(self, lock):
        """Returns the lines of the script itself that name a lock and its holder."""
        return [
            line
            for line in self.log.read_text().splitlines()
            if line.startswith("setup:") and lock in line and f"process {os.getpid()}" in line
        ]


@pytest.fixture(name="machine")
def _machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("lock", LOCKS)
def test_setup_names_a_held_lock_and_installs_once_it_is_free(machine, lock):
    with machine.holding(lock):
        setup = machine.setup(PACKAGE)
        wait_until(lambda: machine.messages(lock) or setup.poll(), 60, machine.log.read_text)
    assert setup.wait(60) == 0, machine.log.read_text()
    assert (machine.root / "installed").exists() and len(machine.messages(lock)) == 1


def test_setup_gives_up_after_ten_minutes(machine):
    machine.stub("sleep", f"echo $1 >>{machine.root}/pauses")
    with machine.holding(LISTS_LOCK):
        assert machine.setup(PACKAGE).wait(120) != 0
    assert sum(map(int, (machine.root / "pauses").read_text().split())) == 600
    assert len(machine.messages(LISTS_LOCK)) == 2


def test_setup_reports_another_error_without_waiting(machine):
    assert machine.setup("regent-unknown").wait(60) != 0
    log = machine.log.read_text()
    assert "E: Unable to locate package regent-unknown" in log and "waiting" not in log


def test_setup_leaves_the_services_of_the_other_installation_alone(machine):
    """sudo runs only apt-get, and records any other command, such as one that disables nginx."""
    machine.stub("id", "echo 1000")
    machine.stub("sudo", f'[ "$1" = env ] && exec "$@"; echo "$*" >>{machine.root}/changes')
    machine.stub("dpkg-query", '[ "$3" = nginx ] || echo "install ok installed"')
    machine.stub("systemctl", "exit 1")
    with machine.holding(FRONTEND_LOCK):
        setup = machine.setup("nginx")
        wait_until(lambda: machine.messages(FRONTEND_LOCK), 60, machine.log.read_text)
        machine.stub("systemctl", "exit 0")  # The lock's holder has installed nginx.
    setup.wait(60)
    assert not (machine.root / "changes").exists()
