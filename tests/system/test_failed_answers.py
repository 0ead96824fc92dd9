"""Tests what the default policy and a user's rule do with failed answers, such as status 500."""
import json
import socket
import time

from harness.fleet import OK, free_port, wait_until, write

RULE = """package rules.streak

trip contains "too many failures in a row" if {
	input.name == "ruled"
	input.metrics.consecutive_failures >= 50
}
"""
ANSWERS = {"ok": False, "answered": True, "count": 500, "duration_ms": 5}
QUOTA = {"ok": False, "overload": True, "count": 500, "duration_ms": 5}
SUCCESS = {"ok": True, "duration_ms": 5}
# For each circuit: its spec, and the outcomes of one report.
STAY_CLOSED = {
    "mixed": ({}, [ANSWERS, SUCCESS]),
    "mixed-local": ({"scope": "agent"}, [ANSWERS, SUCCESS]),
    "retried": ({}, [{**ANSWERS, "attempts": 3}, SUCCESS]),
    "retried-local": ({"scope": "agent"}, [{**ANSWERS, "attempts": 3}, SUCCESS]),
    "quota": ({}, [QUOTA, SUCCESS]),
    "quiet": ({"settings": {"min_volume": 1000000}}, [ANSWERS]),
}
OPEN_LATE = {"broken": ({}, [ANSWERS]), "broken-local": ({"scope": "agent"}, [ANSWERS])}
OPEN_EARLY = {
    "ruled": ({}, [ANSWERS]),
    "threshold": ({"error_percent": 50}, [ANSWERS, SUCCESS]),
    "unstated": ({}, [{"ok": False}]),
    "unavailable": ({}, [{"ok": False, "overload": True, "answered": False}]),
}
# These circuits get their calls from statsd, with these statuses.
STATUSES = {"tagged-mixed": 50 * [500] + [200], "tagged-500": 50 * [500], "tagged-503": 50 * [503]}
STAY_CLOSED["tagged-mixed"] = OPEN_LATE["tagged-500"] = OPEN_EARLY["tagged-503"] = ({}, [])
CIRCUITS = {**STAY_CLOSED, **OPEN_LATE, **OPEN_EARLY}


def test_answers_open_a_circuit_only_by_a_rule_or_without_any_success(dev, tmp_path):
    write(str(tmp_path), "streak.rego", RULE)
    pushed = dev.regent("bundle", "push", str(tmp_path), "--region", "eu", "--create-region")
    assert pushed.code == OK, pushed
    for name, (spec, _) in CIRCUITS.items():
        text = json.dumps({"service": name, **spec})
        put = dev.regent("circuit", "put", f"eu/shop/circuit/{name}", "-", stdin=text)
        assert put.code == OK, put
    port, rule = free_port(), {"match": "*", "circuit": "$1", "signal": "calls"}
    config = {"sources": {"statsd": {"address": f"127.0.0.1:{port}", "rules": [rule]}}}
    agent = dev.agent(
        "eu", "eu", "--config", write(str(tmp_path), "agent.yaml", json.dumps(config))
    )
    wait_until(lambda: all(agent.peek(name).get("state") for name in CIRCUITS), 60, "the circuits")
    start, opened_s = time.monotonic(), {}

    def report_until_open():
        for name, (_, outcomes) in CIRCUITS.items():
            for outcome in outcomes:
                agent.outcomes({"circuit": name, **outcome})
                if agent.peek(name)["state"] != "closed":
                    opened_s.setdefault(name, time.monotonic() - start)
        for name, statuses in STATUSES.items():
            lines = "".join(f"{name}:5|ms|#status:{status}\n" for status in statuses)
            with socket.socket(type=socket.SOCK_DGRAM) as statsd:
                statsd.sendto(lines.encode(), ("127.0.0.1", port))
            if agent.peek(name)["state"] != "closed":
                opened_s.setdefault(name, time.monotonic() - start)
        return opened_s.keys() >= {*OPEN_LATE, *OPEN_EARLY}

    wait_until(report_until_open, 120, lambda: f"opened after: {opened_s}")
    assert not opened_s.keys() & STAY_CLOSED
    # The 20 s without a success are counted in whole seconds.
    assert min(opened_s[name] for name in OPEN_LATE) >= 19
    assert max(opened_s[name] for name in OPEN_EARLY) <= opened_s["broken"]
    explained = dev.regent("explain", "circuit", "eu/shop/circuit/mixed").out
    assert "answers such as status 500" in explained
