#!/usr/bin/env python3
"""Generates the .def tables here from the Unicode Character Database.

usage: unicode.py [--write] [DIRECTORY]

DIRECTORY must contain UnicodeData.txt, Scripts.txt and CaseFolding.txt, as
installed by the unicode-data package. Without --write, the script is a test
that fails if a table is out of date. The test is skipped (status 77) if the
database is missing or has another version.
"""
import os
import re
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
SEARCH_DIRS = ("/usr/share/unicode", "/usr/share/unicode/ucd")
RUNES = 0x110000
WIDTH = 80
SKIPPED = 77


def rows(directory, name):
    """Yields the fields of each line, without comments."""
    with open(os.path.join(directory, name), encoding="utf-8") as file:
        for line in file:
            line = line.partition("#")[0].strip()
            if line:
                yield [field.strip() for field in line.split(";")]


def unicode_version(directory):
    with open(os.path.join(directory, "Scripts.txt"), encoding="utf-8") as file:
        return re.match(r"# Scripts-([0-9.]+)\.txt", file.readline())[1]


def read_characters(directory):
    """Returns each rune's category and the simple case mappings."""
    categories, lower, upper = ["Cn"] * RUNES, {}, {}
    first = 0
    for row in rows(directory, "UnicodeData.txt"):
        rune = int(row[0], 16)
        if row[1].endswith(", First>"):
            first = rune
        start = first if row[1].endswith(", Last>") else rune
        categories[start : rune + 1] = [row[2]] * (rune + 1 - start)
        if row[12]:
            upper[rune] = int(row[12], 16)
        if row[13]:
            lower[rune] = int(row[13], 16)
    return categories, lower, upper


def read_scripts(directory):
    scripts = ["None"] * RUNES
    for runes, script in rows(directory, "Scripts.txt"):
        first, _, last = runes.partition("..")
        first, last = int(first, 16), int(last or first, 16)
        scripts[first : last + 1] = [script] * (last + 1 - first)
    return scripts


def wrap_items(items):
    """Wraps the items into lines of at most WIDTH columns."""
    text, line = "", ""
    for item in items:
        if line and len(line) + 1 + len(item) > WIDTH:
            text, line = text + line + "\n", ""
        line += (" " if line else "") + item
    return text + line + "\n"


def runs(values):
    """Yields (first, value, length) for each run of equal values."""
    start = 0
    for rune in range(1, RUNES + 1):
        if rune == RUNES or values[rune] != values[start]:
            yield start, values[start], rune - start
            start = rune


def category_items(categories):
    """Yields the category entries. Alternating Lu and Ll get a PAIRS entry."""
    all_runs, i = list(runs(categories)), 0
    while i < len(all_runs):
        start, category, _ = all_runs[i]
        end = i
        while end + 1 < len(all_runs) and [(run[1], run[2]) for run in all_runs[end : end + 2]] == [
            ("Lu", 1),
            ("Ll", 1),
        ]:
            end += 2
        if end - i > 2:
            yield f"PAIRS({start:#x}, {(end - i) // 2})"
            i = end
        else:
            yield f"RUN({start:#x}, {category})"
            i += 1


def case_ranges(name, mapping):
    """Groups adjacent or alternate runes that have the same case delta."""
    ranges = []
    for rune, to in sorted(mapping.items()):
        last = ranges[-1] if ranges else None
        if (
            last
            and last[3] == to - rune
            and rune - last[1] in ((1, 2) if last[0] == last[1] else (last[2],))
        ):
            last[2], last[1] = rune - last[1], rune
        else:
            ranges.append([rune, rune, 1, to - rune])
    return "".join(
        f"{name}({lo:#06x}, {hi:#06x}, {step}, {delta})\n" for lo, hi, step, delta in ranges
    )


def orbit_items(directory, lower, upper):
    """Yields the case-folding cycles that the simple mappings miss."""
    rings = {}
    for row in rows(directory, "CaseFolding.txt"):
        if row[1] in "CS":
            to = int(row[2], 16)
            rings.setdefault(to, {to}).add(int(row[0], 16))
    after = {}
    for ring in map(sorted, rings.values()):
        after.update(zip(ring, ring[1:] + ring[:1]))
    for rune in sorted({*lower, *upper, *after}):
        by_case = lower.get(rune, upper.get(rune, rune))
        if after.get(rune, rune) != by_case:
            yield f"ORBIT({rune:#x}, {after.get(rune, rune):#x})"


def tables(directory):
    version = unicode_version(directory)
    categories, lower, upper = read_characters(directory)
    scripts = read_scripts(directory)
    return {
        "category.def": f"/* General categories of Unicode {version}: RUN(first, category) "
        "up to the\n * next entry; PAIRS(first, n) is n pairs of Lu and "
        "Ll. */\n" + wrap_items(category_items(categories)),
        "script.def": f"/* Scripts of Unicode {version}: RUN(first, script) up to the "
        "next entry. */\n" + wrap_items(f"RUN({run[0]:#x}, {run[1]})" for run in runs(scripts)),
        "script_name.def": "/* The script names for \\\\p{...}. */\n"
        + wrap_items(f"SCRIPT({name})" for name in sorted({*scripts} - {"None"})),
        "case.def": f"/* Simple case mappings of Unicode {version}: first, last, "
        "step, delta.\n * Sorted, with LOWER first. ASCII is included. "
        "*/\n" + case_ranges("LOWER", lower) + case_ranges("UPPER", upper),
        "case_orbit.def": "/* ORBIT(rune, next): the next case variant of a rune, where that "
        "differs from\n * the simple case mappings. Unicode "
        f"{version}. */\n" + wrap_items(orbit_items(directory, lower, upper)),
    }


def read_table(name):
    with open(os.path.join(HERE, name), encoding="utf-8") as file:
        return file.read()


def check(directory):
    version = unicode_version(directory)
    if f"Unicode {version}:" not in read_table("category.def"):
        print(f"skipped: the database is for Unicode {version}")
        return SKIPPED
    stale = [name for name, text in tables(directory).items() if read_table(name) != text]
    for name in stale:
        print(f"{name} is out of date for Unicode {version}; use --write")
    return 1 if stale else 0


def write(directory):
    for name, text in tables(directory).items():
        with open(os.path.join(HERE, name), "w", encoding="utf-8") as file:
            file.write(text)
    return 0


def main(args):
    directories = [arg for arg in args if arg != "--write"] or SEARCH_DIRS
    for directory in directories:
        if os.path.exists(os.path.join(directory, "UnicodeData.txt")):
            return write(directory) if "--write" in args else check(directory)
    print("no UnicodeData.txt in " + " or ".join(directories))
    return 1 if "--write" in args else SKIPPED


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
