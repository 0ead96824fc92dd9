"""Golden tests against OPA: loads, runs and normalizes recorded command lines.

cases/NAME.json is a table of command lines for one command or family:

    {"files": {"a.rego": ["package a", ...], ...},
     "lines": [{"args": "eval -d a.rego data.a", ...}, ...]}

Each line runs in a directory with the table's "files", and can add its own "files" and
"stdin". record.py adds OPA's "out" and "err" (lists of lines) and "status". A "regent" entry
documents an intentional difference: it has a "why" and replaces any of "args", "out", "err"
and "status". "any_order" marks a table for which OPA's output order varies, because its
tests run in parallel.
"""
import json
import os
import shlex
import subprocess
import tempfile

from harness.cli_output import normal

HERE = os.path.dirname(os.path.abspath(__file__))
CASES = os.path.join(HERE, "cases")
TIME_MAX_S = 120


def tables():
    """Yields (name, table) for each file in cases/."""
    for name in sorted(os.listdir(CASES)):
        with open(os.path.join(CASES, name), encoding="utf-8") as file:
            yield name, json.load(file)


def sorted_lines(lines):
    """Returns the non-empty lines, sorted and without trailing commas."""
    return sorted(line.rstrip(",") for line in lines if line.strip())


def write_files(folder, files):
    for path, lines in files.items():
        path = os.path.join(folder, path)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(lines if isinstance(lines, str) else "\n".join(lines) + "\n")


def run(program, table, line, args):
    """Runs one command line. Returns "out", "err", "status" and the contents of each file that
    the line lists in "shows".
    """
    with tempfile.TemporaryDirectory() as folder:
        write_files(folder, {**table.get("files", {}), **line.get("files", {})})
        done = subprocess.run(
            [program, *shlex.split(args)],
            cwd=folder,
            timeout=TIME_MAX_S,
            input=line.get("stdin", ""),
            capture_output=True,
            encoding="utf-8",
        )
        got = {"out": normal(done.stdout), "err": normal(done.stderr), "status": done.returncode}
        for path in line.get("shows", []):
            try:
                with open(os.path.join(folder, path), encoding="utf-8") as file:
                    got[path] = file.read().split("\n")
            except OSError:
                got[path] = None
        return got
