/* Turns the scores of the outcome analysis into a verdict, rows and a checkpoint. */
#include "decision/rollout/outcomes_internal.h"

#include <math.h>
#include <stdlib.h>

#define SUSPECT_SCORE 0.25

static const struct {
	const char *name, *label;
} figures[FIGURE__COUNT] = {
	[FIGURE_ERRORS] = { "error_rate", "error rate" },
	[FIGURE_REJECTED] = { "rejected_rate", "rejected" },
	[FIGURE_P99] = { "p99_latency_ms", "p99" },
	[FIGURE_P50] = { "p50_latency_ms", "p50" },
};

const char *
outcome_figure_name(enum figure f)
{
	return figures[f].name;
}

const char *
outcome_object_name(const struct outcome_object *object)
{
	const char *slash = strrchr(object->key, '/');

	return slash != NULL ? slash + 1 : object->key;
}

void
outcome_period_add(struct period *to, const struct period *from, double weight)
{
	to->calls += from->calls * weight;
	EACH_FIGURE (f) {
		double n = from->n[f] * weight;

		to->n[f] += n;
		if (n > 0)
			to->value[f] += (from->value[f] - to->value[f]) * n / to->n[f];
	}
}

/* Verdicts */

enum figure
outcome_worst_figure(const struct outcome_object *object)
{
	enum figure worst = FIGURE_ERRORS;

	EACH_FIGURE (f)
		if (object->score[f] > object->score[worst])
			worst = f;
	return worst;
}

/* Returns at least 1 for a regression, and at least SUSPECT_SCORE for a possible one. */
static double
severity(const struct outcome_object *object)
{
	return fmax(object->score[outcome_worst_figure(object)],
	    object->tested && (object->degraded || object->vanished) ? SUSPECT_SCORE : 0);
}

static int
by_severity(const void *a, const void *b)
{
	const struct outcome_object *x = *(struct outcome_object *const *)a;
	const struct outcome_object *y = *(struct outcome_object *const *)b;

	if (x->tested != y->tested)
		return x->tested ? -1 : 1;
	if (severity(x) != severity(y))
		return severity(x) > severity(y) ? -1 : 1;
	if (x->before.low_calls != y->before.low_calls)
		return x->before.low_calls > y->before.low_calls ? -1 : 1;
	return strcmp(x->key, y->key);
}

static const char *
figure_text(struct arena *arena, const struct period *period, enum figure f)
{
	double value = period->value[f];

	if (period->n[f] == 0)
		return "unknown";
	if (!figure_is_latency(f))
		return arena_printf(arena, "%g%%",
		    value < 0.1 ? round(value * 1000) / 10 : round(value * 100));
	if (value >= 995)
		return arena_printf(arena, "%g s", round(value / 100) / 10);
	return arena_printf(arena, "%g ms", value < 100 ? round(value) : round(value / 10) * 10);
}

/* Describes the figures whose bits are set in `mask`. If p99 is set, p50 is omitted. */
static const char *
changes_text(struct arena *arena, const struct period *before, const struct period *during,
    unsigned mask)
{
	const char *text = "";

	if ((mask & 1u << FIGURE_P99) != 0)
		mask &= ~(1u << FIGURE_P50);
	EACH_FIGURE (f)
		if ((mask & 1u << f) != 0 && during->n[f] > 0)
			text = arena_printf(arena, "%s%s%s %s -> %s", text,
			    *text != '\0' ? ", " : "", figures[f].label,
			    figure_text(arena, before, f), figure_text(arena, during, f));
	return text;
}

static const char *
failure_text(const struct outcomes *o, const struct outcome_object *object, struct arena *arena)
{
	size_t n_degraded = 0;
	unsigned mask = 0;

	EACH_FIGURE (f)
		mask |= object->score[f] >= SUSPECT_SCORE ? 1u << f : 0;
	for (size_t i = 0; i < o->objects.n; i++)
		n_degraded += o->objects.items[i] != object && o->objects.items[i]->degraded;
	return arena_printf(arena, "%s: %s; %s", outcome_object_name(object),
	    changes_text(arena, &object->before.mean, &object->excursion, mask),
	    n_degraded != 0	? arena_printf(arena, "%zu of %zu other objects also got worse",
				      n_degraded, o->objects.n - 1) :
		o->uncontrolled ? "no unaffected object to compare with" :
				  "other objects unchanged");
}

