"""Tests the limits, the watch and the backup of the namespaces' bundles and documents."""
import json

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, run_regent, write

SHOP = ("--region", "eu", "--namespace", "shop")
BLOG = ("--region", "eu", "--namespace", "blog")
REGION = ("--region", "eu")
DOCUMENTS_MAX = 16


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(1, *FAST_ELECTION, validity="1d") as fleet:
        fleet.regent_json("auth", "role", "grant", "ann", "admin", *SHOP, "--create-region")
        yield fleet


def put(fleet, path, document, scope):
    file = write(fleet.home, "document.json", json.dumps(document))
    return fleet.regent("data", "put", path, file, *scope, "--create-region")


def push(fleet, folder, replicas, scope):
    write(folder, "plan.rego", f'package rules.plan\n\nat_least["the plan"] := {replicas}\n')
    return fleet.regent_json("bundle", "push", str(folder), *scope, "--yes", "--create-region")


def test_a_team_reaches_only_its_own_limits(fleet):
    full = ("--region", "eu", "--namespace", "full")
    large = "x" * (64 << 10)
    assert "65536 bytes" in put(fleet, "large", large, full).err
    for number in range(DOCUMENTS_MAX):
        assert put(fleet, f"d{number}", number, full).code == OK
    refused = put(fleet, "more", "more", full)
    assert "namespace eu/full has reached its limit of 16 documents" in refused.err
    assert put(fleet, "more", "more", BLOG).code == OK
    assert put(fleet, "large", large, REGION).code == OK


def test_a_team_watches_only_its_own_scope(fleet, tmp_path):
    for scope in REGION, BLOG, SHOP:
        push(fleet, tmp_path, 2, scope)
        assert put(fleet, "sale", True, scope).code == OK
    watch = run_regent(
        *("cluster", "watch", "--after", "0", "--once", "--json"),
        *("--server", f"127.0.0.1:{fleet.any().admin_port}"),
        *("--pki-dir", fleet.issue("operator/ann")),
    )
    assert [change["key"] for change in watch.lines()] == ["eu/shop", "eu/shop:sale"]


def test_a_restore_returns_a_team_to_its_bundle_and_reuses_no_number(fleet, tmp_path):
    scope = ("--region", "eu", "--namespace", "restored")
    backup = f"{fleet.home}/backup"
    push(fleet, tmp_path, 2, scope)
    assert put(fleet, "sale", "before", scope).code == OK
    fleet.regent_json("cluster", "backup", backup)
    push(fleet, tmp_path, 3, scope)
    assert put(fleet, "sale", "after", scope).code == OK
    fleet.regent_json("cluster", "restore", backup)
    assert fleet.regent_json("bundle", "show", *scope)["version"] == 1
    assert fleet.regent_json("data", "show", "sale", *scope)["document"] == "before"
    assert push(fleet, tmp_path, 4, scope)["version"] == 3
