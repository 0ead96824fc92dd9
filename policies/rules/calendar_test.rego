package rules.calendar_test

import data.rules.calendar

is_busy(utc) if {
	calendar.headroom["a busy day"] == 2 with input.time as utc
		with data.external.calendar as {"time_zone": "Europe/Berlin", "busy": ["2030-11-29"]}
}

test_busy_day_starts_at_local_midnight if {
	not is_busy("2030-11-28T22:59:59Z")
	is_busy("2030-11-28T23:00:00Z")
}
