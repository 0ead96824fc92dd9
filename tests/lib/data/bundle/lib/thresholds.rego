# A test overrides these in data.thresholds.
package lib.thresholds

defaults := {
	"latency_ms": 1000,
	"error_rate": 0.05,
	"low_latency_ms": 400,
	"low_cpu": 0.3,
	"max_replicas": 10,
	"circuit_error_rate": 0.1,
}

limits := object.union(defaults, data.thresholds) if data.thresholds

else := defaults
