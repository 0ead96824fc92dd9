package rules.errors_test

import data.rules.errors

reasons_at(error_rate) := result if {
	result := errors.no_scale_in | errors.trip with input.labels.errors as "strict"
		with input.metrics.error_rate as error_rate
		with data.external.shared.thresholds.error_rate as 0.05
}

test_few_errors_change_nothing if count(reasons_at(0.05)) == 0

test_errors_above_the_threshold_hold_the_size if reasons_at(0.06) == {"calls fail"}

test_twice_the_threshold_opens_the_circuit if "too many calls fail" in reasons_at(0.1)
