"""The page that every controller serves, in a real Chromium. Most of it against a
stand-in (standin.py), which has the nights that no test can wait for; then against real
controllers. PICTURE=FILE keeps what README.md shows."""
import http.client
import json
import os
import threading
import time

import browser
import pytest
import standin
from fleet import QUICK, is_sanitized, make_bundle, until
from standin import CHECKOUT, NOW, PAYMENTS

PICTURE = os.environ.get("PICTURE")

HERE = "location.hash"
PRESSED = "document.activeElement.innerText"


@pytest.fixture(scope="module")
def chromium():
    made = browser.Browser()
    yield made
    made.close()


def get(dev, path, **headers):
    """(status, headers, body), as it is sent."""
    controller, = dev.controllers.values()
    connection = http.client.HTTPConnection("127.0.0.1", controller.http)
    connection.request("GET", path, headers={
        name.replace("_", "-"): value for name, value in headers.items()})
    answer = connection.getresponse()
    body = answer.read()
    connection.close()
    return answer.status, answer.getheaders(), body


@pytest.fixture(scope="module")
def page(dev):
    """What a real controller answers for the page."""
    return {path: get(dev, path, Accept_Encoding="gzip")[1:]
            for path in ("/", "/favicon.ico")}


@pytest.fixture
def night(page, chromium):
    """A bad one, as the page shows it. The console must stay silent."""
    if is_sanitized():
        pytest.skip("tests only JavaScript, so a sanitizer adds nothing")
    made = standin.Standin(page)
    try:
        chromium.look()
        chromium.errors()
        chromium.open(made.url)
        chromium.sees("Calls to payments are cut off in eu")
        chromium.sees("frontend")
        yield made
        assert chromium.errors() == []
    finally:
        made.close()


def test_it_is_small_kept_and_closed_to_strangers(dev, page):
    headers, body = page["/"]
    headers = dict(headers)
    assert headers["Content-Encoding"] == "gzip" and len(body) < 25000
    assert "frame-ancestors 'none'" in headers["Content-Security-Policy"]
    assert "unsafe" not in headers["Content-Security-Policy"]
    assert headers["X-Content-Type-Options"] == "nosniff"
    assert get(dev, "/", Accept_Encoding="gzip",
               If_None_Match=headers["ETag"])[0] == 304
    assert b"requires gzip" in get(dev, "/")[2]


def test_the_keys_do_what_they_say(night, chromium):
    chromium.press("j")
    chromium.wait(f"{PRESSED}.startsWith('Calls to payments')")
    chromium.press("j", "j", "k")
    chromium.wait(f"{PRESSED}.startsWith('checkout has fewer')")
    chromium.press("c")
    chromium.sees("Copied", "#toast")
    chromium.press("Enter")
    chromium.sees("checkout has 7 of 8 replicas", "h1")
    chromium.press("2")
    chromium.sees("Version 14 is active in eu", "h1")
    chromium.press("3")
    chromium.sees("2 of 3 controllers are up", "h1")
    chromium.press("Escape")
    chromium.sees("Calls to payments", "h1")
    chromium.press("?")
    chromium.sees("next or previous row", "#keys")
    chromium.press("Escape", "1")
    chromium.wait("!document.querySelector('#keys').open")
    chromium.press("/")
    chromium.wait("document.activeElement.id === 'filter'")


def test_a_filter_finds_by_words_of_key_kind_and_need(night, chromium):
    chromium.press("/", "override")
    chromium.wait("document.querySelectorAll('a.row').length === 1")
    chromium.sees("search", "a.row")
    chromium.press(*["\ue003"] * 8, "us circuit")
    chromium.sees("smtp", "a.row")
    assert chromium.run("document.activeElement.id") == "filter"
    chromium.click("[data-mode=targets]")
    chromium.sees("No matches", ".rows")


