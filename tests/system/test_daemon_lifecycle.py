"""Tests --check, reloads on SIGHUP, shutdown, a stalled log and the descriptor budget."""
import contextlib
import ctypes
import json
import os
import re
import resource
import signal
import socket
import subprocess

import pytest
from harness.fleet import (
    FAST_ELECTION,
    OK,
    SLOW,
    SOURCE,
    HttpServer,
    free_port,
    http_get,
    program,
    wait_until,
    write,
)

MINIMAL = {
    "regentd": {"id": 1, "peers": ["1=127.0.0.1:7414"], "data-dir": "data"},
    "regent-agent": {"id": "n1", "region": "eu", "controllers": ["127.0.0.1"], "data-dir": "data"},
}
RELOAD_OK = "regent_config_last_reload_successful"


def run_check(*argv):
    return subprocess.run([*argv, "--check"], capture_output=True, text=True, timeout=60 * SLOW)


def check(folder, name, keys):
    return run_check(
        program(name), "--config", write(str(folder), "c.yaml", json.dumps(MINIMAL[name] | keys))
    )


def statsd(match="a", **listen):
    return {
        "statsd": {**listen, "rules": [{"match": match, "target": "web", "signal": "requests"}]}
    }


def test_check_resolves_relative_paths_and_writes_nothing(tmp_path):
    os.chmod(write(str(tmp_path), "file", "secret"), 0o700)
    for name, keys in (
        (
            "regent-agent",
            {
                "scale-command": ["./file"],
                "observe-command": ["cat"],
                "sources": statsd(socket="s"),
                "decision-log": "http://logs token=file",
            },
        ),
        ("regentd", {"prometheus-servers": ["a http://a token=file"], "admin-socket": "a"}),
    ):
        result = check(tmp_path, name, keys)
        assert result.returncode == 0 and result.stdout.startswith(
            "Configuration is valid."
        ), result
    assert "7410, 7413, 7414." in result.stdout and f"{tmp_path}/data" in result.stdout
    assert sorted(os.listdir(tmp_path)) == ["c.yaml", "file"]


def test_dev_uses_its_keys_in_a_deep_directory(make_fleet, tmp_path, monkeypatch):
    c, deep = make_fleet(0).any(), tmp_path / ("x" * 110)
    c.stop()
    deep.mkdir()
    monkeypatch.chdir(deep)
    write(str(deep), "c.yaml", "{dev: true, data-dir: state, db-max-size: 16MiB}")
    c.argv[1:] = [
        "--config",
        "c.yaml",
        "--agent-address",
        c.agent_address,
        "--http-address",
        f"127.0.0.1:{c.http}",
    ]
    c.socket = "state/dev/admin.sock"
    c.start()
    wait_until(c.status, 30, "it answers")
    assert [file.stat().st_size >> 20 for file in deep.glob("**/data.mdb")] == [16]
    c.stop()


@pytest.mark.parametrize(
    "name, keys, error",
    [
        ("regentd", {"peers": ["1=127.0.0.1:1", "2=192.0.2.1:1"]}, "pki-dir"),
        ("regentd", {"agent-address": "0.0.0.0:7410"}, "agent-address"),
        ("regentd", {"grpc-address": "localhost:7414"}, "both use port 7414"),
        ("regentd", {"http-tokens": "missing"}, "http-tokens"),
        ("regentd", {"pull-servers": ["https://a/ token=/missing"]}, "pull-servers"),
        ("regentd", {"audit-log": "ftp://a"}, "audit-log"),
        ("regentd", {"data-dir": "c.yaml"}, "data-dir"),
        ("regent-agent", {"controllers": ["192.0.2.1"]}, "controllers"),
        ("regent-agent", {"http-address": "0.0.0.0:1"}, "http-address"),
        ("regent-agent", {"scale-command": ["./c.yaml"]}, "scale-command"),
        ("regent-agent", {"sources": statsd(address="0.0.0.0:1")}, "sources"),
        ("regent-agent", {"sources": {"scrape": [{"url": "http://127.0.0.1"}]}}, "rules"),
        ("regent-agent", {"join-token": "x"}, "join-token"),
    ],
)
def test_check_rejects(tmp_path, name, keys, error):
    result = check(tmp_path, name, keys)
    assert result.returncode == 1 and error in result.stderr and not result.stdout, result


