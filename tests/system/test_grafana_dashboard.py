"""Tests the Grafana dashboard: its JSON structure, and its queries and those of the alert
rules against a real Prometheus that scrapes a real fleet.
"""
import json
import os
import re
import shutil
import urllib.parse

import pytest
from harness.fleet import OK, SOURCE, Process, free_port, http_get, wait_until, write

PANELS = {"row", "stat", "timeseries", "state-timeline"}
UNITS = {"short", "none", "ops", "reqps", "percentunit", "bytes", "s"}
MULTI_MEMBER_PANEL = "Member connectivity"  # This panel has no data with a single member.
POLICY = """package scaling

desired_replicas := 9 if input.current_replicas
"""
BREAKER = """package circuit_breaker

open if input.metrics.error_rate > 0.5
"""


def read(*parts):
    with open(os.path.join(SOURCE, "contrib", "integrations", *parts), encoding="utf-8") as file:
        return file.read()


def dashboard():
    return json.loads(read("grafana", "regent.json"))


def expressions():
    """Returns (panel title, PromQL expression) pairs, with all regions selected."""
    return [
        (
            panel["title"],
            target["expr"].replace("$region", "[^/]+").replace("$__rate_interval", "30s"),
        )
        for panel in dashboard()["panels"]
        for target in panel.get("targets", [])
    ]


def test_dashboard_json_is_well_formed():
    spec = dashboard()
    assert spec["uid"] == "regent" and spec["schemaVersion"] >= 36
    names = {v["name"] for v in spec["templating"]["list"]}
    assert names == {"datasource", "region"}
    panels = spec["panels"]
    assert len({p["id"] for p in panels}) == len(panels)
    occupied = set()
    for panel in panels:
        title, grid = panel["title"], panel["gridPos"]
        assert panel["type"] in PANELS, title
        assert grid["x"] >= 0 and grid["x"] + grid["w"] <= 24, title
        cells = {
            (x, y)
            for x in range(grid["x"], grid["x"] + grid["w"])
            for y in range(grid["y"], grid["y"] + grid["h"])
        }
        assert not cells & occupied, f"{title} overlaps another panel"
        occupied |= cells
        if panel["type"] == "row":
            continue
        assert panel["description"] and panel["targets"], title
        assert panel["datasource"]["uid"] == "${datasource}", title
        assert panel["fieldConfig"]["defaults"]["unit"] in UNITS, title
        refs = [target["refId"] for target in panel["targets"]]
        assert len(set(refs)) == len(refs), title
        for target in panel["targets"]:
            used = set(re.findall(r"\$(\w+)", target["expr"]))
            assert used <= names | {"__rate_interval"}, title


def prometheus_query(port, query):
    """Returns the result of a query, which may be empty, or None if the query fails."""
    status, text = http_get(port, "/api/v1/query?" + urllib.parse.urlencode({"query": query}))
    response = json.loads(text) if status != 0 else {}
    return response["data"]["result"] if response.get("status") == "success" else None


@pytest.mark.skipif(shutil.which("prometheus") is None, reason="prometheus is not installed")
def test_every_panel_query_returns_data(make_fleet, tmp_path):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    agent = fleet.agent("n1", "b1")
    agent.observe(3)
    for name, text in (("scaling.rego", POLICY), ("breaker.rego", BREAKER)):
        write(str(tmp_path), "bundle/" + name, text)
    assert fleet.regent("bundle", "push", str(tmp_path / "bundle"), "--region", "b1").code == OK
    fleet.regent_json(
        "target",
        "put",
        "b1/shop/deployment/web",
        "-",
        stdin=("min: 1\nmax: 5\nreplicas: 3\nactuator: {agent: n1}\n"),
    )
    # This target has no observed replicas, so the policy result is undefined.
    fleet.regent_json(
        "target", "put", "b1/shop/deployment/other", "-", stdin="min: 1\nmax: 5\nreplicas: 3\n"
    )
    fleet.regent_json(
        "circuit",
        "put",
        "b1/shop/circuit/pay",
        "-",
        stdin="service: pay\nsettings: {window: 10s, min_volume: 10}\n",
    )
    # The targets have no traffic, so this rollout needs attention.
    write(str(tmp_path), "bundle/scaling.rego", POLICY.replace("9", "4"))
    fleet.regent_json(
        "bundle",
        "push",
        str(tmp_path / "bundle"),
        "--region",
        "b1",
        "--replay",
        "0",
        "--shadow",
        "1s",
    )
    port = free_port()
    config = write(
        str(tmp_path),
        "prometheus.yml",
        json.dumps(
            {
                "global": {"scrape_interval": "1s", "scrape_timeout": "1s"},
                "scrape_configs": [
                    {
                        "job_name": "regent",
                        "static_configs": [
                            {
                                "targets": [
                                    f"127.0.0.1:{fleet.any().http}",
                                    f"127.0.0.1:{agent.http}",
                                ]
                            }
                        ],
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

    def has_result(query):
        agent.outcomes({"circuit": "pay", "ok": False, "count": 20})
        return prometheus_query(port, query)

    try:
        wait_until(lambda: http_get(port, "/-/ready")[0] == 200, 60, "Prometheus is ready")
        for title, query in expressions():
            if title != MULTI_MEMBER_PANEL:
                wait_until(lambda q=query: has_result(q), 60, f"{title}: {query}")
            assert prometheus_query(port, query) is not None, query
        for query in re.findall(r"^\s*expr: (.*)$", read("prometheus", "regent.rules.yml"), re.M):
            assert prometheus_query(port, query) is not None, query
    finally:
        process.kill()