def test_a_chosen_time_is_in_the_address_and_stays(night, chromium):
    chromium.go("/" + CHECKOUT)
    chromium.sees("Policy input")
    chromium.press("Left", "Left", "Left")
    chromium.wait(f"{HERE}.endsWith('{CHECKOUT}@2026-12-21T02:51:00Z')")
    chromium.sees("the policy proposed 5, and the decision was 6: circuit payments is open")
    chromium.sees("Input not stored")
    before = chromium.text(".lead")
    chromium.click("[data-span='3600']")
    chromium.wait("document.querySelector('[data-span=\"3600\"]').ariaPressed === 'true'")
    night.tell("decision", {"key": CHECKOUT})
    chromium.wait("!view.stale")
    assert chromium.text(".lead") == before
    assert chromium.run(PRESSED) == "1 h"  # it keeps the focus
    chromium.click(".timeline")
    chromium.wait(f"!{HERE}.endsWith('02:51:00Z')")


def test_an_unusual_target_has_a_sign_and_says_what_it_had(night, chromium):
    key = "eu/shop/deployment/cart"
    night.alerts.insert(3, {
        "severity": 1, "status": "anomaly", "key": key, "since": NOW - 600,
        "title": "cart is to have 40 replicas, which is unusual",
        "text": "It had about 4 to 6 at this hour of the last 7 days.",
        "cmd": f"regent explain target {key}"})
    chromium.open(night.url)
    chromium.sees("cart is to have 40 replicas")
    assert chromium.run("document.querySelector('.alerts use[href=\"#anomaly\"]')"
                        ".getBoundingClientRect().width") > 0
    chromium.go("/" + key)
    chromium.sees("It had about 4 to 6 at this hour", ".head")


def test_what_is_not_known_is_a_gap(night, chromium):
    chromium.go("/" + CHECKOUT)
    chromium.sees("p99 latency")
    assert chromium.run("document.querySelector('.metric').getAttribute('d')"
                        ".match(/M/g).length") == 2


def test_it_is_live_and_keeps_its_place(night, chromium):
    chromium.look(height=500)
    chromium.run("document.querySelector('.alerts-title').scrollIntoView()")
    chromium.click("[data-copy='regent cluster status']")
    place = chromium.run("scrollY")
    night.alerts = [{**n, "text": "It is new."} for n in night.alerts]
    night.tell("now", night.overview())
    chromium.sees("It is new.")
    assert chromium.run("scrollY") == place
    assert chromium.run(PRESSED).strip() == "regent cluster status"


def test_it_says_how_long_the_controller_is_silent(night, chromium):
    night.deaf = True
    night.hang_up()
    # What it had sent may still be heard now.
    chromium.wait("(lastContactMs = Date.now() - 20000, updateHeader(), "
                  "$('header').innerText.includes('No response from this controller for 2'))")
    chromium.sees("Calls to payments", "h1")  # what was known stays
    errors = until(chromium.errors, 20, "it asks again")
    night.deaf = False
    night.alerts = []
    chromium.sees("All systems healthy", "h1")
    chromium.wait("!document.querySelector('header .critical')")
    assert "503" in errors[0]
    chromium.errors()  # those that came meanwhile


def test_nobody_who_looks_away_holds_a_connection(night, chromium):
    look = """(Object.defineProperty(document, 'hidden', {value: a[0], configurable: true}),
        document.dispatchEvent(new Event('visibilitychange')))"""
    chromium.wait("!streamAbort.signal.aborted")
    chromium.run(look, True)
    assert chromium.run("streamAbort.signal.aborted")
    night.alerts = []
    chromium.run(look, False)
    chromium.sees("All systems healthy", "h1")


def test_who_comes_from_elsewhere_is_asked_for_a_token(night, chromium):
    night.token = "Bearer 5f0c"
    chromium.open(night.url)
    chromium.sees("this takes a token")
    assert "401" in chromium.errors()[0]
    chromium.click("[name=token]")
    chromium.press("5f0c", "Enter")
    chromium.sees("Calls to payments are cut off in eu", "h1")


def test_text_of_others_stays_text(night, chromium):
    bad = "<img src=x onerror=alert(1)>\"'><script>document.title='no'</script>"
    night.alerts[0].update(title=bad, text=bad, cmd=bad)
    night.annotations[0].update(short=bad, text=bad, user=bad)
    night.tell("now", night.overview())
    chromium.sees("<img src=x onerror=alert(1)>", "h1")
    assert chromium.run("document.querySelectorAll('img, main script').length") == 0
    assert chromium.run("document.title").endswith("Regent")


