"""Measures the size of the code, and the number of names that a user can meet.

The names are counted in the output of the built programs, as a user sees them.
"""
import collections
import json
import os
import pathlib
import re
import subprocess
import textwrap

GENERATED_FOLDERS = {"__pycache__", ".pytest_cache", ".deps", ".libs", "lockfiles"}


def count_lines(folder):
    """Returns the lines of the text files below `folder`, by its direct child."""
    counts = collections.Counter()
    for path in pathlib.Path(folder).rglob("*"):
        parts = path.relative_to(folder).parts
        if path.is_file() and GENERATED_FOLDERS.isdisjoint(parts[:-1]):
            content = path.read_bytes()
            if b"\0" not in content:
                counts[parts[0]] += content.count(b"\n")
    return counts


def count_fields(schema):
    """Returns the number of properties in a JSON Schema. A map counts as its members."""
    members = {**schema.get("items", {}).get("properties", {}), **schema.get("properties", {})}
    return sum(count_fields(member) or 1 for member in members.values())


def count_names(build):
    """Returns {kind of name: count} for the programs in the directory `build`."""

    def output(program, *arguments):
        return subprocess.check_output(
            [os.path.join(build, program), *arguments],
            text=True,
            stderr=subprocess.DEVNULL,
            timeout=60,
        )

    manual = output("regent", "help", "--man").replace("\\-", "-")
    commands = re.findall(r"^\.SS regent (\S+)", manual, re.M)
    specs = [
        json.loads(output("regent", "help", kind, "--schema")) for kind in ("target", "circuit")
    ]
    settings = [spec["properties"].pop("settings") for spec in specs]
    return {
        "commands": len(commands),
        "first words": len(set(commands)),
        "distinct flags": len(set(re.findall(r"^\.TP\n.*?\\fB--([\w-]+)", manual, re.M))),
        "daemon keys": sum(
            len(re.findall(r"^#[a-z][\w-]*:", output(daemon, "--example"), re.M))
            for daemon in ("regentd", "regent-agent")
        ),
        "spec fields": sum(map(count_fields, specs)),
        "settings": sum(map(count_fields, settings)),
    }


def report(top, build):
    """Returns the lines to print for the source tree `top` and the build directory `build`."""

    def listing(counts):
        # A non-breaking space keeps each count on the line of its name.
        return ", ".join(f"{name} {n:,}".replace(" ", "\xa0") for name, n in counts)

    src, tests = count_lines(f"{top}/src"), count_lines(f"{top}/tests")
    manual = src.pop("docs", 0)  # A better manual must not count as growth.
    try:
        names = listing(count_names(build).items())
    except (OSError, KeyError, ValueError, subprocess.SubprocessError) as error:
        names = f"not counted: {error}"
    rows = [
        f"lines: src {src.total():,}, manual {manual:,}, tests {tests.total():,}",
        f"lines in src: {listing(src.most_common())}",
        f"names: {names}",
    ]
    return "\n".join(textwrap.fill(row, 100, subsequent_indent="    ") for row in rows).replace(
        "\xa0", " "
    )
