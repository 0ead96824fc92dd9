package a.b["c d"]

# A comment.
default allow := {"x": [1, 2.50, null]}

allow if input.user == "x"

allow := y if {
	some i, x in input.xs
	y := {"k": {x, -1}, `raw\n`: "\u00e9\t\""}
	not x in {1, 2,}
	every k, v in {1: 2} { k < v; v >= 1 + 2 * (3 - k) % 4 }
} else := 2 if {
	q.r[_].s with input.a as 1 with data.b as [x | x := 1; x != 2]
}

f(x, [_, {"a": z}]) := {v: w | v := x[w]; w != z}
p.q[x].r contains {y | y := data.xs[x][_]} if x := -input.n
g(_)
