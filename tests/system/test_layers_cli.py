"""Tests how the CLI, the health model and the dashboard's API show bundles in layers, and to whom."""
import json
import tempfile

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, REFUSED, SLOW, USAGE, http_get, run_regent, wait_until, write

WEB, POSTS = "eu/shop/deployment/web", "eu/blog/deployment/posts"
ALL, EU = ("--region", "*"), ("--region", "eu")
SHOP, BLOG = (*EU, "--namespace", "shop"), (*EU, "--namespace", "blog")
APPROVE = ("--approve", "a test")
COMPANY = {
    "rules.limits": 'at_most["the company"] := 10\n'
    'at_least["a hidden plan"] := 2 if input.labels.tier == "blog"',
    "scaling": "desired_replicas := 3",
    "circuit_breaker": "open := false",
    "only_here": "x := 1",
}
REGION = {
    "rules.limits": 'at_least["the region"] := 2',
    "rules.typo": 'at_most["a hidden typo"] := 9 if input.labels.teir',
    "scaling": "desired_replicas := 4",
    "breaker": "open := false",
}
SALE = {"rules.limits": 'at_least["the sale"] := 15'}
POSTING = {"rules.limits": 'at_most["a hidden parameter"] := input.spec.parameters.limit'}


def make_folder(fleet, packages):
    folder = tempfile.mkdtemp(dir=fleet.home)
    for package, rules in packages.items():
        write(folder, package.split(".")[-1] + ".rego", f"package {package}\n\n{rules}\n")
    if "breaker" in packages:
        write(folder, ".manifest", json.dumps({"metadata": {"regent": {"circuit": "breaker"}}}))
    return folder


def push(fleet, packages, *flags):
    return fleet.regent_json("bundle", "push", make_folder(fleet, packages), *flags, *APPROVE)


def put_target(fleet, key, **fields):
    spec = json.dumps({"min": 1, "max": 20, "replicas": 4, **fields})
    fleet.regent_json("target", "put", key, "-", *APPROVE, stdin=spec)


def remote_flags(fleet, user):
    address = f"127.0.0.1:{fleet.any().admin_port}"
    return "--server", address, "--pki-dir", fleet.issue(f"operator/{user}")


def as_team(fleet, *args, stdin=None):
    """Runs a command as the author of eu/shop."""
    return run_regent(*args, *fleet.team, "--timeout", f"{30 * SLOW:.0f}s", stdin=stdin)


def affected(rows):
    """Maps the scope and reason of each listed rule to its objects."""
    return {
        (rule["scope"], rule["reason"]): {o["key"]: o["effect"] for o in rule["objects"]}
        for row in rows
        for rule in row.get("rules", [])
    }


def start_cluster(fleet):
    put_target(fleet, WEB)
    fleet.regent_json("auth", "role", "grant", "ann", "author", *SHOP)
    fleet.team = remote_flags(fleet, "ann")


@pytest.fixture(scope="module")
def fleet():
    options = "--scaling-interval", "1s", "--anonymous-data-api", "--pull-allowlist", "127.0.0.1"
    with running_fleet(1, *options, validity="1d") as fleet:
        start_cluster(fleet)
        put_target(fleet, POSTS, labels={"tier": "blog"})
        push(fleet, COMPANY, *ALL, "--note", "a hidden note")
        push(fleet, REGION, *EU, "--note", "a hidden note")
        push(fleet, POSTING, *BLOG)
        push(fleet, SALE, *SHOP)
        put_target(fleet, POSTS, labels={"tier": "blog"}, parameters={"limit": "many"})

        def has_all_results():
            rules = affected(fleet.regent_json("bundle", "list"))
            return rules["eu/shop", "the sale"] and rules["eu/blog", "a hidden parameter"]

        wait_until(has_all_results, 60, lambda: fleet.regent("bundle", "list"))
        yield fleet


@pytest.mark.parametrize(
    "flags", [(*ALL, "-n", "shop"), ("-n", "shop"), (*EU, "-n", ""), (*EU, "-n", "*")]
)
def test_namespace_must_be_one_of_one_region(flags):
    for command in ("bundle", "push", "."), ("bundle", "list"), ("data", "delete", "a"):
        result = run_regent(*command, *flags, "--socket", "/no/such")
        assert result.code == USAGE and "--" in result.err, result


def test_team_that_omits_its_namespace_is_told_to_add_it(fleet):
    result = as_team(fleet, "bundle", "push", make_folder(fleet, SALE), *EU)
    assert result.code != OK and "add --namespace shop" in result.err, result
    result = as_team(fleet, "data", "put", "sale", "-", stdin="{}")
    assert result.code != OK and "use --region eu --namespace shop" in result.err, result


