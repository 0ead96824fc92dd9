"""Tests that the archive's install.sh leaves a working version, whichever of its steps fails.

Shell scripts stand in for Regent's programs and for systemd. test_release.py installs a real
archive. The last test is of the Debian packages.
"""
import hashlib
import itertools
import os
import pathlib
import shutil
import subprocess

import pytest
from harness import SOURCE
from harness.fleet import free_port, program

DEPLOY = pathlib.Path(SOURCE) / "deploy"
UNSHARE = ["unshare", "-rmpf", "--mount-proc"]
DAEMONS = ["regentd", "regent-agent"]
PROGRAMS = ["regent", *DAEMONS]
# Like the launcher, it needs a file beside its real path. That file says how it fails.
PROGRAM = """#!/bin/sh
own=$(/bin/readlink -f "$0")
. "${own%/bin/*}/lib/regent/library"
case "${0##*/} $*" in $fails) exit 1 ;; esac
echo "${0##*/} $version"
"""
# The file /run/NAME has the output of a running service.
SYSTEMCTL = """#!/bin/sh
for name; do :; done
case $1 in
is-active) [ -s "/run/$name" ] ;;
try-restart) [ ! -s "/run/$name" ] || "$0" restart "$name" ;;
restart)
    while IFS== read -r key command; do
        [ "$key" != ExecStart ] || break
    done <"/usr/local/lib/systemd/system/$name.service"
    output=$(${command%% *} start)
    printf %s "$output" >"/run/$name"
    [ -n "$output" ] ;;
esac
"""
# Counts the commands that install.sh runs, and makes number $STEP fail in the way $FAULT.
SHIM = """#!/bin/sh
printf x >>/run/count
read -r count </run/count
if [ "${#count}" -gt "$STEP" ] && [ ! -e /run/failed ]; then
    : >/run/failed
    [ "$FAULT" = error ] || kill -s "$FAULT" "$INSTALLER"
    exit 1
fi
PATH=$REAL_PATH exec "${0##*/}" "$@"
"""
COMMANDS = "cat chmod cp grep ln ls mkdir mktemp mv rm rmdir sed sha256sum sync systemctl".split()


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


def make_archive(folder, version, fails="nothing"):
    """Lays out an archive as deploy/archive/bundle does. `fails` is a pattern of command lines."""
    archive, hook = folder / f"regent-{version}", f"share/regent/hooks/only-in-{version}"
    script = (DEPLOY / "archive/install.sh").read_text()
    links = [f"bin/{name}" for name in PROGRAMS] + ["lib/regent/install.sh", hook]
    files = {f"bin/{name}": PROGRAM for name in PROGRAMS} | {
        "install.sh": script,
        "lib/regent/install.sh": script,
        "lib/regent/library": f"version={version} fails='{fails}'\n",
        "lib/regent/MANIFEST": "".join(f"{link}\n" for link in links),
        hook: "#!/bin/sh\n",
    }
    for name in DAEMONS:
        unit = (DEPLOY / f"{name}.service").read_text()
        files[f"share/regent/systemd/{name}.service"] = f"{unit}# {version}\n"
        files[f"share/regent/systemd/{name}.sysusers"] = ""
        files[f"share/regent/systemd/{name}.yaml"] = "# default\n"
    files["lib/regent/SHA256SUMS"] = "".join(
        f"{hashlib.sha256(text.encode()).hexdigest()}  {path}\n" for path, text in files.items()
    )
    for path, text in files.items():
        write(archive / path, text)
    return archive


