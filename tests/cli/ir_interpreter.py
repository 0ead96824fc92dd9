"""Reference interpreter for OPA's intermediate representation (IR), as produced by `build -t
plan`. It follows openpolicyagent.org/docs/ir literally.

Values are JSON values, except that sets are Set, null is Null and undefined is None.
"""
import json

Null = type("Null", (), {"__repr__": lambda self: "null"})()


class Return(Exception):
    def __init__(self, value):
        super().__init__()
        self.value = value


class Undefined(Exception):
    """Raised when a statement is undefined, which exits the current block."""


class Set(list):
    pass


def same(a, b):
    """Compares by Rego's rules: 1 differs from true, and {1} from [1]."""
    return to_json(a) == to_json(b) and isinstance(a, Set) == isinstance(b, Set)


def to_json(value):
    if value is Null:
        return "null"
    if isinstance(value, Set):
        return "[" + ",".join(sorted(to_json(item) for item in value)) + "]"
    if isinstance(value, list):
        return "[" + ",".join(to_json(item) for item in value) + "]"
    if isinstance(value, dict):
        return "{" + ",".join(sorted(f"{json.dumps(key)}:{to_json(item)}"
                                     for key, item in value.items())) + "}"
    return json.dumps(value)


def from_json(value):
    if value is None:
        return Null
    if isinstance(value, list):
        return [from_json(item) for item in value]
    if isinstance(value, dict):
        return {key: from_json(item) for key, item in value.items()}
    return value


def hashed(key):
    """Returns a hashable form of a key, which may be an array."""
    return to_json(key) if isinstance(key, list) else key


def copied(value):
    """Returns a shallow copy, because collections are mutated while they are built."""
    return type(value)(value) if isinstance(value, (list, dict)) else value


def lookup(source, key):
    if isinstance(source, dict):
        return source.get(hashed(key)) if isinstance(key, (str, list)) else None
    if isinstance(source, Set):
        return key if any(same(key, item) for item in source) else None
    if isinstance(source, list) and isinstance(key, int) and not isinstance(key, bool):
        return source[key] if 0 <= key < len(source) else None
    return None


def merge(a, b):
    if not (isinstance(a, dict) and isinstance(b, dict)):
        return a
    return {key: merge(a[key], b[key]) if key in a and key in b else a.get(key, b.get(key))
            for key in {**a, **b}}


BUILTINS = {
    "gt": lambda a, b: a > b, "lt": lambda a, b: a < b, "plus": lambda a, b: a + b,
    "neq": lambda a, b: not same(a, b), "equal": same,
    "max": lambda a: max(a, default=None),
    "count": len, "startswith": lambda a, b: a.startswith(b),
    "internal.member_2": lambda a, b: any(
        same(a, item) for item in (b.values() if isinstance(b, dict) else b)),
}


