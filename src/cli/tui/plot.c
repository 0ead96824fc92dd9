/* regent target|circuit plot: draws the recent history and metrics of a target or circuit as
 * terminal charts or SVG. */
#include <math.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/core/chart.h"
#include "cli/client/client.h"
#include "cli/client/key_match.h"
#include "cli/tui/top_render.h"

enum {
	PLOT_COLUMNS = 80, /* width without a terminal */
	PLOT_COLUMNS_MAX = 540, /* a controller returns at most twice as many points */
	PLOT_SVG_POINTS = 430,
	PLOT_CHARTS_MAX = 65, /* a controller returns at most 64 metrics */
	PLOT_CHANGES_MAX = 12, /* most recent changes listed in text output */
	CLOCK_LEN = 5, /* length of "14:05" */
};

struct plot_options {
	struct client_options client;
	int64_t since_ns;
	unsigned output;
};

enum { PLOT_TEXT, PLOT_SVG };
static const char *const outputs[] = { "text", "svg", NULL };

#define AT(field) offsetof(struct plot_options, field)
static const struct option plot_table[] = {
	{ "since", 0, OPTION_DURATION, AT(since_ns), "DURATION",
	    "Plot this period, such as 30m or 7d (default 3h, the retention of plotted metrics)",
	    NULL },
	{ "output", 'o', OPTION_CHOICE, AT(output), "FORMAT", "Set the output format", outputs },
	CLIENT_OPTIONS,
	{ 0 },
};
#undef AT

static const struct plot_options defaults = { .since_ns = 3 * 3600 * NS_PER_S };

/* The controller's time series response. */
#define TIMESERIES(FIELD) \
	FIELD(from, I64, REQUIRED, "Unix seconds") \
	FIELD(to, I64, REQUIRED, "Unix seconds") \
	FIELD(step, I64, OPTIONAL, "seconds per point of a metric") \
	FIELD(measured_until, I64, OPTIONAL, "end of the last measured interval") \
	FIELD(current, MAP, OPTIONAL, "its values by metric name, unless it is too old") \
	FIELD(steps, LIST, REQUIRED, "rows indexed by STEP_*") \
	FIELD(signals, MAP, OPTIONAL, "points by metric name")
WIRE_STRUCT(timeseries, TIMESERIES)

struct plot {
	struct arena *arena;
	struct timeseries series;
	bool circuit;
	size_t n; /* points per line */
	struct chart charts[PLOT_CHARTS_MAX];
	size_t n_charts;
};

enum { /* Indexes into a step. STEP_TIME is in seconds after `from`. */
	STEP_TIME,
	STEP_STATE, /* circuits only */
	STEP_PROPOSED = 1, /* this and the following: targets only */
	STEP_DESIRED,
	STEP_OBSERVED,
	STEP_GUARD,
};

/* -- Points --------------------------------------------------------------- */

static struct value
step_field(const struct plot *plot, uint32_t step, int field)
{
	return value_get(plot->series.steps.items[step], value_int(field));
}

static int64_t
step_time(const struct plot *plot, uint32_t step)
{
	int64_t after;

	if (!value_to_int64(step_field(plot, step, STEP_TIME), &after))
		after = 0;
	return after;
}

/* Samples one field of the steps at each point. A step lasts until the next one.
 * A circuit's point is its worst state, so that a short outage stays visible. */
static const double *
sample_steps(const struct plot *plot, int field)
{
	double *points = arena_array(plot->arena, plot->n, sizeof(*points));
	int64_t length = plot->series.to - plot->series.from;
	uint32_t next = 0;

	for (size_t i = 0; i < plot->n; i++) {
		int64_t end = length * (int64_t)(i + 1) / (int64_t)plot->n;

		points[i] = next == 0 ? NAN : chart_point(step_field(plot, next - 1, field));
		for (; next < plot->series.steps.len && step_time(plot, next) <= end; next++) {
			double point = chart_point(step_field(plot, next, field));

			points[i] = plot->circuit && i + 1 < plot->n ? fmax(points[i], point) :
								       point;
		}
	}
	return points;
}

/* Resamples a metric. The last point, and those not yet measured, are its current value. */
static const double *
sample_metric(const struct plot *plot, const struct value_pair *metric)
{
	double *points = arena_array(plot->arena, plot->n, sizeof(*points));
	const struct timeseries *series = &plot->series;

	for (size_t i = 0; i < plot->n; i++) {
		int64_t after_s = (series->to - series->from) * (int64_t)i / (int64_t)plot->n;

		if (i + 1 == plot->n || series->from + after_s >= series->measured_until)
			points[i] = chart_point(value_get(series->current, metric->key));
		else
			points[i] = chart_point(value_get(metric->val,
			    value_int(after_s / MAX(series->step, (int64_t)1))));
	}
	return points;
}

static void
build_charts(struct plot *plot)
{
	struct value signals = plot->series.signals;
	struct chart *chart = &plot->charts[plot->n_charts++];

	if (plot->circuit)
		*chart = (struct chart){ { { "state", sample_steps(plot, STEP_STATE) } }, 1,
			plot->n, chart_states };
	else
		*chart = (struct chart){ { { "desired", sample_steps(plot, STEP_DESIRED) },
					     { "proposed", sample_steps(plot, STEP_PROPOSED) },
					     { "observed", sample_steps(plot, STEP_OBSERVED) } },
			3, plot->n, NULL };
	for (uint32_t i = 0;
	     value_defined(signals) && i < signals.len && plot->n_charts < PLOT_CHARTS_MAX; i++) {
		struct buf name = { 0 };

		show_text(signals.pairs[i].key, &name);
		plot->charts[plot->n_charts++] = (struct chart){
			{ { arena_strdup(plot->arena, buf_cstr(&name)),
			    sample_metric(plot, &signals.pairs[i]) } },
			1, plot->n, NULL
		};
		buf_fini(&name);
	}
}

