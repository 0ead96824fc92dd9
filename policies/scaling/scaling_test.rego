package scaling_test

import data.scaling

cpu := {"resource": "cpu", "utilization": 70}

queue := {"name": "queue_depth", "per_replica": 100}

slo := {"p99_latency_ms": 500, "budget": 0.01}

# With a concurrency of 4, these 18 calls in service need 7 replicas.
forecast := {
	"forecast": {"signal": "request_rate", "load": 90, "provisioned": 90},
	"capacity": {"rate": 90, "call_time_s": 0.2},
}

stated := {"concurrency": 4}

calls := {"request_rate": 90}

with_capacity(fields) := object.union(forecast, {"capacity": fields})

# Returns the input of a target with ten replicas, overridden by `more`.
target(spec, metrics, more) := object.union({"current_replicas": 10, "spec": spec, "metrics": metrics}, more)

desired(spec, metrics, more) := n if n := scaling.desired_replicas with input as target(spec, metrics, more)

reasons(spec, metrics, more) := r if r := scaling.reasons with input as target(spec, metrics, more)

test_utilization_follows_the_hpa_formula if {
	every usage, replicas in {0.35: 5, 0.62: 9, 0.63: 10, 0.77: 10, 0.78: 12, 1.4: 20} {
		desired({"metrics": [cpu]}, {"cpu_avg": usage}, {}) == replicas
	}
	desired({"metrics": [{"resource": "memory", "utilization": 50}]}, {"memory_avg": 0.75, "cpu_avg": 1}, {}) == 15
}

test_average_and_container_entries_have_their_own_metrics if {
	desired({"metrics": [{"resource": "cpu", "average": 0.5}]}, {"cpu_usage": 1, "cpu_avg": 0}, {}) == 20
	desired({"metrics": [object.union(cpu, {"container": "app"})]}, {"cpu_avg.app": 0.35, "cpu_avg": 1}, {}) == 5
	reasons({"metrics": [{"name": "jobs", "average": 4}]}, {"jobs": 6}, {}) == {"jobs is 6 per pod with a target of 4"}
}

test_each_direction_has_its_tolerance if {
	settings := {"scale_up": {"tolerance": 0}, "scale_down": {"tolerance": 30}}
	every usage, replicas in {0.42: 6, 0.49: 10, 0.7: 10, 0.71: 11} {
		desired({"metrics": [cpu], "settings": settings}, {"cpu_avg": usage}, {}) == replicas
	}
}

test_result_for_the_pods_applies_unless_rejected_calls_need_more if {
	pods := {"hpa_replicas": {"cpu_avg": 12}}
	desired({"metrics": [cpu]}, {"cpu_avg": 1.4}, pods) == 12
	desired({"metrics": [cpu]}, {"cpu_avg": 0.84, "rejected_rate": 0.5}, pods) == 24
}

test_scrape_without_a_target_value_is_self_tuning if {
	desired({"concurrency": 4, "metrics": [{"name": "request_rate", "scrape": {}}]}, {"request_rate": 410}, forecast) == 7
}

test_per_replica_divides_the_total if {
	every depth, replicas in {0: 0, 250: 3, 900: 10, 1100: 10, 1101: 12, 1e12: 100000} {
		desired({"metrics": [queue]}, {"queue_depth": depth}, {"ready_replicas": 2}) == replicas
	}
}

test_running_jobs_keep_replicas_and_add_none if {
	spec := {"min": 0, "metrics": [
		object.union(queue, {"activation": 5}),
		{"name": "jobs", "per_replica": 4, "running": true},
	]}
	every jobs, replicas in {0: 0, 0.1: 1, 13: 4, 40: 10, 400: 10} {
		desired(spec, {"queue_depth": 0, "jobs": jobs}, {"hpa_replicas": {"jobs": 100}}) == replicas
	}
	desired(spec, {"queue_depth": 1500, "jobs": 40}, {}) == 15
	desired(spec, {"queue_depth": 0}, {}) == 10
	desired(spec, {"queue_depth": 0, "jobs": 40}, {"current_replicas": 0}) == 0
}

