"""Tests the decision history that each member keeps, and exact replay and backtests on it."""
import csv
import hashlib
import io
import json
import os
import pathlib
import re
import shlex
import struct
import time
from xml.etree import ElementTree

import pytest
from harness import wire
from harness.fixtures import running_fleet
from harness.fleet import OK, SOURCE, http_get, make_bundle, scaled_count, wait_until, write

WEB, PAY = "eu/shop/deployment/web", "eu/shop/circuit/pay"
# The result changes every two seconds, regardless of the metrics.
OSCILLATING_POLICY = """package scaling
desired_replicas := 2 + (floor(time.now_ns() / 2000000000) % 5)
"""
SPEC = """min: 1
max: 9
settings: {scale_down: {stabilization: 0}}
"""


def count_replayed(controller):
    """Replays all decisions, asserts that none differs, and returns their number."""
    result = controller.regent_json("policy", "replay", "--exact")
    assert result["differing"] == result["other_versions"] == 0, result
    assert result["unknown"] == 0, result["error"]
    return result["decisions"]


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running_fleet(3, "--scaling-interval", "1s") as started:
        bundle = make_bundle(
            str(tmp_path_factory.mktemp("bundle")), {"scaling/scaling.rego": OSCILLATING_POLICY}
        )
        started.regent_json("bundle", "push", bundle, "--region", "eu")
        started.regent_json("target", "put", WEB, "-", stdin=SPEC)
        started.regent_json(
            "circuit", "put", PAY, "-", stdin="service: pay\nsettings: {min_volume: 5}\n"
        )
        started.reporter = started.agent("node", "eu")
        wait_until(
            lambda: report_calls(started) and count_replayed(started.any()) >= scaled_count(6),
            60,
            "several decisions are recorded",
        )
        yield started


def report_calls(fleet):
    """Reports successful calls for the target and failed calls for the circuit."""
    return fleet.reporter.outcomes(
        {"target": "web", "ok": True, "count": 30}, {"circuit": "pay", "ok": False, "count": 30}
    )


def test_exact_replay_matches_after_leader_kills(fleet):
    for _ in range(2):
        leader = fleet.leader()
        before = count_replayed(leader)
        leader.kill()
        wait_until(
            lambda: fleet.find_leader() not in (None, leader), 30, "another member becomes leader"
        )
        leader.start()
        wait_until(
            lambda: report_calls(fleet) and count_replayed(fleet.leader()) >= before + 5,
            60,
            "five more decisions are recorded",
        )
    fleet.wait_converged()
    counts = [count_replayed(c) for c in fleet.controllers.values()]
    assert min(counts) > before, counts


def test_exact_replay_matches_after_snapshots(make_fleet, tmp_path):
    """A returning member gets a snapshot, whose decisions have no input recordings. A document
    changes constantly and is replaced before the decision that used it is stored.
    """
    fleet = make_fleet(3, "--scaling-interval", "1s", "--snapshot-entries", "128")
    write(str(tmp_path), "scaling.rego", OSCILLATING_POLICY)
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu")
    fleet.regent_json("target", "put", WEB, "-", stdin=SPEC)

    def decisions():
        fleet.regent_json("data", "put", "time", "-", stdin=str(time.time()))
        return fleet.leader().regent_json("policy", "replay", "--exact")["decisions"]

    wait_until(decisions, 60, "a decision is recorded")
    for member in fleet.controllers.values():
        member.kill()
        before = decisions()
        wait_until(lambda before=before: decisions() > before, 60, "another decision is recorded")
        with wire.Admin(fleet.leader().socket) as session:
            for i in range(200):
                session.write(
                    "target put", key=WEB.replace("eu", "us", 1), spec={"min": 1, "max": 1 + i}
                )
        member.start()
        wait_until(
            lambda member=member: "installed snapshot" in member.log_text(),
            30,
            "the member installs a snapshot",
        )
    fleet.wait_converged()
    for member in fleet.controllers.values():
        assert member.regent_json("policy", "replay", "--exact", "--stale")["unknown"] > 0
        assert count_replayed(member) > before


