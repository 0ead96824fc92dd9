# A target opts in with `parameters: {business_time_zone: Europe/Berlin}`.
package rules.business_hours

now := [time.parse_rfc3339_ns(input.time), input.spec.parameters.business_time_zone]

headroom["business hours"] := 1.4 if {
	not time.weekday(now) in {"Saturday", "Sunday"}
	time.clock(now)[0] in numbers.range(8, 17) # From 08:00 to 17:59.
}
