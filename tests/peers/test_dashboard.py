"""Browser tests of the dashboard in a real Chromium.

Most run against fake_dashboard_api.py, and the last ones against real controllers.
PICTURE=FILE saves a screenshot for README.md.
"""
import http.client
import json
import os
import threading
import time

import browser
import pytest
import fake_dashboard_api
from fleet import FAST_ELECTION, is_sanitized, make_bundle, wait_until, write
from fake_dashboard_api import CHECKOUT, NOW, PAYMENTS

PICTURE = os.environ.get("PICTURE")

URL_HASH = "location.hash"
FOCUSED_TEXT = "document.activeElement.innerText"


@pytest.fixture(scope="module")
def shared_chromium():
    instance = browser.Browser()
    yield instance
    instance.close()


@pytest.fixture
def chromium(shared_chromium):
    """Discards the previous test's page, which reports errors once its server has stopped."""
    shared_chromium.open("about:blank")
    shared_chromium.errors()
    return shared_chromium


def get(dev, path, **headers):
    """Returns (status, headers, body) without decompressing the body."""
    controller, = dev.controllers.values()
    connection = http.client.HTTPConnection("127.0.0.1", controller.http)
    connection.request("GET", path, headers={
        name.replace("_", "-"): value for name, value in headers.items()})
    response = connection.getresponse()
    body = response.read()
    connection.close()
    return response.status, response.getheaders(), body


@pytest.fixture(scope="module")
def page(dev):
    """Returns the dashboard's static files as a real controller serves them."""
    return {path: get(dev, path, Accept_Encoding="gzip")[1:]
            for path in ("/", "/favicon.ico")}


@pytest.fixture
def backend(page, chromium):
    """Opens the dashboard on the fake API's incident. The test must log no console error."""
    if is_sanitized():
        pytest.skip("tests only JavaScript, so a sanitizer adds nothing")
    instance = fake_dashboard_api.FakeDashboardApi(page)
    try:
        chromium.emulate()
        chromium.errors()
        chromium.open(instance.url)
        chromium.wait_for_text("Calls to payments are blocked in eu")
        chromium.wait_for_text("frontend")
        yield instance
        assert chromium.errors() == []
    finally:
        instance.close()


def test_page_is_small_cacheable_and_has_security_headers(dev, page):
    headers, body = page["/"]
    headers = dict(headers)
    assert headers["Content-Encoding"] == "gzip" and len(body) < 29000
    assert "frame-ancestors 'none'" in headers["Content-Security-Policy"]
    assert "unsafe" not in headers["Content-Security-Policy"]
    assert headers["X-Content-Type-Options"] == "nosniff"
    assert get(dev, "/", Accept_Encoding="gzip",
               If_None_Match=headers["ETag"])[0] == 304
    assert b"requires gzip" in get(dev, "/")[2]


def test_keyboard_shortcuts_navigate(backend, chromium):
    chromium.press("j")
    chromium.wait(f"{FOCUSED_TEXT}.startsWith('Calls to payments')")
    chromium.press("j", "j", "k")
    chromium.wait(f"{FOCUSED_TEXT}.startsWith('checkout has fewer')")
    chromium.press("c")
    chromium.wait_for_text("Copied", "#toast")
    chromium.press("Enter")
    chromium.wait_for_text("checkout has 7 of 8 replicas", "h1")
    chromium.press("2")
    chromium.wait_for_text("Version 14 is active in eu", "h1")
    chromium.press("3")
    chromium.wait_for_text("2 of 3 controllers are up", "h1")
    chromium.press("Escape")
    chromium.wait_for_text("Calls to payments", "h1")
    chromium.press("?")
    chromium.wait_for_text("next or previous row", "#keys")
    chromium.press("Escape", "1")
    chromium.wait("!document.querySelector('#keys').open")
    chromium.press("/")
    chromium.wait("document.activeElement.id === 'filter'")


def test_filter_matches_key_kind_and_alert(backend, chromium):
    chromium.press("/", "override")
    chromium.wait("document.querySelectorAll('a.row').length === 1")
    chromium.wait_for_text("search", "a.row")
    chromium.press(*["\ue003"] * 8, "us circuit")
    chromium.wait_for_text("smtp", "a.row")
    assert chromium.run("document.activeElement.id") == "filter"
    chromium.click("[data-mode=targets]")
    chromium.wait_for_text("No matches", ".rows")