test_value_scales_the_ready_replicas if {
	lag := {"metrics": [{"name": "lag", "value": 30}]}
	desired(lag, {"lag": 60}, {}) == 20
	desired(lag, {"lag": 60}, {"ready_replicas": 8}) == 16
	desired(lag, {"lag": 32}, {}) == 10
}

test_starting_replicas_are_not_requested_twice if {
	desired({"metrics": [cpu]}, {"cpu_avg": 1}, {"ready_replicas": 5}) == 10
	desired({"metrics": [cpu]}, {"cpu_avg": 1}, {"ready_replicas": 9}) == 13
	desired({"metrics": [cpu]}, {"cpu_avg": 0.7}, {"ready_replicas": 5}) == 10
}

test_average_without_ready_replicas_is_no_evidence if {
	not desired({"metrics": [cpu]}, {"cpu_avg": 0.01}, {"ready_replicas": 0})
	not scaling.desired_replicas with input as {"spec": {"metrics": [cpu]}, "metrics": {"cpu_avg": 0.01}}
}

test_metric_wakes_a_target_at_zero if {
	asleep := {"current_replicas": 0, "ready_replicas": 0}
	desired({"metrics": [queue]}, {"queue_depth": 1}, asleep) == 1
	desired({"metrics": [queue]}, {"queue_depth": 0}, asleep) == 0
	desired({"metrics": [{"name": "lag", "value": 30}]}, {"lag": 31}, asleep) == 2
}

test_rejected_calls_are_demand if {
	desired({"metrics": [cpu]}, {"cpu_avg": 0.7, "rejected_rate": 0.5}, {}) == 20
	desired({"metrics": [{"name": "request_rate", "per_replica": 10}]}, {"request_rate": 100, "rejected_rate": 0.75}, {}) == 40
	desired({"metrics": [queue]}, {"queue_depth": 1000, "rejected_rate": 0.5}, {}) == 10
}

test_open_circuit_neither_adds_nor_removes if {
	open := {"request_rate": 0, "rejected_rate": 1}
	not desired({"metrics": [{"name": "request_rate", "per_replica": 10}]}, open, {})
	desired({}, open, {}) == 10
	desired({}, object.union(open, {"cpu_avg": 0.02}), {}) == 10
}

test_largest_recommendation_wins if {
	desired({"metrics": [cpu, queue]}, {"cpu_avg": 0.35, "queue_depth": 300}, {}) == 5
	desired({"metrics": [cpu, queue]}, {"cpu_avg": 0.35, "queue_depth": 3000}, {}) == 30
}

test_missing_metric_blocks_only_scale_in if {
	desired({"metrics": [cpu, queue]}, {"cpu_avg": 0.1}, {}) == 10
	desired({"metrics": [cpu, queue]}, {"cpu_avg": 0.1, "queue_depth": -1}, {}) == 10
	desired({"metrics": [cpu, queue]}, {"cpu_avg": 1.4}, {}) == 20
	desired({"metrics": [queue], "concurrency": 4}, {"queue_depth": 0}, {}) == 10
}

test_missing_metric_keeps_the_last_decision_of_an_unobserved_target if {
	8 == scaling.desired_replicas with input as {
		"spec": {"metrics": [cpu, queue]},
		"metrics": {"queue_depth": 100},
		"history": [{"desired_replicas": 3}, {"desired_replicas": 8}],
	}
}

test_undefined_without_evidence if {
	every spec in [{}, {"metrics": [cpu]}, {"slo": slo}] {
		not desired(spec, {}, {})
	}
	not desired({"metrics": [cpu]}, calls, {})
	not desired(stated, calls, {})
}

