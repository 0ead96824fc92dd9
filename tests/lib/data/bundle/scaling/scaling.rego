# A policy that computes the size itself, one replica at a time.
package scaling

# The dashboard draws these in its charts.
limits := data.lib.thresholds.limits

overloaded if input.metrics.p99_latency_ms > limits.latency_ms

overloaded if input.metrics.error_rate > limits.error_rate

busy if input.metrics.p99_latency_ms >= limits.low_latency_ms

busy if input.metrics.cpu_avg >= limits.low_cpu

desired_replicas := min([input.current_replicas + 1, limits.max_replicas]) if overloaded

else := input.current_replicas if busy

else := max([input.current_replicas - 1, 1]) if input.metrics.request_rate

reasons contains sprintf("p99 latency is above %v ms", [limits.latency_ms]) if {
	input.metrics.p99_latency_ms > limits.latency_ms
}

reasons contains "the error rate is high" if input.metrics.error_rate > limits.error_rate
