# Schedule-aware scaling: target tracking that, during business hours, never scales in
# and keeps a minimum size.
#
# The hours are data.thresholds.business_hours, where "min" is the minimum. In the
# optional document data.external.calendar, holidays are not business days, and busy
# days count as business hours all day:
#
#   {"holidays": ["2025-12-25"], "busy": ["2025-11-28"]}
package business_hours

import data.lib.thresholds
import data.tracking

hours := thresholds.settings.business_hours

today := sprintf("%d-%02d-%02d", time.date([time.parse_rfc3339_ns(input.time), hours.time_zone]))

holiday if today in data.external.calendar.holidays

busy if today in data.external.calendar.busy

open if busy

open if {
	thresholds.business_hours(input.time)
	not holiday
}

tracked := max([n | some n in tracking.proposals])

floor := object.get(hours, "min", 0)

desired_replicas := max([tracked, input.current_replicas, floor]) if {
	open
} else := tracked

reasons := tracking.reasons | limits

limits contains "business hours: scale-in is blocked" if {
	open
	tracked < input.current_replicas
}

limits contains sprintf("business hours: at least %v", [floor]) if {
	open
	tracked < floor
}
