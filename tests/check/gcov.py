"""Line coverage per subsystem, computed from gcov's JSON output."""
import collections
import glob
import json
import os
import subprocess


def reset(build):
    """Deletes the counters of earlier runs."""
    for path in glob.glob(f"{build}/**/*.gcda", recursive=True) + glob.glob(
        f"{build}/**/.libs/*.gcda", recursive=True
    ):
        os.unlink(path)


def executed_lines(build, top):
    """Returns {subsystem: {(file, line number): was executed}} for src/.

    A line counts once, even if several objects contain it, as they do for inline
    functions. The code of an object that never ran counts as not executed.
    """
    subsystems = collections.defaultdict(dict)
    for parent, _, names in os.walk(build):
        notes = [name for name in names if name.endswith(".gcno")]
        if not notes:
            continue
        output = subprocess.run(
            ["gcov", "--json-format", "--stdout", *notes],
            cwd=parent,
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for document in map(json.loads, output.splitlines()):
            for file in document["files"]:
                path = os.path.realpath(os.path.join(build, file["file"]))
                parts = os.path.relpath(path, os.path.realpath(top)).split("/")
                if parts[0] != "src" or not os.path.exists(path):
                    continue
                lines = subsystems[parts[1]]
                for line in file["lines"]:
                    key = path, line["line_number"]
                    lines[key] = lines.get(key, False) or line["count"] > 0
    return subsystems


def report(build, top):
    """Returns the coverage table. Raises ValueError if nothing was measured."""
    rows = [
        (name, sum(lines.values()), len(lines))
        for name, lines in sorted(executed_lines(build, top).items())
        if lines
    ]
    rows.append(("total", sum(row[1] for row in rows), sum(row[2] for row in rows)))
    if rows[-1][1] == 0:
        raise ValueError(f"no coverage data in {build}")
    return "\n".join(
        [f"{'subsystem':12}{'executed':>10}{'lines':>10}{'coverage':>10}"]
        + [
            f"{name:12}{executed:10,}{total:10,}{executed / total:10.1%}"
            for name, executed, total in rows
        ]
    )