test_concurrency_sizes_for_the_forecast_calls_in_service if {
	desired(stated, calls, forecast) == 7
	reasons(stated, calls, forecast) == {"90 calls/s x 0.2 s / (70% of concurrency 4) = 6.43 replicas"}
	desired(stated, calls, object.union(forecast, {"forecast": {"provisioned": 180}})) == 13
	desired(stated, calls, object.union(forecast, {"current_replicas": 6})) == 6
}

test_measured_limit_overrules_any_statement if {
	every spec in [{}, stated, {"slo": slo, "metrics": [{"name": "request_rate", "per_replica": 50}]}] {
		desired(spec, calls, with_capacity({"measured_limit": 2})) == 13
	}
}

test_goal_with_an_slo_applies_to_the_forecast if {
	more := {"forecast": {"signal": "cpu_avg", "load": 7, "provisioned": 14}}
	desired({"metrics": [cpu], "slo": slo}, {"cpu_avg": 0.7}, more) == 20
	desired({"metrics": [cpu], "slo": slo}, {"cpu_avg": 0.7, "rejected_rate": 0.5}, more) == 40
}

test_symptom_blocks_scale_in_and_gets_its_step if {
	desired(stated, calls, with_capacity({"symptom": "missed_slo"})) == 10
	desired(stated, calls, with_capacity({"symptom": "missed_slo", "undo_replicas": 11})) == 11
	desired({}, calls, with_capacity({"symptom": "collapse", "step_replicas": 20})) == 20
}

undoing(more) := {
	"current_replicas": 10,
	"spec": {"concurrency": 4},
	"capacity": object.union({"symptom": "failed_calls", "rate": 100, "call_time_s": 0.1}, more),
}

test_reason_names_an_undo_only_if_it_alone_raises_the_size if {
	undone := "calls fail, so the last scale-in is undone"
	scaling.cause == undone with input as undoing({"undo_replicas": 12})
	undone in scaling.reasons with input as undoing({"undo_replicas": 12})
	every more in [
		{"undo_replicas": 8},
		{"undo_replicas": 10},
		{"undo_replicas": 12, "step_replicas": 12},
		{"undo_replicas": 12, "rate": 900},
	] {
		scaling.cause != undone with input as undoing(more)
		not undone in scaling.reasons with input as undoing(more)
	}
}

test_reason_names_only_a_step_that_decides if {
	failing := {
		"current_replicas": 10,
		"spec": {"concurrency": 4},
		"capacity": {"symptom": "failed_calls", "step_replicas": 20, "rate": 100, "call_time_s": 0.1},
	}
	"calls fail, so the next step is 20 replicas" in scaling.reasons with input as failing
	"calls fail" in scaling.reasons with input as failing with input.capacity.rate as 1000
	"calls fail, so the policy proposes no scale-in" in scaling.reasons with input as failing with input.capacity.step_replicas as 0
	"calls fail, so the policy proposes no scale-in" in scaling.reasons with input as failing with input.current_replicas as 20
}

test_no_load_is_no_evidence_while_replicas_are_unready_or_work_waits if {
	none := {"capacity": {"rate": 0}}
	every spec in [stated, {"min": 0}] {
		desired(spec, {"request_rate": 0, "queue_depth": 0}, none) == 0
		desired(spec, {"request_rate": 0, "queue_depth": 5000}, none) == 10
		desired(spec, {"request_rate": 0}, object.union(none, {"ready_replicas": 0})) == 10
	}
}

test_goals_alone_ignore_the_forecast_and_the_symptoms if {
	troubled := with_capacity({"symptom": "collapse", "step_replicas": 20, "measured_limit": 1})
	desired({"metrics": [queue]}, {"queue_depth": 200}, troubled) == 2
}

test_goal_and_concurrency_take_the_larger if {
	desired({"metrics": [queue], "concurrency": 4}, {"queue_depth": 200}, forecast) == 7
	desired({"metrics": [queue], "concurrency": 4}, {"queue_depth": 2000}, forecast) == 20
}

test_metric_may_have_the_name_of_a_recommendation if {
	desired({"metrics": [{"name": "concurrency", "per_replica": 1}], "concurrency": 4}, {"concurrency": 2}, forecast) == 7
}