def test_selected_time_is_in_url_and_survives_updates(backend, chromium):
    chromium.navigate("/" + CHECKOUT)
    chromium.wait_for_text("Policy input")
    chromium.press("Left", "Left", "Left")
    chromium.wait(f"{URL_HASH}.endsWith('{CHECKOUT}@2026-12-21T02:51:00Z')")
    chromium.wait_for_text(
        "the policy proposed 5, and the decision was 6: circuit payments is open")
    chromium.wait_for_text("Input not stored")
    before = chromium.text(".lead")
    chromium.click("[data-span='3600']")
    chromium.wait("document.querySelector('[data-span=\"3600\"]').ariaPressed === 'true'")
    backend.publish("decision", {"key": CHECKOUT})
    chromium.wait("!view.stale")
    assert chromium.text(".lead") == before
    assert chromium.run(FOCUSED_TEXT) == "1 h"  # The button keeps the focus.
    chromium.click(".timeline")
    chromium.wait(f"!{URL_HASH}.endsWith('02:51:00Z')")


def test_anomaly_shows_icon_and_baseline(backend, chromium):
    key = "eu/shop/deployment/cart"
    backend.alerts.insert(3, {
        "severity": 1, "status": "anomaly", "key": key, "since": NOW - 600,
        "title": "cart has an unusual desired count of 40 replicas",
        "text": "The baseline is about 4 to 6 at this hour of the last 7 days.",
        "cmd": f"regent explain target {key}"})
    chromium.open(backend.url)
    chromium.wait_for_text("cart has an unusual desired count of 40 replicas")
    assert chromium.run("document.querySelector('.alerts use[href=\"#anomaly\"]')"
                        ".getBoundingClientRect().width") > 0
    chromium.navigate("/" + key)
    chromium.wait_for_text("The baseline is about 4 to 6 at this hour", ".head")


def test_missing_metrics_are_drawn_as_gap(backend, chromium):
    chromium.navigate("/" + CHECKOUT)
    chromium.wait_for_text("p99 latency")
    assert chromium.run("document.querySelector('.metric').getAttribute('d')"
                        ".match(/M/g).length") == 2


def test_forecast_band_is_drawn_above_the_load(backend, chromium):
    chromium.navigate("/" + CHECKOUT)
    chromium.wait_for_text("expected peak")
    band, load = (f"document.querySelector('.timeline .{name}')"
                  for name in ("forecast-band", "load"))
    assert chromium.run(f"{band}.getAttribute('d').match(/z/g).length") == 2
    assert chromium.run(f"{band}.getBBox().y < {load}.getBBox().y")


def test_live_update_keeps_scroll_position_and_focus(backend, chromium):
    chromium.emulate(height=500)
    chromium.run("document.querySelector('.alerts-title').scrollIntoView()")
    chromium.click("[data-copy='regent cluster status']")
    scroll_y = chromium.run("scrollY")
    backend.alerts = [{**n, "text": "It is new."} for n in backend.alerts]
    backend.publish("now", backend.overview())
    chromium.wait_for_text("It is new.")
    assert chromium.run("scrollY") == scroll_y
    assert chromium.run(FOCUSED_TEXT).strip() == "regent cluster status"


def test_lost_connection_is_shown_and_recovers(backend, chromium):
    backend.unavailable = True
    backend.close_streams()
    # An event that is still in flight can reset the time, so set it on every poll.
    chromium.wait("(lastContactMs = Date.now() - 20000, updateHeader(), "
                  "$('header').innerText.includes('No response from this controller for 2'))")
    chromium.wait_for_text("Calls to payments", "h1")  # The last known state stays visible.
    errors = wait_until(chromium.errors, 20, "the dashboard reconnects")
    backend.unavailable = False
    backend.alerts = []
    chromium.wait_for_text("All systems healthy", "h1")
    chromium.wait("!document.querySelector('header .critical')")
    assert "503" in errors[0]
    chromium.errors()  # Discard the errors of later reconnects.


def test_hidden_tab_closes_event_stream(backend, chromium):
    set_hidden = """(Object.defineProperty(document, 'hidden', {value: a[0], configurable: true}),
        document.dispatchEvent(new Event('visibilitychange')))"""
    chromium.wait("!streamAbort.signal.aborted")
    # One evaluation, because the retry loop replaces streamAbort soon afterwards.
    assert chromium.run(f"({set_hidden}, streamAbort.signal.aborted)", True)
    backend.alerts = []
    chromium.run(set_hidden, False)
    chromium.wait_for_text("All systems healthy", "h1")


