"""Attacks the transport of a controller's agent port, with and without TLS: the known
defects of nng 1.5, and the limits on connections and messages.
"""
import contextlib
import os
import random
import resource
import shutil
import signal
import socket
import ssl
import struct
import threading
import time

import pytest
from harness import wire
from harness.agent_client import (
    BINARY,
    CLOSE,
    CONTINUATION,
    PING,
    REQUEST_ID,
    TEXT,
    Client,
    frame,
    tls_context,
    upgrade_request,
)
from harness.fleet import FAST_ELECTION, SLOW, is_sanitized, scaled_count, wait_until
from harness.tls_flood import HandshakeFlood, client_hello

MIB = 1 << 20
TCP_ESTABLISHED = 1
PATHS = ("/feed/eu", "/rpc", "/report")
CATCH_UP = wire.message("catch_up", agent="evil", region="eu", timeline=0, revision=0)

resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)


class Port(contextlib.ExitStack):
    """Opens connections to the agent port of a fleet, and closes them on exit."""

    def __init__(self, fleet):
        super().__init__()
        self.fleet, self.controller, self.contexts = fleet, fleet.any(), {}
        self.descriptors = self.controller.descriptors()

    def tls(self, agent):
        if self.fleet.validity and agent not in self.contexts:
            self.contexts[agent] = tls_context(self.fleet.issue(f"agent/eu/{agent}"))
        return self.contexts.get(agent)

    def connect(self, path=None, agent="evil", **options):
        options.setdefault("tls", self.tls(agent))
        return self.enter_context(Client(self.controller.agent_port, path, **options))

    def assert_serves_others(self):
        def responds():
            with self.connect("/rpc", "good") as client:
                return client.exchange(wire.message("bye", agent="good", epoch=1))

        wait_until(responds, 30, "another agent gets a response")

    def wait_for_descriptors(self, extra=0):
        # The controller may have opened a few files for its log and history.
        wait_until(
            lambda: self.controller.descriptors() <= self.descriptors + extra + 3,
            60,
            "the controller closes the connections",
        )


@contextlib.contextmanager
def attacked(fleet):
    """Yields a Port, and checks afterwards that the controller is unharmed."""
    with Port(fleet) as port:
        yield port
        port.close()
        port.assert_serves_others()
        port.wait_for_descriptors()


@pytest.fixture(params=["dev", "secure"])
def port(request):
    with attacked(request.getfixturevalue(request.param)) as instance:
        yield instance


@pytest.fixture
def plain_port(dev):
    with attacked(dev) as instance:
        yield instance


@pytest.fixture
def tls_port(secure):
    with attacked(secure) as instance:
        yield instance


def assert_closes(client):
    """The client's timeout is shorter than the controller's idle timeout, so a pass means that
    the controller reacted to the input.
    """
    client.sock.settimeout(min(25, 10 * SLOW))
    for _ in range(30):  # A feed sends a tick every second.
        if client.receive() is None:
            return
    raise AssertionError("the connection stays open")


# -- The HTTP upgrade ---------------------------------------------------------


def test_bad_upgrade_is_refused(port):
    good = upgrade_request("/rpc")
    cases = {
        # nng 1.5.2 corrupts its heap on a URL that ends in a percent escape.
        404: [
            upgrade_request(path)
            for path in (
                "/rpc%41",
                "/feed/e%75",
                "/feed/eu%",
                "/feed/%ff",
                "/",
                "/feed",
                "/feed/",
                "/feed/*",
                "/feed/summary/",
                "/feed//summary",
                "/feed/../summary",
                "/feed/eu/summary/summary",
                "/feed/eu/",
                "/feed/eu/../us",
                "/feed/eu?x",
                "/rpc/",
                "//rpc",
                "/feed/" + "x" * 64,
            )
        ],
        400: [
            upgrade_request("/rpc", X="x" * 4096),
            b"POST" + good[3:],
            good.replace(b"HTTP/1.1", b"HTTP/9"),
            good + frame(REQUEST_ID),
            upgrade_request("/rpc", Sec_WebSocket_Protocol="pub.sp.nanomsg.org"),
            upgrade_request("/rpc", Sec_WebSocket_Protocol=None),
            upgrade_request("/rpc", Sec_WebSocket_Key=None),
        ],
    }
    for status, requests in cases.items():
        for request in requests:
            client = port.connect()
            assert client.upgrade(request) == status, request
            client.wait_closed()


