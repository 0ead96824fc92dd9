package rules.critical_test

import data.rules.critical

test_critical_service_keeps_six if {
	critical.at_least == {"a critical service": 6} with input.labels.tier as "critical"
}

test_other_service_has_no_floor if {
	count(critical.at_least) == 0 with input.labels.tier as "batch"
}
