"""Measures the time and memory of a backtest over many targets. Prints `NAME VALUE` lines.

    bench_backtest.py [DAYS]

generate_history fills a controller's directory for TARGETS targets (default 1000), and
`regent policy replay` then reads that history. The programs come from $builddir.
"""
import json
import os
import subprocess
import sys
import tempfile
import time

from harness.fleet import Fleet, make_bundle, program

TARGETS = int(os.environ.get("TARGETS", "1000"))
SIZES = ("--metrics-retention-size", "8GiB", "--history-retention-size", "8GiB")


def run_measured(argv):
    """Runs a command that must succeed. Returns its output, wall and CPU seconds, and peak
    MiB.
    """
    started = time.monotonic()
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as process:
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, argv
    return (
        output,
        time.monotonic() - started,
        usage.ru_utime + usage.ru_stime,
        usage.ru_maxrss / 1024,
    )


def main(days):
    cluster = Fleet(1, *SIZES).start()
    try:
        controller = cluster.any()
        bundle = make_bundle(tempfile.mkdtemp(dir=cluster.home))
        specs = {f"eu/past/deployment/t-{i}": {"min": 1, "max": 50} for i in range(TARGETS)}
        controller.regent_json("bundle", "push", bundle, "--region", "eu")
        controller.regent_json(
            "apply", "--create-region", "-f", "-", stdin=json.dumps({"targets": specs})
        )
        controller.stop()
        subprocess.run(
            [
                program("tests/bench/cluster/generate_history"),
                controller.folder,
                str(TARGETS),
                str(days),
            ],
            check=True,
        )
        cluster.start()
        # Ranges longer than a day use one-minute blocks.
        output, wall, cpu, mib = run_measured(
            [
                program("regent"),
                "policy",
                "replay",
                bundle,
                "--region",
                "eu",
                "--json",
                "--since",
                f"{max(days * 24, 25):.0f}h",
                "--socket",
                controller.socket,
            ]
        )
        assert len(json.loads(output)["targets"]) == TARGETS
        for name, value in ("seconds", wall), ("processor", cpu), ("memory", mib):
            print(f"{name} {value:.1f}")
    finally:
        cluster.close()


if __name__ == "__main__":
    main(float(sys.argv[1]) if len(sys.argv) > 1 else 1)
