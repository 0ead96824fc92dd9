"""Runs the same tests on every client library, against a real controller and agent.

Select one library with -k, for example `-k java`. A client fails open if its agent stalls,
so expectations that depend on the agent are awaited instead of asserted once.
"""
import concurrent.futures
import contextlib
import itertools
import json
import os
import signal
import subprocess
import sys
import tempfile
import time

import pytest
from harness.client_drivers import (
    FAULTS,
    LANGUAGES,
    Dependency,
    Driver,
    ScriptedAgent,
    build_driver,
    in_background,
    policy_metrics,
    replica_coverage,
)
from harness.fleet import SLOW, assert_always, free_port, http_get, wait_until, write

POLICY = """package circuit_breaker

open := input.metrics.error_rate > 0.5

admit := 0.5 if input.labels.share

allow if input.request.metadata.role == "admin"
"""
NO_BUDGET = {"ratio": 1, "min_per_second": 1000}
ACCEPTED = 'regent_agent_outcomes_total{result="accepted"}'
DEAD = "127.0.0.1:1"  # Nothing listens on it.
numbers = itertools.count()


class Node:
    """An agent, and a driver for one language that uses it."""

    def __init__(self, fleet, language):
        self.fleet, self.language, self.path = fleet, language, build_driver(language)
        self.agent = fleet.agent(language, "eu", "--socket", f"{fleet.home}/{language}.sock")
        self.client = self.start_client()

    def start_client(self, **env):
        return Driver(
            self.path,
            f"{self.fleet.home}/driver-{next(numbers)}.log",
            {
                "REGENT_AGENT_URL": f"http://127.0.0.1:{self.agent.http}",
                **env,
            },
        )

    def put(self, name, settings=None, **spec):
        spec["settings"] = {"window": "2m", **(settings or {})}
        self.fleet.regent_json(
            "circuit",
            "put",
            f"eu/shop/circuit/{name}",
            "-",
            stdin=json.dumps({"service": name, **spec}),
        )

    def force(self, name, state):
        self.fleet.regent_json("circuit", "override", f"eu/shop/circuit/{name}", state)
        wait_until(
            lambda: self.agent.peek(name).get("reason") == f"forced {state}",
            60,
            "the agent has the override",
        )

    def circuit(self, forced="closed", **spec):
        """Creates a circuit, and returns its name once the client knows it."""
        name = f"{self.language}-{next(numbers)}"
        self.put(name, **spec)
        if forced:
            self.force(name, forced)
        self.client.wait_state(name, forced or "closed")
        return name

    def local(self):
        """Returns the driver's arguments for a new circuit of its local client."""
        return {"circuit": f"local-{next(numbers)}", "now_ms": 0}

    def wait_results(self, expected, *args, **fields):
        seen = []

        def matches():
            seen[:] = self.client.call(*args, **fields)
            return seen == expected

        wait_until(matches, 60, lambda: f"{expected} instead of {seen}")

    def metrics(self, name):
        return policy_metrics(self.fleet, "circuit", f"eu/shop/circuit/{name}")

    def wait_counted(self, make_calls, expected):
        """Waits until the policy sees exactly the calls of make_calls(circuit). Reports are
        never resent, so a stall can lower the count, and the calls are then repeated.
        """

        def is_counted():
            name = self.circuit()
            created = int(time.time())
            wait_until(
                lambda: time.time() >= created + 1,
                5,
                "the circuit's window begins, at the next whole second",
            )
            make_calls(name)
            end = time.monotonic() + 10 * SLOW
            while (
                seen := self.metrics(name).get("samples", 0)
            ) < expected and time.monotonic() < end:
                time.sleep(0.3)
            assert seen <= expected
            return seen == expected

        wait_until(is_counted, 40, f"the policy sees {expected} calls")

    def counter(self, *parts):
        """Sums the agent's metrics whose lines contain all `parts`."""
        return sum(
            float(line.split()[-1])
            for line in http_get(self.agent.http, "/metrics", seconds=60)[1].splitlines()
            if all(part in line for part in parts)
        )

    def checks(self, name):
        """Returns how many calls the agent has decided."""
        return self.counter("checks_total", f'/{name}"')

    @contextlib.contextmanager
    def agent_stopped(self):
        self.agent.send(signal.SIGSTOP)
        try:
            yield
        finally:
            self.agent.send(signal.SIGCONT)


@pytest.fixture(scope="module")
def fleet(secure, tmp_path_factory):
    bundle = str(tmp_path_factory.mktemp("bundle"))
    write(bundle, "circuit.rego", POLICY)
    secure.regent_json("bundle", "push", bundle, "--region", "eu")
    return secure


@pytest.fixture(scope="module", params=LANGUAGES)
def node(fleet, request):
    instance = Node(fleet, request.param)
    with instance.client:
        yield instance
    assert instance.agent.metric('regent_agent_outcomes_total{result="refused"}') == 0
    assert "ignoring a field" not in instance.agent.log_text()
    instance.agent.stop()


