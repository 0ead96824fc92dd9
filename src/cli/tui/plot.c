/* regent plot: how a target or a circuit was in the last hours. */
#include <math.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/core/chart.h"
#include "cli/client/client.h"
#include "cli/client/key_match.h"
#include "cli/tui/top_render.h"

enum {
	PLOT_COLUMNS = 80, /* where there is no terminal */
	PLOT_COLUMNS_MAX = 540, /* a controller tells twice as many points */
	PLOT_SVG_POINTS = 430,
	PLOT_CHARTS_MAX = 16,
	PLOT_CHANGES_MAX = 12, /* the newest, in a terminal */
	CLOCK_LEN = 5, /* of 14:05 */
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
	{ "since", 0, OPTION_DURATION, AT(since_ns), "TIME",
	    "Plot this period, such as 30m or 7d (default 3h, the retention of "
	    "plotted metrics)",
	    NULL },
	{ "output", 'o', OPTION_CHOICE, AT(output), "FORM",
	    "Set the output format", outputs },
	CLIENT_OPTIONS,
	{ 0 },
};
#undef AT

static const struct plot_options defaults = { .since_ns = 3 * 3600 * NS_PER_S };

/* What a controller answers. */
#define COURSE(FIELD) \
	FIELD(from, I64, REQUIRED, "Unix seconds") \
	FIELD(to, I64, REQUIRED, "circuit specs by key") \
	FIELD(steps, LIST, REQUIRED, "[seconds after from, ...]") \
	FIELD(signals, MAP, OPTIONAL, "name to points")
WIRE_STRUCT(course, COURSE)

struct plot {
	struct arena *arena;
	struct course course;
	bool circuit;
	size_t n; /* points */
	struct chart charts[PLOT_CHARTS_MAX];
	size_t n_charts;
};

enum { /* of a step: */
	STEP_TIME,
	STEP_STATE, /* of a circuit */
	STEP_PROPOSED = 1, /* of a target, from here on */
	STEP_DESIRED,
	STEP_OBSERVED,
	STEP_GUARD,
};

/* -- points ------------------------------------------------------------------------ */

static struct value
step_part(const struct plot *plot, uint32_t step, int part)
{
	return value_get(plot->course.steps.items[step], value_int(part));
}

static int64_t
step_time(const struct plot *plot, uint32_t step)
{
	int64_t after;

	if (!value_to_int64(step_part(plot, step, STEP_TIME), &after))
		after = 0;
	return after;
}

/* What stood at each point: a step holds until the next one. */
static const double *
points_of_steps(const struct plot *plot, int part)
{
	double *points = arena_array(plot->arena, plot->n, sizeof(*points));
	int64_t length = plot->course.to - plot->course.from;
	uint32_t next = 0;

	for (size_t i = 0; i < plot->n; i++) {
		int64_t end = length * (int64_t)(i + 1) / (int64_t)plot->n;

		while (next < plot->course.steps.len &&
		    step_time(plot, next) < end)
			next++;
		points[i] = NAN;
		if (next != 0)
			points[i] = chart_point(step_part(plot, next - 1,
			    part));
	}
	return points;
}

static const double *
points_of_signal(const struct plot *plot, struct value signal)
{
	double *points = arena_array(plot->arena, plot->n, sizeof(*points));

	for (size_t i = 0; i < plot->n; i++)
		points[i] = chart_point(value_get(signal,
		    value_int((int64_t)i)));
	return points;
}

static void
make_charts(struct plot *plot)
{
	struct value signals = plot->course.signals;
	struct chart *chart = &plot->charts[plot->n_charts++];

	if (plot->circuit)
		*chart = (struct chart){
			{ { "state", points_of_steps(plot, STEP_STATE) } }, 1,
			plot->n, chart_states
		};
	else
		*chart = (struct chart){
			{ { "decided", points_of_steps(plot, STEP_DESIRED) },
			    { "proposed",
				points_of_steps(plot, STEP_PROPOSED) },
			    { "there", points_of_steps(plot, STEP_OBSERVED) } },
			3, plot->n, NULL
		};
	for (uint32_t i = 0; value_defined(signals) && i < signals.len &&
	     plot->n_charts < PLOT_CHARTS_MAX;
	     i++) {
		struct buf name = { 0 };

		show_text(signals.pairs[i].key, &name);
		plot->charts[plot->n_charts++] = (struct chart){
			{ { arena_strdup(plot->arena, buf_cstr(&name)),
			    points_of_signal(plot, signals.pairs[i].val) } },
			1, plot->n, NULL
		};
		buf_fini(&name);
	}
}

/* -- text -------------------------------------------------------------------------- */

static const char *
clock_of(const struct plot *plot, int64_t time_s)
{
	struct buf text = { 0 };
	const char *kept;

	screen_write_clock(time_s, &text);
	kept = arena_strdup(plot->arena, buf_cstr(&text));
	buf_fini(&text);
	return kept;
}

