# Tests the burn rate policy together with the guards. Requires `regent test`.
package latency_slo_pipeline_test

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

web := {"key": "eu/shop/deployment/web", "entry": "latency_slo", "min": 1, "max": 50, "desired": 4}

burning := {
	"metrics": {"slow_rate": 0.5, "error_rate": 0},
	"window": {"short": {"seconds": 60, "metrics": {"slow_rate": 0.5, "error_rate": 0}}},
}

# Returns `n` ticks, ten seconds apart.
ticks(n) := [{"time": start + (i * 10000000000), "input": burning} | some i in numbers.range(0, n - 1)]

run(n) := results if {
	results := regent.pipeline(web, ticks(n)) with data.slo as {} with data.regent as {}
}

test_a_burn_adds_half_once_a_minute if {
	[6, 6, 6, 6, 6, 6, 9, 9, 9, 9, 9, 9, 14] == [result.desired | some result in run(13)]
}
