"""Tests `regent apply` of a repository, and the guide "GitOps and pull requests".

Each test has a namespace of its own, and users with real certificates.
"""

import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest
import yaml
from harness.fleet import BUILD, OK, SLOW, SOURCE, code_blocks, run_regent, wait_until, write
from harness.scripted_site import SESSIONS_PER_REPLICA, started_site

CHANGED, HELD, USAGE = 1, 65, 64
GUIDE = "src/docs/guides/gitops.md"
NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with started_site(tmp_path_factory.mktemp("site"), validity="1d") as site:
        yield site


def user(fleet, name, role, *scope):
    """Returns the flags with which a new user connects."""
    fleet.regent_json("auth", "role", "grant", name, role, *scope, "--create-region")
    pki = fleet.issue(f"operator/{name}")
    return "--server", f"127.0.0.1:{fleet.any().admin_port}", "--pki-dir", pki


def rules(*lines):
    return "package rules.team\n\n" + "\n".join(lines) + "\n"


def floor(replicas):
    """Matches no target, so that admission does not depend on the ticks so far."""
    return rules(f'at_least["the plan"] := {replicas} if input.labels.planned')


class Repository:
    """A folder with one target, and the bundle and the documents of its namespace."""

    def __init__(self, site, folder, region="eu"):
        self.site, self.fleet, self.folder = site, site.fleet, folder
        self.name = f"team{next(NUMBERS)}"
        self.scope = f"{region}/{self.name}"
        self.flags = "--region", region, "--namespace", self.name
        self.key = f"{self.scope}/group/{self.name}-web"
        self.spec = {"min": 1, "max": 30}
        self.scopes = {self.scope: {"bundle": "policy", "data": "data"}}
        self.save({"policy/team.rego": floor(1)})

    def save(self, files=(), **spec):
        self.spec.update(spec)
        config = {"name": self.name, "scopes": self.scopes}
        write(str(self.folder), "regent.yaml", yaml.dump(config))
        write(str(self.folder), "targets.yaml", yaml.dump({"targets": {self.key: self.spec}}))
        for name, content in dict(files).items():
            text = content if isinstance(content, str) else json.dumps(content)
            write(str(self.folder), name, text)

    def apply(self, *flags, expect=OK, connect=None):
        args = "apply", "-f", str(self.folder), *flags
        if connect is None:
            result = self.fleet.regent(*args)
        else:
            result = run_regent(*args, *connect, seconds=150 * SLOW)
        assert result.code == expect, result
        return result.out + result.err

    def merge(self, files=(), *flags, expect=OK, **spec):
        self.save(files, **spec)
        return self.apply(*flags, expect=expect)

    def start(self, size, files, **spec):
        """Applies a target whose load needs `size` replicas, and waits until it has them."""
        self.workload = self.site.add(f"{self.name}-web")
        self.workload.resize(size)
        self.workload.wanted = size
        metrics = [{"name": "sessions", "per_replica": SESSIONS_PER_REPLICA}]
        settings = {"window": "10s", "scale_down": {"stabilization": "2s"}}
        actuator = self.workload.actuator
        self.merge(files, actuator=actuator, metrics=metrics, settings=settings, **spec)
        self.workload.wait_decided(size)

    def run(self, *args, stdin=None):
        return self.fleet.regent_json(*args, *self.flags, stdin=stdin)

    def version(self):
        result = self.fleet.regent("bundle", "show", *self.flags, "--json")
        return result.json().get("version") if result.code == OK else None

    def document(self, path):
        result = self.fleet.regent("data", "show", path, *self.flags, "--json")
        return result.json().get("document") if result.code == OK else None

    def stored_spec(self):
        return self.fleet.regent_json("target", "show", self.key)["spec"]

    def writes(self, action):
        """Returns the commands that `action` adds to the audit log."""

        def read():
            rows = self.fleet.regent_json("cluster", "audit", "list", "--limit", "40")
            return {row["number"]: row["command"] for row in rows}

        before = max(read())
        action()
        return [command for number, command in sorted(read().items()) if number > before]


@pytest.fixture
def repo(site, tmp_path):
    yield Repository(site, tmp_path / "repo")
    site.workloads.clear()


