"""Tests regent notify with real controllers, stub webhooks and the real Alertmanager.

Run it with -s to see the latency of the notifications.
"""
import contextlib
import json
import shutil
import socket
import subprocess
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    NOTFOUND,
    OK,
    REFUSED,
    USAGE,
    HttpServer,
    Process,
    free_port,
    http_get,
    run_regent,
    wait_until,
    write,
)

SECRET = "T0ps3cret"
ALERTMANAGER = shutil.which("prometheus-alertmanager")


class Webhook(HttpServer):
    def __init__(self, fleet, name):
        super().__init__()
        self.fleet, self.name = fleet, name

    def add(self, *args):
        self.fleet.regent_json("notify", "add", self.name, "--webhook", self.url + SECRET, *args)
        return self

    def messages(self):
        return [json.loads(body) for _, body in self.posted]

    def events(self, kind):
        return [
            (message["status"], incident["id"])
            for message in self.messages()
            for incident in message["incidents"]
            if incident["type"] == kind
        ]

    def statuses(self, kind):
        """Omits repetitions, which a timeout or an election may cause."""
        return [status for status, _ in dict.fromkeys(self.events(kind))]

    def wait(self, kind, *statuses):
        wait_until(lambda: self.statuses(kind) == list(statuses), 90, lambda: f"{self.messages()}")

    def delivery(self):
        return next(
            row.get("delivery", {})
            for row in self.fleet.regent_json("notify", "list")
            if row["name"] == self.name
        )


@pytest.fixture
def webhook():
    with contextlib.ExitStack() as stack:
        yield lambda *args: stack.enter_context(contextlib.closing(Webhook(*args)))


@pytest.fixture(scope="module")
def shared():
    with running_fleet(1, *FAST_ELECTION, validity="1d") as fleet:
        yield fleet


@pytest.fixture
def fleet(shared):
    yield shared
    for row in shared.regent_json("notify", "list"):
        shared.regent_json("notify", "delete", row["name"], "--region", row["region"])
    for row in shared.regent_json("circuit", "list"):
        shared.regent_json("circuit", "delete", row["key"])


def put_circuit(fleet, region, **spec):
    key = f"{region}/shop/circuit/pay"
    fleet.regent_json(
        "circuit", "put", key, "-", "--create-region", stdin=json.dumps({"service": "pay", **spec})
    )
    return key


def force_open(fleet, region):
    key = put_circuit(fleet, region)
    fleet.regent_json("circuit", "override", key, "open", "--note", "<!channel>")
    return key


def problem_types(fleet):
    return [problem["type"] for problem in fleet.any().status().get("problems", [])]


def test_outage_is_one_incident_across_probes_leaders_and_lost_quorum(make_fleet, webhook):
    fleet = make_fleet(3)
    key = put_circuit(
        fleet,
        "eu",
        strategy="threshold",
        settings={
            "min_volume": 20,
            "open_duration": "500ms",
            "max_open_duration": "500ms",
            "trip_failures": 0,
        },
    )
    agent = fleet.agent("n1", "eu")
    chat = webhook(fleet, "chat").add("--on", "circuit,rollout")
    ops = webhook(fleet, "ops").add("--on", "cluster")

    def incident():
        return fleet.regent_json("circuit", "show", key).get("status", {}).get("incident", {})

    def call_until(ok, condition, description):
        def step():
            for _ in range(10):
                verdict = agent.circuit("pay")
                if verdict.get("allow"):
                    agent.outcomes(
                        {"circuit": "pay", "ok": ok, "generation": verdict.get("generation", 0)}
                    )
            return condition()

        wait_until(step, 120, description)

    call_until(False, lambda: chat.posted, "the start is sent")
    print(f"start: {time.time() - incident()['start'] / 1e9:.1f} s")
    call_until(
        False,
        lambda: incident().get("failed_rounds") and chat.delivery().get("time"),
        "probes fail",
    )
    before = chat.events("circuit_open")
    leader = fleet.leader()
    lost = [next(c for c in fleet.controllers.values() if c is not leader), leader]
    for controller in lost:
        controller.kill()
    wait_until(lambda: ops.statuses("no_leader")[-1:] == ["firing"], 60, "the survivor reports")
    lost[0].start()
    fleet.leader()
    wait_until(lambda: "resolved" in ops.statuses("no_leader"), 60, "the quorum is back")
    fleet.wait_ticks("circuit", 3)
    assert chat.events("circuit_open") == before

    call_until(True, lambda: "resolved" in chat.statuses("circuit_open"), "the end is sent")
    print(f"end: {time.time() - incident().get('end', 0) / 1e9:.1f} s")
    assert set(chat.events("circuit_open")[len(before) :]) == {("resolved", before[0][1])}
    assert key in chat.messages()[0]["text"] and not ops.events("circuit_open")