def test_unauthenticated_user_is_prompted_for_token(backend, chromium):
    backend.token = "Bearer 5f0c"
    chromium.open(backend.url)
    chromium.wait_for_text("a token is required")
    assert "401" in chromium.errors()[0]
    chromium.click("[name=token]")
    chromium.press("5f0c", "Enter")
    chromium.wait_for_text("Calls to payments are blocked in eu", "h1")


def test_html_in_api_text_is_escaped(backend, chromium):
    bad = "<img src=x onerror=alert(1)>\"'><script>document.title='no'</script>\u202e"
    backend.alerts[0].update(title=bad, text=bad, cmd=bad)
    backend.annotations[0].update(short=bad, text=bad, user=bad)
    backend.publish("now", backend.overview())
    chromium.wait_for_text("<img src=x onerror=alert(1)>", "h1")
    chromium.wait_for_text("u202e", "h1")
    assert chromium.run("document.querySelectorAll('img, main script').length") == 0
    assert chromium.run("document.title").endswith("Regent")


def evidence_rows(chromium):
    """Returns the rows of a rollout's tables, as the CLI would print them without padding."""
    rows = chromium.run("[...document.querySelectorAll('.evidence tr:has(td)')]"
                        ".map(row => row.innerText)")
    return [" ".join(text.replace("→", "->").split()) for text in rows]


def test_shadow_rollout_shows_divergence(backend, chromium):
    backend.alerts.append({"severity": 2, "status": "shadow", "region": "eu",
                          "title": "Version 15 of eu runs in shadow"})
    backend.publish("now", backend.overview())
    chromium.wait_for_text("Version 15 of eu runs in shadow")
    chromium.click(".alerts a[href='#/policies/eu']")
    chromium.wait_for_text("running", ".rollout-steps [aria-current=step]")
    chromium.wait_for_text("01:00 to 02:30: fewer replicas. On average it proposed 7 in total, "
                           "against 10 by version 14 (30% fewer).", ".periods")
    assert evidence_rows(chromium) == [f"{PAYMENTS} passed 1 stays closed",
                                       f"{CHECKOUT} passed 540 7 -> 4 replicas"]
    chromium.wait_for_text("From version 14 to 15")
    chromium.wait_for_text("it becomes a canary in 60 min")
    chromium.wait_for_text("regent rollout abort --region eu")


def test_link_to_earlier_time_widens_timeline(backend, chromium):
    chromium.run(f"location.hash = '/{CHECKOUT}@2026-12-20T21:30:00Z'")
    chromium.wait_for_text("24 h", "[data-span][aria-pressed=true]")
    chromium.wait_for_text("21:30:00", ".lead")


def test_url_cannot_inject_text_into_command(backend, chromium):
    chromium.navigate("/policies/nowhere")
    chromium.wait_for_text("bundle push DIR --region nowhere")
    chromium.run("location.hash = '/policies/x%0Areboot%0A'")
    chromium.wait_for_text("Calls to payments are blocked in eu", "h1")


VIEWS = ["/", "/" + CHECKOUT, "/" + PAYMENTS, "/policies", "/cluster"]

# Computes the lowest WCAG contrast ratio between any text and its background.
CONTRAST = """(() => {
const light = c => { const [r, g, b] = c.match(/[\\d.]+/g).slice(0, 3)
	.map(v => (v /= 255) <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4);
	return .2126 * r + .7152 * g + .0722 * b; };
const behind = e => { for (; e; e = e.parentElement) { const c = getComputedStyle(e).backgroundColor;
	if (!/, 0\\)$/.test(c)) return c; } return getComputedStyle(document.documentElement).backgroundColor; };
return Math.min(...[...document.querySelectorAll('header *, main *')]
	.filter(e => [...e.childNodes].some(n => n.nodeType === 3 && n.data.trim()) && !e.matches('.time-label-text, option, title'))
	.map(e => { const s = getComputedStyle(e), a = light(e instanceof SVGElement ? s.fill : s.color), b = light(behind(e));
		return (Math.max(a, b) + .05) / (Math.min(a, b) + .05); })); })()"""


def test_contrast_and_width_hold_in_all_themes(backend, chromium):
    for view in VIEWS:
        chromium.navigate(view)
        for width in (1280, 412):
            for scheme in ("light", "dark"):
                chromium.emulate(width, scheme=scheme)
                assert chromium.run(CONTRAST) >= 4.5, (view, scheme)
            assert chromium.run("document.documentElement.scrollWidth") \
                <= width, view


