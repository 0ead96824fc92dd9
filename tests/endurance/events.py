"""What happens to the shop in two hours.

An event is a generator. It acts on the Run, and yields the minute of its period at which it goes on.
Its docstring appears in the timeline.
"""
import dataclasses
import json
import shutil

from harness.fleet import program
from shop import CHECKOUT_WORK_S, CONTROLLERS, NODES, RULES, guide


def start(_run):
    """Visitors arrive at services that have their minimum size."""
    yield 0


def surge(run):
    """The load in eu triples for five minutes."""
    run.load_factors["eu"] = 3
    yield 5
    run.load_factors["eu"] = 1
    run.note("The surge ends.")


def slower_release(run):
    """A release makes checkout in eu twice as slow, and stays."""
    run.shop.write_file(NODES["eu"], "/etc/checkout-work-s", str(2 * CHECKOUT_WORK_S))
    # At SIGHUP, gunicorn replaces its worker gracefully. It is the older process on its port.
    script = """for address in $(pgrep -af 'gunicor[n].*checkout$' | grep -o '127[0-9.:]*' | sort -u)
        do kill -HUP $(pgrep -of "^python3.*$address") && sleep 5; done"""
    run.shop.hosts.ssh(NODES["eu"], script)
    yield 0


def refusing_dependency(run):
    """The payment provider of eu refuses connections for four minutes."""
    run.shop.hosts.ssh(NODES["eu"], "systemctl stop payments")
    yield 4
    run.shop.hosts.ssh(NODES["eu"], "systemctl start payments")
    run.note("The payment provider is back.")


def hanging_dependency(run):
    """The payment provider of us hangs for four minutes."""
    run.shop.hosts.ssh(NODES["us"], "systemctl kill --signal STOP payments")
    yield 4
    run.shop.hosts.ssh(NODES["us"], "systemctl kill --signal CONT payments")
    run.note("The payment provider is back.")


def freeze(run):
    """A change freeze holds eu for ten minutes, in which its load halves for five."""
    run.note(run.shop.set_freeze(True))
    run.load_factors["eu"] = 0.5
    yield 5
    run.load_factors["eu"] = 1
    yield 10
    run.note("The freeze ends.")
    run.note(run.shop.set_freeze(False))


def bad_rule(run):
    """An approved rule leaves web in us too few replicas, and is rolled back after four minutes."""
    rules = RULES["us"] | {"budget": 'at_most["the budget"] := 2 if input.deployment == "web"'}
    run.note(run.shop.push_rules("us", rules, "--approve 'we must save money'"))
    yield 4
    run.note(run.shop.regent("bundle rollback --region us"))


def lost_controller(run):
    """The leader's machine is lost for good, as the load in us doubles. A new one replaces it."""
    shop = run.shop
    lost = CONTROLLERS[json.loads(shop.regent("cluster status --json"))["leader"] - 1]
    run.move_console_from(lost)
    config = shop.hosts.ssh(lost, "cat /etc/regent/regentd.yaml")
    run.save_journal(lost, f"{lost}-lost")
    shop.hosts.power_off(lost)
    run.load_factors["us"] = 2
    yield 4
    run.load_factors["us"] = 1
    yield 6
    run.note(f"The operator replaces {lost}.")
    shop.hosts.boot(lost)
    shop.write_file(lost, "/etc/regent/regentd.yaml", config)
    shop.hosts.run(guide("tls", "Write a controller's certificates")[0])
    shop.wait_for_members()


def write_next_archive(hosts):
    """Copies the archive to /opt/next, with the daemons of the simulated next version."""
    folder = shutil.copytree(hosts.opt / "regent", hosts.opt / "next", symlinks=True)
    for name in "regentd", "regent-agent":
        shutil.copy(program(f"tests/system/{name}-next"), folder / "lib/regent" / name)
    checksums = "find . -type f ! -name SHA256SUMS -exec sha256sum {} + >lib/regent/SHA256SUMS"
    hosts.run(f"cd {folder} && {checksums}")


def upgrade(run):
    """The operator upgrades all controllers and agents, and later raises the cluster format."""
    shop = run.shop
    write_next_archive(shop.hosts)
    shop.regent("cluster backup before-upgrade.backup")
    for host in *CONTROLLERS, *NODES.values():
        run.move_console_from(host)
        run.note(f"{host}: " + shop.hosts.ssh(host, "/opt/next/install.sh"))
        shop.wait_for_members()
    yield 5
    run.note(shop.regent("cluster raise-format"))


def quiet(_run):
    """Nothing happens."""
    yield 0


@dataclasses.dataclass
class Event:
    """An event, and what Regent may do about it. Problems are named as history.label() does."""

    function: object
    minutes: int  # The length of its period, which includes the recovery.
    harms: tuple = ()  # The regions in which calls may fail.
    harm_minutes: int = 0  # The time from its start after which no call may fail.
    needs_person: str = ""  # The problem that must be notified, because only a person can end it.
    effects: tuple = ()  # The further problems that may be notified with it.


def outage(function, region):
    effects = (
        f"circuit_open {region}/circuit/checkout",
        f"high_error_rate {region}/checkout",
        f"high_error_rate {region}/web",
    )
    return Event(function, 12, (region,), 5, f"circuit_open {region}/circuit/payments", effects)


CEILING_EFFECTS = "high_error_rate us/web", "target_overloaded us/web"

# Where a scale-out ends the harm, it gets the two minutes that the guide to notifications allows.
EVENTS = {
    each.function.__name__: each
    for each in (
        Event(start, 10, ("eu", "us"), 2),
        Event(surge, 15, ("eu",), 2),
        Event(slower_release, 10, ("eu",), 3),  # The release itself takes some of this time.
        outage(refusing_dependency, "eu"),
        outage(hanging_dependency, "us"),
        Event(freeze, 14, needs_person="target_at_max eu/mail"),
        Event(bad_rule, 12, ("us",), 5, "target_at_max us/web", CEILING_EFFECTS),
        Event(lost_controller, 15, ("us",), 2, "member_down"),
        Event(quiet, 10),
        Event(upgrade, 10),
    )
}
