"""http.send against real servers: plain HTTP, TLS and Unix sockets."""
import contextlib
import gzip
import http.server
import json
import os
import socketserver
import ssl
import subprocess
import threading
import time

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))


class Handler(http.server.BaseHTTPRequestHandler):
    """Echoes the request as JSON, or runs the behavior that the path selects."""

    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def address_string(self):
        return "-"

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.server.requests.append((self.command, self.path, dict(self.headers), body))
        status, headers, response = (
            200,
            {},
            json.dumps(
                {
                    "method": self.command,
                    "path": self.path,
                    "body": body.decode(),
                    "headers": {name.lower(): value for name, value in self.headers.items()},
                }
            ).encode(),
        )
        name = self.path.split("?")[0].strip("/")
        if name == "to":
            status, headers = 302, {"Location": "/there?a=1"}
        elif name == "away":
            status, headers = 302, {"Location": f"http://localhost:{self.server.server_port}/there"}
        elif name == "round":
            status, headers = 302, {"Location": "/round"}
        elif name == "flaky" and len(self.server.requests) < 3:
            self.close_connection = True
            return
        elif name == "slow":
            self.server.release.wait(60)
        elif name == "fresh":
            headers = {"Cache-Control": "max-age=600"}
        elif name == "future":
            headers = {"Cache-Control": "max-age=600"}
            self.date_time_string = lambda *_: "Fri, 11 Apr 2262 23:47:16 GMT"
        elif name == "tagged":
            headers = {"ETag": '"1"'}
            if self.headers.get("If-None-Match") == '"1"':
                status, response = 304, b""
        elif name == "large":
            response = b"x" * (65 << 20)
        elif name == "packed":
            headers, response = {"Content-Encoding": "gzip"}, gzip.compress(response)
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        for header, value in headers.items():
            self.send_header(header, value)
        if status != 304:
            self.send_header("Content-Length", str(len(response)))
        self.end_headers()
        if self.command != "HEAD":
            with contextlib.suppress(OSError):  # the client may have disconnected
                self.wfile.write(response)

    do_GET = do_POST = do_HEAD = do_DELETE = answer


class Server(socketserver.ThreadingMixIn, http.server.HTTPServer):
    daemon_threads = True

    def handle_error(self, *_):
        pass  # ignore client disconnects


class Unix(Server):
    address_family = socketserver.socket.AF_UNIX

    def server_bind(self):
        socketserver.TCPServer.server_bind(self)
        self.server_name, self.server_port = "localhost", 0


@contextlib.contextmanager
def serving(kind=Server, address=("127.0.0.1", 0), tls=None):
    server = kind(address, Handler)
    server.requests, server.release = [], threading.Event()
    if tls is not None:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, args=(0.05,))
    thread.start()
    try:
        yield server
    finally:
        server.release.set()
        server.shutdown()
        thread.join()
        server.server_close()


@pytest.fixture
def server():
    with serving() as one:
        yield one


def regent(*words, **options):
    return subprocess.run(
        [REGENT, *words], capture_output=True, text=True, timeout=120, check=False, **options
    )


def send(server, path, more="", query="{}", command=("eval",), **options):
    """Evaluates `query` with {} replaced by an http.send call, and returns the result."""
    url = path if "//" in path else f"http://127.0.0.1:{server.server_port}/{path}"
    call = f'http.send({{"method": "get", "url": "{url}", "raise_error": false{more}}})'
    done = regent(*command, "-f", "raw", query.replace("{}", call), **options)
    assert done.returncode == 0, done
    return json.loads(done.stdout)


def test_only_loopback_bypasses_the_proxy(server):
    """The server is also the proxy, to which a client sends the whole URL."""
    env = {"http_proxy": f"http://127.0.0.1:{server.server_port}"}
    assert send(server, "a", env=env)["body"]["path"] == "/a"
    assert send(server, "http://127.example/a", env=env)["body"]["path"] == "http://127.example/a"


