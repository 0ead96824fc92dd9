package t
p if { x y }
q := 01
r := "a
default s := input.x
