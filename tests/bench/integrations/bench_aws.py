"""Measures what it costs one agent to observe 100 idle Auto Scaling groups in moto.

    bench_aws.py --build DIR [--instances N]

Each target is the one that the plugin proposes. Prints `KEY VALUE` lines: the calls to AWS per
minute, and the cores that the agent and the plugin use.
"""
import argparse
import json
import os
import sys
import time

GROUPS = 100
SECONDS = 120  # The plugin's longest cycle: the search for other autoscalers.


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
        return sum(map(int, file.read().rpartition(")")[2].split()[11:13])) / os.sysconf(
            "SC_CLK_TCK"
        )


def measure(fleet, aws, instances):
    from harness.fleet import wait_until, write
    from regent_plugins.aws.plugin import Plugin

    for i in range(GROUPS):
        aws.create_group(f"web-{i}", instances, MaxSize=2 * instances)
    pid_file = os.path.join(fleet.home, "plugin.pid")
    config = {
        "plugins": [
            {
                "name": "aws",
                "namespaces": ["shop"],
                "command": [
                    "/bin/sh",
                    "-c",
                    'echo $$ >"$0"; exec "$1" -m regent_plugins.aws',
                    pid_file,
                    sys.executable,
                ],
            }
        ]
    }
    agent = fleet.agent(
        "n1",
        "eu",
        "--config",
        write(fleet.home, "n1.yaml", json.dumps(config)),
        hook=(),
        env=aws.env,
    )
    for entry in Plugin(aws.session).discover():
        entry["metrics"][0]["plugin"]["name"] = "aws"
        key = f"eu/shop/asg/{entry['name']}"
        fleet.regent_json(
            "target",
            "put",
            key,
            "-",
            stdin=json.dumps(
                {
                    **{member: entry[member] for member in ("min", "max", "metrics")},
                    "mode": "observe",
                    "actuator": {"agent": "n1", "plugin": "aws", "resource": entry["resource"]},
                }
            ),
        )
    wait_until(
        lambda: fleet.leader().metric(f'regent_target_observed_replicas{{target="{key}"}}')
        == instances,
        120,
        "an observation",
    )
    time.sleep(2 * Plugin.interval_s)  # The first calls create the clients.
    with open(pid_file, encoding="utf-8") as file:
        pids = {"agent": agent.process.pid, "plugin": int(file.read())}
    before = {name: cpu_seconds(pid) for name, pid in pids.items()}
    aws.calls.clear()
    time.sleep(SECONDS)
    cores = {name: (cpu_seconds(pid) - before[name]) / SECONDS for name, pid in pids.items()}
    return {
        "calls": len(aws.calls) * 60 / SECONDS,
        "cores": sum(cores.values()),
        **{f"cores.{name}": used for name, used in cores.items()},
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--build", required=True, help="directory with the programs")
    parser.add_argument("--instances", type=int, default=5, help="instances of each group")
    args = parser.parse_args()
    os.environ["builddir"] = args.build
    from harness.aws_emulator import running_emulator
    from harness.fleet import Fleet

    fleet = Fleet(0)
    try:
        with running_emulator() as aws:
            for name, value in measure(fleet.start(), aws, args.instances).items():
                print(f"{name} {value:.4f}")
    finally:
        fleet.close()


if __name__ == "__main__":
    main()
