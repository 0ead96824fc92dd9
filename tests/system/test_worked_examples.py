"""Compares the decisions of the manual's worked examples, and of the policy library's troubles,
with the files in `examples`. `make update-examples` rewrites those, so a change of behavior is a
diff. Read it, and correct the text that explains the example.
"""

import os
import subprocess
from pathlib import Path

import pytest
from harness.fleet import BUILD, SOURCE, code_blocks

TOP = Path(SOURCE)
RECORDED = TOP / "tests/system/examples"
SIMULATE = "regent policy simulate"


def example_of(page):
    """Returns the simulations of a page, from the first one that writes its own scenario."""
    blocks = code_blocks(page, "sh")
    own = [block for block in blocks if SIMULATE in block]
    starts = [i for i, block in enumerate(own) if "cd /tmp/example" in block]
    return "".join(own[starts[0] :]) if starts else None


def find_examples():
    pages = [*TOP.glob("src/docs/**/*.md"), TOP / "src/decision/README.md"]
    scripts = {
        (page.parent.name if page.stem == "README" else page.stem): example_of(page)
        for page in pages
    }
    scripts["troubles"] = f"{SIMULATE} '{TOP}/policies/scenarios/troubles.yaml'"
    return {name: script for name, script in sorted(scripts.items()) if script}


EXAMPLES = find_examples()


@pytest.mark.parametrize("name", EXAMPLES)
def test_example_decides_as_recorded(name, tmp_path):
    output = subprocess.check_output(
        ["bash", "-ec", EXAMPLES[name].replace("/tmp/example", str(tmp_path))],
        env={**os.environ, "PATH": f"{BUILD}:{os.environ['PATH']}"},
        text=True,
    )
    if os.environ.get("REWRITE_EXAMPLES"):
        (RECORDED / f"{name}.txt").write_text(output)
    assert output == (RECORDED / f"{name}.txt").read_text(), "see make update-examples"


def test_every_recording_has_its_example():
    assert {path.stem for path in RECORDED.iterdir()} == set(EXAMPLES)
