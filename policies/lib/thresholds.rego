# Thresholds that all policies share. A region overrides the defaults in
# data.thresholds, so regions differ only in their data.
package lib.thresholds

defaults := {
	# Above either of these, a target scales out.
	"latency_ms": 1000,
	"error_rate": 0.05,
	# Below all of these, a target may scale in. The gap to the upper thresholds
	# prevents flapping.
	"low_latency_ms": 400,
	"low_error_rate": 0.01,
	"low_cpu": 0.3,
	"min_replicas": 1,
	"max_replicas": 10,
	# At or above either of these, a circuit opens.
	"circuit_error_rate": 0.1,
	"circuit_slow_rate": 0.5,
}

settings := object.union(defaults, data.thresholds) if {
	is_object(data.thresholds)
} else := defaults

# True from Monday to Friday within the optional setting business_hours, such as
# {"time_zone": "Europe/Berlin", "from": 8, "to": 18}.
business_hours(now) if {
	hours := settings.business_hours
	ns := time.parse_rfc3339_ns(now)
	not time.weekday([ns, hours.time_zone]) in {"Saturday", "Sunday"}
	[hour, _, _] := time.clock([ns, hours.time_zone])
	hour >= hours.from
	hour < hours.to
}
