"""Tests that the real OPA downloads bundles from a controller and verifies their signature."""
import json
import os

from harness.fleet import OK, Process, free_port, http_get, run_regent, wait_until, write
from harness.peers import peer

POLICY = "package scaling\n\ndesired_replicas := %d\n"
KEY = ("--signing-key", "secret", "--signing-alg", "HS256")
CONFIG = {
    "keys": {"ours": {"algorithm": "HS256", "key": "secret"}},
    "bundles": {
        "eu": {
            "service": "regent",
            "resource": "bundles/eu.tar.gz",
            "polling": {"min_delay_seconds": 1, "max_delay_seconds": 1},
            "signing": {"keyid": "ours"},
        }
    },
}


def push(fleet, folder, replicas):
    write(folder, "source/scaling.rego", POLICY % replicas)
    archive = os.path.join(folder, "signed.tar.gz")
    built = run_regent("build", "-b", os.path.join(folder, "source"), *KEY, "-o", archive)
    assert built.code == OK, built
    result = fleet.regent("bundle", "push", archive, "--region", "eu")
    assert result.code == OK, result


def test_opa_downloads_active_signed_bundle(make_fleet, tmp_path):
    opa, port, folder = peer("opa"), free_port(), str(tmp_path)
    fleet = make_fleet(0)
    push(fleet, folder, 3)
    url = f"http://127.0.0.1:{fleet.any().http}"
    config = write(folder, "opa.json", json.dumps({"services": {"regent": {"url": url}}, **CONFIG}))
    process = Process(
        "opa",
        [
            opa,
            "run",
            "--server",
            "--disable-telemetry",
            "--addr",
            f"127.0.0.1:{port}",
            "-c",
            config,
        ],
        os.path.join(folder, "opa.log"),
    ).start()

    def opa_result():
        status, text = http_get(port, "/v1/data/scaling/desired_replicas")
        return json.loads(text).get("result") if status == 200 else None

    try:
        wait_until(lambda: opa_result() == 3, 60, process.log_text)
        push(fleet, folder, 4)
        wait_until(lambda: opa_result() == 4, 60, process.log_text)
    finally:
        process.kill()
