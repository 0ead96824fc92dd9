# Role-based access: allows the actions of a user's roles on owned resources, and
# reading public ones.
package resource_sharing

default decision := false

roles := {
	"owner": ["read", "write", "delete", "share"],
	"editor": ["read", "write"],
	"guest": ["read"],
}

allowed contains action if {
	some role in input.user.roles
	some action in roles[role]
}

decision if {
	input.action in allowed
	input.thing.owner == input.user.id
}

decision if {
	input.action == "read"
	input.action in allowed
	input.thing.public == true
}