@pytest.fixture
def service():
    with Dependency() as server:
        yield server


# -- Admission ---------------------------------------------------------------------------------


@pytest.mark.main_path
def test_closed_circuit_needs_no_check_and_outcomes_are_batched(node, service):
    name, responses = node.circuit(forced=None), 'regent_http_requests_total{code="200"}'
    start, before = time.monotonic(), node.counter(responses)
    for fields in ({}, {"via": "function"}, {"key": "ann"}, {"metadata": {"role": "admin"}}):
        assert node.client.call(name, service.url(200), count=25, **fields) == [200] * 25
    assert node.counter(responses) - before <= 5 + 6 * (time.monotonic() - start)
    assert node.checks(name) == 0


@pytest.mark.parametrize("via", ["http", "function"])
def test_open_circuit_rejects_without_any_request(node, service, via):
    name = node.circuit("open")
    before = node.checks(name)
    wait_until(
        lambda: node.client.call(name, url := service.url(200), via=via, count=5) == ["open"] * 5
        and service.attempts(url) == 0,
        60,
        "calls are rejected",
    )
    assert node.checks(name) == before


@pytest.mark.main_path
def test_circuit_opens_probes_and_closes(node, service):
    name = node.circuit(None, settings={"min_volume": 10, "open_duration": "1s"})
    node.wait_results(["open"] * 5, name, service.url(503), count=5)
    wait_until(
        lambda: node.client.call(name, service.url(200), count=5) == [200] * 5
        and node.agent.peek(name).get("state") == "closed",
        90,
        "probes close the circuit",
    )


def test_admin_passes_an_open_circuit(node, service):
    name = node.circuit(None, settings={"min_volume": 10, "open_duration": "5m"})
    node.wait_results(["open"] * 5, name, service.url(503), count=5)
    node.wait_results([503] * 5, name, service.url(503), count=5, metadata={"role": "admin"})
    node.wait_results(["open"] * 5, name, service.url(503), count=5, metadata={"role": "user"})


def test_share_is_admitted_and_keys_are_sticky(node, service):
    name = node.circuit(None, settings={"min_volume": 10}, labels={"share": "half"})
    url = service.url(200)
    wait_until(
        lambda: node.client.call(name, url, count=2) and node.agent.peek(name).get("share") == 50,
        60,
        lambda: node.agent.peek(name),
    )
    wait_until(
        lambda: 18 <= node.client.call(name, url, count=40).count(200) <= 22,
        60,
        "half of the calls pass",
    )
    keys = {node.agent.circuit(f"{name}?key=user-{i}").get("allow"): f"user-{i}" for i in range(40)}
    node.wait_results([200] * 8, name, url, count=8, key=keys[True])
    node.wait_results(["open"] * 8, name, url, count=8, key=keys[False])


def test_unknown_circuit_allows_calls_until_it_is_created(node, service):
    name = f"{node.language}-late"
    assert node.client.call(name, service.url(200), count=3) == [200] * 3
    assert node.client.request("state", circuit=name)["source"] == "local"
    node.put(name)
    node.force(name, "open")
    node.wait_results(["open"], name, service.url(200))


def test_first_call_waits_for_the_state(node, service):
    def is_rejected():
        node.put(name := f"{node.language}-{next(numbers)}")
        node.force(name, "open")
        return node.client.call(name, service.url(200)) == ["open"]

    # A stall can outlast the wait. A client that does not wait fails all three.
    assert any(is_rejected() for _ in range(3))


# -- Call settings -----------------------------------------------------------------------------


@pytest.mark.parametrize("via", ["http", "function"])
def test_timeout_ends_a_hanging_call(node, service, via):
    name = node.circuit(timeout="100ms")
    assert node.client.call(
        name, service.url("hang"), via=via, defaults={"timeout_ms": 3600000}
    ) == ["timeout"]


def test_settings_change_while_running(node):
    name = node.circuit(timeout="100ms")
    node.put(name, max_concurrency=7)
    wait_until(
        lambda: node.client.request("state", circuit=name)["settings"] == {"max_concurrency": 7},
        60,
        "the new settings arrive",
    )


# Retry options, and for each call: driver arguments, responses, result, attempts.
RETRY_CASES = {
    "default": (
        {},
        [
            ({}, [502, 504, 200], 200, 3),
            ({}, [503], 503, 3),
            ({}, ["reset", 200], 200, 2),
            ({}, ["reset"], "error", 3),
            ({}, [500], 500, 1),
            ({}, [404], 404, 1),
            ({}, [429], 429, 1),
            ({}, ["503+0"], 503, 1),
            ({"method": "PUT"}, [503, 200], 200, 2),
            ({"method": "POST"}, [503], 503, 1),
            ({"method": "POST"}, ["reset"], "error", 1),
            ({"method": "PATCH"}, [503], 503, 1),
            ({"method": "POST", "retry": True}, [503, 200], 200, 2),
            ({"retry": False}, [503], 503, 1),
            ({"via": "function"}, [500], "error", 1),
            ({"via": "function", "retry": True}, [500, 200], 200, 2),
            ({"via": "function", "retry": True}, [500], "error", 3),
        ],
    ),
    "5xx": ({"on": ["5xx"]}, [({}, [500, 503, 200], 200, 3), ({}, ["reset"], "error", 1)]),
    "overload": (
        {"on": ["overload"]},
        [({}, [429, "503+0", 200], 200, 3), ({}, ["429+3600"], 429, 1), ({}, [503], 503, 1)],
    ),
    "non_idempotent": ({"non_idempotent": True}, [({"method": "POST"}, [503, 200], 503, 1)]),
}


