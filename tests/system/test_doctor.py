"""Injects real faults, and checks that `status` and `doctor` name the cause and the remedy,
and that the problem ends with the repair.

The scenarios mostly wait, so they run at the same time. Those of agents and targets share a
cluster, each in its own region. Those of controllers take turns on a second one.
"""
import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import (
    FAILED,
    NOTFOUND,
    OK,
    Agent,
    HttpServer,
    Process,
    free_port,
    run_regent,
    skewed_clock,
    wait_until,
    write,
)
from harness.wire import Admin

SCENARIOS = {}  # Maps each name to (function, whether it breaks a controller).


def scenario(function):
    SCENARIOS[function.__name__] = function, False


def controller_scenario(function):
    SCENARIOS[function.__name__] = function, True


def matches(row, fields):
    return all(re.search(pattern, str(row.get(name, ""))) for name, pattern in fields.items())


def wait_row(fetch, present=True, **fields):
    """Waits until fetch() has a row that matches the regular expressions in `fields`."""
    seen = [None]

    def poll():
        rows = seen[0] = fetch()
        return (
            rows is not None and any(matches(row, fields) for row in rows) == present
        ) or time.sleep(1)

    wait_until(poll, 120, lambda: f"{fields} is {'in' if present else 'not in'} {seen[0]}")


def problems(c):
    """Returns the leader's problems through `c`, or None if there is no leader."""
    with Admin(c.socket, seconds=120) as session:
        return session.request("health").get("result", {}).get("problems")


def checks(result):
    rows = result.json()["checks"]
    assert result.code == (FAILED if any(row["result"] == "FAIL" for row in rows) else OK)
    assert all(row["result"] == "OK" or row["remedy"] for row in rows), result
    return rows


def wait_check(c, *args, **fields):
    wait_row(lambda: checks(c.regent("doctor", "--json", *args)), **fields)


@contextlib.contextmanager
def reported(c, kind, cause, remedy, **subject):
    """Waits until doctor fails with the problem, and after the block until it has ended."""
    wait_row(lambda: problems(c), type=f"^{kind}$", cause=cause, remedy=remedy, **subject)
    wait_check(
        c,
        "--region",
        subject.get("region", "none"),
        result="FAIL",
        type=f"^{kind}$",
        cause=cause,
        remedy=remedy,
    )
    yield
    wait_row(lambda: problems(c), present=False, type=f"^{kind}$", **subject)


def put_target(fleet, region, **spec):
    text = json.dumps({"min": 1, "max": 9, "replicas": 2, **spec})
    wait_until(
        lambda: fleet.regent("target", "put", f"{region}/shop/deployment/web", "-", stdin=text).code
        == OK,
        60,
        "the target is stored",
    )


def start_agent(fleet, region, *options, hook=(), **kwargs):
    return fleet.agent(region, region, *options, hook=hook, **kwargs)


def on_its_host(agent):
    return "--agent", f"http://127.0.0.1:{agent.http}", "--region", agent.region


def restart(process, env):
    process.kill()
    process.env = env
    process.start()


def use_small_disk(process, size, spare_mib):
    """Moves the data directory to a small file system, and returns a function that fills it
    and the file that takes the space.
    """
    process.kill()
    os.makedirs(process.folder, exist_ok=True)
    mount = [
        "unshare",
        "-rm",
        "sh",
        "-c",
        f'cd "$0" && mount -t tmpfs -o size={size} none "$0" '
        '&& cp -a . "$0" && cd / && exec "$@"',
        process.folder,
    ]
    if subprocess.run([*mount, "true"], capture_output=True).returncode != 0:
        process.start()
        pytest.skip("a mount needs root or user namespaces")
    process.argv = [*mount, *process.argv]
    process.start()
    wait_until(lambda: process.command_line().startswith(process.argv[len(mount)]), 60, "exec")
    folder = f"/proc/{process.process.pid}/root{process.folder}"

    def fill():
        with open(f"{folder}/ballast", "ab") as file:
            extra = shutil.disk_usage(folder).free - (spare_mib << 20)
            with contextlib.suppress(OSError):  # The process writes too.
                os.posix_fallocate(file.fileno(), file.tell(), extra)
        return shutil.disk_usage(folder).free <= spare_mib << 20

    return fill, f"{folder}/ballast"


