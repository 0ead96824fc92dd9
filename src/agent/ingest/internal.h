/* State shared by the files of the ingest component. */
#pragma once

#include "agent/ingest/push_api.h"
#include "agent/ingest/source_sums.h"

/* Fixed-window rate limiter for pushed outcomes and signals. */
struct rate_limiter {
	int64_t second;
	struct namespace_share items; /* Accepted in that second, by the sender's namespace. */
};

struct agent_ingest {
	const struct agent_runtime *runtime;
	struct state_cache *cache;
	struct buckets *buckets;
	struct input_status *inputs;
	struct breakers *breakers;
	struct actuator *actuator;

	struct rate_limiter limiter;
	struct ratelimited_warning field_warning;
	struct source_sums in_flight; /* Requests in progress, by target and process. */
	struct collector_set *collectors;
};

/* Starts the collectors and connects them to the metric buckets. */
[[nodiscard]] enum err collectors_open(struct agent_ingest *ingest, struct diag *diag);