@pytest.mark.parametrize("case", RETRY_CASES)
def test_retry_conditions(node, service, case):
    options, calls = RETRY_CASES[case]
    name = node.circuit(retries={"max": 2, "backoff": "1ms", **options}, retry_budget=NO_BUDGET)
    for fields, responses, result, attempts in calls:
        url = service.url(*responses)
        assert (node.client.call(name, url, **fields), service.attempts(url)) == (
            [result],
            attempts,
        ), (fields, responses)


def test_attempt_that_times_out_is_retried(node, service):
    name = node.circuit(retries={"max": 2, "per_try_timeout": "300ms"}, retry_budget=NO_BUDGET)
    wait_until(lambda: node.client.call(name, service.url("hang", 200)) == [200], 60, "a retry")


def test_retry_waits_for_retry_after(node, service):
    name, url = node.circuit(retries={"max": 1, "on": ["overload"]}), service.url("429+1", 200)
    assert node.client.call(name, url) == [200]
    first, second = service.arrivals[url]
    assert second - first >= 0.95


def test_retry_budget_limits_attempts_per_request(node, service):
    name = node.circuit(retries=3, retry_budget=0.1)

    def is_within_budget():
        url, start = service.url(503), time.monotonic()
        assert node.client.call(name, url, count=200, concurrency=4) == [503] * 200
        if time.monotonic() - start > 20:
            return False  # At such a low rate, min_per_second applies instead of the ratio.
        print(f"{node.language}: {service.attempts(url) / 200} attempts per request")
        # A stall expires part of the window, which changes the number of retries.
        return 1.05 <= service.attempts(url) / 200 <= 1.15

    wait_until(is_within_budget, 90, "a run without a stall")


def test_policy_sees_attempts_and_overload(node, service):
    names = retried, refused, overloaded = [
        node.circuit(retries={"max": 2, "backoff": "1ms"}, retry_budget=NO_BUDGET) for _ in range(3)
    ]
    closed_port = f"http://127.0.0.1:{free_port()}/"

    def is_near(name, **expected):
        metrics = node.metrics(name)
        return all(abs(metrics.get(key, -1) - value) < 0.05 for key, value in expected.items())

    def is_visible():
        assert node.client.call(retried, service.url(503, 503, 200)) == [200]
        # Nothing was sent, so even a POST is retried.
        assert node.client.call(refused, closed_port, method="POST") == ["error"]
        assert node.client.call(overloaded, service.url(429, 404), count=2) == [429, 404]
        time.sleep(0.3)
        return (
            is_near(retried, error_rate=2 / 3, retry_rate=2 / 3)
            and is_near(refused, error_rate=1, retry_rate=2 / 3)
            and is_near(overloaded, error_rate=0.5, overload_rate=0.5)
        )

    wait_until(is_visible, 60, lambda: [node.metrics(name) for name in names])


def test_calls_above_max_concurrency_are_rejected(node, service):
    name = node.circuit(max_concurrency=3)

    def is_limited():
        url = service.url("hang")
        service.release.clear()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = pool.submit(node.client.call, name, url, count=5, concurrency=5)
            try:
                wait_until(lambda: service.attempts(url) >= 3, 60, "three calls arrive")
                assert_always(lambda: service.attempts(url) == 3, 0.3, "no further call arrives")
            finally:
                service.release.set()
        return sorted(results.result(), key=str) == [200] * 3 + ["limit"] * 2

    wait_until(is_limited, 60, "the excess is rejected")
    assert node.client.call(name, service.url(200), count=3, concurrency=3) == [200] * 3


def test_limit_from_the_agent_rejects_the_excess_and_stops_retries(node, service):
    with ScriptedAgent({"busy": {"limit": 1}}) as agent, node.start_client(
        REGENT_AGENT_URL=agent.url
    ) as client:

        def is_limited():
            client.wait_state("busy", "closed")
            url, before = service.url("hang"), agent.count("busy", "rejected")
            service.release.clear()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                results = pool.submit(
                    client.call,
                    "busy",
                    url,
                    count=3,
                    concurrency=3,
                    defaults={"max_concurrency": 2},
                )
                try:
                    wait_until(
                        lambda: agent.count("busy", "rejected") >= before + 2
                        or service.attempts(url) > 1,
                        60,
                        "the rejections are reported",
                    )
                finally:
                    service.release.set()
            return sorted(results.result(), key=str) == [200, "limit", "limit"] and client.call(
                "busy", service.url(503, 200), defaults={"retries": 1}
            ) == [503]

        wait_until(is_limited, 60, "the limit applies")