def test_ten_thousand_targets_render_few_elements(backend, chromium):
    backend.n_generated = 10000
    chromium.open(backend.url)
    chromium.wait_for_text("8,888 targets")
    chromium.click("[data-group='ap/team-01']")
    chromium.wait_for_text("api-1040")
    chromium.run("scrollTo(0, 3600)")
    chromium.wait_for_text("ap/team-04")
    assert chromium.run("document.querySelectorAll('*').length") <= 1000


def test_action_requires_role_and_note(backend, chromium):
    assert chromium.run("document.querySelector('[data-act]')") is None
    backend.static_responses["whoami"] = {"name": "oncall", "can_write": True,
                         "roles": {"*": "viewer", "eu": "operator"}}
    chromium.open(backend.url + "#/us/shop/deployment/cart")
    chromium.wait_for_text("cart has")
    assert chromium.run("document.querySelector('[data-act]')") is None
    chromium.navigate("/" + PAYMENTS)
    chromium.wait_for_text("Force …")
    chromium.click("[data-act=force]")
    chromium.click("dialog .primary")
    assert backend.posted == []  # The required note is missing.
    chromium.press("incident 42")
    chromium.wait("document.querySelector('[name=note]').value === 'incident 42'")
    chromium.click("dialog .primary")
    chromium.wait_for_text("Done", "#toast")
    (path, headers, body), = backend.posted
    assert path == "/v1/regent/actions/force" and headers["Regent-Act"] == "1"
    assert body == {"key": PAYMENTS, "state": "open", "for_s": 3600,
                    "note": "incident 42"}


@pytest.mark.parametrize("role, offered", [("operator", ["abort"]),
                                           ("author", ["approve", "promote", "abort"])])
def test_rollout_actions_send_the_version_and_a_reason(backend, chromium, role, offered):
    backend.static_responses["whoami"] = {"name": "ann", "can_write": True, "roles": {"eu": role}}
    chromium.open(backend.url + "#/policies/eu")
    chromium.wait_for_text("Abort …")
    assert chromium.run("[...document.querySelectorAll('[data-act]')]"
                        ".map(button => button.dataset.act)") == offered
    for action in offered:
        chromium.click(f"[data-act={action}]")
        chromium.click("dialog .primary")  # The required reason is missing.
        chromium.press("a sale")
        chromium.wait("document.querySelector('[name=note]').value === 'a sale'")
        chromium.click("dialog .primary")
        chromium.wait("!document.querySelector('dialog[open]')")
    assert [(path, body) for path, _, body in backend.posted] == [
        (f"/v1/regent/actions/{action}", {"region": "eu", "version": 15, "note": "a sale"})
        for action in offered]


def report_outcomes(agents, rows, stopping):
    """Reports `rows` to every agent until `stopping` is set."""
    while not stopping.wait(.25):
        for agent in agents:
            agent.outcomes(*rows)


@pytest.fixture
def traffic():
    """Yields traffic(agents, rows), which reports in the background. Tests may edit `rows`."""
    stopping, threads = threading.Event(), []

    def begin(agents, rows):
        threads.append(threading.Thread(target=report_outcomes, args=(agents, rows, stopping)))
        threads[-1].start()
    yield begin
    stopping.set()
    for thread in threads:
        thread.join()


def row(name, count, ms, ok=True):
    return {"target": name, "ok": ok, "duration_ms": ms, "count": count}


