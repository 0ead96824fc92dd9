/* The pause after a false alarm, which surges of CPU and of gauges share.
 *
 * Suppose that a job downloads and computes for 3 s a minute in every replica. Each run looks like
 * a surge. The first one doubles the replicas, and they go back as those of a burst. Such surges
 * then wait for the tick for at least ten minutes, so the job costs 1.1 times the replicas instead
 * of twice as many. Arriving calls are measured work, and are never paused.
 *
 * The false alarm may also have been a burst of calls, and a lasting rise may follow it. The first
 * pause therefore lets a surge of CPU pass once it has filled most of ten seconds. If that is a
 * false alarm too, none passes. Some of its replicas then stay for the stabilization. */
#pragma once

#include "decision/guards/burst.h"

struct scale_input;

/* All zeros is a target without a recent surge. */
struct surge_pause {
	int64_t surged_ns; /* The start of a surge that may yet prove to be a false alarm, or 0. */
	uint32_t from; /* The size before it. */
	int64_t until_ns; /* The end of the pause, or 0. */
	bool
	    is_repeated; /* The surge, or that which caused the pause, began in an earlier pause. */
};

/* Records an evaluation that has decided on `desired`, and has advanced `burst`. It is pure. */
void surge_pause_advance(struct surge_pause *pause, const struct scale_input *in,
    const struct burst *burst, uint32_t desired);

/* Stops watching the recorded surge. A pause continues. */
void surge_pause_forget_surge(struct surge_pause *pause);
