"""Test harness that runs real controllers and agents, and the `regent` CLI against them.

All processes listen on loopback and keep their files in a temporary directory. The harness
stops each process through its own handle. Every wait has a timeout and polls for a
condition instead of sleeping.
"""
import contextlib
import fcntl
import glob
import http.client
import http.server
import json
import os
import pathlib
import random
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time

from harness import SOURCE, wire
from harness.tcp_proxy import Proxy

BUILD = os.path.abspath(os.environ.get("builddir", "."))
# Slowdown factor for sanitizer builds: it multiplies timeouts and divides repetition
# counts.
SLOW = float(os.environ.get("SYSTEM_TEST_SLOW", "1"))
POLICIES = os.path.join(SOURCE, "policies")
SCRIPTED_PLUGIN = os.path.join(SOURCE, "tests", "lib", "harness", "scripted_plugin.py")

OK, FAILED, USAGE, REFUSED, NOTFOUND = 0, 1, 64, 65, 66
UNCONFIRMED, UNREACHABLE, NOLEADER, BUSY, UNKNOWN = 6, 69, 70, 71, 75

# Output that indicates a crash. No input may cause a process to print it.
CRASHED = re.compile(
    r"Sanitizer|runtime error:|Assertion|uv_.*: Assertion" r"|[Ss]egmentation|core dumped"
)


def program(name):
    return os.path.join(BUILD, name)


def manual_example(name, title):
    """Returns the first example under `title` in the man page of a program."""
    text = subprocess.run(
        [program(name), "--man"], check=True, capture_output=True, text=True
    ).stdout
    return re.search(title + r".*?\.nf\n(.*?)\.fi\n", text, re.S).group(1).replace("\\-", "-")


def code_blocks(path, language, section=None):
    """Returns the fenced blocks of a language, in the whole file or under one heading."""
    with open(os.path.join(SOURCE, path), encoding="utf-8") as file:
        text = file.read()
    if section:
        _, level, text = re.split(rf"(?m)^(##+) {re.escape(section)}\n", text, maxsplit=1)
        text = re.split(rf"(?m)^#{{2,{len(level)}}} ", text)[0]
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.M | re.S)


def is_sanitized():
    """Returns True for an ASan or TSan build, which does not allow LD_PRELOAD."""
    with open(program("regentd"), "rb") as file:
        return re.search(b"__[at]san_init", file.read()) is not None


