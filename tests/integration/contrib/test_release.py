"""Tests the self-contained archive in a root that has only /proc, /dev and /tmp.

It bundles the programs of the build. `contrib/release --test` sets ARCHIVE to a real archive
instead, which adds the slow tests: the demo, and everything again in Debian 11.
"""
import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

import pytest
from harness import SOURCE
from harness.fleet import free_port, wait_until

TOP = pathlib.Path(SOURCE)
ARCHIVE = os.environ.get("ARCHIVE")
TIMEOUT_S = 300
CA_FILES = [
    "etc/ssl/certs/ca-certificates.crt",
    "etc/pki/tls/certs/ca-bundle.crt",
    "etc/ssl/ca-bundle.pem",
    "etc/ssl/cert.pem",
    "opt/lib/regent/ca-certificates.crt",
]
# OpenSSL fails if it reads this, as with the FIPS configuration of another distribution.
FOREIGN_OPENSSL_CNF = """openssl_conf = init
[init]
providers = providers
alg_section = algorithms
[providers]
fips = fips
[fips]
activate = 1
[algorithms]
default_properties = fips=yes
"""


def run(*argv, status=0):
    result = subprocess.run(
        argv,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        stdin=subprocess.DEVNULL,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert result.returncode == status, result.stdout
    return result.stdout


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.fixture(scope="module", name="unpacked")
def _unpacked(tmp_path_factory):
    scratch = tmp_path_factory.mktemp("archive")
    if ARCHIVE:
        run("tar", "-C", scratch, "-xf", ARCHIVE)
        return next(scratch.iterdir())
    build = pathlib.Path(os.environ["builddir"]).resolve()
    if not (build / "regentd").exists():
        pytest.skip("configured with --disable-daemons")
    if re.search(b"__[at]san_init|__gcov_", (build / "regentd").read_bytes()):
        pytest.skip("a build with a sanitizer or coverage cannot be bundled")
    (scratch / "share").mkdir()
    for name in "bin", "sbin":
        (scratch / name).symlink_to(build)
    run(TOP / "deploy/archive/bundle", scratch, "0", scratch / "regent")
    return scratch / "regent"


class Host:
    """A root with the archive in /opt, and the servers of empty_host.py."""

    def __init__(self, root, pid, certificate):
        self.root, self.certificate = root, certificate
        self.enter = [
            "nsenter",
            f"--target={pid}",
            "--user",
            "--mount",
            "--net",
            "--preserve-credentials",
            "env",
            "-i",
            "PATH=/usr/sbin:/usr/bin:/bin",
            "chroot",
            root,
        ]

    def regent(self, *arguments, **options):
        return run(*self.enter, "/opt/bin/regent", *arguments, **options)

    def evaluate(self, query):
        return json.loads(self.regent("eval", query))["result"][0]["expressions"][0]["value"]


@pytest.fixture(scope="module", name="host", params=["empty"] + ["bullseye"] * bool(ARCHIVE))
def _host(request, unpacked, tmp_path_factory):
    if subprocess.run(["unshare", "-rmn", "true"], check=False).returncode != 0:
        (pytest.fail if ARCHIVE else pytest.skip)("needs user namespaces")
    scratch = tmp_path_factory.mktemp("host")
    root, certificate, key = scratch / "root", scratch / "cert.pem", scratch / "key.pem"
    if request.param != "empty":
        run(
            "bash",
            "-c",
            '. "$0/contrib/lib/debian.sh" && host_apt_settings >"$2.conf" && '
            'mmdebstrap --variant=essential --aptopt="$2.conf" "$1" "$2" $(host_mirror)',
            TOP,
            request.param,
            root,
        )
    for name in "proc", "dev", "tmp", "opt":
        (root / name).mkdir(parents=True, exist_ok=True)
    run("cp", "-a", f"{unpacked}/.", root / "opt")
    run(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:P-256",
        "-nodes",
        "-subj",
        "/CN=service.test",
        "-addext",
        "subjectAltName=DNS:service.test",
        "-out",
        certificate,
        "-keyout",
        key,
    )
    write(root / "etc/resolv.conf", "nameserver 127.0.0.1\n")
    write(root / "etc/nsswitch.conf", "hosts: resolve\n")
    write(root / "usr/lib/ssl/openssl.cnf", FOREIGN_OPENSSL_CNF)
    with subprocess.Popen(
        [
            "unshare",
            "-rmn",
            sys.executable,
            TOP / "tests/integration/contrib/empty_host.py",
            root,
            certificate,
            key,
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as servers:
        assert servers.stdout.readline() == b"ready\n"
        yield Host(root, servers.pid, certificate.read_text())


@contextlib.contextmanager
def controller(host):
    """Runs a controller, and yields its process ID."""
    with subprocess.Popen(
        [*host.enter, "/opt/bin/regentd", "--dev", "--admin-socket", "/tmp/admin.sock"]
    ) as process:
        try:
            deadline = time.monotonic() + TIMEOUT_S
            while subprocess.run(
                [
                    *host.enter,
                    "/opt/bin/regent",
                    "cluster",
                    "status",
                    "--socket",
                    "/tmp/admin.sock",
                ],
                capture_output=True,
                check=False,
            ).returncode:
                assert process.poll() is None and time.monotonic() < deadline
                time.sleep(0.1)
            yield process.pid
        finally:
            process.terminate()


@pytest.mark.main_path
def test_programs_start_through_a_link(host):
    for name in "regent", "regentd", "regent-agent":
        (host.root / "tmp" / name).symlink_to(f"/opt/bin/{name}")
        assert name in run(*host.enter, f"/tmp/{name}", "--version")


@pytest.mark.parametrize("name", ["a:b", "a;b", "$LIB"])
def test_launcher_refuses_a_path_that_the_loader_would_split_or_expand(unpacked, tmp_path, name):
    """From a:b, the loader would take the libraries in b/lib/regent of the working directory."""
    (tmp_path / name / "bin").mkdir(parents=True)
    (tmp_path / name / "lib").symlink_to(unpacked / "lib")
    shutil.copy(unpacked / "bin/regent", tmp_path / name / "bin")
    assert "move it to a path" in run(tmp_path / name / "bin/regent", "version", status=127)
    run((tmp_path / name).rename(tmp_path / "plain") / "bin/regent", "version")


def test_names_resolve_without_nss_modules(host):
    assert host.evaluate('net.lookup_ip_addr("service.test")') == ["127.0.0.1"]


def test_tls_trusts_the_authorities_of_each_distribution(host):
    request = 'http.send({"method": "GET", "url": "https://service.test/", "raise_error": false})'
    assert "certificate" in host.evaluate(request)["error"]["message"]
    for name in CA_FILES:
        write(host.root / name, host.certificate)
        assert host.evaluate(request)["status_code"] == 204, name
        (host.root / name).unlink()


def test_sandbox_tests_a_bundle_with_time_zones(host):
    policy = 'package scaling\ntest_zone if time.clock([0, "Asia/Tokyo"])[0] == %d\n'
    push = ["bundle", "push", "/tmp/bundle", "--region", "eu", "--socket", "/tmp/admin.sock"]
    with controller(host):
        write(host.root / "tmp/bundle/scaling.rego", "package scaling\ndesired_replicas := 1\n")
        write(host.root / "tmp/bundle/scaling_test.rego", policy % 8)
        assert "test_zone" in host.regent(*push, status=65)
        write(host.root / "tmp/bundle/scaling_test.rego", policy % 9)
        host.regent(*push)


def test_process_has_its_own_name_and_no_library_of_the_host(host):
    with controller(host) as pid:
        process = pathlib.Path(f"/proc/{pid}")
        assert (process / "comm").read_text() == "regentd\n"
        mapped = re.findall(r" r.x. .* (/.*)", (process / "maps").read_text())
        assert mapped and all(path.startswith(f"{host.root}/opt/") for path in mapped)
    assert not [name for name in host.evaluate("opa.runtime().env") if name.startswith("LD_")]


if ARCHIVE:

    def test_demo_runs(host):
        host.regent("demo", "--exit")

    def test_archive_is_complete(unpacked):
        for pattern in [
            "doc/regent/manual.html",
            "man/man1/regent.1*",
            "regent/hooks/pool",
            "regent/policies/rules",
            "regent/schema/target.json",
        ]:
            assert list((unpacked / "share").glob(pattern)), pattern


def test_each_bundled_package_has_a_license_and_a_source(unpacked):
    doc = unpacked / "share/doc/regent"
    names = {part["name"] for part in json.loads((doc / "sbom.cdx.json").read_text())["components"]}
    assert {"libc6", "tzdata"} <= names <= {path.name for path in (doc / "licenses").iterdir()}
    assert re.search(r"^glibc=\d", (doc / "licenses/SOURCES").read_text(), re.M)


def test_bundled_runtime_of_gcc_is_the_one_that_the_sbom_names(unpacked):
    """The compiler that built the programs has a newer runtime, which is in no package."""
    sbom = json.loads((unpacked / "share/doc/regent/sbom.cdx.json").read_text())
    for package, library in ("libgcc-s1", "libgcc_s.so.1"), ("libstdc++6", "libstdc++.so.6"):
        assert package in {part["name"] for part in sbom["components"]}
        digest = hashlib.md5((unpacked / "lib/regent" / library).read_bytes()).hexdigest()
        assert digest in run("dpkg-query", "--control-show", package, "md5sums")


def test_installer_upgrades_and_removes_only_its_own_files(unpacked, tmp_path):
    install = [unpacked / "install.sh", "--no-services", "--prefix", tmp_path]
    foreign = tmp_path / "bin/regent"
    write(foreign, "")
    assert "exists" in run(*install, status=1)
    own_hook = tmp_path / "share/regent/hooks/mine"
    own_hook.parent.mkdir(parents=True)
    foreign.rename(own_hook)
    run(*install)
    run(*install)
    run(tmp_path / "bin/regent", "version")
    run(tmp_path / "lib/regent/install.sh", "--no-services", "--uninstall")
    assert [path for path in tmp_path.rglob("*") if not path.is_dir()] == [own_hook]


def test_running_daemon_keeps_its_own_files_through_upgrades(unpacked, tmp_path):
    """The sandbox executes the daemon's own file again, which loads the libraries beside it."""
    install = [unpacked / "install.sh", "--no-services", "--prefix", tmp_path]
    socket = tmp_path / "s"
    regent = tmp_path / "bin/regent"
    write(tmp_path / "bundle/scaling.rego", "package scaling\ndesired_replicas := 1\n")
    run(*install)
    flags = ["--dev", "--admin-socket", socket]
    flags += [f"--{name}-address=127.0.0.1:{free_port()}" for name in ("agent", "http")]
    with subprocess.Popen([tmp_path / "bin/regentd", *flags]) as daemon:
        try:
            wait_until(socket.exists, TIMEOUT_S, "the admin socket")
            own_file = pathlib.Path(f"/proc/{daemon.pid}/exe").resolve()
            run(*install)
            run(*install)
            assert pathlib.Path(f"/proc/{daemon.pid}/exe").resolve() == own_file
            run(regent, "bundle", "push", tmp_path / "bundle", "--region", "eu", "--socket", socket)
        finally:
            daemon.terminate()
    run(*install)
    assert not own_file.exists()


@pytest.mark.main_path
def test_workflows_use_documented_commands():
    text = "".join(path.read_text() for path in (TOP / ".github/workflows").iterdir())
    commands = re.findall(r"run: (contrib/\S+) (.*)", text)
    assert {script for script, _ in commands} == {"contrib/check", "contrib/release"}
    for script, arguments in commands:
        usage = run(TOP / script, "--help")
        for word in arguments.split():
            assert re.search(rf"^  {word} ", usage, re.M), word
