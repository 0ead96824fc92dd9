"""Tests the agent with a real Envoy: ext_authz over gRPC and HTTP, the access log service, and
an Istio gateway with the output of `regent integrate istio`.
"""
import http.client
import json
import pathlib
import re
import subprocess

import istio_gateway
import pytest
from harness import peers
from harness.fixtures import running_fleet
from harness.fleet import (
    SLOW,
    SOURCE,
    free_port,
    make_bundle,
    manual_example,
    wait_until,
    write,
)

KEY = "eu/shop/circuit/payments"
POLICIES = {
    "circuit_breaker/settings.rego": """package circuit_breaker
settings := {"timeout": "250ms", "retries": 0}
""",
    "envoy.rego": """package envoy.authz
import input.attributes.request.http
default allow := false
allow := {
	"allowed": true,
	"headers": {"x-user": http.method},
	"response_headers_to_add": {"x-path": input.parsed_path[0]},
} if {
	input.parsed_path[0] != "admin"
	not input.parsed_body.role
}
allow := false if input.parsed_path == ["conflict"]
allow := {"allowed": false, "http_status": 401, "body": "login required"} if {
	input.parsed_path == ["admin", "a b"]
	input.parsed_query.x == ["1"]
}
allow := {"allowed": false, "http_status": 418} if {
	input.parsed_path == ["admin", "count"]
	count([n | some n in numbers.range(1, 5000); n % 7 == 0]) == 714
}
""",
}


HTTP2 = {
    "typed_extension_protocol_options": {
        "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
            "@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3."
            "HttpProtocolOptions",
            "explicit_http_config": {"http2_protocol_options": {}},
        }
    }
}
# The service is an Envoy too. It echoes x-envoy-* headers only from a request that it takes for
# internal, and one with X-Forwarded-For never is.
REMOVE_FORWARDED_FOR = {
    "name": "internal",
    "typed_config": {
        "@type": "type.googleapis.com/envoy.extensions.http.early_header_mutation."
        "header_mutation.v3.HeaderMutation",
        "mutations": [{"remove": "x-forwarded-for"}],
    },
}


def address(port):
    return {"socket_address": {"address": "127.0.0.1", "port_value": port}}


def listener(port, filters, route, **kwargs):
    """Returns the configuration of an Envoy HTTP listener."""

    def typed(name, **fields):
        return {
            "name": name,
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.filters." + name,
                **fields,
            },
        }

    return {
        "address": address(port),
        "filter_chains": [
            {
                "filters": [
                    typed(
                        "network.http_connection_manager.v3.HttpConnectionManager",
                        stat_prefix=str(port),
                        **kwargs,
                        http_filters=[
                            *[typed(name, **fields) for name, fields in filters],
                            typed("http.router.v3.Router"),
                        ],
                        route_config={
                            "virtual_hosts": [
                                {
                                    "name": "all",
                                    "domains": ["*"],
                                    "routes": [{"match": {"prefix": "/"}, **route}],
                                }
                            ]
                        },
                    )
                ]
            }
        ],
    }


def gateway_listener(port, log_path, fails_closed):
    """Returns an Istio gateway's listener, with the output of `regent integrate istio` applied."""
    flags = ["--gateway=edge/istio=ingress", "--access-control"] if fails_closed else []
    manager = istio_gateway.patch(
        istio_gateway.connection_manager("login", log_path), istio_gateway.envoy_filter(*flags)
    )
    manager["http_filters"][-2]["typed_config"]["grpc_service"]["timeout"] = f"{10 * SLOW}s"
    result = listener(port, [], {"route": {"cluster": "payments"}})
    result["filter_chains"][0]["filters"][0]["typed_config"].update(manager)
    return result


def login_listener(port):
    """Returns the gateway's own authorization service, which requires a header Authorization."""
    result = listener(port, [], {"direct_response": {"status": 401}})
    manager = result["filter_chains"][0]["filters"][0]["typed_config"]
    match = {"prefix": "/", "headers": [{"name": "authorization", "present_match": True}]}
    allow = {"match": match, "direct_response": {"status": 200}}
    manager["route_config"]["virtual_hosts"][0]["routes"].insert(0, allow)
    return result


