"""What README.md and that of the policies say, as it stands there."""
import json
import os
import re
import subprocess

import pytest
from fleet import BUILD, SLOW, SOURCE, free_port, run_regent, write

# What a reader does without being told: the answer comes a little later. It is one
# step, whoever looks again.
PATIENCE = """\
until ./regent decisions | grep -q ' 2 -> 3 '; do sleep 0.5; done
sleep 25
[ "$(./regent decisions | grep -cE ' 3 -> [^3]')" = 0 ]
"""


def tour():
    """The indented lines of its section."""
    with open(os.path.join(SOURCE, "README.md"), encoding="utf-8") as file:
        section = re.search(r"^## Five minutes\n(.*?)^## ", file.read(),
                            re.M | re.S)
    return "".join(re.findall(r"^    (.*\n)", section[1], re.M))


def script(folder):
    """The same with free ports, our own folder, and some patience."""
    text = tour().replace("/tmp/", folder + "/")
    for port in ("7410", "7411", "7412", "7420"):
        text = text.replace(port, str(free_port()))
    feed, ask, report = re.search(r"controllers (\S+),(\S+),(\S+)",
                                  text).groups()
    agent = re.search(r"curl -s http://([^/]+)/", text)[1]
    text = text.replace("regent-agent ",
                        f"regent-agent --http-address {agent} ")
    text = text.replace("cd build/demo", f"cd '{BUILD}'")
    text = text.replace("regentd --dev", f"regentd --dev --feed-address {feed}"
                        f" --ask-address {ask} --report-address {report}"
                        f" --http-address 127.0.0.1:{free_port()}")
    text = text.replace("../../policies", os.path.join(SOURCE, "policies"))
    text = re.sub(r"&$", f"&\nsleep {2 * SLOW}", text, flags=re.M)
    text = text.replace("./regent explain", PATIENCE + "./regent explain", 1)
    return "trap 'kill %1 %2; wait' EXIT\nset -ex\n" + text


def test_every_command_of_the_tour_succeeds(tmp_path):
    done = subprocess.run(["bash", "-c", script(str(tmp_path))],
                          stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=120 * SLOW)
    assert done.returncode == 0, done.stderr[-3000:]
    assert "p99 latency" in done.stdout and "PASS: " in done.stdout


def test_the_schema_of_the_input_has_room_for_gauges(tmp_path):
    schema = os.path.join(SOURCE, "src/decision/pipeline/schema/scaling-input.json")
    policy = write(str(tmp_path), "policy.rego", """\
package scaling
desired_replicas := ceil(input.metrics.queue_depth / 10)
calm if input.window.short.metrics.queue_depth < 5
""")
    answer = run_regent("check", "-s", schema, policy)
    assert answer.code == 0, answer.out + answer.err
    write(str(tmp_path), "policy.rego", "package p\nx := input.metric.y\n")
    assert run_regent("check", "-s", schema, policy).code != 0


# Data as no test expects them: a region's own must not fail a policy's tests.
ODD = {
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
    "regent": {"targets": {"*": {"down_window_s": 0}},
               "circuits": {"*": {"permits": 1, "ramp_s": 60}}},
}


@pytest.mark.parametrize("modules", [
    "scaling circuit_breaker", "tracking", "latency_slo", "queue_depth",
    "business_hours tracking", "dependencies", "zones tracking",
    "recovery circuit_breaker",
])
def test_a_bundle_of_a_policy_passes_its_tests_whatever_the_data(
        tmp_path, modules):
    data = write(str(tmp_path), "data.json", json.dumps(ODD))
    paths = [os.path.join(SOURCE, "policies", name)
             for name in ["lib", *modules.split()]]
    answer = run_regent("test", *paths, data)
    assert answer.code == 0, answer.out