# What is applied


def test_specs_bundles_and_documents_are_applied_once(repo):
    repo.save({"data/shared/sale.yaml": "replicas: 3\n", "data/README.md": "Not a document."})
    assert "3 to change" in repo.apply("--dry-run", expect=CHANGED)
    assert repo.version() is None
    changes = json.loads(repo.fleet.regent("apply", "-f", f"{repo.folder}/", "--json").out)
    assert [each["object"] for each in changes] == ["bundle", "document", "target"]
    assert repo.version() == 1 and repo.document("shared/sale") == {"replicas": 3}
    assert repo.stored_spec()["labels"] == {"applied-by": repo.name}
    assert repo.writes(repo.apply) == []
    assert "0 to change (dry run), 3 unchanged" in repo.apply("--dry-run")


def test_note_on_the_capacity_is_only_for_a_target_that_is_written(repo):
    assert "`concurrency`" in repo.apply()
    assert "`concurrency`" not in repo.apply()
    assert "`concurrency`" in repo.merge(max=31)


def test_plan_lists_the_files_that_differ_in_a_bundle(repo):
    repo.merge({f"policy/{name}.rego": f"package {name}\n" for name in ("old", "same")})
    (repo.folder / "policy/old.rego").unlink()
    files = {"policy/team.rego": floor(2), "policy/a/new.rego": "package new\n"}
    repo.save({**files, "policy/same.rego": "package same\r\n"})
    viewer = user(repo.fleet, repo.name, "viewer", *repo.flags)
    lines = "  a/new.rego: added\n  old.rego: removed\n  team.rego: changed\n"
    assert f"bundle {repo.scope}\n{lines}1 to" in repo.apply(
        "--dry-run", expect=CHANGED, connect=viewer
    )
    (edit,) = repo.fleet.regent_json("apply", "-f", str(repo.folder))
    assert edit["files"] == {"a/new.rego": "added", "old.rego": "removed", "team.rego": "changed"}


def test_folder_without_scopes_pushes_nothing(repo):
    repo.save({"policy/.manifest": "{}"})
    os.replace(repo.folder / "targets.yaml", repo.folder / "regent.yaml")
    assert "1 changed" in repo.apply()
    assert repo.version() is None
    assert "applied" not in repo.fleet.regent_json("target", "show", repo.key)


@pytest.mark.parametrize(
    "entry, files, error",
    [
        ({"bundle": "../outside"}, {}, "below this folder"),
        ({"data": "/etc"}, {}, "below this folder"),
        ({"data": "link"}, {}, "without links"),
        ({"data": "linked"}, {}, "not a link"),
        ({"bundle": "missing"}, {}, "missing"),
        ({"bundel": "policy"}, {}, "bundel"),
        ({"data": "data"}, {"data/a.json": "1", "data/a/b.json": "2"}, "overlaps"),
        ({"data": "data"}, {"data/a.json": "{"}, "a.json"),
        ({"bundle": "policy"}, {"policy/team.rego": "package rules.x\nat_least[["}, "team.rego"),
        ({"bundle": "policy"}, {"policy/a_test.rego": "package a\ntest_a if false"}, "test_a"),
    ],
)
def test_error_in_any_file_changes_nothing(repo, entry, files, error):
    outside = pathlib.Path(write(str(repo.folder.parent), "outside/a.json", "1"))
    (repo.folder / "link").symlink_to(outside.parent)
    (repo.folder / "linked").mkdir()
    (repo.folder / "linked/a.json").symlink_to(outside)
    if "link" not in error:
        (repo.folder / "link").unlink()
        shutil.rmtree(repo.folder / "linked")
    repo.scopes[repo.scope] = entry
    assert error in repo.merge(files, expect=HELD)
    assert repo.fleet.regent("target", "show", repo.key).code != OK and repo.version() is None


