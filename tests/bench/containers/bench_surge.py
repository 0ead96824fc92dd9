"""Measures what a sudden load costs, with uWSGI behind HAProxy on a real Docker Engine and kubelet.

    clients -> HAProxy -> containers or pods <- regent-agent <- regentd
                  `-----------------------------^

A trial is one round of one twin in surge/scenarios.py. The trials overlap, but their events come
one after another, so that few containers start at once. The script needs root, and runs the
programs in $builddir. It prints the arguments of `row` in contrib/bench, after SIGTERM for the
finished trials. These files in the output directory are kept up to date:

    rows.txt, rounds.txt     the medians, and the values of each round
    surge.svg                the manual's chart of the part `kubelet`
    progress.log             the timetable, the use of the CPU, and the clients' longest delay
    TRIAL/series.tsv         the calls and the size in each second since the event
    TRIAL/orders.tsv         each change of the size, with its reason
    TRIAL/*.jsonl            `regent decisions`, and `regent explain` every 10 s
    logs/                    the daemons' logs
"""
import asyncio
import contextlib
import json
import pathlib

from autoscaler import AGENT_FLAGS, REGION, read_targets
from compose import PROJECT
from harness import namespaces
from harness.docker_engine import DockerEngine
from harness.fleet import OK, Fleet, run_regent, wait_until, write
from harness.kubelet import PODS_CPU_WEIGHT
from schedule import WORKERS
from surge import proxy, results, scalers, scenarios
from surge.platforms import PLATFORMS, project_arguments
from surge.runner import Runner, main, raise_priority
from surge.trial import Trial

# These settings of the private network namespace save CPU time. In particular, Docker reads all
# tracked connections whenever a container ends.
NETWORK_SETTINGS = {
    "bridge/bridge-nf-call-iptables": b"0",
    "ipv6/conf/default/disable_ipv6": b"1",
    "netfilter/nf_conntrack_tcp_timeout_close": b"1",
    "netfilter/nf_conntrack_tcp_timeout_time_wait": b"1",
}


class Testbed(Runner):
    """The platforms, Regent with default settings, and the trials."""

    def __init__(self, options, twins):
        super().__init__(options, results.Results())
        for setting, value in NETWORK_SETTINGS.items():
            with contextlib.suppress(FileNotFoundError):
                pathlib.Path("/proc/sys/net", setting).write_bytes(value)
        engine = DockerEngine(f"{self.output}/logs").start("--iptables=false", "--log-driver=none")
        self.platforms = {
            name: PLATFORMS[name](engine) for name in sorted({twin.platform for twin in twins})
        }
        # Starts of containers must not delay the clients, proxies, running replicas or Regent.
        raise_priority()
        next(namespaces.CGROUPS.glob("*/docker/cpu.shares")).write_text(str(1024 * PODS_CPU_WEIGHT))
        self.trials = [Trial(self, twin, i) for i in range(options.rounds) for twin in twins]
        self.fleet = Fleet(1, "--db-max-size", "1GiB")
        self.fleet.controllers[1].log = f"{self.output}/logs/regentd.log"
        self.fleet.start()
        plugin = engine.plugin_program()
        for name in {trial.agent for trial in self.trials}:
            self.start_agent(name, plugin)
        assert run_regent("init", project := f"{self.output}/{PROJECT}").code == OK
        (self.proposed,) = read_targets(f"{project}/targets.yaml").values()

    def start_agent(self, name, plugin):
        flags = ["--config", f"{self.output}/{name}.yaml", *AGENT_FLAGS]
        for platform in self.platforms.values():
            flags += platform.agent_flags()
        agent = self.fleet.agent(name, REGION, *flags, hook=(), start=False)
        trials = [
            each for each in self.trials if (each.agent, each.twin.scaler) == (name, "regent")
        ]
        command = [plugin, *project_arguments(trials)]
        config = {
            "plugins": [{"name": "docker", "command": command, "namespaces": [PROJECT]}],
            "sources": {"scrape": [each for trial in trials for each in proxy.scrapes(trial)]},
        }
        write(self.output, f"{name}.yaml", json.dumps(config, indent=2))
        agent.log = f"{self.output}/logs/{name}.log"
        wait_until(agent.start().feed, 30, agent.log_text)

    def target(self, trial):
        """Returns the target of `regent init`, with the changes that the tutorial asks for."""
        return self.proposed | {
            "mode": "enforce",
            "max": scenarios.REPLICAS_MAX,
            "concurrency": WORKERS,
            "slo": {"p99_latency": f"{scenarios.SLO_S}s"},
            "actuator": {"agent": trial.agent, **trial.platform.actuator(trial.name)},
        }

    async def regent(self, *args):
        result = await asyncio.to_thread(self.fleet.controllers[1].regent, *args)
        assert result.code == OK, result
        return result.out

    async def read_decisions(self, trial):
        await scalers.read_decisions(trial)


if __name__ == "__main__":
    main(__doc__, Testbed, scenarios.TWINS, scenarios.SEPARATE_PARTS)