def test_refused_request_does_not_hide_a_second_one(port):
    """nng keeps a connection open after an HTTP error, and would parse the next request."""
    for headers in (
        {"Sec_WebSocket_Version": "12"},
        {"Sec_WebSocket_Key": "x"},
        {"Content_Length": "1"},
        {"Transfer_Encoding": "chunked"},
        {"Connection": "keep-alive"},
        {"Host": None},
        {"Host": "a%41:%"},
    ):
        for second in ("/feed/us", "/rpc%41"):
            client = port.connect()
            client.upgrade(upgrade_request("/rpc", **headers) + upgrade_request(second))
            assert b"HTTP/1.1 101" not in client.read(4096), headers


def test_upgrade_may_arrive_in_pieces_with_any_host(port):
    client, request = port.connect(), upgrade_request("/rpc", Host="nat.example:1")
    for byte in request[:-1]:
        client.send_raw(bytes([byte]))
    assert client.upgrade(request[-1:]) == 101
    assert client.exchange(CATCH_UP)


def test_web_page_cannot_connect_without_tls(plain_port):
    for path in PATHS:
        request = upgrade_request(path, Origin="https://evil.example")
        assert plain_port.connect().upgrade(request) == 403


def test_feed_of_another_region_is_refused(tls_port):
    for region in ("us", "e", "eu2"):
        assert tls_port.connect(f"/feed/{region}").status == 403
        assert tls_port.connect(f"/feed/{region}/summary").status == 403
    assert tls_port.connect("/feed/eu").status == 101


def test_tls_12_needs_an_aead_cipher(tls_port):
    assert tls_port.connect("/rpc").sock.version() == "TLSv1.3"
    tls = tls_port.tls("old")
    tls.maximum_version = ssl.TLSVersion.TLSv1_2
    for ciphers, status in (("ECDHE+AESGCM", 101), ("ECDHE+AES:!AESGCM:!AESCCM", 0)):
        tls.set_ciphers(ciphers)
        assert tls_port.connect("/rpc", "old").status == status


# -- Connections --------------------------------------------------------------


def test_aborted_handshakes_do_not_stop_the_listener(tls_port):
    """300 of them stop a tls+tcp listener of nng 1.5.2 for good."""
    hello = client_hello()
    for i in range(400):
        client = tls_port.connect(tls=None)
        client.send_raw((b"", hello[:20], hello, b"junk" * 9)[i % 4])
        client.reset()


def test_handshake_flood_does_not_lock_out_agents(tls_port):
    with HandshakeFlood(tls_port.controller.agent_port, 50) as flood:
        wait_until(lambda: flood.answered > 50, 30, "the controller responds to the flood")
        tls_port.assert_serves_others()


def test_abrupt_disconnects_leak_no_descriptors(port):
    """nng misses a TCP error that arrives between two operations."""
    noise = random.Random(1)
    for i in range(scaled_count(300)):
        client, request = port.connect(agent=f"n{i % 8}"), upgrade_request(PATHS[i % 3])
        if i % 4 == 0:
            client.send_raw(request[: noise.choice((0, 30, len(request)))])
        else:
            client.upgrade(request)
            data = frame(REQUEST_ID + CATCH_UP) * 3
            client.send_raw(data[: noise.randrange(len(data))])
        client.reset()


def test_flood_of_reset_connections_holds_few_descriptors(plain_port):
    """nng frees descriptors on one thread, which can fall behind the accepts."""
    most = 0
    for i in range(scaled_count(6000)):
        with socket.create_connection(("127.0.0.1", plain_port.controller.agent_port)) as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        if i % 200 == 0:
            most = max(most, plain_port.controller.descriptors())
    assert most < 2000  # At most 1,024 are pending, and 256 are closing.


def test_busy_controller_queues_a_fleet_of_connections(plain_port):
    """With nng's backlog of 128, the kernel would drop the rest, and they would time out."""
    plain_port.controller.process.send_signal(signal.SIGSTOP)
    try:
        for _ in range(300):
            plain_port.connect()
    finally:
        plain_port.controller.process.send_signal(signal.SIGCONT)
    client = plain_port.connect("/report")  # With so many connections, reports are batched.
    assert [client.exchange(b"invalid") for _ in range(20)] == [b"OK"] * 20


