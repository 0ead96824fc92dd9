#!/usr/bin/env python3
"""Mutation-based differential tester for compile errors: breaks the modules of OPA's
conformance cases and compares Regent's errors with OPA's.

    tests/conformance/rego/differ_compile_errors.py make CASES SEED COUNT > requests
    tests/conformance/rego/compile_driver < requests > ours
    opa_errors < requests > theirs      (tests/bench/groups/opa_errors.go)
    tests/conformance/rego/differ_compile_errors.py compare requests ours theirs [-v N]

Each line of `requests` is a JSON object with the modules, their version and the kind of
mutation. The error codes and their order are compared first. Locations and messages are
compared only if the codes match.
"""
import collections
import json
import os
import random
import re
import sys

TOKEN = re.compile(
    r'#[^\n]*|\$?"(?:\\.|[^"\\\n])*"|\$?`[^`]*`|[A-Za-z_]\w*'
    r"|\d+(?:\.\d+)?|:=|==|!=|<=|>=|[^\s\w]|\n|[ \t]+"
)
KEYWORDS = [
    "some",
    "in",
    "every",
    "not",
    "with",
    "as",
    "if",
    "contains",
    "else",
    "default",
    "import",
    "package",
    "null",
    "true",
    "false",
    "and",
    "or",
]
VALUES = [
    '"text"',
    "1",
    "true",
    "null",
    "[1, 2]",
    '{"a": 1}',
    "{1, 2}",
    "set()",
    "[]",
    "{}",
    "1.5",
    "-1",
]
KINDS = {}
# Mutations that usually keep the syntax valid.
SEMANTIC = [
    "assign_to_equal",
    "copy_line",
    "copy_name",
    "name_to_wildcard",
    "rename",
    "rename_short",
    "unify_to_assign",
]


def kind(function):
    KINDS[function.__name__] = function
    return function


def is_name(token):
    return re.fullmatch(r"[A-Za-z_]\w*", token) and token not in KEYWORDS


def positions(tokens, wanted):
    return [i for i, token in enumerate(tokens) if wanted(token)]


def change(tokens, rng, wanted, make):
    """Replaces one random matching token with make(token). Returns None if none matches."""
    found = positions(tokens, wanted)
    if not found:
        return None
    at = rng.choice(found)
    return tokens[:at] + [make(tokens[at])] + tokens[at + 1 :]


def changer(name, wanted, make):
    def mutation(tokens, rng):
        return change(tokens, rng, wanted, lambda token: make(token, rng))

    mutation.__name__ = name
    kind(mutation)


def exact(*texts):
    return lambda token: token in texts


def is_string(token):
    return token.startswith('"')


def is_number(token):
    return token[0].isdigit()


def is_significant(token):
    return not token.isspace() and not token.startswith("#")


for word in ["if", "contains", "in", "with", "as", "not", "some", "every", "else", "default"]:
    changer("drop_" + word, exact(word), lambda token, rng: "")
