package rules.waiver_test

import data.rules.waiver

ceilings(namespace, utc, until) := result if {
	result := {n | some n in waiver.at_most} with input as {"namespace": namespace, "deployment": "search", "time": utc}
		with data.external.quota as {"max_replicas": 10, "waived_until": {"shop/search": until}}
}

july := "2030-07-01T00:00:00Z"

test_ceiling_returns_when_the_waiver_expires if {
	ceilings("shop", "2030-06-30T23:59:59Z", july) == set()
	ceilings("shop", july, july) == {10}
}

test_same_name_in_another_namespace_has_no_waiver if ceilings("ads", "2030-06-01T00:00:00Z", july) == {10}

test_invalid_date_waives_nothing if ceilings("shop", "2030-06-01T00:00:00Z", "July") == {10}