def test_a_request_is_sent_as_written(server):
    response = send(
        server,
        "a%20b/../c?d=e#f",
        ', "method": "post", "body": {"x": "<"}, '
        '"headers": {"X-Mine": "1", "Content-Type": "text/x", "Empty": ""}',
    )
    body = response["body"]
    assert (response["status_code"], response["status"]) == (200, "200 OK")
    assert response["headers"]["content-type"] == ["application/json"]
    assert (body["method"], body["path"]) == ("POST", "/a%20b/../c?d=e")
    assert body["body"] == '{"x":"\\u003c"}'
    assert body["headers"]["x-mine"] == "1" and body["headers"]["empty"] == ""
    assert body["headers"]["content-type"] == "text/x"
    assert "accept" not in body["headers"] and "expect" not in body["headers"]


def test_gzip_response_is_decompressed(server):
    response = send(server, "packed")
    assert response["body"]["path"] == "/packed"
    assert not {"content-encoding", "content-length"} & set(response["headers"])


def test_redirects_are_followed_only_if_enabled(server):
    assert send(server, "to")["status_code"] == 302
    more = (
        ', "method": "post", "raw_body": "z", "enable_redirect": true, '
        '"headers": {"Authorization": "secret"}'
    )
    body = send(server, "to", more)["body"]
    assert (body["method"], body["path"], body["body"]) == ("GET", "/there?a=1", "")
    assert body["headers"]["authorization"] == "secret"
    assert "authorization" not in send(server, "away", more)["body"]["headers"]
    response = send(server, "round", more)["error"]
    assert response["code"] == "eval_http_send_network_error" and "redirects" in response["message"]


def test_failures_have_an_error_code_and_message(server):
    for path, more, code, text in [
        ("http://127.0.0.1:1/x", "", "network", 'GET "http://127.0.0.1:1/x": '),
        ("http://u:pass@127.0.0.1:1/x", "", "network", "u:***@"),
        ("slow", ', "timeout": "50ms"', "network", "request timed out"),
        ("large", "", "internal", "exceeds 64 MiB"),
        ("ftp://127.0.0.1/x", "", "internal", "protocol scheme"),
        ("x", ', "headers": {"a": "b\\nc: d"}', "internal", "single-line"),
        ("x", ', "method": "a b"', "internal", "invalid method"),
        ("x", f', "method": "{"m" * 101}"', "internal", "invalid method"),
        ("x", ', "timeout": "soon"', "internal", "duration"),
        ("x", ', "tls_ca_cert_file": "/none"', "internal", "tls_ca_cert_file"),
        ("x", ', "force_cache": true', "internal", "force_cache_duration_seconds"),
    ]:
        error = send(server, path, more)["error"]
        assert error["code"] == f"eval_http_send_{code}_error", error
        assert text in error["message"], error


def test_network_errors_are_retried(server):
    assert send(server, "flaky", ', "max_retry_attempts": 5')["status_code"] == 200
    assert len(server.requests) == 3


def test_huge_timeouts_and_dates_do_not_overflow(server):
    for more in ', "timeout": 9223372036854775807', ', "timeout": "2000000h"':
        assert send(server, "x", more)["status_code"] == 200
    assert send(server, "future", ', "cache": true')["status_code"] == 200


def test_stack_trace_does_not_repeat_the_request(server):
    call = f'http.send({{"method": "post", "url": "http://127.0.0.1:{server.server_port}/x"}})'
    done = regent("eval", "--strict-builtin-errors", f"to_number({call}.status)")
    assert done.returncode == 2 and "stack_trace" in done.stdout, done
    assert len(server.requests) == 1


def test_timeout_cancels_a_pending_request(server):
    call = (
        f'http.send({{"method": "get", "url": "http://127.0.0.1:{server.server_port}/slow", '
        '"timeout": 0})'
    )
    done = regent("eval", "--timeout", "200ms", call)
    assert done.returncode == 2 and "eval_cancel_error" in done.stdout, done


