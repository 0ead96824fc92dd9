 package rules.a

import input.metrics

limits := {"errors": 10, "states": {"open", "half-open"}}

above(x, limit) if x > limit

at_least["a floor"] := input.labels.size if above(metrics.error_rate, limits.errors)

trip contains "errors" if object.get(input, ["circuit", "state"], "open") in limits.states

warn contains "no goal" if every entry in input.spec.metrics { not entry.valeu }

settings := {"timeout": data.rules.a.limit}
