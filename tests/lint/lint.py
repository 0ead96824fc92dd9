#!/usr/bin/env python3
"""The house rules that a machine can check, over the files of the tree.

Prints one line a rule and last `N passed, M failed, K skipped`; exit status 1
if any failed. Needs no build. Rules about what is committed need git and are
skipped outside of a checkout (as in `make distcheck`).
"""
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True  # the tree may be read-only, or somebody's own
import figures  # noqa: E402
import rings  # noqa: E402
from tree import TOP, lines, long_functions, sources  # noqa: E402

FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 1000
LINE_COLUMNS_MAX = 100
TAB = 8

# A folder may include the front doors of these; closed transitively below.
USES = {
    "base": [], "pki": ["base"], "value": ["base"], "row": ["value"], "rego": ["value"], "fetch": ["rego"],
    "bundle": ["rego"],
    "signal": ["value"], "decide": ["signal", "row"],
    "pipeline": ["bundle", "decide"], "circuit": ["base"], "store": ["base"], "history": ["base"], "wire": ["value"],
    "loop": ["pipeline", "circuit"],
    "net": ["wire", "pki"], "cluster": ["net", "store"], "state": ["store", "wire", "row"],
    "http": ["rego", "net"], "grpc": ["http"], "ledger": ["http"], "opa": ["bundle", "ledger"],
    "source": ["signal", "row", "http"], "daemon": ["rego", "net"],
    "controller": ["cluster", "state", "history", "loop", "http", "grpc", "opa", "daemon"],
    "agent": ["row", "pipeline", "circuit", "source", "net", "grpc", "opa", "daemon"],
    "cli": ["fetch", "pipeline", "loop", "net", "bundle", "pki", "opa", "state", "source"], "libregent": ["bundle", "fetch", "circuit"],
}
# The same of the folders in a folder; "" has the files beside them.
INNER = {"rego": {
    "yaml": [], "regex": [], "types": [], "builtin": ["yaml", "regex"],
    "schema": ["builtin", "types"], "template": ["builtin"],
    "graphql": ["builtin"],
    "syntax": ["builtin"], "format": ["syntax"],
    "compile": ["syntax", "schema"], "plan": ["compile"], "code": ["plan"], "vm": ["code"],
    "why": ["vm"], "partial": ["vm"], "": ["why", "partial"], "tool": ["", "format"],
}}
# Files that stand beside the folders, and belong to one of them.
INNER_DOORS = {"rego/tool.h": "tool"}
# Folders with more than one front door: engine and author's tools; what commands
# are asked with. Names and protocol buffers are for those who read what strangers
# sent. The reference is made of tables of most folders.
DOORS = {"rego": {"rego/rego.h", "rego/tool.h"},
         "ledger": {"opa/decision_log/logger.h", "opa/decision_log/keys.def"},
         "state": {"storage/state/state.h", "storage/state/args.h", "storage/state/spec.def"},
         "source": {"metrics/collect/collect.h", "metrics/collect/keys.h", "metrics/collect/signal.def"},
         "pipeline": {"decision/pipeline/pipeline.h", "decision/backtest/backtest.h"},
         "loop": {"decision/sim/sim.h", "decision/sim/scenario.def"},
         "bundle": {"opa/bundle/bundle.h", "opa/bundle/manifest.def"},
         "http": {"net/http/http.h", "net/http/keys.def", "base/telemetry.def"},
         "value": {"value/value.h", "value/projection.h", "value/stack.h"},
         "base": {"base/base.h", "base/ascii.h", "base/limit.h",
                  "base/jws.h", "base/libcurl.h", "base/limit.def", "base/name.h",
                  "base/err.def", "base/proto.h"}}
# A system header, or a folder of them, that only these folders may include.
PRIVATE = {"lmdb.h": "store", "raft.h": "cluster", "microhttpd.h": "http", "nghttp2": "grpc",
           "curl/curl.h": "base", "gnutls": "http", "yaml.h": "rego", "msgpack.h": "value",
           "msgpack": "value", "openssl/ssl.h": "pki", "snappy-c.h": "source", "zlib.h": "http",
           "zstd.h": "history"}

