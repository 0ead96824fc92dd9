"""Real processes for the tests: controllers, agents, and `regent` to ask them.

Everything is on loopback and in a temporary folder. Each process started here
is ended here, by its own handle; nothing waits without a bound, and nothing
sleeps where it can wait for what it wants.
"""
import fcntl
import http.client
import http.server
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time

from proxy import Proxy

HERE = os.path.dirname(os.path.abspath(__file__))
SOURCE = os.path.abspath(os.path.join(HERE, "..", ".."))
BUILD = os.path.abspath(os.environ.get("builddir", "."))
# Sanitizers make everything slower: time-outs grow, counts shrink.
SLOW = float(os.environ.get("SYSTEM_TEST_SLOW", "1"))
POLICIES = os.path.join(SOURCE, "policies")

OK, FAILED, USAGE, REFUSED, NOTFOUND = 0, 1, 64, 65, 66
UNREACHABLE, NOLEADER, BUSY, UNKNOWN = 69, 70, 71, 75

# What no process may ever print, whatever it is fed.
CRASHED = re.compile(r"Sanitizer|runtime error:|Assertion|uv_.*: Assertion"
                     r"|[Ss]egmentation|core dumped")


def program(name):
    return os.path.join(BUILD, name)


def manual_example(name, title):
    """Of that section of a program's manual."""
    text = subprocess.run([program(name), "--man"], check=True,
                          capture_output=True, text=True).stdout
    return re.search(title + r".*?\.nf\n(.*?)\.fi\n", text,
                     re.S).group(1).replace("\\-", "-")


def is_sanitized():
    """A sanitizer lets no library be loaded before its own."""
    with open(program("regentd"), "rb") as file:
        return re.search(b"__[at]san_init", file.read()) is not None


def few(count):
    """`count`, or fewer where everything is slow."""
    return max(2, int(count / SLOW))


# Small, so that elections do not take the tests' time, and large enough for a
# busy machine.
QUICK = ("--election-timeout", str(int(400 * SLOW)))


def until(what, seconds, why):
    """Waits until what() is true, and returns its value. `why` may be a
    function: it is asked at the end of the time."""
    end = time.monotonic() + seconds * SLOW
    while True:
        value = what()
        if value:
            return value
        if time.monotonic() > end:
            raise AssertionError(f"not within {seconds * SLOW:.0f} s: "
                                 f"{why() if callable(why) else why}"
                                 f" (last: {value!r})")
        time.sleep(0.05)


def always(what, seconds, why):
    """Is what() true all the time?"""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert what(), why
        time.sleep(0.05)


_given = set()
_range = None  # of this process: first port, lock
PORT_RANGES, PORTS_PER_RANGE = 22, 1000


def _claim_range():
    """Several runs at once have ports of their own, as long as they live."""
    for n in range(PORT_RANGES):
        try:
            lock = open(os.path.join(tempfile.gettempdir(),
                                     f"regent-system-ports.{n}"), "a")
        except PermissionError:  # another user's
            continue
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            lock.close()
            continue
        return 10000 + n * PORTS_PER_RANGE, lock
    raise RuntimeError(f"{PORT_RANGES} runs of system tests at once")


def free_port():
    """Below the range that the kernel gives to those who only connect, so
    that nobody gets it by chance while its owner is restarted."""
    global _range
    if _range is None:
        _range = _claim_range()
    assert len(_given) < PORTS_PER_RANGE, "who has all these ports?"
    while True:
        port = _range[0] + random.randrange(PORTS_PER_RANGE)
        if port in _given:
            continue
        with socket.socket() as sock:
            try:
                sock.bind(("127.0.0.1", port))
            except OSError:
                continue
        _given.add(port)
        return port


def forget_ports():
    """Nobody is there any more who was given one."""
    _given.clear()


class Answer:
    """How a run of `regent` ended."""

    def __init__(self, done):
        self.code, self.out, self.err = \
            done.returncode, done.stdout, done.stderr

    def json(self):
        return json.loads(self.out)

    def lines(self):
        return [json.loads(line) for line in self.out.splitlines()]

    def __repr__(self):
        return f"<exit {self.code}: {self.out[:2000]}{self.err[:2000]}>"


