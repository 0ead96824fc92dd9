/* The interfaces between the scaling guards. decision/scaling.h has their input and their state. */
#pragma once

#include "decision/scaling.h"

typedef void guard_function(struct guard_ctx *g);
/* Keeps the current desired count, for the given reason. */
void guard_keep(struct guard_ctx *g, const char *reason);
/* Keeps the stabilization window from holding more than `most` replicas. */
void lower_recommendations(struct scale_memory *memory, uint32_t most);
/* Returns how much of the change to `n` the need of one window justifies for the size that the
 * metrics describe, and sets the reason for a smaller change. Call it in or after `settle`. */
uint32_t settled_count(struct guard_ctx *g, uint32_t n, bool short_window);

#define GUARD(name, description) guard_function guard_##name;
#include "decision/guards/guard.def"

/* Records a scaling event of `n` replicas at `now_ns`, in slots that divide
 * `period_ns`. Drops events older than the period. */
void events_add(struct scale_event *events, unsigned *n_events, uint32_t n, int64_t now_ns,
    int64_t period_ns);
/* Returns the replicas of all events in (now - period, now]. */
uint64_t events_sum(const struct scale_event *events, unsigned n_events, int64_t now_ns,
    int64_t period_ns);
