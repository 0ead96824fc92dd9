"""Tests operator overrides (target override, circuit override), their expiry, and how
`explain` and the audit log show them.
"""
import pytest
from harness.fleet import (
    NOTFOUND,
    OK,
    REFUSED,
    SLOW,
    STABLE_ELECTION,
    USAGE,
    assert_always,
    scaled_count,
    wait_until,
    write,
)


@pytest.fixture(scope="module")
def fleet(request):
    """Starts three controllers that evaluate targets every second."""
    from harness.fixtures import running_fleet

    with running_fleet(3, *STABLE_ELECTION, "--scaling-interval", "1s") as fleet:
        yield fleet


def put_target(fleet, key):
    fleet.regent_json("target", "put", key, "-", stdin="min: 2\nmax: 9\nreplicas: 4\n")
    return key


def find_override(fleet, key):
    rows = fleet.regent("status", "--json").json()["overrides"]
    return next((row for row in rows if row["key"] == key), None)


def test_pause_is_displayed_and_expires(fleet):
    key = put_target(fleet, "p1/shop/deployment/web")
    result = fleet.regent(
        "target", "override", key, "--for", "6m", "--note", "incident 42", "--json"
    )
    assert result.code == OK, result
    override = fleet.regent_json("target", "show", key)["override"]
    assert override["kind"] == "pause" and override["replicas"] == 4
    assert override["note"] == "incident 42" and "@" in override["user"]
    assert override["until"] - override["time"] == 360 * 10**9
    assert find_override(fleet, key)["override"] == override
    assert "incident 42" in fleet.regent("status").out
    assert "pause" in fleet.regent("target", "list", "--region", "p1").out

    def explained():
        text = fleet.regent("explain", "target", key, "-v").out
        return "override: " in text and "override 4 (paused by" in text

    wait_until(explained, 20, "explain shows the override")
    assert fleet.regent("target", "override", key, "--for", "2s").code == OK
    wait_until(
        lambda: "override" not in fleet.regent_json("target", "show", key), 30, "the pause expires"
    )
    assert find_override(fleet, key) is None

    def reasons():
        return [
            row["reason"] for row in fleet.regent("decisions", "--target", key, "--json").lines()
        ]

    wait_until(lambda: "override expired (paused by" in str(reasons()), 30, reasons)


def test_set_fixes_size_and_refuses_less_than_min(fleet):
    key = put_target(fleet, "p2/shop/deployment/web")
    assert fleet.regent("target", "override", key, "--replicas", "7").code == OK
    assert fleet.regent_json("target", "show", key)["desired"] == 7
    result = fleet.regent("target", "override", key, "--replicas", "1")
    assert result.code == REFUSED and "min of 2" in result.err, result
    for n in ("-1", "x", "3.5", ""):
        assert fleet.regent("target", "override", "--", "--replicas", key, n).code == USAGE
    assert fleet.regent_json("target", "show", key)["desired"] == 7
    assert fleet.regent("target", "release", key, "--note", "over").code == OK
    assert "override" not in fleet.regent_json("target", "show", key)
    result = fleet.regent("target", "release", key)
    assert result.code == REFUSED, result


@pytest.mark.parametrize(
    "args",
    [
        ("--for", "31d"),
        ("--for", "0s"),
        ("--for", "500ms"),
        ("--for", "1w"),
        ("--for", "2"),
        ("--for", "-1s"),
    ],
)
def test_invalid_duration_is_rejected(fleet, args):
    key = put_target(fleet, "p3/shop/deployment/web")
    result = fleet.regent("target", "override", key, *args)
    assert result.code in (REFUSED, USAGE), result
    assert "override" not in fleet.regent_json("target", "show", key)


def test_override_of_unknown_target_is_not_found(fleet):
    for args in (("override",), ("override", "--replicas", "3"), ("release",)):
        result = fleet.regent("target", args[0], "p4/shop/deployment/none", *args[1:])
        assert result.code == NOTFOUND, result


