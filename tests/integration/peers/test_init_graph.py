"""Tests the edges and the unscaled dependencies that `regent init` finds in a real Prometheus."""

import time

import pytest
import yaml
from harness.fleet import OK, run_regent, wait_until
from promql_stores import await_writes, running_store, write_series

SHOP, BANK = "eu/shop/deployment/", "eu/bank/deployment/"
DATABASE, CLIENT = "db_client_operation_duration_seconds", "http_client_request_duration_seconds"
GRAPH = "traces_service_graph_request"


def counter(name, rate=10, **labels):
    now = time.time()
    return [
        ({"__name__": name, **labels}, [(now - 15 * (20 - i), rate * 15 * i) for i in range(21)])
    ]


def histogram(name, **labels):
    series = counter(f"{name}_count", **labels) + counter(f"{name}_sum", 0.5, **labels)
    for le in "0.1", "1", "10", "+Inf":
        series += counter(f"{name}_bucket", le=le, **labels)
    return series


def own(name, space="shop"):
    return {"job": name, "namespace": space, "instance": f"{name}.{space}:80"}


def istio(source, destination, space="shop", rate=10):
    labels = {"source_canonical_service": source, "source_workload_namespace": "shop"}
    labels |= {"destination_canonical_service": destination, "reporter": "source"}
    return counter("istio_requests_total", rate, destination_workload_namespace=space, **labels)


def linkerd(source, destination):
    labels = {"deployment": source, "namespace": "shop", "dst_namespace": "shop"}
    return counter("request_total", direction="outbound", dst_deployment=destination, **labels)


def shop():
    names = "web", "cart", "search", "admin", "mail", "blog", "wiki", "auth", "grafana"
    services = [own(name) for name in names] + [own("ledger", "bank"), own("auth", "bank")]
    postgres = {"db_system_name": "postgresql", "server_address": "pg.example.com"}
    redis = {"db_system_name": "redis", "server_address": "localhost"}
    django = {"alias": "default", "vendor": "postgresql"}
    return [
        *(histogram("http_request_duration_seconds", code="200", **each) for each in services),
        istio("web", "cart"),
        istio("web", "ledger", "bank"),
        linkerd("cart", "search"),
        counter(f"{GRAPH}_total", client="admin", server="search"),
        histogram(CLIENT, server_address="search.shop.svc.cluster.local", **own("blog")),
        histogram(CLIENT, server_address="api.stripe.com", **own("cart")),
        histogram(DATABASE, **postgres, **own("cart")),
        histogram(DATABASE, **postgres, **own("ledger", "bank")),
        histogram(DATABASE, **redis, **own("search")),
        histogram("django_db_query_duration_seconds", **django, **own("blog")),
        histogram("django_db_query_duration_seconds", **django, **own("wiki")),
        histogram(
            f"{GRAPH}_client_seconds", client="mail", server="inbox", connection_type="database"
        ),
        # None of the following is certain, or is a call that its caller waits for.
        istio("web", "admin", rate=0),
        istio("web", "web"),
        istio("web", "search", "bank"),
        istio("unknown", "web"),
        istio("web", "grafana"),
        linkerd("cart", "search-v2"),
        counter(f"{GRAPH}_total", client="admin", server="auth"),
        counter(f"{GRAPH}_total", client="web", server="mail", connection_type="messaging_system"),
        histogram(
            f"{GRAPH}_client_seconds", client="cart", server="pg", connection_type="database"
        ),
        histogram(CLIENT, server_address="10.0.0.7", **own("admin")),
        histogram(CLIENT, server_address="cart-api", **own("admin")),
        histogram(CLIENT, server_address="other.shop", **own("admin")),
        histogram(DATABASE, db_system_name="mysql", server_address="my.sql", **own("cron")),
    ]


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    with running_store("prometheus", tmp_path_factory.mktemp("prometheus")) as port:
        write_series(port, [series for group in shop() for series in group])
        await_writes(port, time.time())
        yield f"http://127.0.0.1:{port}"


@pytest.mark.main_path
def test_init_writes_only_certain_edges_and_its_project_applies(url, tmp_path, make_fleet):
    project = tmp_path / "shop"
    result = run_regent("init", str(project), "--prometheus", url, "--region", "eu")
    assert result.code == OK and "Found 12 edges" in result.out, result
    targets = yaml.safe_load((project / "targets.yaml").read_text())["targets"]
    unscaled = {key: spec for key, spec in targets.items() if "max" not in spec}
    (postgres,) = (key for key in unscaled if key.endswith("/database/pg.example.com"))
    stripe = "eu/shop/external/api.stripe.com"

    edges = {key: set(spec["depends_on"]) for key, spec in targets.items() if "depends_on" in spec}
    assert edges == {
        SHOP + "web": {SHOP + "cart", BANK + "ledger"},
        SHOP + "cart": {SHOP + "search", postgres, stripe},
        SHOP + "admin": {SHOP + "search"},
        SHOP + "search": {"eu/shop/database/search-redis"},
        SHOP + "blog": {SHOP + "search", "eu/shop/database/blog-db"},
        SHOP + "wiki": {"eu/shop/database/wiki-db"},
        SHOP + "mail": {"eu/shop/database/inbox"},
        BANK + "ledger": {postgres},
    }
    assert set(unscaled) == {
        key for keys in edges.values() for key in keys if "/deployment/" not in key
    }
    assert targets[BANK + "ledger"]["caller_namespaces"] == ["shop"]
    assert {postgres.split("/")[1], *targets[postgres]["caller_namespaces"]} == {"shop", "bank"}

    fleet = make_fleet(0, "--prometheus-url", url, "--scaling-interval", "1s")
    result = fleet.regent("apply", "-f", str(project), "--name", "shop")
    assert result.code == OK, result
    for key in unscaled:

        def metrics(key=key):
            now = fleet.regent_json("explain", "target", key).get("now", {})
            return now.get("input", {}).get("metrics", {})

        wait_until(lambda: metrics().get("mean_latency_ms") == pytest.approx(50), 60, metrics)
