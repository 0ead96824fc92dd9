"""Random operand generators for every builtin, for differ.py."""
from differ_values import (
    Num,
    Obj,
    Set,
    anything,
    integer,
    number,
    obj,
    plain,
    random_path,
    scalar,
    several,
    string,
    to_json,
)

ARGS = {}  # name -> function(rng) that returns the operands
NETWORK = ("http.send", "net.lookup_ip_addr")  # these need the network
# These are not written as calls or are internal; differ_language.py covers them.
# fmt: off
LANGUAGE = {"assign", "eq", "internal.member_2", "internal.member_3",
            "internal.print", "internal.template_string", "internal.test_case",
            "print", "rego.metadata.chain", "rego.metadata.rule"}
# fmt: on


def args(names, *makers):
    for name in names.split():
        ARGS[name] = lambda rng: [make(rng) for make in makers]


def one_of(*values):
    return lambda rng: rng.choice(values)


def mix(*makers):
    return lambda rng: rng.choice(makers)(rng)


def listed(make, low=0, high=4):
    return lambda rng: several(rng, make, low, high)


def set_of(make, low=0, high=4):
    return lambda rng: Set(several(rng, make, low, high))


def grouped(make):
    return mix(listed(make), set_of(make))


def mapped(key, val):
    return lambda rng: obj(rng, key, val)


def array(rng):
    return several(rng, lambda r: anything(r, 2))


def some_set(rng):
    return Set(several(rng, mix(scalar, lambda r: r.randrange(4), lambda r: anything(r, 1)), 0, 5))


def some_object(rng):
    return obj(rng, mix(string, string, scalar), lambda r: anything(r, 2))


def collection(rng):
    return mix(array, some_set, some_object)(rng)


def bit(rng):
    return rng.choice([integer(rng), integer(rng), Num("3.0"), Num("1e3"), Num("1.5"), -7, 2**70])


# -- numbers -------------------------------------------------------------------

args("abs ceil floor round", number)
args("plus minus mul div", number, number)
args("rem", integer, mix(integer, number))
args("bits.and bits.or bits.xor", bit, bit)
args("bits.negate", bit)
args("bits.lsh bits.rsh", bit, one_of(0, 1, 2, 8, 63, 64, 100, -1, Num("2.0")))


def span(rng):
    """Returns two close bounds, because the range between them is materialized."""
    low = rng.choice([0, 1, -3, 5, Num("2.0"), 2**63 - 2, Num("1.5"), -(2**63), 10**20])
    high = rng.choice([0, 3, -5, 9, Num("4.0"), Num("2.5")])
    if isinstance(low, int) and abs(low) > 100:
        high = low + rng.randrange(-4, 6)
    return [low, high]


ARGS["numbers.range"] = span
ARGS["numbers.range_step"] = lambda rng: span(rng) + [
    rng.choice([1, 2, 3, 0, -1, Num("2.0"), 10**6, 2**63])
]
args("format_int", mix(number, integer), one_of(2, 8, 10, 16, 16, 3, 10))
args(
    "to_number",
    mix(
        number,
        string,
        one_of(
            None,
            True,
            False,
            "1",
            "1.50",
            "-0",
            "1e5",
            " 1",
            "-7.25",
            "Inf",
            "nan",
            "99999999999999999999",
            "1e400",
            "-",
            "",
            "0.10",
            "1E3",
            "x",
        ),
    ),
)
args("sum product", grouped(mix(number, integer)))
args("max min", mix(array, some_set, grouped(number), grouped(string)))
args("sort", mix(array, some_set, grouped(number), grouped(string)))
args("count", mix(collection, string))
args("rand.intn", string, one_of(1, 5, 100, 0, -7))
args("all any", grouped(one_of(True, True, False, 1, None)))
args("gt gte lt lte", anything, anything)
args("equal neq", anything, anything)


def near(name):
    """Registers a generator whose operands are often equal or nearly equal."""

    def make(rng):
        a = anything(rng)
        if rng.random() < 0.4:
            return [a, a]
        return [
            rng.choice([1, Num("1.0"), Num("1e0"), Num("10e-1"), a]),
            rng.choice([1, Num("1.0"), Num("1e0"), 2, anything(rng)]),
        ]

    ARGS[name] = make


for each in "equal neq gt gte lt lte".split():
    near(each)

# -- sets, arrays, objects -------------------------------------------------------

args("and or", some_set, some_set)
args("set_diff", some_set, some_set)
args("intersection union", set_of(some_set))
args("array.concat", array, array)
args("array.flatten", mix(array, listed(array)))
args("array.reverse", array)
args(
    "array.slice",
    mix(array, listed(scalar, 3, 6)),
    one_of(0, 1, 2, -1, 10),
    one_of(0, 2, 3, 4, 100, -1),
)
args("object.keys", some_object)
args("object.union", some_object, some_object)
args("object.union_n", listed(some_object, 0, 5))
args("cast_array cast_set", mix(array, some_set, scalar))
args("cast_boolean cast_null cast_string", mix(scalar, string))
args("cast_object", mix(some_object, scalar))
args("is_array is_boolean is_null is_number is_object is_set is_string " "type_name", anything)
args("walk", anything)
args("json.marshal", anything)


