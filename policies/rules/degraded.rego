# The document services/degraded is a list such as ["payments"].
package rules.degraded

trip contains "a required service is degraded" if {
	input.labels.requires in data.external.services.degraded
	input.metrics.error_rate >= 0.05
}
