"""Tests outgoing HTTP with Tinyproxy, private CAs, redirects, and the S3 server SeaweedFS.

Only the proxy can resolve the names below `.test`, so a request that arrives under such a name has
passed through it. One controller serves all tests, each of which uses its own paths.
"""
import contextlib
import glob
import http.client
import http.server
import itertools
import json
import os
import re
import ssl
import subprocess
import threading
import types
import urllib.parse

import pytest
from harness import peers
from harness.fixtures import running_fleet
from harness.fleet import (
    FAST_ELECTION,
    OK,
    REFUSED,
    Process,
    free_port,
    make_bundle,
    program,
    run_regent,
    wait_until,
    write,
)

HOSTS = ["git.test", "files.cdn.test", "s3.test", "internal.test"]
# Every secret contains this word, which must appear in no output.
SECRET = "s3cret"
S3_SECRET = f"{SECRET}/with+signs"
CREDENTIALS = {"authorization", "x-key", "x-amz-security-token", "certificate"}
# The errors of a request that bypasses the proxy.
DIRECT = re.compile("Could not resolve host|Resolving timed out|no response in time")
_numbers = itertools.count()


class Handler(http.server.BaseHTTPRequestHandler):
    """Records each request. It redirects by `moved` or the parameter `to`, or returns JSON."""

    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urllib.parse.urlsplit(self.path)
        seen = {name.lower(): value for name, value in self.headers.items()}
        if self.server.ca and self.connection.getpeercert():
            seen["certificate"] = True
        self.server.seen[url.path] = seen
        to = dict(urllib.parse.parse_qsl(url.query)).get("to", self.server.moved.get(url.path))
        self.send_response(302 if to else 200)
        if to:
            self.send_header("Location", to)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    do_POST = do_GET

    def log_message(self, *args):
        pass


class Site(http.server.ThreadingHTTPServer):
    """A web server. With a folder for `pki`, it uses TLS with a CA of its own."""

    def __init__(self, stack, pki=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.seen, self.pki, self.ca = {}, pki, pki and f"{pki}/cert.pem"
        self.moved = {"/loop": "/loop"}
        if pki:
            pki.mkdir()
            command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
            command += f" -keyout key.pem -out cert.pem -subj /CN={pki.name}"
            command += " -addext subjectAltName=" + ",".join(f"DNS:{host}" for host in HOSTS)
            command += ",IP:127.0.0.1"
            subprocess.run(command.split(), cwd=pki, check=True, capture_output=True)
            tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.ca)
            tls.load_cert_chain(self.ca, pki / "key.pem")
            tls.verify_mode = ssl.CERT_OPTIONAL
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever).start()
        stack.callback(self.server_close)
        stack.callback(self.shutdown)

    def url(self, path, host="git.test", to=None):
        query = "?" + urllib.parse.urlencode({"to": to}) if to else ""
        return f"{'https' if self.ca else 'http'}://{host}:{self.server_port}{path}{query}"

    def credentials(self, path):
        return CREDENTIALS & set(self.seen[path])

    def wait(self, path):
        return wait_until(lambda: self.seen.get(path), 60, f"a request for {path}")


def start_proxy(stack, home):
    tinyproxy = peers.installed("tinyproxy")
    if not glob.glob("/usr/lib/*/libnss_wrapper.so"):
        pytest.skip("libnss-wrapper is not installed; run contrib/peers")
    proxy = Process("tinyproxy", [], f"{home}/proxy.log")
    settings = f"Listen 127.0.0.1\nPort {proxy.http}\nBasicAuth regent {SECRET}\nMaxClients 50\n"
    proxy.argv = [tinyproxy, "-d", "-c", write(home, "proxy.conf", settings)]
    hosts = write(home, "hosts", "".join(f"127.0.0.1 {host}\n" for host in HOSTS))
    proxy.env = {"LD_PRELOAD": "libnss_wrapper.so", "NSS_WRAPPER_HOSTS": hosts}
    stack.callback(proxy.start().kill)
    wait_until(lambda: "Accepting connections" in proxy.log_text(), 30, proxy.log_text)
    proxy.url = f"http://regent:{SECRET}@127.0.0.1:{proxy.http}"
    return proxy


def write_key(net, name, secret, more=""):
    text = f"[default]\naws_access_key_id = regent\naws_secret_access_key = {secret}\n{more}"
    write(net.home, name, text)