def keys_of(rng, of):
    keys = [k for k, _ in of if rng.random() < 0.5] + several(rng, scalar, 0, 1)
    return rng.choice([keys, Set(keys), Obj([(k, 1) for k in keys])])


def object_and_keys(rng):
    of = some_object(rng)
    return [of, keys_of(rng, of)]


ARGS["object.filter"] = ARGS["object.remove"] = object_and_keys


def object_get(rng):
    of = rng.choice([some_object(rng), plain_object(rng)])
    path = random_path(rng, of)
    if rng.random() < 0.4:
        path = path[0] if path else scalar(rng)
    return [of, path, anything(rng, 1)]


def plain_object(rng):
    return obj(rng, mix(string, one_of("a", "b", "c", "0", "x/y", "")), plain, 1, 4)


def part(rng, v):
    if isinstance(v, Obj):
        return Obj([(k, part(rng, x)) for k, x in v if rng.random() < 0.7])
    if isinstance(v, Set):
        return Set([x for x in v if rng.random() < 0.7])
    if isinstance(v, list) and v:
        a = rng.randrange(len(v))
        return v[a : a + rng.randrange(1, 3)]
    return v


def subset(rng):
    a = collection(rng)
    b = part(rng, a) if rng.random() < 0.6 else collection(rng)
    if isinstance(a, list) and not isinstance(a, (Set, Obj)) and rng.random() < 0.3:
        b = Set(b)
    return [a, b]


ARGS["object.get"] = object_get
ARGS["object.subset"] = subset


def pointer(path):
    return "/".join(str(p).replace("~", "~0").replace("/", "~1") for p in path)


def json_paths(rng):
    of = plain_object(rng)
    paths = []
    for _ in range(rng.randrange(0, 4)):
        path = random_path(rng, of)
        paths.append(rng.choice([pointer(path), "/" + pointer(path), path, [str(p) for p in path]]))
    return [of, rng.choice([paths, Set(paths)])]


ARGS["json.filter"] = ARGS["json.remove"] = json_paths


def is_array_element(path):
    """Returns True if the path may address an array element."""
    last = path.split("/")[-1] if isinstance(path, str) else path[-1] if path else ""
    return isinstance(last, int) or last == "-" or isinstance(last, str) and last.isdigit()


def moves_below_element(path, source):
    """Returns True if a move takes an array element into itself or one of its siblings."""
    return (
        is_array_element(source)
        and len(path) > len(source)
        and path[: len(source) - 1] == source[:-1]
    )


def patch(rng):
    of = rng.choice([plain, plain_object, anything])(rng)
    ops = []
    for _ in range(rng.randrange(0, 4)):
        path = random_path(rng, of)
        if rng.random() < 0.2 and path:
            path[-1] = "-"
        spell = lambda p: "/" + pointer(p) if rng.random() < 0.7 else p
        op = rng.choice(["add", "add", "remove", "replace", "move", "copy", "test", "nothing"])
        pairs = [("op", op), ("path", spell(path))]
        if op in ("move", "copy"):
            source = random_path(rng, of)
            pairs.append(("from", spell(source)))
            if moves_below_element(path, source):
                pairs[0] = ("op", "copy")
        if op in ("add", "replace", "test") and rng.random() < 0.95:
            pairs.append(("value", anything(rng, 1)))
        ops.append(Obj(pairs))
        # Stop after modifying an array: OPA resolves later operations against the
        # elements' earlier positions.
        if op != "test" and any(
            is_array_element(p) for name, p in pairs if name in ("path", "from")
        ):
            break
    return [of, ops]


ARGS["json.patch"] = patch


def graph(rng):
    names = ["a", "b", "c", "d", 1, "e"]
    edges = Obj(
        [
            (n, rng.choice([list, Set])(several(rng, one_of(*names), 0, 3)))
            for n in names
            if rng.random() < 0.8
        ]
    )
    return [edges, rng.choice([list, Set])(several(rng, one_of(*names), 0, 2))]


ARGS["graph.reachable"] = ARGS["graph.reachable_paths"] = graph

# -- strings ---------------------------------------------------------------------


def string_and_substring(rng):
    """Returns a string and, usually, a substring of it."""
    text = string(rng)
    at = rng.randrange(len(text) + 1)
    cut = text[at : at + rng.randrange(1, 4)]
    return [text, rng.choice([cut, cut, text[:1], text[-2:], string(rng), ""])]


for each in (
    "contains endswith startswith indexof indexof_n split "
    "strings.count trim trim_left trim_right trim_prefix "
    "trim_suffix"
).split():
    ARGS[each] = string_and_substring
