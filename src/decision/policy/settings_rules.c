/* Combines the valid `settings` of all packages.
 *
 *   eu       rules.a  {"timeout": "2s", "retries": 3}
 *   eu       rules.b  {"retries": 1}
 *   eu/shop  rules.a  {"timeout": "1s", "max_concurrency": 50}
 *   together          {"timeout": "2s", "retries": {"max": 1}, "max_concurrency": 50}
 *
 * Results merge by field, and an outer layer overrules an inner one. Within a layer, the value
 * that puts less load on the service applies. That choice is commutative, so the order of the
 * packages has no effect. */
#include <math.h>

#include "api/row/call_settings.h"
#include "decision/policy/internal.h"
#include "value/duration.h"

static int64_t
duration_ns(struct value duration)
{
	int64_t ns = 0;

	(void)duration_read_ns(duration, "", 0, INT64_MAX, &ns, NULL);
	return ns;
}

/* Returns a number that grows with the load that a duration permits. */
static double
duration_load(const struct call_field *field, struct value duration)
{
	double ns = (double)duration_ns(duration);

	if (field == call_field_find("retries.backoff") ||
	    field == call_field_find("retries.max_backoff"))
		return -ns;
	return ns == 0 ? INFINITY : ns; /* A timeout of 0 is none. */
}

static struct value
common_items(struct arena *arena, struct value a, struct value b)
{
	struct value *items = arena_array(arena, a.len, sizeof(*items));
	size_t n = 0;

	for (uint32_t i = 0; i < a.len; i++) {
		bool is_common = false;

		for (uint32_t k = 0; k < b.len; k++)
			is_common |= value_eq(a.items[i], b.items[k]);
		if (is_common)
			items[n++] = a.items[i];
	}
	return value_to_json_value(arena, value_set_from(items, n));
}

/* Returns the value that permits less load. `field` is NULL for a member of `custom`. */
static struct value
stricter(struct arena *arena, const struct call_field *field, struct value a, struct value b)
{
	if (field != NULL && field->type == CALL_FIELD_CONDITIONS)
		return common_items(arena, a, b);
	if (field != NULL && field->type == CALL_FIELD_DURATION &&
	    duration_load(field, a) != duration_load(field, b))
		return duration_load(field, a) < duration_load(field, b) ? a : b;
	return value_cmp(a, b) <= 0 ? a : b;
}

enum conflict_winner { STRICTER_WINS, ADDED_WINS };

/* Returns `base` with the members of `added`. They are the value of `parent`, or whole settings
 * if that is NULL. The recursion ends at the second level, which has no groups. */
static struct value
merge_members(struct arena *arena, const struct call_field *parent, struct value base,
    struct value added, enum conflict_winner winner)
{
	/* A number in place of a group is the group's first option. */
	if (parent != NULL && value_is_number(added))
		added = OBJECT(arena, { parent[1].name, added });
	if (!value_defined(base))
		base = value_object_from(NULL, 0);
	for (uint32_t i = 0; added.tag == VALUE_OBJECT && i < added.len; i++) {
		struct value name = added.pairs[i].key, v = added.pairs[i].val;
		struct value before = value_get(base, name);
		const struct call_field *field = NULL;

		if (parent == NULL || parent->type == CALL_FIELD_GROUP)
			(void)call_settings_check_field(parent == NULL ? "" : parent->name, name,
			    VALUE_UNDEF, &field, NULL);
		if (field != NULL &&
		    (field->type == CALL_FIELD_GROUP || field->type == CALL_FIELD_MAP))
			v = merge_members(arena, field, before, v, winner);
		else if (value_defined(before) && winner == STRICTER_WINS)
			v = stricter(arena, field, before, v);
		base = value_object_with(arena, base, name, v);
	}
	return base;
}

/* Returns the outermost level whose settings have this field of `retries`, or -1. */
static int
level_of_retry_field(const struct value by_level[SCOPE_LEVELS], const char *name)
{
	int level = LEVEL_GLOBAL;

	while (level >= 0 && !value_defined(wire_get(wire_get(by_level[level], "retries"), name)))
		level--;
	return level;
}

/* One package's `backoff` can exceed another's `max_backoff`. The longer wait then applies,
 * unless the shorter one comes from an outer layer. */
