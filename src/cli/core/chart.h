/* Time series charts in SVG. All lines of a chart share one frame and one scale. */
#pragma once

#include "value/value.h"

enum { CHART_LINES_MAX = 3 };

struct chart_line {
	const char *name;
	const double *points; /* NAN if unknown */
};

struct chart {
	struct chart_line lines[CHART_LINES_MAX];
	size_t n_lines;
	size_t n; /* points per line */
	const char *const *labels; /* labels for the values 0, 1, ...; NULL if numeric */
};

/* Labels of the circuit states from bottom to top, for use as `chart.labels`. */
extern const char *const chart_states[];
/* Converts a number or a circuit state name to a point. Returns NAN for any
 * other value. */
double chart_point(struct value v);

/* Appends a complete SVG document with `n` charts. `from` and `to` label the
 * time axis. */
void chart_svg(const char *title, const char *from, const char *to, const struct chart charts[],
    size_t n, struct buf *out);
