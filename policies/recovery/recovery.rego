# Priority-based recovery. While the circuit is half-open, requests that the breaker
# would reject are admitted by priority, and more priorities are admitted over time.
#
# data.steps lists the steps. A request gives its `metadata.priority`, where 0 is the
# most important. No request is admitted while the circuit is open.
package recovery

import data.circuit_breaker

defaults := [
	{"after_s": 5, "priority": 0},
	{"after_s": 10, "priority": 1},
]

steps := data.steps if {
	is_array(data.steps)
} else := defaults

open := circuit_breaker.open

waited_s := (time.parse_rfc3339_ns(input.time) - time.parse_rfc3339_ns(input.circuit.since)) / 1000000000

default allow := false

allow if {
	input.circuit.state == "half_open"
	is_number(input.request.metadata.priority)
	some step in steps
	waited_s >= step.after_s
	input.request.metadata.priority <= step.priority
}

reason := "recovering" if {
	not allow
	input.circuit.state == "half_open"
} else := circuit_breaker.reason if not allow
