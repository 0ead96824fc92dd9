package rules.shed_test

import data.rules.shed

trips(priority, latency_ms) if {
	count(shed.trip) == 1 with input.labels.priority as priority
		with input.metrics.p99_latency_ms as latency_ms
}

test_slow_calls_shed_only_low_priority if {
	trips("low", 600)
	not trips("high", 600)
}

test_fast_calls_shed_nothing if not trips("low", 500)
