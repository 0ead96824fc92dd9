"""Generates random Rego values, including edge cases, and serializes them.

A value is None, a bool, a str, an int, a Num, a list, a Set of values or an Obj of pairs.
"""
import json


class Num(str):
    """A number, kept as its source text."""


class Set(list):
    pass


class Obj(list):
    """An object as a list of pairs. Keys may have any type."""


def quote(text):
    return json.dumps(text, ensure_ascii=False).replace("\x7f", "\\u007f")


def to_rego(v):
    if v is None:
        return "null"
    if isinstance(v, bool):
        return "true" if v else "false"
    if isinstance(v, Num):
        return str(v)
    if isinstance(v, int):
        return str(v)
    if isinstance(v, str):
        return quote(v)
    if isinstance(v, Set):
        return "{%s}" % ", ".join(map(to_rego, v)) if v else "set()"
    if isinstance(v, Obj):
        return "{%s}" % ", ".join("%s: %s" % (to_rego(k), to_rego(x)) for k, x in v)
    return "[%s]" % ", ".join(map(to_rego, v))


def is_json(v):
    if isinstance(v, Set):
        return False
    if isinstance(v, Obj):
        return all(type(k) is str and is_json(x) for k, x in v)
    return all(map(is_json, v)) if isinstance(v, list) else True


def to_json(v):
    """Serializes a value as JSON. Requires is_json(v)."""
    if isinstance(v, Obj):
        last = dict(v)
        return "{%s}" % ", ".join("%s: %s" % (json.dumps(k), to_json(x)) for k, x in last.items())
    if isinstance(v, list):
        return "[%s]" % ", ".join(map(to_json, v))
    if type(v) is str:
        return json.dumps(v)
    return to_rego(v)


WORDS = [
    "a",
    "b",
    "foo",
    "bar",
    "x/y",
    "Hello, World",
    "abcabc",
    "aaa",
    "ABC",
    "one two  three",
    "key",
    "id",
]
UNUSUAL = [
    "",
    " ",
    "é",
    "日本語",
    "😀 smile",
    "e\u0301",
    "ß",
    "İ",
    "ǅ",
    "ﬀ",
    "tab\there",
    "line\nbreak",
    'quote"d',
    "back\\slash",
    "<a href='x'>&</a>",
    "\u2028",
    "\u0001",
    "a\u0000b",
    "null",
    "true",
    "1",
    "-1.5",
    "1e5",
    "0x10",
    "x٣",
    "%v %d %%",
    "{{.x}}",
    "${x}",
    "a,b;c",
    "../..",
    "~0/~1",
    "ſ",
    "Σίσυφος",
    "x" * 300,
    "\ufeffbom",
    "\u00a0nbsp",
    "\x7f",
    "\ufffd",
    "a\rb",
    "\u0085",
]
INTS = [0, 1, 2, 3, -1, -2, 7, 10, 42, 100, 255, 1000]
EDGES = [
    2**31 - 1,
    2**31,
    -(2**31),
    2**53,
    2**53 + 1,
    2**63 - 1,
    2**63,
    -(2**63),
    -(2**63) - 1,
    2**64 - 1,
    2**64,
    10**18,
    10**19,
    10**20,
    10**21,
    10**40,
    -(10**25),
    3**60,
]
DECIMALS = [
    "0.1",
    "0.2",
    "1.5",
    "-2.5",
    "2.5",
    "3.0",
    "-0.0",
    "1e3",
    "1.0e2",
    "1e-7",
    "1.25e-3",
    "123456789.123456789",
    "0.1e1",
    "1e20",
    "1e21",
    "1E5",
    "9007199254740993.0",
    "0.30000000000000004",
    "1e100",
    "5e-1",
    "1.7976931348623157e308",
    "4.9e-324",
    "100.50",
    "-0.5",
    "0.5",
    "99999999999999999999.5",
    "1e18",
    "12345.678e2",
    "3.14159",
]


def integer(rng):
    if rng.random() < 0.7:
        return rng.choice(INTS)
    return rng.choice(EDGES) if rng.random() < 0.6 else rng.randrange(-(10**6), 10**6)


def small(rng):
    return rng.choice([0, 1, 2, 3, 4, 5, -1, 8, 10, 63, 64, 100])


def number(rng):
    if rng.random() < 0.55:
        return integer(rng)
    if rng.random() < 0.7:
        return Num(rng.choice(DECIMALS))
    return Num("%d.%d" % (rng.randrange(-999, 999), rng.randrange(10**6)))


def string(rng):
    chance = rng.random()
    if chance < 0.5:
        return rng.choice(WORDS)
    if chance < 0.85:
        return rng.choice(UNUSUAL)
    return "".join(rng.choice("abcABC 012.,-_/é日😀") for _ in range(rng.randrange(12)))


def scalar(rng):
    return rng.choice(
        [lambda r: None, lambda r: True, lambda r: False, number, number, string, string, string]
    )(rng)


def several(rng, make, low=0, high=4):
    return [make(rng) for _ in range(rng.randrange(low, high + 1))]


def anything(rng, depth=3):
    chance = rng.random()
    if depth == 0 or chance < 0.5:
        return scalar(rng)
    deeper = lambda r: anything(r, depth - 1)
    if chance < 0.68:
        return several(rng, deeper)
    if chance < 0.88:
        return obj(rng, string, deeper)
    if chance < 0.95:
        return Set(several(rng, deeper))
    return obj(rng, deeper, deeper)


def plain(rng, depth=3):
    """Returns a random value that JSON can represent."""
    chance = rng.random()
    if depth == 0 or chance < 0.5:
        return scalar(rng)
    deeper = lambda r: plain(r, depth - 1)
    return several(rng, deeper) if chance < 0.7 else obj(rng, string, deeper)


def unique(pairs):
    seen, out = set(), []
    for k, v in pairs:
        if to_rego(k) not in seen:
            seen.add(to_rego(k))
            out.append((k, v))
    return Obj(out)


def obj(rng, key, val, low=0, high=4):
    return unique([(key(rng), val(rng)) for _ in range(rng.randrange(low, high + 1))])


def random_path(rng, v):
    """Returns a path into the value, which sometimes ends in a missing key."""
    path = []
    while isinstance(v, list) and v and not isinstance(v, Set) and rng.random() < 0.85:
        if isinstance(v, Obj):
            key, v = rng.choice(v)
        else:
            key = rng.randrange(len(v))
            v = v[key]
        path.append(key)
    if rng.random() < 0.15:
        path.append(rng.choice(["zz", 0, 7, "-", ""]))
    return path
