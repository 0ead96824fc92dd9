# This is for a target without a goal in its spec, whose size then follows these rules alone.
package rules.hysteresis

cpu := input.metrics.cpu_avg if input.labels.scaling == "hysteresis"

needs["CPU is above 80%"] := input.current_replicas + 1 if cpu > 0.8

needs["CPU is at least 60%"] := input.current_replicas if cpu >= 0.6

needs["CPU is below 60%"] := max([input.current_replicas - 1, 0]) if cpu < 0.6
