"""Runs the tutorial "Scale and protect a service behind HAProxy" with the real HAProxy.

The code blocks run unchanged, except for ports and paths. The tests do what the text between
them tells the reader to do, and check what it promises.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

import pytest
from harness import peers
from harness.fleet import (
    BUILD,
    CRASHED,
    SLOW,
    SOURCE,
    code_blocks,
    free_port,
    free_ports,
    http_get,
    wait_until,
)

pytestmark = pytest.mark.main_path

PAGE = "src/docs/tutorial/haproxy.md"

# The tutorial uses the default ports. These wrappers name them, so that they can be replaced.
# HAProxy otherwise allocates memory for as many connections as it may open files, and curl
# otherwise gives it only 7 s to start. The shell exits when the test closes its input or dies.
PRELUDE = """\
regentd() { exec regentd "$@" --agent-address 127.0.0.1:7410 --http-address 127.0.0.1:7413; }
regent-agent() {
    exec regent-agent "$@" --controllers 127.0.0.1:7410 --http-address 127.0.0.1:7420
}
regent() {
    case "$*" in
    integrate*--target*) set -- "$@" --upstream 127.0.0.1:8001 --metrics 127.0.0.1:8405 ;;&
    integrate*--circuit*) set -- "$@" --listen 127.0.0.1:10000 ;;&
    integrate*) set -- "$@" --agent 127.0.0.1:7420 ;;
    esac
    command regent "$@"
}
haproxy() { exec haproxy "$@" -n 200; }
curl() { command curl "$@" --noproxy '*' --retry 60 --retry-delay 1; }
trap 'set +e; rmdir /tmp/replicas; kill $(jobs -p); wait' EXIT
trap 'exit 1' TERM
set -ex
"""


class Terminal:
    """The reader's shell, in which variables and background jobs last from block to block."""

    def __init__(self, folder, search_path):
        self.folder, self.pool = folder, free_ports(16)  # `max` is 10, and some may drain.
        self.ports = {port: free_port() for port in (7410, 7413, 7420, 8000, 8405, 9000, 10000)}
        self.ports[8001] = self.pool[0]
        (folder / "replicas").mkdir()  # They exit when it is removed.
        self.changes = {
            **{str(port): str(new) for port, new in self.ports.items()},
            "/tmp/": f"{folder}/",
            "/usr/local/bin/checkout": f"{sys.executable} {SOURCE}/tests/lib/harness/pool_replica.py {folder}/replicas",
        }
        with open(folder / "log", "ab") as log:
            self.shell = subprocess.Popen(
                ["bash"],
                cwd=folder,
                env={**os.environ, "PATH": search_path},
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
            )

    def run(self, block):
        """Runs shell code, all of which must succeed, and returns its standard output."""
        block = re.sub("|".join(self.changes), lambda match: self.changes[match[0]], block)
        done = self.folder / "done"
        self.shell.stdin.write(f"{{ {block}\n}} </dev/null >running; mv running done\n".encode())
        wait_until(lambda: done.exists() or self.shell.poll() is not None, 120, block)
        assert done.exists(), f"a command failed in: {block}"
        output = done.read_text()
        done.unlink()
        return output

    def explain(self, kind, name):
        """Returns the explanation, or {} while the controller is too busy to give one."""
        return json.loads(self.run(f"regent explain {kind} {name} --json || :") or "{}")

    def start_service(self, port):
        self.run(f"/usr/local/bin/checkout --port {port} &")
        wait_until(lambda: http_get(self.ports[port], "/")[0], 60, "the service listens")

    def call(self, port):
        """Sends a few requests, and returns the status and the body of each."""
        return [http_get(self.ports[port], "/") for _ in range(4)]

    def services(self):
        """Returns the PIDs of the service's processes by their ports."""
        pids = {}
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                argv = os.fsdecode((path / "cmdline").read_bytes()).split("\0")
                if argv[-4:-2] == [f"{self.folder}/replicas", "--port"]:
                    pids[int(argv[-2])] = int(path.name)
        return pids

    def close(self):
        if (self.folder / "running").exists():  # The block may never end.
            self.shell.terminate()
        self.shell.stdin.close()
        try:
            self.shell.wait(120 * SLOW)
        finally:
            log = (self.folder / "log").read_text(errors="replace")
            print(log[-8000:])
        wait_until(lambda: not self.services(), 60, "the replicas exit")
        assert not CRASHED.search(log)


