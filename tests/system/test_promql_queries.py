"""Tests targets that scale on PromQL queries, against a real Prometheus."""
import base64
import json
import os
import re
import shutil
import subprocess
import urllib.parse

import pytest
from harness.fleet import (
    OK,
    REFUSED,
    HttpServer,
    Process,
    free_port,
    http_get,
    program,
    run_regent,
    wait_until,
    write,
    write_volume,
)

pytestmark = pytest.mark.skipif(
    shutil.which("prometheus") is None, reason="prometheus is not installed"
)

POLICY = """package scaling

desired_replicas := ceil(input.metrics.queue_depth / 10)
"""
# Disable the scale-in delays, so that tests need not wait.
DATA = {"regent": {"targets": {"*": {"scale_down": {"stabilization": 0}, "cooldown": 0}}}}
CONFIG = """global: {scrape_interval: 1s, scrape_timeout: 1s}
scrape_configs:
  - job_name: app
    static_configs: [{targets: ["127.0.0.1:%d"]}]
"""


@pytest.fixture(scope="module")
def exporter():
    """Starts the HTTP endpoint that Prometheus scrapes."""
    exporter = HttpServer("text/plain; version=0.0.4")
    yield exporter
    exporter.close()


@pytest.fixture(scope="module")
def prometheus(exporter, tmp_path_factory):
    """Starts Prometheus and yields its port."""
    home = str(tmp_path_factory.mktemp("prometheus"))
    port = free_port()
    config = write(home, "prometheus.yml", CONFIG % exporter.port)
    process = Process(
        "prometheus",
        [
            "prometheus",
            "--config.file",
            config,
            "--storage.tsdb.path",
            os.path.join(home, "data"),
            "--web.listen-address",
            f"127.0.0.1:{port}",
        ],
        os.path.join(home, "log"),
    ).start()
    wait_until(lambda: http_get(port, "/-/ready")[0] == 200, 60, "Prometheus is ready")
    yield port
    process.kill()


@pytest.fixture(scope="module")
def fleet(prometheus, tmp_path_factory):
    """Starts three controllers that query Prometheus and evaluate every second."""
    from harness.fixtures import running_fleet

    with running_fleet(
        3, "--scaling-interval", "1s", "--prometheus-url", f"http://127.0.0.1:{prometheus}"
    ) as fleet:
        folder = str(tmp_path_factory.mktemp("bundle"))
        write(folder, "scaling.rego", POLICY)
        write(folder, "data.json", json.dumps(DATA))
        result = fleet.regent("bundle", "push", folder, "--region", "*")
        assert result.code == OK, result
        yield fleet


def entries(queries):
    return [{"name": name, "query": query} for name, query in queries.items()]


def put_target(fleet, key, **queries):
    fleet.regent_json(
        "target",
        "put",
        key,
        "-",
        stdin=json.dumps({"min": 1, "max": 20, "replicas": 2, "metrics": entries(queries)}),
    )
    return key


def show(fleet, key):
    return fleet.regent_json("target", "show", key)


def prometheus_query(port, query, time_ns):
    """Returns the value of a query at `time_ns` directly from Prometheus, or None."""
    path = "/api/v1/query?" + urllib.parse.urlencode(
        {"query": query, "time": f"{time_ns / 1e9:.3f}"}
    )
    status, text = http_get(port, path)
    assert status == 200, text
    result = json.loads(text)["data"]["result"]
    return float(result[0]["value"][1]) if result else None


def latest_decision(fleet, key):
    """Returns the latest decision that stored its input."""
    return fleet.regent_json("explain", "target", key)["decision"]


def assert_as_recorded(fleet, port, key):
    decision = latest_decision(fleet, key)
    assert decision["input"]["metrics"]["queue_depth"] == prometheus_query(
        port, "sum(queue_depth)", decision["tick"]
    )


def test_target_scales_on_query_result(fleet, prometheus, exporter):
    exporter.body = b"queue_depth 45\n"
    key = put_target(fleet, "q1/shop/deployment/worker", queue_depth="sum(queue_depth)")
    wait_until(lambda: show(fleet, key)["desired"] == 5, 40, "ceil(45 / 10) replicas")
    assert_as_recorded(fleet, prometheus, key)
    exporter.body = b"queue_depth 31\n"
    wait_until(lambda: show(fleet, key)["desired"] == 4, 40, "the target scales in")
    assert_as_recorded(fleet, prometheus, key)
    leader = fleet.leader()
    assert leader.metric('regent_queries_total{result="number"}') > 0
    # Followers run no queries, so they relay the leader's explanation.
    exporter.body = b"queue_depth 32.5\n"
    for member in fleet.controllers.values():
        wait_until(
            lambda: "queue_depth 32.5 (promql, " in member.regent("explain", "target", key).out,
            40,
            "the current value",
        )
    # The next leader also queries at the timestamp of each tick.
    leader.kill()
    exporter.body = b"queue_depth 88\n"
    wait_until(lambda: show(fleet, key)["desired"] == 9, 60, "the new leader scales out")
    assert_as_recorded(fleet, prometheus, key)
    leader.start()
    wait_until(lambda: leader.status().get("leader"), 30, "the member is back")


