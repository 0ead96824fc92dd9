package t

import future.keywords

p if not (input.a or {some x in input.xs; x > 1}) and (input.b with input as 1)

q := and({1}, {2}) if {
	{x := 1; x} or not {input.c | input.d}
	({1, 2}) or {"a": 1}
}
