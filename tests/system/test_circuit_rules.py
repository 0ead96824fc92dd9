"""Tests the composable rules of circuits from a bundle to the agent's callers."""
import http.client
import json
import re

import pytest
from harness.fleet import OK, REFUSED, wait_until, write

FILES = {
    "errors.rego": """package rules.errors

trip contains "2% errors\\r\\nin Köln" if {
	input.name == "pay"
	input.metrics.error_rate > 0.02
}

settings := {"timeout": "2s"}
""",
    "admin.rego": """package rules.admin

exempt contains "an administrator" if input.request.metadata.role == "admin"
""",
    # This verdict admits the calls, but must neither undo `trip` nor overrule `exempt`.
    "verdict.rego": """package circuit_breaker

allow if input.metrics.error_rate < 0.1

deny if not allow
""",
}
TEAM_FILES = {
    "shop.rego": 'package rules.shop\n\nsettings := {"timeout": "9s", "max_concurrency": 50}\n'
}
REASON = "2% errors  in Köln"


def push(fleet, region, folder, files, *options):
    for name, source in files.items():
        write(str(folder), name, source)
    return fleet.regent(
        "bundle", "push", str(folder), "--region", region, "--create-region", *options
    )


def request(agent, path, body=None):
    """Returns the response's headers and its first line."""
    connection = http.client.HTTPConnection("127.0.0.1", agent.http, timeout=30)
    try:
        connection.request(
            "POST" if body else "GET", path, body and json.dumps(body), {"x-regent-circuit": "pay"}
        )
        response = connection.getresponse()
        return response.headers, response.readline()
    finally:
        connection.close()


def check(agent, role):
    _, line = request(agent, "/v1/circuits/pay/check", {"request": {"metadata": {"role": role}}})
    answer = json.loads(line)
    return answer["allow"], answer["reason"]


@pytest.mark.parametrize("scope", ["fleet", "agent"])
def test_callers_get_the_reason_the_exemption_and_the_settings(dev, tmp_path, scope):
    region = f"by-{scope}"
    pushed = push(dev, region, tmp_path / "region", FILES)
    assert pushed.code == OK, pushed
    pushed = push(dev, region, tmp_path / "team", TEAM_FILES, "--namespace", "shop")
    assert pushed.code == OK, pushed
    for name in ("pay", "search"):
        spec = {"service": name, "scope": scope, "settings": {"open_duration": "10m"}}
        put = dev.regent(
            "circuit", "put", f"{region}/shop/circuit/{name}", "-", stdin=json.dumps(spec)
        )
        assert put.code == OK, put
    agent = dev.agent(region, region)
    wait_until(
        lambda: agent.peek("search").get("settings") == {"timeout_ms": 2000, "max_concurrency": 50},
        60,
        "the agent has the merged settings",
    )

    def is_open():
        for name in ("pay", "search"):
            agent.outcomes(
                {"circuit": name, "ok": True, "count": 95},
                {"circuit": name, "ok": False, "count": 5},
            )
        return agent.peek("pay")["state"] == "open"

    wait_until(is_open, 90, "the rule opens the circuit")
    wait_until(lambda: check(agent, "admin") == (True, "an administrator"), 60, "the exemption")
    assert check(agent, "guest") == (False, REASON)
    assert agent.circuit("pay")["reason"] == REASON
    assert agent.circuit("search")["state"] == "closed"
    _, line = request(agent, "/v1/watch?circuits=pay")
    assert json.loads(line)["circuits"]["pay"]["reason"] == REASON
    _, line = request(agent, "/v1/authz/")
    assert json.loads(line)["reason"] == REASON
    for proxy in ("nginx", "haproxy"):
        headers, _ = request(agent, f"/v1/proxy/{proxy}?circuit=pay")
        assert headers["x-regent-reason"] == "2% errors  in K%C3%B6ln"

    def explained():
        return dev.regent("explain", "circuit", f"{region}/shop/circuit/pay").out

    wait_until(lambda: f"({region}: errors.rego:3)" in explained(), 60, explained)
    assert f'settings: {{"timeout":"2s"}} ({region}: errors.rego:8)' in explained()
    if scope != "agent":  # Only the controllers record the first cause of an incident.
        assert re.search(r"(?m)^Cause: .*2% errors", explained()), explained()
    pushed = push(dev, region, tmp_path / "team", TEAM_FILES, "--namespace", "shop")
    assert re.search(r"settings .*shop.rego:3 +2 ", pushed.out + pushed.err), pushed


@pytest.mark.parametrize("package", ["rules.calls", 'teams["my-shop"]'])
def test_misspelled_setting_is_refused(dev, tmp_path, package):
    source = f'package {package}\n\nsettings := {{"timout": "1s"}}\n'
    pushed = push(dev, "misspelled", tmp_path, {"c.rego": source})
    assert pushed.code == REFUSED and "c.rego:3" in pushed.err, pushed


def test_agent_that_restarts_during_probes_admits_calls_again(dev, tmp_path):
    """Its permits are void, so its callers have no outcome to report."""
    assert push(dev, "restart", tmp_path, {"errors.rego": FILES["errors.rego"]}).code == OK
    spec = {"service": "pay", "settings": {"open_duration": "1s", "probe_timeout": "3s"}}
    put = dev.regent("circuit", "put", "restart/shop/circuit/pay", "-", stdin=json.dumps(spec))
    assert put.code == OK, put
    agent = dev.agent("restart", "restart")
    wait_until(lambda: agent.peek("pay").get("settings"), 60, "the agent has the circuit")
    agent.outcomes(
        {"circuit": "pay", "ok": False, "count": 4}, {"circuit": "pay", "ok": True, "count": 100}
    )
    wait_until(lambda: agent.peek("pay")["state"] == "half_open", 60, "probes begin")
    agent.stop()
    agent.start()
    wait_until(lambda: agent.peek("pay").get("state") == "half_open", 60, "the agent is back")
    wait_until(lambda: check(agent, "guest")[0], 60, "a call passes")
