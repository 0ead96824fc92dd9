"""What was decided is kept by each member for days, and can be made again."""
import csv
import hashlib
import io
import json
import os
import re
import shlex
import struct
import time
from xml.etree import ElementTree

import pytest
import wire
from conftest import running
from fleet import OK, SOURCE, few, http_get, make_bundle, until, write

WEB, PAY = "eu/shop/deployment/web", "eu/shop/circuit/pay"
# Another number every other second, whatever is measured.
RESTLESS = """package scaling
desired_replicas := 2 + (floor(time.now_ns() / 2000000000) % 5)
"""
SPEC = """min: 1
max: 9
settings: {scale_down_stabilization_s: 0, down_votes: 1, cooldown_s: 0, flap_period_s: 0,
  min_samples: 1}
"""


def count(controller):
    """How many decisions were made again, all of which came to the same."""
    result = controller.ask_json("replay", "--exact")
    assert result["differ"] == result["of_other_versions"] == 0, result
    assert result["not_known"] == 0, result["why_not"]
    return result["decisions"]


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running(3, "--scaling-interval", "1000") as started:
        bundle = make_bundle(str(tmp_path_factory.mktemp("bundle")),
                             {"scaling/scaling.rego": RESTLESS})
        os.remove(os.path.join(bundle, "scaling", "scaling_test.rego"))
        started.ask_json("bundle", "push", bundle, "--region", "eu")
        started.ask_json("target", "put", WEB, "-", stdin=SPEC)
        started.ask_json("circuit", "put", PAY, "-",
                         stdin="service: pay\nmin_volume: 5\n")
        started.calls = started.agent("node", "eu")
        until(lambda: call(started) and count(started.any()) >= few(6), 60,
              "much is decided")
        yield started


def call(fleet):
    """Some calls of both; those through the circuit fail."""
    return fleet.calls.outcomes({"target": "web", "ok": True, "count": 30},
                                {"circuit": "pay", "ok": False, "count": 30})


def test_decisions_are_made_again_though_leaders_were_killed(fleet):
    for _ in range(2):
        leader = fleet.leader()
        before = count(leader)
        leader.kill()
        until(lambda: fleet.find_leader() not in (None, leader), 30,
              "another one leads")
        leader.start()
        until(lambda: call(fleet) and count(fleet.leader()) >= before + 5, 60,
              "it goes on")
    fleet.wait_equal()
    counts = [count(c) for c in fleet.controllers.values()]
    assert min(counts) > before, counts


def test_so_they_are_though_each_member_was_away_for_long(make_fleet, tmp_path):
    """It gets a snapshot then, whose decisions have no tapes. A document changes all the
    time, and is gone before a decision that names it is kept."""
    fleet = make_fleet(3, "--scaling-interval", "1000", "--snapshot-entries", "128")
    write(str(tmp_path), "scaling.rego", RESTLESS)
    fleet.ask_json("bundle", "push", str(tmp_path), "--region", "eu")
    fleet.ask_json("target", "put", WEB, "-", stdin=SPEC)

    def decisions():
        fleet.ask_json("data", "put", "time", "-", stdin=str(time.time()))
        return fleet.leader().ask_json("replay", "--exact")["decisions"]
    until(decisions, 60, "something is decided")
    for member in fleet.controllers.values():
        member.kill()
        before = decisions()
        until(lambda before=before: decisions() > before, 60, "it goes on")
        with wire.Admin(fleet.leader().socket) as session:
            for i in range(200):
                session.write("target put", key=WEB.replace("eu", "us", 1),
                              spec={"min": 1, "max": 1 + i})
        member.start()
        until(lambda member=member: "installed snapshot" in member.text(), 30,
              "it is back")
    fleet.wait_equal()
    for member in fleet.controllers.values():
        assert member.ask_json("replay", "--exact", "--stale")["not_known"] > 0
        assert count(member) > before


