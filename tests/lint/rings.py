#!/usr/bin/env python3
"""Files of a folder that call each other in a ring: none can be read alone.

A function belongs to the file that defines it, if that is not static. A file
uses the files whose functions it names. Prints, for each folder of src/, how
many of its files stand in rings, and which, and last the share of all. With a
folder's name it prints also who uses whom, and by which functions.
"""
import os
import sys

sys.dont_write_bytecode = True  # the tree may be read-only, or somebody's own
from tree import FUNCTION, NAME, NOISE, folders, read, sources  # noqa: E402


def texts(folder):
    """The C files below a folder of src/, without noise."""
    top = os.path.join("src", folder)
    for name, path in sources(top, endings=(".c",)):
        yield os.path.relpath(name, top), NOISE.sub(" ", read(path))


def uses(folder):
    """{file: {other file: functions of it}}"""
    files = dict(texts(folder))
    owner = {match.group(2): name for name, text in files.items()
             for match in FUNCTION.finditer(text)
             if "static" not in match.group(1).split()}
    used = {name: {} for name in files}
    for name, text in files.items():
        own = {match.group(2) for match in FUNCTION.finditer(text)}
        for word in set(NAME.findall(text)) - own:
            if owner.get(word, name) != name:
                used[name].setdefault(owner[word], set()).add(word)
    return used


def reached(used, start):
    seen, todo = set(), list(used[start])
    while todo:
        name = todo.pop()
        if name not in seen:
            seen.add(name)
            todo += used[name]
    return seen


def rings(used):
    """Lists of files that reach each other."""
    reach = {name: reached(used, name) for name in used}
    found = {tuple(sorted(other for other in reach[name]
                          if name in reach[other]))
             for name in used if name in reach[name]}
    return sorted(found)


def count(folder):
    """(files in rings, all files)"""
    used = uses(folder)
    return sum(len(ring) for ring in rings(used)), len(used)


def main():
    all_files = all_ringed = 0
    for folder in folders():
        used = uses(folder)
        found = rings(used)
        ringed = sum(len(ring) for ring in found)
        all_files += len(used)
        all_ringed += ringed
        if used:
            print(f"{folder}: {ringed} of {len(used)} files in rings" +
                  "".join(f"\n\t{' '.join(ring)}" for ring in found))
        if folder in sys.argv[1:]:
            for name, others in used.items():
                for other, functions in sorted(others.items()):
                    print(f"\t{name} -> {other}: "
                          f"{' '.join(sorted(functions))}")
    print(f"all: {all_ringed} of {all_files} files in rings, "
          f"{100 * all_ringed // max(all_files, 1)} %")


if __name__ == "__main__":
    main()
