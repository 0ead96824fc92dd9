/* Tracks the age, sampling interval and source of each metric of a target, with
 * one presence bitmap per metric. Samples at or after the end of a window do not
 * count, so members that evaluate the same tick at different times agree. */
#include "metrics/window/internal.h"

enum { BITS = 64 };

const char *
metric_source_name(enum metric_source source)
{
	static const char *const names[METRIC_SOURCE__COUNT] = {
		[METRIC_SOURCE_UNKNOWN] = "unknown",
		[METRIC_SOURCE_PUSH] = "push",
		[METRIC_SOURCE_SCRAPE] = "scrape",
		[METRIC_SOURCE_REMOTE_WRITE] = "remote_write",
		[METRIC_SOURCE_OTLP] = "otlp",
		[METRIC_SOURCE_STATSD] = "statsd",
		[METRIC_SOURCE_CGROUP] = "cgroup",
		[METRIC_SOURCE_PROCFS] = "procfs",
		[METRIC_SOURCE_PROMQL] = "promql",
	};

	return names[source];
}

/* -- Ingestion -- */

static void
log_add(struct sample_log *log, enum metric_source source, int64_t at_s)
{
	int64_t shift = at_s - log->last_s;

	log->source_s[source] = MAX(log->source_s[source], at_s);
	if (shift <= -BITS) {
		log->older_s = MAX(log->older_s, at_s);
	} else if (shift <= 0) {
		log->bits |= UINT64_C(1) << -shift;
	} else if (shift >= BITS) {
		log->older_s = log->last_s;
		log->last_s = at_s;
		log->bits = 1;
	} else {
		uint64_t dropped = log->bits >> (BITS - shift);

		if (dropped != 0)
			log->older_s = at_s - BITS - __builtin_ctzll(dropped);
		log->last_s = at_s;
		log->bits = log->bits << shift | 1;
	}
}

static struct sample_log *
get_log(struct series *series, size_t measure)
{
	if (series->samples == NULL)
		series->samples = mem_calloc(MEASURE_GAUGE + series->n_gauges,
		    sizeof(*series->samples));
	return &series->samples[measure];
}

void
freshness_put(struct series *series, const struct metric_bucket *bucket, int64_t at)
{
	const bool has[MEASURE_GAUGE] = { [MEASURE_CALLS] = bucket->calls != METRIC_CALLS_UNKNOWN,
		[MEASURE_LATENCY] = bucket->n_latency != 0,
		[MEASURE_CPU] = bucket->sums.cpu_n != 0,
		[MEASURE_MEMORY] = bucket->sums.memory_n != 0 };

	for (size_t i = 0; !series->is_circuit && i < MEASURE_GAUGE; i++)
		if (has[i])
			log_add(get_log(series, i), bucket->sources[i], at);
}

void
freshness_put_gauge(struct series *series, size_t gauge, enum metric_source source, int64_t at)
{
	log_add(get_log(series, MEASURE_GAUGE + gauge), source, at);
}

void
freshness_clear_gauges(struct series *series)
{
	if (series->samples == NULL)
		return;
	series->samples = mem_realloc(series->samples,
	    (MEASURE_GAUGE + series->n_gauges) * sizeof(*series->samples));
	memset(series->samples + MEASURE_GAUGE, 0, series->n_gauges * sizeof(*series->samples));
}

/* -- Queries -- */

/* Returns the longest gap between the samples of `bits`, whose bit 0 is set.
 * Returns 0 if there is only one sample. */
static unsigned
longest_gap(uint64_t bits)
{
	unsigned longest = 0;

	if ((bits & (bits + 1)) == 0)
		return bits != 1; /* Every second has a sample. */
	for (bits >>= 1; bits != 0;) {
		unsigned gap = (unsigned)__builtin_ctzll(bits) + 1;

		longest = MAX(longest, gap);
		bits >>= gap;
	}
	return longest;
}

static struct metric_freshness
log_read(const struct sample_log *log, int64_t at_s)
{
	int64_t later = MAX(log->last_s - at_s + 1, (int64_t)0);
	uint64_t bits = later < BITS ? log->bits >> later : 0;
	struct metric_freshness ret = { .sample_s = log->older_s };

	if (bits != 0) {
		ret.sample_s = log->last_s - later - __builtin_ctzll(bits);
		ret.interval_s = longest_gap(bits >> __builtin_ctzll(bits));
	}
	if (ret.sample_s == 0 || ret.sample_s >= at_s)
		return (struct metric_freshness){ .sample_s = 0 };
	if (ret.interval_s == 0 || ret.interval_s > WINDOW_EXACT_S)
		ret.interval_s = WINDOW_EXACT_S;
	for (unsigned i = METRIC_SOURCE_UNKNOWN + 1; i < METRIC_SOURCE__COUNT; i++)
		if (log->source_s[i] != 0 && log->source_s[i] >= ret.sample_s - WINDOW_EXACT_S)
			ret.sources |= 1u << i;
	return ret;
}

void
window_freshness(const struct window_store *store, struct str key, int64_t at_s,
    struct window_freshness *ret)
{
	const struct series *series = map_get(&store->keys, key);

	*ret = (struct window_freshness){ .n_gauges = 0 };
	if (series == NULL || series->samples == NULL)
		return;
	for (size_t i = 0; i < MEASURE_GAUGE + series->n_gauges; i++)
		ret->measures[i] = log_read(&series->samples[i], at_s);
	for (; ret->n_gauges < series->n_gauges; ret->n_gauges++)
		ret->gauge_names[ret->n_gauges] = str_from_c(series->gauges[ret->n_gauges].name);
}