/* When what was decided changed, the newest last. */
static void
write_changes(const struct plot *plot, struct buf *out)
{
	int part = plot->circuit ? STEP_STATE : STEP_DESIRED;
	uint32_t changes[PLOT_CHANGES_MAX];
	size_t n = 0;

	for (uint32_t i = plot->course.steps.len;
	     i-- > 1 && n < PLOT_CHANGES_MAX;)
		if (!value_eq(step_part(plot, i, part),
			step_part(plot, i - 1, part)))
			changes[n++] = i;
	while (n-- > 0) {
		uint32_t i = changes[n];
		struct value proposed = step_part(plot, i, STEP_PROPOSED);

		buf_printf(out, "%s  ",
		    clock_of(plot, plot->course.from + step_time(plot, i)));
		show_text(step_part(plot, i - 1, part), out);
		buf_add_c(out, " -> ");
		show_text(step_part(plot, i, part), out);
		if (!value_eq(proposed, step_part(plot, i, part))) {
			buf_add_c(out, ": ");
			show_text(proposed, out);
			buf_add_c(out, " was proposed, and kept by ");
			show_text(step_part(plot, i, STEP_GUARD), out);
		}
		buf_add_byte(out, '\n');
	}
}

static void
write_text(const struct plot *plot, const char *key, struct buf *out)
{
	bool colours = command_has_colours();
	size_t columns = plot->n / CHART_COLUMN;

	buf_printf(out, "%s\n", key);
	for (size_t i = 0; i < plot->n_charts; i++)
		chart_write(&plot->charts[i], colours, out);
	buf_printf(out, "%s%*s UTC\n", clock_of(plot, plot->course.from),
	    (int)MAX(columns, 16) - CLOCK_LEN - 4,
	    clock_of(plot, plot->course.to));
	write_changes(plot, out);
}

/* -- the command ------------------------------------------------------------------- */

static size_t
columns_of_terminal(void)
{
	const char *said = getenv("COLUMNS");
	struct winsize size = { 0 };
	long columns = said == NULL ? 0 : strtol(said, NULL, 10);

	if (columns <= 0 && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0)
		columns = size.ws_col;
	return columns <= 0 ? PLOT_COLUMNS :
			      (size_t)MIN(columns, (long)PLOT_COLUMNS_MAX);
}

static enum exit_code
plot_key(const struct call *call, const char *key)
{
	const struct plot_options *options = call->options;
	bool svg = options->output == PLOT_SVG;
	struct plot plot = { .arena = call->arena,
		.n = svg ? PLOT_SVG_POINTS :
			   columns_of_terminal() * CHART_COLUMN };
	const struct wire_field args[] = { { "key", value_string_c(key) },
		{ "begin",
		    value_int((clock_wall_ns() - options->since_ns) /
			NS_PER_S) },
		{ "points", value_int((int64_t)plot.n) },
		{ NULL, VALUE_UNDEF } };
	struct buf out = { 0 };
	struct value result;
	enum exit_code code = client_call(&options->client, call->arena,
	    "board history", wire_object(call->arena, args), STR(""), &result);

	if (code == EXIT_NOTFOUND)
		keys_propose(&options->client, call->arena, key,
		    keys_list(call->command));
	if (code != EXIT_OK)
		return code;
	if (options->client.json) {
		show_value(&options->client, result);
		return EXIT_OK;
	}
	course_read(result, &plot.course);
	plot.circuit = plot.course.steps.len != 0 &&
	    step_part(&plot, 0, STEP_STATE).tag == VALUE_STRING;
	make_charts(&plot);
	if (svg)
		chart_svg(key, clock_of(&plot, plot.course.from),
		    clock_of(&plot, plot.course.to), plot.charts, plot.n_charts,
		    &out);
	else
		write_text(&plot, key, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

static enum exit_code
run_plot(const struct call *call)
{
	const struct plot_options *options = call->options;
	const char *key;
	enum exit_code code = keys_whole(&options->client, call->arena,
	    call->args[0], keys_list(call->command), &key);

	return code == EXIT_OK ? plot_key(call, key) : code;
}

#define PLOT(kind, summary_) \
	const struct command command_plot_##kind = { \
		.name = "plot " #kind, \
		.arguments = "KEY", \
		.args_min = 1, \
		.args_max = 1, \
		.summary = summary_, \
		.about = \
		    "Each metric has one point per minute, the maximum of that " \
		    "minute. Times are in UTC. For the period before the " \
		    "current leader was elected, only decisions are " \
		    "available.", \
		.options = plot_table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct plot_options), \
		.run = run_plot, \
	}

PLOT(target, "Plot a target's proposed, desired and observed replicas and its "
    "metrics");
PLOT(circuit, "Plot a circuit's state and its metrics");
