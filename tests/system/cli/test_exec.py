"""regent exec with an OPA configuration: bundle services, decision logs and unsupported keys."""
import http.server
import json
import os
import subprocess
import threading

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
FILES = {
    "bun/p.rego": "package p\n\nallow if input.x == 1\n",
    "bun/log.rego": 'package system.log\n\nmask contains "/input/secret"\n\n'
    "drop if input.input.x == 3\n",
    "in/a.json": '{"x": 1, "secret": "s"}',
    "in/b.json": '{"x": 2}',
    "in/c.json": '{"x": 3}',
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


def results(done):
    assert done.returncode == 0, done
    return [one.get("result") for one in json.loads(done.stdout)["result"]]


@pytest.fixture(scope="module", name="folder")
def _folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("exec")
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
def test_bundle_is_downloaded_from_its_service(folder, service, token):
    assert results(run(folder, f"exec -c config.yaml {token} in", SERVICE=service)) == [
        True,
        None,
        None,
    ]


@pytest.mark.parametrize(
    "more, cause",
    [
        ("services.s.headers.X-Team=red", "bundles/authz: download failed with HTTP status 401"),
        ("bundles.authz.resource=/other", "bundles/authz: download failed with HTTP status 404"),
        ("bundles.authz.resource=empty", "bundle bundles/authz: "),
        ("services.s.url=http://127.0.0.1:1", "config error: bundles/authz: "),
        ("bundles.authz.signing.keyid=k,keys.k.key=secret", "missing .signatures.json"),
        ("services.s.url=file:///etc", "config error: "),
    ],
)
def test_failed_download_produces_no_decisions(folder, service, more, cause):
    done = run(
        folder,
        "exec -c config.yaml --set services.s.credentials.bearer.token_path=token," f"{more} in",
        SERVICE=service,
    )
    assert done.returncode == 1 and cause in done.stderr and done.stdout == "", done


def test_decision_log_applies_mask_and_drop_policies(folder):
    done = run(
        folder,
        f"exec --set bundles.a.resource=file://{folder}/bundle.tar.gz "
        "--set decision_logs.console=true,labels.job=ci --decision p/allow in",
    )
    assert results(done) == [True, None, None]
    first, second = map(json.loads, done.stderr.splitlines())
    assert first["decision_id"] == json.loads(done.stdout)["result"][0]["decision_id"]
    assert (first["path"], first["input"], first["result"], first["erased"]) == (
        "p/allow",
        {"x": 1},
        True,
        ["/input/secret"],
    )
    assert first["labels"]["job"] == "ci" and first["bundles"] == {"a": {"revision": "r7"}}
    assert second["error"] == "opa_undefined_error: p/allow decision was undefined"


def test_empty_sections_and_file_urls_are_accepted(folder, tmp_path):
    (tmp_path / "c.yaml").write_text("bundles:\nservices:\ndecision_logs:\n")
    assert results(
        run(
            folder,
            f"exec -c {tmp_path}/c.yaml --decision p/allow in --set "
            f"bundles.a.resource=file://localhost{folder}/b%75n",
        )
    ) == [True, None, None]


def test_large_batch_logs_every_decision(folder, tmp_path):
    for i in range(60):
        (tmp_path / f"{i}.json").write_text(json.dumps({"x": 1, "y": "y" * 100000}))
    done = run(
        folder, f"exec -b bun --set decision_logs.console=true --decision p/allow {tmp_path}"
    )
    assert len(results(done)) == done.stderr.count('"Decision Log"') == 60


@pytest.mark.parametrize(
    "words, cause",
    [
        ("--set status.console=true", "status: unsupported key"),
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
        (
            "--set decision_logs.service=s,services.s.url=http://localhost",
            "cannot upload to a service",
        ),
        ("--set labels.a=1", "labels/a: expected a string"),
        ("--set services[0].url=x", "use services.NAME"),
        ("--set " + "a." * 40 + "a=1", "expected KEY=VALUE"),
        ("--set-file default_decision=nosuch", "nosuch: "),
        ("-c nosuch.yaml", "nosuch.yaml: "),
    ],
)
def test_unsupported_configuration_is_rejected(folder, words, cause):
    done = run(folder, f"exec -b bun {words} in")
    assert done.returncode == 1 and cause in done.stderr and done.stdout == "", done


@pytest.mark.parametrize(
    "words",
    [
        "build -t plan -e p/allow bun",
        "build --plan-addons unplanned_rules bun",
        "oracle find-definition a.rego:1",
        "refactor move -p data.p:data.q bun",
    ],
)
def test_unsupported_tools_refer_to_opa(folder, words):
    done = run(folder, words)
    assert done.returncode == 64 and f"use opa {words.split()[0]}" in done.stderr, done
