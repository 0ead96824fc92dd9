"""Compares the dashboard with the CLI, in a browser and on real daemons: each size, time, author
and reason, and the effect of each action."""

import json
import re
import threading
import time
from collections.abc import Iterator

import pytest
from browser import Browser
from dashboard_charts import eventually
from harness.fleet import Fleet, skewed_clock, wait_until, write

WEB, TOKEN = "eu/shop/deployment/web", "a" * 40


@pytest.fixture
def start_fleet(make_fleet, tmp_path):
    """Returns start_fleet(*options), in whose fleet TOKEN belongs to the operator ann."""

    def start(*options: str) -> Fleet:
        tokens = tmp_path / "tokens"
        tokens.write_text(f"user {TOKEN} ann\n")
        tokens.chmod(0o600)
        fleet = make_fleet(1, "--http-tokens", str(tokens), *options)
        fleet.regent_json("auth", "role", "grant", "ann", "operator")
        return fleet

    return start


def sign_in(chromium: Browser, fleet: Fleet) -> None:
    chromium.emulate()
    chromium.open(f"http://127.0.0.1:{fleet.any().http}/#token={TOKEN}")
    chromium.wait_for_text("Health:")


def put(fleet: Fleet, key: str, **spec) -> None:
    fleet.regent_json("target", "put", key, "-", stdin=json.dumps(spec))


def push(fleet: Fleet, folder, rule: str, note: str) -> None:
    write(str(folder), "limits.rego", f"package rules.limits\n\n{rule}\n")
    fleet.regent_json("bundle", "push", str(folder), "--region", "eu", "--note", note)


def changes(fleet: Fleet) -> list[dict]:
    """Returns the changes of WEB's size as the CLI lists them, oldest first."""
    return fleet.regent("target", "history", WEB, "--since", "7d", "--json").lines()


def wait_for_size(fleet: Fleet, size: int) -> None:
    wait_until(lambda: [c["desired"] for c in changes(fleet)[-1:]] == [size], 60, f"size {size}")


