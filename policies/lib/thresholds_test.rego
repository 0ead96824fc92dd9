package lib.thresholds_test

import data.lib.thresholds

office := {"business_hours": {"time_zone": "Europe/Berlin", "from": 8, "to": 18}}

test_without_data_the_defaults_hold if {
	thresholds.settings == thresholds.defaults with data.thresholds as {}
}

test_data_overrides_single_thresholds if {
	settings := thresholds.settings with data.thresholds as {"latency_ms": 800}
	settings.latency_ms == 800
	settings.error_rate == thresholds.defaults.error_rate
}

test_non_object_data_is_ignored if {
	thresholds.settings == thresholds.defaults with data.thresholds as 7
}

# These are 08:30 and 17:59 in Berlin.
test_business_hours_include_working_days if {
	thresholds.business_hours("2025-03-14T07:30:00Z") with data.thresholds as office
	thresholds.business_hours("2025-03-14T16:59:59Z") with data.thresholds as office
}

test_business_hours_end if {
	not thresholds.business_hours("2025-03-14T17:00:00Z") with data.thresholds as office
	not thresholds.business_hours("2025-03-14T06:59:59Z") with data.thresholds as office
}

test_business_hours_follow_summer_time if {
	thresholds.business_hours("2025-07-14T06:00:00Z") with data.thresholds as office
	not thresholds.business_hours("2025-07-14T16:00:00Z") with data.thresholds as office
}

test_there_are_no_business_hours_at_the_weekend if {
	not thresholds.business_hours("2025-03-15T12:00:00Z") with data.thresholds as office
}

test_there_are_no_business_hours_unless_given if {
	not thresholds.business_hours("2025-03-14T12:00:00Z") with data.thresholds as {}
}

# The remaining tests validate this bundle's own data, and run when it is pushed.

configured := data.thresholds if {
	is_object(data.thresholds)
} else := {}

# A misspelled name would be ignored, and in Rego a string compares greater than every
# number.
known(name, value) if {
	name in object.keys(thresholds.defaults)
	is_number(value)
}

known("business_hours", hours) if {
	time.clock([0, hours.time_zone])
	hours.from < hours.to
}

all_known if {
	every name, value in configured {
		known(name, value)
	}
}

test_every_threshold_of_this_bundle_is_known if all_known

test_invalid_threshold_is_detected if {
	not all_known with data.thresholds as {"latency": 500}
	not all_known with data.thresholds as {"latency_ms": "500"}
	not all_known with data.thresholds as {"business_hours": {"time_zone": "Europe/Berln", "from": 8, "to": 18}}
	not all_known with data.thresholds as {"business_hours": {"time_zone": "Europe/Berlin", "from": 22, "to": 6}}
	all_known with data.thresholds as object.union(office, {"latency_ms": 500})
}
