/* Renders time series as SVG step charts. */
#include "cli/core/chart.h"

#include <assert.h>
#include <math.h>

/* Value range of one or more lines. It is empty if `low` exceeds `high`. */
struct range {
	double low, high;
};

static void
range_add(struct range *range, const struct chart *chart, size_t line)
{
	for (size_t i = 0; i < chart->n; i++) {
		double point = chart->lines[line].points[i];

		if (isnan(point))
			continue;
		range->low = fmin(range->low, point);
		range->high = fmax(range->high, point);
	}
}

/* Returns the chart's scale. It includes 0, so that heights are proportional to
 * values. */
static struct range
chart_scale(const struct chart *chart)
{
	struct range scale = { .low = 0, .high = 0 };

	for (size_t i = 0; i < chart->n_lines; i++)
		range_add(&scale, chart, i);
	if (chart->labels != NULL)
		while (chart->labels[(size_t)scale.high + 1] != NULL)
			scale.high++;
	if (scale.high <= scale.low)
		scale.high = scale.low + 1;
	return scale;
}

/* Scales a point to a height between 0 and `max`. */
static double
scale_point(const struct range *scale, double point, double max)
{
	return (point - scale->low) / (scale->high - scale->low) * max;
}

static void
add_point(const struct chart *chart, double point, struct buf *out)
{
	if (chart->labels != NULL)
		buf_add_c(out, chart->labels[(size_t)point]);
	else
		buf_printf(out, fabs(point) >= 100 ? "%.0f" : "%.3g", point);
}

/* Appends a line's last value and range. */
static void
add_legend(const struct chart *chart, size_t line, struct buf *out)
{
	struct range range = { .low = INFINITY, .high = -INFINITY };
	double last;

	range_add(&range, chart, line);
	if (range.low > range.high) {
		buf_add_c(out, "no data");
		return;
	}
	last = chart->lines[line].points[chart->n - 1];
	if (isnan(last))
		buf_add_c(out, "no current value");
	else
		add_point(chart, last, out);
	if (range.low == range.high && !isnan(last))
		return;
	buf_add_c(out, " (");
	add_point(chart, range.low, out);
	buf_add_c(out, " to ");
	add_point(chart, range.high, out);
	buf_add_c(out, ")");
}

/* -- SVG ------------------------------------------------------------------ */

enum {
	SVG_WIDTH = 900,
	SVG_HEIGHT = 110, /* per chart, including its legend */
	SVG_EDGE = 20,
	SVG_AXIS = 80, /* position of the y-axis, with its labels to the left */
	SVG_LINE = 20, /* height of a line of text */
};

static const char *const svg_colors[CHART_LINES_MAX] = { "#1f5fbf", "#b86e00", "#2a8a3e" };

static void
add_escaped(const char *text, struct buf *out)
{
	for (; *text != '\0'; text++)
		if (strchr("<>&\"", *text) != NULL)
			buf_printf(out, "&#%d;", *text);
		else
			buf_add_byte(out, *text);
}

/* Appends a line as a step path, in which each value lasts until the next point. */
static void
svg_path(const struct chart *chart, size_t line, const struct range *scale, double top,
    struct buf *out)
{
	const double *points = chart->lines[line].points;
	double step_width = (double)(SVG_WIDTH - SVG_AXIS - SVG_EDGE) / (double)chart->n;
	double height = SVG_HEIGHT - SVG_LINE - SVG_EDGE;
	bool pen_down = false;
	size_t next;

	buf_printf(out, "<path fill=\"none\" stroke=\"%s\" stroke-width=\"1.5\" d=\"",
	    svg_colors[line]);
	for (size_t i = 0; i < chart->n; i = next) {
		double point = points[i];

		next = i + 1;
		while (next < chart->n && points[next] == point)
			next++;
		if (!isnan(point))
			buf_printf(out, "%c%.1f %.1fh%.1f", pen_down ? 'L' : 'M',
			    SVG_AXIS + (double)i * step_width,
			    top + height - scale_point(scale, point, height),
			    (double)(next - i) * step_width);
		pen_down = !isnan(point);
	}
	buf_add_c(out, "\"/>\n");
}

