# Scales on the error budget burn rate of a latency SLO (multi-window burn rate).
#
# The objective is the share of calls that must be fast, as defined by a source's
# `slow_call_duration`. The budget is 1 minus the objective, and a burn rate of 1 spends exactly
# that. A burn counts if a long window shows that it is significant and a short window
# shows that it continues.
#
# Latency stays flat until just before saturation, so it cannot show that a replica is
# spare. The size that the load needs comes from CPU utilization, or else from the
# target's `concurrency`, and a burn adds replicas on top of it.
#
# data.slo holds the objectives, for all targets ("*") and by deployment name:
#
#   {"*": {"objective": 0.99}, "web": {"objective": 0.999}}
package latency_slo

defaults := {
	"objective": 0.99,
	# The fast burn rate, over Regent's own windows: 2% of a month's budget per
	# hour. It adds the share `fast_step` of the replicas, if they are busy.
	"fast": 14.4,
	"fast_step": 0.5,
	# The slow burn rate, over optional Prometheus queries. It adds one replica
	# every `slow_interval`.
	"slow": 6,
	"slow_interval": "30m",
	# Below this burn rate, the replicas that the load does not need are removed.
	"low": 0.5,
	# The CPU utilization for which the target is sized.
	"cpu": 0.7,
}

objectives := data.slo if {
	is_object(data.slo)
} else := {}

all := object.union(defaults, object.get(objectives, "*", {}))

config := object.union(all, own) if own := objectives[concat("/", [input.namespace, input.deployment])]

else := object.union(all, object.get(objectives, input.deployment, {}))

# Undefined for an invalid objective such as 99, so that nothing changes.
budget := 1 - config.objective if {
	is_number(config.objective)
	config.objective > 0
	config.objective < 1
}

now := input.current_replicas

# Negative values are dropped, because many exporters use -1 for "unknown".
long := {name: value | some name, value in input.metrics; is_number(value); value >= 0}

short := {name: value | some name, value in input.window.short.metrics; is_number(value); value >= 0}

burns(rate, limit) if rate >= limit * budget

fast_burn if {
	burns(long.slow_rate, config.fast)
	burns(short.slow_rate, config.fast)
}

# Windows longer than an hour come from the target's Prometheus queries.
slow_burn if {
	burns(long.slow_rate_6h, config.slow)
	burns(long.slow_rate_30m, config.slow)
}

spent if burns(long.slow_rate_30d, 1)

# Calls are fast and succeed, and some of the monthly budget is left. Fast failures do
# not count as healthy.
low_load if {
	is_number(budget)
	not spent
	not slow_burn
	not burning
}

burning if burns(recent.slow_rate, config.low)

burning if burns(recent.error_rate, config.low)

burning if burns(recent.rejected_rate, config.low)

burning if burns(short.slow_rate, config.low)

burning if burns(short.error_rate, config.low)

# The time of the last scale-out. The oldest history entry counts as one, because its
# predecessor is unknown.
grown_ns := max([time.parse_rfc3339_ns(past.time) |
	some i, past in input.history
	not shrank(i)
])

shrank(i) if input.history[i].desired_replicas < input.history[i - 1].desired_replicas

# A resolved burn stays in the window until the window has passed. Without this wait,
# one burn would scale out at every tick.
grew_within(seconds) if time.parse_rfc3339_ns(input.time) - grown_ns < seconds * 1000000000

grew_in_short if grew_within(input.window.short.seconds)

# An average over an hour lags far behind the present load.
recent := short if {
	input.window.short.seconds >= 30
} else := long

ready := object.get(input, "ready_replicas", now)

# CPU shows only the admitted calls. The correction is at most tenfold, and does not
# apply to lightly loaded replicas, where it would multiply their idle CPU use.
admitted := max([0.1, 1 - recent.rejected_rate]) if {
	recent.cpu_avg >= config.cpu / 2
} else := 1

# The replicas that the load needs. Undefined if nothing shows the spare capacity.
needed := ((ready * recent.cpu_avg) / admitted) / config.cpu if {
	ready > 0
} else := (input.capacity.rate * input.capacity.call_time_s) / (config.cpu * input.spec.concurrency) if {
	is_number(input.capacity.call_time_s)
} else := 0 if {
	long.request_rate == 0
}

# Scale-in leaves a margin. It removes at most half of the replicas, because CPU may not
# be what limits them.
for_load := ceil(needed) if {
	needed > now * 1.1
} else := min([now, max([ceil(needed / 0.9), floor(now / 2)])]) if {
	low_load
} else := now

# Replicas with CPU to spare usually wait for a dependency, and more of them do not help.
# They still grow by one, because a limit such as a worker pool looks the same.
burn_step := 1 if {
	recent.cpu_avg < config.cpu
} else := max([1, ceil(now * config.fast_step)])

for_burn := now + burn_step if {
	fast_burn
	not grew_in_short
} else := now + 1 if {
	slow_burn
	not grew_within(time.parse_duration_ns(config.slow_interval) / 1000000000)
} else := 0

# Undefined without call metrics or observed replicas.
desired_replicas := max([for_load, for_burn]) if has_metrics

has_metrics if is_number(long.slow_rate)

# A reported request rate of 0 is evidence of an idle target.
has_metrics if long.request_rate == 0

reasons contains sprintf("the error budget burns %v times too fast", [round(long.slow_rate / budget)]) if fast_burn

reasons contains sprintf("the load needs %v replicas", [ceil(needed)])

reasons contains "the error budget burns too fast over 6 hours" if slow_burn

reasons contains "the monthly error budget is spent: scale-in is blocked" if spent
