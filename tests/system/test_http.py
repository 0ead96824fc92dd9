"""HTTP beyond this machine: over TLS, for those who show a certificate or a
token; and without a restart for new ones."""
import http.client
import json
import os
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request

import pytest
from conftest import running
from fleet import SLOW, computed, free_port, http_get, make_bundle, program, until, write
from flood import Handshakes, client_hello

VIEWER, CALLER = "looks-" + "x" * 20, "calls-" + "y" * 20


class Place:
    """A listener for other machines, and the file of its tokens."""

    def __init__(self, folder):
        self.port, self.grpc_port = free_port(), free_port()
        self.folder = folder
        self.tokens(f"viewer {VIEWER}\ncaller {CALLER}\n")
        self.options = ("--http-address", f"0.0.0.0:{self.port}",
                        "--http-tokens", os.path.join(folder, "tokens"),
                        "--grpc-address", f"0.0.0.0:{self.grpc_port}")

    def tokens(self, text):
        os.chmod(write(self.folder, "new", text), 0o600)
        os.rename(os.path.join(self.folder, "new"),
                  os.path.join(self.folder, "tokens"))

    def ask(self, path, token=None, pki=None, body=None, method=None,
            **headers):
        """(status, text, the server's certificate)"""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
        if pki is not None:
            tls.load_cert_chain(os.path.join(pki, "cert.pem"),
                                os.path.join(pki, "key.pem"))
        if token is not None:
            headers["Authorization"] = "Bearer " + token
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.port, timeout=20 * SLOW, context=tls)
        try:
            connection.connect()
            cert = connection.sock.getpeercert(True)
            connection.request(method or ("GET" if body is None else "POST"),
                               path, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode(errors="replace"), cert
        finally:
            connection.close()

    def status(self, *words, **more):
        return self.ask(*words, **more)[0]


@pytest.fixture(scope="module")
def places(tmp_path_factory):
    return [Place(str(tmp_path_factory.mktemp(name))) for name in "ca"]


@pytest.fixture(scope="module")
def fleet(places):
    with running(1, *places[0].options, valid="1d") as it:
        it.agent("n1", "eu", "--pki-dir", it.issue("agent/eu/n1"),
                 *places[1].options)
        until(lambda: "http 0.0.0.0" in it.agents["n1"].text(), 20, "it runs")
        yield it


def test_who_shows_nothing_hears_whether_it_is_well(fleet, places):
    for place in places:
        until(lambda p=place: p.status("/health") == 200, 20, "it is well")
        status, text, _ = place.ask("/metrics")
        assert status == 401 and "certificate or token" in text
        assert place.status("/metrics", "z" * 20) == 401
    assert "feed" not in places[1].ask("/health")[1]
    assert "feed" in places[1].ask("/health", VIEWER)[1]
    with pytest.raises((http.client.HTTPException, OSError)):
        connection = http.client.HTTPConnection("127.0.0.1", places[0].port,
                                                timeout=20 * SLOW)
        connection.request("GET", "/health")
        connection.getresponse()


def test_grpc_tells_whether_it_is_well(fleet, places):
    for place in places:
        done = subprocess.run(
            ["curl", "-sSki", "--http2", "-X", "POST", "--data-binary", "@-",
             "-H", "content-type: application/grpc", "-m", str(20 * SLOW),
             f"https://127.0.0.1:{place.grpc_port}"
             "/grpc.health.v1.Health/Check"],
            input=bytes(5), capture_output=True, check=True)
        assert b"\0\0\0\0\x02\x08\x01" in done.stdout  # it serves
        assert b"grpc-status: 0" in done.stdout


def busy(process, seconds):
    """The share of so many seconds in which it computes."""
    before, began = computed(process.process), time.monotonic()
    time.sleep(seconds)
    return (computed(process.process) - before) / (time.monotonic() - began)


@pytest.mark.parametrize("port", ["port", "grpc_port"])
def test_handshakes_have_a_share_of_the_time(fleet, places, port):
    with Handshakes(getattr(places[0], port), 100) as flood:
        until(lambda: flood.answered > 100, 20, "they are answered")
        assert busy(fleet.any(), 1.5) < 0.7  # to accept them takes time, too
        assert places[0].status("/metrics", VIEWER) == 200


def test_who_falls_silent_in_a_handshake_costs_nothing(fleet, places):
    with socket.create_connection(("127.0.0.1", places[0].port)) as sock:
        sock.sendall(client_hello()[:20])
        assert busy(fleet.any(), 1) < 0.3


def test_who_closes_his_side_behind_the_question_is_answered(fleet, places):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    heard, said = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = tls.wrap_bio(heard, said)
    with socket.create_connection(("127.0.0.1", places[0].port), 20 * SLOW) as sock:
        while True:
            try:
                session.do_handshake()
                break
            except ssl.SSLWantReadError:
                sock.sendall(said.read())
                heard.write(sock.recv(1 << 16))
        session.write(b"GET /health HTTP/1.0\r\n\r\n")
        sock.send(said.read(), socket.MSG_MORE)  # goes with the end
        sock.shutdown(socket.SHUT_WR)
        heard.write(sock.makefile("rb").read())
    assert session.read().startswith(b"HTTP/1.1 ")


def test_keys_that_take_long_to_check_are_refused(fleet, places, tmp_path):
    def heard(*words):
        return subprocess.run(
            ["openssl", "s_client", "-ign_eof", "-connect",
             f"127.0.0.1:{places[0].port}", *words], capture_output=True,
            input=b"GET /health HTTP/1.0\r\n\r\n", timeout=20 * SLOW).stdout

    def key(exponent):
        pem = str(tmp_path / f"{exponent}.pem")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes",
             "-pkeyopt", f"rsa_keygen_pubexp:{exponent}", "-subj", "/CN=x",
             "-keyout", pem, "-out", pem], capture_output=True, check=True)
        return "-cert", pem

    usual, slow = key(65537), key(2 ** 200 + 1)
    for version in "-tls1_2", "-tls1_3":
        assert b"HTTP/1.1 " in heard(version, *usual)
        assert b"HTTP/1.1 " not in heard(version, *slow)