def test_exact_replay_combines_the_histories_of_several_members(make_fleet, tmp_path):
    """The first member lacks two successive documents, and each other member has one of them."""
    fleet = make_fleet(3, "--scaling-interval", "1s")
    members = first, second, third = list(fleet.controllers.values())
    write(str(tmp_path), "scaling.rego", OSCILLATING_POLICY)
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu")

    def blobs(member):
        return {path.name for path in pathlib.Path(member.folder, "history/named").glob("?" * 64)}

    def decide_with(color):
        """Returns the new blobs: the document, and the list by which a decision names it."""
        before = blobs(first)
        fleet.regent_json("data", "put", "color", "-", stdin=f'"{color}"')
        fleet.regent_json("target", "put", WEB, "-", stdin=SPEC)
        wait_until(
            lambda: all(len(blobs(member) - before) == 2 for member in members),
            60,
            f"all members store a decision with {color}",
        )
        return blobs(first) - before

    wait_until(lambda: blobs(first), 60, "the bundle is stored")
    red, blue = decide_with("red"), decide_with("blue")
    decide_with("green")  # A member could rebuild the current list.
    for member, lost in ((first, red | blue), (second, red), (third, blue)):
        member.stop()
        for name in lost:
            pathlib.Path(member.folder, "history/named", name).unlink()
    for member in members:
        member.start()
    fleet.wait_converged()
    assert first.regent_json("policy", "replay", "--exact", "--stale")["unknown"] >= 2
    assert count_replayed(first) >= 3


def test_exact_replay_finds_documents_after_kill(make_fleet, tmp_path):
    fleet = make_fleet(1, "--scaling-interval", "1s")
    member = fleet.any()
    write(str(tmp_path), "scaling.rego", OSCILLATING_POLICY)
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu")
    fleet.regent_json("target", "put", WEB, "-", stdin=SPEC)

    def newest():
        member.regent_json("data", "put", "time", "-", stdin=str(time.time()))
        return member.regent("decisions", "--limit", "1", "--json").out

    for _ in range(3):
        before = newest()
        wait_until(lambda before=before: newest() != before, 60, "a decision is recorded")
        newest()
        member.kill()
        member.start()
        fleet.leader()
    assert count_replayed(member) >= 3


def test_member_stores_the_documents_that_its_shutdown_left(make_fleet, tmp_path):
    """The documents are replaced while the member is down, so only its own state has them."""
    fleet = make_fleet(3, "--scaling-interval", "1s")
    write(str(tmp_path), "scaling.rego", OSCILLATING_POLICY)
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu")
    fleet.regent_json("data", "put", "color", "-", stdin='"red"')
    fleet.regent_json("target", "put", WEB, "-", stdin=SPEC)
    member = fleet.followers()[0]
    folder = pathlib.Path(member.folder, "history/named")
    wait_until(lambda: len(list(folder.glob("?" * 64))) == 3, 60, "all blobs are stored")
    member.stop()
    blobs = {path: path.read_bytes() for path in folder.glob("?" * 64)}
    for path in blobs:
        path.unlink()
    fleet.leader().regent_json("data", "put", "color", "-", stdin='"blue"')
    member.start()
    assert {path: path.read_bytes() for path in blobs} == blobs
    fleet.wait_converged()
    assert member.regent_json("policy", "replay", "--exact", "--stale")["unknown"] == 0


