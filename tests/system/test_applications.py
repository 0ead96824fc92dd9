"""Applications and their agent: libregent through contrib/examples/circuit_exec, which
runs a command behind a circuit. All that passes between the two is shared
memory."""
import concurrent.futures
import json
import os
import re
import shutil
import signal
import stat
import subprocess

import pytest
from conftest import running
from fleet import (BUILD, OK, QUICK, SLOW, SOURCE, make_bundle, program,
                   until)

LATER = 75  # guarded: the circuit denies
KEY = "eu/shop/circuit/payments"
# Small, for the test's time, but with room for that many calls, each of which
# is a process; one agent decides for all.
SPEC = (f"service: payments\nwindow_s: {10 * SLOW:.0f}\nmin_volume: 20\n"
        "open_ms: 1000\npermits: 3\n")


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running(0, *QUICK) as it:
        bundle = make_bundle(str(tmp_path_factory.mktemp("bundle")))
        it.ask_json("bundle", "push", bundle, "--region", "eu")
        it.ask_json("circuit", "put", KEY, "-", stdin=SPEC)
        it.agent("app-1", "eu", "--socket", os.path.join(it.home, "http"))
        until(lambda: it.agents["app-1"].circuit("payments"), 30,
              "the agent knows the circuit")
        yield it


@pytest.fixture
def agent(fleet):
    return fleet.agents["app-1"]


def guarded(agent, *words, circuit="payments"):
    if circuit is not None:
        words = (circuit, *words)
    done = subprocess.run(
        [program("contrib/examples/circuit_exec"), "-d", agent.circuits, *words],
        capture_output=True, text=True, timeout=30 * SLOW)
    assert "Sanitizer" not in done.stderr, done.stderr
    return done


def accepted(agent):
    return agent.metric('regent_agent_outcomes_total{result="accepted"}')


def test_the_tables_files_are_for_readers_and_rings_for_their_user(agent):
    def mode(name):
        return stat.S_IMODE(os.stat(os.path.join(agent.circuits,
                                                 name)).st_mode)
    assert mode("table") == 0o644
    assert mode(f"ring.{os.geteuid()}") == 0o600
    assert mode(".") & 0o022 == 0


def test_a_call_is_allowed_and_its_end_reported(agent):
    before = accepted(agent)
    assert guarded(agent, "true").returncode == 0
    assert guarded(agent, "sh", "-c", "exit 3").returncode == 3
    until(lambda: accepted(agent) == before + 2, 10, "both are reported")


def test_what_an_operator_forces_is_obeyed_in_memory(fleet, agent):
    fleet.ask_json("circuit", "force", KEY, "open")
    denied = until(lambda: (d := guarded(agent, "true")).returncode == LATER
                   and d, 20, "it is denied")
    assert "forced open" in denied.stderr
    assert fleet.regent("circuit", "release", KEY).code == OK
    until(lambda: guarded(agent, "true").returncode == 0, 20, "it is allowed")


def test_an_application_outlives_its_agent(fleet, agent):
    agent.kill()
    for _ in range(5):
        assert guarded(agent, "true").returncode == 0
    agent.start()
    until(lambda: agent.feed().get("in_sync"), 30, "the agent is back")
    before = accepted(agent)
    assert guarded(agent, "true").returncode == 0
    until(lambda: accepted(agent) > before, 10, "its reports are taken in")


def fail_until_open(agent, circuit):
    """At once, since on a busy machine one after the other would be too few for
    the policy to say anything."""
    def opened():
        with concurrent.futures.ThreadPoolExecutor(20) as calls:
            ended = calls.map(lambda _: guarded(agent, "false",
                                                circuit=circuit), range(20))
            return next((d for d in ended if d.returncode == LATER), None)

    return until(opened, 60, f"{circuit} opens")


