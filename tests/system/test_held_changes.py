"""Tests document versions, the dry run, and the hold of harmful documents and polled bundles."""
import json
import shlex

import pytest
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    NOTFOUND,
    OK,
    REFUSED,
    HttpServer,
    run_regent,
    wait_until,
    write,
)

SIZE = "desired_replicas := data.external.sizes.web"
BY_CPU = (
    "desired_replicas := ceil(input.current_replicas * input.metrics.cpu_avg * 24 / "
    "data.external.sizes.web)"
)
SPEC = {
    "min": 1,
    "max": 60,
    "replicas": 12,
    "settings": {"scale_down": {"stabilization": 0}, "window": "10s", "traffic_drop_cooldown": 0},
}


@pytest.fixture(scope="module")
def fleet():
    with running_fleet(0, *FAST_ELECTION, "--scaling-interval", "1s") as fleet:
        yield fleet


@pytest.fixture
def source():
    source = HttpServer()
    yield source
    source.close()


class Region:
    """A region whose target gets 12 replicas from the document sizes/web."""

    def __init__(self, fleet, folder, name, rules=SIZE, owner=None):
        self.fleet, self.folder, self.name = fleet, str(folder / name), name
        self.owner, self.key = owner or name, f"{name}/shop/deployment/web"
        assert self.put(12).code == OK
        assert self.push(rules).code == OK
        fleet.regent_json("target", "put", self.key, "-", stdin=json.dumps(SPEC))

    def push(self, rules, *args):
        write(self.folder, "scaling.rego", f"package scaling\n\n{rules}\n")
        return self.fleet.regent(
            "bundle", "push", self.folder, "--region", self.name, "--timeout", "50s", *args
        )

    def data(self, command, *args, stdin=None):
        return self.fleet.regent(
            "data",
            *command.split(),
            "sizes/web",
            *args,
            "--region",
            self.owner,
            "--timeout",
            "50s",
            "--json",
            stdin=stdin,
        )

    def put(self, value, *args):
        return self.data("put", "-", *args, stdin=json.dumps(value))

    def show(self, *args):
        return self.data("show", *args).json()

    def history(self):
        return [row["status"] for row in self.data("history").json()]

    def wait_desired(self, agent, n):
        """Reports traffic meanwhile, because scale-in needs metrics."""
        wait_until(
            lambda: agent.outcomes({"target": "web", "ok": True, "count": 20})
            and self.fleet.regent_json("target", "show", self.key)["desired"] == n,
            90,
            f"the target has {n} replicas",
        )

    def wait_held(self, n):
        self.fleet.any().wait_metric(
            f'regent_changes_held{{scope="{self.owner}"}}', lambda value: value == n
        )


def assert_held(result, finding):
    assert result.code == REFUSED and "regent data approve" in result.err, result
    assert finding in result.err, result


def test_collapse_is_held_then_approved_and_rolled_back(fleet, tmp_path):
    region = Region(fleet, tmp_path, "put")
    agent = fleet.agent("put-1", "put")
    fleet.regent_json(
        "target",
        "put",
        region.key,
        "-",
        stdin=json.dumps(
            {**SPEC, "settings": {**SPEC["settings"], "scale_up": {"stabilization": "10m"}}}
        ),
    )
    trial = region.put(2, "--dry-run").json()["dry_run"]
    assert trial["verdict"] == "failed" and trial["differences"][0]["candidate"] == "2"
    assert region.put(2, "--strict").code == REFUSED
    assert region.history() == ["active"]
    assert_held(region.put(2), "12 -> 2")
    assert (region.show()["document"], region.show("--version", "2")["document"]) == (12, 2)
    assert fleet.regent_json("data", "list", "--region", "put")[0]["held"]["version"] == 2
    region.wait_held(1)
    wait_until(
        lambda: "sizes/web in region put is held" in fleet.regent("status").out,
        30,
        "the status shows the hold",
    )
    assert region.data("approve", "--note", "the sale is over").code == OK
    region.wait_held(0)
    region.wait_desired(agent, 2)
    assert region.data("rollback").code == OK
    region.wait_desired(agent, 12)
    assert (
        "a document was rolled back" in fleet.regent("decisions", "--region", "put", "--json").out
    )


def test_safe_change_supersedes_held_one(fleet, tmp_path):
    region = Region(fleet, tmp_path, "safe")
    assert_held(region.put("many"), "expected a number")
    assert region.put(50).code == OK
    assert region.history() == ["active", "superseded", "applied"]
    assert region.data("approve", "--note", "late").code == NOTFOUND


def test_collapse_in_steps_is_held(fleet, tmp_path):
    region = Region(fleet, tmp_path, "steps")
    assert region.put(8).code == OK
    assert_held(region.put(5), "12 -> 5")
    assert region.put(5, "--approve", "intended").code == OK
    assert region.put(4).code == OK


def test_deletion_is_held_and_can_be_undone(fleet, tmp_path):
    region = Region(fleet, tmp_path, "delete")
    assert_held(region.data("delete"), "no result")
    assert region.data("approve", "--note", "obsolete").code == OK
    assert region.data("show").code == NOTFOUND
    assert region.data("rollback").code == OK
    assert region.show()["document"] == 12


