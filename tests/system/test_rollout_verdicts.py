"""Rolls out bad and good versions on a real controller and real agents. All cases run at once,
each in its own region with the targets cart and web and the circuits pay and mail.
"""
import contextlib
import dataclasses
import json
import threading

import pytest
from harness.fixtures import running_fleet
from harness.fleet import OK, save_requests, wait_until, write

CONSTANT = "desired_replicas := 10"
SMALLER = "desired_replicas := 7"
CART = 'desired_replicas := %d if input.deployment == "cart"\nelse := 10'
BY_LOAD = "desired_replicas := max([10, ceil(input.metrics.request_rate / 20)])"
OPEN = "open := input.metrics.error_rate > 0.2"
FAST = {"window": "10s", "short_window": "5s", "scale_down": {"stabilization": 0}}
# A step that must fail is endless, so that a stall cannot let it pass.
SHADOW = {"shadow": "1h"}
CANARY = {"shadow": "10s", "canary": "1h"}
SHORT = {"shadow": "10s", "canary": "10s"}


@dataclasses.dataclass
class Case:
    rules: dict
    candidate: dict
    state: str
    reason: str = ""
    baseline: dict = dataclasses.field(default_factory=dict)
    harm: dict = dataclasses.field(default_factory=dict)  # To half of a small target's calls.
    idle: tuple = ()


CASES = {
    "no-floor": Case(
        SHADOW,
        {"settings": {}},
        "failed",
        "10 -> 1",
        baseline={"scaling": "desired_replicas := 1", "settings": {"schedule": [{"min": 10}]}},
    ),
    "one-target": Case(SHADOW, {"scaling": CART % 1}, "failed", "cart"),
    "one-circuit": Case(
        SHADOW,
        {"breaker": 'open if input.service == "pay"\n' "else := input.metrics.error_rate > 0.2"},
        "failed",
        "pay",
    ),
    "timeout": Case(SHADOW, {"timeout": 2}, "failed", "timeout 2s -> 2ms"),
    "never-up": Case(
        SHADOW,
        {"settings": {"scale_up": {"select": "disabled"}}},
        "failed",
        baseline={"scaling": BY_LOAD},
    ),
    "never-open": Case(SHADOW, {"breaker": "open := false"}, "failed", "stress test"),
    "open-at-peak": Case(
        SHADOW,
        {
            "breaker": "open if input.metrics.request_rate > 150\n"
            "else := input.metrics.error_rate > 0.2"
        },
        "failed",
    ),
    "no-traffic": Case(
        SHORT,
        {"scaling": SMALLER},
        "inconclusive",
        "reports any load",
        idle=("cart", "web", "pay", "mail"),
    ),
    "idle-canary": Case(
        {**SHORT, "canary_objects": ["shop/deployment/cart"]},
        {"scaling": SMALLER},
        "inconclusive",
        "which is idle",
        idle=("cart",),
    ),
    "harmless": Case(SHORT, {"scaling": SMALLER}, "promoted"),
    "rule": Case(
        CANARY,
        {"scaling": SMALLER},
        "failed",
        "too slow",
        harm={"duration_ms": 80},
        baseline={"deny": "input.comparison.canary.during.p99_latency_ms > 40"},
    ),
    "errors": Case(CANARY, {"scaling": SMALLER}, "failed", "error rate 0% ->", harm={"ok": False}),
    "latency": Case(CANARY, {"scaling": CART % 7}, "failed", "cart: p", harm={"duration_ms": 9000}),
}
# Only web suffers, and it is not in the canary.
LATE = Case(
    {**SHORT, "canary_objects": ["shop/deployment/cart"]},
    {"scaling": SMALLER},
    "rolled_back",
    "web: error rate",
    harm={"ok": False},
)
GROWS = Case(
    SHORT, {"scaling": f"default {CONSTANT}\ndesired_replicas := data.external.size"}, "promoted"
)


