/* Measuring something that is done again and again, as Go's benchmarks do:
 * so often that it takes a second, and told in their formats. */
#pragma once

#include "cli/core/command.h"
#include "rego/tool.h"

enum measure_format { MEASURE_PRETTY, MEASURE_JSON, MEASURE_GOBENCH };

struct measure_how {
	bool memory; /* tell of memory, too */
	/* Tell how the times are distributed, under this name; NULL = not. */
	const char *histogram;
	/* Tell how long it takes once more, under this name; NULL = not. */
	const char *timer;
};
#define MEASURE_TIMER "timer_rego_query_eval_ns"

enum { MEASURE_SERIES_MAX = 8 };

/* Of something that what is measured tells of itself. */
struct measure_series {
	const char *name;
	struct times times;
};

struct measured {
	uint64_t total_ns, bytes, allocs;
	struct times times; /* as many as it was done */
	/* Where there are any, their distributions are told instead of that of `times`. */
	struct measure_series series[MEASURE_SERIES_MAX];
	size_t n_series;
};

/* Does it once, and adds to `bytes` what memory it needed. */
typedef enum err measure_fn(void *data, struct measured *so_far);
/* Does it until it took a second in all; what it fails with ends the measuring. */
MUST_CHECK enum err measure(measure_fn *once, void *data, struct measured *ret);
/* One more value of a series. A new one's name is copied to `arena`. */
void measure_add(struct measured *measured, struct arena *arena, struct str name,
    uint64_t value);

/* Appends it as compact JSON, without how its times are distributed. */
void measure_json(const struct measured *measured,
    const struct measure_how *how, struct arena *arena, struct buf *out);
/* Appends it. `name` is what gobench calls it: "BenchmarkX". */
void measure_print(struct measured *measured, const struct measure_how *how,
    enum measure_format format, const char *name, struct arena *arena,
    struct buf *out);
