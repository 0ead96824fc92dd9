"""Signals: windows that outlive a controller, and agents that are not what
they should be. Reports are made by hand, as agents push them over nng."""
import json
import shutil
import socket
import struct
import threading
import time

import wire
from fleet import OK, SLOW, run_regent, until, write

QUICKLY = ("--scaling-interval", "1000", "--election-timeout", "500")
KEY = "eu/shop/deployment/web"


class Reporter:
    """What an agent pushes, to one controller; again and again, in a thread,
    like an agent that holds back what a controller cannot take."""

    def __init__(self, controller, name="r1", region="eu", ahead_s=0,
                 requests=10):
        self.port, self.name, self.region = controller.report, name, region
        self.ahead_s, self.requests = ahead_s, requests
        self.socket, self.waiting, self.seq = None, [], 0
        self.key, self.sent = KEY, 0
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.thread.join(30)

    def connect(self):
        self.socket = socket.create_connection(("127.0.0.1", self.port), 2)
        self.socket.sendall(b"\0SP\0\0\x50\0\0")  # PUSH
        raw = b""
        while len(raw) < 8:
            more = self.socket.recv(8 - len(raw))
            if not more:
                raise ConnectionResetError
            raw += more

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def send_all(self):
        while self.waiting:
            raw, requests = self.waiting[0]
            try:
                if self.socket is None:
                    self.connect()
                self.socket.sendall(struct.pack(">Q", len(raw)) + raw)
            except OSError:
                self.close()
                return
            self.waiting.pop(0)
            self.sent += requests

    def report(self, now_s):
        clock = now_s + self.ahead_s
        bucket = {"key": self.key, "start": clock - 1,
                  "requests": self.requests, "errors": 0}
        self.waiting.append((wire.message(
            "report", agent=self.name, region=self.region, epoch=1,
            seq=self.seq, time=clock * 10**9, buckets=[bucket]),
            self.requests))
        self.seq += 1

    def run(self):
        last = int(time.time())
        while not self.over.wait(0.05):
            now_s = int(time.time())
            for second in range(last + 1, now_s + 1):
                self.report(second)
            last = now_s
            self.send_all()
        self.close()


def signals(controller):
    return controller.status().get("signals", {})


def known(controller, seconds):
    return signals(controller).get("known_s", 0) >= seconds


def push_sized_by_samples(fleet, folder, samples):
    """A bundle that asks for 7 where its window holds so many calls."""
    write(folder, "scaling.rego", f"""package scaling

import rego.v1

default desired_replicas := 2

desired_replicas := 7 if input.window.samples >= {samples}
""")
    answer = fleet.regent("bundle", "push", folder, "--region", "eu")
    assert answer.code == OK, answer


def test_a_killed_controller_is_warm_when_it_is_back(make_fleet, tmp_path):
    fleet = make_fleet(1, *QUICKLY)
    controller = fleet.controllers[1]
    fleet.ask_json("target", "put", KEY, "-", stdin='{"min":1,"max":9}')
    with Reporter(controller) as reporter:
        until(lambda: known(controller, 25) and signals(controller)["agents"],
              60, "25 s are known")
        until(lambda: reporter.sent >= 200, 60, "200 calls were reported")
    # Nothing is reported from here on: what it knows then is from its disk.
    until(lambda: known(controller, 28), 30, "what was reported is written")
    before = signals(controller)["known_s"]
    controller.kill()
    controller.start()
    fleet.leader()
    status = controller.status()
    assert status["signals"]["known_s"] >= before - 5, status
    assert status["uptime_s"] < before - 5 or SLOW > 1, status
    assert status["signals"]["keys"] == 1
    assert " keys=1" in controller.text()
    push_sized_by_samples(fleet, str(tmp_path), 150)
    until(lambda: fleet.ask_json("target", "show", KEY)["desired"] == 7, 30,
          "its window holds what was reported before the kill")


