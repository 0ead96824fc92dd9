"""Browser tests of what the dashboard shows of rules and their layers, on real controllers."""
from fake_dashboard_api import CHECKOUT
from harness.fleet import write


def test_real_rules_are_named_drawn_and_listed(make_fleet, chromium, tmp_path):
    fleet = make_fleet(0, "--scaling-interval", "1s", "--anonymous-data-api")
    rules = """package rules.shop

at_least["a <i>critical</i> service"] := 6
at_most["the database"] := 8
no_scale_in contains "a freeze" if input.labels.frozen
warn contains "a typo" if input.labels.teir
"""
    spec = "min: 1\nmax: 10\nreplicas: 2\nlabels: {frozen: 'yes'}"
    write(str(tmp_path), "shop.rego", rules)
    fleet.regent_json("target", "put", CHECKOUT, "-", stdin=spec)
    fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu", "--approve", "a test")
    chromium.emulate()
    chromium.open(f"http://127.0.0.1:{fleet.any().http}/")
    chromium.wait_for_text("a <i>critical</i> service (eu: shop.rego:3)", "a.row")
    chromium.navigate("/" + CHECKOUT)
    chromium.wait_for_text("6 replicas: a <i>critical</i> service (eu: shop.rego:3)", ".lead")
    chromium.wait_for_text("the database", ".rules")
    for shape in (".floor", ".ceiling", '[data-lane="hold: no scale-in"] rect'):
        chromium.wait(f"document.querySelector('.timeline {shape}') !== null")
    chromium.navigate("/policies/eu")
    for text in ("shop/checkout (decided)", "matches nothing", "<i>critical</i>"):
        chromium.wait_for_text(text, ".rules")
    assert chromium.errors() == []


def test_real_layers_are_listed_and_linked(make_fleet, chromium, tmp_path):
    fleet = make_fleet(0, "--scaling-interval", "1s", "--anonymous-data-api")
    fleet.regent_json("target", "put", CHECKOUT, "-", stdin="min: 1\nmax: 20\nreplicas: 8")
    for scope, rule in (
        (["*"], 'at_most["the company"] := 10'),
        (["eu"], 'at_least["the region"] := 2'),
        (["eu", "--namespace", "shop"], 'at_least["the sale"] := 15'),
    ):
        folder = str(tmp_path / scope[-1])
        write(folder, "limits.rego", f"package rules.limits\n\n{rule}\n")
        if len(scope) == 1:
            write(folder, "scaling.rego", "package scaling\n\ndesired_replicas := 8\n")
        fleet.regent_json("bundle", "push", folder, "--region", *scope, "--approve", "a test")
    chromium.emulate()
    chromium.open(f"http://127.0.0.1:{fleet.any().http}/#/policies/eu")
    chromium.wait_for_text("Replaces scaling of *", ".layers")
    chromium.click(".layers a[href='#/policies/eu/namespace/shop']")
    chromium.wait_for_text("Version 1 is active in eu/shop", "h1")
    for text in ("eu/shop: limits.rego:3", "checkout (overruled)", "*: limits.rego:3"):
        chromium.wait_for_text(text, ".rules")
    chromium.wait_for_text("the sale", ".diff")
    chromium.navigate("/policies/eu/namespace/blog")
    chromium.wait_for_text("eu/blog has no bundle", "h1")
    chromium.wait_for_text("the company", ".rules")
    chromium.navigate("/" + CHECKOUT)
    chromium.wait_for_text("by version 1 of *, version 1 of eu, version 1 of eu/shop")
    assert chromium.errors() == []
