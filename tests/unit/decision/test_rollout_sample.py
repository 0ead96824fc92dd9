"""Plays a few versions of the rollout benchmark. The simulation is deterministic."""

import os
import re

import bench_rollouts

EXPECTED = {
    "rules/tracked.web.max=8": ("harmful", "stopped"),
    "rules/tracked.web.cpu=0.57": ("harmless", "promoted"),
    "rules/timeouts.stock=30": ("harmful", "stopped"),
}


def test_harmful_versions_stop_and_a_harmless_one_is_promoted():
    player = os.path.join(os.environ.get("builddir", "."), "tests/bench/rollouts/player")
    names = "|".join(f"^{re.escape(name)}$" for name in EXPECTED)
    results = bench_rollouts.run(bench_rollouts.parse_options([player, "--only", names]))
    figures = bench_rollouts.report(results)
    actual = {result["name"]: (result["class"], result["default"]["outcome"]) for result in results}
    assert actual == EXPECTED, actual
    assert figures["approved.harmed"] == 2 and figures["approved.late"] == 0, figures