def test_opening_a_circuit_is_held(fleet, tmp_path):
    region = Region(fleet, tmp_path, "circuit")
    write(
        region.folder,
        "breaker.rego",
        "package circuit_breaker\n\nopen if data.external.sizes.web > 20\n",
    )
    assert region.push(SIZE).code == OK
    fleet.regent_json("circuit", "put", "circuit/shop/circuit/pay", "-", stdin="service: pay")
    assert_held(region.put(21), "circuit/pay")


def test_tiny_timeout_is_held(fleet, tmp_path):
    region = Region(fleet, tmp_path, "timeout", "desired_replicas := 12")
    assert region.put(2000).code == OK
    write(
        region.folder,
        "breaker.rego",
        "package circuit_breaker\n\nopen := false\n\n"
        'settings := {"timeout": sprintf("%dms", [data.external.sizes.web])}\n',
    )
    assert region.push("desired_replicas := 12").code == OK
    fleet.regent_json("circuit", "put", "timeout/shop/circuit/pay", "-", stdin="service: pay")
    assert_held(region.put(2), "timeout 2s -> 2ms")
    assert region.put(1500).code == OK


def test_harm_that_only_load_would_show_is_held(fleet, tmp_path):
    region = Region(fleet, tmp_path, "idle", BY_CPU)
    assert_held(region.put(120), "times the load")


def test_scale_in_is_held_while_the_leader_has_no_metrics(fleet, tmp_path):
    region = Region(fleet, tmp_path, "cold", BY_CPU)
    fleet.regent_json(
        "target", "put", region.key, "-", stdin=json.dumps({**SPEC, "settings": {"window": "1h"}})
    )
    assert_held(region.put(14), "no metrics yet")


def test_document_is_checked_against_rollout_candidate(fleet, tmp_path):
    region = Region(fleet, tmp_path, "staged", "desired_replicas := 12")
    assert region.push(SIZE, "--no-activate").code == OK
    fleet.regent_json("rollout", "start", "2", "--region", "staged")
    assert_held(region.put(2), "12 -> 2")


def test_document_is_checked_against_baseline_of_watch(fleet, tmp_path):
    region = Region(fleet, tmp_path, "watched")
    assert region.push("desired_replicas := 12", "--shadow", "1h").code == OK
    fleet.regent_json("rollout", "promote", "--region", "watched", "--note", "the same size")
    assert_held(region.put(2), "12 -> 2")


def test_global_document_is_checked_where_it_is_visible(fleet, tmp_path):
    own = Region(fleet, tmp_path, "own")
    shared = Region(fleet, tmp_path, "shared", owner="*")
    result = shared.put(2)
    assert_held(result, shared.key)
    assert own.key not in result.err
    assert shared.data("approve", "--note", "intended").code == OK
    assert_held(own.data("delete"), "12 -> 2")
    assert shared.data("delete", "--purge", "--approve", "cleanup").code == OK


def test_polled_collapse_is_held_and_rollback_lasts(fleet, source, tmp_path):
    region = Region(fleet, tmp_path, "poll")
    source.body = b"3"
    assert region.data("source set", source.url, "--interval", "5s").code == OK
    region.wait_held(1)
    source.body = b"2"
    wait_until(lambda: "12 -> 2" in region.show()["held"]["reason"], 60, "the next poll is held")
    for seen in ((), ("--version", "2")):
        assert "--version 3" in region.data("approve", "--note", "r", *seen).err
    assert region.show()["document"] == 12
    assert region.data("approve", "--note", "r", "--version", "3").code == OK
    assert region.data("rollback").code == OK
    before = source.n_requests
    wait_until(lambda: source.n_requests >= before + 1, 60, "the same content is polled")
    source.body = b"13"
    wait_until(lambda: region.show()["document"] == 13, 60, "new content ends the rollback")
    assert region.history() == ["active", "applied", "superseded", "applied"]


def test_polled_bundle_with_harmful_settings_is_held(fleet, source, tmp_path):
    one = "desired_replicas := 1"
    write(
        str(tmp_path / "bundle"),
        "data.json",
        '{"regent": {"targets": {"*": {"schedule": [{"min": 12}]}}}}',
    )
    region = Region(fleet, tmp_path, "bundle", one)
    write(region.folder, "data.json", '{"regent": {}}')
    assert "12 -> 1" in region.push(one, "--dry-run").err
    assert run_regent("build", "-b", region.folder, "-o", str(tmp_path / "b.tar.gz")).code == OK
    source.body = (tmp_path / "b.tar.gz").read_bytes()
    fleet.regent_json("bundle", "source", "set", source.url, "--region", "bundle")
    region.wait_held(1)
    assert fleet.regent_json("bundle", "show", "--region", "bundle")["version"] == 1
    remedy = "bundle activate --region bundle --version 2 --approve TEXT"
    wait_until(lambda: remedy in fleet.regent("status").out, 30, "the status shows the hold")
    fleet.regent_json(*shlex.split(remedy))
    region.wait_held(0)


def test_backup_keeps_versions_and_holds(fleet, tmp_path):
    region = Region(fleet, tmp_path, "backup")
    assert region.put(13).code == OK
    assert_held(region.put(2), "13 -> 2")
    file = str(tmp_path / "state.backup")
    fleet.regent_json("cluster", "backup", file)
    assert region.data("delete", "--purge", "--approve", "test").code == OK
    fleet.regent_json("cluster", "restore", file, "--yes")
    assert region.history() == ["held", "active", "applied"]
    assert [region.show("--version", n)["document"] for n in "123"] == [12, 13, 2]
