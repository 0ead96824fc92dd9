"""Team shop and its accomplices try everything on the objects of team shop2, in one of two equal
clusters. Team shop2 must then see no difference between them, and the attackers none of its names.

The attacks are generated from the tables of listeners, admin commands, routes, gRPC methods and
messages in the source. A new entry is attacked at once, or fails the test until it has arguments.
"""
import concurrent.futures
import contextlib
import functools
import itertools
import json
import re
import socket
import time

import pytest
from harness import wire
from harness.agent_client import Client
from harness.fleet import SLOW, wait_until
from harness.tls_client import TlsClient, field
from test_agent_tenancy import (
    CHECK,
    MARKERS,
    ONE_WAY,
    PROBES,
    RTDS,
    TOKENS,
    WITHOUT_NAME,
    connect,
    measured,
    probe,
    read_routes,
    running_teams,
)
from test_oidc_tokens import Provider
from test_tenancy import (
    POLICY,
    READS,
    WRITES,
    User,
    archive,
    find_in_source,
    http_requests,
    table_rows,
    unzip,
)

TARGETS = ["eu/shop2/deployment/vault", "eu/shop2/deployment/secret"]
CIRCUITS = ["eu/shop2/circuit/ledger", "eu/shop2/circuit/secret"]
OPEN_TO_ALL = "eu/shop/circuit/pay"  # Its spec does not list agents.
OPERATORS = ("operator/team", "operator/outsider")
THIEF = "agent/eu/thief"
AGENTS = (THIEF, "agent/us/n2")  # The second has the ID of an actuator of the victim.
# The fields of the victim's results that do not depend on the time of the run.
COMPARED = {"key", "desired", "state", "mode", "replicas", "principal", "role", "note"}
# The recorded inputs of decisions depend on when a tick ran. The dashboard's annotations are a known
# weakness in threat-model.md.
SKIPPED = {"recorded_inputs", "object_before", "input", "annotations"}


class Attacker:
    """One credential: a key of TOKENS, the identity in a certificate, "oidc" or "anonymous"."""

    def __init__(self, fleet, who, token=None):
        self.fleet, self.who, self.token = fleet, who, token
        self.pki = fleet.issue(who) if who in OPERATORS + AGENTS else None

    def connect(self, daemon):
        return TlsClient(*self.fleet.ports[daemon], token=self.token, pki=self.pki)

    def check(self, sent, received):
        assert not [
            marker for marker in MARKERS if marker in received and marker.decode() not in str(sent)
        ], (self.who, sent, received)

    def open_session(self):
        """Returns a session on the admin port, or None if the credential is refused."""
        session = User.__new__(User)
        try:
            session.socket = self.connect("controller").tls.wrap_socket(
                socket.create_connection(("127.0.0.1", self.fleet.any().admin_port), 60 * SLOW)
            )
            session.send(
                "hello",
                protocol=wire.PROTOCOL,
                program="test",
                **({"token": self.token} if self.token else {}),
            )
            if (session.receive() or {}).get("t") == "welcome":
                return session
        except OSError:
            pass
        if hasattr(session, "socket"):
            session.socket.close()
        return None


# -- Generated requests -------------------------------------------------------


def commands():
    """Yields every admin command with each way to select the victim."""
    for cmd, *_ in table_rows(r"struct rpc_command\s+\w+", "controller/*/*.c"):
        keys = CIRCUITS if "circuit" in cmd else TARGETS
        selectors = [
            {},
            {"region": "*"},
            {"region": "eu"},
            {"region": "eu", "namespace": "shop2"},
            *({name: key} for name in ("key", "target") for key in keys),
            *({"key": key} for key in ("eu/shop2/*/*", "eu/*/*/*", "*/*/*/*")),
        ]
        for selector in selectors:
            yield cmd, {**selector, **(READS[cmd][0] if cmd in READS else WRITES[cmd])}


