"""Runs a script in its own network, mount and PID namespaces, and in its own cgroup.

The bridges, firewall rules and mounts of a container engine then never reach the machine, every
process ends with the script, and several scripts can run at once. It needs root and cgroup v1.
"""
import ctypes
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

CGROUPS = pathlib.Path("/sys/fs/cgroup")
CLONE_NEWNS, CLONE_NEWCGROUP, CLONE_NEWPID = 0x20000, 0x2000000, 0x20000000
INSIDE = "REGENT_TEST_IN_NAMESPACES"  # This variable marks the second run of the script.


def run(*argv):
    """Runs a program, asserts its success, and returns its standard output."""
    result = subprocess.run(argv, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 0, f"{argv}: {result.stderr[-2000:]}"
    return result.stdout


def unshare(flags):
    if ctypes.CDLL(None, use_errno=True).unshare(flags) != 0:
        sys.exit(f"cannot create namespaces: {os.strerror(ctypes.get_errno())}: run as root")


def mount_tmpfs(folder):
    run("mount", "-t", "tmpfs", "none", folder)


def mount_cgroups():
    """Mounts every hierarchy, with the root of the current cgroup namespace as its root."""
    lines = pathlib.Path("/proc/self/cgroup").read_text().splitlines()
    if len(lines) == 1:
        sys.exit("cannot use cgroup v2 alone: boot with systemd.unified_cgroup_hierarchy=0")
    if CGROUPS.is_mount():
        run("umount", "--recursive", CGROUPS)
    mount_tmpfs(CGROUPS)
    for controllers in (line.split(":")[1] for line in lines):
        folder = CGROUPS / (controllers.removeprefix("name=") or "unified")
        folder.mkdir()
        options = controllers.replace("name=", "none,name=")
        run("mount", "-t", *(("cgroup", "-o", options) if options else ["cgroup2"]), "none", folder)


def create_cgroup(name, cpu_weight):
    """Creates a cgroup with the CPU weight of that many processes. Returns its folders."""
    folders = [hierarchy / name for hierarchy in CGROUPS.iterdir()]
    for folder in folders:
        folder.mkdir()
        if (folder / "cpu.shares").exists():
            (folder / "cpu.shares").write_text(str(1024 * cpu_weight))
        if folder.parent.name == "cpuset":  # A new cpuset is empty, and accepts no process.
            for file in "cpuset.cpus", "cpuset.mems":
                (folder / file).write_text((folder.parent / file).read_text())
    return folders


def cpu_time_s():
    """Returns the CPU time that all processes in the namespaces have used."""
    return int(next(CGROUPS.glob("*/cpuacct.usage")).read_text()) / 1e9


def run_isolated(scratch, cpu_weight):
    """Runs this script again in new namespaces, and returns its exit status."""
    unshare(CLONE_NEWNS | CLONE_NEWCGROUP)
    run("mount", "--make-rprivate", "/")
    mount_cgroups()
    folders = create_cgroup(os.path.basename(scratch), cpu_weight)

    def join_cgroup():
        for folder in folders:
            (folder / "cgroup.procs").write_text("0")

    try:
        unshare(CLONE_NEWPID)  # The next child is the init process of the namespace.
        child = subprocess.Popen(
            "unshare --net --mount --cgroup --mount-proc tini -p SIGKILL --".split()
            + [sys.executable, *sys.argv],
            env=os.environ | {INSIDE: "1", "TMPDIR": scratch},
            preexec_fn=join_cgroup,
        )
        for number in signal.SIGINT, signal.SIGTERM:
            signal.signal(number, lambda *_: child.terminate())
        return child.wait()
    finally:
        for folder in folders:
            for path, _, _ in os.walk(folder, topdown=False):
                os.rmdir(path)


def enter(cpu_weight=1):
    """Restarts the script in new namespaces, and returns only there.

    The first process passes SIGTERM on, and exits with the script's status. Inside, temporary
    files and the system's folders for state are private and in memory.
    """
    if INSIDE not in os.environ:
        with tempfile.TemporaryDirectory(prefix="regent-") as scratch:
            sys.exit(run_isolated(scratch, cpu_weight))
    os.environ["PATH"] += ":/usr/sbin"
    run("ip", "link", "set", "lo", "up")
    mount_cgroups()
    for folder in "/run", "/var/lib", "/var/log", os.environ["TMPDIR"]:
        mount_tmpfs(folder)
    # The kubelet needs shared mounts. They are already detached from those of the machine.
    run("mount", "--make-rshared", "/")
