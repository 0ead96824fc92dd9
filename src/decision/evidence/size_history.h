/* The recent numbers of ready replicas, which tell the size that a metric describes.
 *
 * Four replicas became eight at 0:20. Until 1:20, a window of a minute describes from 4 to 8
 * replicas.
 *
 * The functions are pure. The history is part of the guards' state (decision/scaling.h). */
#pragma once

#include "decision/scaling.h"

/* New replicas need this long to warm up and to work off a queue, so even the short window may show
 * the old size until then. It is the default `window`. With a wait of only 10 s, a policy of steps
 * used 17% more replica-hours in the harm search. */
enum { SIZE_SETTLE_S = 60 };

/* Returns SIZE_SETTLE_S, or the `window` of a target that has chosen a shorter one. */
int64_t size_history_settle_s(const struct scale_settings *settings);

/* Records the ready replicas of this tick. A second call at the same tick changes nothing. */
void size_history_record(struct size_history *history, const struct scale_input *in);

/* Returns the fewest and the most ready replicas that the metrics of a window may describe. */
struct size_range size_history_range(const struct size_history *history,
    const struct scale_input *in, int64_t window_s);

/* Returns the replicas that an average over the last `window_s` describes. */
double size_history_mean(const struct size_history *history, const struct scale_input *in,
    int64_t window_s);
