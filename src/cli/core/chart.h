/* Time series charts, rendered as Unicode braille for terminals or as SVG.
 *
 * All lines of a chart share one scale. A terminal stacks them, so that they
 * can be distinguished without color. SVG draws them in one frame. */
#pragma once

#include "value/value.h"

enum {
	CHART_LINES_MAX = 3,
	CHART_ROWS = 2, /* terminal rows per line, 4 dots each */
	CHART_COLUMN = 2, /* points per terminal column */
};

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

/* Appends the chart as terminal text. Each line gets a legend with its last,
 * minimum and maximum values, followed by its braille graph. */
void chart_write(const struct chart *chart, bool color, struct buf *out);

/* Appends a complete SVG document with `n` charts. `from` and `to` label the
 * time axis. */
void chart_svg(const char *title, const char *from, const char *to, const struct chart charts[],
    size_t n, struct buf *out);
