"""Tests OIDC authentication with valid and forged tokens, which the openssl command signs.

tests/integration/peers/test_oidc.py has the tests with a real provider.
"""
import base64
import contextlib
import hmac
import http.client
import json
import os
import shutil
import socket
import ssl
import subprocess
import time

import pytest
from harness import wire
from harness.fixtures import running_fleet
from harness.fleet import (
    OK,
    REFUSED,
    SLOW,
    STABLE_ELECTION,
    USAGE,
    HttpServer,
    free_port,
    program,
    run_regent,
    wait_until,
    write,
)

REFRESH_MIN_S = 5


def encode(data):
    raw = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


def openssl(*args, stdin=b""):
    return subprocess.run(["openssl", *args], input=stdin, check=True, capture_output=True).stdout


class Provider(HttpServer):
    """Serves one document that is both the discovery document and the key set."""

    def __init__(self, folder):
        super().__init__()
        self.folder, self.keys = folder, {}
        for name, bits in (("good", "2048"), ("other", "2048"), ("weak", "1024")):
            openssl("genrsa", "-out", folder / name, bits)
            modulus = openssl("rsa", "-in", folder / name, "-noout", "-modulus")
            self.keys[name] = {
                "kty": "RSA",
                "kid": name,
                "e": "AQAB",
                "n": encode(bytes.fromhex(modulus.decode().split("=")[1])),
            }
        self.publish("good")

    def publish(self, key, **changes):
        unusable = [
            {"kty": "future"},
            7,
            self.keys["weak"],
            {"kty": "oct", "kid": "secret", "k": encode(b"secret")},
            {**self.keys["other"], "kid": "encryption", "use": "enc"},
            {**self.keys["other"], "kid": "pss", "alg": "PS256"},
        ]
        self.body = json.dumps(
            {
                "issuer": self.url,
                "jwks_uri": self.url + "keys",
                "keys": [*unusable, self.keys[key]],
                **changes,
            }
        ).encode()

    def token(self, key="good", header=None, **changes):
        """Returns a token of an author in eu. A claim that is None is left out."""
        claims = {
            "iss": self.url,
            "aud": "regent",
            "exp": time.time() + 3600,
            "email": "ann@example.com",
            "email_verified": True,
            "groups": ["x", "EU team"],
            **changes,
        }
        text = (
            encode({"alg": "RS256", "kid": key, **(header or {})})
            + "."
            + encode({name: value for name, value in claims.items() if value is not None})
        )
        return (
            text
            + "."
            + encode(
                hmac.digest(b"secret", text.encode(), "sha256")
                if key == "secret"
                else openssl("dgst", "-sha256", "-sign", self.folder / key, stdin=text.encode())
            )
        )

    def flags(self):
        return [
            "--oidc-issuer",
            self.url,
            "--oidc-audience",
            "regent",
            "--oidc-username-claim",
            "email",
        ]


@pytest.fixture(scope="module")
def provider(tmp_path_factory):
    with contextlib.closing(Provider(tmp_path_factory.mktemp("keys"))) as instance:
        yield instance


def trust_only(fleet):
    """Returns a directory that has nothing but a CA certificate."""
    folder = os.path.join(fleet.home, "trust")
    os.makedirs(folder, exist_ok=True)
    shutil.copy(os.path.join(fleet.home, "authority", "ca.pem"), folder)
    return folder


@pytest.fixture(scope="module")
def fleet(provider):
    with running_fleet(
        2, *STABLE_ELECTION, *provider.flags(), "--verbose", validity="1d"
    ) as instance:
        (instance.entry,) = instance.followers()
        for region in ("eu", "us"):
            instance.regent_json(
                "target", "put", f"{region}/shop/deployment/web", "-", stdin="{min: 1, max: 9}"
            )
        instance.regent_json("auth", "role", "grant", "root", "admin")
        # The leader must first learn that its peer supports group bindings.
        wait_until(
            lambda: instance.regent("auth", "role", "grant", "group:admins", "admin").code == OK,
            30,
            "a group binding",
        )
        instance.entry.regent_json(
            "auth", "role", "grant", "group:EU team", "author", "--region", "eu"
        )
        wait_until(lambda: "loaded OIDC keys" in instance.entry.log_text(), 30, "keys")
        yield instance
        assert not any("eyJ" in c.log_text() for c in instance.controllers.values())