def test_history_command_supports_all_formats(fleet):
    # If the first decision was the peak, the next change is a scale-in, which needs metrics.
    wait_until(
        lambda: report_calls(fleet)
        and len(fleet.any().regent("target", "history", WEB, "-o", "csv").out.splitlines()) > 2,
        120,
        "a second change",
    )
    result = fleet.any().regent("target", "history", WEB)
    assert "REASON" in result.out.splitlines()[0], result
    end = fleet.any().regent("target", "history", WEB.rpartition("/")[2])
    assert end.code == OK and "BEFORE" in end.out, end
    result = fleet.any().regent("target", "history", WEB, "-o", "csv")
    rows = list(csv.DictReader(io.StringIO(result.out)))
    assert len(rows) >= 2 and all(row["before"] != row["after"] for row in rows)
    assert [row["after"] for row in rows[:-1]] == [row["before"] for row in rows[1:]]
    result = fleet.any().regent("target", "history", WEB, "--json")
    assert json.loads(result.out.splitlines()[0])["key"] == WEB
    result = fleet.any().regent("target", "history", WEB, "-o", "svg")
    assert ElementTree.fromstring(result.out).tag.endswith("svg"), result
    result = fleet.any().regent("circuit", "history", PAY + "s")
    assert result.code == 66 and PAY in result.err, result


def test_dashboard_history_covers_a_week(fleet):
    leader, now = fleet.leader(), int(time.time())
    status, text = http_get(
        leader.http, f"/v1/regent/history/{WEB}" f"?from={now - 7 * 86400}&to={now}&points=9"
    )
    history = json.loads(text)
    assert status == 200 and now - history["from"] >= 7 * 86400 - 9, history
    # The history also covers the time before this member became leader.
    first = history["from"] + history["steps"][0][0]
    decisions = leader.regent("target", "history", WEB, "--json").lines()
    assert first <= min(row["time"] for row in decisions) // 10**9


def test_bundle_diff_prints_unified_diff(fleet, tmp_path):
    bundle = make_bundle(str(tmp_path), {"scaling/scaling.rego": OSCILLATING_POLICY + "# more\n"})
    pushed = fleet.regent_json("bundle", "push", bundle, "--region", "eu")
    result = fleet.any().regent("bundle", "diff", "1", str(pushed["version"]), "--region", "eu")
    diff = result.out.split("\n\nBacktest of ")[0]
    assert diff.splitlines() == [
        "--- 1/scaling/scaling.rego",
        f"+++ {pushed['version']}/scaling/scaling.rego",
        "@@ -1,2 +1,3 @@",
        *(" " + line for line in OSCILLATING_POLICY.splitlines()),
        "+# more",
    ], result
    result = fleet.any().regent("bundle", "diff", "1", "1", "--region", "eu")
    assert result.out == "" and "are identical" in result.err, result


def test_backtest_reports_candidate_results(fleet, tmp_path):
    """Runs the commands of the policy guide, with only the directory replaced."""
    bundle = make_bundle(
        str(tmp_path), {"scaling/scaling.rego": "package scaling\ndesired_replicas := 9\n"}
    )
    with open(os.path.join(SOURCE, "src/docs/guides/policies.md"), encoding="utf-8") as file:
        lines = re.findall(r"^regent (policy replay policy .*?)(?:  +#.*)?$", file.read(), re.M)
    table, page, fail_if = [
        shlex.split(re.sub(r" >\S+$", "", line.replace("replay policy", f"replay {bundle}")))
        for line in lines
    ]

    def replayed():
        assert report_calls(fleet)
        output = fleet.any().regent(*table, "--json")
        return json.loads(output.out) if output.code == 0 else None

    result = wait_until(
        lambda: (r := replayed()) and r["targets"][0]["differences"] and r,
        60,
        "closed metric blocks are available",
    )
    assert result["candidate"]["replica_hours"] > result["baseline"]["replica_hours"]
    assert result["targets"][0]["first"]["candidate"] <= 9, result
    output = fleet.any().regent(*table)
    assert WEB in output.out and "1 of 1 targets" in output.out, output
    output = fleet.any().regent(*page)
    assert output.out.count("<svg") == 1 and output.out.startswith("<!DOCTYPE html>")
    output = fleet.any().regent(*fail_if)
    assert output.code == 3 and "condition is true" in output.err, output
    output = fleet.any().regent(
        "policy", "replay", "1", "--region", "eu", "--fail-if", "reversal > 5"
    )
    assert output.code == 64 and "unknown name reversal" in output.err, output
    unchanged = fleet.any().regent_json("policy", "replay", "1", "--region", "eu")
    assert unchanged["baseline"] == unchanged["candidate"], unchanged
    pushed = fleet.regent_json("bundle", "push", bundle, "--region", "eu", "--no-activate")
    output = fleet.any().regent("bundle", "diff", "1", str(pushed["version"]), "--region", "eu")
    assert "+desired_replicas := 9" in output.out, output
    assert "1 of 1 targets would have had different" in output.out, output
    # A target has the same result alone as together with others.
    fleet.regent_json("target", "put", "eu/shop/deployment/more", "-", stdin=SPEC)
    rows = {row["key"]: row for row in fleet.any().regent_json(*table)["targets"]}
    alone = fleet.any().regent_json(*table, "--target", WEB)["targets"]
    assert len(rows) == 2 and rows[WEB]["first"] == alone[0]["first"], rows


