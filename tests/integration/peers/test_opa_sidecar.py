"""Tests `regent run --server` as a replacement for an OPA sidecar. Tests with the parameter
`engine` make the same assertions about the real OPA."""
import base64
import contextlib
import gzip
import hashlib
import hmac
import http.client
import http.server
import io
import json
import os
import socket
import ssl
import subprocess
import tarfile
import threading

import pytest
from harness.fleet import (
    OK,
    USAGE,
    Process,
    free_port,
    http_get,
    program,
    run_regent,
    wait_until,
    write,
)
from harness.guide_reader import GuideReader
from harness.peers import Envoy, installed, peer

both = pytest.mark.parametrize("engine", ["regent", "opa"])
POLLING = {"min_delay_seconds": 1, "max_delay_seconds": 1}


class Handler(http.server.BaseHTTPRequestHandler):
    """A bundle service, a collector, and Envoy's upstream."""

    def respond(self, status, body=b"", **headers):
        self.server.requests.append((self.path, status, self.headers))
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):  # pylint: disable=invalid-name
        body = self.server.files.get(self.path)
        if isinstance(self.connection, ssl.SSLSocket):
            self.headers["Certified"] = str(bool(self.connection.getpeercert()))
        if isinstance(body, str):
            self.respond(302, b"moved", Location=body)
            return
        if self.path == "/hang":
            self.server.hanging.append(self)
            self.rfile.read()
            return
        etag = f'"{hashlib.sha256(body or b"").hexdigest()}"'
        headers = {"ETag": etag, "Content-Type": "application/vnd.openpolicyagent.bundles"}
        if body is None:
            self.respond(404)
        elif self.headers["If-None-Match"] == etag:
            self.respond(304, **headers)
        else:
            self.respond(200, body, **headers)

    def do_POST(self):  # pylint: disable=invalid-name
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.posted.setdefault(self.path.rstrip("/"), []).append(
            gzip.decompress(body) if self.headers["Content-Encoding"] else body
        )
        self.respond(200)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def serving(tls=None):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.files, server.requests, server.posted, server.hanging = {}, [], {}, []
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.fixture(name="service")
def _service():
    with serving() as server:
        yield server


class Sidecar(Process):
    def get(self, path):
        return json.loads(http_get(self.http, f"/v1/{path}", seconds=30)[1]).get("result")

    def until(self, condition):
        wait_until(condition, 60, self.log_text)

    def until_error(self, bundle, text):
        self.until(lambda: text in json.dumps(self.get("status")["bundles"][bundle]))

    def console(self, message):
        return [
            json.loads(line)
            for line in self.log_text().split("\n")[:-1]
            if f'"msg":"{message}"' in line
        ]


@pytest.fixture(name="start")
def _start(tmp_path):
    started = []

    def start(engine, *args, **config):
        server = Sidecar(engine, [], str(tmp_path / f"{len(started)}.log"))
        server.argv = [
            peer("opa") if engine == "opa" else program("regent"),
            "run",
            "--server",
            "--skip-version-check",
            f"--addr=http://127.0.0.1:{server.http}",
            *args,
        ]
        if config:
            server.argv += ["-c", write(str(tmp_path), "config.json", json.dumps(config))]
        server.env = {"TOKEN": "s3cret", "no_proxy": "*", "TMPDIR": str(tmp_path)}
        started.append(server.start())
        server.until(lambda: http_get(server.http, "/health")[0])
        return server

    yield start
    for server in started:
        if server.name == "regent" and server.process:
            server.stop()
        server.kill()


def archive(revision, roots, files):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as tar:
        for name, content in {".manifest": {"revision": revision, "roots": roots}, **files}.items():
            data = (content if isinstance(content, str) else json.dumps(content)).encode()
            info = tarfile.TarInfo(name)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
    return out.getvalue()