ARGS["strings.split_n"] = lambda rng: string_and_substring(rng) + [
    rng.choice([0, 1, 2, -1, 3, 100])
]
ARGS["replace"] = lambda rng: string_and_substring(rng) + [string(rng)]
args("lower upper trim_space strings.reverse", string)
args("concat", string, grouped(string))
args("substring", string, one_of(0, 1, 2, 3, 5, -1), one_of(-1, 0, 1, 2, 50, -2))
args("strings.replace_n", mapped(mix(string, one_of("a", "b", "ab", "")), string), string)
args(
    "strings.any_prefix_match strings.any_suffix_match",
    mix(string, grouped(string)),
    mix(string, grouped(string), grouped(one_of("a", "b", "", "c", "3"))),
)
# fmt: off
FORMATS = ["%v", "%d", "%s", "%q", "%x", "%X", "%5d", "%-8v|", "%05d", "%+d", "%.2f",
           "%8.3f", "%e", "%g", "%t", "%T", "%b", "%o", "%c", "%U", "%%",
           "%v %v", "%[2]v %[1]v", "%*d", "%#v", "%#x", "% d", "%z", "%",
           "%!", "%.3s", "%10q", "%G", "%E", "%6.2f%%", "%+v", "%p", "%O",
           "%x %s", "%d items: %v", "no verbs", "%08.3f", "%+.3e", "%#o", "% x",
           "%[3]d", "%[x]d", "%.*f", "%v%v%v", "%i", "é%vé"]
# fmt: on
args(
    "sprintf",
    mix(one_of(*FORMATS), one_of(*FORMATS), lambda r: r.choice(FORMATS) + " " + r.choice(FORMATS)),
    mix(listed(mix(number, integer, string), 1, 2), listed(anything, 0, 3)),
)
args("trace", string)

# -- encodings -------------------------------------------------------------------

args(
    "base64.encode base64url.encode base64url.encode_no_pad hex.encode "
    "urlquery.encode crypto.md5 crypto.sha1 crypto.sha256",
    string,
)
args("crypto.hmac.md5 crypto.hmac.sha1 crypto.hmac.sha256 crypto.hmac.sha512", string, string)
args("crypto.hmac.equal", one_of("a", "b", "", "é"), one_of("a", "b", "", "é"))
BASE64 = [
    "",
    "YQ==",
    "YQ",
    "YWJj",
    "YW Jj",
    "YWJ\nj",
    "_-8=",
    "+/8=",
    "_-8",
    "!!!!",
    "YQ=",
    "YQ===",
    "4pyT",
    "SGVsbG8sIFdvcmxkIQ==",
    "YR==",
    "/w==",
]
args("base64.decode base64url.decode", mix(one_of(*BASE64), one_of(*BASE64), string))
args("base64.is_valid", mix(one_of(*BASE64), string))
args(
    "hex.decode", mix(one_of("", "00", "6162", "6G", "abc", "C3A9", "e697a5", "ff", "4A4b"), string)
)
QUERIES = [
    "a=b",
    "a=b&a=c&d",
    "x=%20+y",
    "%zz",
    "a=1;b=2",
    "=v",
    "a",
    "&&",
    "a%3Db=c",
    "é=ü",
    "a=b=c",
    "k=%E6%97%A5",
    "%",
    "a=%",
    "",
]
args("urlquery.decode urlquery.decode_object", mix(one_of(*QUERIES), one_of(*QUERIES), string))
args("urlquery.encode_object", mapped(string, mix(string, grouped(string))))
args(
    "json.marshal_with_options",
    plain,
    lambda r: Obj(
        [
            (k, v)
            for k, v in [
                ("pretty", r.random() < 0.7),
                ("indent", r.choice(["  ", "\t", "", "ab"])),
                ("prefix", r.choice(["", ">", " "])),
            ]
            if r.random() < 0.6
        ]
    ),
)
# fmt: off
TEXTS = ['{"a": 1}', "[1, 2.0, 1e3]", '"x"', "null", "", " ", "{", "[1,]",
         '{"a":1,"a":2}', "01", "1e999", '"\\u00e9"', '"\\ud83d\\ude00"',
         '"\\ud800"', "tru", "true false", '"\t"', "1.", "-", "{\"a\": {}}",
         "[[[[[]]]]]", "123456789012345678901234567890", "/* */ 1", "\ufeff1",
         "'a'", "-0", "1E+2", '{"b":[],"a":null}']
# fmt: on


def json_text(rng):
    return rng.choice(TEXTS) if rng.random() < 0.5 else to_json(plain(rng))


args("json.unmarshal json.is_valid", json_text)
# fmt: off
YAML = ["a: 1", "- 1\n- two\n", "a: &x [1, 2]\nb: *x", "yes", "on: off", "~",
        "a: |\n  text\n  more\n", "a: >\n  folded\n  text\n", "{a: b, c: [d]}",
        "a:\n  b:\n    c: 1.50", "0x1F", "0o17", "017", "1_000", ".inf", ".nan",
        "2001-12-14", "a: b: c", "- - 1", "? a\n: b", "1: x\n2.5: y\ntrue: z",
        "'it''s'", '"\\u00e9\\n"', "# only", "", "---\na: 1\n...", "a: 1\n---\nb: 2",
        "!!str 1", "!!int '3'", "!foo bar", "<<: {a: 1}\nb: 2", "a: 1\na: 2",
        "\tx: 1", "[1, 2", "null: 1", "- null\n- Null\n- NULL\n- ~",
        "1e3", "+1", "-0", "1.", ".5", "!!binary aGk=", "a: !!float 1",
        "x: {}\ny: []", "12e03", "-2E+05", "9223372036854775808", "a: '1'"]
