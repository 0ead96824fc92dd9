"""Runs `regent` against a scripted controller, whose responses have values of a later version."""
import contextlib
import socketserver
import struct
import tempfile
import threading

import pytest
from harness import wire
from harness.fleet import OK, run_regent

LATER = {"later": {"list": [1]}}
WELCOME = {"program": "regentd", "member": 1, "cluster": "f", "principal": "ann", "role": "auditor"}
TARGET = {
    "key": "eu/shop/deployment/web",
    "desired": 20,
    "spec": {"min": 1, "max": 30, "mode": "suggest", **LATER},
    **LATER,
}
CIRCUIT = {
    "key": "eu/shop/circuit/pay",
    "state": "draining",
    "mode": "forced_drain",
    "spec": {"mode": "suggest", "retries": {"max": 2, "hedge": True}},
}
ROLLOUT = {"region": "eu", "active": 1, "version": 2, "step": "canary", "phase": "in_progress"}


class Handler(socketserver.StreamRequestHandler):
    def send(self, kind, **fields):
        self.wfile.write(wire.frame(wire.message(kind, **fields)))

    def handle(self):
        with contextlib.suppress(ConnectionError):
            while head := self.rfile.read(4):
                message = wire.decode(self.rfile.read(struct.unpack(">I", head)[0]))[0]
                self.send("notice", **LATER)
                if message["t"] == "hello":
                    self.send("welcome", protocol=wire.PROTOCOL, **WELCOME)
                else:
                    self.send("response", id=message["id"], code="OK", result=self.server.result)


@pytest.fixture
def regent():
    """Yields a function that runs a command, whose requests all get the same result."""
    with tempfile.TemporaryDirectory() as folder:  # The path of a socket must be short.
        with socketserver.ThreadingUnixStreamServer(f"{folder}/s", Handler) as server:
            threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()

            def run(result, *args):
                server.result = result
                return run_regent(*args, "-s", f"{folder}/s")

            yield run
            server.shutdown()


def test_watch_prints_the_stored_values(regent):
    changes = [
        {"kind": "circuit", "key": CIRCUIT["key"], "revision": 1, "value": CIRCUIT},
        {"kind": "quota", "key": "eu", "revision": 2, "value": LATER},
    ]
    result = regent({"changes": changes, "revision": 2, "newest": 2}, "cluster", "watch", "--once")
    assert result.code == OK and "draining, forced_drain" in result.out, result
    assert "quota" in result.out and "bytes" not in result.out


def test_show_prints_unknown_fields_and_values(regent):
    result = regent(TARGET, "target", "show", TARGET["key"])
    assert result.code == OK and "suggest" in result.out and "later" in result.out, result


@pytest.mark.parametrize("kind, row", [("target", TARGET), ("circuit", CIRCUIT)])
def test_explain_names_what_it_does_not_know(regent, kind, row):
    result = regent({"object": row, **LATER}, "explain", kind, row["key"])
    assert result.code == OK and 'the mode "suggest"' in result.out, result
    assert "observe mode" not in result.out and "web: 20 replicas" not in result.out
    assert ("retries.hedge" in result.out) == (kind == "circuit")


@pytest.mark.parametrize(
    "fields",
    [
        {"step": "soak"},
        {"phase": "soak"},
        {"phase": "done", "verdict": "soak"},
        {"completed_steps": [{"step": "soak", "verdict": "passed"}]},
    ],
)
def test_rollout_with_an_unknown_value_is_not_interpreted(regent, fields):
    result = regent([{**ROLLOUT, **fields}], "rollout", "status", "--region", "eu")
    assert result.code == OK and '"soak"' in result.out, result
    assert "Replay" not in result.out and "Promoted" not in result.out


def test_unknown_verdict_does_not_end_a_wait_with_success(regent):
    rows = [{**ROLLOUT, "phase": "done", "verdict": "reverted"}]
    result = regent(rows, "rollout", "status", "--region", "eu", "--wait")
    assert result.code != OK and '"reverted"' in result.out, result


def test_status_shows_an_unknown_health_and_severity_as_they_are(regent):
    problem = {"type": "later", "severity": "fatal", "summary": "it is later", **LATER}
    result = regent({"health": "impaired", "problems": [problem], **LATER}, "status")
    assert "impaired" in result.out and "? it is later" in result.out, result
