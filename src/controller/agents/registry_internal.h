/* Private state of the agent registry. */
#pragma once

#include "base/name_validation.h"
#include "controller/agents/registry.h"
#include "metrics/window/window.h"

struct agent_registry {
	const struct runtime *rt;
	struct map liveness; /* by agent key */
	struct map actuations; /* by target key */
	struct map breakers; /* by agent key */
	struct map conflicts; /* by agent key */
	struct map pod_cpu; /* by agent key */
	size_t pod_cpu_bytes;
	size_t json_bytes; /* held by `actuations` and `breakers` together */
};

/* Removes the records of silent agents, and arbitrary ones while the map is
 * full. */
void liveness_expire(struct agent_registry *registry, int64_t now_ns);

/* Removes the actuation results that were not reported again in time. */
void actuation_status_expire(struct agent_registry *registry, int64_t now_ns);

/* Removes the conflicts that were not reported again in time. */
void agent_conflicts_expire(struct agent_registry *registry, int64_t now_ns);

/* Removes the breaker lists that were not reported again in time. */
void local_breakers_expire(struct agent_registry *registry, int64_t now_ns);

/* Removes the pods of the nodes that have not reported them again in time. */
void pod_cpu_expire(struct agent_registry *registry, int64_t now_ns);

/* Returns true if `key` belongs to the region of the reporting agent. */
static inline bool
report_covers_key(const struct wire_report *report, struct str key)
{
	return report->region.len == 0 || str_is_below(key, report->region);
}