@functools.cache
def read_fields(macro, file):
    """Returns {name: [(key, type, is_required)]} for the messages or items of a schema."""
    return {
        re.split(r"\W+", head)[1 if macro == "MESSAGE" else 0]: [
            (name, kind, need == "REQUIRED")
            for name, kind, need in re.findall(r"FIELD\((\w+), (\w+), (\w+)", body)
        ]
        for head, body in find_in_source(rf"\n{macro}\(([^\n]*)(.*?)\nEND", f"api/wire/{file}")
    }


def messages(agent, region, known):
    """Yields every message, with its required fields and one more at a time. A field gets its
    value from `known`, or else from its type.
    """

    def value(key, kind):
        if key in lists:
            return [
                {
                    name: name == "key" and victim or value(name, kind)
                    for name, kind, _ in items[lists[key]]
                }
                | extra.get(key, {})
                for victim in TARGETS + CIRCUITS
            ]
        return known.get(
            key,
            {
                "U64": 7,
                "I64": 7,
                "BOOL": True,
                "LIST": TARGETS + CIRCUITS,
                "MAP": dict.fromkeys(TARGETS, {"cpu_avg": 7}),
            }.get(kind, "forged"),
        )

    items = read_fields("ITEM", "nested_map.def")
    lists = {
        "leases": "lease_renewal",
        "buckets": "bucket",
        "observed": "observed",
        "hooks": "hook",
        "local_breakers": "local_breaker",
    }
    extra = {"local_breakers": {"state": "open", "reason": "forged"}, "buckets": {"errors": 7}}
    known = {
        "agent": agent,
        "region": region,
        "start": int(time.time()),
        "time": time.time_ns(),
        **known,
    }
    for kind, fields in read_fields("MESSAGE", "message.def").items():
        for optional in [None] + [key for key, _, is_required in fields if not is_required]:
            known["seq"] = time.monotonic_ns()
            yield kind, {
                key: value(key, type_)
                for key, type_, is_required in fields
                if is_required or key == optional
            }


def victim_names():
    for name in ("deployment/vault", "circuit/ledger", "circuit/secret"):
        short = name.split("/")[1]
        yield from (short, name, f"shop2/{name}", f"eu/shop2/{name}", f"shop2/*/{short}")
    yield from ("ledger@shop/x", "eu/shop2/circuit/ledger@i", "shop/../shop2/circuit/ledger")


def disguise(raw):
    """Replaces the victim's names by names that do not exist."""
    for marker in MARKERS:
        raw = raw.replace(marker, marker[:-1] + b"9")
    return raw


# -- One attack for each listener ---------------------------------------------


def attack_admin_port(attacker):
    session = attacker.open_session()
    assert bool(session) == attacker.who.startswith(("operator/", "oidc")), attacker.who
    if not session:
        return
    with session:
        for cmd, args in commands():
            attacker.check(args, session.call(cmd, args, archive(POLICY) * (cmd in WRITES))[1])
    for kind, fields in dict(
        messages(
            "n1", "eu", {"cmd": "target override", "role": "admin", "args": {"key": TARGETS[0]}}
        )
    ).items():
        with attacker.open_session() as session, contextlib.suppress(OSError):
            session.send(kind, **fields)
            session.send("request", id=1, cmd="read")  # Not every message gets a response.
            attacker.check(fields, str(session.receive()).encode())


def attack_agent_port(attacker):
    port, tls = attacker.fleet.any().agent_port, attacker.connect("controller").tls
    with Client(port, "/feed/eu", tls) as feed:
        assert (feed.status == 101) == (attacker.who == THIEF), attacker.who
    for path in ("/rpc", "/report"):
        with Client(port, path, tls) as client:
            assert (client.status == 101) == attacker.who.startswith("agent/"), attacker.who
            if client.status != 101:
                continue
            _, region, agent = attacker.who.split("/")
            known = attacker.fleet.known
            sent = [
                message
                for token in attacker.fleet.lease_tokens
                for message in messages(agent, region, {**known, "token": token})
                if "agent" in message[1]
            ]
            for claim in (agent, "n1"):  # One of each kind.
                sent += dict(messages(claim, "eu", known)).items()
            sent += [
                ("command", {"agent": agent, "region": region, "cmd": cmd, "args": args})
                for cmd, args in commands()
                if path == "/rpc"
                and (args.get("region") == "eu" or args.get("key") in (TARGETS[0], CIRCUITS[0]))
            ]
            for kind, fields in sent:
                response = client.exchange(wire.message(kind, **fields))
                assert response, (kind, fields)
                if attacker.who != THIEF:  # An agent reads all of its region.
                    attacker.check(fields, response)


