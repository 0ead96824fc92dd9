"""The tree's C files as text, for those who count and check them."""
import os
import re

TOP = os.environ.get("srcdir") or os.path.join(
    os.path.dirname(os.path.abspath(__file__)), "..", "..")
# Comments, texts and characters are no calls; neither are members.
NOISE = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])*\'',
                   re.S)
NAME = re.compile(r"(?<![\w.>])[a-z]\w*")
# A name in column 1, its arguments, and '{' in column 1; what it returns
# stands on the line before.
FUNCTION = re.compile(r"^([^\n]*)\n([a-z]\w*)\(([^;{}]*)\)\n\{", re.M)


def sources(*tops, endings=(".c", ".h", ".def")):
    """(name from the top, path) of the files below folders of the tree."""
    for top in tops:
        for at, dirs, files in os.walk(os.path.join(TOP, top)):
            dirs[:] = sorted(d for d in dirs if not d.startswith("."))
            for name in sorted(files):
                if name.endswith(endings):
                    path = os.path.join(at, name)
                    yield os.path.relpath(path, TOP), path


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def lines(path):
    return read(path).split("\n")


def folders():
    src = os.path.join(TOP, "src")
    return sorted(name for name in os.listdir(src)
                  if os.path.isdir(os.path.join(src, name)))


def long_functions(most, *tops):
    """(file, row, lines) of functions whose body is longer: it stands between
    a '{' and a '}' in column 1. One says of itself that it may be."""
    for name, path in sources(*tops, endings=(".c", ".h")):
        start, exempt, text = None, False, lines(path)
        for row, line in enumerate(text, 1):
            if line == "{" and row > 1 and text[row - 2].endswith(")"):
                start = row
                head = "\n".join(text[max(0, row - 8):row])
                exempt = "tidy: dispatch loop" in head
            elif line == "}" and start is not None:
                if row - start - 1 > most and not exempt:
                    yield name, start, row - start - 1
                start = None