def test_failed_messages_survive_a_restart_and_delay_nobody(fleet, webhook):
    broken, working = webhook(fleet, "broken"), webhook(fleet, "working")
    working.add("--on", "override,cluster")
    broken.status, broken.body = 503, SECRET.encode()
    broken.add("--on", "circuit")
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        fleet.regent_json(
            "notify", "add", "a", "--webhook", f"http://127.0.0.1:{hanging.getsockname()[1]}"
        )
        key = force_open(fleet, "retry")
        working.wait("override", "firing")
        fleet.regent_json("notify", "delete", "a")
    fleet.regent_json("circuit", "release", key)
    working.wait("override", "firing", "resolved")
    wait_until(lambda: "HTTP status 503" in str(working.messages()), 60, "the failure is sent")
    assert "receiver_failing" in problem_types(fleet)
    assert broken.statuses("override") == ["firing"]
    for command in ("notify list", "notify test broken", "cluster audit list", "status"):
        result = fleet.regent(*command.split(), "--json")
        assert "broken" in result.out + result.err and SECRET not in result.out + result.err
    assert SECRET not in fleet.any().log_text()

    fleet.any().kill()
    broken.status, broken.posted = 200, []
    fleet.start()
    broken.wait("override", "firing", "resolved")
    wait_until(lambda: "receiver_failing" not in problem_types(fleet), 30, "the problem ends")


def test_slack_gets_escaped_text_and_its_retry_after(fleet, webhook):
    slack = webhook(fleet, "slack")
    slack.status, slack.response_headers = 429, {"Retry-After": "600"}
    fleet.regent_json(
        "notify", "add", "slack", "--webhook", "-", "--on", "override", stdin=slack.url + "slack\n"
    )
    force_open(fleet, "slack")
    wait_until(lambda: "429" in slack.delivery().get("error", ""), 60, "the message is refused")
    attempts = len(slack.posted)
    time.sleep(2.5)
    assert len(slack.posted) == attempts
    assert "&lt;!channel&gt;" in slack.messages()[0]["text"]


@pytest.mark.skipif(ALERTMANAGER is None, reason="prometheus-alertmanager is not installed")
def test_alertmanager_fires_and_resolves(fleet, webhook, tmp_path):
    pager, port = webhook(fleet, "pager"), free_port()
    config = write(
        str(tmp_path),
        "alertmanager.yml",
        json.dumps(
            {
                "route": {
                    "receiver": "pager",
                    "group_by": ["..."],
                    "group_wait": "0s",
                    "group_interval": "1s",
                },
                "receivers": [{"name": "pager", "webhook_configs": [{"url": pager.url}]}],
            }
        ),
    )
    process = Process(
        "alertmanager",
        [
            ALERTMANAGER,
            "--config.file",
            config,
            "--storage.path",
            str(tmp_path / "data"),
            "--web.listen-address",
            f"127.0.0.1:{port}",
            "--cluster.listen-address=",
        ],
        str(tmp_path / "log"),
    ).start()

    def wait_page(name, status):
        return wait_until(
            lambda: [
                m["commonLabels"]
                for m in pager.messages()
                if (m["commonLabels"]["alertname"], m["status"]) == (name, status)
            ],
            60,
            status,
        )[0]

    try:
        wait_until(lambda: http_get(port, "/-/ready")[0] == 200, 60, "Alertmanager is ready")
        fleet.regent_json(
            "notify",
            "add",
            "am",
            "--webhook",
            f"http://127.0.0.1:{port}",
            "--format",
            "alertmanager",
            "--on",
            "override",
        )
        wait_until(
            lambda: fleet.regent("notify", "test", "am").out == "Delivered (200).\n",
            30,
            "the test succeeds",
        )
        wait_page("RegentTest", "firing")
        key = force_open(fleet, "am")
        assert wait_page("RegentOverride", "firing")["key"] == key
        fleet.regent_json("circuit", "release", key)
        wait_page("RegentOverride", "resolved")
    finally:
        process.kill()


