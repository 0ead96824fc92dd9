"""Generates modules that use every construct of the language, for differ.py.

Each function in RULES builds a rule from well-typed expressions, so most rules are defined
for most inputs. A module records the names of the constructs that it uses.
"""
from differ_values import Num, Obj, plain, to_json

# fmt: off
CONSTRUCTS = [
    "with input", "with data", "with function", "with builtin", "nested with",
    "every", "every key", "some", "some in", "some key in", "ref head",
    "deep ref head", "partial set", "partial object", "nested partial object",
    "nested partial set", "else", "default", "default function", "function",
    "function with patterns", "function with else", "comprehension of arrays",
    "comprehension of sets", "comprehension of objects", "not",
    "template string", "raw template string", "and", "or", "not braces",
    "virtual and base documents", "dynamic reference", "conflict",
    "strict builtin errors", "unification", "deep unification", "set of sets",
    "object keys of any type", "print", "nested comprehension", "set membership",
    "iteration", "import", "several packages", "walk", "v0", "v1", "v2",
    "import rego.v2", "chained else values", "infix",
    "closure", "multiple bodies", "query bindings", "whole package",
    "numbers in keys", "keywords in refs", "metadata", "undefined input",
    "raw string", "test rule", "wildcards", "output operand",
    "dependent sibling rules", "shadowing", "some in with",
    "sets of two rules", "grouping",
]

# The builtins that implement a construct.
IMPLEMENTED_BY = {
    "print": ["print", "internal.print"], "some in": ["internal.member_2"],
    "some key in": ["internal.member_3"], "infix": ["plus", "minus"],
    "template string": ["internal.template_string"],
    "set membership": ["internal.member_2"], "unification": ["eq"],
    "metadata": ["rego.metadata.rule", "rego.metadata.chain"],
    "test rule": ["internal.test_case"],
}

DATA = {
    "list": [3, 1, 2, 2, 10], "words": ["foo", "bar", "", "é", "foo"],
    "users": {"ann": {"age": 30, "roles": ["admin", "dev"], "boss": None},
              "bob": {"age": 25, "roles": [], "boss": "ann"},
              "cid": {"roles": ["dev", "ops"], "boss": "bob", "tags": {}}},
    "grid": [[1, 2], [3, 4], [], [1, 2]], "empty": {}, "flag": True,
    "mixed": [1, "1", None, True, [1], {"a": 1}, 1.5],
    "t": {"base": {"x": 1, "y": {"z": [1, 2]}}, "base_only": 7},
    "lib": {"extra": ["q"]},
}
# fmt: on


class Module:
    def __init__(self, rng, version):
        self.rng = rng
        self.version = version
        self.uses = {"v%d" % version}
        self.rules = []
        self.queries = []
        self.imports = []
        self.n = 0

    def name(self, kind="r"):
        self.n += 1
        return "%s%d" % (kind, self.n)

    def use(self, *names):
        self.uses |= set(names)

    def add(self, *texts):
        self.rules += texts


# -- expressions --
# Each function takes the module and the numeric variables in scope, and returns source
# text.


def number(m, seen, depth=2):
    rng = m.rng
    leaf = [
        lambda: str(rng.choice([0, 1, 2, 3, -1, 10, 7])),
        lambda: rng.choice(["1.5", "2.0", "1e3", "0.1", "-0.5", "10000000000000000000"]),
        lambda: rng.choice(
            [
                "input.n",
                "input.list[0]",
                "data.list[1]",
                "input.user.age",
                "data.users.ann.age",
                "input.none",
                "data.t.base.x",
                "data.t.base_only",
                "input.m",
            ]
        ),
        lambda: rng.choice(seen) if seen else "4",
    ]
    if depth == 0 or rng.random() < 0.4:
        return rng.choice(leaf)()
    sub = lambda: number(m, seen, depth - 1)
    kind = rng.randrange(6)
    if kind < 3:
        m.use("infix")
        op = rng.choice(["+", "-", "*", "/", "%", "+", "-"])
        return "(%s %s %s)" % (sub(), op, sub())
    if kind == 3:
        return "%s(%s)" % (rng.choice(["count", "sum", "max", "min"]), array(m, seen, depth - 1))
    if kind == 4:
        return "abs(%s)" % sub()
    return "%s[%s]" % (
        rng.choice(["data.list", "input.list", "data.grid[0]"]),
        rng.choice(["0", "1", "2", "9", "input.i"]),
    )


