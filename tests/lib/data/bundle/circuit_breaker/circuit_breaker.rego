# A policy that gives the verdict itself, and makes an exception.
package circuit_breaker

import data.lib.thresholds.limits

too_many_errors if input.metrics.error_rate >= limits.circuit_error_rate

too_slow if input.metrics.slow_rate >= 0.5

failing if too_many_errors

failing if too_slow

strategy := "adaptive"

open if failing

else := false if input.metrics.error_rate

default allow := false

allow if input.request.metadata.role == "admin"
