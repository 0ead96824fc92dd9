# Tests target tracking together with the guards: scale-out is immediate and scale-in is
# delayed. Requires `regent test`.
package tracking_pipeline_test

start := time.parse_rfc3339_ns("2025-03-15T14:30:00Z")

targets := {"*": {"request_rate": 10, "latency_ms": 1000}}

shop := {"entry": "tracking", "min": 1, "max": 50, "desired": 4}

# Runs one tick per [request rate, latency] pair, ten seconds apart.
run(target, loads) := results if {
	series := [{"time": start + (i * 10000000000), "input": {"deployment": "shop", "metrics": metrics}} |
		some i, load in loads
		metrics := {"request_rate": load[0], "p99_latency_ms": load[1]}
	]
	results := regent.pipeline(target, series) with data.tracked as targets with data.regent as {}
}

desired(results) := [result.desired | some result in results]

test_a_peak_is_met_in_one_step if desired(run(shop, [[40, 100], [70, 100]])) == [4, 7]

test_scales_in_after_the_stabilization_window if {
	results := run(shop, array.concat([[80, 100]], [[40, 100] | some _ in numbers.range(1, 60)]))
	every i in numbers.range(0, 29) {
		results[i].desired == 8
	}
	results[60].desired < 8
}

# Runs one tick per [ready replicas, long window's CPU, short window's CPU].
on_cpu(loads) := desired(results) if {
	series := [{"time": start + (i * 10000000000), "input": sample} |
		some i, load in loads
		sample := {
			"deployment": "shop",
			"ready_replicas": load[0],
			"metrics": {"cpu_avg": load[1]},
			"window": {"short": {"metrics": {"cpu_avg": load[2]}}},
		}
	]
	results := regent.pipeline(shop, series) with data.tracked as {"*": {"cpu": 0.5}} with data.regent as {}
}

test_more_load_scales_out_while_replicas_start if {
	on_cpu([[4, 0.7, 0.7], [4, 0.7, 0.7], [4, 1, 1]]) == [6, 6, 8]
}

# The windows still show the utilization of four replicas when eight become ready.
test_new_replicas_do_not_multiply_old_utilization if {
	on_cpu([[4, 1, 1], [4, 1, 1], [8, 1, 0.9], [8, 0.9, 0.5], [8, 0.8, 0.5]]) == [8, 8, 8, 8, 8]
}

test_new_replicas_that_are_saturated_scale_out if {
	on_cpu([[4, 1, 1], [4, 1, 1], [8, 1, 1], [8, 1, 1]]) == [8, 8, 8, 16]
}

# One of ten agents is missing. The target scales in only if the imputed load allows
# it.
test_missing_agents_do_not_cause_scale_in if {
	tick(5) == [4, 4, 4, 4]
	tick(3) == [3, 3, 3, 3]
}

tick(rate) := desired(results) if {
	series := [{"time": start + (i * 10000000000), "input": silent} |
		some i in numbers.range(0, 3)
		silent := {
			"deployment": "shop",
			"metrics": {"request_rate": 10, "p99_latency_ms": 100},
			"window": {"reported": 10, "imputed": rate * 8, "coverage": 0.9},
		}
	]
	no_delays := object.union(shop, {"settings": {"scale_down": {"stabilization": 0}}})
	results := regent.pipeline(no_delays, series) with data.tracked as targets with data.regent as {}
	some line in results[0].trace
	contains(line, sprintf("10 calls/s reported, %d including missing agents", [rate * 8]))
}

# The request rate falls because clients wait, which must not cause a scale-in.
test_high_latency_blocks_scale_in if {
	every result in run(shop, [[10, 5000] | some _ in numbers.range(1, 100)]) {
		result.desired == 4
	}
}

# Runs the request rates, ten seconds apart, through a long window of a minute.
follow(rates) := desired(results) if {
	series := [{"time": start + (i * 10000000000), "input": sample} |
		some i, rate in rates
		minute := array.slice(rates, i - 5, i + 1)
		sample := {
			"deployment": "shop",
			"metrics": {"request_rate": sum(minute) / count(minute)},
			"window": {"short": {"metrics": {"request_rate": rate}}},
		}
	]
	results := regent.pipeline(shop, series) with data.tracked as targets with data.regent as {}
}

repeat(n, value) := [value | some _ in numbers.range(1, n)]

test_fivefold_step_is_met_at_the_next_tick if {
	follow(array.concat(repeat(6, 40), repeat(2, 200))) == [4, 4, 4, 4, 4, 4, 20, 20]
}

test_small_size_returns_within_seven_minutes if {
	sizes := follow(array.concat(repeat(6, 50), repeat(42, 8)))
	sizes[34] == 5
	sizes[47] == 1
}
