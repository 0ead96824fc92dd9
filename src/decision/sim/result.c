/* What is told of a run: its figures, and each decision with its reason. */
#include "decision/sim/internal.h"

void
loop_told_add(struct loop_told *told, const struct loop_decision *decision)
{
	struct loop_decision kept = *decision;

	kept.object = arena_strdup(told->arena, decision->object);
	kept.reason = str_from_c(arena_strndup(told->arena, decision->reason.p,
	    decision->reason.len));
	avec_push(told->arena, &told->decisions, kept);
}

static struct value
decision_value(struct arena *arena, const struct loop_decision *d)
{
	const struct value_pair pairs[] = {
		{ value_string_c("at_s"), value_int(d->at_s) },
		{ value_string_c("object"), value_string_c(d->object) },
		{ value_string_c("was"), d->was },
		{ value_string_c("is"), d->is },
		{ value_string_c("reason"), value_string(d->reason) },
	};

	return value_object_from(arena_memdup(arena, pairs, sizeof(pairs)),
	    ARRAY_LEN(pairs));
}

static struct value
decisions_value(const struct loop_told *told)
{
	struct arena *arena = told->arena;
	struct value *list = arena_array(arena, told->decisions.n,
	    sizeof(*list));

	for (size_t i = 0; i < told->decisions.n; i++)
		list[i] = decision_value(arena, &told->decisions.items[i]);
	return value_array(list, told->decisions.n);
}

struct value
loop_told_value(const struct loop_told *told, const struct loop_result *r)
{
	struct arena *arena = told->arena;
	const struct value_pair pairs[] = {
#define X(name, label, decimals, unit, times, value) \
	{ value_string_c(name), value_number_from_double(arena, value) },
		LOOP_FIGURES(X)
#undef X
		    { value_string_c("decisions"), decisions_value(told) },
	};

	return value_object_from(arena_memdup(arena, pairs, sizeof(pairs)),
	    ARRAY_LEN(pairs));
}
