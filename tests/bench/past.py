#!/usr/bin/env python3
"""What another policy would have decided of many targets: how long that takes, and how
much memory. Prints `NAME VALUE` lines:

    past.py [DAYS]

With the programs of $builddir. A controller gets the history that fill_past makes (of
TARGETS, 1000), and `regent replay` goes through it beside that controller."""
import json
import os
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                "..", "system"))

from fleet import Fleet, make_bundle, program  # noqa: E402

TARGETS = int(os.environ.get("TARGETS", "1000"))
SIZES = ("--metrics-retention-size", "8192", "--history-retention-size", "8192")


def measured(words):
    """Of a command that must succeed: what it said, seconds, those of its processor, MiB."""
    begun = time.monotonic()
    with subprocess.Popen(words, stdout=subprocess.PIPE) as process:
        said = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, words
    return (said, time.monotonic() - begun, usage.ru_utime + usage.ru_stime,
            usage.ru_maxrss / 1024)


def main(days):
    it = Fleet(1, *SIZES).start()
    try:
        controller = it.any()
        bundle = make_bundle(tempfile.mkdtemp(dir=it.home))
        specs = {f"eu/past/deployment/t-{i}": {"min": 1, "max": 50}
                 for i in range(TARGETS)}
        controller.regent_json("bundle", "push", bundle, "--region", "eu")
        controller.regent_json("apply", "--create-region", "-f", "-",
                               stdin=json.dumps({"targets": specs}))
        controller.stop()
        subprocess.run([program("tests/bench/fill_past"), controller.folder, str(TARGETS),
                        str(days)], check=True)
        it.start()
        # Beyond a day it goes by minutes.
        said, wall, own, mib = measured([
            program("regent"), "replay", bundle, "--region", "eu", "--json",
            "--since", f"{max(days * 24, 25):.0f}h", "--socket", controller.socket])
        assert len(json.loads(said)["targets"]) == TARGETS
        for name, value in ("seconds", wall), ("processor", own), ("memory", mib):
            print(f"{name} {value:.1f}")
    finally:
        it.close()


if __name__ == "__main__":
    main(float(sys.argv[1]) if len(sys.argv) > 1 else 1)
