package recovery_test

import data.recovery

call(state, seconds, metadata) := {
	"circuit": {"state": state, "since": "2025-03-14T12:00:00Z"},
	"time": sprintf("2025-03-14T12:00:%02dZ", [seconds]),
	"metrics": {"error_rate": 0.5},
	"request": {"metadata": metadata},
}

passes(state, seconds, metadata) if {
	recovery.allow with input as call(state, seconds, metadata) with data.steps as null
}

test_open_circuit_admits_nothing if not passes("open", 30, {"priority": 0})

test_highest_priority_is_admitted_first if {
	not passes("half_open", 4, {"priority": 0})
	passes("half_open", 5, {"priority": 0})
	not passes("half_open", 5, {"priority": 1})
}

test_lower_priority_is_admitted_later if {
	passes("half_open", 10, {"priority": 1})
	not passes("half_open", 59, {"priority": 2})
}

test_request_without_priority_is_rejected if {
	not passes("half_open", 59, {})
	not passes("half_open", 59, {"priority": null})
}

test_steps_come_from_data if {
	recovery.allow with input as call("half_open", 1, {"priority": 7})
		with data.steps as [{"after": "1s", "priority": 9}]
}

test_it_opens_as_any_circuit_does if {
	recovery.open with input as call("closed", 0, {}) with data.thresholds as {}
	not recovery.open with input as {"metrics": {}} with data.thresholds as {}
}

test_reason_depends_on_the_state if {
	recovery.reason == "recovering" with input as call("half_open", 1, {}) with data.thresholds as {}
	recovery.reason == "error_rate_too_high" with input as call("open", 1, {}) with data.thresholds as {}
}

# A step whose duration has no unit would never begin.
valid_steps if {
	every step in recovery.steps {
		time.parse_duration_ns(step.after) >= 0
	}
}

test_steps_of_this_bundle_have_units if valid_steps

test_invalid_step_is_detected if not valid_steps with data.steps as [{"after": 5, "priority": 0}]