static struct value
reconcile_backoff(struct arena *arena, struct value settings,
    const struct value by_level[SCOPE_LEVELS])
{
	struct value retries = wire_get(settings, "retries");
	struct value first = wire_get(retries, "backoff"), most = wire_get(retries, "max_backoff");

	if (!value_defined(first) || !value_defined(most) ||
	    duration_ns(first) <= duration_ns(most))
		return settings;
	if (level_of_retry_field(by_level, "max_backoff") >
	    level_of_retry_field(by_level, "backoff"))
		retries = value_object_with(arena, retries, value_string_c("backoff"), most);
	else
		retries = value_object_with(arena, retries, value_string_c("max_backoff"), first);
	return value_object_with(arena, settings, value_string_c("retries"), retries);
}

/* Merges each match of `settings` into the entry of its level. */
static void
merge_by_level(struct arena *arena, const struct rule_results *results,
    struct value by_level[SCOPE_LEVELS])
{
	for (size_t i = 0; i < results->matches.n; i++) {
		const struct rule_match *match = &results->matches.items[i];
		struct value *layer = &by_level[match->origin.level];

		if (match->kind == RULE_SETTINGS)
			*layer = merge_members(arena, NULL, *layer, match->settings, STRICTER_WINS);
	}
}

/* Returns true if both have a field, with different values. */
static bool
contradict(struct arena *arena, struct value a, struct value b)
{
	struct value a_wins = merge_members(arena, NULL, b, a, ADDED_WINS);

	return !value_eq(a_wins, merge_members(arena, NULL, a_wins, b, ADDED_WINS));
}

void
settings_rules_mark_overruled(struct arena *arena, struct rule_results *results)
{
	struct value by_level[SCOPE_LEVELS] = { VALUE_UNDEF, VALUE_UNDEF, VALUE_UNDEF };

	merge_by_level(arena, results, by_level);
	for (size_t i = 0; i < results->matches.n; i++) {
		struct rule_match *match = &results->matches.items[i];

		for (int level = (int)match->origin.level + 1;
		    match->kind == RULE_SETTINGS && level < SCOPE_LEVELS; level++) {
			if (!value_defined(by_level[level]) ||
			    !contradict(arena, match->settings, by_level[level]))
				continue;
			match->effect = RULE_OVERRULED;
			match->overruled_by = level == LEVEL_GLOBAL ? "the settings of *" :
								      "the region's settings";
		}
	}
}

static struct value
merge_levels(struct arena *arena, const struct value by_level[SCOPE_LEVELS])
{
	struct value all = VALUE_UNDEF;

	for (int level = 0; level < SCOPE_LEVELS; level++)
		all = merge_members(arena, NULL, all, by_level[level], ADDED_WINS);
	return reconcile_backoff(arena, all, by_level);
}

/* Drops the innermost layers until the settings of the others are valid, and returns those, or
 * undefined. An inner scope could otherwise escape them by making the whole invalid. */
static struct value
merge_outer_levels(const struct object *object, struct value by_level[SCOPE_LEVELS])
{
	for (int level = 0; level < LEVEL_GLOBAL; level++) {
		struct value outer;

		by_level[level] = VALUE_UNDEF;
		outer = merge_levels(object->arena, by_level);
		if (outer.len != 0 && object_check_call_settings(object, outer) == NULL)
			return outer;
	}
	return VALUE_UNDEF;
}

const char *
settings_rules_combine(const struct object *object, struct value of_entry_point,
    const struct rule_results *results, struct value *ret)
{
	const struct policy_layer *entry = policy_circuit_layer(object->tick->active.policy);
	/* Without an entry point, these are the settings that the circuit already has. */
	enum scope_level entry_level = entry != NULL ? scope_level(entry->scope) : LEVEL_REGION;
	struct value by_level[SCOPE_LEVELS] = { VALUE_UNDEF, VALUE_UNDEF, VALUE_UNDEF };
	struct value all = of_entry_point;
	struct arena *arena = object->arena;
	const char *error;

	if (rule_results_highest(results, RULE_SETTINGS) != NULL) {
		by_level[entry_level] = merge_members(arena, NULL, VALUE_UNDEF, of_entry_point,
		    ADDED_WINS);
		merge_by_level(arena, results, by_level);
		all = merge_levels(arena, by_level);
	}
	error = object_check_call_settings(object, all);
	*ret = error == NULL ? all : merge_outer_levels(object, by_level);
	return error;
}
