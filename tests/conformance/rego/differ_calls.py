"""Generates modules that call builtins in many syntactic forms, for differ.py."""
import differ_builtins as builtins
from differ_values import Obj, anything, is_json, to_json, to_rego

INFIX = {
    "plus": "+",
    "minus": "-",
    "mul": "*",
    "div": "/",
    "rem": "%",
    "equal": "==",
    "neq": "!=",
    "lt": "<",
    "lte": "<=",
    "gt": ">",
    "gte": ">=",
    "and": "&",
    "or": "|",
}
# Calls that consume the result of another call, by result type.
CHAINED = {
    "string": [
        "upper({})",
        "count({})",
        "base64.encode({})",
        "lower({})",
        "strings.reverse({})",
        "trim_space({})",
        'startswith({}, "a")',
        "crypto.md5({})",
        "urlquery.encode({})",
        "hex.encode({})",
    ],
    "number": [
        "abs({})",
        "{} + 1",
        "{} * 2",
        "format_int({}, 10)",
        "floor({})",
        "to_number({})",
        "{} - 0.5",
        'sprintf("%v", [{}])',
    ],
    "boolean": ["{} == true", "[{}, 1]"],
    "array": ["count({})", "array.reverse({})", "sort({})", "array.concat({}, [1])"],
    "set": ["count({})", "sort({})", "{} | {{1}}", '{} & {{1, "a"}}', "{} - {{null}}"],
    "object": [
        "object.keys({})",
        "count({})",
        'object.union({}, {{"z": 1}})',
        'object.get({}, "a", 0)',
    ],
    "any": [
        "type_name({})",
        "json.marshal({})",
        'sprintf("%v", [{}])',
        "is_string({})",
        "[{}]",
        "yaml.marshal({})",
        "{} == {}",
        "[x | walk({}, [x, _])]",
    ],
}
# These can return invalid UTF-8, which only Go preserves, so their results are not
# chained.
BYTES = {
    "base64.decode",
    "base64url.decode",
    "hex.decode",
    "urlquery.decode",
    "replace",
    "strings.replace_n",
    "strings.render_template",
}
CHAINED_USES = {"+": "plus", "*": "mul", "-": "minus", "|": "or", "&": "and", "==": "equal"}


class Rule:
    """A rule under construction, with the documents that it reads."""

    def __init__(self, rng, number):
        self.rng = rng
        self.name = "p%d" % number
        self.input = []  # (key, value) pairs
        self.data = []
        self.uses = set()
        self.before = []  # statements that precede the result
        self.helpers = []  # helper rules
        self.version = 1

    def helper(self, text):
        if text not in self.helpers:
            self.helpers.append(text)

    def operand(self, v):
        """Returns an operand with the value `v`: a literal, variable, call or ref."""
        rng, chance = self.rng, self.rng.random()
        if is_json(v) and chance < 0.45:
            key = "%s_%d" % (self.name, len(self.input))
            self.input.append((key, v))
            return "input." + key
        if is_json(v) and chance < 0.6:
            key = "%s_%d" % (self.name, len(self.data))
            self.data.append((key, v))
            return rng.choice(["data.base.%s", 'data.base["%s"]']) % key
        if chance < 0.75:
            self.helper("same(x) := x")
            return "same(%s)" % to_rego(v)
        if chance < 0.85:
            var = "v%d" % len(self.before)
            self.before.append("%s := %s" % (var, to_rego(v)))
            return var
        return to_rego(v)

    def call(self, name, operands):
        self.uses.add(name)
        if name in INFIX and (name in ("and", "or") or self.rng.random() < 0.8):
            text = "(%s %s %s)" % (operands[0], INFIX[name], operands[1])
        else:
            text = "%s(%s)" % (name, ", ".join(operands))
        shape = builtins.SHAPES.get(name)
        if shape is None:
            return text
        self.uses |= {"equal"}
        return shape.format(text)


def operands(rng, name):
    values = builtins.ARGS[name](rng)
    # An arbitrary shift count could exceed Regent's maximum number length.
    if values and rng.random() < 0.06 and name != "bits.lsh":
        values[rng.randrange(len(values))] = anything(rng, 1)
    return values


def one_call(rule, name):
    return rule.call(name, [rule.operand(v) for v in operands(rule.rng, name)])