def endpoint(fleet):
    return ["--server", f"127.0.0.1:{fleet.entry.admin_port}", "--pki-dir", trust_only(fleet)]


def cli(fleet, token, *args):
    return run_regent(*args, *endpoint(fleet), env={"REGENT_TOKEN": token})


def send(fleet, token, path, method="GET", body=None):
    connection = http.client.HTTPConnection("127.0.0.1", fleet.entry.http, timeout=60 * SLOW)
    connection.request(
        method, path, body, {"Authorization": "Bearer " + token, "Connection": "close"}
    )
    return connection.getresponse()


def fetch(fleet, token, path="/v1/regent/whoami", *more):
    with send(fleet, token, path, *more) as response:
        return response.status, response.read().decode()


class Session(wire.Admin):
    """An admin connection without a client certificate, before its hello."""

    def __init__(self, fleet):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        self.socket = tls.wrap_socket(
            socket.create_connection(("127.0.0.1", fleet.entry.admin_port), 60 * SLOW)
        )

    def hello(self, **fields):
        self.send("hello", protocol=wire.PROTOCOL, program="test", **fields)
        return self.receive()


def test_group_role_survives_forwarding_and_is_audited(fleet, provider):
    for region, code in (("eu", OK), ("us", REFUSED)):
        token = provider.token(
            header={"typ": "JWT"}, aud=["other", "regent"], azp="regent", typ="ID", token_use="id"
        )
        result = cli(
            fleet, token, "target", "override", f"{region}/shop/deployment/web", "--for", "1h"
        )
        assert result.code == code, result
    audit = fleet.regent("cluster", "audit", "list").out
    assert "oidc:ann@example.com" in audit and "group:EU team" in audit


def test_http_results_follow_the_groups_of_each_token(fleet, provider):
    admin, author = provider.token(groups="admins"), provider.token()
    wait_until(
        lambda: "us/shop" in fetch(fleet, admin, "/v1/regent/objects")[1],
        40,
        "the other region is evaluated",
    )
    for token, sees_us in ((admin, True), (author, False)):
        text = wait_until(
            lambda t=token: "eu/shop" in (body := fetch(fleet, t, "/v1/regent/objects")[1])
            and body,
            40,
            "the target",
        )
        assert ("us/shop" in text) == sees_us
    assert json.loads(fetch(fleet, author)[1])["roles"] == {"eu": "author"}
    assert fetch(fleet, author, "/v1/keda/us/shop/deployment/web")[0] in (403, 404)
    for region, allowed in (("eu", True), ("us", False)):
        path = f"/v1/data/external/limit?region={region}"
        assert (fetch(fleet, author, path, "PUT", "7")[0] < 300) == allowed
        assert (fetch(fleet, author, path)[0] != 401) == allowed


