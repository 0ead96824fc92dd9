"""Tests, as a property, that no author can change the rules of another scope.

Authors with real certificates push, roll back and store documents at random, also where they have
no role. A model predicts the rules of each scope. After every operation, each target must have
exactly those of its three scopes.
"""
import json
import os
import random
import re

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, run_regent, wait_until, write

SCOPES = "*", "eu", "us", "eu/shop", "eu/search", "us/shop"
NAMESPACES = "eu/shop", "eu/search", "us/shop", "us/blog"  # The last one never has a bundle.
PATHS = "size", "shared/size"
OPERATIONS = int(os.environ.get("LAYERS_OPERATIONS", "80"))

# Every scope uses the same package and file. The reason shows what the bundle reads.
RULES = """package rules.size

default documents := {{}}

documents := data.external

own := object.get(documents, "size", 0)

shared := object.get(documents, ["shared", "size"], 0)

{kind}[$"<{scope} {size} {{own}} {{shared}}>"] := {size}
"""
# This test fails as soon as the document changes. Only the bundle's own scope is bound by it.
PINNING_TEST = "package rules.size_test\n\ntest_pinned if data.rules.size.shared == {shared}\n"


def flags(scope):
    region, _, namespace = scope.partition("/")
    return ["--region", region, *(["--namespace", namespace] if namespace else [])]


def layers(scope):
    """Returns the scope and those that contain it, the innermost first."""
    return list(dict.fromkeys([scope, scope.partition("/")[0], "*"]))


class Model:
    def __init__(self):
        self.stacks = {scope: [] for scope in SCOPES}  # The active bundle is the last.
        self.documents = {}  # By scope and path.

    def active(self, scope):
        return (self.stacks.get(scope) or [None])[-1]

    def reads(self, scope, path):
        is_private = "/" in scope and not path.startswith("shared/")
        owners = [scope] if is_private else layers(scope)
        return next((self.documents[o, path] for o in owners if (o, path) in self.documents), 0)

    def reasons(self, namespace):
        return {
            f"<{scope} {bundle['size']} {' '.join(str(self.reads(scope, p)) for p in PATHS)}>"
            for scope in layers(namespace)
            if (bundle := self.active(scope))
        }

    def allows(self, namespace, size):
        """Returns True if the limits leave this size as it is. An outer one applies last."""
        limited = size
        for bundle in filter(None, map(self.active, layers(namespace))):
            limited = (max if bundle["kind"] == "at_least" else min)(limited, bundle["size"])
        return limited == size


class Organization:
    def __init__(self, fleet, folder, seed):
        self.fleet, self.folder, self.rng, self.model = fleet, folder, random.Random(seed), Model()
        self.unique = iter(self.rng.sample(range(2, 2000), OPERATIONS))
        self.certificates, self.log = {}, []
        for namespace in NAMESPACES:
            spec = json.dumps({"min": 1, "max": 2000, "replicas": 1000})
            key = f"{namespace}/deployment/web"
            fleet.regent_json("target", "put", key, "-", "--create-region", stdin=spec)
        for i, scope in enumerate(SCOPES):
            self.certificates[scope] = fleet.issue(f"operator/author{i}")
            fleet.regent_json("auth", "role", "grant", f"author{i}", "author", *flags(scope))

    def run(self, author, scope, *args, stdin=None):
        """Returns True if the command has succeeded, which it must not without the role."""
        server = ["--server", f"127.0.0.1:{self.fleet.any().admin_port}", "-t", "60s"]
        pki = ["--pki-dir", self.certificates[author]]
        self.result = run_regent(*args, *flags(scope), *server, *pki, stdin=stdin)
        self.log.append(f"{author}: {' '.join(args)} in {scope}: {self.result.code}")
        assert self.result.code != OK or author in layers(scope), self.log
        return self.result.code == OK

    def expect(self, done, possible):
        assert done == possible, (self.result, self.log)
        return done

    def push(self, author, scope):
        bundle = {"kind": self.rng.choice(("at_least", "at_most")), "size": next(self.unique)}
        folder = str(self.folder / str(bundle["size"]))
        write(folder, "size.rego", RULES.format(scope=scope, **bundle))
        if self.rng.random() < 0.3:
            bundle["pinned"] = self.model.reads(scope, "shared/size")
            write(folder, "size_test.rego", PINNING_TEST.format(shared=bundle["pinned"]))
        done = self.run(author, scope, "bundle", "push", folder, "--yes", "--approve", "a test")
        if self.expect(done, author in layers(scope)):
            self.model.stacks[scope].append(bundle)

    def roll_back(self, author, scope):
        done = self.run(author, scope, "bundle", "rollback")
        if self.expect(done, author in layers(scope) and bool(self.model.stacks[scope])):
            self.model.stacks[scope].pop()

    def put(self, author, scope):
        path, value = self.rng.choice(PATHS), next(self.unique)
        done = self.run(
            author, scope, "data", "put", path, "-", "--approve", "a test", stdin=str(value)
        )
        if done:
            self.model.documents[scope, path] = value
        # Only a test of the scope's own bundle can refuse a document.
        if "pinned" not in (self.model.active(scope) or {}):
            self.expect(done, author in layers(scope))

    def step(self):
        scope = self.rng.choice(SCOPES)
        author = scope if self.rng.random() < 0.75 else self.rng.choice(SCOPES)
        self.rng.choice((self.push, self.push, self.roll_back, self.put, self.put))(author, scope)

    def reasons(self, namespace):
        """Returns the reasons of the rules that match a target now."""
        now = self.fleet.regent_json("explain", "target", f"{namespace}/deployment/web")["now"]
        return {rule["reason"] for rule in now.get("rule_results", {}).get("matches", [])}

    def is_obeyed(self, namespace):
        row = self.fleet.regent_json("target", "show", f"{namespace}/deployment/web")
        scopes = [scope for scope in reversed(layers(namespace)) if self.model.active(scope)]
        recorded = re.findall(r"(\S+) v\d+", row.get("bundles", ""))
        return recorded == scopes and self.model.allows(namespace, row["desired"])


@pytest.mark.parametrize("seed", map(int, os.environ.get("LAYERS_SEEDS", "1").split()))
def test_no_operation_changes_the_rules_of_another_scope(tmp_path, seed):
    with running_fleet(1, *FAST_ELECTION, "--scaling-interval", "1s", validity="1d") as fleet:
        company = Organization(fleet, tmp_path, seed)
        for _ in range(OPERATIONS):
            company.step()
            for namespace in NAMESPACES:
                assert company.reasons(namespace) == company.model.reasons(namespace), company.log
        wait_until(lambda: all(map(company.is_obeyed, NAMESPACES)), 60, "the sizes obey the rules")
        for region in "eu", "us":
            replayed = fleet.regent("policy", "replay", "--exact", "--region", region)
            assert replayed.code == OK, replayed
