# Tests the dependency-aware circuit together with the breaker state machine. Requires
# `regent test`.
package dependencies_pipeline_test

import data.lib.thresholds

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

checkout := {
	"kind": "circuit",
	"entry": "dependencies",
	"service": "checkout",
	"settings": {"jitter_percent": 0, "ramp_step_duration": 0, "open_duration": "5s"},
}

depends := {"checkout": {"requires": ["payments"], "uses": ["reviews"]}}

# The threshold is 10%. At such low error rates the breaker starts a half-open trial
# instead of opening.
calls(error_rate) := {"input": {"metrics": {"error_rate": error_rate}}, "probes": {"ok": 5}}

run(degraded, rates) := results if {
	items := [object.union({"time": start + (i * 1000000000)}, calls(rate)) | some i, rate in rates]
	results := regent.pipeline(checkout, items) with data.thresholds as thresholds.defaults
		with data.regent as {}
		with data.depends as depends
		with data.external.services.degraded as degraded
}

last(results) := results[count(results) - 1]

test_trips_at_the_threshold_without_degraded_services if {
	last(run([], [0.09, 0.09])).state == "closed"
	last(run([], [0.09, 0.11])).state == "half_open"
}

test_degraded_requirement_halves_the_threshold if {
	results := run(["payments"], [0.04, 0.06])
	["closed", "half_open"] == [result.state | some result in results]
	results[1].settings == {"retries": 0, "custom": {"degraded": ["payments"]}}
}

test_degraded_optional_dependency_doubles_the_threshold if {
	last(run(["reviews"], [0.19])).state == "closed"
	result := last(run(["reviews"], [0.21]))
	result.state == "half_open"
	result.settings.retries == 2
}

# Probes close the circuit even while a requirement is degraded.
test_probes_close_despite_degraded_services if {
	results := run(["payments"], [0.95, 0, 0, 0, 0, 0, 0, 0])
	["open", "open", "open", "open", "open", "half_open", "closed", "closed"] == [result.state | some result in results]
}

test_missing_evidence_keeps_the_state if {
	items := [{"time": start + (i * 1000000000), "input": {"window": {"samples": 5}}} | some i in numbers.range(0, 9)]
	results := regent.pipeline(checkout, items) with data.depends as depends
		with data.external.services.degraded as ["payments"]
		with data.regent as {}
	every result in results {
		result.state == "closed"
		result.proposed == null
	}
}