def text(m, seen, depth=2):
    rng = m.rng
    kind = rng.randrange(7)
    if kind == 0 and m.version > 0:
        m.use("template string")
        return '$"%s{%s}%s{%s}"' % (
            rng.choice(["", "a ", "\\{x", "é"]),
            scalar(m, seen),
            rng.choice(["", "-", "\\n"]),
            term(m, seen, 1),
        )
    if kind == 1 and m.version > 0:
        m.use("raw template string")
        return "$`%s{%s}`" % (rng.choice(["", "a\\n", '"q" ']), scalar(m, seen))
    if kind == 2:
        m.use("raw string")
        return "`raw\\%s`" % rng.choice(["n", "x", '"'])
    if kind == 3:
        return 'concat(",", %s)' % rng.choice(["data.words", "input.words", '{"b", "a"}'])
    if kind == 4:
        return 'sprintf("%%v|%%v", [%s, %s])' % (scalar(m, seen), term(m, seen, 1))
    return rng.choice(
        [
            '"foo"',
            '"bar"',
            '""',
            '"é"',
            "input.s",
            "input.user.name",
            "data.words[0]",
            "input.words[1]",
            '"admin"',
        ]
    )


def scalar(m, seen):
    return m.rng.choice(
        [
            lambda: number(m, seen, 1),
            lambda: text(m, seen, 0),
            lambda: m.rng.choice(["true", "false", "null", "input.flag", "data.flag"]),
        ]
    )()


def array(m, seen, depth=2):
    rng = m.rng
    kind = rng.randrange(8)
    if kind < 3:
        return rng.choice(["data.list", "input.list", "[3, 1, 2]", "data.grid[1]"])
    if kind < 5 and depth > 0:
        return "[%s]" % ", ".join(number(m, seen, depth - 1) for _ in range(rng.randrange(1, 4)))
    m.use("comprehension of arrays")
    body, bound = loop(m, seen)
    if depth > 0 and rng.random() < 0.3:
        m.use("nested comprehension")
        return "[y | y := count(%s); true]" % array(m, seen, depth - 1)
    return "[%s | %s]" % (number(m, seen + bound, 1), body)


def collection(m, seen, depth=1):
    rng = m.rng
    kind = rng.randrange(6)
    body, bound = loop(m, seen, inner=True)
    if kind == 0:
        m.use("comprehension of sets")
        return "{%s | %s}" % (number(m, seen + bound, 1), body)
    if kind == 1:
        m.use("comprehension of objects")
        key = rng.choice(
            [bound[0] if bound else "1", 'sprintf("k%%v", [%s])' % (bound[0] if bound else "1")]
        )
        return "{%s: %s | %s}" % (key, number(m, seen + bound[:1], 0), body)
    if kind == 2:
        m.use("set of sets")
        return "{{%s}, {%s, 1}, set()}" % (number(m, seen, 0), number(m, seen, 0))
    if kind == 3:
        m.use("object keys of any type")
        return '{%s: 1, [%s]: {"a": %s}, {1, 2}: null}' % (
            number(m, seen, 0),
            number(m, seen, 0),
            scalar(m, seen),
        )
    if kind == 4:
        return array(m, seen, depth)
    return '{%s, %s, "x"}' % (number(m, seen, 1), scalar(m, seen))


def term(m, seen, depth=2):
    return m.rng.choice([number, text, collection])(m, seen, depth)


def loop(m, seen, inner=False):
    """Returns statements that bind numbers, and the bound variables. Inside a comprehension a
    variable may shadow an outer one.
    """
    rng = m.rng
    x, i = m.name("x"), m.name("i")
    kinds = 7
    if inner and seen and rng.random() < 0.3:
        m.use("shadowing")
        x = rng.choice(seen)
        kinds = 2
    over = rng.choice(["data.list", "input.list", "[1, 2, 3]", "{4, 5}", "data.grid[0]"])
    kind = rng.randrange(kinds)
    if kind < 2:
        modifiers = ""
        if rng.random() < 0.2 or x in seen:
            m.use("some in with")
            modifiers = " " + with_(m, [y for y in seen if y != x])
        if kind == 0:
            m.use("some in")
            return "some %s in %s%s" % (x, over, modifiers), [x]
        m.use("some key in")
        return "some %s, %s in %s%s" % (i, x, over, modifiers), [x, i]
    if kind == 2:
        m.use("some", "iteration")
        return "some %s; %s := %s[%s]" % (i, x, rng.choice(["data.list", "input.list"]), i), [x, i]
    if kind == 3:
        m.use("wildcards", "iteration")
        return "%s := %s[_]" % (x, over), [x]
    if kind == 4:
        m.use("iteration")
        return "%s = data.grid[%s][_]" % (x, i), [x, i]
    if kind == 5:
        m.use("unification")
        return "[%s, %s] = [%s, %s]" % (x, i, number(m, seen, 1), number(m, seen, 0)), [x, i]
    m.use("iteration")
    return "%s = %s[%s]; %s > %s" % (x, "data.list", i, x, number(m, seen, 0)), [x, i]