@pytest.mark.parametrize(
    "names, keys, error",
    [
        (["shop", "a/b"], {}, 'entry of scale-namespaces "a/b"'),
        ([f"n{i}" for i in range(25)], {}, "scale-namespaces: at most 24"),
        (["shop"], {"kubernetes": True}, "use kubernetes-namespaces"),
    ],
)
def test_invalid_scale_namespaces_are_refused(tmp_path, names, keys, error):
    result = check(tmp_path, "regent-agent", {"scale-namespaces": names, **keys})
    assert result.returncode == 2 and error in result.stderr, result


def test_check_verifies_the_identity_beside_a_running_member(secure, tmp_path):
    c = secure.any()
    assert "certificate expires" in run_check(*c.argv).stdout
    assert "member/2" in run_check(*c.argv, "--pki-dir", secure.issue("member/2")).stderr
    assert (
        "belongs to member 1"
        in check(
            tmp_path, "regentd", {"id": 2, "peers": ["2=127.0.0.1:1"], "data-dir": c.folder}
        ).stderr
    )
    keys = {"pki-dir": secure.issue("agent/eu/n1", "1s")}
    wait_until(lambda: "expired" in check(tmp_path, "regent-agent", keys).stderr, 30, "it expires")


@pytest.mark.parametrize("name", MINIMAL)
def test_reference_lists_the_reloadable_keys(name):
    with open(f"{SOURCE}/src/docs/reference/configuration.md", encoding="utf-8") as file:
        rows = re.findall(rf"^\| (?:Both|{name}) \|(.*)", file.read(), re.M)
    text = subprocess.check_output([program(name), "--help"], text=True)
    assert set(re.findall(r"`(.*?)`", "".join(rows))) == set(
        re.findall(r"^  --(\S+).* Reloadable\.", text, re.M)
    )


def reload(process, keys):
    """Replaces the configuration file, and returns what the daemon logs up to the result."""
    write(*os.path.split(process.argv[process.argv.index("--config") + 1]), json.dumps(keys))
    start = len(process.log_text())
    process.send(signal.SIGHUP)
    return wait_until(
        lambda: re.match(r"(?s).*reload(ed)? the configuration.*?\n", process.log_text()[start:]),
        30,
        "it reloads",
    )[0]


def causes(fleet, problem_type):
    return "".join(
        problem["cause"]
        for problem in fleet.any().status().get("problems", [])
        if problem["type"] == problem_type
    )


def test_controller_reloads(make_fleet, tmp_path):
    fleet = make_fleet(
        0,
        "--config",
        write(str(tmp_path), "c.yaml", ""),
        "--scaling-interval",
        "1s",
        "--write-rate-limit",
        "70",
    )
    c = fleet.any()
    assert "changed=none" in reload(c, {"write-rate-limit": 1})  # The flag has precedence.
    with contextlib.closing(HttpServer()) as first, contextlib.closing(HttpServer()) as second:
        keys = {"prometheus-url": first.url[:-1], "election-timeout": "2s"}
        assert 'need a restart" keys=election-timeout\n' in reload(c, keys)
        fleet.regent_json(
            "target",
            "put",
            "eu/shop/deployment/web",
            "-",
            stdin=json.dumps(
                {"min": 1, "max": 9, "metrics": [{"name": "depth", "query": "q", "per_replica": 1}]}
            ),
        )
        wait_until(lambda: first.n_requests, 30, "the new server is queried")

        keys |= {"prometheus-url": second.url[:-1], "log-format": "json"}
        assert 'msg="cannot reload' in reload(c, keys | {"grpc-address": "nonsense"})
        seen = first.n_requests
        wait_until(lambda: first.n_requests > seen, 30, "the old server is still queried")
        wait_until(lambda: "grpc-address" in causes(fleet, "reload_failed"), 60, "a problem")
        assert c.metric(RELOAD_OK) == 0 and second.n_requests == 0

        assert '"keys":"election-timeout"' in reload(c, keys)
        wait_until(lambda: second.n_requests, 30, "the second server is queried")
        c.wait_metric(RELOAD_OK, lambda value: value == 1)
        wait_until(lambda: not causes(fleet, "reload_failed"), 60, "the problem ends")
    assert "need a restart" not in reload(c, {})
    c.stop()


