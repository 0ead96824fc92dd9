/* Lays out a report once, as paragraphs, tables and charts in text or HTML. */
#include "cli/report/render.h"

#include <math.h>

#include "cli/core/chart.h"
#include "cli/core/markup.h"

#define UNCOUNTED "totals.estimated_saving.uncounted_replica_hours"
#define LIMITED "totals.regent.estimated_minutes_limited"

struct page {
	struct arena *arena;
	struct value report;
	bool html;
	struct buf *out;
};

enum format { TEXT, COUNT, AMOUNT, PERCENT, DURATION };
enum { COLUMNS_MAX = 11 }; /* Including the one that ends a table. */

struct column {
	const char *head, *path;
	enum format format;
};

static const struct column target_columns[COLUMNS_MAX] = {
	{ "TARGET", "key", TEXT },
	{ "COVERED", "covered_percent", PERCENT },
	{ "REPLICA-HOURS", "actual.replica_hours", AMOUNT },
	{ "WITH REGENT*", "regent.estimated_replica_hours", AMOUNT },
	{ "SAVING*", "estimated_saving.percent", PERCENT },
	{ "UNCOUNTED*", "estimated_saving.uncounted_replica_hours", AMOUNT },
	{ "MINUTES BELOW*", "actual.estimated_minutes_below_needed", AMOUNT },
	{ "WITH REGENT*", "regent.estimated_minutes_below_needed", AMOUNT },
	{ "MINUTES LIMITED*", "regent.estimated_minutes_limited", AMOUNT },
	{ "GOAL", "goal", TEXT },
};
static const struct column difference_columns[COLUMNS_MAX] = {
	{ "TARGET", "key", TEXT },
	{ "LASTED", "duration_s", DURATION },
	{ "HOURS SAVED*", "estimated_saved_replica_hours", AMOUNT },
	{ "UNCOUNTED*", "estimated_uncounted_replica_hours", AMOUNT },
	{ "LARGEST AT", "time", TEXT },
	{ "RAN", "actual", COUNT },
	{ "REGENT*", "estimated_regent", COUNT },
	{ "NEEDED*", "estimated_needed", COUNT },
	{ "REASON OF REGENT'S LAST DECISION", "reason", TEXT },
};
static const struct column gap_columns[COLUMNS_MAX] = {
	{ "TARGET", "key", TEXT },
	{ "REASON", "gap_reason", TEXT },
};

/* Values */

static struct value
list_at(struct value v, const char *path)
{
	v = show_value_at(v, path);
	return v.tag == VALUE_ARRAY ? v : value_array(NULL, 0);
}

static const char *
format_number(struct arena *arena, double n, enum format format)
{
	if (format == PERCENT)
		return arena_printf(arena, "%.1f%%", fabs(n) < 0.05 ? 0 : n);
	if (format != DURATION)
		return arena_printf(arena, "%.*f",
		    format == COUNT || n == 0 || fabs(n) >= 100 ? 0 :
			fabs(n) >= 1				? 1 :
			fabs(n) >= 0.1				? 2 :
								  3,
		    n);
	if (n < 120)
		return arena_printf(arena, "%.0f s", n);
	if (n < 2 * 3600)
		return arena_printf(arena, "%.0f min", n / 60);
	return n < 2 * 86400 ? arena_printf(arena, "%.3g h", n / 3600) :
			       arena_printf(arena, "%g days", round(n / 8640) / 10);
}

static const char *
format_at(const struct page *p, struct value row, const char *path, enum format format)
{
	struct value v = show_value_at(row, path);

	if (v.tag == VALUE_STRING)
		return arena_printf(p->arena, STR_FMT, STR_ARG(value_str(v)));
	return value_is_number(v) ? format_number(p->arena, value_to_double(v), format) : "-";
}

static const char *
figure(const struct page *p, const char *path, enum format format)
{
	return format_at(p, p->report, path, format);
}

/* Elements */

static void
add_block(const struct page *p, const char *tag, const char *text)
{
	if (p->html) {
		markup_html_element(tag, "", str_from_c(text), p->out);
		return;
	}
	if (p->out->len != 0)
		buf_add_byte(p->out, '\n');
	markup_wrap(str_from_c(text), 0, p->out);
}

