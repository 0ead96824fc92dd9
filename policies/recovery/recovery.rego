# Priority-based recovery. While the circuit is half-open, requests that the breaker
# would reject are admitted by priority, and more priorities are admitted over time.
#
# data.steps lists the steps. A request gives its `metadata.priority`, where 0 is the
# most important. No request is admitted while the circuit is open.
package recovery

import data.circuit_breaker

defaults := [
	{"after": "5s", "priority": 0},
	{"after": "10s", "priority": 1},
]

steps := data.steps if {
	is_array(data.steps)
} else := defaults

# Calls are rejected only as far as that helps. Remove this rule to reject all calls
# whenever `open` is true.
strategy := "adaptive"

open := circuit_breaker.open

waited_ns := time.parse_rfc3339_ns(input.time) - time.parse_rfc3339_ns(input.circuit.since)

default allow := false

allow if {
	input.circuit.state == "half_open"
	is_number(input.request.metadata.priority)
	some step in steps
	waited_ns >= time.parse_duration_ns(step.after)
	input.request.metadata.priority <= step.priority
}

reason := "recovering" if {
	not allow
	input.circuit.state == "half_open"
} else := circuit_breaker.reason if not allow
