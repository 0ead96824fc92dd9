/* Turns the findings of a dry run into the output of the sandbox. */
#include <stdlib.h>

#include "controller/dry_run/comparison.h"

enum {
	LISTED_MAX = 20, /* differences that are listed */
	REASON_FINDINGS_MAX = 3, /* findings that the reason quotes */
};

int
finding_compare_severity(const void *left, const void *right)
{
	const struct finding *a = left, *b = right;

	return a->verdict != b->verdict ? (int)b->verdict - (int)a->verdict :
					  str_cmp(a->ref.key, b->ref.key);
}

/* Summarizes the sorted findings in one line, which fits STATE_NOTE_MAX. */
static const char *
build_reason(const struct comparison *run)
{
	char *reason = arena_printf(run->arena, "%.*s", REASON_FINDING_BYTES,
	    run->lost_limit == NULL ? "" : run->lost_limit);
	const size_t n_quoted = REASON_FINDINGS_MAX - (run->lost_limit != NULL);
	size_t n = 0;

	for (; n < run->evaluated && run->findings[n].text != NULL; n++)
		if (n < n_quoted)
			reason = arena_printf(run->arena, "%s%s%.*s", reason,
			    reason[0] == '\0' ? "" : "; ", REASON_FINDING_BYTES,
			    arena_printf(run->arena, STR_FMT ": %s",
				STR_ARG(run->findings[n].ref.key), run->findings[n].text));
	utf8_sanitize(reason);
	if (n > n_quoted)
		return arena_printf(run->arena, "%s; and %zu more", reason, n - n_quoted);
	return reason[0] != '\0' || !run->out_of_fuel ?
	    reason :
	    arena_printf(run->arena,
		"the dry run did not finish: the policy needs too many evaluation steps, so %zu of "
		"%zu objects were not tested",
		run->n - run->evaluated, run->n);
}

static int
compare_settings(const void *left, const void *right)
{
	const struct finding *a = left, *b = right;
	int order = strcmp(a->settings, b->settings);

	return order != 0 ? order : str_cmp(a->ref.key, b->ref.key);
}

/* Lists the changed settings, once for all objects that have the same changes. */
static const char *
settings_text(const struct comparison *run)
{
	const struct finding *all = run->findings;
	struct buf text = { 0 };
	size_t listed = 0;

	qsort(run->findings, run->evaluated, sizeof(*all), compare_settings);
	for (size_t i = 0, end = 0; i < run->evaluated; i = end) {
		while (end < run->evaluated && strcmp(all[i].settings, all[end].settings) == 0)
			end++;
		if (all[i].settings[0] == '\0')
			continue;
		if (listed++ == LISTED_MAX) {
			buf_printf(&text, "; and of %zu more objects", run->evaluated - i);
			break;
		}
		buf_printf(&text, "%s" STR_FMT, listed == 1 ? "" : "; of ",
		    STR_ARG(all[i].ref.key));
		if (end - i > 1)
			buf_printf(&text, " and %zu more", end - i - 1);
		buf_printf(&text, ": %s", all[i].settings);
	}
	return buf_cstr(&text);
}

/* Lists each new error of a built-in function once, with the first object that has it. */
static const char *
errors_text(const struct comparison *run)
{
	struct buf text = { 0 };
	struct map seen = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < run->evaluated; i++) {
		struct finding *f = &run->findings[i];

		if (f->error == NULL || map_put(&seen, str_from_c(f->error), f) != NULL)
			continue;
		if (n++ < REASON_FINDINGS_MAX)
			buf_printf(&text, "%sa rule has a new error for " STR_FMT ": %s",
			    text.len == 0 ? "" : "; ", STR_ARG(f->ref.key), f->error);
	}
	if (n > REASON_FINDINGS_MAX)
		buf_printf(&text, "; and %zu more errors", n - REASON_FINDINGS_MAX);
	if (run->errors.is_incomplete || run->limits.is_incomplete)
		buf_printf(&text, "%sthe search for errors in rules reached its step limit",
		    text.len == 0 ? "" : "; ");
	map_fini(&seen);
	return buf_cstr(&text);
}

const char *
finding_result_text(struct arena *arena, const struct finding *f, int side)
{
	const struct difference *d = &f->difference;
	uint32_t n = d->results[side];
	/* Without calls, a circuit has no default verdict, but a rule can still match. */
	bool is_idle_circuit = d->kind == ROW_CIRCUIT && d->failures[side] == TICK_UNDEFINED;

	if (d->failures[side] != TICK_OK && !is_idle_circuit)
		return side == AFTER ? arena_strdup(arena, d->error) :
				       tick_failure_name(d->failures[side]);
	if (d->kind == ROW_TARGET)
		return arena_printf(arena, "%u",
		    f->room[side].known ? MIN(n, f->room[side].replicas) : n);
	return n == 0 ? "closed" :
	    n == 100  ? "open" :
			arena_printf(arena, "%u%% admitted", 100 - n);
}

