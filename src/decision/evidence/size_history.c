/* The history of a target's ready replicas. size_history.h has an example. */
#include "decision/evidence/size_history.h"

/* New replicas need this long to warm up and to work off a queue, so even the short window may show
 * the old size until then. In the harm search, a minute lost half a point more calls under a policy
 * of steps, and 20 s let the CPU of a warm-up buy 22 times the need. */
enum { SETTLE_S = 30 };

int64_t
size_history_oldest_ns(const struct scale_input *in, int64_t window_s)
{
	int64_t settle_s = MIN(in->settings->window_s, (int64_t)SETTLE_S);
	int64_t range_s = MAX(MAX(window_s, settle_s), in->evidence.range_s);

	return in->tick_ns - S_TO_NS(range_s + in->evidence.delay_s);
}

/* Returns when the ready replicas reached their present number, which is some time since the last
 * tick. In doubt the smaller size counts for that time, so that no load is overestimated. */
static int64_t
change_time_ns(const struct size_history *h, const struct scale_input *in)
{
	/* A replica becomes ready later than it exists, at a time that the actuator omits. */
	if (in->ready_known && in->ready > h->ready)
		return in->tick_ns;
	return MIN(MAX(in->observed_since_ns, in->tick_ns - in->period_ns), in->tick_ns);
}

/* Appends the size that has just ended. A full list merges its last two entries into the smaller
 * size, which errs toward fewer steps out. */
static void
append_size(struct size_history *h, const struct scale_input *in)
{
	struct scale_event ended = { change_time_ns(h, in), h->ready };
	int64_t oldest_ns = size_history_oldest_ns(in,
	    MAX(in->settings->window_s, in->settings->short_window_s));
	unsigned kept = 0;

	for (unsigned i = 0; i < h->n_past; i++)
		if (h->past[i].end_ns > oldest_ns)
			h->past[kept++] = h->past[i];
	if (kept == SCALE_SLOTS_MAX) {
		kept--;
		ended.n = MIN(ended.n, h->past[kept].n);
	}
	h->past[kept] = ended;
	h->n_past = kept + 1;
}

void
size_history_record(struct size_history *h, const struct scale_input *in)
{
	if (!in->observed_known || serving_replicas(in) == h->ready)
		return;
	/* No average describes zero replicas. */
	if (h->ready != 0)
		append_size(h, in);
	h->ready = serving_replicas(in);
}

struct size_range
size_history_range(const struct size_history *h, const struct scale_input *in, int64_t window_s)
{
	struct size_range range = { h->ready, h->ready };

	for (unsigned i = 0; i < h->n_past; i++)
		if (h->past[i].end_ns > size_history_oldest_ns(in, window_s)) {
			range.low = MIN(range.low, h->past[i].n);
			range.high = MAX(range.high, h->past[i].n);
		}
	return range;
}

/* A load of 3 gives 2 replicas 150% for half of the window, and 6 replicas 50% for the rest. The
 * average is 100%, so it describes 3 replicas: the harmonic mean of the sizes. */
double
size_history_mean(const struct size_history *h, const struct scale_input *in, int64_t window_s)
{
	int64_t from_ns = in->tick_ns - S_TO_NS(window_s);
	double sum = 0; /* Of each time over its size. */

	for (unsigned i = 0; i < h->n_past; i++)
		if (h->past[i].end_ns > from_ns) {
			sum += (double)(h->past[i].end_ns - from_ns) / MAX(h->past[i].n, 1);
			from_ns = h->past[i].end_ns;
		}
	if (sum == 0 || h->ready == 0)
		return h->ready;
	sum += (double)MAX(in->tick_ns - from_ns, 0) / h->ready;
	return (double)S_TO_NS(window_s) / sum;
}
