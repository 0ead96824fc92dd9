package rules.critical_list_test

import data.rules.critical_list

floors(namespace) := result if {
	result := critical_list.at_least with input as {"namespace": namespace, "deployment": "checkout"}
		with data.external.services.critical as ["shop/checkout"]
}

test_listed_service_keeps_six if floors("shop") == {"on the list of critical services": 6}

test_same_name_in_another_namespace_has_no_floor if count(floors("blog")) == 0
