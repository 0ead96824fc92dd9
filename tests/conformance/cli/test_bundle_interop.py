"""Bundle interoperability: OPA reads bundles that regent builds and signs, and vice versa.
$OPA names the binary; the tests are skipped without one.
"""
import os
import shutil
import subprocess

import pytest

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
OPA = os.environ.get("OPA") or shutil.which("opa")

pytestmark = pytest.mark.skipif(OPA is None, reason="opa is not installed")

FILES = {
    "b/.manifest": '{"roots": ["shop", "prices"], "revision": "r1"}',
    "b/shop/shop.rego": "package shop\n\ncost := data.prices.apple * 2\n",
    "b/shop/café.rego": "package shop\n\nopen := true\n",
    "b/prices/data.yaml": "apple: 1.50\nnote: <é>\n",
}
KEYS = {
    "RS256": ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
    "PS384": ["-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"],
    "ES256": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"],
    "ES512": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-521"],
    "EdDSA": ["-algorithm", "ED25519"],
    "HS256": None,
}


def run(folder, *command):
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=120)


def make_key(folder, alg, name):
    """Generates a key pair and returns the private and public key arguments."""
    if KEYS[alg] is None:
        return f"secret {name}", f"secret {name}"
    private, public = f"{name}.pem", f"{name}.pub"
    for command in (
        ["genpkey", *KEYS[alg], "-out", private],
        ["pkey", "-in", private, "-pubout", "-out", public],
    ):
        assert run(folder, "openssl", *command).returncode == 0
    return private, public


@pytest.fixture
def folder(tmp_path):
    for path, text in FILES.items():
        os.makedirs(tmp_path / os.path.dirname(path), exist_ok=True)
        (tmp_path / path).write_text(text, encoding="utf-8")
    return tmp_path


@pytest.mark.parametrize("alg", KEYS)
@pytest.mark.parametrize(
    "writer,reader", [(REGENT, OPA), (OPA, REGENT)], ids=["opa-reads-ours", "we-read-opa's"]
)
def test_signed_archive_verifies_in_the_other_tool(folder, alg, writer, reader):
    private, public = make_key(folder, alg, "key")
    _, other = make_key(folder, alg, "other")
    built = run(
        folder,
        writer,
        "build",
        "-b",
        "b",
        "--signing-key",
        private,
        "--signing-alg",
        alg,
        "-o",
        "b.tar.gz",
    )
    assert built.returncode == 0, built.stdout + built.stderr
    check = ["build", "-b", "b.tar.gz", "--signing-alg", alg, "-o", "c.tar.gz"]
    read = run(folder, reader, *check, "--verification-key", public)
    assert read.returncode == 0, read.stdout + read.stderr
    wrong = run(folder, reader, *check, "--verification-key", other)
    assert wrong.returncode == 1
    assert "failed to verify JWT signature" in wrong.stdout
    value = run(folder, reader, "eval", "-b", "b.tar.gz", "-f", "raw", "data.shop.cost")
    assert value.stdout == "3\n"


@pytest.mark.parametrize("alg", KEYS)
@pytest.mark.parametrize(
    "writer,reader", [(REGENT, OPA), (OPA, REGENT)], ids=["opa-reads-ours", "we-read-opa's"]
)
def test_signed_directory_verifies_in_the_other_tool(folder, alg, writer, reader):
    private, public = make_key(folder, alg, "key")
    built = run(
        folder, writer, "sign", "-b", "b", "--signing-key", private, "--signing-alg", alg, "-o", "b"
    )
    assert built.returncode == 0, built.stdout + built.stderr
    check = ["build", "-b", "b", "--signing-alg", alg, "--verification-key", public]
    read = run(folder, reader, *check)
    assert read.returncode == 0, read.stdout + read.stderr
    (folder / "b/prices/data.yaml").write_text("apple: 0.1\n")
    changed = run(folder, reader, *check)
    assert changed.returncode == 1
    assert "digest mismatch" in changed.stdout


def test_both_tools_build_identical_files(folder):
    for program, name in ((REGENT, "ours"), (OPA, "opa")):
        assert (
            run(
                folder,
                program,
                "build",
                "-b",
                "b",
                "--signing-key",
                "x",
                "--signing-alg",
                "HS256",
                "-o",
                f"{name}.tar.gz",
            ).returncode
            == 0
        )
        os.mkdir(folder / name)
        assert run(folder, "tar", "xzf", f"{name}.tar.gz", "-C", name).returncode == 0
    assert run(folder, "diff", "-r", "ours", "opa").stdout == ""


@pytest.mark.parametrize(
    "command,output,bundle", [("build", "b.tar.gz", "b.tar.gz"), ("sign", ".", ".")]
)
def test_opa_verifies_signature_with_region_and_expiry(folder, command, output, bundle):
    private, public = (str(folder / name) for name in make_key(folder, "ES256", "key"))
    signed = run(
        folder / "b",
        REGENT,
        command,
        "-b",
        ".",
        "--signing-key",
        private,
        "-o",
        output,
        "--signing-alg",
        "ES256",
        "--region",
        "eu,us",
        "--expires",
        "90d",
    )
    assert signed.returncode == 0, signed.stdout + signed.stderr
    read = run(
        folder / "b",
        OPA,
        "build",
        "-b",
        bundle,
        "--signing-alg",
        "ES256",
        "--verification-key",
        public,
        "-o",
        "../c.tar.gz",
    )
    assert read.returncode == 0, read.stdout + read.stderr
