"""What the dashboard asks for, of real controllers."""
import fcntl
import http.client
import json
import os
import select
import signal
import struct
import subprocess
import termios
import time
from xml.etree import ElementTree

import pytest
from conftest import running
from fleet import SLOW, http_get, make_bundle, program, until

BASE = "/v1/regent/"
WEB, PAY, FAR = ("eu/shop/deployment/web", "eu/shop/circuit/pay",
                 "us/mail/deployment/far")


def look(controller, path):
    status, text = http_get(controller.http, BASE + path)
    assert status == 200, (path, status, text)
    return json.loads(text)


class Events:
    """An open stream of server-sent events."""

    def __init__(self, controller, **headers):
        self.connection = http.client.HTTPConnection(
            "127.0.0.1", controller.http, timeout=30 * SLOW)
        self.connection.request("GET", BASE + "events", headers={
            name.replace("_", "-"): value for name, value in headers.items()})
        self.answer = self.connection.getresponse()
        self.status = self.answer.status

    def next(self, name, has=lambda data: True):
        """(id, data) of the next event of this name that has what is due."""
        said = {}
        while True:
            line = self.answer.readline().decode()
            assert line, "the stream ended"
            if line == "\n":
                if said.get("event") == name and \
                        has(data := json.loads(said["data"])):
                    return said["id"], data
                said = {}
            elif not line.startswith(":"):
                field, value = line.rstrip("\n").split(": ", 1)
                said[field] = value

    def close(self):
        self.answer.close()
        self.connection.close()


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running(3, "--anonymous-data-api", "--scaling-interval", "1000") as started:
        bundle = make_bundle(str(tmp_path_factory.mktemp("bundle")))
        for region in ("eu", "us"):
            started.ask_json("bundle", "push", bundle, "--region", region,
                             "--note", "first")
        for key in (WEB, FAR):
            started.ask_json("target", "put", key, "-",
                             stdin="min: 2\nmax: 9\n")
        started.ask_json("circuit", "put", PAY, "-", stdin="service: pay\n")
        until(lambda: len(look(started.leader(), "objects")["objects"]) == 3,
              30, "all is decided")
        yield started


def test_a_terminal_draws_the_same(fleet):
    shown = fleet.any().regent("plot", "target", WEB, "--since", "5m")
    assert "desired: 2\n" in shown.out and "observed: " in shown.out, shown
    assert "\x1b" not in shown.out
    assert max(map(len, shown.out.splitlines())) == 80
    shown = fleet.any().regent("plot", "circuit", PAY, "-o", "svg")
    assert ElementTree.fromstring(shown.out).tag.endswith("svg"), shown
    assert "state: closed" in shown.out


def test_each_member_answers(fleet):
    leader = fleet.leader().id
    for c in fleet.controllers.values():
        now = look(c, "overview")
        assert now["leader"] == leader
        assert [group["name"] for group in now["groups"]] == \
            ["eu/shop", "us/mail"]
        assert "us new bundle" in [mark["short"] for mark in now["marks"]]
        first = look(c, "objects?limit=1")
        rest = look(c, "objects?after=" + first["next"])
        assert len(first["objects"] + rest["objects"]) == 3
        assert "next" not in rest
        history = look(c, f"history/{WEB}?points=9")
        assert history["steps"][-1][2] == 2 and history["limits"]["max"] == 9
        assert look(c, "explain/" + WEB)["object"]["key"] == WEB
        assert look(c, "bundles")["eu"]["versions"][0]["note"] == "first"
        assert "package scaling" in \
            look(c, "bundles/eu/1")["scaling/scaling.rego"]
        cluster = look(c, "cluster")
        assert len(cluster["members"]) == 3
        assert cluster["agents"]["count"] == 0
        assert look(c, "whoami") == {"acts": False, "can_write": False, "roles": {"*": "viewer"}}


def test_the_decision_of_then_is_explained(fleet):
    leader = fleet.leader()
    decided = look(leader, "explain/" + PAY)["decision"]["time"] // 10 ** 9
    for at in decided, 2 ** 63 - 1:
        then = look(leader, f"explain/{PAY}?at={at}")
        assert then["decision"]["key"] == PAY and "now" not in then
    status, text = http_get(leader.http, f"{BASE}explain/{PAY}?at=9")
    assert status == 404 and "no decision from that time" in text


def test_nobody_acts_whom_nobody_knows(fleet):
    status, text = http_get(fleet.any().http, BASE + "actions/pause", "POST",
                            json.dumps({"key": WEB, "note": "x"}))
    assert status == 403 and "Regent-Act" in text


def test_events_go_on_where_they_broke_off(fleet):
    """At a member that does not lead, too."""
    for c in (fleet.leader(), fleet.followers()[0]):
        events = Events(c)
        ident, now = events.next("now")
        assert now["groups"]
        c.ask_json("target", "pause", WEB, "--note", "for a test")
        assert events.next("audit")[1]["text"] == "for a test"
        events.next("now", lambda now: "override" in
                    [need["word"] for need in now["needs"]])
        events.close()
        c.ask_json("target", "resume", WEB)
        events = Events(c, Last_Event_ID=ident)
        events.next("now", lambda now: "override" not in
                    [need["word"] for need in now["needs"]])
        events.close()


