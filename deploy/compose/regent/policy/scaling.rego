# This policy extends the built-in one, which sizes a service for its load.
package scaling

import data.regent.scaling as built_in

minimum := 0

# The built-in policy has no result while the metrics are missing. The minimum still holds then.
sizes contains built_in.desired_replicas

sizes contains minimum if minimum > 0

desired_replicas := max(sizes)

reasons contains reason if some reason in built_in.reasons

reasons contains sprintf("the policy keeps at least %d replicas", [minimum]) if {
	minimum > 0
	minimum == desired_replicas
}
