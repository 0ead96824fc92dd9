# The reference policy of the evaluation benchmarks: an admission check, a breaker state
# and a replica count. bench_eval.c has an equivalent in C.
package proto

import rego.v1

over if {
	input.cpu > 0.85
	input.queue > 100
}

over if input.err_rate >= 0.05

default allow := false

allow if {
	startswith(input.cluster, "prod")
	input.tier in {"gold", "silver"}
	not over
}

breaker := "open" if {
	input.err_rate >= 0.5
	input.requests >= 20
} else := "half_open" if {
	input.state == "open"
	input.now - input.opened_at > 30000000000
} else := "closed"

target := min([max([ceil((input.cur * input.cpu) / input.cpu_target), input.min]), input.max])

out := {"allow": allow, "breaker": breaker, "target": target}
