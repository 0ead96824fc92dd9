package business_hours_test

import data.business_hours

office := {"business_hours": {"time_zone": "Europe/Berlin", "from": 8, "to": 18, "min": 3}}

calendar := {"calendar": {"holidays": ["2025-05-01"], "busy": ["2025-11-29"]}}

at(time, replicas, rate) := {
	"deployment": "web",
	"current_replicas": replicas,
	"metrics": {"request_rate": rate},
	"time": time,
}

desired(time, replicas, rate) := n if {
	n := business_hours.desired_replicas with input as at(time, replicas, rate)
		with data.tracked as {"*": {"request_rate": 10}}
		with data.thresholds as office
		with data.external as calendar
}

friday := "2025-03-14T12:00:00Z"

evening := "2025-03-14T20:00:00Z"

test_business_hours_block_scale_in if desired(friday, 8, 45) == 8

test_business_hours_allow_scale_out if desired(friday, 8, 120) == 12

test_business_hours_keep_the_minimum if desired(friday, 1, 5) == 3

test_evening_allows_scale_in if desired(evening, 8, 45) == 5

test_evening_allows_scale_out if desired(evening, 8, 120) == 12

test_holiday_allows_scale_in if desired("2025-05-01T12:00:00Z", 8, 45) == 5

test_busy_days_are_business_days_at_all_hours if desired("2025-11-29T22:30:00Z", 8, 45) == 8

# At 23:30 UTC it is already the 29th in Berlin.
test_calendar_uses_the_configured_time_zone if desired("2025-11-28T23:30:00Z", 8, 45) == 8

test_hours_apply_without_a_calendar if {
	n := business_hours.desired_replicas with input as at(friday, 8, 45)
		with data.tracked as {"*": {"request_rate": 10}}
		with data.thresholds as office
		with data.external as {}
	n == 8
}

test_scales_in_without_configured_hours if {
	n := business_hours.desired_replicas with input as at(friday, 8, 45)
		with data.tracked as {"*": {"request_rate": 10}}
		with data.thresholds as {}
		with data.external as calendar
	n == 5
}

test_undefined_without_metrics if {
	not business_hours.desired_replicas with input as {"deployment": "web", "current_replicas": 8, "metrics": {}, "time": friday}
		with data.tracked as {"*": {"request_rate": 10}}
		with data.thresholds as office
		with data.external as {}
}

test_reason_names_business_hours if {
	reasons := business_hours.reasons with input as at(friday, 8, 45)
		with data.tracked as {"*": {"request_rate": 10}}
		with data.thresholds as office
		with data.external as {}
	"business hours: scale-in is blocked" in reasons
}