def test_agent_reloads_hooks_and_sources(secure, tmp_path):
    key, port = "re/shop/deployment/web", free_port()
    secure.regent_json(
        "target", "put", key, "-", stdin="min: 1\nmax: 9\nreplicas: 2\nactuator: {agent: r1}\n"
    )
    agent = secure.agent("r1", "re", "--config", write(str(tmp_path), "c.yaml", ""), hook=())
    agent.wait_log("started regent-agent")

    def wait_used(name):
        line = 'regent_agent_source_samples_total{source="statsd",result="used"}'
        before = agent.metric(line)
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            wait_until(
                lambda: sock.sendto(f"{name}:1|c".encode(), ("127.0.0.1", port))
                and agent.metric(line) > before,
                30,
                f"{name} is mapped",
            )

    for size, name in enumerate("ab", 3):
        keys = {
            "sources": statsd(name, address=f"127.0.0.1:{port}", socket="s"),
            "scale-command": ["touch", str(tmp_path / name)],
        }
        assert "changed=scale-command,sources" in reload(agent, keys)
        secure.regent_json("target", "override", key, "--replicas", str(size))
        wait_until((tmp_path / name).exists, 60, "the new hook runs")
        wait_used(name)
    for extra in {"observe-command": ["false"]}, {}:
        reload(agent, keys | extra)
        wait_until(
            lambda: bool(extra)
            == ("observe_error" in secure.regent("explain", "target", key, "--json").out),
            60,
            f"the observer's status with {extra}",
        )
    assert "changed=verbose" in reload(agent, keys | {"verbose": True})
    assert "cannot reload" in reload(agent, {"sources": statsd(socket="missing/s")})
    wait_used("b")
    wait_until(lambda: "missing/s" in causes(secure, "agent_reload_failed"), 60, "a problem")
    assert (tmp_path / "s").is_socket()
    agent.stop()


def test_sighup_during_startup_is_deferred(secure, tmp_path):
    os.mkfifo(tmp_path / "fifo")
    agent = secure.agent("s1", "eu", "--config", str(tmp_path / "fifo"))
    with open(tmp_path / "fifo", "w", encoding="ascii"):
        agent.send(signal.SIGHUP)
    agent.wait_log("cannot reload")  # A pipe cannot be read twice.
    agent.stop()


def block_event_loop(daemon):
    """Suspends only the main thread, as a stalled disk or a long computation would."""
    ptrace_seize, ptrace_interrupt = 0x4206, 0x4207
    for request in ptrace_seize, ptrace_interrupt:
        if ctypes.CDLL(None).ptrace(request, daemon.process.pid, None, None) != 0:
            pytest.skip("ptrace needs root on this host")
    os.waitpid(daemon.process.pid, 0)  # Otherwise Popen takes the stop for an exit.


@pytest.mark.parametrize(
    "signals, status, message",
    [
        ([signal.SIGTERM], 0, "forced exit after the shutdown timeout"),
        ([signal.SIGINT, signal.SIGTERM], None, "forced exit on a second signal"),
    ],
)
def test_daemons_with_a_blocked_event_loop_exit_and_log_it(
    make_fleet, monkeypatch, signals, status, message
):
    # A blocked loop cannot join its finished threads.
    monkeypatch.setenv("TSAN_OPTIONS", "report_thread_leaks=0 " + os.getenv("TSAN_OPTIONS", ""))
    fleet = make_fleet(1, *FAST_ELECTION)
    daemons = fleet.agent("n1", "eu"), fleet.any()
    daemons[0].wait_log("started regent-agent")
    daemons[1].wait_log("regentd started")
    for daemon in daemons:
        block_event_loop(daemon)
        for number in signals:
            daemon.send(number)
    for daemon in daemons:
        expected = [128 + number for number in signals] if status is None else [status]
        assert daemon.process.wait(30 * SLOW) in expected
        daemon.process = None
        assert re.search(f"{message}.*wait for the event loop", daemon.log_text())


