/* Runs the stress tests of one object within a fuel limit, and collects the findings of a
 * rollout. stress_target.c and stress_circuit.c have the scenarios. */
#include "decision/rollout/stress_internal.h"

/* Running scenarios */

void
stress_end(struct stress *s, enum row_verdict verdict, const char *fmt, ...)
{
	struct str key = s->result->key;
	struct buf text = { 0 };
	va_list ap;

	if (!stress_is_running(s))
		return;
	buf_printf(&text, "%s: ", strrchr(arena_printf(s->arena, "/" STR_FMT,
	    STR_ARG(key)), '/') + 1);
	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	s->result->verdict = verdict;
	s->result->scenario = s->scenario;
	s->result->summary = one_line(s->arena, buf_str(&text));
	buf_fini(&text);
}

void
stress_restart(struct stress *s, enum stress_version version)
{
	struct series *series = &s->series;

	series->tick.active = version == STRESS_ACTIVE ? s->subject->active :
	    s->subject->candidate;
	memset(&series->memory, 0, sizeof(series->memory));
	memset(&series->flows, 0, sizeof(series->flows));
	series->breaker = (struct breaker){ .state = ROW_CLOSED, .mode = BREAKER_AUTO,
		.since_ns = stress_hour_s(s, -24) * NS_PER_S };
	series->share = 0;
	series->n_rates = 0;
	s->n_ticks = 0;
}

bool
stress_tick(struct stress *s, int64_t at_s, struct value step)
{
	const atomic_bool *cancel = s->subject->tick->cancel;
	uint64_t limit = s->subject->fuel != 0 ? s->subject->fuel : STRESS_FUEL;

	step = value_object_with(s->step_arena, step, value_string_c("time"),
	    value_int(at_s * NS_PER_S));
	if (stress_is_running(s) && series_tick(&s->series, s->n_ticks++, step, NULL) != OK)
		stress_end(s, ROW_VERDICT_INCONCLUSIVE, "cannot run the stress tests: %s",
		    s->series.diag->text);
	arena_reset(s->step_arena);
	s->result->fuel += SERIES_FUEL;
	if (cancel != NULL && atomic_load(cancel))
		stress_end(s, ROW_VERDICT_INCONCLUSIVE, "the stress tests were canceled");
	if (s->result->fuel > limit)
		stress_end(s, ROW_VERDICT_INCONCLUSIVE, "the stress tests exceeded %.3g million "
		    "evaluation steps; simplify the policy or approve the change",
		    (double)limit / 1e6);
	return stress_is_running(s);
}

int64_t
stress_hour_s(const struct stress *s, int hours)
{
	return MAX(s->subject->tick->tick_ns / NS_PER_S / 3600 + hours, (int64_t)1) * 3600;
}

const char *
stress_hour_text(const struct stress *s, int64_t at_s)
{
	static const char *const days_from_epoch[] = { "Thursday", "Friday", "Saturday",
		"Sunday", "Monday", "Tuesday", "Wednesday" };

	return arena_printf(s->arena, "on %s at %02d:00 UTC ",
	    days_from_epoch[at_s / 86400 % 7], (int)(at_s / 3600 % 24));
}

double
stress_number(struct value object, const char *name, double absent)
{
	struct value v = wire_get(object, name);
	double number = value_is_number(v) ? value_to_double(v) : -1;

	return number >= 0 && number <= METRIC_NUMBER_MAX ? number : absent;
}

/* Overrides and passive modes are ignored, because the version outlasts them. */
static struct str
read_row(struct series *series, struct value row)
{
	if (series->kind == ROW_CIRCUIT) {
		row_circuit_read(row, &series->circuit);
		series->circuit.tick = 0;
		series->circuit.override.known = false;
		return series->circuit.key;
	}
	row_target_read(row, &series->target);
	series->target.tick = 0;
	series->target.override.known = false;
	series->target.spec.mode = ROW_ENFORCE;
	return series->target.key;
}

void
stress_test(const struct stress_subject *subject, struct arena *arena,
    struct stress_result *ret)
{
	struct diag diag = { 0 };
	struct stress s = { .subject = subject, .result = ret, .arena = arena,
		.step_arena = arena_new(), .scenario = "",
		.series = { .kind = subject->kind, .arena = arena_new(), .diag = &diag,
		    .tick = pipeline_tick_init(NULL, 0, 0, NULL) } };
	struct str key = read_row(&s.series, subject->row);

	*ret = (struct stress_result){ .verdict = ROW_VERDICT_PASSED, .scenario = "",
		.summary = "", .key = str_from_c(arena_strndup(arena, key.p, key.len)) };
	s.series.tick.scratch = arena_new();
	s.series.tick.cancel = subject->tick->cancel;
	s.series.tick.fuel_used = &ret->fuel;
	if (subject->kind == ROW_CIRCUIT)
		stress_circuit(&s);
	else
		stress_target(&s);
	ret->differs |= ret->verdict == ROW_VERDICT_FAILED;
	arena_free(s.series.tick.scratch);
	arena_free(s.series.arena);
	arena_free(s.step_arena);
}

/* Findings */

static enum row_verdict
finding_verdict(struct value finding)
{
	return value_eq(wire_get(finding, "verdict"),
	    row_enum_value(ROW_ENUM_verdict, ROW_VERDICT_FAILED)) ?
	    ROW_VERDICT_FAILED : ROW_VERDICT_INCONCLUSIVE;
}

struct value
stress_findings_add(struct arena *arena, struct value findings,
    const struct stress_result *result)
{
	uint32_t n_before = findings.tag == VALUE_ARRAY ? findings.len : 0, n = 0, at;
	struct value key = value_string(result->key), *items;

	if (result->verdict == ROW_VERDICT_PASSED)
		return findings;
	items = arena_array(arena, (size_t)n_before + 1, sizeof(*items));
	for (uint32_t i = 0; i < n_before; i++)
		if (!value_eq(wire_get(findings.items[i], "key"), key))
			items[n++] = findings.items[i];
		else if (finding_verdict(findings.items[i]) >= result->verdict)
			return findings;
	for (at = n; at > 0 && finding_verdict(items[at - 1]) < result->verdict; at--)
		items[at] = items[at - 1];
	items[at] = OBJECT(arena, { "key", key },
	    { "scenario", value_string_c(result->scenario) },
	    { "summary", value_string_c(result->summary) },
	    { "verdict", row_enum_value(ROW_ENUM_verdict, (int)result->verdict) });
	return value_array(items, MIN(n + 1, (uint32_t)STRESS_FINDINGS_MAX));
}

enum row_verdict
stress_findings_verdict(struct value findings, struct str *ret_summary)
{
	struct value summary;

	*ret_summary = STR("");
	if (findings.tag != VALUE_ARRAY || findings.len == 0)
		return ROW_VERDICT_PASSED;
	summary = wire_get(findings.items[0], "summary");
	if (summary.tag == VALUE_STRING)
		*ret_summary = value_str(summary);
	return finding_verdict(findings.items[0]);
}
