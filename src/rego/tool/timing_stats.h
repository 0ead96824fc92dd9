/* How the times of something that was done many times are distributed. */
#pragma once

#include "rego/tool/table.h"

enum { TIMES_KEPT_MAX = 1028 }; /* of all times, as many as opa keeps */

/* Starts zeroed. */
struct times {
	uint64_t n; /* that there were */
	uint64_t kept[TIMES_KEPT_MAX]; /* any of them with the same chance */
	size_t n_kept;
};

/* In the order of their names. */
enum times_figure {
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
	TIMES__FIGURES
};
extern const char *const times_names[TIMES__FIGURES];

struct times_figures {
	double values[TIMES__FIGURES];
};

void times_add(struct times *times, uint64_t ns);
/* Of at least one time. */
struct times_figures times_figures(struct times *times);

/* Appends them as a JSON object. */
void times_json(const struct times_figures *figures, struct arena *arena,
    struct buf *out);
/* Adds a column for each figure that people are shown, with a row for each of
 * the `n` figures: as durations, or as plain nanoseconds. */
void times_columns(const struct times_figures *figures, size_t n,
    bool durations, struct table *table);