def test_allow_net_restricts_hosts(server, tmp_path):
    capabilities = json.loads(regent("capabilities", "--current").stdout)
    capabilities["allow_net"] = ["127.0.0.1"]
    (tmp_path / "c.json").write_text(json.dumps(capabilities), encoding="utf-8")
    command = ("eval", "--capabilities", str(tmp_path / "c.json"))
    more = ', "enable_redirect": true'
    assert send(server, "x", command=command)["status_code"] == 200
    for path in "away", "http://localhost:1/":
        message = send(server, path, more, command=command)["error"]["message"]
        assert "disallowed host: localhost" in message
    done = regent(*command, "--strict-builtin-errors", 'net.lookup_ip_addr("example")')
    assert "disallowed host: example" in done.stdout


def test_lookup_ip_addr_resolves_localhost():
    done = regent("eval", "-f", "raw", 'net.lookup_ip_addr("localhost")')
    assert set(json.loads(done.stdout)) & {"127.0.0.1", "::1"}, done


@pytest.mark.parametrize("cache_bytes", [0, 10])
def test_responses_are_cached_between_evaluations(server, tmp_path, cache_bytes):
    """The cache outlives an evaluation in a server, unless it is too small for an entry."""
    base = f"http://127.0.0.1:{server.server_port}"
    (tmp_path / "p.rego").write_text(
        f"""package p
plain := http.send({{"method": "get", "url": "{base}/fresh"}}).status_code
kept := http.send({{"method": "get", "url": "{base}/fresh", "cache": true}}).status_code
tagged := http.send({{"method": "get", "url": "{base}/tagged", "cache": true}}).body.path
forced := http.send({{"method": "get", "url": "{base}/x", "force_cache": true,
    "force_cache_duration_seconds": 600}}).status_code
""",
        encoding="utf-8",
    )
    path = tmp_path / "s"
    with subprocess.Popen(
        [
            REGENT,
            "run",
            "--server",
            "--addr",
            f"unix://{path}",
            "--set",
            f"caching.inter_query_builtin_cache.max_size_bytes={cache_bytes}",
            str(tmp_path / "p.rego"),
        ],
        stderr=subprocess.DEVNULL,
    ) as process:
        try:
            for _ in range(600):
                if path.exists():
                    break
                time.sleep(0.1)
            for name, times, want in (
                ("plain", 2, 200),
                ("kept", 1, 200),
                ("tagged", 2, "/tagged"),
                ("forced", 1, 200),
            ):
                del server.requests[:]
                for _ in range(2):
                    response = send(
                        server,
                        "unix://localhost/v1/data/p/"
                        + name
                        + "?socket="
                        + str(path).replace("/", "%2F"),
                    )
                    assert response["body"] == {"result": want}
                assert len(server.requests) == (2 if cache_bytes else times), name
            response = send(
                server,
                "unix://localhost/v1/query?socket=" + str(path),
                ', "method": "post", "body": {"query": "http.send({})"}',
            )
            assert response["status_code"] == 400
            assert "unsafe built-in function calls" in response["raw_body"]
        finally:
            process.terminate()


def test_policy_tests_can_use_http_send(server, tmp_path):
    (tmp_path / "p_test.rego").write_text(
        f"""package p
test_it if http.send({{"method": "get",
    "url": "http://127.0.0.1:{server.server_port}/x"}}).status_code == 200
""",
        encoding="utf-8",
    )
    done = regent("test", str(tmp_path))
    assert done.returncode == 0 and len(server.requests) == 1, done