@both
@pytest.mark.main_path
def test_bundles_replace_only_their_roots_and_survive_failures(engine, start, service):
    service.files["/bundles/a"] = archive(
        "1",
        ["a", "old"],
        {
            "a.rego": "package a\nx := 1",
            "old.rego": "package old\ny := 1",
            "old/data.json": {"z": 1},
        },
    )
    server = start(
        engine,
        services={"s": {"url": service.url}},
        status={"console": True},
        bundles={name: {"polling": POLLING} for name in "ab"},
    )
    server.until(
        lambda: http_get(server.http, "/health?bundles")
        == (500, '{"error":"one or more bundles are not activated: b"}\n')
    )
    assert [
        http_get(server.http, f"/health{query}")[0]
        for query in ("", "?plugins", "?plugins&exclude-plugin=bundle")
    ] == [200, 500, 200]
    service.files["/bundles/b"] = archive("1", ["b"], {"b/data.json": {"n": 1}})
    server.until(lambda: http_get(server.http, "/health?bundles&plugins")[0] == 200)
    server.until(lambda: any(status == 304 for _, status, _ in service.requests))
    assert http_get(server.http, "/v1/data/pushed", "PUT", "7")[0] == 204
    assert http_get(server.http, "/v1/policies/own", "PUT", "package own\nx := 8")[0] == 200
    assert http_get(server.http, "/v1/data/b/n", "PUT", "7")[0] == 400

    before = server.get("data")
    for bad, error in [
        (archive("2", ["a"], {"a.rego": "package a\nx := y"}), "unsafe"),
        (archive("2", ["a", "b/n"], {}), "overlapping roots"),
        (archive("2", ["a"], {"a.rego": "package b\nx := 1"}), "do not permit"),
        (None, '"http_code": 404'),
    ]:
        service.files["/bundles/a"] = bad
        server.until_error("a", error)
        assert server.get("data") == before
        assert server.get("status")["bundles"]["a"]["active_revision"] == "1"
        assert http_get(server.http, "/health?bundles")[0] == 200

    service.files["/bundles/a"] = archive("3", ["a"], {"a.rego": "package a\nx := 3"})
    service.files["/bundles/b"] = archive(
        "2", ["b"], {"patch.json": {"data": [{"op": "upsert", "path": "/b/m", "value": 2}]}}
    )
    server.until(
        lambda: server.get("data")
        == {"a": {"x": 3}, "b": {"n": 1, "m": 2}, "own": {"x": 8}, "pushed": 7}
    )
    assert server.get("data/system/bundles/a/manifest/revision") == "3"
    assert sorted(policy["id"] for policy in server.get("policies")) == ["a/a.rego", "own"]


@both
def test_only_signed_bundles_are_activated_and_persisted(engine, start, service, tmp_path):
    def publish(value, key=None):
        write(str(tmp_path), "src/a.rego", f"package a\n\nx := {value}\n")
        signing = ["--signing-alg", "HS256", "--signing-key", key] if key else []
        assert (
            run_regent(
                "build", "-b", str(tmp_path / "src"), "-o", str(tmp_path / "a.tar.gz"), *signing
            ).code
            == OK
        )
        service.files["/bundles/a"] = (tmp_path / "a.tar.gz").read_bytes()

    config = {
        "services": {"s": {"url": service.url}},
        "status": {"console": True},
        "persistence_directory": str(tmp_path / "kept"),
        "keys": {
            "k": {"algorithm": "HS256", "key": "${TOKEN}"},
            "other": {"algorithm": "HS256", "key": "other"},
        },
        "bundles": {"a": {"polling": POLLING, "persist": True, "signing": {"keyid": "k"}}},
    }
    publish(1, "s3cret")
    server = start(engine, "--ready-timeout=60", **config)
    assert server.get("data/a/x") == 1
    assert "s3cret" not in json.dumps(server.get("config"))
    for key, error in [("other", "bundle_error"), (None, "missing .signatures.json")]:
        publish(2, key)
        server.until_error("a", error)
        assert server.get("data/a/x") == 1
    server.stop()
    assert start(engine, "--ready-timeout=60", **config).get("data/a/x") == 1