def condition(m, seen, depth=2):
    rng = m.rng
    kinds = ["compare"] * 4 + [
        "member",
        "not",
        "every",
        "every key",
        "equal",
        "deep",
        "truth",
        "negative",
        "print",
        "walk",
        "and",
        "or",
        "braces",
        "with",
        "output",
        "closure",
        "same",
    ]
    kind = rng.choice(kinds)
    if depth == 0:
        kind = "compare"
    if kind == "member":
        m.use("set membership")
        return rng.choice(
            ["%s in data.list", "%s in {1, 2, 3}", "0, %s in data.list", "%s in [1, 2]"]
        ) % number(m, seen, 0)
    if kind == "not":
        m.use("not")
        return "not %s" % condition(m, seen, 0)
    if kind == "negative":
        m.use("not")
        return "not %s" % rng.choice(
            [
                "input.none",
                "data.empty.x",
                "input.flag",
                "data.flag",
                "data.users.bob.age == 25",
                "data.users[input.s]",
            ]
        )
    if kind == "every" and m.version > 0:
        m.use("every")
        x = m.name("e")
        return "every %s in %s { %s }" % (x, array(m, seen, 1), condition(m, seen + [x], depth - 1))
    if kind == "every key" and m.version > 0:
        m.use("every", "every key")
        k, x = m.name("k"), m.name("e")
        return "every %s, %s in %s { %s; %s }" % (
            k,
            x,
            rng.choice(["data.list", "input.list", '{"a": 1}', "{1, 2}", "[]"]),
            "%s >= 0" % x,
            '%s != "zz"' % k,
        )
    if kind == "deep":
        m.use("deep unification")
        a, b = m.name("a"), m.name("b")
        seen += [b]
        return rng.choice(
            [
                '{"p": [%s, _], "q": %s} = {"p": [1, 2], "q": %s}',
                '[{"x": %s}, [%s, 2]] = [{"x": "v"}, [%s, 2]]',
            ]
        ) % (a, b, number(m, seen[:-1], 1))
    if kind == "equal":
        m.use("unification")
        x = m.name("u")
        old = number(m, seen, 1)
        seen += [x]
        return rng.choice(["%s = %s", "%s := %s"]) % (x, old)
    if kind == "truth":
        return rng.choice(
            [
                "input.flag",
                "data.flag",
                "data.users.ann",
                "input.list",
                'data.users[_].boss == "ann"',
                "data.t.base.y.z[_] == 2",
            ]
        )
    if kind == "print" and m.version > 0:
        m.use("print")
        return 'print("p", %s, %s)' % (
            scalar(m, seen),
            rng.choice(["input.none", "data.list", '{1, "a"}', "input.s"]),
        )
    if kind == "walk":
        m.use("walk")
        p = m.name("w")
        seen += [p]
        return "walk(%s, [%s, %s])" % (
            rng.choice(["data.grid", "input.list", "data.t.base"]),
            rng.choice(["_", "[0, _]", "[_]"]),
            p,
        )
    if kind in ("and", "or") and m.version == 2:
        m.use(kind)
        return "(%s %s %s)" % (condition(m, list(seen), 0), kind, condition(m, list(seen), 0))
    if kind == "braces" and m.version == 2:
        m.use("not braces")
        return "not { %s; %s }" % (condition(m, list(seen), 0), condition(m, list(seen), 0))
    if kind == "with":
        return "%s %s" % (
            rng.choice(["input.n == %s", "count(input.list) > %s"]) % number(m, [], 0),
            with_(m),
        )
    if kind == "output":
        m.use("output operand")
        x = m.name("o")
        seen += [x]
        return "plus(%s, 1, %s)" % (number(m, seen[:-1], 0), x)
    if kind == "closure":
        m.use("closure", "comprehension of arrays")
        x = m.name("c")
        return "count([%s | %s := data.list[_]; %s > %s]) > %s" % (
            x,
            x,
            x,
            number(m, seen, 0),
            rng.choice(["0", "1", "3"]),
        )
    return "%s %s %s" % (
        number(m, seen, 1),
        rng.choice(["<", ">", "<=", ">=", "!=", "=="]),
        number(m, seen, 1),
    )