# -- Outcomes and the local breaker ------------------------------------------------------------

# Driver arguments, responses, result, and the metrics that are not 0 after the call.
OUTCOME_CASES = [
    ({}, [404], 404, {"successes": 1}),
    ({}, ["cut"], "error", {"failures": 1}),
    ({"defaults": {"timeout_ms": 200}}, ["stall"], "timeout", {"failures": 1}),
    ({"defaults": {"retries": 1}}, [503, 200], 200, {"failures": 1, "successes": 1, "retries": 1}),
    ({"deadline_ms": 100}, ["hang"], "timeout", {"failures": 1}),
    ({"cancel_ms": 100}, ["hang"], "canceled", {"neutral": 1}),
    ({"via": "response"}, [503], 503, {"failures": 1}),
    ({"via": "response", "failure_status": 200}, [200], 200, {"failures": 1}),
    ({"via": "nested", "defaults": {"max_concurrency": 1}}, [200], 200, {"successes": 1}),
    ({"via": "nested"}, [503], 503, {"failures": 1}),
    ({"via": "function", "fallback": True}, [500], "fallback", {"failures": 1}),
]

STREAM_CASES = [
    ({}, ["ndjson:byte"], 200, {"successes": 1}),
    ({}, ["events:byte,cut"], "error", {"failures": 1}),
    ({"defaults": {"timeout_ms": 200}}, ["ndjson:byte,pause,byte"], 200, {"successes": 1}),
    ({"defaults": {"timeout_ms": 200}}, ["events:hold"], "timeout", {"failures": 1}),
    (
        {"cancel_ms": 200, "defaults": {"slow_ms": 1}},
        ["events:byte,hold"],
        "canceled",
        {"successes": 1},
    ),
]


def test_outcomes(node, service):
    def observe(fields, responses):
        local = node.local()
        (result,) = node.client.call(url=service.url(*responses), **local, **fields)
        wait_until(
            lambda: not node.client.request("state", **local)["metrics"]["in_flight"],
            60,
            "the call ends",
        )
        metrics = node.client.request("state", **local)["metrics"]
        return result, {name: value for name, value in metrics.items() if value}

    for fields, responses, *expected in OUTCOME_CASES + STREAM_CASES:
        # A stall can end a call before it begins, or make a cancellation look like a deadline.
        wait_until(
            lambda f=fields, r=responses, e=tuple(expected): observe(f, r) == e,
            30,
            lambda f=fields, r=responses: f"{f} {r}: {observe(f, r)}",
        )


def test_no_fault_leaves_a_connection_open(node):
    for response, fields in FAULTS:
        with Dependency() as host:
            node.client.call(
                url=host.url(response),
                defaults={"timeout_ms": 200, "retries": 1},
                **node.local(),
                **fields,
            )
            wait_until(
                lambda h=host: not node.client.connections(h.server_port),
                20,
                f"the connections are closed after {response} {fields}",
            )


def test_local_breaker_opens_recovers_and_can_be_forced(node, service):
    name, good = node.local()["circuit"], service.url(200)
    assert node.client.call(name, service.url(503), count=7, now_ms=0) == [503] * 5 + ["open"] * 2
    assert node.client.call(name, good, now_ms=249) == ["open"]
    assert node.client.call(name, good, via="nested", count=2, now_ms=250) == [200] * 2
    for state, result in (("open", "fallback"), (None, 200)):
        node.client.request("force", circuit=name, state=state, now_ms=250)
        assert node.client.call(name, good, via="function", fallback=True, now_ms=250) == [result]
    wait_until(
        lambda: node.client.request("state", circuit=name, now_ms=250)["events"]
        == ["open", "half_open", "closed", "open", "closed"],
        60,
        "the listener is called",
    )
    assert node.client.request("state", circuit=name, now_ms=250)["metrics"]["rejected"] == 4


def test_retry_after_pauses_calls_unless_it_is_overridden(node, service):
    name, url = node.local()["circuit"], service.url("503+3")
    assert node.client.call(name, url, count=6, now_ms=0) == [503] * 5 + ["open"]
    assert node.client.call(name, url, now_ms=2999) == ["open"]
    assert node.client.call(name, service.url(200), now_ms=3000) == [200]
    node.wait_results(
        ["open"] * 3, node.circuit(None, settings={"min_volume": 10000}), url, count=3
    )
    assert node.client.call(node.circuit("closed"), url, count=8) == [503] * 8


# -- The local breaker beside an agent ---------------------------------------------------------

ONE_LONG_WAIT = {"trip_failures": 3, "open_duration": "5m"}