def test_removed_files_stay_until_they_are_pruned(repo):
    repo.merge({"data/sale.json": [1]})
    repo.run("data", "put", "other", "-", stdin="[2]")
    shutil.move(repo.folder / "policy", repo.folder / ".policy")
    (repo.folder / "data/sale.json").unlink()
    repo.scopes.clear()
    assert f"bundle {repo.scope} was applied" in repo.merge()
    assert repo.version() == 1 and repo.document("sale") == [1]
    assert "2 changed" in repo.apply("--prune")
    assert (repo.version(), repo.document("sale"), repo.document("other")) == (None, None, [2])
    # The same files are new again.
    shutil.move(repo.folder / ".policy", repo.folder / "policy")
    repo.scopes[repo.scope] = {"bundle": "policy", "data": "data"}
    assert "2 changed" in repo.merge({"data/sale.json": [1]})


def test_another_repository_takes_nothing_over_without_an_approval(repo):
    repo.merge({"data/sale.json": [1]})
    own, repo.name = repo.name, "copy"
    assert repo.merge(expect=HELD).count(f"belongs to the repository {own}") == 3
    comment = repo.fleet.regent(
        "apply", "-f", str(repo.folder), "--dry-run", "--format", "markdown"
    )
    assert comment.out.startswith("<!-- regent plan -->") and "belongs to" in comment.out
    repo.apply("--approve", "the teams have merged")
    assert "1 changed" in repo.merge({"policy/team.rego": floor(2)})


def test_one_file_of_a_repository_does_not_advise_pruning_the_others(repo):
    repo.merge({"pay.json": {"circuits": {f"{repo.scope}/circuit/pay": {"service": "pay"}}}})
    result = repo.fleet.regent("apply", "-f", f"{repo.folder}/targets.yaml", "--name", repo.name)
    assert result.code == OK and "--prune" not in result.err, result


@pytest.mark.parametrize("config", ["name: a\nscope: {}", "name: a\nscopes:\n  *: {}"])
def test_slip_in_the_configuration_is_the_only_error(repo, config):
    repo.save({"data/sale.json": [1], "regent.yaml": config})
    errors = repo.apply("--dry-run", "--format", "markdown", expect=HELD)
    assert errors.startswith("<!-- regent plan -->") and "regent.yaml" in errors
    assert "sale.json" not in errors


def test_approval_beyond_the_role_writes_nothing(site, tmp_path):
    repo = Repository(site, tmp_path / "repo", region="limited")
    write(str(tmp_path), "region/limit.rego", ceiling(10, "true"))
    site.fleet.regent_json("bundle", "push", str(tmp_path / "region"), "--region", "limited")
    repo.apply()
    team = user(site.fleet, repo.name, "author", *repo.flags)
    repo.save({"data/new.json": [1]}, min=15)
    repo.apply("--approve", "sale", "--dry-run", expect=HELD, connect=team)
    assert repo.writes(lambda: repo.apply("--approve", "sale", expect=HELD, connect=team)) == []
    assert "2 changed" in repo.apply("--approve", "sale")


# Changes by hand


def test_unrelated_merge_keeps_a_rollback_a_put_and_an_edit(repo):
    repo.merge({"data/sale.json": {"size": 1}, "data/gone.json": [1]})
    repo.merge({"policy/team.rego": floor(2)})
    repo.run("bundle", "rollback", "--note", "incident 7")
    repo.run("data", "put", "sale", "-", stdin='{"size": 9}')
    repo.run("data", "delete", "gone")
    repo.fleet.regent_json("target", "put", repo.key, "-", stdin='{"min": 1, "max": 50}')
    assert repo.apply("--dry-run").count("Kept: ") == 4
    # A pipeline often writes the commit into the manifest.
    repo.save({"policy/.manifest": {"revision": "abc"}, "data/new.json": [3]})
    (repo.folder / "policy/team.rego").write_bytes(floor(2).replace("\n", "\r\n").encode())
    assert "incident 7" in repo.apply("--dry-run", expect=CHANGED)
    assert repo.writes(repo.apply) == ["put_data"]
    assert (repo.version(), repo.document("sale"), repo.document("gone")) == (1, {"size": 9}, None)
    assert repo.stored_spec()["max"] == 50
    files = {"policy/team.rego": floor(3), "data/sale.json": {"size": 2}, "data/gone.json": [2]}
    repo.save(files, max=40)
    assert repo.apply("--dry-run", expect=CHANGED).count("replaces a change by hand") == 4
    assert "kept" not in repo.apply()
    assert (repo.version(), repo.document("sale"), repo.document("gone")) == (3, {"size": 2}, [2])
    assert repo.stored_spec()["max"] == 40


