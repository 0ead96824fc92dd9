/* Reservoir sampling and percentiles of timings, matching the histograms of the
 * go-metrics library that OPA uses. */
#include "rego/tool/timing_stats.h"

#include <math.h>
#include <stdlib.h>

#include "rego/tool/result_format.h"

const char *const times_names[TIMES__STATISTICS] = {
	[TIMES_75] = "75%",
	[TIMES_90] = "90%",
	[TIMES_95] = "95%",
	[TIMES_99] = "99%",
	[TIMES_99_9] = "99.9%",
	[TIMES_99_99] = "99.99%",
	[TIMES_COUNT] = "count",
	[TIMES_MAX] = "max",
	[TIMES_MEAN] = "mean",
	[TIMES_MEDIAN] = "median",
	[TIMES_MIN] = "min",
	[TIMES_STDDEV] = "stddev",
};

/* Uses Vitter's Algorithm R, so that every duration is equally likely to be in
 * the sample. */
void
times_add(struct times *times, uint64_t ns)
{
	uint64_t at = times->n_samples;

	if (at < TIMES_SAMPLES_MAX)
		times->n_samples++;
	else
		at = rng_mix(times->n) % (times->n + 1);
	if (at < TIMES_SAMPLES_MAX)
		times->samples[at] = ns;
	times->n++;
}

static int
compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

/* Interpolates linearly between the two nearest of the sorted samples. */
static double
percentile(const struct times *times, double p)
{
	double at = p * (double)(times->n_samples + 1), low;
	size_t i = (size_t)at;

	if (at < 1)
		return (double)times->samples[0];
	if (at >= (double)times->n_samples)
		return (double)times->samples[times->n_samples - 1];
	low = (double)times->samples[i - 1];
	return low + (at - floor(at)) * ((double)times->samples[i] - low);
}

struct times_stats
times_summarize(struct times *times)
{
	double n = (double)times->n_samples, mean = 0, squares = 0;

	qsort(times->samples, times->n_samples, sizeof(*times->samples), compare);
	for (size_t i = 0; i < times->n_samples; i++)
		mean += (double)times->samples[i] / n;
	for (size_t i = 0; i < times->n_samples; i++)
		squares += pow((double)times->samples[i] - mean, 2) / n;
	return (struct times_stats){ {
	    [TIMES_75] = percentile(times, 0.75),
	    [TIMES_90] = percentile(times, 0.90),
	    [TIMES_95] = percentile(times, 0.95),
	    [TIMES_99] = percentile(times, 0.99),
	    [TIMES_99_9] = percentile(times, 0.999),
	    [TIMES_99_99] = percentile(times, 0.9999),
	    [TIMES_COUNT] = (double)times->n,
	    [TIMES_MAX] = (double)times->samples[times->n_samples - 1],
	    [TIMES_MEAN] = mean,
	    [TIMES_MEDIAN] = percentile(times, 0.5),
	    [TIMES_MIN] = (double)times->samples[0],
	    [TIMES_STDDEV] = sqrt(squares),
	} };
}

/* -- output -- */

static void
add_number(double x, struct arena *arena, struct buf *out)
{
	value_to_json(value_number_from_double(arena, x), 0, out);
}

void
times_json(const struct times_stats *stats, struct arena *arena, struct buf *out)
{
	for (size_t i = 0; i < TIMES__STATISTICS; i++) {
		buf_printf(out, "%s\"%s\":", i > 0 ? "," : "{", times_names[i]);
		add_number(stats->values[i], arena, out);
	}
	buf_add_byte(out, '}');
}

void
times_columns(const struct times_stats *stats, size_t n, bool durations, struct table *table)
{
	static const struct {
		const char *head;
		enum times_statistic figure;
	} columns[] = { { "Min", TIMES_MIN }, { "Max", TIMES_MAX }, { "Mean", TIMES_MEAN },
		{ "90%", TIMES_90 }, { "99%", TIMES_99 } };

	for (size_t column = 0; column < ARRAY_LEN(columns); column++) {
		table_column(table, str_from_c(columns[column].head));
		for (size_t i = 0; i < n; i++) {
			double ns = stats[i].values[columns[column].figure];
			struct buf cell = { 0 };

			if (durations)
				report_duration((uint64_t)ns, &cell);
			else
				add_number(ns, table->arena, &cell);
			table_cell(table, buf_move(table->arena, &cell));
		}
	}
}
