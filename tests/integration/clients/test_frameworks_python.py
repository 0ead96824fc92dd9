"""Runs the examples of the Python client under their real frameworks, against a real agent."""
import contextlib
import json
import os
import signal
import subprocess
import sys

import pytest
from harness import peers
from harness.client_drivers import Dependency, ScriptedAgent
from harness.fleet import SLOW, SOURCE, Process, http_get, is_sanitized, wait_until, write
from harness.guide_reader import GuideReader

LIBRARY = f"{SOURCE}/contrib/clients/python"
FOLDERS = [peers.find("python-client"), peers.find("python-frameworks")]
KEY = "eu/shop/circuit/payments"

pytestmark = [
    pytest.mark.skipif(is_sanitized(), reason="a sanitizer does not affect these tests"),
    pytest.mark.skipif(
        not all(FOLDERS), reason="run contrib/peers python_client python_frameworks"
    ),
]


@pytest.fixture(scope="module")
def env(dev):
    dev.regent_json("circuit", "put", KEY, "-", stdin="{service: payments, settings: {window: 2m}}")
    agent = dev.agent("a", "eu")
    return {
        "REGENT_AGENT_URL": f"http://127.0.0.1:{agent.http}",
        "no_proxy": "*",
        "PYTHONPATH": ":".join([LIBRARY, f"{LIBRARY}/examples", *FOLDERS]),
    }


@pytest.fixture
def service():
    with Dependency() as server:
        yield server


def force(dev, state):
    dev.regent_json("circuit", "override", KEY, state)
    wait_until(
        lambda: dev.agents["a"].peek("payments").get("reason") == f"forced {state}",
        60,
        "the agent has the override",
    )


@contextlib.contextmanager
def running(process):
    try:
        yield process.start()
    finally:
        process.send(signal.SIGTERM)  # Celery ends its children only on SIGTERM.
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.process.wait(60 * SLOW)
        process.kill()
        print(process.log_text()[-4000:])


def test_httpx_under_uvicorn(dev, env, service, tmp_path):
    server = Process("uvicorn", [], tmp_path / "log")
    base = f"http://127.0.0.1:{service.server_port}"
    server.argv = [sys.executable, "-m", "uvicorn", "asgi_httpx:app", "--port", str(server.http)]
    server.env = {**env, "PAYMENTS_URL": base}
    path = service.url(404).removeprefix(base)
    force(dev, "closed")
    with running(server):
        wait_until(lambda: http_get(server.http, path)[0] == 404, 60, "the call passes")
        force(dev, "open")
        wait_until(lambda: http_get(server.http, path) == (503, "forced open"), 60, "a rejection")


def test_aiohttp_without_an_agent(env, service):
    with Dependency() as broken:
        urls = [broken.url("cut"), service.url(200)] * 20
        printed = subprocess.check_output(
            [sys.executable, f"{LIBRARY}/examples/aiohttp_hosts.py", *urls],
            text=True,
            env={**os.environ, **env, "REGENT_AGENT_URL": "none"},
            timeout=120 * SLOW,
        ).split()
    assert printed[1::2] == ["200"] * 20
    assert printed[:10:2] == ["failed"] * 5 and "rejected" in printed


def test_celery_prefork(dev, env, service, tmp_path):
    folders = dict.fromkeys(("data_folder_in", "data_folder_out"), str(tmp_path / "queue"))
    os.mkdir(tmp_path / "queue")
    write(
        tmp_path,
        "config.py",
        "broker_url = 'filesystem://'\nbroker_transport_options = "
        + json.dumps({**folders, "control_folder": str(tmp_path / "control")}),
    )
    celery = [sys.executable, "-m", "celery", "-A", "celery_tasks", "--config", "config"]
    worker = Process(
        "celery",
        [
            *celery,
            "worker",
            "--pool=prefork",
            "-c2",
            "-linfo",
            "--without-mingle",
            "--without-gossip",
        ],
        tmp_path / "log",
    )
    worker.env = {**env, "PYTHONPATH": f"{tmp_path}:{env['PYTHONPATH']}"}
    urls = []

    def is_rejected():
        """Sends a task. If the agent stalls, it passes, and another one is needed."""
        urls.append(url := service.url(200))
        subprocess.run(
            [*celery, "call", "celery_tasks.charge", "--args", json.dumps([url])],
            env={**os.environ, **worker.env},
            check=True,
            timeout=120 * SLOW,
        )
        wait_until(
            lambda: "forced open" in worker.log_text() or service.attempts(url),
            90,
            "a child runs the task",
        )
        return not service.attempts(url)

    force(dev, "open")
    with running(worker):
        assert any(is_rejected() for _ in range(3))
        force(dev, "closed")
        wait_until(lambda: worker.log_text().count("succeeded") == len(urls), 90, "the tasks end")
    assert [service.attempts(url) for url in urls] == [1] * len(urls)


GUNICORN = "gunicorn -k gevent --preload -b 127.0.0.1:{} green_app:handle"


@pytest.mark.parametrize(
    "command, patch_first",
    [
        pytest.param(GUNICORN, "", id="gunicorn", marks=pytest.mark.main_path),
        pytest.param(GUNICORN, "gevent", id="gunicorn_patched_before_the_fork"),
        pytest.param("green_app gevent {}", "", id="gevent_patched_late"),
        pytest.param("green_app eventlet {}", "", id="eventlet_patched_late"),
        pytest.param("green_app none {}", "eventlet", id="eventlet"),
    ],
)
def test_green_threads_follow_the_agent_and_report_once(command, patch_first, tmp_path):
    server = Process("server", [], tmp_path / "log")
    server.argv = [sys.executable, "-m", *command.format(server.http).split()]

    def metrics(circuit):
        status, body = http_get(server.http, f"/{circuit}")
        assert status == 200
        return json.loads(body)

    with ScriptedAgent({}) as agent:
        server.env = {
            "HOME": str(tmp_path),  # gunicorn puts its control socket there.
            "PATCH_FIRST": patch_first,
            "REGENT_AGENT_URL": agent.url,
            "PYTHONPATH": ":".join(
                [LIBRARY, f"{SOURCE}/tests/integration/clients/drivers/python", *FOLDERS]
            ),
        }
        with running(server):
            wait_until(lambda: http_get(server.http, "/first")[0], 60, "the server responds")
            assert metrics("payments").items() >= {"source": "agent", "successes": 4}.items()
            wait_until(lambda: agent.count("payments", "ok") == 4, 60, "the calls are reported")
            agent.circuits["payments"] = {"state": "open", "admit": 0}
            wait_until(lambda: metrics("payments")["rejected"], 60, "the circuit opens")
        assert agent.count("startup", "ok") == 1  # A patched gunicorn master reports at its exit.
    assert "Traceback" not in server.log_text()


def test_example_of_the_guide_is_rejected_while_the_circuit_is_open():
    with GuideReader("client-library", {"PYTHONPATH": LIBRARY}) as reader:
        start, open_circuit = reader.blocks("sh")
        reader.run(f"{start}export REGENT_AGENT_URL=http://127.0.0.1:7420")
        reader.save("pay.py", *reader.blocks("python"))
        assert reader.run("python3 pay.py") == "paid order 17\n"
        reader.wait_for(open_circuit, *reader.blocks("text"))
