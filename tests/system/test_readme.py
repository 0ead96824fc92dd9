"""Runs the commands and policies in README.md and the tutorial, and checks the claims of the policy
guide and the cookbook. tests/integration/peers/test_haproxy_tutorial.py runs the other tutorial.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from harness.fleet import BUILD, POLICIES, SLOW, SOURCE, code_blocks, free_port, run_regent, write

# The documents use the default ports. These wrappers name them, so that they can be replaced.
PRELUDE = """\
regentd() {
    exec regentd "$@" --agent-address 127.0.0.1:7410 --http-address 127.0.0.1:7413
}
regent-agent() { exec regent-agent --http-address 127.0.0.1:7420 "$@"; }
trap 'kill %1 %2; wait' EXIT
trap 'exit 1' TERM
set -ex
"""

# The tutorial must first scale without a bundle, and its decisions must be reproducible.
CHECK_DEFAULT_POLICY = """\
regent status | grep 'No bundle is active'
until grep '"desired":5' /tmp/tutorial/checkout.json; do sleep 0.2; done
regent policy replay --exact --region eu
regent explain target checkout --verbose
"""

# What the README's example assumes: a controller, and an agent whose workload has two replicas.
START_DAEMONS = r"""
cd /tmp/
export REGENT_SOCKET=/tmp/admin.sock
echo '{"desired":2}' >/tmp/checkout.json
regentd --dev --admin-socket $REGENT_SOCKET --scaling-interval 1s &
until regent cluster status; do sleep 0.2; done
regent-agent --id node-1 --region eu --data-dir /tmp/agent \
    --controllers 127.0.0.1:7410 --scale-command /usr/bin/tee /tmp/checkout.json \
    --observe-command /bin/sed 's/.*"desired":\([0-9]*\).*/{"replicas": \1}/' /tmp/checkout.json &
until curl -fs http://127.0.0.1:7420/health; do sleep 0.2; done
"""


def run_script(script, folder):
    """Runs shell code on free ports, with `folder` as /tmp, and returns its output."""
    ports = {}
    script = re.sub(
        r"\b74[12]\d\b",
        lambda match: ports.setdefault(match[0], str(free_port())),
        PRELUDE + script,
    )
    script = script.replace("/tmp/", f"{folder}/")
    result = subprocess.run(
        ["timeout", "--foreground", str(120 * SLOW), "bash", "-c", script],
        cwd=SOURCE,
        env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    assert result.returncode == 0, result.stderr[-3000:]
    return result.stdout


def test_every_command_of_the_tutorial_succeeds(tmp_path):
    script = "".join(code_blocks("src/docs/tutorial/tutorial.md", "sh"))
    first, rest = script.split("mkdir -p policy\n")
    output = run_script(f"{first}{CHECK_DEFAULT_POLICY}mkdir -p policy\n{rest}", tmp_path)
    assert "queue_depth is 450 with a target of 100 per replica" in output
    assert "data.regent.scaling.desired_replicas" in output
    assert "PASS: " in output
    assert '"a critical service" (eu: critical.rego:3) asks for at least 6' in output
    assert (
        '"database connections" (eu: database.rego:3) has a budget of 80, with room for 8' in output
    )


def test_readme_rule_gives_its_decision_and_its_plan(tmp_path):
    write(str(tmp_path), "shop/policy/critical.rego", *code_blocks("README.md", "rego"))
    write(str(tmp_path), "shop/targets.yaml", *code_blocks("README.md", "yaml"))
    write(str(tmp_path), "shop/regent.yaml", "name: shop\nscopes: {eu: {bundle: policy}}\n")
    script = f"""{START_DAEMONS}
        regent apply -f shop
        until grep '"desired":6' /tmp/checkout.json; do sleep 0.2; done  # No call is needed.
        regent decisions
        sed -i 's/:= 6/:= 8/' shop/policy/critical.rego
        regent apply -f shop --dry-run || [ $? = 1 ]
    """
    output = " ".join(run_script(script, tmp_path).split())
    decision, plan = code_blocks("README.md", "text")
    assert " ".join(decision.split()) in output and " ".join(plan.split()) in output, output


def write_target_with_pool(folder):
    (target,) = code_blocks("README.md", "yaml")
    write(str(folder), "targets.yaml", target + "    parameters: {pool: 20}\n")


def test_rules_of_three_scopes_are_applied_explained_and_rolled_back(tmp_path):
    critical, database, *_ = code_blocks("src/docs/guides/policies.md", "rego")
    sale = code_blocks("src/docs/guides/layers.md", "rego")[1].replace('"web"', '"checkout"')
    write(str(tmp_path), "company/critical.rego", critical)
    write(str(tmp_path), "region/database.rego", database)
    write(str(tmp_path), "team/sale.rego", sale)
    write_target_with_pool(tmp_path)
    explain = "regent explain target checkout"
    script = f"""{START_DAEMONS}
        regent apply -f targets.yaml --name shop
        regent bundle push company --region '*'
        until grep '"desired":6' /tmp/checkout.json; do sleep 0.2; done  # No call is needed.
        {explain}
        regent bundle push region --region eu
        regent bundle push team --region eu --namespace shop
        until grep '"desired":10' /tmp/checkout.json; do sleep 0.2; done
        {explain}
        regent decisions
        regent bundle rollback --region eu --namespace shop
        while {explain} | head -n 1 | grep -e sale.rego -e database.rego; do sleep 0.2; done
    """
    output = run_script(script, tmp_path)
    assert "checkout: 6 replicas: a critical service (*: critical.rego:3)" in output
    assert (
        '6 -> 10 the rule "the sale" (eu/shop: sale.rego:3) asks for at least 15, and the rule '
        '"database connections" (eu: database.rego:3) has a budget of 200, with room for 10'
    ) in " ".join(output.split()), output


def test_policy_guide_shows_the_matches_of_its_first_two_rules(tmp_path):
    critical, database, *_ = code_blocks("src/docs/guides/policies.md", "rego")
    write(str(tmp_path), "policy/critical.rego", critical)
    write(str(tmp_path), "policy/database.rego", database)
    write_target_with_pool(tmp_path)
    script = f"""{START_DAEMONS}
        regent apply -f targets.yaml
        regent bundle push policy --region eu 2>&1
    """
    assert code_blocks("src/docs/guides/policies.md", "text")[0] in run_script(script, tmp_path)


def test_rules_of_the_guides_pass_their_tests_and_are_accepted_together(dev, tmp_path):
    for page in "policies", "autoscaling", "budgets":
        for text in code_blocks(f"src/docs/guides/{page}.md", "rego"):
            package = text.split()[1]
            write(str(tmp_path), f"{package}.rego", text)
    assert "PASS: 3/3" in run_regent("test", str(tmp_path)).out
    result = dev.regent("bundle", "push", str(tmp_path), "--region", "eu")
    assert result.code == 0, result


def test_bundle_of_settings_alone_is_accepted(dev, tmp_path):
    write(
        str(tmp_path), "data.json", json.dumps({"regent": {"targets": {"*": {"cooldown": "30s"}}}})
    )
    result = dev.regent("bundle", "push", str(tmp_path), "--region", "us")
    assert result.code == 0, result


RECIPES = [
    path
    for folder in ("rules", "team")
    for path in pathlib.Path(POLICIES, folder).rglob("*.rego")
    if not path.stem.endswith("_test")
]


def test_every_recipe_has_at_most_six_lines_and_a_test():
    for path in RECIPES:
        lines = re.findall(r"(?m)^\t*[^#\s].*", path.read_text())
        assert len(lines) <= 6, path
        has_rules = lines[0].startswith("package rules.")
        assert not has_rules or path.with_stem(f"{path.stem}_test").exists(), path


def test_manual_shows_every_recipe_as_it_is():
    shown = code_blocks("src/docs/guides/cookbook.md", "rego")
    assert sorted(shown) == sorted(path.read_text() for path in RECIPES)


def test_whole_cookbook_passes_the_strict_check_and_is_accepted(dev, tmp_path):
    for folder in "rules", "team":
        shutil.copytree(f"{POLICIES}/{folder}", tmp_path / folder)
    result = run_regent("policy", "check", "--strict", str(tmp_path))
    assert result.code == 0, result
    result = dev.regent("bundle", "push", str(tmp_path), "--region", "cookbook")
    assert result.code == 0, result


def test_printed_default_policy_is_the_librarys():
    with open(os.path.join(SOURCE, "policies/scaling/scaling.rego"), encoding="utf-8") as file:
        assert run_regent("policy", "default").out == file.read()


def test_input_schema_accepts_custom_gauges(tmp_path):
    schema = os.path.join(SOURCE, "src/decision/policy/schema/scaling-input.json")
    policy = write(
        str(tmp_path),
        "policy.rego",
        """\