def write_config(net):
    write(net.home, "token", SECRET)
    write(net.home, "headers", f"X-Key: {SECRET}\n")
    write_key(net, "s3.key", S3_SECRET)
    write_key(net, "rotated.key", f"old-{SECRET}")
    write_key(net, "session.key", S3_SECRET, f"AWS_SESSION_TOKEN={SECRET}\n")
    login = f"ca={net.private.ca} pki={net.private.pki} token=token headers=headers allow=eu"
    s3 = "s3-region=us-east-1 allow=eu s3-key="
    config = {
        "pull-allowlist": ["git.test", "*.cdn.test", "s3.test", "127.0.0.1"],
        "pull-servers": [
            f"{net.private.url('/eu/')} {login}",
            f"{net.company.url('/pinned/')} ca={net.private.ca} allow=*",
            f"{net.plain.url('/signed/')} {s3}session.key",
            f"http://s3.test:{net.s3_port}/policies/eu/ {s3}s3.key",
            f"http://127.0.0.1:{net.s3_port}/policies/eu/ {s3}rotated.key",
        ],
        "notify-servers": [f"{net.private.url('/hooks/')} {login}"],
        "oidc-issuer": net.company.url("/oidc"),
        "oidc-audience": "regent",
        "audit-log": net.company.url("/audit") + " token=token",
        "prometheus-url": net.plain.url("/direct"),
        "prometheus-servers": [f"hosted {net.plain.url('/hosted')} proxy=environment"],
        "scaling-interval": "1s",
        "verbose": True,
    }
    return write(net.home, "regentd.yaml", json.dumps(config))


@pytest.fixture(scope="module")
def net(tmp_path_factory):
    """The CA of the site `company` is in SSL_CERT_FILE, and that of `private` is not."""
    home = tmp_path_factory.mktemp("company")
    with contextlib.ExitStack() as stack:
        net = types.SimpleNamespace(home=str(home), s3_port=free_port(), plain=Site(stack))
        net.company, net.private = Site(stack, home / "company"), Site(stack, home / "private")
        net.proxy = start_proxy(stack, net.home)
        net.env = {
            "http_proxy": net.proxy.url,
            "https_proxy": net.proxy.url,
            "no_proxy": "exempt.cdn.test",
            "SSL_CERT_FILE": net.company.ca,
        }
        with pytest.MonkeyPatch.context() as patch:
            for name, value in net.env.items():
                patch.setenv(name, value)
            options = *FAST_ELECTION, "--config", write_config(net)
            net.fleet = stack.enter_context(running_fleet(1, *options, validity="1d"))
        for region in ("eu", "us"):
            net.fleet.regent_json(
                "circuit", "put", f"{region}/shop/circuit/pay", "-", stdin="service: pay"
            )
            net.fleet.regent_json("auth", "role", "grant", region, "admin", "--region", region)
        net.users = {region: net.fleet.issue(f"operator/{region}") for region in ("eu", "us")}
        yield net
        assert SECRET not in net.fleet.logs()


def tenant(net, *args, region="eu"):
    """Runs a command as a user of only one region."""
    remote = "--server", f"127.0.0.1:{net.fleet.any().admin_port}", "--pki-dir", net.users[region]
    return run_regent(*args, "--region", region, *remote, "--timeout", "50s")


def poll(net, *urls, region="eu"):
    """Has a region's user poll documents once. Returns the error of each, or "ok"."""
    names = [f"d{next(_numbers)}" for _ in urls]
    for name, url in zip(names, urls):
        result = tenant(net, "data", "source", "set", name, url, "--interval", "1h", region=region)
        assert result.code == OK, result

    def outcome(name):
        row = next(row for row in net.fleet.regent_json("data", "list") if row["path"] == name)
        assert SECRET not in json.dumps(row)
        return row["error"]["text"] if row.get("error") else row.get("sha256") and "ok"

    return [wait_until(lambda: outcome(name), 60, f"a poll of {name}") for name in names]


def test_sources_use_the_proxy_except_for_loopback_and_no_proxy(net):
    urls = net.plain.url("/a"), net.company.url("/a"), net.plain.url("/local", "127.0.0.1")
    *outcomes, exempt = poll(net, *urls, net.plain.url("/a", "exempt.cdn.test"))
    assert outcomes == ["ok"] * 3 and DIRECT.search(exempt)
    assert "via" in net.plain.seen["/a"] and "via" not in net.plain.seen["/local"]
    assert "exempt" not in net.proxy.log_text()


def test_ssl_cert_file_does_not_extend_a_stated_ca(net):
    for error in poll(net, net.company.url("/pinned/a"), net.private.url("/unknown")):
        assert "certificate" in error