class Envoy(peers.Envoy):
    """Envoy with the example configuration and four more listeners: HTTP ext_authz, an Istio
    gateway, its login service, and an upstream service that echoes the request timeout.
    """

    def __init__(self, folder, grpc_port, http_port, variant=""):
        self.by_grpc, self.by_http, self.by_istio, service = (free_port() for _ in range(4))
        login, self.gateway_log = free_port(), pathlib.Path(folder, "gateway.log")
        http_authz = {
            "http_service": {
                "path_prefix": "/v1/authz",
                "server_uri": {
                    "uri": "http://regent",
                    "cluster": "regent_http",
                    "timeout": f"{10 * SLOW}s",
                },
            }
        }
        listeners = [
            listener(
                self.by_http,
                [("http.ext_authz.v3.ExtAuthz", http_authz)],
                {"route": {"cluster": "payments"}},
            ),
            gateway_listener(self.by_istio, str(self.gateway_log), fails_closed=bool(variant)),
            login_listener(login),
            listener(
                service,
                [],
                {
                    "direct_response": {"status": 200},
                    "response_headers_to_add": [
                        {"header": {"key": name, "value": f"%REQ({of})%"}}
                        for name, of in (
                            ("x-within-ms", "x-envoy-expected-rq-timeout-ms"),
                            ("x-user", "x-user"),
                        )
                    ],
                },
                early_header_mutation_extensions=[REMOVE_FORWARDED_FOR],
                use_remote_address=True,
                internal_address_config={
                    "cidr_ranges": [{"address_prefix": "127.0.0.1", "prefix_len": 32}]
                },
            ),
        ]
        clusters = [
            {
                "name": name,
                **kwargs,
                "load_assignment": {
                    "cluster_name": name,
                    "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address(port)}}]}],
                },
            }
            for name, port, kwargs in (
                ("regent_http", http_port, {}),
                ("login", login, {}),
                (istio_gateway.AGENT_CLUSTER, grpc_port, HTTP2),
            )
        ]
        super().__init__(
            folder,
            f"envoy{variant}.yaml",
            {
                "10000": self.by_grpc,
                "8080": service,
                "7421": grpc_port,
                # Without a circuit on the route, authz-routes select one.
                **({} if variant else {'{circuit: "payments"}': "{}"}),
                "0.5s" if variant else "0.2s": f"{10 * SLOW}s",
            },
            static_resources={"listeners": listeners, "clusters": clusters},
        )
        self.argv += ["--file-flush-interval-msec", "50"]


@pytest.fixture(scope="module")
def envoy(tmp_path_factory):
    """Yields a running Envoy with a controller and an agent behind it."""
    folder, grpc_port = str(tmp_path_factory.mktemp("envoy")), free_port()
    peers.peer("envoy")
    with running_fleet(0) as fleet:
        bundle = make_bundle(folder + "/eu", POLICIES)
        fleet.regent_json("bundle", "push", bundle, "--region", "eu")
        fleet.regent_json("circuit", "put", KEY, "-", stdin="service: payments\n")
        example = manual_example("regent-agent", "PROXIES")
        agent = fleet.agent(
            "n1",
            "eu",
            "--config",
            write(
                folder,
                "agent.yaml",
                example.replace("7421", str(grpc_port)).replace("=cart]", "=payments]"),
            ),
        )
        proxy = Envoy(folder, grpc_port, agent.http)
        proxy.fleet, proxy.agent, proxy.grpc_port = fleet, agent, grpc_port
        proxy.start()
        try:
            proxy.wait()
            wait_until(
                lambda: agent.peek("payments").get("settings"),
                60,
                "the agent has the circuit's settings",
            )
            wait_until(
                lambda: agent.get("/health")["policy"]["ready"], 60, "the agent has the policy"
            )
            yield proxy
        finally:
            proxy.kill()


