/* regent policy simulate --trace: scores Regent and the baselines on recorded load,
 * and prints the results as a table, JSON or HTML. */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>

#include "cli/core/chart.h"
#include "cli/client/client.h"
#include "cli/core/markup.h"
#include "cli/backtest/simulate.h"

/* The trace is scaled to this many busy replicas, so that rounding to whole ones costs little. */
enum { MEAN_REPLICAS = 20 };

enum { POINTS_MAX = 860 }; /* Per chart line. */

static const char *const scaler_names[SIM_TRACE_SCALERS] = { "regent", "hpa", "optimal" };

static const struct figure {
	const char *name, *label, *unit;
	int decimals;
	size_t offset;
	double times;
} figures[] = {
#define AT(field) offsetof(struct sim_trace_result, field)
	{ "replica_hours", "replica-hours per day", "", 1, AT(replica_hours), 1 },
	{ "violating_percent", "minutes violating the SLO", "%", 2, AT(violating), 100 },
	{ "reversals_per_day", "reversals per day", "", 1, AT(reversals), 1 },
	{ "dropped_percent", "requests dropped", "%", 3, AT(dropped), 100 },
	{ "p50_latency_ms", "median latency", " ms", 0, AT(p50_latency_ms), 1 },
	{ "p99_latency_ms", "p99 latency", " ms", 0, AT(p99_latency_ms), 1 },
#undef AT
};

/* Each point of a line holds the maximum of its interval. */
enum line { OFFERED, CAPACITY, REPLICAS, READY, SLOW, LINES };

struct run {
	enum sim_trace_scaler scaler;
	struct sim_trace_result result;
	int64_t point_s;
	double points[LINES][POINTS_MAX];
};

struct comparison {
	const char *file;
	struct sim_trace trace;
	struct sim_trace_options options;
	struct run runs[SIM_TRACE_SCALERS]; /* Regent is the first. */
	size_t n;
};

static double
figure_value(const struct run *run, const struct figure *figure)
{
	double value;

	memcpy(&value, (const char *)&run->result + figure->offset, sizeof(value));
	return value * figure->times;
}

/* Simulation */

static void
on_step(void *ctx, const struct fluid_step *step)
{
	struct run *run = ctx;
	int64_t at = step->at_s / run->point_s;
	const double values[LINES] = { [OFFERED] = round(step->offered),
		[CAPACITY] = step->ready * SIM_TRACE_CAPACITY,
		[REPLICAS] = step->replicas,
		[READY] = step->ready,
		[SLOW] = round(step->slow * 1000) / 10 };

	for (size_t i = 0; i < LINES; i++)
		run->points[i][at] = MAX(run->points[i][at], values[i]);
}

static enum err
run_all(struct comparison *c, bool charts, struct diag *diag)
{
	int64_t steps = c->trace.length_s / SIM_TRACE_STEP_S;
	enum err e = OK;

	for (size_t i = 0; e == OK && i < c->n; i++) {
		struct run *run = &c->runs[i];

		run->point_s = (steps + POINTS_MAX - 1) / POINTS_MAX * SIM_TRACE_STEP_S;
		c->options.step = charts ? on_step : NULL;
		c->options.ctx = run;
		e = sim_trace_run(&c->trace, run->scaler, &c->options, &run->result, diag);
	}
	return e;
}

/* Output */

static void
write_notes(const struct comparison *c, struct buf *out)
{
	const struct sim_trace_result *regent = &c->runs[0].result;

	buf_printf(out, "\nregent %s the budget.\n",
	    regent->violating <= c->options.budget ? "stays within" : "exceeds");
	for (size_t i = 1; i < c->n; i++) {
		const struct sim_trace_result *other = &c->runs[i].result;

		buf_printf(out, "regent costs %.2f times as much as %s, ",
		    regent->replica_hours / other->replica_hours, scaler_names[c->runs[i].scaler]);
		if (c->runs[i].scaler == SIM_TRACE_OPTIMAL)
			buf_add_c(out, "which knows the future load.\n");
		else if (other->violating > c->options.budget)
			buf_add_c(out, "which exceeds the budget at every utilization target.\n");
		else
			buf_printf(out, "tuned in hindsight to %.0f%% utilization.\n",
			    other->utilization * 100);
	}
}

static void
write_text(struct arena *arena, const struct comparison *c, struct buf *out)
{
	const struct sim_trace_options *o = &c->options;

	buf_printf(out,
	    "%s: %.3g days, scored after %.3g; replicas start in %" PRId64
	    " s\nSLO: p99 latency of at most %" PRId64
	    " ms in all but %g%% of the minutes\n\n%-26s",
	    c->file, (double)c->trace.length_s / 86400, (double)o->warm_up_s / 86400, o->startup_s,
	    o->latency_ms, o->budget * 100, "");
	for (size_t k = 0; k < c->n; k++)
		buf_printf(out, " %12s", scaler_names[c->runs[k].scaler]);
	for (size_t i = 0; i < ARRAY_LEN(figures); i++) {
		const struct figure *f = &figures[i];

		buf_printf(out, "\n%-26s", f->label);
		for (size_t k = 0; k < c->n; k++)
			buf_printf(out, " %12s",
			    arena_printf(arena, "%.*f%s", f->decimals, figure_value(&c->runs[k], f),
				f->unit));
	}
	buf_add_byte(out, '\n');
	write_notes(c, out);
}

