# Tests that a failed zone opens only its own circuit, which later closes again.
# Requires `regent test`.
package zones_pipeline_test

import data.lib.thresholds

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

zoned := {"payments": {"replicas": 12, "shares": {"a": 0.5, "b": 0.3, "c": 0.2}}}

base := {
	"kind": "circuit",
	"entry": "zones",
	"service": "payments",
	"settings": {"jitter_percent": 0, "ramp_step_duration": 0},
}

of_zone(zone) := object.union(base, {"zone": zone})

run(circuit, items) := results if {
	timed := [object.union({"time": start + (i * 1000000000)}, item) | some i, item in items]
	results := regent.pipeline(circuit, timed) with data.thresholds as thresholds.defaults
		with data.regent as {}
		with data.zoned as zoned
}

states(results) := [result.state | some result in results]

repeat(n, item) := [item | some _ in numbers.range(1, n)]

# All calls in zone a fail, which is half of the service's calls.
zone_a := {"input": {"metrics": {"error_rate": 1}}}

others := {"input": {"metrics": {"error_rate": 0}}}

whole := {"input": {"metrics": {"error_rate": 0.5}}}

test_the_zone_that_fails_opens if {
	["open"] == states(run(of_zone("a"), [zone_a]))
}

test_other_zones_stay_closed if {
	every state in states(run(of_zone("b"), repeat(30, others))) {
		state == "closed"
	}
}

test_a_lost_zone_does_not_open_the_service if {
	every state in states(run(base, repeat(30, whole))) {
		state == "closed"
	}
	["half_open"] == states(run(base, [{"input": {"metrics": {"error_rate": 0.6}}}]))
}

# The zone's agents vote, and one failing agent of five is no quorum.
test_one_failing_agent_does_not_open_the_zone if {
	sick := {"input": {}, "agents": {name: {"requests": 50, "errors": errors} |
		some name, errors in {"a1": 50, "a2": 0, "a3": 0, "a4": 0, "a5": 0}
	}}
	every result in run(of_zone("a"), repeat(30, sick)) {
		result.state == "closed"
		result.limited_by == "quorum"
	}
}

test_probes_close_the_zone if {
	probed := {"input": {}, "probes": {"ok": 5}}
	results := run(of_zone("a"), array.concat(repeat(6, zone_a), [probed, others]))
	["half_open", "closed", "closed"] == array.slice(states(results), 5, 8)
}

test_zone_without_reports_keeps_its_state if {
	silent := {"input": {"window": {"samples": 0, "coverage": 0}}}
	every state in states(run(of_zone("a"), repeat(30, silent))) {
		state == "closed"
	}
	results := run(of_zone("a"), array.concat([zone_a], repeat(60, silent)))
	every state in array.slice(states(results), 5, 61) {
		state == "half_open"
	}
}
