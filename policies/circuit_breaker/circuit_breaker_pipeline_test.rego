# Tests the policy together with the breaker state machine: opening, quorum, probes and
# load shedding. Requires `regent test`.
package circuit_breaker_pipeline_test

import data.lib.thresholds

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

# The entry point is explicit, because a bundle that copies this module may use another
# one.
payments := {"kind": "circuit", "entry": "circuit_breaker", "settings": {
	"jitter_percent": 0,
	"open_duration": "5s",
	"max_open_duration": "1m",
	"ramp_step_duration": 0,
}}

failing := {"input": {"metrics": {"error_rate": 0.95}}}

healthy := {"input": {"metrics": {"error_rate": 0}}}

repeat(n, item) := [item | some _ in numbers.range(1, n)]

# Gives each item a time, one second apart.
ticks(items) := [object.union({"time": start + (i * 1000000000)}, item) | some i, item in items]

run(circuit, items) := results if {
	# Ignore the region's own thresholds.
	results := regent.pipeline(circuit, ticks(items)) with data.thresholds as thresholds.defaults with data.regent as {}
}

states(results) := [result.state | some result in results]

# Returns a step with `n` agents, of which the first `sick` see 90% errors.
agents_step(n, sick) := {"input": {}, "agents": {name: counts |
	some i in numbers.range(1, n)
	name := sprintf("agent-%d", [i])
	counts := {"requests": 100, "errors": {true: 90, false: 0}[i <= sick]}
}}

test_failures_open_the_circuit_until_a_deadline if {
	results := run(payments, [healthy, failing])
	["closed", "open"] == states(results)
	[false, true] == [result.proposed | some result in results]
	results[1].open_until == "2025-03-15T14:30:06Z"
}

# If a load-shedding trial does not lower the failure rate, all calls are admitted again
# for at least ten minutes.
test_ineffective_shedding_admits_all_calls if {
	some_fail := {"input": {"metrics": {"error_rate": 0.15, "slow_rate": 0}}}
	results := run(payments, repeat(500, some_fail))
	results[0].state == "half_open"
	closed := [result | some result in results; result.state == "closed"]
	count(closed) > 480
	closed[0].limited_by == "no_help"
	contains(closed[0].reason, "rejecting calls does not help")
}

# Slow responses are still useful, so they do not open the circuit fully.
test_slow_calls_do_not_open_the_circuit if {
	results := run(payments, repeat(100, {"input": {"metrics": {"error_rate": 0, "slow_rate": 0.9}}}))
	not "open" in states(results)
	results[99].state == "closed"
}

# Agents limit an overload themselves, so a trial admits all calls, and ends when they succeed.
test_passing_overload_rejects_no_calls if {
	too_many := {"input": {"metrics": {"error_rate": 0.3}}}
	results := run(payments, array.concat([too_many], repeat(20, healthy)))
	[results[0].state, results[0].share] == ["half_open", 100]
	results[20].state == "closed"
}

test_stays_closed_below_min_volume if {
	few := {"input": object.union(failing.input, {"window": {"samples": 99}})}
	every result in run(payments, repeat(60, few)) {
		result.state == "closed"
		result.limited_by == "evidence"
	}
}

test_without_metrics_nothing_changes if {
	every result in run(payments, repeat(60, {"input": {}})) {
		result.state == "closed"
		result.proposed == null
	}
}

test_agents_that_do_not_report_keep_the_state if {
	low_coverage := {"input": object.union(failing.input, {"window": {"samples": 1000, "coverage": 0.4}})}
	every result in run(payments, repeat(60, low_coverage)) {
		result.state == "closed"
	}
}

# One agent's failures may be local, so a quorum must agree.
test_one_failing_agent_is_no_quorum if {
	# More than a quarter of all calls fail, so the policy alone would open.
	every result in run(payments, repeat(60, agents_step(3, 1))) {
		result.proposed == true
		result.state == "closed"
		result.limited_by == "quorum"
	}
	["half_open"] == states(run(payments, [agents_step(3, 2)]))
}

test_successful_probes_close_the_circuit if {
	results := run(payments, array.concat(array.concat([failing], repeat(5, failing)), [
		{"input": {}, "probes": {"ok": 3}},
		{"input": {}, "probes": {"ok": 2}},
		healthy,
	]))
	["open", "half_open", "half_open", "closed", "closed"] == array.slice(states(results), 4, 9)
	results[5].permits == 10
}

test_failed_probes_double_the_open_time if {
	results := run(payments, array.concat(repeat(6, failing), [{"input": {}, "probes": {"failed": 4}}]))
	results[6].state == "open"
	results[6].opens == 2
	results[6].open_until == "2025-03-15T14:30:16Z"
}

# Without calls there are no probes, so the circuit neither opens nor closes.
test_an_idle_service_stays_half_open if {
	idle := {"input": {"window": {"samples": 0}}}
	results := run(payments, array.concat(repeat(6, failing), repeat(60, idle)))
	every result in array.slice(results, 5, 66) {
		result.state == "half_open"
	}
}
