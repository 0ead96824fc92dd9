# The default scaling policy. It is built into Regent, and scales the targets of every
# region whose bundle has no scaling policy. The target's spec selects the method:
#
#   metrics   the formula of the Kubernetes HPA, for each entry
#   slo       the forecaster's recommendation, which tunes itself to the SLO
#   neither   the forecaster's recommendation, from whatever the target reports
#
# The highest proposal wins. Without any evidence the result is undefined, and the size
# does not change. The guards apply the spec's min and max afterwards.
#
# Other policies can import these rules as data.regent.scaling.
package scaling

# A deviation from a target value within these fractions changes nothing.
tolerance := 0.1

up_tolerance := input.spec.settings.scale_up.tolerance / 100 if input.spec.settings

else := tolerance

down_tolerance := input.spec.settings.scale_down.tolerance / 100 if input.spec.settings

else := tolerance

# These two apply until the forecaster has learned the capacity of a replica.
fallback_cpu := 0.7

latency_limit_ms := input.spec.slo.p99_latency_ms if input.spec.slo

else := 1000

# Regent rejects a proposal above 100000 replicas as a mistake.
desired_replicas := min([max([replicas | some replicas in proposals]), 100000])

proposals := object.union(recommendations, holds) if count(recommendations) > 0

recommendations[concat("/", ["metrics", name])] := replicas if {
	not inactive
	some name, replicas in tracked
}

recommendations["activation"] := 0 if inactive

recommendations["forecast"] := input.forecast.replicas if self_tuning

recommendations["offered_work"] := offered_work if uses_fallback

recommendations["latency"] := by_latency if uses_latency

# A hold blocks scale-in, but not scale-out.
holds["missing_metrics"] := current if count(missing) > 0

holds["symptoms"] := current if {
	uses_fallback
	count(symptoms) > 0
}

# A forecast of no load does not show that the replicas are unneeded.
holds["not_ready"] := current if {
	recommendations.forecast < current
	input.ready_replicas == 0
}

holds["backlog"] := current if {
	recommendations.forecast < current
	input.forecast.load == 0
	some name, value in input.metrics
	not name in {"cpu_avg", "memory_avg", "request_rate", "error_rate", "slow_rate", "rejected_rate"} | latencies
	value > 0
}

# Sizes and metrics

latencies := {"p99_latency_ms", "mean_latency_ms", "scrape_duration_ms"}

current := input.current_replicas if input.current_replicas >= 0

else := input.history[count(input.history) - 1].desired_replicas

# An average describes the ready replicas. It is undefined if replicas exist and none is
# ready. A target at zero counts as one replica, so that a metric can wake it.
ready := 1 if input.current_replicas == 0

else := input.ready_replicas if input.ready_replicas > 0

else := input.current_replicas if not input.ready_replicas

# Negative values are dropped, because many exporters use -1 for "unknown".
metric(name) := value if {
	value := input.metrics[name]
	is_number(value)
	value >= 0
}

rejected := rate if rate := metric("rejected_rate")

else := 0

# Returns a metric as if no circuit had rejected calls. CPU includes idle work, so it is
# extrapolated at most tenfold. The request rate is unknown if all calls were rejected.
offered(name) := metric(name) / max([0.1, 1 - rejected]) if name == "cpu_avg"

else := metric(name) if name != "request_rate"

else := metric(name) / (1 - rejected) if rejected < 1

# Rounds up, ignoring the excess of binary fractions.
round_up(x) := ceil(x - 0.000001)

within_tolerance(ratio) if {
	ratio - 1 <= up_tolerance + 0.000001
	1 - ratio <= down_tolerance + 0.000001
}

# The formula of the HPA

entries[name] := entry if {
	some entry in input.spec.metrics
	not supplies_calls(entry)
	not entry.drain
	name := entry_metric(entry)
}

# A scrape without a target value only provides the calls for self-tuning.
supplies_calls(entry) if {
	entry.scrape
	not entry.per_replica
	not entry.average
}

entry_metric(entry) := entry.name if entry.name

else := concat(".", [resource_metric(entry), entry.container]) if entry.container

else := resource_metric(entry)

resource_metric(entry) := concat("", [entry.resource, "_usage"]) if entry.average

else := concat("", [entry.resource, "_avg"])

tracked[name] := replicas_for(name, entry, offered(name)) if some name, entry in entries

# Running jobs keep their replicas. They add none, because each already has a worker, which
# may be one that is being stopped or that belongs to another target.
#
# For a metric from Kubernetes, Regent has applied the formula to the individual pods.
# That result does not include rejected calls.
replicas_for(name, entry, value) := min([round_up(value / entry.per_replica), current]) if entry.running

else := track(entry, value) if not input.hpa_replicas[name]

else := max([input.hpa_replicas[name], track(entry, value)]) if {
	rejected > 0
	name in {"cpu_avg", "request_rate"}
} else := input.hpa_replicas[name]

track(entry, value) := for_total(value / entry.per_replica) if entry.per_replica

else := for_ratio(value / entry.value) if entry.value

else := for_ratio(value / entry.average) if entry.average

