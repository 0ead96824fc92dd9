"""Tests libregent's circuit client against a real agent, over shared memory.

The tests use contrib/examples/circuit_exec, which runs a command through a circuit.
"""
import concurrent.futures
import json
import os
import re
import shutil
import signal
import stat
import subprocess

import pytest
from harness.fixtures import running_fleet
from harness.fleet import BUILD, FAST_ELECTION, OK, SLOW, SOURCE, make_bundle, program, wait_until

EXIT_DENIED = 75  # The exit code of circuit_exec when the circuit denies the call.
KEY = "eu/shop/circuit/payments"
# The window is short but fits min_volume calls, each of which is a process. One agent
# is a quorum.
SPEC = (
    f"service: payments\nsettings:\n  window: {10 * SLOW:.0f}s\n  min_volume: 20\n"
    "  open_duration: 1s\n  probes: 3\n"
)


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with running_fleet(0, *FAST_ELECTION) as instance:
        bundle = make_bundle(str(tmp_path_factory.mktemp("bundle")))
        instance.regent_json("bundle", "push", bundle, "--region", "eu")
        instance.regent_json("circuit", "put", KEY, "-", stdin=SPEC)
        instance.agent("app-1", "eu", "--socket", os.path.join(instance.home, "http"))
        wait_until(
            lambda: instance.agents["app-1"].circuit("payments"), 30, "the agent knows the circuit"
        )
        yield instance


@pytest.fixture
def agent(fleet):
    return fleet.agents["app-1"]


def circuit_exec(agent, *args, circuit="payments"):
    if circuit is not None:
        args = (circuit, *args)
    completed = subprocess.run(
        [program("contrib/examples/circuit_exec"), "-d", agent.shm_dir, *args],
        capture_output=True,
        text=True,
        timeout=30 * SLOW,
    )
    assert "Sanitizer" not in completed.stderr, completed.stderr
    return completed


def accepted(agent):
    return agent.metric('regent_agent_outcomes_total{result="accepted"}')


def test_table_is_world_readable_and_ring_is_private(agent):
    def mode(name):
        return stat.S_IMODE(os.stat(os.path.join(agent.shm_dir, name)).st_mode)

    assert mode("table") == 0o644
    assert mode(f"ring.{os.geteuid()}") == 0o600
    assert mode(".") & 0o022 == 0


def test_allowed_call_reports_its_outcome(agent):
    before = accepted(agent)
    assert circuit_exec(agent, "true").returncode == 0
    assert circuit_exec(agent, "sh", "-c", "exit 3").returncode == 3
    wait_until(lambda: accepted(agent) == before + 2, 10, "both outcomes are reported")


def test_override_reaches_application_through_shared_memory(fleet, agent):
    fleet.regent_json("circuit", "override", KEY, "open")
    denied = wait_until(
        lambda: (d := circuit_exec(agent, "true")).returncode == EXIT_DENIED and d,
        20,
        "the call is denied",
    )
    assert "forced open" in denied.stderr
    assert fleet.regent("circuit", "release", KEY).code == OK
    wait_until(lambda: circuit_exec(agent, "true").returncode == 0, 20, "the call is allowed")


def test_application_survives_agent_restart(fleet, agent):
    agent.kill()
    for _ in range(5):
        assert circuit_exec(agent, "true").returncode == 0
    agent.start()
    wait_until(lambda: agent.feed().get("in_sync"), 30, "the agent is in sync again")
    before = accepted(agent)
    assert circuit_exec(agent, "true").returncode == 0
    wait_until(lambda: accepted(agent) > before, 10, "the outcome is accepted")


def fail_until_open(agent, circuit):
    """Runs failing calls until one is denied, and returns that one. The calls run in parallel,
    because sequential ones could stay below min_volume on a busy machine.
    """

    def opened():
        with concurrent.futures.ThreadPoolExecutor(20) as calls:
            results = calls.map(lambda _: circuit_exec(agent, "false", circuit=circuit), range(20))
            return next((d for d in results if d.returncode == EXIT_DENIED), None)

    return wait_until(opened, 60, f"{circuit} opens")