@pytest.mark.parametrize(
    "changes, reason",
    [
        ({"header": {"alg": "none"}}, "algorithm"),
        ({"key": "secret", "header": {"alg": "HS256"}}, "algorithm"),
        ({"header": {"alg": "ES256"}}, "signature"),
        ({"header": {"crit": ["b64"]}}, "crit"),
        ({"key": "weak"}, "signature"),
        *[
            ({"key": "other", "header": {"kid": kid}}, "signature")
            for kid in ("good", "other", "encryption", "pss", None)
        ],
        ({"iss": "https://other.example"}, "issuer"),
        ({"aud": "regent2"}, "audience"),
        ({"aud": None}, "audience"),
        ({"aud": ["other", "regent"]}, "azp"),
        ({"azp": "other"}, "another client"),
        *[({"header": {"typ": kind}}, "another type") for kind in ("at+jwt", "logout+jwt", 1)],
        *[
            (claim, "another type")
            for claim in ({"typ": "Bearer"}, {"token_use": "access"}, {"events": {}})
        ],
        ({"exp": 1}, "expired"),
        ({"exp": None}, "exp claim"),
        ({"exp": "9000000000"}, "exp claim"),
        ({"nbf": 1e300}, "not valid yet"),
        ({"email_verified": None}, "verified"),
        ({"email_verified": False}, "verified"),
        ({"email_verified": "false"}, "verified"),
        *[({"email": name}, "user name") for name in (None, "a\nb", "a\0b", "a" * 121)],
        ({"groups": [["admins"]]}, "list of strings"),
        ({"groups": ["g" * 100] * 90}, "exceed"),
        *[
            ({"email": name, "groups": None}, "no role")
            for name in ("root", "root@1", "group:admins")
        ],
        ({"groups": ["x\nadmins", "admins\0", "admin", "root"]}, "no role"),
    ],
)
def test_bad_token_is_refused(fleet, provider, changes, reason):
    token = provider.token(**changes)
    with Session(fleet) as session:
        response = session.hello(token=token)
        assert response["code"] == "DENIED" and reason in response["text"]
    status, _ = fetch(fleet, token, "/v1/policies?region=eu")
    assert status == (403 if reason == "no role" else 401)


def test_certificate_still_works(fleet):
    result = run_regent(
        "auth",
        "role",
        "list",
        *endpoint(fleet)[:3],
        fleet.issue("operator/root"),
        env={"REGENT_TOKEN": "for-another-cluster"},
    )
    assert result.code == OK and "group:admins" in result.out, result


def test_altered_token_is_refused(fleet, provider):
    header, claims, signature = provider.token().split(".")
    admin = provider.token(groups="admins").split(".")[1]
    for token in (
        f"{header}.{admin}.{signature}",
        f"{header}.{claims}.",
        "..",
        "",
        f"{header}.{claims}.{signature}.x",
        provider.token("other", {"jwk": provider.keys["other"]}),
    ):
        with Session(fleet) as session:
            assert session.hello(token=token)["code"] == "DENIED"


def test_anonymous_connection_can_only_send_a_small_hello(fleet):
    with Session(fleet) as session:
        session.send("request", id=1, cmd="status")
        assert session.receive()["code"] == "DENIED" and session.receive() is None
    with Session(fleet) as session:
        assert session.hello()["code"] == "DENIED"
    with Session(fleet) as session:
        assert session.hello(token="x" * 40000) is None


def test_session_and_event_stream_end_at_expiry(fleet, provider):
    token = provider.token(exp=time.time() + 5 * SLOW)
    with send(fleet, token, "/v1/regent/events") as events, Session(fleet) as idle:
        assert events.status == 200 and idle.hello(token=token)["t"] == "welcome"
        result = cli(fleet, token, "decisions", "--follow", "--region", "eu")
        assert result.code == REFUSED and "expired" in result.err, result
        assert "expired" in idle.receive()["text"] and idle.receive() is None
        wait_until(lambda: not events.read1(), 15, "the end of the stream")


def test_token_comes_from_a_file_or_a_context(fleet, provider):
    fleet.entry.regent_json("auth", "role", "grant", "oidc:bob@example.com", "viewer")
    file = write(fleet.home, "token", provider.token(email="bob@example.com", groups=[]) + "\n")
    env = {"REGENT_CONTEXTS": os.path.join(fleet.home, "contexts.yaml")}
    assert run_regent("target", "list", *endpoint(fleet), "--token-file", file).code == OK
    for flag, value, code in (
        ("--token-file", file, OK),
        ("--token-command", f"cat {file}", OK),
        ("--token-command", f"cat {file}; false", USAGE),
        ("--token-command", f"cat {file} {file}", USAGE),
    ):
        assert (
            run_regent("auth", "context", "set", "a", *endpoint(fleet), flag, value, env=env).code
            == OK
        )
        result = run_regent("target", "list", "--context", "a", env=env)
        assert result.code == code and "eyJ" not in result.err, result