@pytest.fixture
def run_with_system_ca(net, tmp_path):
    """Returns a function that runs the CLI on a host whose store has only the CA of `private`."""
    unshare = ["unshare", "--map-root-user", "--mount"]
    if subprocess.run([*unshare, "true"]).returncode != 0:
        pytest.skip("mount and network namespaces are not available")
    store = tmp_path / "certs"
    write(store, "ca-certificates.crt", (net.private.pki / "cert.pem").read_text())
    subprocess.run(["openssl", "rehash", store], check=True)  # libcurl also searches the folder.
    enter = [*unshare, "sh", "-c", 'mount --bind "$0" /etc/ssl/certs && exec "$@"', store]

    def run(ssl_cert_file, *args):
        env = {**os.environ, "SSL_CERT_FILE": ssl_cert_file}
        subprocess.run([*enter, program("regent"), *args], env=env, cwd=tmp_path, timeout=60)

    return run


@pytest.mark.parametrize("client", ["shared", "http.send", "http.send with another CA"])
def test_ssl_cert_file_replaces_the_system_store(net, run_with_system_ca, client):
    def reaches(site, ssl_cert_file):
        name = f"trust{next(_numbers)}"
        request = {"method": "GET", "url": site.url(f"/{name}/", "127.0.0.1")}
        if client == "http.send with another CA":
            request.update(tls_ca_cert_file=f"{net.users['eu']}/ca.pem", tls_use_system_certs=True)
        if client == "shared":  # `init` has the HTTP client of the daemons.
            run_with_system_ca(ssl_cert_file, "init", name, "--prometheus", request["url"])
        else:
            run_with_system_ca(ssl_cert_file, "eval", f"http.send({json.dumps(request)})")
        return any(path.startswith(f"/{name}/") for path in list(site.seen))

    assert reaches(net.private, "")
    assert reaches(net.company, net.company.ca)
    assert not reaches(net.private, net.company.ca)


def test_kubernetes_url_takes_options_and_else_uses_the_cluster_ca_directly(net):
    def start(name, url, **env):
        flags = "--kubernetes", "--kubernetes-url", url, "--kubernetes-ca-file", net.private.ca
        flags += "--kubernetes-token-file", write(net.home, "account", "of-the-pod")
        return net.fleet.agent(name, "eu", *flags, hook=(), env={**net.env, **env})

    def tokens(site, prefix):
        seen = dict(site.seen)
        return {seen[path].get("authorization") for path in seen if path.startswith(prefix)}

    options = f" proxy=environment ca={net.company.ca} token={net.home}/token"
    stated = start("stated", net.company.url("/k8s-stated") + options)
    cluster = start("cluster", net.private.url("/k8s-cluster", "127.0.0.1"))
    foreign = start("foreign", net.company.url("/k8s-foreign", "127.0.0.1"))
    direct = start("direct", net.private.url("/k8s-direct"))
    port = str(net.private.server_port)
    pod = start("pod", "", KUBERNETES_SERVICE_HOST="git.test", KUBERNETES_SERVICE_PORT=port)
    wait_until(
        lambda: tokens(net.company, "/k8s-stated") == {f"Bearer {SECRET}"}, 60, stated.log_text
    )
    wait_until(
        lambda: tokens(net.private, "/k8s-cluster") == {"Bearer of-the-pod"}, 60, cluster.log_text
    )
    for name, error in ("foreign", "SSL certificate"), ("direct", DIRECT), ("pod", DIRECT):
        spec = json.dumps({"min": 1, "max": 9, "actuator": {"agent": name}})
        net.fleet.regent_json("target", "put", f"eu/shop/deployment/{name}", "-", stdin=spec)

        def explain():
            return net.fleet.regent("explain", "target", f"eu/shop/deployment/{name}").out

        wait_until(lambda: re.search(error, " ".join(explain().split())), 60, explain)
    assert not tokens(net.company, "/k8s-foreign")
    assert not tokens(net.private, ("/k8s-direct", "/api"))
    for agent in (stated, cluster, foreign, direct, pod):
        agent.stop()


