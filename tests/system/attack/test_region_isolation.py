"""Tests that the agents and users of one region cannot displace or starve another region."""
import contextlib
import io
import json
import select
import tarfile
import threading
import time

import pytest
from harness import wire
from harness.agent_client import Client, tls_context
from harness.fleet import FAST_ELECTION, OK, SLOW, http_get, wait_until
from harness.tls_flood import HandshakeFlood


def put_target(fleet, key, **spec):
    fleet.regent_json(
        "target", "put", key, "-", "--create-region", stdin=json.dumps({"min": 1, "max": 9, **spec})
    )


@pytest.mark.parametrize("kind", ["dev", "secure"])
def test_agents_with_one_id_in_two_regions_are_unrelated(request, kind):
    fleet, agents = request.getfixturevalue(kind), {}

    def scale(region, replicas):
        fleet.regent_json(
            "target", "override", f"{region}/shop/deployment/web", "--replicas", str(replicas)
        )
        wait_until(
            lambda: replicas in [call["desired"] for call in agents[region].hook_calls()],
            60,
            f"the agent of {region} scales to {replicas}",
        )

    for region in ("us", "eu"):
        put_target(
            fleet,
            f"{region}/shop/deployment/web",
            replicas=2,
            actuator={"labels": {"role": "scaler"}},
        )
        pki = ("--pki-dir", fleet.issue(f"agent/{region}/scaler")) if fleet.validity else ()
        agents[region] = fleet.agent(
            region, region, "--id", "scaler", "--labels", "role=scaler", *pki
        )
        scale(region, 4)
    scale("us", 8)
    for region, agent in agents.items():
        wait_until(
            lambda r=region: "leases"
            in fleet.regent_json("cluster", "agent", "show", f"{r}/scaler"),
            60,
            "the lease is counted",
        )
        row = fleet.regent_json("cluster", "agent", "show", f"{region}/scaler")
        assert (row["region"], row["leases"], row["liveness"].get("duplicate_id")) == (
            region,
            1,
            None,
        )
        agent.stop()
    for verb in ("show", "delete"):
        result = fleet.regent("cluster", "agent", verb, "scaler")
        assert result.code != OK and "REGION/scaler" in result.err, result
    fleet.regent_json("cluster", "agent", "delete", "us/scaler")
    assert fleet.regent_json("cluster", "agent", "show", "scaler")["region"] == "eu"
    fleet.regent_json("cluster", "agent", "delete", "scaler")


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
        wait_until(
            lambda: all(http_get(a.http, "/health")[0] == 200 for a in agents),
            60,
            "the agents of us connect",
        )
    for agent in agents:
        agent.stop()