changer("drop_brace", exact("{", "}"), lambda token, rng: "")
changer("drop_bracket", exact("[", "]"), lambda token, rng: "")
changer("drop_paren", exact("(", ")"), lambda token, rng: "")
changer("drop_comma", exact(","), lambda token, rng: "")
changer("drop_dot", exact("."), lambda token, rng: " ")
changer("drop_assign", exact(":=", "=", "=="), lambda token, rng: " ")
changer("drop_newline", exact("\n"), lambda token, rng: " ")
changer("drop_token", is_significant, lambda token, rng: "")
changer("double_token", is_significant, lambda token, rng: token + " " + token)
changer(
    "swap_bracket", exact("{", "}", "[", "]", "(", ")"), lambda token, rng: rng.choice("{}[]()")
)
changer("assign_to_equal", exact(":="), lambda token, rng: "==")
changer("assign_to_unify", exact(":="), lambda token, rng: "=")
changer("unify_to_assign", exact("=", "=="), lambda token, rng: ":=")
changer("rename", is_name, lambda token, rng: token + "_other")
changer("rename_short", is_name, lambda token, rng: rng.choice("xyzpqf"))
changer("name_to_keyword", is_name, lambda token, rng: rng.choice(KEYWORDS))
changer("name_to_value", is_name, lambda token, rng: rng.choice(VALUES))
changer("name_to_input", is_name, lambda token, rng: rng.choice(["input", "data"]))
changer("name_to_wildcard", is_name, lambda token, rng: "_")
changer("name_to_call", is_name, lambda token, rng: token + "(1)")
changer("name_to_ref", is_name, lambda token, rng: token + ".foo")
changer("name_to_index", is_name, lambda token, rng: token + "[0]")
changer("number_to_value", is_number, lambda token, rng: rng.choice(VALUES))
changer("number_to_name", is_number, lambda token, rng: "unknown")
changer("number_to_sum", is_number, lambda token, rng: token + ' + "a"')
changer("string_to_value", is_string, lambda token, rng: rng.choice(VALUES))
changer("string_to_name", is_string, lambda token, rng: "unknown")
changer("string_cut", is_string, lambda token, rng: token[:-1])
changer("string_escape", is_string, lambda token, rng: '"\\q' + token[1:])
changer(
    "string_to_call", is_string, lambda token, rng: "count(%s)" % rng.choice(["1", token, "[], 1"])
)
changer(
    "operator",
    exact("+", "-", "*", "/", "%", "&", "|", "<", ">", "<=", ">=", "!="),
    lambda token, rng: rng.choice(["+", "-", "*", "/", "&", "|", "=="]),
)
changer("insert_keyword", is_significant, lambda token, rng: token + " " + rng.choice(KEYWORDS))
changer("insert_value", is_significant, lambda token, rng: token + " " + rng.choice(VALUES))
changer(
    "insert_symbol", is_significant, lambda token, rng: token + rng.choice("!@#$%^&*;:?\\~'`|.")
)
changer("insert_comma", is_significant, lambda token, rng: token + ",")
changer("more_arguments", exact("("), lambda token, rng: "(1, ")


@kind
def cut_end(tokens, rng):
    return tokens[: rng.randrange(1, len(tokens))] if len(tokens) > 1 else None


@kind
def swap_tokens(tokens, rng):
    found = positions(tokens, is_significant)
    if len(found) < 2:
        return None
    at = rng.randrange(len(found) - 1)
    out = list(tokens)
    a, b = found[at], found[at + 1]
    out[a], out[b] = out[b], out[a]
    return out


@kind
def copy_name(tokens, rng):
    names = [token for token in tokens if is_name(token)]
    return change(tokens, rng, is_name, lambda token: rng.choice(names)) if names else None


@kind
def copy_line(tokens, rng):
    lines = "".join(tokens).split("\n")
    at = rng.randrange(len(lines))
    lines.insert(rng.randrange(len(lines) + 1), lines[at])
    return ["\n".join(lines)]


@kind
def drop_line(tokens, rng):
    lines = "".join(tokens).split("\n")
    if len(lines) < 3:
        return None
    del lines[rng.randrange(1, len(lines))]
    return ["\n".join(lines)]


def adder(name, *texts):
    def mutation(tokens, rng):
        return tokens + ["\n", rng.choice(texts), "\n"]

    mutation.__name__ = name
    kind(mutation)


adder("add_recursion", "p := p", "q[x] := r[x] if { x := 1 }\nr[y] := q[y] if { y := 1 }")
adder("add_default", "default p := 1\ndefault p := 2", "default p := q", "default p[x] := 1")
adder(
    "add_import",
    "import data.a\nimport data.b as a",
    "import foo.bar",
    "import rego.v1",
    "import input.x as p",
)
adder("add_conflict", "p contains 1", "p(x) := x", "p := 1", "p.q.r := 1")
adder("add_unsafe", "fresh if { y > 1 }", "fresh := z", "fresh contains w")
adder(
    "add_type_error",
    'fresh := 1 + "a"',
    'fresh if { [1] == ["a"] }',
    'fresh if { x := {"a": 1}; x.b }',
    "fresh := count(1)",
    "fresh(x) := upper(x)\nstale := fresh(1)",
)
adder(
    "add_call",
    "fresh := nothing(1)",
    "fresh := count()",
    "fresh := count(1, 2, 3)",
    "fresh if { count }",
)
adder(
    "add_with",
    "fresh if { true with foo as 1 }",
    "fresh if { true with data.x as y }",
    "fresh if { count([]) with count as data }",
)
adder(
    "add_shadow",
    "fresh if { input := 1 }",
    "fresh(data) := 1",
    "fresh if { x := 1; x := 2 }",
    "fresh if { some x; x := 1; y := x }",
)