def skewed_clock(offset):
    """Returns the environment of a process whose wall clock is off by `offset`, such as "+3h".
    Skips the test if that is not possible.
    """
    import pytest  # The benchmarks use this module without it.

    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if is_sanitized():
        pytest.skip("a sanitizer build does not allow LD_PRELOAD")
    if not library:
        pytest.skip("faketime is not installed")
    return {
        "LD_PRELOAD": library[0],
        "FAKETIME": offset,
        "DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }


def scaled_count(count):
    """Returns `count` divided by the slowdown factor, but at least 2."""
    return max(2, int(count / SLOW))


# An election timeout that keeps tests short and still tolerates a busy machine.
FAST_ELECTION = ("--election-timeout", f"{400 * SLOW:.0f}ms")
# For clusters whose tests rely on one leader. On a busy machine, a single sync of the disk can
# outlast the default timeout of 1 s.
STABLE_ELECTION = ("--election-timeout", "3s")


def poll_interval_s(waited_s):
    """Returns the pause before the next poll: a quarter of the wait so far, from 50 to 500 ms.

    Many conditions start `regent`, which costs 20 ms of CPU time. At 50 ms throughout, eight
    waiting tests would keep two cores busy.
    """
    return min(max(waited_s / 4, 0.05), 0.5)


def wait_until(condition, seconds, description):
    """Polls condition() until it returns a true value, and returns that value.

    Raises AssertionError after `seconds`, scaled by SLOW. `description` names the awaited
    condition; if it is a function, it is called at the timeout.
    """
    start = time.monotonic()
    end = start + seconds * SLOW
    while True:
        # Only a poll that began after the deadline shows that the condition was not met in time.
        is_last = time.monotonic() > end
        value = condition()
        if value:
            return value
        if is_last:
            raise AssertionError(
                f"timed out after {seconds * SLOW:.0f} s waiting for: "
                f"{description() if callable(description) else description}"
                f" (last: {value!r})"
            )
        time.sleep(poll_interval_s(time.monotonic() - start))


def assert_always(condition, seconds, description):
    """Asserts that condition() stays true for `seconds`."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert condition(), description
        time.sleep(0.05)


_allocated_ports = set()
_range = None  # This process's port range: (first port, lock file).
PORT_RANGES, PORTS_PER_RANGE = 22, 1000
KUBERNETES_PORTS = range(10248, 10260)  # The kubelet and the control plane bind these later.


def _claim_range():
    """Locks a port range for the life of this process, so that parallel runs do not collide."""
    for n in range(PORT_RANGES):
        path = os.path.join(tempfile.gettempdir(), f"regent-system-ports.{n}")
        with contextlib.suppress(FileExistsError), open(path, "xb") as created:
            os.fchmod(created.fileno(), 0o644)
        lock = open(path, "rb")  # The file may belong to another user.
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            lock.close()
            continue
        return 10000 + n * PORTS_PER_RANGE, lock
    raise RuntimeError(f"all {PORT_RANGES} port ranges are in use by other test runs")


def free_port():
    """Returns an unused loopback port below the kernel's ephemeral range.

    An outgoing connection therefore cannot occupy the port while its owner restarts.
    """
    global _range
    if _range is None:
        _range = _claim_range()
    assert len(_allocated_ports) < PORTS_PER_RANGE, "the port range of this run is exhausted"
    while True:
        port = _range[0] + random.randrange(PORTS_PER_RANGE)
        if port in _allocated_ports or port in KUBERNETES_PORTS:
            continue
        with socket.socket() as sock:
            try:
                sock.bind(("127.0.0.1", port))
            except OSError:
                continue
        _allocated_ports.add(port)
        return port


def free_ports(count):
    """Returns a range of consecutive unused ports."""
    while True:
        first = free_port()
        ports = range(first, first + count)
        if ports.stop <= _range[0] + PORTS_PER_RANGE and _allocated_ports.isdisjoint(ports[1:]):
            _allocated_ports.update(ports)
            return ports


def release_ports():
    """Makes all ports available again. Their owners must have exited."""
    _allocated_ports.clear()


class CommandResult:
    """The exit code and the output of one `regent` command."""

    def __init__(self, completed):
        self.code, self.out, self.err = completed.returncode, completed.stdout, completed.stderr

    def json(self):
        return json.loads(self.out)

    def lines(self):
        return [json.loads(line) for line in self.out.splitlines()]

    def __repr__(self):
        return f"<exit {self.code}: {self.out[:2000]}{self.err[:2000]}>"


CREATING_COMMANDS = {
    ("bundle", "push"),
    ("bundle", "source"),
    ("target", "put"),
    ("circuit", "put"),
    ("data", "put"),
    ("data", "source"),
    ("auth", "signing-key"),
    ("apply", "-f"),
}


def run_regent(*args, env=None, stdin=None, seconds=60):
    """Runs `regent` and returns a CommandResult. Invalid UTF-8 in the output is escaped.

    Commands that create objects get --create-region, because tests share a cluster and each
    uses its own region.
    """
    creates = args[:2] in CREATING_COMMANDS and {"list", "delete"}.isdisjoint(args[2:3])
    extra_args = ["--create-region"] if creates else []
    completed = subprocess.run(
        [program("regent"), *args, *extra_args],
        capture_output=True,
        timeout=seconds,
        input=stdin.encode() if stdin is not None else b"",
        env={**os.environ, **(env or {})},
    )
    completed.stdout = completed.stdout.decode(errors="backslashreplace")
    completed.stderr = completed.stderr.decode(errors="backslashreplace")
    assert not CRASHED.search(completed.stderr), completed.stderr
    return CommandResult(completed)


class Process:
    """A daemon with a log file and an HTTP port, controlled through its Popen handle."""

    def __init__(self, name, args, log):
        self.name, self.argv, self.log = name, args, log
        self.http, self.process = free_port(), None
        self.env = {}  # Added to the environment of the test.

    def start(self):
        assert not self.is_running()
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.argv,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **self.env},
            )
        return self

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def describe_state(self):
        if self.process is None:
            return "not running"
        status = self.process.poll()
        return "running" if status is None else f"exited with status {status}"

    def send(self, number):
        self.process.send_signal(number)

    def kill(self):
        if self.process is None:
            return
        self.process.kill()
        self.process.wait(30)
        self.process = None

    def stop(self, seconds=30):
        """Sends SIGTERM and waits for a clean exit. Fails after `seconds`."""
        self.process.terminate()
        try:
            status = self.process.wait(seconds * SLOW)
        except subprocess.TimeoutExpired:
            self.kill()
            raise AssertionError(
                f"{self.name} did not exit on SIGTERM within " f"{seconds} s"
            ) from None
        self.process = None
        assert status == 0, f"{self.name} exited with status {status}"

    def wait_log_written(self):
        """Waits until the daemon's log thread sleeps, which it does when its queue is empty."""
        if not self.is_running():
            return
        deadline = time.monotonic() + 10
        with contextlib.suppress(OSError):  # The process may exit meanwhile.
            for task in os.listdir(f"/proc/{self.process.pid}/task"):
                stat = pathlib.Path(f"/proc/{self.process.pid}/task/{task}/stat")
                while (
                    re.search(r"\(log-writer\) [RD]", stat.read_text())
                    and time.monotonic() < deadline
                ):
                    time.sleep(0.001)

    def log_text(self):
        self.wait_log_written()
        with open(self.log, encoding="utf-8", errors="replace") as file:
            return file.read()

    def wait_log(self, text):
        """Waits for `text` in the log, which may be written after the event is visible."""
        wait_until(lambda: text in self.log_text(), 30, f"{self.name} logs {text!r}")

    def wait_metric(self, line, holds):
        """Waits until holds(value). Many metrics are updated only once a second."""
        wait_until(
            lambda: holds(self.metric(line)), 30, lambda: f"{line} changes from {self.metric(line)}"
        )

    def metric(self, line):
        """Returns the value of one sample in /metrics, or 0 if it is absent."""
        _, text = http_get(self.http, "/metrics")
        match = re.search("^" + re.escape(line) + r" (\S+)$", text, re.M)
        return float(match.group(1)) if match else 0.0

    def resident_mib(self):
        """Returns the resident memory that no file backs, in MiB."""
        with open(f"/proc/{self.process.pid}/status", encoding="ascii") as file:
            return int(re.search(r"RssAnon:\s+(\d+)", file.read())[1]) / 1024

    def command_line(self):
        """Returns the arguments as other users see them."""
        with open(f"/proc/{self.process.pid}/cmdline", encoding="utf-8") as file:
            return file.read()

    def descriptors(self):
        """Returns the number of open file descriptors."""
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def assert_no_crash(self):
        """Fails if the log shows a crash or a sanitizer report."""
        match = CRASHED.search(self.log_text())
        assert not match, f"{self.name}: {self.log_text()[-6000:]}"


def http_get(port, path, method="GET", body=None, seconds=5):
    """Sends an HTTP request and returns (status, text). The status is 0 without a response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=seconds * SLOW)
    try:
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException):
        return 0, ""
    finally:
        connection.close()


class HttpServer:
    """A stub HTTP server that responds with `status` and `body`, and records POST requests."""

    def __init__(self, content_type="application/json"):
        self.status, self.body, self.n_requests = 200, b"", 0
        self.posted = []  # (headers, body)
        self.headers = {}  # The headers of the last request.
        self.response_headers = {}
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                length = int(self.headers["Content-Length"])
                outer.posted.append((self.headers, self.rfile.read(length)))
                self.do_GET()

            def do_GET(self):
                outer.n_requests, outer.headers = outer.n_requests + 1, self.headers
                status, body = outer.status, outer.body
                self.send_response(status)
                self.send_header("Content-Type", content_type)
                self.send_header("Content-Length", str(len(body)))
                for header in outer.response_headers.items():
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket.listen(128)  # A burst would overflow Python's default backlog of 5.
        self.port = self.server.server_port
        self.url = f"http://127.0.0.1:{self.port}/"
        self.thread = threading.Thread(target=self.server.serve_forever)
        self.thread.start()

    def close(self):
        self.server.shutdown()
        self.thread.join()
        self.server.server_close()


class Controller(Process):
    """One regentd process. With `peers` set to None it runs with --dev."""

    def __init__(self, home, identifier, peers, options):
        self.id = identifier
        self.folder = os.path.join(home, f"c{identifier}")
        self.socket = os.path.join(home, f"c{identifier}.sock")
        self.agent_port, self.peer_port, self.admin_port = (free_port() for _ in range(3))
        self.agent_address = f"127.0.0.1:{self.agent_port}"
        self.options, self.proxies = options, {}
        super().__init__(f"controller {identifier}", [], os.path.join(home, f"c{identifier}.log"))
        if peers is None:
            self.argv = [
                program("regentd"),
                "--dev",
                "--peer-address",
                f"127.0.0.1:{self.peer_port}",
                *self.common_args(),
            ]

    def common_args(self):
        """Returns the flags of every mode. The remote admin port requires certificates."""
        remote = ["--admin-address", f"127.0.0.1:{self.admin_port}"]
        return [
            *(remote if "--pki-dir" in self.options else []),
            "--admin-socket",
            self.socket,
            "--agent-address",
            self.agent_address,
            "--http-address",
            f"127.0.0.1:{self.http}",
            "--db-max-size",
            "64MiB",
            *self.options,
        ]

    def join(self, controllers):
        self.argv = [
            program("regentd"),
            "--id",
            str(self.id),
            "--data-dir",
            self.folder,
            *self.common_args(),
        ]
        ports = {other.id: other.peer_port for other in controllers}
        if self.proxies:
            # Advertise an unused port, or peers would dial it and bypass the proxies.
            ports[self.id] = free_port()
            self.argv += ["--peer-address", f"127.0.0.1:{self.peer_port}"]
        ports.update({i: proxy.port for i, proxy in self.proxies.items()})
        for identifier, port in ports.items():
            self.argv += ["--peers", f"{identifier}=127.0.0.1:{port}"]

    def start(self, wait=True):
        """Starts the process. With `wait`, returns once the admin socket accepts connections."""
        super().start()
        if wait:
            self.wait_up()
        return self

    def wait_up(self):
        wait_until(
            self.is_up,
            30,
            lambda: f"{self.name} {self.describe_state()}, and its " "socket accepts connections",
        )

    def is_up(self):
        assert self.is_running(), f"{self.name} {self.describe_state()}"
        with socket.socket(socket.AF_UNIX) as sock:
            try:
                sock.connect(self.socket)
            except OSError:
                return False
        return True

    def init(self):
        subprocess.run(
            [self.argv[0], "init", *self.argv[1:]], check=True, capture_output=True, timeout=60
        )

    # Most tests make drastic changes only to see an effect. Tests of admission turn this off.
    approves_holds = True
    # Most tests need an override only to be committed, also while an agent is down or slow. Tests
    # of its delivery turn this off.
    accepts_unconfirmed = True

    def regent(self, *args, stdin=None, timeout=None):
        """Runs `regent`. With `approves_holds`, repeats a held spec or bundle with --approve."""
        # The process may run longer than any --timeout that a test passes.
        default_s = 60 if args[:2] in (("data", "put"), ("data", "delete")) else 10
        result = run_regent(
            *args,
            "--socket",
            self.socket,
            "--timeout",
            timeout or f"{default_s * SLOW:.0f}s",
            stdin=stdin,
            seconds=150 * SLOW,
        )
        if (
            self.approves_holds
            and "repeat the command with --approve" in result.err
            and "--approve" not in args
            and "--strict" not in args
        ):
            return self.regent(*args, "--approve", "test", stdin=stdin, timeout=timeout)
        if self.accepts_unconfirmed and result.code == UNCONFIRMED:
            result.code = OK
        return result

    def regent_json(self, *args, stdin=None):
        """Runs `regent --json`, asserts success and returns the parsed output."""
        result = self.regent(*args, "--json", stdin=stdin)
        assert result.code == OK, result
        return result.json()

    def status(self):
        """Returns the output of `regent status --json`, or {} if the member does not respond."""
        if not self.is_running():
            return {}
        result = self.regent("status", "--json", timeout=f"{2 * SLOW:.0f}s")
        if result.code == UNKNOWN and not result.out:  # The machine may have stalled.
            result = self.regent("status", "--json")
        return result.json() if result.out else {}  # Any problem makes the command fail.

    def raft_status(self):
        """Returns the member's own status, with `role`, `term` and `leader`, or {} if it does not
        respond. Unlike status(), this starts no process, so it is cheap enough for every step.
        """
        if not self.is_running():
            return {}
        try:
            with wire.Admin(self.socket, seconds=2 * SLOW) as session:
                return (session.request("status") or {}).get("result", {})
        except OSError:
            return {}


def save_requests(folder):
    """Creates `folder`, and returns an agent's option for a scale command that atomically writes
    each target's latest request to NAME.json in it.

    Unlike the hook in the manual, it starts no JSON parser, which would take seconds on an
    accelerated clock.
    """
    os.makedirs(folder, exist_ok=True)
    script = r"""read -r line; key=${line#*'"target":"'}; key=${key%%'"'*}; file=$0/${key##*/}.json
printf '%s\n' "$line" >"$file.$$" && exec mv "$file.$$" "$file"
"""
    return "--scale-command", "/bin/sh", "-c", script, str(folder)


class Agent(Process):
    """One regent-agent process with a fake workload.

    The scale hook appends each request to `hook_log`. The observe command reports the last
    requested replica count, until a test overrides it with observe().
    """

    def __init__(self, home, identifier, region, endpoints, options, hook=None):
        self.id, self.region = identifier, region
        self.folder = os.path.join(home, identifier)
        self.hook_log = os.path.join(home, identifier + ".hook-log")
        self.observed_file = os.path.join(home, identifier + ".observed")
        super().__init__(f"agent {identifier}", [], os.path.join(home, identifier + ".log"))
        self.argv = [
            program("regent-agent"),
            "--id",
            identifier,
            "--region",
            region,
            "--data-dir",
            self.folder,
            "--controllers",
            ",".join(endpoints),
            "--http-address",
            f"127.0.0.1:{self.http}",
            *([] if hook == () else self.hook_args(hook)),
            "--observe-interval",
            "500ms",
            *options,
        ]

    def hook_args(self, hook):
        return [
            "--scale-command",
            *(hook or ("/bin/sh", "-c", 'cat >>"$0"', self.hook_log)),
            "--observe-command",
            "/bin/sh",
            "-c",
            'test -e "$0" && exec cat "$0"; exec sed -n '
            '\'$s/.*"desired":\\([0-9]*\\).*/{"replicas":\\1}/p\' "$1"',
            self.observed_file,
            self.hook_log,
        ]

    def observe(self, replicas):
        """Sets the count atomically, because the observe command may be reading it."""
        staged = pathlib.Path(self.observed_file + ".staged")
        staged.write_text(json.dumps({"replicas": replicas}), encoding="utf-8")
        staged.replace(os.path.realpath(self.observed_file))

    def hook_calls(self):
        """Returns the requests that the scale hook received, oldest first."""
        if not os.path.exists(self.hook_log):
            return []
        with open(self.hook_log, encoding="utf-8") as file:
            return [json.loads(line) for line in file if line[-1] == "\n"]

    def get(self, path):
        """Returns the JSON response to a GET request, or {} if the request fails."""
        status, text = http_get(self.http, path)
        return json.loads(text) if status in (200, 503) else {}

    def feed(self):
        return self.get("/health").get("feed", {})

    def circuit(self, name):
        """Requests admission of one call through the circuit."""
        return self.get("/v1/circuits/" + name)

    def peek(self, name):
        """Returns the state of the circuit without consuming a half-open probe."""
        return self.get("/v1/circuits/" + name + "?peek")

    def post(self, path, body):
        return http_get(self.http, path, "POST", json.dumps(body))

    def outcomes(self, *rows):
        return self.post("/v1/outcomes", {"outcomes": rows})[0] == 200


class Fleet:
    """A cluster of controllers and its agents, in one temporary directory.

    Zero `controllers` means one controller with --dev. With `proxied`, members connect
    through TCP proxies, which isolate() needs. With `validity`, every process gets a
    certificate that is valid for that duration.
    """

    def __init__(self, controllers, *options, proxied=False, validity=None):
        self.home = tempfile.mkdtemp(prefix="regent-system-")
        self.agents, self.proxies, self.validity = {}, [], validity

        def member_options(identifier):
            return (
                options
                if validity is None
                else (
                    *options,
                    "--pki-dir",
                    self.issue(f"member/{identifier}", validity, host="localhost"),
                )
            )

        if controllers == 0:  # --dev
            self.controllers = {1: Controller(self.home, 1, None, member_options(1))}
        else:
            ids = range(1, controllers + 1)
            self.controllers = {i: Controller(self.home, i, ids, member_options(i)) for i in ids}
            for c in self.controllers.values():
                c.join(self.controllers.values())
                c.init()
        if proxied:
            self.add_proxies()

    def issue(self, name, validity="1d", authority="authority", host=None):
        """Issues or renews a certificate for `name` and returns its directory. Another
        `authority` gives a certificate that the fleet does not trust.
        """
        issuer = os.path.join(self.home, authority)
        folder = f"{issuer}-{name.replace('/', '-')}"
        if not os.path.exists(issuer):
            assert run_regent("auth", "ca", "init", issuer).code == OK
        result = run_regent(
            "auth",
            "cert",
            "issue",
            issuer,
            name,
            folder,
            "--valid",
            validity,
            *(("--host", host) if host else ()),
        )
        # A short-lived certificate can expire before the command has described it.
        assert result.code == OK or ", expired " in result.out + result.err, result
        return folder

    def start(self):
        """Starts all stopped controllers and waits until each knows the leader."""
        for c in self.controllers.values():
            if not c.is_running():
                c.start(wait=False)
        for c in self.controllers.values():
            c.wait_up()
        self.leader()
        for c in self.controllers.values():
            wait_until(lambda c=c: c.raft_status().get("leader"), 20, f"{c.name} knows a leader")
        return self

    def proxy(self, port, only=b""):
        self.proxies.append(Proxy(port, only))
        return self.proxies[-1]

    def add_proxies(self):
        controllers = self.controllers.values()
        for c in controllers:
            c.proxies = {
                other.id: self.proxy(other.peer_port) for other in controllers if other is not c
            }
            c.join(controllers)

    def isolate(self, c, action):
        """Applies "blackhole", "cut" or "heal" to every link between `c` and its peers."""
        for other in self.controllers.values():
            if other is not c:
                getattr(c.proxies[other.id], action)()
                getattr(other.proxies[c.id], action)()

    def agent(self, identifier, region, *options, proxied=False, hook=None, env=None, start=True):
        """Creates an agent, and starts it unless `start` is false.

        With `proxied`, agent.proxies maps each controller ID to a proxy. If it is a path such
        as "/rpc", faults affect only the connections to that path. `hook` is a scale command
        that replaces the default one; () disables the scale and observe commands.
        """
        endpoints, proxies = self.endpoints(), {}
        if proxied:
            only = b"" if proxied is True else f"GET {proxied}".encode()
            proxies = {i: self.proxy(c.agent_port, only) for i, c in self.controllers.items()}
            endpoints = [f"127.0.0.1:{proxy.port}" for proxy in proxies.values()]
        if self.validity is not None and {"--pki-dir", "--join-token-file"}.isdisjoint(options):
            options = (
                *options,
                "--pki-dir",
                self.issue(f"agent/{region}/{identifier}", self.validity),
            )
        agent = Agent(self.home, identifier, region, endpoints, options, hook)
        agent.proxies, agent.env = proxies, env or {}
        self.agents[identifier] = agent
        return agent.start() if start else agent

    def endpoints(self):
        """Returns the address at which each controller serves agents."""
        return [c.agent_address for c in self.controllers.values()]

    def processes(self):
        return [*self.controllers.values(), *self.agents.values()]

    def close(self):
        for process in self.processes():
            process.kill()
        for proxy in self.proxies:
            proxy.close()
        for folder in self.dev_data_dirs():
            shutil.rmtree(folder, ignore_errors=True)
        self.assert_no_crash()
        shutil.rmtree(self.home, ignore_errors=True)

    def dev_data_dirs(self):
        """Returns the data directories that --dev created. A killed controller leaves its
        directory behind.
        """
        return {
            match
            for c in self.controllers.values()
            if os.path.exists(c.log)
            for match in re.findall(r"/tmp/regentd-dev-\w{6}", c.log_text())
        }

    def assert_no_crash(self):
        for process in self.processes():
            if os.path.exists(process.log):
                process.assert_no_crash()

    def logs(self):
        """Returns the last log lines of each process, for a failure report."""
        return "\n".join(
            f"-- {p.name}: {p.describe_state()}\n" + "\n".join(p.log_text().splitlines()[-40:])
            for p in self.processes()
            if os.path.exists(p.log)
        )

    # -- Controllers ----------------------------------------------------------

    def find_leader(self):
        """Returns the controller that claims leadership in the highest term, or None."""
        states = [
            (s.get("term", 0), c)
            for c in self.controllers.values()
            if (s := c.raft_status()).get("role") == "leader"
        ]
        return max(states, key=lambda s: s[0])[1] if states else None

    def leader(self):
        # An election starts after up to twice the timeout, which one test sets to 15 s.
        return wait_until(self.find_leader, 90, "a leader is elected")

    def make_leader(self, c):
        """Transfers the leadership. That is refused until `c` has responded to the leader."""

        def leads():
            if self.leader() is not c:
                self.regent("cluster", "transfer-leader", str(c.id))
            return self.leader() is c

        wait_until(leads, 60, f"{c.name} leads")

    def followers(self):
        leader = self.leader()
        return [c for c in self.controllers.values() if c is not leader]

    def any(self):
        return next(c for c in self.controllers.values() if c.is_running())

    def regent(self, *args, stdin=None):
        return self.any().regent(*args, stdin=stdin)

    def regent_json(self, *args, stdin=None):
        return self.any().regent_json(*args, stdin=stdin)

    def members(self):
        result = self.any().regent("cluster", "status", "--json")
        return result.json()["members"] if result.code == OK else []

    def is_converged(self):
        """Returns True if all members report the same applied index and state hash."""
        rows = self.members()
        return (
            len(rows) == len(self.controllers)
            and all(row.get("hash") for row in rows)
            and len({(row["applied"], row["hash"]) for row in rows}) == 1
        )

    def wait_converged(self, seconds=30):
        wait_until(
            self.is_converged,
            seconds,
            lambda: "equal hashes: " + json.dumps(self.members(), indent=1),
        )

    def wait_ticks(self, kind, count):
        """Waits for `count` more evaluation ticks, on whichever member is the leader."""
        line = f'regent_ticks_total{{kind="{kind}"}}'

        def total_ticks():
            return sum(c.metric(line) for c in self.controllers.values())

        before = total_ticks()
        wait_until(lambda: total_ticks() >= before + count, 60, f"{kind} ticks")


def write(folder, name, text):
    """Writes a file below `folder`, and its folders; returns its path."""
    path = os.path.join(folder, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return path


def write_volume(folder, files):
    """Creates or updates `folder` as the kubelet does for a ConfigMap or Secret."""
    os.makedirs(folder, exist_ok=True)
    dated = tempfile.mkdtemp(prefix="..2026_", dir=folder)
    for name, text in files.items():
        os.chmod(write(dated, name, text), 0o440)
    os.symlink(os.path.basename(dated), f"{folder}/..data_tmp")
    os.rename(f"{folder}/..data_tmp", f"{folder}/..data")
    for name in {name.split("/")[0] for name in files} - set(os.listdir(folder)):
        os.symlink(f"..data/{name}", f"{folder}/{name}")
    return str(folder)


def make_bundle(folder, files=None, data=None, manifest=None):
    """Writes a bundle into `folder`, with `files` and the policies of tests/lib/data/bundle."""
    shutil.copytree(os.path.join(SOURCE, "tests/lib/data/bundle"), folder, dirs_exist_ok=True)
    write(folder, "data.json", json.dumps(data if data is not None else {}))
    if manifest is not None:
        write(folder, ".manifest", json.dumps(manifest))
    for name, text in (files or {}).items():
        write(folder, name, text)
    return folder
