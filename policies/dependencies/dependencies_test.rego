package dependencies_test

import data.dependencies

services := {
	"checkout": {"requires": ["payments"], "uses": ["reviews"]},
	"payments": {"requires": ["ledger"]},
	"ledger": {"requires": ["checkout"]}, # The cycle must not cause an endless loop.
}

opens(metrics, degraded) if {
	dependencies.open with input as {"service": "checkout", "metrics": metrics}
		with data.depends as services
		with data.thresholds as {}
		with data.external as {"services": {"degraded": degraded}}
}

stays_closed(metrics, degraded) if {
	dependencies.open == false with input as {"service": "checkout", "metrics": metrics}
		with data.depends as services
		with data.thresholds as {}
		with data.external as {"services": {"degraded": degraded}}
}

test_default_thresholds_apply_without_degraded_dependencies if {
	opens({"error_rate": 0.1}, [])
	stays_closed({"error_rate": 0.09}, [])
	opens({"error_rate": 0, "slow_rate": 0.5}, ["search"])
}

test_degraded_requirement_lowers_the_threshold if {
	opens({"error_rate": 0.05}, ["payments"])
	stays_closed({"error_rate": 0.04}, ["payments"])
}

test_transitive_requirement_counts if opens({"error_rate": 0.05}, ["ledger"])

test_requirement_without_an_entry_counts if {
	dependencies.open with input as {"service": "shop", "metrics": {"error_rate": 0.05}}
		with data.depends as {"shop": {"requires": ["stock"]}}
		with data.thresholds as {}
		with data.external as {"services": {"degraded": ["stock"]}}
}

test_degraded_optional_dependency_raises_the_threshold if {
	stays_closed({"error_rate": 0.19}, ["reviews"])
	opens({"error_rate": 0.2}, ["reviews"])
}

test_requirement_takes_precedence if opens({"error_rate": 0.05}, ["reviews", "payments"])

test_service_is_not_its_own_dependency if stays_closed({"error_rate": 0.09}, ["checkout"])

test_degraded_alone_opens_nothing if stays_closed({"error_rate": 0}, ["payments"])

test_undefined_without_an_error_rate if {
	not opens({}, ["payments"])
	not stays_closed({}, ["payments"])
}

test_without_documents_the_thresholds_hold if {
	dependencies.open with input as {"service": "search", "metrics": {"error_rate": 0.1}}
		with data.depends as {}
		with data.thresholds as {}
		with data.external as {}
	dependencies.open == false with input as {"service": "search", "metrics": {"error_rate": 0.09}}
		with data.depends as {}
		with data.thresholds as {}
		with data.external as {}
}

test_degraded_requirement_disables_retries if {
	s := dependencies.settings with input as {"service": "checkout"}
		with data.depends as services
		with data.external as {"services": {"degraded": ["payments"]}}
	s == {"retries": 0, "custom": {"degraded": ["payments"]}}
	t := dependencies.settings with input as {"service": "checkout"}
		with data.depends as services
		with data.external as {}
	t.retries == 2
}

test_admins_pass_while_it_is_open if {
	dependencies.allow with input as {"request": {"metadata": {"role": "admin"}}}
	dependencies.allow == false with input as {"request": {"metadata": {"role": "user"}}}
	dependencies.reason == "service_failing" with input as {"request": {}}
}