PUTS = {("bundle", "push"), ("bundle", "source"), ("target", "put"),
        ("circuit", "put"), ("data", "put"), ("data", "source"),
        ("signing-key", "add"), ("apply", "-f")}


def run_regent(*words, env=None, stdin=None, seconds=60):
    """Runs `regent`; text is UTF-8, and what is not stays visible. Tests share
    a cluster, and have regions of their own there."""
    new = ["--create-region"] if words[:2] in PUTS and "list" not in words[:3] else []
    done = subprocess.run(
        [program("regent"), *words, *new], capture_output=True, timeout=seconds,
        input=stdin.encode() if stdin is not None else b"",
        env={**os.environ, **(env or {})})
    done.stdout = done.stdout.decode(errors="backslashreplace")
    done.stderr = done.stderr.decode(errors="backslashreplace")
    assert not CRASHED.search(done.stderr), done.stderr
    return Answer(done)


class Process:
    """A daemon with a log and HTTP. Its end is known from its own handle."""

    def __init__(self, name, words, log):
        self.name, self.words, self.log = name, words, log
        self.http, self.process = free_port(), None
        self.env = {}  # beside the test's own

    def start(self):
        assert not self.runs()
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.words, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**os.environ, **self.env})
        return self

    def runs(self):
        return self.process is not None and self.process.poll() is None

    def state(self):
        if self.process is None:
            return "not running"
        status = self.process.poll()
        return "runs" if status is None else f"ended with {status}"

    def send(self, number):
        self.process.send_signal(number)

    def kill(self):
        if self.process is None:
            return
        self.process.kill()
        self.process.wait(30)
        self.process = None

    def stop(self, seconds=5):
        """SIGTERM; how long it took. More than `seconds` is a failure."""
        begun = time.monotonic()
        self.process.terminate()
        try:
            status = self.process.wait(seconds * SLOW)
        except subprocess.TimeoutExpired:
            self.kill()
            raise AssertionError(f"{self.name}: SIGTERM took more than "
                                 f"{seconds} s") from None
        self.process = None
        assert status == 0, f"{self.name} ended with {status}"
        return time.monotonic() - begun

    def text(self):
        with open(self.log, encoding="utf-8", errors="replace") as file:
            return file.read()

    def metric(self, line):
        """The value of one sample of /metrics, 0 where there is none."""
        _, text = http_get(self.http, "/metrics")
        found = re.search("^" + re.escape(line) + r" (\S+)$", text, re.M)
        return float(found.group(1)) if found else 0.0

    def check(self):
        """Nobody may have crashed, however the test ended."""
        found = CRASHED.search(self.text())
        assert not found, f"{self.name}: {self.text()[-6000:]}"


def computed(process):
    """Seconds of processor time: they do not grow where others compute."""
    with open(f"/proc/{process.pid}/stat", encoding="utf-8") as file:
        fields = file.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def http_get(port, path, method="GET", body=None, seconds=5):
    """(status, text); status 0 where nobody answers."""
    connection = http.client.HTTPConnection("127.0.0.1", port,
                                            timeout=seconds * SLOW)
    try:
        connection.request(method, path, body)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    except (OSError, http.client.HTTPException):
        return 0, ""
    finally:
        connection.close()


class HttpServer:
    """A server of a test's own: it answers every GET as it is told, and
    keeps what is posted."""

    def __init__(self, content_type="application/json"):
        self.status, self.body, self.asked = 200, b"", 0
        self.posted = []  # (headers, body)
        self.headers = {}  # of the last request
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                length = int(self.headers["Content-Length"])
                outer.posted.append((self.headers, self.rfile.read(length)))
                self.do_GET()

            def do_GET(self):
                outer.asked, outer.headers = outer.asked + 1, self.headers
                status, body = outer.status, outer.body
                self.send_response(status)
                self.send_header("Content-Type", content_type)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0),
                                                      Handler)
        self.port = self.server.server_port
        self.url = f"http://127.0.0.1:{self.port}/"
        self.thread = threading.Thread(target=self.server.serve_forever)
        self.thread.start()

    def close(self):
        self.server.shutdown()
        self.thread.join()
        self.server.server_close()