def test_rollback_during_the_watch_is_named_with_its_note(repo):
    staging = {"regent": {"rollout": {"replay": "0s", "shadow": "1h", "watch": "1h"}}}
    repo.merge({"policy/data.json": staging})
    repo.merge({"policy/team.rego": floor(2)})
    repo.run("rollout", "promote", "--note", "test")
    repo.run("bundle", "rollback", "--note", "incident 7")
    assert re.search(
        r"Kept: .*version 2 was rolled back.*root.*incident 7", repo.apply("--dry-run")
    )


def test_changes_by_hand_outlast_the_pruning_of_versions(repo, tmp_path):
    repo.merge({"data/sale.json": [0]})
    for i in range(1, 12):
        write(str(tmp_path), "hand/team.rego", floor(i + 1))
        repo.run("bundle", "push", str(tmp_path / "hand"))
        repo.run("data", "put", "sale", "-", stdin=f"[{i}]")
    assert repo.fleet.regent("bundle", "show", "--version", "1", *repo.flags).code != OK
    assert 1 not in [row["version"] for row in repo.run("data", "history", "sale")]
    assert repo.writes(repo.apply) == []
    repo.run("bundle", "delete")
    assert repo.writes(repo.apply) == []


def test_file_that_adopts_a_change_by_hand_can_be_reverted(repo, tmp_path):
    first = {"policy/team.rego": floor(1), "data/sale.json": [1]}
    repo.merge(first)
    write(str(tmp_path), "hand/team.rego", floor(2))
    repo.run("bundle", "push", str(tmp_path / "hand"))
    repo.run("data", "put", "sale", "-", stdin="[2]")
    edited = json.dumps({**repo.stored_spec(), "max": 50})
    repo.fleet.regent_json("target", "put", repo.key, "-", stdin=edited)
    changed = repo.fleet.regent_json("target", "show", repo.key)["changed"]
    assert "0 changed" in repo.merge({"policy/team.rego": floor(2), "data/sale.json": [2]}, max=50)
    assert repo.fleet.regent_json("target", "show", repo.key)["changed"] == changed
    assert "3 changed" in repo.merge(first, max=30)


# The order of the writes


def ceiling(replicas, condition):
    return rules(f'at_most["the limit"] := {replicas} if {condition}')


def test_label_and_its_rule_arrive_together(repo):
    repo.start(4, {})
    sale = rules('at_least["the sale"] := 14 if input.labels.sale == "on"')
    repo.save({"policy/team.rego": sale}, labels={"sale": "on"})
    viewer = user(repo.fleet, repo.name, "viewer", *repo.flags)
    assert re.search(r"4 -> 14 .*the sale", repo.apply("--dry-run", expect=CHANGED, connect=viewer))
    assert "author" in repo.apply(expect=HELD, connect=viewer)
    assert repo.writes(repo.apply) == ["put_target", "push_bundle"]
    repo.workload.wait_decided(14)


def test_label_that_the_old_rule_reads_follows_the_new_rule(repo):
    critical = 'at_least["critical"] := {} if input.labels.tier == "critical"'
    repo.merge({"policy/team.rego": rules(critical.format(25))})
    repo.save({"policy/team.rego": rules(critical.format(5))}, labels={"tier": "critical"})
    assert repo.writes(repo.apply) == ["push_bundle", "put_target"]


def test_renamed_key_of_a_document_never_ends_its_limit(repo):
    def files(key):
        limit = rules(f'at_most["the limit"] := data.external.limits.{key}')
        return {"policy/team.rego": limit, "data/limits.json": {key: 4}}

    repo.start(4, files("web"))
    repo.workload.wanted = 20
    repo.workload.wait_explained("the limit")
    repo.save(files("frontend"))
    assert repo.writes(repo.apply) == ["put_data", "push_bundle", "put_data"]
    assert repo.run("data", "show", "limits", "--version", "2")["document"] == {
        "web": 4,
        "frontend": 4,
    }
    assert repo.document("limits") == {"frontend": 4}
    assert max(repo.workload.writes(), default=4) == 4


