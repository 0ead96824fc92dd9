# The smallest benchmark policy: one role check with four conditions.
package role_check

default decision := false

decision if {
	input.user.role == "admin"
	input.action in ["list", "read", "write"]
	input.thing.class in ["public", "internal"]
	count(input.user.rights) > 0
}
