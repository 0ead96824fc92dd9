# The default scaling policy. It is built into Regent, and computes the need of every
# target for which the bundle has no desired_replicas. The target's spec selects the method:
#
#   concurrency   the forecast calls in service, over 70% of what a replica serves at once
#   metrics       the formula of the Kubernetes HPA, for each entry that has a goal
#   neither       the current size, until an overload has measured a replica's limit
#
# Between ticks, calls that arrive faster than the ready replicas can serve them get the
# same formula at once. Replicas that are out of CPU, because of their traffic, double.
#
# A symptom, such as a missed SLO, also gets a step, unless the spec has nothing but goals.
#
# The highest proposal wins. Without any evidence the result is undefined, and the size
# does not change. Regent applies the guards and the limits afterwards.
#
# Another policy can use the result as data.regent.scaling.desired_replicas.
package scaling

# A deviation from a target value within these fractions changes nothing.
tolerance := 0.1

up_tolerance := input.spec.settings.scale_up.tolerance / 100 if input.spec.settings

else := tolerance

down_tolerance := input.spec.settings.scale_down.tolerance / 100 if input.spec.settings

else := tolerance

# The share of a replica's limit that the forecast load may use.
utilization := 0.7

# A `headroom` rule sizes the target for a multiple of its load.
with_headroom(load) := load * input.rules.headroom if input.rules.headroom

else := load

# Regent rejects a proposal above 100000 replicas as a mistake.
desired_replicas := min([max([replicas | some replicas in proposals]), 100000])

proposals := object.union(recommendations, holds) if count(recommendations) > 0

recommendations[concat("/", ["metrics", name])] := without_retries(name, replicas) if {
	not inactive
	some name, replicas in tracked
}

recommendations["activation"] := 0 if inactive

recommendations["concurrency"] := for_total(with_headroom(calls_in_service) / (utilization * limit)) if self_tuning

recommendations["surge"] := round_up(with_headroom(arrival_rate) / planned_rate) if has_surge

recommendations["cpu_surge"] := max(cpu_surge_sizes) if input.cpu_surge

recommendations["unknown_limit"] := without_statement if {
	lacks_statement
	not input.rules.needs
}

# For a target without a goal, a `needs` rule is the goal.
recommendations["rules"] := input.rules.needs if lacks_statement

# A scale-in that was followed by a symptom is undone.
recommendations["undo"] := input.capacity.undo_replicas if self_tuning

# The guard scale_out_check undoes this step unless it helps.
recommendations["step"] := input.capacity.step_replicas if self_tuning

recommendations["first_replica"] := 1 if {
	current == 0
	has_backlog
}

# A hold blocks scale-in, but not scale-out. The guard `freshness` does that for every metric
# that is missing or stale, so this one matters where a formula cannot use a metric's value.
holds["missing_metrics"] := current if count(missing) > 0

holds["symptom"] := current if {
	input.capacity.symptom
	self_tuning
}

# The absence of calls does not show that the replicas are unneeded.
holds["not_ready"] := current if {
	input.ready_replicas == 0
	current > 0
	sized_by_calls
}

holds["backlog"] := current if {
	input.capacity.rate == 0
	sized_by_calls
	some name, value in input.metrics
	not name in built_in_metrics
	value > 0
}

# Sizes and metrics

built_in_metrics := {
	"cpu_avg", "memory_avg", "request_rate", "error_rate", "slow_rate", "rejected_rate",
	"p99_latency_ms", "mean_latency_ms", "scrapes_answered", "scrapes_timed_out",
}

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
# That result includes the headroom, but not rejected calls.
replicas_for(name, entry, value) := min([round_up(value / entry.per_replica), current]) if entry.running

else := for_total(with_headroom(forecast_load) / (admitted(name) * goal(entry))) if is_forecast(name, entry)

else := track(entry, with_headroom(value)) if not input.hpa_replicas[name]