def with_(m, seen=()):
    """Returns `with` modifiers, whose values may use the variables in `seen`."""
    rng = m.rng
    count = rng.choice([1, 1, 2])
    texts = []
    for _ in range(count):
        kind = rng.randrange(5)
        if kind == 0:
            m.use("with input")
            texts.append(
                "with input as %s"
                % rng.choice(
                    ['{"n": 1, "list": [5, 6]}', "{}", "[1]", '{"n": data.list[0]}', "data.users"]
                )
            )
        elif kind == 1:
            m.use("with input")
            texts.append(
                "with input.%s as %s"
                % (
                    rng.choice(["n", "list", "user.age", "new"]),
                    rng.choice(["7", "[9]", '{"a": 1}', "null"] + 2 * list(seen)),
                )
            )
        elif kind == 2:
            m.use("with data")
            texts.append(
                "with data.%s as %s"
                % (
                    rng.choice(["list", "users", "users.ann", "t.base", "fresh", "lib.extra"]),
                    rng.choice(["[1, 2]", '{"ann": {"age": 1}}', "{}", "3", "input.list"]),
                )
            )
        elif kind == 3:
            m.use("with builtin")
            texts.append(
                "with %s as %s" % (rng.choice(["count", "abs"]), rng.choice(["5", "mock", "2"]))
            )
        else:
            m.use("with function")
            texts.append("with data.t.helper as %s" % rng.choice(["1", "mock", "count"]))
    if count > 1:
        m.use("nested with")
    return " ".join(texts)


def body(m, seen, least=1):
    statements = []
    for _ in range(m.rng.randrange(least, 4)):
        if m.rng.random() < 0.35:
            text_, bound = loop(m, seen)
            seen += bound
            statements.append(text_)
        else:
            statements.append(condition(m, seen))
    return "{\n\t%s\n}" % "\n\t".join(statements)


# -- rules --
# Each function adds a rule to the module and returns a query for it.


def head_if(m):
    return "if " if m.version > 0 else ""


def complete(m):
    r, seen = m.name(), []
    b = body(m, seen)
    m.add("%s := %s %s%s" % (r, m.rng.choice([number, text])(m, [], 1), head_if(m), b))
    if m.rng.random() < 0.4:
        m.use("default")
        m.add("default %s := %s" % (r, m.rng.choice(["0", '"d"', "[]", "{1}", "null", "false"])))
    return "data.t." + r


def valued(m):
    r, seen = m.name(), []
    b = body(m, seen)
    m.add(
        "%s := %s %s%s" % (r, term(m, [x for x in seen if m.rng.random() < 0.3], 1), head_if(m), b)
    )
    m.use("conflict")
    return "data.t." + r


def several_bodies(m):
    r = m.name()
    m.use("multiple bodies")
    for _ in range(2):
        m.add("%s %s%s" % (r, head_if(m), body(m, [])))
    return "data.t." + r


def clash(m):
    r = m.name()
    m.use("conflict", "multiple bodies")
    for _ in range(2):
        m.add("%s := %s %s%s" % (r, number(m, [], 1), head_if(m), body(m, [])))
    return "data.t." + r


def else_(m):
    r = m.name()
    m.use("else")
    text_ = "%s := %s %s%s" % (r, number(m, [], 1), head_if(m), body(m, []))
    for _ in range(m.rng.randrange(1, 4)):
        text_ += " else := %s %s%s" % (number(m, [], 1), head_if(m), body(m, []))
        m.use("chained else values")
    if m.rng.random() < 0.4:
        text_ += " else := %s" % m.rng.choice(['"last"', "0"])
    m.add(text_)
    return "data.t." + r


def partial_set(m):
    r = m.name()
    m.use("partial set")
    for _ in range(m.rng.randrange(1, 3)):
        seen = []
        b = body(m, seen)
        v = term(m, seen[:2], 1)
        m.add(
            "%s contains %s if %s" % (r, v, b)
            if m.version > 0
            else "%s[%s] %s" % (r, "v", b[:-2] + "\n\tv := %s\n}" % v)
        )
    chance = m.rng.random()
    if chance < 0.3:
        return "data.t.%s[x]" % r
    return "count(data.t.%s)" % r if chance < 0.4 else "data.t." + r