static const char *
suspicion_text(const struct outcomes *o, const struct outcome_object *object, struct arena *arena)
{
	const char *name = outcome_object_name(object);

	if (object->vanished)
		return arena_printf(arena, "calls to %s, which have nearly stopped", name);
	if (o->incident_s > 0)
		return arena_printf(arena, "the end of an incident of %s and other objects", name);
	return arena_printf(arena, "%s to recover: its calls are worse than before", name);
}

/* Rows */

static struct value
period_value(struct arena *arena, const struct period *period)
{
	struct value v[FIGURE__COUNT];

	EACH_FIGURE (f)
		v[f] = period->n[f] > 0 ? metric_round(arena, period->value[f]) : VALUE_UNDEF;
	return ROW_WRITE(arena, call_outcomes,
	    .calls = value_int(llround(fmin(period->calls, METRIC_NUMBER_MAX))),
	    .error_rate = v[FIGURE_ERRORS], .rejected_rate = v[FIGURE_REJECTED],
	    .p50_latency_ms = v[FIGURE_P50], .p99_latency_ms = v[FIGURE_P99]);
}

static struct value
object_value(const struct outcomes *o, const struct outcome_object *object, struct arena *arena)
{
	enum figure worst = outcome_worst_figure(object);
	double score = object->score[worst];
	enum row_verdict verdict = score >= 1				   ? ROW_VERDICT_FAILED :
	    severity(object) >= SUSPECT_SCORE || object->during.calls == 0 ? ROW_VERDICT_PENDING :
									     ROW_VERDICT_PASSED;

	return ROW_WRITE(arena, rollout_outcome,
	    .key = value_string_c(arena_strdup(arena, object->key)),
	    .before = period_value(arena, &object->before.mean),
	    .during = period_value(arena, score >= 1 ? &object->excursion : &object->during),
	    .verdict = row_enum_value(ROW_ENUM_verdict, (int)verdict),
	    .metric = score > 0 ? value_string_c(figures[worst].name) : VALUE_UNDEF,
	    .p_value = !object->tested ?
		VALUE_UNDEF :
		metric_round(arena, fmin(OUTCOMES_ALPHA * exp(o->threshold * (1 - score)), 1)));
}

struct group {
	size_t n;
	struct period before, during;
};

static struct value
group_value(struct arena *arena, const struct group *group, struct value verdict)
{
	return group->n == 0 ?
	    VALUE_UNDEF :
	    ROW_WRITE(arena, rollout_outcome, .before = period_value(arena, &group->before),
		.during = period_value(arena, &group->during), .verdict = verdict);
}

/* The checkpoint */

enum { SAVED_NUMBERS = 4 + 7 * FIGURE__COUNT };

/* Lists an object's saved numbers. Members of other versions rely on their order. */
static void
saved_numbers(struct outcome_object *object, double *ret[SAVED_NUMBERS])
{
	*ret++ = &object->before.intervals;
	*ret++ = &object->before.low_calls;
	*ret++ = &object->before.mean.calls;
	*ret++ = &object->during.calls;
	EACH_FIGURE (f) {
		*ret++ = &object->before.level[f];
		*ret++ = &object->before.mean.value[f];
		*ret++ = &object->before.mean.n[f];
		*ret++ = &object->during.value[f];
		*ret++ = &object->during.n[f];
		*ret++ = &object->inherited[f];
		*ret++ = &object->score[f];
	}
}

/* Saves the first objects that are `tested`, or are not. The others get a new past. */
static struct value
save_objects(struct arena *arena, struct outcome_object **sorted, size_t n, bool tested)
{
	struct value_pair *pairs = arena_array(arena, OUTCOMES_SAVED_MAX, sizeof(*pairs));
	size_t n_saved = 0;

	for (size_t i = 0; i < n && n_saved < OUTCOMES_SAVED_MAX; i++) {
		double *numbers[SAVED_NUMBERS];
		struct value *items;

		if (sorted[i]->tested != tested || (!tested && sorted[i]->late))
			continue;
		items = arena_array(arena, SAVED_NUMBERS, sizeof(*items));
		saved_numbers(sorted[i], numbers);
		for (size_t k = 0; k < SAVED_NUMBERS; k++)
			items[k] = metric_round(arena, *numbers[k]);
		pairs[n_saved++] = (struct value_pair){
			value_string_c(arena_strdup(arena, sorted[i]->key)),
			value_array(items, SAVED_NUMBERS)
		};
	}
	return value_object_from(pairs, n_saved);
}