def test_documents_outlive_the_leader_that_alone_saw_them(make_fleet, tmp_path):
    fleet = make_fleet(1, "--scaling-interval", "1000")
    member = fleet.any()
    write(str(tmp_path), "scaling.rego", RESTLESS)
    fleet.ask_json("bundle", "push", str(tmp_path), "--region", "eu")
    fleet.ask_json("target", "put", WEB, "-", stdin=SPEC)

    def newest():
        member.ask_json("data", "put", "time", "-", stdin=str(time.time()))
        return member.regent("decisions", "--limit", "1", "--json").out

    for _ in range(3):
        before = newest()
        until(lambda before=before: newest() != before, 60, "something is decided")
        newest()
        member.kill()
        member.start()
        fleet.leader()
    assert count(member) >= 3


def test_the_history_of_a_target(fleet):
    shown = fleet.any().regent("history", "target", WEB)
    assert "REASON" in shown.out.splitlines()[0], shown
    end = fleet.any().regent("history", "target", WEB.rpartition("/")[2])
    assert end.code == OK and "BEFORE" in end.out, end
    shown = fleet.any().regent("history", "target", WEB, "-o", "csv")
    rows = list(csv.DictReader(io.StringIO(shown.out)))
    assert len(rows) >= 2 and all(row["before"] != row["after"] for row in rows)
    assert [row["after"] for row in rows[:-1]] == [row["before"] for row in rows[1:]]
    shown = fleet.any().regent("history", "target", WEB, "-o", "json")
    assert json.loads(shown.out.splitlines()[0])["key"] == WEB
    shown = fleet.any().regent("history", "target", WEB, "-o", "svg")
    assert ElementTree.fromstring(shown.out).tag.endswith("svg"), shown
    shown = fleet.any().regent("history", "circuit", PAY + "s")
    assert shown.code == 66 and PAY in shown.err, shown


def test_the_page_goes_back_a_week(fleet):
    leader, now = fleet.leader(), int(time.time())
    status, text = http_get(leader.http, f"/v1/regent/history/{WEB}"
                            f"?from={now - 7 * 86400}&to={now}&points=9")
    past = json.loads(text)
    assert status == 200 and now - past["from"] >= 7 * 86400 - 9, past
    # Before this leader led, too.
    first = past["from"] + past["steps"][0][0]
    assert first < past["known"] or leader.text().count("role=leader") == 1


def test_versions_of_a_bundle_differ_by_lines(fleet, tmp_path):
    bundle = make_bundle(str(tmp_path),
                         {"scaling/scaling.rego": RESTLESS + "# more\n"})
    os.remove(os.path.join(bundle, "scaling", "scaling_test.rego"))
    pushed = fleet.ask_json("bundle", "push", bundle, "--region", "eu")
    shown = fleet.any().regent("bundle", "diff", "1", str(pushed["version"]),
                               "--region", "eu")
    diff = shown.out.split("\n\nBacktest of ")[0]
    assert diff.splitlines() == [
        "--- 1/scaling/scaling.rego",
        f"+++ {pushed['version']}/scaling/scaling.rego",
        "@@ -1,2 +1,3 @@", *(" " + line for line in RESTLESS.splitlines()),
        "+# more"], shown
    shown = fleet.any().regent("bundle", "diff", "1", "1", "--region", "eu")
    assert shown.out == "" and "are identical" in shown.err, shown