class Host:
    """A private /etc, /run and /usr/local, where the versions 0 and then 1 were installed."""

    def __init__(self, folder):
        self.folder, self.root = folder, folder / "root"
        self.prefix = self.root / "usr/local"
        for path in "etc", "run/systemd/system", "usr/local":
            (self.root / path).mkdir(parents=True)
        write(folder / "tools/systemctl", SYSTEMCTL)
        for name in "systemd-sysusers", "sync":
            write(folder / "tools" / name, "#!/bin/sh\n")
        for name in COMMANDS:
            write(folder / "shims" / name, SHIM)
        self.install(make_archive(folder, "0"))
        self.sh("systemctl restart regentd && systemctl restart regent-agent")
        self.install(make_archive(folder, "1"))

    def sh(self, script, status=0, **env):
        """Runs a script as root. Returns its exit status if `status` is None, or else its output."""
        mounts = "".join(f'mount --bind "$0{p}" {p} && ' for p in ("/etc", "/run", "/usr/local"))
        path = f"{self.folder}/tools:/usr/bin:/bin"
        result = subprocess.run(
            [*UNSHARE, "sh", "-ec", mounts + "true\n" + script, self.root],
            env={"PATH": path, "REAL_PATH": path, **env},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
            check=False,
        )
        assert status in (None, result.returncode), result.stdout
        return result.returncode if status is None else result.stdout

    def install(self, archive, status=0):
        return self.sh(f"{archive}/install.sh", status)

    def install_with_fault(self, archive, step, fault):
        """Returns the exit status, or None if the script has fewer steps."""
        # The first process of a namespace could not be killed.
        script = f"sh -c 'INSTALLER=$$ PATH={self.folder}/shims:$PATH exec {archive}/install.sh'"
        status = self.sh(f"{script} && true", None, STEP=str(step), FAULT=fault)
        return status if (self.root / "run/failed").exists() else None

    def version(self):
        """Asserts that the programs and the hook of one version work, and returns it."""
        programs = "".join(f"/usr/local/bin/{name}\n" for name in PROGRAMS)
        hook = "/usr/local/share/regent/hooks/only-in-$(regent | cut -d ' ' -f 2)"
        (version,) = set(self.sh(f"PATH=/usr/local/bin:$PATH\n{programs}{hook}").split()[1::2])
        return version

    def running(self):
        """Returns the versions of the services. That of a stopped service is empty."""
        return {(self.root / "run" / name).read_text().partition(" ")[2] for name in DAEMONS}

    def previous(self):
        return (self.prefix / "lib/regent/previous").resolve(strict=True).name.split("-")[0]

    def files(self):
        """Returns all paths but those within a version, with the text of the units."""
        return {
            path.relative_to(self.prefix): path.suffix == ".service" and path.read_text()
            for path in self.prefix.rglob("*")
            if "versions" not in path.parent.parent.parts and path.suffix != ".new"
        }

    def copies(self):
        return sorted(
            name.split("-")[0] for name in os.listdir(self.prefix / "lib/regent/versions")
        )


@pytest.fixture(name="host")
def _host(tmp_path):
    if subprocess.run([*UNSHARE, "true"], check=False).returncode != 0:
        pytest.skip("needs user namespaces")
    return Host(tmp_path)


PREVIOUS = "/usr/local/lib/regent/previous"


@pytest.mark.main_path
def test_previous_version_is_one_command_away(host):
    assert f"{PREVIOUS}/install.sh" in host.install(archive := make_archive(host.folder, "2"))
    host.install(archive)  # A reinstallation keeps the previous version.
    assert (host.version(), host.running(), host.copies()) == ("2", {"2"}, ["1", "2"])
    host.install(PREVIOUS)
    assert (host.version(), host.running(), host.previous()) == ("1", {"1"}, "2")
    assert os.listdir(host.prefix / "share/regent/hooks") == ["only-in-1"]
    assert (host.prefix / "lib/systemd/system/regentd.service").read_text().endswith("# 1\n")
    host.sh("/usr/local/lib/regent/install.sh --uninstall")
    assert [path for path in host.prefix.rglob("*") if not path.is_dir()] == []


@pytest.mark.parametrize(
    "new, fault",
    [("2", "error"), ("2", "TERM"), ("2", "KILL"), ("1", "KILL"), ("0", "error"), ("0", "KILL")],
)
def test_fault_at_any_step_leaves_a_working_version(host, new, fault):
    """Version 2 is an upgrade, 1 a reinstallation, and 0 a return to the previous version."""
    archive = PREVIOUS if new == "0" else make_archive(host.folder, new)
    previous_after = "0" if new == "1" else "1"
    shutil.copytree(host.root, host.folder / "saved", symlinks=True)
    for step in itertools.count():
        status = host.install_with_fault(archive, step, fault)
        if status is None:
            break
        state = host.version(), host.previous()
        assert state in {("1", "0"), (new, previous_after)}, step
        assert host.running() <= {"1", new}, step
        if status == 0:
            assert (state[0], host.running()) == (new, {new}), step
        elif fault == "error":
            assert (state[0], host.running()) == ("1", {"1"}), step
        if fault == "KILL" and state[0] != "0":  # The next run completes it, and cleans up.
            host.install(archive)
            assert (host.version(), host.running()) == (new, {new}), step
            assert host.copies() == sorted([new, previous_after]), step
        shutil.rmtree(host.root)
        shutil.copytree(host.folder / "saved", host.root, symlinks=True)
    assert step > 20


