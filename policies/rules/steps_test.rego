package rules.steps_test

import data.rules.steps

target(metrics) := {"labels": {"scaling": "steps"}, "current_replicas": 3, "metrics": metrics}

test_slow_calls_add_a_replica if {
	steps.needs == {"p99 latency is above 1 s": 4} with input as target({"p99_latency_ms": 1200, "error_rate": 0.02})
}

test_errors_add_a_replica if {
	steps.needs == {"over 5% of the calls fail": 4} with input as target({"p99_latency_ms": 200, "error_rate": 0.06})
}

test_ceiling_needs_no_metrics if {
	steps.at_most == {"the limit of step scaling": 10} with input as target({})
}
