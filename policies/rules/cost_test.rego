package rules.cost_test

import data.rules.cost

budgets(namespace, labels) := result if {
	result := cost.budget with input as {"namespace": namespace, "labels": labels}
		with data.external.costs as {"limits": {"shop": 3, "blog": 1}, "prices": {"small": 0.05, "other": 0.4}}
}

test_each_team_has_its_own_budget if {
	budgets("shop", {"size": "small"}) == {"the hourly cost of shop": {"max": 3, "weight": 0.05}}
	budgets("blog", {"size": "small"}) == {"the hourly cost of blog": {"max": 1, "weight": 0.05}}
}

test_missing_or_unknown_size_has_the_other_price if {
	budgets("shop", {})["the hourly cost of shop"].weight == 0.4
	budgets("shop", {"size": "free"})["the hourly cost of shop"].weight == 0.4
}

test_team_without_a_limit_has_no_budget if count(budgets("search", {})) == 0
