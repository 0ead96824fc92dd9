# Sizes that do not depend on the metrics, so that the real service and the model have the same.
# bench_real_servers.py adds `elapsed_s`, the time since the start of the scenario.
package scaling

desired_replicas := input.spec.min if input.labels.scaling == "fixed"

desired_replicas := change(2, 5, 30) if input.labels.scaling == "grows"

desired_replicas := change(4, 2, 20) if input.labels.scaling == "halves"

change(before, after, at_s) := before if elapsed_s < at_s

else := after