# Scalars that Go's YAML library treats specially, as values and as keys.
YAML_SCALARS = [
    "0", "-1", "07", "08", "0x1F", "0b10", "0o7", "-0x10", "0x", "1_0", "+1",
    "1.5", "1.50", ".5", "5.", "1e3", "1E-7", "1e400", "1e20", "1e21", "1e-6",
    "123456789012345678901", "9007199254740993", "9223372036854775808", "true",
    "False", "yes", "off", "x", "x y", "'q'", '"d\\n"', "2020-01-01", "12:30",
    "!!str 1", "!!int 1", "!!float 1", "!foo 1", "! 1", "-", "a:b",
    "a #b", "=", "!!binary aGk=", "''"]
# fmt: on


def yaml_flow(rng, depth=2):
    kind = rng.random() if depth else 0
    if kind < 0.6:
        return rng.choice(YAML_SCALARS + ["~", "null", "-0.0", "&a 1", "*a"])
    n = rng.randrange(4)
    if kind < 0.8:
        return "[%s]" % ", ".join(yaml_flow(rng, depth - 1) for _ in range(n))
    return "{%s}" % ", ".join(
        key + ": " + yaml_flow(rng, depth - 1) for key in rng.sample(YAML_SCALARS, n)
    )


args("yaml.unmarshal yaml.is_valid", mix(one_of(*YAML), yaml_flow, string, json_text))
args("yaml.marshal", mix(plain, anything, string))

# -- patterns --------------------------------------------------------------------

# fmt: off
PATTERNS = ["a", "a+", "(a|b)*c", "^[a-z]+$", "\\d+", "(?i)ABC", "a{2,3}",
            "(a)(b)?", "(?P<n>x+)y", "\\bfoo\\b", ".", "(?s).", "[^a-c]+", "",
            "x*", "\\p{L}+", "\\pN", "[[:alpha:]]+", "(?U)a+", "a??", "\\x41",
            "^$", "(?m)^b", "日.", "[é-ü]", "\\s+", "\\W", "(|a)+", "a|ab|abc",
            "(a*)*", "[", "(", "a**", "\\", "(?z)", "x{1001}", "[b-a]", "\\8",
            "(?P<n>a)(?P<n>b)", "\\Qa.b\\E", "[\\d\\-x]", "a{,2}", "\\z",
            "(?:ab)+", "[[:^digit:]]", "\\P{Greek}", "(\\w+) (\\w+)", "$", "o.",
            "(?i)σ", "\\C", "^a.*z$", "(?i)[k-s]"]
# fmt: on


def pattern(rng):
    return rng.choice(PATTERNS)


args("regex.is_valid", mix(pattern, string))
args("regex.match re_match", pattern, string)
args("regex.find_n regex.find_all_string_submatch_n", pattern, string, one_of(-1, 0, 1, 2, 10))
args("regex.split", pattern, string)
args(
    "regex.replace",
    string,
    pattern,
    mix(string, one_of("$1", "${1}x", "$1x", "[$0]", "$n", "${n}-$2", "$$", "$", "")),
)
args(
    "regex.template_match",
    one_of(
        "urn:foo:{.*}",
        "a{b}c",
        "{\\d+}-{[a-z]*}",
        "{",
        "x{y",
        "{a}}",
        "no",
        "urn:<.*>",
        "pre{(a|b)}post",
    ),
    one_of("urn:foo:bar", "abc", "12-ab", "x", "no", "urn:x", "preapost", ""),
    one_of("{", "{", "{", "<", ""),
    one_of("}", "}", "}", ">", "{{"),
)
args(
    "regex.globs_match",
    one_of("a.*", "[a-c]+", "a*b+", "x", ".*", "a.b", "[a-z]*1", "foo[0-9]+", "[", "(a)", "\\."),
    one_of("a.*", "[b-d]+", "ab+", "xy*", ".+", "ab*", "[0-9]+", "foo1", "bar", ""),
)
# fmt: off
GLOBS = ["*", "**", "a*", "*.example.com", "{a,b}c", "[a-c]x", "[!a]x", "?",
         "a.b.*", "*:**:x", "api.*.com", "\\*", "{a*,b?}", "[", "{a", "", "**.x",
         "a/**/b", "*.github.com", "{,a}b", "日*", "[^a]b", "a[", "{a,{b,c}}d"]
SUBJECTS = ["", "a", "abc", "ac", "bc", "ax", "www.example.com", "example.com",
            "a.b.c", "a.b.c.d", "a:b:x", "api.github.com", "*", "a/x/y/b", "日本",
            "bd", "cd", "b", "api.cdn.github.com"]
# fmt: on
args(
    "glob.match",
    one_of(*GLOBS),
    one_of([], ["."], None, [":"], ["/", "."], [""], ["é"], ["ab"]),
    mix(one_of(*SUBJECTS), one_of(*SUBJECTS), string),
)
args("glob.quote_meta", mix(one_of(*GLOBS), string))

# -- addresses, versions, units ------------------------------------------------------

