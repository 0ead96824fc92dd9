# Allows deployments during working hours with two approvals, and on-call actions with a
# reason.
package deploy_hours

default decision := false

working_hours if {
	[hour, _, _] := time.clock([input.now, "Europe/Berlin"])
	hour >= 9
	hour < 17
}

decision if {
	input.user.team in ["platform", "shop"]
	input.action == "deploy"
	working_hours
	count([a | some a in input.approvals; a.state == "given"]) >= 2
}

decision if {
	input.user.on_call == true
	input.action in ["read", "restart"]
	input.reason != ""
}
