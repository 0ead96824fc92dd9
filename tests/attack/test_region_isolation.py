"""Tests that the agents and users of one region cannot displace or starve another region."""
import contextlib
import io
import json
import tarfile
import threading

import pytest
import wire
from agent_client import Client, tls_context
from fleet import FAST_ELECTION, OK, SLOW, http_get, wait_until
from tls_flood import HandshakeFlood


def put_target(fleet, key, **spec):
    fleet.regent_json("target", "put", key, "-", "--new-region",
                      stdin=json.dumps({"min": 1, "max": 9, **spec}))


@pytest.mark.parametrize("kind", ["dev", "secure"])
def test_agents_with_one_id_in_two_regions_are_unrelated(request, kind):
    fleet, agents = request.getfixturevalue(kind), {}

    def scale(region, replicas):
        fleet.regent_json("target", "set", f"{region}/shop/deployment/web", str(replicas))
        wait_until(lambda: replicas in [call["desired"] for call in agents[region].hook_calls()],
                   60, f"the agent of {region} scales to {replicas}")

    for region in ("us", "eu"):
        put_target(fleet, f"{region}/shop/deployment/web", replicas=2,
                   actuator={"labels": {"role": "scaler"}})
        pki = ("--pki-dir", fleet.issue(f"agent/{region}/scaler")) if fleet.validity else ()
        agents[region] = fleet.agent(region, region, "--id", "scaler",
                                     "--labels", "role=scaler", *pki)
        scale(region, 4)
    scale("us", 8)
    for region, agent in agents.items():
        row = fleet.regent_json("agent", "show", f"{region}/scaler")
        assert (row["region"], row["leases"], row["heard"].get("twin")) == (region, 1, None)
        agent.stop()
    for verb in ("show", "delete"):
        result = fleet.regent("agent", verb, "scaler")
        assert result.code != OK and "REGION/scaler" in result.err, result
    fleet.regent_json("agent", "delete", "us/scaler")
    assert fleet.regent_json("agent", "show", "scaler")["region"] == "eu"
    fleet.regent_json("agent", "delete", "scaler")


def test_handshake_flood_by_one_agent_does_not_lock_out_another_region(secure):
    """The agent reconnects and sends invalid messages from the address of its victims, and
    abandons handshakes from a second address.
    """
    port, tls = secure.any().agent_port, tls_context(secure.issue("agent/eu/noisy"))
    stop, responses = threading.Event(), []

    def flood():
        while not stop.is_set():
            with contextlib.suppress(OSError), Client(port, "/rpc", tls) as client:
                responses.extend(client.exchange(b"H") for _ in range(5))

    Client(port, "/rpc", tls, source="127.0.0.2").close()
    threads = [threading.Thread(target=flood) for _ in range(4)]
    with HandshakeFlood(port, 50), contextlib.ExitStack() as stack:
        for thread in threads:
            thread.start()
            stack.callback(thread.join)
        stack.callback(stop.set)
        wait_until(lambda: sum(map(bool, responses)) > 50, 60, "the flood is under way")
        agents = [secure.agent(f"u{i}", "us") for i in range(3)]
        wait_until(lambda: all(http_get(a.http, "/health")[0] == 200 for a in agents), 60,
                   "the agents of us connect")
    for agent in agents:
        agent.stop()


def test_region_cannot_take_all_connections(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    c = fleet.any()
    c.stop()
    c.argv[:0] = ["/bin/sh", "-c", 'ulimit -n 200; exec "$@"', "sh"]  # The agent port gets 120.
    c.start()
    us = fleet.issue("agent/us/n1")
    eu = [tls_context(fleet.issue(f"agent/eu/n{i}")) for i in range(6)]
    with contextlib.ExitStack() as stack:
        def connect(region, tls, host):
            return stack.enter_context(
                Client(c.agent_port, f"/feed/{region}", tls, f"127.0.0.{host}")).status

        assert connect("us", us, 1) == 101
        assert [connect("eu", eu[i % 6], 2 + i % 6) for i in range(90)] == [101] * 89 + [429]
        assert connect("us", us, 1) == 101


@pytest.fixture
def admin(make_fleet):
    """Yields a session with a controller that has the regions eu and us and a small database."""
    fleet = make_fleet(1, *FAST_ELECTION, "--db-max-size", "16")
    for region in ("eu", "us"):
        put_target(fleet, f"{region}/shop/deployment/web")
    with wire.Admin(fleet.any().socket, seconds=60 * SLOW) as session:
        yield session


def put_document(admin, region, path, size=1, **args):
    return admin.request("data put", json.dumps(path.ljust(size)).encode(), timeout_ms=60000,
                         region=region, path=path, **args)


def test_region_cannot_take_all_documents(admin):
    responses = [put_document(admin, "eu", f"d{i}") for i in range(193)]
    assert [r["code"] for r in responses] == ["OK"] * 192 + ["LIMIT"]
    assert "region eu has reached its quota" in responses[-1]["text"]
    assert put_document(admin, "eu", "d0", 9)["code"] == "OK"
    assert put_document(admin, "us", "d0")["code"] == "OK"


@pytest.mark.parametrize("args", [{}, {"if_revision": 1}], ids=["stored", "abandoned"])
def test_region_cannot_fill_the_database(admin, args):
    responses = [put_document(admin, "eu", f"d{i}", 600000, **args) for i in range(14)]
    assert "region eu would exceed its storage quota" in responses[-1]["text"]
    assert put_document(admin, "us", "other", 600000)["code"] == "OK"


def test_slow_bundle_tests_do_not_delay_another_region(admin):
    source = ("package slow\n" + "".join(
        f"test_{i} if count([1 | some a in numbers.range(1, 300); "
        f"some b in numbers.range(1, 300); a + b == -{i + 1}]) == 0\n"
        for i in range(1000))).encode()
    archive, info = io.BytesIO(), tarfile.TarInfo("slow_test.rego")
    info.size = len(source)
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        tar.addfile(info, io.BytesIO(source))
    for i in range(8):
        admin.send("request", archive.getvalue(), id=100 + i, cmd="bundle push",
                   args={"region": "eu"}, timeout_ms=600000)
    responses = [put_document(admin, "us", "limits")]
    while responses[-1]["id"] != admin.number:
        responses.append(admin.receive())
    assert responses[-1]["code"] == "OK" and len(responses) < 5, responses