def test_renamed_value_of_a_label_needs_no_approval(repo):
    def files(tier):
        return {"policy/team.rego": ceiling(4, f'input.labels.tier == "{tier}"')}

    repo.start(4, files("small"), labels={"tier": "small"})
    assert "2 changed" in repo.merge(files("modest"), labels={"tier": "modest"})


def test_spec_goes_first_if_only_that_keeps_the_limit(repo):
    both = ceiling(4, 'input.labels.tier in {"small", "modest"}')
    repo.start(4, {"policy/team.rego": both}, labels={"tier": "small"})
    only = ceiling(4, 'input.labels.tier == "modest"')
    repo.save({"policy/team.rego": only}, labels={"tier": "modest"})
    assert repo.writes(repo.apply) == ["put_target", "push_bundle"]


def test_ceiling_waits_for_the_label_that_exempts_its_target(repo):
    repo.start(4, {}, labels={"sale": "on"})
    files = {"policy/team.rego": ceiling(3, 'input.labels.sale == "on"')}
    writes = repo.writes(lambda: repo.merge(files, labels={"sale": "off"}))
    assert writes == ["put_target", "push_bundle"]


def test_ceiling_waits_for_the_value_that_it_reads(repo):
    repo.start(4, {"data/size.json": 3})
    files = {"policy/team.rego": rules('at_most["size"] := data.external.size')}
    writes = repo.writes(lambda: repo.merge(files | {"data/size.json": 9}))
    assert writes == ["put_data", "push_bundle"]


def test_floor_ends_only_after_the_min_that_replaces_it(repo):
    repo.start(4, {})
    repo.merge({"policy/team.rego": rules('at_least["reserve"] := 6')})
    repo.workload.wait_decided(6)
    repo.workload.wait_explained("recommends 4")
    writes = repo.writes(lambda: repo.merge({"policy/team.rego": floor(1)}, min=6))
    assert writes == ["put_target", "push_bundle"]


def test_last_write_may_end_a_ceiling_that_only_an_earlier_write_put_in_force(repo):
    old = 'at_most["old"] := 4 if input.labels.tier == "b"'
    repo.start(4, {"policy/team.rego": rules(old)}, labels={"tier": "a"})
    repo.workload.wait_explained("recommends 4")
    new = ceiling(3, 'input.labels.tier == "a"')
    repo.save({"policy/team.rego": new}, labels={"tier": "b"})
    repo.spec["metrics"][0]["per_replica"] = SESSIONS_PER_REPLICA / 2
    repo.save()
    assert repo.writes(repo.apply) == ["put_target", "push_bundle"]


def test_gap_that_no_order_avoids_is_named(repo):
    def reserve(tier):
        return {"policy/team.rego": rules(f'at_least["r"] := 3 if input.labels.tier == "{tier}"')}

    repo.start(4, reserve("critical"), labels={"tier": "critical"})
    assert "every order of the writes has a gap" in repo.merge(
        reserve("gold"), labels={"tier": "gold"}
    )
    assert repo.stored_spec()["labels"]["tier"] == "gold" and repo.version() == 2


def test_held_change_writes_nothing_until_it_is_approved(repo):
    repo.start(4, {"policy/team.rego": ceiling(4, "true")})
    repo.save({"policy/team.rego": floor(1), "data/new.json": [1]})
    repo.apply("--dry-run", expect=HELD)
    assert repo.writes(lambda: repo.apply(expect=HELD)) == []
    assert "2 changed" in repo.apply("--approve", "the limit has ended")


def test_ceiling_of_the_region_is_raised_before_the_min(site, tmp_path):
    repo = Repository(site, tmp_path, region="raised")
    repo.scopes["raised"] = {"bundle": "region"}
    repo.merge({"region/limit.rego": ceiling(10, "true")})
    repo.save({"region/limit.rego": ceiling(20, "true")}, min=15)
    team = user(site.fleet, repo.name, "author", *repo.flags)
    assert repo.writes(lambda: repo.apply(expect=HELD, connect=team)) == []
    assert repo.writes(repo.apply) == ["push_bundle", "put_target"]


