"""Tests `regent report` with real controllers and an agent."""
import json
import threading

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, NOTFOUND, OK, wait_until, write

# The namespace, the replicas that run, and the queue depth. One replica serves 10.
WORKLOADS = {
    "wasteful": ("shop", 10, 40),
    "same": ("shop", 4, 40),
    "short": ("mail", 2, 60),
    "silent": ("mail", 9, None),
    "enforced": ("mail", 4, 40),
    "capped": ("mail", 30, 300),
}
MARKUP = "<script>alert(1)</script>"
POLICY = f"""package scaling

desired_replicas := data.regent.scaling.desired_replicas

cause := "{MARKUP}"
"""
BELOW = "estimated_minutes_below_needed"


def key(name):
    return f"eu/{WORKLOADS[name][0]}/deployment/{name}"


def rows(source, *args):
    return {
        row["key"].split("/")[-1]: row for row in source.regent_json("report", *args)["targets"]
    }


def covered_s(source):
    return round(rows(source).get("same", {}).get("covered_hours", 0) * 3600)


def send_signals(agent, stop):
    while not stop.wait(0.3):
        for name, (_, replicas, depth) in WORKLOADS.items():
            agent.post(
                "/v1/signals",
                {
                    "target": name,
                    "replicas": replicas,
                    "ready": replicas,
                    **({"gauges": {"depth": depth}} if depth else {}),
                },
            )


@pytest.fixture(scope="module", name="fleet")
def observing_fleet(tmp_path_factory):
    with running_fleet(3, "--scaling-interval", "1s", *FAST_ELECTION) as fleet:
        assert "nothing to compare" in fleet.regent("report").out
        bundle = str(tmp_path_factory.mktemp("bundle"))
        write(bundle, "scaling.rego", POLICY)
        fleet.regent_json("bundle", "push", bundle, "--region", "eu")
        for name in WORKLOADS:
            fleet.regent_json(
                "target",
                "put",
                key(name),
                "-",
                stdin=json.dumps(
                    {
                        "min": 1,
                        "max": 20,
                        "actuator": {"agent": "n1"},
                        "mode": "enforce" if name == "enforced" else "observe",
                        "metrics": [{"name": "depth", "per_replica": 10}],
                        "settings": {"window": "10s", "scale_down": {"stabilization": 0}},
                    }
                ),
            )
        stop = threading.Event()
        sender = threading.Thread(
            target=send_signals, args=(fleet.agent("n1", "eu", hook=()), stop)
        )
        sender.start()
        try:
            wait_until(
                lambda: {key("wasteful"), key("short"), key("capped")}
                <= {row["key"] for row in fleet.regent_json("report")["largest_differences"]},
                90,
                lambda: f"three targets differ: {fleet.regent('report').out}",
            )
            yield fleet
        finally:
            stop.set()
            sender.join()


def test_figures_follow_the_load_and_exclude_gaps(fleet):
    found = rows(fleet)
    assert set(found) == set(WORKLOADS) - {"enforced"}
    assert found["same"]["estimated_saving"]["replica_hours"] == 0
    assert found["same"]["actual"][BELOW] == found["same"]["regent"][BELOW] == 0
    assert 0 < found["wasteful"]["estimated_saving"]["percent"] <= 60
    short = found["short"]
    assert short["estimated_saving"]["percent"] < 0
    assert short["actual"][BELOW] == pytest.approx(short["covered_hours"] * 60, abs=0.01)
    capped = found["capped"]
    assert (
        capped["estimated_saving"]["percent"] == 0 < capped["regent"]["estimated_minutes_limited"]
    )
    assert capped["estimated_saving"]["uncounted_replica_hours"] > 0
    assert found["silent"]["covered_hours"] == 0
    assert found["silent"]["estimated_saving"]["replica_hours"] is None
    assert "depth" in found["silent"]["gap_reason"]
    largest = fleet.regent_json("report", "wasteful")["largest_differences"][0]
    assert [largest[k] for k in ("actual", "estimated_regent", "estimated_needed")] == [10, 4, 4]


def test_filters_select_targets(fleet):
    assert set(rows(fleet, "--namespace", "shop")) == {"wasteful", "same"}
    assert set(rows(fleet, "--region", "eu", "short")) == {"short"}
    assert not rows(fleet, "--region", "us")
    assert fleet.regent_json("report", "--since", "5s")["period"]["duration_s"] <= 5
    assert fleet.regent("report", "enforced").code == NOTFOUND


def test_table_and_page_label_estimates_and_escape_reasons(fleet):
    table, page = (fleet.regent("report", "-o", form) for form in ("text", "html"))
    for result in (table, page):
        assert result.code == OK
        assert all(
            text in result.out
            for text in (
                "* = estimate",
                "TOTAL",
                key("silent"),
                "UNCOUNTED",
                "Guards would have held",
            )
        )
    assert MARKUP in table.out
    assert "&lt;script&gt;" in page.out and "<script" not in page.out
    assert page.out.count("<svg") == 5


def test_report_survives_leader_change_and_restart(fleet):
    def grow_until_measured():
        WORKLOADS["wasteful"] = ("shop", WORKLOADS["wasteful"][1] + 1, 40)
        return rows(fleet)["wasteful"]["startup_measured"]

    wait_until(grow_until_measured, 60, "a start-up time is measured")
    fleet.wait_ticks("scale", 2)
    start = fleet.regent_json("report", "same")["period"]["from"]
    old = fleet.leader()
    old.kill()
    before = covered_s(fleet.leader())
    wait_until(lambda: covered_s(fleet.leader()) > before, 60, "the new leader records")
    assert rows(fleet.leader())["wasteful"]["startup_measured"]
    before = covered_s(fleet.leader())
    old.start()
    fleet.leader()
    report = old.regent_json("report", "same")
    assert report["period"]["from"] == start
    assert before <= round(report["totals"]["covered_hours"] * 3600)
    assert report["totals"]["covered_percent"] <= 100