/* -- Text ----------------------------------------------------------------- */

static const char *
format_clock(const struct plot *plot, int64_t time_s)
{
	struct buf text = { 0 };
	const char *copy;

	screen_write_clock(time_s, &text);
	copy = arena_strdup(plot->arena, buf_cstr(&text));
	buf_fini(&text);
	return copy;
}

/* Appends the most recent changes, oldest first. */
static void
write_changes(const struct plot *plot, struct buf *out)
{
	int field = plot->circuit ? STEP_STATE : STEP_DESIRED;
	uint32_t changes[PLOT_CHANGES_MAX];
	size_t n = 0;

	for (uint32_t i = plot->series.steps.len; i-- > 1 && n < PLOT_CHANGES_MAX;)
		if (!value_eq(step_field(plot, i, field), step_field(plot, i - 1, field)))
			changes[n++] = i;
	while (n-- > 0) {
		uint32_t i = changes[n];
		struct value proposed = step_field(plot, i, STEP_PROPOSED);

		buf_printf(out, "%s  ", format_clock(plot, plot->series.from + step_time(plot, i)));
		show_text(step_field(plot, i - 1, field), out);
		buf_add_c(out, " -> ");
		show_text(step_field(plot, i, field), out);
		if (!value_eq(proposed, step_field(plot, i, field))) {
			buf_add_c(out, ": ");
			show_text(proposed, out);
			buf_add_c(out, " proposed, limited by ");
			show_text(step_field(plot, i, STEP_GUARD), out);
		}
		buf_add_byte(out, '\n');
	}
}

static void
write_text(const struct plot *plot, const char *key, struct buf *out)
{
	bool color = command_use_color();
	size_t columns = plot->n / CHART_COLUMN;

	buf_printf(out, "%s\n", key);
	for (size_t i = 0; i < plot->n_charts; i++)
		chart_write(&plot->charts[i], color, out);
	buf_printf(out, "%s%*s UTC\n", format_clock(plot, plot->series.from),
	    (int)MAX(columns, 16) - CLOCK_LEN - 4, format_clock(plot, plot->series.to));
	write_changes(plot, out);
}

/* -- Command -------------------------------------------------------------- */

static size_t
terminal_width(void)
{
	const char *env = getenv("COLUMNS");
	struct winsize size = { 0 };
	long columns = env == NULL ? 0 : strtol(env, NULL, 10);

	if (columns <= 0 && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0)
		columns = size.ws_col;
	return columns <= 0 ? PLOT_COLUMNS : (size_t)MIN(columns, (long)PLOT_COLUMNS_MAX);
}

static enum exit_code
plot_key(const struct call *call, const char *key)
{
	const struct plot_options *options = call->options;
	bool svg = options->output == PLOT_SVG;
	struct plot plot = { .arena = call->arena,
		.n = svg ? PLOT_SVG_POINTS : terminal_width() * CHART_COLUMN };
	const struct wire_field args[] = { { "key", value_string_c(key) },
		{ "begin", value_int((clock_wall_ns() - options->since_ns) / NS_PER_S) },
		{ "points", value_int((int64_t)plot.n - 1) }, { 0 } };
	struct buf out = { 0 };
	struct value result;
	enum exit_code code = client_call(&options->client, call->arena, "dashboard history",
	    wire_object(call->arena, args), STR(""), &result);

	if (code == EXIT_NOTFOUND)
		key_print_suggestions(&options->client, call->arena, key,
		    key_list_request(call->command));
	if (code != EXIT_OK)
		return code;
	if (options->client.json) {
		show_value(&options->client, result);
		return EXIT_OK;
	}
	timeseries_read(result, &plot.series);
	plot.circuit = plot.series.steps.len != 0 &&
	    !value_defined(step_field(&plot, 0, STEP_DESIRED));
	build_charts(&plot);
	if (svg)
		chart_svg(key, format_clock(&plot, plot.series.from),
		    format_clock(&plot, plot.series.to), plot.charts, plot.n_charts, &out);
	else
		write_text(&plot, key, &out);
	command_print_raw(&out);
	buf_fini(&out);
	return EXIT_OK;
}

static enum exit_code
run_plot(const struct call *call)
{
	const struct plot_options *options = call->options;
	const char *key;
	enum exit_code code = key_expand(&options->client, call->arena, call->args[0],
	    key_list_request(call->command), &key);

	return code == EXIT_OK ? plot_key(call, key) : code;
}

#define PLOT(kind, summary_) \
	const struct command command_##kind##_plot = { \
		.name = #kind " plot", \
		.arguments = "KEY", \
		.args_min = 1, \
		.args_max = 1, \
		.summary = summary_, \
		.about = "Metrics are measured every 10 seconds. A point that covers " \
			 "more time is their maximum, and missing data is left blank. " \
			 "Times are in UTC.", \
		.options = plot_table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct plot_options), \
		.run = run_plot, \
	}

PLOT(target, "Plot a target's replica counts and its metrics");
PLOT(circuit, "Plot a circuit's state and its metrics");
