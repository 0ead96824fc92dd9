package rules.zones_test

import data.rules.zones

floors(state) := result if {
	result := zones.at_least with input.spec.parameters.failover_replicas as 9
		with input.circuits as {"payments-b": {"state": "closed"}, "payments-c": {"state": state}}
}

test_floor_lasts_until_the_zone_has_recovered if {
	floors("open") == {"another zone has failed": 9}
	floors("half_open") == {"another zone has failed": 9}
	count(floors("closed")) == 0
}
