# The target of each zone lists only the circuits of the other zones in `depends_on`.
package rules.zones

at_least["another zone has failed"] := input.spec.parameters.failover_replicas if {
	some circuit in input.circuits
	circuit.state != "closed"
}