@pytest.mark.parametrize("name, authority", [("agent/eu/a", "authority"), ("member/1", "other")])
def test_token_is_not_sent_to_an_impostor(fleet, name, authority):
    folder = fleet.issue(name, authority=authority)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{folder}/cert.pem", f"{folder}/key.pem")
    with socket.create_server(("127.0.0.1", 0)) as server, subprocess.Popen(
        [
            program("regent"),
            "status",
            "--pki-dir",
            trust_only(fleet),
            "--server",
            f"127.0.0.1:{server.getsockname()[1]}",
        ],
        env={**os.environ, "REGENT_TOKEN": "secret"},
    ) as client:
        server.settimeout(30 * SLOW)
        with contextlib.suppress(OSError), tls.wrap_socket(
            server.accept()[0], server_side=True
        ) as peer:
            assert peer.recv(100) == b""
        assert client.wait() == REFUSED


def test_certificate_is_required_without_oidc(make_fleet, provider):
    plain = make_fleet(0, validity="1d")
    plain.entry = plain.any()
    result = cli(plain, provider.token(), "status")
    assert result.code != OK
    wait_until(lambda: "did not return a certificate" in plain.entry.log_text(), 20, "refusal")


def test_grpc_follows_the_roles_of_the_token(make_fleet, provider):
    port = free_port()
    dev = make_fleet(
        0, *provider.flags(), "--grpc-address", f"[::ffff:127.0.0.1]:{port}", validity="1d"
    )
    dev.regent_json(
        "auth", "role", "grant", "group:x", "viewer", "--region", "eu", "--namespace", "shop"
    )
    for namespace in ("shop", "blog"):
        dev.regent_json(
            "target", "put", f"eu/{namespace}/deployment/web", "-", stdin="{min: 1, max: 9}"
        )
        dev.regent_json(
            "target", "override", f"eu/{namespace}/deployment/web", "--replicas", "2", "--for", "1h"
        )

    def status(token, namespace=""):
        """Returns the gRPC status of a call of the KEDA scaler. Without a namespace, it has no
        body, because curl discards a refusal that arrives while it is still sending."""
        message = b"\x0a\x03web\x12\x04" + namespace.encode() + b"\x1a\x0c\x0a\x06region\x12\x02eu"
        out = subprocess.run(
            [
                "curl",
                "-sk",
                "--http2",
                "-D",
                "-",
                "-o",
                os.devnull,
                "--noproxy",
                "*",
                "-H",
                "content-type: application/grpc",
                "-H",
                "te: trailers",
                *(("--data-binary", "@-") if namespace else ("-X", "POST")),
                *(("-H", "authorization: Bearer " + token) if token else ()),
                f"https://127.0.0.1:{port}/externalscaler.ExternalScaler/IsActive",
            ],
            input=len(message).to_bytes(5, "big") + message,
            capture_output=True,
            timeout=60 * SLOW,
            check=False,
        ).stdout
        return int(out.partition(b"grpc-status: ")[2].partition(b"\r")[0] or -1)

    wait_until(lambda: status(provider.token(), "shop") == 0, 30, "OK")
    assert status(provider.token(), "blog") == 7  # PERMISSION_DENIED
    assert {status(t) for t in (None, "x", provider.token(iss="x"), provider.token(exp=1))} == {
        16
    }  # UNAUTHENTICATED


@pytest.mark.parametrize("insecure", [False, True])
def test_remote_listener_requires_a_token(make_fleet, provider, insecure):
    # The controller treats this form of the loopback address as remote.
    port = free_port()
    dev = make_fleet(
        0,
        *provider.flags(),
        *["--insecure"] * insecure,
        "--http-address",
        f"[::ffff:127.0.0.1]:{port}",
        validity="1d",
    )
    dev.regent_json("auth", "role", "grant", "group:x", "viewer")
    tls = ssl.create_default_context(cafile=os.path.join(trust_only(dev), "ca.pem"))

    def status(token):
        with contextlib.closing(
            http.client.HTTPConnection("localhost", port)
            if insecure
            else http.client.HTTPSConnection("localhost", port, context=tls)
        ) as connection:
            connection.request(
                "GET", "/metrics", headers={"Authorization": "Bearer " + token} if token else {}
            )
            return connection.getresponse().status

    wait_until(lambda: status(provider.token()) == 200, 20, "200")
    assert {status(t) for t in (None, "x", provider.token(iss="x"), provider.token(exp=1))} == {401}


