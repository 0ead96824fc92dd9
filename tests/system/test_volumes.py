"""Tests files that are mounted as Kubernetes mounts a ConfigMap or a Secret."""
import http.client
import json
import pathlib
import ssl

from harness.fleet import OK, run_regent, wait_until, write_volume


def test_bundle_is_loaded_once_by_every_command(dev, tmp_path):
    volume = write_volume(
        tmp_path / "volume",
        {
            ".manifest": "{}",
            "sizes/data.json": '{"web": 2}',
            "scaling.rego": "package scaling\n\ndefault desired_replicas := 2\n",
            "lib/a_test.rego": "package a\n\ntest_data if data.sizes.web == 2\n",
        },
    )
    result = dev.regent("bundle", "push", volume, "--region", "*")
    assert result.code == OK, result
    for flag in ("-d", "-b"):
        result = run_regent("eval", flag, volume, "-f", "raw", "object.keys(data)")
        assert json.loads(result.out) == ["a", "scaling", "sizes"], result
    for args in (["check"], ["test"], ["build", "-o", str(tmp_path / "out.tar.gz"), "-b"]):
        result = run_regent(*args, volume)
        assert result.code == OK, result


def test_certificate_and_tokens_reload_from_a_secret(make_fleet, tmp_path):
    fleet = make_fleet(1, validity="1d")
    member, secret = fleet.any(), tmp_path / "secret"

    def rotate(token):
        issued = pathlib.Path(fleet.issue("member/1", host="localhost"))
        write_volume(
            secret,
            {
                "tokens": f"viewer {token}\n",
                **{path.name: path.read_text() for path in issued.glob("*.pem")},
            },
        )
        return ssl.PEM_cert_to_DER_cert((issued / "cert.pem").read_text())

    def served_certificate():
        pem = ssl.get_server_certificate(("127.0.0.1", member.admin_port))
        return ssl.PEM_cert_to_DER_cert(pem)

    def status(token):
        connection = http.client.HTTPConnection("127.0.0.1", member.http)
        connection.request("GET", "/v1/data", headers={"Authorization": f"Bearer {token}"})
        with connection.getresponse() as response:
            return response.status

    member.stop()
    rotate("a" * 20)
    config = write_volume(tmp_path / "config", {"regentd.yaml": f"http-tokens: {secret}/tokens"})
    member.argv[member.argv.index("--pki-dir") + 1] = str(secret)
    member.argv += ["--config", f"{config}/regentd.yaml"]
    fleet.start()
    assert status("a" * 20) != 401 == status("b" * 20)
    certificate = rotate("b" * 20)
    wait_until(lambda: status("b" * 20) != 401, 30, "the tokens reload")
    wait_until(lambda: served_certificate() == certificate, 30, "the certificate reloads")