# Of the glossary in CONTRIBUTING.md: the word, what is said for it nowhere in
# the names of these folders, and names that have it for another reason: those
# of commands, guards and libraries.
DECIDING = ["state", "row", "decide", "pipeline", "controller", "agent"]
WORDS = [
    ("hold", DECIDING, r"pin|pinned|pins|force|forced|pause|paused",
     r"(STATE|args|apply|run|check|guard)_.*|LESSOR_PAUSE_MS|REGENT_.*"
     r"|(pin|force)_(target|circuit)|(PIN|FORCE)_(TARGET|CIRCUIT)|pin"),
    ("look", None, r"look|looks|looker|lookup",
     r"(gate|local|ticks|circuit|regent_circuit)_look|look(_at|_value)?"
     r"|MHD_.*|lookup_connection_value(_n)?"),
    ("timeline", ["wire", "net", "cluster", "controller", "cli"],
     r"generation|generations", r""),
    ("member", ["wire", "cluster", "controller", "state", "cli"],
     r"node|nodes|follower|followers", r"(RAFT|CLUSTER)_.*|follower_state"),
    ("poll", ["agent", "controller", "source", "http", "net"], r"\w+_tick",
     r"(pipeline|local|wire)_tick(_\w+)?|(circuit|newest|now)_tick|[A-Z_]+"),
    ("renew", ["agent", "controller", "cluster", "circuit", "source"],
     r"refresh|reload|update", r""),
]

# Folders in which no files call each other in a ring (rings.py counts all).
RINGLESS = ["agent"]

GENERATED = re.compile(
    r"(^(configure|config\.h(\.in)?|Makefile|aclocal\.m4|libtool)"
    r"|Makefile\.in|\.(o|lo|la|so|a|pyc|gcda|gcno|tar\.gz|tar\.xz))$")


def closure(folder, uses, seen=None):
    seen = set() if seen is None else seen
    for below in uses[folder]:
        if below not in seen:
            seen.add(below)
            closure(below, uses, seen)
    return seen


def folder_order():
    for name, path in sources("src"):
        folder = name.split("/")[1]
        if folder not in USES:
            yield f"{name}: folder {folder} is not in the list of folders"
            continue
        below = closure(folder, USES)
        for row, line in enumerate(lines(path), 1):
            match = re.match(r'\s*#\s*include\s+"([a-z0-9_]+)/', line)
            if match and match.group(1) not in below | {folder, "regent"}:
                yield f"{name}:{row}: {folder} may not use {match.group(1)}"


def inner_folder(name):
    """Of "rego/vm/vm.h" it is "vm", of "rego/rego.h" ""."""
    parts = name.split("/")
    return INNER_DOORS.get(name, parts[1] if len(parts) > 2 else "")


def inner_folder_order():
    for name, path in sources("src"):
        outer, folder = name.split("/")[1], inner_folder(name[len("src/"):])
        uses = INNER.get(outer)
        if uses is None:
            continue
        if folder not in uses:
            yield f"{name}: folder {folder} is not in the list of {outer}'s"
            continue
        below = closure(folder, uses) | {folder}
        for row, line in enumerate(lines(path), 1):
            match = re.match(r'\s*#\s*include\s+"(%s/[^"]+)"' % outer, line)
            if match and inner_folder(match.group(1)) not in below:
                yield f"{name}:{row}: {outer}/{folder} may not use " \
                      f"{match.group(1)}"


def front_doors():
    for name, path in sources("src"):
        folder = name.split("/")[1]
        for row, line in enumerate(lines(path), 1):
            match = re.match(r'\s*#\s*include\s+"(([a-z0-9_]+)/[^"]+)"', line)
            if not match or match.group(2) in (folder, "regent"):
                continue
            door, other = match.group(1), match.group(2)
            if door not in DOORS.get(other, {f"{other}/{other}.h"}):
                yield f"{name}:{row}: {door} is not a front door"
            if "../" in line:
                yield f"{name}:{row}: no ../ in includes"


def private_headers():
    for name, path in sources("src"):
        folder = name.split("/")[1]
        for row, line in enumerate(lines(path), 1):
            match = re.match(r"\s*#\s*include\s+<([^>]+)>", line)
            if not match:
                continue
            header = match.group(1)
            owner = PRIVATE.get(header) or PRIVATE.get(header.split("/")[0])
            if owner is not None and folder not in owner.split():
                yield f"{name}:{row}: only {owner} may include <{header}>"