def partial_object(m):
    r = m.name()
    m.use("partial object")
    for _ in range(m.rng.randrange(1, 3)):
        seen = []
        b = body(m, seen)
        key = m.rng.choice([seen[0] if seen else '"k"', '"k"', number(m, seen, 1)])
        m.add(
            "%s[key] := %s %s%s"
            % (r, number(m, seen[:1], 1), head_if(m), b[:-2] + "\n\tkey := %s\n}" % key)
        )
    if m.rng.random() < 0.3:
        m.use("query bindings")
        return "x = data.t.%s[y]" % r
    return "data.t." + r


def nested_object(m):
    r = m.name()
    m.use("nested partial object", "ref head", "deep ref head")
    seen = []
    b = body(m, seen)
    x = seen[0] if seen else '"s"'
    shape = m.rng.choice(["%s.a[%s].b := %s", '%s[%s]["q"].z := %s', "%s.p.q[%s] := %s"])
    m.add((shape + " if %s") % (r, x, number(m, seen[:1], 1), b))
    if m.rng.random() < 0.5:
        m.add("%s.a.fixed := %s" % (r, number(m, [], 0)))
    return m.rng.choice(["data.t.%s", "data.t.%s.a", "data.t.%s.a[x]"]) % r


def nested_set(m):
    r = m.name()
    m.use("nested partial set", "ref head", "deep ref head")
    seen = []
    b = body(m, seen)
    x = seen[0] if seen else '"s"'
    m.add("%s.s[%s] contains %s if %s" % (r, x, number(m, seen[:2], 1), b))
    return m.rng.choice(["data.t.%s", "data.t.%s.s", "data.t.%s.s[x][y]"]) % r


def extended_set(m):
    """One rule defines a set, and another adds to it or to a sibling."""
    r = m.name()
    m.use("ref head", "deep ref head", "sets of two rules")
    m.add(
        "%s[x].s := {1, %s} if some x in %s"
        % (r, number(m, [], 0), m.rng.choice(['["a", "b"]', '["b"]', '["a", 1]']))
    )
    m.add("%s.a.s contains %s if %s" % (r, number(m, [], 1), body(m, [])))
    if m.rng.random() < 0.5:
        m.add(
            '%s[x].%s contains y if { some x in ["a", "b"]; some y in [1, 2] }'
            % (r, m.rng.choice(["t", "t", "u", "s"]))
        )
    if m.rng.random() < 0.3:
        m.add("%s.a.s contains %s" % (r, number(m, [], 0)))
    return (
        m.rng.choice(
            ["data.t.%s", "data.t.%s.a", "data.t.%s.a.s", "data.t.%s[x].s", "data.t.%s[x].s[y]"]
        )
        % r
    )


def siblings(m):
    """Rules below a variable key, each of which may depend on the later ones."""
    r = m.name()
    m.use("ref head", "deep ref head", "dependent sibling rules")
    keys = m.rng.sample(["a", "b.c", "b.d", "e", 'f["g h"]', "f.i"], m.rng.randrange(2, 5))
    deep = "[y]" if m.rng.random() < 0.3 else ""
    heads = m.rng.choice([["%s", "%s := 1", "%s := x"], ["%s contains x", "%s contains 7"]])
    for i, key in enumerate(keys):
        parts = ["some x in %s" % m.rng.choice(["[1, 2]", "[2, 3]", '["k", 1]', "input.list"])]
        if deep:
            parts.append("some y in %s" % m.rng.choice(["[1, 2]", "[x]"]))
        for other in keys[i + 1 :]:
            if m.rng.random() < 0.5:
                parts.append(
                    m.rng.choice(["", "not "])
                    + m.rng.choice(["%s[x]%s.%s", "%s[1]%s.%s"]) % (r, deep, other)
                )
        m.add(
            (m.rng.choice(heads) + " if {\n\t%s\n}")
            % ("%s[x]%s.%s" % (r, deep, key), "\n\t".join(parts))
        )
    return (
        m.rng.choice(
            [
                "data.t.%s",
                "data.t.%s[1]",
                "data.t.%s[x]" + deep + "." + keys[0],
                "data.t.%s[2]" + deep.replace("y", "1") + "." + keys[-1],
            ]
        )
        % r
    )