def test_list_has_the_layers_and_the_objects_of_each_rule(fleet):
    rows = fleet.regent_json("bundle", "list", *EU)
    assert [(row["scope"], row["affected"], row.get("replaces")) for row in rows] == [
        ("*", 2, None),
        ("eu", 2, ["circuit_breaker", "scaling"]),
        ("eu/blog", 0, None),
        ("eu/shop", 1, None),
    ]
    assert affected(rows) == {
        ("*", "the company"): {WEB: "decided", POSTS: "satisfied"},
        ("*", "a hidden plan"): {POSTS: "satisfied"},
        ("eu", "the region"): {WEB: "satisfied", POSTS: "satisfied"},
        ("eu", "a hidden typo"): {},
        ("eu/blog", "a hidden parameter"): {POSTS: "failed"},
        ("eu/shop", "the sale"): {WEB: "overruled"},
    }
    text = fleet.regent("bundle", "list", *SHOP).out
    assert "The bundle of region eu replaces the package scaling of *." in text
    assert f"{WEB} (overruled)" in text and "blog" not in text
    assert [row["scope"] for row in fleet.regent_json("bundle", "list", *ALL)] == ["*"]


@pytest.mark.parametrize("flags", [(), EU, SHOP])
def test_team_sees_only_what_affects_its_objects(fleet, flags):
    result = as_team(fleet, "bundle", "list", *flags, "--json")
    assert [(row["scope"], row["version"], row["evaluated"]) for row in result.json()] == [
        ("*", 1, 1),
        ("eu", 1, 1),
        ("eu/shop", 1, 1),
    ]
    assert affected(result.json()) == {
        ("*", "the company"): {WEB: "decided"},
        ("eu", "the region"): {WEB: "satisfied"},
        ("eu/shop", "the sale"): {WEB: "overruled"},
    }
    assert "hidden" not in result.out and "blog" not in result.out


def test_team_reads_no_other_scope(fleet):
    assert as_team(fleet, "bundle", "show", *SHOP, "--json").json()["namespace"] == "shop"
    assert as_team(fleet, "bundle", "diff", "1", *SHOP).code == OK
    for scope in ALL, EU, BLOG:
        for command in ("show",), ("diff", "1", "1"):
            result = as_team(fleet, "bundle", *command, *scope)
            assert result.code != OK and "requires the role" in result.err, result
    for command in ("bundle", "list", *BLOG), ("status",):
        result = as_team(fleet, *command, "--json")
        assert "hidden" not in result.out and "blog" not in result.out, result
    assert [row.get("namespace") for row in result.json()["active"]] == [None, None, "shop"]


def test_team_lists_outer_documents_only_under_shared(fleet):
    for path, scope in ("shared/a", ALL), ("b", ALL), ("shared/c", EU), ("shared/d", BLOG):
        fleet.regent_json("data", "put", path, "-", *scope, "--note", "hidden", stdin="1")
    fleet.regent_json("data", "put", "sale", "-", *SHOP, stdin="1")
    result = as_team(fleet, "data", "list", *SHOP, "--json")
    assert [row["path"] for row in result.json()] == ["shared/a", "shared/c", "sale"]
    assert "hidden" not in result.out
    assert [row["path"] for row in fleet.regent_json("data", "list", *EU)] == [
        "shared/c",
        "shared/d",
        "sale",
    ]


def test_problems_name_their_scope_and_are_shown_to_its_users(fleet):
    def problems(status, kind):
        return {p["id"]: p for p in status.get("problems", []) if p["type"] == kind}

    def find(kind, count):
        found = problems(fleet.any().status(), kind)
        return found if len(found) == count else None

    (failing,) = wait_until(lambda: find("policy_failing", 1), 30, "a failure").values()
    assert "eu/blog: limits.rego:3" in failing["cause"]
    assert "regent bundle rollback --region eu --namespace blog" in failing["remedy"]

    url = f"http://127.0.0.1:{fleet.any().http}/no/such"
    for scope in EU, SHOP, BLOG:
        fleet.regent_json("bundle", "source", "set", url, *scope)
    wait_until(lambda: find("source_failing", 3), 30, fleet.any().status)
    (own,) = problems(as_team(fleet, "status", "--json").json(), "source_failing").values()
    assert "in namespace eu/shop" in own["summary"]
    (source,) = as_team(fleet, *own["command"].split()[1:], "--json").json()
    assert source["namespace"] == "shop"
    for scope in EU, SHOP, BLOG:
        fleet.regent_json("bundle", "source", "delete", *scope)


