package circuit_breaker_test

import data.circuit_breaker

call(metrics, role) := {
	"service": "payments",
	"metrics": metrics,
	"request": {"metadata": {"role": role}},
}

test_few_errors_keep_it_closed if {
	circuit_breaker.open == false with input.metrics as {"error_rate": 0.09} with data.thresholds as {}
}

test_ten_percent_of_errors_open_it if {
	circuit_breaker.open with input.metrics as {"error_rate": 0.1} with data.thresholds as {}
}

test_slow_calls_open_the_circuit if {
	circuit_breaker.open with input.metrics as {"error_rate": 0, "slow_rate": 0.5} with data.thresholds as {}
}

test_undefined_without_an_error_rate if {
	not is_defined({})
	not is_defined({"request_rate": 3})
	is_defined({"error_rate": 0})
}

is_defined(metrics) if is_boolean(circuit_breaker.open) with input.metrics as metrics with data.thresholds as {}

test_calls_are_allowed_while_it_works if {
	circuit_breaker.allow with input as call({"error_rate": 0.01}, "user") with data.thresholds as {}
	not circuit_breaker.deny with input as call({"error_rate": 0.01}, "user") with data.thresholds as {}
}

test_users_are_denied_when_it_fails if {
	circuit_breaker.deny with input as call({"error_rate": 0.5}, "user") with data.thresholds as {}
	circuit_breaker.allow == false with input as call({"error_rate": 0.5}, "user") with data.thresholds as {}
	circuit_breaker.reason == "error_rate_too_high" with input as call({"error_rate": 0.5}, "user")
		with data.thresholds as {}
}

test_slow_calls_have_their_own_reason if {
	circuit_breaker.reason == "too_slow" with input as call({"error_rate": 0, "slow_rate": 0.9}, "user")
		with data.thresholds as {}
}

test_admins_always_pass if {
	circuit_breaker.allow with input as call({"error_rate": 0.5}, "admin") with data.thresholds as {}
	not circuit_breaker.deny with input as call({"error_rate": 0.5}, "admin") with data.thresholds as {}
	not circuit_breaker.reason with input as call({"error_rate": 0.5}, "admin") with data.thresholds as {}
}

test_circuit_that_tripped_below_the_limits_denies if {
	circuit_breaker.deny with input as {"metrics": {"error_rate": 0}, "circuit": {"state": "open"}}
}
