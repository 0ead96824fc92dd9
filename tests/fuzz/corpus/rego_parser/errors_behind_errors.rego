package t
import future.foo
import rego.package
p := := 1
q contains else
r if { a and (b or not {c}) }
