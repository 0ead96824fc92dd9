#!/usr/bin/env python3
"""The figures by which the house is judged, counted over the tree.

Prints them beside the bar that each has; house.py fails where one is past it.
With --list it also says where the fields are read that it counts; with --built
FOLDER how long it takes there to build and run a test that has changed.

A field is read by key where a function that looks members up by their names is
called with a name written there: value_object_get_c(row, "desired"). So does
one that hands such a function a name that it was given itself. Structs made of
a table (src/row, src/wire, src/storage/state/args.h) have members instead, which the
compiler knows.
"""
import os
import re
import subprocess
import sys
import time

sys.dont_write_bytecode = True  # the tree may be read-only, or somebody's own
import rings  # noqa: E402
from tree import FUNCTION, folders, lines, long_functions, read, \
    sources  # noqa: E402

# What looks members up, and which of its arguments is the name.
LOOKS = {"wire_get": 1, "wire_get_str": 1, "wire_get_u64": 1,
         "wire_get_i64": 1, "wire_get_bool": 1,
         "wire_str_or": 1, "wire_u64_or": 1, "wire_i64_or": 1,
         "wire_bool_or": 1, "value_object_get": 1, "value_object_get_c": 1,
         "value_object_find": 1, "value_get": 1, "show_at": 1}
# Who reads what others lay out, and makes structs of it.
READERS = [
    "src/value", "src/row", "src/wire",  # the tables, and what they rest on
    "src/rego", "src/bundle",  # schemas, manifests, signatures: as opa has them
    "src/opa",  # what OPA's clients send
    "src/rego/host/request.c",  # what policies write for http.send
    "src/cli/rego/bench.c",  # answers of OPA's API
    "src/metrics/promql/promql.c",  # answers of Prometheus
    "src/metrics/window/report.c",  # buckets of agents, checked number by number
    "src/decision/memory/codec.c",  # of guards and circuits, beside what writes it
    "src/decision/settings/lists.c",  # lists among the settings of operators
]
COMMENT = re.compile(r"/\*.*?\*/", re.S)
WRITTEN = re.compile(r'^(?:value_string_c\(|value_string\(STR\(|STR\()?"')


def without_comments(text):
    """With as many lines as before."""
    return COMMENT.sub(lambda found: "\n" * found.group().count("\n"), text)


def arguments(text, at):
    """Of the call whose '(' stands before `at`."""
    depth, quoted, last, found = 1, False, at, []
    while at < len(text):
        char = text[at]
        if char == "\\":
            at += 1
        elif char == '"':
            quoted = not quoted
        elif quoted:
            pass
        elif char in "({[":
            depth += 1
        elif char in ")}]":
            depth -= 1
            if depth == 0:
                return found + [text[last:at].strip()]
        elif char == "," and depth == 1:
            found.append(text[last:at].strip())
            last = at + 1
        at += 1
    return found


def named(text, looks):
    """(place, the argument that is a name) of calls that look members up."""
    call = re.compile(r"(?<![\w.>])(%s)\(" % "|".join(looks))
    for match in call.finditer(text):
        given = arguments(text, match.end())
        if len(given) > looks[match.group(1)]:
            yield match.start(), given[looks[match.group(1)]]


def handers(text, looks):
    """{function: argument} of those that hand a name on that they were given."""
    found = {}
    for match in FUNCTION.finditer(text):
        body = text[match.end():text.find("\n}", match.end())]
        own = [re.sub(r".*\W", "", part.strip())
               for part in match.group(3).split(",")]
        for _, name in named(body, looks):
            word = re.sub(r"^value_string(_c)?\((\w+)\)$", r"\2", name)
            if word in own and match.group(2) not in looks:
                static = "static" in match.group(1).split()
                found[match.group(2)] = (own.index(word), static)
    return found


def is_reader(name):
    return any(name == reader or name.startswith(reader + "/")
               for reader in READERS)


def fields_by_key():
    """(file, row, name) of each, outside of READERS."""
    texts = {name: without_comments(read(path))
             for name, path in sources("src", endings=(".c", ".h"))
             if not is_reader(name)}
    everywhere, here = dict(LOOKS), {name: {} for name in texts}
    more = True
    while more:
        more = False
        for name, text in texts.items():
            looks = {**everywhere, **here[name]}
            for function, (at, static) in handers(text, looks).items():
                local = static and name.endswith(".c")
                (here[name] if local else everywhere)[function] = at
                more = True
    for name, text in texts.items():
        for at, key in named(text, {**everywhere, **here[name]}):
            if WRITTEN.match(key):
                yield name, text.count("\n", 0, at) + 1, \
                    key[key.index('"'):].rstrip(")")


def ringed_percent():
    """Rounded up: 30 is 30 at most."""
    counted = [rings.count(folder) for folder in folders()]
    return -(-100 * sum(n for n, _ in counted) //
             max(sum(n for _, n in counted), 1))


def tested_percent(folder):
    """Lines of a folder's unit tests to its own."""
    own, tests = (sum(len(lines(path)) - 1 for _, path in sources(
        top, endings=(".c", ".h")))
        for top in (f"src/{folder}", f"tests/unit/{folder}"))
    return 100 * tests // max(own, 1)


def include_cycles():
    """How many headers include themselves in the end."""
    include = re.compile(r'^\s*#\s*include\s+"([^"]+)"', re.M)
    used = {name[len("src/"):]: include.findall(read(path))
            for name, path in sources("src", endings=(".h", ".def"))}
    used = {name: [other for other in others if other in used]
            for name, others in used.items()}
    return sum(len(ring) for ring in rings.rings(used))


# (what, figure, its bar, may it be more?)
FIGURES = [
    ("fields read by string keys outside the readers",
     lambda: len(list(fields_by_key())), 0, False),
    ("files in rings of calls, percent", ringed_percent, 30, False),
    ("lines of src/controller's unit tests, percent of its own",
     lambda: tested_percent("controller"), 50, True),
    ("functions over 70 lines",
     lambda: len(list(long_functions(70, "src"))), 0, False),
    ("headers in cycles of includes", include_cycles, 0, False),
]


def past_the_bar():
    for what, count, bar, more in FIGURES:
        figure = count()
        if figure < bar if more else figure > bar:
            yield f"{what}: {figure}, and {bar} is the " \
                  f"{'least' if more else 'most'}"


def one_test_s(folder, test="tests/unit/decision/scaling/test_evidence_guards"):
    """`make check` of one test in a tree that is built but for that test."""
    for built in (test, test + ".o"):
        if os.path.exists(os.path.join(folder, built)):
            os.unlink(os.path.join(folder, built))
    begin = time.monotonic()
    subprocess.run(["make", "-s", "check", f"TESTS={test}"], cwd=folder,
                   check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - begin


def main():
    if "--built" in sys.argv[1:-1]:
        folder = sys.argv[sys.argv.index("--built") + 1]
        print(f"one test, built and run: {one_test_s(folder):.1f} s (most: 10)")
    for what, count, bar, more in FIGURES:
        print(f"{what}: {count()} ({'least' if more else 'most'}: {bar})")
    for folder in folders():
        ringed, files = rings.count(folder)
        if ringed:
            print(f"\tin rings in src/{folder}: {ringed} of {files}")
    if "--list" in sys.argv[1:]:
        for name, row, key in fields_by_key():
            print(f"{name}:{row}: {key}")


if __name__ == "__main__":
    main()