# -- Agents and targets -------------------------------------------------------


@scenario
def bad_query(fleet, c):
    put_target(fleet, "query", metrics=[{"name": "depth", "query": "sum(up"}])
    wait_row(lambda: problems(c), region="query", cause="unclosed left paren", remedy="query")
    wait_check(
        c,
        "--region",
        "query",
        result="FAIL",
        summary="depth: .*unclosed left paren",
        cause=r"sum\(up",
        remedy="Correct the query",
    )
    put_target(fleet, "query", metrics=[{"name": "depth", "query": "vector(42)"}])
    assert not any(
        matches(row, {"summary": "unclosed", "cause": "vector"})
        for row in checks(c.regent("doctor", "--json", "--region", "query"))
    )
    wait_check(c, "--region", "query", result="OK", summary="depth = 42 ")
    wait_row(lambda: problems(c), present=False, region="query", type="query_failing")


@scenario
def dead_exporter(fleet, c):
    put_target(fleet, "scrape")
    with contextlib.closing(HttpServer("text/plain")) as exporter:

        def configure(port):
            return write(
                fleet.home,
                "scrape.yaml",
                json.dumps(
                    {
                        "sources": {
                            "scrape": [
                                {
                                    "url": f"http://user:hunter2@127.0.0.1:{port}/",
                                    "interval": "1s",
                                    "rules": [
                                        {"match": "calls", "target": "web", "signal": "requests"}
                                    ],
                                }
                            ]
                        }
                    }
                ),
            )

        port, exporter.status = free_port(), 500
        agent = start_agent(fleet, "scrape", "--config", configure(port))
        with reported(
            c,
            "agent_source_failing",
            f"{port}.*connect",
            "exporter",
            region="scrape",
            id=f":{port}",
        ):
            assert "hunter2" not in c.regent("doctor", *on_its_host(agent)).out
            configure(exporter.port)
            agent.send(signal.SIGHUP)
        with reported(c, "agent_source_failing", "HTTP status 500", "exporter", region="scrape"):
            exporter.status = 200
        wait_check(c, "--region", "scrape", result="OK", summary=f"reads .*{exporter.port}")
        agent.stop()


@scenario
def dead_exporter_behind_prometheus(fleet, c):
    """The job also has an unused port, which is always down and must not be blamed."""
    put_target(
        fleet,
        "prom",
        mode="observe",
        histogram='rq_seconds{job="pool"}',
        metrics=[{"name": "jobs", "query": "sum(jobs)"}],
    )
    wait_check(c, "--region", "prom", result="OK", summary="jobs = 7 ")
    wait_check(c, "--region", "prom", result="OK", summary="request_rate = 0 ")
    typo = write(
        fleet.home,
        "typo.yaml",
        json.dumps(
            {
                "targets": {
                    "prom/shop/deployment/typo": {
                        "min": 1,
                        "max": 2,
                        "metrics": [{"name": "jobs", "query": "sum(jbos)"}],
                    }
                }
            }
        ),
    )
    wait_check(c, "-f", typo, summary="jbos matches no series of the last day$")
    fleet.exporter.status = 500
    wait_row(lambda: problems(c), type="metrics_lost", command="doctor --region prom")
    for name in ("jobs", "request_rate", "error_rate", "p99_latency_ms"):
        wait_check(
            c,
            "--region",
            "prom",
            summary=f"{name}: .* is down: job pool at 127.0.0.1:{fleet.exporter.port}$",
        )
    wait_check(c, "-f", typo, summary="no series .* entirely down: job pool")


