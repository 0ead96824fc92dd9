/* The divergence log: when and for which objects a rollout candidate decided
 * differently. It covers two days for display, while the sums that gate the
 * rollout decay within minutes.
 *
 * It is stored with those sums, in the fields `periods` and `most`, so a new
 * leader continues it. Per-object counts survive only for the objects in
 * `most`. Not thread-safe. */
#pragma once

#include "api/row/row.h"

enum {
	DIVERGENCE_PERIODS_MAX = 48, /* periods merge up to an hour; then the oldest is dropped */
	DIVERGENCE_OBJECTS_MAX = 10,
};

/* Sums over the scaling ticks of one period. */
struct divergence_period {
	uint64_t from_s, to_s;
	uint64_t ticks, targets, differ;
	uint64_t current, candidate; /* replicas proposed by each version */
};

struct divergence_log { /* zero-initialize */
	struct divergence_period periods[DIVERGENCE_PERIODS_MAX];
	size_t n;
	struct divergence_period tick; /* sums of the current tick */
	struct map tallies; /* key -> counts of an object that diverged */
};

/* Replaces the contents with the stored ones. */
void divergence_log_load(struct divergence_log *log,
    const struct row_rollout_comparison *compared);

/* Frees the contents and zeroes the log. */
void divergence_log_fini(struct divergence_log *log);

/* Records the results of both versions for an object. For a closed circuit they
 * are whether it opens. For a target they are the proposed replicas, because
 * the guards restart from the active version's count on every tick and would
 * hide most differences. */
void divergence_log_record(struct divergence_log *log, enum row_object kind,
    struct str key, uint64_t tick_s, uint32_t current, uint32_t candidate);
/* Ends a scaling tick, and stores the log in `compared`, allocated in `arena`. */
void divergence_log_store(struct divergence_log *log, uint64_t tick_s,
    struct arena *arena, struct row_rollout_comparison *compared);
