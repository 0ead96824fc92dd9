# Opens a circuit on a high error rate or slow-call rate. `open` is evaluated while the
# circuit is closed. `allow` is evaluated per request while it is open, with the metrics
# from the time it opened.
package circuit_breaker

import data.lib.thresholds

limits := thresholds.settings

too_many_errors if input.metrics.error_rate >= limits.circuit_error_rate

too_slow if input.metrics.slow_rate >= limits.circuit_slow_rate

failing if too_many_errors

failing if too_slow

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

# A circuit can also trip below these limits, for example by its `error_percent`.
tripped if input.circuit.state != "closed"

allow if {
	not failing
	not tripped
}

# Administrators may call the service in order to repair it.
allow if input.request.metadata.role == "admin"

deny if not allow

reason := "error_rate_too_high" if {
	deny
	too_many_errors
} else := "too_slow" if {
	deny
	too_slow
}
