"""Tests single sign-on with a real OpenID Connect provider (oidc-provider) and Chromium."""
import contextlib
import os
import shutil
import subprocess

import browser
import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, SLOW, Process, free_port, run_regent, wait_until
from harness.peers import installed, peer

SCRIPT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "oidc_provider.mjs")
TARGET = "eu/shop/deployment/web"
TOKEN = "sessionStorage.getItem('token')"


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    folder, port = tmp_path_factory.mktemp("provider"), free_port()
    certificate, key, url = folder / "cert.pem", folder / "key.pem", f"http://127.0.0.1:{port}/"
    provider = Process("provider", [], folder / "log")
    provider.argv = [
        installed("node"),
        SCRIPT,
        peer("oidc"),
        str(provider.http),
        url,
        certificate,
        key,
        str(int(8 * SLOW)),
    ]
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=localhost",
            "-out",
            certificate,
            "-keyout",
            key,
        ],
        check=True,
        capture_output=True,
    )
    try:
        provider.start()
        wait_until(lambda: "listening" in provider.log_text(), 60, provider.log_text)
        flags = [
            "--oidc-issuer",
            f"https://localhost:{provider.http}",
            "--oidc-audience",
            "regent",
            "--oidc-username-claim",
            "email",
        ]
        with running_fleet(
            0,
            *flags,
            "--oidc-issuer",
            f"https://localhost:{provider.http} ca={certificate}",
            "--http-address",
            f"127.0.0.1:{port}",
            validity="1d",
        ) as instance:
            instance.url, instance.flags = url, flags
            instance.regent_json("target", "put", TARGET, "-", stdin="{min: 1, max: 9}")
            instance.regent_json("auth", "role", "grant", "group:sre", "operator", "--region", "eu")
            wait_until(lambda: "loaded OIDC keys" in instance.any().log_text(), 30, "keys")
            yield instance
    finally:
        provider.kill()


@pytest.fixture(scope="module")
def chromium():
    with contextlib.closing(browser.Browser()) as instance:
        instance.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        instance.emulate()
        yield instance


def click(chromium, selector):
    chromium.wait("!!document.querySelector(a[0])", selector)
    chromium.click(selector)


def sign_in(chromium, user):
    chromium.devtools("Network.clearBrowserCookies")
    click(chromium, "[data-signin]")
    click(chromium, "[name=login]")
    chromium.press(user)
    click(chromium, "[name=password]")
    chromium.press("password", "Enter")
    click(chromium, "[value=consent] ~ button")


@pytest.mark.main_path
def test_token_from_sign_in_works_in_the_dashboard_and_the_cli(fleet, chromium, tmp_path):
    chromium.open(f"{fleet.url}#/{TARGET}")
    sign_in(chromium, "ann")
    chromium.wait_for_text("oidc:ann@example.com", "#account")
    assert chromium.run("location.href") == f"{fleet.url}#/{TARGET}"
    click(chromium, "[data-act=pause]")
    chromium.press("maintenance", "Enter")
    # Only the event stream updates the overview.
    chromium.wait("overview.annotations.some(n => n.user === 'oidc:ann@example.com')")

    shutil.copy(os.path.join(fleet.home, "authority", "ca.pem"), tmp_path)
    result = run_regent(
        "target",
        "release",
        TARGET,
        "--pki-dir",
        tmp_path,
        "--server",
        f"127.0.0.1:{fleet.any().admin_port}",
        env={"REGENT_TOKEN": chromium.run(TOKEN)},
    )
    assert result.code == OK, result
    assert fleet.regent("cluster", "audit", "list").out.count("oidc:ann@example.com") == 2
    click(chromium, "[data-signout]")
    chromium.wait_for_text("Sign in", "#account")
    assert chromium.run(TOKEN) is None


def test_redirect_of_a_foreign_sign_in_is_refused(fleet, chromium):
    chromium.open(fleet.url + "?code=stolen&state=guessed")
    chromium.wait_for_text("not started in this tab")
    assert chromium.run(TOKEN) is None


def test_expiry_returns_to_the_sign_in_page(fleet, chromium):
    chromium.open(fleet.url)
    sign_in(chromium, "brief")
    chromium.wait_for_text("the token has expired")
    sign_in(chromium, "bob")
    chromium.wait_for_text("oidc:bob@example.com", "#account")


def test_provider_with_an_untrusted_certificate_is_not_used(fleet, make_fleet):
    controller = make_fleet(0, *fleet.flags).any()
    wait_until(lambda: "cannot discover" in controller.log_text(), 30, "a warning")
    assert "loaded OIDC keys" not in controller.log_text()