def get(port, path, body=None, content_type="application/json", **headers):
    """Sends a GET, or a POST with a body, through Envoy and returns (status, headers, text)."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20 * SLOW)
    try:
        connection.request(
            "POST" if body else "GET",
            path,
            body,
            {"Host": "shop.example", "Content-Type": content_type, **headers},
        )
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def test_allowed_request_gets_circuit_settings(envoy):
    for path in ("/pay", "/cart/pay?x=1"):
        status, headers, _ = get(envoy.by_grpc, path)
        assert (status, headers["x-within-ms"]) == (200, "250")
    status, headers, _ = get(envoy.by_grpc, "/other")
    assert (status, headers["x-within-ms"]) == (200, "15000")
    assert get(envoy.by_http, "/cart")[0] == 200


@pytest.mark.main_path
@pytest.mark.parametrize("example", ["envoy.yaml", "envoy-authz.yaml", "envoy-runtime.yaml"])
def test_example_uses_nothing_that_envoy_has_removed_or_deprecated(example):
    path = pathlib.Path(SOURCE, "contrib/integrations/envoy", example)
    command = [peers.peer("envoy"), "--mode", "validate", "-l", "warn", "-c", path]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    assert not re.search(r"\[(warning|error|critical)\]", result.stdout + result.stderr)


@pytest.mark.main_path
def test_open_circuit_denies_until_released(envoy):
    envoy.fleet.regent_json("circuit", "override", KEY, "open", "--for", "1h")
    wait_until(lambda: not envoy.agent.peek("payments")["allow"], 20, "the circuit is open")
    for port, path, denied in (
        (envoy.by_grpc, "/pay", 503),
        (envoy.by_grpc, "/cart", 503),
        (envoy.by_istio, "/cart", 503),
        (envoy.by_http, "/cart", 429),
    ):
        status, headers, text = get(port, path)
        assert status == denied, text
        assert 0 < int(headers["retry-after"]) <= 3600
        assert json.loads(text) == {"circuit": "payments", "state": "open", "reason": "forced open"}
    assert get(envoy.by_grpc, "/other")[0] == 200
    envoy.fleet.regent_json("circuit", "release", KEY)
    wait_until(lambda: get(envoy.by_grpc, "/pay")[0] == 200, 20, "the circuit closes")
    assert get(envoy.by_http, "/cart")[0] == 200


@pytest.mark.main_path
def test_access_log_reports_outcomes(envoy):
    """Each request counts once, because the agent has already counted its own denials."""

    def outcome_count(result="accepted"):
        return envoy.agent.metric(f'regent_agent_outcomes_total{{result="{result}"}}')

    for port in (envoy.by_grpc, envoy.by_istio):
        before = outcome_count()
        assert get(port, "/cart")[0] == 200
        wait_until(lambda: outcome_count() > before, 20, "the access log entry arrives")
    assert outcome_count("stale") == 0


@pytest.mark.main_path
def test_istio_gateway_keeps_its_own_authorization_and_access_log(envoy):
    def statuses():
        return [
            get(envoy.by_istio, istio_gateway.PRIVATE)[0],
            get(envoy.by_istio, istio_gateway.BLOCKED, authorization="ann")[0],
            get(envoy.by_istio, istio_gateway.PRIVATE, authorization="ann")[0],
        ]

    def logged():
        lines = map(str.split, envoy.gateway_log.read_text().splitlines())
        paths = istio_gateway.PRIVATE, istio_gateway.BLOCKED
        return sorted(int(line[1]) for line in lines if line[0] in paths)

    assert statuses() == [401, 403, 200]
    envoy.fleet.regent_json("circuit", "override", KEY, "open", "--for", "1h")
    try:
        wait_until(lambda: not envoy.agent.peek("payments")["allow"], 20, "the circuit is open")
        assert statuses() == [401, 403, 503]  # Only a client that may call learns the state.
    finally:
        envoy.fleet.regent_json("circuit", "release", KEY)
        wait_until(lambda: get(envoy.by_grpc, "/pay")[0] == 200, 20, "the circuit closes")
    wait_until(lambda: logged() == [200, 401, 401, 403, 403, 503], 20, logged)


def test_two_gateways_of_a_namespace_get_two_filters():
    def name(value):
        return istio_gateway.envoy_filter("--gateway", f"shop/app={value}")["metadata"]["name"]

    assert [name("web"), name("Admin_2")] == ["regent-web", "regent-admin-2"]


def test_istio_filter_only_appends_to_lists():
    """A flush interval, for one, would add entries to the gateway's own logs and metrics."""
    before = istio_gateway.connection_manager("login", "/dev/null")
    after = istio_gateway.patch(before, istio_gateway.envoy_filter())
    del after["@type"]
    for key in "http_filters", "access_log":
        after[key] = [each for each in after[key] if each["name"] != "regent"]
    assert after == before


