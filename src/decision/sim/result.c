/* Collects the decisions of a simulation run, and encodes them with its
 * statistics as a value. */
#include "decision/sim/internal.h"

void
sim_count_change(struct sim_run_result *result, unsigned previous, unsigned desired)
{
	if (desired == previous)
		return;
	result->changes++;
	result->reversals += result->direction == (desired > previous ? -1 : 1);
	result->direction = desired > previous ? 1 : -1;
}

void
sim_report_add(struct sim_report *report, const struct sim_decision *decision)
{
	struct sim_decision copy = *decision;

	copy.object = arena_strdup(report->arena, decision->object);
	copy.reason = str_from_c(arena_strndup(report->arena, decision->reason.p,
	    decision->reason.len));
	avec_push(report->arena, &report->decisions, copy);
}

static struct value
decision_value(struct arena *arena, const struct sim_decision *d)
{
	const struct value_pair pairs[] = {
		{ value_string_c("at_s"), value_int(d->at_s) },
		{ value_string_c("object"), value_string_c(d->object) },
		{ value_string_c("before"), d->previous },
		{ value_string_c("after"), d->current },
		{ value_string_c("reason"), value_string(d->reason) },
	};

	return value_object_from(arena_memdup(arena, pairs, sizeof(pairs)), ARRAY_LEN(pairs));
}

static struct value
decisions_value(const struct sim_report *report)
{
	struct arena *arena = report->arena;
	struct value *list = arena_array(arena, report->decisions.n, sizeof(*list));

	for (size_t i = 0; i < report->decisions.n; i++)
		list[i] = decision_value(arena, &report->decisions.items[i]);
	return value_array(list, report->decisions.n);
}

struct value
sim_report_value(const struct sim_report *report, const struct sim_run_result *r)
{
	struct arena *arena = report->arena;
	const struct value_pair pairs[] = {
#define X(name, label, decimals, unit, times, value) \
	{ value_string_c(name), value_number_from_double(arena, value) },
		SIM_STATS(X)
#undef X
		    { value_string_c("decisions"), decisions_value(report) },
	};

	return value_object_from(arena_memdup(arena, pairs, sizeof(pairs)), ARRAY_LEN(pairs));
}