@pytest.mark.main_path
def test_policy_tunes_the_local_breaker_and_lets_calls_pass_it(node, service):
    name, url = node.circuit(None, settings=ONE_LONG_WAIT), service.url(503)
    assert node.client.call(name, url, count=5) == [503] * 3 + ["open"] * 2
    node.wait_results([503] * 3, name, url, count=3, metadata={"role": "admin"})
    assert node.client.call(name, url, metadata={"role": "user"}) == ["open"]
    node.force(name, "closed")
    node.wait_results([503] * 8, name, url, count=8)


def test_tuned_local_breaker_stays_open_when_the_agent_is_lost(node, service):
    name, url = node.circuit(None, settings=ONE_LONG_WAIT), service.url(503)
    assert node.client.call(name, url, count=3) == [503] * 3
    with node.agent_stopped():
        wait_until(
            lambda: node.client.request("state", circuit=name)["source"] == "local",
            60,
            "the client gives up the agent",
        )
        assert node.client.call(name, url, metadata={"role": "admin"}) == ["open"]


@pytest.mark.parametrize("spec", [{"mode": "observe"}, {"settings": {"trip_failures": 0}}])
def test_local_breaker_can_be_turned_off(node, service, spec):
    assert node.client.call(node.circuit(None, **spec), service.url(503), count=20) == [503] * 20


def test_faulty_process_costs_a_healthy_one_on_its_agent_no_call(node, service):
    name, good, bad = node.circuit(None), service.url(200), service.url(503)
    with node.start_client() as faulty:
        faulty.wait_state(name, "closed")
        assert node.client.call(name, good) == [200]
        start = time.monotonic()
        assert_always(
            lambda: faulty.call(name, bad, count=20) and node.client.call(name, good) == [200],
            3,
            "the healthy process is admitted",
        )
        # Five failures, and then probes after waits that double from 250 ms to 5 s.
        assert service.attempts(bad) <= 5 + 5 + (time.monotonic() - start) // 5


def test_process_without_failures_passes_an_outage_and_ends_it(node, service):
    name, bad = node.circuit(None), service.url(503)
    with node.start_client() as faulty:
        faulty.wait_state(name, "closed")
        wait_until(
            lambda: faulty.call(name, bad)
            and node.client.request("state", circuit=name)["state"] != "closed",
            60,
            "the fleet opens",
        )
        assert node.client.call(name, service.url(200), count=8) == [200] * 8
        node.client.wait_state(name, "closed")


@contextlib.contextmanager
def scripted(node, **fields):
    """Yields a ScriptedAgent and its client, once that knows the circuit "pay"."""
    with ScriptedAgent({"pay": fields}) as agent:
        with node.start_client(REGENT_AGENT_URL=agent.url) as client:
            client.wait_state("pay", fields.get("state", "closed"))
            yield agent, client


def test_outage_applies_only_to_a_process_that_has_tripped(node, service):
    outage = {"state": "open", "admit": 0, "outage": True}
    with scripted(node, **outage, breaker={"failures": 2, "wait_ms": 1}) as (agent, client):
        url, bad = service.url("hang"), service.url(503)
        assert client.call("pay", bad) == [503]
        with in_background(service, client.call, "pay", url, count=8, concurrency=8) as results:
            wait_until(lambda: service.attempts(url) == 8, 60, "the whole burst is admitted")
        assert results.result() == [200] * 8
        assert client.call("pay", bad, count=3) == [503] * 3  # The stray failure adds one.
        assert_always(lambda: client.call("pay", bad) == ["open"], 0.2, "it does not probe")
    assert not any("generation" in item for item in agent.outcomes)


def test_only_one_call_that_is_made_is_the_local_probe(node, service):
    local, url = node.local(), service.url("hang")
    assert node.client.call(url=service.url(503), count=5, **local) == [503] * 5
    local.update(now_ms=250, count=8, concurrency=8, defaults={"timeout_ms": 200})
    assert sorted(node.client.call(url=url, **local)) == ["open"] * 7 + ["timeout"]
    with scripted(node, breaker={"failures": 1, "wait_ms": 1}) as (agent, client):
        assert client.call("pay", service.url(503)) == [503]
        agent.circuits["pay"].update(state="open", admit=0, settings={"max_concurrency": 9})
        wait_until(lambda: client.request("state", circuit="pay")["settings"], 60, "the snapshot")
        assert client.call("pay", url, count=20) == ["open"] * 20
        assert client.request("state", circuit="pay")["state"] == "open"  # Not half-open.


def test_reports_tell_answers_from_other_failures(node, service):
    with scripted(node) as (agent, client):
        client.call("pay", service.url(500, 429, "503+0", 502), count=4)
    failures = [item for item in agent.outcomes if item.get("ok") is False]
    kinds = {(item.get("overload"), item.get("answered")) for item in failures}
    assert kinds == {(None, True), (True, None), (True, False), (None, None)}


