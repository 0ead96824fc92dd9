package rules.sale_test

import data.rules.sale

floors(name, is_active) := result if {
	result := sale.at_least with input.deployment as name with data.external.sale.active as is_active
}

test_web_has_a_floor_only_during_the_sale if {
	floors("web", true) == {"the sale": 15}
	count(floors("web", false)) == 0
}

test_other_target_has_no_floor if count(floors("mailer", true)) == 0
