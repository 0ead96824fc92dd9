"""What happens to the shop in two hours.

An event is a generator. It acts on the Run, and yields the minute of its period at which it goes on.
Its docstring appears in the timeline. Most periods have an event in each region, and none of the
two may affect the other.
"""
import collections
import dataclasses
import json
import shutil

from harness.fleet import program
from shop import CONTROLLERS, NODES, PYTHON, RULES, SERVICES, guide

SALE_FLOOR, BAD_CEILING = 4, 2


def start(_run):
    """Visitors arrive at services that have their minimum size."""
    yield 0


def surge(run):
    """The load in eu triples for five minutes."""
    run.load_factors["eu"] = 3
    yield 5
    run.load_factors["eu"] = 1
    run.note("The surge ends.")


def team_rollout(run):
    """The team shop in us rolls out a floor for its sale, as the guide to rollouts does."""
    rules = RULES["us/shop"] | {"sale": f'at_least["the sale"] := {SALE_FLOOR}'}
    run.note(run.shop.push_rules("us/shop", rules, "--shadow 2m --canary 5m"))
    yield 12
    run.note(run.shop.regent("rollout status --region us", check=False))


def slower_release(run):
    """A release makes checkout in eu twice as slow, and stays."""
    run.shop.deploy_checkout(NODES["eu"], slowdown=2)
    yield 0


def scanner(run):
    """A scanner sends web in us over ten times its usual requests, twice for two minutes."""
    for minute in 1, 4:
        yield minute
        run.note("The scanner starts.")
        run.shop.start_unit(NODES["us"], "scanner", f"{PYTHON} /opt/apps/scanner.py")
        yield minute + 2
        run.shop.hosts.ssh(NODES["us"], "systemctl is-active scanner && systemctl stop scanner")
        run.note("The scanner stops.")


def full_budget(run):
    """A large mailing takes all free database connections in eu, and the load then doubles."""
    run.mailing_factor = 6
    yield 3
    run.mailing_factor = 1
    run.note("The load doubles.")
    run.load_factors["eu"] = 2
    yield 6
    run.load_factors["eu"] = 1
    run.note("The load returns.")


def broken_replica(run):
    """One replica of web in us answers every call with 500, until Regent replaces it."""
    # The fault is that of the process, because a later replica can get its port.
    process = f"^python3 /opt/apps/web.py {SERVICES['web'].first_port}$"
    run.shop.hosts.ssh(NODES["us"], f"pid=$(pgrep -f '{process}') && touch /etc/broken-$pid")
    yield 0


def cold_deployment(run):
    """A release of checkout in eu starts three times as slow, and takes a minute to warm up."""
    run.shop.deploy_checkout(NODES["eu"], slowdown=2, warm_up_s=60)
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
    """An approved rule of the company leaves too few replicas in us, and is rolled back."""
    rule = f'at_most["the savings"] := {BAD_CEILING} if input.region == "us"'
    run.note(run.shop.push_rules("*", RULES["*"] | {"savings": rule}, "--approve 'to save money'"))
    yield 4
    run.note(run.shop.regent("bundle rollback --region '*'"))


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
    harms: tuple = ()  # The regions in which calls may fail.
    harm_minutes: int = 0  # The time from its start after which no call may fail.
    needs_person: str = ""  # The problem that must be notified, because only a person can end it.
    effects: tuple = ()  # The further problems that may be notified with it.
    cause: str = ""  # Words of the cause that its incident must have, if it has an incident.


def outage(function, region):
    """The team shop gets one incident for the outage of another team's service."""
    effects = f"circuit_open {region}/circuit/checkout", f"callee_in_trouble {region}/web"
    return Event(function, (region,), 5, f"circuit_open {region}/circuit/payments", effects)


# The events of a period begin together. Its minutes include the recovery.
Period = collections.namedtuple("Period", "minutes events")

# Where a scale-out ends the harm, it gets the two minutes that the guide to notifications allows.
# A release gets one more, because it takes some time itself.
# The load of full_budget doubles in minute 3.
PERIODS = {
    events[0].function.__name__: Period(minutes, events)
    for minutes, *events in (
        (10, Event(start, ("eu", "us"), 2)),
        (15, Event(surge, ("eu",), 2, cause="more calls"), Event(team_rollout)),
        (10, Event(slower_release, ("eu",), 3, cause="slower"), Event(scanner)),
        (12, outage(refusing_dependency, "eu")),
        (
            12,
            outage(hanging_dependency, "us"),
            Event(full_budget, ("eu",), 3 + 2, "target_at_max eu/mail", cause="budget"),
        ),
        (
            14,
            Event(freeze, needs_person="target_at_max eu/mail"),
            Event(broken_replica, ("us",), 2, cause="One replica"),
        ),
        (
            12,
            Event(
                bad_rule,
                ("us",),
                5,
                "target_at_max us/web",
                cause="of the bundle of * was activated",
            ),
            Event(cold_deployment, ("eu",), 3),
        ),
        (15, Event(lost_controller, ("us",), 2, "member_down")),
        (10, Event(quiet)),
        (10, Event(upgrade)),
    )
}