@scenario
def target_read_by_keda_needs_no_actuator(fleet, c):
    put_target(fleet, "keda")

    def read_and_list():
        with Admin(c.socket, seconds=120) as session:  # The command behind all the endpoints.
            session.request("target find", key="keda/*/*/web")
        return problems(c)

    with reported(c, "actuator_missing", "no HPA or KEDA", "actuator", region="keda"):
        wait_row(read_and_list, present=False, type="actuator_missing", region="keda")


@scenario
def failing_hook(fleet, c):
    hook = write(fleet.home, "hook.sh", "echo no capacity >&2; exit 3")
    agent = start_agent(fleet, "hook", hook=("/bin/sh", hook))
    agent.observe(1)
    put_target(fleet, "hook", min=3, replicas=3, actuator={"agent": "hook"})
    with reported(c, "actuator_failing", "status 3.*no capacity", "hook", region="hook"):
        write(fleet.home, "hook.sh", f"""echo '{{"replicas": 3}}' >{agent.observed_file}""")
    wait_check(c, "--region", "hook", result="OK", summary="reports 3 replicas")
    agent.stop()


@scenario
def quota_reached(fleet, c):
    def put(n):
        with Admin(c.socket, seconds=120) as session:
            code = session.request(
                "data put", b"1", region="quota", path=f"d{n}", create_region=True
            )["code"]
        return code in ("OK", "LIMIT") and code

    assert any(wait_until(lambda: put(n), 60, "a response") == "LIMIT" for n in range(300))
    with reported(c, "quota_reached", "fails", "Delete unused documents", region="quota"):
        wait_until(
            lambda: c.regent("data", "delete", "d0", "--region", "quota").code in (OK, NOTFOUND),
            60,
            "a document is deleted",
        )


@scenario
def wrong_region(fleet, c):
    put_target(fleet, "right", actuator={"agent": "wrong"})
    agent = start_agent(fleet, "wrong")
    with reported(c, "agent_wrong_region", "no targets", "Correct `region`", region="wrong"):
        wait_check(c, "--region", "right", result="FAIL", summary="another region, wrong")
        wait_until(
            lambda: agent.feed().get("in_sync") and agent.outcomes({"target": "web", "ok": True}),
            60,
            "a call is reported",
        )
        with reported(c, "agent_unknown_objects", "wrong: web", "`region`", region="wrong"):
            put_target(fleet, "wrong")


@scenario
def unauthorized_agent(fleet, c):
    put_target(fleet, "denied", agents=["other"])
    agent = start_agent(fleet, "denied")

    def send_and_list():
        agent.outcomes({"target": "web", "ok": True})
        return problems(c)

    wait_row(send_and_list, type="agent_ignored", cause="not authorized.*web", remedy="`agents`")
    put_target(fleet, "denied", agents=["denied"])
    wait_row(send_and_list, present=False, type="agent_ignored", region="denied")


@scenario
def duplicate_agent_id(fleet, c):
    first = start_agent(fleet, "twin")
    os.mkdir(f"{fleet.home}/clone")
    fleet.agents["clone"] = Agent(
        f"{fleet.home}/clone", "twin", "twin", fleet.endpoints(), first.argv[-2:], ()
    ).start()
    with reported(c, "agent_duplicate_id", "duplicate ID", "its own `id`", region="twin"):
        fleet.agents["clone"].kill()


@scenario
def agent_disk_full(fleet, c):
    fill, ballast = use_small_disk(start_agent(fleet, "disk"), "64m", 0)
    wait_until(lambda: fleet.agents["disk"].feed().get("in_sync"), 60, "the agent runs")
    wait_until(fill, 60, "the disk is full")
    with reported(c, "agent_disk_low", "0 of 64 MiB", "Free space", region="disk"):
        os.remove(ballast)