def test_what_a_version_in_shadow_would_have_done_last_night(night, chromium):
    night.alerts.append({"severity": 2, "status": "shadow", "region": "eu",
                        "title": "Version 15 of eu runs in shadow"})
    night.tell("now", night.overview())
    chromium.sees("Version 15 of eu runs in shadow")
    chromium.click(".alerts a[href='#/policies/eu']")
    chromium.sees("version 15 decided differently 900 of 2,160 times (41.7%)")
    chromium.sees("01:00 to 02:30: fewer replicas. On average it proposed 7 in total, "
                  "against 10 by version 14 (30% fewer).", ".periods")
    chromium.sees(f"{PAYMENTS}\t02:41\tdenies calls\tallows calls\t1", ".analysis table")
    chromium.sees(f"{CHECKOUT}\t01:20\t7\t4\t540", ".analysis table")
    chromium.sees("From version 14 to 15")
    chromium.sees("it becomes a canary in 60 min")
    chromium.sees("regent rollout abort --region eu")


def test_a_link_to_last_evening_opens_a_time_line_that_has_it(night, chromium):
    chromium.run(f"location.hash = '/{CHECKOUT}@2026-12-20T21:30:00Z'")
    chromium.sees("24 h", "[data-span][aria-pressed=true]")
    chromium.sees("21:30:00", ".lead")


def test_no_link_puts_words_into_a_command(night, chromium):
    chromium.go("/policies/nowhere")
    chromium.sees("bundle push DIR --region nowhere")
    chromium.run("location.hash = '/policies/x%0Areboot%0A'")
    chromium.sees("Calls to payments are cut off in eu", "h1")


VIEWS = ["/", "/" + CHECKOUT, "/" + PAYMENTS, "/policies", "/cluster"]

# The least contrast of any text with what is behind it.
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


def test_it_can_be_read_by_day_and_by_night_on_a_phone_too(night, chromium):
    for view in VIEWS:
        chromium.go(view)
        for width in (1280, 412):
            for scheme in ("light", "dark"):
                chromium.look(width, scheme=scheme)
                assert chromium.run(CONTRAST) >= 4.5, (view, scheme)
            assert chromium.run("document.documentElement.scrollWidth") \
                <= width, view


def test_ten_thousand_targets_are_few_elements(night, chromium):
    night.many = 10000
    chromium.open(night.url)
    chromium.sees("8,888 targets")
    chromium.click("[data-group='ap/team-01']")
    chromium.sees("api-1040")
    chromium.run("scrollTo(0, 3600)")
    chromium.sees("ap/team-04")
    assert chromium.run("document.querySelectorAll('*').length") <= 1000


def test_who_may_act_does_so_with_a_note(night, chromium):
    assert chromium.run("document.querySelector('[data-act]')") is None
    night.fixed["whoami"] = {"name": "oncall", "can_write": True,
                         "roles": {"*": "viewer", "eu": "operator"}}
    chromium.open(night.url + "#/us/shop/deployment/cart")
    chromium.sees("cart has")
    assert chromium.run("document.querySelector('[data-act]')") is None
    chromium.go("/" + PAYMENTS)
    chromium.sees("Force …")
    chromium.click("[data-act=force]")
    chromium.click("dialog .primary")
    assert night.posted == []  # it has no note
    chromium.press("incident 42")
    chromium.wait("document.querySelector('[name=note]').value === 'incident 42'")
    chromium.click("dialog .primary")
    chromium.sees("Done", "#toast")
    (path, headers, said), = night.posted
    assert path == "/v1/regent/actions/force" and headers["Regent-Act"] == "1"
    assert said == {"key": PAYMENTS, "state": "open", "for_s": 3600,
                    "note": "incident 42"}


def calls(agents, rows, ended):
    """What applications tell their agents, until the end."""
    while not ended.wait(.25):
        for agent in agents:
            agent.outcomes(*rows)


