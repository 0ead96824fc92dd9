"""Runs `regent demo` from a tree that has only the programs, laid out as by `make install`."""
import contextlib
import glob
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import urllib.error
import urllib.request

import pytest
from harness.fleet import CRASHED, SLOW, free_port, program, wait_until


def install(prefix, *paths):
    for path in paths:
        (prefix / path).parent.mkdir(exist_ok=True)
        source = program(os.path.basename(path))
        try:
            os.link(source, prefix / path)
        except OSError:
            shutil.copy(source, prefix / path)


class Demo:
    """A demo whose environment selects another cluster, and has no useful PATH."""

    def __init__(self, prefix, home, args):
        self.home, self.output = home, ""
        self.env = {
            **os.environ,
            "PATH": f"{prefix}/path",
            "HOME": home,
            "TMPDIR": home,
            "REGENT_SERVER": "127.0.0.1:1",
            "REGENT_CONTEXT": "all",
            "http_proxy": "http://127.0.0.1:1",
        }
        self.process = subprocess.Popen(
            [prefix / "bin/regent", "demo", "--port=0", f"--timeout={120 * SLOW}s", *args],
            env=self.env,
            cwd=home,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),
        )

    def expect(self, pattern):
        """Reads up to the next matching line. The demo's own timeout limits the wait."""
        for line in self.process.stdout:
            self.output += line
            if match := re.search(pattern, line):
                return match
            if "Ctrl-C" in line:  # The demo now waits until it gets a signal.
                break
        raise AssertionError(f"no line matches {pattern}:\n{self.output}")

    def processes(self):
        """Returns the command lines of the demo's processes, by pid."""
        found = {}
        for path in glob.glob("/proc/[0-9]*"):
            with contextlib.suppress(OSError):
                command = pathlib.Path(path, "cmdline").read_text(errors="replace")
                if self.home in command or os.readlink(f"{path}/cwd").startswith(self.home):
                    found[int(os.path.basename(path))] = command
        return found

    def assert_ends_cleanly(self, code):
        self.process.wait(120 * SLOW)
        if not self.process.stdout.closed:
            self.output += self.process.stdout.read()
        assert self.process.returncode == code and not CRASHED.search(self.output), self.output
        assert not self.processes() and not os.listdir(self.home)


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    prefix = tmp_path_factory.mktemp("usr")
    install(prefix, "bin/regent", "sbin/regentd", "sbin/regent-agent")
    yield prefix
    shutil.rmtree(prefix)