@scenario
def agent_clock_skewed(fleet, c):
    agent = start_agent(fleet, "clock", env=skewed_clock("-650"))
    with reported(c, "agent_clock_skew", r"6\d\d s behind", "NTP", region="clock"):
        restart(agent, {})


@scenario
def agent_clock_is_over_a_day_behind(fleet, c):
    agent = start_agent(fleet, "past", env=skewed_clock("-25h"))
    wait_until(lambda: "not yet valid" in agent.log_text(), 120, agent.log_text)
    assert not agent.feed().get("in_sync")
    agent.kill()


@scenario
def agent_certificate_expired(fleet, c):
    agent = start_agent(fleet, "cert")
    agent.wait_log("started regent-agent")  # It cannot start from half a rotation.

    def shorten_and_list():  # The agent must get to report the date while it can connect.
        until_ns = agent.get("/health").get("node", {}).get("certificate_until", 0)
        if not 0 < until_ns / 1e9 - time.time() < 60:
            fleet.issue("agent/cert/cert", "15s")
            time.sleep(5)
        return problems(c)

    wait_row(shorten_and_list, type="agent_certificate_expir", region="cert")
    with reported(c, "agent_certificate_expired", "refused since", "Issue a new", region="cert"):
        fleet.issue("agent/cert/cert")


@scenario
def agent_starts_with_an_expired_certificate(fleet, c):
    folder = fleet.issue("agent/late/late", "1s")
    time.sleep(2)
    agent = start_agent(fleet, "late", "--pki-dir", folder)
    wait_check(
        c,
        *on_its_host(agent),
        result="FAIL",
        summary="late/late has expired",
        command="auth cert issue .*agent/late/late",
    )
    # The agent is not authenticated, so it must not be able to degrade the cluster.
    wait_row(lambda: problems(c), type="handshake", severity="info", cause="expired")
    fleet.issue("agent/late/late")
    wait_check(c, *on_its_host(agent), result="OK", summary="reaches its controllers")


@scenario
def agent_port_blocked(fleet, c):
    agent = start_agent(fleet, "port", proxied=True)
    wait_row(lambda: [agent.feed()], enrolled="True")
    for member in fleet.controllers.values():
        wait_check(member, "--region", "port", summary="port/port is connected")
    for proxy in agent.proxies.values():
        proxy.blackhole()
    with reported(c, "agent_down", "cannot connect", "firewall", region="port"):
        wait_check(
            c,
            *on_its_host(agent),
            result="FAIL",
            summary="reach 0 of 3",
            cause=f":{proxy.port}: ",
            remedy="firewall",
        )
        for proxy in agent.proxies.values():
            proxy.resume()


@scenario
def agent_never_reaches_the_leader(fleet, c):
    others = [member.agent_address for member in fleet.followers()]
    agent = fleet.agents["part"] = Agent(
        fleet.home,
        "part",
        "part",
        [*others, f"127.0.0.1:{free_port()}"],
        ("--pki-dir", fleet.issue("agent/part/part")),
        (),
    ).start()
    with reported(c, "agent_disconnected", "onnection refused", "firewall", region="part"):
        agent.argv[agent.argv.index("--controllers") + 1] = ",".join(fleet.endpoints())
        restart(agent, {})


# -- Controllers --------------------------------------------------------------


@controller_scenario
def quorum_lost(fleet, c):
    dead, cut = (fleet.controllers[i] for i in (2, 3))
    dead.kill()
    cut.send(signal.SIGSTOP)
    fields = {
        "summary": "quorum is lost",
        "remedy": "cluster recover",
        "cause": r"(?=.*2 at \S+ connection refused).*3 at \S+ \w+ timed out",
    }
    wait_row(lambda: c.status().get("problems"), **fields)
    wait_check(c, result="FAIL", **fields)
    wait_check(dead, result="FAIL", section="connection", remedy="Start regentd")
    cut.send(signal.SIGCONT)
    with reported(c, "member_down", f"{dead.peer_port}.*refused", "firewall", member="2"):
        dead.start()


