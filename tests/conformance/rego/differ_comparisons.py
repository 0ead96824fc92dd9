"""Generates small policies without loops or calls, which exercise the fused comparisons of
the bytecode. Input members have the expected type, have another type or
are missing. The numbers are few and close together, so that comparisons hit their
boundaries.
"""

NUMBERS = [
    "0",
    "1",
    "2",
    "3",
    "-1",
    "-3",
    "10",
    "0.5",
    "0.50",
    "0.49",
    "0.501",
    "-0.5",
    "-0.51",
    "2.0",
    "1.5",
    "0.1",
    "0.3",
]
RARE_NUMBERS = [
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775806",
    "1e3",
    "4611686018427387904",
    "0.333333333333333333",
    "0.0000000000000000001",
    "1e-30",
    "99999999999999999.9",
    "1" + "0" * 70,
]
TEXTS = ['""', '"a"', '"ab"', '"prod"', '"prod-eu1"', '"eu1"', '"prod-eu1-and-more-than-16"']
OTHERS = [
    "null",
    "true",
    "false",
    "[]",
    '["a", "prod", 1]',
    '{"n": 1}',
    "[[0.5], {}]",
    '"%s"' % ("prod" * 70),
    str(list(range(20))),
]
ORDERS = ["<", "<=", ">", ">=", "==", "!="]
TYPES = ["is_number", "is_string", "is_boolean", "is_array", "is_object", "is_null"]
# Input keys by their usual type. Every nesting level has all of them.
KEYS = {
    "number": ["n", "cpu", "replicas"],
    "text": ["s", "cluster"],
    "flag": ["on"],
    "list": ["roles"],
}
INPUTS = 12  # per policy


class Policy:
    def __init__(self, rng):
        self.rng = rng
        self.rules = {kind: [] for kind in ("number", "text", "flag", "any")}  # by result type
        self.lines = []

    def pick(self, *choices):
        return self.rng.choice(choices)()

    def path(self, kind):
        return (
            "input."
            + self.rng.choice(["", "", "", "in1.", "in1.in1."])
            + self.rng.choice(KEYS[kind])
        )

    def known(self, kind):
        """Returns a ref into the input or to an earlier rule."""
        if self.rules[kind] and self.rng.random() < 0.3:
            return self.rng.choice(self.rules[kind])
        return self.path(kind)

    def number(self, depth=2):
        rng = self.rng
        if depth == 0 or rng.random() < 0.5:
            return self.known("number") if rng.random() < 0.7 else constant(rng, "number")
        a, b, c = (self.number(depth - 1) for _ in range(3))
        return rng.choice(
            [
                f"({a} {rng.choice('+-*/%')} {b})",
                f"{rng.choice(['min', 'max'])}([{a}, {b}])",
                f"max([{a}, {b}, {c}])",
                f"min([{a}])",
                f"count({self.path('list')})",
                f"{rng.choice(['ceil', 'floor', 'round', 'abs'])}(({a} * {b}) / {c})",
            ]
        )

    def text(self):
        return self.known("text") if self.rng.random() < 0.6 else constant(self.rng, "text")

    def flag(self):
        rng = self.rng
        order, texts = rng.choice(ORDERS), ", ".join(rng.sample(TEXTS, rng.randrange(1, 4)))
        return self.pick(
            lambda: f"{self.known('number')} {order} {constant(rng, 'number')}",
            lambda: f"{self.number()} {order} {self.number()}",
            lambda: f"{self.number(0)} * {self.number(0)} {order} {self.number(0)}",
            lambda: f"{self.text()} {order} {self.text()}",
            lambda: f"{self.text()} in {{{texts}}}",
            lambda: f"{self.pick(self.text, self.number)} in {self.path('list')}",
            lambda: f"{rng.choice(['startswith', 'endswith'])}({self.text()}, {self.text()})",
            lambda: f"{rng.choice(TYPES)}({self.path(rng.choice(list(KEYS)))})",
            lambda: self.known("flag"),
        )

    def any(self, depth=1):
        if depth == 0 or self.rng.random() < 0.2:
            return self.pick(
                self.number,
                self.text,
                lambda: f"({self.flag()})",
                lambda: self.path("list"),
                lambda: "input.in1",
                lambda: self.rng.choice(self.rules["any"] or ["null"]),
            )
        items = [self.any(depth - 1) for _ in range(self.rng.randrange(1, 4))]
        return self.rng.choice(
            [
                "[%s]" % ", ".join(items),
                "{%s}" % ", ".join(f'"{"key" * (3 - i) ** 2}": {v}' for i, v in enumerate(items)),
            ]
        )

    def body(self):
        lines = []
        for i in range(self.rng.randrange(1, 4)):
            lines.append(
                self.pick(
                    self.flag,
                    self.flag,
                    self.flag,
                    lambda: "not " + self.flag(),
                    lambda: f"{self.text()} = {self.text()}",
                    lambda: f"x{i} := {self.number()}; x{i} != 1; {self.number(0)} <= x{i}",
                    lambda: f"x{i} := ({self.flag()}); x{i} != {self.known('flag')}",
                )
            )
        return "{ %s }" % "; ".join(lines)

    def add_rule(self, kind):
        name = f"r{len(self.lines)}"
        value = {"flag": lambda: self.pick(lambda: "true", lambda: f"({self.flag()})")}.get(
            kind, getattr(self, kind)
        )
        choices = [f"{name} := {value()}", f"{name} := {value()} if {self.body()}"]
        choices += [
            f"{choices[1]} else := {value()} if {self.body()} else := {value()}",
            f"{choices[1]}\n{name} := {value()} if {self.body()}",
            f"default {name} := {constant(self.rng, kind)}\n{choices[1]}",
        ]
        self.lines.append(self.rng.choice(choices))
        self.rules[kind].append(name)
        return name


def constant(rng, kind):
    if kind == "number":
        return rng.choice(NUMBERS if rng.random() < 0.9 else RARE_NUMBERS)
    if kind == "list":
        return "[%s]" % ", ".join(rng.sample(TEXTS + NUMBERS[:8], rng.randrange(4)))
    return rng.choice({"text": TEXTS, "flag": ["true", "false"]}.get(kind, OTHERS))


def document(rng, noise, depth=2):
    """Generates an input. `noise` is the probability of a missing member, and of a mistyped
    one.
    """
    members = [(key, constant(rng, kind)) for kind, keys in KEYS.items() for key in keys]
    if depth > 0:
        members.append(("in1", document(rng, noise, depth - 1)))
    members.append(("unread", "1"))
    rng.shuffle(members)
    return "{%s}" % ", ".join(
        f'"{key}": {rng.choice(OTHERS + TEXTS + NUMBERS) if rng.random() < noise else v}'
        for key, v in members
        if rng.random() >= noise
    )


def make(rng):
    policy = Policy(rng)
    names = [policy.add_rule(rng.choice(list(policy.rules))) for _ in range(rng.randrange(1, 5))]
    evals = [
        (
            "data.t." + rng.choice(names[-2:]),
            rng.choice([None, "1", "[]"])
            if rng.random() < 0.02
            else document(rng, rng.choice([0, 0.05, 0.2])),
            rng.random() < 0.3,
            set(),
        )
        for _ in range(INPUTS)
    ]
    return {
        "modules": ["package t\n\n" + "\n\n".join(policy.lines) + "\n"],
        "version": 1,
        "data": "{}",
        "evals": evals,
    }