static void
add_text_table(const struct page *p, struct value rows, const struct column columns[])
{
	static const char *const names[COLUMNS_MAX] = { "a", "b", "c", "d", "e", "f", "g", "h", "i",
		"j" };
	struct value *cells = arena_array(p->arena, rows.len, sizeof(*cells));
	struct show_column shown[COLUMNS_MAX];

	for (size_t c = 0; c < COLUMNS_MAX; c++)
		shown[c] = (struct show_column){ columns[c].head, names[c], false };
	for (uint32_t i = 0; i < rows.len; i++) {
		struct wire_field fields[COLUMNS_MAX] = { { 0 } };

		for (size_t c = 0; columns[c].head != NULL; c++)
			fields[c] = (struct wire_field){ names[c],
				value_string_c(format_at(p, rows.items[i], columns[c].path,
				    columns[c].format)) };
		cells[i] = wire_object(p->arena, fields);
	}
	show_table_text(value_array(cells, rows.len), shown, p->out);
}

static void
add_table(const struct page *p, const char *title, struct value rows, const struct column columns[])
{
	if (rows.len == 0)
		return;
	add_block(p, "h2", title);
	if (!p->html) {
		add_text_table(p, rows, columns);
		return;
	}
	buf_add_c(p->out, "<div><table>\n");
	for (uint32_t i = 0; i <= rows.len; i++) {
		buf_add_c(p->out, "<tr>");
		for (const struct column *c = columns; c->head != NULL; c++)
			markup_html_element(i == 0 ? "th" : "td",
			    c->format == TEXT ? " class=\"text\"" : "",
			    str_from_c(i == 0 ?
				    c->head :
				    format_at(p, rows.items[i - 1], c->path, c->format)),
			    p->out);
		buf_add_c(p->out, "</tr>\n");
	}
	buf_add_c(p->out, "</table></div>\n");
}

static void
add_chart(const struct page *p, const char *title, struct value row)
{
	static const char *const lines[CHART_LINES_MAX][2] = { { "ran", "series.actual" },
		{ "Regent (estimate)", "series.estimated_regent" },
		{ "needed (estimate)", "series.estimated_needed" } };
	struct chart chart = { .n_lines = CHART_LINES_MAX, .n = list_at(row, lines[0][1]).len };

	if (!p->html || chart.n == 0)
		return;
	for (size_t i = 0; i < CHART_LINES_MAX; i++) {
		double *points = arena_array(p->arena, chart.n, sizeof(*points));
		struct value list = list_at(row, lines[i][1]);

		for (size_t k = 0; k < chart.n; k++)
			points[k] = chart_point(value_get(list, value_int((int64_t)k)));
		chart.lines[i] = (struct chart_line){ lines[i][0], points };
	}
	buf_add_c(p->out, "<div>");
	chart_svg(title, figure(p, "period.from", TEXT), figure(p, "period.to", TEXT), &chart, 1,
	    p->out);
	buf_add_c(p->out, "</div>\n");
}

/* Sections */

static void
add_summary(const struct page *p)
{
	struct value saving = show_value_at(p->report, "totals.estimated_saving.percent");
	double percent = value_to_double(saving);

	add_block(p, "p",
	    arena_printf(p->arena,
		"From %s to %s: %s of the requested %s. The data covers %s of that time.",
		figure(p, "period.from", TEXT), figure(p, "period.to", TEXT),
		figure(p, "period.duration_s", DURATION), figure(p, "period.requested_s", DURATION),
		figure(p, "totals.covered_percent", PERCENT)));
	add_block(p, "p",
	    arena_printf(p->arena,
		"The targets in observe mode ran %s replica-hours. Regent would have run an "
		"estimated %s, %s.",
		figure(p, "totals.actual.replica_hours", AMOUNT),
		figure(p, "totals.regent.estimated_replica_hours", AMOUNT),
		fabs(percent) < 0.05 ?
		    "with no saving" :
		    arena_printf(p->arena, "%s of %.1f%%",
			percent > 0 ? "a saving" : "an extra cost", fabs(percent))));
	if (value_to_double(show_value_at(p->report, UNCOUNTED)) > 0)
		add_block(p, "p",
		    arena_printf(p->arena,
			"%s replica-hours that Regent would not have run do not count as saved. At "
			"those times its size was below the needed capacity or its own proposal, "
			"or the needed capacity was unknown.",
			figure(p, UNCOUNTED, AMOUNT)));
	if (value_to_double(show_value_at(p->report, LIMITED)) > 0)
		add_block(p, "p",
		    arena_printf(p->arena,
			"Guards would have held targets below their proposal for %s minutes. See "
			"regent explain target for the guard.",
			figure(p, LIMITED, AMOUNT)));
	if (value_to_double(show_value_at(p->report, "totals.assessed_hours")) > 0)
		add_block(p, "p",
		    arena_printf(p->arena,
			"They spent an estimated %s minutes below the needed capacity, and would "
			"have spent %s with Regent.",
			figure(p, "totals.actual.estimated_minutes_below_needed", AMOUNT),
			figure(p, "totals.regent.estimated_minutes_below_needed", AMOUNT)));
	add_chart(p, "Replicas of all targets", show_value_at(p->report, "totals"));
}

