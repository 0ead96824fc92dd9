# Zone failover for a multi-zone service. data.zoned gives the total replicas and each
# zone's share of the calls:
#
#   {"payments": {"replicas": 12, "shares": {"a": 0.5, "b": 0.3, "c": 0.2}}}
#
# Each zone has a circuit named SERVICE-ZONE, with `service` and `zone`, that opens at
# the shared thresholds. An optional circuit without a zone does not open for the loss
# of one zone. Each zone's target has the labels `service` and `zone`, and the other
# zones' circuits in `depends_on`. When a zone fails, the others scale out before its
# traffic arrives.
package zones

import data.lib.thresholds
import data.tracking

# A label is preferred, because a target's `service` would give it the calls of all
# zones.
name_of_service := object.get(input, ["labels", "service"], object.get(input, "service", ""))

service := data.zoned[name_of_service]

# Circuits

# The highest failure rate that the loss of one zone can cause.
lost_by_one := 0 if {
	input.zone
} else := max([share | some share in service.shares]) if {
	count(service.shares) > 1
} else := 0

limit(threshold) := lost_by_one + ((1 - lost_by_one) * threshold)

failing if input.metrics.error_rate >= limit(thresholds.settings.circuit_error_rate)

failing if input.metrics.slow_rate >= limit(thresholds.settings.circuit_slow_rate)

# Calls are rejected only as far as that helps. Remove this rule to reject all calls
# whenever `open` is true.
strategy := "adaptive"

# Undefined without an error rate, so that missing metrics change nothing.
open if {
	failing
} else := false if {
	is_number(input.metrics.error_rate)
}

default allow := false

allow if input.request.metadata.role == "admin"

reason := "zone_failing" if {
	not allow
	input.zone
} else := "service_failing" if {
	not allow
}

# Scaling

lost contains zone if {
	some zone, _ in service.shares
	input.circuits[sprintf("%s-%s", [name_of_service, zone])].state != "closed"
}

remaining := 1 - sum([service.shares[zone] | some zone in lost])

# The proposal derives from the total, not the current size, so repeating it does not
# compound.
proposals["zones"] := ceil((service.replicas * service.shares[input.labels.zone]) / remaining) if {
	count(lost) > 0
	remaining > 0
}

proposals[name] := n if some name, n in tracking.proposals

reasons contains sprintf("zone %v is unavailable", [zone]) if some zone in lost

reasons contains text if some text in tracking.reasons