@controller_scenario
def member_clock_skewed(fleet, c):
    restart(fleet.controllers[2], skewed_clock("+650"))
    with reported(c, "clock_skew", r"6\d\d s ahead", "NTP", member="2"):
        restart(fleet.controllers[2], {})


@controller_scenario
def member_certificate_expired(fleet, c):
    member = fleet.controllers[3]
    member.kill()
    fleet.issue("member/3", "1s", host="localhost")
    member.start()
    with reported(c, "member_down", "expired", "regent help tls", member="3"):
        wait_check(member, result="FAIL", summary="certificate of controller 3 has expired")
        fleet.issue("member/3", host="localhost")


@controller_scenario
def member_disk_full(fleet, c):
    """Comes last, because the member's data stays in memory."""
    fill, ballast = use_small_disk(fleet.controllers[2], "320m", 12)
    wait_until(lambda: fleet.controllers[2].status().get("leader"), 60, "the member is back")
    wait_row(lambda: problems(c) if fill() else None, type="disk_full")
    with reported(c, "disk_full", "of 320 MiB", "Free space", member="2"):
        os.remove(ballast)


# -- Tests --------------------------------------------------------------------


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    """Starts three controllers with certificates, and a Prometheus."""
    if shutil.which("prometheus") is None:
        pytest.skip("prometheus is not installed")
    home, address = tmp_path_factory.mktemp("prometheus"), f"127.0.0.1:{free_port()}"
    exporter = HttpServer("text/plain")
    exporter.body = b'jobs 7\nrq_seconds_count 1\nrq_seconds_bucket{le="+Inf"} 1\n'
    scrape = json.dumps(
        {
            "scrape_configs": [
                {
                    "job_name": "pool",
                    "scrape_interval": "2s",
                    "static_configs": [{"targets": [f"127.0.0.1:{exporter.port}", "127.0.0.1:1"]}],
                }
            ]
        }
    )
    prometheus = Process(
        "prometheus",
        [
            "prometheus",
            "--config.file",
            write(home, "config", scrape),
            "--storage.tsdb.path",
            f"{home}/data",
            "--web.listen-address",
            address,
        ],
        f"{home}/log",
    ).start()
    config = write(
        home,
        "regentd.yaml",
        json.dumps({"prometheus-servers": [f"private http://{address} allow=other/shop"]}),
    )
    try:
        with running_fleet(
            3,
            "--config",
            config,
            "--scaling-interval",
            "1s",
            "--prometheus-url",
            f"http://{address}",
            validity="1d",
        ) as fleet:
            fleet.exporter = exporter
            yield fleet
    finally:
        prometheus.kill()
        exporter.close()


@pytest.fixture(scope="module")
def outcomes(request, fleet):
    """Starts the selected scenarios, and returns their futures by name."""
    selected = [
        item.callspec.params["name"]
        for item in request.session.items
        if item.function is test_fault_is_diagnosed
    ]
    with running_fleet(3, validity="1d") as second, concurrent.futures.ThreadPoolExecutor(
        len(SCENARIOS)
    ) as together, concurrent.futures.ThreadPoolExecutor(1) as in_turn:
        # After a transfer, the agents of a single region do not move the leadership.
        fleet.regent_json("cluster", "transfer-leader")
        follower = fleet.followers()[0]
        yield {
            name: in_turn.submit(function, second, second.controllers[1])
            if exclusive
            else together.submit(function, fleet, follower)
            for name, (function, exclusive) in SCENARIOS.items()
            if name in selected
        }


