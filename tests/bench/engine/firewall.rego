# Allows inbound firewall rules that open low-risk ports to private networks, and
# outbound deny rules.
package firewall

default decision := false

risky_ports := ["21", "22", "23", "445", "3306", "3389", "5432"]

own_networks := ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]

from_inside if {
	some network in own_networks
	net.cidr_contains(network, input.rule.source)
}

decision if {
	input.operation == "rules/write"
	input.rule.direction == "in"
	input.rule.ports != "*"
	not input.rule.ports in risky_ports
	from_inside
	input.rule.priority >= 100
}

decision if {
	input.operation == "rules/write"
	input.rule.direction == "out"
	input.rule.verdict == "deny"
}