def test_partial_evaluation_sends_only_if_enabled(server):
    requests = f'http.send({{"method": "get", "url": "http://127.0.0.1:{server.server_port}/x"}})'
    words = "eval", "-p", "--metrics", "--explain", "full"
    output = json.loads(regent(*words, f"input.a = {requests}.status_code").stdout)
    assert "Save" in {event["Op"] for event in output["explanation"]} and not server.requests
    assert output["metrics"]["timer_rego_partial_eval_ns"] > 0
    done = regent(
        *words, "-f", "source", "--nondeterminstic-builtins", f"input.a = {requests}.status_code"
    )
    assert done.stdout == "# Query 1\ninput.a = 200\n\n", done
    done = regent("eval", "-p", "--strict-builtin-errors", "input.a = 1 / 0")
    assert done.returncode == 2 and "divide by zero" in done.stdout, done


def test_bench_e2e_reports_server_timers(tmp_path):
    (tmp_path / "p.rego").write_text("package p\nx := input.y + 1\n", encoding="utf-8")
    (tmp_path / "i.json").write_text('{"y": 1}', encoding="utf-8")
    words = "bench", "--e2e", "-d", str(tmp_path / "p.rego"), "-f", "json"
    done = regent(*words, "-i", str(tmp_path / "i.json"), "data.p.x")
    output = json.loads(done.stdout)
    evaluated, handled = (
        output["Extra"][f"histogram_timer_{name}_ns_median"]
        for name in ("rego_query_eval", "server_handler")
    )
    assert 0 < evaluated < handled, done
    for more in ["-i", str(tmp_path / "i.json"), "data.p.x == 2"], ["-p", "data.p.x == 2"]:
        done = regent(*words, "--metrics=false", *more)
        assert done.returncode == 0 and json.loads(done.stdout)["N"] > 0, done
    done = regent(*words, "data.p.x")
    assert done.returncode == 1 and "undefined result" in done.stdout, done


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    """Creates a CA, a certificate for "server.test" and a client certificate."""
    folder = tmp_path_factory.mktemp("tls")

    def openssl(*words):
        subprocess.run(["openssl", *words], cwd=folder, check=True, capture_output=True)

    openssl(
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-days",
        "2",
        "-subj",
        "/CN=test",
        "-keyout",
        "ca.key",
        "-out",
        "ca.pem",
    )
    for name in "server", "client":
        openssl(
            "req",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            f"/CN={name}",
            "-keyout",
            f"{name}.key",
            "-out",
            f"{name}.csr",
        )
        (folder / "san").write_text(f"subjectAltName=DNS:{name}.test", encoding="utf-8")
        openssl(
            "x509",
            "-req",
            "-in",
            f"{name}.csr",
            "-CA",
            "ca.pem",
            "-CAkey",
            "ca.key",
            "-CAcreateserial",
            "-days",
            "2",
            "-extfile",
            "san",
            "-out",
            f"{name}.pem",
        )
    return folder


def test_mutual_tls_verifies_and_presents_certificates(certificates):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificates / "server.pem", certificates / "server.key")
    tls.load_verify_locations(certificates / "ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    with serving(tls=tls) as server:
        url = f"https://127.0.0.1:{server.server_port}/x"
        ca = f', "tls_ca_cert_file": "{certificates}/ca.pem"'
        client = (
            f', "tls_client_cert_file": "{certificates}/client.pem", '
            f'"tls_client_key_env_variable": "KEY", "tls_client_cert_env_variable": "CERT", '
            f'"tls_client_key_file": "{certificates}/client.key"'
        )
        name = ', "tls_server_name": "server.test"'
        for more, good in (
            (ca + client + name, True),
            (client + name, False),
            (ca + client, False),
            (ca + name, False),
            (client + ', "tls_insecure_skip_verify": true', True),
            (ca + client + ', "headers": {"host": "server.test"}', True),
        ):
            response = send(server, url, more)
            assert ("body" in response) == good, (more, response)
            if more == ca + client + name:
                assert response["body"]["headers"]["host"] == f"127.0.0.1:{server.server_port}"
