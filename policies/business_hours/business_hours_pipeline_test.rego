# Tests business hours together with the guards and the `schedule` setting. Requires
# `regent test`.
package business_hours_pipeline_test

import data.lib.thresholds

office := object.union(thresholds.defaults, {"business_hours": {"time_zone": "Europe/Berlin", "from": 8, "to": 18}})

low_load := {"deployment": "shop", "metrics": {"p99_latency_ms": 100, "error_rate": 0, "cpu_avg": 0.1}}

# Returns the desired replicas for ten minutes of low load, starting at `from`.
desired(target, from) := [result.desired | some result in results] if {
	start := time.parse_rfc3339_ns(from)
	series := [{"time": start + (i * 10000000000), "input": low_load} | some i in numbers.range(0, 60)]
	results := regent.pipeline(target, series) with data.thresholds as office
		with data.tracked as {"*": {"cpu": 0.7}}
		with data.external as {}
		with data.regent as {}
}

shop := {"entry": "business_hours", "min": 1, "max": 20, "desired": 6}

test_low_load_in_business_hours_does_not_scale_in if {
	every n in desired(shop, "2025-03-14T12:00:00Z") {
		n == 6
	}
}

test_scales_in_after_business_hours if {
	results := desired(shop, "2025-03-14T16:55:00Z")
	results[29] == 6
	results[60] < 6
}

test_schedule_keeps_its_minimum_until_it_ends if {
	floor := {"time_zone": "Europe/Berlin", "days": ["sat"], "from": "12:00", "to": "13:00", "min": 6}
	target := object.union(shop, {"settings": {"schedule": [floor]}})
	every n in desired(target, "2025-03-15T11:20:00Z") {
		n == 6
	}
	last := desired(target, "2025-03-15T11:55:00Z")
	last[60] < 6
}
