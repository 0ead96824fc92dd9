"""Follows the section "Get started" of a guide, block by block, as its reader would.

The blocks run as they are printed, except that ports and installed programs are replaced. A test
does what the text between the blocks says, such as saving one in a file.
"""
import contextlib
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile

from harness.fleet import BUILD, CRASHED, SLOW, code_blocks, free_port, wait_until, write

PLUGINS = "/opt/regent-plugins"

# The guides use the default ports. These wrappers name them, so that they can be replaced. They
# also shorten the tick, and wait for a leader, which takes long on a busy machine.
PRELUDE = """\
regentd() {
    exec regentd "$@" --agent-address 127.0.0.1:7410 --http-address '' --scaling-interval 1s
}
regent-agent() {
    exec regent-agent "$@" --controllers 127.0.0.1:7410 --http-address 127.0.0.1:7420
}
regent() {
    [ "$1" != apply ] || until command regent cluster status >/dev/null; do sleep 0.2; done
    command regent "$@"
}
[ ! -e .exports ] || . ./.exports
trap 'export -p >.exports' EXIT
set -e
"""


class GuideReader(contextlib.ExitStack):
    """A terminal in a new folder. Variables and background jobs last until it is closed.

    `ports` lists the ports to replace besides Regent's. `prelude` has further shell functions.
    """

    def __init__(self, guide, env=(), ports=(), prelude=""):
        super().__init__()
        self.guide, self.prelude = guide, PRELUDE + prelude
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.ports = {port: free_port() for port in (7410, 7420, *ports)}
        self.env = {**os.environ, **dict(env)}
        self.env["PATH"] = f"{BUILD}:{self.env['PATH']}:/usr/sbin"
        self.log = self.enter_context(open(self.folder / ".log", "ab"))
        self.callback(self.check_log)

    def check_log(self):
        text = (self.folder / ".log").read_text(errors="replace")
        print(text[-6000:])
        assert not CRASHED.search(text)

    def blocks(self, language):
        return code_blocks(f"src/docs/guides/{self.guide}.md", language, "Get started")

    def adapt(self, text):
        text = re.sub(r"\b\d+\b", lambda match: str(self.ports.get(int(match[0]), match[0])), text)
        return text.replace(PLUGINS, str(self.folder))

    def install_plugin(self, name, argv):
        """Stands in for the installation with pip."""
        script = f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n'
        os.chmod(write(self.folder, f"bin/regent-plugin-{name}", script), 0o755)

    def save(self, name, block, mode="w"):
        with open(self.folder / name, mode, encoding="utf-8") as file:
            file.write(self.adapt(block))

    def run(self, block, timeout_s=120):
        """Runs shell code, all of which must succeed, and returns its standard output."""
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            shell = subprocess.Popen(
                ["bash", "-c", self.adapt(self.prelude + block)],
                cwd=self.folder,
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=self.log,
                start_new_session=True,
            )
            try:
                status = shell.wait(timeout_s * SLOW)
            finally:
                if is_running(shell.pid):
                    self.callback(end_group, shell.pid)
            output.seek(0)
            text = output.read()
        assert status == 0, f"a command failed in: {block}\n{text}"
        return text

    def wait_for(self, block, expected):
        """Repeats shell code until it prints each line of `expected`. "..." matches any text."""
        lines = [" ".join(line.split()) for line in expected.splitlines()]
        patterns = [".*".join(map(re.escape, line.split("..."))) for line in lines]

        def matches():
            output = re.sub(r"[ \t]+", " ", self.run(f"set +e\n{block}\ntrue"))
            return all(re.search(pattern, output) for pattern in patterns)

        wait_until(matches, 120, lambda: f"{expected} in {self.run(block)}")

    def enforce(self, apply):
        """Sets `mode: enforce` in the project, and runs the block that applies it."""
        self.run(f"sed -i 's/mode: observe/mode: enforce/' shop/targets.yaml\n{apply}")


def is_running(group):
    """Returns True if a process group has a member that has not exited."""
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, _, member_of = path.read_text().rpartition(")")[2].split()[:3]
            if int(member_of) == group and state != "Z":
                return True
    return False


def end_group(group):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, signal.SIGTERM)
    wait_until(lambda: not is_running(group), 60, "the background jobs end")
