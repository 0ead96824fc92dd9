"""Golden tests: regent's output and exit status match the recordings of OPA."""
import os

import pytest
from golden import run, sorted_lines, tables

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
ALL = [
    (f"{os.path.splitext(name)[0]}-{i}: {line['args']}", table, line)
    for name, table in tables()
    for i, line in enumerate(table["lines"])
]


def without_hints(lines):
    """Removes Regent's error hints, which OPA does not print."""
    plain = []
    for line in lines:
        if line.startswith("\thint: "):
            continue
        if line.startswith('      "hint": '):
            plain[-1] = plain[-1].rstrip(",")
        else:
            plain.append(line)
    return plain


@pytest.mark.parametrize("table,line", [pytest.param(*rest, id=name) for name, *rest in ALL])
def test_output_matches_opa(table, line):
    ours = line.get("regent", {})
    want = {
        key: ours.get(key, line[key]) for key in ("out", "err", "status", *line.get("shows", []))
    }
    got = run(REGENT, table, line, ours.get("args", line["args"]))
    for key in ("out", "err"):
        got[key], want[key] = without_hints(got[key]), without_hints(want[key])
    if table.get("any_order"):
        for key in ("out", "err"):
            got[key] = sorted_lines(got[key])
            want[key] = sorted_lines(want[key])
    assert got == want


def test_each_difference_has_a_reason():
    for name, _, line in ALL:
        assert "regent" not in line or line["regent"]["why"], name


def test_recordings_are_loaded():
    assert len(ALL) >= 800
