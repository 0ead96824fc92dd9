package rules.business_hours_test

import data.rules.business_hours

has_headroom(utc) if {
	business_hours.headroom["business hours"] == 1.4 with input.time as utc
		with input.spec.parameters.business_time_zone as "Europe/Berlin"
}

test_hours_are_in_local_time if {
	not has_headroom("2025-03-14T06:59:59Z")
	has_headroom("2025-03-14T07:00:00Z")
	has_headroom("2025-03-14T16:59:59Z")
	not has_headroom("2025-03-14T17:00:00Z")
}

test_hours_follow_summer_time if has_headroom("2025-07-14T06:00:00Z")

test_saturday_has_no_headroom if not has_headroom("2025-03-15T12:00:00Z")

test_target_without_a_time_zone_has_no_headroom if {
	count(business_hours.headroom) == 0 with input.time as "2025-03-14T12:00:00Z"
}
