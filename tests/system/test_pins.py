"""What operators hold for a time: sizes of targets, states of circuits."""
import pytest
from fleet import (NOTFOUND, OK, REFUSED, SLOW, USAGE, always, few, until,
                   write)


@pytest.fixture(scope="module")
def fast(request):
    """Three controllers whose targets are decided every second."""
    from conftest import running
    with running(3, "--scaling-interval", "1000") as fleet:
        yield fleet


def put_target(fleet, key):
    fleet.ask_json("target", "put", key, "-",
                   stdin="min: 2\nmax: 9\nreplicas: 4\n")
    return key


def held(fleet, key):
    rows = fleet.ask_json("status")["held"]
    return next((row for row in rows if row["key"] == key), None)


def test_a_paused_target_is_shown_everywhere_and_ends_by_itself(fast):
    key = put_target(fast, "p1/shop/deployment/web")
    answer = fast.regent("target", "pause", key, "--for", "6m", "--note",
                         "incident 42", "--json")
    assert answer.code == OK, answer
    pin = fast.ask_json("target", "show", key)["pin"]
    assert pin["kind"] == "pause" and pin["replicas"] == 4
    assert pin["note"] == "incident 42" and "@" in pin["by"]
    assert pin["until"] - pin["time"] == 360 * 10 ** 9
    assert held(fast, key)["pin"] == pin
    assert "incident 42" in fast.regent("status").out
    assert "pause" in fast.regent("target", "list", "--region", "p1").out

    def explained():
        text = fast.regent("explain", "target", key).out
        return "override: " in text and "override 4 (paused by" in text
    until(explained, 20, "explain names the pin")
    assert fast.regent("target", "pause", key, "--for", "2s").code == OK
    until(lambda: "pin" not in fast.ask_json("target", "show", key), 30,
          "the pause ends")
    assert held(fast, key) is None
    rows = fast.regent("decisions", "--target", key, "--json").lines()
    assert any("override expired: paused by" in row["reason"] for row in rows), rows


def test_a_set_target_has_exactly_that_size_within_its_bounds(fast):
    key = put_target(fast, "p2/shop/deployment/web")
    assert fast.regent("target", "set", key, "7").code == OK
    assert fast.ask_json("target", "show", key)["desired"] == 7
    for n in ("1", "10"):
        answer = fast.regent("target", "set", key, n)
        assert answer.code == REFUSED and "2 to 9" in answer.err, answer
    for n in ("-1", "x", "3.5", ""):
        assert fast.regent("target", "set", "--", key, n).code == USAGE
    assert fast.ask_json("target", "show", key)["desired"] == 7
    assert fast.regent("target", "resume", key, "--note", "over").code == OK
    assert "pin" not in fast.ask_json("target", "show", key)
    answer = fast.regent("target", "resume", key)
    assert answer.code == REFUSED, answer


@pytest.mark.parametrize("words", [
    ("--for", "31d"), ("--for", "0s"), ("--for", "500ms"), ("--for", "1w"),
    ("--for", "2"), ("--for", "-1s")])
def test_a_time_that_makes_no_sense_is_refused(fast, words):
    key = put_target(fast, "p3/shop/deployment/web")
    answer = fast.regent("target", "pause", key, *words)
    assert answer.code in (REFUSED, USAGE), answer
    assert "pin" not in fast.ask_json("target", "show", key)


def test_what_is_not_there_cannot_be_held(fast):
    for words in (("pause",), ("set", "3"), ("resume",)):
        answer = fast.regent("target", words[0], "p4/shop/deployment/none",
                             *words[1:])
        assert answer.code == NOTFOUND, answer


def test_a_force_for_a_time_ends_by_itself(fast):
    key = "p5/shop/circuit/payments"
    fast.ask_json("circuit", "put", key, "-", stdin="service: payments\n")
    answer = fast.regent("circuit", "force", key, "open", "--for", "3m",
                         "--note", "drill")
    assert answer.code == OK, answer
    assert fast.ask_json("circuit", "show", key)["mode"] == "forced_open"
    assert held(fast, key)["forced"]["note"] == "drill"
    assert fast.regent("circuit", "force", key, "open", "--for",
                       "2s").code == OK
    until(lambda: fast.ask_json("circuit", "show", key)["mode"] == "auto",
          30, "the force ends")
    assert "forced" not in fast.ask_json("circuit", "show", key)
    assert held(fast, key) is None


def test_no_decision_undoes_what_an_operator_set(fast, tmp_path):
    """A policy asks for another size at every tick; commands come between."""
    write(str(tmp_path), "scaling.rego",
          "package scaling\n\ndesired_replicas := 9\n")
    answer = fast.regent("bundle", "push", str(tmp_path), "--region", "p6")
    assert answer.code == OK, answer
    key = put_target(fast, "p6/shop/deployment/web")
    for i in range(few(20)):
        n = 2 + i % 7
        assert fast.regent("target", "set", key, str(n), "--for",
                           "1h").code == OK
        assert fast.ask_json("target", "show", key)["desired"] == n
    always(lambda: fast.ask_json("target", "show", key)["desired"] == n, 4,
           "it stays as it was set")
    assert fast.regent("target", "resume", key).code == OK
    until(lambda: fast.ask_json("target", "show", key)["desired"] == 9, 30,
          "then policy rules again")