def test_reports_name_the_process_its_timeout_and_its_trip(node, service):
    with scripted(node, breaker={"failures": 1, "wait_ms": 600000}) as (agent, client):
        client.call("pay", service.url(200))
        wait_until(lambda: agent.count("pay", "ok"), 60, "the first report")
        client.call("pay", service.url(503), count=2, defaults={"timeout_ms": 40000})
    timeouts = [item.get("timeout_ms") for item in agent.outcomes if item.get("started")]
    assert timeouts == [None, pytest.approx(40000)]
    assert agent.count("pay", "tripped") == 2 and len(agent.sources) == 1


# -- Streams -----------------------------------------------------------------------------------


@pytest.mark.parametrize("callers", [1, 10])
def test_streams_that_all_break_late_open_the_local_breaker(node, service, callers):
    client, local, url = node.client, node.local(), service.url("events:byte,pause,cut")
    service.release.clear()
    assert "open" in client.call(url=url, count=10 * callers, concurrency=callers, **local)
    assert client.request("state", **local)["metrics"]["successes"] == 0


def test_running_streams_outweigh_a_few_broken_ones(node):
    with scripted(node) as (agent, client), Dependency() as host:
        url = host.url(*["events:byte,hold"] * 20, "events:byte,cue,cut")
        with in_background(host, client.call, "pay", url, count=28, concurrency=28):
            wait_until(lambda: agent.count("pay", "ok") == 28, 60, "running streams are successes")
            host.cue.set()
            wait_until(lambda: agent.failures() >= 8, 60, "the breaks are reported")
        assert not client.request("state", circuit="pay")["events"]
    assert agent.count("pay", "ok") == 28 and not agent.count("pay", "tripped")


def test_stream_outlasts_its_timeout_and_fails_if_it_breaks_after_a_long_silence(node, service):
    """Another body would count as a success after 10 s. A stream's duration leaves them out."""
    url = service.url("ndjson:byte,hold,cut")
    with scripted(node, settings={"timeout_ms": 10000}) as (agent, client):
        with in_background(service, client.call, "pay", url) as results:
            wait_until(lambda: agent.count("pay", "neutral"), 60, "the agent knows it has begun")
            assert_always(lambda: not results.done(), 11, "the stream stays open")
        assert results.result() == ["error"]
        wait_until(lambda: agent.failures() == 1, 60, "the break is reported")
        assert client.request("state", circuit="pay")["metrics"]["successes"] == 0
    assert all(item.get("duration_ms", 0) < 11000 for item in agent.outcomes)


def test_streams_that_break_together_cost_one_wait(node, service):
    breaker = {"failures": 5, "wait_ms": 250, "max_wait_ms": 600000}  # No stall ends the run.
    with scripted(node, breaker=breaker) as (agent, client):
        url = service.url("events:byte,hold,cut")
        with in_background(service, client.call, "pay", url, count=20, concurrency=20):
            wait_until(lambda: agent.count("pay", "ok") == 20, 60, "all streams have begun")
        # Half of them are outnumbered by running ones, and five more trip the breaker.
        wait_until(lambda: agent.failures() == 10 + 5, 60, "the breaker trips")
        with in_background(service, call_until_admitted, client, "pay", url):
            wait_until(lambda: agent.count("pay", "ok") == 21, 60, "the running probe succeeds")
        # The probe broke like the others, so the breaker opens without another run.
        wait_until(
            lambda: client.request("state", circuit="pay")["events"]
            == ["open", "half_open", "closed", "open"],
            60,
            "the listener is called",
        )
        assert client.request("state", circuit="pay")["metrics"]["failures"] == 21
        wait_until(lambda: agent.failures() == 10 + 5 + 1, 60, "the probe is reported")


def call_until_admitted(client, name, url):
    wait_until(lambda: client.call(name, url) != ["open"], 60, "a call is admitted")


# -- Instances and hosts -----------------------------------------------------------------------


def test_list_of_instances_avoids_a_dead_one(node):
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Dependency()) for _ in range(4)]
        urls = [server.url(200) for server in servers]
        instances = [DEAD, *(f"127.0.0.1:{server.server_port}" for server in servers)]

        def errors(name, count, **fields):
            results = node.client.call(name, urls[0], count=count, instances=instances, **fields)
            assert set(results) <= {200, "error"}
            return results.count("error")

        name = node.local()["circuit"]
        assert errors(name, 45, now_ms=0) == 5
        assert [server.attempts(url) for server, url in zip(servers, urls)] == [10] * 4
        assert errors(name, 10, now_ms=10249, via="function") == 0
        assert errors(name, 10, now_ms=10250) == 1
        name, start = node.circuit(None, settings={"trip_failures": 0}), time.monotonic()
        assert errors(name, 50) <= 5 + (time.monotonic() - start) // 10


def test_outlier_that_the_agent_ejects_is_avoided_only_with_a_choice(node, service):
    url, good = service.url(200), f"127.0.0.1:{service.server_port}"
    with Dependency() as outlier:
        bad, bad_url = f"127.0.0.1:{outlier.server_port}", outlier.url(404)
        outlier.arrivals[url.replace(good, bad)] = []
        with ScriptedAgent(
            {"pool": {"instances": True}, f"pool@{bad}": {"state": "open", "admit": 0}}
        ) as agent, node.start_client(REGENT_AGENT_URL=agent.url) as client:

            def is_avoided():
                before = service.attempts(url)
                assert client.call("pool", url, count=4, instances=[bad, good]) == [200] * 4
                return service.attempts(url) == before + 4 and agent.count(f"pool@{good}", "ok")

            wait_until(is_avoided, 60, "all calls go to the good instance, and name it")
            assert client.call("pool", bad_url) == [404]


