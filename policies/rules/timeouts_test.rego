package rules.timeouts_test

import data.rules.timeouts

interactive(region) := {"region": region, "labels": {"traffic": "interactive"}}

test_each_region_has_its_own_timeout if {
	timeouts.settings.timeout == "500ms" with input as interactive("eu")
	timeouts.settings.timeout == "1500ms" with input as interactive("us")
}

test_other_circuit_keeps_its_spec if not timeouts.settings with input.region as "eu"