def test_old_parameter_stays_during_a_rollout_and_after_its_end(site, tmp_path):
    def files(name):
        weight = f"input.spec.parameters.{name}"
        return {"policy/team.rego": rules(f'budget["db"] := {{"max": 90, "weight": {weight}}}')}

    repo = Repository(site, tmp_path, region="staged")
    repo.merge(files("pool"), parameters={"pool": 10})
    staging = "--staging", "on", "--replay", "0", "--shadow", "1h"
    site.fleet.regent_json("cluster", "region", "set", "staged", *staging)
    both = {"pool": 10, "connections": 10}
    repo.merge(files("connections"), parameters={"connections": 10}, expect=CHANGED)
    assert repo.version() == 1 and repo.stored_spec()["parameters"] == both
    assert repo.writes(lambda: repo.apply(expect=CHANGED)) == []
    repo.run("rollout", "abort")
    assert repo.writes(repo.apply) == []
    plan = repo.apply("--dry-run")
    assert plan.count("Kept: ") == 2 and "parameters.pool" in plan

    repo.save({"policy/more.rego": 'package rules.more\n\nat_least["one"] := 1\n'})
    socket = "--socket", site.fleet.any().socket
    with subprocess.Popen([f"{BUILD}/regent", "apply", "-f", tmp_path, "--wait", *socket]) as apply:
        try:
            promote = "rollout", "promote", "--version", "3", "--note", "test", *repo.flags
            wait_until(lambda: site.fleet.regent(*promote).code == OK, 60, "a rollout")
            assert apply.wait(60 * SLOW) == OK
        finally:
            apply.kill()
    assert repo.version() == 3 and repo.stored_spec()["parameters"] == {"connections": 10}


@pytest.mark.parametrize("watch", ["0", "1h"])
def test_key_of_a_regions_rule_is_renamed_under_staging(site, tmp_path, watch):
    def files(name):
        weight = f"input.spec.parameters.{name}"
        return {"region/db.rego": rules(f'budget["db"] := {{"max": 90, "weight": {weight}}}')}

    region = f"renamed-{watch}"
    repo = Repository(site, tmp_path, region=region)
    repo.scopes[region] = {"bundle": "region"}
    repo.merge(files("pool"), parameters={"pool": 2})
    staging = "--staging", "on", "--replay", "0", "--shadow", "1h", "--watch", watch
    site.fleet.regent_json("cluster", "region", "set", region, *staging)
    repo.save(files("connections"), parameters={"connections": 2})
    assert "leaves" not in repo.apply("--dry-run", expect=CHANGED)
    for _ in range(2):
        repo.apply(expect=CHANGED)
        assert repo.stored_spec()["parameters"] == {"pool": 2, "connections": 2}
    site.fleet.regent_json("rollout", "promote", "--region", region, "--note", "test")
    if watch != "0":
        # An automatic rollback would restore the rule that reads the old key.
        assert "its watch" in repo.apply(expect=HELD)
        assert "pool" in repo.stored_spec()["parameters"]
        return
    repo.apply()
    assert repo.stored_spec()["parameters"] == {"connections": 2}


def test_spec_does_not_leave_a_limit_for_rules_that_failed_their_rollout(repo):
    def files(tier):
        staging = {"regent": {"rollout": {"replay": "0s", "shadow": "1h"}}}
        limit = ceiling(4, f'input.labels.tier == "{tier}"')
        return {"policy/team.rego": limit, "policy/data.json": staging}

    repo.start(4, files("small"), labels={"tier": "small"})
    repo.merge(files("modest"), labels={"tier": "modest"}, expect=CHANGED)
    repo.run("rollout", "abort")
    assert "rollout" in repo.apply("--dry-run", expect=HELD)
    assert repo.writes(lambda: repo.apply(expect=HELD)) == []
    repo.merge(files("small"), labels={"tier": "small"})
    assert repo.version() == 1 and "rollout" not in repo.run("bundle", "show")