def test_silent_connections_are_evicted_oldest_first(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    with attacked(fleet) as port:
        established = port.connect("/feed/eu")
        silent = [port.connect(tls=None, source=f"127.0.0.{2 + i % 4}") for i in range(1100)]
        silent[0].wait_closed()
        wait_until(lambda: "evicted" in port.controller.log_text(), 30, "the eviction is logged")
        port.assert_serves_others()
        assert established.publication("tick")


def test_handshake_whose_turn_has_come_is_evicted_last(make_fleet):
    with attacked(make_fleet(0, validity="1d")) as port:
        began, hello = time.monotonic(), client_hello()
        oldest = port.connect(tls=None)
        for i in range(1000):
            port.connect(tls=None, source=f"127.0.0.{2 + i % 4}").send_raw(hello[:1])
        port.assert_serves_others()  # It is accepted after all the others.
        oldest.send_raw(hello)
        with contextlib.suppress(OSError):
            oldest.sock.recv(1)
        for _ in range(30):
            port.connect(tls=None).send_raw(hello[:1])
        port.assert_serves_others()
        state = oldest.sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)
        # On a slow machine, the handshake may have timed out in its queue.
        assert state == bytes([TCP_ESTABLISHED]) or time.monotonic() - began > 5


def test_one_address_gets_half_of_the_connections(make_fleet):
    fleet = make_fleet(0)
    c = fleet.any()
    c.stop()
    c.argv[:0] = ["/bin/sh", "-c", 'ulimit -n 281; exec "$@"', "sh"]
    c.start()
    with Port(fleet) as port:
        admitted = [
            sum(port.connect("/feed/eu", source=f"127.0.0.{n}").status == 101 for _ in range(70))
            for n in (2, 3, 4)
        ]
    assert admitted == [60, 60, 0]  # The port gets 120 of the descriptors.


def test_one_certificate_gets_16_connections_per_path(tls_port):
    for path in PATHS:
        clients = [tls_port.connect(path, "greedy") for _ in range(17)]
        assert [client.status for client in clients] == [101] * 16 + [429]
    tls_port.assert_serves_others()
    clients[0].close()
    wait_until(lambda: tls_port.connect(path, "greedy").status == 101, 30, "the slot is free")


def test_feeds_of_nonexistent_regions_are_limited(make_fleet):
    fleet = make_fleet(0)
    with Port(fleet) as port:
        statuses = [port.connect(f"/feed/r{i}").status for i in range(257)]
        assert statuses == [101] * 256 + [429]
        fleet.regent_json("circuit", "put", "real/shop/circuit/pay", "-", stdin="service: pay\n")
        wait_until(lambda: port.connect("/feed/real").status == 101, 30, "a real region is served")


# -- Messages -----------------------------------------------------------------


