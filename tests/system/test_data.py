"""Documents of operators: put, seen by policies, refused when they break one."""
import json

import pytest
from conftest import running
from fleet import (NOTFOUND, OK, QUICK, REFUSED, USAGE, HttpServer, free_port,
                   http_get, until, write)

POLICY = """package scaling

default desired_replicas := 3

desired_replicas := data.external.sizes.web
"""
TESTS = """package scaling_test

no_number contains size if {
	some size in data.external.sizes
	not is_number(size)
}

test_sizes_are_numbers if count(no_number) == 0
"""


@pytest.fixture(scope="module")
def fast():
    """Three controllers whose targets are decided every second, and whose
    documents are for everybody here."""
    with running(3, "--scaling-interval", "1000", "--pull-allowlist",
                 "127.0.0.1", "--anonymous-data-api") as fleet:
        yield fleet


def put_policy(fleet, folder, region, tests=TESTS):
    write(folder, "scaling.rego", POLICY)
    write(folder, "scaling_test.rego", tests)
    return fleet.regent("bundle", "push", folder, "--region", region)


def put_target(fleet, key):
    fleet.ask_json("target", "put", key, "-",
                   stdin="min: 1\nmax: 20\nreplicas: 3\n")
    return key


def desired(fleet, key):
    return fleet.ask_json("target", "show", key)["desired"]


def test_a_document_is_put_listed_shown_and_deleted(fast, tmp_path):
    file = write(str(tmp_path), "d.yaml", "- payments\n- search\n")
    answer = fast.regent("data", "put", "services/degraded", file, "--note",
                         "from the pager", "--json")
    assert answer.code == OK, answer
    shown = fast.ask_json("data", "show", "services/degraded")
    assert shown["document"] == ["payments", "search"]
    assert shown["note"] == "from the pager" and shown["region"] == "*"
    assert "services/degraded" in fast.regent("data", "list").out
    assert fast.regent("data", "delete", "services/degraded").code == OK
    assert fast.regent("data", "show", "services/degraded").code == NOTFOUND
    assert fast.regent("data", "delete", "services/degraded").code == NOTFOUND


def test_policies_see_a_document_as_soon_as_it_is_committed(fast, tmp_path):
    assert put_policy(fast, str(tmp_path), "d1").code == OK
    key = put_target(fast, "d1/shop/deployment/web")
    until(lambda: fast.ask_json("target", "show", key).get("version") == 1,
          30, "the policy decides")
    assert desired(fast, key) == 3
    fast.ask_json("data", "put", "sizes", "-", "--region", "d1",
                  stdin='{"web": 6}')
    until(lambda: desired(fast, key) == 6, 30, "the document is seen")
    text = fast.regent("explain", "target", key).out
    assert "desired_replicas = 6" in text, text
    decision = fast.ask_json("explain", "target", key)["decision"]
    assert len(decision["external"]) == 64
    fast.ask_json("data", "put", "sizes", "-", "--region", "d1",
                  stdin='{"web": 7}')
    until(lambda: desired(fast, key) == 7, 30, "the next one too")


def test_a_region_has_its_own_over_that_of_all(fast, tmp_path):
    for region in ("d2", "d3"):
        assert put_policy(fast, str(tmp_path / region), region).code == OK
        put_target(fast, f"{region}/shop/deployment/web")
    fast.ask_json("data", "put", "sizes", "-", stdin="web: 5\n")
    fast.ask_json("data", "put", "sizes", "-", "--region", "d3",
                  stdin="web: 9\n")
    until(lambda: desired(fast, "d2/shop/deployment/web") == 5, 30, "all's")
    until(lambda: desired(fast, "d3/shop/deployment/web") == 9, 30, "its own")
    fast.ask_json("data", "delete", "sizes")


def rest(fleet, path, method="GET", body=None):
    """OPA's REST API at the first controller."""
    status, text = http_get(next(iter(fleet.controllers.values())).http, path,
                            method, body)
    return status, json.loads(text) if text else None


