/* The interfaces between the scaling guards. decision/scaling.h has their input and their state. */
#pragma once

#include "decision/scaling.h"

typedef void guard_function(struct guard_ctx *g);
/* Keeps the current desired count, for the given reason. */
void guard_keep(struct guard_ctx *g, const char *reason);
/* Keeps the stabilization window from holding more than `most` replicas. */
void lower_recommendations(struct scale_memory *memory, uint32_t most);
/* Returns true if the policy's result `proposed` for the given window depends
 * on `current_replicas`. Such a step compounds if it is repeated before the
 * previous one has had its effect; an absolute proposal does not. */
bool is_relative_step(const struct scale_input *in, bool short_window, uint32_t proposed);

#define GUARD(name, description) guard_function guard_##name;
#include "decision/guards/guard.def"

/* Records a scaling event of `n` replicas at `now_ns`, in slots that divide
 * `period_ns`. Drops events older than the period. */
void events_add(struct scale_event *events, unsigned *n_events, uint32_t n, int64_t now_ns,
    int64_t period_ns);
/* Returns the replicas of all events in (now - period, now]. */
uint64_t events_sum(const struct scale_event *events, unsigned n_events, int64_t now_ns,
    int64_t period_ns);
