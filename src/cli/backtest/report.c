/* What another policy would have decided: for people, for programs, and as a page. */
#include <math.h>
#include <stdlib.h>

#include "cli/core/chart.h"
#include "cli/core/markup.h"
#include "cli/backtest/replay.h"

enum {
	TOLD_MAX = 30, /* targets, for people */
	DRAWN_MAX = 200, /* on a page */
};

/* -- values --------------------------------------------------------------------------- */

static struct value
figures_value(struct arena *arena, const struct candidate_figures *figures)
{
	return wire_object(arena,
	    (struct wire_field[]){
#define X(name, what) { #name, signal_rounded(arena, figures->name) },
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
#define X(name, what) { #name, total_value(arena, totals->name) },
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
signals_value(struct arena *arena, const struct replay_report *report)
{
	const struct candidate_known *known = &report->known;
	int64_t length_s = known->to_s - known->from_s;

	return wire_object(arena,
	    (struct wire_field[]){
		{ "from", value_int(known->from_s * NS_PER_S) },
		{ "to", value_int(known->to_s * NS_PER_S) },
		{ "every_s", value_int(report->period_s) },
		{ "known",
		    signal_rounded(arena,
			length_s <= 0 ?
			    0 :
			    MIN((double)known->known_s / (double)length_s,
				1)) },
		{ "longest_gap_s", value_int(known->gap_s) },
		{ "gap_from",
		    known->gap_s == 0 ?
			VALUE_UNDEF :
			value_int(known->gap_from_s * NS_PER_S) },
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
		{ "signals", signals_value(arena, report) },
		{ "targets", value_array(rows, report->n_targets) },
		{ NULL, VALUE_UNDEF } });
}

/* -- targets that differ ---------------------------------------------------------------- */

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

/* Those that differ longest come first. */
static size_t
find_others(struct arena *arena, const struct replay_report *report,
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

/* -- text --------------------------------------------------------------------------------- */

static struct value
told_value(struct arena *arena, const struct candidate_target *target,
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
		{ "OTHERWISE", "others", false },
		{ "FIRST, LAST", "difference.time", true },
		{ "WAS", "difference.was", false },
		{ "WOULD BE", "difference.would_be", false },
		{ "REASON", "difference.reason", false },
		{ NULL, NULL, false },
	};
	const struct candidate_target **others;
	size_t n = find_others(arena, report, &others);
	VEC(struct value) rows = { 0 };

	for (size_t i = 0; i < MIN(n, (size_t)TOLD_MAX); i++) {
		avec_push(arena, &rows,
		    told_value(arena, others[i], &others[i]->first));
		if (others[i]->others > 1)
			avec_push(arena, &rows,
			    told_value(arena, others[i], &others[i]->last));
	}
	if (n != 0)
		rows_text(value_array(rows.items, rows.n), columns, out);
	buf_printf(out, "%zu of %zu targets would have had other numbers%s\n\n",
	    n, report->n_targets,
	    n > TOLD_MAX ? "; above are those that differ longest" : "");
}

static void
write_totals(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	static const struct show_column columns[] = {
		{ "IN ALL", "name", false },
		{ "WAS", "was", false },
		{ "WOULD BE", "would_be", false },
		{ NULL, NULL, false },
	};
	struct value rows[] = {
#define X(name, what) \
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

/* How far it can be believed. */
static void
write_known(const struct replay_report *report, struct buf *out)
{
	const struct candidate_known *known = &report->known;
	int64_t length_s = MAX(known->to_s - known->from_s, (int64_t)1);

	buf_add_c(out, "Replayed from ");
	show_time(value_int(known->from_s * NS_PER_S), out);
	buf_add_c(out, " to ");
	show_time(value_int(known->to_s * NS_PER_S), out);
	buf_printf(out, ", each %u s; %.3g %% of the signals are known",
	    report->period_s,
	    MIN(100 * (double)known->known_s / (double)length_s, 100));
	if (known->gap_s != 0) {
		buf_printf(out, ", and none for %lld s from ",
		    (long long)known->gap_s);
		show_time(value_int(known->gap_from_s * NS_PER_S), out);
	}
	buf_printf(out,
	    ".\n%sauges by name, operators' holds and what open circuits freeze "
	    "are not replayed.\n",
	    isnan(report->would.circuits_opened) ? "Circuits, g" : "G");
}

void
replay_text(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	write_targets(arena, report, out);
	write_totals(arena, report, out);
	buf_add_byte(out, '\n');
	write_known(report, out);
}

/* -- a page ------------------------------------------------------------------------------- */

static void
draw(struct arena *arena, const struct replay_report *report,
    const struct candidate_target *target, struct buf *out)
{
	const struct chart chart = { .lines = { { "was", target->was.points },
					 { "would be", target->would.points } },
		.n_lines = 2,
		.n = CANDIDATE_POINTS };

	chart_svg(arena_strndup(arena, target->key.p, target->key.len),
	    show_time_kept(arena, report->from_s * NS_PER_S),
	    show_time_kept(arena, report->to_s * NS_PER_S), &chart, 1, out);
	buf_printf(out, "<p>%s: %u, would be %u: ",
	    show_time_kept(arena, target->first.tick_ns), target->first.was,
	    target->first.would);
	markup_escape(str_from_c(target->first.reason), MARKUP_HTML, out);
	buf_add_c(out, "</p>\n");
}

void
replay_html(struct arena *arena, const struct replay_report *report,
    struct buf *out)
{
	const struct candidate_target **others;
	size_t n = find_others(arena, report, &others);
	struct buf text = { 0 };

	buf_add_c(out,
	    "<!DOCTYPE html>\n<html lang=\"en\">\n<head><meta charset=\"utf-8\">"
	    "<title>Replay</title>\n<style>body { font: 14px sans-serif; "
	    "max-width: 900px; margin: 2em auto }</style></head>\n<body>\n"
	    "<h1>What ");
	markup_escape(str_from_c(report->policy), MARKUP_HTML, out);
	buf_add_c(out, " would have decided in ");
	markup_escape(str_from_c(report->region), MARKUP_HTML, out);
	buf_add_c(out, "</h1>\n<pre>");
	write_totals(arena, report, &text);
	buf_add_byte(&text, '\n');
	write_known(report, &text);
	markup_escape(buf_str(&text), MARKUP_HTML, out);
	buf_fini(&text);
	buf_printf(out,
	    "</pre>\n<p>%zu of %zu targets would have had other "
	    "numbers.</p>\n",
	    n, report->n_targets);
	for (size_t i = 0; i < MIN(n, (size_t)DRAWN_MAX); i++)
		draw(arena, report, others[i], out);
	buf_add_c(out, "</body>\n</html>\n");
}
