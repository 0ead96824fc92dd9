/* regent target|circuit history: exports the decision history of a target or circuit as a
 * table, JSON, CSV or SVG. */
#include <math.h>

#include "api/catalog.h"
#include "cli/core/chart.h"
#include "cli/client/client.h"
#include "cli/explain/explain.h"
#include "cli/client/key_match.h"
#include "api/row/row.h"

enum { SVG_POINTS = 430 };

struct history_options {
	struct client_options client;
	int64_t since_ns;
	unsigned output;
	bool all;
};

enum { OUTPUT_TABLE, OUTPUT_CSV, OUTPUT_SVG, OUTPUT_JSON /* from --json */ };
static const char *const outputs[] = { "text", "csv", "svg", NULL };

#define AT(field) offsetof(struct history_options, field)
static const struct option history_table[] = {
	{ "since", 0, OPTION_DURATION, AT(since_ns), "DURATION",
	    "Show this period, such as 30m or 7d (default 24h)", NULL },
	{ "output", 'o', OPTION_CHOICE, AT(output), "FORMAT", "Set the output format", outputs },
	{ "all", 'a', OPTION_FLAG, AT(all), NULL,
	    "Include decisions that changed neither the replica count nor the state, and every "
	    "round of probes",
	    NULL },
	CLIENT_OPTIONS,
	CLIENT_OPTION_STALE,
	{ 0 },
};
#undef AT

static const struct history_options defaults = { .since_ns = 24 * 3600 * NS_PER_S };

/* -- Rows ----------------------------------------------------------------- */

static const struct show_column target_columns[] = {
	{ "TIME", "time", true },
	{ "BEFORE", "before", false },
	{ "AFTER", "after", false },
	{ "PROPOSED", "proposed", false },
	{ "OBSERVED", "observed", false },
	{ "BUNDLES", "bundles", false },
	{ "REASON", "reason", false },
	{ NULL, NULL, false },
};
static const struct show_column circuit_columns[] = {
	{ "TIME", "time", true },
	{ "BEFORE", "before", false },
	{ "AFTER", "after", false },
	{ "BUNDLES", "bundles", false },
	{ "REASON", "reason", false },
	{ NULL, NULL, false },
};

/* The field of a table row that the chart reads back. */
#define TABLE_ROW(FIELD) FIELD(time, I64, REQUIRED, "commit time")
WIRE_STRUCT(table_row, TABLE_ROW)

static struct value
to_table_row(struct arena *arena, struct value row)
{
	struct row_decision decision;
	struct row_status status;
	struct value after = decision_after(row);

	row_decision_read(row, &decision);
	row_status_read(decision.status, &status);
	return OBJECT(arena, { "time", value_int(decision.time) }, { "before", decision.before },
	    { "after", value_defined(after) ? after : decision.before },
	    { "proposed", decision.proposed },
	    { "observed", status.observed == 0 ? VALUE_UNDEF : wire_u64(arena, status.observed) },
	    { "bundles", row_text(str_from_c(layers_summary(arena, decision.layers))) },
	    { "reason", row_text(decision.reason) });
}

static bool
is_change(struct value row)
{
	struct value after = decision_after(row);
	struct row_decision decision;
	struct row_sub_breakers parts;

	row_decision_read(row, &decision);
	row_sub_breakers_read(decision.circuit, &parts);
	return value_defined(parts.zones) || value_defined(parts.instances) ||
	    (value_defined(after) && !value_eq(after, decision.before));
}

/* -- Output formats ------------------------------------------------------- */

/* Appends a CSV field, quoted according to RFC 4180. */
static void
write_field(struct value v, bool time, struct buf *out)
{
	struct buf text = { 0 };

	if (time)
		show_time(v, &text);
	else if (value_defined(v))
		show_text(v, &text);
	if (strpbrk(buf_cstr(&text), ",\"\r\n") == NULL) {
		buf_add_str(out, buf_str(&text));
		buf_fini(&text);
		return;
	}
	buf_add_byte(out, '"');
	for (size_t i = 0; i < text.len; i++) {
		if (text.data[i] == '"')
			buf_add_byte(out, '"');
		buf_add_byte(out, text.data[i]);
	}
	buf_add_byte(out, '"');
	buf_fini(&text);
}

static void
write_csv(struct value rows, const struct show_column columns[], struct buf *out)
{
	for (size_t i = 0; columns[i].head != NULL; i++)
		buf_printf(out, "%s%s", i == 0 ? "" : ",", columns[i].path);
	buf_add_c(out, "\r\n");
	for (uint32_t k = 0; k < rows.len; k++) {
		for (size_t i = 0; columns[i].head != NULL; i++) {
			buf_add_c(out, i == 0 ? "" : ",");
			write_field(value_get(rows.items[k], value_string_c(columns[i].path)),
			    columns[i].time, out);
		}
		buf_add_c(out, "\r\n");
	}
}