def test_clients_of_opa_ask_the_policy_of_a_region(fast, tmp_path):
    for region, size in (("o1", 4), ("o2", 5)):
        assert put_policy(fast, str(tmp_path), region).code == OK
        assert fast.regent("data", "put", "sizes", "-", "--region", region,
                           stdin=f'{{"web": {size}}}').code == OK
    path = "/v1/data/scaling/desired_replicas"
    until(lambda: rest(fast, f"{path}?region=o1")[1].get("result") == 4, 20,
          "its own document")
    status, answer = rest(fast, path, "POST", '{"input": {"region": "o2"}}')
    assert status == 200 and answer["result"] == 5
    status, answer = rest(fast, path)
    assert status == 400 and "o1, o2" in answer["message"], answer
    assert rest(fast, f"{path}?region=nowhere")[0] == 400
    assert fast.regent("data", "put", "sizes", "-", "--region", "o1",
                       stdin='{"web": 6}').code == OK
    until(lambda: rest(fast, f"{path}?region=o1")[1].get("result") == 6, 20,
          "the new document")
    status, answer = rest(fast, "/v1/data/x?region=o1", "PUT", "1")
    assert status == 400 and 'owned by bundle "o1"' in answer["message"]
    # On loopback nobody knows who writes.
    assert rest(fast, "/v1/data/external/sizes", "PUT", "{}")[0] == 401


def test_a_document_that_breaks_a_policy_is_refused(fast, tmp_path):
    assert put_policy(fast, str(tmp_path), "d4").code == OK
    fast.ask_json("data", "put", "sizes", "-", "--region", "d4",
                  stdin='{"web": 4}')
    fast.ask_json("data", "put", "sizes", "-", "--region", "elsewhere",
                  stdin='{"web": "many"}')  # nobody decides there
    answer = fast.regent("data", "put", "sizes", "-", "--region", "d4",
                         stdin='{"web": "many"}')
    assert answer.code == REFUSED, answer
    assert "test_sizes_are_numbers" in answer.err, answer
    assert "region d4" in answer.err, answer
    shown = fast.ask_json("data", "show", "sizes", "--region", "d4")
    assert shown["document"] == {"web": 4}


def test_a_bundle_is_tested_with_the_documents_that_there_are(fast, tmp_path):
    fast.ask_json("data", "put", "sizes", "-", "--region", "d5",
                  stdin='{"web": "many"}')
    answer = put_policy(fast, str(tmp_path), "d5")
    assert answer.code == REFUSED, answer
    assert "test_sizes_are_numbers" in answer.err, answer
    assert fast.regent("data", "delete", "sizes", "--region", "d5").code == OK
    assert put_policy(fast, str(tmp_path), "d5").code == OK


def test_a_bundle_may_not_hold_what_is_the_operators(fast, tmp_path):
    folder = str(tmp_path)
    write(folder, "scaling.rego", POLICY)
    write(folder, "data.json", '{"external": {"sizes": {}}}')
    answer = fast.regent("bundle", "push", folder, "--region", "d6")
    assert answer.code == REFUSED and "data.external" in answer.err, answer
    write(folder, "data.json", "{}")
    write(folder, "e.rego", "package external.sizes\n\nweb := 3\n")
    answer = fast.regent("bundle", "push", folder, "--region", "d6")
    assert answer.code == REFUSED and "e.rego" in answer.err, answer


@pytest.mark.parametrize("text, cause", [
    ('{"a": 1', ""), ("a: [1\n", ""), ("a: &x 1\nb: *x\n", ""),
    ("[" * 40 + "]" * 40, ""), ("a: .inf\n", ""),
    ("", "empty"), ("# later\n", "empty"), ("not found\n", "double quotes"),
    ("\n<p>Error: log in</p>\n", "HTML"),
])
def test_what_is_neither_json_nor_yaml_is_refused(fast, text, cause):
    answer = fast.regent("data", "put", "bad", "-", stdin=text)
    assert answer.code == REFUSED and cause in answer.err, answer
    assert fast.regent("data", "show", "bad").code == NOTFOUND


