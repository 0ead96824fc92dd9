"""Tests the decision feed as the manual describes it, with a WebSocket client and with
contrib/examples/feed_subscriber, which uses stock nng and its own TLS library.
"""
import os
import re
import subprocess

import pytest
from harness.agent_client import Client
from harness.fleet import SLOW, program, run_regent, wait_until, write


def put(fleet, key, replicas=2):
    return fleet.regent_json(
        "target", "put", key, "-", stdin=f"min: 1\nmax: 9\nreplicas: {replicas}\n"
    )["revision"]


def next_change(feed, kind):
    """Returns the next message with a change of this kind, and that change."""
    while True:
        message = feed.publication("publish")
        for change in message["changes"]:
            if change["kind"] == kind:
                return message, change


def test_feed_of_a_new_region_chains_its_revisions(dev):
    with Client(dev.any().agent_port, "/feed/new") as feed:
        tick = feed.publication("tick")
        assert tick["region"] == "*"
        put(dev, "other/shop/deployment/web")
        revision = put(dev, "new/shop/deployment/web", 3)
        first, change = next_change(feed, "target")
        assert (first["region"], first["revision"]) == ("new", revision)
        assert first["previous"] <= tick["revision"]
        assert (change["key"], change["value"]["desired"]) == ("new/shop/deployment/web", 3)
        dev.regent_json("target", "delete", change["key"])
        while change.get("value") is not None:  # A decision can precede the deletion.
            last, change = next_change(feed, "target")
            assert last["previous"] == revision
            revision = last["revision"]
        tick = feed.publication("tick")
        assert (tick["region"], tick["revision"]) == ("new", revision)
    manual = run_regent("help", "feed").out
    assert [key for key in {*first, *tick} - {"t"} if f"- {key} (" not in manual] == []


def test_shared_change_reaches_every_region(dev):
    put(dev, "old/shop/deployment/web")
    with Client(dev.any().agent_port, "/feed/old") as old, Client(
        dev.any().agent_port, "/feed/empty"
    ) as empty:
        for feed in (old, empty):
            feed.publication("tick")
        dev.regent_json("data", "put", "shared", "-", stdin="{}")
        for feed in (old, empty):
            assert "shared" in next_change(feed, "data")[1]["key"]


def test_summary_feed_has_no_replica_counts(dev):
    with Client(dev.any().agent_port, "/feed/brief/summary") as feed:
        assert feed.publication("tick")["summary"]
        revision = put(dev, "brief/shop/deployment/web", 3)
        message, change = next_change(feed, "target")
        assert message["region"] == "brief"
        assert message["previous"] < revision <= message["revision"]
        assert change["value"].pop("spec")["max"] == 9
        assert change["value"] == {"summary": True, "desired": 1}


def subscriber_args(fleet, region, trusted, folder):
    """Returns the command line of the example for /feed/eu, as an agent of `region`."""
    pki, pem = fleet.issue(f"agent/{region}/reader"), ""
    for name in ("cert.pem", "key.pem"):
        with open(os.path.join(pki, name), encoding="ascii") as file:
            pem += file.read()
    return [
        program("contrib/examples/feed_subscriber"),
        f"wss://localhost:{fleet.any().agent_port}/feed/eu",
        os.path.join(fleet.issue("operator/ann", authority=trusted), "ca.pem"),
        write(folder, "agent.pem", pem),
    ]


def test_stock_subscriber_reads_its_region(secure, tmp_path):
    output = tmp_path / "output"
    with output.open("w") as file:
        process = subprocess.Popen(
            subscriber_args(secure, "eu", "authority", tmp_path), stdout=file, stderr=file
        )
    try:
        wait_until(lambda: '"tick"' in output.read_text(), 30, output.read_text)
        put(secure, "us/shop/deployment/secret")
        put(secure, "eu/shop/deployment/web")
        wait_until(lambda: '"eu/shop/deployment/web"' in output.read_text(), 30, output.read_text)
        assert "secret" not in output.read_text()
    finally:
        process.kill()
        process.wait()


@pytest.mark.parametrize(
    "region, trusted, error",
    [("us", "authority", "Permission denied"), ("eu", "theirs", "Cryptographic|authenticated")],
)
def test_stock_subscriber_needs_its_region_and_the_right_ca(
    secure, tmp_path, region, trusted, error
):
    result = subprocess.run(
        subscriber_args(secure, region, trusted, tmp_path),
        capture_output=True,
        text=True,
        timeout=60 * SLOW,
    )
    assert result.stdout == "" and re.search(error, result.stderr), result
