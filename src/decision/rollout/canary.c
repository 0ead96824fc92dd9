/* A canary proves something only if it has traffic and gets different decisions. It therefore
 * consists of the most affected objects, with one for each kind of difference. */
#include "decision/rollout/canary.h"

#include <stdlib.h>

enum { CANARY_KEY_BYTES_MAX = 4096, CANARY_OBJECTS_MAX = 100 }; /* They fit into a command. */

static const char *const change_texts[EFFECT_KINDS] = {
	[EFFECT_FEWER] = "fewer replicas",
	[EFFECT_MORE] = "more replicas",
	[EFFECT_CIRCUIT] = "other circuit decisions or settings",
};

static bool
has_traffic(const struct rollout_object *object)
{
	return object->step.has_traffic;
}

/* Close thresholds make versions differ for a moment, which no canary could measure. */
static bool
has_lasting_change(const struct rollout_object *object, enum effect_kind change)
{
	return object->enforced && object->step.differed_s[change] * 2 > object->step.seconds;
}

static bool
is_affected(const struct rollout_object *object)
{
	return object->step.magnitude > 0 || object->stress_differs;
}

/* Choosing */

static int
by_suitability(const void *a, const void *b)
{
	const struct rollout_object *x = *(struct rollout_object *const *)a;
	const struct rollout_object *y = *(struct rollout_object *const *)b;

	if (x->enforced != y->enforced)
		return x->enforced ? -1 : 1;
	if (x->step.magnitude != y->step.magnitude)
		return x->step.magnitude > y->step.magnitude ? -1 : 1;
	if (x->stress_differs != y->stress_differs)
		return x->stress_differs ? -1 : 1;
	return str_cmp(x->key, y->key);
}

struct selection {
	const struct rollout_objects *objects;
	struct arena *arena;
	bool *chosen;
	VEC(struct value) keys;
	size_t bytes, n_with_traffic;
};

/* Only the first `share` of the limits may be used, so that later differences find room. */
static void
select_object(struct selection *s, size_t i, double share)
{
	const struct rollout_object *object = s->objects->items[i];

	if (s->chosen[i] || (double)s->keys.n >= share * CANARY_OBJECTS_MAX ||
	    (double)s->bytes >= share * CANARY_KEY_BYTES_MAX)
		return;
	s->chosen[i] = true;
	s->bytes += object->key.len;
	s->n_with_traffic += has_traffic(object);
	avec_push(s->arena, &s->keys, value_copy(s->arena, value_string(object->key)));
}

static void
cover_change(struct selection *s, enum effect_kind change)
{
	size_t best = SIZE_MAX;

	for (size_t i = 0; i < s->objects->n; i++) {
		const struct rollout_object *object = s->objects->items[i];

		if (!has_traffic(object))
			continue;
		if (s->chosen[i] && object->step.applied_s[change] != 0)
			return;
		if (!has_lasting_change(object, change))
			continue;
		if (s->chosen[i])
			return;
		best = MIN(best, i);
	}
	if (best != SIZE_MAX)
		select_object(s, best, 1);
}

struct value
canary_choose(struct rollout_objects *objects, uint64_t percent, struct arena *arena)
{
	struct selection s = {
		.objects = objects, .arena = arena, .chosen = arena_zalloc(arena, objects->n + 1)
	};
	size_t n_treated, size = MAX(objects->n * MIN(percent, 100) / 100, 1);

	if (objects->n == 0)
		return VALUE_UNDEF;
	qsort(objects->items, objects->n, sizeof(*objects->items), by_suitability);
	for (size_t i = 0; i < objects->n; i++)
		if (objects->items[i]->treated)
			select_object(&s, i, 1);
	n_treated = s.keys.n;
	for (enum effect_kind change = 0; change < EFFECT_KINDS; change++)
		cover_change(&s, change);
	/* An unaffected object is more useful as a control. */
	for (size_t i = 0; i < objects->n && (s.keys.n < size || s.n_with_traffic == 0); i++)
		if (has_traffic(objects->items[i]) &&
		    (s.n_with_traffic == 0 || (n_treated == 0 && is_affected(objects->items[i]))))
			select_object(&s, i, 0.5);
	return s.keys.n == n_treated ? VALUE_UNDEF : value_array(s.keys.items, s.keys.n);
}

/* The minimum of evidence */

/* Returns an affected object of `kind` if none of them has traffic, or NULL. */
static const struct rollout_object *
find_idle(const struct rollout_objects *objects, enum row_object kind)
{
	const struct rollout_object *idle = NULL;

	for (size_t i = 0; i < objects->n; i++) {
		const struct rollout_object *object = objects->items[i];

		if (object->kind != kind || !is_affected(object))
			continue;
		if (has_traffic(object))
			return NULL;
		if (idle == NULL && object->enforced)
			idle = object;
	}
	return idle;
}

const char *
canary_missing_traffic(const struct rollout_objects *objects, bool in_canary, struct arena *arena)
{
	const struct rollout_object *idle = find_idle(objects, ROW_TARGET);
	bool any = false, treated = false, treated_with_traffic = false;

	for (size_t i = 0; i < objects->n; i++) {
		any |= has_traffic(objects->items[i]);
		treated |= objects->items[i]->treated;
		treated_with_traffic |= objects->items[i]->treated &&
		    has_traffic(objects->items[i]);
	}
	if (!any)
		return "traffic: no target or circuit reports any load";
	if (idle == NULL)
		idle = find_idle(objects, ROW_CIRCUIT);
	if (idle != NULL)
		return arena_printf(arena,
		    "traffic to " STR_FMT ", which the candidate treats differently",
		    STR_ARG(idle->key));
	if (!in_canary || treated_with_traffic)
		return NULL;
	return treated ? "traffic to the canary, which is idle" :
			 "a canary: no target or circuit is selected";
}

const char *
canary_missing_exposure(const struct rollout_objects *objects, uint64_t needed_s,
    struct arena *arena, bool *ret_expected)
{
	*ret_expected = false;
	for (enum effect_kind change = 0; change < EFFECT_KINDS; change++) {
		const struct rollout_object *example = NULL;
		uint64_t applied_s = 0;

		for (size_t i = 0; i < objects->n; i++) {
			const struct rollout_object *object = objects->items[i];

			applied_s = MAX(applied_s, object->step.applied_s[change]);
			if (has_traffic(object) && has_lasting_change(object, change) &&
			    (example == NULL || object->treated > example->treated))
				example = object;
		}
		if (example == NULL || applied_s >= needed_s)
			continue;
		*ret_expected = example->treated;
		if (example->treated)
			return arena_printf(arena, STR_FMT " to run with %s (%llu of %llu s%s)",
			    STR_ARG(example->key), change_texts[change],
			    (unsigned long long)applied_s, (unsigned long long)needed_s,
			    applied_s == 0 && change == EFFECT_FEWER ?
				"; stabilization delays a scale-in" :
				"");
		return arena_printf(arena, "a canary that gets %s, as " STR_FMT " would",
		    change_texts[change], STR_ARG(example->key));
	}
	return NULL;
}