test_size_is_kept_without_a_statement if {
	every metrics in [calls, {"cpu_avg": 0.05}, {"cpu_avg": 0.95}, {"p99_latency_ms": 9000}] {
		desired({"slo": slo}, metrics, forecast) == 10
	}
	desired({"slo": slo}, calls, with_capacity({"resting_replicas": 8})) == 8
}

test_cause_names_only_the_metric_that_wins if {
	spec := {"metrics": [cpu, queue, {"name": "age", "value": 1}]}
	busy := target(spec, {"cpu_avg": 0.84, "queue_depth": 1450}, {})
	scaling.cause == "queue_depth is 1450 with a target of 100 per replica, which takes 15 replicas" with input as busy
	idle := target(spec, {"cpu_avg": 0.07, "queue_depth": 0}, {})
	scaling.cause == "the policy keeps 10 replicas while it lacks age" with input as idle
}

test_cause_names_a_symptom_only_if_the_load_needs_less if {
	failing := {
		"current_replicas": 10,
		"spec": {"concurrency": 4},
		"capacity": {"symptom": "failed_calls", "step_replicas": 20, "rate": 100, "call_time_s": 0.1},
	}
	scaling.cause == "calls fail, so the next step is 20 replicas" with input as failing
	scaling.cause == "the policy keeps 10 replicas while calls fail" with input as failing with input.capacity.step_replicas as 0
	scaling.cause == "the load needs 20 replicas (560 calls/s x 0.1 s at 70% of concurrency 4)" with input as failing with input.capacity.rate as 560
}

test_reasons_name_each_metric if {
	spec := {"metrics": [cpu, queue, {"name": "lag", "value": 0.5}, {"name": "age", "value": 1}]}
	reasons(spec, {"cpu_avg": 0.84321, "queue_depth": 1234.5678, "lag": 1 / 3, "rejected_rate": 0.2}, {}) == {
		"cpu is 84.3% with a target of 70%",
		"queue_depth is 1235 with a target of 100 per replica",
		"lag is 0.333 with a target of 0.5",
		"20% of the calls are rejected",
		"no scale-in without age",
	}
}

test_activation_decides_only_between_zero_and_more if {
	spec := {"min": 0, "metrics": [object.union(queue, {"activation": 5}), cpu]}
	desired(spec, {"queue_depth": 5}, {"current_replicas": 0}) == 0
	desired(spec, {"queue_depth": 6}, {"current_replicas": 0}) == 1
	desired(spec, {"queue_depth": 5, "cpu_avg": 0.7}, {}) == 0
	desired(spec, {"queue_depth": 6, "cpu_avg": 0.7}, {}) == 10
	desired(object.union(spec, {"min": 1}), {"queue_depth": 5, "cpu_avg": 0.7}, {}) == 10
	"no metric is above its activation threshold" in reasons(spec, {"queue_depth": 5}, {})
}

test_missing_metric_neither_activates_nor_deactivates if {
	spec := {"min": 0, "metrics": [object.union(queue, {"activation": 5}), {"name": "lag", "per_replica": 1}, cpu]}
	desired(spec, {"queue_depth": 5}, {"current_replicas": 0}) == 0
	desired(spec, {"queue_depth": 5, "lag": 2}, {"current_replicas": 0}) == 2
	desired(spec, {"queue_depth": 5, "cpu_avg": 1.4}, {}) == 20
}

arriving(rate, more) := object.union(object.union(forecast, {"arrivals": {"rate": rate, "weighted_rate": rate}}), more)

# Ten replicas can serve 200 calls/s, and chance explains 32 more.
test_arrivals_beyond_the_capacity_get_the_formula if {
	every spec in [stated, {"metrics": [{"name": "request_rate", "per_replica": 14}]}] {
		desired(spec, calls, arriving(230, {})) == 7
		desired(spec, calls, arriving(280, {})) == 20
		desired(spec, calls, arriving(280, {"rules": {"headroom": 1.5}})) == 30
	}
}

