# Clients that wait for slow responses send fewer calls, so the rate falls during an outage.
package rules.slow

no_scale_in contains "calls are slow" if input.metrics.p99_latency_ms > 2000

no_scale_in contains "calls are slow" if input.window.short.metrics.p99_latency_ms > 2000