else := max([input.hpa_replicas[name], track(entry, with_headroom(value))]) if {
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

missing contains "the rate and the mean time of the calls" if {
	input.spec.concurrency
	not calls_in_service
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

self_tuning if input.spec.concurrency

self_tuning if input.spec.slo

self_tuning if count(entries) == 0

self_tuning if input.spec.metrics[_].forecast

self_tuning if input.spec.metrics[_].drain

# The calls that one replica can serve at once. A measurement overrules the statement.
limit := input.capacity.measured_limit if input.capacity.measured_limit

else := input.spec.concurrency

has_backlog if {
	some entry in input.spec.metrics
	entry.drain
	metric(entry.name) > object.get(entry, "activation", 0)
}

# A forecast never quite reaches zero, and must not keep the last replica of an idle target.
forecast_load := 0 if {
	input.spec.min == 0
	input.forecast.load == 0
	not has_backlog
} else := input.forecast.provisioned

call_rate := forecast_load if input.forecast.signal == "request_rate"

else := input.capacity.rate

# This is Little's law.
calls_in_service := 0 if call_rate == 0

else := call_rate * input.capacity.call_time_s

is_forecast(name, entry) if {
	name == input.forecast.signal
	self_tuning
	goal(entry)
}

# The forecast of these metrics omits the calls that a circuit rejects.
admitted(name) := max([0.1, 1 - rejected]) if name in {"cpu_avg", "request_rate"}

else := 1

goal(entry) := entry.per_replica if entry.per_replica

else := entry.utilization / 100

lacks_statement if {
	not limit
	count(entries) == 0
}

sized_by_calls if recommendations.concurrency

sized_by_calls if recommendations.unknown_limit

# Nothing shows that fewer replicas would do, unless there are no calls at all. Replicas
# that were added against a fault which then ended by itself are removed again.
without_statement := 0 if {
	input.spec.min == 0
	input.capacity.rate == 0
} else := input.capacity.resting_replicas if {
	input.capacity.resting_replicas
} else := current if count(input.metrics) > 0

# Surges and retries

# For each statement of the spec: the calls per second that arrive, and those that one replica
# should get. A limit is about work, whereas a `per_replica` asks for a count.
arrival_plans contains {
	"arriving": input.arrivals.weighted_rate,
	"planned": (utilization * limit) / input.capacity.call_time_s,
} if self_tuning

arrival_plans contains {"arriving": input.arrivals.rate, "planned": entries.request_rate.per_replica}

# The statement that takes the most replicas applies.
arrival_plan := max([[plan.arriving / plan.planned, plan] | some plan in arrival_plans])[1]

arrival_rate := arrival_plan.arriving

planned_rate := arrival_plan.planned

# An actuator need not report the size.
serving := ready if ready

else := current if current > 0

else := max([input.spec.min, 1])

# The calls per second that the ready replicas can serve.
ready_capacity := (serving * planned_rate) / utilization

# More calls have arrived in two seconds than the replicas can serve, beyond chance. A count
# of n calls has a standard error of sqrt(n), and the excess must be three of those. Small
# counts stray further than that, so the first four calls of the excess do not count.
has_surge if {
	arrived := 2 * arrival_rate
	servable := 2 * ready_capacity
	excess := (arrived - servable) - 4
	excess > 0
	excess * excess > 9 * servable
	not within_tolerance(arrival_rate / (serving * planned_rate))
}

# The caller's calls have passed that test, so a callee with few calls need not pass it again.
has_surge if {
	input.arrivals.caller
	arrival_rate > serving * planned_rate
	not within_tolerance(arrival_rate / (serving * planned_rate))
}

# Replicas that are out of CPU cannot show how much they lack, so they double. With spare CPU
# above their request, they may show that they need even more. A goal can be above the request,
# so the CPU in use must exceed it.
cpu_surge_sizes contains max([2 * surge.ready_replicas, round_up(ratio * surge.ready_replicas)]) if {
	surge := input.cpu_surge
	some entry in cpu_surge_goals
	ratio := with_headroom(surge[resource_metric(entry)]) / average_goal(entry)
	ratio > 1
	not within_tolerance(ratio)
}

cpu_goals := [entry |
	some entry in input.spec.metrics
	entry.resource == "cpu"
	average_goal(entry)
]

# A surge describes whole replicas if a goal does, and otherwise the first goal's container.
cpu_surge_goals := goals if {
	goals := [entry | some entry in cpu_goals; not entry.container]
	count(goals) > 0
}

else := array.slice(cpu_goals, 0, 1)

average_goal(entry) := entry.average if entry.average

else := entry.value if entry.value

else := entry.utilization / 100

# Failed calls come back as retries, and input.capacity.rate leaves them out. A plain goal
# gets no steps, so its failed calls must count while only more replicas can end them.
may_have_enough if input.capacity.has_free_workers

may_have_enough if {
	input.arrivals.source in {"counter", "in_flight"}
	ready < utilization * current # Many replicas are still starting.
}

demand(name) := max([offered(name) * success, object.get(input, ["arrivals", "least_demand"], 0)]) if {
	name == "request_rate"
	may_have_enough
	success := (1 - metric("error_rate")) * (1 - rejected)
	success < 0.99
}

without_retries(name, replicas) := min([replicas, max([current, for_demand])]) if {
	load := demand(name)
	for_demand := track(entries[name], with_headroom(load))
} else := replicas

# The size for the goals
#
# Rules read `size_for_goals` as input.need. It has no tolerance, holds or steps, because those
# return the current size, and a rule that adds to that would add to its own result.

size_for_goals := min([max(goal_sizes), 100000]) if {
	has_goal
	every name, _ in load_goals {
		goal_replicas[name]
	}
	not lacks_calls
}

has_goal if input.spec.concurrency

has_goal if input.spec.slo

has_goal if count(entries) > 0

lacks_calls if {
	input.spec.concurrency
	not calls_in_service
}

lacks_calls if holds.not_ready

lacks_calls if holds.backlog

goal_sizes contains replicas if {
	not inactive
	some replicas in goal_replicas
}

goal_sizes contains 0 if inactive

goal_sizes contains round_up(with_headroom(calls_in_service) / (utilization * limit)) if self_tuning

goal_sizes contains recommendations.surge

goal_sizes contains 1 if {
	has_backlog
	limit
}

# The formula of the HPA multiplies the size by a ratio. That is the same at every size only if
# the metric falls as replicas are added, which memory or the length of a queue need not do.
load_goals[name] := entry if {
	some name, entry in entries
	states_load(entry)
}

states_load(entry) if {
	entry.per_replica
} else := entry.inverse if {
	is_boolean(entry.inverse)
} else if {
	not entry.value
	not entry.resource == "memory"
}

goal_replicas[name] := replicas_for_load(name, entry, offered(name)) if some name, entry in load_goals

replicas_for_load(name, entry, value) := round_up(value / entry.per_replica) if entry.running

else := round_up(with_headroom(min([value, demand(name)])) / entry.per_replica) if demand(name)

else := round_up_total(with_headroom(forecast_load) / (admitted(name) * goal(entry))) if is_forecast(name, entry)

else := round_up(with_headroom(value) / entry.per_replica) if entry.per_replica

else := round_up_total((with_headroom(value) * ready) / average_goal(entry))

# An average has six digits. Their rounding error must not add a replica at some sizes only.
round_up_total(x) := round_up(x * 0.99998)

# Reasons
#
# `reasons` lists all the evidence, for `regent explain`.

rounded(x) := round(x) if x >= 100

else := round(x * 1000) / 1000

percent(ratio) := round(ratio * 1000) / 10

describe(name, entry) := sprintf("%s is %v%% with a target of %v%%", [replace(name, "_avg", ""), percent(metric(name)), rounded(entry.utilization)]) if entry.utilization

else := sprintf("%s is %v per pod with a target of %v", [name, rounded(metric(name)), entry.average]) if entry.average

else := sprintf("%s is %v with a target of %v per replica", [name, rounded(metric(name)), entry.per_replica]) if entry.per_replica

else := sprintf("%s is %v with a target of %v", [name, rounded(metric(name)), entry.value])

reasons contains describe(name, entries[name]) if {
	not has_surge
	some name, _ in tracked
}

reasons contains "no metric is above its activation threshold" if inactive

reasons contains sprintf("%s is forecast to reach %v%% of its current total", [name, round((100 * input.forecast.provisioned) / input.forecast.load)]) if {
	some name, entry in entries
	is_forecast(name, entry)
	input.forecast.provisioned > 1.05 * input.forecast.load
}

# Returns a number with about three significant digits.
short(x) := round(x * 10) / 10 if x >= 10

else := round(x * 100) / 100 if x >= 1

else := rounded(x)

limit_text := sprintf("a measured limit of %v", [short(limit)]) if input.capacity.measured_limit

else := sprintf("concurrency %v", [limit])

rate_text := sprintf("a forecast of %v calls/s", [short(call_rate)]) if call_rate > 1.05 * input.capacity.rate

else := sprintf("%v calls/s", [short(call_rate)])

# Returns the shortest name by which this target's team knows the object `key`.
object_text(key) := concat("", [kind, namespace, parts[3]]) if {
	parts := split(key, "/")
	kind := object.get({"circuit": "the circuit "}, parts[2], "")
	namespace := object.get({input.namespace: ""}, parts[1], concat("", [parts[1], "/"]))
}

time_text := sprintf("%v s, with %s in trouble,", [short(input.capacity.call_time_s), object_text(input.capacity.waits_for)]) if input.capacity.waits_for

else := sprintf("%v s", [short(input.capacity.call_time_s)])

arrival_text := sprintf("%v calls/s arrive or are on their way from %s,", [short(arrival_rate), object_text(input.arrivals.caller)]) if input.arrivals.caller

else := sprintf("%v calls/s arrive", [short(arrival_rate)]) if arrival_rate == input.arrivals.rate

else := sprintf("%v calls/s arrive with the work of %v", [short(input.arrivals.rate), short(arrival_rate)])

cpu_surge_text := sprintf("%v of %v ready replicas are at %v%% CPU with %v times their usual traffic", [
	input.cpu_surge.full_replicas, input.cpu_surge.ready_replicas,
	round(100 * input.cpu_surge.cpu_avg), round(10 * input.cpu_surge.traffic_factor) / 10,
])

reasons contains sprintf("%s x %v s / (%v%% of %s) = %v replicas", [rate_text, short(input.capacity.call_time_s), percent(utilization), limit_text, short(needed)]) if {
	recommendations.concurrency > 0
	not has_surge
	needed := calls_in_service / (utilization * limit)
}

reasons contains sprintf("%s and the ready replicas can serve %v; at %v calls/s each, that takes %v replicas", [arrival_text, short(ready_capacity), short(planned_rate), short(needed)]) if {
	has_surge
	needed := arrival_rate / planned_rate
}

reasons contains cpu_surge_text if recommendations.cpu_surge

reasons contains "the target receives no calls" if {
	call_rate == 0
	sized_by_calls
	not holds.symptom
}

reasons contains "the size does not follow the load, because the target states neither concurrency nor a goal in metrics" if recommendations.unknown_limit > 0

symptom_texts := {
	"slower_calls": "calls take longer than normal",
	"missed_slo": "calls miss the SLO",
	"failed_calls": "calls fail",
	"at_limit": "the replicas are at their limit",
	"collapse": "hardly any call succeeds",
	"stalled_scrapes": "scrapes of running replicas time out",
}

symptom_text := sprintf("%s because of %s", [symptom_texts[input.capacity.symptom], object_text(input.capacity.waits_for)]) if input.capacity.waits_for

else := symptom_texts[input.capacity.symptom]

response := sprintf("the next step is %v replicas", [desired_replicas]) if {
	recommendations.step == desired_replicas
	desired_replicas > input.current_replicas
}

else := "the last scale-in is undone" if winners == {"undo"}

else := "the size is kept, because no call waits for a replica" if {
	input.capacity.has_free_workers
	desired_replicas <= input.current_replicas
}

else := "the policy proposes no scale-in" if desired_replicas <= input.current_replicas

reasons contains sprintf("%s, so %s", [symptom_text, response]) if holds.symptom

reasons contains symptom_text if {
	holds.symptom
	not response
}

reasons contains sprintf("%s is in trouble, or has just been", [object_text(input.capacity.waits_for)]) if not holds.symptom

reasons contains sprintf("%v%% of the calls are rejected", [percent(rejected)]) if rejected > 0.01

reasons contains sprintf("no scale-in without %s", [concat(", ", missing)]) if holds.missing_metrics

reasons contains "no scale-in while no replica is ready" if holds.not_ready

reasons contains "no scale-in while a gauge shows waiting work" if holds.backlog

# The cause
#
# `cause` describes only the proposal that has won, as the first clause of a decision's reason.
# In a tie, the load comes before a symptom or a hold, because it alone would give the same size.
# An undo is named only if it alone raises the size.

winners contains name if {
	some name, replicas in proposals
	replicas >= desired_replicas
}

size_text := "1 replica" if desired_replicas == 1

else := sprintf("%v replicas", [desired_replicas])

# Explains why a metric takes another size than its value and its goal suggest.
adjustment_text(name) := " without the retries" if proposals[concat("/", ["metrics", name])] < tracked[name]

else := sprintf(" at a forecast of %v%% of its current total", [round((100 * input.forecast.provisioned) / input.forecast.load)]) if {
	is_forecast(name, entries[name])
	input.forecast.provisioned > 1.05 * input.forecast.load
	input.forecast.load > 0
}

else := sprintf(" with the %v%% of calls that are rejected", [percent(rejected)]) if admitted(name) < 0.99

else := ""

cause := sprintf("%s and the ready replicas can serve %v, so the load needs %s", [arrival_text, short(ready_capacity), size_text]) if "surge" in winners

else := sprintf("%s, so the next step is %s", [cpu_surge_text, size_text]) if "cpu_surge" in winners

else := sprintf("the load needs %s (%s x %s at %v%% of %s)", [size_text, rate_text, time_text, percent(utilization), limit_text]) if {
	"concurrency" in winners
	call_rate > 0
}

else := sprintf("%s, which takes %s%s", [describe(name, entries[name]), size_text, adjustment_text(name)]) if {
	name := min({name | some name, _ in tracked; concat("/", ["metrics", name]) in winners})
}

else := "no metric is above its activation threshold" if "activation" in winners

else := "the target receives no calls" if {
	desired_replicas == 0
	call_rate == 0
}

else := "the fault has ended, so the replicas that were added against it can go" if {
	"unknown_limit" in winners
	desired_replicas < current
}

else := "the size does not follow the load, because the target states neither concurrency nor a goal in metrics" if "unknown_limit" in winners

else := sprintf("%s, so the last scale-in is undone", [symptom_text]) if winners == {"undo"}

else := sprintf("%s, so the next step is %s", [symptom_text, size_text]) if {
	"step" in winners
	desired_replicas > current
}

else := "work is waiting, and no replica runs" if "first_replica" in winners

else := sprintf("the policy keeps %s while it lacks %s", [size_text, concat(", ", missing)]) if holds.missing_metrics

else := sprintf("the policy keeps %s while none is ready", [size_text]) if holds.not_ready

else := sprintf("the policy keeps %s while a gauge shows waiting work", [size_text]) if holds.backlog

else := sprintf("the policy keeps %s while %s", [size_text, symptom_text]) if holds.symptom
