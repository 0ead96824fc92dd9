package step_scaling_test

import data.step_scaling

# Returns the input of a target with moderate load, overridden by `metrics`.
request(replicas, metrics) := {
	"region": "eu",
	"namespace": "production",
	"deployment": "checkout",
	"current_replicas": replicas,
	"metrics": object.union({"p99_latency_ms": 600, "error_rate": 0.02, "cpu_avg": 0.5}, metrics),
	"time": "2025-03-15T14:30:00Z",
}

desired(replicas, metrics) := n if {
	n := step_scaling.desired_replicas with input as request(replicas, metrics) with data.thresholds as {}
}

low_load := {"p99_latency_ms": 100, "error_rate": 0, "cpu_avg": 0.1}

test_a_quiet_target_keeps_its_replicas if desired(3, {}) == 3

test_high_latency_adds_one if desired(3, {"p99_latency_ms": 1200}) == 4

test_high_errors_add_one if desired(3, {"error_rate": 0.06}) == 4

test_both_add_one_only if desired(3, {"p99_latency_ms": 1200, "error_rate": 0.06}) == 4

test_the_threshold_itself_is_not_high if desired(3, {"p99_latency_ms": 1000, "error_rate": 0.05}) == 3

test_does_not_exceed_max_replicas if desired(10, {"p99_latency_ms": 1200}) == 10

test_more_than_ten_come_down_to_ten if desired(14, {}) == 10

test_low_load_removes_one if desired(3, low_load) == 2

test_does_not_go_below_min_replicas if desired(1, low_load) == 1

test_one_signal_that_is_not_low_keeps_the_replicas if {
	desired(3, object.union(low_load, {"p99_latency_ms": 500})) == 3
	desired(3, object.union(low_load, {"error_rate": 0.02})) == 3
	desired(3, object.union(low_load, {"cpu_avg": 0.3})) == 3
}

test_a_target_without_cpu_load_can_be_calm if {
	2 == step_scaling.desired_replicas with input as {
		"current_replicas": 3,
		"metrics": {"p99_latency_ms": 100, "error_rate": 0},
		"time": "2025-03-15T14:30:00Z",
	}
		with data.thresholds as {}
}

test_undefined_without_metrics if {
	not step_scaling.desired_replicas with input as {"current_replicas": 3} with data.thresholds as {}
	not step_scaling.desired_replicas with input as {"current_replicas": 3, "metrics": {"error_rate": 0}}
		with data.thresholds as {}
}

# Agents must report a rate of 0; an absent metric is not evidence.
test_idle_target_removes_one if {
	2 == step_scaling.desired_replicas with input as {
		"current_replicas": 3,
		"metrics": {"request_rate": 0, "cpu_avg": 0.1},
		"time": "2025-03-15T14:30:00Z",
	}
		with data.thresholds as {}
	3 == step_scaling.desired_replicas with input as {
		"current_replicas": 3,
		"metrics": {"request_rate": 0, "cpu_avg": 0.9},
		"time": "2025-03-15T14:30:00Z",
	}
		with data.thresholds as {}
}

test_errors_alone_are_enough_to_add if {
	4 == step_scaling.desired_replicas with input as {"current_replicas": 3, "metrics": {"error_rate": 0.5}}
		with data.thresholds as {}
}

test_business_hours_block_scale_in if {
	office := {"business_hours": {"time_zone": "Europe/Berlin", "from": 8, "to": 18}}
	friday := object.union(request(3, low_load), {"time": "2025-03-14T12:00:00Z"})
	3 == step_scaling.desired_replicas with input as friday with data.thresholds as office
	2 == step_scaling.desired_replicas with input as request(3, low_load) with data.thresholds as office
}

test_reasons_name_signal_and_threshold if {
	{"p99 latency 1200 ms is above 1000 ms"} == step_scaling.reasons with input as request(3, {"p99_latency_ms": 1200})
		with data.thresholds as {}
	{"error rate 6% is above 5%"} == step_scaling.reasons with input as request(3, {"error_rate": 0.06})
		with data.thresholds as {}
	{"latency, errors and load are low"} == step_scaling.reasons with input as request(3, low_load)
		with data.thresholds as {}
	set() == step_scaling.reasons with input as request(3, {}) with data.thresholds as {}
}

test_reasons_round_their_numbers if {
	metrics := {"p99_latency_ms": 1234.56789012345, "error_rate": 1 / 3}
	reasons := step_scaling.reasons with input as request(3, metrics) with data.thresholds as {}
	reasons == {"p99 latency 1235 ms is above 1000 ms", "error rate 33.3% is above 5%"}
}

test_reasons_name_the_limit if {
	reasons := step_scaling.reasons with input as request(10, {"error_rate": 0.06}) with data.thresholds as {}
	"limited to 10 replicas" in reasons
}

test_backlog_blocks_scale_in if {
	every depth, replicas in {0: 2, 9: 3} {
		worker := {"current_replicas": 3, "metrics": {"request_rate": 0, "queue_depth": depth}, "time": "2025-03-15T14:30:00Z"}
		replicas == step_scaling.desired_replicas with input as worker with data.thresholds as {}
	}
}