@both
def test_services_get_credentials_decisions_and_status(engine, start, service, tmp_path):
    def authorizations(prefix):
        return {
            headers["Authorization"]
            for path, _, headers in service.requests
            if path.startswith(prefix)
        }

    service.files["/bundles/a"] = archive(
        "r",
        ["a"],
        {"a.rego": "package a\nx := [opa.runtime().env.TOKEN, opa.runtime().config.labels.app]"},
    )
    token = write(str(tmp_path), "token", "first")
    server = start(
        engine,
        "--ready-timeout=60",
        labels={"app": "shop"},
        default_decision="a/x",
        services=[
            {"name": name, "url": service.url, "credentials": {"bearer": bearer}}
            for name, bearer in [
                ("in", {"token_path": token, "scheme": "Key"}),
                ("out", {"token": "${TOKEN}"}),
            ]
        ],
        bundles={"a": {"service": "in", "polling": {"long_polling_timeout_seconds": 1}}},
        decision_logs={"service": "out", "console": True},
        status={"service": "out"},
    )
    assert json.loads(http_get(server.http, "/", "POST", "{}")[1]) == ["s3cret", "shop"]
    assert "s3cret" not in json.dumps(server.get("config"))
    os.replace(write(str(tmp_path), "next", "second"), token)
    server.until(lambda: authorizations("/bundles") == {"Key first", "Key second"})
    server.until(
        lambda: any(
            b'"active_revision":"r"' in report for report in service.posted.get("/status", [])
        )
    )
    server.until(lambda: server.console("Decision Log"))
    server.get("data/a/x")
    server.stop()  # The next regular upload is minutes away.
    events = [event for batch in service.posted["/logs"] for event in json.loads(batch)]
    assert [event["bundles"] for event in events] == [{"a": {"revision": "r"}}] * 2
    assert len(server.console("Decision Log")) == 2 and "msg" not in events[0]
    assert authorizations("/logs") == authorizations("/status") == {"Bearer s3cret"}
    assert not list(tmp_path.glob("regent-*"))


def test_cluster_policies_cannot_read_the_environment(make_fleet, tmp_path):
    fleet = make_fleet(0)
    write(str(tmp_path), "b/p.rego", "package scaling\ndesired_replicas := 1\nx := opa.runtime()\n")
    fleet.regent_json("bundle", "push", str(tmp_path / "b"), "--region", "eu")
    agent = fleet.agent("node", "eu")
    wait_until(
        lambda: "result" in http_get(agent.http, "/v1/data/scaling/x")[1], 60, agent.log_text
    )
    for daemon in agent, fleet.any():
        assert json.loads(http_get(daemon.http, "/v1/data/scaling/x")[1])["result"] == {}


def issue(folder, name, issuer=None, usage="clientAuth"):
    signing = (
        [
            "-CA",
            f"{issuer}.pem",
            "-CAkey",
            f"{issuer}.key",
            "-addext",
            "basicConstraints=CA:FALSE",
            "-addext",
            f"extendedKeyUsage={usage}",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
        ]
        if issuer
        else ["-addext", "keyUsage=keyCertSign"]
    )
    subprocess.run(
        [
            installed("openssl"),
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            f"/O=shop/CN={name}",
            "-keyout",
            f"{name}.key",
            "-out",
            f"{name}.pem",
            *signing,
        ],
        cwd=folder,
        check=True,
        capture_output=True,
    )


@both
def test_tls_authenticates_clients_and_reloads(engine, start, tmp_path):
    def status(client, ca="ca", version=ssl.TLSVersion.TLSv1_3):
        context = ssl.create_default_context(cafile=tmp_path / f"{ca}.pem")
        context.maximum_version = version
        if client:
            context.load_cert_chain(tmp_path / f"{client}.pem", tmp_path / f"{client}.key")
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=60)
        try:
            connection.request("GET", "/v1/data", headers={"Authorization": "Bearer CN=ann,O=shop"})
            return connection.getresponse().status
        except OSError:
            return 0
        finally:
            connection.close()

    for args in [
        ("ca",),
        ("other",),
        ("server", "ca", "serverAuth"),
        ("ann", "ca"),
        ("bob", "ca"),
        ("eve", "other"),
    ]:
        issue(tmp_path, *args)
    port = free_port()
    server = start(
        engine,
        f"--addr=127.0.0.1:{port}",
        "--authentication=tls",
        "--authorization=basic",
        f"--tls-cert-file={tmp_path}/server.pem",
        f"--tls-private-key-file={tmp_path}/server.key",
        f"--tls-ca-cert-file={tmp_path}/ca.pem",
        "--tls-cert-refresh-period=1s",
        "--min-tls-version=1.3",
        write(
            str(tmp_path),
            "authz.rego",
            """package system.authz
default allow := false
allow if {
    input.identity == "CN=ann,O=shop"
    input.client_certificates[0].Issuer.CommonName == "ca"
}""",
        ),
    )
    server.until(lambda: status("ann") == 200)
    assert [status(name) for name in ("bob", "eve", "server", None)] == [401, 0, 0, 0]
    assert status("ann", version=ssl.TLSVersion.TLSv1_2) == 0
    assert http_get(port, "/health")[0] in (0, 400)
    assert [http_get(server.http, path)[0] for path in ("/v1/data", "/metrics")] == [401, 401]
    issue(tmp_path, "server", "other", "serverAuth")
    server.until(lambda: status("ann", ca="other") == 200)