class Machine:
    def __init__(self, plan):
        self.plan = plan
        self.funcs = {func["name"]: func for func in plan["funcs"]["funcs"]}
        # `known` caches rule values in the current `with` scope
        self.known, self.results = {}, []

    def text(self, number):
        return self.plan["static"]["strings"][number]["value"]

    def run(self, name, data, given=None):
        [plan] = [one for one in self.plan["plans"]["plans"] if one["name"] == name]
        self.results = []
        self.blocks(plan["blocks"], {0: from_json(given) if given is not None else None,
                                     1: from_json(data)})
        assert len(self.results) <= 1
        return json.loads(to_json(self.results[0]["result"])) if self.results else None

    def call(self, name, args):
        if name not in self.funcs:
            return BUILTINS[name](*args)
        if len(args) == 2 and name in self.known:
            return self.known[name]
        func, value = self.funcs[name], None
        try:
            self.blocks(func["blocks"], dict(zip(func["params"], args)))
        except Return as end:
            value = end.value
        if len(args) == 2:
            self.known[name] = value
        return value

    def blocks(self, blocks, locals_):
        for block in blocks:
            self.block(block, locals_)

    def block(self, block, locals_):
        try:
            for stmt in block["stmts"]:
                getattr(self, stmt["type"])(stmt["stmt"], locals_)
        except Undefined:
            pass

    def value(self, operand, locals_):
        """Returns an operand's value, or raises Undefined."""
        if isinstance(operand, int):
            value = locals_.get(operand)
        elif operand["type"] == "local":
            value = locals_.get(operand["value"])
        else:
            value = operand["value"] if operand["type"] == "bool" else \
                self.text(operand["value"])
        if value is None:
            raise Undefined
        return value

    # pylint: disable=invalid-name,missing-function-docstring
    def require(self, condition):
        if not condition:
            raise Undefined

    def BlockStmt(self, s, l):
        self.blocks(s["blocks"], l)

    def ScanStmt(self, s, l):
        source = self.value(s["source"], l)
        self.require(isinstance(source, (list, dict)) and source)
        pairs = source.items() if isinstance(source, dict) else \
            [(item, item) for item in source] if isinstance(source, Set) else enumerate(source)
        for l[s["key"]], l[s["value"]] in list(pairs):
            self.block(s["block"], l)

    def WithStmt(self, s, l):
        path, value = s["path"] or [], self.value(s["value"], l)
        before, known = l.get(s["local"]), self.known
        for i in range(len(path), 0, -1):
            around = before
            for part in path[:i - 1]:
                around = lookup(around, self.text(part))
            value = {**(around if isinstance(around, dict) else {}),
                     self.text(path[i - 1]): value}
        l[s["local"]], self.known = value, {}
        try:
            self.block(s["block"], l)
        finally:
            l[s["local"]], self.known = before, known

    def CallStmt(self, s, l):
        documents = 2 if s["func"] in self.funcs else 0
        args = [l.get(arg["value"]) if i < documents else self.value(arg, l)
                for i, arg in enumerate(s["args"])]
        l[s["result"]] = self.call(s["func"], args)
        self.require(l[s["result"]] is not None)

    def DotStmt(self, s, l):
        l[s["target"]] = lookup(self.value(s["source"], l), self.value(s["key"], l))
        self.require(l[s["target"]] is not None)

    def EqualStmt(self, s, l):
        self.require(same(self.value(s["a"], l), self.value(s["b"], l)))

    def NotEqualStmt(self, s, l):
        self.require(not same(self.value(s["a"], l), self.value(s["b"], l)))

    def IsDefinedStmt(self, s, l):
        self.value(s["source"], l)

    def IsUndefinedStmt(self, s, l):
        self.require(l.get(s["source"]) is None)

    def IsArrayStmt(self, s, l):
        self.require(type(self.value(s["source"], l)) is list)  # pylint: disable=C0123

    def IsObjectStmt(self, s, l):
        self.require(isinstance(self.value(s["source"], l), dict))

    def IsSetStmt(self, s, l):
        self.require(isinstance(self.value(s["source"], l), Set))

    def LenStmt(self, s, l):
        l[s["target"]] = len(self.value(s["source"], l))

    def ResetLocalStmt(self, s, l):
        l[s["target"]] = None

    def AssignVarStmt(self, s, l):
        l[s["target"]] = copied(self.value(s["source"], l))

    def AssignVarOnceStmt(self, s, l):
        value, before = self.value(s["source"], l), l.get(s["target"])
        assert before is None or same(before, value), "a conflict"
        l[s["target"]] = value

    def MakeNullStmt(self, s, l):
        l[s["target"]] = Null

    def MakeNumberIntStmt(self, s, l):
        l[s["target"]] = s["value"]

    def MakeNumberRefStmt(self, s, l):
        l[s["target"]] = json.loads(self.text(s["index"]))

    def MakeArrayStmt(self, s, l):
        l[s["target"]] = []

    def MakeSetStmt(self, s, l):
        l[s["target"]] = Set()

    def MakeObjectStmt(self, s, l):
        l[s["target"]] = {}

    def ArrayAppendStmt(self, s, l):
        l[s["array"]].append(self.value(s["value"], l))

    def SetAddStmt(self, s, l):
        value = self.value(s["value"], l)
        if lookup(l[s["set"]], value) is None:
            l[s["set"]].append(value)

    def ObjectInsertStmt(self, s, l):
        l[s["object"]][hashed(self.value(s["key"], l))] = self.value(s["value"], l)

    def ObjectInsertOnceStmt(self, s, l):
        key, value = self.value(s["key"], l), self.value(s["value"], l)
        assert same(l[s["object"]].get(key, value), value), "a conflict"
        l[s["object"]][key] = value

    def ObjectMergeStmt(self, s, l):
        l[s["target"]] = merge(self.value(s["a"], l), self.value(s["b"], l))

    def ReturnLocalStmt(self, s, l):
        raise Return(l.get(s["source"]))

    def ResultSetAddStmt(self, s, l):
        self.results.append(self.value(s["value"], l))
