/* Benchmark runner modeled on Go's testing.B. It repeats an operation for about
 * one second and prints the results in OPA's formats. */
#pragma once

#include "cli/core/command.h"
#include "rego/tool.h"

enum measure_format { MEASURE_PRETTY, MEASURE_JSON, MEASURE_GOBENCH };

struct measure_options {
	bool memory; /* report memory use */
	/* Name under which to report a histogram of the times, or NULL. */
	const char *histogram;
	/* Name under which to repeat the time per operation, or NULL. */
	const char *timer;
};
#define MEASURE_TIMER "timer_rego_query_eval_ns"

enum { MEASURE_SERIES_MAX = 8 };

/* A series that the operation reports itself, such as a server timer. */
struct measure_series {
	const char *name;
	struct times times;
};

struct measure_stats {
	uint64_t total_ns, bytes, allocs;
	struct times times; /* one sample per iteration */
	/* If present, these are reported instead of `times`. */
	struct measure_series series[MEASURE_SERIES_MAX];
	size_t n_series;
};

/* Runs one iteration and adds its memory use to `stats->bytes`. */
typedef enum err measure_fn(void *data, struct measure_stats *stats);
/* Calls `once` in growing batches until a batch takes one second, and stores
 * that batch's statistics. Stops at the first error and returns it. */
[[nodiscard]] enum err measure(measure_fn *once, void *data, struct measure_stats *ret);
/* Adds a sample to the series `name`. A new name is copied to `arena`. Series
 * beyond MEASURE_SERIES_MAX are dropped. */
void measure_add(struct measure_stats *measured, struct arena *arena, struct str name,
    uint64_t value);

/* Appends the results as compact JSON, without histograms. */
void measure_json(const struct measure_stats *measured, const struct measure_options *opts,
    struct arena *arena, struct buf *out);
/* Appends the results in `format`. `name` is the name for gobench, such as
 * "BenchmarkX". */
void measure_print(struct measure_stats *measured, const struct measure_options *opts,
    enum measure_format format, const char *name, struct arena *arena, struct buf *out);