def test_it_stops_while_handshakes_wait(fleet, places):
    with Handshakes(places[1].port, 100) as flood:
        until(lambda: flood.answered > 100, 20, "they are answered")
        fleet.agents["n1"].stop()
    fleet.agents["n1"].start()
    until(lambda: fleet.agents["n1"].text().count("http 0.0.0.0") == 2, 20,
          "it runs again")


def test_certificates_have_roles(fleet, places):
    ann, foreign = fleet.issue("operator/ann"), \
        fleet.issue("operator/ann", authority="theirs")
    controller, agent = places
    status, text, _ = controller.ask("/metrics", pki=foreign)
    assert status == 401 and "certificate verification failed" in text
    assert controller.status("/metrics", pki=ann) == 401  # none was granted
    fleet.ask_json("role", "grant", "ann", "viewer")
    assert controller.status("/metrics", pki=ann) == 200
    assert controller.status("/metrics",
                             pki=fleet.issue("agent/eu/n1")) == 401
    assert agent.status("/metrics", pki=ann) == 200
    assert agent.status("/v1/circuits/x", pki=ann) == 403


def test_tokens_have_roles_and_are_read_again(fleet, places):
    agent = places[1]
    assert agent.status("/v1/circuits", VIEWER) == 200
    assert agent.status("/v1/outcomes", VIEWER, body="{}") == 403
    assert agent.status("/v1/outcomes", CALLER, body="{}") == 400
    agent.tokens("viewer nonsense\n")
    until(lambda: "cannot reload http-tokens" in fleet.agents["n1"].text(), 20, "a word")
    assert agent.status("/v1/circuits", VIEWER) == 200
    agent.tokens("viewer " + "n" * 20 + "\n")
    until(lambda: agent.status("/v1/circuits", "n" * 20) == 200, 20, "taken")
    assert agent.status("/v1/circuits", VIEWER) == 401


def test_documents_are_written_by_who_has_the_role(fleet, places):
    controller, bob = places[0], fleet.issue("operator/bob")
    words = {"path": "/v1/data/external/staff?region=eu", "method": "PUT",
             "body": '["ann"]'}
    assert controller.status(pki=bob, **words) == 401
    fleet.ask_json("role", "grant", "bob", "viewer", "--region", "eu")
    status, text, _ = controller.ask(pki=bob, **words)
    assert status == 401 and "needs the role author in region eu" in text
    fleet.ask_json("role", "grant", "bob", "author", "--region", "eu")
    headers = {"If-None-Match": "*"}
    assert controller.status(pki=bob, **words, **headers) == 204
    assert controller.status(pki=bob, **words, **headers) == 304
    shown = fleet.ask_json("data", "show", "staff", "--region", "eu")
    assert shown["document"] == ["ann"]
    assert controller.status(token=CALLER, **words) == 401
    assert controller.status(words["path"], pki=bob, method="DELETE") == 204
    assert controller.status(words["path"], pki=bob, method="DELETE") == 404


def test_documents_are_read_by_who_has_a_role_there(fleet, places, tmp_path):
    controller, cleo = places[0], fleet.issue("operator/cleo")
    write(str(tmp_path), "p.rego",
          "package scaling\n\ndesired_replicas := 1\n")
    for region in ("eu", "us"):
        fleet.ask_json("bundle", "push", str(tmp_path), "--region", region)
    path = "/v1/data/scaling/desired_replicas"
    at = path + "?region="
    for asked in (at + "eu", "/v1/policies", "/v1/query?q=x=1"):
        status, text, _ = controller.ask(asked, pki=cleo)
        assert status == 401, (asked, text)
        assert controller.status(asked) == 401
    assert controller.status("/", body="{}") == 401
    fleet.ask_json("role", "grant", "cleo", "viewer", "--region", "eu")
    assert json.loads(controller.ask(at + "eu", pki=cleo)[1])["result"] == 1
    status, text, _ = controller.ask(at + "us", pki=cleo)
    assert status == 401 and "no role in region us" in text
    status, text, _ = controller.ask(path, pki=cleo,
                                     body='{"input": {"region": "us"}}')
    assert status == 401 and "no role in region us" in text
    assert controller.status(at + "us", VIEWER) == 200
    assert controller.status(at + "us", pki=fleet.issue("member/7")) == 401
    # So are whole bundles.
    for region, code in (("eu", 200), ("us", 401)):
        file = f"/bundles/{region}.tar.gz"
        assert controller.status(file, pki=cleo) == code
        assert controller.status(file) == 401
        assert controller.status(file, VIEWER) == 200


