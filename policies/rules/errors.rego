# This file needs thresholds.rego. The first rule is for targets, and the second for circuits.
package rules.errors

error_rate := input.metrics.error_rate if input.labels.errors == "strict"

no_scale_in contains "calls fail" if error_rate > data.thresholds.error_rate

trip contains "too many calls fail" if error_rate >= 2 * data.thresholds.error_rate
