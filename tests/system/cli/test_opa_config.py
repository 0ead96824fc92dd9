"""regent run --server with an OPA configuration: bundle services, logs and unsupported keys."""
import contextlib
import http.server
import json
import os
import subprocess
import threading

import pytest
from harness.fleet import wait_until

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
FILES = {
    "bun/p.rego": "package p\n\nallow if input.x == 1\n",
    "bun/log.rego": 'package system.log\n\nmask contains "/input/secret"\n\n'
    "drop if input.input.x == 3\n",
    "token": "se,cret\n",
    "config.yaml": """services:
- name: s
  url: ${SERVICE}/v1/
  headers: {X-Team: blue}
bundles:
  authz: {service: s, polling: {min_delay_seconds: 5}}
default_decision: /p/allow
""",
}


def run(folder, line, **environment):
    return subprocess.run(
        [REGENT, *line.split()],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        env={**os.environ, "no_proxy": "*", **environment},
    )


class Server:
    """A server on a Unix socket, whose standard error goes to a file."""

    def __init__(self, socket, log):
        self.socket, self.log = socket, log

    def curl(self, path, *args):
        command = ["curl", "-fs", "--unix-socket", self.socket, f"http://localhost{path}", *args]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)

    def is_ready(self):
        return self.curl("/health?bundles").returncode == 0

    def decide(self, document):
        done = self.curl("/v1/data/p/allow", "-d", json.dumps({"input": document}))
        assert done.returncode == 0, done
        return json.loads(done.stdout)


@contextlib.contextmanager
def serving(folder, tmp_path, line, **environment):
    server = Server(tmp_path / "s", tmp_path / "log")
    with open(server.log, "wb") as log, subprocess.Popen(
        [REGENT, "run", "--server", "--addr", f"unix://{server.socket}", *line.split()],
        cwd=folder,
        stderr=log,
        env={**os.environ, "no_proxy": "*", **environment},
    ) as process:
        try:
            yield server
        finally:
            process.terminate()


@pytest.fixture(scope="module", name="folder")
def _folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("config")
    for name, text in FILES.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text, encoding="utf-8")
    assert run(folder, "build -b bun -r r7").returncode == 0
    return folder


@pytest.fixture(scope="module", name="service")
def _service(folder):
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):  # pylint: disable=invalid-name
            body = {
                "/v1/bundles/authz": (folder / "bundle.tar.gz").read_bytes(),
                "/v1/empty": b"",
            }.get(self.path)
            known = (self.headers["Authorization"], self.headers["X-Team"]) == (
                "Bearer se,cret",
                "blue",
            )
            self.send_response(401 if not known else 404 if body is None else 200)
            self.end_headers()
            self.wfile.write(body if known and body else b"")

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize(
    "token",
    [
        r"--set services.s.credentials.bearer.token=se\,cret",
        "--set services.s.credentials.bearer.token_path=token",
        "--set-file services.s.credentials.bearer.token=token",
    ],
)
def test_bundle_is_downloaded_from_its_service(folder, tmp_path, service, token):
    with serving(folder, tmp_path, f"-c config.yaml {token}", SERVICE=service) as server:
        wait_until(server.is_ready, 30, "the bundle is active")
        assert json.loads(server.curl("/", "-d", '{"x": 1}').stdout) is True


@pytest.mark.parametrize(
    "more, cause",
    [
        ("services.s.headers.X-Team=red", "HTTP status 401"),
        ("bundles.authz.resource=/other", "HTTP status 404"),
        ("bundles.authz.resource=empty", "authz"),
        ("services.s.url=http://127.0.0.1:1", "127.0.0.1"),
        ("bundles.authz.signing.keyid=k,keys.k.key=secret", "missing .signatures.json"),
    ],
)
def test_failed_download_is_logged_and_decides_nothing(folder, tmp_path, service, more, cause):
    line = f"-c config.yaml --set services.s.credentials.bearer.token_path=token,{more}"
    with serving(folder, tmp_path, line, SERVICE=service) as server:
        wait_until(lambda: cause in server.log.read_text(), 30, "the log has the cause")
        wait_until(lambda: server.curl("/health").returncode == 0, 30, "the server listens")
        assert not server.is_ready() and server.decide({"x": 1}) == {}


def test_decision_log_applies_mask_and_drop_policies(folder, tmp_path):
    line = (
        f"--set bundles.a.resource=file://{folder}/bundle.tar.gz "
        "--set decision_logs.console=true,labels.job=ci"
    )
    with serving(folder, tmp_path, line) as server:
        wait_until(server.is_ready, 30, "the bundle is active")
        answers = [server.decide(each) for each in ({"x": 1, "secret": "s"}, {"x": 3}, {"x": 2})]
    lines = server.log.read_text().splitlines()
    first, second = (json.loads(line) for line in lines if '"Decision Log"' in line)
    assert first["decision_id"] == answers[0]["decision_id"]
    assert (first["path"], first["input"], first["result"], first["erased"]) == (
        "p/allow",
        {"x": 1},
        True,
        ["/input/secret"],
    )
    assert first["labels"]["job"] == "ci" and first["bundles"] == {"a": {"revision": "r7"}}
    assert second["input"] == {"x": 2} and "result" not in second


def test_empty_sections_and_file_urls_are_accepted(folder, tmp_path):
    (tmp_path / "c.yaml").write_text("bundles:\nservices:\ndecision_logs:\n")
    line = f"-c {tmp_path}/c.yaml --set bundles.a.resource=file://localhost{folder}/b%75n"
    with serving(folder, tmp_path, line) as server:
        wait_until(server.is_ready, 30, "the bundle is active")
        assert server.decide({"x": 1}) == {"result": True}


@pytest.mark.parametrize(
    "words, cause",
    [
        ("--set bundles.a.service=s,services.s.url=file:///etc", "services/s/url: "),
        ("--set discovery.resource=x", "discovery: unsupported key"),
        ("--set bundles.a.signing.keyid=k", "bundles/a/signing/keyid: not found"),
        ("--set bundles.a.signing.keyid=k,keys.k.key=${UNSET_KEY}", "keys/k/key: missing"),
        (
            "--set bundles.a.service=s,services.s.credentials.oauth2.client_id=1",
            "services/s/credentials/oauth2: unsupported key",
        ),
        ("--set bundles.a.resource=x", "bundles/a/service: missing"),
        ("--set bundles.a.service=s", "services/s/url: missing"),
        ("--set bundles.a=1", "bundles/a: expected an object"),
        ("--set bundles.a.resource=true", "bundles/a/resource: expected a string"),
        ("--set bundles.a.service=s --set-file services.s.headers.A=config.yaml", "single line"),
        ("--set labels.a=1", "labels/a: expected a string"),
        ("--set services[0].url=x", "use services.NAME"),
        ("--set " + "a." * 40 + "a=1", "expected KEY=VALUE"),
        ("--set-file default_decision=nosuch", "nosuch: "),
        ("-c nosuch.yaml", "nosuch.yaml: "),
    ],
)
def test_unsupported_configuration_is_rejected(folder, words, cause):
    done = run(folder, f"run --server -b bun {words}")
    assert done.returncode == 64 and cause in done.stderr and done.stdout == "", done