def ref_head(m):
    r = m.name()
    m.use("ref head")
    for key in ("a", "b.c", 'd["e f"]', "g"):
        if m.rng.random() < 0.7:
            m.add("%s.%s := %s %s%s" % (r, key, term(m, [], 1), "if ", body(m, [])))
    m.add("%s.last := %s" % (r, scalar(m, [])))
    if m.rng.random() < 0.3:
        m.use("keywords in refs")
        m.add("%s.if.not := %s" % (r, number(m, [], 0)))
    return m.rng.choice(["data.t.%s", "data.t.%s[k]", "object.keys(data.t.%s)"]) % r


def function(m):
    f, r = m.name("f"), m.name()
    m.use("function")
    kind = m.rng.randrange(5)
    arg = number(m, [], 1)
    if kind == 0:
        seen = ["x"]
        b = body(m, seen)
        m.add("%s(x) := %s %s%s" % (f, number(m, ["x"], 1), head_if(m), b))
    elif kind == 1:
        m.use("function with patterns")
        m.add(
            "%s([a, b]) := a + b" % f,
            '%s({"k": v}) := v' % f,
            '%s(1) := "one"' % f,
            '%s("foo") := null' % f,
        )
        arg = m.rng.choice(
            [
                "[1, 2]",
                "[1, %s]" % arg,
                '{"k": %s}' % arg,
                "1",
                '"foo"',
                "[1]",
                "input.list",
                "data.grid[0]",
                '{"k": 1, "l": 2}',
                arg,
            ]
        )
    elif kind == 2:
        m.use("function with else", "else")
        m.add(
            '%s(x) := "a" %s{ x > 5 } else := "b" %s{ x > %s } else := x'
            % (f, head_if(m), head_if(m), number(m, [], 0))
        )
    elif kind == 3 and m.version > 0:
        m.use("default function")
        m.add('default %s(_) := "none"' % f, "%s(x) := x * 2 if x > %s" % (f, number(m, [], 0)))
    else:
        m.use("conflict")
        m.add(
            "%s(x) := %s %s{ x > 1 }" % (f, number(m, ["x"], 1), head_if(m)),
            "%s(x) := %s %s{ x < 5 }" % (f, number(m, ["x"], 1), head_if(m)),
        )
    m.use("comprehension of arrays")
    m.add(
        m.rng.choice(
            [
                "%s := %s(%s)" % (r, f, arg),
                "%s := [y | x := data.list[_]; y := %s(x)]" % (r, f),
                "%s := y %s{\n\t%s(%s, y)\n}" % (r, head_if(m), f, arg),
                "%s := {x: %s(x) | x := data.mixed[_]}" % (r, f),
            ]
        )
    )
    return "data.t." + r


def with_rule(m):
    r, s = m.name(), m.name()
    m.add(
        "%s := [input.n, data.list, %s, helper(2)] %s{ true }" % (s, number(m, [], 1), head_if(m))
    )
    m.add(
        "%s := x %s{\n\tx := %s %s\n}"
        % (
            r,
            head_if(m),
            m.rng.choice(
                [s, "[%s, input]" % s, "[v | v := %s[_]]" % s, "count(%s)" % s, "data.t." + s]
            ),
            with_(m),
        )
    )
    return "data.t." + r


def dynamic(m):
    r = m.name()
    m.use("dynamic reference", "virtual and base documents", "comprehension of arrays")
    m.add(
        "base.virtual := %s" % number(m, [], 0)
        if "base.virtual" not in " ".join(m.rules) and m.version > 0
        else "other%s := 1" % r
    )
    m.add(
        "%s := {k: v | v := data.t.base[k]}" % r
        if m.rng.random() < 0.4
        else "%s := [v | k := %s; v := data%s[k]]"
        % (
            r,
            m.rng.choice(['"base"', '["base", "users"][_]', '"list"', "input.s"]),
            m.rng.choice([".t", "", ".lib", ".users"]),
        )
    )
    return m.rng.choice(["data.t." + r, "data.t.base", "data.t.base[x]", "data.t." + r])


def packages(m):
    r = m.name()
    m.use("several packages", "import")
    m.add("%s := [lib.one, lib.two(3), lib.many] %s{ true }" % (r, head_if(m)))
    m.queries.append("lib")
    return m.rng.choice(["data.t." + r, "data.lib", "data.lib.many", "data.lib[x]"])


