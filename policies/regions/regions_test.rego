# Tests the policies with each region's data, loaded as data.regions.REGION. This file
# is not part of any bundle.
package regions_test

import data.circuit_breaker
import data.step_scaling

names := {"eu", "us"}

slow := {
	"current_replicas": 3,
	"metrics": {"p99_latency_ms": 900, "error_rate": 0.01},
	"time": "2025-03-15T14:30:00Z",
}

test_every_region_has_thresholds if {
	every name in names {
		is_object(data.regions[name].thresholds)
	}
}

test_eu_adds_replicas_earlier_than_us if {
	4 == step_scaling.desired_replicas with input as slow with data.thresholds as data.regions.eu.thresholds
	3 == step_scaling.desired_replicas with input as slow with data.thresholds as data.regions.us.thresholds
}

test_eu_opens_its_circuits_earlier_than_us if {
	circuit_breaker.open with input.metrics as {"error_rate": 0.07}
		with data.thresholds as data.regions.eu.thresholds
	circuit_breaker.open == false with input.metrics as {"error_rate": 0.07}
		with data.thresholds as data.regions.us.thresholds
}