class Region:
    def __init__(self, fleet, home, name, case):
        self.fleet, self.folder, self.name, self.case = fleet, home / name, name, case
        self.push()
        for target in "cart", "web":
            fleet.regent_json(
                "target",
                "put",
                f"{name}/shop/deployment/{target}",
                "-",
                stdin=f"{{min: 1, max: 50, replicas: 10, actuator: {{agent: {name}}}}}",
            )
        for circuit in "pay", "mail":
            fleet.regent_json(
                "circuit", "put", f"{name}/shop/circuit/{circuit}", "-", stdin=f"service: {circuit}"
            )
        self.agent = fleet.agent(name, name, *save_requests(self.folder), hook=())

    def push(self, **changes):
        version = {
            "scaling": CONSTANT,
            "breaker": OPEN,
            "timeout": 2000,
            "settings": {},
            "deny": "false",
            **self.case.baseline,
            **changes,
        }
        bundle = str(self.folder / "bundle")
        write(bundle, "s.rego", f"package scaling\n{version['scaling']}\n")
        write(
            bundle,
            "b.rego",
            f"package circuit_breaker\n{version['breaker']}\n"
            f'settings := {{"timeout": "{version["timeout"]}ms"}}\n',
        )
        write(
            bundle,
            "r.rego",
            f'package regent.rollout\ndeny contains "too slow" if {version["deny"]}\n',
        )
        write(
            bundle,
            "data.json",
            json.dumps(
                {
                    "regent": {
                        "rollout": {"replay": 0, **self.case.rules},
                        "targets": {"*": {**FAST, **version["settings"]}},
                    }
                }
            ),
        )
        result = self.fleet.any().regent(
            "bundle", "push", bundle, "--region", self.name, "--create-region", timeout="100s"
        )
        assert result.code == OK, result

    def size(self, target):
        with contextlib.suppress(FileNotFoundError):
            return json.loads((self.folder / f"{target}.json").read_text())["desired"]
        return 10

    def report(self):
        rows = []
        for name in {"cart", "web", "pay", "mail"} - set(self.case.idle):
            call = {
                "target" if name in ("cart", "web") else "circuit": name,
                "ok": True,
                "duration_ms": 20,
                "count": 50,
            }
            harmed = self.size(name) < 9 and (self.case is not LATE or name == "web")
            rows += [call, {**call, **(self.case.harm if harmed else {})}]
        if rows:
            self.agent.outcomes(*rows)

    def status(self):
        return self.fleet.regent_json("rollout", "status", "--region", self.name)[0]

    def wait_for_verdict(self):
        def is_expected(row):
            return row["state"] == self.case.state and self.case.reason in row.get("reason", "")

        wait_until(lambda: is_expected(self.status()), 180, lambda: f"not {self.status()}")


@pytest.fixture(scope="module")
def regions(tmp_path_factory):
    home, stopping = tmp_path_factory.mktemp("regions"), threading.Event()

    def report(region):
        while not stopping.wait(1):
            region.report()

    with running_fleet(0, "--scaling-interval", "1s") as fleet, contextlib.ExitStack() as stack:
        started = {
            name: Region(fleet, home, name, case)
            for name, case in {**CASES, "grows": GROWS, "late": LATE}.items()
        }
        for region in started.values():
            thread = threading.Thread(target=report, args=(region,))
            thread.start()
            stack.callback(thread.join)
        stack.callback(stopping.set)
        fleet.wait_ticks("scale", 12)
        for region in reversed(started.values()):
            region.push(**region.case.candidate)
        yield started


@pytest.mark.parametrize("name", CASES)
def test_verdict(regions, name):
    region = regions[name]
    region.wait_for_verdict()
    size = 7 if region.case.state == "promoted" else 10
    if name != "never-up":
        wait_until(
            lambda: region.size("web") == size
            and (region.case.idle or region.size("cart") == size),
            60,
            f"{size} replicas",
        )


def test_watch_keeps_added_capacity(regions):
    region = regions["grows"]
    region.wait_for_verdict()
    region.fleet.regent_json(
        "data",
        "put",
        "size",
        "-",
        "--region",
        "grows",
        "--approve",
        "a sale",
        "--timeout",
        "50s",
        stdin="40",
    )

    def verdicts():
        return {
            row["verdict"]
            for row in region.status()["comparison"].get("divergences", [])
            if "-> 40" in row["summary"]
        }

    assert wait_until(verdicts, 60, "the difference is listed") == {"passed"}


def test_regression_after_promotion_is_rolled_back(regions):
    region = regions["late"]
    region.wait_for_verdict()
    row = region.status()
    assert (row["active"], row["restored"]["late/shop/deployment/web"]) == (1, 10), row
    wait_until(lambda: region.size("web") == 10, 60, "the capacity is back")
    wait_until(
        lambda: "in late was rolled back" in region.fleet.regent("status").out, 60, "the alert"
    )
    assert region.case.reason in region.fleet.regent("cluster", "audit", "list", "--json").out