def keys(m):
    r = m.name()
    m.use("numbers in keys", "object keys of any type")
    m.add(
        '%s := {1: "a", 1.5: %s, "1": "b", null: 2, [1]: 3, {2}: 4, true: 5}[%s]'
        % (
            r,
            number(m, [], 0),
            m.rng.choice(["1", '"1"', "1.0", "null", "[1]", "{2}", "true", "k"]),
        )
    )
    return "data.t." + r if m.rules[-1][-2] != "k" else "1 == 1"


def metadata(m):
    r = m.name()
    m.use("metadata")
    m.add(
        "# METADATA\n# title: T%s\n# custom:\n#  n: 3\n%s := [rego.metadata.rule(), "
        "[c.path | some c in rego.metadata.chain()], %s]" % (r, r, number(m, [], 0))
    )
    return "data.t." + r


def test_rule(m):
    r = m.name("test_")
    m.use("test rule")
    b = body(m, [])
    m.add("%s %s%s\n\tinternal.test_case([%s])\n}" % (r, head_if(m), b[:-2], scalar(m, [])))
    return "data.t." + r


# Bodies that join rows on an outer key `k` and bind `v`.
# fmt: off
JOINS = [
    "some j; R[j].k == k; v := R[j].v", "some row in R; row.k == k; v := row.v",
    "row := R[_]; k == row.k; v := row.k", "row := R[_]; row.k == k; row.v > 1; v := row",
    "row := R[_]; row.v == 2; k = row.k; v := row.t", "some j; R[j].t[_] == k; v := j",
    "row := R[_]; [row.k, row.v] == [k, 2]; v := row.v", "R[v] = {\"k\": k, \"v\": 1, \"t\": _}",
    "row := R[_]; upper(row.k) == k; v := row.v", "row := R[_]; row.k == lower(k); v := row.v",
    "row := R[_]; row.k == k; v := to_number(row.k)", "walk(R, [[v, \"k\"], k])",
    "some j; R[j].k == k; S[j].v == 2; v := j", "some j; S[j].v == input.i; R[j].k == k; v := j",
    "row := R[_]; row.t == [k]; v := row.v", "row := R[_]; row.k == k; row.v == input.n; v := row.v",
    "some j, row in R; row.k == k; not S[j].k == k; v := row.v",
    "row := R[_]; some tag in row.t; S[_].k == tag; row.k == k; v := tag",
    "row := R[_]; not row.v == 1; row.k == k; v := row.v",
    "row := R[_]; not row.v == input.i; row.t[input.i] == k; v := row.v",
    "row := R[_]; v := [t | t := row.t[_]]; row.k == lower(k)",
    "row := R[_]; every t in row.t { t == 1 }; [row.k, row.v] == [k, input.n]; v := row.v",
    "row := R[_]; v := count([1 | S[_].k == row.k]); v == k",
    "row := R[_]; v := {row.k: t | t := row.t[_]}; row.k == k",
    "some j, row in R; S[j].v > 0; not upper(row.k) == \"A\"; row.k == k; v := j",
]
# fmt: on


def grouping(m):
    rng = m.rng
    r, f = m.name(), m.name("f")
    m.use("grouping", "nested comprehension")
    names = [m.name("rows"), m.name("rows")]
    for name in names:
        rows = [
            '{"k": %s, "v": %d, "t": %s}'
            % (
                rng.choice(
                    ["1", "2", "2", '"1"', '"a"', '"A"', "null", "[1]", '{"a": 1}', "false"]
                ),
                rng.randrange(4),
                rng.choice(["[]", "[1]", '["a", 1, 1]', "[[1]]"]),
            )
            for _ in range(rng.randrange(14, 24))
        ]
        if rng.random() < 0.3:
            rows = ['"%d": %s' % pair for pair in enumerate(rows)]
            m.add("%s := {%s}" % (name, ", ".join(rows)))
        else:
            m.add("%s := [%s]" % (name, ", ".join(rows)))
    found = rng.choice(JOINS).replace("R[", names[0] + "[").replace("S[", names[1] + "[")
    found = found.replace("in R;", "in %s;" % names[0]).replace("(R,", "(%s," % names[0])
    outer = rng.choice(
        [
            "k := %s[_].k",
            "k := %s[_].t[_]",
            "some row0 in %s; k := row0.k",
            'some k in ["a", 1, 7, "A", [1]]; %s',
        ]
    ) % rng.choice(names)
    modifiers = rng.choice(["", "", " with input.i as 1", " with upper as lower"])
    m.add(
        *rng.choice(
            [
                ["%s := [vs | %s; vs := [v | %s]]" % (r, outer, found)],
                ["%s := {[k, vs] | %s; vs := {v | %s}}" % (r, outer, found)],
                [
                    "%s contains [k, vs] if {\n\t%s\n\tvs := {v | %s}%s\n}"
                    % (r, outer, found, modifiers)
                ],
                ["%s contains v if {\n\t%s\n\t%s\n}" % (r, outer, found)],
                ["%s(k) := [v | %s]" % (f, found), "%s := [%s(k) | %s]" % (r, f, outer)],
                [
                    "%s(k) if { %s }" % (f, found),
                    "%s := [k | %s; %s(k)%s]" % (r, outer, f, modifiers),
                ],
                ["%s := [vs | %s; vs := {v: w | %s; w := k}]" % (r, outer, found)],
            ]
        )
    )
    return "data.t." + r