static struct value
rounded(struct arena *arena, double number)
{
	return value_number_from_double(arena, round(number * 1e4) / 1e4);
}

static struct value
run_value(struct arena *arena, const struct run *run)
{
	struct value_pair *pairs = arena_array(arena, ARRAY_LEN(figures) + 1, sizeof(*pairs));
	size_t n;

	for (n = 0; n < ARRAY_LEN(figures); n++)
		pairs[n] = (struct value_pair){ value_string_c(figures[n].name),
			rounded(arena, figure_value(run, &figures[n])) };
	if (run->scaler == SIM_TRACE_HPA)
		pairs[n++] = (struct value_pair){ value_string_c("utilization_percent"),
			rounded(arena, run->result.utilization * 100) };
	return value_object_from(pairs, n);
}

static void
write_json(struct arena *arena, const struct comparison *c, struct buf *out)
{
	struct value_pair scalers[SIM_TRACE_SCALERS];
	struct value_pair root = { .key = value_string_c("scalers") };

	for (size_t k = 0; k < c->n; k++)
		scalers[k] = (struct value_pair){ value_string_c(scaler_names[c->runs[k].scaler]),
			run_value(arena, &c->runs[k]) };
	root.val = value_object_from(scalers, c->n);
	value_to_json(value_object_from(&root, 1), JSON_COMPACT, out);
	buf_add_byte(out, '\n');
}

static void
write_html(struct arena *arena, const struct comparison *c, struct buf *out)
{
	const char *end = arena_printf(arena, "%.3g days", (double)c->trace.length_s / 86400);
	struct buf text = { 0 };

	write_text(arena, c, &text);
	markup_html_page("Simulated load trace", out);
	markup_html_element("pre", "", buf_str(&text), out);
	buf_fini(&text);
	for (const struct run *r = c->runs; r < c->runs + c->n; r++) {
		size_t n = (size_t)((c->trace.length_s + r->point_s - 1) / r->point_s);
		const struct chart charts[] = {
			{ { { "capacity", r->points[CAPACITY] },
			      { "offered requests/s", r->points[OFFERED] } },
			    2, n, NULL },
			{ { { "replicas", r->points[REPLICAS] }, { "ready", r->points[READY] } }, 2,
			    n, NULL },
			{ { { "% of requests slow or dropped", r->points[SLOW] } }, 1, n, NULL },
		};

		chart_svg(scaler_names[r->scaler], "0", end, charts, ARRAY_LEN(charts), out);
	}
}

/* Command */

static enum exit_code
select_scalers(const struct call *call, struct comparison *c)
{
	const struct simulate_options *options = call->options;
	const struct option_list *names = &options->trace.compare;
	bool selected[SIM_TRACE_SCALERS] = { [SIM_TRACE_REGENT] = true };

	for (size_t i = 0; i < names->n; i++) {
		size_t k = 0;

		while (k < SIM_TRACE_SCALERS && strcmp(names->items[i], scaler_names[k]) != 0)
			k++;
		if (k == SIM_TRACE_SCALERS)
			return command_usage(call->command,
			    "--compare: expected hpa or optimal, got %s", names->items[i]);
		selected[k] = true;
	}
	for (size_t k = 0; k < SIM_TRACE_SCALERS; k++)
		if (selected[k])
			c->runs[c->n++].scaler = (enum sim_trace_scaler)k;
	return EXIT_OK;
}

static enum exit_code
read_options(const struct call *call, struct comparison *c)
{
	const struct simulate_options *options = call->options;
	const struct simulate_trace_options *trace = &options->trace;
	char *unit;
	double percent = strtod(trace->budget, &unit);

	if (strcmp(unit, "%") != 0)
		return command_usage(call->command,
		    "--slo-budget: expected a percentage such as 1%%, got %s", trace->budget);
	c->file = trace->file;
	c->options = (struct sim_trace_options){
		.startup_s = trace->startup_ns / NS_PER_S,
		.warm_up_s = trace->warm_up_ns / NS_PER_S,
		.latency_ms = trace->latency_ns / NS_PER_MS,
		.budget = percent / 100,
		.mean_replicas = MEAN_REPLICAS,
		.seed = options->seed,
		.key = options->target,
	};
	return select_scalers(call, c);
}

enum exit_code
simulate_trace(const struct call *call, const struct policy *policy)
{
	enum simulate_output output = simulate_output(call->options);
	struct comparison *c = arena_zalloc(call->arena, sizeof(*c));
	enum exit_code code = read_options(call, c);
	struct diag diag = { 0 };
	struct buf out = { 0 };
	struct str text;
	enum err e;

	if (code == EXIT_OK)
		code = client_read_file(call->arena, c->file, SIM_TRACE_FILE_MAX, &text);
	if (code != EXIT_OK)
		return code;
	if (sim_trace_read(call->arena, text, c->file, &c->trace, &diag) != OK)
		return client_error_diag(EXIT_REFUSED, &diag);
	c->options.policy = policy;
	e = run_all(c, output == SIMULATE_HTML, &diag);
	if (e == ERR_INVAL)
		return command_usage(call->command, "%s", diag.text);
	if (e != OK)
		return client_error(EXIT_ERROR, "cannot simulate %s: %s", c->file, diag.text);
	if (output == SIMULATE_JSON)
		write_json(call->arena, c, &out);
	else if (output == SIMULATE_HTML)
		write_html(call->arena, c, &out);
	else
		write_text(call->arena, c, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}