def test_a_document_is_bounded(fast, tmp_path):
    big = write(str(tmp_path), "big.json", json.dumps(["x" * 100] * 11000))
    answer = fast.regent("data", "put", "big", big)
    assert answer.code == REFUSED, answer
    fits = write(str(tmp_path), "fits.json", json.dumps(["x" * 100] * 9000))
    assert fast.regent("data", "put", "big", fits).code == OK
    assert len(fast.ask_json("data", "show", "big")["document"]) == 9000
    assert fast.regent("data", "delete", "big").code == OK


@pytest.mark.parametrize("path", ["/a", "a/", "a//b", "a b", "a/../b c", "é",
                                  "data.external.sizes"])
def test_a_path_that_is_none_is_refused(fast, path):
    answer = fast.regent("data", "put", path, "-", stdin="1")
    assert answer.code in (REFUSED, USAGE), answer


def test_no_document_stands_in_another(fast):
    fast.ask_json("data", "put", "nest/a", "-", stdin="1")
    answer = fast.regent("data", "put", "nest", "-", stdin="{}")
    assert answer.code not in (OK, USAGE) and "nest/a" in answer.err, answer
    assert fast.regent("data", "delete", "nest/a").code == OK


def test_documents_are_at_every_member(fast):
    fast.ask_json("data", "put", "everywhere", "-", stdin="[1, 2]")
    fast.wait_equal()
    for controller in fast.controllers.values():
        until(lambda c=controller: c.ask_json("data", "show", "everywhere")
              ["document"] == [1, 2], 10, controller.name)


# -- documents that are pulled ------------------------------------------------


@pytest.fixture
def source():
    source = HttpServer()
    yield source
    source.close()


def shown(fleet, path, *words):
    return fleet.ask_json("data", "show", path, *words)


def test_a_document_is_pulled_and_the_last_good_one_kept(fast, source,
                                                        tmp_path):
    assert put_policy(fast, str(tmp_path), "d7").code == OK
    at = ("--region", "d7")
    source.body = b'{"web": 5}'
    answer = fast.regent("data", "source", "set", "sizes", source.url, "--every", "5s",
                         *at)
    assert answer.code == OK, answer
    until(lambda: shown(fast, "sizes", *at).get("document") == {"web": 5},
          30, "the first fetch")
    row = shown(fast, "sizes", *at)
    assert row["by"].startswith("regentd@") and row["pull"]["url"]
    # It breaks: in every way the last good one stays, and the cause is told.
    last = None
    for status, body, cause in (
            (500, b"{}", "500"), (200, b'{"web": ', ""),
            (200, b'{"web": "many"}', "test_sizes_are_numbers"),
            (200, b"[" + b"1," * 600000 + b"1]", "")):
        source.status, source.body = status, body
        last = until(lambda was=last: (
            text := shown(fast, "sizes", *at)["error"]["text"]
            if "error" in shown(fast, "sizes", *at) else None) != was
            and text, 40, f"{cause} is told")
        assert cause in last, last
        assert shown(fast, "sizes", *at)["document"] == {"web": 5}
    assert "sizes" in fast.regent("data", "list", *at).out
    source.status, source.body = 200, b'{"web": 6}'
    until(lambda: shown(fast, "sizes", *at)["document"] == {"web": 6}, 40,
          "the next good one")
    assert "error" not in shown(fast, "sizes", *at)
    assert fast.leader().metric(
        'regent_document_pulls_total{document="d7/sizes",result="failed"}') > 3
    # What an operator puts is not overwritten.
    fast.ask_json("data", "put", "sizes", "-", *at, stdin='{"web": 2}')
    assert "pull" not in shown(fast, "sizes", *at)
    assert fast.regent("data", "delete", "sizes", *at).code == OK


def test_what_does_not_change_is_not_committed_again(fast, source):
    source.body = b"[1]"
    assert fast.regent("data", "source", "set", "same", source.url, "--every",
                       "5s").code == OK
    until(lambda: shown(fast, "same").get("document") == [1], 30, "it came")
    before, asked = shown(fast, "same"), source.asked
    until(lambda: source.asked >= asked + 2, 40, "two more fetches")
    assert shown(fast, "same") == before
    assert fast.regent("data", "delete", "same").code == OK