def load_modules(cases):
    import yaml

    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    found = []
    for folder, folders, files in os.walk(cases):
        folders.sort()
        for name in sorted(files):
            if not name.endswith(".yaml"):
                continue
            path = os.path.join(folder, name)
            with open(path, encoding="utf-8") as f:
                for case in yaml.load(f, loader)["cases"]:
                    modules = case.get("modules") or []
                    if modules and all(len(m) < 4000 for m in modules):
                        # Only the compiler may generate these names.
                        modules = [m.replace("__local", "local_") for m in modules[:16]]
                        found.append((modules, "/v0/" in path))
    return found


def make(cases, seed, count):
    rng = random.Random(seed)
    found = load_modules(cases)
    names = sorted(KINDS)
    made = 0
    while made < count:
        name = names[made % len(names)]
        modules, v0 = rng.choice(found)
        at = rng.randrange(len(modules))
        tokens = KINDS[name](TOKEN.findall(modules[at]), rng)
        if tokens is None:
            continue
        if rng.random() < 0.25:  # also test the errors after the first
            more = KINDS[rng.choice(SEMANTIC)](TOKEN.findall("".join(tokens)), rng)
            tokens = more or tokens
        modules = list(modules)
        modules[at] = "".join(tokens)
        version = 0 if v0 else 2 if rng.random() < 0.2 else 1
        print(
            json.dumps(
                {"modules": modules, "version": version, "kind": name, "strict": rng.random() < 0.1}
            )
        )
        made += 1


def compare(requests, ours, theirs, shown):
    count = collections.Counter()
    broken = collections.Counter()
    for request, a, b in zip(open(requests), open(ours), open(theirs)):
        request, a, b = json.loads(request), json.loads(a), json.loads(b)
        count["modules"] += 1
        broken[request["kind"]] += bool(b)
        count["broken"] += bool(b)
        if [e["code"] for e in b] == ["panic"]:
            count["panics"] += 1
            continue
        fault = None
        if [e["code"] for e in a] != [e["code"] for e in b]:
            fault = "codes"
        else:
            for x, y in zip(a, b):
                count["errors"] += 1
                place = [(e["file"], e["row"], e["col"]) for e in (x, y)]
                if place[0] != place[1]:
                    count["place"] += 1
                    fault = fault or "place"
                if x["text"] != y["text"]:
                    count["text"] += 1
                    fault = fault or "text"
        count["codes"] += fault == "codes"
        if fault and shown > 0:
            shown -= 1
            print(
                "==",
                fault,
                request["kind"],
                "v%d" % request["version"],
                "strict" if request["strict"] else "",
            )
            for i, module in enumerate(request["modules"]):
                print("-- %d.rego\n%s" % (i, module))
            for engine, errors in (("ours", a), ("opa", b)):
                for e in errors:
                    print(
                        "%5s %s:%d:%d %s: %s"
                        % (engine, e["file"], e["row"], e["col"], e["code"], e["text"])
                    )
    print("%d modules of %d kinds, %d broken" % (count["modules"], len(broken), count["broken"]))
    print("codes differ in %d modules (%d more end opa)" % (count["codes"], count["panics"]))
    for aspect in ("place", "text"):
        print(
            "%s differs in %d of %d errors (%.2f %%)"
            % (
                aspect,
                count[aspect],
                count["errors"],
                100.0 * count[aspect] / max(1, count["errors"]),
            )
        )
    return 1 if count["codes"] else 0


def main(args):
    if len(args) == 4 and args[0] == "make":
        make(args[1], int(args[2]), int(args[3]))
        return 0
    if len(args) in (4, 6) and args[0] == "compare":
        return compare(*args[1:4], int(args[5]) if len(args) == 6 else 0)
    print(__doc__, file=sys.stderr)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
