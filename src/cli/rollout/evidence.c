/* Tables of the evidence in a rollout's `comparison`. */
#include "cli/rollout/evidence.h"

#include <inttypes.h>
#include <math.h>

#include "cli/client/client.h"

#define INDENT "    "

/* A figure is shown as round(value * scale) / divisor. */
struct figure {
	const char *name, *unit;
	double scale, divisor;
};

static const struct figure outcome_figures[] = {
	{ "calls", "", 1, 1 },
	{ "error_rate", "%", 1000, 10 },
	{ "rejected_rate", "%", 1000, 10 },
	{ "p50_latency_ms", " ms", 1, 1 },
	{ "p99_latency_ms", " ms", 1, 1 },
};

static const char *
format_figure(struct arena *arena, struct value row, const struct figure *figure)
{
	struct value value = show_value_at(row, figure->name);

	return !value_is_number(value) ?
	    "-" :
	    arena_printf(arena, "%.15g%s",
		round(value_to_double(value) * figure->scale) / figure->divisor, figure->unit);
}

static void
add_table(struct value rows, const struct show_column columns[], struct buf *out)
{
	struct buf table = { 0 };

	if (rows.tag != VALUE_ARRAY || rows.len == 0)
		return;
	show_table_text(rows, columns, &table);
	for (size_t i = 0; i < table.len; i++) {
		if (i == 0 || table.data[i - 1] == '\n')
			buf_add_c(out, INDENT);
		buf_add_byte(out, table.data[i]);
	}
	buf_fini(&table);
}

/* Returns the outcome with one "before -> during" text for each figure. */
static struct value
outcome_row(struct arena *arena, struct value outcome)
{
	struct value before = show_value_at(outcome, "before");
	struct value during = show_value_at(outcome, "during");

	for (size_t i = 0; i < ARRAY_LEN(outcome_figures); i++) {
		const struct figure *figure = &outcome_figures[i];
		const char *text = arena_printf(arena, "%s -> %s",
		    format_figure(arena, before, figure), format_figure(arena, during, figure));

		if (strcmp(text, "- -> -") != 0)
			outcome = value_object_with(arena, outcome, value_string_c(figure->name),
			    value_string_c(text));
	}
	return outcome;
}

static void
add_outcomes(struct arena *arena, const struct row_rollout_comparison *c, struct buf *out)
{
	static const struct show_column columns[] = { { "OUTCOMES", "key", false },
		{ "VERDICT", "verdict", false }, { "CALLS", "calls", false },
		{ "ERRORS", "error_rate", false }, { "REJECTED", "rejected_rate", false },
		{ "P50", "p50_latency_ms", false }, { "P99", "p99_latency_ms", false }, { 0 } };
	const struct wire_field groups[] = { { "new version", c->canary },
		{ "other objects", c->control } };
	VEC(struct value) rows = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(groups); i++)
		if (groups[i].value.tag == VALUE_OBJECT)
			avec_push(arena, &rows,
			    outcome_row(arena,
				value_object_with(arena, groups[i].value, value_string_c("key"),
				    value_string_c(groups[i].name))));
	for (uint32_t i = 0; c->outcomes.tag == VALUE_ARRAY && i < c->outcomes.len; i++)
		avec_push(arena, &rows, outcome_row(arena, c->outcomes.items[i]));
	add_table(value_array(rows.items, rows.n), columns, out);
}

static void
add_replay(struct arena *arena, struct value statistics, struct buf *out)
{
	static const struct show_column columns[] = { { "REPLAY", "name", false },
		{ "CURRENT", "current", false }, { "CANDIDATE", "candidate", false }, { 0 } };
	static const struct figure current = { "current", "", 100, 100 };
	static const struct figure candidate = { "candidate", "", 100, 100 };
	VEC(struct value) rows = { 0 };

	for (uint32_t i = 0; statistics.tag == VALUE_OBJECT && i < statistics.len; i++) {
		struct value_pair pair = statistics.pairs[i];
		const struct wire_field fields[] = { { "name", pair.key },
			{ "current", value_string_c(format_figure(arena, pair.val, &current)) },
			{ "candidate", value_string_c(format_figure(arena, pair.val, &candidate)) },
			{ 0 } };

		avec_push(arena, &rows, wire_object(arena, fields));
	}
	add_table(value_array(rows.items, rows.n), columns, out);
}

void
rollout_evidence_write(struct arena *arena, const struct row_rollout_comparison *c, struct buf *out)
{
	static const struct show_column differences[] = { { "DIFFERENCES", "key", false },
		{ "VERDICT", "verdict", false }, { "TICKS", "ticks", false },
		{ "LARGEST", "summary", false }, { 0 } };
	static const struct show_column stress[] = { { "STRESS TESTS", "key", false },
		{ "VERDICT", "verdict", false }, { "SCENARIO", "scenario", false },
		{ "RESULT", "summary", false }, { 0 } };

	if (c->objects != 0)
		buf_printf(out,
		    INDENT "Objects: %" PRIu64 " compared, %" PRIu64 " with traffic, %" PRIu64
			   " treated differently\n",
		    c->objects, c->with_traffic, c->changed);
	add_replay(arena, c->replay, out);
	add_table(c->divergences, differences, out);
	add_table(c->stress, stress, out);
	add_outcomes(arena, c, out);
}