def clock(time_ns: int, pattern: str = "%H:%M:%S") -> str:
    return time.strftime(pattern, time.gmtime(time_ns // 10**9))


def as_shown(reason: str) -> str:
    return reason.replace(" -> ", " → ")


def open_dialog(chromium: Browser, action: str) -> None:
    chromium.wait("!view.loading && !!$(a[0])", f"[data-act={action}]")
    chromium.click(f"[data-act={action}]")


def confirm(chromium: Browser, note: str, replicas: int | None = None) -> None:
    if replicas is not None:
        chromium.run("$('[name=replicas]').value = a[0]", replicas)
    chromium.click("[name=note]")
    chromium.press(note, "Enter")


def wait_until_done(chromium: Browser) -> None:
    chromium.wait("!$('dialog[open]')")


def plotted_sizes(chromium: Browser) -> list[int]:
    """Reads the desired sizes from the chart's line and the labels of its axis."""
    path, ((low, _), (high, top)) = chromium.run(
        """[$('.timeline .desired').getAttribute('d'), [0, 2].map(i =>
        document.querySelectorAll('[data-lane=replicas] .value-tick')[i])
        .map(e => [+e.getAttribute('y'), +e.textContent])]"""
    )
    sizes = [round((float(y) - low) / (high - low) * top) for y in re.findall(r"V([\d.]+)", path)]
    return [size for i, size in enumerate(sizes) if i == 0 or size != sizes[i - 1]]


def step_back(chromium: Browser) -> bool:
    """Selects the previous decision, and returns False if there is none."""
    before = chromium.run("location.hash")
    chromium.run("$('[data-go=\"-1\"]').click()")
    chromium.wait("!view.loading")
    return chromium.run("location.hash") != before


def assert_explains(chromium: Browser, change: dict) -> None:
    lead, (before, after) = chromium.text(".lead"), (change["before"], change["desired"])
    assert re.search(rf"{clock(change['time'])} .*\b(chose|was) {after}\b", lead), (lead, change)
    assert as_shown(change["reason"]) in lead, (lead, change)
    assert f"{before} → {after} at " in chromium.text(".explanation .small")


def assert_steps_through(chromium: Browser, expected: list[dict]) -> None:
    """Steps back from the present, and finds exactly the changes `expected`."""
    expected = list(expected)
    while step_back(chromium):
        if "Recorded change" in chromium.text(".explanation .small"):
            assert_explains(chromium, expected.pop())
    assert expected == []


def assert_pages_equal_the_cli(chromium: Browser, fleet: Fleet) -> None:
    """Compares the present size and the last change, and all sizes in the chart."""

    def compare() -> bool:
        listed = changes(fleet)
        last, row = listed[-1], f"a.row[href='#/{WEB}']"
        size = re.search(r"(\d+) replicas? \(", fleet.regent("explain", "target", WEB).out)[1]
        chromium.navigate("/")
        chromium.wait("!!$(a[0])", row)
        assert chromium.text(f"{row} [data-column=size] b").split()[-1] == size
        described = (
            f"Scaled {last['before']} → {last['desired']} at {clock(last['time'], '%H:%M')}: "
            + as_shown(last["reason"])
        )
        assert chromium.text(f"{row} .description").startswith(described)
        chromium.navigate("/" + WEB)
        assert chromium.text(".last-change").startswith(described)
        assert re.search(rf"\b{size} replicas?$", chromium.text("h1"))
        link = (
            f"Last recorded change: {last['before']} → {last['desired']} at {clock(last['time'])}"
        )
        assert link in chromium.text(".explanation .small")
        assert plotted_sizes(chromium)[-len(listed) :] == [c["desired"] for c in listed]
        return True

    eventually(compare)


@pytest.fixture
def queue() -> Iterator:
    """Yields queue(agent, depth), which reports depth["now"] and runs the ordered replicas."""
    stopping = threading.Event()

    def report(agent, depth: dict) -> None:
        while not stopping.wait(0.25):
            agent.post("/v1/signals", {"target": "web", "gauges": {"jobs": depth["now"]}})
            agent.observe(([{"desired": 1}] + agent.hook_calls())[-1]["desired"])

    threads = []

    def begin(agent, depth: dict) -> None:
        threads.append(threading.Thread(target=report, args=(agent, depth)))
        threads[-1].start()

    yield begin
    stopping.set()
    for thread in threads:
        thread.join()


def test_surges_overrides_and_stops_equal_the_cli(start_fleet, queue, chromium, tmp_path):
    fleet, depth = start_fleet(), {"now": 300}
    metrics = [{"name": "jobs", "per_replica": 100}]
    put(fleet, WEB, min=1, max=1000, actuator={"agent": "n1"}, metrics=metrics)
    queue(fleet.agent("n1", "eu"), depth)
    sign_in(chromium, fleet)
    wait_for_size(fleet, 3)

    def has_surged() -> bool:
        """A tick can come before the surge, so the load rises until one is decided."""
        fleet.wait_ticks("scale", 2)
        size = changes(fleet)[-1]["desired"]
        depth["now"] *= 3
        wait_until(lambda: changes(fleet)[-1]["desired"] > size, 60, "the size rises")
        return any(c["reason"].startswith("in a surge") for c in changes(fleet))

    wait_until(has_surged, 200, "a surge is decided between two ticks")
    assert_pages_equal_the_cli(chromium, fleet)
    floor = depth["now"] // 100 + 3
    push(fleet, tmp_path / "bundle", f'at_least["the sale"] := {floor}', "a sale")
    wait_for_size(fleet, floor)
    fleet.wait_ticks("scale", 1)
    assert_pages_equal_the_cli(chromium, fleet)

    open_dialog(chromium, "override_target")
    assert f"automatic scaling, now at {floor} replicas" in chromium.text("dialog")
    confirm(chromium, "a drill", floor + 1)
    wait_until_done(chromium)
    wait_for_size(fleet, floor + 1)
    assert_pages_equal_the_cli(chromium, fleet)
    override = fleet.regent_json("target", "show", WEB)["override"]
    assert (override["user"], override["note"]) == ("ann", "a drill")
    chromium.wait_for_text(f"Since {clock(override['time'], '%H:%M')}", ".head")
    chromium.wait_for_text("By ann: a drill", ".head")

    fleet.regent_json("target", "override", "--all", "--for", "1h", "--note", "an incident")
    chromium.wait_for_text("an incident", ".head")
    open_dialog(chromium, "release_target")
    confirm(chromium, "over")
    chromium.wait_for_text("takes precedence until it ends (", "dialog [role=alert]")
    chromium.click("dialog [data-close]")
    open_dialog(chromium, "override_target")
    assert "An emergency stop" in chromium.text("dialog")
    confirm(chromium, "more", floor + 5)
    chromium.wait_for_text("The emergency stop of all targets", "dialog [role=alert]")
    chromium.click("dialog [data-close]")
    fleet.wait_ticks("scale", 2)
    assert changes(fleet)[-1]["desired"] == floor + 1
    assert_pages_equal_the_cli(chromium, fleet)
    assert chromium.text("h1") == f"web has {floor + 1} replicas"

    fleet.regent_json("target", "release", "--all")
    wait_for_size(fleet, floor + 5)
    assert_pages_equal_the_cli(chromium, fleet)
    assert_steps_through(chromium, changes(fleet))

    # A click within the surge's second selects it, although the tick came later.
    surge = next(c for c in changes(fleet) if c["reason"].startswith("in a surge"))
    chromium.run(
        """(({ from, to }, chart) => chart.dispatchEvent(new MouseEvent('click', { bubbles: true,
        clientX: chart.getBoundingClientRect().left + +chart.dataset.left +
        (a[0] - from) / (to - from) * chart.dataset.plot })))(view.data, $('.timeline'))""",
        surge["time"] // 10**9 + 0.5,
    )
    chromium.wait("!view.loading")
    same_second = [c for c in changes(fleet) if clock(c["time"]) == clock(surge["time"])]
    assert as_shown(same_second[-1]["reason"]) in chromium.text(".lead")
    assert chromium.errors() == []


@pytest.mark.main_path
def test_rollback_applies_only_to_the_version_that_was_shown(start_fleet, chromium, tmp_path):
    fleet = start_fleet()
    for n in range(1, 5):
        push(fleet, tmp_path / "bundle", f'at_least["a floor"] := {n}', f"floor {n}")
    sign_in(chromium, fleet)

    def assert_shows_active(version: int, replaced: int) -> None:
        active = fleet.regent_json("bundle", "show", "--region", "eu")
        assert active["version"] == version
        chromium.wait_for_text(f"Version {version} is active in eu", "h1")
        assert chromium.text(".head p") == (
            f"Rolled back from version {replaced} at {clock(active['time'], '%H:%M')} "
            f"by {active['user']} (“{active['note']}”)."
        )

    chromium.navigate("/policies/eu")
    open_dialog(chromium, "rollback")
    assert re.search(r"Ends: version 4.*floor 4.*\s+Follows: version 3", chromium.text(".effect"))
    fleet.regent_json("bundle", "rollback", "--region", "eu", "--version", "2", "--note", "first")
    confirm(chromium, "second")
    chromium.wait_for_text("Nothing was changed", "dialog [role=alert]")
    assert chromium.run("$('dialog .primary').disabled")
    chromium.click("dialog [data-close]")
    assert_shows_active(2, 4)
    open_dialog(chromium, "rollback")
    confirm(chromium, "also bad")
    wait_until_done(chromium)
    assert_shows_active(1, 2)
    assert "by ann (“also bad”)" in chromium.text(".head p")
    open_dialog(chromium, "rollback")
    assert "Follows: no bundle" in chromium.text(".effect")
    confirm(chromium, "all bad")
    chromium.wait_for_text("No version is active in eu", "h1")
    chromium.wait_for_text("by ann (“all bad”)", ".head p")


def test_release_applies_only_to_the_override_that_was_shown(start_fleet, chromium):
    fleet = start_fleet("--scaling-interval", "1s")
    keys = [f"eu/shop/deployment/a{n}" for n in range(75)]
    targets = {key: {"min": 1, "max": 9, "replicas": 2} for key in (*keys, WEB)}
    fleet.regent_json("apply", "-f", "-", stdin=json.dumps({"targets": targets}))
    for key in *keys, WEB:
        fleet.regent_json("target", "override", key, "--replicas", "4", "--note", "a drill")
    sign_in(chromium, fleet)
    chromium.navigate("/" + WEB)
    chromium.wait_for_text("web is set to 4", ".head")
    open_dialog(chromium, "release_target")
    assert "Ends: the override to 4 replicas" in chromium.text(".effect")
    fleet.regent_json("target", "override", WEB, "--replicas", "7", "--note", "an incident")
    confirm(chromium, "the drill is over")
    chromium.wait_for_text("Nothing was changed", "dialog [role=alert]")
    assert "Ends: the override to 7 replicas" in chromium.text(".effect")
    assert fleet.regent_json("target", "show", WEB)["override"]["note"] == "an incident"

    # A decision changes the revision too, but leaves the dialog's text true.
    wait_for_size(fleet, 7)
    chromium.click("dialog .primary")
    wait_until_done(chromium)
    assert "override" not in fleet.regent_json("target", "show", WEB)


def test_held_override_asks_for_an_approval(start_fleet, chromium, tmp_path):
    fleet = start_fleet("--scaling-interval", "1s")
    for key in WEB, "eu/shop/deployment/jobs":
        put(fleet, key, min=1, max=8, replicas=8)
    push(fleet, tmp_path / "bundle", 'budget["db"] := {"max": 20}', "a budget")
    fleet.wait_ticks("scale", 3)
    sign_in(chromium, fleet)
    chromium.navigate("/" + WEB)
    open_dialog(chromium, "override_target")
    confirm(chromium, "a sale", 14)
    chromium.wait_for_text("jobs from 8 to 6", "dialog [role=alert]")
    assert "--approve" not in chromium.text("dialog")
    assert "override" not in fleet.regent_json("target", "show", WEB)
    chromium.press("jobs can wait", "Enter")
    chromium.wait_for_text("exceeds the target's max", "dialog [role=alert]")
    override = fleet.regent_json("target", "show", WEB)["override"]
    assert (override["replicas"], override["note"]) == (14, "a sale; approved: jobs can wait")


def test_chart_of_a_week_has_the_decisions_of_earlier_leaders(start_fleet, chromium, monkeypatch):
    """One day has so many decisions that those before it come from the history."""
    with monkeypatch.context() as patch:
        for name, value in skewed_clock("-6d").items():
            patch.setenv(name, value)
        fleet = start_fleet("--scaling-interval", "1s")
    put(fleet, WEB, min=1, max=9, replicas=2)
    controller = fleet.any()
    for offset, sizes in ("-5d", [3, 9]), ("-2d", [5]), ("-1d x10", [6, 7] * 105), ("+0", [4]):
        controller.stop()
        controller.env = skewed_clock(offset)
        fleet.start()
        fleet.wait_ticks("scale", 2)
        for size in sizes:
            fleet.regent_json("target", "override", WEB, "--replicas", str(size), "--note", offset)
            wait_for_size(fleet, size)
    fleet.wait_ticks("scale", 2)  # The chart ends before the current second.
    listed = changes(fleet)
    sign_in(chromium, fleet)
    chromium.navigate("/" + WEB)
    chromium.click("[data-span='604800']")
    chromium.wait_for_text("7 days", "[aria-pressed=true]")
    assert plotted_sizes(chromium) == [2] + [c["desired"] for c in listed]
    assert_steps_through(chromium, listed)
    for change in listed[1:3]:
        chromium.run("location.hash = a[0]", f"/{WEB}@{clock(change['time'], '%FT%TZ')}")
        chromium.wait_for_text(clock(change["time"], "%F %T"), ".lead")
    assert chromium.errors() == []


def test_database_has_neither_a_size_nor_an_action(start_fleet, chromium):
    fleet, database = start_fleet("--scaling-interval", "1s"), "eu/shop/database/postgres"
    put(fleet, database, service="postgres")
    put(fleet, WEB, min=1, max=9, replicas=2, depends_on=[database])
    fleet.wait_ticks("scale", 2)
    sign_in(chromium, fleet)
    chromium.wait_for_text("not scaled", f"a.row[href='#/{database}']")
    chromium.navigate("/graph/eu/shop")
    chromium.wait("$(a[0])?.textContent.includes('not scaled')", f"[data-key='{database}']")
    chromium.navigate("/" + database)
    assert chromium.text("h1") == "postgres is measured, and not scaled"
    assert chromium.run("$('[data-act], [data-lane=replicas], .lead')") is None
