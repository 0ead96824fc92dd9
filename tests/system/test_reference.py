"""`regent help TOPIC`, its manual pages and its page: nothing of the tables is missing,
and every example does what it says."""
import json
import os
import re
import subprocess

import pytest
from fleet import BUILD, OK, REFUSED, SLOW, SOURCE, USAGE, free_port, run_regent

TOPIC_FILES = os.path.join(SOURCE, "src/docs/reference")
TOPICS = sorted(name[:-3] for name in os.listdir(TOPIC_FILES))


def read(*path):
    with open(os.path.join(SOURCE, *path), encoding="utf-8") as file:
        return file.read()


def said(topic):
    """Its text in one line, as it may be wrapped anywhere."""
    answer = run_regent("help", topic)
    assert answer.code == OK, answer
    return re.sub(r"\s+", " ", answer.out)


@pytest.mark.parametrize("topic,table,row", [
    ("metrics", "base/telemetry.def", r'^X\(\w+,\s*"(\w+)"'),
    ("errors", "base/err.def", r"^X\((\w+),"),
    ("errors", "cli/core/exit.def", r"^X\(\w+, (\d+),"),
    ("limits", "base/resource_limits.def", r"^LIMIT\(\w+, (\d+),"),
    ("manifest", "opa/bundle/manifest.def", r"^(?:KEY|ENTRY)\((\w+), "),
    ("target", "storage/state/spec.def", r'^(?:SPEC|CHOICE)\(TARGET, "(\w+)"'),
    ("circuit", "storage/state/spec.def", r'^(?:SPEC|CHOICE)\(CIRCUIT, "(\w+)"'),
    ("settings", "decision/settings/settings.def", r"^(?:TARGET|CIRCUIT)\w*\((\w+),"),
    ("sources", "metrics/collect/keys.h", r"^\tFIELD\((\w+),"),
    ("sources", "metrics/collect/signal.def", r'^X\(\w+, "(\w+)"'),
    ("input", "decision/pipeline/schema/scaling-input.json", r'^ {4}"(\w+)": \{'),
    ("input", "decision/pipeline/schema/circuit-input.json", r'^ {4}"(\w+)": \{'),
    ("input", "decision/pipeline/schema/scaling-answer.json", r'^ {4}"(\w+)": \{'),
    ("input", "decision/pipeline/schema/circuit-answer.json", r'^ {4}"(\w+)": \{'),
])
def test_a_topic_has_every_row_of_its_table(topic, table, row):
    rows, text = re.findall(row, read("src", table), re.M), said(topic)
    assert len(rows) > 2
    for name in rows:
        assert re.search(rf"\* (\S+[.\[\]])?{name}(_total|_info|_bucket)?[ :]", text), name


def undescribed(schema, path=""):
    """Properties of a schema that do not say what they are."""
    for name, inner in schema.get("properties", {}).items():
        if "description" not in inner:
            yield path + name
        yield from undescribed(inner, f"{path}{name}.")
    for inner in [schema.get("additionalProperties"), schema.get("items"),
                  *schema.get("anyOf", [])]:
        if isinstance(inner, dict):
            yield from undescribed(inner, path + "*.")


def test_every_field_of_the_schemas_says_what_it_is():
    for folder in ("decision/pipeline", "agent/ingest"):
        for name in os.listdir(os.path.join(SOURCE, "src", folder, "schema")):
            schema = json.loads(read("src", folder, "schema", name))
            assert not list(undescribed(schema)), name


def test_each_topic_is_a_manual_page_and_a_part_of_the_page():
    page = run_regent("help", "--html").out
    listed = run_regent("help").out
    assert page.startswith("<!DOCTYPE html>") and "{{" not in page
    for topic in TOPICS:
        manual = run_regent("help", topic, "--man").out
        assert manual.startswith(f".TH regent\\-{topic} 7") and "\n.SH NAME\n" in manual
        assert f'<section id="{topic}">' in page
        assert re.search(rf"^  {topic}  +\S", listed, re.M), topic