def with_baseline(backup, baseline):
    """Returns the backup with the hourly baseline of its only target replaced."""
    (head,) = struct.unpack_from(">I", backup, 12)
    patched, offset = backup[: 16 + head], 16 + head
    while offset < len(backup) - 32:
        _, key_len, row_len = struct.unpack_from(">BHI", backup, offset)
        key = backup[offset + 7 : offset + 7 + key_len]
        row = backup[offset + 7 + key_len :][:row_len]
        offset += 7 + key_len + row_len
        if wire.pack("baseline") in row:
            target = wire.Reader(row[1:]).value()
            hour = target["baseline"].split()[0]
            row = row[:1] + wire.pack({**target, "baseline": f"{hour} {baseline}"})
        patched += (
            struct.pack(">BHI", backup[offset - 7 - key_len - row_len], key_len, len(row))
            + key
            + row
        )
    return patched + hashlib.sha256(patched).digest()


def test_target_far_from_baseline_is_flagged_as_anomaly(make_fleet, tmp_path):
    """A patched backup supplies a baseline of 4 replicas for every hour."""
    fleet, file = make_fleet(0, "--scaling-interval", "1s"), tmp_path / "b"
    bundle = make_bundle(
        str(tmp_path / "bundle"),
        {"scaling/scaling.rego": "package scaling\ndesired_replicas := 20\n"},
    )
    fleet.regent_json("bundle", "push", bundle, "--region", "eu")
    fleet.regent_json("target", "put", WEB, "-", stdin="min: 1\nmax: 50\nreplicas: 20\n")
    wait_until(
        lambda: "baseline" in fleet.regent_json("target", "show", WEB),
        30,
        "the target has a baseline",
    )
    fleet.regent_json("cluster", "backup", str(file))
    assert "unusual" not in fleet.regent("status").out
    file.write_bytes(with_baseline(file.read_bytes(), "7%%" + "%%" * 169))
    # An existing target would keep its own baseline.
    assert fleet.regent("target", "delete", WEB).code == OK
    assert fleet.regent("cluster", "restore", str(file)).code == OK
    wait_until(
        lambda: "unusual desired count of 20 replicas" in fleet.regent("status").out,
        30,
        "status shows the anomaly",
    )
    baseline_text = "about 4 at this hour of the last 7 days"
    lines = [
        line
        for line in fleet.regent("decisions", "--all").out.splitlines()
        if baseline_text in line
    ]
    assert len(lines) == 1 and "(an anomaly: " in lines[0], lines
    shown = fleet.regent("target", "show", WEB).out
    assert "desired" in shown and not re.search(r"^(baseline|memory)\b", shown, re.M), shown
    assert "anomaly: baseline is about 4" in fleet.regent("explain", "target", WEB).out
    assert fleet.regent_json("target", "show", WEB)["status"]["anomaly"] in baseline_text
    assert (
        f'regent_target_anomaly{{target="{WEB}"}} 1\n' in http_get(fleet.any().http, "/metrics")[1]
    )
    assert fleet.any().regent_json("policy", "replay", "--exact")["differing"] == 0
