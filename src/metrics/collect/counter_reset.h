/* Plausibility check for counter resets. Not thread-safe.
 *
 * After a restart, a counter's whole value is its increase. A counter also
 * decreases when an exporter briefly returns 0, when a sum loses one of its terms,
 * or when one address leads to several processes. Counting the whole value, or the
 * jump back, would then turn a process's lifetime into one burst of traffic. */
#pragma once

#include "base/base.h"

struct counter_trend { /* Zero-initialize it. */
	double rate; /* The last plausible increase per second. */
	bool was_reset; /* The last sample was lower than the one before. */
};

/* Records an increase over `elapsed_s` seconds. Returns false if it is at or right
 * after a reset and far above the earlier rate. The sample is then only a baseline. */
static inline bool
counter_trend_accept(struct counter_trend *trend, double increase, double elapsed_s, bool is_reset)
{
	enum { GROWTH_MAX = 10, RATE_MIN = 100 };
	double rate = increase / MAX(elapsed_s, 1.0);
	bool is_plausible = !(is_reset || trend->was_reset) ||
	    rate <= GROWTH_MAX * trend->rate + RATE_MIN;

	trend->was_reset = is_reset;
	if (is_plausible)
		trend->rate = rate;
	return is_plausible;
}