def test_plugins_use_the_proxy_except_for_local_servers(net, tmp_path):
    hosts = "127.0.0.1", "localhost", "internal.test", "s3.test", "git.test"
    urls = " ".join(net.plain.url(f"/plugin/{host}", host) for host in hosts)
    script = write(tmp_path, "plugin.sh", f"curl --silent --max-time 5 {urls} >/dev/null\n")
    env = {**net.env, "no_proxy": "", "NO_PROXY": "s3.test"}
    env["KUBERNETES_SERVICE_HOST"] = "internal.test"
    argv = [program("regent"), "init", tmp_path / "project", "--plugin", f"sh {script}"]
    subprocess.run(argv, env={**os.environ, **env}, timeout=60)
    assert "via" in net.plain.wait("/plugin/git.test")
    for host in ("127.0.0.1", "localhost"):
        assert "via" not in net.plain.seen[f"/plugin/{host}"]
    for host in ("internal.test", "s3.test"):
        assert f"/plugin/{host}" not in net.plain.seen


def test_oidc_and_the_exports_of_both_daemons_use_the_proxy(net):
    export = f"{net.private.url('/otlp')} ca={net.private.ca} proxy={net.proxy.url}"
    scrape = {"url": net.plain.url("/scrape")}
    scrape["rules"] = [{"match": "calls", "target": "web", "signal": "requests"}]
    sources = "--insecure", "--sources", json.dumps({"scrape": [scrape]})
    env = {**net.env, "https_proxy": "http://127.0.0.1:1"}
    agent = net.fleet.agent(
        "a", "eu", "--otlp-url", export, "--otlp-interval", "1s", *sources, env=env
    )
    net.private.wait("/otlp")
    net.company.wait("/oidc/.well-known/openid-configuration")
    assert net.company.wait("/audit")["authorization"] == f"Bearer {SECRET}"
    wait_until(lambda: DIRECT.search(agent.log_text()), 60, "the scrape fails")
    assert "/scrape" not in net.plain.seen


def test_prometheus_uses_the_proxy_only_if_its_entry_says_so(net):
    for server in ("default", "hosted"):
        metric = {"name": "jobs", "query": "jobs", "per_replica": 1, "server": server}
        spec = json.dumps({"min": 1, "max": 9, "metrics": [metric]})
        net.fleet.regent_json("target", "put", f"us/shop/job/{server}", "-", stdin=spec)
    net.plain.wait("/hosted/api/v1/query")
    wait_until(lambda: DIRECT.search(net.fleet.any().log_text()), 60, "the direct query fails")
    assert "/direct/api/v1/query" not in net.plain.seen


def test_webhook_needs_a_listed_host_or_a_user_of_all_regions(net):
    add = "notify", "add", "chat", "--webhook", net.private.url("/hooks/a")
    result = tenant(net, *add)
    assert result.code == REFUSED and "notify-allowlist" in result.err, result
    net.fleet.regent_json(*add, "--region", "eu")
    net.fleet.regent_json("notify", "test", "chat", "--region", "eu")
    assert net.private.credentials("/hooks/a") == {"authorization", "x-key", "certificate"}


def test_each_redirect_is_checked(net):
    internal = net.plain.url("/forbidden", "internal.test")
    assert "pull-allowlist" in tenant(net, "data", "source", "set", "x", internal).err
    expected = {
        net.plain.url("/r", to=net.company.url("/release", "files.cdn.test")): "ok",
        net.plain.url("/r", to=net.plain.url("/release 1?name=a b")): "ok",
        net.plain.url("/r", to=internal): "pull-allowlist",
        net.plain.url("/r", to="http://169.254.169.254/"): "metadata",
        net.plain.url("/r", to=net.plain.url("/forbidden", "127.0.0.2")): "this host",
        net.plain.url("/r", to="file:///etc/passwd"): "refused a redirect",
        net.company.url("/r", to=net.plain.url("/forbidden")): "from HTTPS",
        net.plain.url("/loop"): "more than 10 redirects",
    }
    for text, outcome in zip(expected.values(), poll(net, *expected)):
        assert text in outcome
    assert "/forbidden" not in net.plain.seen