static struct value
findings_value(const struct comparison *run)
{
	struct arena *arena = run->arena;
	struct value *rows = arena_array(arena, LISTED_MAX, sizeof(*rows));
	enum row_verdict verdict = run->out_of_fuel ? ROW_VERDICT_INCONCLUSIVE : ROW_VERDICT_PASSED;
	size_t n = 0, listed = 0;

	if (run->lost_limit != NULL)
		verdict = ROW_VERDICT_FAILED;
	qsort(run->findings, run->evaluated, sizeof(*run->findings), finding_compare_severity);
	for (; n < run->evaluated && run->findings[n].verdict != ROW_VERDICT_PENDING; n++) {
		const struct finding *f = &run->findings[n];

		verdict = MAX(verdict, f->verdict);
		if (listed < LISTED_MAX)
			rows[listed++] = wire_object(arena,
			    WIRE_FIELDS(dry_run_difference, .key = value_string(f->ref.key),
				.current = value_string_c(finding_result_text(arena, f, BEFORE)),
				.candidate = value_string_c(finding_result_text(arena, f, AFTER)),
				.finding = wire_text_c(f->text)));
	}
	return wire_object(arena,
	    WIRE_FIELDS(dry_run, .differences = value_array(rows, listed),
		.more = wire_u64(arena, n - listed), .evaluated = wire_u64(arena, run->evaluated),
		.skipped = wire_u64(arena, run->n - run->evaluated),
		.unstressed = wire_u64(arena, run->unstressed),
		.verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict),
		.reason = row_text(str_from_c(build_reason(run)))));
}

/* Lists the effects that only inner layers cause, and counts the objects that were not tried. */
static const char *
inner_text(const struct comparison *run)
{
	struct buf text = { 0 };
	size_t n = 0, n_untried = 0;

	for (size_t i = 0; i < run->evaluated; i++) {
		const struct finding *f = &run->findings[i];

		n_untried += f->object->inner != NULL && !f->has_tried_inner;
		if (f->inner_effect != NULL && n++ < REASON_FINDINGS_MAX)
			buf_printf(&text, "%s" STR_FMT ": %.*s",
			    n == 1 ? "through the rules of namespaces, which cannot hold it, the "
				     "change affects " :
				     "; ",
			    STR_ARG(f->ref.key), REASON_FINDING_BYTES, f->inner_effect);
	}
	if (n > REASON_FINDINGS_MAX)
		buf_printf(&text, "; and %zu more", n - REASON_FINDINGS_MAX);
	if (n_untried != 0)
		buf_printf(&text,
		    "%s%zu %s tried without the rules of namespaces, which need too much time or "
		    "do not load",
		    n == 0 ? "" : "; ", n_untried, n_untried == 1 ? "object was" : "objects were");
	utf8_sanitize((char *)buf_cstr(&text));
	return buf_cstr(&text);
}

static const char *
left_rules_text(const struct comparison *run)
{
	for (size_t i = 0; i < run->evaluated; i++)
		if (run->findings[i].left_rules != NULL)
			return arena_printf(run->arena, STR_FMT " leaves the rule %s",
			    STR_ARG(run->findings[i].ref.key), run->findings[i].left_rules);
	return "";
}

static bool
harms_member(const struct comparison *run)
{
	for (size_t i = 0; i < run->evaluated; i++)
		if (run->findings[i].is_hit_by_division &&
		    run->findings[i].verdict == ROW_VERDICT_FAILED)
			return true;
	return false;
}

struct value
dry_run_output(struct comparison *run)
{
	/* The texts list the objects in the order that findings_value() leaves. */
	const struct value findings = findings_value(run);
	const char *errors = errors_text(run), *inner = inner_text(run);

	return OBJECT(run->arena, { "findings", findings }, { "peaks", run->peaks },
	    { "errors", value_string_c(errors) }, { "inner", value_string_c(inner) },
	    { "untested", wire_text_c(run->untested) },
	    { "left", value_string_c(left_rules_text(run)) },
	    { "breaks_limit", value_bool(run->breaks_limit) },
	    { "harms_member", value_bool(harms_member(run)) },
	    { "breaks_outer_rule", value_bool(run->breaks_outer_rule) },
	    { "settings", value_string_c(settings_text(run)) },
	    { "may_pass_later", value_bool(!run->out_of_fuel) });
}

struct value
dry_run_error_findings(struct arena *arena, enum row_verdict verdict, const char *error)
{
	return wire_object(arena,
	    WIRE_FIELDS(dry_run, .error = value_string_c(arena_strdup(arena, error)),
		.verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict),
		.reason = value_string_c(arena_printf(arena, "the dry run did not finish: %s",
		    error))));
}