def attack_peer_port(attacker):
    hello = (
        attacker.fleet.cluster
        + (2).to_bytes(8, "big")
        + (1).to_bytes(8, "big")
        + b"E" * 48
        + bytes(73)
        + b"127.0.0.1:1"
    )
    requests = messages(
        "n1", "eu", {"cmd": "target override", "args": {"key": TARGETS[0]}, "role": "admin"}
    )
    with Client(attacker.fleet.any().peer_port, tls=attacker.connect("controller").tls) as client:
        client.send_raw(
            wire.peer_frame(1, hello)
            + b"".join(
                wire.peer_frame(8, bytes(8) + wire.message(kind, **fields))
                for kind, fields in dict(requests).items()
            )
        )
        attacker.check("", client.read(1 << 20))


def attack_controller_http(attacker):
    with attacker.connect("controller") as client:
        for method, path, body in http_requests():
            if "region=eu2&q" in path:  # test_tenancy.py sends the other queries.
                path, body = (text.replace("eu2", "eu") for text in (path, json.dumps(body)))
                response = client.open(
                    method, path, None if body == "null" else body, {"Regent-Action": "1"}
                )
                attacker.check((path, body), unzip(response.read()))


def attack_controller_grpc(attacker):
    assert not table_rows("struct grpc_method methods", "controller/server/*.c")
    reference = field(1, "vault") + field(2, "shop2")
    for method in find_in_source(r'KEDA_METHOD\("(\w+)"', "controller/server/keda.h"):
        status, raw = attacker.connect("controller").grpc(
            f"/externalscaler.ExternalScaler/{method}",
            field(1, reference) if method == "GetMetrics" else reference,
        )
        assert status != 0 or method == "GetMetricSpec", (attacker.who, method)
        attacker.check(reference, raw)


def attack_agent_routes(attacker, is_grpc):
    """A route either refuses the credential, or treats the victim's objects as absent."""

    def looks_absent(route, name):
        responses = probe(client, route, name)
        attacker.check(name, b"".join(raw for _, raw in responses))
        return [(status, disguise(raw)) for status, raw in responses] == probe(
            client, route, disguise(name.encode()).decode()
        )

    allowed = {
        "caller": ("READ_IN_NAMESPACE", "CALL_IN_NAMESPACE"),
        "viewer": ("READ_IN_NAMESPACE",),
    }.get(attacker.who, ())
    with attacker.connect("agent") as client:
        for (method, path), permission in read_routes().items():
            if (method == "gRPC") != is_grpc:
                continue
            if permission not in allowed:
                status, raw = (
                    client.grpc(path, b"")
                    if is_grpc
                    else client.http(method.replace("*", "GET"), path.replace("*", "x"))
                )
                assert status in (
                    (0, 200) if permission == "PUBLIC" else (7, 403) if allowed else (16, 401)
                ), (attacker.who, path, raw)
                assert b"feed" not in raw, (attacker.who, path, raw)
                attacker.check(path, raw)
                continue
            for name in victim_names():
                # A tick can change the attacker's own circuits between the two requests.
                wait_until(
                    functools.partial(looks_absent, (method, path), name),
                    20,
                    f"{name} looks absent in {path}",
                )


ATTACKS = {
    ("controller", "admin"): attack_admin_port,
    ("controller", "agent"): attack_agent_port,
    ("controller", "peer"): attack_peer_port,
    ("controller", "http"): attack_controller_http,
    ("controller", "grpc"): attack_controller_grpc,
    ("agent", "http"): lambda attacker: attack_agent_routes(attacker, False),
    ("agent", "grpc"): lambda attacker: attack_agent_routes(attacker, True),
}


# -- What the victim sees -----------------------------------------------------