BAD_FRAMES = {
    "a message above the limit": frame(b"x", length=MIB + 100),
    "a length of 2^63": frame(b"x", length=1 << 63),
    "a length of 2^64 - 1": frame(b"x", length=(1 << 64) - 1),
    "fragments above the limit": frame(bytes(MIB // 2), final=False)
    + frame(bytes(MIB // 2), CONTINUATION, final=False) * 2,
    "endless empty fragments": frame(b"", final=False) + frame(b"", CONTINUATION, False) * 300,
    "a ping flood": frame(b"x" * 125, PING) * 1000,  # nng queues a pong for each.
    "a long ping": frame(b"x" * 200, PING),
    "a continuation without a start": frame(b"x", CONTINUATION),
    "a start within a message": frame(b"x", BINARY, False) * 2,
    "an unmasked frame": frame(REQUEST_ID + CATCH_UP, masked=False),
    "a text frame": frame(b"text", TEXT),
    "a reserved opcode": frame(b"x", 3),
    "a close frame": frame(b"\x03", CLOSE),
}


def test_bad_frame_closes_the_connection(port):
    clients = {(path, name): port.connect(path, "frames") for path in PATHS for name in BAD_FRAMES}
    for (_, name), client in clients.items():
        assert client.status == 101
        client.send_raw(BAD_FRAMES[name])
    for case, client in clients.items():
        print(case)
        assert_closes(client)


def test_subscriber_cannot_send_messages(port):
    client = port.connect("/feed/eu")
    client.send_raw(frame(b"x" * 1000))
    assert_closes(client)


def test_malformed_request_header_has_no_effect(port):
    """A request starts with a route of 4-byte hops, which ends at one with the top bit set."""
    for message in (b"", b"\x80", bytes(4), bytes(400) + REQUEST_ID, bytes(28) + REQUEST_ID):
        for path in ("/rpc", "/report"):
            port.connect(path, "routes").send_raw(frame(message) * 20)
    port.assert_serves_others()


def test_fragmented_request_gets_a_response(port):
    client, message = port.connect("/rpc"), REQUEST_ID + CATCH_UP
    client.send_raw(
        frame(message[:2], final=False) + frame(b"", PING) + frame(message[2:], CONTINUATION)
    )
    assert wire.decode(client.receive()[4:])[0]["t"] == "caught_up"


def test_every_pipelined_request_gets_a_response(port):
    client = port.connect("/rpc")
    client.send_raw(frame(REQUEST_ID + CATCH_UP) * 100)
    for _ in range(100):
        assert wire.decode(client.receive()[4:])[0]["t"] == "caught_up"


def test_unfinished_messages_use_bounded_memory(port):
    before = port.controller.resident_mib()
    for i in range(120):
        client = port.connect("/report", f"half{i % 8}")
        client.sock.settimeout(0.1)
        with contextlib.suppress(TimeoutError):
            client.send_raw(frame(bytes(1000000), length=MIB))
    port.assert_serves_others()
    assert port.controller.resident_mib() - before < 70 or is_sanitized()


def send_until_blocked(client, data, count):
    """Returns True if the controller stops reading, or closes, within `count` sends."""
    client.sock.settimeout(1)
    try:
        return not all(client.send_raw(data) for _ in range(count))
    except TimeoutError:
        return True


def test_client_that_reads_no_responses_is_not_read(port):
    before = port.controller.resident_mib()
    client = port.connect("/rpc", receive_buffer=2048)
    assert send_until_blocked(client, frame(REQUEST_ID + CATCH_UP) * 1000, 1000)
    port.assert_serves_others()
    assert port.controller.resident_mib() - before < 20 or is_sanitized()


def test_request_flood_does_not_starve_other_agents(port):
    client, stopping = port.connect("/rpc"), threading.Event()

    def flood():
        while not stopping.is_set() and client.send_raw(frame(REQUEST_ID + b"H") * 8):
            for _ in range(8):
                client.receive()

    thread = threading.Thread(target=flood)
    thread.start()
    try:
        for _ in range(10):
            port.assert_serves_others()
    finally:
        stopping.set()
        thread.join()


def test_stalled_subscribers_miss_messages_and_do_not_delay_others(port):
    stalled = [port.connect("/feed/eu", "stalled", receive_buffer=2048) for _ in range(4)]
    healthy, count = port.connect("/feed/eu"), 250
    healthy.publication("tick")
    labels = {f"k{n}": "x" * 60 for n in range(60)}
    with wire.Admin(port.controller.socket, seconds=60 * SLOW) as admin:
        for i in range(count):
            revision = admin.write(
                "circuit put",
                key="eu/shop/circuit/big",
                spec={"service": f"s{i}", "labels": labels},
            )["revision"]
            while (message := healthy.publication("publish"))["revision"] < revision:
                pass
            assert message["previous"] < revision
    revisions = set()
    with contextlib.suppress(AssertionError):  # On a slow machine, the write timeout ends it.
        while revision not in revisions:
            revisions.add(stalled[0].publication()["revision"])
    assert len(revisions) < count


def test_controller_stops_with_connections_at_every_stage(make_fleet):
    """Closing an nng 1.5 socket that has connections can deadlock."""
    with Port(make_fleet(1, *FAST_ELECTION, validity="1d")) as port:
        for path in PATHS * 5:
            port.connect(tls=None).send_raw(client_hello())
            port.connect().send_raw(upgrade_request(path)[:30])
            port.connect(path).send_raw(frame(b"x", length=100))
            port.connect(path, receive_buffer=2048).send_raw(frame(REQUEST_ID + CATCH_UP) * 500)
        port.controller.stop()


# -- Certificates -------------------------------------------------------------


def test_connection_ends_when_the_certificate_expires(tls_port):
    def connect():
        folder = tls_port.fleet.issue("agent/eu/brief", f"{3 * SLOW:.0f}s")
        client = tls_port.connect("/feed/eu", tls=folder)
        return client.status == 101 and client

    assert_closes(wait_until(connect, 30, "the certificate is accepted"))


def test_removing_a_ca_ends_its_connections(make_fleet):
    fleet = make_fleet(1, *FAST_ELECTION, validity="1d")
    with Port(fleet) as port:
        feed = port.connect("/feed/eu")
        feed.publication("tick")
        shutil.copytree(
            fleet.issue("member/1", authority="next"),
            os.path.join(fleet.home, "authority-member-1"),
            dirs_exist_ok=True,
        )
        assert_closes(feed)
        assert port.connect("/feed/eu").status == 0
        assert (
            port.connect("/feed/eu", tls=fleet.issue("agent/eu/n1", authority="next")).status == 101
        )
