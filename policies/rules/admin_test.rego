package rules.admin_test

import data.rules.admin

test_administrator_is_exempt if {
	admin.exempt == {"an administrator"} with input.request.metadata.role as "admin"
}

test_customer_is_not_exempt if {
	count(admin.exempt) == 0 with input.request.metadata.role as "customer"
}
