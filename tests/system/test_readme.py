"""Runs the commands and policies in README.md and the tutorial, and checks the claims of
policies/README.md. tests/integration/peers/test_haproxy_tutorial.py runs the tutorial with HAProxy.
"""
import json
import os
import re
import shutil
import subprocess

import pytest
from harness.fleet import BUILD, SLOW, SOURCE, code_blocks, free_port, run_regent, write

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
    assert "PASS: " in output and "p99 latency is too high" in output


def test_readme_example_is_applied_explained_and_rolled_back(tmp_path):
    (target,), (policy,), (commands,) = (
        code_blocks("README.md", language, "The idea") for language in ("yaml", "rego", "sh")
    )
    write(str(tmp_path), "targets.yaml", target)
    write(str(tmp_path), "policy/scaling.rego", policy)
    write(str(tmp_path), "previous/data.json", '{"regent": {}}')
    apply, push, explain, rollback = commands.splitlines()
    script = f"""{START_DAEMONS}
        {apply}
        regent bundle push previous --region eu
        {push}
        until grep '"desired":6' /tmp/checkout.json; do sleep 0.2; done  # No call is needed.
        {explain}
        {rollback}
        regent bundle show --region eu | grep 'version: 1'
    """
    output = run_script(script, tmp_path)
    assert "checkout: 6 replicas" in output
    assert "a critical service keeps at least 6 replicas" in output


def test_policy_that_extends_the_default_is_tested_and_accepted(dev, tmp_path):
    """The manifest's roots do not include the imported package."""
    folder = str(tmp_path)
    write(folder, "scaling.rego", code_blocks("src/docs/guides/autoscaling.md", "rego")[0])
    write(folder, ".manifest", json.dumps({"roots": ["scaling"]}))
    write(
        folder,
        "scaling_test.rego",
        """\
package scaling
test_tolerance_and_reservation if {
    spec := {"metrics": [{"resource": "cpu", "utilization": 70}]}
    busy := {"current_replicas": 10, "metrics": {"cpu_avg": 0.76}, "spec": spec}
    desired_replicas == 11 with input as busy
    desired_replicas == 20 with input as busy with input.spec.parameters as {"reserved": 99}
    "5 replicas are reserved" in reasons with input as busy
        with input.spec.parameters as {"reserved": 5}
}
""",
    )
    assert "PASS: 1/1" in run_regent("test", folder).out
    result = dev.regent("bundle", "push", folder, "--region", "eu")
    assert result.code == 0, result


def test_bundle_of_settings_alone_is_accepted(dev, tmp_path):
    write(
        str(tmp_path), "data.json", json.dumps({"regent": {"targets": {"*": {"cooldown": "30s"}}}})
    )
    result = dev.regent("bundle", "push", str(tmp_path), "--region", "us")
    assert result.code == 0, result


@pytest.mark.parametrize("region, opens", [("eu", True), ("us", False)])
def test_example_region_is_accepted_and_has_its_own_thresholds(dev, tmp_path, region, opens):
    for part in ("lib", "scaling", "circuit_breaker"):
        shutil.copytree(f"{SOURCE}/policies/{part}", tmp_path / part)
    for name in ("data.json", ".manifest"):
        shutil.copy(f"{SOURCE}/policies/regions/{region}/{name}", tmp_path)
    result = dev.regent("bundle", "push", str(tmp_path), "--region", f"library-{region}")
    assert result.code == 0, result
    result = run_regent(
        "eval",
        "-b",
        str(tmp_path),
        "-I",
        "-f",
        "raw",
        "data.circuit_breaker.open",
        stdin=json.dumps({"metrics": {"error_rate": 0.07}}),
    )
    assert json.loads(result.out) is opens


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
    names = "lib", "scaling", "tracking", "queue_depth", "latency_slo", "business_hours"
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
    "thresholds": {
        "latency_ms": 5,
        "error_rate": 0.9,
        "max_replicas": 3,
        "business_hours": {"time_zone": "Asia/Tokyo", "from": 0, "to": 23, "min": 7},
    },
    "tracked": {"*": {"cpu": 0.1, "latency_ms": 3}, "web": {"cpu": 9}},
    "slo": {"*": {"objective": 0.5, "fast": 1, "low": 0.9}},
    "queues": {"*": {"drain": "1s", "rate": 99, "max_age": "1s"}},
    "depends": {"payments": {"requires": ["x"], "uses": ["y"]}},
    "zoned": {"payments": {"replicas": 2, "shares": {"a": 0.1}}},
    "steps": [{"after": "0s", "priority": 9}],
    "external": {
        "calendar": {"holidays": ["2025-03-14"]},
        "services": {"degraded": ["payments", "x"]},
    },
    "regent": {
        "targets": {"*": {"scale_down": {"stabilization": 0}}},
        "circuits": {"*": {"probes": 1, "ramp_step_duration": "1m"}},
    },
}


@pytest.mark.parametrize(
    "modules",
    [
        "scaling circuit_breaker",
        "examples/step_scaling",
        "tracking",
        "latency_slo",
        "queue_depth",
        "business_hours tracking",
        "dependencies",
        "zones tracking",
        "recovery circuit_breaker",
    ],
)
def test_library_policy_passes_its_tests_with_any_data(tmp_path, modules):
    data = write(str(tmp_path), "data.json", json.dumps(UNUSUAL_DATA))
    paths = [os.path.join(SOURCE, "policies", name) for name in ["lib", *modules.split()]]
    result = run_regent("test", "--timeout", f"{60 * SLOW:.0f}s", *paths, data)
    assert result.code == 0, result.out
