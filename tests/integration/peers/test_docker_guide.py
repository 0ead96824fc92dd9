"""Runs the examples of the Docker guide, each on a real engine of its own."""
import os
import subprocess
import sys

from harness import SOURCE
from harness.docker_engine import skip_unless_supported
from harness.peers import installed


def test_first_example_of_the_guide_scales_to_the_size_that_it_states():
    skip_unless_supported()
    installed("nginx")
    subprocess.run([sys.executable, f"{os.path.dirname(__file__)}/docker_guide.py"], check=True)


def test_examples_of_the_guide_lose_no_call():
    skip_unless_supported()
    installed("nginx")
    script = f"{SOURCE}/tests/bench/containers/bench_drain.py"
    output = subprocess.check_output([sys.executable, script, "--removals=5"], text=True)
    rows = {name: float(value) for name, value, *_ in map(str.split, output.splitlines())}
    for platform in "compose", "swarm":
        assert rows[f"drain.{platform}.lost"] == 0 < rows[f"drain.{platform}.control.lost"], output