def test_a_member_without_slots_gets_them_from_another(make_fleet):
    fleet = make_fleet(3, *QUICKLY)
    follower = fleet.followers()[0]
    others = [c for c in fleet.controllers.values() if c is not follower]
    until(lambda: all(known(c, 40) for c in others), 90, "40 s are known")
    follower.kill()
    shutil.rmtree(follower.folder + "/slots")
    follower.start()
    until(lambda: known(follower, 55), 60, "more is known than was heard")
    assert "backfilled metric windows" in follower.text()
    # It has not listened for so long itself.
    status = follower.status()
    assert status["signals"]["known_s"] > status["uptime_s"] + 10, status


def test_a_clock_that_is_off_is_told(dev):
    controller = dev.any()
    fleet_row = {}

    def row():
        rows = [r for r in dev.ask_json("agent", "list")
                if r["agent"] == "slow-clock"]
        fleet_row.update(rows[0] if rows else {})
        return fleet_row.get("heard", {}).get("skew_s", 0) == 40

    agent = dev.agent("slow-clock", "eu")
    until(lambda: any(r["agent"] == "slow-clock"
                      for r in dev.ask_json("agent", "list")), 30,
          "the agent is there")
    agent.kill()
    with Reporter(controller, "slow-clock", ahead_s=40):
        until(row, 30, "the list shows how far its clock is off")
        until(lambda: controller.metric("regent_agents_skewed") == 1, 30,
              "the metric counts it")
        listed = run_regent("agent", "list", "--socket", controller.socket)
        assert "CLOCK_SKEW_S" in listed.out and "40" in listed.out, listed
    assert "skew_s=40 direction=ahead" in controller.text()


def test_an_agent_cannot_report_what_it_is_not_bound_to(dev):
    controller = dev.any()
    key = "eu/shop/deployment/bound"
    dev.ask_json("target", "put", key, "-",
                 stdin='{"min":1,"max":9,"agents":["r7"]}')
    metric = 'regent_report_buckets_total{result="unauthorized"}'
    with Reporter(controller, "stranger") as stranger:
        stranger.key = key
        until(lambda: controller.metric(metric) > 0, 30,
              "a stranger's buckets are not counted")
    before = controller.metric(metric)
    with Reporter(controller, "r8", region="us") as other:
        other.key = key
        until(lambda: controller.metric(metric) > before, 30,
              "another region's are not either")


def test_a_gauge_by_name_comes_by_statsd(make_fleet, tmp_path):
    """Datagrams of applications at two agents, to the policy's input and the
    target's size."""
    fleet = make_fleet(0, "--scaling-interval", "1000")
    key = "eu/shop/deployment/mailer"
    write(str(tmp_path), "scaling.rego", "package scaling\n\n"
          "import rego.v1\n\ndefault desired_replicas := 1\n\n"
          "desired_replicas := ceil(input.metrics.depth / 10)\n")
    answer = fleet.regent("bundle", "push", str(tmp_path), "--region", "eu")
    assert answer.code == OK, answer
    fleet.ask_json("target", "put", key, "-", stdin=json.dumps({
        "min": 1, "max": 20, "replicas": 1, "gauges": {"depth": "sum"}}))
    sizes = {}
    for name, size in (("s1", 30), ("s2", 12)):
        place = str(tmp_path / (name + ".socket"))
        config = write(str(tmp_path), name + ".yaml", json.dumps({"sources": {
            "statsd": {"socket": place, "rules": [
                {"match": "mail.waiting", "target": "mailer",
                 "signal": "gauge", "name": "depth"}]}}}))
        fleet.agent(name, "eu", "--config", config)
        sizes[place] = size

    def says(line):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as app:
            for place, size in sizes.items():
                try:
                    app.sendto(line.format(size).encode(), place)
                except OSError:
                    pass  # the agent is about to begin

    def grown():
        says("mail.waiting:{}|g|#queue:out")
        return fleet.ask_json("target", "show", key)["desired"] == 5

    until(grown, 60, "42 wait, ten for each")
    decision = fleet.ask_json("explain", "target", key)["decision"]
    assert decision["input"]["metrics"]["depth"] == 42
    assert decision["proposed"] == 5
    for agent in fleet.agents.values():
        assert agent.metric('regent_agent_source_samples_total{'
                            'source="statsd",result="used"}') > 0
