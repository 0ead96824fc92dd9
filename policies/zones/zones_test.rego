package zones_test

import data.zones

zoned := {
	"payments": {"replicas": 12, "shares": {"a": 0.5, "b": 0.25, "c": 0.25}},
	"single": {"replicas": 4, "shares": {"a": 1}},
}

opens(circuit) := result if {
	result := zones.open with input as circuit with data.zoned as zoned with data.thresholds as {}
}

test_a_zones_circuit_opens_by_the_thresholds if {
	opens({"service": "payments", "zone": "a", "metrics": {"error_rate": 0.1}})
	opens({"service": "payments", "zone": "a", "metrics": {"error_rate": 0, "slow_rate": 0.5}})
	opens({"service": "payments", "zone": "a", "metrics": {"error_rate": 0.09}}) == false
}

test_one_lost_zone_does_not_open_the_whole if {
	opens({"service": "payments", "metrics": {"error_rate": 0.5}}) == false
	opens({"service": "payments", "metrics": {"error_rate": 0, "slow_rate": 0.7}}) == false
}

test_more_than_one_zone_opens_the_whole if {
	opens({"service": "payments", "metrics": {"error_rate": 0.56}})
	opens({"service": "payments", "metrics": {"error_rate": 0, "slow_rate": 0.8}})
}

test_with_one_zone_or_none_the_thresholds_hold if {
	opens({"service": "single", "metrics": {"error_rate": 0.1}})
	opens({"service": "other", "metrics": {"error_rate": 0.1}})
	opens({"service": "other", "metrics": {"error_rate": 0.09}}) == false
}

is_defined(metrics) if opens({"service": "payments", "zone": "a", "metrics": metrics}) in {true, false}

test_undefined_without_an_error_rate if {
	not is_defined({})
	is_defined({"error_rate": 0})
}

target(zone, states, metrics) := {
	"deployment": "payments-b",
	"labels": {"service": "payments", "zone": zone},
	"current_replicas": 3,
	"metrics": metrics,
	"circuits": {sprintf("payments-%s", [name]): {"state": state} | some name, state in states},
}

proposals(zone, states, metrics) := p if {
	p := zones.proposals with input as target(zone, states, metrics)
		with data.zoned as zoned
		with data.tracked as {"*": {"request_rate": 10}}
}

test_remaining_zones_take_over_the_lost_share if {
	proposals("b", {"a": "open", "c": "closed"}, {}) == {"zones": 6}
	proposals("b", {"a": "open", "c": "half_open"}, {}) == {"zones": 12}
	proposals("a", {"b": "open", "c": "closed"}, {}) == {"zones": 8}
}

test_only_load_proposes_while_all_zones_are_healthy if {
	proposals("b", {"a": "closed", "c": "closed"}, {"request_rate": 40}) == {"request_rate": 4}
	proposals("b", {}, {}) == {}
}

test_load_and_failover_both_propose if {
	proposals("b", {"a": "open"}, {"request_rate": 90}) == {"zones": 6, "request_rate": 9}
}

test_no_proposal_if_all_zones_are_lost if {
	proposals("b", {"a": "open", "b": "open", "c": "open"}, {}) == {}
}

test_reason_names_the_lost_zone if {
	reasons := zones.reasons with input as target("b", {"a": "open"}, {}) with data.zoned as zoned
	reasons == {"zone a is unavailable"}
}