def test_another_policy_is_replayed(fleet, tmp_path):
    """With the lines of the reference, but for the folder."""
    bundle = make_bundle(str(tmp_path), {
        "scaling/scaling.rego": "package scaling\ndesired_replicas := 9\n"})
    os.remove(os.path.join(bundle, "scaling", "scaling_test.rego"))
    with open(os.path.join(SOURCE, "src/docs/guides/policies.md"),
              encoding="utf-8") as file:
        lines = re.findall(r"^regent (replay policies.*?)(?:  +#.*)?$",
                           file.read(), re.M)
    table, page, fails = [
        shlex.split(re.sub(r" >\S+$", "", line.replace("policies", bundle, 1)))
        for line in lines]

    def replayed():
        assert call(fleet)
        shown = fleet.any().regent(*table, "-o", "json")
        return json.loads(shown.out) if shown.code == 0 else None

    result = until(lambda: (r := replayed()) and r["targets"][0]["others"] and r,
                   60, "slots of signals are closed")
    assert result["would_be"]["replica_hours"] > result["was"]["replica_hours"]
    assert result["targets"][0]["first"]["would_be"] <= 9, result
    shown = fleet.any().regent(*table)
    assert WEB in shown.out and "1 of 1 targets" in shown.out, shown
    shown = fleet.any().regent(*page)
    assert shown.out.count("<svg") == 1 and shown.out.endswith("</html>\n")
    shown = fleet.any().regent(*fails)
    assert shown.code == 3 and "condition is true" in shown.err, shown
    shown = fleet.any().regent("replay", "1", "--region", "eu", "--fail-if",
                               "reversal > 5")
    assert shown.code == 64 and "unknown name reversal" in shown.err, shown
    assert fleet.any().regent("replay", "1", "--region", "eu").code == 0
    pushed = fleet.ask_json("bundle", "push", bundle, "--region", "eu",
                            "--no-activate")
    shown = fleet.any().regent("bundle", "diff", "1", str(pushed["version"]),
                               "--region", "eu")
    assert "+desired_replicas := 9" in shown.out, shown
    assert "1 of 1 targets would have had different" in shown.out, shown
    shown = fleet.any().regent("bundle", "diff", "1", str(pushed["version"]),
                               "--region", "eu", "--text")
    assert shown.out.endswith("+desired_replicas := 9\n"), shown
    # Of several targets each comes to what it comes to alone.
    fleet.ask_json("target", "put", "eu/shop/deployment/more", "-", stdin=SPEC)
    rows = {row["key"]: row for row in fleet.any().ask_json(*table)["targets"]}
    alone = fleet.any().ask_json(*table, "--target", WEB)["targets"]
    assert len(rows) == 2 and rows[WEB]["first"] == alone[0]["first"], rows


def with_usual(backup, usual):
    """The backup's bytes, where the one target had this by the hour."""
    head, = struct.unpack_from(">I", backup, 12)
    made, at = backup[:16 + head], 16 + head
    while at < len(backup) - 32:
        _, key_len, row_len = struct.unpack_from(">BHI", backup, at)
        key = backup[at + 7:at + 7 + key_len]
        row = backup[at + 7 + key_len:][:row_len]
        at += 7 + key_len + row_len
        if wire.pack("usual") in row:
            target = wire.Reader(row[1:]).value()
            hour = target["usual"].split()[0]
            row = row[:1] + wire.pack({**target, "usual": f"{hour} {usual}"})
        made += struct.pack(">BHI", backup[at - 7 - key_len - row_len],
                            key_len, len(row)) + key + row
    return made + hashlib.sha256(made).digest()


def test_a_target_that_is_far_from_its_last_days_is_marked(
        make_fleet, tmp_path):
    """The days are those of a backup, where each hour had 4 replicas."""
    fleet, file = make_fleet(0, "--scaling-interval", "1000"), tmp_path / "b"
    bundle = make_bundle(str(tmp_path / "bundle"), {
        "scaling/scaling.rego": "package scaling\ndesired_replicas := 20\n"})
    os.remove(os.path.join(bundle, "scaling", "scaling_test.rego"))
    fleet.ask_json("bundle", "push", bundle, "--region", "eu")
    fleet.ask_json("target", "put", WEB, "-",
                   stdin="min: 1\nmax: 50\nreplicas: 20\n")
    until(lambda: "usual" in fleet.ask_json("target", "show", WEB), 30,
          "it is known what it has in this hour")
    fleet.ask_json("backup", str(file))
    assert "unusual" not in fleet.regent("status").out
    file.write_bytes(with_usual(file.read_bytes(), "7%%" + "%%" * 169))
    # A target that is there would keep what it knows.
    assert fleet.regent("target", "delete", WEB).code == OK
    assert fleet.regent("restore", str(file)).code == OK
    until(lambda: "20 replicas, which is unusual" in
          fleet.regent("status").out, 30, "status says so")
    had = "about 4 at this hour of the last 7 days"
    told = [line for line in fleet.regent("decisions").out.splitlines()
            if had in line]
    assert len(told) == 1 and "; anomaly: " in told[0], told
    assert "anomaly: baseline is about 4" in fleet.regent("explain", "target", WEB).out
    assert fleet.ask_json("target", "show", WEB)["status"]["unusual"] in had
    assert f'regent_target_anomaly{{target="{WEB}"}} 1\n' in \
        http_get(fleet.any().http, "/metrics")[1]
    assert fleet.any().ask_json("replay", "--exact")["differ"] == 0