def test_circuit_opens_on_failures_and_closes_after_probes(fleet, agent):
    """Covers the whole cycle: closed, open, half-open with permits in shared memory, closed."""
    denied = fail_until_open(agent, "payments")
    assert re.search("is open|only probes", denied.stderr), denied
    exit_codes = set()

    def closed():
        exit_codes.add(circuit_exec(agent, "true").returncode)
        return agent.peek("payments").get("state") == "closed"

    wait_until(closed, 60, "the circuit closes")
    assert 0 in exit_codes and exit_codes <= {0, EXIT_DENIED}
    assert agent.metric("regent_agent_outcomes_dropped_total") == 0


def test_hanging_calls_open_circuit(fleet, agent):
    """The calls never finish, so no failure is ever reported."""
    fleet.regent_json(
        "circuit",
        "put",
        "eu/shop/circuit/hung",
        "-",
        stdin=SPEC.replace("payments", "hung") + "  slow_call_duration: 1s\n",
    )
    wait_until(lambda: agent.circuit("hung"), 30, "the agent knows the circuit")
    for _ in range(30):
        assert circuit_exec(agent, "true", circuit="hung").returncode == 0
    args = [program("contrib/examples/circuit_exec"), "-d", agent.shm_dir, "hung", "sleep", "100"]
    hanging = []

    def opened():
        hanging.append(subprocess.Popen(args, stderr=subprocess.DEVNULL, start_new_session=True))
        return agent.peek("hung").get("state") == "open"

    try:
        wait_until(opened, 60, "the circuit opens")
        assert all(call.poll() in (None, EXIT_DENIED) for call in hanging)
    finally:
        for call in hanging:
            if call.poll() is None:
                os.killpg(call.pid, signal.SIGKILL)
            call.wait()


def test_first_call_creates_per_instance_circuit(fleet, agent):
    fleet.regent_json(
        "circuit",
        "put",
        "eu/shop/circuit/many",
        "-",
        stdin=SPEC.replace("payments", "many") + "each: instance\n",
    )
    wait_until(lambda: agent.circuit("many"), 30, "the agent knows the circuit")
    before = accepted(agent)

    def counted():
        assert circuit_exec(agent, "true", circuit="many@i-7").returncode == 0
        return accepted(agent) > before

    wait_until(counted, 20, "outcomes of the instance are accepted")
    assert agent.circuit("many@i-7")["circuit"].endswith("/many@i-7")


def test_policy_admits_admin_through_open_circuit(fleet, agent):
    fleet.regent_json(
        "circuit",
        "put",
        "eu/shop/circuit/mail",
        "-",
        stdin=SPEC.replace("payments", "mail").replace("open_duration: 1s", "open_duration: 5m") +
        # After a fast trip, the admin's successful call would close it.
        "  trip_failures: 0\n",
    )
    wait_until(lambda: agent.circuit("mail"), 30, "the agent knows the circuit")
    fail_until_open(agent, "mail")

    def run_as(role):
        return circuit_exec(
            agent, "-r", json.dumps({"metadata": {"role": role}}), "mail", "true", circuit=None
        ).returncode

    # If the policy times out on a busy machine, the circuit's denial applies.
    wait_until(lambda: run_as("admin") == 0, 30, "an admin request is allowed")
    for _ in range(5):
        assert run_as("user") == EXIT_DENIED
    assert circuit_exec(agent, "true", circuit="mail").returncode == EXIT_DENIED


def test_library_exports_only_public_symbols():
    library = os.path.join(BUILD, ".libs", "libregent.so")
    completed = subprocess.run(
        ["nm", "-D", "--defined-only", library], capture_output=True, text=True, check=True
    )
    names = [line.split()[-1] for line in completed.stdout.splitlines()]
    assert "regent_circuit_check@@REGENT_0.1" in names
    assert all(re.match(r"regent_\w+@@REGENT_|REGENT_", n) for n in names), names


@pytest.mark.parametrize(
    "compiler", [["g++", "-x", "c++", "-std=c++11"], ["gcc", "-x", "c", "-std=c99"]]
)
def test_header_compiles_as_c_and_cplusplus(compiler):
    if not shutil.which(compiler[0]):
        pytest.skip(f"{compiler[0]} is not installed")
    completed = subprocess.run(
        [
            *compiler,
            "-Wall",
            "-Wextra",
            "-Werror",
            "-pedantic",
            "-fsyntax-only",
            "-I",
            os.path.join(SOURCE, "include"),
            "-",
        ],
        input="#include <regent/circuit.h>\n"
        "int main() { return regent_circuit_dropped(0) != 0; }\n",
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert completed.returncode == 0, completed.stderr
