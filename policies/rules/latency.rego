package rules.latency

tolerated_ms := {"eu": 300, "us": 800}

needs["calls are slow for this region"] := input.current_replicas + 1 if {
	input.labels.traffic == "interactive"
	input.metrics.p99_latency_ms > tolerated_ms[input.region]
}
