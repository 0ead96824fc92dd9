# Scales queue workers to handle the arrival rate and drain the backlog in a given time.
#
# data.queues describes one worker, for all deployments ("*") and by name:
#
#   {"*": {"drain": "2m"}, "mailer": {"rate": 5, "max_age": "10m"}}
#
# input.metrics.queue_depth comes from a Prometheus query or a gauge. Without it there
# is no result, because an unknown depth is not an empty queue. Busy workers are never
# removed. They are counted by queue_busy (messages in progress), or else estimated from
# CPU utilization.
package queue_depth

defaults := {
	"rate": 1, # Messages per second per worker.
	"drain": "1m", # Time in which to drain the backlog.
	"max_age": "5m", # Older messages add workers.
	"low": 0.8, # No scale-in above this share of the workers.
	"idle_cpu": 0.1, # CPU utilization of an idle worker.
}

queues := data.queues if {
	is_object(data.queues)
} else := {}

all := object.union(defaults, object.get(queues, "*", {}))

config := object.union(all, own) if own := queues[concat("/", [input.namespace, input.deployment])]

else := object.union(all, object.get(queues, input.deployment, {}))

seconds(duration) := time.parse_duration_ns(duration) / 1000000000

now := input.current_replicas

# CPU utilization is an average over the workers that are ready.
ready := object.get(input, "ready_replicas", now)

# Negative values are dropped, because many exporters use -1 for "unknown".
metrics := {name: value | some name, value in input.metrics; is_number(value); value >= 0}

# Messages arriving per second. The processing rate is a substitute, because any
# shortfall shows up in the depth.
arrivals := metrics.queue_in_rate if {
	is_number(metrics.queue_in_rate)
} else := object.get(metrics, "request_rate", 0)

needed := ceil((arrivals + (metrics.queue_depth / seconds(config.drain))) / config.rate)

# Keeps the current count if `n` is only slightly lower.
steady(n) := now if {
	n <= now
	n >= now * config.low
} else := n

# The number of busy workers, assuming one message per worker.
busy := now if {
	input.metrics.queue_busy < 0 # Unknown.
} else := min([now, ceil(metrics.queue_busy)]) if {
	is_number(metrics.queue_busy)
} else := now if {
	# CPU use exceeds what the message rate explains. Messages are long-running, and
	# any worker may be processing one.
	metrics.cpu_avg > config.idle_cpu
	ready * metrics.cpu_avg > 2 * (arrivals / config.rate)
} else := ceil(ready * metrics.cpu_avg) if {
	metrics.cpu_avg > config.idle_cpu
} else := 0

for_depth := max([steady(needed), busy]) if is_number(now)

# Old messages mean that the estimates are optimistic, so add one worker, up to twice
# what the depth requires. The cap protects against a poison message.
for_age := now + 1 if {
	old
	now < 2 * max([1, needed])
} else := now if {
	old
} else := 0

desired_replicas := max([for_depth, for_age])

old if metrics.queue_age_s > seconds(config.max_age)

reasons contains sprintf("%v messages queued, %v arriving per second", [round(metrics.queue_depth), round(arrivals * 10) / 10])

reasons contains sprintf("%v workers are busy", [busy]) if busy > needed

reasons contains sprintf("the oldest message is %v s old", [round(metrics.queue_age_s)]) if old