def test_a_server_that_is_away_is_told(fast):
    fast.ask_json("data", "source", "set", "away", f"http://127.0.0.1:{free_port()}/",
                  "--every", "5s")
    until(lambda: shown(fast, "away").get("error"), 30, "it is told")
    assert "document" not in shown(fast, "away")
    assert fast.regent("data", "delete", "away").code == OK


@pytest.mark.parametrize("words", [
    ("ftp://x/y",), ("file:///etc/passwd",), ("nothing",),
    ("http://x/ y",), ("http://x/", "--every", "1s"),
    ("http://x/", "--every", "31d")])
def test_a_pull_that_makes_no_sense_is_refused(fast, words):
    answer = fast.regent("data", "source", "set", "bad", *words)
    assert answer.code in (REFUSED, USAGE), answer
    assert fast.regent("data", "show", "bad").code == NOTFOUND


# -- on agents ---------------------------------------------------------------

BREAKER = """package circuit_breaker

open := input.metrics.error_rate > 0.1

allow if input.request.role in data.external.trusted
"""
CIRCUIT = "a1/shop/circuit/mail"
SLOWLY = ("service: mail\nwindow_s: 10\nmin_volume: 20\nopen_ms: 600000\n"
          "max_open_ms: 600000\n")


def allows(agent, role):
    status, text = agent.post("/v1/circuits/mail/check",
                              {"request": {"role": role}})
    return status == 200 and json.loads(text)["allow"]


def open_circuit(fleet, folder, policy):
    """An agent whose circuit is open, with this policy for its requests."""
    write(folder, "breaker.rego", policy)
    fleet.ask_json("bundle", "push", folder, "--region", "a1")
    fleet.ask_json("circuit", "put", CIRCUIT, "-", stdin=SLOWLY)
    agent = fleet.agent("a1-1", "a1", "--policy-timeout", "500000")
    until(lambda: agent.circuit("mail"), 30, "it knows the circuit")

    def opened():
        agent.outcomes({"circuit": "mail", "ok": False, "count": 30})
        return agent.circuit("mail").get("state") == "open"

    until(opened, 60, "the circuit opens")
    return agent


def test_a_request_is_judged_by_documents_on_the_agent_too(tmp_path):
    """Put, seen, kept by the agent, and seen after a start without any
    controller."""
    with running(0, *QUICK) as fleet:
        agent = open_circuit(fleet, str(tmp_path), BREAKER)
        assert not allows(agent, "batch")
        fleet.ask_json("data", "put", "trusted", "-", stdin='["batch"]')
        until(lambda: allows(agent, "batch"), 30, "the document is seen")
        assert not allows(agent, "guest")
        # The region's own goes over it, and is not seen elsewhere.
        fleet.ask_json("data", "put", "trusted", "-", "--region", "a1",
                       stdin='["guest"]')
        until(lambda: allows(agent, "guest"), 30, "the region's own is seen")
        assert not allows(agent, "batch")
        until(lambda: agent.get("/health")["policy"]["current"], 30,
              "nothing is missing")
        assert agent.get("/health")["policy"]["documents"] == 1
        until(lambda: agent.feed().get("in_sync"), 30, "it has all")
        agent.stop()
        for controller in fleet.controllers.values():
            controller.kill()
        agent.start()
        until(lambda: allows(agent, "guest"), 30, "it is kept")
        assert not allows(agent, "batch")


def test_what_is_too_much_for_an_agent_leaves_the_circuits_answer(tmp_path):
    with running(0, *QUICK) as fleet:
        agent = open_circuit(fleet, str(tmp_path), BREAKER.replace(
            "data.external.trusted", '{"batch"}'))
        until(lambda: allows(agent, "batch"), 30, "the policy is asked")
        text = json.dumps("x" * 1000000)
        for i in range(17):
            fleet.ask_json("data", "put", f"big/{i}", "-", stdin=text)
        until(lambda: agent.metric("regent_agent_policy_refused") == 1, 30,
              "it says so")
        assert "the policy is disabled" in agent.get("/health")[
            "policy"]["why"]
        assert not allows(agent, "batch")
        fleet.ask_json("data", "delete", "big/3")
        until(lambda: allows(agent, "batch"), 60, "and again, as they fit")
        assert agent.metric("regent_agent_policy_refused") == 0
