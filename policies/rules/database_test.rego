package rules.database_test

import data.rules.database

ceilings(parameters) := result if {
	result := database.at_most with input.spec.parameters as parameters
		with data.external.database.connections as 200
}

test_all_pools_fit_into_the_connections if ceilings({"pool": 30}) == {"database connections": 6}

test_target_without_a_pool_has_no_ceiling if count(ceilings({})) == 0