@pytest.mark.main_path
def test_opa_envoy_plugin_policy_authorizes_requests(envoy):
    status, headers, _ = get(envoy.by_grpc, "/other/x")
    assert (status, headers["x-user"], headers["x-path"]) == (200, "GET", "other")
    for port in (envoy.by_grpc, envoy.by_http):
        assert get(port, "/admin")[0] == 403
        status, _, text = get(port, "/admin/a%20b?x=1")
        assert (status, text) == (401, "login required")
        # This evaluation is too long for the event loop and runs on a worker thread.
        assert get(port, "/admin/count")[0] == 418
    assert envoy.agent.metric('regent_agent_request_checks_total{result="failed"}') == 0


def test_client_errors_do_not_pass_a_proxy_that_fails_open(envoy):
    for port in (envoy.by_grpc, envoy.by_istio, envoy.by_http):
        for path, status in (
            ("//admin", 403),
            ("/%61dmin", 403),
            ("/conflict", 403),
            ("/x/../admin", 403 if port == envoy.by_istio else 400),  # Istio normalizes it.
            ("/admin;x", 400),
            ("/admin/%zz", 400),
            ("/x?a;b", 400),
            ("http://shop.example/admin", 403),
        ):
            assert get(port, path)[0] == status, path
    assert get(envoy.by_http, "/admin?" + "a&" * 600)[0] == 431


def test_authorization_fails_closed_and_circuit_breaking_fails_open(envoy, tmp_path):
    form = b"--B\r\nContent-Disposition: form-data; name=role\r\n\r\n\xff\r\n--B--\r\n"
    strict = Envoy(str(tmp_path), envoy.grpc_port, envoy.agent.http, "-authz").start()
    try:
        strict.wait()
        assert get(strict.by_grpc, "/admin/../other")[0] == 200
        for port in (strict.by_grpc, strict.by_istio):
            assert get(port, "/other", b"{")[0] == 400
            assert get(port, "/other", form, "multipart/form-data; boundary=B")[0] == 403
            assert get(port, "/other")[0] == 200
        assert get(strict.by_istio, "/x%2F..%2Fadmin")[0] == 403
        assert get(strict.by_istio, "/cart//private")[0] == 401
        envoy.agent.kill()
        for proxy, status in ((strict, 503), (envoy, 200)):
            assert get(proxy.by_grpc, "/other")[0] == status
            assert get(proxy.by_istio, "/other")[0] == status
            assert get(proxy.by_istio, istio_gateway.PRIVATE)[0] == 401
    finally:
        strict.kill()
        if not envoy.agent.is_running():
            envoy.agent.start()


@pytest.mark.parametrize("variant,status", [("", 200), ("-authz", 503)])
def test_istio_gateway_runs_although_the_mesh_lacks_the_agents(
    tmp_path, monkeypatch, variant, status
):
    monkeypatch.setattr(istio_gateway, "AGENT_CLUSTER", "another")
    proxy = Envoy(str(tmp_path), free_port(), free_port(), variant).start()
    try:
        proxy.wait()
        assert get(proxy.by_istio, "/cart")[0] == status
    finally:
        proxy.kill()
