/* Recognizes a false alarm, and sets the length of the pause. surge_pause.h has an example. */
#include "decision/guards/surge_pause.h"

#include <math.h>

#include "base/clock.h"
#include "decision/scaling.h"

enum {
	PAUSE_MIN_S = 600, /* Ten times the minute in which a burst ends. */
	/* The pause is this many times as long as the needless replicas ran, so repeated false
	 * alarms hold them for at most a seventh of the time. */
	PAUSE_FACTOR = 6,
	/* A burst stays in the metrics for this long, and the stabilization follows. Replicas that
	 * have outlasted both were needed. */
	BURST_IN_METRICS_S = 180,
	LASTING_S = 50, /* The last tick within the minute of a burst is at least this late. */
};
/* Of the size before the surge. The load may have grown that much by itself. */
#define RETURN_FACTOR 1.25

/* A surge lifts the pause in which it begins, so a pause is that of the recorded surge. */
static bool
is_false_alarm(const struct surge_pause *p)
{
	return p->surged_ns != 0 && p->until_ns != 0;
}

static void
begin_pause(struct surge_pause *p, int64_t now_ns)
{
	int64_t least_s = p->is_repeated ? 2 * PAUSE_MIN_S : PAUSE_MIN_S; /* For both alarms. */

	p->until_ns = now_ns + MAX(least_s * NS_PER_S, PAUSE_FACTOR * (now_ns - p->surged_ns));
}

/* Returns true if the traffic has kept the added replicas busy for about a minute. Full replicas
 * prove nothing, because a job may be running at that moment. */
static bool
has_cpu_lasted(const struct scale_input *in, const struct burst *burst)
{
	bool is_measured = in->cpu.recent >= 0 && isfinite(in->cpu.recent);

	return burst->is_of_cpu && burst->phase == BURST_HIGH && is_measured &&
	    in->tick_ns - burst->since_ns >= LASTING_S * NS_PER_S;
}

void
surge_pause_advance(struct surge_pause *p, const struct scale_input *in, const struct burst *burst,
    uint32_t desired)
{
	int64_t now_ns = in->tick_ns;
	int64_t proof_s = BURST_IN_METRICS_S + in->settings->scale_down_stabilization_s;
	bool has_cpu_fallen = burst->is_of_cpu && burst->phase == BURST_ENDED &&
	    burst->since_ns == now_ns;
	bool has_size_returned = desired < in->desired && desired <= RETURN_FACTOR * p->from;
	bool is_proven = now_ns - p->surged_ns > proof_s * NS_PER_S || has_cpu_lasted(in, burst);

	if (in->may_be_false_alarm && desired > in->desired &&
	    (p->surged_ns == 0 || p->until_ns != 0)) {
		*p = (struct surge_pause){ .surged_ns = now_ns,
			.from = in->desired,
			.is_repeated = now_ns < p->until_ns };
		return;
	}
	/* The pause lasts until the size changes. If the CPU of a replica does not depend on the
	 * size, each further false alarm would double that for good. */
	if (is_false_alarm(p) && desired == in->desired) {
		if (p->until_ns - now_ns < PAUSE_MIN_S * NS_PER_S / 2)
			p->until_ns = now_ns + PAUSE_MIN_S * NS_PER_S;
		return;
	}
	if (!is_proven && (has_cpu_fallen || has_size_returned))
		begin_pause(p, now_ns);
	if (is_proven || has_size_returned || (is_false_alarm(p) && desired != in->desired))
		surge_pause_forget_surge(p);
	if (p->surged_ns == 0 && now_ns >= p->until_ns)
		*p = (struct surge_pause){ .until_ns = 0 };
}

void
surge_pause_forget_surge(struct surge_pause *p)
{
	p->surged_ns = 0;
	p->from = 0;
}
