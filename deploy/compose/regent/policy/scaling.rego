# This policy extends the built-in one, which sizes a service for its load.
package scaling

import data.regent.scaling as built_in

minimum := 0

desired_replicas := max([built_in.desired_replicas, minimum])

reasons contains reason if some reason in built_in.reasons

reasons contains sprintf("the policy keeps at least %d replicas", [minimum]) if {
	minimum > built_in.desired_replicas
}
