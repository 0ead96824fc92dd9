# Adds a replica if the service is slow or failing, and removes one if it is underused.
package scaling

slow if input.metrics.p99_latency_ms > 1000

failing if input.metrics.error_rate > 0.05

underused if {
	input.metrics.p99_latency_ms < 300
	input.metrics.cpu_avg < 0.4
}

desired := input.current_replicas + 1 if {
	slow
} else := input.current_replicas + 1 if {
	failing
} else := input.current_replicas - 1 if {
	underused
} else := input.current_replicas

decision := min([10, max([1, desired])])