def test_healthy_cluster_passes_every_check(fleet):
    wait_until(
        lambda: re.fullmatch(
            r"OK +connection .*\nOK +cluster +3 of 3.*\nOK +certificate .*\nOK +clock .*\n"
            r"OK +disk .*\nWARN +agent +No agent.*\n +remedy: .*\n\n5 passed, 1 warning, 0 failed\n",
            fleet.regent("doctor", "--region", "none").out,
        ),
        60,
        lambda: fleet.regent("doctor"),
    )


@pytest.mark.parametrize("name", SCENARIOS)
def test_fault_is_diagnosed(outcomes, name):
    outcomes[name].result()


def remote_doctor(fleet, pki, *args):
    return checks(
        run_regent(
            "doctor",
            "--json",
            "--pki-dir",
            pki,
            "--server",
            f"localhost:{fleet.any().admin_port}",
            *args,
        )
    )


def test_manifests_are_checked_without_being_applied(fleet, tmp_path):
    key = "files/shop/deployment/new"
    put_target(fleet, "files")
    write(tmp_path, "sub/circuits.yaml", "circuits: {files/shop/circuit/a: {servce: a}}")
    write(
        tmp_path,
        "targets.yaml",
        json.dumps(
            {
                "targets": {
                    key: {
                        "min": 1,
                        "max": 3,
                        "actuator": {"agent": "nobody"},
                        "metrics": [
                            {
                                "name": "secret",
                                "query": "vector(7)",
                                "server": "private",
                                "per_replica": 1,
                            },
                            {"name": "good", "query": "vector(8.1)"},
                            {"name": "empty", "query": "nothing"},
                            {"name": "bad", "query": "sum("},
                        ],
                    }
                }
            }
        ),
    )
    for result, summary in (
        ("OK", "good = 8.1 "),
        ("WARN", "empty: .* no series"),
        ("FAIL", "bad: .*parse error"),
        ("FAIL", "circuits.yaml.*servce"),
        ("FAIL", "secret: no Prometheus server"),
        ("FAIL", "actuator nobody"),
    ):
        wait_check(fleet.any(), "-f", str(tmp_path), result=result, summary=summary)
    assert fleet.regent("target", "show", key).code != OK

    wait_until(
        lambda: fleet.regent("auth", "role", "grant", "ann", "viewer").code == OK, 60, "a role"
    )
    viewer = fleet, fleet.issue("operator/ann"), "-f", str(tmp_path)
    wait_row(lambda: remote_doctor(*viewer), result="FAIL", summary="author", remedy="role")
    assert "good" not in str(remote_doctor(*viewer))


def test_own_expired_certificate_is_named(fleet):
    pki = fleet.issue("operator/bob", "1s")
    wait_row(
        lambda: remote_doctor(fleet, pki),
        result="FAIL",
        section="connection",
        summary="expired",
        remedy="regent help tls",
    )


def test_many_objects_give_a_short_output(fleet):
    text = json.dumps(
        {"targets": {f"many/shop/deployment/t{n}": {"min": 1, "max": 2} for n in range(40)}}
    )
    wait_until(
        lambda: "and 30 more" in fleet.regent("doctor", "-f", "-", stdin=text).out,
        60,
        "the lines are folded",
    )


def test_targets_beyond_the_limit_are_a_warning():
    def add_targets(count):
        # In enforce mode, the warning about the actuator would soon turn into a problem.
        spec = {"min": 1, "max": 2, "mode": "observe"}
        targets = {f"many/shop/deployment/t{n}": spec for n in range(count)}
        fleet.regent_json("apply", "-f", "-", stdin=json.dumps({"targets": targets}))

    def warnings(*args):
        rows = json.loads(fleet.regent("doctor", "--json", *args).out)["checks"]
        return " ".join(row["summary"] for row in rows if row["result"] == "WARN")

    with running_fleet(0) as fleet:
        fleet.agent("n1", "many")
        add_targets(12)
        assert warnings().count("has no actuator") == 12
        add_targets(103)
        assert "3 of 103 targets were not checked" in warnings()
        assert warnings("--verbose").count("has no actuator") == 103