def examples():
    """The indented lines below each heading "Example", one topic after the other."""
    for topic in TOPICS:
        for part in re.findall(r"^## Example\n(.*?)(?=^## |\Z)",
                               read(TOPIC_FILES, f"{topic}.md"), re.M | re.S):
            lines = [line[4:] or "\n" for line in part.splitlines(True)
                     if line.startswith("    ") or line == "\n"]
            yield "".join(lines).replace("/tmp/reference", f"/tmp/{topic}")


BEGIN = """\
set -e
regentd --dev --admin-socket "$REGENT_SOCKET" --http-address 127.0.0.1:7413 \\
    --feed-address tcp://127.0.0.1:7410 --ask-address tcp://127.0.0.1:7411 \\
    --report-address tcp://127.0.0.1:7412 &
trap 'kill $(jobs -p); wait' EXIT
until regent status; do sleep 0.1; done
"""


def test_every_example_works(tmp_path):
    """In one shell, beside a controller with the ports that they name."""
    ports = {}
    text = (BEGIN + "\n".join(examples())).replace("/tmp/", f"{tmp_path}/")
    text = re.sub(r"\b74[12]\d\b", lambda found: ports.setdefault(
        found[0], str(free_port())), text)
    env = {**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}",
           "REGENT_SOCKET": str(tmp_path / "socket")}
    done = subprocess.run(["bash", "-c", text], capture_output=True, env=env,
                          stdin=subprocess.DEVNULL, text=True, timeout=60 * SLOW)
    assert done.returncode == 0, done.stderr[-3000:]
    assert "it ended with 66" in done.stdout and '"replicas": 3' in done.stdout


# -- JSON Schemas ---------------------------------------------------------------

TARGET = {"min": 1, "max": 9}
CIRCUIT = {"service": "payments"}
SPECS = [("target", {**TARGET, **more}) for more in [
    {}, {"replicas": 3}, {"mode": "observe"}, {"mode": "shadow"}, {"mode": 1},
    {"min": -1}, {"min": "1"}, {"max": 1.5}, {"min_replicas": 1},
    {"actuator": {"agent": "node-1"}}, {"actuator": {"agent": "no/de"}},
    {"actuator": {"labels": {"role": "scaler"}}}, {"actuator": {"labels": {}}},
    {"actuator": {"agent": "a", "labels": {"b": "c"}}}, {"actuator": {}},
    {"actuator": {"agnet": "a"}}, {"actuator": "node-1"},
    {"depends_on": ["eu/shop/circuit/payments"]}, {"depends_on": ["payments"]},
    {"depends_on": ["eu/shop/deployment/web"]}, {"depends_on": "payments"},
    {"queries": {"depth": "sum(x)"}}, {"queries": {"depth": ""}},
    {"queries": {"a b": "sum(x)"}}, {"gauges": {"depth": "sum"}},
    {"gauges": {"depth": "mean"}}, {"gauges": {"cpu_avg": "sum"}},
    {"gauges": {f"g{i}": "sum" for i in range(9)}}, {"labels": {"a": "b"}},
    {"labels": {"a": 1}}, {"agents": ["a"]}, {"agents": [1]},
    {"hook_ms": 99}, {"settings": {"down_window_s": 60}},
    {"settings": {"down_window": 60}}, {"settings": {"prefer": "speed"}},
]] + [("target", {"min": 1}), ("target", [])] + [("circuit", {**CIRCUIT, **more}) for more in [
    {}, {"scope": "zone"}, {"scope": "planet"}, {"each": "instance"}, {"each": "zone"},
    {"mode": "shadow"}, {"mode": "observe"}, {"service": "a b"}, {"service": ""},
    {"min_volume": 0}, {"permits": 10}, {"settings": {"slow_ms": 100}},
    {"settings": {"slow_ms": -1}}, {"settings": {"down_window_s": 1}}, {"min": 1},
]] + [("circuit", {})]


