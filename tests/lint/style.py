"""Lint rules for coding style: size limits, file comments, allocation, asserts."""
import collections
import os
import re

from sources import code_lines, files, lines, read, tracked_files

FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 1000
LINE_COLUMNS_MAX = 100
FOLDER_SOURCES_MAX = 30
# This folder has one file per family of OPA's built-in functions.
LARGE_FOLDERS = ["src/rego/builtin"]

CONDITION_TERMS_MAX = 4
# The stages of the scaling decision, in which each term of a condition is there for another case.
DECISION_STAGES = "evidence capacity forecast need guards limits target".split()

CODE_FOLDERS = ("src", "include", "tests", "contrib")
C_KEYWORDS = """auto break case char const continue default do double else enum extern float for
    goto if inline int long register restrict return short signed sizeof static struct switch
    typedef union unsigned void volatile while""".split()


def functions_are_short():
    """Measures from "{" to "}" in column 1. An interpreter loop may opt out."""
    for path in files(*CODE_FOLDERS, suffixes=(".c", ".h")):
        text, start = [line for _, line in lines(path)], None
        for i, line in enumerate(text):
            if line == "{" and text[i - 1].endswith(")"):
                heading = "\n".join(text[max(0, i - 7) : i])
                start = None if "tidy: dispatch loop" in heading else i + 1
            elif line == "}" and start is not None:
                if i - start > FUNCTION_LINES_MAX:
                    yield f"{path}:{start}: function has {i - start} lines " f"(limit {FUNCTION_LINES_MAX})"
                start = None


def files_are_short():
    for path in files(*CODE_FOLDERS, suffixes=(".c", ".h", ".def", ".py")):
        if (count := len(lines(path))) > FILE_LINES_MAX:
            yield f"{path}: {count} lines (limit {FILE_LINES_MAX})"


def lines_are_short():
    for path in files("src", "include", suffixes=(".c", ".h")):
        for number, line in lines(path):
            if len(line.expandtabs(8)) > LINE_COLUMNS_MAX:
                yield f"{path}:{number}: wider than {LINE_COLUMNS_MAX} columns"


def count_terms(path):
    """Yields (line number, operands of && and ||) for each expression of a C file.

    `a && (b || c)` has three terms. Each argument of a call, and each of the three parts of
    `a ? b : c`, is an expression of its own."""
    token = re.compile(r"&&|\|\||\breturn\b|\w+\s*\(|[(),;?:{}]")
    # For each open parenthesis: whether it only groups, and the operators before it.
    enclosing, operators = [], []
    for number, line in code_lines(path):
        for text in token.findall(line):
            if text in ("&&", "||"):
                operators.append(number)
            elif text.endswith("("):
                enclosing.append((text == "(", operators))
                operators = []
            elif text == ")" and enclosing[-1][0]:
                operators = enclosing.pop()[1] + operators
            else:
                if operators:
                    yield operators[0], len(operators) + 1
                operators = enclosing.pop()[1] if text == ")" else []


def conditions_are_short():
    for path in files(*(f"src/decision/{stage}" for stage in DECISION_STAGES)):
        for number, terms in count_terms(path):
            if terms > CONDITION_TERMS_MAX:
                yield (
                    f"{path}:{number}: condition has {terms} terms (limit {CONDITION_TERMS_MAX}); "
                    "name its parts, and say which case each one is for"
                )


def markdown_is_wrapped():
    """A formatter cannot wrap code, tables, comments, or a line of one link or code span."""
    unwrappable = re.compile(r" *(\||#|<!--|([-*] |\d+\. )?\S*(\[[^]]*\]|`[^`]*`)?\S*$)")
    for path in tracked_files():
        in_code = False
        for number, line in lines(path) if path.endswith(".md") else []:
            in_code ^= line.lstrip().startswith("```")
            if len(line) > LINE_COLUMNS_MAX and not in_code and not unwrappable.match(line):
                yield f"{path}:{number}: wider than {LINE_COLUMNS_MAX} columns; run mdformat"


def folders_are_small():
    counts = collections.Counter(os.path.dirname(path) for path in files("src", suffixes=(".c",)))
    for folder, count in counts.items():
        if count > FOLDER_SOURCES_MAX and folder not in LARGE_FOLDERS:
            yield f"{folder}: {count} .c files (limit {FOLDER_SOURCES_MAX})"


def c_files_open_with_a_comment():
    for path in files(*CODE_FOLDERS):
        if not read(path).startswith("/*"):
            yield f"{path}:1: start with a comment that states the file's purpose"


def headers_have_pragma_once():
    for path in files("src", "include", suffixes=(".h",)):
        if "\n#pragma once\n" not in read(path):
            yield f"{path}: #pragma once is missing"


def only_base_calls_malloc():
    call = re.compile(r"(?<![\w.>])(malloc|calloc|realloc|strdup|strndup|asprintf)\s*\(")
    for path in files("src", suffixes=(".c",)):
        for number, line in code_lines(path):
            if call.search(line) and not path.startswith("src/base/"):
                yield f"{path}:{number}: allocate with mem_* or arena_*"


def asserts_have_no_side_effects():
    """NDEBUG removes the argument of assert(); MUST() always evaluates it."""
    call = re.compile(
        r"\bassert\((pthread_|uv_|nng_|curl_|EVP_|HMAC|clock_get"
        r"|timerfd_|sigaction|signal\(|getrandom|net_pool_)"
    )
    for path in files("src", suffixes=(".c", ".h")):
        for number, line in code_lines(path):
            if call.search(line):
                yield f"{path}:{number}: use MUST() instead of assert()"


def keys_are_member_names():
    """A stored or transmitted field has one name. Only a C keyword needs a second one."""
    for path in files("src", suffixes=(".c", ".h", ".def")):
        for number, line in lines(path):
            found = re.search(r'_AS\((\w+), "(\w+)"', line)
            if found and found[2] not in C_KEYWORDS:
                yield f"{path}:{number}: give the key {found[2]} and the member {found[1]} one name"


def no_todo_markers():
    for path in files(
        "src", "include", "contrib", "deploy", suffixes=(".c", ".h", ".def", ".py", ".rego")
    ):
        for number, line in lines(path):
            if re.search(r"\b(TODO|FIXME|XXX)\b", line):
                yield f"{path}:{number}: finish the work or file an issue"


RULES = [
    functions_are_short,
    files_are_short,
    lines_are_short,
    conditions_are_short,
    markdown_is_wrapped,
    folders_are_small,
    c_files_open_with_a_comment,
    headers_have_pragma_once,
    only_base_calls_malloc,
    asserts_have_no_side_effects,
    keys_are_member_names,
    no_todo_markers,
]