def test_credentials_stay_within_their_prefix(net):
    site, plain = net.private, net.plain
    plain.moved["/signed/r"] = "/unsigned"
    plain.moved["/signed/local"] = plain.url("/unproxied", "127.0.0.1")
    plain.moved["/signed/link"] = "/signed/presigned?X-Amz-Signature=1"
    urls = [
        site.url("/eu/r", to="/eu/moved"),
        site.url("/eu/r", to="/eu-evil/a?to=/eu/back"),
        site.url("/eu/r", to="/eu/..%2fus"),
        site.url("/eu/r", to=site.url("/eu/elsewhere", "files.cdn.test")),
        *(plain.url(f"/signed/{name}") for name in ("r", "local", "link")),
    ]
    assert poll(net, *urls) == ["ok"] * len(urls)
    assert site.credentials("/eu/moved") == {"authorization", "x-key", "certificate"}
    (encoded,) = [path for path in site.seen if path.lower() == "/eu/..%2fus"]
    for path in ("/eu-evil/a", "/eu/back", encoded, "/eu/elsewhere"):
        assert not site.credentials(path), path
    assert "x-amz-security-token" in plain.seen["/signed/r"]["authorization"]
    assert not plain.credentials("/unsigned") and not plain.credentials("/signed/presigned")
    assert SECRET not in "".join(re.findall("Request .*", net.proxy.log_text()))
    assert set(plain.seen["/unproxied"]) == {"host", "accept"}
    for path in ("/eu/../us/a", "/eu/%2e%2e/us/a"):
        assert "prefix" in tenant(net, "data", "source", "set", "x", site.url(path)).err


@pytest.fixture(scope="module")
def upload(net, tmp_path_factory):
    """Starts SeaweedFS with the private bucket `policies`, and yields a function that fills it."""
    home = str(tmp_path_factory.mktemp("s3"))
    key = {"accessKey": "regent", "secretKey": S3_SECRET}
    users = {"identities": [{"name": "regent", "credentials": [key], "actions": ["Read"]}]}
    server = Process("seaweedfs", [peers.peer("seaweedfs") + "/bin/weed", "server"], f"{home}/log")
    server.argv += "-ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.port.iceberg=0".split()
    server.argv += "-master.telemetry=false -master.peers=none -volume.minFreeSpace=0".split()
    server.argv += [f"-dir={home}", "-s3.config=" + write(home, "users", json.dumps(users))]
    server.argv += [f"-{part}.localSocket={home}/{part}.sock" for part in ("s3", "filer")]
    ports = {"master": free_port(), "volume": free_port(), "filer": server.http, "s3": net.s3_port}
    for part, port in ports.items():
        server.argv += [f"-{part}.port={port}", f"-{part}.port.grpc={free_port()}"]

    def status(port, method, path, body=None):
        with contextlib.closing(
            http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        ) as client:
            with contextlib.suppress(OSError):
                client.request(method, urllib.parse.quote(path), body)
                return client.getresponse().status

    def put(name, body):
        path = f"/buckets/policies/{name}"
        wait_until(lambda: status(server.http, "PUT", path, body) == 201, 60, server.log_text)
        return f"http://s3.test:{net.s3_port}/policies/{name}"

    try:
        server.start()
        wait_until(lambda: status(net.s3_port, "GET", "/policies/a") == 403, 90, server.log_text)
        yield put
    finally:
        server.kill()


def test_bundle_arrives_from_a_private_bucket(net, upload, tmp_path):
    archive = tmp_path / "b.tar.gz"
    folder = make_bundle(str(tmp_path / "bundle"))
    assert run_regent("build", "-b", folder, "-o", str(archive)).code == OK
    url = upload("eu/env=prod/v1+2.tar.gz", archive.read_bytes())
    assert tenant(net, "bundle", "source", "set", url, "--interval", "5s").code == OK
    # The second poll also signs If-None-Match.
    wait_until(
        lambda: (net.fleet.any().metric('regent_bundle_pulls_total{scope="eu",result="ok"}') or 0)
        >= 2,
        60,
        lambda: tenant(net, "bundle", "source", "list").out,
    )
    assert tenant(net, "bundle", "show").code == OK


def test_s3_key_is_bound_to_its_prefix_and_region(net, upload):
    ours, theirs = upload("eu/a", b"{}"), upload("eu-evil/a", b"{}")
    direct = ours.replace("s3.test", "127.0.0.1")
    denied = "the server returned HTTP status 403"
    assert poll(net, ours, theirs, direct) == ["ok", denied, denied]
    assert poll(net, ours, region="us") == [denied]
    write_key(net, "rotated.key", S3_SECRET)
    assert poll(net, direct) == ["ok"]


def test_s3_key_signs_no_query_but_a_plain_version(net, upload):
    url = upload("eu/a", b"{}")
    assert poll(net, f"{url}?versionId=null") == ["ok"]
    # In a bucket with versioning, SeaweedFS answers the first query with the object us/a.
    for query in ("versionId=x%2F..%2F..%2F..%2Fus%2Fa", "versionId=1&acl=", "policy="):
        result = tenant(net, "data", "source", "set", "x", f"{url}?{query}")
        assert result.code == REFUSED and "versionId" in result.err, result
