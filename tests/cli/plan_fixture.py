"""Test fixture: a policy that uses every IR statement, with helpers that build its plan and
evaluate it with `regent eval`.
"""
import json
import os
import subprocess
import tarfile

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."),
                                      "regent"))
POLICY = """package p

import data.roles

default allow := false

allow if {
	input.method == "GET"
	some role in roles[input.user]
	role.level > 2.5
	not denied
}

denied if input.user == "bob"

limit := 3 if input.a
else := 4 if count(input.b) > 2
else := null

names contains n if some n in input.names

sizes[k] := s if s := input.sizes[k].x

f(x, 1) := y if y := {"a": [x, {1, 2}], "b": [z | z := input.q[_]; z != x]}

f(x, 2) := "two"

g := [f(input.z, 1), f(input.z, 2)]

h := sizes.a + sizes[input.k]

replaced if limit == 3 with input.a as true

twice := [limit, x] if x := limit with input.a as true

seen := [input.a, input.b]

two := x if x := seen with input.a as 7 with input.b as 8

given := n if n := count(roles.ann) with data.roles.ann as [1, 2, 3]

all_ok if every x in input.names { startswith(x, "a") }

some_not if not all_long

all_long if every x in input.names { count(x) > 2 }

pairs := {[x, y] | some x in input.q; some y in input.q; not x == y; x < y}

obj := {k: v | some k, v in input.sizes}

deep.er.r := 7

deep.s contains 1

whole := data.p.deep

found if "ab" in names

nested if not found_none

found_none if {
	some x in input.q
	not x in input.b
}

sign(x) := 1 if x > 1
else := 0

same(x) := x

signs := [[sign(x), same(x)] | some x in input.q]

largest := max([x | some x in input.b])

absent := [x | x := input.a with input as {"a": 1}; not input.method]

after := [x, input.z] if x := input.z with input.z as 5 with data.roles as 1

inside := [[x, y] | some x in input.q; y := [sign(x), limit] with input.a as true]

member := [x | some x in ["ab", "b", "c"]; names[x]]

as_if := [[x | x := allow with denied as true], [x | x := h with sizes as {"a": 1, "u": 2}], limit]

as_package := [x, y, deep.er.r] if {
	x := whole with data.p.deep as {"er": 1}
	y := whole with data.p.deep.er.r as input.q
}

mocked := [x, y, z, signs] if {
	x := signs with sign as same
	y := signs with same as input.z with sign as count(input.q)
	z := limit with count as max
}

louder(x) := sign(x) + count(input.q)

within := x if x := signs with sign as louder with count as 10

nested_mocks := x if x := mocked with max as 0 with limit as input.k

picked := data.shops[input.user].open

open := {name: hours | hours := data.shops[name].open}

everything := {[a, b, v] | v := data.shops[a][b]}

shop := {name: all | all := data.shops[name]}

closed := x if x := open with data.shops.ann as {"open": 0} with data.shops.bob.open as 1

tree[x].above contains y if {
	some x in input.names
	some y in input.q
}

tree[x].size := count(x) if some x in input.names

tree.fixed.size := 0

either[k] := 1 if some k in input.names

either[k] := 2 if k := input.k
"""
SHOPS = {"ann": "open := 8\n\nsells.tea := input.z\n\nprice(x) := x\n",
         "bob": "open := 9 if input.a\n\nsells contains 1\n"}
NAMES = ["allow", "denied", "limit", "names", "sizes", "g", "h", "replaced", "twice", "two", "given",
         "all_ok", "some_not", "all_long", "pairs", "obj", "deep/er/r", "whole", "found", "nested",
         "deep", "signs", "largest", "absent", "after", "inside", "member", "as_if", "as_package",
         "mocked", "within", "nested_mocks", "picked", "open", "everything", "shop", "closed",
         "tree", "either", "tree/ab/size", "sizes/a"]
INPUTS = [
    {"method": "GET", "user": "ann", "names": ["ab", "ac"], "b": [1, 2, 3], "a": False, "k": "u",
     "sizes": {"a": {"x": 1}, "u": {"x": 5}}, "q": [1, 2], "z": 1},
    {"method": "GET", "user": "bob", "names": ["abc", "b"], "b": [], "a": True, "k": "a",
     "sizes": {"a": {"x": 1.5}}, "q": [1, 2, 3, 7], "z": None},
    {}, None]


def run(folder, *words):
    return subprocess.run([REGENT, *words], cwd=folder, capture_output=True, text=True,
                          timeout=120, check=False)


def build(folder):
    """Builds b.tar.gz, extracts it to b/, and returns the plan and the data."""
    (folder / "p").mkdir()
    (folder / "b").mkdir()
    (folder / "p" / "p.rego").write_text(POLICY, encoding="utf-8")
    for name, rules in SHOPS.items():
        (folder / "p" / f"{name}.rego").write_text(f"package shops.{name}\n\n{rules}",
                                                   encoding="utf-8")
    (folder / "p" / "data.json").write_text(json.dumps(
        {"roles": {"ann": [{"level": 3}], "bob": [{"level": 9}]}, "p": {"deep": {"base": 1}},
         "shops": {"ann": {"town": "Ulm"}, "cy": {"open": 7}}}),
        encoding="utf-8")
    done = run(folder, "build", "-t", "plan", "-o", "b.tar.gz",
               *(word for name in NAMES for word in ("-e", f"p/{name}")), "p")
    assert done.returncode == 0, done
    with tarfile.open(folder / "b.tar.gz") as bundle:
        for name in ("plan.json", "data.json", "p/p.rego",
                     *(f"p/{name}.rego" for name in SHOPS)):
            (folder / "b" / name).parent.mkdir(exist_ok=True)
            (folder / "b" / name).write_bytes(bundle.extractfile(name).read())
    return [json.loads((folder / "b" / name).read_bytes()) for name in ("plan.json", "data.json")]


def answers(folder, given):
    """Returns {name: [value]} from `regent eval`. The list is empty for an undefined rule."""
    (folder / "input.json").write_text(json.dumps(given), encoding="utf-8")
    words = ["-i", "input.json"] if given is not None else []
    return json.loads(run(folder, "eval", "-f", "raw", "-b", "b.tar.gz", *words, "{" + ",".join(
        f'"{name}": [x | x := data.p.{name.replace("/", ".")}]' for name in NAMES) + "}").stdout)
