/* The recent numbers of ready replicas, which tell the size that a metric describes.
 *
 * Four replicas became eight at 0:20. Until 1:20, a window of a minute describes from 4 to 8
 * replicas.
 *
 * The functions are pure. The history is part of the guards' state (decision/scaling.h). */
#pragma once

#include "decision/scaling.h"

/* Returns the earliest time that the metrics of a window may describe. */
int64_t size_history_oldest_ns(const struct scale_input *in, int64_t window_s);

/* Records the ready replicas of this tick. A second call at the same tick changes nothing. */
void size_history_record(struct size_history *history, const struct scale_input *in);

/* Returns the fewest and the most ready replicas that the metrics of a window may describe. */
struct size_range size_history_range(const struct size_history *history,
    const struct scale_input *in, int64_t window_s);

/* Returns the replicas that an average over the last `window_s` describes. */
double size_history_mean(const struct size_history *history, const struct scale_input *in,
    int64_t window_s);
