package tracking_test

import data.tracking

targets := {"*": {"cpu": 0.5, "latency_ms": 1000}, "web": {"request_rate": 10}}

request(replicas, metrics) := {
	"deployment": "web",
	"current_replicas": replicas,
	"metrics": metrics,
	"window": {"short": {"metrics": metrics}},
}

proposals(replicas, metrics) := p if {
	p := tracking.proposals with input as request(replicas, metrics) with data.tracked as targets
}

test_each_signal_proposes_for_itself if {
	proposals(4, {"request_rate": 80, "cpu_avg": 0.3}) == {"request_rate": 8, "cpu": 3}
}

test_absent_metric_gives_no_proposal if proposals(4, {"request_rate": 40}) == {"request_rate": 4}

# A circuit that rejects calls must not keep the target small.
test_calls_that_were_denied_count if {
	proposals(4, {"request_rate": 20, "rejected_rate": 0.75}) == {"request_rate": 8}
}

test_cpu_is_corrected_for_rejected_calls if {
	proposals(4, {"cpu_avg": 0.5, "rejected_rate": 0.75}) == {"cpu": 16}
	proposals(4, {"cpu_avg": 0.5, "rejected_rate": 1}) == {"cpu": 40}
}

test_idle_cpu_behind_an_open_circuit_adds_nothing if {
	proposals(4, {"cpu_avg": 0.2, "rejected_rate": 1}).cpu <= 4
}

with_ready(n) := p if {
	p := tracking.proposals with input as object.union(request(8, {"cpu_avg": 1}), {"ready_replicas": n})
		with data.tracked as targets
}

test_cpu_is_multiplied_by_the_ready_replicas if {
	with_ready(4) == {"cpu": 8}
	with_ready(0) == {}
}

test_no_proposal_if_all_calls_are_rejected if proposals(4, {"request_rate": 0, "rejected_rate": 1}) == {}

test_near_the_target_nothing_changes if {
	every rate in [37, 40, 48] {
		proposals(4, {"request_rate": rate}) == {"request_rate": 4}
	}
}

test_above_the_high_bound_it_grows_to_the_target if proposals(4, {"request_rate": 49}) == {"request_rate": 5}

test_below_the_low_bound_it_shrinks_with_room_to_spare if proposals(4, {"request_rate": 18}) == {"request_rate": 2}

test_slow_target_keeps_its_replicas if {
	proposals(4, {"request_rate": 10, "p99_latency_ms": 3000}) == {"request_rate": 2, "latency": 4}
}

test_reason_gives_the_latency if {
	some reason in tracking.reasons with input as request(4, {"p99_latency_ms": 3000}) with data.tracked as targets
	reason == "p99 latency 3000 ms is above 1000 ms"
}

test_other_targets_have_the_common_values if {
	p := tracking.proposals with input as object.union(request(2, {"request_rate": 80, "cpu_avg": 0.9}), {"deployment": "other"})
		with data.tracked as targets
	p == {"cpu": 4}
}

test_no_proposal_without_configuration if {
	p := tracking.proposals with input as request(2, {"request_rate": 80, "cpu_avg": 0.9}) with data.tracked as {}
	p == {}
}

test_entry_of_the_namespace_takes_precedence if {
	every namespace, expected in {"blog": 1, "shop": 2} {
		tracking.config.cpu == expected with input as {"namespace": namespace, "deployment": "web"}
			with data.tracked as {"web": {"cpu": 1}, "shop/web": {"cpu": 2}}
	}
}
