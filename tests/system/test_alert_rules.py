"""Tests the alert rules in contrib/integrations/prometheus, and /metrics as a real Prometheus
scrapes it.
"""
import json
import os
import re
import shutil
import subprocess
import urllib.parse

import pytest
from harness.fleet import OK, SOURCE, Process, free_port, http_get, wait_until, write

RULES = os.path.join(SOURCE, "contrib", "integrations", "prometheus")
needs_promtool = pytest.mark.skipif(
    shutil.which("promtool") is None, reason="promtool is not installed"
)
needs_prometheus = pytest.mark.skipif(
    shutil.which("prometheus") is None, reason="prometheus is not installed"
)


def read(*parts):
    with open(os.path.join(SOURCE, *parts), encoding="utf-8") as file:
        return file.read()


def metric_table():
    """Returns {sample name: label names} for the metrics in telemetry.def."""
    rows = re.findall(
        r'^X\(\w+,\s*"(\w+)", (\w+), "([^"]*)"', read("src", "base", "telemetry.def"), re.M
    )
    suffix = {"COUNTER": "_total", "INFO": "_info", "HISTOGRAM": "_bucket"}
    extra_labels = {"STATESET": "{name}", "HISTOGRAM": "le"}
    return {
        name + suffix.get(kind, ""): set(labels.split())
        | ({extra_labels[kind].format(name=name)} if kind in extra_labels else set())
        for name, kind, labels in rows
    }


def test_metric_table_is_parsed():
    table = metric_table()
    assert len(table) > 30
    assert table["regent_target_limited"] == {"target", "guard"}
    assert table["regent_circuit_opens_total"] == {"circuit"}


def test_rules_use_only_existing_metrics_and_labels():
    table = metric_table()
    expressions = re.findall(
        r"^\s*expr: (.*)$", read("contrib", "integrations", "prometheus", "regent.rules.yml"), re.M
    )
    assert len(expressions) >= 15
    for expression in expressions:
        names = set(re.findall(r"\bregent_\w+", re.sub(r"{[^}]*}", "", expression)))
        assert names, expression
        for name in names:
            assert name in table, f"{name} in {expression}"
        labels = set(re.findall(r'label_replace\([^"]*"(\w+)"', expression))
        labels = labels.union(*(table[name] for name in names))
        for inside in re.findall(r"{([^}]*)}", expression):
            for label in re.findall(r"(\w+)\s*[=!]", inside):
                assert label in labels | {"alertname"}, f"{label} in {expression}"
        for inside in re.findall(r"\b(?:by|on) \(([^)]*)\)", expression):
            for label in inside.replace(",", " ").split():
                assert label in labels | {"instance"}, expression


@needs_promtool
@pytest.mark.parametrize(
    "args",
    [
        ("check", "rules", "regent.rules.yml"),
        ("test", "rules", "regent.rules.test.yml"),
        ("check", "config", "prometheus.yml"),
    ],
)
def test_promtool_accepts_rules(args):
    completed = subprocess.run(
        ["promtool", *args], cwd=RULES, timeout=600, capture_output=True, text=True
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr


def prometheus_query(port, query):
    status, text = http_get(port, "/api/v1/query?" + urllib.parse.urlencode({"query": query}))
    return json.loads(text)["data"]["result"] if status == 200 else []


@needs_prometheus
def test_prometheus_scrapes_controller_and_fires_alert(make_fleet, tmp_path):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    key, circuit = "m1/shop/deployment/web", "m1/shop/circuit/pay"
    write(str(tmp_path), "bundle/scaling.rego", "package scaling\n\ndesired_replicas := 9\n")
    assert fleet.regent("bundle", "push", str(tmp_path / "bundle"), "--region", "m1").code == OK
    fleet.regent_json("target", "put", key, "-", stdin="min: 1\nmax: 9\nreplicas: 3\n")
    fleet.regent_json("circuit", "put", circuit, "-", stdin="service: pay\n")
    assert fleet.regent("target", "override", key, "--replicas", "4").code == OK
    assert fleet.regent("circuit", "override", circuit, "open").code == OK
    port = free_port()
    config = write(
        str(tmp_path),
        "prometheus.yml",
        json.dumps(
            {
                "global": {
                    "scrape_interval": "1s",
                    "scrape_timeout": "1s",
                    "evaluation_interval": "1s",
                },
                "rule_files": [os.path.join(RULES, "regent.rules.yml")],
                "scrape_configs": [
                    {
                        "job_name": "regentd",
                        "static_configs": [{"targets": [f"127.0.0.1:{fleet.any().http}"]}],
                    }
                ],
            }
        ),
    )
    process = Process(
        "prometheus",
        [
            "prometheus",
            "--config.file",
            config,
            "--storage.tsdb.path",
            str(tmp_path / "tsdb"),
            "--web.listen-address",
            f"127.0.0.1:{port}",
        ],
        str(tmp_path / "log"),
    ).start()
    try:
        for query, value in (
            ("up", "1"),
            ("regent_raft_is_leader", "1"),
            (f'regent_target_desired_replicas{{target="{key}"}}', "4"),
            (f'regent_target_proposed_replicas{{target="{key}"}}', "9"),
            (f'regent_target_limited{{target="{key}",guard="override"}}', "1"),
            ('regent_circuit_mode{regent_circuit_mode="forced_open"}', "1"),
            ('regent_problems{type="override"} and on (instance) regent_raft_is_leader', "2"),
            ('ALERTS{alertname="RegentTargetOverridden"}', "1"),
        ):
            wait_until(
                lambda q=query, v=value: [s["value"][1] for s in prometheus_query(port, q)] == [v],
                60,
                query,
            )
        # The series of a deleted target disappear.
        assert fleet.regent("target", "delete", key).code == OK
        wait_until(
            lambda: not prometheus_query(port, "regent_target_desired_replicas"),
            60,
            "a deleted target has no series",
        )
    finally:
        process.kill()


def test_followers_export_no_target_metrics(make_fleet):
    fleet = make_fleet(3, "--scaling-interval", "1s")
    key = "m2/shop/deployment/web"
    fleet.regent_json("target", "put", key, "-", stdin="min: 1\nmax: 9\nreplicas: 3\n")
    line = f'regent_target_desired_replicas{{target="{key}"}}'
    leader = fleet.leader()
    wait_until(lambda: leader.metric(line) == 3, 30, "the leader exports the target")
    wait_until(
        lambda: all(c.metric(line) == 0 for c in fleet.followers()), 30, "no follower exports it"
    )