def test_recovery_and_rebuild_end_the_incidents_that_they_lose(make_fleet, webhook, tmp_path):
    fleet, backup = make_fleet(2, *FAST_ELECTION), str(tmp_path / "backup")
    hook, (survivor, lost) = webhook(fleet, "oncall").add(), fleet.controllers.values()
    survivor.regent_json("cluster", "backup", backup)
    lost.kill()
    survivor.stop()
    subprocess.run(
        [survivor.argv[0], "recover", *survivor.argv[1:]],
        check=True,
        capture_output=True,
        timeout=60,
    )
    survivor.start()
    hook.wait("incidents_lost", "resolved")
    survivor.stop()
    make_fleet(1).regent_json("cluster", "restore", backup, "--yes")
    hook.wait("incidents_lost", "resolved", "resolved")
    assert any(message["text"].startswith("[no longer tracked] ") for message in hook.messages())


def test_regional_receiver_is_scoped_and_restored(fleet, webhook, tmp_path):
    force_open(fleet, "other")
    key = force_open(fleet, "mine")
    team = webhook(fleet, "team").add("--region", "mine", "--on", "override")
    team.wait("override", "firing")
    fleet.regent_json("circuit", "delete", key)
    assert "notify delete" in fleet.regent("cluster", "region", "delete", "mine").err
    fleet.regent_json("cluster", "backup", str(tmp_path / "backup"))
    webhook(fleet, "later").add()
    fleet.regent_json("cluster", "restore", str(tmp_path / "backup"), "--yes")
    assert [row["name"] for row in fleet.regent_json("notify", "list")] == ["team"]
    team.wait("override", "firing", "resolved")


def test_invalid_and_forbidden_receivers_are_refused(fleet):
    add = ("notify", "add", "x", "--webhook")
    assert fleet.regent(*add, "https://hooks.example/", "--on", "circus").code == USAGE
    for url in (
        "",
        "file:///etc/passwd",
        "http://",
        "http://a b/",
        "http://169.254.169.254/",
        "http://[fe80::1]/",
        "http://0.0.0.0/",
        "http://a/" + "x" * 3000,
    ):
        result = fleet.regent(*add, url and url + "?" + SECRET)
        assert result.code == REFUSED and SECRET not in result.err, url
    assert fleet.regent("notify", "test", "x").code == NOTFOUND

    put_circuit(fleet, "tenant")
    fleet.regent_json("auth", "role", "grant", "tina", "admin", "--region", "tenant")
    tenant = (
        "--region",
        "tenant",
        "--server",
        f"127.0.0.1:{fleet.any().admin_port}",
        "--pki-dir",
        fleet.issue("operator/tina"),
        "--timeout",
        "50s",
    )
    for host in ("127.0.0.1", "10.0.0.1", "[fd00::1]", "[64:ff9b::10.0.0.1]"):
        assert "notify-allowlist" in run_regent(*add, f"http://{host}/", *tenant).err
    assert run_regent(*add, "http://192.0.2.1/", "--on", "rollout", *tenant).code == OK
    # A name can be checked only after it is resolved.
    assert run_regent(*add, "http://hook.localhost/", *tenant).code == OK
    assert "notify-allowlist" in run_regent("notify", "test", "x", *tenant).err


def test_allowlist_binds_admins_and_redirects_are_not_followed(make_fleet, webhook):
    fleet = make_fleet(0, "--notify-allowlist", "127.0.0.1")
    assert (
        "notify-allowlist"
        in fleet.regent("notify", "add", "x", "--webhook", "http://127.0.0.2/").err
    )
    first, second = webhook(fleet, "first").add(), webhook(fleet, "second")
    first.status, first.response_headers = 307, {"Location": second.url}
    wait_until(lambda: "307" in fleet.regent("notify", "test", "first").err, 30, "the test fails")
    assert second.n_requests == 0
