"""Measures every client library under load, with the default policy and settings."""
import concurrent.futures
import contextlib
import itertools
import json
import os
import shutil
import threading

import pytest
from harness.client_drivers import LANGUAGES, Dependency, Driver, build_driver
from harness.fleet import is_sanitized, program, wait_until

ACCEPTED = 'regent_agent_outcomes_total{result="accepted"}'
PAUSE_MAX_S = 2  # A client's timeout for a report, so that waiting for one shows.
TRIES = 4  # A stall of the machine spoils one measurement.
numbers = itertools.count()


@pytest.fixture(scope="module", params=LANGUAGES)
def node(dev, request):
    """Yields an agent, a driver that uses it, and a function that creates a circuit."""
    if is_sanitized():
        pytest.skip("a sanitizer does not affect this library")
    language, path = request.param, build_driver(request.param)
    agent = dev.agent(language, "eu", hook=())

    def circuit(**spec):
        name = f"{language}-{next(numbers)}"
        dev.regent_json(
            "circuit",
            "put",
            f"eu/shop/circuit/{name}",
            "-",
            stdin=json.dumps({"service": name, **spec}),
        )
        client.wait_state(name, "closed")
        return name

    with Driver(
        path,
        f"{dev.home}/driver-{language}.log",
        {"REGENT_AGENT_URL": f"http://127.0.0.1:{agent.http}"},
    ) as client:
        yield agent, client, circuit
    agent.stop()


@pytest.fixture
def pool():
    """Yields the first of five instances, all addresses, and a function that returns a URL on which
    the first one gives a bad response.
    """
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(Dependency()) for _ in range(5)]

        def respond(bad):
            url = servers[0].url(200)
            path = url.split("/", 3)[3]
            for server in servers:
                server.arrivals[f"http://127.0.0.1:{server.server_port}/{path}"] = []
            servers[0].override = bad
            return url

        yield servers[0], [f"127.0.0.1:{server.server_port}" for server in servers], respond


def test_restart_and_upgrade_of_the_agent_cost_no_call(dev, node, tmp_path):
    agent, client, circuit = node
    name = circuit()

    def upgrade():
        """Installs a new file under the running program, as a package manager does."""
        agent.argv[0] = str(tmp_path / "regent-agent")
        os.rename(shutil.copy(program("regent-agent"), tmp_path / "new"), agent.argv[0])
        agent.stop()

    def longest_pause():
        url, done = service.url(200), threading.Event()

        def load():
            while not done.wait(0.02):
                assert client.call(name, url, count=8, concurrency=4) == [200] * 8

        def wait_for_calls():
            goal = service.attempts(url) + 16
            wait_until(lambda: service.attempts(url) >= goal or calls.done(), 60, "calls arrive")

        with concurrent.futures.ThreadPoolExecutor() as executor:
            calls = executor.submit(load)
            try:
                wait_for_calls()
                for end in (agent.kill, upgrade):
                    end()
                    try:
                        wait_for_calls()
                    finally:
                        agent.start()
                    wait_until(lambda: agent.metric(ACCEPTED) or calls.done(), 60, "outcomes")
                    wait_for_calls()
            finally:
                done.set()
        calls.result()
        pause = max(b - a for a, b in itertools.pairwise(sorted(service.arrivals[url])))
        print(f"{service.attempts(url)} calls, longest pause {pause:.3f} s")
        return pause

    with Dependency() as service:
        client.call(name, url := service.url(200), count=8, concurrency=4)  # Loads the libraries.
        wait_until(lambda: longest_pause() < PAUSE_MAX_S, 120, "a run without a pause")
        dev.regent_json("circuit", "override", f"eu/shop/circuit/{name}", "open")
        wait_until(lambda: client.call(name, url) == ["open"], 60, "the new agent is obeyed")


def test_one_bad_instance_of_five_costs_less_than_one_percent(node, pool):
    """The count begins at the onset. Without a breaker, 80% of the calls would succeed."""
    _, client, circuit = node
    _, instances, respond = pool

    def successes():
        name = circuit()
        assert client.call(name, respond(None), count=20, instances=instances) == [200] * 20
        results = client.call(name, respond(503), count=1200, concurrency=2, instances=instances)
        print(f"{results.count(200)} of {len(results)} calls succeed")
        return results.count(200) / len(results)

    assert any(successes() >= 0.99 for _ in range(TRIES))


def test_controllers_eject_an_instance_that_fails_half_of_its_calls(node, pool):
    agent, client, circuit = node
    bad, instances, respond = pool
    name, url = circuit(each="instance"), respond("flaky")

    def is_avoided():
        before = bad.attempts(url)
        return (
            client.call(name, url, count=10, instances=instances) == [200] * 10
            and bad.attempts(url) == before
        )

    wait_until(is_avoided, 120, lambda: agent.peek(f"{name}@{instances[0]}"))
