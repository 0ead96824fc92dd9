/* Formats a backtest report as text tables, JSON or HTML with charts. */
#include <math.h>
#include <stdlib.h>

#include "cli/core/chart.h"
#include "cli/core/markup.h"
#include "cli/backtest/replay.h"

enum {
	LISTED_MAX = 30, /* targets listed in text output */
	CHARTED_MAX = 200, /* targets charted in HTML output */
};

/* -- Values --------------------------------------------------------------- */

static struct value
figures_value(struct arena *arena, const struct candidate_figures *figures)
{
	return wire_object(arena,
	    (struct wire_field[]){
#define X(name, help) { #name, signal_rounded(arena, figures->name) },
		CANDIDATE_FIGURES(X)
#undef X
		    { NULL, VALUE_UNDEF } });
}

static struct value
total_value(struct arena *arena, double total)
{
	return isnan(total) ? VALUE_UNDEF : signal_rounded(arena, total);
}

static struct value
totals_value(struct arena *arena, const struct replay_totals *totals)
{
	return wire_object(arena,
	    (struct wire_field[]){
#define X(name, help) { #name, total_value(arena, totals->name) },
		REPLAY_TOTALS(X)
#undef X
		    { NULL, VALUE_UNDEF } });
}

static struct value
difference_value(struct arena *arena,
    const struct candidate_difference *difference)
{
	if (difference->tick_ns == 0)
		return VALUE_UNDEF;
	return wire_object(arena,
	    (struct wire_field[]){ { "time", value_int(difference->tick_ns) },
		{ "was", value_int(difference->was) },
		{ "would_be", value_int(difference->would) },
		{ "reason", value_string_c(difference->reason) },
		{ NULL, VALUE_UNDEF } });
}

static struct value
target_value(struct arena *arena, const struct candidate_target *target)
{
	return wire_object(arena,
	    (struct wire_field[]){ { "key", value_string(target->key) },
		{ "was", figures_value(arena, &target->was.figures) },
		{ "would_be", figures_value(arena, &target->would.figures) },
		{ "others", wire_u64(arena, target->others) },
		{ "other_minutes",
		    signal_rounded(arena, target->other_minutes) },
		{ "first", difference_value(arena, &target->first) },
		{ "last", difference_value(arena, &target->last) },
		{ NULL, VALUE_UNDEF } });
}

static struct value
coverage_value(struct arena *arena, const struct replay_report *report)
{
	const struct candidate_known *coverage = &report->known;
	int64_t length_s = coverage->to_s - coverage->from_s;

	return wire_object(arena,
	    (struct wire_field[]){
		{ "from", value_int(coverage->from_s * NS_PER_S) },
		{ "to", value_int(coverage->to_s * NS_PER_S) },
		{ "every_s", value_int(report->period_s) },
		{ "known",
		    signal_rounded(arena,
			length_s <= 0 ?
			    0 :
			    MIN((double)coverage->known_s / (double)length_s,
				1)) },
		{ "longest_gap_s", value_int(coverage->gap_s) },
		{ "gap_from",
		    coverage->gap_s == 0 ?
			VALUE_UNDEF :
			value_int(coverage->gap_from_s * NS_PER_S) },
		{ NULL, VALUE_UNDEF } });
}

struct value
replay_value(struct arena *arena, const struct replay_report *report)
{
	struct value *rows = arena_array(arena, report->n_targets,
	    sizeof(*rows));

	for (size_t i = 0; i < report->n_targets; i++)
		rows[i] = target_value(arena, &report->targets[i]);
	return wire_object(arena,
	    (struct wire_field[]){ { "policy", value_string_c(report->policy) },
		{ "region", value_string_c(report->region) },
		{ "was", totals_value(arena, &report->was) },
		{ "would_be", totals_value(arena, &report->would) },
		{ "signals", coverage_value(arena, report) },
		{ "targets", value_array(rows, report->n_targets) },
		{ NULL, VALUE_UNDEF } });
}

/* -- Divergent targets ---------------------------------------------------- */

static int
by_minutes(const void *a, const void *b)
{
	const struct candidate_target *x =
	    *(const struct candidate_target *const *)a;
	const struct candidate_target *y =
	    *(const struct candidate_target *const *)b;

	if (x->other_minutes != y->other_minutes)
		return x->other_minutes > y->other_minutes ? -1 : 1;
	return str_cmp(x->key, y->key);
}

/* Collects the targets whose replica counts differ, longest divergence first. */
static size_t
find_divergent(struct arena *arena, const struct replay_report *report,
    const struct candidate_target ***ret)
{
	VEC(const struct candidate_target *) list = { 0 };

	for (size_t i = 0; i < report->n_targets; i++)
		if (report->targets[i].others != 0)
			avec_push(arena, &list, &report->targets[i]);
	if (list.n > 1)
		qsort(list.items, list.n, sizeof(*list.items), by_minutes);
	*ret = list.items;
	return list.n;
}

/* -- Text ----------------------------------------------------------------- */

static struct value
table_row(struct arena *arena, const struct candidate_target *target,
    const struct candidate_difference *difference)
{
	bool first = difference == &target->first;

	return wire_object(arena,
	    (struct wire_field[]){
		{ "key",
		    first ? value_string(target->key) : value_string_c("") },
		{ "changes",
		    first ? signal_rounded(arena, target->was.figures.changes) :
			    value_string_c("") },
		{ "others",
		    first ? wire_u64(arena, target->others) :
			    value_string_c("") },
		{ "difference", difference_value(arena, difference) },
		{ NULL, VALUE_UNDEF } });
}