# fmt: off
ADDRESSES = ["10.0.0.1", "10.0.0.0/8", "192.168.1.0/24", "192.168.1.130/25",
             "0.0.0.0/0", "::1", "fe80::/10", "2001:db8::/32", "::/0",
             "2001:db8::1/128", "10.1.2.3/33", "300.1.1.1", "1.2.3", "",
             "::ffff:10.0.0.1", "::ffff:10.0.0.0/104", "10.0.0.0/08",
             "010.0.0.1", "10.0.0.0/ 8", "fe80::1%eth0", "192.168.1.0/30",
             "10.128.0.0/9", "192.168.0.0/16", "2001:db8:1::/48", "1.2.3.4/31"]
# fmt: on


def address(rng):
    if rng.random() < 0.75:
        return rng.choice(ADDRESSES)
    return "%d.%d.%d.%d/%d" % (
        rng.choice([10, 192]),
        rng.choice([0, 168]),
        rng.randrange(4),
        rng.randrange(256),
        rng.randrange(16, 33),
    )


def block(rng):
    a = address(rng)
    return a if "/" in a else a + "/32"


def narrow(rng):
    return rng.choice(
        [
            "192.168.1.0/30",
            "1.2.3.4/31",
            "10.0.0.7/32",
            "::1/127",
            "2001:db8::/125",
            "10.0.0.9/29",
            "10.0.0.0/x",
            "1.1.1.1",
        ]
    )


def blocks(rng):
    item = mix(block, block, lambda r: [block(r), r.choice([1, "x"])])
    return mix(
        block, listed(item), set_of(item), mapped(string, mix(block, lambda r: [block(r), 1]))
    )(rng)


args(
    "net.cidr_contains net.cidr_overlap net.cidr_intersects",
    mix(block, address),
    mix(block, address),
)
args("net.cidr_contains_matches", blocks, blocks)
args("net.cidr_expand", narrow)
args("net.cidr_is_valid", mix(address, string))
args("net.cidr_merge", grouped(block))
args("json.pointer_escape", mix(string, one_of("a/b~c", "~1", "//", "~~0/")))
# fmt: off
VERSIONS = ["1.0.0", "1.2.3", "v1.2.3", "1.2", "1.2.3-alpha", "1.2.3-alpha.1",
            "1.2.3-1", "1.2.3+build.5", "1.2.3-rc.1+b", "01.2.3", "1.2.3-01",
            "99999999999999999999.0.0", "1.2.3-", "", "1.2.3.4", "10.0.0",
            "1.10.0", "1.9.0", "1.2.3-beta.11", "1.2.3-beta.2", "a.b.c",
            "1.2.3-a.b", "1.2.3-A", " 1.2.3", "1.2.3-é", "0.0.0"]
# fmt: on
args("semver.compare", one_of(*VERSIONS), one_of(*VERSIONS))
args("semver.is_valid", mix(one_of(*VERSIONS), one_of(*VERSIONS), scalar))
# fmt: off
UNITS = ["1", "10K", "10Ki", "1.5M", "1.5Mi", "0.1m", "3m", "100MB", "1G", "1gib",
         "1e3", "2E", "1Ei", "1P", "\"1\"", "1 K", "K", "", "-1K", "1.23456789",
         "1KB", "1kib", ".5G", "5.G", "1e1000000", "1e-3K", "1x", "0", "1Y", "1T",
         "10tb", "1.0000000001K", "1/3", "1µ", "1E5", "7ki", "16384Pi", "0.5Ki",
         "1e200000", "-1e30200k", "1e-40000", "0e999999", "1e30102"]
# fmt: on
args("units.parse units.parse_bytes", one_of(*UNITS))
# fmt: off
UUIDS = ["00000000-0000-0000-0000-000000000000",
         "f47ac10b-58cc-4372-a567-0e02b2c3d479",
         "6ba7b810-9dad-11d1-80b4-00c04fd430c8",
         "000003e8-48b9-21ee-b200-325096b39f47",
         "018f4e2c-8a5b-7c3d-9e1f-0a2b3c4d5e6f",
         "urn:uuid:f47ac10b-58cc-4372-a567-0e02b2c3d479",
         "{f47ac10b-58cc-4372-a567-0e02b2c3d479}",
         "f47ac10b58cc4372a5670e02b2c3d479", "f47ac10b", "",
         "F47AC10B-58CC-4372-A567-0E02B2C3D479",
         "g47ac10b-58cc-4372-a567-0e02b2c3d479",
         "1ef21d2f-1207-6660-8c4f-419efbd44d48",
         "a3bb189e-8bf9-3888-9912-ace4e6543002",
         "886313e1-3b8a-5372-9b90-0c9aee199e5d"]
# fmt: on
args("uuid.parse", one_of(*UUIDS))
args("uuid.rfc4122", string)
# fmt: off
URIS = ["http://example.com/", "https://u:p@h.example:8443/a/b?x=1&y#frag",
        "mailto:a@b.c", "/path/only", "//host/x", "http://[::1]:80/", "",
        "http://[fe80::1%25en0]/", "a b", "http://h/%zz", "http://h/%41%2F",
        "ftp://h", "://x", "http://h:port/", "1http://x", "?q", "#f", "x:y:z",
        "http://é.example/日", "http://h/a b", "HTTP://H/", "http://h?", "http://h#",
        "http://u@h", "http://u:@h", "file:///etc/x", "urn:isbn:123", "a/b:c",
        "http://h\n", "http://[::1", "http://h/x%20y?z=%20", "http:///x"]
