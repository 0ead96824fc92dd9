package rules.unusual_test

import data.rules.unusual

warns_at(replicas) if {
	count(unusual.warn) == 1 with input.current_replicas as replicas
		with input.spec.parameters.usual as 4
}

test_warning_starts_above_twice_the_usual_size if {
	not warns_at(8)
	warns_at(9)
}
