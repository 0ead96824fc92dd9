# Callers of low priority use a second circuit for the same service, which has this label.
package rules.shed

trip contains "low priority yields to slow calls" if {
	input.labels.priority == "low"
	input.metrics.p99_latency_ms > 500
}
