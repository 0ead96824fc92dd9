# A scale-in leaves a margin of 10%, so that the next small rise does not reverse it.
package rules.margin

with_margin := input.metrics.request_rate / (0.9 * input.spec.metrics[0].per_replica)

needs["a margin for scale-in"] := min([input.current_replicas, with_margin])
