package rules.latency_test

import data.rules.latency

slow := {"labels": {"traffic": "interactive"}, "current_replicas": 3, "metrics": {"p99_latency_ms": 500}}

test_eu_adds_a_replica if {
	latency.needs == {"calls are slow for this region": 4} with input as slow with input.region as "eu"
}

test_us_tolerates_the_same_latency if {
	count(latency.needs) == 0 with input as slow with input.region as "us"
}
