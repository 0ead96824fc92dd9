package rules.steps

latency_ms := input.metrics.p99_latency_ms if input.labels.scaling == "steps"

error_rate := input.metrics.error_rate if input.labels.scaling == "steps"

needs["p99 latency is above 1 s"] := input.current_replicas + 1 if latency_ms > 1000

needs["over 5% of the calls fail"] := input.current_replicas + 1 if error_rate > 0.05

at_most["the limit of step scaling"] := 10 if input.labels.scaling == "steps"