else := for_ratio((value * 100) / entry.utilization)

for_total(needed) := input.current_replicas if {
	input.current_replicas > 0
	within_tolerance(needed / input.current_replicas)
} else := round_up(needed)

# Scales the ready replicas by `ratio`. Replicas that are not ready yet count as idle,
# so they are not requested twice.
for_ratio(ratio) := round_up(ratio) if {
	input.current_replicas == 0
} else := round_up(ratio * ready) if {
	ratio < 1
	not within_tolerance(ratio)
} else := round_up(ratio * ready) if {
	share := (ratio * ready) / input.current_replicas
	share > 1
	not within_tolerance(share)
} else := input.current_replicas if ready

missing contains name if {
	some name, _ in entries
	not tracked[name]
}

missing contains "the load for the SLO" if {
	input.spec.slo
	uses_fallback
	not offered_work
	not by_latency
}

# Activation thresholds, as in KEDA

# Resources do not count, because an idle replica uses some.
thresholds[entry.name] := object.get(entry, "activation", 0) if some entry in input.spec.metrics

active if {
	some name, threshold in thresholds
	offered(name) > threshold
}

# A missing metric does not start the first replica, and does not stop the last one.
active if {
	current > 0
	some name, _ in thresholds
	not offered(name)
}

inactive if {
	input.spec.min == 0
	some entry in input.spec.metrics
	offered(entry.name) <= entry.activation
	not active
}

# Self-tuning

self_tuning if input.spec.slo

self_tuning if count(entries) == 0

self_tuning if input.spec.metrics[_].forecast

self_tuning if input.spec.metrics[_].drain

uses_fallback if {
	not input.forecast.replicas
	self_tuning
}

# Low CPU does not show that a replica could serve more.
offered_work := max([for_ratio(offered("cpu_avg") / fallback_cpu), current])

uses_latency if {
	uses_fallback
	not metric("cpu_avg")
}

# Latency is a poor measure of the replicas needed, so each step is limited, but
# large enough to exceed the tolerance. Rejected calls are demand if the admitted ones
# succeed. Errors are not.
by_latency := for_ratio(min([metric("p99_latency_ms") / latency_limit_ms, 1.5]) / (1 - tolerance)) if {
	"high latency" in symptoms
} else := for_ratio(min([1 / (1 - rejected), 2]) / (1 - tolerance)) if {
	symptoms == {"rejected calls"}
	rejected < 0.9
} else := max([input.current_replicas - 1, 0]) if {
	idle
} else := input.current_replicas if metric("p99_latency_ms")

# A queue worker receives no calls either, so every gauge must be zero as well.
idle if {
	metric("request_rate") == 0
	every name, value in object.remove(input.metrics, {"memory_avg", "scrape_duration_ms"}) {
		value == 0
		name != "p99_latency_ms"
	}
}

symptoms contains "errors" if metric("error_rate") > 0.01

symptoms contains "rejected calls" if rejected > 0.01

# Without an SLO, only the forecaster can tell a slow call from a long one.
symptoms contains "high latency" if {
	metric("p99_latency_ms") > latency_limit_ms
	not learns_latency
}

learns_latency if {
	input.forecast
	not input.spec.slo
}

# Reasons

rounded(x) := round(x) if x >= 100

else := round(x * 1000) / 1000

percent(ratio) := round(ratio * 1000) / 10

describe(name, entry) := sprintf("%s is %v%% with a target of %v%%", [replace(name, "_avg", ""), percent(metric(name)), rounded(entry.utilization)]) if entry.utilization

else := sprintf("%s is %v per pod with a target of %v", [name, rounded(metric(name)), entry.average]) if entry.average

else := sprintf("%s is %v, and keeps a replica for every %v", [name, rounded(metric(name)), entry.per_replica]) if entry.running

else := sprintf("%s is %v with a target of %v per replica", [name, rounded(metric(name)), entry.per_replica]) if entry.per_replica

else := sprintf("%s is %v with a target of %v", [name, rounded(metric(name)), entry.value])

reasons contains describe(name, entries[name]) if some name, _ in tracked

reasons contains "no metric is above its activation threshold" if inactive

reasons contains input.forecast.summary if recommendations.forecast

reasons contains sprintf("sized by CPU: %v%% with a target of %v%%", [percent(metric("cpu_avg")), percent(fallback_cpu)]) if recommendations.offered_work

reasons contains sprintf("sized by latency alone: p99 is %v ms with a limit of %v ms", [ceil(metric("p99_latency_ms")), latency_limit_ms]) if recommendations.latency

reasons contains "the target receives no calls" if {
	recommendations.latency
	idle
}

reasons contains sprintf("%v%% of the calls are rejected", [percent(rejected)]) if rejected > 0.01

reasons contains sprintf("no scale-in without %s", [concat(", ", missing)]) if holds.missing_metrics

reasons contains "no scale-in while no replica is ready" if holds.not_ready

reasons contains "no scale-in while a gauge shows waiting work" if holds.backlog

reasons contains sprintf("no scale-in during %s", [concat(", ", symptoms)]) if {
	holds.symptoms
	desired_replicas == current
}