static void
write_targets(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	static const struct show_column columns[] = {
		{ "TARGET", "key", false },
		{ "CHANGES", "changes", false },
		{ "DIFFERENCES", "others", false },
		{ "FIRST/LAST", "difference.time", true },
		{ "ACTUAL", "difference.was", false },
		{ "CANDIDATE", "difference.would_be", false },
		{ "REASON", "difference.reason", false },
		{ NULL, NULL, false },
	};
	const struct candidate_target **divergent;
	size_t n = find_divergent(arena, report, &divergent);
	VEC(struct value) rows = { 0 };

	for (size_t i = 0; i < MIN(n, (size_t)LISTED_MAX); i++) {
		avec_push(arena, &rows,
		    table_row(arena, divergent[i], &divergent[i]->first));
		if (divergent[i]->others > 1)
			avec_push(arena, &rows,
			    table_row(arena, divergent[i], &divergent[i]->last));
	}
	if (n != 0)
		rows_text(value_array(rows.items, rows.n), columns, out);
	buf_printf(out, "%zu of %zu targets would have had different replica "
	    "counts%s\n\n",
	    n, report->n_targets,
	    n > LISTED_MAX ? " (showing those that differ longest)" : "");
}

static void
write_totals(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	static const struct show_column columns[] = {
		{ "TOTAL", "name", false },
		{ "ACTUAL", "was", false },
		{ "CANDIDATE", "would_be", false },
		{ NULL, NULL, false },
	};
	struct value rows[] = {
#define X(name, help) \
	wire_object(arena, \
	    (struct wire_field[]){ { "name", value_string_c(#name) }, \
		{ "was", total_value(arena, report->was.name) }, \
		{ "would_be", total_value(arena, report->would.name) }, \
		{ NULL, VALUE_UNDEF } }),
		REPLAY_TOTALS(X)
#undef X
	};

	rows_text(value_array(rows, ARRAY_LEN(rows)), columns, out);
}

/* Appends the metric coverage and the limitations of the backtest. */
static void
write_coverage(const struct replay_report *report, struct buf *out)
{
	const struct candidate_known *coverage = &report->known;
	int64_t length_s = MAX(coverage->to_s - coverage->from_s, (int64_t)1);

	buf_add_c(out, "Replayed from ");
	show_time(value_int(coverage->from_s * NS_PER_S), out);
	buf_add_c(out, " to ");
	show_time(value_int(coverage->to_s * NS_PER_S), out);
	buf_printf(out, " in %u s steps; metric coverage %.1f%%",
	    report->period_s,
	    MIN(100 * (double)coverage->known_s / (double)length_s, 100));
	if (coverage->gap_s != 0) {
		buf_printf(out, ", longest gap %lld s from ",
		    (long long)coverage->gap_s);
		show_time(value_int(coverage->gap_from_s * NS_PER_S), out);
	}
	buf_printf(out,
	    ".\nNot replayed: %snamed gauges, overrides and scale-in freezes "
	    "by open circuits.\n",
	    isnan(report->would.circuits_opened) ? "circuits, " : "");
}

void
replay_text(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	write_targets(arena, report, out);
	write_totals(arena, report, out);
	buf_add_byte(out, '\n');
	write_coverage(report, out);
}

/* -- HTML ----------------------------------------------------------------- */

static void
write_chart(struct arena *arena, const struct replay_report *report,
    const struct candidate_target *target, struct buf *out)
{
	const struct chart chart = { .lines = { { "actual", target->was.points },
					 { "candidate", target->would.points } },
		.n_lines = 2,
		.n = CANDIDATE_POINTS };

	chart_svg(arena_strndup(arena, target->key.p, target->key.len),
	    show_time_kept(arena, report->from_s * NS_PER_S),
	    show_time_kept(arena, report->to_s * NS_PER_S), &chart, 1, out);
	buf_printf(out, "<p>%s: actual %u, candidate %u: ",
	    show_time_kept(arena, target->first.tick_ns), target->first.was,
	    target->first.would);
	markup_escape(str_from_c(target->first.reason), MARKUP_HTML, out);
	buf_add_c(out, "</p>\n");
}

void
replay_html(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	const struct candidate_target **divergent;
	size_t n = find_divergent(arena, report, &divergent);
	struct buf text = { 0 };

	buf_add_c(out,
	    "<!DOCTYPE html>\n<html lang=\"en\">\n<head><meta "
	    "charset=\"utf-8\"><title>Replay</title>\n<style>body { font: "
	    "14px sans-serif; max-width: 900px; margin: 2em auto "
	    "}</style></head>\n<body>\n<h1>Backtest of ");
	markup_escape(str_from_c(report->policy), MARKUP_HTML, out);
	buf_add_c(out, " in region ");
	markup_escape(str_from_c(report->region), MARKUP_HTML, out);
	buf_add_c(out, "</h1>\n<pre>");
	write_totals(arena, report, &text);
	buf_add_byte(&text, '\n');
	write_coverage(report, &text);
	markup_escape(buf_str(&text), MARKUP_HTML, out);
	buf_fini(&text);
	buf_printf(out,
	    "</pre>\n<p>%zu of %zu targets would have had different replica "
	    "counts.</p>\n",
	    n, report->n_targets);
	for (size_t i = 0; i < MIN(n, (size_t)CHARTED_MAX); i++)
		write_chart(arena, report, divergent[i], out);
	buf_add_c(out, "</body>\n</html>\n");
}