@pytest.mark.parametrize("audit_log", ["-", ""])
def test_daemons_start_work_and_stop_with_a_full_log_pipe(make_fleet, audit_log):
    fleet = make_fleet(1, *FAST_ELECTION, "--audit-log", audit_log, "--decision-log", "-")
    agent = fleet.agent("n1", "eu")
    agent.wait_log("started regent-agent")
    ends = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    with open(ends[0], "rb"), open(ends[1], "wb", buffering=0) as pipe:
        while pipe.write(b"x" * 4096):
            pass
        os.set_blocking(pipe.fileno(), True)
        for daemon in (agent, fleet.any()):
            daemon.stop()
            daemon.process = subprocess.Popen(daemon.argv, stdout=pipe, stderr=pipe)
        fleet.start()
        fleet.regent_json("circuit", "put", "eu/shop/circuit/pay", "-", stdin="service: pay\n")
        fleet.regent_json("circuit", "override", "eu/shop/circuit/pay", "open", "--note", "test")
        wait_until(lambda: agent.peek("pay").get("state") == "open", 60, "the agent obeys")
        assert os.get_blocking(pipe.fileno())
        agent.stop()
        fleet.any().stop()
    if not audit_log:  # The log is the only export, so the records that it lost are repeated.
        fleet.start().any().wait_log("note=test")


@pytest.mark.parametrize("limit", [256, 1024])
def test_flood_of_all_ports_leaves_descriptors(make_fleet, tmp_path, limit):
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    grpc, agent_grpc = free_port(), free_port()
    fleet = make_fleet(1, *FAST_ELECTION, "--grpc-address", f"127.0.0.1:{grpc}", validity="1d")
    c, key = fleet.any(), "eu/shop/deployment/web"
    agent = fleet.agent(
        "n1", "eu", "--grpc-address", f"127.0.0.1:{agent_grpc}", "--socket", str(tmp_path / "s")
    )
    agent.wait_log("started regent-agent")
    for daemon in (agent, c):
        daemon.stop()
        daemon.argv[:0] = ["/bin/sh", "-c", f'ulimit -n {limit}; exec "$@"', "sh"]
    fleet.start()
    agent.start()
    wait_until(lambda: http_get(agent.http, "/health")[0] == 200, 30, "the agent is ready")
    ports = (c.http, c.agent_port, c.peer_port, c.admin_port, grpc, agent.http, agent_grpc)
    with contextlib.ExitStack() as stack:
        for i in range(limit // 3):
            for to in (*ports, c.agent_port, c.socket, str(tmp_path / "s")):
                tcp = isinstance(to, int)
                sock = stack.enter_context(socket.socket(socket.AF_INET if tcp else socket.AF_UNIX))
                sock.setblocking(False)
                if tcp:
                    sock.bind((f"127.0.0.{2 + i % 4}", 0))
                sock.connect_ex(("127.0.0.1", to) if tcp else to)
            c.descriptors()  # Paces the flood, so that the backlogs do not overflow.
        wait_until(
            lambda: max(c.descriptors(), agent.descriptors()) < limit - 32,
            5,
            "descriptors are free before idle connections time out",
        )
        wait_until(
            lambda: c.regent(
                "target",
                "put",
                key,
                "-",
                stdin=("min: 1\nmax: 9\nreplicas: 2\nactuator: {agent: n1}\n"),
            ).code
            == OK,
            30,
            "a write",
        )
        fleet.regent_json("target", "override", key, "--replicas", "3")
        wait_until(agent.hook_calls, 60, "the hook runs")
    assert "Too many open files" not in c.log_text() + agent.log_text()
