/* The transitions of a burst. burst.h has the diagram. */
#include "decision/guards/burst.h"

#include <assert.h>
#include <math.h>

#include "base/clock.h"

enum { RECENT_S = 10 }; /* Before this time, the recent rate does not show all of a surge. */
/* Of the usual rate. Clients that wait for their answers, or a circuit, can hold the arrivals at
 * the capacity of the old replicas, which is at least 1.3 times that rate. */
#define END_FACTOR 1.25

#define TO(phase) (1u << BURST_##phase)
static const struct {
	unsigned next; /* The phases that may follow. */
	int64_t deadline_s;
} phases[] = {
	[BURST_NONE] = { TO(HIGH), 0 },
	/* A rise that has filled the default window is ordinary load. */
	[BURST_HIGH] = { TO(ENDED) | TO(NONE), 60 },
	/* The burst stays in that window for a minute, and Prometheus may be another one late. */
	[BURST_ENDED] = { TO(HIGH) | TO(NONE), 120 },
};
#undef TO

static void
enter(struct burst *b, enum burst_phase phase, int64_t now_ns)
{
	assert((phases[b->phase].next & 1u << phase) != 0);
	b->phase = phase;
	b->since_ns = now_ns;
	if (phase == BURST_NONE)
		memset(b, 0, sizeof(*b));
}

uint32_t
burst_advance(struct burst *b, const struct burst_rates *arrivals, const struct burst_rates *cpu,
    uint32_t from, int64_t now_ns)
{
	const struct burst_rates *rates = b->is_of_cpu ? cpu : arrivals;
	bool has_surge = arrivals->surge > 0 || cpu->surge > 0;
	bool is_high = has_surge || rates->recent >= b->end_rate;
	bool is_low = !is_high && rates->recent >= 0;
	/* The CPU also rises for a job or a cold replica, and the pause covers its next burst. */
	bool has_returned = b->is_of_cpu ? has_surge : is_high;
	uint32_t kept = 0;

	if (b->phase != BURST_NONE &&
	    now_ns - b->since_ns >= phases[b->phase].deadline_s * NS_PER_S) {
		kept = b->phase == BURST_HIGH && b->is_of_cpu ? b->from : 0;
		enter(b, BURST_NONE, now_ns);
	}
	if (b->phase == BURST_NONE && has_surge) {
		b->is_of_cpu = arrivals->surge == 0;
		rates = b->is_of_cpu ? cpu : arrivals;
		b->from = from;
		b->end_rate = (uint32_t)fmin(fmax(ceil(END_FACTOR * rates->usual), 0), UINT32_MAX);
		enter(b, BURST_HIGH, now_ns);
	} else if (b->phase == BURST_HIGH && is_low &&
	    now_ns - b->since_ns >= RECENT_S * NS_PER_S) {
		enter(b, BURST_ENDED, now_ns);
	} else if (b->phase == BURST_ENDED && has_returned) {
		/* Bursts that keep coming would each have to wait for new replicas. A doubling for
		 * CPU is a guess, of which surge_pause.h keeps only a part. */
		b->from = b->is_of_cpu ? b->from : 0;
		enter(b, BURST_HIGH, now_ns);
	}
	return b->phase == BURST_ENDED && !is_high ? b->from : kept;
}

void
burst_note_scale_out(struct burst *b)
{
	if (b->phase == BURST_ENDED)
		b->from = 0;
}
