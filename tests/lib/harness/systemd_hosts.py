"""Runs machines that have a real systemd as PID 1, and Regent with its shipped units.

    with Hosts("ctl-1", "node-1") as hosts:
        hosts.boot("ctl-1")
        hosts.run("ssh -t ctl-1 sudo systemctl start regentd")

Each machine has its own namespaces and its own root. A bridge in a further network namespace
joins them, so nothing reaches the real machine. It needs root.
"""
import contextlib
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile

import pytest
from harness import peers
from harness.fleet import SLOW, SOURCE, program, wait_until, write

# These functions stand in for the commands with which the manual reaches a machine.
PRELUDE = """\
set -e -o pipefail
ssh() {
    [ "$1" != -t ] || shift
    nsenter --all --root --wd -t "$(cat "$PIDS/$1")" env -i PATH=/usr/local/bin:/usr/bin:/usr/sbin \\
        HOME=/root sh -c "sudo() { \\"\\$@\\"; }; cd; ${*:2}"
}
scp() {
    [ "$1" = -r ] && tar -C "$(dirname "$2")" -c "$(basename "$2")" | ssh "${3%:}" tar -x
}
"""


def succeeds(*argv):
    return subprocess.run(argv, capture_output=True).returncode == 0


class Hosts(contextlib.ExitStack):
    """A network with the named machines, and an operator's workstation.

    The machines have the programs of the build. With `archive`, the path of a release's tar.gz,
    they run its install.sh instead. All of them see the folder `opt` as /opt.
    """

    def __init__(self, *names, archive=None):
        super().__init__()
        peers.installed("systemctl")
        try:
            root = re.findall(r"(\S+) cgroup2 rw", pathlib.Path("/proc/mounts").read_text())[0]
            subprocess.run(["unshare", "--mount", "--net", "true"], check=True)
            self.cgroup = tempfile.mkdtemp(prefix="regent-test-", dir=root)
        except (IndexError, OSError, subprocess.CalledProcessError):
            pytest.skip("systemd needs root and a writable cgroup v2 hierarchy")
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.callback(self.remove_cgroup)
        self.numbers = {name: n for n, name in enumerate(names, 1)}
        self.machines = {}
        self.archive, self.opt = archive, self.folder / "opt"
        for name in "opt", "pids", "root", "workstation":
            (self.folder / name).mkdir()
        programs = self.unpack_archive() if archive else self.copy_programs()
        lines = [f"192.0.2.{n} {name}\n" for name, n in self.numbers.items()]
        write(self.folder, "hosts", "127.0.0.1 localhost\n" + "".join(lines))
        self.env = os.environ | {
            "PATH": f"{programs}:{os.environ['PATH']}:/usr/sbin",
            "PIDS": f"{self.folder}/pids",
        }
        script = "ip link add br0 up type bridge && echo && exec sleep infinity"
        self.switch = self.spawn("unshare", "--net", "sh", "-c", script, stdout=subprocess.PIPE)
        assert self.switch.stdout.readline()

    def copy_programs(self):
        (folder := self.folder / "bin").mkdir()
        for name in "regent", "regentd", "regent-agent":
            shutil.copy(program(name), folder)
        return folder

    def unpack_archive(self):
        (folder := self.opt / "regent").mkdir()
        subprocess.run(["tar", "-C", folder, "--strip=1", "-xf", self.archive], check=True)
        return folder / "bin"

    def remove_cgroup(self):
        wait_until(lambda: succeeds("find", self.cgroup, "-type", "d", "-delete"), 60, "units exit")

    def spawn(self, *argv, **options):
        """Starts a process that ends with the test, even if the test is killed."""
        argv = ["setpriv", "--pdeathsig", "KILL", *argv]
        process = self.enter_context(subprocess.Popen(argv, env=self.env, **options))
        self.callback(process.kill)
        return process

    def power_off(self, name):
        """Ends a machine so that its peers hear nothing more, not even a TCP reset."""
        self.run(f"nsenter --net -t {self.switch.pid} ip link delete port{self.numbers[name]}")
        self.machines.pop(name).kill()

    def boot(self, name):
        """Starts a machine on which Regent has just been installed. An earlier one is lost."""
        n, switch = self.numbers[name], f"nsenter --net -t {self.switch.pid}"
        if name in self.machines:
            self.power_off(name)
        self.machines[name] = machine = self.spawn(
            *["sh", "-ec", 'echo $$ >"$0"/cgroup.procs; exec "$@"'],
            tempfile.mkdtemp(dir=self.cgroup),
            *"unshare --mount --net --pid --uts --ipc --cgroup --kill-child".split(),
            *[f"{SOURCE}/tests/lib/harness/systemd_boot.sh", name, self.folder, SOURCE],
        )
        # Before this process is systemd, its root is still that of the real machine.
        find = f"pgrep -x -P {machine.pid} systemd"
        pid = int(wait_until(lambda: self.run(find, check=False), 60, f"{name} runs systemd"))
        write(self.folder, f"pids/{name}", str(pid))
        self.run(
            f"{switch} ip link add port{n} up master br0 type veth"
            f" peer name eth0 address 02:00:00:00:00:{n:02x} netns {pid}"
        )
        self.ssh(name, f"ip address add 192.0.2.{n}/24 dev eth0 && ip link set eth0 up")
        wait_until(
            lambda: self.ssh(name, "systemctl is-system-running", check=False) == "running\n",
            60,
            lambda: self.ssh(name, "systemctl --failed", check=False),
        )
        if self.archive:
            self.ssh(name, "/opt/regent/install.sh")

    def run(self, script, check=True):
        """Runs shell code on the workstation, and returns all its output."""
        result = subprocess.run(
            ["bash", "-c", PRELUDE + script],
            cwd=self.folder / "workstation",
            env=self.env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=180 * SLOW,
        )
        assert result.returncode == 0 or not check, f"{script}\n{result.stdout}"
        return result.stdout

    def ssh(self, name, script, check=True):
        """Runs shell code as root on a machine, and returns all its output."""
        return self.run(f"ssh {name} {shlex.quote(script)}", check)
