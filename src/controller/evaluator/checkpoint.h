/* Once a minute the leader has it written down what stood in each region beside the
 * signals (api/row/checkpoint.def): all members keep it with their history. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	MINUTES_S = 60, /* from one row to the next */
	MINUTES_WHOLE_S = 3600, /* and from one with all targets to the next */
	MINUTES_TARGETS_MAX = 500, /* of one row */
};

struct minutes { /* starts zeroed */
	struct map told; /* what was told of each target and region */
	int64_t last_s, whole_s; /* when something was told, and all of it */
};

struct minutes_region {
	const char *name;
	uint64_t version;
	const char *external; /* digest of its documents */
};

struct minutes_target {
	struct str key;
	const struct pipeline_observed *observed;
	struct value queried; /* undefined = nothing is asked for it */
};

/* Another member led meanwhile: the next rows have all. */
void minutes_clear(struct minutes *minutes);
/* The rows of this tick, in `arena`; an empty array where none is due or nothing
 * changed. */
struct value minutes_rows(struct minutes *minutes, int64_t tick_ns,
    const struct minutes_region regions[], size_t n_regions,
    const struct minutes_target targets[], size_t n_targets,
    struct arena *arena);