package scaling
desired_replicas := ceil(input.metrics.queue_depth / 10)
calm if input.window.short.metrics.queue_depth < 5
""",
    )
    result = run_regent("check", "-s", schema, policy)
    assert result.code == 0, result.out + result.err
    write(str(tmp_path), "policy.rego", "package p\nx := input.metric.y\n")
    assert run_regent("check", "-s", schema, policy).code != 0


def test_input_schema_has_every_field_that_the_scaling_bundle_read_path():
    """Otherwise `bundle push` warns about the library's own policies."""
    schema = os.path.join(SOURCE, "src/decision/policy/schema/scaling-input.json")
    names = "scaling", "queue_depth", "latency_slo"
    result = run_regent(
        "policy",
        "check",
        "--ignore",
        "*_test.rego",
        "-s",
        schema,
        *(os.path.join(SOURCE, "policies", name) for name in names),
    )
    assert result.code == 0, result.out + result.err


# Unusual values for every data key. A region's data must not break a policy's own tests.
UNUSUAL_DATA = {
    "slo": {"*": {"objective": 0.5, "fast": 1, "low": 0.9}},
    "queues": {"*": {"drain": "1s", "rate": 99, "max_age": "1s"}},
    "external": {
        "calendar": {"time_zone": "Asia/Tokyo", "busy": ["2025-03-14"]},
        "costs": {"limits": {"shop": 0}, "prices": {"other": 9}},
        "database": {"connections": 1},
        "freeze": {"active": True},
        "gpus": {"max": 1, "priorities": {"search/train": 9}},
        "platform": {"max_replicas": 1},
        "sale": {"active": True},
        "services": {"critical": ["blog/checkout"], "degraded": ["payments"]},
        "shared": {"thresholds": {"error_rate": 0.9}},
    },
    "regent": {
        "targets": {"*": {"scale_down": {"stabilization": 0}}},
        "circuits": {"*": {"probes": 1, "ramp_step_duration": "1m"}},
    },
}


@pytest.mark.parametrize("modules", ["rules team", "scaling", "latency_slo", "queue_depth"])
def test_library_policy_passes_its_tests_with_any_data(tmp_path, modules):
    data = write(str(tmp_path), "data.json", json.dumps(UNUSUAL_DATA))
    paths = [os.path.join(SOURCE, "policies", name) for name in modules.split()]
    result = run_regent("test", "--timeout", f"{60 * SLOW:.0f}s", *paths, data)
    assert result.code == 0, result.out
