# Step scaling on latency and errors: one more replica if the target is slow or failing,
# and one fewer if it is lightly loaded or idle, within the region's limits. Without
# metrics the result is undefined, and the size does not change.
package step_scaling

import data.lib.thresholds

# Negative values are dropped, because many exporters use -1 for "unknown".
metrics := {name: value | some name, value in input.metrics; is_number(value); value >= 0}

limits := thresholds.settings

high_latency if metrics.p99_latency_ms > limits.latency_ms

high_errors if metrics.error_rate > limits.error_rate

overloaded if high_latency

overloaded if high_errors

# Every metric must be low. CPU utilization is optional.
low_load if {
	metrics.p99_latency_ms < limits.low_latency_ms
	metrics.error_rate < limits.low_error_rate
	not busy
}

# An idle target has no latency, but its agents report a request rate of 0.
low_load if {
	metrics.request_rate == 0
	not metrics.p99_latency_ms
	not metrics.error_rate
	not denied
	not has_backlog
	not busy
}

# A queue worker receives no calls, so a backlog means that it is not idle.
# policies/queue_depth handles queues properly.
has_backlog if metrics.queue_depth > 0

denied if metrics.rejected_rate > 0

busy if metrics.cpu_avg >= limits.low_cpu

# Scale-in is blocked during business hours.
may_scale_in if not thresholds.business_hours(input.time)

proposed := input.current_replicas + 1 if {
	overloaded
} else := input.current_replicas - 1 if {
	low_load
	may_scale_in
} else := input.current_replicas if {
	metrics.p99_latency_ms
	metrics.error_rate
} else := input.current_replicas if {
	metrics.request_rate == 0
}

desired_replicas := max([limits.min_replicas, min([limits.max_replicas, proposed])])

reasons contains sprintf("p99 latency %v ms is above %v ms", [ceil(metrics.p99_latency_ms), limits.latency_ms]) if high_latency

reasons contains sprintf("error rate %v%% is above %v%%", [percent(metrics.error_rate), percent(limits.error_rate)]) if high_errors

percent(ratio) := round(ratio * 1000) / 10

reasons contains "latency, errors and load are low" if {
	low_load
	metrics.p99_latency_ms
	may_scale_in
	proposed < input.current_replicas
}

reasons contains "the target receives no calls" if {
	low_load
	not metrics.p99_latency_ms
}

reasons contains sprintf("limited to %v replicas", [limits.max_replicas]) if proposed > limits.max_replicas
