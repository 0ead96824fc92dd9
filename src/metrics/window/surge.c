/* Change detection for a target's gauges: the last two seconds against the mean and the peak of
 * the minute before them. The peak accounts for whatever noise and bursts the gauge usually has.
 * arrivals.c examines the calls. The CPU needs more evidence (cpu_meter.h), because garbage
 * collection looks like a surge.
 *
 * Ingestion applies only a loose test in constant time, which selects the keys to examine. */
#include "metrics/window/internal.h"

enum { BASELINE_MIN = 5 }; /* Samples, of which the highest is the peak. */
#define SURGE_FACTOR 1.5 /* Of the mean: halfway to a doubling, and five times the tolerance. */
#define HINT_FACTOR 1.25 /* Of one earlier sample, which may be above the mean. */

struct baseline {
	double low, mean, peak;
	unsigned n;
};

static void
baseline_add(struct baseline *b, double value)
{
	b->low = b->n == 0 ? value : MIN(b->low, value);
	b->peak = MAX(b->peak, value);
	b->mean += (value - b->mean) / ++b->n;
}

/* The peak of a minute is about 2.3 standard deviations above the mean, so this asks for 4.6.
 * That is very rare for independent normal noise. Real load has bursts, and one that exceeds
 * those of the last minute by this much passes the test. */
static bool
is_surge(const struct baseline *b, double level)
{
	return b->n >= BASELINE_MIN && level >= SURGE_FACTOR * b->mean &&
	    level - b->peak > b->peak - b->mean;
}

/* -- Ingestion -- */

void
window_store_on_event(struct window_store *store, window_event_fn *fn, void *arg)
{
	store->on_event = fn;
	store->on_event_arg = arg;
}

void
window_store_raise_event(const struct window_store *store, struct str key)
{
	if (store->on_event != NULL)
		store->on_event(store->on_event_arg, key, false);
}

static bool
may_surge(const struct series *series, const struct part *part, int64_t at)
{
	for (size_t i = 0; i < series->n_gauges; i++) {
		double before = gauge_sample(part, i, at - SURGE_RECENT_S);

		if (before < 0)
			before = gauge_sample(part, i, at - SURGE_RECENT_S + 1);
		if (before > 0 && gauge_sample(part, i, at) >= HINT_FACTOR * before)
			return true;
	}
	return arrivals_may_surge(series, at + 1);
}

void
events_notify(const struct window_store *store, const struct series *series,
    const struct part *part, const struct metric_bucket *bucket, int64_t at)
{
	if (store->on_event != NULL &&
	    (series->is_circuit ? part->processes_changed : may_surge(series, part, at)))
		store->on_event(store->on_event_arg, bucket->key, series->is_circuit);
}

/* -- Queries -- */

/* Returns true if the gauge has a source that repeats each sample until the next one
 * (collect/rate_smoothing.c). */
static bool
gauge_repeats(const struct series *series, size_t gauge, int64_t at_s)
{
	const int64_t *source_s;

	if (series->samples == NULL)
		return false;
	source_s = series->samples[MEASURE_GAUGE + gauge].source_s;
	return MAX(source_s[METRIC_SOURCE_SCRAPE],
		   MAX(source_s[METRIC_SOURCE_REMOTE_WRITE], source_s[METRIC_SOURCE_OTLP])) >
	    MAX(at_s - WINDOW_EXACT_S, (int64_t)0);
}

/* Returns the lower of an agent's last two samples, and sets its baseline. If the source
 * `repeats`, only another value is another sample. */
static double
gauge_level(const struct part *part, size_t gauge, bool repeats, int64_t at_s, struct baseline *ret)
{
	struct baseline last = { .n = 0 };

	*ret = last;
	for (int64_t s = at_s - 1; s >= at_s - WINDOW_EXACT_S; s--) {
		double value = gauge_sample(part, gauge, s);

		if (value >= 0 && last.n < 2 && !(repeats && last.n == 1 && value == last.low))
			baseline_add(&last, value);
		if (value >= 0 && s < at_s - SURGE_RECENT_S)
			baseline_add(ret, value);
	}
	return last.low;
}

/* Returns the gauge's value in a surge, or 0. A queue that was empty within the minute fills
 * in batches, so it has none. */
static double
gauge_surge(const struct series *series, size_t gauge, int64_t at_s)
{
	enum metric_merge merge = series->gauges[gauge].merge;
	struct baseline all = { .n = 0 }, own, levels = { .n = 0 };
	bool repeats = gauge_repeats(series, gauge, at_s);
	double level = 0;
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&series->parts, &i)) != NULL;) {
		const struct part *part = e->data;
		double value = gauge_level(part, gauge, repeats, at_s, &own);

		if (own.n == 0 || reporter_has_left(part->agent, at_s))
			continue;
		baseline_add(&levels, value);
		level += value;
		if (merge == METRIC_MERGE_SUM)
			all = (struct baseline){ all.low + own.low, all.mean + own.mean,
				all.peak + own.peak, MAX(all.n, own.n) };
		else
			all = (struct baseline){ MAX(all.low, own.low), MAX(all.mean, own.mean),
				MAX(all.peak, own.peak), MAX(all.n, own.n) };
	}
	if (merge != METRIC_MERGE_SUM)
		level = merge == METRIC_MERGE_MAX ? levels.peak : levels.low;
	else if (levels.n >= WINDOW_CAP_AGENTS)
		level = MIN(level, 2 * (level - levels.peak));
	return all.low > 0 && is_surge(&all, level) ? level : 0;
}

/* Returns the end of the last second that all agents have reported. Without some agent's part of a
 * second, the count would rise in several steps. */
static int64_t
reported_until(const struct series *series, int64_t now_s)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&series->parts, &i)) != NULL;) {
		const struct presence *presence = &((const struct part *)e->data)->presence;

		if (presence_at(presence, now_s - 2) && !presence_at(presence, now_s - 1))
			return now_s - 1;
	}
	return now_s;
}

struct window_inflow
window_store_inflow(const struct window_store *store, struct str key, int64_t now_s)
{
	const struct series *series = map_get(&store->keys, key);

	if (series == NULL || series->is_circuit)
		return (struct window_inflow){ .rate = 0 };
	return arrivals_inflow(series, reported_until(series, now_s));
}

void
window_surge(const struct window_store *store, struct str key, int64_t now_s,
    struct window_surge *ret)
{
	const struct series *series = map_get(&store->keys, key);
	int64_t at_s;

	if (series == NULL || series->is_circuit)
		return;
	at_s = reported_until(series, now_s);
	arrivals_find_surge(series, at_s, ret);
	for (size_t i = 0; i < series->n_gauges; i++) {
		double value = gauge_surge(series, i, at_s);

		if (value > 0)
			ret->gauges[ret->n_gauges++] = (struct metric_gauge){
				str_from_c(series->gauges[i].name), value
			};
	}
}
