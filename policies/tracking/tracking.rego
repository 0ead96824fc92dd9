# Target tracking on several metrics: each proposes the replicas that keep it at its
# target value, and the highest proposal wins.
#
# data.tracked holds the targets per replica, for all targets ("*") and by deployment
# name:
#
#   {"*": {"cpu": 0.7}, "web": {"request_rate": 50, "latency_ms": 5000}}
#
# Scale-out starts above `high` times the target, and scale-in below `low` times the
# target.
package tracking

defaults := {"high": 1.2, "low": 0.9}

all := object.union(defaults, object.get(data.tracked, "*", {}))

config := object.union(all, own) if own := data.tracked[concat("/", [input.namespace, input.deployment])]

else := object.union(all, object.get(data.tracked, input.deployment, {}))

now := input.current_replicas

# Negative values are dropped, because many exporters use -1 for "unknown".
metrics := {name: value | some name, value in input.metrics; is_number(value); value >= 0}

# Returns the replicas for one metric, or the current count if `needed` is within the
# tolerance.
steady(needed) := ceil(needed) if {
	needed > now * config.high
} else := ceil(needed / config.low) if {
	ceil(needed / config.low) < now
} else := now

# Demand includes the calls that a circuit rejected. It is undefined if all calls were
# rejected.
demand := metrics.request_rate / (1 - object.get(metrics, "rejected_rate", 0))

proposals["request_rate"] := steady(demand / config.request_rate)

# CPU utilization is an average over the replicas that serve calls.
ready := object.get(input, "ready_replicas", now)

# CPU shows only the admitted calls. The correction is at most tenfold, and does not
# apply to lightly loaded replicas, where it would multiply their idle CPU use.
admitted := max([0.1, 1 - metrics.rejected_rate]) if {
	metrics.cpu_avg >= config.cpu / 2
} else := 1

proposals["cpu"] := steady(((ready * metrics.cpu_avg) / admitted) / config.cpu) if ready > 0

# Clients that wait for slow responses send fewer calls, so the rate falls under
# overload. A slow target therefore keeps its replicas.
proposals["latency"] := now if slow

slow if metrics.p99_latency_ms > config.latency_ms

slow if input.window.short.metrics.p99_latency_ms > config.latency_ms

reasons contains sprintf("%v calls/s with a target of %v per replica", [round(demand * 10) / 10, config.request_rate])

reasons contains sprintf("cpu %v%% with a target of %v%%", [round(metrics.cpu_avg * 100), round(config.cpu * 100)])

reasons contains sprintf("p99 latency %v ms is above %v ms", [ceil(metrics.p99_latency_ms), config.latency_ms]) if slow