def test_a_new_leader_holds_on(make_fleet):
    fleet = make_fleet(3, "--scaling-interval", "1000")
    key = put_target(fleet, "p7/shop/deployment/web")
    # Long enough to be seen when another leads.
    assert fleet.regent("target", "set", key, "8", "--for",
                        f"{15 * SLOW:.0f}s").code == OK
    pin = fleet.ask_json("target", "show", key)["pin"]
    fleet.leader().kill()
    fleet.leader()
    # A follower answers from what it has applied, which may be a little less.
    until(lambda: fleet.ask_json("target", "show", key).get("pin") == pin, 30,
          "it is known everywhere")
    until(lambda: "pin" not in fleet.ask_json("target", "show", key), 60,
          "the new leader ends it")


def test_explain_tells_the_hold_the_newest_decision_and_the_last_change(
        fast, tmp_path):
    write(str(tmp_path), "scaling.rego", """package scaling

wanted := 6

desired_replicas := wanted

reasons contains "six are enough"
""")
    answer = fast.regent("bundle", "push", str(tmp_path), "--region", "p8")
    assert answer.code == OK, answer
    key = put_target(fast, "p8/shop/deployment/web")
    until(lambda: fast.ask_json("target", "show", key)["desired"] == 6, 30,
          "policy decides")
    assert fast.regent("target", "pause", key, "--note", "look").code == OK
    said = until(lambda: (e := fast.ask_json("explain", "target", key))
                 .get("newest") and e, 30, "the pause is told")
    assert said["object"]["pin"]["note"] == "look"
    assert any(line.startswith("override 6 (paused by")
               for line in said["newest"]["trace"])
    decision = said["decision"]
    assert decision["desired"] == 6 and decision["before"] == 4
    assert decision["input"]["namespace"] == "shop"
    assert decision["trace"][0] == "raw 6"
    assert decision["trace"][-1] == "final 6"
    assert said["rules"]["wanted"] == 6
    text = fast.regent("explain", "target", key).out
    for part in ("override: ", "look", "six are enough", "wanted = 6",
                 "policy result: 6", "  raw 6", "  final 6",
                 '"namespace": "shop"', "last change:"):
        assert part in text, text


def test_explain_tells_what_would_be_decided_now_at_any_member(fast, tmp_path):
    """What changed nothing keeps no input, so it is looked at anew."""
    write(str(tmp_path), "scaling.rego", """package scaling

desired_replicas := 9 if input.metrics.request_rate > 5
""")
    answer = fast.regent("bundle", "push", str(tmp_path), "--region", "p10")
    assert answer.code == OK, answer
    key = put_target(fast, "p10/shop/deployment/web")
    until(lambda: fast.ask_json("target", "show", key).get("reason") ==
          "the policy returned no result", 30, "policy was asked")
    fast.wait_equal()
    for controller in fast.controllers.values():
        said = controller.ask_json("explain", "target", key)
        assert "input" not in said["decision"]
        now = said["now"]
        assert now["desired"] == 4 and now["failure"] == "undefined", now
        assert now["input"]["metrics"] == {} and "proposed" not in now
        assert now["trace"][-1] == "final 4"
        assert "input.metrics.request_rate" in now["why"]["desired_replicas"]
        text = controller.regent("explain", "target", key).out
        for part in ("now: 4 desired", "metrics: none",
                     "current input: {", "current conditions:\n"):
            assert part in text, text


def test_why_a_size_is_kept_is_told_once_for_each_change_of_reason(
        fast, tmp_path):
    write(str(tmp_path), "scaling.rego",
          "package scaling\n\ndesired_replicas := 20\n")
    answer = fast.regent("bundle", "push", str(tmp_path), "--region", "p9")
    assert answer.code == OK, answer
    key = put_target(fast, "p9/shop/deployment/web")
    rows = lambda: fast.regent("decisions", "--target", key,  # noqa: E731
                               "--json").lines()
    until(lambda: fast.ask_json("target", "show", key)["desired"] == 9, 30,
          "up to the bound")
    until(lambda: any("bounds 9" in line for line in rows()[-1]["trace"]), 30,
          "and why not more")
    before = rows()
    fast.ticks("scale", 4)
    after = rows()
    assert len(after) - len(before) <= 1, after  # its rates' end, at most
    assert len({r["reason"] for r in after[-2:]}) == len(after[-2:]), after


def test_who_held_what_and_why_is_in_the_audit(fast):
    key = put_target(fast, "p10/shop/deployment/web")
    assert fast.regent("target", "set", key, "3", "--for", "1h", "--note",
                       "audit me").code == OK
    assert fast.regent("target", "resume", key).code == OK
    rows = fast.ask_json("audit", "list", "--limit", "5")
    assert [r["command"] for r in rows[:2]] == ["release_target",
                                                "pin_target"]
    pin = rows[1]
    assert pin["key"] == key and pin["note"] == "audit me"
    assert pin["asked"] == {"replicas": 3, "for_ns": 3600 * 10 ** 9}
    assert "@" in pin["by"] and pin["hash"] == rows[0]["previous"]
    shown = fast.regent("audit", "list", "--limit", "5").out
    assert "  3 for 1h  " in shown and "audit me" in shown