def test_schemas_say_what_a_controller_says(dev, tmp_path):
    """Judged by the engine's own json.match_schema."""
    schemas = {kind: json.loads(run_regent("help", kind, "--schema").out)
               for kind in ("target", "circuit")}
    (tmp_path / "data.json").write_text(json.dumps({"schemas": schemas}))
    judged = run_regent(
        "eval", "-d", str(tmp_path / "data.json"), "-I", "-f", "raw",
        "[json.match_schema(x[1], data.schemas[x[0]])[0] | some x in input]",
        stdin=json.dumps(SPECS))
    assert judged.code == OK, judged
    for (kind, spec), good in zip(SPECS, json.loads(judged.out)):
        put = dev.regent(kind, "put", f"eu/shop/{kind}/x", "-", stdin=json.dumps(spec))
        assert (put.code == OK) == good, (kind, spec, put)


def test_a_schema_is_of_targets_and_circuits_only():
    assert run_regent("help", "hook", "--schema").code == USAGE


# -- regent check ---------------------------------------------------------------


def checked(folder, text, *words, manifest=None):
    """How `regent check` ends with this policy, and what it says."""
    (folder / "policy.rego").write_text(text)
    if manifest is not None:
        (folder / ".manifest").write_text(json.dumps(
            {"metadata": {"regent": manifest}}))
    return run_regent("check", str(folder), *words)


@pytest.mark.parametrize("package,ref,good", [
    ("scaling", "input.metrics.p99_latency_ms", True),
    ("scaling", "input.metrics.p99_latency", False),
    ("scaling", "input.window.short.metrics.eror_rate", False),
    ("scaling", "input.curent_replicas", False),
    ("scaling", "input.metrics.queue_depth", True),  # a gauge
    ("scaling", "input.metrics.p95_latency_ms", True),  # a query
    ("circuit_breaker", "input.metrics.consecutive_failures", True),
    ("circuit_breaker", "input.metrics.queue_depth", False),
    ("circuit_breaker", "input.current_replicas", False),
    ("mine", "input.metrics.p99_latency", True),  # decides nothing
])
def test_check_knows_the_input_of_what_decides(tmp_path, package, ref, good):
    answer = checked(tmp_path, f"package {package}\n\nx := {ref}\n")
    assert (answer.code == OK) == good, answer
    assert good or f"policy.rego:3: rego_type_error: undefined ref: {ref}" in answer.err


def test_check_goes_by_the_manifest_and_by_other_schemas(tmp_path):
    text = "package mine\n\nratio := input.metrics.p99_latency\n"
    assert checked(tmp_path, text, manifest={"scaling": "mine"}).code != OK
    assert checked(tmp_path, text, manifest={"scaling": "mine", "circuit": "mine"}).code == OK
    (tmp_path / "schema.json").write_text('{"type": "object"}')
    assert checked(tmp_path, text, "-s", str(tmp_path / "schema.json")).code == OK


def test_a_push_finds_misspelt_names_too(dev, tmp_path):
    text = "package scaling\n\ndefault ratio := 1\n\nratio := input.metrics.{}\n"

    def push(name, *words):
        (tmp_path / "policy.rego").write_text(text.format(name))
        return dev.regent("bundle", "push", str(tmp_path), "--region", "xy", *words)
    answer = push("p99_latency", "--strict")
    assert answer.code == REFUSED and "undefined ref: input.metrics.p99_latency" in answer.err
    answer = push("p99_latency")
    assert answer.code == OK and "undefined ref: input.metrics.p99_latency" in answer.err
    answer = push("p99_latency_ms", "--strict")
    assert answer.code == OK and answer.err == ""


def test_check_asks_for_the_metrics_of_a_region(dev, tmp_path):
    spec = {**TARGET, "gauges": {"p99_latency": "max"}, "queries": {"depth": "sum(x)"}}
    assert dev.regent("target", "put", "xx/shop/deployment/web", "-",
                      stdin=json.dumps(spec)).code == OK

    def code(ref):
        (tmp_path / "policy.rego").write_text(f"package scaling\n\nx := input.metrics.{ref}\n")
        return run_regent("check", str(tmp_path), "--region", "xx",
                          env={"REGENT_SOCKET": dev.any().socket}).code
    assert code("p99_latency") == code("depth") == code("cpu_avg") == OK
    assert code("queue_depth") != OK