def test_the_dashboard_shows_and_does_what_roles_allow(fleet, places):
    controller, dan = places[0], fleet.issue("operator/dan")
    for region in ("eu", "us"):
        fleet.ask_json("target", "put", f"{region}/shop/deployment/web", "-",
                       stdin="min: 2\nmax: 9\n")
    fleet.ask_json("role", "grant", "dan", "operator", "--region", "eu")

    def look(path, **who):
        status, text, _ = controller.ask("/v1/regent/" + path, **who)
        assert status == 200, text
        return json.loads(text)
    until(lambda: len(look("overview", token=VIEWER)["groups"]) == 2, 30, "a tick")
    until(lambda: [group["name"] for group in look("overview", pki=dan)["groups"]]
          == ["eu/shop"], 10, "only the own region")
    assert look("whoami", pki=dan) == {"acts": True, "can_write": True, "name": "dan",
                                   "roles": {"eu": "operator"}}

    def act(region, **headers):
        return controller.ask(
            "/v1/regent/actions/hold", pki=dan, body=json.dumps({
                "key": f"{region}/shop/deployment/web", "replicas": 5,
                "note": "a sale"}), **headers)[:2]
    ours = {"Regent-Act": "1", "Sec-Fetch-Site": "same-origin"}
    assert act("eu")[0] == 403
    assert act("eu", **{**ours, "Sec-Fetch-Site": "cross-site"})[0] == 403
    assert "role operator in region us" in act("us", **ours)[1]
    assert act("eu", **ours)[0] == 200
    newest = [row for row in fleet.ask_json("audit", "list")
              if row.get("command") == "pin_target"][0]
    assert (newest["by"], newest["note"]) == ("dan", "a sale")


def test_documents_are_not_for_everybody_on_the_machine(tmp_path):
    place = Place(str(tmp_path))
    with running(1, "--http-tokens", place.options[3]) as fleet:
        port = next(iter(fleet.controllers.values())).http
        status, text = http_get(port, "/v1/data")
        assert status == 401 and "anonymous-data-api" in text
        assert http_get(port, "/metrics")[0] == 200
        connection = http.client.HTTPConnection("127.0.0.1", port)
        connection.request("GET", "/v1/data", headers={
            "Authorization": "Bearer " + VIEWER})
        answer = connection.getresponse()
        assert answer.status == 400 and b"no region" in answer.read()
        connection.close()


def test_pages_of_other_places_cannot_ask(fleet, places):
    for headers, status in (({"Host": "evil.example"}, 403),
                            ({"Host": "10.1.2.3:80"}, 200),
                            ({"Origin": "https://evil.example"}, 403)):
        assert places[0].status("/metrics", VIEWER, **headers) == status


def test_a_new_certificate_is_shown_without_a_restart(fleet, places):
    before = [place.ask("/health")[2] for place in places]
    fleet.issue("member/1")
    fleet.issue("agent/eu/n1")
    for place, was in zip(places, before):
        until(lambda p=place, w=was: p.ask("/health")[2] != w, 20, "a new one")


def test_without_certificates_nobody_elsewhere_is_served(tmp_path):
    done = subprocess.run(
        [program("regentd"), "--dev", "--http-address", "0.0.0.0:0",
         "--feed-address", "tcp://127.0.0.1:0", "--ask-address",
         "tcp://127.0.0.1:0", "--report-address", "tcp://127.0.0.1:0",
         "--admin-socket", str(tmp_path / "sock")],
        capture_output=True, text=True, timeout=60 * SLOW)
    assert done.returncode == 1 and "--pki-dir" in done.stderr, done.stderr


def test_the_bundle_says_who_may_ask(make_fleet, tmp_path):
    fleet = make_fleet(1, "--anonymous-data-api", "--authorization")
    agent = fleet.agent("node", "eu", "--authorization")

    def status(port, token):
        request = urllib.request.Request(f"http://127.0.0.1:{port}/v1/data/a/x",
                                         b"{}", {"Authorization": f"Bearer {token}"})
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return answer.status
        except urllib.error.HTTPError as error:
            return error.code

    until(lambda: http_get(agent.http, "/health")[0], 30, "it listens")
    assert status(agent.http, "ann") == 500  # nobody says who may
    fleet.ask_json("bundle", "push", make_bundle(str(tmp_path), {
        "a.rego": "package a\nx := 1\n",
        "authz.rego": 'package system.authz\ndefault allow := false\n'
                      'allow if input.identity == "ann"\n'}), "--region", "eu")
    for port in (agent.http, fleet.any().http):
        until(lambda port=port: status(port, "ann") == 200, 30, "ann may")
        assert status(port, "bob") == 401
