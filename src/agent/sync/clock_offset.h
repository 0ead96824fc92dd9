/* Estimates a controller's clock from round trips (Cristian's algorithm). Not thread-safe.
 *
 * The controller reads its clock between a request and its response. The estimate changes only
 * as far as it contradicts that, so no delay is ever taken for an offset. It is relative to the
 * monotonic clock, so a step of the agent's wall clock needs no new round trip. */
#pragma once

#include "base/base.h"

struct clock_offset {
	int64_t ns; /* The controller's wall clock minus the agent's monotonic clock. */
	int64_t skew_s; /* The last result of clock_offset_skew_s(). */
};

/* Records that the controller's clock showed `time_ns` between two monotonic times. Ignores an
 * absent time, and one that could overflow. */
static inline void
clock_offset_update(struct clock_offset *offset, int64_t sent_ns, int64_t time_ns,
    int64_t received_ns)
{
	if (time_ns > 0 && time_ns < INT64_MAX / 2)
		offset->ns = MIN(MAX(offset->ns, time_ns - received_ns), time_ns - sent_ns);
}

/* Returns the whole seconds by which the agent's wall clock is ahead. Each change repeats or
 * skips a second of metrics, so the rounding has a hysteresis of a quarter of a second. */
static inline int64_t
clock_offset_skew_s(struct clock_offset *offset, int64_t wall_ns, int64_t mono_ns)
{
	int64_t error_ns = wall_ns - mono_ns - offset->ns - offset->skew_s * NS_PER_S;

	offset->skew_s += (error_ns + (error_ns < 0 ? -NS_PER_S : NS_PER_S) / 4) / NS_PER_S;
	return offset->skew_s;
}