def compared_fields(value, path=()):
    if isinstance(value, dict):
        for name, item in value.items():
            yield from compared_fields(item, (*path, name))
    elif isinstance(value, list):
        for item in value:
            yield from compared_fields(item, path)
    elif SKIPPED.isdisjoint(path) and (
        path[-1] in COMPARED or "spec" in path or path[-2:] == ("now", "observed")
    ):
        yield path, value


def reads(fleet):
    """Returns the results of all read commands for the victim's admin, as a set of fields."""
    found = set()
    for (cmd, variants), key in itertools.product(READS.items(), [None, *TARGETS, *CIRCUITS]):
        response = fleet.owner.request(cmd, **({"key": key} if key else {}), **variants[0])
        assert "forged" not in str(response), (cmd, key, response)
        found |= set(compared_fields(response.get("result"), (cmd, key, response["code"], "")))
    return found


def exported(fleet, daemon, pattern):
    with connect(fleet, "monitor", daemon) as monitor:
        return re.findall(pattern, monitor.http("GET", "/metrics")[1], re.M)


def traces(fleet):
    """Returns what an attack could change only for a while. Without one, it is constant."""
    explained = [fleet.owner.request("explain", key=key)["result"] for key in TARGETS + CIRCUITS]
    assert "forged" not in str(explained), explained
    return (
        [measured(fleet, key) for key in TARGETS + CIRCUITS],
        exported(fleet, "agent", rb"^regent_agent_\w*checks_total.*shop2.*"),
        exported(fleet, "controller", rb"^regent_target_observed_replicas.*secret.*"),
    )


def sizes(fleet):
    calls = fleet.agents["n1"].hook_calls()
    return [size for size, _ in itertools.groupby(call["desired"] for call in calls)]


def enforcement(fleet):
    """Returns the agent's responses to the victim's checks and subscriptions. Only the last
    call is admitted, because calls without an outcome would change the circuit over time.
    """

    def without_versions(route, raw):
        if route[1] == RTDS:
            return re.findall(rb"(?s)(?:circuit_breakers|upstream)\.[\w.]+\x12\t\x11.{8}", raw)
        return re.sub(rb"(?s)revision\x12\t\x11.{8}", b"", raw)

    requests = [
        (route, "secret")
        for route in PROBES
        if route not in ONE_WAY and route[1] not in ("/v1/outcomes", "/v1/signals")
    ]
    requests += [(route, "ledger") for route in (("GET", "/v1/watch"), ("gRPC", CHECK))]
    with connect(fleet, "victim") as victim:
        return [
            (route, status, without_versions(route, raw))
            for route, name in requests
            for status, raw in probe(victim, route, name)
        ]


def wait_for_equal_reads(fleets):
    wait_until(
        lambda: reads(fleets[0]) == reads(fleets[1]),
        60,
        lambda: sorted(reads(fleets[0]) ^ reads(fleets[1]), key=str),
    )


def show_effect_in_own_namespace(fleet):
    """Shows that the probes can have an effect. An agent's reports arrive in order, so those
    that the attacks have caused have arrived by the end.
    """

    def counts(route, name):
        with connect(fleet, "caller") as sender:  # An idle connection would be closed.
            probe(sender, route, name)
        return measured(fleet, f"eu/shop/circuit/{name}")

    with connect(fleet, "caller") as client:
        for route in PROBES.keys() - {*WITHOUT_NAME, *ONE_WAY}:
            own = "web" if "signals" in route[1] else "pay"
            assert [
                (status, raw.replace(own.encode(), b"nix"))
                for status, raw in probe(client, route, own)
            ] != probe(client, route, "nix")
        assert OPEN_TO_ALL.encode() in client.http("GET", "/v1/circuits")[1]
    for route, name in ONE_WAY.items():
        wait_until(functools.partial(counts, route, name), 60, f"the own report to {route} counts")