def test_a_circuit_opens_for_failures_and_closes_after_probes(fleet, agent):
    """The whole way: failing calls, the policy, OPEN, HALF_OPEN with permits in
    shared memory, probes that go well, CLOSED."""
    denied = fail_until_open(agent, "payments")
    assert re.search("the circuit is open|only probes", denied.stderr), denied
    seen = set()

    def closed():
        seen.add(guarded(agent, "true").returncode)
        return agent.look("payments").get("state") == "closed"

    until(closed, 60, "it closes")
    assert 0 in seen and seen <= {0, LATER}
    assert agent.metric(
        "regent_agent_outcomes_dropped_total") == 0


def test_a_service_that_hangs_opens_its_circuit(fleet, agent):
    """None of its calls ever ends, so that nobody reports a failure."""
    fleet.ask_json("circuit", "put", "eu/shop/circuit/hung", "-",
                   stdin=SPEC.replace("payments", "hung") +
                   "settings: {slow_ms: 1000}\n")
    until(lambda: agent.circuit("hung"), 30, "the agent knows the circuit")
    for _ in range(30):
        assert guarded(agent, "true", circuit="hung").returncode == 0
    words = [program("contrib/examples/circuit_exec"), "-d", agent.circuits, "hung",
             "sleep", "100"]
    hanging = []

    def opened():
        hanging.append(subprocess.Popen(words, stderr=subprocess.DEVNULL,
                                        start_new_session=True))
        return agent.look("hung").get("state") == "open"

    try:
        until(opened, 60, "it opens")
        assert all(call.poll() in (None, LATER) for call in hanging)
    finally:
        for call in hanging:
            if call.poll() is None:
                os.killpg(call.pid, signal.SIGKILL)
            call.wait()


def test_an_instance_has_a_circuit_when_it_is_first_called(fleet, agent):
    fleet.ask_json("circuit", "put", "eu/shop/circuit/many", "-",
                   stdin=SPEC.replace("payments", "many")
                   + "each: instance\n")
    until(lambda: agent.circuit("many"), 30, "the agent knows the circuit")
    before = accepted(agent)

    def counted():
        assert guarded(agent, "true", circuit="many@i-7").returncode == 0
        return accepted(agent) > before

    until(counted, 20, "calls of the instance are taken in")
    assert agent.circuit("many@i-7")["circuit"].endswith("/many@i-7")


def test_the_policy_lets_admins_through_an_open_circuit(fleet, agent):
    fleet.ask_json("circuit", "put", "eu/shop/circuit/mail", "-",
                   stdin=SPEC.replace("payments", "mail")
                   .replace("open_ms: 1000", "open_ms: 300000"))
    until(lambda: agent.circuit("mail"), 30, "the agent knows the circuit")
    fail_until_open(agent, "mail")

    def asked(role):
        return guarded(agent, "-r", json.dumps({"metadata": {"role": role}}),
                       "mail", "true", circuit=None).returncode

    # On a busy machine an answer may come too late: then the circuit's stands.
    until(lambda: asked("admin") == 0, 30, "an admin passes")
    for _ in range(5):
        assert asked("user") == LATER
    assert guarded(agent, "true", circuit="mail").returncode == LATER


def test_libregent_shows_nothing_but_its_interface():
    library = os.path.join(BUILD, ".libs", "libregent.so")
    done = subprocess.run(["nm", "-D", "--defined-only", library],
                          capture_output=True, text=True, check=True)
    names = [line.split()[-1] for line in done.stdout.splitlines()]
    assert "regent_circuit_check@@REGENT_0.1" in names
    assert all(re.match(r"regent_\w+@@REGENT_|REGENT_", n) for n in names), \
        names


@pytest.mark.parametrize("compiler", [
    ["g++", "-x", "c++", "-std=c++11"], ["gcc", "-x", "c", "-std=c99"]])
def test_the_header_is_for_c_and_for_cplusplus(compiler):
    if not shutil.which(compiler[0]):
        pytest.skip(f"no {compiler[0]}")
    done = subprocess.run(
        [*compiler, "-Wall", "-Wextra", "-Werror", "-pedantic",
         "-fsyntax-only", "-I", os.path.join(SOURCE, "include"), "-"],
        input="#include <regent/circuit.h>\n"
              "int main() { return regent_circuit_dropped(0) != 0; }\n",
        capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