def test_explain_summary_names_the_limit_on_every_member(fleet):
    key = "q20/shop/deployment/web"

    def expect(wanted, pattern, low=1, high=6):
        fleet.regent_json(
            "target",
            "put",
            key,
            "-",
            stdin=json.dumps(
                {
                    "min": low,
                    "max": high,
                    "replicas": 4,
                    "metrics": [{"name": "queue_depth", "query": f"vector({wanted}0)"}],
                    "settings": {"scale_down": {"stabilization": "20m"}},
                }
            ),
        )
        for controller in fleet.controllers.values():

            def text():
                return controller.regent("explain", "target", key).out

            found = wait_until(lambda: re.search(pattern, text(), re.S), 60, text)
            assert len(found.string.splitlines()) <= 8

    expect(
        7,
        r"web: 6 replicas \(min 1, max 6\). The policy recommends 7.\n"
        r"Held by: +bounds 6 \(the maximum\), for \w+s\n.*Last change: +\w+s ago: 4 -> 6",
    )
    expect(2, r"recommends 2.\nHeld by: +stabilization 6 .*, for \w+s, 1\dm\d+s left\n")
    expect(2, r"bounds 4 \(the minimum\)\n.*Last change: +\w+s ago: 6 -> 4", low=4, high=4)


def test_empty_result_is_not_treated_as_zero(fleet, exporter):
    exporter.body = b"queue_depth 62\n"
    key = "q2/shop/deployment/worker"  # The query of a `metrics` entry works like any other.
    fleet.regent_json(
        "target",
        "put",
        key,
        "-",
        stdin=json.dumps(
            {
                "min": 1,
                "max": 20,
                "replicas": 2,
                "metrics": [
                    {"name": "queue_depth", "query": "sum(queue_depth)", "per_replica": 10}
                ],
            }
        ),
    )
    wait_until(lambda: show(fleet, key)["desired"] == 7, 40, "62 / 10")
    exporter.body = b"other 1\n"
    wait_until(
        lambda: fleet.leader().metric('regent_queries_total{result="empty"}') > 0,
        40,
        "a query returns an empty vector",
    )
    wait_until(
        lambda: "returned no result" in json.dumps(latest_trace(fleet, key)),
        40,
        "the policy result is undefined",
    )
    assert show(fleet, key)["desired"] == 7
    exporter.body = b"queue_depth 71\n"
    wait_until(lambda: show(fleet, key)["desired"] == 8, 40, "the target scales again")


def latest_trace(fleet, key):
    rows = fleet.regent("decisions", "--target", key, "--limit", "1", "--json").lines()
    return rows[-1].get("trace") if rows else None


def test_result_with_several_series_is_ignored(fleet, exporter):
    exporter.body = b'queue_depth{q="a"} 50\nqueue_depth{q="b"} 60\n'
    key = put_target(fleet, "q3/shop/deployment/worker", queue_depth='queue_depth{q=~"a|b"}')
    wait_until(
        lambda: fleet.leader().metric('regent_queries_total{result="multiple"}') > 2,
        40,
        "the multi-series results are counted",
    )
    assert show(fleet, key)["desired"] == 2
    assert fleet.regent("target", "delete", key).code == OK


def test_invalid_promql_is_counted_as_failed(fleet):
    key = put_target(fleet, "q4/shop/deployment/worker", queue_depth="sum(queue_depth")
    wait_until(
        lambda: fleet.leader().metric('regent_queries_total{result="failed"}') > 2,
        40,
        "the failed queries are counted",
    )
    assert show(fleet, key)["desired"] == 2
    assert fleet.regent("target", "delete", key).code == OK


@pytest.mark.parametrize(
    "queries",
    [{"a b": "x"}, {"a": ""}, {"a": 3}, {"a": "x" * 4097}, {f"q{i}": "x" for i in range(17)}],
)
def test_invalid_queries_in_spec_are_rejected(fleet, queries):
    result = fleet.regent(
        "target",
        "put",
        "q5/shop/deployment/w",
        "-",
        stdin=json.dumps({"min": 1, "max": 2, "metrics": entries(queries)}),
    )
    assert result.code == REFUSED, result


def test_unreachable_prometheus_does_not_block_ticks(make_fleet, tmp_path):
    fleet = make_fleet(
        0, "--scaling-interval", "1s", "--prometheus-url", f"http://127.0.0.1:{free_port()}"
    )
    write(str(tmp_path), "scaling.rego", "package scaling\n\ndesired_replicas := 6\n")
    assert fleet.regent("bundle", "push", str(tmp_path), "--region", "*").code == OK
    key = put_target(fleet, "q6/shop/deployment/worker", queue_depth="x")
    wait_until(lambda: show(fleet, key)["desired"] == 6, 40, "the target is scaled")


