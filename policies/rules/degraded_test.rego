package rules.degraded_test

import data.rules.degraded

trips(services, error_rate) if {
	count(degraded.trip) == 1 with input.labels.requires as "payments"
		with input.metrics.error_rate as error_rate
		with data.external.services.degraded as services
}

test_degraded_requirement_opens_the_circuit_early if trips(["payments"], 0.05)

test_healthy_calls_pass if not trips(["payments"], 0.01)

test_other_degraded_service_changes_nothing if not trips(["reviews"], 0.05)
