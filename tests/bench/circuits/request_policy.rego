# Per-request policy for bench_request_policy. The circuit opens on errors. While it is
# open, service `quick` admits administrators, and the rule for `endless` always exceeds
# its limit of steps.
package circuit_breaker

open := input.metrics.error_rate >= 0.1

default allow := false

allow if {
	input.service == "quick"
	input.request.role == "admin"
}

allow if {
	input.service == "endless"
	count([1 |
		some i in numbers.range(1, 3000)
		some j in numbers.range(1, 3000)
		i * j == input.request.number
	]) > 0
}