def test_metrics_and_dashboard_keep_the_scopes_apart(fleet):
    def api(path):
        status, body = http_get(fleet.any().http, "/v1/regent/" + path, seconds=30)
        assert status == 200, body
        return json.loads(body)

    scopes = ["*", "eu", "eu/blog", "eu/shop"]
    for scope in scopes:
        assert fleet.any().metric(f'regent_bundle_version{{scope="{scope}"}}') == 1
    assert sorted(api("bundles")) == scopes
    assert "the sale" in api("bundles/eu/shop/1")["limits.rego"]
    assert [layer["scope"] for layer in api("rules/eu/shop")["layers"]] == ["*", "eu", "eu/shop"]
    marks = [m for m in api("overview")["annotations"] if m["kind"] == "bundle"]
    assert sorted(m["scope"] for m in marks) == scopes


@pytest.fixture(scope="module")
def second():
    with running_fleet(1, validity="1d") as fleet:
        start_cluster(fleet)
        yield fleet


def test_many_namespaces_are_summarized(second):
    folder = make_folder(second, SALE)
    for i in (0, *range(11)):
        second.regent_json("bundle", "push", folder, *EU, "--namespace", f"team{i}")
    lines = second.regent("bundle", "list", *EU).out.splitlines()
    assert len([line for line in lines if line.startswith("eu/team")]) == 11
    assert "11 namespaces have bundles" in lines[-1]
    assert "eu/team" not in second.regent("status").out
    assert "the sale" in second.regent("bundle", "list", *EU, "--namespace", "team0").out


def test_team_releases_in_several_clusters(fleet, second, tmp_path):
    """Both clusters have the region eu. It comes last, because it changes the first cluster."""
    env = dict.fromkeys(("REGENT_SOCKET", "REGENT_SERVER", "REGENT_PKI", "REGENT_CONTEXT"), "")
    env["REGENT_CONTEXTS"] = str(tmp_path / "contexts.yaml")

    def everywhere(*args):
        flags = ("--context", "all", "--timeout", f"{30 * SLOW:.0f}s")
        return run_regent("bundle", *args, *SHOP, *flags, env=env)

    def versions():
        rows = everywhere("list", "--json").json()
        return [(r["context"], r["scope"], r["version"]) for r in rows if r.get("active")]

    for name, cluster in ("a", fleet), ("b", second):
        assert run_regent("auth", "context", "set", name, *cluster.team, env=env).code == OK
    outer = [("a", "*", 1), ("a", "eu", 1)]
    folder = make_folder(fleet, {"rules.limits": 'at_least["a new sale"] := 12'})
    for expected in "is active in namespace eu/shop", "already active":
        result = everywhere("push", folder, *APPROVE)
        assert result.code == OK and (result.out + result.err).count(expected) == 2, result
    assert versions() == [*outer, ("a", "eu/shop", 2), ("b", "eu/shop", 1)]

    # The second rollback skips the cluster in which the namespace has no bundle.
    for remaining in [("a", "eu/shop", 1)], []:
        result = everywhere("rollback")
        assert result.code == OK, result
        assert versions() == outer + remaining
    push(fleet, SALE, *SHOP)
    push(second, POSTING, *SHOP)
    result = everywhere("rollback")
    assert result.code == REFUSED and "different active bundles" in result.err, result


def test_team_that_sets_aside_an_outer_trip_is_reported(fleet):
    scope, key = ("--region", "ap"), "ap/shop/circuit/pay"
    rules = 'trip contains "maintenance" if input.service == "pay"\nsettings := {"timeout": "2s"}'
    fleet.regent_json("circuit", "put", key, "-", "--create-region", stdin='{"service": "pay"}')
    push(fleet, {"rules.closed": rules}, *scope)
    team = make_folder(fleet, {"rules.slow": 'settings := {"timeout": "9s"}'})
    pushed = fleet.regent("bundle", "push", team, *scope, "--namespace", "shop")
    assert "is overruled by the region's settings" in pushed.err, pushed

    def is_reported(mode):
        problems = fleet.leader().status().get("problems", [])
        causes = [
            p["cause"] for p in problems if (p.get("key"), p["type"]) == (key, "rule_violated")
        ]
        return any("maintenance (ap: closed.rego:3)" in c and mode in c for c in causes)

    fleet.regent_json("circuit", "override", key, "closed", "--for", "1h", "--note", "a test")
    wait_until(lambda: is_reported("forced closed"), 60, lambda: fleet.regent("status"))
    fleet.regent_json("circuit", "release", key)
    spec = '{"service": "pay", "mode": "observe"}'
    fleet.regent_json("circuit", "put", key, "-", *APPROVE, stdin=spec)
    wait_until(lambda: is_reported("observe mode"), 60, lambda: fleet.regent("status"))
    assert "upgrade" not in fleet.regent("explain", "circuit", key).out
