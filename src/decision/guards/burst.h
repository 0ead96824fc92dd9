/* The state machine that tells a short burst of calls from a lasting surge.
 *
 * The policy orders replicas after only two seconds of a surge, so many of those orders turn out to
 * be for a burst. The stabilization window would keep their replicas for minutes. A burst of 3 s in
 * every five minutes would then cost 1.4 times as much as under the HPA, which does not see it.
 *
 *            a surge adds replicas           the arrivals are back
 *     NONE -------------------------> HIGH -------------------------> ENDED
 *      ^                               | ^                             | |
 *      +-------------------------------+ +-----------------------------+ |
 *      |     after a minute                  they rise again             |
 *      +-----------------------------------------------------------------+
 *            after two minutes
 *
 * In ENDED, the stabilization window keeps only the size from before the burst.
 * The policy still decides how many replicas go. The functions are pure. */
#pragma once

#include "base/base.h"

enum burst_phase { BURST_NONE, BURST_HIGH, BURST_ENDED };

/* All zeros is a target without a recent surge. */
struct burst {
	enum burst_phase phase;
	int64_t since_ns; /* The start of the phase. */
	uint32_t from; /* The size before the surge; 0 if its replicas do not go back early. */
	uint32_t end_rate; /* The surge has ended below this many calls per second. */
};

/* The arrivals of one evaluation, in calls per second. */
struct burst_rates {
	double surge, usual; /* As in struct window_surge; 0 at a tick. */
	double recent; /* As in struct window_arrivals. */
};

/* Advances the machine by one evaluation. If a surge begins, it may later return to `from`. */
void burst_advance(struct burst *burst, const struct burst_rates *rates, uint32_t from,
    int64_t now_ns);

/* Ends the early return, if one has begun: the need for more replicas has another cause. */
void burst_note_scale_out(struct burst *burst);

/* Returns the most replicas that the stabilization window may keep, or UINT32_MAX. */
uint32_t burst_kept_replicas(const struct burst *burst);
