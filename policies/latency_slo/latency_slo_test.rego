package latency_slo_test

import data.latency_slo

objectives := {"*": {"objective": 0.99}, "loose": {"objective": 0.9}}

both(rate) := {"slow_rate": rate, "error_rate": 0}

request(long, short) := {
	"deployment": "web",
	"current_replicas": 4,
	"metrics": long,
	"window": {"short": {"metrics": short}},
}

desired(long, short) := n if {
	n := latency_slo.desired_replicas with input as request(long, short) with data.slo as objectives
}

test_a_fast_burn_in_both_windows_adds_half if desired(both(0.15), both(0.15)) == 6

test_a_burn_that_is_over_adds_nothing if desired(both(0.15), both(0)) == 4

test_a_burn_that_just_began_adds_nothing if desired(both(0.02), both(0.5)) == 4

test_hours_of_a_slow_burn_add_one if {
	desired(object.union(both(0), {"slow_rate_6h": 0.07, "slow_rate_30m": 0.07}), both(0)) == 5
}

test_a_slow_burn_needs_both_of_its_windows if {
	desired(object.union(both(0.01), {"slow_rate_6h": 0.07, "slow_rate_30m": 0.01}), both(0)) == 4
	desired(object.union(both(0.01), {"slow_rate_6h": 0.07}), both(0)) == 4
}

# Returns the desired replicas at 14:00:30, after the given [time, size] history.
later(long, short, sizes) := n if {
	past := [{"time": sprintf("2025-03-15T%s:00Z", [at]), "desired_replicas": size} | some [at, size] in sizes]
	known := {
		"time": "2025-03-15T14:00:30Z",
		"history": past,
		"window": {"short": {"seconds": 60}},
	}
	n := latency_slo.desired_replicas with input as object.union(request(long, short), known)
		with data.slo as objectives
}

test_waits_for_the_short_window_between_steps if {
	later(both(0.15), both(0.15), [["13:50", 3], ["14:00", 4]]) == 4
	later(both(0.15), both(0.15), [["13:50", 3], ["13:59", 4]]) == 6
}

test_scale_in_does_not_delay_scale_out if {
	later(both(0.15), both(0.15), [["13:50", 5], ["14:00", 4]]) == 6
}

test_a_slow_burn_adds_one_in_half_an_hour if {
	hours := object.union(both(0), {"slow_rate_6h": 0.07, "slow_rate_30m": 0.07})
	later(hours, both(0), [["13:31", 4]]) == 4
	later(hours, both(0), [["13:30", 4]]) == 5
}

at_cpu(cpu) := object.union(both(0), {"cpu_avg": cpu})

test_a_burn_with_spare_cpu_adds_only_one if {
	desired(object.union(at_cpu(0.3), both(0.15)), both(0.15)) == 5
	desired(object.union(at_cpu(0.7), both(0.15)), both(0.15)) == 6
}

test_a_burn_that_is_over_keeps_no_spare_replicas if later(both(0.15), at_cpu(0.4), []) == 3

test_low_burn_alone_removes_nothing if desired(both(0.001), both(0.001)) == 4

test_only_spare_replicas_are_removed if {
	desired(at_cpu(0.55), both(0)) == 4
	desired(at_cpu(0.4), both(0)) == 3
	desired(at_cpu(0.01), both(0)) == 2
}

test_load_scales_out_before_the_budget_burns if {
	desired(at_cpu(0.9), both(0)) == 6
	desired(object.union(at_cpu(0.7), {"rejected_rate": 0.5}), both(0)) == 8
}

test_without_cpu_the_concurrency_gives_the_size if {
	n := latency_slo.desired_replicas with data.slo as objectives
		with input as object.union(request(both(0), both(0)), {"capacity": {"rate": 28, "call_time_s": 0.2}, "spec": {"concurrency": 4}})
	n == 3
}

test_moderate_burn_changes_nothing if desired(object.union(at_cpu(0.4), both(0.01)), both(0.001)) == 4

test_fast_failures_block_scale_in if {
	desired({"slow_rate": 0, "error_rate": 0.2, "cpu_avg": 0.4}, both(0)) == 4
	desired(at_cpu(0.4), {"slow_rate": 0, "error_rate": 0.2}) == 4
}

test_spent_budget_blocks_scale_in if {
	desired(object.union(at_cpu(0.4), {"slow_rate_30d": 0.011}), both(0)) == 4
	desired(object.union(at_cpu(0.4), {"slow_rate_30d": 0.002}), both(0)) == 3
}

test_without_objectives_the_default_counts if {
	n := latency_slo.desired_replicas with input as request(both(0.15), both(0.15)) with data.slo as {}
	n == 6
}

test_invalid_objective_changes_nothing if {
	every objective in ["0.99", 1, 99, null] {
		n := latency_slo.desired_replicas with input as request(at_cpu(0.4), both(0))
			with data.slo as {"*": {"objective": objective}}
		n == 4
	}
}

test_targets_have_objectives_of_their_own if {
	n := latency_slo.desired_replicas with input as object.union(request(both(0.15), both(0.15)), {"deployment": "loose"})
		with data.slo as objectives
	n == 4
}

test_undefined_without_call_metrics if {
	not desired({"cpu_avg": 0.1}, {})
	not latency_slo.desired_replicas with input as {"deployment": "web", "metrics": both(0)} with data.slo as objectives
}

test_idle_target_scales_in if desired({"request_rate": 0}, {"request_rate": 0}) == 2

test_reason_gives_the_burn_rate if {
	reasons := latency_slo.reasons with input as request(both(0.2), both(0.2)) with data.slo as objectives
	"the error budget burns 20 times too fast" in reasons
}

test_entry_of_the_namespace_takes_precedence if {
	every namespace, expected in {"blog": 1, "shop": 2} {
		latency_slo.config.fast == expected with input as {"namespace": namespace, "deployment": "web"}
			with data.slo as {"web": {"fast": 1}, "shop/web": {"fast": 2}}
	}
}

# An unknown name or a duration without a unit would silently change the response to a burn.
valid_objectives if {
	every objective in latency_slo.objectives {
		object.keys(objective) - object.keys(latency_slo.defaults) == set()
		time.parse_duration_ns(object.union(latency_slo.defaults, objective).slow_interval)
	}
}

test_objectives_of_this_bundle_have_known_names_and_units if valid_objectives

test_invalid_objective_is_detected if {
	not valid_objectives with data.slo as {"*": {"slow_interval": 1800}}
	not valid_objectives with data.slo as {"*": {"objectiv": 0.9}}
}