@pytest.fixture
def protected(tmp_path):
    """Starts a Prometheus that requires a client certificate and a password.

    Yields its URL and the files of a client's PKI directory."""
    port, cert, key = free_port(), tmp_path / "cert.pem", tmp_path / "key.pem"
    subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            "/CN=test",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-out",
            cert,
            "-keyout",
            key,
        ],
        check=True,
        capture_output=True,
    )
    web = write(
        str(tmp_path),
        "web.yml",
        json.dumps(
            {
                "tls_server_config": {
                    "cert_file": str(cert),
                    "key_file": str(key),
                    "client_ca_file": str(cert),
                    "client_auth_type": "RequireAndVerifyClientCert",
                },
                "basic_auth_users": {  # The bcrypt hash of hunter2.
                    "shop": "$2b$04$6A3YZEokQBOiQNblknMNIugXaokw/OXBRrD0FAmVe5dPgf5KIEjqq"
                },
            }
        ),
    )
    process = Process(
        "prometheus",
        [
            "prometheus",
            "--config.file",
            os.devnull,
            "--web.config.file",
            web,
            "--storage.tsdb.path",
            str(tmp_path / "data"),
            "--web.listen-address",
            f"127.0.0.1:{port}",
        ],
        str(tmp_path / "log"),
    ).start()
    yield f"https://127.0.0.1:{port}", {
        "ca.pem": cert.read_text(),
        "cert.pem": cert.read_text(),
        "key.pem": key.read_text(),
    }
    process.kill()


def test_init_uses_and_stores_the_options_of_a_server(protected, tmp_path, monkeypatch):
    url, pki = protected
    login = base64.b64encode(b"shop:hunter2").decode()
    secret = write_volume(tmp_path / "secret", {**pki, "headers": f"Authorization: Basic {login}"})
    monkeypatch.chdir(tmp_path)
    init = "init", "project", "--prometheus", f"{url}/ pki=secret headers=secret/headers"
    wait_until(lambda: run_regent(*init).code == OK, 60, lambda: run_regent(*init).err)
    config = (tmp_path / "project/regentd.yaml").read_text()
    assert f"{url} pki={secret} headers={secret}/headers" in config


def test_servers_have_their_own_credentials_and_tenants(
    make_fleet, protected, prometheus, tmp_path
):
    url, pki = protected
    old, new = (base64.b64encode(b"shop:" + word).decode() for word in (b"expired", b"hunter2"))
    secret = write_volume(tmp_path / "secret", {**pki, "headers": f"Authorization: Basic {old}"})
    fleet = make_fleet(
        0,
        "--scaling-interval",
        "1s",
        "--verbose",
        "--prometheus-url",
        f"{url} headers={secret}/headers pki={secret}",
        "--prometheus-servers",
        f"open http://127.0.0.1:{prometheus} allow=us/*,*/shop",
        "--prometheus-servers",
        f"default {url} headers={secret}/headers allow=eu/blog",
    )

    def put(name, query="vector(3)", **more):
        result = fleet.regent(
            "target",
            "put",
            f"eu/{name}",
            "-",
            stdin=json.dumps(
                {
                    "min": 1,
                    "max": 9,
                    "replicas": 1,
                    "metrics": [{"name": "jobs", "query": query, "per_replica": 1, **more}],
                }
            ),
        )
        assert result.code == OK, result
        return result.err

    def expect_error(name, text):
        def explain():
            return fleet.regent("explain", "target", name, "-v").out

        wait_until(lambda: text in explain(), 60, explain)
        assert show(fleet, name)["desired"] == 1 and old not in explain()

    put("shop/job/rotated", if_empty=5)
    put("blog/job/untrusted")
    put("shop/job/empty", "no_such_series", server="open", if_empty=3)
    put("shop/job/long", "vector(3)" + " + 0" * 500, server="open")
    assert "no Prometheus server" in put("blog/job/foreign", server="open")
    assert "no Prometheus server" in put("shop/job/unknown", server="typo")
    expect_error("rotated", "HTTP status 401")
    expect_error("untrusted", "certificate")
    expect_error("foreign", "no Prometheus server")
    expect_error("unknown", "no Prometheus server")
    wait_until(
        lambda: "no Prometheus server" in show(fleet, "unknown").get("reason", ""),
        40,
        "the decision names the error",
    )
    write_volume(secret, {**pki, "headers": f"Authorization: Basic {new}\n"})
    for name in ("rotated", "empty", "long"):
        wait_until(lambda: show(fleet, name)["desired"] == 3, 40, lambda: show(fleet, name))
    assert not [text for text in (old, new) if text in fleet.any().log_text()]


@pytest.mark.parametrize(
    "entry",
    [
        "http://a",
        "a a",
        "a http://a alow=eu/shop",
        "a http://a allow=shop",
        "a http://a allow=",
        "a http://a headers=/missing",
        "a http://a token=/missing",
        "a https://a pki=/missing",
    ],
)
def test_invalid_server_stops_the_start(entry):
    result = subprocess.run(
        [program("regentd"), "--dev", "--prometheus-servers", entry],
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert result.returncode != 0 and "prometheus-servers: entry 1" in result.stderr