@pytest.mark.parametrize("per_host", [False, True])
def test_dead_host_costs_no_calls_to_another(node, service, per_host):
    local, urls = node.local(), (service.url(200), f"http://{DEAD}/")
    results = [node.client.call(url=url, per_host=per_host, **local)[0] for url in urls * 7]
    assert results == [200, "error"] * 5 + [200, "open"] * 2
    assert node.client.request("state", **local)["metrics"]["successes"] == (0 if per_host else 7)


def test_consecutive_calls_to_dead_hosts_spare_the_good_one(node, service):
    good, local = service.url(200), node.local()
    instances = [DEAD] * 6 + [f"127.0.0.1:{service.server_port}"]
    assert node.client.call(url=good, instances=instances, count=7, **local)[-1] == 200
    local = node.local()
    for dead in (DEAD, "127.0.0.2:1"):
        assert node.client.call(url=good, **local) == [200]
        assert (
            node.client.call(url=f"http://{dead}/", count=7, **local)
            == ["error"] * 5 + ["open"] * 2
        )
    assert node.client.call(url=good, **local) == [200]
    # With no host left, the circuit opens. The four failures that counted lengthen the run.
    assert node.client.call(url=service.url(503), count=10, **local) == [503] * 9 + ["open"]


def test_dead_host_does_not_trip_the_agent(node, service):
    with ScriptedAgent({}) as agent, node.start_client(REGENT_AGENT_URL=agent.url) as client:

        def is_spared():  # A stall can lose a report.
            client.wait_state(name := f"hosts-{next(numbers)}", "closed")
            client.call(name, service.url(200))
            client.call(name, f"http://{DEAD}/", count=5)
            end = time.monotonic() + 5 * SLOW
            while agent.count(name, "neutral") < 3 and time.monotonic() < end:
                time.sleep(0.05)
            return agent.count(name, "neutral") == 3

        wait_until(is_spared, 30, "only two of five failures are reported as such")


# -- Life cycle --------------------------------------------------------------------------------


def test_absent_agent_leaves_the_local_breaker(node, service):
    with node.start_client(REGENT_AGENT_URL=f"http://{DEAD}") as client:
        partial = [503, 200, 503, 200, 200] * 4
        assert client.call("payments", service.url(*partial), count=20) == partial
        results = client.call("search", service.url(503), count=30)
        assert results[:5] == [503] * 5 and "open" in results


def test_malformed_snapshot_fails_no_call(node, service):
    entries = [
        {"admit": None},
        {"limit": -1},
        {"breaker": {"failures": -1, "wait_ms": "1s"}},
        {"settings": {"timeout_ms": "1s"}},
        {"settings": {"max_concurrency": -1}},
        {"settings": {"retries": {"max": 2}}},
    ]
    circuits = {f"odd-{i}": entry for i, entry in enumerate(entries)}
    with ScriptedAgent(circuits) as agent, node.start_client(REGENT_AGENT_URL=agent.url) as client:
        for name, entry in circuits.items():
            assert client.call(name, service.url(200, 503), count=2) == [200, 503], entry
        client.wait_state("sound", "closed")


def test_stopped_agent_fails_open_and_blocks_nothing(node, service):
    name, timed = node.circuit("open"), node.circuit(timeout="100ms")
    with node.agent_stopped():
        node.wait_results([200], name, service.url(200))
        assert node.client.call(name, service.url(200), count=100) == [200] * 100
        assert node.client.call(timed, service.url("hang")) == ["timeout"]
    node.wait_results(["open"], name, service.url(200))


def test_backlog_does_not_grow_with_the_calls(node, service):
    name, before = node.circuit("open"), node.counter(ACCEPTED)
    with node.agent_stopped():
        node.client.call(name, service.url(200), via="function", count=2000)
    wait_until(
        lambda: node.client.call(name, service.url(200)) and node.counter(ACCEPTED) > before + 2,
        60,
        "items arrive again",
    )
    assert node.counter(ACCEPTED) - before < 1000


def test_every_outcome_is_reported_by_exit(node, service):
    def make_calls(name):
        with node.start_client() as client:
            client.wait_state(name, "closed")
            client.call(name, service.url(200), count=30, concurrency=3)

    node.wait_counted(make_calls, 30)


def test_forked_child_reports_only_its_own_calls(node, service):
    if node.language != "python":
        pytest.skip("not applicable: the runtime cannot fork")
    url = service.url(200)

    def make_calls(circuit):
        for op, count in (("call", 2), ("fork", 10), ("call", 1)):
            assert node.client.call(circuit, url, op, count=count) == [200] * count

    node.wait_counted(make_calls, 13)
    name = node.circuit("open")
    wait_until(
        lambda: "open" in node.client.call(name, url, "fork", count=50),
        60,
        "the child sees the state",
    )