def test_timed_circuit_override_expires(fleet):
    key = "p5/shop/circuit/payments"
    fleet.regent_json("circuit", "put", key, "-", stdin="service: payments\n")
    result = fleet.regent("circuit", "override", key, "open", "--for", "3m", "--note", "drill")
    assert result.code == OK, result
    assert fleet.regent_json("circuit", "show", key)["mode"] == "forced_open"
    assert find_override(fleet, key)["override"]["note"] == "drill"
    assert fleet.regent("circuit", "override", key, "open", "--for", "2s").code == OK
    wait_until(
        lambda: fleet.regent_json("circuit", "show", key)["mode"] == "auto",
        30,
        "the override expires",
    )
    assert "override" not in fleet.regent_json("circuit", "show", key)
    assert find_override(fleet, key) is None


def test_policy_does_not_undo_override(fleet, tmp_path):
    """The policy proposes another size at every tick while the commands arrive."""
    write(str(tmp_path), "scaling.rego", "package scaling\n\ndesired_replicas := 9\n")
    result = fleet.regent("bundle", "push", str(tmp_path), "--region", "p6")
    assert result.code == OK, result
    key = put_target(fleet, "p6/shop/deployment/web")
    for i in range(scaled_count(20)):
        n = 2 + i % 7
        assert (
            fleet.regent("target", "override", key, "--replicas", str(n), "--for", "1h").code == OK
        )
        assert fleet.regent_json("target", "show", key)["desired"] == n
    assert_always(
        lambda: fleet.regent_json("target", "show", key)["desired"] == n,
        4,
        "the size changed during the override",
    )
    assert fleet.regent("target", "release", key).code == OK
    wait_until(
        lambda: fleet.regent_json("target", "show", key)["desired"] == 9,
        30,
        "the policy applies again",
    )


def test_override_survives_leader_change(make_fleet):
    fleet = make_fleet(3, "--scaling-interval", "1s")
    key = put_target(fleet, "p7/shop/deployment/web")
    # The override must outlast the election.
    assert (
        fleet.regent(
            "target", "override", key, "--replicas", "8", "--for", f"{15 * SLOW:.0f}s"
        ).code
        == OK
    )
    override = fleet.regent_json("target", "show", key)["override"]
    fleet.leader().kill()
    fleet.leader()
    # A follower's applied state can lag slightly.
    wait_until(
        lambda: fleet.regent_json("target", "show", key).get("override") == override,
        30,
        "the override is visible after the election",
    )
    wait_until(
        lambda: "override" not in fleet.regent_json("target", "show", key),
        60,
        "the new leader expires the override",
    )


def test_explain_shows_override_and_last_change(fleet, tmp_path):
    write(
        str(tmp_path),
        "scaling.rego",
        """package scaling

wanted := 6

desired_replicas := wanted

reasons contains "six are enough"
""",
    )
    result = fleet.regent("bundle", "push", str(tmp_path), "--region", "p8")
    assert result.code == OK, result
    key = put_target(fleet, "p8/shop/deployment/web")
    wait_until(
        lambda: fleet.regent_json("target", "show", key)["desired"] == 6,
        30,
        "the policy scales the target",
    )
    assert fleet.regent("target", "override", key, "--note", "look").code == OK
    explanation = wait_until(
        lambda: (e := fleet.regent_json("explain", "target", key)).get("newest") and e,
        30,
        "explain shows the pause",
    )
    assert explanation["object"]["override"]["note"] == "look"
    assert any(line.startswith("override 6 (paused by") for line in explanation["newest"]["trace"])
    decision = explanation["decision"]
    assert decision["desired"] == 6 and decision["before"] == 4
    assert decision["input"]["namespace"] == "shop"
    assert decision["trace"][0] == "raw 6"
    assert decision["trace"][-1] == "final 6"
    assert explanation["rules"]["wanted"] == 6
    text = fleet.regent("explain", "target", key, "-v").out
    for part in (
        "override: ",
        "look",
        "six are enough",
        "wanted = 6",
        "policy result: 6",
        "  raw 6",
        "  final 6",
        '"namespace": "shop"',
        "last change:",
    ):
        assert part in text, text