class Controller(Process):
    def __init__(self, home, ident, peers, options):
        self.id = ident
        self.folder = os.path.join(home, f"c{ident}")
        self.socket = os.path.join(home, f"c{ident}.sock")
        self.feed, self.ask, self.report, self.peer, self.operators = \
            (free_port() for _ in range(5))
        self.ports = (self.feed, self.ask, self.report)
        self.urls = [f"tcp://127.0.0.1:{port}" for port in self.ports]
        self.options, self.proxies = options, {}
        super().__init__(f"controller {ident}", [],
                         os.path.join(home, f"c{ident}.log"))
        if peers is None:
            self.words = [program("regentd"), "--dev", "--peer-address",
                          f"127.0.0.1:{self.peer}", *self.common()]

    def common(self):
        """Operators on other machines are heard where there are certificates."""
        remote = ["--admin-address", f"127.0.0.1:{self.operators}"]
        return [*(remote if "--pki-dir" in self.options else []),
                "--admin-socket", self.socket,
                "--feed-address", self.urls[0], "--ask-address", self.urls[1],
                "--report-address", self.urls[2],
                "--http-address", f"127.0.0.1:{self.http}",
                "--db-max-size", "64", *self.options]

    def join(self, controllers):
        self.words = [program("regentd"), "--id", str(self.id),
                      "--data-dir", self.folder, *self.common()]
        ports = {other.id: other.peer for other in controllers}
        if self.proxies:
            # Others also go where it says that it is: there it is not.
            ports[self.id] = free_port()
            self.words += ["--peer-address", f"127.0.0.1:{self.peer}"]
        ports.update({i: proxy.port for i, proxy in self.proxies.items()})
        for ident, port in ports.items():
            self.words += ["--peers", f"{ident}=127.0.0.1:{port}"]

    def start(self, wait=True):
        """Who asks it afterwards finds it: with `wait`, at once."""
        super().start()
        if wait:
            self.wait_up()
        return self

    def wait_up(self):
        until(self.is_up, 30, lambda: f"{self.name} {self.state()}, and its "
              "socket takes connections")

    def is_up(self):
        assert self.runs(), f"{self.name} {self.state()}"
        with socket.socket(socket.AF_UNIX) as sock:
            try:
                sock.connect(self.socket)
            except OSError:
                return False
        return True

    def init(self):
        subprocess.run([self.words[0], "init", *self.words[1:]], check=True,
                       capture_output=True, timeout=60)

    def regent(self, *words, stdin=None, timeout=None):
        return run_regent(*words, "--socket", self.socket, "--timeout",
                          timeout or f"{10 * SLOW:.0f}s", stdin=stdin,
                          seconds=60 * SLOW)

    def ask_json(self, *words, stdin=None):
        """Asks, demands success, and parses the answer."""
        answer = self.regent(*words, "--json", stdin=stdin)
        assert answer.code == OK, answer
        return answer.json()

    def status(self):
        """What it says of itself, or {} when it does not answer."""
        if not self.runs():
            return {}
        answer = self.regent("status", "--json", timeout=f"{2 * SLOW:.0f}s")
        return answer.json() if answer.code in (OK, NOLEADER) else {}


