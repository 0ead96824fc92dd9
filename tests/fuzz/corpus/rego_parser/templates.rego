package t

p := $"a\{ {input.x + 1} {$`\{{[x | x := 1]}
`}" if $"{q with input as {"a": $""}}" in {"b"}

f($"{x}", x) := {$"k{1}": {}}