def files_read_alone():
    for folder in RINGLESS:
        for ring in rings.rings(rings.uses(folder)):
            yield f"src/{folder}: {' '.join(ring)} call each other: " \
                  f"`rings.py {folder}` says how"


def figures_at_their_bars():
    """Where one got better, its bar follows."""
    yield from figures.past_the_bar()


def names_that_are_read():
    """Of rows, commands and messages; of what policies, and people, are told."""
    known = set()
    for _, path in sources("src", endings=(".def",)):
        for line in lines(path):
            for names in re.findall(r'^\s*[A-Z_]+\("?(\w+)(?:, "(\w+)")?', line):
                known.update(names)
    for _, path in sources("src", endings=(".c", ".h")):
        for line in lines(path):
            known.update(re.findall(r"^\s*FIELD\((\w+)", line))
    for _, path in sources("src/decision/pipeline/schema", endings=(".json",)):
        known.update(re.findall(r'"(\w+)":', "\n".join(lines(path))))
    return known


def rows_are_written_as_they_are_read():
    """A name that nothing has would be written, and never be found."""
    known = names_that_are_read()
    for name, path in sources("src/state", "src/decide", "src/pipeline",
                              "src/controller", "src/agent"):
        for row, line in enumerate(lines(path), 1):
            for key in re.findall(r'\{ "(\w+)", (?!"|ROW_|word_)', line):
                if key not in known:
                    yield f"{name}:{row}: {key}: nobody reads it, see " \
                          "src/api/row/told.def"


def stored_and_sent_by_members():
    """What has a table is written by it: ROW_WRITE, ARGS_FIELDS, WIRE_FIELDS."""
    by_text = re.compile(r"\b(wire_encode_fields\(|command\.args = )[^;]*?"
                         r"\(?(const )?struct wire_field\b")
    for name, path in sources("src", endings=(".c",)):
        text = "\n".join(lines(path))
        pattern = re.compile(r"\bstruct wire_field\b") \
            if name.startswith("src/state/") else by_text
        if name.startswith("src/wire/"):
            continue
        for found in pattern.finditer(text):
            yield f"{name}:{text.count(chr(10), 0, found.end()) + 1}: " \
                  "fields by names in quotes: their table has members"


def one_word_for_one_idea():
    glossary = "\n".join(lines(os.path.join(TOP, "CONTRIBUTING.md")))
    for word, _, _, _ in WORDS:
        if f"* **{word}**: " not in glossary:
            yield f"CONTRIBUTING.md: {word} is not in the glossary"
    for name, path in sources("src"):
        text = rings.NOISE.sub(lambda m: re.sub(r"[^\n]", " ", m.group(0)),
                               "\n".join(lines(path)))
        names = {m.group(0): m.start()
                 for m in re.finditer(r"\b[A-Za-z_]\w*", text)}
        for word, folders, others, spared in WORDS:
            if folders and name.split("/")[1] not in folders:
                continue
            said = re.compile(rf"(^|.*_)({others})(_.*|$)", re.I)
            for ident, at in names.items():
                if said.match(ident) and not re.fullmatch(spared, ident):
                    row = text.count("\n", 0, at) + 1
                    yield f"{name}:{row}: {ident}: the word is {word}, " \
                          "see CONTRIBUTING.md"


def short_functions():
    for name, row, n in long_functions(FUNCTION_LINES_MAX, "src", "tests",
                                       "include", "contrib"):
        yield f"{name}:{row}: function of {n} lines " \
              f"(at most {FUNCTION_LINES_MAX})"


def short_files():
    for name, path in sources("src", "tests", "include", "contrib",
                              endings=(".c", ".h", ".def", ".py")):
        rows = len(lines(path)) - 1
        if rows > FILE_LINES_MAX:
            yield f"{name}: {rows} lines (at most {FILE_LINES_MAX})"


def short_lines():
    for name, path in sources("src", "include", endings=(".c", ".h")):
        for row, line in enumerate(lines(path), 1):
            if len(line.expandtabs(TAB)) > LINE_COLUMNS_MAX:
                yield f"{name}:{row}: wider than {LINE_COLUMNS_MAX} columns"