class Agent(Process):
    """An agent and its pool: a file of what the hook was told, one line each,
    whose last number of replicas is also what is observed, until a test
    says otherwise with `observe`."""

    def __init__(self, home, ident, region, places, options, hook=None):
        self.id, self.region = ident, region
        self.folder = os.path.join(home, ident)
        self.circuits = os.path.join(self.folder, "circuits")
        self.told = os.path.join(home, ident + ".told")
        self.seen = os.path.join(home, ident + ".seen")
        super().__init__(f"agent {ident}", [],
                         os.path.join(home, ident + ".log"))
        self.words = [
            program("regent-agent"), "--id", ident, "--region", region,
            "--data-dir", self.folder, "--shm-dir", self.circuits,
            *[w for urls in places for w in ("--controllers", urls)],
            "--http-address", f"127.0.0.1:{self.http}",
            *([] if hook == () else self.programs(hook)),
            "--observe-interval", "500", *options]

    def programs(self, hook):
        return ["--scale-command", *(hook or
                                ("/bin/sh", "-c", 'cat >>"$0"', self.told)),
                "--observe-command", "/bin/sh", "-c",
                'cat "$0" 2>/dev/null || sed -n '
                '\'$s/.*"desired":\\([0-9]*\\).*/{"replicas":\\1}/p\' "$1"',
                self.seen, self.told]

    def observe(self, replicas):
        write(os.path.dirname(self.seen), os.path.basename(self.seen),
              json.dumps({"replicas": replicas}))

    def hooks(self):
        """What the hook was told, oldest first."""
        if not os.path.exists(self.told):
            return []
        with open(self.told, encoding="utf-8") as file:
            return [json.loads(line) for line in file if line[-1] == "\n"]

    def get(self, path):
        """The answer, {} where there is none."""
        status, text = http_get(self.http, path)
        return json.loads(text) if status in (200, 503) else {}

    def feed(self):
        return self.get("/health").get("feed", {})

    def circuit(self, name):
        """May I call?"""
        return self.get("/v1/circuits/" + name)

    def look(self, name):
        """The same of somebody who does not: it takes no probe from others."""
        return self.get("/v1/circuits/" + name + "?look")

    def post(self, path, body):
        return http_get(self.http, path, "POST", json.dumps(body))

    def outcomes(self, *rows):
        return self.post("/v1/outcomes", {"outcomes": rows})[0] == 200


