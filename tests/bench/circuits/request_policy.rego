# Per-request policy for bench_request_policy. The circuit opens on errors. While it is
# open, the policy admits administrators.
package circuit_breaker

open := input.metrics.error_rate >= 0.1

default allow := false

allow if input.request.role == "admin"