@pytest.fixture
def start_demo(installed):
    with contextlib.ExitStack() as stack:

        def start(*args, prefix=installed):
            # The demo ignores a TMPDIR that is too long for a socket's path.
            demo = Demo(prefix, stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")), args)
            stack.enter_context(demo.process)
            stack.callback(demo.process.terminate)
            return demo

        yield start


def test_narration_matches_the_cluster_which_stays_until_ctrl_c(start_demo):
    port = free_port()
    demo = start_demo("--controllers=3", f"--port={port}")
    url, token = demo.expect(rf"(http://127.0.0.1:{port}/)#token=(\w{{32}})$").groups()
    with pytest.raises(ConnectionRefusedError):  # A listener on all addresses would accept this.
        socket.create_connection(("127.0.0.2", port))
    for pattern in (
        "payments +is repaired",
        r"circuit \S+ -> closed",
        "FAILED",
        "is stopped before it decides anything",
        "load +rises",
    ):
        demo.expect(pattern)
    scaled = demo.expect(r"checkout +scaled (\d+ -> \d+): (.*)")
    assert scaled[2].startswith("in a surge, "), demo.output
    size_after_surge = int(demo.expect(r"(\d+) replicas keep up")[1])
    for pattern in (
        "has 12 replicas for the sale",
        "each roll their own rule back",
        "is the new leader",
        "replicas keep up",
        "back in the cluster",
        "Ctrl-C",
    ):
        demo.expect(pattern)
    assert re.search(r"circuit \S+ -> open", demo.output)
    request = urllib.request.Request(url, headers={"Accept-Encoding": "gzip"})
    with urllib.request.urlopen(request, timeout=60) as page:
        assert page.headers.get_content_type() == "text/html"

    def call_api(path, body=None, **headers):
        request = urllib.request.Request(
            f"{url}v1/regent/{path}", body, {"Regent-Action": "1", **headers}
        )
        try:
            with urllib.request.urlopen(request, timeout=60) as response:
                return response.status
        except urllib.error.HTTPError as e:
            return e.code

    pause = b'{"key": "demo/shop/deployment/checkout", "for": "1s", "note": "a test"}'
    for call in ("bundles/demo/1",), ("actions/target/override", pause):
        assert call_api(*call) == 403
        wait_until(lambda: call_api(*call, Authorization=f"Bearer {token}") == 200, 60, call[0])

    def output_of(argv):
        result = subprocess.run(argv, env=demo.env, input="", capture_output=True, text=True)
        # `status` exits with 1, because the failed rollout is a problem.
        return result.returncode in ((0, 1) if argv[3] == "status" else (0,)) and result.stdout

    commands = [line.split() for line in demo.output.splitlines() if "/regent -s " in line]
    for argv in commands:
        wait_until(lambda: output_of(argv), 60, " ".join(argv))
    decisions = wait_until(
        lambda: output_of([*commands[0][:3], "decisions", "--limit=1000"]), 60, "the decisions"
    )
    assert f"{scaled[1]}  {scaled[2]}" in decisions
    sale = (
        'the rule "the sale" (demo/shop: sale.rego:3) asks for at least 15, '
        'but the rule "database connections" (*: database.rego:3) allows at most 12'
    )
    # On a busy machine, the surge alone can reach 12, and the sale then adds nothing.
    if size_after_surge < 12:
        # The rules arrive within a second of the surge, so its last evaluation can apply them.
        assert re.search(rf"-> 12  (in a surge, )?{re.escape(sale)}\n", decisions), decisions
    os.killpg(demo.process.pid, signal.SIGINT)
    demo.assert_ends_cleanly(0)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signal_cleans_up_and_fails_an_incomplete_run(start_demo, number):
    demo = start_demo("--exit")
    wait_until(lambda: glob.glob(f"{demo.home}/*/agent.log"), 60, "the agent to start")
    demo.process.send_signal(number)
    demo.assert_ends_cleanly(1)


def test_busy_port_is_avoided_and_closed_pipe_cleans_up(start_demo):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        demo = start_demo(f"--port={port}")
        assert int(demo.expect(r"http://127.0.0.1:(\d+)/")[1]) != port
    demo.process.stdout.close()
    demo.assert_ends_cleanly(1)


def test_sigkill_leaves_no_process(start_demo):
    demo = start_demo()
    demo.expect("Dashboard")
    assert len(demo.processes()) >= 4
    demo.process.kill()
    wait_until(lambda: not demo.processes(), 60, demo.processes)


@pytest.mark.parametrize(
    "script, timeout, cause",
    [
        ("echo out of luck; exit 3", "5m", r"agent exited with status 3.*\nout of luck"),
        ("exec /bin/sleep 600", "1s", r"timed out after 1 s: \w+"),
    ],
)
def test_broken_agent_in_path_fails_with_the_cause(start_demo, tmp_path, script, timeout, cause):
    install(tmp_path, "bin/regent", "path/regentd")
    (tmp_path / "path/regent-agent").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "path/regent-agent").chmod(0o755)
    demo = start_demo("--timeout", timeout, prefix=tmp_path)
    demo.assert_ends_cleanly(1)
    assert re.search(cause, demo.output)


@pytest.mark.skipif(
    bool(shutil.which("regentd", path="/usr/local/sbin:/usr/sbin")),
    reason="regentd is installed on this machine",
)
def test_missing_daemon_names_the_packages(start_demo, tmp_path):
    install(tmp_path, "bin/regent")
    demo = start_demo(prefix=tmp_path)
    demo.expect("cannot find regentd .* install the packages")
    demo.assert_ends_cleanly(1)
