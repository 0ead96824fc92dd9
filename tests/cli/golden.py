"""Golden tests against OPA: loads, runs and normalizes recorded command lines.

cases/NAME.json is a table of command lines for one command or family:

    {"files": {"a.rego": ["package a", ...], ...},
     "lines": [{"args": "eval -d a.rego data.a", ...}, ...]}

Each line runs in a directory with the table's "files", and can add its own "files" and
"stdin". `record` adds OPA's "out" and "err" (lists of lines) and "status". A "regent" entry
documents an intentional difference: it has a "why" and replaces any of "args", "out", "err"
and "status". "any_order" marks a table for which OPA's output order varies, because its
tests run in parallel.
"""
import json
import os
import re
import shlex
import subprocess
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
CASES = os.path.join(HERE, "cases")
TIME_MAX_S = 120

# Patterns for output that varies between runs, such as times and versions.
VARIABLE = [
    (re.compile(r"\b(?:\d+h)?(?:\d+m)?\d+(?:\.\d+)?(?:ns|µs|ms|s)\b"), "(T)"),
    (re.compile(r'("duration": )\d+'), r"\1(T)"),
    (re.compile(r'("decision_id": )"[^"]*"'), r'\1"(ID)"'),
    (re.compile(r"\A(?:OPA|Regent) \d.*\n\nRun 'help' .*\n"), "(banner)\n"),
    (re.compile(r'("(?:total_)?\w*time_ns": )[\d.]+'), r"\1(T)"),
    (re.compile(r'("\w+_ns": )\d+'), r"\1(T)"),
    (re.compile(r"(_ns +│)(?: [\d.e+]+ +│)+"), r"\1 (T) │"),
    (re.compile(r'\{\s*"75%":[^}]*"stddev": [\d.]+\s*\}'), "(TIMES)"),
]


def tables():
    """Yields (name, table) for each file in cases/."""
    for name in sorted(os.listdir(CASES)):
        with open(os.path.join(CASES, name), encoding="utf-8") as file:
            yield name, json.load(file)


def normal(text):
    """Splits text into lines and masks the parts that vary between runs."""
    for pattern, by in VARIABLE:
        text = pattern.sub(by, text)
    lines = text.split("\n")
    if any("(T)" in line and "│" in line for line in lines):
        # Column widths depend on the measured times.
        lines = [re.sub(r"─+", "─", re.sub(r" +│", " │", re.sub(
            r"│ +", "│ ", line))) for line in lines]
    return lines


def sorted_lines(lines):
    """Returns the non-empty lines, sorted and without trailing commas."""
    return sorted(line.rstrip(",") for line in lines if line.strip())


def write_files(folder, files):
    for path, lines in files.items():
        path = os.path.join(folder, path)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(lines if isinstance(lines, str)
                       else "\n".join(lines) + "\n")


def run(program, table, line, args):
    """Runs one command line. Returns "out", "err", "status" and the contents of each file that
    the line lists in "shows".
    """
    with tempfile.TemporaryDirectory() as folder:
        write_files(folder, {**table.get("files", {}),
                             **line.get("files", {})})
        done = subprocess.run(
            [program, *shlex.split(args)], cwd=folder, timeout=TIME_MAX_S,
            input=line.get("stdin", ""), capture_output=True,
            encoding="utf-8")
        got = {"out": normal(done.stdout), "err": normal(done.stderr),
               "status": done.returncode}
        for path in line.get("shows", []):
            try:
                with open(os.path.join(folder, path),
                          encoding="utf-8") as file:
                    got[path] = file.read().split("\n")
            except OSError:
                got[path] = None
        return got