def test_credentials_follow_redirects_only_within_the_origin(start, service, tmp_path):
    def credentials(server):
        return {
            (headers["Authorization"], headers["X-Team"], headers["Certified"])
            for _, _, headers in server.requests
        }

    for args in [("ca",), ("server", "ca", "serverAuth"), ("ann", "ca")]:
        issue(tmp_path, *args)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "ca.pem")
    tls.load_cert_chain(tmp_path / "server.pem", tmp_path / "server.key")
    tls.verify_mode = ssl.CERT_OPTIONAL
    with serving(tls) as origin, serving(tls) as mirror:
        origin.files = {
            "/bundles/a": "/moved",
            "/moved": f"{mirror.url}/a",
            "/bundles/loop": "loop",
            "/bundles/plain": service.url,
        }
        mirror.files = {"/a": "/b", "/b": archive("1", ["a"], {"a/data.json": 1})}
        server = start(
            "regent",
            status={"console": True},
            services={
                "s": {
                    "url": origin.url.replace("//", "//user:password@"),
                    "headers": {"X-Team": "t"},
                    "tls": {"ca_cert": f"{tmp_path}/ca.pem"},
                    "credentials": {
                        "bearer": {"token": "x"},
                        "client_tls": {
                            "cert": f"{tmp_path}/ann.pem",
                            "private_key": f"{tmp_path}/ann.key",
                        },
                    },
                }
            },
            bundles={name: {"polling": POLLING} for name in ("a", "loop", "plain")},
        )
        server.until(lambda: any(status == 304 for _, status, _ in mirror.requests))
        assert server.get("data/a") == 1
        server.until_error("loop", '"http_code": 302')
        server.until_error("plain", '"http_code": 302')
        server.stop()
        assert credentials(origin) == {("Bearer x", "t", "True")}
        assert credentials(mirror) == {(None, None, "False")} and not service.requests


def test_remote_https_without_access_control_is_only_a_webhook(tmp_path):
    """Runs in a network namespace, where a wildcard address is not exposed."""
    if subprocess.run(
        ["unshare", "-rn", "ip", "link", "set", "lo", "up"], check=False, capture_output=True
    ).returncode:
        pytest.skip("network namespaces are not available")
    issue(tmp_path, "ca")
    issue(tmp_path, "s", "ca", "serverAuth")
    write(str(tmp_path), "main.rego", "package system\nmain := true")
    done = subprocess.run(
        [
            "unshare",
            "-rn",
            "sh",
            "-c",
            """
        ip link set lo up
        "$0" run -s --addr=:8443 --tls-cert-file=s.pem --tls-private-key-file=s.key main.rego &
        for request in GET/health POST/ PUT/v1/data/x GET/v1/data POST//v1/query; do
            "$1" -ks --noproxy '*' --retry 6 --retry-connrefused -o /dev/null -w '%{http_code} ' \\
                -X "${request%%/*}" "https://127.0.0.1:8443/${request#*/}"
        done
        kill $!; wait $!""",
            program("regent"),
            installed("curl"),
        ],
        cwd=tmp_path,
        check=True,
        capture_output=True,
        text=True,
    )
    assert done.stdout.split() == ["200", "200", "403", "403", "403"], done


def hanging_policy(service, folder):
    return write(
        str(folder),
        "hang.rego",
        f"""package envoy.authz
allow if http.send({{"method": "GET", "url": "{service.url}/hang", "timeout": "10m"}})""",
    )