test_only_a_goal_for_the_rate_counts_calls_without_work if {
	goal := {"metrics": [{"name": "request_rate", "per_replica": 14}]}
	flood := object.union(forecast, {"arrivals": {"rate": 560}})
	desired(stated, calls, flood) == 7
	desired(goal, calls, flood) == 40
	cheaper := arriving(560, {"arrivals": {"weighted_rate": 280}})
	desired(stated, calls, cheaper) == 20
	desired(object.union(stated, goal), calls, cheaper) == 40
}

test_arrivals_are_compared_with_the_ready_replicas if {
	desired(stated, calls, arriving(210, {"ready_replicas": 5})) == 15
}

test_arrivals_need_a_stated_capacity if {
	desired({"metrics": [cpu]}, {"cpu_avg": 0.7}, arriving(1000, {})) == 10
}

test_arrivals_need_no_observed_size if {
	scaling.desired_replicas == 20 with input as arriving(280, {"spec": {"concurrency": 4, "min": 10}})
}

test_stated_tolerance_applies_to_arrivals if {
	settings := {"scale_up": {"tolerance": 150}, "scale_down": {"tolerance": 10}}
	desired({"concurrency": 4, "settings": settings}, calls, arriving(280, {})) == 7
}

# Ten replicas request half a core each, and use `share` of it. The late average is still `cpu_avg`.
cpu_surge(share, more) := object.union(
	{"cpu_surge": {
		"ready_replicas": 10, "full_replicas": 9, "traffic_factor": 2.94,
		"cpu_avg": share, "cpu_usage": share / 2,
	}},
	more,
)

calm_cpu := {"cpu_avg": 0.7, "cpu_usage": 0.35, "memory_avg": 0.7}

for_cpu_surge(entry, share, more) := desired({"metrics": [entry]}, calm_cpu, cpu_surge(share, more))

test_cpu_surge_doubles_the_ready_replicas if {
	for_cpu_surge(cpu, 1, {}) == 20
	for_cpu_surge({"resource": "cpu", "average": 0.35}, 1, {}) == 20
	for_cpu_surge(cpu, 1, {"current_replicas": 20, "ready_replicas": 10}) == 20
}

test_cpu_surge_more_than_doubles_with_spare_cpu if {
	for_cpu_surge(cpu, 1.75, {}) == 25
	for_cpu_surge({"resource": "cpu", "average": 0.35}, 1.75, {}) == 25
}

test_cpu_surge_must_exceed_a_goal_above_the_request if {
	spec := {"metrics": [{"resource": "cpu", "utilization": 150}]}
	desired(spec, {"cpu_avg": 1.5}, cpu_surge(1, {})) == 10
	desired(spec, {"cpu_avg": 1.5}, cpu_surge(1.6, {})) == 10
	desired(spec, {"cpu_avg": 1.5}, cpu_surge(2, {})) == 20
}

test_headroom_multiplies_the_cpu_of_a_surge_but_not_the_doubling if {
	for_cpu_surge(cpu, 1, {"rules": {"headroom": 1.2}}) == 20
	for_cpu_surge(cpu, 1, {"rules": {"headroom": 1.75}}) == 25
}

test_cpu_surge_needs_a_goal_for_cpu if {
	for_cpu_surge({"resource": "memory", "utilization": 70}, 1, {}) == 10
}

test_cpu_surge_describes_a_container_only_without_a_goal_for_whole_replicas if {
	app := object.union(cpu, {"container": "app"})
	proxy := {"resource": "cpu", "average": 0.05, "container": "proxy"}
	calm := {"cpu_avg": 0.7, "cpu_avg.app": 0.7, "cpu_usage.proxy": 0.05}
	desired({"metrics": [app]}, calm, cpu_surge(1, {})) == 20
	desired({"metrics": [app, proxy]}, calm, cpu_surge(1, {})) == 20
	desired({"metrics": [proxy, cpu]}, calm, cpu_surge(1, {})) == 20
}