def test_so_many_may_follow_and_no_more(fleet):
    c = fleet.any()
    events = [Events(c) for _ in range(16)]
    assert all(one.status == 200 for one in events)
    late = Events(c)
    assert late.status == 503 and late.answer.headers["Retry-After"]
    late.close()
    for one in events:
        assert one.next("now")[1]["groups"]
        one.close()

    def has_room():
        again = Events(c)
        again.close()
        return again.status == 200
    until(has_room, 40, "those who left leave their places")


BUSY = """package scaling

desired_replicas := floor(time.parse_rfc3339_ns(input.time) / 1000000000) - {}
"""


def test_sixteen_viewers_of_busy_targets_cost_little(make_fleet, tmp_path):
    """Each tick changes more targets than are told of, and each page asks for what is in
    sight as often as it does: at most 5 % of a core, in processor time."""
    busy = make_fleet(0, "--scaling-interval", "1000")
    c = busy.any()
    (tmp_path / "busy.rego").write_text(BUSY.format(int(time.time()) - 9))
    busy.ask_json("bundle", "push", str(tmp_path), "--region", "eu")
    assert c.regent("apply", "-f", "-", stdin=json.dumps({"targets": {
        f"eu/shop/deployment/web{i}": {"min": 1, "max": 100000, "replicas": 1,
                                       "settings": {"up_period_s": 1}}
        for i in range(150)}})).code == 0

    def cost(watch):
        """Of ten ticks, as a share of a core."""
        def used():
            with open(f"/proc/{c.process.pid}/stat", encoding="ascii") as file:
                fields = file.read().rsplit(")", 1)[1].split()
            return sum(map(int, fields[11:13])) / os.sysconf("SC_CLK_TCK")
        begun, before = time.monotonic(), used()
        for _ in range(5):
            busy.ticks("scale", 2)
            watch()
        return (used() - before) / (time.monotonic() - begun)

    alone = cost(lambda: None)
    pages = [Events(c) for _ in range(16)]
    for page in pages:
        page.next("decision")
    watched = cost(lambda: [look(c, "objects?limit=100") for _ in pages])
    for page in pages:
        page.close()
    assert watched - alone < .05 * SLOW, (alone, watched)


# -- regent top: the same, full screen ----------------------------------------


class Screen:
    """regent top in a terminal of 80 columns."""

    def __init__(self, controller):
        self.terminal, self.inner = os.openpty()
        fcntl.ioctl(self.inner, termios.TIOCSWINSZ,
                    struct.pack("4H", 24, 80, 0, 0))
        self.before = termios.tcgetattr(self.inner)
        self.shown = ""
        self.process = subprocess.Popen(
            [program("regent"), "top", "--socket", controller.socket],
            stdin=self.inner, stdout=self.inner, stderr=self.inner,
            env={**os.environ, "TERM": "xterm", "NO_COLOR": "1"})

    def wait_for(self, text):
        """All that was written since the last time, up to the text."""
        while text not in self.shown:
            ready, _, _ = select.select([self.terminal], [], [], 30 * SLOW)
            assert ready, f"no {text!r} in {self.shown!r}"
            self.shown += os.read(self.terminal, 4096).decode("latin-1")
        before, self.shown = self.shown.split(text, 1)
        return before

    def type(self, keys):
        os.write(self.terminal, keys.encode())

    def ends(self):
        """How it ended, with the terminal as it was before."""
        self.wait_for("\x1b[?1049l")
        code = self.process.wait(30 * SLOW)
        assert termios.tcgetattr(self.inner) == self.before
        os.close(self.inner)
        os.close(self.terminal)
        return code


def test_the_screen_shows_all_and_forces_a_circuit(fleet):
    def mode():
        return fleet.ask_json("circuit", "show", PAY)["mode"]

    screen = Screen(fleet.any())
    shown = screen.wait_for(PAY)
    assert "/3 members up" in shown and "CUR/DES/MAX" in shown
    assert "\x1b[3" not in screen.wait_for("q quit")
    screen.type("/")
    screen.wait_for("Filter (")
    screen.type("circuit\n")
    screen.wait_for("filter: circuit")
    screen.type("f")
    screen.wait_for("open or closed")
    screen.type("open\n")
    screen.wait_for("Duration")
    screen.type("\x1b")  # and nothing is forced
    screen.wait_for("q quit")
    assert mode() == "auto"
    for key, question, answers, then in (
            ("f", "open or closed", "open\n30m\ndrill\n", "forced_open"),
            ("r", "removing the override", "done\n", "auto")):
        screen.type(key)
        screen.wait_for(question)
        screen.type(answers)
        # Of a question that follows another, curses writes only what differs.
        screen.wait_for("q quit")
        until(lambda: mode() == then, 30, f"it is {then}")
    screen.type("q")
    assert screen.ends() == 0


def test_the_terminal_is_left_when_the_screen_is_killed(fleet):
    screen = Screen(fleet.any())
    screen.wait_for("q quit")
    screen.process.terminate()
    assert screen.ends() == -signal.SIGTERM