def test_probes_succeed_with_busy_workers_and_during_shutdown_wait(start, service, tmp_path):
    server = start("regent", "--shutdown-wait-period=600", hanging_policy(service, tmp_path))
    with contextlib.ExitStack() as stack:
        for count in range(1, 17):
            stack.enter_context(socket.create_connection(("127.0.0.1", server.http))).sendall(
                b"GET /v1/data/envoy HTTP/1.0\r\n\r\n"
            )
            server.until(lambda count=count: len(service.hanging) == count)
        server.process.terminate()  # A second signal ends the wait.
        for path in "/health", "/metrics", "/health":
            assert http_get(server.http, path, seconds=60)[0] == 200


def test_console_decisions_are_written_as_whole_lines():
    port = free_port()
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)  # Keeps the writes apart.
    with ours, subprocess.Popen(
        [
            program("regent"),
            "run",
            "-s",
            f"--addr=127.0.0.1:{port}",
            "--set=decision_logs.console=true",
        ],
        stderr=theirs,
    ) as server:
        theirs.close()
        try:
            wait_until(lambda: http_get(port, "/health")[0], 60, "the server listens")
            for _ in range(6):
                http_get(port, "/v1/data", "POST", json.dumps({"input": "x" * 2000}))
        finally:
            server.terminate()
        assert {chunk[-1:] for chunk in iter(lambda: ours.recv(1 << 16), b"")} == {b"\n"}


def test_tracing_repeats_no_side_effect(start, service, tmp_path):
    issue(tmp_path, "ca")
    server = start(
        "regent",
        write(
            str(tmp_path),
            "t.rego",
            f"""package t
key := crypto.x509.parse_rsa_private_key(`{(tmp_path / "ca.key").read_text()}`)
claims := {{"jti": uuid.rfc4122(""), "n": rand.intn("", 1000000), "at": time.now_ns()}}
p if {{
    print("sending")
    http.send({{"method": "POST", "url": "{service.url}/pay",
        "body": io.jwt.encode_sign({{"alg": "ES256"}}, claims, key)}})
}}""",
        ),
        decision_logs={"console": True},
    )
    assert all(server.get(f"data/t/p?{flag}") for flag in ("", "explain=notes", "instrument"))
    server.stop()
    assert len(service.posted["/pay"]) == len(server.console("Decision Log")) == 3
    assert server.log_text().count("sending") == 3


@pytest.mark.parametrize(
    "args, error",
    [
        ("--addr=https://127.0.0.1:0", "HTTPS needs"),
        ("--addr=127.0.0.1:0 --diagnostic-addr=https://127.0.0.1:0", "HTTPS needs"),
        ("--addr=https://127.0.0.1:0 --insecure", "HTTPS needs"),
        ("--set=plugins.envoy_ext_authz_grpc.addr=https://127.0.0.1:0", "does not support TLS"),
        ("--addr=192.0.2.1:0", "not a loopback address"),
        (
            "--addr=127.0.0.1:0 --tls-cert-file=FILE --tls-private-key-file=FILE",
            "cannot use the cert",
        ),
        ("--authentication=tls", "--tls-ca-cert-file"),
        ("--set=plugins.other=null", "plugins/other: unsupported key"),
        ("--h2c", "not supported"),
    ],
)
def test_unsafe_or_unsupported_settings_are_rejected(args, error):
    result = run_regent("run", "--server", *(arg.replace("FILE", __file__) for arg in args.split()))
    assert result.code == USAGE and error in result.err, result


ENVOY_POLICY = """package envoy.authz
request := input.attributes.request.http
role := io.jwt.decode_verify(request.headers.token, {"secret": "key"})[2].role
default allow := false
allow if [request.method, role] == ["GET", "reader"]
allow if {
    role == "writer"
    input.parsed_body.name != "root"
}
allow := 1 if input.parsed_path == ["conflict"]
"""


def jwt(role):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    text = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps({"role": role}).encode())
    return text + b"." + encode(hmac.digest(b"key", text, "sha256"))