# fmt: on
args("uri.parse uri.is_valid", mix(one_of(*URIS), one_of(*URIS), string))

# -- time ------------------------------------------------------------------------

# fmt: off
ZONES = ["UTC", "", "Local", "America/New_York", "Europe/Berlin", "Asia/Kolkata",
         "Australia/Lord_Howe", "No/Such", "Asia/Kathmandu", "America/St_Johns",
         "Africa/Casablanca", "EST", "Etc/GMT+5", "Pacific/Apia", "../UTC"]
TIMES = [0, 1, 1700000000123456789, 1711846800000000000, 1711850400000000000,
         1699164000000000000, -1, -62135596800000000000, 951782400000000000,
         1582934400000000000, 2**63 - 1, -2**63, 2**63, 1e18, 1000000000,
         -2208988800000000000, 4102444800000000000, 1325203200000000000]
LAYOUTS = ["2006-01-02T15:04:05Z07:00", "2006-01-02", "15:04:05.000", "RFC1123",
           "RFC3339Nano", "ANSIC", "Kitchen", "Mon Jan _2 2006 3:04PM", "RFC850",
           "Jan 2, 2006 at 3:04pm (MST)", "06/1/2", "2006-002", "__2 Z0700 -07",
           "Monday, 02-Jan-06 15:04:05 MST", "StampMicro", "05.999999999",
           "2006-01-02 15:04:05,000", "", "no layout", "UnixDate", "RFC822Z",
           "RubyDate", "-07:00:00 Z070000", "RFC3339", "RFC1123Z", "RFC822",
           "Stamp", "StampMilli", "StampNano", "DateTime", "DateOnly", "TimeOnly"]
# fmt: on


def timestamp(rng):
    if rng.random() < 0.6:
        return int(rng.choice(TIMES))
    return rng.randrange(-(10**18), 4 * 10**18)


def timestamp_with_zone(rng):
    t = timestamp(rng)
    return t if rng.random() < 0.4 else [t, rng.choice(ZONES)]


args("time.clock time.date time.weekday", timestamp_with_zone)
args("time.diff", timestamp_with_zone, timestamp_with_zone)
args(
    "time.format",
    mix(timestamp_with_zone, lambda r: [timestamp(r), r.choice(ZONES), r.choice(LAYOUTS)]),
)
args(
    "time.add_date",
    timestamp,
    one_of(0, 1, -1, 100, 2000, Num("1.5")),
    one_of(0, 1, -1, 13, -25),
    one_of(0, 1, -1, 31, 366, 100000),
)
args(
    "time.parse_duration_ns",
    mix(
        one_of(
            "1s",
            "1h30m",
            "1.5h",
            "-3m",
            "100ms",
            "5us",
            "7µs",
            "1d",
            "2w",
            "1y",
            "1",
            "",
            "1x",
            "1h 2m",
            ".5s",
            "+2s",
            "1ns",
            "0",
            "9999999h",
            "1m1h",
            "3d12h",
            "1.d",
            "-.5d",
            "1e3s",
            "0.000000001s",
            "2562047h47m16.854775807s",
            "106751d",
            "106752d",
            "292y",
            "300y",
            "-1d-1h",
        ),
        string,
    ),
)
# fmt: off
STAMPS = ["2024-02-29T12:00:00Z", "2023-02-29T12:00:00Z", "1970-01-01T00:00:00Z",
          "2024-06-01T12:30:45.123456789+02:00", "2024-01-01 00:00:00Z", "",
          "9999-12-31T23:59:59Z", "0001-01-01T00:00:00Z", "2262-04-11T23:47:16Z",
          "2262-04-12T00:00:00Z", "1677-09-21T00:12:43Z", "2024-01-01T24:00:00Z",
          "2024-01-01T00:00:60Z", "2024-1-1T0:0:0Z", "2024-01-01T00:00:00",
          "2024-01-01T00:00:00+24:00", "2024-01-01T00:00:00.5-00:00",
          "2024-01-01t00:00:00z", "2024-01-01T00:00:00,5Z", "2024-01-01T00:00Z"]
# fmt: on
args("time.parse_rfc3339_ns", one_of(*STAMPS))
# fmt: off
PARSED = [("2006-01-02", "2024-03-15"), ("RFC1123", "Fri, 15 Mar 2024 10:00:00 GMT"),
          ("2006-01-02 15:04:05 MST", "2024-03-15 10:00:00 PST"),
          ("2006-01-02 15:04:05 -0700", "2024-03-15 10:00:00 +0530"),
          ("Jan _2 2006", "Mar  5 2024"), ("January 2, 2006", "march 5, 2024"),
          ("3:04PM", "11:15AM"), ("15:04:05.000", "10:11:12.123"),
          ("15:04:05", "10:11:12.5"), ("06-1-2", "69-2-3"), ("06-1-2", "68-2-3"),
          ("2006-002", "2024-366"), ("2006-002", "2023-366"),
          ("Mon Jan 2 2006", "Tue Feb 30 2024"), ("2006", "24"), ("", ""),
          ("2006-01-02", "2024-13-01"), ("2006-01-02", "2024-03-15x"),
          ("RFC3339", "2024-03-15T10:00:00+01:00"), ("ANSIC", "Fri Mar 15 10:00:00 2024"),
          ("RFC850", "Friday, 15-Mar-24 10:00:00 CET"), ("Kitchen", "3:04AM"),
          ("UnixDate", "Fri Mar 15 10:00:00 EST 2024"), ("02.01.2006", "15.03.2024"),
          ("2006-01-02T15:04:05Z07:00", "2024-03-15T10:00:00Z"), ("x2006", "x2024"),
          ("DateTime", "2024-03-15 10:00:00"), ("RFC822", "15 Mar 24 10:00 MST"),
          ("2006 MST", "2024 GMT+3"), ("2006 Z07:00", "2024 -03:30"),
          ("2006-01-02 .000", "2024-03-15 .12"), ("2006 pm", "2024 AM")]