@pytest.mark.parametrize(
    "fails, message",
    [
        ("*", "does not run"),
        ("regent-agent *", "does not run"),
        ("regentd *--check", "rejects /etc/regent/regentd.yaml"),
        ("regentd start", "does not start"),
        ("regent-agent start", "does not start"),
    ],
)
def test_version_that_does_not_work_is_not_kept(host, fails, message):
    before = host.files()
    assert message in host.install(make_archive(host.folder, "2", fails), status=1)
    assert (host.version(), host.running(), host.files()) == ("1", {"1"}, before)


def test_configuration_that_no_version_accepts_does_not_prevent_an_upgrade(host):
    host.sh("echo \"fails='*--check'\" >>/usr/local/lib/regent/current/lib/regent/library")
    host.install(make_archive(host.folder, "2", "*--check"))


def test_archive_with_any_file_truncated_changes_nothing(host):
    archive, before = make_archive(host.folder, "2"), host.files()
    for path in filter(pathlib.Path.is_file, archive.rglob("*")):
        text = path.read_text()
        if text and path.name != "SHA256SUMS":
            path.write_text(text[: len(text) // 2])
            host.sh(f"{archive}/install.sh", None)
            assert (host.version(), host.files()) == ("1", before), path
            path.write_text(text)


def test_file_of_the_next_version_that_the_user_has_is_kept(host):
    write(host.prefix / "share/regent/hooks/only-in-2", "mine")
    assert "exists" in host.install(make_archive(host.folder, "2"), status=1)
    assert host.version() == "1"


@pytest.mark.parametrize("limit", ["size=%dk", "nr_inodes=%d"])
def test_full_disk_leaves_the_old_version(host, limit):
    """The disk grows until the upgrade fits."""
    new = make_archive(host.folder, "2")
    output = host.sh(
        f"""cp -a /usr/local {host.folder}/saved
        mount -t tmpfs none /usr/local
        cp -a {host.folder}/saved/. /usr/local
        for limit in $(seq 1 {4 if "size" in limit else 1} 1000); do
            mount -o remount,$(printf {limit} $limit) /usr/local 2>/dev/null || continue
            ! {new}/install.sh >/dev/null 2>&1 || break
            /usr/local/bin/regentd
        done
        /usr/local/bin/regentd"""
    )
    *failures, last = output.splitlines()
    assert (set(failures), last) == ({"regentd 1"}, "regentd 2")


@pytest.mark.parametrize(
    "config, new_program, status",
    [
        ("id: 1\npeers: [1=127.0.0.1:7414]\n", "true", 0),
        ("id: 1\npeers: [1=127.0.0.1:7414]\n", "false", 1),
        ("# The running daemon has flags.\n", "false", 0),
    ],
)
def test_debian_package_keeps_a_daemon_whose_successor_rejects_the_configuration(
    host, config, new_program, status
):
    if not os.path.exists(program("regentd")):
        pytest.skip("configured with --disable-daemons")
    listeners = " ".join(f"--{n}-address 127.0.0.1:{free_port()}" for n in ("agent", "http"))
    write(host.root / "etc/regent/regentd.yaml", config)
    write(host.folder / "tools/runuser", '#!/bin/sh\nshift 3\nexec "$@"\n')
    host.sh(
        f"""mount -t tmpfs none /usr/sbin
        cp {program("regentd")} /usr/sbin
        /usr/sbin/regentd --dev --admin-socket /run/admin.sock {listeners} &
        trap 'kill $!; wait' EXIT
        until [ -S /run/admin.sock ]; do kill -0 $! && sleep 0.1 || exit 2; done
        cp --remove-destination /bin/{new_program} /usr/sbin/regentd
        sh {DEPLOY}/debian/regentd.postinst configure 0.1.0""",
        status,
        DPKG_MAINTSCRIPT_PACKAGE="regentd",
    )
