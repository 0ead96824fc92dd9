# Tests the policy together with the guards, tick by tick. The regent.pipeline builtin
# exists only in `regent test` and in the tests that a push runs. With OPA, use opa test
# --ignore '*_pipeline_test.rego'.
package step_scaling_pipeline_test

import data.lib.thresholds

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

# The entry point is explicit, because a bundle that copies this module may use another
# one.
checkout := {"entry": "step_scaling", "min": 1, "max": 20, "desired": 4}

busy := {"metrics": {"p99_latency_ms": 1500, "error_rate": 0.02, "cpu_avg": 0.8}}

low_load := {"metrics": {"p99_latency_ms": 100, "error_rate": 0, "cpu_avg": 0.1}}

# Gives each input a time, ten seconds apart.
ticks(inputs) := [{"time": start + (i * 10000000000), "input": input_} | some i, input_ in inputs]

repeat(n, value) := [value | some _ in numbers.range(1, n)]

run(target, inputs) := results if {
	# Ignore the region's own thresholds.
	results := regent.pipeline(target, ticks(inputs)) with data.thresholds as thresholds.defaults with data.regent as {}
}

desired(results) := [result.desired | some result in results]

test_a_busy_target_grows_one_by_one_to_the_policys_limit if {
	[5, 6, 7, 8, 9, 10, 10] == desired(run(checkout, repeat(7, busy)))
}

# The long window stays slow for a minute after a step that helped. The short window
# shows the recovery (setting `short_window_mode`).
test_no_further_step_after_recovery if {
	eased := {"p99_latency_ms": 600, "error_rate": 0.01}
	cured := object.union(busy, {"window": {"short": {"metrics": eased}}})
	series := array.concat([busy], repeat(3, cured))
	[5, 5, 5, 5] == desired(run(checkout, series))
	[5, 6, 7, 8] == desired(run(object.union(checkout, {"settings": {"short_window_mode": "scale_down"}}), series))
}

# A short window without calls does not support a scale-out.
test_burst_followed_by_idle_causes_one_step if {
	silence := object.union(busy, {"window": {"short": {"metrics": {"request_rate": 0}}}})
	[5, 5, 5, 5, 5] == desired(run(checkout, array.concat([busy], repeat(4, silence))))
}

# The 99th percentile of three calls is the slowest call.
test_one_slow_call_does_not_scale_out if {
	night := object.union(busy, {"window": {"samples": 3}})
	every result in run(checkout, repeat(6, night)) {
		result.desired == 4
	}
}

idle := {"metrics": {"request_rate": 0}, "window": {"samples": 0}}

# Each step down takes five minutes.
test_idle_target_scales_to_the_minimum if {
	results := desired(run(checkout, repeat(120, idle)))
	results[28] == 4
	results[119] == 1
}

test_idle_target_scales_in_with_a_long_window if {
	long_window := object.union(checkout, {"settings": {"scale_down": {"stabilization": "1h"}}})
	results := desired(run(long_window, repeat(1100, idle)))
	results[1099] == 1
}

# After a sudden drop, the traffic may return at once, so scale-in waits seven minutes.
test_traffic_drop_delays_scale_in if {
	calling := {"metrics": {"p99_latency_ms": 600, "error_rate": 0, "request_rate": 200}}
	settings := {"settings": {"scale_down": {"stabilization": "1m"}, "traffic_drop_cooldown": "7m"}}
	results := run(object.union(checkout, settings), array.concat(repeat(7, calling), repeat(90, idle)))
	every i in numbers.range(0, 48) {
		results[i].desired == 4
	}
	some line in results[40].trace
	startswith(line, "cooldown 4 ")
	results[96].desired == 1
}

# The slowest of 25 calls is their 99th percentile, but does not indicate load.
test_one_slow_call_at_night_adds_nothing if {
	quiet := {"metrics": {"p99_latency_ms": 1600, "error_rate": 0, "request_rate": 0.4}, "window": {"samples": 25}}
	every result in run(checkout, repeat(30, quiet)) {
		result.desired <= 4
	}
}

# Observed replicas include draining ones and the surge of a rolling update.
replicas_seen(n, metrics) := object.union({"current_replicas": n}, metrics)

test_surge_replicas_do_not_cause_scale_out if {
	large := {"entry": "step_scaling", "min": 1, "max": 100, "desired": 8}
	results := run(large, repeat(60, replicas_seen(10, low_load)))
	every result in results {
		result.desired <= 8
	}
}

# The stabilization window is exactly five minutes.
test_scales_in_after_five_minutes if {
	results := run(checkout, array.concat([busy], repeat(31, low_load)))
	every i in numbers.range(0, 29) {
		results[i].desired == 5
	}
	results[30].desired == 4
}

# With four of five replicas ready, the next step waits for the fifth until ready_timeout
# expires.
test_no_second_step_is_made_for_replicas_that_start if {
	starting := object.union(busy, {"ready_replicas": 4})
	results := run(checkout, array.concat([busy], repeat(31, starting)))
	every i in numbers.range(0, 30) {
		results[i].desired == 5
	}
	"warmup 5 (4 of 5 are ready)" in results[1].trace
	results[31].desired == 6
	[5, 5, 6] == desired(run(checkout, [busy, starting, object.union(busy, {"ready_replicas": 5})]))
}

test_one_calm_tick_changes_nothing if {
	settings := {"settings": {"scale_down": {"stabilization": "30s"}}}
	results := run(object.union(checkout, settings), [busy, low_load, busy])
	[5, 5, 6] == desired(results)
	some line in results[1].trace
	contains(line, "stabilization")
}

test_missing_metrics_block_scale_in if {
	silent := object.union(low_load, {"window": {"samples": 0, "coverage": 0}})
	every result in run(checkout, repeat(60, silent)) {
		result.desired == 4
	}
}

test_open_circuit_blocks_scale_in if {
	blocked := object.union(low_load, {"circuits": {"payments": {"state": "open"}}})
	every result in run(checkout, repeat(60, blocked)) {
		result.desired == 4
	}
}

test_the_operators_bounds_hold if {
	[6, 6, 6] == desired(run({"entry": "step_scaling", "min": 2, "max": 6, "desired": 5}, repeat(3, busy)))
}

# With the default settings, a load that alternates causes at most two reversals.
test_a_target_does_not_flap if {
	inputs := [[busy, low_load][i % 2] | some i in numbers.range(0, 59)]
	results := desired(run(checkout, inputs))
	turns := [i |
		some i in numbers.range(1, 58)
		(results[i] - results[i - 1]) * (results[i + 1] - results[i]) < 0
	]
	count(turns) <= 2
}
