"""Measures what a sudden load costs, with uWSGI behind HAProxy on a real Docker Engine and kubelet.

    clients -> HAProxy -> containers or pods <- regent-agent <- regentd
                  `-----------------------------^

A trial is one round of one twin in surge/scenarios.py. The trials overlap, but their events come
one after another, so that few containers start at once. The script needs root, and runs the
programs in $builddir. It prints the arguments of `row` in contrib/bench, after SIGTERM for the
finished trials. These files in the output directory are kept up to date:

    rows.txt, rounds.txt     the medians, and the values of each round
    surge.svg                the chart of the part `kubelet`
    progress.log             the timetable, the use of the CPU, and the clients' longest delay
    TRIAL/series.tsv         the calls and the size in each second since the event
    TRIAL/orders.tsv         each change of the size, with its reason
    TRIAL/*.jsonl            `regent decisions`, and `regent explain` every 10 s
    logs/                    the daemons' logs
"""
import contextlib
import json
import pathlib

from autoscaler import AGENT_FLAGS, REGION, read_targets
from compose import PROJECT
from harness import namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import OK, Fleet, run_regent, wait_until, write
from harness.kubelet import PODS_CPU_WEIGHT
from surge import results, scenarios
from surge.platforms import PLATFORMS, agent_name, project_arguments
from surge.timetable import Timetable, main
from testbed import raise_priority

# These settings of the private network namespace save CPU time. In particular, Docker reads all
# tracked connections whenever a container ends.
NETWORK_SETTINGS = {
    "bridge/bridge-nf-call-iptables": b"0",
    "ipv6/conf/default/disable_ipv6": b"1",
    "netfilter/nf_conntrack_tcp_timeout_close": b"1",
    "netfilter/nf_conntrack_tcp_timeout_time_wait": b"1",
}


def start_agent(testbed, fleet, name, plugin, platforms):
    flags = ["--config", f"{testbed.output}/{name}.yaml", *AGENT_FLAGS]
    for platform in platforms:
        flags += platform.agent_flags()
    agent = fleet.agent(name, REGION, *flags, hook=(), start=False)
    proxies = [proxy for platform in platforms for proxy in platform.proxies.values()]
    proxies = [proxy for proxy in proxies if agent_name(proxy.trial) == name]
    for proxy in proxies:
        proxy.agent_port = agent.http
    proxies = [proxy for proxy in proxies if proxy.trial.twin.scaler == "regent"]
    command = [plugin, *project_arguments(proxy.trial for proxy in proxies)]
    config = {
        "plugins": [{"name": "docker", "command": command, "namespaces": [PROJECT]}],
        "sources": {"scrape": [each for proxy in proxies for each in proxy.scrapes()]},
    }
    write(testbed.output, f"{name}.yaml", json.dumps(config, indent=2))
    agent.log = f"{testbed.logs}/{name}.log"
    wait_until(agent.start().feed, 30, agent.log_text)


async def set_up(testbed, twins):
    """Starts the platforms, and Regent with default settings."""
    for setting, value in NETWORK_SETTINGS.items():
        with contextlib.suppress(FileNotFoundError):
            pathlib.Path("/proc/sys/net", setting).write_bytes(value)
    engine = DockerEngine(testbed.logs).start("--iptables=false", "--log-driver=none")
    names = sorted({twin.platform for twin in twins})
    platforms = {name: PLATFORMS[name](testbed, engine) for name in names}
    # Starts of containers must not delay the clients, proxies, running replicas or Regent.
    raise_priority()
    next(namespaces.CGROUPS.glob("*/docker/cpu.shares")).write_text(str(1024 * PODS_CPU_WEIGHT))
    rounds = [(twin, i) for i in range(testbed.options.rounds) for twin in twins]
    timetable = Timetable(testbed, platforms, rounds, results.Results())
    fleet = Fleet(1, "--db-max-size", "1GiB")
    fleet.controllers[1].log = f"{testbed.logs}/regentd.log"
    testbed.run_regent = fleet.start().controllers[1].regent
    plugin = engine.plugin_program()
    for name in set(map(agent_name, timetable.trials)):
        start_agent(testbed, fleet, name, plugin, platforms.values())
    assert run_regent("init", project := f"{testbed.output}/{PROJECT}").code == OK
    for platform in platforms.values():
        (platform.proposed_target,) = read_targets(f"{project}/targets.yaml").values()
    return timetable


if __name__ == "__main__":
    main(__doc__, set_up, scenarios.TWINS, scenarios.SEPARATE_PARTS)