ARGS["time.parse_ns"] = lambda rng: list(rng.choice(PARSED)) \
    if rng.random() < 0.8 else [rng.choice(LAYOUTS), rng.choice(STAMPS)]
# fmt: on
args("time.now_ns opa.runtime")

# -- schemas, templates, modules -----------------------------------------------------

# fmt: off
SCALAR_SCHEMAS = [("type", "string"), ("type", "integer"), ("type", "number"),
                  ("type", ["null", "string"]), ("minimum", 2), ("maximum", 10),
                  ("minLength", 2), ("maxLength", 3), ("pattern", "^[a-z]+$"),
                  ("enum", ["foo", 1, None]), ("const", 1), ("multipleOf", 2),
                  ("format", "date-time"), ("format", "email"), ("format", "ipv4"),
                  ("format", "uri"), ("exclusiveMinimum", 1), ("type", "boolean"),
                  ("multipleOf", Num("0.1")), ("format", "uuid"), ("type", "null")]
# fmt: on


def schema(rng, depth=2):
    pairs = several(rng, one_of(*SCALAR_SCHEMAS), 0 if depth == 2 else 1, 2)
    deeper = lambda r: schema(r, depth - 1)
    if depth > 0:
        names = one_of("a", "b", "c", "foo", "key")
        kinds = [
            ("properties", mapped(names, deeper)),
            ("items", deeper),
            ("required", listed(names, 1, 2)),
            ("minItems", one_of(1, 2)),
            ("additionalProperties", mix(one_of(False, True), deeper)),
            ("anyOf", listed(deeper, 1, 2)),
            ("allOf", listed(deeper, 1, 2)),
            ("oneOf", listed(deeper, 2, 2)),
            ("not", deeper),
            ("uniqueItems", one_of(True)),
            ("maxProperties", one_of(0, 1, 3)),
            ("patternProperties", mapped(one_of("^a", "o+", "."), deeper)),
            ("type", one_of("object", "array", "object", "nothing")),
            ("dependencies", mapped(names, listed(names, 1, 2))),
            ("contains", deeper),
            ("propertyNames", deeper),
            ("if", deeper),
            ("then", deeper),
            ("else", deeper),
            ("minProperties", one_of(1, 2)),
            ("maxItems", one_of(0, 2)),
            ("$ref", one_of("#/definitions/d", "#/nowhere")),
            ("additionalItems", one_of(False, True)),
        ]
        for _ in range(rng.randrange(1, 4)):
            name, make = rng.choice(kinds)
            pairs.append((name, make(rng)))
        if any(name == "$ref" for name, _ in pairs) or rng.random() < 0.1:
            pairs.append(("definitions", Obj([("d", schema(rng, 0))])))
    return unique_keys(pairs)


def unique_keys(pairs):
    return Obj(list(dict(pairs).items()))


def document(rng):
    val = mix(
        one_of("foo", "ab", 1, 3, None, True, 2, Num("2.5"), "a@b.c"),
        listed(one_of("foo", 1, "ab", 1), 0, 3),
        mapped(one_of("a", "b", "c", "foo"), one_of(1, "foo", None, 7)),
    )
    return mix(val, mapped(one_of("a", "b", "c", "foo", "key"), val))(rng)


def document_or_text(rng):
    v = document(rng)
    if isinstance(v, Obj) and rng.random() < 0.7:
        return v
    return to_json(v)


def schema_or_text(rng):
    v = schema(rng)
    return v if rng.random() < 0.7 else to_json(v)