def headers_say_what_they_are():
    for name, path in sources("src", "include", endings=(".h",)):
        text = lines(path)
        if not text[0].startswith("/* "):
            yield f"{name}: the first line is not the header's purpose"
        if "#pragma once" not in text:
            yield f"{name}: no #pragma once"


def memory_comes_from_base():
    call = re.compile(r"(?<![A-Za-z0-9_.>])(malloc|calloc|realloc|strdup"
                      r"|strndup|asprintf)\s*\(")
    for name, path in sources("src", endings=(".c",)):
        if name.startswith("src/base/"):
            continue
        for row, line in enumerate(lines(path), 1):
            if call.search(line) and "/*" not in line.split("(")[0]:
                yield f"{name}:{row}: memory comes from base (mem_*, arena_*)"


def may_meet(one, other):
    """Is there a program that is made of both folders?"""
    return any({one, other} <= closure(folder, USES) | {folder}
               for folder in USES)


def functions_have_names_of_their_own():
    """Of two in different libraries the linker takes one, without a word."""
    seen = {}
    for name, path in sources("src", endings=(".c",)):
        text = lines(path)
        for row, line in enumerate(text[1:], 2):
            match = re.match(r"([a-z_]\w*)\(", line)
            before = text[row - 2]
            if not match or before.startswith("static") or \
                    not re.match(r"[a-zA-Z_][\w *]*$", before):
                continue
            others = seen.setdefault(match.group(1), {name})
            for other in others - {name}:
                if match.group(1) != "main" and \
                        may_meet(name.split("/")[1], other.split("/")[1]):
                    yield f"{name}:{row}: {match.group(1)} is in {other}, too"
            others.add(name)


def asserts_have_no_effect():
    """What must happen stands in MUST(), which no build leaves out."""
    call = re.compile(r"\bassert\((pthread_|uv_|nng_|curl_|EVP_|HMAC|clock_get"
                      r"|timerfd_|sigaction|signal\(|getrandom|net_pool_)")
    for name, path in sources("src", endings=(".c", ".h")):
        for row, line in enumerate(lines(path), 1):
            if call.search(line):
                yield f"{name}:{row}: MUST() instead of assert()"


def no_unfinished_words():
    word = re.compile(r"\b(TODO|FIXME|XXX)\b")
    for name, path in sources("src", "include", "contrib", "deploy",
                              endings=(".c", ".h", ".def", ".py", ".rego")):
        for row, line in enumerate(lines(path), 1):
            if word.search(line):
                yield f"{name}:{row}: unfinished"


def nothing_generated_is_committed():
    files = subprocess.run(["git", "-C", TOP, "ls-files"], check=True,
                           capture_output=True, text=True).stdout.split("\n")
    for name in files:
        if GENERATED.search(name) and "fuzz/corpus/" not in name:
            yield f"{name}: generated, and committed"


def in_git():
    try:
        return subprocess.run(
            ["git", "-C", TOP, "rev-parse", "--show-prefix"],
            capture_output=True, text=True).stdout.strip() == "" and \
            os.path.exists(os.path.join(TOP, ".git"))
    except OSError:
        return False


RULES = [folder_order, inner_folder_order, front_doors, private_headers,
         files_read_alone, figures_at_their_bars, short_functions,
         short_files, short_lines,
         headers_say_what_they_are, memory_comes_from_base,
         functions_have_names_of_their_own,
         asserts_have_no_effect, no_unfinished_words,
         one_word_for_one_idea, rows_are_written_as_they_are_read,
         stored_and_sent_by_members]
GIT_RULES = [nothing_generated_is_committed]


def main():
    passed = failed = skipped = 0
    for rule in RULES + GIT_RULES:
        title = rule.__name__.replace("_", " ")
        if rule in GIT_RULES and not in_git():
            print(f"skipped: {title}: not a git checkout")
            skipped += 1
            continue
        faults = list(rule())
        for fault in faults:
            print(fault)
        print(f"{'FAILED' if faults else 'ok'}: {title}")
        failed += bool(faults)
        passed += not faults
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