/* Samples a column at SVG_POINTS times. Each value lasts until the next row. */
static const double *
sample_column(struct arena *arena, struct value rows, const char *column, int64_t from_ns,
    int64_t to_ns)
{
	double *points = arena_array(arena, SVG_POINTS, sizeof(*points));
	double last = NAN;
	uint32_t next = 0;

	for (int64_t i = 0; i < SVG_POINTS; i++) {
		int64_t end_ns = from_ns + (to_ns - from_ns) / SVG_POINTS * (i + 1);

		for (; next < rows.len; next++) {
			struct table_row row;

			table_row_read(rows.items[next], &row);
			if (row.time >= end_ns)
				break;
			last = chart_point(value_get(rows.items[next], value_string_c(column)));
		}
		points[i] = last;
	}
	return points;
}

static void
write_svg(const struct call *call, struct value rows, bool circuit, struct buf *out)
{
	const struct history_options *options = call->options;
	struct arena *arena = call->arena;
	int64_t to_ns = clock_wall_ns(), from_ns = to_ns - options->since_ns;
	struct chart chart = {
		.n_lines = circuit ? 1 : 3, .n = SVG_POINTS, .labels = circuit ? chart_states : NULL
	};

#define LINE(name, member) \
	(struct chart_line){ name, sample_column(arena, rows, member, from_ns, to_ns) }
	chart.lines[0] = LINE(circuit ? "state" : "desired", "after");
	if (!circuit) {
		chart.lines[1] = LINE("proposed", "proposed");
		chart.lines[2] = LINE("observed", "observed");
	}
#undef LINE
	chart_svg(call->args[0], show_time_string(arena, from_ns), show_time_string(arena, to_ns),
	    &chart, 1, out);
}

/* -- Command -------------------------------------------------------------- */

static void
write_rows(const struct call *call, struct value rows, bool circuit, struct buf *out)
{
	const struct history_options *options = call->options;
	unsigned output = options->client.json ? (unsigned)OUTPUT_JSON : options->output;
	struct value *table_rows = arena_array(call->arena, rows.len, sizeof(*table_rows));
	const struct show_column *columns = circuit ? circuit_columns : target_columns;
	uint32_t n = 0;

	if (!options->all && output == OUTPUT_TABLE)
		rows = decisions_fold_probes(call->arena, rows, false);
	for (uint32_t i = 0; i < rows.len; i++) {
		/* Charts also use the decisions that changed nothing. */
		if (!options->all && output != OUTPUT_SVG && !is_change(rows.items[i]))
			continue;
		if (output != OUTPUT_JSON) {
			table_rows[n++] = to_table_row(call->arena, rows.items[i]);
			continue;
		}
		value_to_json(rows.items[i], JSON_COMPACT, out);
		buf_add_byte(out, '\n');
	}
	rows = value_array(table_rows, n);
	if (output == OUTPUT_TABLE)
		show_table_text(rows, columns, out);
	else if (output == OUTPUT_CSV)
		write_csv(rows, columns, out);
	else if (output == OUTPUT_SVG)
		write_svg(call, rows, circuit, out);
}

static enum exit_code
run_history(const struct call *call)
{
	const struct history_options *options = call->options;
	const char *key;
	bool circuit = call->command == &command_circuit_history;
	int64_t begin_s = (clock_wall_ns() - options->since_ns) / NS_PER_S;
	struct client_rows rows;
	struct buf out = { 0 };
	enum exit_code code = key_expand(&options->client, call->arena, call->args[0],
	    key_list_request(call->command), &key);

	if (code == EXIT_OK)
		code = client_list(&options->client, call->arena, "history",
		    OBJECT(call->arena, { "target", value_string_c(key) },
			{ "begin", value_int(begin_s) }),
		    0, &rows);
	if (code != EXIT_OK)
		return code;
	if (rows.all.len == 0) {
		code = client_error(EXIT_NOTFOUND, "no decisions found for %s in that period", key);
		key_print_suggestions(&options->client, call->arena, key,
		    key_list_request(call->command));
		return code;
	}
	if (rows.more)
		(void)client_error(EXIT_OK,
		    "showing only the first %u decisions; use a shorter --since to see the newest",
		    rows.all.len);
	write_rows(call, rows.all, circuit, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

#define HISTORY(kind, summary_) \
	const struct command command_##kind##_history = { \
		.name = #kind " history", \
		.arguments = "KEY", \
		.args_min = 1, \
		.args_max = 1, \
		.summary = summary_, \
		.about = "Shows decisions from the last 7 days, as stored by the " \
			 "controller that receives the request. Gaps in that " \
			 "controller's history are reported. Times are in UTC.", \
		.options = history_table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct history_options), \
		.run = run_history, \
	}

HISTORY(target, "Show the scaling history of a target");
HISTORY(circuit, "Show the state history of a circuit");
