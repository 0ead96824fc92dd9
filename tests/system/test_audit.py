"""Tests the audit log's export, verification and retention, and the write rate limit."""
import gzip
import json
import re
import socket
import ssl

import pytest
from harness import wire
from harness.fixtures import running_fleet
from harness.fleet import (
    FAILED,
    OK,
    SLOW,
    STABLE_ELECTION,
    HttpServer,
    run_regent,
    wait_until,
    write,
)

KEY = "eu/shop/deployment/web"


@pytest.fixture(scope="module")
def fleet():
    collector = HttpServer()
    url = f"http://127.0.0.1:{collector.server.server_port}"
    try:
        with running_fleet(
            3, *STABLE_ELECTION, "--audit-log", url, "--write-rate-limit", "2", validity="1d"
        ) as fleet:
            fleet.collector = collector
            fleet.regent_json(
                "target", "put", KEY, "-", "--note", 'é\n<"', stdin="min: 1\nmax: 9\n"
            )
            for user in ("ann", "ci", "oli"):
                fleet.regent_json("auth", "role", "grant", user, "admin")
            yield fleet
    finally:
        collector.close()


def remote(fleet, user, *args):
    return run_regent(
        *args,
        "--server",
        f"127.0.0.1:{fleet.followers()[0].admin_port}",
        "--pki-dir",
        fleet.issue(f"operator/{user}"),
        "--timeout",
        f"{20 * SLOW:.0f}s",
    )


def test_backup_on_follower_is_audited_and_restore_keeps_the_log(fleet, tmp_path):
    backup = str(tmp_path / "backup")
    result = remote(fleet, "ann", "cluster", "backup", backup)
    assert result.code == OK, result
    assert "ann" in [
        row["user"]
        for row in fleet.regent_json("cluster", "audit", "list")
        if row.get("event") == "backup"
    ]
    fleet.regent_json("target", "override", KEY, "--replicas", "3")
    before = fleet.regent_json("cluster", "audit", "verify")
    fleet.regent_json("cluster", "restore", backup, "--yes")
    for c in fleet.controllers.values():
        assert (
            c.regent_json("cluster", "audit", "verify", "--anchor", before["hash"])["first_number"]
            == 0
        )
    assert fleet.regent("cluster", "audit", "verify", "--anchor", "0" * 64).code == FAILED


def test_parallel_writes_are_limited_per_user(fleet):
    folder = fleet.issue("operator/oli")
    context = ssl.create_default_context(cafile=f"{folder}/ca.pem")
    context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
    context.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    c = fleet.followers()[0]
    with wire.Admin(c.socket, hello=False) as session:
        session.socket.close()
        session.socket = context.wrap_socket(
            socket.create_connection(("127.0.0.1", c.admin_port), 30 * SLOW)
        )
        session.send("hello", protocol=wire.PROTOCOL, program="test")
        session.receive()
        for i in range(60):
            session.send_write("target override", key=KEY, replicas=2 + i % 2)
        responses = [session.receive() for _ in range(60)]
    assert any(r["code"] == "OK" for r in responses)
    assert any(r["code"] == "BUSY" and "write-rate-limit" in r["text"] for r in responses)
    assert remote(fleet, "ann", "target", "override", KEY, "--replicas", "4").code == OK


def test_apply_larger_than_the_burst_succeeds(fleet, tmp_path):
    write(
        str(tmp_path),
        "all.yaml",
        json.dumps({"targets": {f"{KEY}{i}": {"min": 1, "max": 2} for i in range(27)}}),
    )
    result = remote(fleet, "ci", "apply", "-f", str(tmp_path / "all.yaml"))
    assert result.code == OK, result
    assert len(fleet.regent_json("target", "list")) == 28


def test_export_is_verified_and_tampering_is_detected(fleet):
    def batches():
        return [gzip.decompress(body).decode() for _, body in list(fleet.collector.posted)]

    def verify(lines, *args):
        return fleet.regent("cluster", "audit", "verify", "-", *args, stdin="\n".join(lines))

    wait_until(lambda: verify(batches()).code == OK, 30, "the collector has all records")
    rows = {row["number"]: row for batch in batches() for row in json.loads(batch)}
    lines = [json.dumps(rows[number]) for number in sorted(rows)]
    anchor = ("--anchor", rows[max(rows)]["hash"])
    assert verify(lines, *anchor).code == OK
    for tampered, args, word in (
        ([line.replace('"oli"', '"bob"') for line in lines], (), "altered"),
        (lines[1:], (), "record 0 is missing"),
        (lines[:2] + lines[3:], anchor, "record 2 is missing"),
        (lines[:-1], (), "truncated"),
        (lines[:-1], anchor, "truncated"),
        ([], (), "truncated"),
        (["7"], (), "line 1"),
    ):
        result = verify(tampered, *args)
        assert result.code == FAILED and word in result.err, result


def test_every_record_is_logged_and_exported_before_it_expires(make_fleet, tmp_path):
    """The burst exceeds the rate limit of other log lines, and a crash follows it."""
    export = str(tmp_path / "audit.jsonl")
    fleet = make_fleet(1, "--audit-log", export)
    c = fleet.any()
    with wire.Admin(c.socket, seconds=30 * SLOW) as session:
        for batch in range(9):
            for i in range(50):
                session.send_write("target put", key=f"{KEY}{i}", spec={"min": 1, "max": 2 + batch})
            assert all(session.receive()["code"] == "OK" for _ in range(50))
    c.kill()
    fleet.start()
    wait_until(
        lambda: fleet.regent("cluster", "audit", "verify", export).code == OK,
        30,
        "the file has all records",
    )
    assert len(set(re.findall(r"audit number=(\d+)", c.log_text()))) >= 450
    c.stop()
    c.argv += ["--audit-retention", "1s"]
    fleet.start()

    def expired():
        fleet.regent_json("target", "override", f"{KEY}0", "--replicas", "2")
        return fleet.regent_json("cluster", "audit", "verify")["first_number"] > 0

    wait_until(expired, 30, "records expire")
