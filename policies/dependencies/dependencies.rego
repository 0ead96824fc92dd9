# A dependency-aware circuit. data.depends lists the services that each service
# requires, and those that it uses optionally:
#
#   {"checkout": {"requires": ["payments"], "uses": ["reviews"]}}
#
# Operators list degraded services in data.external.services.degraded. If a direct or
# transitive requirement is degraded, the circuit opens at half the threshold, because
# calls that cannot succeed delay its recovery. If only an optional dependency is
# degraded, the threshold doubles, because that service's own circuit handles it.
package dependencies

import data.lib.thresholds

# A service without requirements may have no entry, but is still a node of the graph.
names := {name | some name, _ in data.depends} | {name | some row in data.depends; some name in row.requires}

edges[name] := object.get(data.depends, [name, "requires"], []) if some name in names

required := graph.reachable(edges, {input.service}) - {input.service}

degraded contains name if some name in data.external.services.degraded

blocking := required & degraded

degraded_optional contains name if {
	some name in data.depends[input.service].uses
	name in degraded
}

factor := 0.5 if {
	count(blocking) > 0
} else := 2 if {
	count(degraded_optional) > 0
} else := 1

limit(threshold) := min([1, threshold * factor])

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

# Client settings, delivered through the agents. Retries make things worse while a
# requirement is degraded.
settings := {"retries": 0, "custom": {"degraded": sort(blocking)}} if {
	count(blocking) > 0
} else := {"retries": 2, "custom": {"degraded": []}}

default allow := false

allow if input.request.metadata.role == "admin"

reason := "service_failing" if not allow