def test_real_incident_is_shown_and_explained(make_fleet, chromium, traffic, tmp_path):
    """Uses real controllers; a follower serves the dashboard."""
    seconds = 100 if PICTURE else 0
    fleet = make_fleet(3, *FAST_ELECTION, "--scaling-interval", "1000", "--anonymous-data-api")
    bundle = make_bundle(str(tmp_path), data={"thresholds": {"latency_ms": 800}})
    leader = fleet.leader()
    other = next(c for c in fleet.controllers.values() if c is not leader)
    chromium.emulate(1280, 720, "dark")
    chromium.open(f"http://127.0.0.1:{other.http}/")
    chromium.wait_for_text("No targets or circuits yet")
    leader.regent_json("bundle", "push", bundle, "--region", "eu", "--note", "first")
    agents = [fleet.agent(f"node-{i}", "eu") for i in (1, 2, 3)]
    for i, name in enumerate(("checkout", "search", "cart"), 1):
        leader.regent_json("target", "put", f"eu/shop/deployment/{name}", "-", stdin=(
            f"min: 1\nmax: 10\nreplicas: {i + 1}\nactuator: {{agent: node-{i}}}\n"))
    leader.regent_json("circuit", "put", PAYMENTS, "-", stdin=json.dumps(
        {"service": "payments", "min_volume": 50, "open_ms": 600000}))
    chromium.wait_for_text("All systems healthy")
    paid = {"circuit": "payments", "ok": True, "count": 10}
    rows = [row("checkout", 9, 240), row("search", 7, 310), row("cart", 5, 90), paid]
    traffic(agents, rows)
    time.sleep(seconds * .5)
    leader.regent_json("target", "set", "eu/shop/deployment/search", "5", "--for", "2h",
                       "--note", "until the fix is out")
    time.sleep(seconds * .15)
    make_bundle(str(tmp_path), data={"thresholds": {"latency_ms": 700}})
    leader.regent_json("bundle", "push", bundle, "--region", "eu", "--note", "sooner")
    time.sleep(seconds * .05)
    rows[0], paid["ok"] = row("checkout", 9, 1100), False
    chromium.wait_for_text("Calls to payments are blocked in eu", "h1")
    chromium.wait_for_text("search is set to 5")
    time.sleep(seconds * .3)
    chromium.wait_for_text("is above 700 ms", ".rows")
    if PICTURE:
        chromium.screenshot(PICTURE)
    chromium.navigate("/" + CHECKOUT)
    chromium.wait_for_text("Policy input")
    chromium.wait_for_text("limit 700 ms")
    chromium.wait_for_text("is above 700 ms", ".explanation")
    assert chromium.errors() == []


def test_real_rollout_shows_the_same_evidence_as_the_cli(make_fleet, chromium, traffic, tmp_path):
    fleet = make_fleet(1, "--scaling-interval", "1000", "--anonymous-data-api")

    def push(replicas, *flags):
        write(str(tmp_path), "s.rego", f"package scaling\ndesired_replicas := {replicas}")
        fleet.regent_json("bundle", "push", str(tmp_path), "--region", "eu", *flags)

    def has_evidence():
        compared = fleet.regent_json("rollout", "status")[0]["compared"]
        return compared.get("divergences") and \
            compared.get("canary", {}).get("during", {}).get("calls")
    push(4)
    for name in ("cart", "search"):
        fleet.regent_json("target", "put", f"eu/shop/deployment/{name}", "-",
                          stdin="{min: 1, max: 9, replicas: 4}")
    traffic([fleet.agent("node-1", "eu")],
            [row("cart", 70, 33), row("cart", 1, 250, ok=False), row("search", 50, 12)])
    push(5, "--replay", "0", "--shadow", "3s", "--canary", "1h", "--approve", "a sale")
    wait_until(has_evidence, 90, "the canary has outcomes")
    fleet.regent_json("rollout", "abort", "--region", "eu")  # This freezes the figures.
    chromium.emulate()
    chromium.open(f"http://127.0.0.1:{fleet.any().http}/#/policies/eu/2")
    chromium.wait_for_text("stopped at canary")
    lines = [" ".join(line.split()) for line in fleet.regent("rollout", "status").out.splitlines()
             if line.startswith("    ") and not line.isupper()]
    counts = [line for line in lines if line.startswith("Objects:")]
    assert counts and all(line in chromium.text() for line in counts)
    assert sorted(evidence_rows(chromium) + counts) == sorted(lines)
    assert any(line.startswith("new version") and " ms" in line for line in lines), lines


def test_lost_leader_and_lost_quorum_are_shown(make_fleet, chromium):
    """Uses real controllers and a phone-sized screen, and also checks the recovery."""
    fleet = make_fleet(3, *FAST_ELECTION)
    leader = fleet.leader()
    result, other = fleet.followers()
    chromium.emulate(412)
    chromium.open(f"http://127.0.0.1:{result.http}/")
    chromium.wait_for_text("All systems healthy", "h1")
    leader.kill()
    chromium.wait_for_text(f"Controller {leader.id} is down", "h1")
    other.kill()
    chromium.wait_for_text("The cluster has no leader", "h1")
    chromium.wait_for_text("no leader", "header")
    assert "0 targets" not in chromium.text()  # An unknown count is not shown as zero.
    assert chromium.run("document.documentElement.scrollWidth") <= 412
    if PICTURE:
        chromium.screenshot(PICTURE)
    for c in leader, other:
        c.start()
    chromium.wait_for_text("All systems healthy", "h1")
    chromium.errors()  # Discard the errors from the time without a leader.