# fmt: off
RULES = [complete, valued, several_bodies, clash, else_, partial_set, partial_object,
         nested_object, nested_set, extended_set, ref_head, siblings, function, function,
         with_rule, with_rule,
         dynamic, packages, keys, metadata, test_rule, grouping]
OLD_RULES = [complete, valued, several_bodies, clash, else_, partial_set, partial_object,
             function, with_rule, packages]

LIB = {0: "package lib\n\none = 1\n\ntwo(x) = y { y := x + data.list[0] }\n\n"
          "many[x] { x := data.words[_] }\n\nmany[x] { x := data.list[_] }\n",
       1: "package lib\n\none := 1\n\ntwo(x) := x + data.list[0]\n\n"
          "many contains x if some x in data.words\n\nmany contains x if some x in data.list\n"}
# fmt: on


def document(rng):
    pairs = [
        ("n", rng.choice([1, 2, 7, -3, Num("2.5"), Num("1e3")])),
        ("i", rng.choice([0, 1, 5])),
        ("m", rng.choice([4, 0])),
        ("s", rng.choice(["foo", "ann", "base", "", "é"])),
        ("flag", rng.random() < 0.6),
        ("list", [rng.randrange(-2, 6) for _ in range(rng.randrange(0, 5))]),
        ("words", ["x", rng.choice(["y", "foo"])]),
        ("user", Obj([("name", rng.choice(["ann", "bob"])), ("age", rng.choice([5, 30]))])),
    ]
    kept = [p for p in pairs if rng.random() < 0.9]
    if rng.random() < 0.15:
        kept.append(("extra", plain(rng, 2)))
    return Obj(kept)


def native(v):
    if isinstance(v, dict):
        return Obj([(k, native(x)) for k, x in v.items()])
    if isinstance(v, list):
        return [native(x) for x in v]
    return Num(str(v)) if isinstance(v, float) else v


def make(rng):
    version = rng.choice([1] * 6 + [0] + [2] * 3)
    m = Module(rng, version)
    queries = [rng.choice(RULES if version else OLD_RULES)(m) for _ in range(rng.randrange(2, 6))]
    head = ["package t"]
    if version == 0:
        head.append("import future.keywords.in")
    parser_version = version
    if version == 2 and rng.random() < 0.5:
        m.use("import rego.v2")
        head.append("import rego.v2")
        parser_version = 1
    if any("lib." in r for r in m.rules):
        head.append("import data.lib")
    helpers = (
        ["helper(x) := x + 1", "mock(_) := 42"]
        if version
        else ["helper(x) = y { y := x + 1 }", "mock(x) = 42"]
    )
    modules = ["\n\n".join(["\n".join(head)] + helpers + m.rules) + "\n"]
    modules.append(LIB[min(1, version)])
    evals = []
    for query in queries:
        uses = set(m.uses)
        for name in m.uses:
            uses |= set(IMPLEMENTED_BY.get(name, []))
        if rng.random() < 0.1:
            query = "x := %s; y = count([x])" % query if "x" not in query else query
            uses.add("query bindings")
        if rng.random() < 0.05:
            query = "data.t"
            uses.add("whole package")
        if rng.random() < 0.04:
            doc = None
            uses.add("undefined input")
        else:
            doc = to_json(document(rng))
        strict = rng.random() < 0.15
        if strict:
            uses.add("strict builtin errors")
        evals.append((query, doc, strict, uses))
    return {
        "modules": modules,
        "version": parser_version,
        "data": to_json(native(DATA)),
        "evals": evals,
    }