args("json.match_schema", document_or_text, schema_or_text)
args("json.verify_schema", mix(schema_or_text, schema_or_text, string))
# fmt: off
TEMPLATES = ["{{.a}}", "hello {{ .name }}!", "{{if .a}}yes{{else}}no{{end}}",
             "{{range .list}}<{{.}}>{{end}}", "{{range $i, $x := .list}}{{$i}}={{$x}},{{end}}",
             "{{with .obj}}{{.b}}{{end}}", "{{.obj.b}}", "{{ len .list }}",
             "{{.missing}}", "{{printf \"%s-%v\" .name .a}}", "{{ .a | html }}",
             "{{- .a -}} x", "{{/* c */}}t", "{{ .name | printf \"%q\" }}",
             "{{if and .a .name}}1{{else if .obj}}2{{end}}", "{{index .list 0}}",
             "{{index .obj \"b\"}}", "{{", "{{.a", "{{end}}", "{{eq .a 1}}",
             "{{$x := .a}}{{$x}}", "{{define \"t\"}}T{{.}}{{end}}{{template \"t\" .a}}",
             "{{not .a}} {{or .missing .name}}", "{{js .name}} {{urlquery .name}}",
             "{{lt 1 2}} {{ne .name \"x\"}}", "{{slice .name 1}}", "{{nothing .a}}",
             "{{range .list}}{{.}}{{else}}empty{{end}}", "{{.list}} {{.obj}}",
             "{{range .list}}{{if eq . 2}}{{break}}{{end}}{{.}}{{end}}", "plain", "",
             "{{print .a .name}}", "{{println .a}}", "{{.a.b}}", "{{1.5}} {{0x10}} {{'a'}}",
             "{{`raw`}} {{\"q\\n\"}}", "{{true}} {{nil}}", "{{ge .a 0}}",
             "{{block \"x\" .a}}b{{.}}{{end}}", "{{.obj.b.c}}", "{{range 3}}{{.}}{{end}}"]
# fmt: on
args(
    "strings.render_template",
    one_of(*TEMPLATES),
    lambda rng: Obj(
        [
            ("a", rng.choice([1, 0, "", "x<y", None, Num("1.50"), 2**40, True])),
            ("name", rng.choice(["Bob", 'é"<>', "", "x"])),
            ("list", rng.choice([[], [1, 2, 3], ["a", None], [[1], Obj([("k", 1)])]])),
            ("obj", rng.choice([Obj([]), Obj([("b", 2)]), Obj([("b", Obj([("c", "deep")]))])])),
        ]
    ),
)
# fmt: off
MODULES = ["package a", "package a\n\np := 1", "package a.b\nimport data.x as y\np if y",
           "package a\np contains x if { some x in input.l; x > 1 }", "p := 1",
           "package a\n\np[x] := y if { x := 1; y := [2, {\"a\": true}] }", "package",
           "package a\ndefault p := false\np if { not q with input as 1 }\nq := {1}",
           "package a\nf(x, _) := x + 1\np := f(1, 2) else := -0.5", "",
           "package a\np if every k, v in {\"a\": 1} { k == v }", "package a\np := $\"x{1}y\"",
           "# METADATA\n# title: t\npackage a\n# METADATA\n# scope: rule\np := [x | x := 1]",
           "package a\np.q.r[s] contains 1 if s := input.s", "package a\np :=", "package a\np { true }",
           "package a\np := {k: v | some k, v in input}\np := `raw`", "package a.b[\"c d\"]\np := 1e3"]
# fmt: on
args("rego.parse_module", one_of("m.rego", "", "x/y.rego"), one_of(*MODULES))

# -- GraphQL -------------------------------------------------------------------------------

GRAPHQL_TYPES = """type Query { shop(id: ID, open: Boolean = true): Shop count: Int! }
interface Node { id: ID! }
type Shop implements Node { id: ID! kind: Kind sells(like: Like): [Any!]! }
type Book implements Node { id: ID! isbn: String }
union Any = Book | Shop
enum Kind { BIG TINY }
input Like { word: String! most: Int = 3 }
"""


def selections(rng, depth=0):
    """Returns a selection set that is usually valid for the schema."""
    fields = [
        "id",
        "kind",
        "x: id",
        "x: kind",
        "__typename",
        "count",
        "...f",
        "... on Book { isbn }",
        'sells(like: {word: "a"}) { __typename }',
        "sells(like: {most: 1}) { ...f }",
    ]
    if depth == 0:
        fields += [
            "shop%s { %s }"
            % (rng.choice(["", "(id: 1)", "(open: $v)", "(open: 2)"]), selections(rng, depth + 1))
        ] * 9
    return " ".join(rng.sample(fields, rng.choice([1, 1, 2, 3])))


def query(rng):
    text = rng.choice(
        ["{ %s }", "query q($v: Boolean) { %s }", "query q { %s } { count }", "mutation { %s }"][
            : rng.choice([1, 2, 2, 4])
        ]
    ) % selections(rng)
    if "...f" in text:
        text += rng.choice([" fragment f on Shop { kind }", " fragment f on Book { isbn }", ""])
    return broken(rng, text)


def broken(rng, text):
    """Sometimes deletes or replaces one character."""
    at = rng.randrange(len(text))
    return (
        text
        if rng.random() < 0.7
        else text[:at] + rng.choice(["", "!", "{", '"', "#"]) + text[at + 1 :]
    )


def types(rng):
    return GRAPHQL_TYPES if rng.random() < 0.7 else broken(rng, GRAPHQL_TYPES)


args("graphql.is_valid graphql.parse graphql.parse_and_verify", query, types)
args("graphql.parse_query", query)
args("graphql.parse_schema graphql.schema_is_valid", types)

# -- deterministic properties of random results --

# fmt: off
SHAPES = {
    "rand.intn": "[is_number({0}), {0} == {0}, {0} >= 0]",
    "uuid.rfc4122": "[count({0}), {0} == {0}, uuid.parse({0}).version]",
    "opa.runtime": "is_object({0})",
}
# fmt: on
