/* Callbacks for the metric collector fuzzers. They abort if a collector emits a
 * sample that is out of range. */
#pragma once

#include <math.h>
#include <stdlib.h>

#include "metrics/collect/collect.h"

static inline void
must(bool condition)
{
	if (!condition)
		abort();
}

static inline bool
check_sample(void *arg, const struct metric_update *t)
{
	size_t i;

	UNUSED(arg);
	must(t->name.len >= 1 && t->name.len <= COLLECTOR_NAME_MAX);
	must(t->sums.cpu_sum >= 0 && t->sums.memory_sum >= 0);
	for (i = 0; i < t->n_latency; i++) {
		must(t->latency[i].index < HIST_BUCKETS);
		must(t->latency[i].count >= 1);
		must(i == 0 || t->latency[i - 1].index < t->latency[i].index);
	}
	for (i = 0; i < t->n_gauges; i++)
		must(isfinite(t->gauges[i].value));
	return true;
}

static inline void
check_count(void *arg, const char *source, enum sample_outcome result, uint64_t n)
{
	UNUSED(arg);
	UNUSED(source);
	must(result < SAMPLE_OUTCOME__COUNT && n != 0);
}