def test_explain_evaluates_current_input_on_any_member(fleet, tmp_path):
    """A decision without a change stores no input, so explain evaluates the policy again."""
    write(
        str(tmp_path),
        "scaling.rego",
        """package scaling

desired_replicas := 9 if input.metrics.request_rate > 5
""",
    )
    result = fleet.regent("bundle", "push", str(tmp_path), "--region", "p10")
    assert result.code == OK, result
    key = put_target(fleet, "p10/shop/deployment/web")
    wait_until(
        lambda: fleet.regent_json("target", "show", key).get("reason")
        == "the policy returned no result",
        30,
        "the policy is evaluated",
    )
    fleet.wait_converged()
    for controller in fleet.controllers.values():
        explanation = controller.regent_json("explain", "target", key)
        assert "input" not in explanation["decision"]
        now = explanation["now"]
        assert now["desired"] == 4 and now["failure"] == "undefined", now
        assert now["input"]["metrics"] == {} and "proposed" not in now
        assert now["trace"][-1] == "final 4"
        assert "input.metrics.request_rate" in now["explanation"]["desired_replicas"]
        text = controller.regent("explain", "target", key, "-v").out
        for part in (
            "now: 4 desired",
            "metrics: none",
            "current input: {",
            "current conditions:\n",
        ):
            assert part in text, text


def test_unchanged_size_is_recorded_once_per_reason(fleet, tmp_path):
    write(str(tmp_path), "scaling.rego", "package scaling\n\ndesired_replicas := 20\n")
    result = fleet.regent("bundle", "push", str(tmp_path), "--region", "p9")
    assert result.code == OK, result
    key = put_target(fleet, "p9/shop/deployment/web")
    rows = lambda: fleet.regent("decisions", "--target", key, "--json").lines()  # noqa: E731
    wait_until(
        lambda: fleet.regent_json("target", "show", key)["desired"] == 9,
        30,
        "the target reaches its maximum",
    )
    wait_until(
        lambda: any("bounds 9" in line for line in rows()[-1]["trace"]),
        30,
        "the trace shows the limit",
    )
    before = rows()
    fleet.wait_ticks("scale", 4)
    after = rows()
    assert len(after) - len(before) <= 1, after  # At most one, when the rate limit ends.
    assert len({r["reason"] for r in after[-2:]}) == len(after[-2:]), after


def test_metric_without_a_goal_is_noted_unless_the_policy_reads_it(fleet, tmp_path):
    write(
        str(tmp_path), "scaling.rego", "package scaling\n\ndesired_replicas := input.metrics.jobs\n"
    )
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "goals", "--create-region")
    result = fleet.regent(
        "target",
        "put",
        "goals/shop/deployment/web",
        "-",
        stdin="{min: 1, max: 9, metrics: [{name: jobs}, {name: mails}]}",
    )
    notes = result.out + result.err
    assert result.code == OK and "mails has no goal" in notes and "jobs" not in notes, result


def test_override_is_audited_with_user_and_note(fleet):
    key = put_target(fleet, "p10/shop/deployment/web")
    assert (
        fleet.regent(
            "target", "override", key, "--replicas", "3", "--for", "1h", "--note", "audit me"
        ).code
        == OK
    )
    assert fleet.regent("target", "release", key).code == OK
    rows = fleet.regent_json("cluster", "audit", "list", "--limit", "5")
    assert [r["command"] for r in rows[:2]] == ["release_target", "override_target"]
    override = rows[1]
    assert override["key"] == key and override["note"] == "audit me"
    assert override["args"] == {"replicas": 3, "for_ns": 3600 * 10**9}
    assert "@" in override["user"] and override["hash"] == rows[0]["previous"]
    result = fleet.regent("cluster", "audit", "list", "--limit", "5").out
    assert "  3 for 1h  " in result and "audit me" in result