def test_signature_is_required_and_a_new_one_ends_no_rollback(repo, tmp_path):
    key = str(tmp_path / "key")
    subprocess.run(["openssl", "genpkey", "-algorithm", "ED25519", "-out", key], check=True)
    subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-out", f"{key}.pub"], check=True)
    repo.run("auth", "signing-key", "add", "ci", f"{key}.pub", "--signing-alg", "EdDSA")
    repo.scopes[repo.scope] = {"bundle": "policy.tar.gz"}

    def build(replicas, expires=None):
        repo.save({"policy/team.rego": floor(replicas)})
        signing = "--signing-key", key, "--signing-alg", "EdDSA", "--expires", expires, *repo.flags
        paths = "-b", f"{repo.folder}/policy", "-o", f"{repo.folder}/policy.tar.gz"
        assert run_regent("policy", "build", *paths, *(signing if expires else ())).code == OK

    build(1)
    viewer = user(repo.fleet, repo.name, "viewer", *repo.flags)
    repo.apply("--dry-run", expect=CHANGED, connect=viewer)
    assert repo.writes(lambda: repo.apply(expect=HELD)) == []
    for replicas, expires, version in (1, "1d", 1), (2, "1d", 2), (2, "90d", 3):
        build(replicas, expires)
        repo.apply()
        assert repo.version() == version
    repo.run("bundle", "rollback")
    build(2, "100d")
    assert repo.writes(repo.apply) == []
    # The pipeline's author could not prune it, so the pull request must not pass.
    repo.scopes.clear()
    repo.save()
    assert "role admin" in repo.apply("--dry-run", "--prune", expect=HELD, connect=viewer)
    repo.apply("--dry-run", "--prune", expect=CHANGED)


# Custom resources


def resource(kind, name, spec, **metadata):
    metadata["name"] = name
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}


with open(os.path.join(SOURCE, "deploy/helm/regent/files/crds.yaml"), encoding="utf-8") as crds:
    CRDS = {each["spec"]["names"]["kind"]: each["spec"] for each in yaml.safe_load_all(crds)}
API_VERSION = f"{CRDS['Circuit']['group']}/{CRDS['Circuit']['versions'][0]['name']}"
OTHER_KIND = "apiVersion: v1\nkind: Pod\nmetadata: {name: x}\nspec: {defaultMode: 0644, on: yes}\n"


def test_custom_resources_are_planned_with_the_defaults_of_their_crds(repo):
    objects = [
        resource("ScalingTarget", "a", {"scaleTargetRef": {"name": "web"}, "max": 9, "slo": None}),
        resource("Circuit", "pay", {"service": "pay"}, namespace=repo.name),
        resource("RuleSet", "sale", {"files": {"sale.rego": floor(3)}}),
    ]
    text = f"{OTHER_KIND}---\n# Source: empty.yaml\n---\n{yaml.dump_all(objects)}"

    def run(*flags):
        return repo.fleet.regent("apply", "-f", "-", *flags, stdin=text)

    assert "kubectl" in run().err or "0644" in run().err
    assert "--namespace" in run("--dry-run", "--region", "eu").err
    result = run("--dry-run", "--format", "json", *repo.flags)
    assert result.code == CHANGED, result
    edits = {edit["object"]: edit for edit in result.json()["edits"]}
    assert edits["target"]["key"] == f"{repo.scope}/deployment/web"
    assert edits["bundle"]["namespace"] == repo.name
    for kind, name, given in ("ScalingTarget", "target", "max"), ("Circuit", "circuit", "service"):
        schema = CRDS[kind]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
        defaults = {k: v["default"] for k, v in schema["properties"].items() if "default" in v}
        fields = {each["field"]: each["after"] for each in edits[name]["fields"]}
        del fields[given]
        assert fields == defaults


def test_custom_resource_for_what_a_repository_owns_gets_a_note(repo):
    repo.key = f"{repo.scope}/deployment/web"
    repo.merge()
    objects = [
        resource("ScalingTarget", name, {"scaleTargetRef": {"name": name}, "max": 9})
        for name in ("web", "other")
    ]
    objects.append(resource("RuleSet", "sale", {"files": {"sale.rego": floor(3)}}))
    viewer = user(repo.fleet, repo.name, "viewer", *repo.flags)
    plan = "apply", "-f", "-", "--dry-run", *repo.flags, *viewer
    result = run_regent(*plan, stdin=yaml.dump_all(objects), seconds=150 * SLOW)
    noted = re.findall(rf"^Note: (.*) belongs to the repository {repo.name}\b", result.out, re.M)
    assert result.code == CHANGED, result
    assert sorted(noted) == [f"bundle {repo.scope}", f"target {repo.key}"]