@pytest.fixture(scope="module")
def terminal(tmp_path_factory):
    """Follows "Autoscale a service" until the project is applied."""
    haproxy = shutil.which("haproxy", path="/usr/sbin") or peers.installed("haproxy")
    (create, proxy, start), (pools, scrape) = (
        code_blocks(PAGE, language, "Autoscale a service") for language in ("sh", "yaml")
    )
    search_path = f"{BUILD}:{os.environ['PATH']}:{os.path.dirname(haproxy)}"
    with contextlib.closing(Terminal(tmp_path_factory.mktemp("tutorial"), search_path)) as shell:
        shell.run(PRELUDE)
        shell.run(create)
        shell.run("sed -i 's/#concurrency: NUMBER/concurrency: 8/' shop/targets.yaml")
        shell.run(f"cat >>shop/regent-agent.yaml <<'END'\n{pools}{scrape}END")
        shell.start_service(8001)
        shell.run(proxy)
        shell.run(start)
        yield shell


def test_service_is_observed_then_scaled_out_and_ended(terminal):
    def served_by():
        return {int(body.split()[0]) for status, body in terminal.call(8000) if status == 200}

    def replicas():
        return terminal.services().keys() & terminal.pool

    def is_explained():
        served_by()
        found = terminal.explain("target", "checkout")
        metrics = found.get("now", {}).get("input", {}).get("metrics", {})
        return (
            metrics.get("request_rate")
            and "p99_latency_ms" in metrics
            and "queued" in found["now"]["input"].get("arrivals", {})
            and found["object"].get("desired", 0) >= 2
        )  # The project's `min`.

    first = {terminal.ports[8001]}
    wait_until(is_explained, 120, lambda: terminal.explain("target", "checkout"))
    assert replicas() == first

    terminal.run(
        "sed -i 's/mode: observe/mode: enforce/' shop/targets.yaml; regent apply -f shop --name shop"
    )
    wait_until(lambda: served_by() - first, 120, "a new replica gets requests")
    assert 'server="first"} 8\n' in "".join(
        re.findall("haproxy_server_limit_sessions.*\n", http_get(terminal.ports[8405], "/")[1])
    )

    text = pathlib.Path(SOURCE, PAGE).read_text(encoding="utf-8")
    terminal.run(re.search(r"`(regent target override checkout .*?)`", text)[1])
    wait_until(lambda: not replicas(), 120, "all replicas end, including the first")


def test_calls_are_rejected_while_the_service_is_dead_and_then_recover(terminal):
    def wait_for(state, is_expected):
        def holds():
            return (
                all(is_expected(*response) for response in terminal.call(10000))
                and terminal.explain("circuit", "payments").get("object", {}).get("state") == state
            )

        wait_until(holds, 120, lambda: (state, terminal.explain("circuit", "payments")))

    (block,) = code_blocks(PAGE, "sh", "Protect a call")
    terminal.start_service(9000)
    assert "HTTP/1.1 200" in terminal.run(block)

    os.kill(terminal.services()[terminal.ports[9000]], signal.SIGKILL)
    # A failed connection is a 503 too. This body shows that HAProxy has not tried one.
    wait_for("open", lambda status, body: (status, body) == (503, "circuit payments is open\n"))

    terminal.start_service(9000)
    wait_for("closed", lambda status, _: status == 200)
