package rules.recovery_test

import data.rules.recovery

is_exempt(state, priority) if {
	count(recovery.exempt) == 1 with input.labels.recovery as "by-priority"
		with input.circuit.state as state
		with input.request.metadata.priority as priority
}

test_half_open_circuit_admits_only_high_priority if {
	is_exempt("half_open", "high")
	not is_exempt("half_open", "low")
}

test_open_circuit_makes_no_exception if not is_exempt("open", "high")