def test_policy_cannot_read_the_token(make_fleet, provider):
    dev = make_fleet(0, *provider.flags(), "--authorization")
    dev.entry = dev.any()
    write(
        dev.home,
        "bundle/authz.rego",
        'package system.authz\nallow := indexof(json.marshal(input), "eyJ") < 0\n',
    )
    write(dev.home, "bundle/scaling.rego", "package scaling\ndesired_replicas := 1\n")
    dev.regent_json("bundle", "push", os.path.join(dev.home, "bundle"), "--region", "eu")
    dev.regent_json("auth", "role", "grant", "group:x", "viewer")
    wait_until(lambda: fetch(dev, provider.token(), "/v1/data?region=eu")[0] == 200, 20, "200")
    assert fetch(dev, "eyJ", "/v1/data?region=eu")[0] == 401


@pytest.mark.parametrize(
    "changes",
    [
        {"issuer": "https://other.example"},
        {"jwks_uri": "http://192.0.2.1/"},
        {"token_endpoint": "https://a; script-src *"},
    ],
)
def test_bad_discovery_is_ignored(make_fleet, provider, changes):
    with contextlib.closing(HttpServer()) as issuer:
        issuer.body = json.dumps(
            {"issuer": issuer.url, "jwks_uri": provider.url, **changes}
        ).encode()
        dev = make_fleet(0, "--oidc-issuer", issuer.url, "--oidc-audience", "regent")
        dev.entry, token = dev.any(), provider.token(iss=issuer.url, sub="1")
        dev.entry.wait_log("cannot discover")
        assert '"oidc:1"' not in fetch(dev, token)[1]
        assert "loaded OIDC keys" not in dev.entry.log_text()


def test_groups_come_from_the_configured_claim(make_fleet, provider):
    with contextlib.closing(HttpServer()) as issuer:
        issuer.body = json.dumps({"issuer": issuer.url, "jwks_uri": provider.url}).encode()
        dev = make_fleet(
            0,
            "--oidc-issuer",
            issuer.url,
            "--oidc-audience",
            "regent",
            "--oidc-groups-claim",
            "teams",
        )
        dev.entry, token = dev.any(), provider.token(iss=issuer.url, sub="1", teams="a")
        dev.regent_json("auth", "role", "grant", "group:a", "viewer")
        wait_until(lambda: '"oidc:1"' in fetch(dev, token)[1], 20, "the user")


@pytest.mark.parametrize(
    "flags, key",
    [
        (["--oidc-issuer", "http://id.example", "--oidc-audience", "a"], "oidc-issuer"),
        (["--oidc-issuer", "https://id.example"], "oidc-audience"),
        (["--oidc-audience", "a"], "oidc-issuer"),
    ],
)
def test_unsafe_configuration_is_refused(flags, key):
    result = subprocess.run(
        [program("regentd"), *flags], capture_output=True, text=True, timeout=60, check=False
    )
    assert result.returncode == 2 and key + ":" in result.stderr


def test_keys_survive_an_outage_and_rotate_at_a_limited_rate(fleet, provider):
    """Withdraws the key that the other tests use, so it comes last."""
    old, new = provider.token(), provider.token("other")
    start, before = time.monotonic(), provider.n_requests
    provider.status = 500
    wait_until(
        lambda: fetch(fleet, new)[0] == 401 and "cannot load OIDC keys" in fleet.entry.log_text(),
        30,
        "a failed refresh",
    )
    assert fetch(fleet, old)[0] == 200
    provider.publish("other")
    provider.status = 200
    wait_until(lambda: fetch(fleet, new)[0] == 200, 30, "the new key")
    assert fetch(fleet, old)[0] == 401
    # Each of the two members sends two requests per refresh.
    assert provider.n_requests - before <= 4 * (2 + (time.monotonic() - start) / REFRESH_MIN_S)