static struct value
checkpoint_value(const struct outcomes *o, struct outcome_object **sorted, struct arena *arena)
{
	return OBJECT(arena, { "tested", save_objects(arena, sorted, o->objects.n, true) },
	    { "controls", save_objects(arena, sorted, o->objects.n, false) },
	    { "treated_calls", metric_round(arena, o->treated_calls) },
	    { "tested_calls", metric_round(arena, o->tested_calls) },
	    { "incident_s", metric_round(arena, o->incident_s) });
}

static double
saved_number(struct value v)
{
	return value_is_number(v) ? fmin(fmax(value_to_double(v), 0), METRIC_NUMBER_MAX) : 0;
}

static void
restore_objects(struct outcomes *o, struct value saved, bool tested)
{
	for (uint32_t i = 0; saved.tag == VALUE_OBJECT && i < saved.len && i < OUTCOMES_SAVED_MAX;
	    i++) {
		struct outcome_object *object;
		double *numbers[SAVED_NUMBERS];

		if (saved.pairs[i].key.tag != VALUE_STRING)
			continue;
		object = outcome_object_get(o, value_str(saved.pairs[i].key));
		object->treated = object->tested = object->was_tested = tested;
		object->service_tested = tested;
		saved_numbers(object, numbers);
		for (int k = 0; k < SAVED_NUMBERS; k++)
			*numbers[k] = saved_number(value_get(saved.pairs[i].val, value_int(k)));
		o->started = true;
	}
}

void
outcomes_restore(struct outcomes *o, struct value checkpoint)
{
	restore_objects(o, wire_get(checkpoint, "tested"), true);
	restore_objects(o, wire_get(checkpoint, "controls"), false);
	o->treated_calls = saved_number(wire_get(checkpoint, "treated_calls"));
	o->tested_calls = saved_number(wire_get(checkpoint, "tested_calls"));
	o->incident_s = saved_number(wire_get(checkpoint, "incident_s"));
}

/* The result */

static void
set_verdict(const struct outcomes *o, const struct outcome_object *worst,
    const struct group *canary, uint64_t min_calls, struct arena *arena,
    struct outcomes_result *ret)
{
	ret->suspect = severity(worst) >= SUSPECT_SCORE;
	if (severity(worst) >= 1) {
		ret->verdict = ROW_VERDICT_FAILED;
		ret->reason = failure_text(o, worst, arena);
	} else if (ret->suspect) {
		ret->reason = suspicion_text(o, worst, arena);
	} else if (ret->calls < min_calls) {
		ret->reason = arena_printf(arena, "calls to the canary (%llu of %llu)",
		    (unsigned long long)ret->calls, (unsigned long long)min_calls);
	} else {
		ret->verdict = ROW_VERDICT_PASSED;
		ret->reason = changes_text(arena, &canary->before, &canary->during,
		    1u << FIGURE_ERRORS | 1u << FIGURE_P99);
	}
}

void
outcomes_report(const struct outcomes *o, uint64_t min_calls, struct arena *arena,
    struct outcomes_result *ret)
{
	struct outcome_object **sorted = arena_array(arena, o->objects.n, sizeof(*sorted));
	struct group canary = { 0 }, control = { 0 };
	VEC(struct value) rows = { 0 };
	bool tested = false;

	*ret = (struct outcomes_result){ .verdict = ROW_VERDICT_PENDING,
		.reason = "calls to the canary" };
	if (!o->started || o->objects.n == 0)
		return;
	memcpy(sorted, o->objects.items, o->objects.n * sizeof(*sorted));
	qsort(sorted, o->objects.n, sizeof(*sorted), by_severity);
	for (size_t i = 0; i < o->objects.n; i++) {
		struct group *group = sorted[i]->treated ? &canary : &control;

		group->n++;
		outcome_period_add(&group->before, &sorted[i]->before.mean, 1);
		outcome_period_add(&group->during, &sorted[i]->during, 1);
		tested |= sorted[i]->was_tested;
		if (sorted[i]->treated && rows.n < OUTCOMES_LISTED_MAX)
			avec_push(arena, &rows, object_value(o, sorted[i], arena));
	}
	EACH_FIGURE (f)
		ret->has_calls |= canary.before.n[f] + canary.during.n[f] > 0;
	ret->calls = (uint64_t)fmin(tested ? o->tested_calls : o->treated_calls, METRIC_NUMBER_MAX);
	set_verdict(o, sorted[0], &canary, min_calls, arena, ret);
	ret->canary = group_value(arena, &canary,
	    row_enum_value(ROW_ENUM_verdict, (int)ret->verdict));
	ret->control = group_value(arena, &control, VALUE_UNDEF);
	ret->outcomes = value_array(rows.items, rows.n);
	ret->checkpoint = checkpoint_value(o, sorted, arena);
}
