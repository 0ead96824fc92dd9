/* The state machine that tells a short burst of calls or of CPU from a lasting surge.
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
 * In ENDED, the stabilization window keeps only the size from before the burst. A doubling for CPU
 * is a guess, so the window also forgets it after the minute in HIGH, when the ticks can measure
 * the need. The policy still decides how many replicas go. The functions are pure. */
#pragma once

#include "base/base.h"

enum burst_phase { BURST_NONE, BURST_HIGH, BURST_ENDED };

/* All zeros is a target without a recent surge. */
struct burst {
	enum burst_phase phase;
	int64_t since_ns; /* The start of the phase. */
	uint32_t from; /* The size before the surge; 0 if its replicas do not go back early. */
	uint32_t end_rate; /* The surge has ended below this rate. */
	bool is_of_cpu; /* The rates are those of the CPU, and not of the arrivals. */
};

/* The load of one evaluation: the arriving calls per second, or the CPU of all replicas in
 * thousandths of a core. */
struct burst_rates {
	double surge, usual; /* As in struct window_surge; 0 at a tick. */
	double recent; /* The mean of the last ten seconds; negative if it is unknown. */
};

/* Advances the machine by one evaluation. If a surge begins, it may later return to `from`.
 * Returns the most replicas that the stabilization window may keep, or 0 if it may keep all. */
uint32_t burst_advance(struct burst *burst, const struct burst_rates *arrivals,
    const struct burst_rates *cpu, uint32_t from, int64_t now_ns);

/* Ends the early return, if one has begun: the need for more replicas has another cause. */
void burst_note_scale_out(struct burst *burst);
