"""No fault of the client reaches a call. test_frameworks_python.py covers gevent and eventlet."""
import asyncio
import contextlib
import logging
import subprocess
import sys

import pytest
import regent

REFUSED = "http://127.0.0.1:1"


def fail(*_):
    raise RuntimeError("broken")


def half_shedding(request):
    """Returns a circuit that asks `request` about calls with metadata, or else admits the next."""
    client = regent.Client.local()
    client._agent.request = request
    client._admission("payments").update({"admit": 50})
    client._admission("payments").take_share()
    return regent.circuit("payments", client=client)


def test_threads_that_cannot_start_are_started_later(monkeypatch):
    monkeypatch.setattr("regent._client.THREAD_RETRY_S", 0)
    monkeypatch.setattr("_thread.start_new_thread", fail)
    with contextlib.closing(regent.Client(REFUSED)) as client:
        guarded, started = regent.circuit("payments", client=client)(int), []
        assert guarded() == 0
        monkeypatch.setattr("_thread.start_new_thread", lambda loop, _: started.append(loop))
        assert guarded() == guarded() == 0
        assert started == [client._watch.run, client._reporter.run]


def test_asynchronous_check_without_a_thread_is_decided_locally():
    async def main():
        await asyncio.get_running_loop().shutdown_default_executor()
        with regent.request_context({"role": "admin"}):
            await half_shedding(fail).call_async(asyncio.sleep, 0)

    asyncio.run(main())


@pytest.mark.parametrize(
    "answer",
    [
        fail,
        lambda *_: {},
        lambda *_: {"allow": True, "generation": []},
        lambda *_: {"allow": False, "retry_after_ms": None},
    ],
)
def test_failed_or_malformed_check_is_decided_locally(answer):
    with regent.request_context({"role": "admin"}):
        assert half_shedding(answer).call(int) == 0


def test_broken_logger_does_not_fail_a_call(monkeypatch):
    monkeypatch.setattr(logging.getLogger("regent"), "filters", [fail])
    assert regent.circuit("payments", classify=fail, client=regent.Client.local()).call(int) == 0


@pytest.mark.parametrize("url", ["agent:7420", "https://127.0.0.1:1"])
def test_unusable_environment_leaves_the_local_breaker(url, monkeypatch, caplog):
    monkeypatch.setattr("regent._client._default", None)
    monkeypatch.setenv("REGENT_AGENT_URL", url)
    monkeypatch.setenv("REGENT_AGENT_CA_FILE", "missing.pem")
    assert regent.circuit("payments").call(int) == 0
    assert "REGENT_AGENT_" in caplog.text


def test_first_call_can_be_made_at_exit(monkeypatch):
    monkeypatch.setenv("REGENT_AGENT_URL", REFUSED)
    program = "import atexit, regent; atexit.register(lambda: regent.circuit('a').call(print, 1))"
    assert subprocess.check_output([sys.executable, "-c", program]) == b"1\n"
