# The document shared/thresholds is like {"error_rate": 0.05}.
package rules.errors

error_rate := input.metrics.error_rate if input.labels.errors == "strict"

no_scale_in contains "calls fail" if error_rate > data.external.shared.thresholds.error_rate

trip contains "too many calls fail" if error_rate >= 2 * data.external.shared.thresholds.error_rate