/* Appends the y-axis, with a label and a grid line at its ends and its middle, or at
 * each named value. */
static void
svg_axis(const struct chart *chart, const struct range *scale, int top, struct buf *out)
{
	const int height = SVG_HEIGHT - SVG_LINE - SVG_EDGE;
	int steps = chart->labels != NULL ? (int)scale->high : 2;

	buf_printf(out, "<path stroke=\"#ccc\" d=\"M%d %dv%d\"/>\n", SVG_AXIS, top, height);
	for (int i = 0; i <= steps; i++) {
		int y = top + height - height * i / steps;

		buf_printf(out,
		    "<path stroke=\"%s\" d=\"M%d %dH%d\"/>\n"
		    "<text x=\"%d\" y=\"%d\" fill=\"#666\" text-anchor=\"end\">",
		    i == 0 ? "#ccc" : "#eee", SVG_AXIS, y, SVG_WIDTH - SVG_EDGE, SVG_AXIS - 6,
		    y + 4);
		add_point(chart, scale->low + (scale->high - scale->low) * i / steps, out);
		buf_add_c(out, "</text>\n");
	}
}

static void
svg_chart(const struct chart *chart, int top, struct buf *out)
{
	const struct range scale = chart_scale(chart);

	assert(chart->n_lines <= CHART_LINES_MAX);
	buf_printf(out, "<text x=\"%d\" y=\"%d\">", SVG_AXIS, top + SVG_LINE - 6);
	for (size_t i = 0; i < chart->n_lines; i++) {
		buf_printf(out, "<tspan fill=\"%s\">", svg_colors[i]);
		add_escaped(chart->lines[i].name, out);
		buf_add_c(out, ": ");
		add_legend(chart, i, out);
		buf_add_c(out, "</tspan>\n\t");
	}
	buf_add_c(out, "</text>\n");
	svg_axis(chart, &scale, top + SVG_LINE, out);
	for (size_t i = 0; i < chart->n_lines; i++)
		svg_path(chart, i, &scale, top + SVG_LINE, out);
}

void
chart_svg(const char *title, const char *from, const char *to, const struct chart charts[],
    size_t n, struct buf *out)
{
	int top = 2 * SVG_LINE, bottom = top + (int)n * SVG_HEIGHT;

	buf_printf(out,
	    "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" height=\"%d\" viewBox=\"0 0 %d "
	    "%d\" font-family=\"sans-serif\" font-size=\"13\">\n"
	    "<rect width=\"100%%\" height=\"100%%\" fill=\"#fff\"/>\n"
	    "<text x=\"%d\" y=\"%d\" font-weight=\"bold\">",
	    SVG_WIDTH, bottom + SVG_LINE, SVG_WIDTH, bottom + SVG_LINE, SVG_EDGE, SVG_LINE + 4);
	add_escaped(title, out);
	buf_add_c(out, "</text>\n");
	for (size_t i = 0; i < n; i++)
		svg_chart(&charts[i], top + (int)i * SVG_HEIGHT, out);
	buf_printf(out, "<text x=\"%d\" y=\"%d\" fill=\"#666\">", SVG_AXIS, bottom);
	add_escaped(from, out);
	buf_printf(out, "</text>\n<text x=\"%d\" y=\"%d\" fill=\"#666\" text-anchor=\"end\">",
	    SVG_WIDTH - SVG_EDGE, bottom);
	add_escaped(to, out);
	buf_add_c(out, "</text>\n</svg>\n");
}

/* -- Points --------------------------------------------------------------- */

const char *const chart_states[] = { "closed", "half_open", "open", NULL };

double
chart_point(struct value v)
{
	if (value_is_number(v))
		return value_to_double(v);
	for (int i = 0; v.tag == VALUE_STRING && chart_states[i] != NULL; i++)
		if (str_eq_c(value_str(v), chart_states[i]))
			return i;
	return NAN;
}