def show_effect_of_stolen_agent(fleet):
    """Shows that the generated reports are valid, with an object that accepts any agent. They
    still name the victim's objects, because a list of local breakers replaces the one before.
    """

    def report():
        for kind, fields in messages("thief", "eu", {}):
            if kind == "report" and "local_breakers" in fields:
                for name in ("local_breakers", "buckets"):
                    fields[name].append({**fields[name][0], "key": key})
                client.exchange(wire.message(kind, **fields))
        return measured(fleet, key) and "forged" in str(fleet.root.request("explain", key=key))

    key = "eu/shop/circuit/any"
    with Client(fleet.any().agent_port, "/report", fleet.issue(THIEF)) as client:
        wait_until(report, 60, "the stolen agent's report counts")


# -- The test -----------------------------------------------------------------


@pytest.fixture
def world(tmp_path):
    """Yields the fleet to attack, its control, and the identity provider of both."""

    def start(name):
        (tmp_path / name).mkdir()
        fleet = stack.enter_context(running_teams(str(tmp_path / name), *provider.flags()))
        fleet.root.write("circuit put", key="eu/shop/circuit/any", spec={"service": "any"})
        fleet.root.write("circuit put", key="us/shop/circuit/pay", spec={"service": "pay"})
        fleet.root.write("role grant", principal="outsider", role="admin", region="us")
        fleet.root.write(
            "role grant", principal="group:x", role="admin", region="eu", namespace="shop"
        )
        fleet.owner = stack.enter_context(
            User(fleet, "owner", "admin", region="eu", namespace="shop2")
        )
        fleet.owner.write("target list")  # A session without a request is closed.
        return fleet

    with contextlib.ExitStack() as stack:
        provider = stack.enter_context(contextlib.closing(Provider(tmp_path)))
        yield start("attacked"), start("control"), provider


def learn_state(fleet):
    """Gives the attackers all that an agent of the region can read."""
    with Client(fleet.any().agent_port, "/rpc", fleet.issue(THIEF)) as client:
        state = client.request("catch_up", agent="thief", region="eu", timeline=0, revision=0)[0]
    fleet.cluster = bytes.fromhex(state["cluster"])
    fleet.known = {
        "timeline": state["timeline"],
        "revision": 0,
        "offset": 0,
        "actuates": ["*", "eu"],
        "labels": {"role": "any"},
        "sha256": re.search(r"'sha256': '(\w+)", str(state))[1],
    }
    fleet.lease_tokens = {0, fleet.agents["n1"].hook_calls()[0]["token"]}


def test_every_listener_has_an_attack():
    assert set(ATTACKS) == {
        (daemon, name)
        for daemon in ("controller", "agent")
        for name in find_in_source(r'KEY\w*\("(\w+)-address"', f"{daemon}/config/config.c")
    }


def test_victim_sees_what_it_would_without_the_attackers(world):
    *fleets, provider = world
    attacked, control = fleets
    wait_until(lambda: all(sizes(fleet) == [3] for fleet in fleets), 60, "the first decision")
    attacked.any().wait_log("loaded OIDC keys")
    learn_state(attacked)
    users = [
        *(Attacker(attacked, who, TOKENS[who].split()[1]) for who in ("caller", "viewer")),
        Attacker(attacked, "oidc", provider.token()),
        *(Attacker(attacked, who) for who in (*OPERATORS, "anonymous")),
    ]
    # The agents come last, because their region's admin can read what they have sent.
    for attackers in (users, [Attacker(attacked, who) for who in AGENTS]):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for job in [
                pool.submit(*pair) for pair in itertools.product(ATTACKS.values(), attackers)
            ]:
                job.result()
    assert not exported(attacked, "controller", rb"^regent_reports_total.*rate_limited.* [1-9]")
    show_effect_in_own_namespace(attacked)
    show_effect_of_stolen_agent(attacked)
    assert traces(attacked) == traces(control)

    for fleet in fleets:
        fleet.owner.write("target override", key=TARGETS[0], replicas=5)
    wait_until(lambda: all(5 in sizes(fleet) for fleet in fleets), 60, "the victim is scaled")
    assert sizes(attacked) == sizes(control)
    wait_for_equal_reads(fleets)
    assert enforcement(attacked) == enforcement(control)