# The guide


def shell(script, folder, **variables):
    environment = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}", **variables}
    command = ["bash", "-eo", "pipefail", "-c", script]
    return subprocess.run(
        command,
        cwd=folder,
        env=environment,
        text=True,
        capture_output=True,
        timeout=200 * SLOW,
        check=False,
    )


@pytest.fixture
def project(tmp_path):
    """What `regent init` writes, in Git."""
    folder = tmp_path / "origin" / "shop"
    assert run_regent("init", str(folder), "--region", "eu").code == OK
    identity = "-c user.name=ann -c user.email=ann@example.com"
    done = shell(f"git init -q && git add -A && git {identity} commit -qm start", folder)
    assert done.returncode == OK, done
    return folder


def test_guide_shows_the_repository_file_of_init(project):
    shown = code_blocks(GUIDE, "yaml", "The repository")[0]
    assert yaml.safe_load(shown) == yaml.safe_load((project / "regent.yaml").read_text())


def test_three_commands_lead_from_a_clone_to_a_plan(site, project, tmp_path):
    _, server, _, pki = user(site.fleet, "ann", "viewer", "--region", "eu", "--namespace", "shop")
    shutil.copytree(pki, tmp_path / "ann")
    (script,) = code_blocks(GUIDE, "sh", "Get started")
    assert len(script.splitlines()) == 3
    script = script.replace("https://git.example/shop.git", str(project))
    done = shell(script.replace("10.0.0.1:7415", server), tmp_path)
    assert done.returncode == CHANGED and "create bundle eu/shop\n" in done.stdout, done


def github_jobs(project):
    jobs = yaml.safe_load((project / ".github/workflows/regent.yaml").read_text())["jobs"]
    for job in jobs.values():
        steps = [step for step in job["steps"] if "run" in step and step.get("name") != "Comment"]
        secrets = [step.get("env", {}).get("CERTIFICATE", "") for step in steps]
        variable = "".join(re.findall(r"secrets\.(\w+)", "".join(secrets))) or "UNUSED"
        yield "\n".join([f"CERTIFICATE=${variable}", *(step["run"] for step in steps)])


def gitlab_jobs(_project):
    jobs = yaml.safe_load(code_blocks(GUIDE, "yaml", "GitLab")[0])
    return ["\n".join(jobs[name]["script"]) for name in ("test", "plan", "apply")]


@pytest.mark.parametrize("jobs", [github_jobs, gitlab_jobs])
def test_pipeline_plans_as_a_viewer_and_applies_as_an_author(site, project, jobs):
    region = jobs.__name__.removesuffix("_jobs")
    for name in "regent.yaml", "targets.yaml", "circuits.yaml":
        (project / name).write_text((project / name).read_text().replace("eu/", f"{region}/"))
    site.fleet.regent_json(
        "circuit", "put", f"{region}/x/circuit/{region}", "-", stdin="service: x"
    )
    variables = {"RUNNER_TEMP": str(project / ".state")}
    os.mkdir(variables["RUNNER_TEMP"])
    for role in "viewer", "author":
        scope = "--region", region, "--namespace", "shop"
        _, variables["REGENT_SERVER"], _, pki = user(site.fleet, f"{region}-{role}", role, *scope)
        variables[f"REGENT_{role.upper()}"] = shell("tar -cz . | base64 -w0", pki).stdout
    test, plan, apply = jobs(project)

    def run(job, hidden=""):
        done = shell(job, project, **{**variables, hidden or "UNUSED": ""})
        assert done.returncode == OK, done

    def comment():
        run(plan, hidden="REGENT_AUTHOR")
        return next(project.rglob("plan.md")).read_text()

    run(test)
    assert re.match(r"<!-- regent plan -->\n.*create bundle", comment(), re.S)
    run(apply)
    assert "no change" in comment()
