/* Summary statistics (percentiles, mean, standard deviation) of repeated
 * timings, computed from a reservoir sample. */
#pragma once

#include "rego/tool/text_table.h"

enum { TIMES_SAMPLES_MAX = 1028 }; /* reservoir size, as in OPA */

/* A reservoir of durations in nanoseconds. Zero-initialize it. */
struct times {
	uint64_t n; /* durations added */
	uint64_t samples[TIMES_SAMPLES_MAX]; /* a uniform random sample */
	size_t n_samples;
};

/* The statistics, sorted by their names in the output. */
enum times_statistic {
	TIMES_75,
	TIMES_90,
	TIMES_95,
	TIMES_99,
	TIMES_99_9,
	TIMES_99_99,
	TIMES_COUNT,
	TIMES_MAX,
	TIMES_MEAN,
	TIMES_MEDIAN,
	TIMES_MIN,
	TIMES_STDDEV,
	TIMES__STATISTICS
};
extern const char *const times_names[TIMES__STATISTICS];

struct times_stats {
	double values[TIMES__STATISTICS];
};

/* Adds one duration to the reservoir. */
void times_add(struct times *times, uint64_t ns);
/* Computes the statistics, sorting the sample in place. The reservoir must not
 * be empty. */
struct times_stats times_summarize(struct times *times);

/* Appends the statistics as a JSON object. */
void times_json(const struct times_stats *stats, struct arena *arena, struct buf *out);
/* Adds the columns Min, Max, Mean, 90% and 99%, each with `n` rows. Values are
 * formatted as durations if `durations` is set, otherwise as nanoseconds. */
void times_columns(const struct times_stats *stats, size_t n, bool durations, struct table *table);
