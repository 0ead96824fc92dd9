package rules.spare_test

import data.rules.spare

opted_in := {"parameters": {"spare": 2}}

test_spare_replicas_add_to_the_need_and_not_to_the_size if {
	spare.needs == {"spare replicas": 22} with input as {"spec": opted_in, "need": 20, "current_replicas": 22}
}

test_rule_needs_the_parameter_and_the_need if {
	count(spare.needs) == 0 with input as {"spec": {}, "need": 20}
	count(spare.needs) == 0 with input as {"spec": opted_in, "current_replicas": 22}
}
