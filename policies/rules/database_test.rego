package rules.database_test

import data.rules.database

budgets(parameters) := result if {
	result := database.budget with input.spec.parameters as parameters
		with data.external.database.connections as 200
}

test_each_replica_counts_with_its_pool if budgets({"pool": 30}) == {"database connections": {"max": 200, "weight": 30}}

test_target_without_a_pool_is_no_member if count(budgets({})) == 0