def chain(rule, text, kind):
    choices = CHAINED["any"] + CHAINED.get(kind, []) * 2
    outer = rule.rng.choice(choices)
    for word in CHAINED_USES:
        if " %s " % word in outer:
            rule.uses.add(CHAINED_USES[word])
    head = outer.split("(")[0]
    if head in builtins.ARGS:
        rule.uses.add(head)
    return outer.format(text, text)


def rows(rule, name):
    """Calls the builtin on a table of operands, some of which fail."""
    rng = rule.rng
    table = [operands(rng, name) for _ in range(rng.randrange(2, 7))]
    if not all(map(is_json, table)):
        text = "[%s]" % ", ".join(map(to_rego, table))
        rule.helper("same(x) := x")
        text = "same(%s)" % text
    else:
        text = rule.operand(table)
    n = len(table[0])
    call = rule.call(name, ["row[%d]" % i for i in range(n)])
    rule.uses |= {"some in", "comprehension of objects"}
    return "{i: r | some i, row in %s; r := %s}" % (text, call)


def wrapped(rule, name):
    """Calls the builtin from a function."""
    values = [rule.operand(v) for v in operands(rule.rng, name)]
    params = ["a%d" % i for i in range(len(values))]
    rule.uses.add("function")
    rule.helper("%s_f(%s) := %s" % (rule.name, ", ".join(params) or "_", rule.call(name, params)))
    return "%s_f(%s)" % (rule.name, ", ".join(values) or "1")


def output(rule, name):
    """Calls the builtin with an output operand."""
    call = one_call(rule, name)
    if name in builtins.SHAPES or not call.startswith(name + "("):
        return call
    rule.uses.add("output operand")
    rule.before.append("%s, out)" % call[:-1] if not call.endswith("()") else "%sout)" % call[:-1])
    return "out"


def collected(rule, name):
    rule.uses.add("comprehension of arrays")
    return "[x | x := %s]" % one_call(rule, name)


def negated(rule, name):
    rule.uses.add("not")
    rule.before.append("not %s" % one_call(rule, name))
    return "true"


def equal_out(rule, name):
    """Unifies the builtin's result with a variable."""
    rule.uses.add("eq")
    rule.before.append("y = %s" % one_call(rule, name))
    return "y"


def make_rule(rng, number, pick, kinds):
    """Generates a rule that calls one or two builtins. `pick` returns the next builtin, and
    `kinds` maps builtins to their result types.
    """
    rule = Rule(rng, number)
    name = pick()
    form = rng.choice(
        [one_call] * 4 + [rows] * 2 + [wrapped, output, collected, negated, equal_out]
    )
    if not builtins.ARGS[name](rng) and form in (rows, output):
        form = one_call
    if name == "walk" and form in (one_call, negated):
        form = collected
    text = form(rule, name)
    if form in (one_call, wrapped, output) and name not in BYTES and rng.random() < 0.3:
        text = chain(rule, text, kinds.get(name, "any"))
    if rng.random() < 0.75:
        other = pick()
        if other != "walk":
            text = "[%s, [o | o := %s]]" % (text, one_call(rule, other))
            rule.uses.add("comprehension of arrays")
    if rule.before or rng.random() < 0.3:
        rule.text = "%s := r if {\n\t%s\n\tr := %s\n}" % (
            rule.name,
            "\n\t".join(rule.before) or "true",
            text,
        )
    else:
        rule.text = "%s := %s" % (rule.name, text)
    return rule


def make(rng, pick, kinds, deprecated):
    """Generates a request, with the builtins and constructs that each evaluation uses."""
    old = rng.random() < 0.12
    chosen = deprecated if old else pick
    rules = [make_rule(rng, i, chosen, kinds) for i in range(rng.randrange(1, 5))]
    helpers = sorted({h for r in rules for h in r.helpers})
    texts = ["package t"]
    if old:
        texts.append("import future.keywords")
    texts += [r.text for r in rules] + helpers
    whole = Obj([("base", Obj([p for r in rules for p in r.data]))])
    document = to_json(Obj([p for r in rules for p in r.input]))
    strict = rng.random() < 0.2
    evals = []
    for r in rules:
        query = "data.t." + r.name
        uses = set(r.uses)
        if rng.random() < 0.1:
            query = "x = %s; y := type_name(x)" % query
            uses |= {"eq", "assign", "type_name"}
        evals.append(
            (query, document, strict, uses | ({"strict builtin errors"} if strict else set()))
        )
    return {
        "modules": ["\n\n".join(texts) + "\n"],
        "version": 0 if old else 1,
        "data": to_json(whole),
        "evals": evals,
    }
