/* Charts of numbers over time: in a terminal of braille dots, or as a picture.
 *
 * The lines of a chart have one scale. A terminal shows each below the other, so that
 * they can be told apart without colours; a picture has them in one frame. */
#pragma once

#include "value/value.h"

enum {
	CHART_LINES_MAX = 3,
	CHART_ROWS = 2, /* of a line in a terminal, of 4 dots each */
	CHART_COLUMN = 2, /* dots of one column there: as many points */
};

struct chart_line {
	const char *name;
	const double *points; /* NAN = not known */
};

struct chart {
	struct chart_line lines[CHART_LINES_MAX];
	size_t n_lines;
	size_t n; /* points of each line */
	const char *const *words; /* for 0, 1, ...; NULL = they are numbers */
};

/* What a circuit's line is of, from the bottom of its chart to the top: `words`. */
extern const char *const chart_states[];
/* A value as a point: a number, or the place of such a word; else NAN. */
double chart_point(struct value v);

/* The lines of a terminal: what each was last, at least and at most, and its dots. */
void chart_write(const struct chart *chart, bool colours, struct buf *out);

/* A whole SVG file. `from` and `to` stand below the lines. */
void chart_svg(const char *title, const char *from, const char *to,
    const struct chart charts[], size_t n, struct buf *out);