def test_region_cannot_take_all_connections(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    c = fleet.any()
    c.stop()
    c.argv[:0] = ["/bin/sh", "-c", 'ulimit -n 292; exec "$@"', "sh"]  # The agent port gets 120.
    c.start()
    us = fleet.issue("agent/us/n1")
    eu = [tls_context(fleet.issue(f"agent/eu/n{i}")) for i in range(6)]
    with contextlib.ExitStack() as stack:

        def connect(region, tls, host):
            return stack.enter_context(
                Client(c.agent_port, f"/feed/{region}", tls, f"127.0.0.{host}")
            ).status

        assert connect("us", us, 1) == 101
        assert [connect("eu", eu[i % 6], 2 + i % 6) for i in range(90)] == [101] * 89 + [429]
        assert connect("us", us, 1) == 101


@pytest.fixture
def admin(make_fleet):
    """Yields a session with a controller that has the regions eu and us and a small database."""
    fleet = make_fleet(1, *FAST_ELECTION, "--db-max-size", "16MiB")
    for region in ("eu", "us"):
        put_target(fleet, f"{region}/shop/deployment/web")
    with wire.Admin(fleet.any().socket, seconds=60 * SLOW) as session:
        yield session


def put_document(admin, region, path, size=1, **args):
    return admin.request(
        "data put",
        json.dumps(path.ljust(size)).encode(),
        timeout_ms=60000,
        region=region,
        path=path,
        **args,
    )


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


def pipeline(admin, cmd, requests):
    """Sends the requests in one write, and returns the codes of the responses."""
    admin.send_raw(
        b"".join(
            wire.frame(wire.message("request", id=i, cmd=cmd, args=args, timeout_ms=60000))
            for i, args in enumerate(requests)
        )
    )
    return [admin.receive()["code"] for _ in requests]


def test_commands_in_flight_count_against_the_quota(admin):
    key, codes = {"region": "eu", "alg": "RS256", "pem": "-----BEGIN PUBLIC KEY-----"}, []
    for batch in range(4):
        codes += pipeline(
            admin, "signing-key add", [{**key, "name": f"k{batch}-{i}"} for i in range(63)]
        )
    assert codes.count("OK") == 192


def test_two_regions_register_one_id_at_once(admin):
    pipeline(admin, "agent register", [{"agent": "n1", "region": r} for r in ("eu", "us")])
    assert [row["region"] for row in admin.request("agent list")["result"]] == ["eu", "us"]


def test_region_cannot_take_all_request_slots(make_fleet):
    """Without a leader, each registration keeps its slot until it times out."""
    fleet = make_fleet(2, *FAST_ELECTION, validity="1d")
    leader, (follower,) = fleet.leader(), fleet.followers()
    names = [f"n{i}" for i in range(16)]
    eu = {name: tls_context(fleet.issue(f"agent/eu/{name}")) for name in names}
    us = fleet.issue("agent/us/n1")
    with contextlib.ExitStack() as stack:

        def connect(tls):
            return stack.enter_context(Client(follower.agent_port, "/rpc", tls))

        clients, victim = [(name, connect(eu[name])) for name in names * 3], connect(us)
        leader.kill()
        wait_until(lambda: http_get(follower.http, "/health")[0] == 503, 30, "no leader")
        for name, client in clients * 8:
            client.send(wire.message("enroll", agent=name, region="eu", epoch=1, program="test"))
        for _ in range(5):
            victim.request("bye", agent="n1", epoch=1)
        assert not select.select([client.sock for _, client in clients], [], [], 0)[0]
        clients.pop()[1].reset()
        leader.start()
        assert all(client.receive() for _, client in clients * 8)


def test_dropped_series_appear_in_status(dev):
    put_target(dev, "eu/shop/deployment/web")
    buckets = [
        {"key": f"eu/shop/circuit/unknown{i}", "start": int(time.time()), "requests": 1}
        for i in range(501)
    ]
    with Client(dev.any().agent_port, "/report") as client:
        client.exchange(
            wire.message(
                "report",
                agent="many",
                region="eu",
                epoch=1,
                seq=1,
                time=time.time_ns(),
                buckets=buckets,
            )
        )
    wait_until(
        lambda: "eu exceeds its quota of metric windows" in dev.regent("status").out,
        10,
        "the alert",
    )


def slow_bundle(size):
    """Returns a bundle whose tests take time in proportion to the Rego term `size`."""
    head = f"package scaling\ndesired_replicas := 2\ndefault size := 1\nsize := {size}\n"
    source = (
        head
        + "".join(
            f"test_{i} if count([1 | some a in numbers.range(1, size); "
            f"some b in numbers.range(1, size); a + b == -{i + 1}]) == 0\n"
            for i in range(1000)
        )
    ).encode()
    archive, info = io.BytesIO(), tarfile.TarInfo("slow.rego")
    info.size = len(source)
    with tarfile.open(fileobj=archive, mode="w:gz") as tar:
        tar.addfile(info, io.BytesIO(source))
    return archive.getvalue()


def test_slow_document_validation_does_not_block_writes(admin):
    """Once half of the database has been used, a write waits for all open views."""
    response = admin.request(
        "bundle push", slow_bundle("data.external.size"), region="eu", timeout_ms=60000
    )
    assert response["code"] == "OK", response
    for _ in range(4):
        admin.send(
            "request",
            b"300",
            id=0,
            cmd="data put",
            args={"region": "eu", "path": "size"},
            timeout_ms=600000,
        )
    responses = []
    for i in range(16):
        responses.append(put_document(admin, "us", "limits", 600000 + i))
        while responses[-1]["id"] == 0:
            responses.append(admin.receive())
        assert responses[-1]["code"] == "OK", responses
    assert [r["id"] for r in responses].count(0) < 4


def test_slow_bundle_tests_do_not_delay_another_region(admin):
    for i in range(8):
        admin.send(
            "request",
            slow_bundle(300),
            id=100 + i,
            cmd="bundle push",
            args={"region": "eu"},
            timeout_ms=600000,
        )
    responses = [put_document(admin, "us", "limits")]
    while responses[-1]["id"] != admin.number:
        responses.append(admin.receive())
    assert responses[-1]["code"] == "OK" and len(responses) < 5, responses
