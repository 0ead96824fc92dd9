# The target has the metric upstream_replicas, and a parameter such as `per_upstream_replica: 0.5`.
package rules.upstream

needs["the size of the upstream service"] := ceil(share * input.metrics.upstream_replicas) if {
	share := input.spec.parameters.per_upstream_replica
}