static void
add_targets(const struct page *p, struct value targets)
{
	struct value *rows = arena_array(p->arena, (size_t)targets.len + 1, sizeof(*rows));
	struct value totals = show_value_at(p->report, "totals");
	size_t n;

	for (n = 0; n < targets.len; n++)
		rows[n] = targets.items[n];
	if (totals.tag == VALUE_OBJECT)
		rows[n++] = value_object_with(p->arena, totals, value_string_c("key"),
		    value_string_c("TOTAL"));
	add_table(p, "Targets (* = estimate)", value_array(rows, n), target_columns);
	if (value_to_double(show_value_at(totals, "targets")) > targets.len)
		add_block(p, "p",
		    arena_printf(p->arena,
			"The table lists %u of the %s targets in the total. Select a region or a "
			"namespace to see the others.",
			targets.len, figure(p, "totals.targets", COUNT)));
}

static void
add_gaps(const struct page *p, struct value targets)
{
	VEC(struct value) rows = { 0 };

	for (uint32_t i = 0; i < targets.len; i++)
		if (value_defined(show_value_at(targets.items[i], "gap_reason")))
			avec_push(p->arena, &rows, targets.items[i]);
	add_table(p, "Targets without current data", value_array(rows.items, rows.n), gap_columns);
}

static void
add_notes(const struct page *p, struct value targets)
{
	struct value model = list_at(p->report, "model");
	bool tracks_metrics = false;

	add_block(p, "h2", "How the estimates are made");
	for (uint32_t i = 0; i < model.len; i++) {
		const char *text = format_at(p, model.items[i], "", TEXT);
		size_t start = p->out->len;

		if (p->html) {
			add_block(p, "p", text);
		} else {
			markup_wrap(str_from_c(text), 2, p->out);
			p->out->data[start] = '-';
		}
	}
	for (uint32_t i = 0; i < targets.len; i++)
		tracks_metrics |= strcmp(format_at(p, targets.items[i], "goal", TEXT), "metrics") ==
		    0;
	if (tracks_metrics)
		add_block(p, "p",
		    "Targets with the goal \"metrics\", such as imported ones, use the HPA's own "
		    "formula by default, so expect little difference from an HPA. To try "
		    "forecasting, keep observe mode and add `forecast: true` to a goal, or replace "
		    "the metrics with `concurrency` and an `slo`. See regent help report.");
}

void
report_render(struct arena *arena, struct value report, bool html, struct buf *out)
{
	const struct page p = { arena, report, html, out };
	struct value targets = list_at(report, "targets");

	if (html)
		markup_html_page("Regent beside your autoscaler", out);
	if (show_value_at(report, "period.from").tag != VALUE_STRING) {
		add_block(&p, "p",
		    arena_printf(arena,
			"There is nothing to compare in the last %s. A target needs observe mode, "
			"metrics and an observed replica count. Its first figures can take five "
			"minutes.",
			figure(&p, "period.requested_s", DURATION)));
		add_gaps(&p, targets);
		return;
	}
	add_summary(&p);
	add_targets(&p, targets);
	add_table(&p, "Largest differences", list_at(report, "largest_differences"),
	    difference_columns);
	add_gaps(&p, targets);
	if (html)
		add_block(&p, "h2",
		    arena_printf(arena,
			"Replicas of the targets that differ most, averaged over %s",
			figure(&p, "period.step_s", DURATION)));
	for (uint32_t i = 0; i < targets.len; i++)
		add_chart(&p, format_at(&p, targets.items[i], "key", TEXT), targets.items[i]);
	add_notes(&p, targets);
}
