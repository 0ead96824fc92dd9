"""Runs the commands and policies in README.md and the tutorial, and checks the claims of
policies/README.md."""
import json
import os
import re
import subprocess

import pytest
from fleet import BUILD, SLOW, SOURCE, free_port, run_regent, write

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

# One burst of slow calls must cause exactly one step.
CHECK_SINGLE_STEP = """\
sleep 25
[ "$(regent decisions | grep -cE ' 3 -> [^3]')" = 0 ]
"""


def code_blocks(path, language, start=""):
    """Returns the fenced blocks of a language that follow the text `start`."""
    with open(os.path.join(SOURCE, path), encoding="utf-8") as file:
        text = file.read()
    return re.findall(rf"^```{language}\n(.*?)^```", text[text.index(start):], re.M | re.S)


def run_script(script, folder):
    """Runs shell code on free ports, with `folder` as /tmp, and returns its output."""
    ports = {}
    script = re.sub(r"\b74[12]\d\b", lambda match: ports.setdefault(
        match[0], str(free_port())), PRELUDE + script)
    script = script.replace("/tmp/", f"{folder}/").replace("$PWD/build/demo:", "")
    result = subprocess.run(["timeout", "--foreground", str(120 * SLOW), "bash", "-c", script],
                            cwd=SOURCE, env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"},
                            stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr[-3000:]
    return result.stdout


def test_quick_start_adds_exactly_one_replica(tmp_path):
    script = "".join(code_blocks("README.md", "sh", "## Quick start"))
    assert "p99 latency" in run_script(script + CHECK_SINGLE_STEP, tmp_path)


def test_every_command_of_the_tutorial_succeeds(tmp_path):
    output = run_script("".join(code_blocks("src/docs/tutorial/tutorial.md", "sh")), tmp_path)
    assert "PASS: " in output and "p99 latency is too high" in output


def test_example_policy_decides_as_described(tmp_path):
    for i, module in enumerate(code_blocks("README.md", "rego")):
        write(str(tmp_path), f"module{i}.rego", module)
    assert run_regent("check", str(tmp_path)).code == 0
    result = run_regent(
        "eval", "-d", str(tmp_path), "-I", "-f", "raw",
        "[data.scaling.desired_replicas, data.circuit_breaker.open, data.circuit_breaker.allow]",
        stdin=json.dumps({"current_replicas": 3, "metrics": {"error_rate": 0.2},
                          "request": {"metadata": {"role": "admin"}}}))
    assert json.loads(result.out) == [4, True, True]


def test_input_schema_accepts_custom_gauges(tmp_path):
    schema = os.path.join(SOURCE, "src/decision/pipeline/schema/scaling-input.json")
    policy = write(str(tmp_path), "policy.rego", """\
package scaling
desired_replicas := ceil(input.metrics.queue_depth / 10)
calm if input.window.short.metrics.queue_depth < 5
""")
    result = run_regent("check", "-s", schema, policy)
    assert result.code == 0, result.out + result.err
    write(str(tmp_path), "policy.rego", "package p\nx := input.metric.y\n")
    assert run_regent("check", "-s", schema, policy).code != 0


# Unusual values for every data key. A region's data must not break a policy's own tests.
UNUSUAL_DATA = {
    "thresholds": {"latency_ms": 5, "error_rate": 0.9, "max_replicas": 3,
                   "business_hours": {"zone": "Asia/Tokyo", "from": 0,
                                      "to": 23, "min": 7}},
    "tracked": {"*": {"cpu": 0.1, "latency_ms": 3}, "web": {"cpu": 9}},
    "slo": {"*": {"objective": 0.5, "fast": 1, "low": 0.9}},
    "queues": {"*": {"drain_s": 1, "rate": 99, "age_s": 1}},
    "depends": {"payments": {"requires": ["x"], "uses": ["y"]}},
    "zoned": {"payments": {"replicas": 2, "shares": {"a": 0.1}}},
    "steps": [{"after_s": 0, "priority": 9}],
    "external": {"calendar": {"holidays": ["2025-03-14"]},
                 "services": {"degraded": ["payments", "x"]}},
    "regent": {"targets": {"*": {"scale_down_stabilization_s": 0}},
               "circuits": {"*": {"permits": 1, "ramp_s": 60}}},
}


@pytest.mark.parametrize("modules", [
    "scaling circuit_breaker", "tracking", "latency_slo", "queue_depth",
    "business_hours tracking", "dependencies", "zones tracking",
    "recovery circuit_breaker",
])
def test_library_policy_passes_its_tests_with_any_data(
        tmp_path, modules):
    data = write(str(tmp_path), "data.json", json.dumps(UNUSUAL_DATA))
    paths = [os.path.join(SOURCE, "policies", name)
             for name in ["lib", *modules.split()]]
    result = run_regent("test", *paths, data)
    assert result.code == 0, result.out