class Fleet:
    """Controllers and agents that belong together, in one folder. With `cuts`
    controllers reach each other through proxies, see isolate(). `valid`: they
    have certificates, for that time."""

    def __init__(self, controllers, *options, cuts=False, valid=None):
        self.home = tempfile.mkdtemp(prefix="regent-system-")
        self.agents, self.proxies, self.valid = {}, [], valid

        def options_of(ident):
            return options if valid is None else \
                (*options, "--pki-dir", self.issue(f"member/{ident}", valid))
        if controllers == 0:  # --dev
            self.controllers = {1: Controller(self.home, 1, None,
                                              options_of(1))}
        else:
            ids = range(1, controllers + 1)
            self.controllers = {
                i: Controller(self.home, i, ids, options_of(i)) for i in ids}
            for c in self.controllers.values():
                c.join(self.controllers.values())
                c.init()
        if cuts:
            self.cuttable()

    def issue(self, name, valid="1d", authority="authority"):
        """The folder with a certificate for `name`, issued or renewed by the
        fleet's own authority, or by another one."""
        issuer = os.path.join(self.home, authority)
        folder = f"{issuer}-{name.replace('/', '-')}"
        if not os.path.exists(issuer):
            assert run_regent("pki", "init", issuer).code == OK
        answer = run_regent("pki", "issue", issuer, name, folder, "--valid",
                            valid)
        assert answer.code == OK, answer
        return folder

    def start(self):
        """All that do not run; each knows a leader then."""
        for c in self.controllers.values():
            if not c.runs():
                c.start(wait=False)
        for c in self.controllers.values():
            c.wait_up()
        self.leader()
        for c in self.controllers.values():
            until(lambda c=c: c.status().get("leader"), 20,
                  f"{c.name} knows a leader")
        return self

    def proxy(self, port):
        self.proxies.append(Proxy(port))
        return self.proxies[-1]

    def cuttable(self):
        controllers = self.controllers.values()
        for c in controllers:
            c.proxies = {other.id: self.proxy(other.peer)
                         for other in controllers if other is not c}
            c.join(controllers)

    def isolate(self, c, how):
        """silence, cut or heal: all that is between `c` and the others."""
        for other in self.controllers.values():
            if other is not c:
                getattr(c.proxies[other.id], how)()
                getattr(other.proxies[c.id], how)()

    def agent(self, ident, region, *options, cuts=False, hook=None, env=None):
        """Makes and starts an agent; with `cuts` through proxies of its own,
        one for each of a controller's three places, by controller. `hook`: a
        program and its arguments, other than the pool's own; () for none."""
        ports = {c.id: c.ports for c in self.controllers.values()}
        proxies = {}
        if cuts:
            proxies = {i: [self.proxy(port) for port in ports[i]]
                       for i in ports}
            ports = {i: [p.port for p in proxies[i]] for i in ports}
        places = [",".join(f"tcp://127.0.0.1:{port}" for port in three)
                  for three in ports.values()]
        if self.valid is not None and "--pki-dir" not in options:
            options = (*options, "--pki-dir",
                       self.issue(f"agent/{region}/{ident}", self.valid))
        agent = Agent(self.home, ident, region, places, options, hook)
        agent.proxies, agent.env = proxies, env or {}
        self.agents[ident] = agent
        return agent.start()

    def processes(self):
        return [*self.controllers.values(), *self.agents.values()]

    def end(self):
        for process in self.processes():
            process.kill()
        for proxy in self.proxies:
            proxy.end()
        for made in self.made_by_dev():
            shutil.rmtree(made, ignore_errors=True)
        self.check()
        shutil.rmtree(self.home, ignore_errors=True)

    def made_by_dev(self):
        """--dev removes its folder when it is asked to stop, not when it is
        killed."""
        return {found for c in self.controllers.values()
                if os.path.exists(c.log)
                for found in re.findall(r"/tmp/regentd-dev-\w{6}", c.text())}

    def check(self):
        for process in self.processes():
            if os.path.exists(process.log):
                process.check()

    def logs(self):
        """For people who read why a test failed."""
        return "\n".join(
            f"-- {p.name}: {p.state()}\n" +
            "\n".join(p.text().splitlines()[-40:])
            for p in self.processes() if os.path.exists(p.log))

    # -- controllers ---------------------------------------------------------

    def find_leader(self):
        """The one that leads in the newest term; it says so itself."""
        states = [(s.get("term", 0), c) for c in self.controllers.values()
                  if (s := c.status()).get("role") == "leader"]
        return max(states, key=lambda s: s[0])[1] if states else None

    def leader(self):
        return until(self.find_leader, 30, "a controller leads")

    def followers(self):
        leader = self.leader()
        return [c for c in self.controllers.values() if c is not leader]

    def any(self):
        return next(c for c in self.controllers.values() if c.runs())

    def regent(self, *words, stdin=None):
        return self.any().regent(*words, stdin=stdin)

    def ask_json(self, *words, stdin=None):
        return self.any().ask_json(*words, stdin=stdin)

    def members(self):
        answer = self.any().regent("cluster", "status", "--json")
        return answer.json()["members"] if answer.code == OK else []

    def is_equal(self):
        """All members there, at one index, with one hash."""
        rows = self.members()
        return len(rows) == len(self.controllers) and \
            all(row.get("hash") for row in rows) and \
            len({(row["applied"], row["hash"]) for row in rows}) == 1

    def wait_equal(self, seconds=30):
        until(self.is_equal, seconds, lambda: "equal hashes: "
              + json.dumps(self.members(), indent=1))

    def ticks(self, kind, count):
        """Waits for so many more ticks, whoever leads."""
        line = f'regent_ticks_total{{kind="{kind}"}}'

        def all_ticks():
            return sum(c.metric(line) for c in self.controllers.values())
        before = all_ticks()
        until(lambda: all_ticks() >= before + count, 60, f"{kind} ticks")


def write(folder, name, text):
    """Writes a file below `folder`, and its folders; returns its path."""
    path = os.path.join(folder, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return path


def make_bundle(folder, files=None, data=None, manifest=None):
    """The project's policies as a bundle in `folder`; `files` come on top.
    Their tests of the whole pipeline stay away: under a sanitizer they take
    longer than a controller waits for a bundle's tests."""
    for part in ("lib", "scaling", "circuit_breaker"):
        shutil.copytree(os.path.join(POLICIES, part),
                        os.path.join(folder, part), dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("*_pipeline_test.rego"))
    write(folder, "data.json", json.dumps(data if data is not None else {}))
    if manifest is not None:
        write(folder, ".manifest", json.dumps(manifest))
    for name, text in (files or {}).items():
        write(folder, name, text)
    return folder