test_cause_of_a_cpu_surge_has_its_evidence if {
	cause := scaling.cause with input as target({"metrics": [cpu]}, calm_cpu, cpu_surge(1, {}))
	cause == "9 of 10 ready replicas are at 100% CPU with 2.9 times their usual traffic, so the next step is 20 replicas"
}

for_goals(spec, metrics, more) := n if n := scaling.size_for_goals with input as target(spec, metrics, more)

test_size_for_goals_has_no_tolerance if {
	for_goals({"metrics": [queue]}, {"queue_depth": 1050}, {}) == 11
	for_goals({"metrics": [cpu]}, {"cpu_avg": 0.735}, {"hpa_replicas": {"cpu_avg": 10}}) == 11
	for_goals({"metrics": [{"name": "sessions", "average": 10}]}, {"sessions": 10.5}, {}) == 11
	for_goals(stated, calls, object.union(forecast, {"current_replicas": 6})) == 7
}

test_size_for_goals_counts_only_ready_replicas if {
	for_goals({"metrics": [cpu]}, {"cpu_avg": 0.84}, {"ready_replicas": 5}) == 6
	not for_goals({"metrics": [cpu]}, {"cpu_avg": 0.84}, {"ready_replicas": 0})
	not for_goals(stated, calls, object.union(forecast, {"ready_replicas": 0}))
}

test_size_for_goals_has_the_forecast_and_the_headroom if {
	rising := {"forecast": {"signal": "queue_depth", "load": 500, "provisioned": 800}}
	for_goals({"metrics": [queue], "slo": slo}, {"queue_depth": 500}, rising) == 8
	for_goals(stated, calls, object.union(forecast, {"forecast": {"provisioned": 180}})) == 13
	for_goals(stated, calls, object.union(forecast, {"rules": {"headroom": 2, "needs": 30}})) == 13
}

test_size_for_goals_has_a_surge_but_no_step if {
	for_goals(stated, calls, object.union(forecast, {"arrivals": {"rate": 420, "weighted_rate": 420}})) == 30
	for_goals(stated, calls, with_capacity({"symptom": "missed_slo", "step_replicas": 20, "undo_replicas": 15})) == 7
}

test_size_for_goals_leaves_out_retries if {
	spec := {"metrics": [{"name": "request_rate", "per_replica": 10}]}
	metrics := {"request_rate": 400, "error_rate": 0.75}
	for_goals(spec, metrics, {"capacity": {"has_free_workers": true}}) == 10
	for_goals(spec, metrics, {}) == 40
}

test_size_for_goals_counts_running_jobs_and_activation if {
	jobs := {"name": "jobs", "per_replica": 1, "running": true}
	for_goals({"metrics": [jobs]}, {"jobs": 12}, {"rules": {"headroom": 2}}) == 12
	for_goals({"min": 0, "metrics": [object.union(queue, {"activation": 5})]}, {"queue_depth": 3}, {}) == 0
}

test_size_for_goals_leaves_out_a_metric_that_need_not_fall_with_the_size if {
	lag := {"name": "lag", "value": 10}
	for_goals({"metrics": [queue, lag]}, {"queue_depth": 500, "lag": 20}, {}) == 5
	for_goals({"metrics": [object.union(lag, {"inverse": true})]}, {"lag": 20}, {}) == 20
	not for_goals({"metrics": [object.union(cpu, {"inverse": false})]}, {"cpu_avg": 0.7}, {})
}

test_size_for_goals_needs_a_goal_and_all_of_its_metrics if {
	not for_goals({}, calls, with_capacity({"measured_limit": 4}))
	not for_goals({"metrics": [cpu, queue]}, {"cpu_avg": 0.7, "queue_depth": -1}, {})
	not for_goals({"concurrency": 4, "metrics": [cpu]}, {"cpu_avg": 0.7}, {})
	not for_goals(stated, {"jobs": 5}, {"capacity": {"rate": 0}})
}