def run_in_network_namespace(test, tmp_path):
    """Runs a test again with only a loopback interface, where a wildcard address is not exposed."""
    enter = ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    if subprocess.run([*enter, "true"], check=False, capture_output=True).returncode:
        pytest.skip("network namespaces are not available")
    with tempfile.TemporaryDirectory() as base:  # Under tmp_path, socket paths get too long.
        subprocess.run(
            [
                *enter,
                sys.executable,
                "-m",
                "pytest",
                "-q",
                f"--basetemp={base}",
                "-o",
                f"cache_dir={tmp_path}",
                f"{__file__}::{test}",
            ],
            check=True,
            env={**os.environ, "TEST_IN_NAMESPACE": "1", "PYTEST_ADDOPTS": ""},
        )


def test_remote_agent_with_tls_and_token(node, service, tmp_path, request):
    """The Helm chart's node agents are configured like this."""
    if "TEST_IN_NAMESPACE" not in os.environ:  # The agent does not use TLS on a loopback address.
        run_in_network_namespace(request.node.name, tmp_path)
        return
    name, port, token = node.circuit("open"), free_port(), os.urandom(16).hex()
    os.chmod(tokens := write(tmp_path, "tokens", f"caller {token} shop\n"), 0o600)
    pki = node.fleet.issue(f"agent/eu/{name}", host="localhost")
    agent = node.fleet.agent(
        name, "eu", "--pki-dir", pki, "--http-tokens", tokens, "--http-address", f"0.0.0.0:{port}"
    )
    env = {
        "REGENT_AGENT_URL": f"https://localhost:{port}",
        "REGENT_AGENT_TOKEN": token,
        "REGENT_AGENT_CA_FILE": f"{pki}/ca.pem",
    }
    other = node.fleet.issue(f"agent/eu/{name}", authority="other")
    token_file = write(tmp_path, "token", "x" * 32)
    with node.start_client(**env) as client, node.start_client(
        **{**env, "REGENT_AGENT_TOKEN": "", "REGENT_AGENT_TOKEN_FILE": token_file}
    ) as rotating, node.start_client(
        **{**env, "REGENT_AGENT_CA_FILE": f"{other}/ca.pem"}
    ) as untrusting:

        def is_reported():
            assert rotating.call(name, service.url(200)) == [200]
            assert untrusting.call(name, service.url(200)) == [200]
            return client.call(name, service.url(200)) == ["open"] and node.metrics(name).get(
                "rejected_rate"
            )

        wait_until(is_reported, 60, client.log_text)
        os.rename(write(tmp_path, "next", token + "\n"), token_file)
        wait_until(lambda: rotating.call(name, service.url(200)) == ["open"], 60, rotating.log_text)
    agent.stop()


def test_middleware_counts_replicas_and_not_processes(node):
    name = f"{node.language}-replicas"
    key = f"eu/shop/deployment/{name}"
    node.fleet.regent_json("target", "put", key, "-", stdin="{min: 10, max: 10, replicas: 10}")
    workers = [{"HOSTNAME": "pod"}] * 2
    on_one_host = [
        {"HOSTNAME": "pod", "INVOCATION_ID": "1"},
        {"HOSTNAME": "pod", "REGENT_REPLICA": "2"},
    ]
    with contextlib.ExitStack() as stack:
        for env in workers + on_one_host:
            stack.enter_context(node.start_client(**env)).request("serve", target=name)
        all_report = time.monotonic() + 4  # A signal, a report and a tick take a second each.
        wait_until(
            lambda: time.monotonic() > all_report and replica_coverage(node.fleet, key) == 0.3,
            60,
            lambda: node.fleet.regent("explain", "target", key).out,
        )


@pytest.mark.main_path
def test_middleware_feeds_the_scaling_policy(node):
    key = f"eu/shop/deployment/{node.language}"
    node.fleet.regent_json(
        "target",
        "put",
        key,
        "-",
        stdin=json.dumps(
            {
                "min": 1,
                "max": 9,
                "replicas": 1,
                "metrics": [{"name": "in_flight", "per_replica": 5}],
            }
        ),
    )
    port = node.client.request("serve", target=node.language)["port"]

    def metrics():
        return policy_metrics(node.fleet, "target", key)

    def is_measured():
        for status in (200, 500):
            assert http_get(port, f"/?status={status}&sleep_ms=100", seconds=60)[0] == status
        seen = metrics()
        return (
            seen.get("request_rate")
            and 0.3 < seen.get("error_rate", 0) < 0.7
            and seen.get("p99_latency_ms", 0) > 90
            and 0 < seen.get("in_flight", 0) < 1.1
        )

    wait_until(lambda: metrics().get("request_rate") == 0, 60, metrics)
    wait_until(is_measured, 60, metrics)