@pytest.fixture
def traffic():
    """traffic(agents, rows): in the background; a test may change the rows."""
    ended, threads = threading.Event(), []

    def begin(agents, rows):
        threads.append(threading.Thread(target=calls, args=(agents, rows, ended)))
        threads[-1].start()
    yield begin
    ended.set()
    for thread in threads:
        thread.join()


def row(name, count, ms, ok=True):
    return {"target": name, "ok": ok, "duration_ms": ms, "count": count}


def test_a_newcomer_reads_what_is_wrong_and_why(make_fleet, chromium, traffic, tmp_path):
    """Real controllers, of which one that does not lead shows the page."""
    seconds = 100 if PICTURE else 0
    fleet = make_fleet(3, *QUICK, "--scaling-interval", "1000", "--anonymous-data-api")
    bundle = make_bundle(str(tmp_path), data={"thresholds": {"latency_ms": 800}})
    leader = fleet.leader()
    other = next(c for c in fleet.controllers.values() if c is not leader)
    chromium.look(1280, 720, "dark")
    chromium.open(f"http://127.0.0.1:{other.http}/")
    chromium.sees("No targets or circuits yet")
    leader.ask_json("bundle", "push", bundle, "--region", "eu", "--note", "first")
    agents = [fleet.agent(f"node-{i}", "eu") for i in (1, 2, 3)]
    for i, name in enumerate(("checkout", "search", "cart"), 1):
        leader.ask_json("target", "put", f"eu/shop/deployment/{name}", "-", stdin=(
            f"min: 1\nmax: 10\nreplicas: {i + 1}\nactuator: {{agent: node-{i}}}\n"))
    leader.ask_json("circuit", "put", PAYMENTS, "-", stdin=json.dumps(
        {"service": "payments", "min_volume": 50, "open_ms": 600000}))
    chromium.sees("All systems healthy")
    paid = {"circuit": "payments", "ok": True, "count": 10}
    rows = [row("checkout", 9, 240), row("search", 7, 310), row("cart", 5, 90), paid]
    traffic(agents, rows)
    time.sleep(seconds * .5)
    leader.ask_json("target", "set", "eu/shop/deployment/search", "5", "--for", "2h",
                    "--note", "until the fix is out")
    time.sleep(seconds * .15)
    make_bundle(str(tmp_path), data={"thresholds": {"latency_ms": 700}})
    leader.ask_json("bundle", "push", bundle, "--region", "eu", "--note", "sooner")
    time.sleep(seconds * .05)
    rows[0], paid["ok"] = row("checkout", 9, 1100), False
    chromium.sees("Calls to payments are cut off in eu", "h1")
    chromium.sees("search is set to 5")
    time.sleep(seconds * .3)
    chromium.sees("is above 700 ms", ".rows")
    if PICTURE:
        chromium.picture(PICTURE)
    chromium.go("/" + CHECKOUT)
    chromium.sees("Policy input")
    chromium.sees("limit 700 ms")
    chromium.sees("is above 700 ms", ".explanation")
    assert chromium.errors() == []


def test_an_open_page_tells_of_a_lost_leader_and_a_lost_majority(make_fleet, chromium):
    """Of real controllers, on a phone; and that all is well again."""
    fleet = make_fleet(3, *QUICK)
    leader = fleet.leader()
    shown, other = fleet.followers()
    chromium.look(412)
    chromium.open(f"http://127.0.0.1:{shown.http}/")
    chromium.sees("All systems healthy", "h1")
    leader.kill()
    chromium.sees(f"Controller {leader.id} is down", "h1")
    other.kill()
    chromium.sees("The cluster has no leader", "h1")
    chromium.sees("no leader", "header")
    assert "0 targets" not in chromium.text()  # what is not known is no zero
    assert chromium.run("document.documentElement.scrollWidth") <= 412
    if PICTURE:
        chromium.picture(PICTURE)
    for c in leader, other:
        c.start()
    chromium.sees("All systems healthy", "h1")
    chromium.errors()  # it asked while nobody led