@pytest.mark.main_path
def test_command_line_of_envoy_tutorial_authorizes_requests(start, service, tmp_path):
    def status(role, body=None, path="/people", media="json"):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        connection.request(
            "POST" if body else "GET",
            path,
            body,
            {"Token": jwt(role), "Content-Type": f"application/{media}"},
        )
        with connection.getresponse() as response:
            connection.close()
            return response.status

    port, grpc, diagnostic = free_port(), free_port(), free_port()
    plugin = "--set=plugins.envoy_ext_authz_grpc"
    args = [
        f"--diagnostic-addr=127.0.0.1:{diagnostic}",
        f"--set=services.default.url={service.url}",
        "--set=bundles.default.resource=bundle.tar.gz",
        f"{plugin}.addr=127.0.0.1:{grpc}",
        f"{plugin}.path=envoy/authz/allow",
        "--set=decision_logs.console=true",
        "--set=status.console=true",
        "--ignore=.*",
    ]
    envoy = Envoy(
        str(tmp_path),
        "envoy-authz.yaml",
        {
            "value: 10000": f"value: {port}",
            "value: 8080": f"value: {service.server_port}",
            "value: 7421": f"value: {grpc}",
            "{envoy_grpc: {cluster_name: regent}, timeout: 0.5s}": f"{{google_grpc: {{target_uri: '127.0.0.1:{grpc}', stat_prefix: opa}}, timeout: 60s}}",
        },
    )
    try:
        server = start("regent", *args)
        envoy.start().wait()
        service.files["/people"] = b"[]"
        assert status("reader") == 403 and http_get(diagnostic, "/health?plugins")[0] == 500
        service.files["/bundle.tar.gz"] = archive("1", [""], {"p.rego": ENVOY_POLICY})
        server.until(lambda: http_get(diagnostic, "/health?plugins")[0] == 200)
        assert [http_get(diagnostic, path)[0] for path in ("/metrics", "/v1/data")] == [200, 404]
        assert [status("reader"), status("writer", '{"name": "ann"}')] == [200, 200]
        assert [
            status("reader", "{}"),
            status("writer", '{"name": "root"}'),
            status("reader", path="/conflict"),
            status("writer", "{"),
        ] == [403, 403, 403, 400]
        assert [
            status("writer", body, media="connect+json")
            for body in (b"\0\0\0\0\2{}", '{"name": "ann"}', "{}".encode("utf-32-be"))
        ] == [403, 200, 400]
        server.stop()
        assert [event.get("result") for event in server.console("Decision Log")] == [
            None,
            True,
            True,
            False,
            False,
            None,
            None,
            False,
            True,
            None,
        ]
        assert server.console("Status Log")[-1]["bundles"]["default"]["active_revision"] == "1"

        server = start(
            "regent",
            *args,
            "--ready-timeout=60",
            f"{plugin}.dry-run=true",
            f"{plugin}.skip-request-body-parse=true",
        )
        server.until(lambda: status("reader", "{") == 200 and server.console("Decision Log"))
        assert server.console("Decision Log")[0]["result"] is False
    finally:
        envoy.kill()


def test_slow_check_is_denied_before_envoy_fails_open(start, service, tmp_path):
    port, grpc = free_port(), free_port()
    server = start(
        "regent",
        f"--set=plugins.envoy_ext_authz_grpc.addr=127.0.0.1:{grpc}",
        hanging_policy(service, tmp_path),
    )
    envoy = Envoy(
        str(tmp_path),
        "envoy-authz.yaml",
        {
            "value: 10000": f"value: {port}",
            "value: 8080": f"value: {service.server_port}",
            "value: 7421": f"value: {grpc}",
            "allow: false": "allow: true",
            "0.5s": "2s",
        },
    )
    try:
        envoy.start().wait()
        # An overloaded machine can miss one deadline.
        server.until(lambda: http_get(port, "/", seconds=60)[0] == 429 and service.hanging)
        server.until(lambda: all(handler.rfile.closed for handler in service.hanging))
    finally:
        envoy.kill()


def test_example_of_the_guide_serves_a_downloaded_bundle():
    with GuideReader("opa", ports=(8000, 8181)) as reader:
        evaluate, serve_bundle, start, ask = reader.blocks("sh")
        reader.save("authz.rego", *reader.blocks("rego"))
        assert reader.run(evaluate).strip() == "true"
        reader.run(serve_bundle)
        reader.save("opa.yaml", *reader.blocks("yaml"))
        reader.run(start)
        reader.wait_for(ask, *reader.blocks("text"))
