/* Per-minute checkpoints of the evaluation inputs other than metrics. The
 * leader proposes them, and every member keeps them in its history for
 * backtests. Not thread-safe. */
#pragma once

#include "decision/pipeline/pipeline.h"

enum {
	CHECKPOINT_INTERVAL_S = 60, /* interval between checkpoints */
	CHECKPOINT_FULL_INTERVAL_S = 3600, /* interval between full checkpoints */
	CHECKPOINT_TARGETS_MAX = 500, /* per row */
	CHECKPOINT_RESULTS_MAX = 1000, /* query results after which a row is full */
};

struct checkpointer { /* zero-initialize */
	struct map hashes; /* target key -> hash of the last value */
	int64_t last_s, last_full_s; /* times of the last checkpoint and the last full one */
};

struct checkpoint_target {
	struct str key;
	const struct pipeline_observed *observed;
	struct value queried; /* undefined if the target has no queries */
};

/* Frees the hashes, so that the next checkpoint is a full one. Call when the
 * leadership changes. */
void checkpointer_reset(struct checkpointer *checkpointer);
/* Returns the checkpoint rows for a tick in `arena`. The array is empty if none
 * is due or nothing changed. */
struct value checkpointer_build_rows(struct checkpointer *checkpointer, int64_t tick_ns,
    const char *const regions[], size_t n_regions, const struct checkpoint_target targets[],
    size_t n_targets, struct arena *arena);
